package queue

import (
	"cmp"
	"slices"
)

// A message's body arrives in the buffer of a Raft entry, and stays there, because copying it would cost as much as the
// rest of a send. So the whole buffer is in use as long as one of its messages is left, and one small message could
// keep a megabyte in memory. To prevent that, this file tracks how much of each buffer is still used. When that is less
// than half, the remaining messages are copied out, and the garbage collector frees the buffer. (Log-structured memory
// works the same way: Rumble et al., FAST 2014. A slab allocator would need a copy for every message.)
//
// An entry may have commands for many partitions. The messages of one partition in one entry are an extent:
//
//	entry     [send to A: seq 1, seq 2][delete][send to A: seq 3][send to B: seq 8, seq 9]
//	extents   seq 1 to 3 of partition A, and seq 8 to 9 of partition B
//
// None of this is replicated state. Replicas may differ in it, and a snapshot contains only the messages' bytes. When a
// message is copied out, it gets a new content value, because a snapshot that is being written may still read the old
// one.

// borrowBytesMin is the smallest message that stays in its entry's buffer. Smaller messages are copied at once, because
// the encoding around each message (some 50 bytes, plus names) would waste too much memory in comparison.
const borrowBytesMin = 256

// bufferTracker tracks the buffers of all Raft entries that the messages of a State point into.
type bufferTracker struct {
	// current is the entry that is being applied. It is nil between entries.
	current *entryBuffer
	// sparse are the entries whose use has dropped below half during the current entry. They are compacted only at its
	// end, because a batch of deletes usually removes their other messages too.
	sparse []*entryBuffer
	// unused is how many bytes of all entries are kept in memory although no message uses them.
	unused int64
}

// entryBuffer tracks the buffer of one Raft entry.
type entryBuffer struct {
	// bytes is the size of the entry, and used is how much of it messages use.
	bytes, used int
	extents     []*extent
}

// extent stands for the messages of one partition in one entry. Their sequence numbers are from first to last, but not
// every message in that range has to be in the entry. used is the size of the messages that are left.
type extent struct {
	entry       *entryBuffer // nil once the messages have been copied out
	partition   *partition
	first, last uint64
	used        int
}

func compareExtents(a, b **extent) int { return cmp.Compare((*a).first, (*b).first) }

// BeginEntry begins a Raft entry. The parameter operations has the entry's encoded commands. Until EndEntry, new
// messages may point into that memory instead of being copied. Without BeginEntry, ApplyCommand copies all messages.
//
// All operations must be parts of one allocation. It must hold little else, and must never be modified afterwards.
func (s *State) BeginEntry(operations [][]byte) {
	entry := &entryBuffer{}
	for _, operation := range operations {
		entry.bytes += len(operation)
	}
	s.memory.current = entry
}

// EndEntry ends the entry that BeginEntry began, and compacts all entries that are now less than half used.
func (s *State) EndEntry() {
	entry := s.memory.current
	s.memory.current = nil
	if len(entry.extents) > 0 { // otherwise no message points into the entry, and it is freed anyway
		s.memory.unused += int64(entry.bytes - entry.used)
		s.memory.compact(entry)
	}
	for _, sparse := range s.memory.sparse {
		s.memory.compact(sparse)
	}
	s.memory.sparse = slices.Delete(s.memory.sparse, 0, len(s.memory.sparse))
}

// retainEntryMemory decides whether c, the content of the new message seq, stays in the current entry's buffer. If so,
// it counts the bytes as used. Otherwise it copies them.
func (p *partition) retainEntryMemory(c *storedContent, seq uint64) {
	entry := p.memory.current
	size := c.storedSize()
	if entry == nil || size < borrowBytesMin {
		c.detach()
		return
	}
	if p.newestExtent == nil || p.newestExtent.entry != entry {
		p.newestExtent = &extent{entry: entry, partition: p, first: seq}
		entry.extents = append(entry.extents, p.newestExtent)
		p.extents.ReplaceOrInsert(p.newestExtent)
	}
	c.extent = p.newestExtent
	c.extent.last = seq
	c.extent.used += size
	entry.used += size
}

// releaseEntryMemory records that content c no longer uses its entry's buffer.
func (p *partition) releaseEntryMemory(c *storedContent) {
	e := c.extent
	if e == nil || e.entry == nil {
		return // c has its own allocation, or its entry has been compacted
	}
	e.used -= c.storedSize()
	if e.used == 0 {
		p.extents.Delete(e)
		p.newestExtent = nil // it may be e, so the next message must begin a new one
	}
	p.memory.release(e.entry, c.storedSize())
}

// releaseAllEntryMemory is releaseEntryMemory for all messages of the partition.
func (p *partition) releaseAllEntryMemory() {
	for e := range p.extents.Ascend {
		used := e.used
		e.used = 0
		p.memory.release(e.entry, used)
	}
}

// release records that some bytes of an entry are no longer used. If the entry becomes sparse, it is compacted: by
// EndEntry if an entry is being applied, and otherwise at once.
func (all *bufferTracker) release(entry *entryBuffer, bytes int) {
	wasSparse := entry.isSparse()
	entry.used -= bytes
	if entry == all.current {
		return // more messages may come; EndEntry calls compact
	}
	all.unused += int64(bytes)
	if all.current == nil {
		all.compact(entry)
	} else if entry.isSparse() && !wasSparse { // so it is listed only once
		all.sparse = append(all.sparse, entry)
	}
}

// isSparse reports whether less than half of the entry is used.
func (entry *entryBuffer) isSparse() bool { return entry.used*2 < entry.bytes }

// compact copies the remaining messages out of an entry if it is sparse.
func (all *bufferTracker) compact(entry *entryBuffer) {
	if !entry.isSparse() {
		return
	}
	for _, e := range entry.extents {
		if e.used > 0 {
			e.partition.detachExtent(e)
		}
		e.entry = nil
	}
	entry.extents = nil
	all.unused -= int64(entry.bytes - entry.used)
}

// detachExtent copies the messages of e into allocations of their own.
func (p *partition) detachExtent(e *extent) {
	var inExtent []message // collected first, because the set must not change during an iteration
	p.messages.AscendGreaterOrEqual(message{seq: e.first}, func(m message) bool {
		if m.content.extent == e {
			inExtent = append(inExtent, m)
		}
		return m.seq < e.last
	})
	for _, m := range inExtent {
		copied := *m.content
		copied.detach()
		m.content = &copied
		p.messages.ReplaceOrInsert(m)
	}
	p.extents.Delete(e)
}
