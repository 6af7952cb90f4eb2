package wal

import (
	"fmt"
	"sync"
)

// Append appends entries after the group's last one, and returns when they are durable. Their indexes must follow each
// other and the last entry (ErrNotContiguous); an empty group takes any first index. An entry's data may take half a
// segment (ErrTooLarge). If the entries together exceed Config.FrameBytes, they take several writes, and an error or a
// crash may leave only the first of them stored.
func (g *Group) Append(entries []Entry) error {
	if err := g.check(entries); err != nil || len(entries) == 0 {
		return err
	}
	return g.journal.submit(&request{kind: kindEntry, group: g.id, entries: entries})
}

// AppendAsync is like Append, but returns before the entries are durable if the current segment has room for them and
// for all earlier requests. From then on only a failure of the disk can keep the entries from being stored, and that
// terminates the host. The entries are durable when Wait of the returned Pending has returned nil. A crash before that
// may leave none of them, or the first few. Readers see them only when they are durable.
//
// If the segment has no such room, or Config.AsyncBytesMax are already in flight, AppendAsync waits as Append does and
// returns a nil Pending.
//
// Requests are stored in the order in which they were made: when one is durable, so are all before it.
func (g *Group) AppendAsync(entries []Entry) (*Pending, error) {
	if err := g.check(entries); err != nil || len(entries) == 0 {
		return nil, err
	}
	r := &request{kind: kindEntry, group: g.id, entries: entries}
	if err := g.journal.enqueue(r, true); err != nil {
		return nil, err
	}
	if !r.acceptedAsync {
		return nil, g.journal.await(r)
	}
	return &Pending{journal: g.journal, request: r}, nil
}

// Pending is an append that is in flight. Its methods may be called concurrently.
type Pending struct {
	journal *Journal
	request *request
}

// Wait returns when the entries are durable, or the error that has ended the host or closed the journal.
func (p *Pending) Wait() error { return p.journal.await(p.request) }

// Durable reports whether Wait would return nil at once.
func (p *Pending) Durable() bool {
	select {
	case <-p.request.done:
		return p.request.err == nil
	default:
		return false
	}
}

// check refuses entries that no state of the journal could take.
func (g *Group) check(entries []Entry) error {
	for i := range entries {
		if want := entries[0].Index + uint64(i); entries[i].Index != want || want == 0 {
			return fmt.Errorf("append to group %d: %w: entry %d, want %d", g.id, ErrNotContiguous, entries[i].Index, want)
		}
		if size, limit := len(entries[i].Data), g.journal.cfg.entryBytesMax(); size > limit {
			return fmt.Errorf("append to group %d: %w: entry %d has %d bytes, limit %d", g.id, ErrTooLarge,
				entries[i].Index, size, limit)
		}
	}
	return nil
}

// entryBytesMax is the largest data of one entry: it must fit into an empty segment beside a checkpoint.
func (c Config) entryBytesMax() int { return int(c.SegmentBytes / 2) }

// request is one caller's request to the writer.
type request struct {
	kind    recordKind
	group   uint32
	index   uint64    // of TruncateAfter and CompactTo
	state   HardState // of SetHardState
	entries []Entry   // of Append; those already durable are cut off the front
	bytes   int64     // the most that its frames can take, as counted in Journal.reservations
	// acceptedAsync is true if the caller continues as if the request were stored, so it must not be rejected.
	acceptedAsync bool
	err           error         // the result; written before done is closed
	done          chan struct{} // closed when the writer is done with the request
}

// submit queues a request for the writer and waits for its result.
func (j *Journal) submit(r *request) error {
	if err := j.enqueue(r, false); err != nil {
		return err
	}
	return j.await(r)
}

