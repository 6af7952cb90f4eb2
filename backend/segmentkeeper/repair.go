package segmentkeeper

import (
	"context"
	"fmt"
	"time"

	"chasqui/backend/queue"
	"chasqui/node"
	"chasqui/node/health"
	"chasqui/node/replicas"
)

// A disk can lose or damage segments. The replica still follows its leader and votes, but it is no longer a complete
// copy. This file has two background tasks: one scans the disk for damage, and the other copies the affected segments
// from peers. Meanwhile the host reports the problem health.CopyIncomplete, which keeps operators from stopping other
// hosts of the slot.

const (
	// readyPoll is how often the repair task checks whether a newly started replica has caught up.
	readyPoll = 100 * time.Millisecond
	// searchPause is the pause between two steps of a search for damage, which leaves the disk time for clients.
	searchPause = 100 * time.Millisecond
	// loggedSegmentsMax limits the lines in the server log. A repair of up to that many segments (about one file) logs
	// which host has supplied each. A larger repair only counts them.
	loggedSegmentsMax = 512
)

// scanSegments verifies some segments every sweepInterval, until ctx ends. If it finds damage, it also searches the
// neighbouring segments. After each round it wakes the repair task.
func (k *Keeper) scanSegments(ctx context.Context) {
	for node.WaitAligned(ctx, k.host.Clock, sweepInterval) == nil {
		k.store.Check(sweepInterval) // verifies this interval's share of all segments
		if k.store.SearchesAll() {   // several files are damaged, so the search below covers all files
			k.repairWake.Notify() // so that widespread damage is reported at once
		}
		// Search verifies a few suspect segments, and returns false if none are left. The number of steps is limited so that
		// their pauses add up to at most half of sweepInterval.
		for range sweepInterval / searchPause / 2 {
			if !k.store.Search() || node.Wait(ctx, k.host.Clock, searchPause) != nil {
				break
			}
		}
		k.repairWake.Notify()
	}
}

// repairSegments runs a repair as soon as the replica has caught up, and then after each scan, until ctx ends. An
// earlier repair would be wasted, because an old state refers to segments that later Raft entries drop.
func (k *Keeper) repairSegments(ctx context.Context) {
	defer k.host.Problems.Clear(health.CopyIncomplete, k.groupName())
	poll := k.host.Clock.NewTimer(node.UntilAligned(k.host.Clock, readyPoll))
	defer poll.Stop()
	var applied uint64 // the applied index at the previous wake-up
	for {
		select {
		case <-poll.C():
		case <-k.repairWake:
			applied = k.freeIfStuck(ctx, applied) // frees disk space if the replica cannot catch up for lack of it
		case <-ctx.Done():
			return
		}
		if k.replica.Ready() { // it has caught up once since its start
			k.repair(ctx)
			k.repaired.Store(true)
		} else {
			poll.Reset(node.UntilAligned(k.host.Clock, readyPoll))
		}
	}
}

// repair copies the missing segments from other members, and updates the problem health.CopyIncomplete.
func (k *Keeper) repair(ctx context.Context) {
	missing := k.missingSegments()
	leader := k.otherLeader()
	progress := func(int64) {}
	// Every repair asks again for the segments that were unavailable last time, probably in vain. So the progress of a
	// copy is shown to operators only if further segments are missing.
	if len(missing) > len(k.previouslyUnavailable) {
		progress = k.reportCopy(missing)
	}
	onFetched := k.noteFetched
	if len(missing) > loggedSegmentsMax {
		onFetched = func(*queue.Segment, replicas.MemberName) { k.segmentsFromPeers.Add(1) }
	}
	unavailable, err := k.copySegments(ctx, leader, missing, onFetched, progress)

	copied := 0
	for i := range missing {
		if k.store.Has(&missing[i]) {
			copied++
		}
	}
	if copied > 0 {
		k.host.Log.Info("repaired stored messages with the copies of other hosts", "slot", k.number, "runs", copied)
	}
	if err != nil {
		k.reportIncomplete(sizeOf(k.missingSegments()), ", and cannot copy them: "+err.Error())
		return
	}

	hasLeader := leader != "" || k.replica.IsLeader()
	unreachableBytes := k.recordUnavailable(unavailable, hasLeader)
	switch {
	case unreachableBytes > 0:
		k.reportIncomplete(unreachableBytes, ", and a host that may have them is not responding")
	case k.store.SearchesAll():
		k.host.Problems.Set(health.CopyIncomplete, k.groupName(),
			"several files of this replica are damaged, so all files are being scanned")
	default: // this replica has all segments that any member has
		k.host.Problems.Clear(health.CopyIncomplete, k.groupName())
	}
}

