package rpc

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"chasqui/node"
)

// readBufferBytes is the size of a connection's read buffer: one read from the kernel takes that many small frames.
const readBufferBytes = 64 << 10

// link is what both ends of a connection share: the frames that wait to be written (outbox.go), the keepalive counters,
// and the alarm for the earliest deadline (pulse.go).
type link struct {
	host   node.Host
	config Config
	base   time.Time     // deadlines are kept as time since base, which compares cheaply
	done   chan struct{} // closed when the link is closed
	// stop ends what the owner of the link has under way besides conn, which is the client's dial. Only close calls it,
	// once.
	stop func()

	// reads counts the reads that returned bytes. holding is true while back-pressure keeps the reader from reading.
	reads   atomic.Uint64
	holding atomic.Bool

	mu     sync.Mutex // guards all below
	closed bool
	cause  error // why closed
	conn   net.Conn
	open   bool // the handshake is over: frames may be written
	outbox
	// alarm is the time of the next sweep, 0 if none is needed. rearm tells watch that it became earlier.
	alarm time.Duration
	rearm chan struct{}
}

// wantAlarmLocked makes watch call sweepLocked at the given time or earlier.
func (l *link) wantAlarmLocked(at time.Duration) {
	if l.alarm != 0 && l.alarm <= at {
		return
	}
	l.alarm = at
	select {
	case l.rearm <- struct{}{}:
	default: // watch has a message to look already
	}
}

func (l *link) init(host node.Host, config Config, stop func()) {
	l.host, l.config, l.base, l.stop = host, config, host.Clock.Now(), stop
	l.done, l.room, l.rearm = make(chan struct{}), make(chan struct{}, 1), make(chan struct{}, 1)
	l.gather.L = &l.mu
	l.pending.joins, l.spare.joins = config.JoinWrites, config.JoinWrites
}

// now returns the time since base.
func (l *link) now() time.Duration { return l.host.Clock.Now().Sub(l.base) }

// attach gives the link its connection. It returns the cause if the link was closed meanwhile, and closes conn then.
func (l *link) attach(conn net.Conn) error {
	l.mu.Lock()
	if !l.closed {
		l.conn = conn
		l.mu.Unlock()
		return nil
	}
	cause := l.cause
	l.mu.Unlock()
	if err := conn.Close(); err != nil {
		l.host.Log.Debug("close rpc connection", "error", err)
	}
	return cause
}

// close ends the link and notes why, unless it has ended before. Frames that wait to be written are dropped. The reader
// notices that its connection has ended, and does the rest.
func (l *link) close(cause error) { l.closeIf(cause, func() bool { return true }) }

// closeIf closes the link if it is open and condition, which is called with mu held, is true.
func (l *link) closeIf(cause error, condition func() bool) {
	l.mu.Lock()
	if l.closed || !condition() {
		l.mu.Unlock()
		return
	}
	l.closed, l.cause = true, cause
	conn := l.conn
	close(l.done)
	l.gather.Broadcast()
	l.mu.Unlock()
	l.stop()
	if conn != nil {
		if err := conn.Close(); err != nil {
			l.host.Log.Debug("close rpc connection", "error", err)
		}
	}
}

// reader returns a buffered reader of conn that counts the reads which bring bytes, as signs of life.
func (l *link) reader(conn net.Conn) *bufio.Reader {
	return bufio.NewReaderSize(countingReader{conn, &l.reads}, readBufferBytes)
}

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

// smallBatchBytes is the size below which flush lets other goroutines run once before it writes a batch. They may be
// about to add to it.
const smallBatchBytes = 4 << 10

// outbox holds the frames that wait to be written. Callers append whole frames to pending under the link's mu and go
// on; one task, flush, hands all that has gathered to the kernel in one Write. While that Write lasts, the next batch
// gathers. So a lone caller pays one hop, and a thousand callers share a system call. Large parts need not be copied if
// they do not change (see batch).
type outbox struct {
	gather  sync.Cond     // flush waits here for pending or late
	room    chan struct{} // holds a token after a flush; the server's reader waits here for pending and late to shrink
	pending batch
	spare   batch // an empty batch that reuses memory; without any while flush writes
	writing int   // bytes in the Write that is under way, 0 if none
	// late holds a server's deferred responses, which did not fit into pending, in order.
	late []lateFrame
	// appended is the stream position at the end of pending. handed is the position up to which bytes were given to the
	// kernel, whether or not it sent them. A frame that starts at or behind handed was certainly not sent.
	appended, handed int64
	flushes          uint64
}

// lateFrame appends a deferred frame to pending. It is called without mu. If the frame still does not fit, it returns
// the function to call next time.
type lateFrame func() lateFrame

// appendLocked adds a frame to pending. ErrOverloaded means that it did not fit and nothing was added; a frame always
// fits when nothing else waits.
func (l *link) appendLocked(h *header, body ...Part) error {
	if l.closed {
		return l.cause
	}
	size := len(h) + totalBytes(body)
	if waiting := l.pending.length + l.writing; waiting > 0 && waiting+size > l.config.MaxPendingBytes {
		return fmt.Errorf("%w: %d bytes wait to be written, the limit is %d", ErrOverloaded, waiting,
			l.config.MaxPendingBytes)
	}
	if l.pending.length == 0 && l.writing == 0 {
		l.gather.Signal()
	}
	l.pending.copy(h[:])
	for _, part := range body {
		l.pending.add(part)
	}
	l.appended += int64(size)
	return nil
}

