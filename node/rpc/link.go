package rpc

import (
	"bufio"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"chasqui/node"
	"chasqui/node/wakeup"
)

// readBufferBytes is the size of a connection's read buffer. One read system call can fetch this many bytes of small
// frames.
const readBufferBytes = 64 << 10

// link is the part of a connection's state that the client and the server have in common. clientConn and serverConn
// embed it. It holds the network connection, the write buffer (outbox.go), and the state for keepalives and deadlines
// (keepalive.go).
type link struct {
	host      node.Host
	config    Config
	createdAt time.Time     // sweeps are scheduled by link age, which is the time since createdAt
	done      chan struct{} // closed when the link is closed
	// cancelDial is called once, when the link is closed. On a server it does nothing.
	cancelDial func()

	reads      atomic.Uint64 // counts the reads that returned bytes, which show that the peer is alive
	readPaused atomic.Bool   // true while the server has stopped reading, to apply backpressure

	mu          sync.Mutex // guards the fields below
	closed      bool
	closeCause  error    // why the link was closed
	conn        net.Conn // nil while the client dials
	established bool     // the handshake is complete, so frames may be written
	outbox
	// nextSweep is the link age at which timerLoop next scans the calls for expired deadlines, or noSweep.
	nextSweep        time.Duration
	sweepRescheduled wakeup.Signal // tells timerLoop that nextSweep was moved to an earlier time
}

// noSweep takes the place of a link age if no sweep is needed.
const noSweep time.Duration = 0

// isUsableLocked reports whether the link is established, and not closed yet.
func (l *link) isUsableLocked() bool { return l.established && !l.closed }

// scheduleSweepLocked schedules a sweep for the link age at, unless an earlier one is already scheduled.
func (l *link) scheduleSweepLocked(at time.Duration) {
	if l.nextSweep != noSweep && l.nextSweep <= at {
		return
	}
	l.nextSweep = at
	l.sweepRescheduled.Notify()
}

// init initializes an embedded link, which has no network connection yet.
func (l *link) init(host node.Host, config Config, cancelDial func()) {
	l.host = host
	l.config = config
	l.createdAt = host.Clock.Now()
	l.cancelDial = cancelDial
	l.done = make(chan struct{})
	l.sweepRescheduled = wakeup.New()
	l.initOutbox()
}

// age returns the time since the link was created.
func (l *link) age() time.Duration { return l.ageAt(l.host.Clock.Now()) }

// ageAt converts a time into a link age.
func (l *link) ageAt(t time.Time) time.Duration { return t.Sub(l.createdAt) }

// attach gives the link its dialled connection. If the link was closed during the dial, attach closes conn, and returns
// why the link was closed.
func (l *link) attach(conn net.Conn) error {
	l.mu.Lock()
	if !l.closed {
		l.conn = conn
		l.mu.Unlock()
		return nil
	}
	cause := l.closeCause
	l.mu.Unlock()
	if err := conn.Close(); err != nil {
		l.host.Log.Debug("close rpc connection", "error", err)
	}
	return cause
}

// close closes the link and records cause, unless the link is already closed. Frames that wait to be written are
// dropped. The goroutine that reads the connection then gets an error, and ends the calls that are in progress.
func (l *link) close(cause error) { l.closeIf(cause, func() bool { return true }) }

// closeIf is like close, but does nothing unless condition returns true. condition is called with mu held.
func (l *link) closeIf(cause error, condition func() bool) {
	l.mu.Lock()
	if l.closed || !condition() {
		l.mu.Unlock()
		return
	}
	l.closed = true
	l.closeCause = cause
	conn := l.conn
	close(l.done)
	l.hasFrames.Broadcast() // lets writeLoop return
	l.mu.Unlock()

	l.cancelDial()
	if conn != nil {
		if err := conn.Close(); err != nil {
			l.host.Log.Debug("close rpc connection", "error", err)
		}
	}
}

// reader returns a buffered reader of conn that keeps l.reads up to date.
func (l *link) reader(conn net.Conn) *bufio.Reader {
	return bufio.NewReaderSize(countingReader{conn: conn, reads: &l.reads}, readBufferBytes)
}

// countingReader counts the reads that return at least one byte.
type countingReader struct {
	conn  net.Conn
	reads *atomic.Uint64
}

func (r countingReader) Read(p []byte) (int, error) {
	n, err := r.conn.Read(p)
	if n > 0 {
		r.reads.Add(1)
	}
	return n, err
}
