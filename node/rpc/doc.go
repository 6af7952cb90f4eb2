// Package rpc carries requests and responses between the processes of a cluster. Each pair of processes has one stream
// connection, with length-prefixed frames. Many requests are in flight at once, responses arrive in any order, and
// every request can have a deadline.
//
// A [Server] serves calls. Handle runs each call in its own task; HandleInline is for handlers that never block, and
// runs them on the connection's reader. A [Client] makes calls. Call waits for the response, and Go passes it to a
// callback. Bodies are opaque bytes to this package; chasqui encodes them with package msgpack. frame.go documents the
// wire format.
//
// Guarantees:
//
//   - Three outcomes are distinguished: a response (a body, or a [RemoteError] from the handler); [ErrNotSent] if no
//     handler can have seen the request; [ErrUnknown] if a handler may have seen it. ErrUnknown never means "not done".
//   - A request's deadline is sent as remaining time, so that clocks need not agree. The server drops a call that
//     expired while it waited to be handled. The caller gets an outcome at the deadline, whatever the network does.
//   - Whatever a peer sends, this side does not panic and does not allocate more than its limits allow. Malformed input
//     closes the connection.
//   - A dead peer is noticed without the help of TCP: both ends send something at least once per ping interval, and
//     three intervals without traffic close the connection (pulse.go).
//   - [Config] bounds the memory of each connection, even if the peer does not read.
//
// Reading order: frame.go (wire format), outbox.go and pulse.go (what both ends of a connection share), client.go and
// clientconn.go (client side), server.go, serverconn.go and call.go (server side).
package rpc
