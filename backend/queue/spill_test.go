package queue

import (
	"bytes"
	"fmt"
	"math"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

// spilledPair are two states that get the same commands. One of them also spills and reloads, and perhaps its segments
// are on a disk.
type spilledPair struct {
	*rapid.T
	plain, spilling *State
	disk            map[SegmentID][]byte
	nowMs           int64
	sent            int
	// keepsBacklog says that no segment is reloaded at random.
	keepsBacklog bool
}

// TestSpillsChangeNoResult gives random commands to a pair, and reloads all messages before a command that reads some.
// Both states must give the same results, and be equal in the end.
func TestSpillsChangeNoResult(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		levels := []int{anyLevel, anyLevel, 10, 7} // a replay has other rules for spills
		p := newSpilledPair(t, rapid.SampledFrom(levels).Draw(t, "level"))
		for id := range uint64(4) {
			c := Command{Partition: PartitionID{Queue: id + 1}, Kind: KindConfigure}
			c.Settings = drawSettings(t, &c, 1)
			p.step(c)
		}
		for range rapid.IntRange(1, 150).Draw(t, "steps") {
			p.pass(rapid.SampledFrom([]int64{0, 1, 300, 1000, 30_000, 90_000}).Draw(t, "pass ms"))
			p.step(drawCommand(t))
		}
		p.requireSameState()
	})
}

func newSpilledPair(t *rapid.T, level int) *spilledPair {
	p := &spilledPair{T: t, plain: NewState(), spilling: NewState(), disk: map[SegmentID][]byte{}, nowMs: 1_000_000}
	p.plain.SetLevel(level)
	p.spilling.SetLevel(level)
	p.spilling.SegmentsOnDisk = rapid.Bool().Draw(t, "disk")
	return p
}

func (p *spilledPair) pass(ms int64) {
	p.openDue(p.nowMs + ms)
	p.nowMs += ms
}

// requireSameState reloads all messages, and compares the states.
func (p *spilledPair) requireSameState() {
	p.requireSameMessages()
	p.reloadAll()
	for _, id := range p.spilling.Partitions() {
		p.spill(&Command{Partition: id, Kind: KindExpire}) // a deferred message gets a new number when it is due
	}
	for _, id := range p.spilling.Partitions() {
		p.inline(id)
	}
	for id, partition := range p.spilling.partitions {
		// A segment expires as a whole, so its messages may be counted later, or be deleted before.
		partition.lastSegment, partition.expiryStats = 0, p.plain.partitions[id].expiryStats
	}
	require.Equal(p, p.plain.Digest(), p.spilling.Digest())
	require.Equal(p, snapshotOf(p, p.plain), snapshotOf(p, p.spilling))
}

func (p *spilledPair) step(c Command) {
	switch {
	case c.Kind > KindMoveTask:
		return
	case c.Kind == KindConfigure: // delays are in TestSettingsApplyAlikeInMemoryAndOnTheDisk
		c.Settings.DelayMs = 0
		if c.Partition.Queue == 1 {
			c.Settings.Flow.MaxDelayMs = LongDelayMsMax
		}
	case c.Kind == KindSend && c.Partition.Queue%2 == 0:
		c.Sends[1].DelayMs = 0
	case c.Kind == KindSend && c.Partition.Queue == 1:
		c.Sends[1].DelayMs = rapid.SampledFrom([]int64{700, 50_000, 200_000, 240_000}).Draw(p.T, "delay")
	case c.Kind != KindSend && c.Kind != KindTransfer && c.Kind != KindExpire:
		p.reloadAll()
	}
	p.apply(c)
}

// apply gives both states a command, and then spills and reloads at random.
func (p *spilledPair) apply(c Command) *Result {
	for i := range c.Sends {
		p.sent++
		c.Sends[i].Body, c.Sends[i].Attributes = fmt.Appendf(make([]byte, i*300), "%d", p.sent), []byte("attributes")
	}
	operations := [][]byte{c.Encode()}
	result := p.plain.Apply(p.nowMs, operations)[0].(*Result)
	other := p.spilling.Apply(p.nowMs, operations)[0].(*Result)
	for i := range other.Messages {
		readEvicted(p, p.spilling, p.disk, &other.Messages[i])
	}
	require.Equal(p, result.Encode(), other.Encode())
	p.shuffleTiers(c.Partition)
	return result
}

