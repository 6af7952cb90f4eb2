package frontend

import (
	"time"

	"chasqui/backend/queue"
	"chasqui/frontend/protocol"
	"chasqui/frontend/tracing"
)

// This file turns each request into a span of a distributed trace. A sent message carries the trace context of its
// sender in a system attribute, so the span of a receive can be linked to the span of the send.
// requestState.traceContext has that context in the format of X-Amzn-Trace-Id.

// SetTracer makes the server report its requests to tracer. It must be called before Serve. Without a tracer, the
// server only passes on the trace contexts that clients send.
func (s *Server) SetTracer(tracer tracing.Tracer) { s.observer.tracer = tracer }

// beginTrace starts a request's span, as a child of the client's span. If the client's trace context is missing or
// invalid, the span starts a new trace. If the context is missing, the messages that this request sends carry the
// context of the new span.
func (o *observer) beginTrace(state *requestState) *tracing.Request {
	t := &tracing.Request{Parent: tracing.ParseAmazon(state.traceContext), Began: o.host.Clock.Now()}
	t.Context = t.Parent
	if !t.Parent.Valid() {
		t.Context.Sampled = true
		_, _ = o.host.Random.Read(t.Context.Trace[:]) // a Host's Random never fails
	}
	_, _ = o.host.Random.Read(t.Context.Span[:])
	if state.traceContext == "" {
		state.traceContext = t.Context.Amazon()
	}
	return t
}

// endTrace completes a request's span and passes it to the tracer. It drops receives that found no messages, which
// would be the majority of all spans.
func (o *observer) endTrace(state *requestState, nameQueue queueNamer, action *protocol.Action,
	response protocol.Response, err error) {
	t := state.span
	switch result := response.(type) {
	case *protocol.SendMessageResponse:
		t.Messages = []tracing.Message{{ID: result.Sent.MessageID.String()}}
	case *protocol.SendMessageBatchResponse:
		for i := range result.Successful {
			t.Messages = append(t.Messages, tracing.Message{ID: result.Successful[i].MessageID.String()})
		}
	case *protocol.ReceiveMessageResponse:
		if len(result.Messages) == 0 {
			return
		}
	}

	t.Action = action.Name
	t.ID = state.requestID
	t.Account = state.account
	t.Ended = o.host.Clock.Now()
	_, t.Queue = nameQueue()
	if err != nil {
		apiErr := requestError(action, err)
		t.Error = apiErr.Kind.Type
		t.Fault = !apiErr.Kind.Sender
	}
	o.tracer.Request(t)
}

// traceReceived adds received messages to the request's span, each with the trace context of its sender. The messages
// must have been decrypted.
func (o *observer) traceReceived(state *requestState, found []queue.Message) {
	for i := range found {
		m := &found[i]
		t := tracing.Message{ID: protocol.MessageID(m.MessageID).String(), SentAt: time.UnixMilli(m.SentMs),
			Receive: int(m.EarlierReceives) + int(m.Receive)} // the receive counts in earlier queues and in this one
		_, _ = o.host.Random.Read(t.Span[:])
		system, err := protocol.DecodeAttributes(m.SystemAttributes)
		if err != nil {
			continue // the message could not be decrypted, and is not in the response
		}
		for j := range system {
			if system[j].Name == protocol.TraceAttribute {
				t.Sender = tracing.ParseAmazon(string(system[j].Value))
			}
		}
		state.span.Messages = append(state.span.Messages, t)
	}
}
