// Package push has the loop that delivers the messages of queues to destinations outside of them.
//
// A Pusher runs in every frontend. It is an ordinary stateless consumer: it receives messages, gives them to a [Sink],
// and deletes those that are done. The others are retried with a growing delay, until their queue moves them to the
// dead-letter queue. A push therefore has the same guarantee as a receive: delivery at least once.
//
// The loop knows a sink only by its [Plan], and by the [Outcome] that it returns for each message. The sinks are in
// packages that import this one:
//
//	httpsink  HTTP servers and Lambda functions
//	source    remote SQS queues (forward.go)
//	topics    the queues and HTTP servers that subscribe to topics (sink.go)
//
// A failure of chasqui or of a key service does not count as a delivery attempt: the loop holds the messages. Operators
// see why messages wait, whichever side is at fault (waiting.go).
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
// Read sink.go first. Then queue.go receives messages, request.go attempts and holds them, and settle.go deletes or
// returns them.
package push
