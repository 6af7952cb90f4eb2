package tracing

import "time"

// Tracer makes spans of requests. Its methods may be called concurrently, and must not block.
type Tracer interface {
	// Request is called with each request after it was executed or has failed. The Tracer must not keep it.
	Request(*Request)
}

// Request is what became of a request.
type Request struct {
	// Context is the place of the request's own span, and Parent that of the client's. Parent is no place if the client
	// named none.
	Context, Parent Context
	// Action is the action of the API, and ID the id that the client got. Queue is "" if the request is about none.
	Action, ID, Account, Queue string
	Began, Ended               time.Time
	// Error is the name of the error that the client got, "" if there was none. Fault says that the service was to blame.
	Error string
	Fault bool
	// Messages are those that were sent or received.
	Messages []Message
}

// Message is a message that a request brought.
type Message struct {
	ID string
	// The fields below are only for received messages. Sender is the place in the trace from which the message was sent,
	// or no place. Span is the id for a span below it, from SentAt until the message was received.
	Sender Context
	Span   [8]byte
	SentAt time.Time
	// Receive is how often the message has been received.
	Receive int
}
