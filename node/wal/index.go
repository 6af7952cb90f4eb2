package wal

import (
	"fmt"
	"slices"
)

// groupEntriesMax is the longest log of one group that recovery believes a checkpoint, before it allocates memory for
// it.
const groupEntriesMax = 1 << 28

// position is where a record lies. The zero position is a hole: an entry that must exist and was not found yet. Only
// recovery and OpenStopped know holes.
type position struct {
	segment uint64
	offset  uint32 // of the record in the segment
	length  uint32 // bytes of data
	end     int64  // data bytes of the group's entries up to and with this one, counted from an arbitrary start
	// term and kind are those of the entry, so that Group.Describe need not read it.
	term uint64
	kind uint8
}

// groupState is what the journal knows of one group in memory.
type groupState struct {
	state     HardState
	first     uint64     // index of the first entry; 0 when there is none
	positions []position // of the entries from first upwards
	cached    []cachedEntry
}

// last returns the index of the last entry, 0 when there is none.
func (g *groupState) last() uint64 {
	if len(g.positions) == 0 {
		return 0
	}
	return g.first + uint64(len(g.positions)) - 1
}

// find returns the position of an entry.
func (g *groupState) find(index uint64) (position, bool) {
	if len(g.positions) == 0 || index < g.first || index > g.last() {
		return position{}, false
	}
	return g.positions[index-g.first], true
}

// usage is what a segment holds of live entries: those that no compaction, truncation or reset has removed.
type usage struct {
	entries int
	bytes   int64
}

// index is the journal's memory of where everything lies: a pure state machine over records. The writer applies each
// record once it is durable, recovery applies them again in the same order, and both come to the same index.
type index struct {
	groups map[uint32]*groupState
	ids    []uint32         // of the groups, sorted
	usage  map[uint64]usage // by segment; no entry when nothing lives in it
	cache  cache
}

func newIndex(cacheBytes int64) *index {
	return &index{groups: map[uint32]*groupState{}, usage: map[uint64]usage{}, cache: cache{limit: cacheBytes}}
}

// group returns the state of a group, and makes it if there is none.
func (x *index) group(id uint32) *groupState {
	g := x.groups[id]
	if g == nil {
		g = &groupState{}
		x.groups[id] = g
		at, _ := slices.BinarySearch(x.ids, id)
		x.ids = slices.Insert(x.ids, at, id)
	}
	return g
}

// apply executes a record. An error means that the record cannot follow what came before.
func (x *index) apply(r record, at position) error {
	g := x.group(r.group)
	at.term, at.kind = r.term, r.entryKind
	switch r.kind {
	case kindEntry:
		return x.append(g, r, at)
	case kindHardState:
		g.state = HardState{Term: r.term, VoteTerm: r.index, VotedFor: slices.Clone(r.data), Committed: uint64(r.appendedAt)}
	case kindTruncateAfter:
		x.truncateAfter(g, r.index)
	case kindCompactTo:
		x.compactTo(g, r.index)
	case kindReset:
		x.removeFirst(g, len(g.positions))
	case kindRelocated:
		x.relocate(g, r.index, at)
	default:
		return fmt.Errorf("record of unknown kind %d", r.kind)
	}
	return nil
}

func (x *index) append(g *groupState, r record, at position) error {
	if last := g.last(); r.index == 0 || last != 0 && r.index != last+1 {
		return fmt.Errorf("group %d: entry %d cannot follow entry %d", r.group, r.index, last)
	}
	at.end = int64(at.length)
	if len(g.positions) == 0 {
		g.first = r.index
	} else {
		at.end += g.positions[len(g.positions)-1].end
	}
	g.positions = append(g.positions, at)
	x.count(at, 1)
	return nil
}

func (x *index) truncateAfter(g *groupState, index uint64) {
	if index < g.first {
		x.removeFirst(g, len(g.positions))
		return
	}
	if index >= g.last() {
		return
	}
	keep := int(index - g.first + 1)
	x.cache.removeLast(g, len(g.positions)-keep)
	for _, at := range g.positions[keep:] {
		x.count(at, -1)
	}
	g.positions = g.positions[:keep]
}

func (x *index) compactTo(g *groupState, index uint64) {
	if len(g.positions) > 0 && index >= g.first {
		x.removeFirst(g, int(min(index, g.last())-g.first+1))
	}
}

// removeFirst removes the first n entries of a group.
func (x *index) removeFirst(g *groupState, n int) {
	for _, at := range g.positions[:n] {
		x.count(at, -1)
	}
	x.cache.keepLast(g, len(g.positions)-n)
	g.positions = g.positions[n:]
	g.first += uint64(n)
	if len(g.positions) == 0 {
		g.first, g.positions = 0, nil
	}
}

func (x *index) relocate(g *groupState, index uint64, at position) {
	old, ok := g.find(index)
	if !ok {
		return
	}
	// A hole has no length yet, so the byte counts behind it are wrong until recovery counts them anew.
	at.end = old.end
	g.positions[index-g.first] = at
	x.count(old, -1)
	x.count(at, 1)
}

