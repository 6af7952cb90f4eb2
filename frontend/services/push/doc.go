// Package push sends the messages of queues to HTTP servers, for applications that do not want to ask for them.
//
// A Pusher runs in every frontend. It is an ordinary consumer without state: it receives messages, sends them with a
// POST, and deletes them if the answer is good. Otherwise they come again, later each time, until their queue gives
// them to its dead-letter queue. So a push promises what a receive promises: an application may get a message twice,
// and must not lose one.
//
// A failure of chasqui or of a key service brings no message nearer to the dead-letter queue. Operators see why
// messages wait, whichever side is at fault (waiting.go).
//
// The frontends that are well share the queues. Each queue has one of them (share.go). If two take the same queue for
// a moment, the application gets twice as many requests at a time, and nothing worse. A frontend that fails leaves the
// queue to the next (duty.go).
//
// The fetches from the sources of queues (package source) are shared in the same way.
//
// Customers choose the addresses, and operators where these may lead (targets.go).
//
// A bad message must not delay the others (pace.go, parked.go), nor a slow server other queues (memory.go).
//
// Read queue.go first, then request.go and lambda.go for the two formats, and feed.go and deadletter.go for
// subscriptions.
package push
