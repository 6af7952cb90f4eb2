package queue

import (
	"fmt"
	"math"
	"slices"

	"chasqui/node/msgpack"
)

// A split of a FIFO partition (split.go) must hand over messages that are in segments, but the state machine cannot
// read the disk. So the slot's leader first reads each segment of the main backlog, while the partition serves, and
// replicates the segment's division: which of its records will leave. Each split of a partition uses the next bit of a
// group's hash. So divisions can be computed before the catalog has decided on the split, and stay valid until then.
//
// Once a partition has a divided segment, the state machine itself divides each segment that it closes. So producers
// cannot outrun the leader.

// division says how the next split of its partition divides a segment. It is immutable.
type division struct {
	// leaving has a bit for each record that belongs to the new partition, even if it is removed. A removed record may
	// return (cancelTakenMove).
	leaving removedRecords
	// bytes and pins are the leaving records' part of the segment's totals.
	bytes int64
	pins  []pin
	// stayingMs and leavingMs become the oldestMs and newestMs of the two halves.
	stayingMs, leavingMs timeRange
}

// divisionBytes is the memory of a division without its pins.
const divisionBytes = 128

// timeRange has the earliest and the latest of some times. It is zero if there are none.
type timeRange struct{ oldest, newest int64 }

func (r *timeRange) add(ms int64) {
	if *r == (timeRange{}) {
		r.oldest = ms
	}
	r.oldest = min(r.oldest, ms)
	r.newest = max(r.newest, ms)
}

// division returns nil if the segment is not divided.
func (seg *segment) division() *division {
	if seg.details == nil {
		return nil
	}
	return seg.details.division
}

// setDivision replaces the segment's details, which a snapshot may share.
func (seg *segment) setDivision(d *division) {
	seg.details = &segmentDetails{pins: seg.pins(), division: d} // a segment of the main backlog has no other details
}

// undivided returns how many closed segments must be divided before the partition can be split.
func (p *partitionState) undivided() int {
	if !p.settings.FIFO || p.spilledMain == nil {
		return 0
	}
	return p.spilledMain.closed.Len() - p.spilledMain.divided
}

// nextLayout returns the layout of the queue if the next split is one of p.
func (p *partitionState) nextLayout() *Layout {
	now := p.settings.layout(int(p.splitsProcessed))
	return &Layout{Partitions: now.Partitions + 1, SplitFrom: append(slices.Clone(now.SplitFrom), p.id.Partition)}
}

// divide computes the division of a segment from its records.
func (p *partition) divide(seg *segment, records []byte) (*division, error) {
	layout := p.nextLayout()
	d := &division{}
	err := p.eachRecord(records, func(index int, m *message) {
		home := layout.Of(m.content.Group)
		removed := seg.removed.has(index)
		if home != layout.Partitions-1 {
			leftEarlier := removed && home != p.id.Partition
			if !leftEarlier {
				d.stayingMs.add(p.retentionStartMs(m))
			}
			return
		}
		d.leaving[index/8] |= 1 << (index % 8)
		d.leavingMs.add(p.retentionStartMs(m))
		if !removed {
			d.count(spilledRecord{bytes: int64(m.content.size()), body: m.content.evicted}, 1)
		}
	})
	return d, err
}

// count adds a leaving record to the totals (delta 1), or subtracts it (delta -1). It replaces the slice of pins.
func (d *division) count(record spilledRecord, delta int) {
	d.bytes += int64(delta) * record.bytes
	if record.body != nil {
		d.pins = addPins(d.pins, delta, record.body.pin())
	}
}

// divideIfBegun divides a segment that has just been closed, if other segments are divided or a split is waiting.
func (p *partition) divideIfBegun(seg *segment) {
	if !p.settings.FIFO || (p.spilledMain.divided == 0 && !p.splitWaitsForLeader()) {
		return
	}
	d, err := p.divide(seg, seg.records)
	if err != nil {
		panic(fmt.Sprintf("partition %v cannot decode the segment that it has just closed: %v", p.id, err))
	}
	seg.setDivision(d)
}

// Divide is the payload of KindDivide, which records the division of one segment. It has no effect if the segment is
// gone, or if the division is outdated.
type Divide struct {
	// segment is the segment's number. The division was computed when the partition had processed splits splits, and the
	// hash of the segment's removed records was removedHash.
	segment     uint64
	splits      uint16
	removedHash uint64
	division    division
}

// executeDivide handles KindDivide.
func (p *partition) executeDivide(c *Divide) *Result {
	if p.undivided() == 0 || c.splits != p.splitsProcessed {
		return &Result{}
	}
	l := p.spilledMain
	seg, ok := l.nextToDivide(c.segment)
	if !ok || seg.division() != nil || seg.removed.hash() != c.removedHash {
		return &Result{}
	}
	if p.settings.Partitions == 0 || !seg.allows(&c.division) {
		return &Result{Code: BadCommand}
	}
	l.subtractFromTotals(&seg)
	seg.setDivision(new(c.division))
	l.insert(seg)
	return &Result{}
}

