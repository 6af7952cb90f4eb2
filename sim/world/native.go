package world

import (
	"fmt"
	"io"
	"iter"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"slices"
	"syscall"
	"time"

	"chasqui/node/virtual/abi"
)

// A native program is Go code that runs inside the simulator's own process, instead of in a WebAssembly guest. That is
// much faster, and is used for clients. It runs on a simulated host, and uses the same simulated network.
//
// Its threads are coroutines. Only one runs at a time, until it parks in a call such as Sleep or Read. The event loop
// resumes them in an order that the seed determines, so they are deterministic.

// native is the state of a native program. Its maps are never iterated, because that would not be deterministic.
type native struct {
	host    *Host
	running bool
	current *thread // the thread that is running, or nil
	threads []*thread
	waiting map[uint32]*waiters       // by connection ID
	serving map[uint32]func(net.Conn) // by listener ID
}

// waiters are the threads that are blocked on a connection.
type waiters struct{ connect, read, write *thread }

// thread is one coroutine.
type thread struct {
	name      string
	next      func() (struct{}, bool) // runs the thread until it parks or ends
	stop      func()                  // makes the pending yield return false
	yield     func(struct{}) bool     // parks the thread
	wake      *Event                  // its scheduled resume or timeout
	parked    bool
	ended     bool
	dialErrno abi.Errno // the result of the dial that it waited for
	expired   bool      // it was woken by its timeout
}

// Native is the interface of a native program to its host. Methods that block, such as Sleep and Dial, may be called
// only from the program's own threads.
type Native struct{ n *native }

// BootNative starts a native program without any threads. Start them with Go. The program ends when the host crashes or
// the world is closed.
func (h *Host) BootNative() Native {
	h.beginIncarnation()
	h.native = &native{host: h, running: true, waiting: map[uint32]*waiters{}, serving: map[uint32]func(net.Conn){}}
	return Native{h.native}
}

// Go starts a thread that runs f. name appears in the message if f panics.
func (n Native) Go(name string, f func()) {
	p := n.n
	if !p.running {
		return
	}
	t := &thread{name: name}
	t.next, t.stop = iter.Pull(func(yield func(struct{}) bool) {
		defer func() {
			if cause := recover(); cause != nil && cause != any(Killed{}) { // Killed is how stop ends a thread
				panic(fmt.Sprintf("%s, thread %s: %v", p.host.name, name, cause))
			}
		}()
		t.yield = yield
		f()
	})
	p.threads = append(p.threads, t)
	p.resumeAfter(t, 0)
}

// resumeAfter schedules t to run after d, or at the end of the host's pause if that is later.
func (p *native) resumeAfter(t *thread, d time.Duration) {
	at := max(p.host.w.now+int64(d), p.host.pausedUntil)
	t.wake = p.host.w.schedule(at, func() { p.resume(t) })
}

// resume runs t until it parks or ends.
func (p *native) resume(t *thread) {
	if !p.running || t.ended {
		return
	}
	if p.host.pausedUntil > p.host.w.now {
		p.resumeAfter(t, 0)
		return
	}
	t.parked = false
	p.current = t
	p.host.w.lastResumed.Store(p.host) // for the watchdog (see World.Pulse)
	_, alive := t.next()
	p.current = nil
	if !alive {
		t.ended = true
		p.threads = slices.DeleteFunc(p.threads, func(other *thread) bool { return other == t })
	}
}

// stop ends all threads, by making them panic with Killed where they are parked. Their deferred calls run, but network
// operations in them fail, and they end at any call that blocks.
func (p *native) stop() {
	if !p.running {
		return
	}
	p.running = false
	for _, t := range p.threads {
		t.ended = true
		if t.wake != nil {
			t.wake.Cancel()
		}
		t.stop()
	}
	p.threads = nil
}

// noTimeout makes park wait without a limit. Any negative duration does the same.
const noTimeout time.Duration = -1

