package queue

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"
)

// farState returns a state that stores segments. It has spilled so many messages, each due an hour after the one before
// it.
func farState(t *testing.T, messages int) (state *State, disk map[SegmentID][]byte) {
	state, disk = NewState(), map[SegmentID][]byte{}
	state.SegmentsOnDisk = true
	settings := Settings{Name: "q", Version: 1, RetentionMs: hourMs, Flow: Flow{MaxDelayMs: LongDelayMsMax}}
	commands := []Command{{Kind: KindConfigure, Settings: &settings}}
	for n := range messages {
		send := Send{MessageID: [16]byte{byte(n)}, Body: []byte("reminder"), DelayMs: int64(1000+n) * hourMs}
		commands = append(commands, Command{Kind: KindSend, SettingsVersion: 1, Sends: []Send{send}})
	}
	for range messages {
		commands = append(commands, Command{Kind: KindSpill, Spill: &Spill{MaxMessages: 2, DueMs: 1}})
	}
	for i := range commands {
		commands[i].Partition = PartitionID{Queue: 1}
		require.Equal(t, OK, state.ApplyCommand(1000, &commands[i]).Code)
	}
	for _, run := range state.TakeClosedSegments() {
		disk[run.ID] = run.Records
		state.ReleaseRecords(&run)
	}
	return state, disk
}

// A segment reloaded too late has lost no message, so a backup or an export before that must have them all.
func TestOverdueMessagesOnTheDiskDoNotExpire(t *testing.T) {
	state, disk := farState(t, 4)
	state.AdvanceTime(5000 * hourMs)
	records := func(run *Segment) ([]byte, error) { return disk[run.ID], nil }
	scanner := func() *Scanner { return state.Scanner(PartitionID{Queue: 1}, 0) }
	require.Len(t, scanAll(t, ScanQuery{Limit: ScanMax}, scanner, records), 4)

	captured, saved := state.CaptureStopped(), 0
	for next := (&CaptureCursor{}); next != nil; {
		part, err := captured.Read(PartitionID{Queue: 1}, *next, records)
		require.NoError(t, err)
		saved, next = saved+len(part.Messages), part.Next
	}
	require.Equal(t, 4, saved)
}

// One queue may have very many messages that are due at the same time.
func TestDueSegmentsOfAllPartitionsTakeTurns(t *testing.T) {
	state, _ := farState(t, 10)
	other, _ := farState(t, 10)
	second := PartitionID{Queue: 2}
	state.partitions[second] = other.partitions[PartitionID{Queue: 1}]
	state.partitions[second].id = second
	state.markChanged(second)
	due := state.dueBy(math.MaxInt64, 3)
	require.Len(t, due, 3)
	require.Equal(t, second, due[1].Partition)
	require.NotEqual(t, due[0].Segment.ID, due[2].Segment.ID)
}

func (m *State) dueBy(ms int64, limit int) []PendingReload {
	due := m.DueSegments(DueTimes{LongMs: ms, ShortMs: ms}, func(PartitionID, bool) int64 { return ms },
		func(PartitionID) bool { return true }, limit)
	return due
}