// crowdedLocked reports whether half of MaxPendingBytes waits to be written, or frames wait even for that.
func (l *link) crowdedLocked() bool {
	return len(l.late) > 0 || l.pending.length+l.writing >= l.config.MaxPendingBytes/2
}

// appendLater keeps a frame until pending has space for it. The frame is dropped if the link closes first.
func (l *link) appendLater(f lateFrame) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.closed {
		l.late = append(l.late, f)
		l.gather.Signal()
	}
}

// admitLate moves late frames to pending while less than half of MaxPendingBytes is there. Only flush
// calls it, with mu held; it lets go of mu while it asks for each frame.
func (l *link) admitLate() {
	for len(l.late) > 0 && !l.closed && l.pending.length < l.config.MaxPendingBytes/2 {
		f := l.late[0]
		l.late[0] = nil
		l.late = l.late[1:]
		l.mu.Unlock()
		again := f()
		l.mu.Lock()
		if again != nil {
			l.late = slices.Insert(l.late, 0, again)
			return // others were faster, so there is something to write
		}
	}
}

// flush writes pending to the connection until the link closes.
func (l *link) flush(context.Context) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for {
		l.admitLate()
		if l.pending.length == 0 && !l.closed {
			l.tellRoom() // late frames that were dropped leave room without a Write
			l.gather.Wait()
			continue
		}
		if l.pending.length < smallBatchBytes && !l.closed {
			l.mu.Unlock()
			runtime.Gosched()
			l.mu.Lock()
		}
		if l.closed {
			return
		}
		full := l.pending
		l.pending, l.spare = l.spare, batch{joins: l.config.JoinWrites}
		l.writing, l.handed = full.length, l.appended
		conn := l.conn
		l.mu.Unlock()
		if err := full.write(conn); err != nil {
			l.close(fmt.Errorf("write: %w", err))
		}
		l.mu.Lock()
		l.writing = 0
		l.flushes++
		l.spare = full.emptied()
		l.tellRoom()
	}
}

// tellRoom wakes the server's reader to check whether the write buffer has space.
func (l *link) tellRoom() {
	select {
	case l.room <- struct{}{}:
	default: // the token is there already
	}
}

// waitForRoom blocks while the link is open and its write buffer is at least half full (crowdedLocked).
func (l *link) waitForRoom() {
	for {
		l.mu.Lock()
		full := l.crowdedLocked()
		l.mu.Unlock()
		if !full {
			return
		}
		l.holding.Store(true)
		select {
		case <-l.room:
		case <-l.done:
		}
		l.holding.Store(false)
		select {
		case <-l.done:
			return
		default:
		}
	}
}

const (
	// sharedBytesMin is the length from which an immutable part is not copied into the batch. From there on the copy
	// costs more than one more piece in the system call.
	sharedBytesMin = 4 << 10
	// unjoinedBytesMin replaces it if each piece needs a system call of its own (Config.JoinWrites).
	unjoinedBytesMin = 128 << 10
	// keepBufferBytes is the largest buffer of a batch that is kept for reuse; a larger one was for a burst.
	keepBufferBytes = 4 << 20
)

// batch is a piece of the stream that is written at once. It consists of copied bytes, and of large parts between them
// that are not copied. The zero value is empty.
type batch struct {
	joins  bool // Config.JoinWrites
	copied []byte
	shared []sharedPart // in the order of the stream
	length int          // bytes of both
}

// sharedPart comes in the stream before the copied byte at position before.
type sharedPart struct {
	before int
	data   []byte
}

// add appends a part. Its bytes are copied unless it is immutable and large.
func (b *batch) add(p Part) {
	if !p.Immutable || len(p.Data) < sharedBytesMin || b.joins && len(p.Data) < unjoinedBytesMin {
		b.copy(p.Data)
		return
	}
	b.shared = append(b.shared, sharedPart{len(b.copied), p.Data})
	b.length += len(p.Data)
}

// copy appends a copy of p.
func (b *batch) copy(p []byte) {
	b.copied = append(b.copied, p...)
	b.length += len(p)
}

// write writes the batch: on TCP in one system call, if the kernel takes it all.
func (b *batch) write(conn net.Conn) error {
	if len(b.shared) == 0 {
		_, err := conn.Write(b.copied)
		return err
	}
	pieces := make(net.Buffers, 0, 2*len(b.shared)+1)
	from := 0
	for _, s := range b.shared {
		pieces = append(pieces, b.copied[from:s.before], s.data)
		from = s.before
	}
	if from < len(b.copied) {
		pieces = append(pieces, b.copied[from:])
	}
	_, err := pieces.WriteTo(conn)
	return err
}

// emptied returns an empty batch that reuses the memory of this one, unless that is too large to keep.
func (b *batch) emptied() batch {
	clear(b.shared) // so that their data can be collected
	empty := batch{joins: b.joins, shared: b.shared[:0]}
	if cap(b.copied) <= keepBufferBytes {
		empty.copied = b.copied[:0]
	}
	return empty
}