// nextToDivide is byNumber for commands that come in the order of the list. It begins to search where the previous
// search has ended, so that dividing a list takes linear time.
func (l *segmentList) nextToDivide(number uint64) (found segment, ok bool) {
	l.closed.AscendGreaterOrEqual(segment{position: l.lastDivided}, func(seg segment) bool {
		found = seg
		ok = seg.number == number
		return !ok
	})
	if !ok {
		found, ok = l.byNumber(number)
	}
	if ok {
		l.lastDivided = found.position
	}
	return found, ok
}

// allows reports whether a division is consistent with the segment's totals.
func (seg *segment) allows(d *division) bool {
	for index := seg.recordCount(); index < SegmentMessagesMax; index++ {
		if d.leaving.has(index) {
			return false
		}
	}
	exceedsPins := slices.ContainsFunc(addPins(seg.pins(), -1, d.pins...), func(p pin) bool { return p.messages < 0 })
	ordered := d.stayingMs.oldest <= d.stayingMs.newest && d.leavingMs.oldest <= d.leavingMs.newest
	return d.bytes >= 0 && d.bytes <= seg.bytes && !exceedsPins && ordered
}

// SplitPlan says what a partition needs before it can be split. It has a copy of the partition's list of segments, so
// it can be used while the State applies further commands.
type SplitPlan struct {
	// Pending is true if the partition has settings that call for a split, and waits for KindSplit.
	Pending bool
	// HasMoves is true if some messages are moving to another queue. The split waits for them.
	HasMoves bool
	// TooManyIDs is true if the partition has more than SplitDedupMax deduplication IDs.
	TooManyIDs bool
	// Undivided of the partition's Segments need a KindDivide.
	Undivided, Segments int

	p *partition
}

// SplitPlan returns the plan for partition id. It returns false if the partition does not serve here, or if the slot's
// level is too low.
func (s *State) SplitPlan(id PartitionID) (SplitPlan, bool) {
	p := s.partitions[id]
	if p == nil || p.settings.Partitions == 0 { // see Settings.fromOlderRelease
		return SplitPlan{}, false
	}
	copied := partitionState{id: id, settings: p.settings, splitState: p.splitState}
	copied.spilledMain = p.spilledMain.clone()
	plan := SplitPlan{
		Pending:    p.splitPending(),
		HasMoves:   p.moves.Len() > 0,
		TooManyIDs: p.dedup.entries.Len() > SplitDedupMax,
		Undivided:  p.undivided(),
		p:          &partition{partitionState: copied},
	}
	if p.spilledMain != nil {
		plan.Segments = p.spilledMain.closed.Len()
	}
	return plan, true
}

// Divide calls use with a KindDivide for each undivided segment, and stops at the first error. readRecords is called
// for the segments that are not in memory. If it returns no bytes, the segment is skipped.
func (plan *SplitPlan) Divide(readRecords RecordReader, use func(Command) error) error {
	if plan.Undivided == 0 {
		return nil
	}
	p := plan.p
	for seg := range p.spilledMain.closed.Ascend {
		if seg.division() != nil {
			continue
		}
		records := seg.records
		if records == nil {
			var err error
			records, err = readRecords(new(seg.export(p.id)))
			if err != nil {
				return err
			}
		}
		if len(records) == 0 {
			continue
		}
		d, err := p.divide(&seg, records)
		if err != nil {
			return fmt.Errorf("decoding segment %d of partition %v: %w", seg.number, p.id, err)
		}
		payload := &Divide{segment: seg.number, splits: p.splitsProcessed, removedHash: seg.removed.hash(), division: *d}
		if err := use(Command{Partition: p.id, Kind: KindDivide, Divide: payload}); err != nil {
			return err
		}
	}
	return nil
}

// Fields implements msgpack.Record.
func (c *Divide) Fields(f *msgpack.Fields) {
	f.Begin(4)
	f.Uint64(&c.segment)
	f.Number(&c.splits, math.MaxUint16)
	f.Uint64(&c.removedHash)
	f.Record(&c.division)
}

// Fields implements msgpack.Record.
func (d *division) Fields(f *msgpack.Fields) {
	f.Begin(7)
	f.Fixed(d.leaving[:])
	f.Int64(&d.bytes)
	pinsField(f, &d.pins)
	f.Int64(&d.stayingMs.oldest)
	f.Int64(&d.stayingMs.newest)
	f.Int64(&d.leavingMs.oldest)
	f.Int64(&d.leavingMs.newest)
}
