package replication

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"chasqui/node"
	"chasqui/node/rpc"
)

// The network of the search carries whole frames of package rpc (rpc/frame.go). As with TCP, a frame that cannot pass
// holds up the frames behind it, and a frame is lost only together with its connection.
const (
	frameHeadBytes              = 23
	requestFrame, responseFrame = 1, 2
	packetBytes                 = 1400
	retransmission              = 200 * time.Millisecond
	// lateBy is the delay of a late or repeated frame.
	lateBy = 1200 * time.Millisecond
)

// routeFault says which packets are lost on the way from one host to another.
type routeFault uint8

const (
	losesAll routeFault = 1 << iota
	losesLarge
	losesDials
)

// messageFault hits calls to a host that carry entries, snapshots or votes. Each call takes the lowest bit of pattern.
type messageFault struct {
	kind    string
	pattern int
}

// searchNetwork is the network and the listener of one process.
type searchNetwork struct {
	node.Network
	process *searchProcess
	waiting chan net.Conn
	closed  chan struct{}
	close   sync.Once
}

func (n *searchNetwork) Addr() net.Addr { return &net.TCPAddr{} }

func (n *searchNetwork) Close() error {
	n.close.Do(func() { close(n.closed) })
	return nil
}

func (n *searchNetwork) Accept() (net.Conn, error) {
	select {
	case conn := <-n.waiting:
		return conn, nil
	case <-n.closed:
		return nil, net.ErrClosed
	}
}

func (n *searchNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	from := n.process
	to := from.run.hosts[searchHostNumber(address)].process.Load()
	if to == nil || to.dead.Load() || from.dead.Load() || from.route(to.searchHost)&(losesAll|losesDials) != 0 {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	shared := &searchLink{calls: make(map[uint64]searchCall)}
	near := &searchConn{searchLink: shared, process: from, wake: make(chan struct{}, 1)}
	far := &searchConn{searchLink: shared, process: to, wake: make(chan struct{}, 1), peer: near}
	near.peer = far
	select {
	case to.network.waiting <- far:
		return near, nil
	case <-to.network.closed:
		return nil, syscall.ECONNREFUSED
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// searchLink is what the two ends of a connection share.
type searchLink struct {
	mu    sync.Mutex // guards both ends
	calls map[uint64]searchCall
}

// searchCall is a request that waits for its answer.
type searchCall struct {
	fault   string
	chunk   bool   // of a snapshot
	entries logEnd // the leader's term, and the index of the last entry
}

// searchConn is one end of a connection.
type searchConn struct {
	net.Conn
	*searchLink
	process         *searchProcess
	peer            *searchConn
	wake            chan struct{}
	greeted, closed bool
	written         []byte        // less than a frame
	arriving        []searchFrame // in order of time
}

// searchFrame is a frame on its way. A frame without bytes ends the connection.
type searchFrame struct {
	at    time.Time
	bytes []byte
}

func (c *searchConn) RemoteAddr() net.Addr { return &net.TCPAddr{} }

func (c *searchConn) Close() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed = true
	c.signal()
	c.send(nil, 0)
	return nil
}

func (c *searchConn) signal() {
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

func (c *searchConn) Write(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return 0, net.ErrClosed
	}
	if !c.greeted {
		c.greeted = true
		c.send(slices.Clone(p), 0)
		return len(p), nil
	}
	for c.written = append(c.written, p...); len(c.written) >= frameHeadBytes; {
		size := 4 + int(binary.BigEndian.Uint32(c.written))
		if size > len(c.written) {
			c.written = slices.Grow(c.written, size-len(c.written))
			break
		}
		c.sendFrame(c.written[:size])
		c.written = c.written[size:]
	}
	return len(p), nil
}

func (c *searchConn) sendFrame(frame []byte) {
	id, body, isRequest := binary.BigEndian.Uint64(frame[5:]), frame[frameHeadBytes:], frame[4] == requestFrame
	call := c.calls[id]
	delete(c.calls, id)
	if isRequest {
		call = c.inspect(rpc.Method(binary.BigEndian.Uint16(frame[13:])), body)
		c.calls[id] = call
	} else if frame[4] == responseFrame {
		var resp raft.AppendEntriesResponse
		if _, err := decodeAppendResponse(body[:max(0, len(body)-clockBytes)], &resp); err != nil || !resp.Success {
			call.entries = logEnd{}
		}
		c.process.checkAcknowledged(call.entries)
	}
	switch {
	case call.fault == "lose-requests", call.fault == "lose-answers" && !isRequest:
		c.send(nil, 0)
	case call.fault == "delay-requests" && isRequest, call.fault == "delay-answers" && !isRequest:
		c.send(frame, lateBy)
	case call.fault == "repeat-requests" && isRequest:
		c.send(frame, 0)
		c.send(frame, lateBy)
	case call.chunk:
		c.send(frame, time.Duration(c.process.run.plan.setting("chunk-ms"))*time.Millisecond/2)
	default:
		c.send(frame, 0)
	}
}

func (c *searchConn) inspect(method rpc.Method, body []byte) (call searchCall) {
	switch method {
	case MethodAppend:
		req, _, err := decodeAppendRequest(&decoder{b: body[4:]})
		if err != nil || len(req.Entries) == 0 {
			return call
		}
		call.entries = logEnd{req.Term, req.PrevLogEntry + uint64(len(req.Entries))}
	case MethodSnapshot, MethodVote, MethodCampaign:
		call.chunk = method == MethodSnapshot
	default:
		return call
	}
	to := c.peer.process
	if f := to.messages.Load(); f != nil && to.messages.CompareAndSwap(f, &messageFault{f.kind, f.pattern >> 1}) &&
		f.pattern&1 != 0 {
		call.fault = f.kind
	}
	return call
}

func (c *searchConn) send(frame []byte, delay time.Duration) {
	if c.process.dead.Load() {
		return
	}
	// Each route has its own latency, because the order of simultaneous events does not repeat itself.
	delay += c.process.run.latency + time.Duration(c.process.number*searchHostsMax+c.peer.process.number)
	at, queue := time.Now().Add(delay), c.peer.arriving
	i := len(queue)
	for i > 0 && queue[i-1].at.After(at) {
		i--
	}
	c.peer.arriving = slices.Insert(queue, i, searchFrame{at, frame})
	c.peer.signal()
}

func (c *searchConn) Read(p []byte) (int, error) {
	for {
		n, again, err := c.receive(p)
		if n > 0 || err != nil {
			return n, err
		}
		select {
		case <-c.wake:
		case <-again:
		}
	}
}

// receive returns the bytes that have arrived, or else when to look again.
func (c *searchConn) receive(p []byte) (n int, again <-chan time.Time, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return 0, nil, net.ErrClosed
	}
	if len(c.arriving) == 0 || c.process.dead.Load() {
		return 0, nil, nil
	}
	next, fault := &c.arriving[0], c.peer.process.route(c.process.searchHost)
	switch {
	case time.Until(next.at) > 0:
		return 0, time.After(time.Until(next.at)), nil
	case fault&losesAll != 0, fault&losesLarge != 0 && len(next.bytes) > packetBytes:
		return 0, time.After(retransmission), nil
	case next.bytes == nil:
		return 0, nil, io.EOF
	}
	n = copy(p, next.bytes)
	if next.bytes = next.bytes[n:]; len(next.bytes) == 0 {
		c.arriving = slices.Delete(c.arriving, 0, 1)
	}
	return n, nil, nil
}
