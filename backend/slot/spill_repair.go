package slot

import (
	"context"
	"fmt"
	"time"

	"chasqui/backend/queue"
	"chasqui/node"
	"chasqui/node/health"
	"chasqui/node/replicas"
)

// A disk can lose or damage segments, which are batches of spilled messages. The replica still follows its leader and
// votes, but it is no longer a complete copy. This file has two background tasks: one scans the disk for damage, and
// the other copies the affected segments from peers. Meanwhile the host reports the problem health.CopyIncomplete,
// which keeps operators from stopping other hosts of the slot.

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
func (s *Slot) scanSegments(ctx context.Context) {
	for node.WaitAligned(ctx, s.host.Clock, sweepInterval) == nil {
		s.store.Check(sweepInterval) // verifies this interval's share of all segments
		if s.store.SearchesAll() {   // several files are damaged, so the search below covers all files
			signal(s.repairWake) // so that widespread damage is reported at once
		}
		// Search verifies a few suspect segments, and returns false if none are left. The number of steps is limited so that
		// their pauses add up to at most half of sweepInterval.
		for range sweepInterval / searchPause / 2 {
			if !s.store.Search() || node.Wait(ctx, s.host.Clock, searchPause) != nil {
				break
			}
		}
		signal(s.repairWake)
	}
}

// repairSegments runs a repair as soon as the replica has caught up, and then after each scan, until ctx ends. An
// earlier repair would be wasted, because an old state refers to segments that later Raft entries drop.
func (s *Slot) repairSegments(ctx context.Context) {
	defer s.host.Problems.Clear(health.CopyIncomplete, s.groupName())
	poll := s.host.Clock.NewTimer(node.UntilAligned(s.host.Clock, readyPoll))
	defer poll.Stop()
	var applied uint64 // the applied index at the previous wake-up
	for {
		select {
		case <-poll.C():
		case <-s.repairWake:
			applied = s.freeIfStuck(ctx, applied) // frees disk space if the replica cannot catch up for lack of it
		case <-ctx.Done():
			return
		}
		if s.replica.Ready() { // it has caught up once since its start
			s.repair(ctx)
			s.repaired.Store(true)
		} else {
			poll.Reset(node.UntilAligned(s.host.Clock, readyPoll))
		}
	}
}

// repair copies the missing segments from other members, and updates the problem health.CopyIncomplete.
func (s *Slot) repair(ctx context.Context) {
	missing := s.missingSegments()
	leader := s.otherLeader()
	progress := func(int64) {}
	// Every repair asks again for the segments that were unavailable last time, probably in vain. So the progress of a
	// copy is shown to operators only if further segments are missing.
	if len(missing) > len(s.previouslyUnavailable) {
		progress = s.reportCopy(missing)
	}
	onFetched := s.noteFetched
	if len(missing) > loggedSegmentsMax {
		onFetched = func(*queue.Segment, replicas.MemberName) { s.segmentsFromPeers.Add(1) }
	}
	unavailable, err := s.copySegments(ctx, leader, missing, onFetched, progress)

	copied := 0
	for i := range missing {
		if s.store.Has(&missing[i]) {
			copied++
		}
	}
	if copied > 0 {
		s.host.Log.Info("repaired stored messages with the copies of other hosts", "slot", s.number, "runs", copied)
	}
	if err != nil {
		s.reportIncomplete(sizeOf(s.missingSegments()), ", and cannot copy them: "+err.Error())
		return
	}

	hasLeader := leader != "" || s.replica.IsLeader()
	unreachableBytes := s.recordUnavailable(unavailable, hasLeader)
	switch {
	case unreachableBytes > 0:
		s.reportIncomplete(unreachableBytes, ", and a host that may have them is not responding")
	case s.store.SearchesAll():
		s.host.Problems.Set(health.CopyIncomplete, s.groupName(),
			"several files of this replica are damaged, so all files are being scanned")
	default: // this replica has all segments that any member has
		s.host.Problems.Clear(health.CopyIncomplete, s.groupName())
	}
}

// recordUnavailable records the segments that no member has supplied in a repair. It returns the size of those that an
// unreachable member may have.
//
// It warns operators of a segment that is unavailable in two repairs in a row. The warning needs hasLeader, because
// only a leader can confirm that the segment is still needed.
func (s *Slot) recordUnavailable(unavailable []unavailableSegment, hasLeader bool) (unreachableBytes int64) {
	previous := s.previouslyUnavailable
	s.previouslyUnavailable = map[queue.SegmentID]bool{}
	for _, u := range unavailable {
		s.previouslyUnavailable[u.segment.ID] = true
		if !u.allResponded {
			unreachableBytes += int64(u.segment.Size)
		}
	}
	unreadable := 0
	if hasLeader {
		unreadable = s.reportUnavailable(unavailable, func(id queue.SegmentID) bool { return previous[id] })
	}
	s.unreadableMessages.Store(int64(unreadable))
	return unreachableBytes
}

// isMissing reports whether a segment is neither in memory nor, as far as is known, intact on this host's disk.
func (s *Slot) isMissing(segment *queue.Segment) bool {
	return segment.Records == nil && !s.store.Has(segment)
}

// otherLeader returns the leader, or "" if this replica leads or knows no leader.
func (s *Slot) otherLeader() replicas.MemberName {
	if leader := s.replica.LeaderName(); leader != s.replica.Name() {
		return leader
	}
	return ""
}

// groupName returns the name of the slot's Raft group, under which its problems are reported.
func (s *Slot) groupName() string { return fmt.Sprint("slot-", s.number) }

// reportIncomplete tells operators how many bytes of segments this replica lacks. suffix completes the sentence.
func (s *Slot) reportIncomplete(bytes int64, suffix string) {
	mebibytes := 1 + bytes>>20 // never 0
	s.host.Problems.Set(health.CopyIncomplete, s.groupName(),
		fmt.Sprintf("this replica is missing %d MiB of stored messages%s", mebibytes, suffix))
}

// reportCopy tells operators that the missing segments are being copied. The returned function takes the size of each
// finished part, and updates the report with the remaining bytes and an estimate of the remaining time.
func (s *Slot) reportCopy(missing []queue.Segment) (progress func(bytes int64)) {
	began := s.host.Clock.Now()
	var bytesDone int64
	bytesLeft := sizeOf(missing)
	if bytesLeft > 0 {
		s.reportIncomplete(bytesLeft, ", and is copying them from other hosts")
	}
	return func(bytes int64) {
		bytesDone += bytes
		bytesLeft -= bytes
		elapsed := node.Since(s.host.Clock, began)
		timeLeft := time.Duration(float64(elapsed) * float64(bytesLeft) / float64(max(1, bytesDone)))
		roundedUp := timeLeft.Truncate(time.Second) + time.Second
		s.reportIncomplete(bytesLeft, fmt.Sprint(", and will copy them from other hosts within about ", roundedUp))
	}
}

// AwaitsRepair reports whether the replica lacks segments, and has not finished an attempt to copy them since its
// start.
func (s *Slot) AwaitsRepair() bool {
	return !s.repaired.Load() && len(s.missingSegments()) > 0
}

// UnreadableMessages returns how many messages are in segments that no host can read. It returns 0 on a follower.
func (s *Slot) UnreadableMessages() int {
	if !s.replica.IsLeader() {
		return 0
	}
	return int(s.unreadableMessages.Load())
}
