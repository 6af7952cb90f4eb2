package replication

import (
	"errors"
	"io"
	"time"

	"github.com/hashicorp/raft"

	"chasqui/node"
)

// raft doubles its pause after each failed append or snapshot, up to 10.24 s, and does not end the pause when the
// follower is back. A group that needs this follower would wait as long. So the transport repeats failed calls itself,
// and raft sees a failure only when the call is of no more use.
const (
	retryPauseMin = 10 * time.Millisecond
	// appendPauseMax and snapshotPauseMax bound the pauses. Each attempt at a snapshot reads from the disk.
	appendPauseMax   = 500 * time.Millisecond
	snapshotPauseMax = 2 * time.Second
)

// errNotTaken takes the place of a rejection by a follower whose log matches. raft goes back by one entry after every
// rejection, and would end up sending a snapshot to a full disk.
var errNotTaken = errors.New("the follower could not store the entries")

// couldNotStore reports whether a follower has rejected an append although term and previous entry were right.
func couldNotStore(req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) bool {
	return !resp.Success && !resp.NoRetryBackoff && resp.Term == req.Term && len(req.Entries) > 0
}

// repeatAppend calls send until the follower answers, or needs a snapshot instead. Heartbeats are not repeated, because
// raft's pauses between them are short.
func (t *transport) repeatAppend(id raft.ServerID, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
	send func() error) error {
	for pause := retryPauseMin; ; pause = min(2*pause, appendPauseMax) {
		err := send()
		if err == nil && couldNotStore(req, resp) {
			err = errNotTaken
		}
		if err == nil || isHeartbeat(req) {
			return err
		}
		req.LeaderCommitIndex = t.committed() // awaitRetry confirms that this is still the index of the request's term
		if !t.awaitRetry(id, req.Term, pause) || t.logs.group.FirstIndex() > req.PrevLogEntry+1 {
			return err
		}
		t.log.Error("failed to appendEntries to", "peer", id, "error", err)
		req.Entries = req.Entries[:min(1, len(req.Entries))] // enough to learn when the follower is back
	}
}

// InstallSnapshot implements raft.Transport. Each attempt sends the newest snapshot (install.go), which includes the
// snapshot that raft asks for.
func (t *transport) InstallSnapshot(id raft.ServerID, _ raft.ServerAddress, req *raft.InstallSnapshotRequest,
	resp *raft.InstallSnapshotResponse, data io.Reader) error {
	err := t.sendSnapshot(id, req, resp, data)
	if file, ok := data.(io.Closer); ok && err != nil {
		err = errors.Join(err, file.Close()) // an open file keeps its room on the disk after it is removed
	}
	for pause := retryPauseMin; ; pause = min(2*pause, snapshotPauseMax) {
		if err == nil || errors.Is(err, errSnapshotGone) || !t.awaitRetry(id, req.Term, pause) {
			return err
		}
		t.log.Error("failed to install snapshot", "peer", id, "error", err)
		began := t.groups.host.Clock.Now()
		err = t.sendNewestSnapshot(id, *req, resp)
		if node.Since(t.groups.host.Clock, began) > snapshotPauseMax { // the follower prepares, and may soon be done
			pause = retryPauseMin
		}
	}
}

func (t *transport) sendNewestSnapshot(id raft.ServerID, req raft.InstallSnapshotRequest,
	resp *raft.InstallSnapshotResponse) error {
	metas, err := t.snapshots.List()
	if err != nil {
		return err
	}
	if len(metas) == 0 || metas[0].Index < req.LastLogIndex {
		return errSnapshotGone
	}
	meta, data, err := t.snapshots.Open(metas[0].ID)
	if err != nil {
		return err
	}
	req.LastLogIndex, req.LastLogTerm, req.Size = meta.Index, meta.Term, meta.Size
	req.Configuration, req.ConfigurationIndex = raft.EncodeConfiguration(meta.Configuration), meta.ConfigurationIndex
	return errors.Join(t.sendSnapshot(id, &req, resp, data), data.Close())
}

// errSnapshotGone ends the attempts, so that raft chooses an older snapshot.
var errSnapshotGone = errors.New("the snapshot has become unreadable")

// awaitRetry pauses. It reports whether this replica still leads in a term, and the follower is still a member.
func (t *transport) awaitRetry(id raft.ServerID, term uint64, pause time.Duration) bool {
	if node.Wait(t.running, t.groups.host.Clock, pause) != nil {
		return false
	}
	current, _, leads := t.leadership.current()
	return leads && current == term && t.logs.members.latest().Has(MemberName(id))
}
