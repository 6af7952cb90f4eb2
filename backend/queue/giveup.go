package queue

import (
	"maps"
	"slices"

	"chasqui/node/msgpack"
)

// A segment can be damaged on all hosts. What comes behind it in the segment list then waits, until an operator gives
// the segment up:
//
//	[segment 7: damaged everywhere][segment 8]    KindGiveUp: segment 7    [segment 8]
//
// The state cannot know what is on the disks. The leader proposes the command only when all members of the slot have
// said that they have nothing better (backend/slot/giveup.go).

// GiveUp is a command to discard a segment. Segment is its number, and Sum the checksum of its records. If the
// partition has no such segment any more, nothing happens.
type GiveUp struct{ Segment, Sum uint64 }

// giveUp removes a segment, wherever it is.
func (p *partition) giveUp(c *GiveUp) *Result {
	for _, l := range p.segmentLists() {
		if lost, ok := l.byNumber(c.Segment); ok && lost.sum == c.Sum {
			l.segments.Delete(lost)
			l.count(&lost, -1)
			p.dropEmptyLists()
			return &Result{GivenUp: lost.messages}
		}
	}
	return &Result{}
}

// Salvage looks for messages in what is left of a partition's damaged segments. It does not change with the state.
type Salvage struct{ p *partition }

// Salvage returns what looks for messages of a partition. ok is false if there is no such partition.
func (m *State) Salvage(id PartitionID) (s Salvage, ok bool) {
	p := m.partition(id)
	if p == nil {
		return Salvage{}, false
	}
	return Salvage{&partition{partitionState: partitionState{
		id: id, settings: p.settings, lastSeq: p.lastSeq, advancedMs: p.advancedMs,
	}}}, true
}

// Readable returns the messages of a segment that can still be read. copies are what hosts have left of its records. If
// copies have different versions of a message, the majority wins, and none if there is no such version.
func (s Salvage) Readable(segment *Segment, copies [][]byte) []Peeked {
	type version struct {
		message message
		votes   int
	}
	versions := map[uint64]map[string]*version{}
	for _, records := range copies {
		s.p.scan(segment, records, func(m message, record []byte) {
			if versions[m.seq] == nil {
				versions[m.seq] = map[string]*version{}
			}
			if known := versions[m.seq][string(record)]; known != nil {
				known.votes++
			} else {
				versions[m.seq][string(record)] = &version{m, 1}
			}
		})
	}
	var found []Peeked
	for _, seq := range slices.Sorted(maps.Keys(versions)) {
		var best *version
		tie := false
		for _, v := range versions[seq] {
			switch {
			case best == nil || v.votes > best.votes:
				best, tie = v, false
			case v.votes == best.votes:
				tie = true
			}
		}
		if !tie {
			m := &best.message
			state := m.state(s.p.advancedMs)
			read := Peeked{Message: m.toDelivered(), State: state, VisibleAtMs: m.visibleAtMs}
			read.SentMs, read.VisibleAtMs = s.possible(read.SentMs, segment), s.possible(read.VisibleAtMs, segment)
			found = append(found, read)
		}
	}
	return found
}

// possible returns a time of a damaged record, or the segment's oldest time if no message can have it. A time beyond
// the year 9999 has no text form, and would keep all messages of the segment from being saved.
func (s Salvage) possible(ms int64, segment *Segment) int64 {
	if ms < 0 || ms > s.p.advancedMs+LongDelayMsMax {
		return segment.OldestMs
	}
	return ms
}

// scan calls visit with each message that damaged records have, and with its bytes. Where none begins, it looks for the
// next one.
func (p *partition) scan(segment *Segment, records []byte, visit func(m message, record []byte)) {
	before := uint64(0)
	for at := 0; at < len(records); {
		r := msgpack.NewReader(records[at:])
		values := r.ArrayLen(recordValuesMax)
		if r.Err() != nil || r.Uint64() != recordMessage {
			at++
			continue
		}
		m := p.decodeMessage(&r, values-1)
		if r.Err() != nil || m.seq <= before || m.seq&^deferredSeqBit > p.lastSeq || m.receives > 0 ||
			p.retentionStartMs(&m) < segment.OldestMs || p.retentionStartMs(&m) > segment.NewestMs {
			at++
			continue
		}
		end := len(records) - r.Len()
		visit(m, records[at:end])
		at, before = end, m.seq
	}
}
