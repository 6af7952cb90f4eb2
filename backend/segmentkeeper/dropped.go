package segmentkeeper

import (
	"context"
	"errors"
	"slices"

	"chasqui/backend/queue"
	"chasqui/node/msgpack"
	"chasqui/node/replicas"
	"chasqui/node/replication"
)

// A replica that is far behind may lack the disk space to catch up, because its disk is full of segments that were
// consumed long ago. It then asks the leader which of them the state has dropped, and deletes these before it has
// applied the Raft entries that dropped them.
//
// Invariant: a replica deletes only segments that a committed entry has dropped. Its own state has the segment at some
// index, and the leader's state, at a later index, does not.
//
// The replica keeps its Raft log, its snapshot and its vote. It does not record the deletion, because a crash does no
// harm. A replay of the log never reads a segment. And the replica can become the leader only once it has the entries
// that dropped the deleted segments.
//
// The messages of a dropped segment may have been spilled again, into a newer segment. If the leader has lost that one,
// the dropped segment may be their last copy. So a leader responds only while it has all its own segments.

// droppedMark marks a dropped segment in the leader's response. All other segments have 0.
const droppedMark = 1

// freeIfStuck deletes the segments that the leader has dropped, if this replica is stuck: it follows another host, its
// disk is low on space, and its applied index is still appliedBefore. It returns the current applied index, for the
// next call.
func (k *Keeper) freeIfStuck(ctx context.Context, appliedBefore uint64) uint64 {
	applied := k.replica.Status().AppliedIndex
	leader := k.otherLeader()
	if applied != appliedBefore || leader == "" {
		return applied
	}
	if k.replicas.Space().State == replication.SpaceFine {
		return applied
	}
	freed, err := k.freeDropped(ctx, leader)
	if freed > 0 {
		k.host.Log.Warn("this replica is behind and low on disk space, so it is freeing messages that its leader has removed",
			"slot", k.number, "bytes", freed)
		k.sweep()
	}
	if err != nil {
		k.host.Log.Debug("cannot find out which messages the leader has removed", "slot", k.number, "error", err)
	}
	return applied
}

// freeDropped queries the leader about all segments that this replica has in memory or on disk, and frees those that
// the leader has dropped. It returns their size. The next sweep of the store reclaims their disk space.
func (k *Keeper) freeDropped(ctx context.Context, leader replicas.MemberName) (freed int64, _ error) {
	held := slices.DeleteFunc(slices.Collect(k.stateSegments().All()), func(segment queue.Segment) bool {
		return k.isMissing(&segment)
	})
	for segments := range slices.Chunk(held, segmentsListedMax) {
		var w msgpack.Writer
		writeQueryKind(&w, droppedQuery)
		w.ArrayLen(segmentNameValues * len(segments))
		for i := range segments {
			writeSegmentName(&w, &segments[i])
		}
		response, err := k.replica.QueryPeer(ctx, leader, w.Body())
		if err != nil {
			return freed, err
		}

		r := msgpack.NewReader(response)
		leaderIndex := r.Uint64()
		marks := r.Bytes(len(segments))
		if err := r.Finish(); err != nil {
			return freed, err
		}
		bytes, ok := k.freeMarked(leaderIndex, segments, marks)
		freed += bytes
		if !ok {
			break
		}
	}
	return freed, nil
}

// freeMarked frees the segments that the leader has marked as dropped, and returns their size. The leader's state was
// at leaderIndex or later. If freeing is not safe, it frees nothing and returns false.
func (k *Keeper) freeMarked(leaderIndex uint64, segments []queue.Segment, marks []byte) (freed int64, ok bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	// This replica's state must be older than the leader's. Otherwise a marked segment might be so new that the leader has
	// not created it yet.
	//
	// Raft's applied index may lag behind the state for a moment. But the state is never beyond the larger of the commit
	// index and the snapshot index.
	status := k.replica.Status()
	if leaderIndex <= max(status.AppliedIndex, status.CommitIndex, status.SnapshotIndex) {
		return 0, false
	}
	if k.slot.HasCaptures() { // a backup may still read these segments
		return 0, false
	}

	for i, mark := range marks {
		if mark == droppedMark {
			k.state.ReleaseRecords(&segments[i])
			k.store.Forget(&segments[i])
			freed += int64(segments[i].Size)
			k.slot.SizeChanged()
		}
	}
	return freed, true
}

// sharedName identifies a segment without its partition, because another partition may have inherited it in a split.
type sharedName struct{ queue, number, sum uint64 }

func sharedNameOf(segment *queue.Segment) sharedName {
	return sharedName{queue: segment.ID.Partition.Queue, number: segment.ID.Number, sum: segment.Sum}
}

// handleDroppedQuery is the leader's side of freeDropped. It responds with its applied index, and one mark for each
// segment in the query.
func (k *Keeper) handleDroppedQuery(r *msgpack.Reader) ([]byte, error) {
	queried := make([]queue.Segment, r.ArrayLen(segmentNameValues*segmentsListedMax)/segmentNameValues)
	for i := range queried {
		queried[i] = readSegmentName(r)
	}
	if err := r.Finish(); err != nil {
		return nil, err
	}

	index := k.replica.Applied() // read before the state, so that the state is at least as new
	needed := map[sharedName]bool{}
	for segment := range k.stateSegments().All() {
		needed[sharedNameOf(&segment)] = true
		if k.isMissing(&segment) {
			// The leader lacks one of its own segments, so the peer's old ones may have the last copy of its messages.
			return nil, errors.New("this replica is incomplete")
		}
	}
	// A lower applied index means that Raft was restarted meanwhile, and has reset the state to an older snapshot.
	if !k.replica.IsLeader() || k.replica.Applied() < index {
		return nil, replication.ErrNotLeader
	}

	marks := make([]byte, len(queried))
	for i := range queried {
		if !needed[sharedNameOf(&queried[i])] {
			marks[i] = droppedMark
		}
	}
	var w msgpack.Writer
	w.Uint64(index)
	w.Bytes(marks)
	return w.Body(), nil
}
