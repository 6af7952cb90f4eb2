package replication

import (
	"path"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"chasqui/node"
	"chasqui/node/memdisk"
	"chasqui/node/wal"
)

// firstLeader is the header of the messages that these tests send to a lone follower.
func firstLeader() raft.RPCHeader {
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("host-0"), Addr: []byte("host-0")}
}

// loneFollower returns the only host of three that runs.
func loneFollower(t *testing.T) *testHost {
	cfg := withLargeBatches(changingConfig())
	cfg.Supports.Oldest = 1 // the level of this group is never raised
	h := layTestCluster(t, 3, cfg).hosts[1]
	h.start()
	return h
}

// noops returns an append of n entries of a term.
func noops(previous logEnd, term uint64, n, bytes int) *raft.AppendEntriesRequest {
	req := &raft.AppendEntriesRequest{RPCHeader: firstLeader(), Term: term, PrevLogEntry: previous.index,
		PrevLogTerm: previous.term}
	for i := range uint64(n) {
		req.Entries = append(req.Entries,
			&raft.Log{Index: previous.index + 1 + i, Term: term, Type: raft.LogNoop, Data: make([]byte, bytes)})
	}
	return req
}

// takes reports whether the host acknowledges an append.
func (h *testHost) takes(req *raft.AppendEntriesRequest) bool {
	body, err := h.client.CallParts(h.t.Context(), patience, h.address.Load().(string), MethodAppend,
		encodeAppendRequest(h.replica.cfg.number(), req, 0)...)
	require.NoError(h.t, err)
	var resp raft.AppendEntriesResponse
	_, err = decodeAppendResponse(body[:len(body)-clockBytes], &resp)
	require.NoError(h.t, err)
	return resp.Success
}

// install sends the host a chunk that has a whole empty state.
func (h *testHost) install(last logEnd, flags byte) error {
	h.number = h.replica.cfg.number()
	defer func() { h.number = 0 }()
	_, err := tryChunk(h.t, h, last.index, chunkFirst|flags,
		&raft.InstallSnapshotRequest{Term: last.term, LastLogIndex: last.index, LastLogTerm: last.term, Size: 8},
		make([]byte, 8))
	return err
}

// fillJournal appends entries of term 2 until none fits, and returns the last one.
func (h *testHost) fillJournal() logEnd {
	h.disk.(*memdisk.Disk).SetCapacity(0)
	last := logEnd{1, 1}
	for _, bytes := range []int{1 << 20, 64 << 10, 0} {
		for h.takes(noops(last, 2, 1, bytes)) {
			last = logEnd{2, last.index + 1}
		}
	}
	return last
}

// grantsPreVote asks for a candidate that has all entries.
func (h *testHost) grantsPreVote() bool {
	header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("host-2"), Addr: []byte("host-2")}
	body, err := h.client.CallWithin(h.t.Context(), 100*time.Millisecond, h.address.Load().(string), MethodPreVote,
		encodeVoteRequest(h.replica.cfg.number(), voteRequest{header: header, term: 9, lastIndex: 99, lastTerm: 8}))
	if err != nil {
		return false
	}
	_, _, granted, err := decodeVoteResponse(body[:len(body)-clockBytes])
	return err == nil && granted
}

func TestASnapshotLeavesTheEntriesBehindIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := loneFollower(t)
		require.True(t, h.takes(noops(logEnd{1, 1}, 2, 5, 0)))
		require.NoError(t, h.install(logEnd{2, 4}, chunkLast))
		require.Equal(t, uint64(6), h.replica.logs.lastIndex())
	})
}

func TestAnAppendMayBeginInsideTheSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := loneFollower(t)
		require.NoError(t, h.install(logEnd{2, 10}, chunkLast))
		_, err := h.replica.currentRaft().transport.deliver(t.Context(), raft.RPC{Command: &raft.AppendEntriesRequest{
			RPCHeader: firstLeader(), Term: 2, Entries: noops(logEnd{2, 4}, 2, 1, 0).Entries}})
		require.NoError(t, err)
		require.Zero(t, h.replica.logs.lastIndex(), "an append that the snapshot has overtaken leaves no gap")
		for _, previous := range []uint64{3, 7, 8, 10, 10, 9} {
			require.True(t, h.takes(noops(logEnd{2, previous}, 2, 3, 0)), previous)
		}
		require.Equal(t, uint64(13), h.replica.logs.lastIndex())
		require.False(t, h.takes(noops(logEnd{2, 8}, 3, 9, 0)), "this leader has lost committed entries")
		require.False(t, h.takes(noops(logEnd{1, 10}, 3, 9, 0)), "and so has this one")
	})
}

func TestALogThatContradictsTheSnapshotIsRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := loneFollower(t)
		require.True(t, h.takes(noops(logEnd{1, 1}, 2, 9, 0)))
		h.machine.restores = time.Second
		crashed := make(chan node.Disk)
		time.AfterFunc(time.Second/2, func() { crashed <- h.disk.(*memdisk.Disk).CrashKeepingEverything() })
		require.NoError(t, h.install(logEnd{3, 5}, chunkLast))
		h.stop()
		h.disk = <-crashed
		h.start()
		require.Equal(t, uint64(5), h.replica.Status().LastIndex)
		require.True(t, h.takes(noops(logEnd{3, 5}, 3, 1, 0)))
	})
}

func TestASnapshotEmptiesAFullJournal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := loneFollower(t)
		last := h.fillJournal()
		disk := h.disk.(*memdisk.Disk)
		h.machine.restores = time.Second / 4
		disk.SetCapacity(disk.Used() + 1<<10) // for the snapshot alone
		time.AfterFunc(time.Second/8, func() { disk.SetCapacity(0) })
		last.index += 10
		require.NoError(t, h.install(last, chunkLast))
		disk.SetCapacity(1 << 30)
		eventually(t, "the log goes on", func() bool { return h.takes(noops(last, 2, 1, 0)) })
	})
}

func TestAFullFollowerLearnsWhatIsCommitted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := loneFollower(t)
		last := h.fillJournal()
		req := noops(last, 2, 1, 0)
		req.LeaderCommitIndex = last.index + 1
		require.False(t, h.takes(req))
		require.Equal(t, last.index, h.replica.Status().CommitIndex)
	})
}

func TestAFollowerWithoutRoomForTermsStartsAndGoesOnWithRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := loneFollower(t)
		last, stored := h.fillJournal(), uint64(2)
		for h.replica.walGroup.SetHardState(wal.HardState{Term: stored + 1}) == nil {
			stored++
		}
		h.stop()
		h.start()
		require.Equal(t, stored, h.replica.Status().Term)
		h.disk.(*memdisk.Disk).SetCapacity(1 << 30)
		eventually(t, "the log goes on", func() bool { return h.takes(noops(last, stored+1, 1, 0)) })
	})
}

func TestEntriesOfAFailedAppendAreNotConfirmed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := loneFollower(t)
		h.disk.(*memdisk.Disk).SetCapacity(0)
		require.False(t, h.takes(noops(logEnd{1, 1}, 2, 12, 1<<20)))
		require.Greater(t, h.replica.logs.lastIndex(), uint64(2))
		require.False(t, h.takes(noops(logEnd{2, 2}, 2, 0, 0)))
	})
}

func TestAHostEndsIfItRemovedEntriesAndCannotReplaceThem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := layTestCluster(t, 3, withLargeBatches(testConfig())).hosts[1]
		ended := make(chan error, 1)
		h.fail = func(err error) { ended <- err }
		h.start()
		require.True(t, h.takes(noops(logEnd{1, 1}, 2, 20, 0)))
		h.disk.(*memdisk.Disk).SetCapacity(0) // the next measurement comes too late
		require.False(t, h.takes(noops(logEnd{1, 1}, 3, 12, 1<<20)))
		require.Len(t, ended, 1)
		require.ErrorIs(t, <-ended, node.ErrDiskFull)
	})
}

func TestAReplicaVotesWhenTheSenderOfASnapshotIsGone(t *testing.T) {
	for name, flags := range map[string]byte{"during the transfer": 0, "after it": chunkLast} {
		runVirtual(t, name, func(t *testing.T) {
			h := loneFollower(t)
			eventually(t, "it campaigns", func() bool { return h.replica.currentRaft().raft.State() == raft.Candidate })
			require.NoError(t, h.install(logEnd{1, 5}, flags))
			began := time.Now()
			eventually(t, "it votes", h.grantsPreVote)
			require.Less(t, time.Since(began), serveWithin/2)
		})
	}
}

func TestAnOwnSnapshotDoesNotUndoTheSnapshotOfTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := loneFollower(t)
		req := noops(logEnd{1, 1}, 2, 1, 0)
		req.LeaderCommitIndex = 2
		require.True(t, h.takes(req))
		synctest.Wait()
		h.disk.(*memdisk.Disk).SetFault(func(op memdisk.Op) error {
			if op.Kind == memdisk.OpRename && snapshotIndex(path.Base(op.Name)) == 1 {
				time.Sleep(time.Second)
			}
			return nil
		})
		taken := make(chan error)
		go func() { taken <- h.replica.Snapshot() }()
		eventually(t, "it is installed", func() bool { return h.install(logEnd{2, 10}, chunkLast) == nil })
		require.NoError(t, <-taken)
		require.Equal(t, uint64(10), h.replica.Status().LastIndex)
	})
}
