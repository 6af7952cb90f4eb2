package balancer

import (
	"context"
	"fmt"
	"io"
	"net"
	"time"
)

// This file rejects clients when the balancer is at its connection limit. If possible it sends them an SQS error with
// status 503, which SDKs retry and which tells users the cause. This is the only place where the balancer speaks HTTP
// to a client.

const (
	// rejectionsMax is how many rejected clients can be sent a response at one time. Further ones are only disconnected.
	rejectionsMax = 32
	// rejectionTimeout bounds the time for one such response.
	rejectionTimeout = time.Second
	// rejectionBody is the error in SQS's JSON protocol. Clients of the Query protocol cannot parse it, but retry because
	// of the status.
	rejectionBody = `{"__type":"com.amazonaws.sqs#ServiceUnavailable",` +
		`"message":"The load balancer has reached its connection limit. The request was not carried out. Try again."}`
	// rejectionOutcome is the header field that tells clients that a retry cannot store a duplicate.
	rejectionOutcome = "Chasqui-Outcome: not-carried-out"
)

// reject sends a client the error in the background, and closes its connection. A TLS client gets no response, because
// the balancer has no certificate.
func (b *Balancer) reject(client net.Conn) {
	wanted := b.connectionsMax + 1 // all permitted connections, and this client's
	b.host.Problems.NoteConnectionUsage(wanted, b.connectionsMax, "connections")
	if b.cfg.TLS {
		closeConn(client)
		return
	}
	select {
	case b.rejecting <- struct{}{}: // acquires the semaphore
	default:
		closeConn(client)
		return
	}
	started := b.host.Tasks.Go("balancer-refusal", func(context.Context) {
		b.writeUnavailable(client)
		closeConn(client)
		<-b.rejecting
	})
	if !started {
		closeConn(client)
	}
}

// writeUnavailable responds to a client's first request with status 503.
func (b *Balancer) writeUnavailable(client net.Conn) {
	if client.SetDeadline(b.host.Clock.Now().Add(rejectionTimeout)) != nil {
		return
	}
	// Wait for the first byte, because HTTP clients treat a response that arrives before their request as an error.
	if _, err := client.Read(make([]byte, 1)); err != nil {
		return
	}
	_, err := fmt.Fprintf(client, "HTTP/1.1 503 Service Unavailable\r\nContent-Type: application/x-amz-json-1.0\r\n"+
		"%s\r\nConnection: close\r\nContent-Length: %d\r\n\r\n%s", rejectionOutcome, len(rejectionBody), rejectionBody)
	if err != nil {
		return
	}
	// Read the rest of the request. Closing a connection with unread data resets it, and the response could be lost.
	if half, ok := client.(halfCloser); ok && half.CloseWrite() == nil {
		_, _ = io.Copy(io.Discard, client)
	}
}