// enqueue queues a request for the writer, and does not wait for its result. If async is true and the segment has space
// for the request, it sets r.acceptedAsync.
func (j *Journal) enqueue(r *request, async bool) error {
	if err := j.poisoned(); err != nil {
		return err
	}
	select {
	case <-j.closing:
		return ErrClosed
	default:
	}
	r.done = make(chan struct{})
	r.bytes = r.bytesMax()
	j.enqueueMu.Lock() // so that requests are counted in the order in which they are served
	defer j.enqueueMu.Unlock()
	r.acceptedAsync = j.reservations.reserve(r.bytes, async)
	select {
	case j.queue <- r:
		return nil
	case <-j.dead:
	case <-j.stopped:
	}
	return j.terminalError()
}

// await waits for the result of a queued request.
func (j *Journal) await(r *request) error {
	select {
	case <-r.done:
		return r.err
	case <-j.dead:
	case <-j.stopped:
	}
	// The result may have arrived at the same moment. It is more precise than the errors below.
	select {
	case <-r.done:
		return r.err
	default:
	}
	return j.terminalError()
}

// terminalError returns why the journal accepts no more requests. A failure also stops the writer, and takes precedence
// over ErrClosed.
func (j *Journal) terminalError() error {
	if err := j.poisoned(); err != nil {
		return err
	}
	return ErrClosed
}

// poisoned returns the error of every call after poison, nil before.
func (j *Journal) poisoned() error {
	j.poisonMu.Lock()
	defer j.poisonMu.Unlock()
	if j.cause == nil {
		return nil
	}
	return fmt.Errorf("%w: %w", ErrPoisoned, j.cause)
}

// spaceBudget tracks the free space of the current segment, so that an append can be accepted before it is stored. The
// segment's blocks are already allocated, so a write into them fails only if the disk fails.
//
// Every request, asynchronous or not, reserves its maximum size, and requests are served in order. So a request that
// fits together with all earlier ones still fits when its turn comes, whatever is queued after it.
type spaceBudget struct {
	asyncBytesMax int64 // Config.AsyncBytesMax

	mu       sync.Mutex // guards the fields below
	free     int64      // bytes of the current segment that requests may fill
	reserved int64      // maximum size of all incomplete requests, in bytes
}

// reserve reserves space for a request. If wanted is true, it reports whether the request is guaranteed to fit.
func (m *spaceBudget) reserve(bytes int64, wanted bool) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.reserved += bytes
	return wanted && m.reserved <= min(m.free, m.asyncBytesMax)
}

// claim takes bytes for a copied entry out of the room that a frame has left, unless requests need them. They are not
// free any more, although the frame is still to be written: an append may be accepted meanwhile.
func (m *spaceBudget) claim(bytes, room int64) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.reserved+bytes > room {
		return false
	}
	m.free -= bytes + frameHeaderBytes
	return true
}

// release releases the reservations of completed requests, and updates the free space.
func (m *spaceBudget) release(bytes, free int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.reserved -= bytes
	m.free = free
}

// available returns how many bytes are free for requests that are still to come.
func (m *spaceBudget) available() int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.free - m.reserved
}

// reservedBytes returns the maximum size of all incomplete requests.
func (m *spaceBudget) reservedBytes() int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.reserved
}

// bytesMax returns how much of a segment a request takes at most: each of its records may come with a frame of its own,
// which begins on a whole block.
func (r *request) bytesMax() int64 {
	const recordBytesMax = recordHeaderBytes + frameHeaderBytes + blockBytes
	if r.kind != kindEntry {
		return recordBytesMax + int64(len(r.state.VotedFor))
	}
	bytes := int64(0)
	for i := range r.entries {
		bytes += recordBytesMax + int64(len(r.entries[i].Data))
	}
	return bytes
}

// freeBytes returns how many bytes of the current segment requests may fill. Not counted are the segment's reserve, and
// the room for the compactions in memory, which the next frame carries or which get a frame of their own.
func (w *writer) freeBytes() int64 {
	compactions := alignUp(int64(frameHeaderBytes + len(w.journal.index.ids)*recordHeaderBytes))
	return w.current.size - w.current.reservedBytes() - w.end - compactions
}
