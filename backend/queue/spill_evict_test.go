package queue

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

// readEvicted gives a message its body. disk has the segments that the state does not hold.
func readEvicted(t require.TestingT, state *State, disk map[SegmentID][]byte, m Evictable) {
	if ref := m.BodyRef(); ref != nil {
		segment, ok := state.BodySegment(ref.Segment)
		require.True(t, ok, "the segment of a body is gone")
		if segment.Records == nil {
			segment.Records = disk[segment.ID]
		}
		require.True(t, m.SetBody(ref.In(segment.Records, 0)))
	}
}

// inlineAll returns the commands that bring back all bodies of resident messages.
func inlineAll(t require.TestingT, state *State, disk map[SegmentID][]byte, id PartitionID) (commands []Command) {
	var all []InlinedBody
	state.partitions[id].messages.Ascend(func(m message) bool {
		if m.content.evicted != nil {
			all = append(all, InlinedBody{Seq: m.seq, header: m.toDelivered()})
		}
		return true
	})
	for bodies := range slices.Chunk(all, SegmentMessagesMax) {
		for i := range bodies {
			readEvicted(t, state, disk, &bodies[i])
		}
		commands = append(commands, Command{Partition: id, Kind: KindInline, Inline: &Inline{bodies}})
	}
	return commands
}

// relieve draws an eviction or a similar command for the spilling state of a pair.
func (p *spilledPair) relieve(id PartitionID) {
	own, most := p.spilling.partitions[id], rapid.IntRange(1, 6).Draw(p.T, "most")
	switch what := rapid.SampledFrom([]string{"evict", "evict", "inline", "short", "a", "d"}).Draw(p.T, "relief"); {
	case own == nil:
	case what == "evict":
		p.spill(&Command{Partition: id, Kind: KindEvict, Evict: &Evict{MaxMessages: most}})
	case what == "inline":
		p.inline(id)
	case what == "short":
		p.spill(&Command{Partition: id, Kind: KindSpill, Spill: &Spill{MaxMessages: most, DueMs: 1, ShortDelays: true}})
	case !own.fairness.loads.Has(tenantLoad{group: what}): // a tenant without resident messages loses its load
		p.spill(&Command{Partition: id, Kind: KindSpill, Spill: &Spill{MaxMessages: most, Tenant: what}})
	}
}

func (p *spilledPair) inline(id PartitionID) {
	for _, c := range inlineAll(p, p.spilling, p.disk, id) {
		p.spill(&c)
	}
}

// requireSameBackup compares the bodies that a backup gets.
func (p *spilledPair) requireSameBackup(id PartitionID) {
	var bodies [2][]string
	for i, state := range []*State{p.plain, p.spilling} {
		records := func(s *Segment) ([]byte, error) { return p.disk[s.ID], nil }
		for _, m := range readAll(p, state.CaptureStopped(), id, records).Messages {
			readEvicted(p, state, p.disk, &m)
			bodies[i] = append(bodies[i], fmt.Sprintf("%s%s %d", m.Moved.Body, m.Moved.Attributes, m.Moved.DelayMs))
		}
	}
	require.ElementsMatch(p, bodies[0], bodies[1])
}

// evictedTest has ten messages, whose bodies are in segment 1.
func evictedTest(t *testing.T, fifo bool) (*limitTest, Segment) {
	l := newLimitTest(t, fifo)
	for i := range byte(10) {
		send := Send{MessageID: [16]byte{i}, Body: bytes.Repeat([]byte{i}, 1000)}
		if fifo {
			send.Group, send.DedupID = fmt.Sprint(i), fmt.Sprint(i)
		}
		l.apply(1, Command{Kind: KindSend, Sends: []Send{send}})
	}
	require.Len(t, l.apply(1, Command{Kind: KindEvict, Evict: &Evict{MaxMessages: 10}}).EvictedSeqs, 10)
	segment, _ := l.machine.BodySegment(SegmentID{PartitionID{Queue: 1}, 1})
	return l, segment
}

func TestAMessageTakesOnlyItsOwnBody(t *testing.T) {
	l, segment := evictedTest(t, false)
	result := l.receive(1)
	require.Panics(t, func() { result.Encode() })
	first, second := result.Messages[0], result.Messages[1]
	require.False(t, first.SetBody(second.BodyRef().In(segment.Records, 0)))
	first.evicted = second.evicted
	require.False(t, first.SetBody(second.BodyRef().In(segment.Records, 0)), "even with the other reference")
	require.Empty(t, l.apply(1, Command{Kind: KindInline, Inline: &Inline{[]InlinedBody{{Seq: 1}}}}).InlinedSeqs)
}

