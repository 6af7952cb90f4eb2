package queue

import (
	"math"
	"runtime"
	"testing"
	"unsafe"

	"github.com/stretchr/testify/require"
)

// stateWithQueues returns a state with the queues 1 to n. Each has three messages, which were sent at the time of its
// ID.
func stateWithQueues(t *testing.T, n uint64) *State {
	s := NewState()
	for queue := uint64(1); queue <= n; queue++ {
		id, nowMs := PartitionID{Queue: queue}, int64(queue)
		settings := &Settings{Version: 1, Name: "q", RetentionMs: 60_000}
		require.Equal(t, OK, s.ApplyCommand(nowMs, &Command{Partition: id, Kind: KindConfigure, Settings: settings}).Code)
		sendThree(t, s, id, nowMs)
	}
	return s
}

func sendThree(t *testing.T, s *State, id PartitionID, nowMs int64) {
	send := Send{Body: make([]byte, 1000)}
	c := &Command{Partition: id, Kind: KindSend, SettingsVersion: 1, Sends: []Send{send, send, send}}
	require.Equal(t, OK, s.ApplyCommand(nowMs, c).Code)
}

func keepNothing(PartitionID) (Keep, bool) {
	return Keep{Bodies: 10, SegmentMessages: 10, FreedBytesMin: 1}, true
}

// The idle partitions are replaced by nil, so a visit panics.
func TestPeriodicQueriesVisitNoIdlePartition(t *testing.T) {
	s, busy := stateWithQueues(t, 100), PartitionID{Queue: 100}
	s.TakeHoldings(func(PartitionID, *Holding) {})
	s.TakeLoads()
	anyAccount := func(string) bool { return true }
	s.AllStored(anyAccount, 0)
	for id := range s.partitions {
		if id != busy {
			s.partitions[id] = nil
		}
	}

	const nowMs = 1000
	sendThree(t, s, busy, nowMs)
	require.Equal(t, 303, s.Totals().Messages)
	var reported []PartitionID
	s.TakeHoldings(func(id PartitionID, _ *Holding) { reported = append(reported, id) })
	require.Equal(t, []PartitionID{busy}, reported)
	require.Equal(t, []PartitionLoad{{ID: busy, Name: "q", Requests: 1}}, s.TakeLoads())
	stored, _ := s.ChangedStored(anyAccount, nowMs)
	require.Equal(t, []Stored{{ID: busy, Name: "q", Bytes: 6000}}, stored)
	require.Len(t, s.PlanSpills(5000, keepNothing), 1)
	require.Equal(t, []PartitionID{busy}, s.PartitionsWithResident(4))
	require.Empty(t, s.DueExpiries(nowMs))
	require.Empty(t, s.Repacks(0))
	require.Empty(t, s.dueBy(math.MaxInt64, 1))
	require.Empty(t, s.LockedWindows())
	require.False(t, s.HasGapLongerThan(0, nowMs))
	require.Zero(t, s.SegmentsDigest())
	list := s.List(&Query{Queues: []uint64{busy.Queue}, Max: 1})
	require.Equal(t, []PartitionID{busy}, list.ids)
}

func TestIdlePartitionsSpillInTheOrderOfTheirLastCommands(t *testing.T) {
	s := stateWithQueues(t, 5)
	sendThree(t, s, PartitionID{Queue: 1}, 10)
	each := s.WaitingMemory() / 6
	spilled := func(bytes, idleSinceMs int64) (queues []uint64) {
		for _, c := range s.PlanIdleSpills(bytes, idleSinceMs, keepNothing).Commands {
			queues = append(queues, c.Partition.Queue)
		}
		return queues
	}
	require.Equal(t, []uint64{2, 3}, spilled(2*each, 10))
	require.Equal(t, []uint64{2, 3, 4, 5}, spilled(6*each, 9))
	require.Equal(t, []uint64{2, 3, 4, 5, 1}, spilled(6*each, 10))
}

func TestAPartitionThatCanFreeNothingStopsCounting(t *testing.T) {
	s, id := stateWithQueues(t, 1), PartitionID{Queue: 1}
	delayed := []Send{{Body: []byte("x"), DelayMs: 5000}}
	s.ApplyCommand(1, &Command{Partition: id, Kind: KindSend, SettingsVersion: 1, Sends: delayed})
	before := s.WaitingMemory()
	keepAll := func(PartitionID) (Keep, bool) {
		return Keep{KeepsHeaders: true, Bodies: 10, Bytes: 1 << 20, SegmentMessages: 10, FreedBytesMin: 1}, true
	}
	require.Empty(t, s.PlanIdleSpills(1, 1, keepAll).Commands)
	require.Zero(t, s.WaitingMemory())
	require.Equal(t, []PartitionID{id}, s.DueExpiries(5001), "the delayed message can be spilled once it is visible")
	checkIndexes(t, s)
	s.Reconsider(id)
	require.Equal(t, before, s.WaitingMemory())
}

func TestWritingASegmentChangesTheSummary(t *testing.T) {
	s := stateWithQueues(t, 1)
	s.SegmentsOnDisk = true
	s.ApplyCommand(1, &s.PlanSpills(0, keepNothing)[0])
	memory, digest := s.Totals().Memory, s.SegmentsDigest()
	written := s.TakeClosedSegments()[0]
	s.ReleaseRecords(&written)
	checkIndexes(t, s)
	require.Equal(t, memory-int64(written.Size), s.Totals().Memory)
	require.NotEqual(t, digest, s.SegmentsDigest())
}

// Each partition has had 100 messages in memory, and has one left in flight.
func TestAnIdlePartitionTakesLittleMemory(t *testing.T) {
	const queues = 1000
	heapBytes := func() int64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}
	before := heapBytes()
	s := stateWithQueues(t, queues)
	s.SegmentsOnDisk = true
	for _, id := range s.Partitions() {
		for range 32 {
			sendThree(t, s, id, queues)
		}
		receive := &Receive{Max: 1, VisibilityMs: 10_000}
		s.ApplyCommand(queues, &Command{Partition: id, Kind: KindReceive, SettingsVersion: 1, Receive: receive})
		for _, c := range s.PlanSpillsOf(id, Keep{Bodies: 512, SegmentMessages: 512, FreedBytesMin: 1}) {
			s.ApplyCommand(queues, &c)
		}
		for _, written := range s.TakeClosedSegments() {
			s.ReleaseRecords(&written)
		}
	}
	require.Equal(t, 1, s.Totals().Longest)
	require.Less(t, (heapBytes()-before)/queues, int64(5000))
	runtime.KeepAlive(s)
}

// Go rounds an object and its header up to a size class, so one more field can cost 128 bytes for each queue.
func TestAPartitionFitsItsSizeClass(t *testing.T) {
	const sizeClass, headerBytes = 1408, 8
	require.LessOrEqual(t, int(unsafe.Sizeof(partition{})), sizeClass-headerBytes)
}
