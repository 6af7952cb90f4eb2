package leaderless

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"chasqui/backend/queue"
	"chasqui/node"
	"chasqui/node/msgpack"
	"chasqui/node/rpc"
	"chasqui/node/wal"
)

// A member's log has operations in the order in which they were applied here, and periodic snapshots, which are split
// into parts. Once the last part is written, the entries before the first part are removed.
//
//	[operations] [part 0] [operations] [part 1] [operations] [part 2, last] [operations] ...
//
// Operations between the parts may already be in the snapshot. Replay recognises them by their dots.

// Kinds of entries.
const (
	entryOperations = 1 // (dot, operation) ...
	entryPart       = 2 // number, last, part of a snapshot
)

const (
	// entryShare limits an entry to about 1/entryShare of the maximum entry size, or to partBytes if that is less. The
	// rest is headroom for one more message.
	entryShare = 4
	// messageSlackBytes is more than an entry needs for a message besides its body and attributes.
	messageSlackBytes = 4 << 10
	// snapshotAfter is the minimum number of new log entries before a snapshot is taken. They must also be twice as large
	// as the state in memory.
	snapshotAfter = 300
	// rewriteRate limits the snapshots whose only purpose is to free journal space, in bytes per second.
	rewriteRate = 1 << 20
	// waitingMax limits the operations that wait for the disk, in bytes. Above it, sends and shipments are rejected.
	waitingMax = 64 << 20
	// fullPause is the backoff when the disk is full.
	fullPause = 100 * time.Millisecond
)

// disk tracks the state of a member's log. stored falls behind written for the boots in merged, until the next snapshot
// is complete.
type disk struct {
	unstored []encoded     // applied, and not in the log yet
	written  vector        // the last operations that are in the log
	stored   vector        // what a restart would recover
	merged   map[Boot]bool // boots that a merge has advanced beyond the log
	snapshot *snapshot     // being written
	due      bool          // a snapshot must be written
	rewrite  time.Time     // the earliest time for another snapshot that only frees journal space
	grown    int64         // bytes since the last snapshot
	entries  int           // the same in entries
	waiting  int64         // bytes of unstored
}

// recover rebuilds the state from the latest snapshot and the log.
func (m *Member) recover() error {
	first, last := m.Log.FirstIndex(), m.Log.LastIndex()
	begin, end, err := m.latestSnapshot(first, last)
	if err != nil {
		return err
	}
	var meanwhile []wal.Entry // operations between the parts
	for i := max(first, begin); i <= last && first > 0; i++ {
		entry, err := m.Log.Get(i)
		if err != nil {
			return fmt.Errorf("entry %d: %w", i, err)
		}
		m.disk.grown, m.disk.entries = m.disk.grown+int64(len(entry.Data)), m.disk.entries+1
		switch {
		case entry.Kind == entryOperations && i < end:
			meanwhile = append(meanwhile, entry)
		case entry.Kind == entryOperations:
			err = m.machine.replay(entry.Data)
		case i <= end:
			var part part
			if part, err = decodeEntry(entry.Data); err == nil {
				err = m.machine.load(part.data)
			}
		}
		for i == end && err == nil && len(meanwhile) > 0 {
			err, meanwhile = m.machine.replay(meanwhile[0].Data), meanwhile[1:]
		}
		if err != nil {
			return fmt.Errorf("entry %d: %w", i, err)
		}
	}
	m.disk.stored, m.disk.written, m.disk.merged = maps.Clone(m.machine.seen), maps.Clone(m.machine.seen), map[Boot]bool{}
	return nil
}

// latestSnapshot returns the first and the last entry of the latest whole snapshot, 0 if there is none.
func (m *Member) latestSnapshot(first, last uint64) (begin, end uint64, err error) {
	begins := uint64(0)
	for i := first; i <= last && first > 0; i++ {
		entry, err := m.Log.Get(i)
		if err != nil {
			return 0, 0, fmt.Errorf("entry %d: %w", i, err)
		}
		if entry.Kind != entryPart {
			continue
		}
		part, err := decodeEntry(entry.Data)
		if err != nil {
			return 0, 0, fmt.Errorf("entry %d: %w", i, err)
		}
		if part.number == 0 {
			begins = i
		}
		if part.last && begins > 0 {
			begin, end = begins, i
		}
	}
	return begin, end, nil
}