// park blocks the current thread until unpark wakes it, or for at most d. It reports whether that time expired.
func (p *native) park(d time.Duration) (expired bool) {
	if !p.running { // a deferred call of a thread that stop is ending
		panic(Killed{})
	}
	t := p.current
	if t == nil {
		internalError("%s: a call from outside of the host's threads", p.host.name)
	}
	t.parked = true
	t.expired = false
	if d >= 0 {
		t.wake = p.host.w.After(d, func() {
			t.expired = true
			p.resume(t)
		})
	}
	if !t.yield(struct{}{}) { // false means that stop is ending the thread
		panic(Killed{})
	}
	return t.expired
}

// unpark wakes a thread.
func (p *native) unpark(t *thread) {
	if t == nil || !t.parked {
		return
	}
	t.parked = false
	if t.wake != nil {
		t.wake.Cancel()
	}
	p.resumeAfter(t, 0)
}

// post handles a network event. Usually e.ID is a connection, and post wakes the thread that waits for it.
// EventAccepted is different: e.ID is the listener, e.Arg is the new connection, and post starts a thread to serve it.
func (p *native) post(e abi.Event) {
	if e.Kind == abi.EventAccepted {
		id := uint32(e.Arg)
		p.waiting[id] = &waiters{}
		conn := &nativeConn{p: p, id: id, waiters: p.waiting[id]}
		serve := p.serving[e.ID]
		Native{p}.Go("serve", func() { serve(conn) })
		return
	}
	w := p.waiting[e.ID]
	if w == nil {
		return
	}
	switch e.Kind {
	case abi.EventConnected:
		if w.connect != nil {
			w.connect.dialErrno = abi.Errno(e.Arg)
		}
		p.unpark(w.connect)
	case abi.EventReadable:
		p.unpark(w.read)
	case abi.EventWritable:
		p.unpark(w.write)
	}
}

// Now returns the world's virtual time since the start of the run, which no clock fault affects.
func (n Native) Now() time.Duration { return n.n.host.w.Now() }

// Time returns the host's wall clock.
func (n Native) Time() time.Time { return time.Unix(0, n.n.host.clock.wall(n.n.host.w.now)).UTC() }

// Random returns a deterministic generator for this host and the given name (see Stream).
func (n Native) Random(stream string) *rand.Rand {
	return n.n.host.w.Stream("native/" + n.n.host.name + "/" + stream)
}

// Lookup resolves a name to "ip:port" addresses.
func (n Native) Lookup(name string) ([]string, error) {
	addresses := n.n.host.w.Resolve(name)
	if len(addresses) == 0 {
		return nil, fmt.Errorf("lookup %s: no such name", name)
	}
	return addresses, nil
}

// Sleep blocks the calling thread for d of virtual time.
func (n Native) Sleep(d time.Duration) { n.n.park(max(d, 0)) }

// Listen accepts connections at "ip:port", and calls serve for each on a new thread. serve must close the connection.
func (n Native) Listen(address string, serve func(net.Conn)) error {
	id, errno := n.n.host.Listen(address)
	if errno != 0 {
		return fmt.Errorf("listen on %s: %w", address, systemError(errno))
	}
	n.n.serving[id] = serve
	return nil
}

// Dial connects to "ip:port" within the timeout.
func (n Native) Dial(address string, timeout time.Duration) (net.Conn, error) {
	p := n.n
	if !p.running {
		return nil, net.ErrClosed
	}
	id, errno := p.host.Dial(address)
	if errno != 0 {
		return nil, fmt.Errorf("dial %s: %w", address, systemError(errno))
	}
	t := p.current
	p.waiting[id] = &waiters{connect: t}
	t.dialErrno = 0
	if timeUp := p.park(timeout); timeUp {
		p.host.Close(id)
		delete(p.waiting, id)
		return nil, fmt.Errorf("dial %s: %w", address, os.ErrDeadlineExceeded)
	}
	if t.dialErrno != 0 {
		delete(p.waiting, id)
		return nil, fmt.Errorf("dial %s: %w", address, systemError(t.dialErrno))
	}
	p.waiting[id].connect = nil
	return &nativeConn{p: p, id: id, waiters: p.waiting[id]}, nil
}