// count adds an entry to the usage of its segment (sign 1), or takes it out (sign -1).
func (x *index) count(at position, sign int) {
	if at.segment == 0 {
		return
	}
	u := x.usage[at.segment]
	u.entries += sign
	u.bytes += int64(sign) * (recordHeaderBytes + int64(at.length))
	if u.entries == 0 {
		delete(x.usage, at.segment)
		return
	}
	x.usage[at.segment] = u
}

// setBounds gives a group the first and last entry that the checkpoint of the oldest segment names. These entries lay
// in earlier segments, which are freed. So a later record removes each of them, or is a copy of it.
func (x *index) setBounds(id uint32, first, last uint64) error {
	g := x.group(id)
	if last == 0 {
		return nil
	}
	if first == 0 || first > last || last-first >= groupEntriesMax {
		return fmt.Errorf("group %d: the checkpoint says entries %d to %d", id, first, last)
	}
	g.first, g.positions = first, make([]position, last-first+1)
	return nil
}

// recount sets the byte counts of every group after recovery, and returns the first hole, if there is one.
func (x *index) recount() error {
	for _, id := range x.ids {
		g, end := x.groups[id], int64(0)
		for i := range g.positions {
			if g.positions[i].segment == 0 {
				return fmt.Errorf("entry %d of group %d (entries %d to %d) is in none of the segments",
					g.first+uint64(i), id, g.first, g.last())
			}
			end += int64(g.positions[i].length)
			g.positions[i].end = end
		}
	}
	return nil
}

// bytesFrom returns the data bytes of a group's entries from index upwards.
func (g *groupState) bytesFrom(index uint64) int64 {
	if index > g.last() {
		return 0
	}
	at := g.positions[max(index, g.first)-g.first]
	return g.positions[len(g.positions)-1].end - at.end + int64(at.length)
}

// liveIn returns the entries of the groups that lie in a segment, by group and index.
func (x *index) liveIn(segment uint64) []entryID {
	var live []entryID
	for _, id := range x.ids {
		g := x.groups[id]
		for i := range g.positions {
			if g.positions[i].segment == segment {
				live = append(live, entryID{group: id, index: g.first + uint64(i)})
			}
		}
	}
	return live
}

// entryID names an entry of the journal.
type entryID struct {
	group uint32
	index uint64
}

// entry returns the entry that a record of kind entry or relocated holds.
func (r record) entry() Entry {
	return Entry{Index: r.index, Term: r.term, Kind: r.entryKind, AppendedAt: r.appendedAt, Data: r.data,
		Checksum: r.checksum}
}

// cachedEntryBytes is how many bytes a cached entry counts for, beside its data.
const cachedEntryBytes = 96

// cachedEntry is an entry in memory and the frame it came with, which tells its age.
type cachedEntry struct {
	Entry
	sequence uint64
}

// cache keeps the most recent entries of all groups in memory, since raft reads an entry back right after storing it:
// to send it, and to apply it. Each group's cached entries are the last ones of its log.
type cache struct {
	limit int64
	bytes int64
}

// add keeps an entry that was just appended to g.
func (c *cache) add(g *groupState, entry Entry, sequence uint64) {
	g.cached = append(g.cached, cachedEntry{entry, sequence})
	c.bytes += cachedEntryBytes + int64(len(entry.Data))
}

// find returns an entry of g if it is cached.
func (c *cache) find(g *groupState, index uint64) (Entry, bool) {
	if len(g.cached) == 0 || index < g.cached[0].Index || index-g.cached[0].Index >= uint64(len(g.cached)) {
		return Entry{}, false
	}
	return g.cached[index-g.cached[0].Index].Entry, true
}

// removeLast forgets the last n entries of g's log.
func (c *cache) removeLast(g *groupState, n int) {
	from := max(0, len(g.cached)-n)
	c.forget(g.cached[from:])
	g.cached = g.cached[:from]
}

// keepLast forgets all but the last n entries of g's log.
func (c *cache) keepLast(g *groupState, n int) {
	until := max(0, len(g.cached)-n)
	c.forget(g.cached[:until])
	g.cached = g.cached[until:]
}

// forget takes entries out of the count and lets their data go.
func (c *cache) forget(entries []cachedEntry) {
	for i := range entries {
		c.bytes -= cachedEntryBytes + int64(len(entries[i].Data))
	}
	clear(entries)
}

// evict forgets the oldest entries of all groups until the rest is within the limit, a frame's worth at a time.
func (x *index) evict() {
	for x.cache.bytes > x.cache.limit {
		var oldest *groupState
		for _, id := range x.ids {
			g := x.groups[id]
			if len(g.cached) > 0 && (oldest == nil || g.cached[0].sequence < oldest.cached[0].sequence) {
				oldest = g
			}
		}
		n := 1
		for n < len(oldest.cached) && oldest.cached[n].sequence == oldest.cached[0].sequence {
			n++
		}
		x.cache.keepLast(oldest, len(oldest.cached)-n)
	}
}
