// Package bulkhead isolates requests from a slow or dead part of the system that they do not need.
//
// Every request uses frontend memory until it completes. Requests that wait for an unresponsive slot would soon fill
// the frontend and block the other slots too. Three types prevent that.
//
// [Pool] is a semaphore that limits the concurrent requests to one part. Further requests wait for a permit, and are
// rejected after a timeout.
//
// [Slots] has a pool and a circuit breaker for each slot. When most calls to a slot get no response, the breaker
// rejects calls at once, and lets a single probe through from time to time. An overloaded slot gets fewer permits, so
// that its responses arrive in time (pool.go). Large calls are also limited by their bytes (window.go).
//
// [Turnstile] limits the processor time that large requests take before their slot is known. It and the windows
// divide their bytes with the same fair queue (fairqueue.go).
//
// A rejected request was not sent, so the client can be told for certain that it was not executed.
package bulkhead