// recordUnavailable records the segments that no member has supplied in a repair. It returns the size of those that an
// unreachable member may have.
//
// It warns operators of a segment that is unavailable in two repairs in a row. The warning needs hasLeader, because
// only a leader can confirm that the segment is still needed.
func (k *Keeper) recordUnavailable(unavailable []unavailableSegment, hasLeader bool) (unreachableBytes int64) {
	previous := k.previouslyUnavailable
	k.previouslyUnavailable = map[queue.SegmentID]bool{}
	for _, u := range unavailable {
		k.previouslyUnavailable[u.segment.ID] = true
		if !u.allResponded {
			unreachableBytes += int64(u.segment.Size)
		}
	}
	unreadable := 0
	if hasLeader {
		unreadable = k.reportUnavailable(unavailable, func(id queue.SegmentID) bool { return previous[id] })
	}
	k.unreadableMessages.Store(int64(unreadable))
	return unreachableBytes
}

// missingSegments returns the segments of the state that are neither in memory nor intact on this host's disk.
func (k *Keeper) missingSegments() (missing []queue.Segment) {
	k.mu.Lock()
	version := k.currentSegmentsVersion()
	var segments queue.SegmentLists
	if version != k.completeAt {
		segments = k.state.Segments()
	}
	k.mu.Unlock()

	for segment := range segments.All() {
		if k.isMissing(&segment) {
			missing = append(missing, segment)
		}
	}
	if len(missing) == 0 {
		k.mu.Lock()
		k.completeAt = version
		k.mu.Unlock()
	}
	return missing
}

// isMissing reports whether a segment is neither in memory nor, as far as is known, intact on this host's disk.
func (k *Keeper) isMissing(segment *queue.Segment) bool {
	return segment.Records == nil && !k.store.Has(segment)
}

// otherLeader returns the leader, or "" if this replica leads or knows no leader.
func (k *Keeper) otherLeader() replicas.MemberName {
	if leader := k.replica.LeaderName(); leader != k.replica.Name() {
		return leader
	}
	return ""
}

// groupName returns the name of the slot's Raft group, under which its problems are reported.
func (k *Keeper) groupName() string { return fmt.Sprint("slot-", k.number) }

// reportIncomplete tells operators how many bytes of segments this replica lacks. suffix completes the sentence.
func (k *Keeper) reportIncomplete(bytes int64, suffix string) {
	mebibytes := 1 + bytes>>20 // never 0
	k.host.Problems.Set(health.CopyIncomplete, k.groupName(),
		fmt.Sprintf("this replica is missing %d MiB of stored messages%s", mebibytes, suffix))
}

// reportCopy tells operators that the missing segments are being copied. The returned function takes the size of each
// finished part, and updates the report with the remaining bytes and an estimate of the remaining time.
func (k *Keeper) reportCopy(missing []queue.Segment) (progress func(bytes int64)) {
	began := k.host.Clock.Now()
	var bytesDone int64
	bytesLeft := sizeOf(missing)
	if bytesLeft > 0 {
		k.reportIncomplete(bytesLeft, ", and is copying them from other hosts")
	}
	return func(bytes int64) {
		bytesDone += bytes
		bytesLeft -= bytes
		elapsed := node.Since(k.host.Clock, began)
		timeLeft := time.Duration(float64(elapsed) * float64(bytesLeft) / float64(max(1, bytesDone)))
		roundedUp := timeLeft.Truncate(time.Second) + time.Second
		k.reportIncomplete(bytesLeft, fmt.Sprint(", and will copy them from other hosts within about ", roundedUp))
	}
}

// AwaitsRepair reports whether the replica lacks segments, and has not finished an attempt to copy them since its
// start.
func (k *Keeper) AwaitsRepair() bool {
	return !k.repaired.Load() && len(k.missingSegments()) > 0
}

// UnreadableMessages returns how many messages are in segments that no host can read. It returns 0 on a follower.
func (k *Keeper) UnreadableMessages() int {
	if !k.replica.IsLeader() {
		return 0
	}
	return int(k.unreadableMessages.Load())
}
