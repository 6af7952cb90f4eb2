// Package push sends the messages of queues to HTTP servers, for applications that do not want to poll.
//
// A Pusher runs in every frontend. It is an ordinary stateless consumer: it receives messages, sends each with a POST,
// and deletes it if the response is a success. Otherwise the message is retried with a growing delay, until its queue
// moves it to the dead-letter queue. A push therefore has the same guarantee as a receive: delivery at least once.
//
// A failure of chasqui or of a key service does not count as a delivery attempt. Operators see why messages wait,
// whichever side is at fault (waiting.go).
//
// The healthy frontends divide the queues among themselves, so that each queue has one pusher (share.go). If two
// frontends briefly push the same queue, the only effect is twice as many concurrent requests. A frontend that keeps
// failing hands the queue over to the next one (duty.go).
//
// The fetches from the sources of queues (package source) are shared in the same way.
//
// Customers choose the URLs, and operators restrict which addresses these may resolve to (targets.go). A URL is
// stored encrypted (secrets.go).
//
// A poison message must not delay other messages (pace.go, parked.go), and a slow server must not delay other queues
// (memory.go). A backlog is received and deleted in batches (backlog.go).
//
// Read queue.go first, then request.go and lambda.go for the two formats, and feed.go, deadletter.go and failed.go
// for subscriptions.
package push