// shuffleTiers spills and reloads messages of a partition at random, and may restore the state from a snapshot.
func (p *spilledPair) shuffleTiers(id PartitionID) {
	for range rapid.IntRange(0, 3).Draw(p.T, "folds") {
		if !p.spilling.old.fewerCommands {
			p.relieve(id)
		}
		first, ok := p.spilling.FirstSegment(id)
		if ok && !p.keepsBacklog && rapid.Bool().Draw(p.T, "unfold") {
			p.reload(&first)
		} else {
			fold := Spill{
				MaxMessages: rapid.IntRange(1, 6).Draw(p.T, "most"),
				DueMs:       rapid.SampledFrom([]int64{0, p.nowMs}).Draw(p.T, "due"),
			}
			p.spill(&Command{Partition: id, Kind: KindSpill, Spill: &fold})
		}
	}
	for _, run := range p.spilling.TakeClosedSegments() {
		p.disk[run.ID] = bytes.Clone(run.Records)
		if rapid.Bool().Draw(p.T, "forget") {
			p.spilling.ReleaseRecords(&run)
		}
	}
	if rapid.IntRange(0, 9).Draw(p.T, "restore") == 0 {
		restored := NewState()
		restored.SegmentsOnDisk = p.spilling.SegmentsOnDisk
		require.NoError(p, restored.Restore(bytes.NewReader(snapshotOf(p, p.spilling))))
		restored.SetLevel(p.plain.level)
		require.Equal(p, snapshotOf(p, p.spilling), snapshotOf(p, restored))
		p.spilling = restored
	}
	checkIndexes(p, p.spilling)
}

// requireSameMessages compares the messages that can be seen without reloading any.
func (p *spilledPair) requireSameMessages() {
	for _, id := range p.plain.Partitions() {
		p.requireSameScan(id, ScanQuery{Limit: 3}, func() {})
		p.requireSameBackup(id)
	}
}

func (p *spilledPair) reload(first *Segment) {
	records := first.Records
	if records == nil && first.ID.Number != 0 {
		records = p.disk[first.ID]
	}
	own := p.spilling.partitions[first.ID.Partition]
	headersOnly := own != nil && own.mayEvict() && !own.old.fewerCommands
	pending := PendingReload{Segment: *first, headersOnly: headersOnly}
	command := pending.Command(records)
	p.spill(&command)
}

// spill gives the spilling state a command of its own. For the other one only time passes.
func (p *spilledPair) spill(c *Command) {
	require.NotEqual(p, BadCommand, p.spilling.Apply(p.nowMs, [][]byte{c.Encode()})[0].(*Result).Code)
	p.plain.ApplyCommand(p.nowMs, &Command{Partition: c.Partition, Kind: KindExpire})
}

// openDue reloads the delayed segments with messages that are due by a time.
func (p *spilledPair) openDue(byMs int64) {
	for _, due := range p.spilling.dueBy(byMs, math.MaxInt) {
		p.reload(&due.Segment)
	}
}

func (p *spilledPair) reloadAll() {
	p.openDue(math.MaxInt64)
	for _, id := range p.spilling.Partitions() {
		for first, ok := p.spilling.FirstSegment(id); ok; first, ok = p.spilling.FirstSegment(id) {
			p.reload(&first)
		}
		for _, segment := range slices.Collect(p.spilling.UnitSegments(id).All()) {
			if !segment.IsBodySegment() {
				p.reload(&segment)
			}
		}
	}
}

// A state that spills gets some commands late, or twice, or with other bytes.
func TestAReloadLoadsOnlyTheFirstSegment(t *testing.T) {
	l := newLimitTest(t, false)
	for i := range 9 {
		l.apply(1, Command{Kind: KindSend, Sends: []Send{{Body: []byte(fmt.Sprint(i))}}})
	}
	for range 3 {
		l.apply(1, Command{Kind: KindSpill, Spill: &Spill{MaxMessages: 3}})
	}
	first, ok := l.machine.FirstSegment(PartitionID{Queue: 1})
	require.True(t, ok)
	require.Equal(t, uint64(3), first.ID.Number, "the latest fold comes first")
	unfold := func(run uint64, records []byte) Code {
		return l.apply(1, Command{Kind: KindReload, Reload: &Reload{Segment: run, Records: records}}).Code
	}
	require.Equal(t, OK, unfold(2, first.Records))
	require.Equal(t, OK, unfold(0, nil))
	require.Empty(t, l.receive(1).Messages, "nothing is open")
	damaged := slices.Clone(first.Records)
	damaged[len(damaged)-1] ^= 1
	require.Equal(t, BadCommand, unfold(3, damaged))
	require.Equal(t, BadCommand, unfold(3, nil))
	require.Equal(t, OK, unfold(3, first.Records))
	require.Equal(t, OK, unfold(3, first.Records), "once more")
	require.Len(t, l.receive(1).Messages, 3)

	l.apply(1, Command{Kind: KindPurge})
	l.apply(1, Command{Kind: KindSend, Sends: []Send{{}}})
	l.apply(1, Command{Kind: KindSpill, Spill: &Spill{MaxMessages: 3}})
	require.Equal(t, OK, unfold(1, first.Records))
	again, _ := l.machine.FirstSegment(PartitionID{Queue: 1})
	require.Equal(t, uint64(4), again.ID.Number, "a purge gives no number out again")
}