func TestGivingUpBodiesRemovesTheirMessagesInEveryState(t *testing.T) {
	l, segment := evictedTest(t, true)
	id := segment.ID.Partition
	l.apply(1, Command{Kind: KindReceive, Receive: &Receive{Max: 2, VisibilityMs: 1000}})
	l.apply(1, Command{Kind: KindDelete, Deletes: []Handle{{1, 1}}})
	l.apply(1, Command{Kind: KindSend, Sends: []Send{{Body: []byte("whole"), Group: "1", DedupID: "new"}}})
	l.apply(1, Command{Kind: KindSpill, Spill: &Spill{MaxMessages: 4}})

	left := slices.Clone(segment.Records)
	left[3500]++
	salvage, _ := l.machine.Salvage(id)
	var saved []byte
	for _, m := range salvage.ReadableBodies(&segment, [][]byte{left}, nil) {
		saved = append(saved, m.Body[0])
	}
	require.Equal(t, []byte{1, 2, 4, 5, 6, 7, 8, 9}, saved, "neither the deleted nor the damaged message")

	require.Equal(t, 9, l.apply(1, Command{Kind: KindGiveUp, GiveUp: &GiveUp{1, segment.Sum}}).GivenUp)
	checkIndexes(t, l.machine)
	require.Len(t, readAll(t, l.machine.CaptureStopped(), id, nil).Messages, 1)
	first, _ := l.machine.FirstSegment(id)
	l.apply(1, first.ReloadCommand(first.Records))
	got := l.receive(1).Messages
	require.Len(t, got, 1, "its group is not locked any more")
	require.Equal(t, "whole", string(got[0].Body))
}

func TestASplitAtLevel12WaitsForEvictedBodies(t *testing.T) {
	l, segment := evictedTest(t, true)
	id := segment.ID.Partition
	l.machine.SetLevel(12)
	settings, _ := l.machine.Settings(id)
	settings.Version, settings.Partitions, settings.SplitFrom = 2, 2, []uint16{0}
	l.apply(1, Command{Kind: KindConfigure, Settings: &settings})
	require.Equal(t, 1, l.machine.Totals().Partitions)
	l.apply(1, inlineAll(t, l.machine, nil, id)[0])
	l.apply(1, Command{Kind: KindExpire})
	require.Equal(t, Totals{Partitions: 2, Bytes: 10_000}, Totals{Partitions: l.machine.Totals().Partitions,
		Segments: l.machine.Totals().Segments, Bytes: l.machine.Totals().Bytes})
	checkIndexes(t, l.machine)
}

// Messages whose delay has ended join a backlog at its end, and consumers do not get them first for long.
func TestDueMessagesDoNotOvertakeABacklog(t *testing.T) {
	l, id := newLimitTest(t, false), PartitionID{Queue: 1}
	for _, nowMs := range []int64{10, 20, 30} {
		l.apply(nowMs, Command{Kind: KindSend, Sends: slices.Repeat([]Send{{DelayMs: 1}}, 10)})
		if l.apply(nowMs+1, Command{Kind: KindExpire}); nowMs < 30 {
			l.apply(nowMs+1, Command{Kind: KindSpill, Spill: &Spill{MaxMessages: 10}})
		}
	}
	require.True(t, l.machine.NeedsReload(id, 0, false))
	first, _ := l.machine.FirstSegment(id)
	l.apply(40, first.ReloadCommand(first.Records))
	require.False(t, l.machine.NeedsReload(id, 0, false))
	require.EqualValues(t, 1, l.receive(40).Messages[0].Seq)
}

// spilledLarge returns a queue whose 100 messages of 64 KiB are spilled, two in each segment.
func spilledLarge(t *testing.T) *limitTest {
	l := newLimitTest(t, false)
	for i := range 100 {
		l.apply(1, Command{Kind: KindSend, Sends: []Send{{MessageID: [16]byte{byte(i)}, Body: make([]byte, 64<<10)}}})
		if i == 1 {
			l.apply(1, Command{Kind: KindSpill, Spill: &Spill{MaxMessages: SegmentMessagesMax}})
		}
	}
	return l
}

func TestSegmentsOfLargeMessagesAreReloadedTogether(t *testing.T) {
	l, id := spilledLarge(t), PartitionID{Queue: 1}
	first, _ := l.machine.NextReload(id)
	early := l.machine.EarlyReloads(id, 1000)
	require.Len(t, early, 14, "2 MiB with the first segment")

	tooSoon := early[0].Command(early[0].Segment.Records)
	require.Empty(t, l.apply(1, tooSoon).SpilledSeqs, "a segment does not overtake the first one")
	for _, reload := range append([]PendingReload{first}, early...) {
		require.Len(t, l.apply(1, reload.Command(reload.Segment.Records)).EvictedSeqs, 2)
	}
	checkIndexes(t, l.machine)
}

func TestAHeaderAllocatesNothingForItsBody(t *testing.T) {
	header := storedContent{evicted: &BodyRef{size: 64 << 10}}
	require.Zero(t, testing.AllocsPerRun(10, header.detach))
}

func TestSegmentsOfSmallMessagesAreReloadedTogether(t *testing.T) {
	l, id := newLimitTest(t, false), PartitionID{Queue: 1}
	for i := range 200 {
		l.apply(1, Command{Kind: KindSend, Sends: make([]Send, 10)})
		if i == 9 {
			l.apply(1, Command{Kind: KindSpill, Spill: &Spill{MaxMessages: 100}})
		}
	}
	require.Len(t, l.machine.EarlyReloads(id, 1000), 9)
	require.Empty(t, l.machine.EarlyReloads(id, 0), "without memory to spare")
}
