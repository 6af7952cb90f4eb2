package balancer

import (
	"context"
	"fmt"
	"io"
	"net"
	"time"
)

const (
	// refusalsMax is how many refused clients get an answer at a time. Others are only disconnected.
	refusalsMax = 32
	// refusalTimeout bounds the time for each of these answers.
	refusalTimeout = time.Second
	// refusalText is the answer in the JSON protocol of SQS. Clients of the Query protocol look at the status. Both
	// try again later.
	refusalText = `{"__type":"com.amazonaws.sqs#ServiceUnavailable","message":"The load balancer has as many connections as it can serve. Try again."}`
)

// refuse answers a client for which there is no connection left, and closes its connection. A client that uses TLS gets
// no answer, because only a proxy behind this balancer has the certificate.
func (b *Balancer) refuse(client net.Conn) {
	b.host.Problems.NoteConnectionUsage(b.connectionsMax+1, b.connectionsMax, "connections")
	if b.cfg.TLS {
		closeConn(client)
		return
	}
	select {
	case b.refusing <- struct{}{}:
	default:
		closeConn(client)
		return
	}
	started := b.host.Tasks.Go("balancer-refusal", func(context.Context) {
		b.writeUnavailable(client)
		closeConn(client)
		<-b.refusing
	})
	if !started {
		closeConn(client)
	}
}

// writeUnavailable answers a client's first request with status 503.
func (b *Balancer) writeUnavailable(client net.Conn) {
	if client.SetDeadline(b.host.Clock.Now().Add(refusalTimeout)) != nil {
		return
	}
	// HTTP clients treat an answer that comes before their request as an error.
	if _, err := client.Read(make([]byte, 1)); err != nil {
		return
	}
	_, err := fmt.Fprintf(client, "HTTP/1.1 503 Service Unavailable\r\nContent-Type: application/x-amz-json-1.0\r\n"+
		"Connection: close\r\nContent-Length: %d\r\n\r\n%s", len(refusalText), refusalText)
	if err != nil {
		return
	}
	// If the connection is closed before the whole request has been read, it is reset, and the answer may be lost.
	if half, ok := client.(halfCloser); ok && half.CloseWrite() == nil {
		_, _ = io.Copy(io.Discard, client)
	}
}