// A move task has set message 1 aside, its target was deleted, and message 2 was received meanwhile. If message 1 were
// spilled, message 2 would be delivered before it.
func TestAMessageStaysOpenBeforeALaterOneOfItsGroup(t *testing.T) {
	l := newLimitTest(t, true)
	p := l.machine.partitions[PartitionID{Queue: 1}]
	for i, group := range []string{"g", "g", "other", "g"} {
		p.lastSeq++
		p.add(&message{seq: p.lastSeq, sentMs: 1, visibleAtMs: 1, receives: uint32(i % 2),
			content: &storedContent{Group: group}})
	}
	l.apply(1, Command{Kind: KindSpill, Spill: &Spill{MaxMessages: 10}})
	require.Equal(t, 1, p.spilledMain.messages)
	require.Len(t, l.receive(1).Messages, 3)
}

// New messages go behind the records that a snapshot shares with the segment list.
func TestASnapshotKeepsTheSegmentThatGrows(t *testing.T) {
	l := newLimitTest(t, false)
	send := Command{Kind: KindSend, Sends: []Send{{Body: []byte("m")}, {Body: []byte("n")}}}
	l.apply(1, send)
	l.apply(1, Command{Kind: KindSpill, Spill: &Spill{MaxMessages: 100}})
	for range 10 {
		l.apply(1, send)
	}
	want := snapshotOf(t, l.machine)
	snapshot, err := l.machine.Snapshot()
	require.NoError(t, err)
	for range 200 {
		l.apply(1, send)
	}
	var got bytes.Buffer
	_, err = snapshot.WriteTo(&got)
	require.NoError(t, err)
	require.Equal(t, want, got.Bytes())
}

// A backlog of small messages takes a fraction of the memory when it is spilled, and segments stay within their size.
func TestSegmentsAreBounded(t *testing.T) {
	l := newLimitTest(t, true)
	for i := range 4000 {
		l.apply(1, Command{Kind: KindSend, Sends: []Send{{Body: make([]byte, 300), Group: fmt.Sprint(i % 9),
			DedupID: fmt.Sprint(i)}}})
	}
	l.apply(1, Command{Kind: KindSend, Sends: []Send{{Body: make([]byte, BodyBytesMax), Group: "g", DedupID: "large"}}})
	open := l.machine.Totals()
	for range 10 {
		l.apply(1, Command{Kind: KindSpill, Spill: &Spill{MaxMessages: SegmentMessagesMax}})
	}
	folded := l.machine.Totals()
	require.Equal(t, open.Messages, folded.Messages)
	require.Equal(t, open.Bytes, folded.Bytes)
	require.Less(t, folded.Memory, open.Memory-4000*400)
	p := l.machine.partitions[PartitionID{Queue: 1}]
	require.Zero(t, p.messages.Len())
	for range 1000 { // behind the segment list
		l.apply(1, Command{Kind: KindSend,
			Sends: []Send{{Body: make([]byte, 1000), Group: "g", DedupID: fmt.Sprint("b", l.machine.Totals().Messages)}}})
	}
	p.spilledMain.closed.Ascend(func(r segment) bool {
		require.LessOrEqual(t, r.messages, SegmentMessagesMax)
		require.True(t, r.messages == 1 || len(r.records) <= segmentBytesMax+SegmentMessagesMax*64, "%d bytes",
			len(r.records))
		return true
	})
	stats, _ := l.machine.Stats(PartitionID{Queue: 1}, 1)
	require.Equal(t, Stats{Visible: 5001, OldestSentMs: 1, Bytes: 4000*300 + BodyBytesMax + 1000*1000}, stats)
}