// encodeEntry returns the entry with the next part of a snapshot, of about so many bytes, and whether it is the last.
func encodeEntry(s *snapshot, bytes int) (data []byte, last bool) {
	w := msgpack.NewWriter()
	number := s.parts
	part, last := s.next(bytes)
	w.Uint64(number)
	w.Bool(last)
	w.Bytes(part)
	return w.Finish(), last
}

// decodeEntry reads an entry with a part of a snapshot.
func decodeEntry(data []byte) (part, error) {
	r := msgpack.NewReader(data)
	p := part{number: r.Uint64(), last: r.Bool(), data: r.Bytes(len(data))}
	return p, r.Finish()
}

// replay applies the operations of an entry that are not in the snapshot. If the host crashed while it stored a merge,
// there may be a gap. Operations after the gap are skipped, which is safe because they were never reported as stored.
func (m *machine) replay(data []byte) error {
	r := msgpack.NewReader(data)
	for r.Len() > 0 && r.Err() == nil {
		at, data := Dot(r.Uint64()), r.Bytes(operationBytesMax)
		if r.Err() != nil || at.number() != m.seen[at.boot()]+1 {
			continue
		}
		data = slices.Clone(data) // a copy, so that it does not keep the whole entry in memory
		o, err := decode(data)
		if err != nil {
			return err
		}
		m.apply(at.boot(), o, data)
	}
	return r.Finish()
}

// merged schedules a snapshot after a merge. Until it is stored, a restart would recover the old state.
func (m *Member) merged(before vector) {
	for b, n := range m.machine.seen {
		if n > before[b] {
			m.disk.merged[b] = true
		}
	}
	m.disk.snapshot, m.disk.due = nil, true
	m.store.Notify()
}

// rewrite schedules a snapshot if pinned is true, which means that this log keeps the journal from reusing space.
func (m *Member) rewrite(now time.Time, pinned bool) {
	if pinned && m.disk.snapshot == nil && !now.Before(m.disk.rewrite) {
		m.disk.due, m.disk.rewrite = true, now.Add(
			expiryInterval+time.Duration(m.machine.bytes/rewriteRate)*time.Second,
		)
		m.store.Notify()
	}
}

// entryRoom returns the size at which an entry takes no further message.
func (m *Member) entryRoom() int { return min(partBytes, m.EntryBytes/entryShare) }

// checkFits refuses a command with a message that may not fit into an entry. An operation is applied and shipped before
// it is written, so the journal's refusal would end every host of the slot.
func (m *Member) checkFits(c *queue.Command) error {
	largest := int64(0)
	for i := range c.Sends {
		largest = max(largest, sizeOf(&c.Sends[i]))
	}
	if c.Kind == queue.KindTransfer {
		for i := range c.Transfer.Messages {
			largest = max(largest, sizeOf(&c.Transfer.Messages[i].Send))
		}
	}
	if limit := int64(m.EntryBytes - m.entryRoom() - messageSlackBytes); largest > limit {
		return &rpc.RemoteError{Code: rpc.CodeOverloaded, Message: fmt.Sprintf(
			"a message has %d bytes, but a journal segment holds at most %d (--segment-bytes)", largest, limit)}
	}
	return nil
}

// storeAll writes applied operations to the log until ctx ends.
func (m *Member) storeAll(ctx context.Context) {
	for m.store.Wait(ctx) {
		for more := true; more; {
			var err error
			if more, err = m.storeSome(ctx); err != nil {
				if errors.Is(err, wal.ErrTooLarge) { // the message was accepted with larger segments, here or elsewhere
					err = fmt.Errorf("start this host with larger segments (--segment-bytes): %w", err)
				}
				if ctx.Err() == nil && !errors.Is(err, wal.ErrClosed) {
					m.host.Fail(fmt.Errorf("the leaderless queues of slot %d cannot be stored: %w", m.Slot, err))
				}
				return
			}
		}
	}
}

