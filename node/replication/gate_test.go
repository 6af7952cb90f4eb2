package replication

import (
	"fmt"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"chasqui/node/memdisk"
)

// heldDisk is a disk whose syncs of the journal can be held back.
type heldDisk struct {
	*memdisk.Disk
	mu      sync.Mutex // guards the fields below
	changed *sync.Cond
	held    bool
	waiting int // syncs that are held back
}

func newHeldDisk() *heldDisk {
	d := &heldDisk{Disk: memdisk.New()}
	d.changed = sync.NewCond(&d.mu)
	d.SetFault(func(op memdisk.Op) error {
		if op.Kind == memdisk.OpSync && strings.Contains(op.Name, "journal/") {
			d.pass()
		}
		return nil
	})
	return d
}

func (d *heldDisk) pass() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.waiting++
	for d.held {
		d.changed.Wait()
	}
	d.waiting--
}

func (d *heldDisk) hold(held bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.held = held
	d.changed.Broadcast()
}

// TestNothingCommitsBeforeItIsDurableOnAMajority delays the disks of a leader, or of its followers. Entries reach all
// hosts, and heartbeats go on, but nothing is acknowledged until the disks have synced.
func TestNothingCommitsBeforeItIsDurableOnAMajority(t *testing.T) {
	for name, test := range map[string]struct{ holdLeader, far bool }{
		"the leader's disk is held": {true, false}, "the followers' disks are held": {false, false},
		"the leader's disk, in a pipeline": {true, true}, "the followers' disks, in a pipeline": {false, true},
	} {
		runVirtual(t, name, func(t *testing.T) {
			c, holdLeader := layFarCluster(t), test.holdLeader
			c.far.Store(test.far)
			for _, h := range c.hosts {
				h.disk = newHeldDisk()
			}
			leader := c.startAll(t)
			_, err := leader.propose("before")
			require.NoError(t, err)
			c.requireEqualStates(t, []string{"before"})

			var held []*testHost
			for _, h := range c.hosts {
				if (h == leader) == holdLeader {
					held = append(held, h)
					h.disk.(*heldDisk).hold(true)
					defer h.disk.(*heldDisk).hold(false)
				}
			}
			done, want := make(chan error, 1), leader.replica.logs.lastIndex()+1
			leader.replica.Submit(Operation{Data: []byte("held"), Done: func(_ any, err error) { done <- err }})
			for _, h := range c.hosts {
				eventually(t, h.id+" has the entry", func() bool { return h.replica.logs.lastIndex() >= want })
			}
			for _, h := range c.hosts {
				if (h == leader) != holdLeader {
					eventually(t, h.id+" has stored it", func() bool { return h.replica.walGroup.LastIndex() >= want })
				}
			}
			// A host that acknowledges without waiting for its disk has done so after a few heartbeats.
			for range 5 {
				before := leader.replica.currentRaft().transport.progress()
				eventually(t, "a heartbeat", func() bool {
					now := leader.replica.currentRaft().transport.progress()
					for id := range before {
						if !now[id].contact.After(before[id].contact) {
							return false
						}
					}
					return true
				})
			}
			select {
			case err := <-done:
				t.Fatalf("acknowledged, with error %v, before a majority has it on disk", err)
			default:
			}
			for _, h := range held {
				h.disk.(*heldDisk).hold(false)
			}
			require.NoError(t, <-done)
			c.requireEqualStates(t, []string{"before", "held"})
		})
	}
}

// votersFor returns the members of a group whose log is gated, or not.
func votersFor(gated bool) *members {
	voters := []Member{{ID: "a"}}
	if gated {
		voters = append(voters, Member{ID: "b"})
	}
	return newMembers(voters)
}

