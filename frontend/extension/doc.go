// Package extension is the interface between the frontend and the services that are built on it. Both import this
// package, and neither imports the other. So package frontend serves the SQS API without knowing which services exist.
//
//	service.go   [Service]: what a service adds to a frontend, such as an API, paths and attributes of queues
//	caller.go    [Caller]: what a service can do during a request of a client
//	exchange.go  [Exchange]: how a service turns a request in its own format into an action
//	queues.go    [Queues]: how workers in the background reach queues
//	frontend.go  [Frontend]: everything that a service gets when it is installed
//
// Package frontend implements the interfaces, and frontend/services has the services.
package extension