// systemError converts errno to the error that a real connection would return.
func systemError(errno abi.Errno) error {
	switch errno {
	case abi.Refused:
		return syscall.ECONNREFUSED
	case abi.Reset:
		return syscall.ECONNRESET
	case abi.BrokenPipe:
		return syscall.EPIPE
	case abi.Unreachable:
		return syscall.EHOSTUNREACH
	case abi.TimedOut:
		return syscall.ETIMEDOUT
	case abi.BadID:
		return net.ErrClosed
	default:
		return fmt.Errorf("errno %d of the virtual machine", errno)
	}
}

// nativeConn is a connection of a native program.
type nativeConn struct {
	p       *native
	id      uint32
	waiters *waiters
	closed  bool
	// The deadlines are on the host's wall clock.
	readDeadline, writeDeadline time.Time
}

var _ net.Conn = (*nativeConn)(nil)

// await blocks the current thread as one of the connection's waiters. It reports whether the deadline has passed.
func (c *nativeConn) await(waiter **thread, deadline time.Time) (expired bool) {
	left := noTimeout
	if !deadline.IsZero() {
		left = deadline.Sub(Native{c.p}.Time())
		if left <= 0 {
			return true
		}
	}
	*waiter = c.p.current
	expired = c.p.park(left)
	*waiter = nil
	return expired
}

// Read blocks until data has arrived, and returns it.
func (c *nativeConn) Read(b []byte) (int, error) {
	for {
		if c.closed || !c.p.running {
			return 0, net.ErrClosed
		}
		n, errno := c.p.host.Receive(c.id, b)
		switch {
		case errno == abi.WouldBlock: // wait below
		case errno != 0:
			return 0, systemError(errno)
		case n == 0 && len(b) > 0:
			return 0, io.EOF
		default:
			return n, nil
		}
		if c.await(&c.waiters.read, c.readDeadline) {
			return 0, os.ErrDeadlineExceeded
		}
	}
}

// Write writes all of b.
func (c *nativeConn) Write(b []byte) (int, error) {
	written := 0
	for written < len(b) {
		if c.closed || !c.p.running {
			return written, net.ErrClosed
		}
		n, errno := c.p.host.Send(c.id, b[written:])
		written += n
		switch {
		case errno == 0:
			continue
		case errno != abi.WouldBlock:
			return written, systemError(errno)
		}
		if c.await(&c.waiters.write, c.writeDeadline) {
			return written, os.ErrDeadlineExceeded
		}
	}
	return written, nil
}

// Close closes the connection.
func (c *nativeConn) Close() error {
	if c.closed {
		return net.ErrClosed
	}
	c.closed = true
	delete(c.p.waiting, c.id)
	if c.p.running {
		c.p.host.Close(c.id)
	}
	c.p.unpark(c.waiters.read)
	c.p.unpark(c.waiters.write)
	return nil
}

func (c *nativeConn) address(which uint32) net.Addr {
	text, errno := c.p.host.Address(c.id, which)
	if errno != 0 {
		return &net.TCPAddr{}
	}
	return net.TCPAddrFromAddrPort(netip.MustParseAddrPort(text))
}

// LocalAddr returns the address of this side.
func (c *nativeConn) LocalAddr() net.Addr { return c.address(abi.AddressLocal) }

// RemoteAddr returns the address of the other side.
func (c *nativeConn) RemoteAddr() net.Addr { return c.address(abi.AddressRemote) }

// SetDeadline sets both deadlines, on the host's wall clock. Unlike a real connection, it does not affect calls that
// are already blocked.
func (c *nativeConn) SetDeadline(t time.Time) error {
	c.readDeadline = t
	c.writeDeadline = t
	return nil
}

// SetReadDeadline sets the deadline of later reads.
func (c *nativeConn) SetReadDeadline(t time.Time) error {
	c.readDeadline = t
	return nil
}

// SetWriteDeadline sets the deadline of later writes.
func (c *nativeConn) SetWriteDeadline(t time.Time) error {
	c.writeDeadline = t
	return nil
}