// storeSome stores the operations that are waiting, and a part of a snapshot. more is false if there was nothing to
// store.
func (m *Member) storeSome(ctx context.Context) (more bool, err error) {
	m.mu.Lock()
	operations := m.disk.unstored
	m.disk.unstored, m.disk.waiting = nil, 0
	if m.disk.snapshot == nil && (m.disk.due || m.disk.entries > snapshotAfter && m.disk.grown > 2*m.machine.bytes) {
		m.disk.snapshot, m.disk.due, m.disk.grown, m.disk.entries = m.machine.snapshot(), false, 0, 0
	}
	snapshot := m.disk.snapshot
	m.mu.Unlock()

	next := m.Log.LastIndex() + 1
	room := m.entryRoom()
	entries := entriesOf(operations, room)
	last := false
	if snapshot != nil {
		if snapshot.parts == 0 {
			snapshot.index = next + uint64(len(entries))
		}
		var data []byte
		data, last = encodeEntry(snapshot, room)
		entries = append(entries, wal.Entry{Kind: entryPart, Data: data})
	}
	if len(entries) == 0 {
		return false, nil
	}
	bytes := int64(0)
	for i := range entries {
		entries[i].Index = next + uint64(i)
		bytes += int64(len(entries[i].Data))
	}
	if err := m.append(ctx, entries); err != nil {
		return false, err
	}
	if m.note(operations, snapshot, last, len(entries), bytes) {
		if err := m.Log.CompactTo(snapshot.index - 1); err != nil {
			return false, err
		}
	}
	return true, nil
}

// entriesOf returns entries with operations, of about so many bytes each.
func entriesOf(operations []encoded, bytes int) []wal.Entry {
	var entries []wal.Entry
	w := msgpack.NewWriter()
	for i := range operations {
		w.Uint64(uint64(operations[i].at))
		w.Bytes(operations[i].data)
		if w.Len() >= bytes || i == len(operations)-1 {
			entries = append(entries, wal.Entry{Kind: entryOperations, Data: w.Finish()})
			w = msgpack.NewWriter()
		}
	}
	w.Discard()
	return entries
}

// append appends entries to the log. It retries while the disk is full, because peers rely on a log without gaps.
func (m *Member) append(ctx context.Context, entries []wal.Entry) error {
	for len(entries) > 0 {
		err := m.Log.Append(entries)
		if err == nil || !errors.Is(err, node.ErrDiskFull) {
			return err
		}
		if err := node.Wait(ctx, m.host.Clock, fullPause); err != nil {
			return err
		}
		for len(entries) > 0 && entries[0].Index <= m.Log.LastIndex() { // the first ones may be stored
			entries = entries[1:]
		}
	}
	return nil
}

// note records a completed write, and reports whether the entries before the snapshot can be removed.
func (m *Member) note(operations []encoded, snapshot *snapshot, last bool, entries int, bytes int64) (whole bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	d := &m.disk
	d.grown, d.entries = d.grown+bytes, d.entries+entries
	tellAll := false
	for i := range operations {
		b, n := operations[i].at.boot(), operations[i].at.number()
		d.written[b] = n
		if !d.merged[b] {
			d.stored[b] = n
		}
		// The host that has accepted the operation waits for this copy. Any host may accept those of a backup.
		origin := m.machine.origins[b].host
		if p := m.peers[origin]; p != nil {
			p.tell = true
			p.more.Notify()
		}
		tellAll = tellAll || origin == restored
	}
	if whole = last && d.snapshot == snapshot; whole { // otherwise a merge has superseded the snapshot
		d.snapshot, d.merged = nil, map[Boot]bool{}
		d.stored.raise(snapshot.seen)
		d.stored.raise(d.written)
	}
	if whole || tellAll {
		for _, p := range m.peers {
			p.tell = true
			p.more.Notify()
		}
	}
	m.settle(m.host.Clock.Now())
	return whole
}
