package segmentkeeper

import (
	"fmt"
	"io"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend/budget"
	"chasqui/backend/queue"
	"chasqui/node"
	"chasqui/node/memdisk"
	"chasqui/node/nodetest/raftgroup"
	"chasqui/node/replication"
)

var partition = queue.PartitionID{Queue: 1}

// testSlot is the least that a Keeper needs around it: a replicated queue.State. It spills and reloads only on request.
type testSlot struct {
	*Keeper
	queues *queue.State
}

func startSlot(t *testing.T, host node.Host, groups *replication.Groups, config replication.Config) *testSlot {
	s := &testSlot{queues: queue.NewReplicaState()}
	var err error
	s.Keeper, err = Open(Config{
		Host: host, Tasks: host.Tasks.Group(), Mu: new(sync.Mutex), State: s.queues, Slot: s, Replicas: groups,
		Dir: groups.Dir(&config), FileBytes: 1 << 20, Budget: budget.New(1 << 30),
	})
	require.NoError(t, err)
	config.HandleQuery = s.HandleQuery
	config.PrepareRestore = s.PrepareInstall
	replica, err := groups.Start(config, s)
	require.NoError(t, err)
	s.Start(replica)
	return s
}

func (*testSlot) HasCaptures() bool                    { return false }
func (*testSlot) CapturedSegments() queue.SegmentLists { return nil }
func (*testSlot) SizeChanged()                         {}
func (*testSlot) RecordsWritten(int64)                 {}
func (*testSlot) BeginSweep() (swept func())           { return func() {} }
func (*testSlot) RepackBodiesSoon()                    {}

func (s *testSlot) Apply(now int64, operations [][]byte) []any {
	s.mu.Lock()
	defer s.mu.Unlock()
	defer s.WriteSoon()
	return s.queues.Apply(now, operations)
}

func (s *testSlot) SetLevel(level int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.queues.SetLevel(level)
}

func (s *testSlot) Restore(r io.Reader) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	defer s.MarkInstalled()
	return s.queues.Restore(r)
}

func (s *testSlot) Snapshot() (replication.Snapshot, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	captured, err := s.queues.Snapshot()
	return testSnapshot{captured, s.Keeper}, err
}

type testSnapshot struct {
	*queue.Snapshot
	keeper *Keeper
}

func (s testSnapshot) Store() error { return s.keeper.WriteForSnapshot(s.Segments()) }

// startOn starts the hosts of a slot on their disks, as raftgroup.Start does.
func startOn(t *testing.T, disks []*memdisk.Disk,
	adjust ...func(*replication.Config)) (slots []*testSlot, stop []func()) {
	t.Helper()
	start := func(host node.Host, groups *replication.Groups, config replication.Config) (*testSlot, func()) {
		s := startSlot(t, host, groups, config)
		return s, func() {
			s.tasks.Stop()
			s.store.Close()
		}
	}
	return raftgroup.Start(t, disks, start, adjust...)
}

// startThree starts a slot on three hosts, and returns their replicas and disks.
func startThree(t *testing.T) (slots []*testSlot, disks []*memdisk.Disk) {
	t.Helper()
	disks = []*memdisk.Disk{memdisk.New(), memdisk.New(), memdisk.New()}
	slots, _ = startOn(t, disks)
	return slots, disks
}

// leaderOf waits until one of the slots leads, and returns its number.
func leaderOf(t *testing.T, slots []*testSlot) (leader int) {
	t.Helper()
	require.Eventually(t, func() bool {
		leader = slices.IndexFunc(slots, func(s *testSlot) bool {
			return s.replica.IsLeader() && s.replica.ReadBarrier(t.Context()) == nil
		})
		return leader >= 0
	}, time.Minute, 10*time.Millisecond)
	return leader
}

// startAlone starts a slot whose Raft group has one host.
func startAlone(t *testing.T) (*testSlot, *memdisk.Disk) {
	disk := memdisk.New()
	slots, _ := startOn(t, []*memdisk.Disk{disk})
	return slots[leaderOf(t, slots)], disk
}

func noTrailingLog(c *replication.Config) { c.TrailingBytes = 0 }

func (s *testSlot) do(t *testing.T, command queue.Command) *queue.Result {
	t.Helper()
	command.Partition, command.SettingsVersion = partition, 1
	applied, err := s.replica.Propose(t.Context(), command.Encode())
	require.NoError(t, err)
	result := applied.(*queue.Result)
	require.Equal(t, queue.OK, result.Code)
	return result
}

// spill sends messages, whose number must be a multiple of 8, and spills them into segments of 8.
func (s *testSlot) spill(t *testing.T, messages int) {
	t.Helper()
	settings := &queue.Settings{Name: "q", Version: 1, RetentionMs: 3600_000}
	s.do(t, queue.Command{Kind: queue.KindConfigure, Settings: settings})
	for range messages / 8 {
		sends := make([]queue.Send, 8)
		for i := range sends {
			sends[i].Body = fmt.Append(nil, s.host.Random.Uint64())
		}
		s.do(t, queue.Command{Kind: queue.KindSend, Sends: sends})
		s.do(t, queue.Command{Kind: queue.KindSpill, Spill: &queue.Spill{MaxMessages: 8}})
	}
}

// consume reloads the first segments, and deletes their messages.
func (s *testSlot) consume(t *testing.T, segments int) {
	t.Helper()
	for range segments {
		s.mu.Lock()
		next, ok := s.queues.NextReload(partition)
		s.mu.Unlock()
		require.True(t, ok)
		records, err := s.ReadLocal(&next.Segment)
		require.NoError(t, err)
		s.do(t, next.Command(records))
		receive := queue.Command{Kind: queue.KindReceive, Receive: &queue.Receive{Max: 8, VisibilityMs: 60_000}}
		for _, m := range s.do(t, receive).Messages {
			s.do(t, queue.Command{Kind: queue.KindDelete, Deletes: []queue.Handle{m.Handle()}})
		}
	}
}

// fill has the leader spill messages, and returns its segments once all hosts have written them.
func fill(t *testing.T, slots []*testSlot, leader *testSlot, messages int) []queue.Segment {
	t.Helper()
	leader.spill(t, messages)
	time.Sleep(time.Second)
	segments := slices.Collect(leader.stateSegments().All())
	require.Greater(t, len(segments), 10)
	for i := range segments {
		for _, s := range slots {
			require.True(t, s.store.Has(&segments[i]))
		}
	}
	return segments
}

// cutLog takes two snapshots, after which the log has nothing earlier.
func (s *testSlot) cutLog(t *testing.T) {
	for range 2 {
		s.do(t, queue.Command{Kind: queue.KindExpire})
		require.NoError(t, s.replica.Snapshot())
	}
}

// filesOf returns the paths of a replica's files with a suffix.
func (s *testSlot) filesOf(t *testing.T, suffix string) (files []string) {
	folder := s.replicas.Dir(&replication.Config{GroupID: 1})
	names, err := s.host.Disk.List(folder)
	require.NoError(t, err)
	for _, name := range names {
		if strings.HasSuffix(name, suffix) {
			files = append(files, path.Join(folder, name))
		}
	}
	return files
}

// rot damages all stored messages of a replica.
func (s *testSlot) rot(t *testing.T, disk *memdisk.Disk) {
	t.Helper()
	for _, file := range s.filesOf(t, ".runs") {
		contents, err := disk.Contents(file)
		require.NoError(t, err)
		for at := 65_536; at < len(contents); at += 20 {
			require.NoError(t, disk.Corrupt(file, int64(at), []byte{'#'}))
		}
	}
}
