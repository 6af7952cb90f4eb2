package queue

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

// The main backlog on the disk must not wait for resident messages of a tenant, or for those that were given back.
func TestSpilledMessagesDoNotWaitForOthers(t *testing.T) {
	id := PartitionID{Queue: 1}
	for name, fill := range map[string]func(l *limitTest){
		"a tenant's": func(l *limitTest) {
			for range 300 {
				l.apply(1, Command{Kind: KindSend, Sends: []Send{{Group: "tenant"}}})
			}
		},
		"given back": func(l *limitTest) {
			for range 300 {
				l.apply(1, Command{Kind: KindSend, Sends: []Send{{}}})
			}
			for range 30 {
				l.apply(1, Command{Kind: KindReceive, Receive: &Receive{Max: 10, VisibilityMs: 1000}})
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLimitTest(t, false)
			fill(l)
			for range 50 {
				l.apply(2000, Command{Kind: KindSend, Sends: []Send{{}}})
			}
			for range 5 {
				l.apply(2000, Command{Kind: KindSpill, Spill: &Spill{MaxMessages: 10}})
			}
			require.True(t, l.machine.NeedsReload(id, 0, false))
			first, ok := l.machine.FirstSegment(id)
			require.True(t, ok)
			l.apply(2000, first.ReloadCommand(first.Records))
			require.False(t, l.machine.NeedsReload(id, 0, false))
		})
	}
}

// What is reloaded at once for the consumers must not be spilled again, however large the messages are.
func TestSpillingAndReloadingDoNotUndoEachOther(t *testing.T) {
	id := PartitionID{Queue: 1}
	for _, size := range []int{100, 100 << 10, 1 << 20} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			l := newLimitTest(t, false)
			for range 40 {
				l.apply(1, Command{Kind: KindSend, Sends: []Send{{Body: make([]byte, size)}}})
			}
			limits := Keep{Messages: 20, Bytes: 2 << 20, SegmentMessages: 1}
			keep := func(PartitionID) (Keep, bool) { return limits, true }
			commands := l.machine.PlanSpills(0, keep)
			require.NotEmpty(t, commands)
			for _, c := range commands {
				l.apply(1, c)
			}
			resident := l.machine.partitions[id].residentBytes()
			for l.machine.NeedsReload(id, 2, true) {
				next, _ := l.machine.NextReload(id)
				require.Equal(t, OK, l.apply(1, next.Command(next.Segment.Records)).Code)
			}
			require.Equal(t, resident, l.machine.partitions[id].residentBytes(), "only headers are reloaded")
			limits.HasConsumers = true
			for _, c := range l.machine.PlanSpills(0, keep) {
				require.NotEqual(t, KindSpill, c.Kind)
			}
		})
	}
}

// If the first messages of all groups in memory fail, consumers get those of other groups.
func TestConsumersSearchForOtherGroups(t *testing.T) {
	id := PartitionID{Queue: 1}
	l := newLimitTest(t, true)
	const inFirstGroup = headersAhead + 2*BatchMax // so many that no headers are reloaded in advance
	for i := range inFirstGroup + 30 {
		l.apply(1, Command{Kind: KindSend, Sends: []Send{{Group: fmt.Sprint(i / inFirstGroup), DedupID: fmt.Sprint(i)}}})
	}
	for range 3 {
		l.apply(1, Command{Kind: KindSpill, Spill: &Spill{MaxMessages: 10}})
	}
	require.False(t, l.machine.NeedsReload(id, 2, true))
	l.receive(1)
	require.False(t, l.machine.NeedsReload(id, 2, false), "memory is short")
	require.True(t, l.machine.NeedsReload(id, 2, true), "the group is locked")
}

// A segment that consumers get to before it is stored needs no place on the disk.
func TestASegmentIsHeldUntilItIsReloadedOrStored(t *testing.T) {
	l := newLimitTest(t, false)
	l.machine.SegmentsOnDisk = true
	for range 20 {
		l.apply(1, Command{Kind: KindSend, Sends: []Send{{Body: []byte("m")}}})
	}
	for range 2 {
		l.apply(1, Command{Kind: KindSpill, Spill: &Spill{MaxMessages: 5}})
	}
	closed := l.machine.TakeClosedSegments()
	require.Len(t, closed, 2)
	last, first := closed[0], closed[1] // the second spill comes before the first
	require.True(t, l.machine.HoldsRecords(&first))
	l.apply(1, first.ReloadCommand(first.Records))
	require.False(t, l.machine.HoldsRecords(&first))
	require.True(t, l.machine.HoldsRecords(&last))
	l.machine.ReleaseRecords(&last)
	require.False(t, l.machine.HoldsRecords(&last))
	require.Equal(t, OK, l.apply(1, last.ReloadCommand(last.Records)).Code)
}

func TestSchedulesTakeNoRoomFromTheBacklog(t *testing.T) {
	state, id := NewState(), PartitionID{Queue: 1}
	for _, c := range []Command{
		{Kind: KindConfigure, Settings: &Settings{Name: "q", Version: 1, RetentionMs: 1000_000}},
		{Kind: KindSend, Sends: []Send{{Body: make([]byte, 40_000), Schedule: "nightly\nUTC 0 3 * * *", DelayMs: 60_000}}},
	} {
		c.Partition, c.SettingsVersion = id, 1
		require.Equal(t, OK, state.ApplyCommand(1000, &c).Code)
	}
	require.Equal(t, 1, state.ResidentMessages(id))
	require.Zero(t, state.ResidentMemory(id))
}
