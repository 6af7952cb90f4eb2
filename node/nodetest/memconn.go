package nodetest

import (
	"bytes"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"time"
)

// bufferBytes is how much may be written to a connection before its other end reads.
const bufferBytes = 256 << 10

// memoryConn is one end of a connection of a MemoryNetwork. It waits only on a sync.Cond, so virtual time goes on.
type memoryConn struct {
	local   net.Addr
	peer    *memoryConn
	changed *sync.Cond // of both ends; its lock guards all below

	arrived     bytes.Buffer
	closed      bool
	writeClosed bool
	writing     bool // a Write is under way: the bytes of two calls do not mix
	reset       bool // something was written after the peer had closed
	read, write deadline
}

// deadline is the time at which reads or writes fail, with the timer that wakes them.
type deadline struct {
	at    time.Time
	timer *time.Timer
}

func (d *deadline) passed() bool { return !d.at.IsZero() && !time.Now().Before(d.at) }

func newMemoryConns(from, to net.Addr) (near, far *memoryConn) {
	changed := sync.NewCond(new(sync.Mutex))
	near, far = &memoryConn{local: from, changed: changed}, &memoryConn{local: to, changed: changed}
	near.peer, far.peer = far, near
	return near, far
}

// Read waits for bytes.
func (c *memoryConn) Read(p []byte) (int, error) {
	c.changed.L.Lock()
	defer c.changed.L.Unlock()
	for {
		switch {
		case c.closed:
			return 0, c.failed("read", net.ErrClosed)
		case c.read.passed():
			return 0, c.failed("read", os.ErrDeadlineExceeded)
		case c.arrived.Len() > 0 || len(p) == 0:
			c.changed.Broadcast()
			return c.arrived.Read(p)
		case c.peer.writeClosed:
			return 0, io.EOF
		}
		c.changed.Wait()
	}
}

// Write waits until all of p is in the buffer. As with TCP, the first write to a peer that has closed succeeds.
func (c *memoryConn) Write(p []byte) (n int, err error) {
	c.changed.L.Lock()
	defer c.changed.L.Unlock()
	for c.writing {
		c.changed.Wait()
	}
	c.writing = true
	defer func() {
		c.writing = false
		c.changed.Broadcast()
	}()
	for {
		switch {
		case c.closed:
			return n, c.failed("write", net.ErrClosed)
		case c.write.passed():
			return n, c.failed("write", os.ErrDeadlineExceeded)
		case c.writeClosed || c.reset:
			return n, c.failed("write", syscall.EPIPE)
		}
		fits := min(len(p)-n, bufferBytes-c.peer.arrived.Len())
		if c.reset = c.peer.closed; !c.reset {
			c.peer.arrived.Write(p[n : n+fits])
		}
		if n += fits; n == len(p) {
			return n, nil
		}
		if !c.reset {
			c.changed.Broadcast()
			c.changed.Wait()
		}
	}
}

// CloseWrite lets the peer read to the end, and go on writing.
func (c *memoryConn) CloseWrite() error {
	return c.change("close", func() { c.writeClosed = true })
}

// Close ends the connection. The peer can read what was written before.
func (c *memoryConn) Close() error {
	return c.change("close", func() {
		c.closed, c.writeClosed, c.arrived = true, true, bytes.Buffer{}
		c.set(&c.read, time.Time{})
		c.set(&c.write, time.Time{})
	})
}

// SetDeadline sets both deadlines.
func (c *memoryConn) SetDeadline(at time.Time) error {
	return c.change("set", func() {
		c.set(&c.read, at)
		c.set(&c.write, at)
	})
}

// SetReadDeadline sets the time at which reads fail, those that wait included.
func (c *memoryConn) SetReadDeadline(at time.Time) error {
	return c.change("set", func() { c.set(&c.read, at) })
}

// SetWriteDeadline sets the time at which writes fail, those that wait included.
func (c *memoryConn) SetWriteDeadline(at time.Time) error {
	return c.change("set", func() { c.set(&c.write, at) })
}

// LocalAddr returns the address of this end.
func (c *memoryConn) LocalAddr() net.Addr { return c.local }

// RemoteAddr returns the address of the other end.
func (c *memoryConn) RemoteAddr() net.Addr { return c.peer.local }

// change calls f under the lock, unless this end is closed, and wakes the calls that wait.
func (c *memoryConn) change(op string, f func()) error {
	c.changed.L.Lock()
	defer c.changed.L.Unlock()
	if c.closed {
		return c.failed(op, net.ErrClosed)
	}
	f()
	c.changed.Broadcast()
	return nil
}

func (c *memoryConn) set(d *deadline, at time.Time) {
	if d.timer != nil {
		d.timer.Stop()
	}
	*d = deadline{at: at}
	if !at.IsZero() && !d.passed() {
		d.timer = time.AfterFunc(time.Until(at), func() {
			c.changed.L.Lock()
			defer c.changed.L.Unlock()
			c.changed.Broadcast()
		})
	}
}

func (c *memoryConn) failed(op string, err error) error {
	return &net.OpError{Op: op, Net: c.local.Network(), Source: c.local, Addr: c.peer.local, Err: err}
}
