// Package rpc carries requests and responses between the processes of a cluster. A client has one stream connection to
// each server, which carries length-prefixed frames. Many requests are in flight at once, responses arrive in any
// order, and every request can have a deadline.
//
// A [Server] serves calls. Handle runs each call on a worker goroutine. HandleInline is for handlers that never block,
// and runs them on the goroutine that reads the connection. A [Client] makes calls. Call waits for the response, and Go
// passes it to a callback. Bodies are opaque bytes to this package; chasqui encodes them with package msgpack.
//
// # Guarantees
//
//   - A call has one of three outcomes. It gets a response: a body, or a [RemoteError] from the handler. Or it fails
//     with [ErrNotSent], if no handler can have seen the request. Or it fails with [ErrUnknown], if a handler may have
//     seen the request. ErrUnknown never means "not executed".
//   - A request's deadline is sent as remaining time, so that clocks need not agree. The server drops a call that
//     expired while it waited to be handled. The caller gets an outcome at the deadline, whatever the network does.
//   - Whatever a peer sends, this side does not panic and does not allocate more than its limits allow. Malformed input
//     closes the connection.
//   - A dead peer is noticed without the help of TCP. Both ends send something at least once per ping interval, and
//     three intervals without traffic close the connection.
//   - [Config] bounds the memory of each connection, even if the peer does not read.
//
// # Terms
//
//   - A level is a protocol version of chasqui (package level). Each binary supports a range of levels.
//   - A task is a goroutine that was started through node.Tasks, so that Close can wait for it. Tasks.Go returns false,
//     and starts nothing, once Close was called.
//   - A link is one end of a connection. clientConn and serverConn embed it, and share its lock mu.
//   - A frame is one message: a request, a response, an error, a cancellation or a ping.
//   - The peer is the process at the other end. On a server, [Peer] is the peer's authenticated identity. On a client,
//     peerState is the state that is kept for one server address.
//   - A sweep scans the calls of a link for expired deadlines. Sweeps are scheduled by link age: the time since the
//     link was created, which is cheap to compare.
//   - A call is answered when the handler has given it a response or an error.
//
// # Reading order
//
// The basics:
//
//   - frame.go: the wire format
//   - errors.go: the outcomes of a call, and the error codes of handlers
//   - errorframe.go: the errors of handlers on the wire
//   - config.go: limits and timeouts
//
// Shared by both ends of a connection:
//
//   - link.go: the state of a connection, and how it is closed
//   - outbox.go: buffers outgoing frames, and writes them in batches
//   - batch.go: the bytes of one such write
//   - keepalive.go: pings, detection of dead peers, and the timer for deadlines
//
// The client:
//
//   - client.go: blocking calls
//   - async.go: calls with a callback
//   - clientconn.go: the client's end of one connection
//   - peers.go: the connection and the backoff for each address
//   - detour.go: reaches a server through another host when the direct path fails
//   - metrics.go: the latency and the failures of calls
//
// The server:
//
//   - server.go: registers handlers, and accepts connections
//   - serverconn.go: the server's end of one connection
//   - call.go: one received request, and its response
//   - guard.go: authentication and authorization of callers
package rpc