// TestEntriesAreReadBeforeTheyAreDurable delays the disk below a gated store. raft sees the entries that it has stored,
// and the journal does not yet. A removal waits until the entries are durable.
func TestEntriesAreReadBeforeTheyAreDurable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := newHeldDisk()
		host := hostOn(t, disk)
		s := &logStore{walGroup: openGroup(t, host), compactionLimit: func() uint64 { return 0 }, members: votersFor(true)}
		require.Nil(t, s.lastPending())
		disk.hold(true)
		defer disk.hold(false)
		require.NoError(t, s.StoreLogs(entries(1, 3)))
		require.NoError(t, s.StoreLogs(entries(4, 5)))
		first, err := s.FirstIndex()
		require.NoError(t, err)
		require.Equal(t, []uint64{1, 5}, []uint64{first, s.lastIndex()})
		require.Zero(t, s.walGroup.LastIndex())
		for index := uint64(1); index <= 5; index++ {
			var log raft.Log
			require.NoError(t, s.GetLog(index, &log))
			require.Equal(t, []byte{byte(index)}, log.Data)
		}
		require.ErrorIs(t, s.GetLog(6, &raft.Log{}), raft.ErrLogNotFound)
		require.False(t, s.lastPending().Durable())

		removed := make(chan error, 1)
		go func() { removed <- s.DeleteRange(4, 5) }()
		eventually(t, "the sync", func() bool {
			disk.mu.Lock()
			defer disk.mu.Unlock()
			return disk.waiting > 0
		})
		disk.hold(false)
		require.NoError(t, <-removed)
		require.Equal(t, uint64(3), s.lastIndex())
		require.NoError(t, s.StoreLogs(entries(4, 6)))
		require.NoError(t, s.flush())
		require.Equal(t, uint64(6), s.walGroup.LastIndex())
		require.NoError(t, s.StoreLogs(entries(7, 7)))
		require.Len(t, s.pending, 1, "what is durable is left to the journal")
	})
}

// TestCompactionKeepsEntriesThatAreNotDurable compacts all entries in the journal while another is on its way to the
// disk.
func TestCompactionKeepsEntriesThatAreNotDurable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := newHeldDisk()
		host := hostOn(t, disk)
		s := &logStore{walGroup: openGroup(t, host), compactionLimit: func() uint64 { return 3 }, members: votersFor(true)}
		require.NoError(t, s.StoreLogs(entries(1, 3)))
		require.NoError(t, s.flush())
		disk.hold(true)
		defer disk.hold(false)
		require.NoError(t, s.StoreLogs(entries(4, 4)))
		compacted := make(chan error, 1)
		go func() { compacted <- s.DeleteRange(1, 3) }()
		eventually(t, "the sync", func() bool {
			disk.mu.Lock()
			defer disk.mu.Unlock()
			return disk.waiting > 0
		})
		disk.hold(false)
		require.NoError(t, <-compacted)
		require.NoError(t, s.flush())
		require.NoError(t, s.GetLog(4, &raft.Log{}))
		require.Equal(t, uint64(4), s.walGroup.FirstIndex())
		require.Equal(t, uint64(4), s.walGroup.LastIndex())
	})
}

// TestCompactionKeepsEntriesAppendedMeanwhile compacts up to the last entry again and again while others are
// appended. raft does that from another goroutine if no log is kept behind a snapshot.
func TestCompactionKeepsEntriesAppendedMeanwhile(t *testing.T) {
	for _, gated := range []bool{false, true} {
		t.Run(fmt.Sprint("gated ", gated), func(t *testing.T) {
			host := emptyHost(t)
			var compacted atomic.Uint64 // up to here entries may be gone
			s := &logStore{walGroup: openGroup(t, host), compactionLimit: compacted.Load, members: votersFor(gated)}
			const last = 3000
			var compacting sync.WaitGroup
			compacting.Go(func() {
				for compacted.Load() < last {
					first, err := s.FirstIndex()
					hi := s.lastIndex()
					if err != nil || hi <= compacted.Load() {
						runtime.Gosched()
						continue
					}
					compacted.Store(hi)
					runtime.Gosched() // entries may come now
					if err := s.DeleteRange(first, hi); err != nil {
						t.Error(err)
					}
				}
			})
			for index := uint64(1); index <= last; index++ {
				require.NoError(t, s.StoreLogs(entries(index, index)))
				err := s.GetLog(index, &raft.Log{})
				if err != nil && compacted.Load() < index {
					t.Errorf("entry %d, which nobody removed: %v", index, err)
				}
			}
			compacting.Wait()
		})
	}
}
