// Package source fetches the messages of queues that have a source: a queue at Amazon, or at another service that
// speaks SQS.
//
// It receives messages there, stores them here, and only then deletes them there. The queue here remembers them, so a
// message that comes again is not stored again (backend/queue/fetch.go).
//
// Package push decides which frontend fetches for which queue, and where connections may lead. If two frontends fetch
// for a moment, each message is still stored once.
//
// Read fetcher.go first, then client.go for the requests there, store.go for the queue here, and errors.go for what
// can be wrong. FIFO queues also need marker.go, attempt.go and emptycheck.go. service.go has what the frontend and
// package push call.
package source
