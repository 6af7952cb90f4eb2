// Package source fetches the messages of queues that have a source: a queue at Amazon, or at another service that
// speaks SQS.
//
// It receives messages from the remote queue, stores them in the local queue, and only then deletes them remotely. The
// local queue remembers their IDs, so a message that is redelivered is not stored twice (backend/queue/source.go).
//
// Package push decides which frontend fetches for which queue, and which addresses are allowed. If two frontends
// briefly fetch for the same queue, each message is still stored once.
//
// Read fetcher.go first, then client.go for the remote requests, store.go for the local queue, and errors.go for the
// failures. FIFO queues also need marker.go, attempt.go and emptycheck.go. service.go has the functions that the
// frontend and package push call, and forward.go the sink for the opposite direction.
package source
