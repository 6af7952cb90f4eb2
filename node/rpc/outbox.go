package rpc

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"sync"

	"chasqui/node/wakeup"
)

// This file is the write buffer of a link (one end of a connection). Senders append whole frames (requests or
// responses) to the buffer, and do not wait for the network. One goroutine, writeLoop, passes everything that has
// accumulated to the kernel in one write. During that write, the next batch accumulates. So a single sender pays only
// for one goroutine switch, and a thousand concurrent senders share one system call.

// smallBatchBytes is the size below which writeLoop yields once before it writes a batch. Other goroutines may be about
// to add frames, which can then share the system call.
const smallBatchBytes = 4 << 10

// outbox is the write buffer of a link. It is guarded by link.mu.
type outbox struct {
	hasFrames    sync.Cond     // wakes writeLoop when a frame is added to pending or deferred
	spaceFreed   wakeup.Signal // signalled by writeLoop when the buffer may have shrunk; see waitForSpace
	pending      batch         // the frames for the next write
	spareBatch   batch         // empty; keeps the memory of the previous write, and becomes the next pending
	writingBytes int           // size of the write in progress; 0 if there is none
	// deferred holds a server's responses that wait for space in pending, in order (see Call.ReplyWhenRoom).
	deferred []deferredFrame

	// streamEnd is the position in the outgoing byte stream at which pending ends.
	streamEnd int64
	// passedToKernel is the position up to which bytes were passed to Write, whether or not the kernel has sent them. A
	// frame that starts at or after this position was certainly not sent.
	passedToKernel  int64
	completedWrites uint64
}

// initOutbox initializes the link's write buffer. l.config must be set.
func (l *link) initOutbox() {
	l.spaceFreed = wakeup.New()
	l.hasFrames.L = &l.mu
	l.pending.joinWrites = l.config.JoinWrites
	l.spareBatch.joinWrites = l.config.JoinWrites
}

// bufferedBytesLocked returns the size of the write buffer: the pending frames, and the write in progress.
func (l *link) bufferedBytesLocked() int { return l.pending.length + l.writingBytes }

// A deferredFrame is a function that tries to append one frame to pending. It is called without mu. It returns nil when
// it is done. If the frame still does not fit, it returns the function for the next attempt.
type deferredFrame func() deferredFrame

// appendLocked adds a frame to pending. ErrOverloaded means that the frame did not fit, and nothing was added. A frame
// always fits into an empty buffer.
func (l *link) appendLocked(h *header, body ...Part) error {
	if l.closed {
		return l.closeCause
	}
	size := len(h) + totalBytes(body)
	buffered := l.bufferedBytesLocked()
	if buffered > 0 && buffered+size > l.config.MaxPendingBytes {
		return fmt.Errorf("%w: %d bytes wait to be written, the limit is %d", ErrOverloaded, buffered,
			l.config.MaxPendingBytes)
	}
	// Wake writeLoop if it has nothing to write, because only then does it wait. Otherwise it finds the frame in its next
	// round.
	if buffered == 0 {
		l.hasFrames.Signal()
	}
	l.pending.copy(h[:])
	for _, part := range body {
		l.pending.add(part)
	}
	l.streamEnd += int64(size)
	return nil
}

// congestedLocked reports whether the write buffer is at least half full, or deferred frames wait for space in it.
func (l *link) congestedLocked() bool {
	return len(l.deferred) > 0 || l.bufferedBytesLocked() >= l.config.MaxPendingBytes/2
}

// deferFrame defers a frame until pending has space for it. The frame is dropped if the link closes first.
func (l *link) deferFrame(f deferredFrame) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.closed {
		l.deferred = append(l.deferred, f)
		l.hasFrames.Signal()
	}
}

// admitDeferred moves deferred frames to pending, until pending holds half of Config.MaxPendingBytes. Only writeLoop
// calls admitDeferred, with mu held. mu is released during the call of each deferredFrame.
func (l *link) admitDeferred() {
	for len(l.deferred) > 0 && !l.closed && l.pending.length < l.config.MaxPendingBytes/2 {
		f := l.deferred[0]
		l.deferred[0] = nil
		l.deferred = l.deferred[1:]
		l.mu.Unlock()
		retry := f()
		l.mu.Lock()
		if retry != nil {
			l.deferred = slices.Insert(l.deferred, 0, retry)
			return // the frame did not fit, so writeLoop must first write what is in pending
		}
	}
}

// writeLoop is the goroutine that writes pending to the connection, until the link closes.
func (l *link) writeLoop(context.Context) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for {
		l.admitDeferred()
		if l.pending.length == 0 && !l.closed {
			// admitDeferred may have dropped responses whose deadline had passed. That can end the congestion without any
			// write, so wake waitForSpace.
			l.spaceFreed.Notify()
			l.hasFrames.Wait()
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

		// Swap the batches, so that senders can append to pending during the write.
		outgoing := l.pending
		l.pending = l.spareBatch
		l.spareBatch = batch{joinWrites: l.config.JoinWrites}
		l.writingBytes = outgoing.length
		l.passedToKernel = l.streamEnd
		conn := l.conn
		l.mu.Unlock()
		if err := outgoing.write(conn); err != nil {
			l.close(fmt.Errorf("write: %w", err))
		}
		l.mu.Lock()
		l.writingBytes = 0
		l.completedWrites++
		l.spareBatch = outgoing.emptied()
		l.spaceFreed.Notify()
	}
}

// waitForSpace blocks while the link is open and congested. A server calls it before it reads each request, so a client
// that does not read its responses gets backpressure.
func (l *link) waitForSpace() {
	for {
		l.mu.Lock()
		congested := l.congestedLocked()
		l.mu.Unlock()
		if !congested {
			return
		}
		l.readPaused.Store(true) // so that the keepalive does not take the client for dead
		select {
		case <-l.spaceFreed:
		case <-l.done:
		}
		l.readPaused.Store(false)
		select {
		case <-l.done:
			return
		default:
		}
	}
}
