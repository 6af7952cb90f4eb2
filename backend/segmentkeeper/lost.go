package segmentkeeper

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"chasqui/backend/queue"
	"chasqui/node/health"
)

// A segment is lost if no reachable member of the slot has an intact copy. Reloads, backups and repairs each find some
// of the lost segments. This file collects them, and tells operators how many messages each queue has lost in this
// slot.
//
// The first loss of a queue makes the store verify all segments of that queue. Until that has ended, and the peers have
// been asked for each damaged segment, the count says that it is incomplete.

const (
	// lossReportPause is the least time between two reports that single segments cause. Each report reads the list of all
	// segments.
	lossReportPause = time.Second
	// lossesNamedMax bounds the queues of a slot that are problems by themselves, because one file may have the messages
	// of thousands, and a host has a limit of problems. The others are counted together, as otherQueues.
	lossesNamedMax = 16
	otherQueues    = "other queues"
)

// losses is what a replica knows about lost segments. The zero value knows of none.
type losses struct {
	mu sync.Mutex // guards the fields below; locked before Keeper.mu
	// segments are those that no member has supplied at the latest attempt.
	segments map[queue.SegmentID]bool
	// queues has, by their IDs, the queues of whose losses operators are told.
	queues     map[uint64]*queueLoss
	reportedAt time.Time
}

// queueLoss is the state of a queue that has lost segments.
type queueLoss struct {
	subject string // of its problem
	// holders has a sentence for each host that may still have an intact copy.
	holders []string
	// suspected is true once the store has been told to verify the queue's segments.
	suspected bool
	// segments is how many lost segments the queue had at the latest report, minus those given up since.
	segments int
}

// ReportLost warns operators of a segment that no host can read. If err is a *DamagedError, the warning lists the hosts
// that may still have an intact copy.
func (k *Keeper) ReportLost(segment *queue.Segment, err error) {
	k.losses.mu.Lock()
	defer k.losses.mu.Unlock()
	k.recordLostSegment(segment, err)
	if k.host.Clock.Now().Sub(k.losses.reportedAt) >= lossReportPause { // otherwise the next repair reports it
		k.reportLosses()
	}
}

// reportUnavailable warns operators of the segments that no member has supplied in a repair. confirmed says whether a
// segment justifies a warning. Any other segment is counted only if its queue has such a segment. reportUnavailable
// returns how many messages are lost.
func (k *Keeper) reportUnavailable(unavailable []unavailableSegment, confirmed func(queue.SegmentID) bool) int {
	k.losses.mu.Lock()
	defer k.losses.mu.Unlock()
	for i := range unavailable {
		if u := &unavailable[i]; confirmed(u.segment.ID) {
			k.recordLostSegment(&u.segment, u.err)
		} else {
			k.losses.addSegment(u.segment.ID)
		}
	}
	return k.reportLosses()
}

func (l *losses) addSegment(id queue.SegmentID) {
	if l.segments == nil {
		l.segments = map[queue.SegmentID]bool{}
		l.queues = map[uint64]*queueLoss{}
	}
	l.segments[id] = true
}

// recordLostSegment adds a segment and its queue to k.losses. The caller holds k.losses.mu.
func (k *Keeper) recordLostSegment(segment *queue.Segment, err error) {
	k.losses.addSegment(segment.ID)
	owner := segment.ID.Owner()
	q := k.losses.queues[owner.Queue]
	if q == nil {
		account, name := k.queueOf(owner)
		q = &queueLoss{subject: account + "/" + name}
		k.losses.queues[owner.Queue] = q
	}
	if damaged, ok := errors.AsType[*DamagedError](err); ok {
		q.holders = damaged.describeHolders()
	}
}

// reportLosses updates the problem health.MessagesMissing of each queue in k.losses, and returns how many messages are
// lost. The caller holds k.losses.mu.
func (k *Keeper) reportLosses() (messages int) {
	if len(k.losses.segments)+len(k.losses.queues) == 0 {
		return 0
	}
	k.losses.reportedAt = k.host.Clock.Now()
	counts := k.countLosses()
	setAside := k.describeSetAside()
	others := health.Loss{Slot: k.number}
	affected := 0
	for _, id := range slices.Sorted(maps.Keys(k.losses.queues)) {
		q := k.losses.queues[id]
		if q.segments == 0 {
			k.endLoss(id)
			continue
		}
		loss := counts[id]
		loss.Incomplete = loss.Incomplete || k.store.HasSuspects()
		loss.Notes = slices.Concat(q.holders, setAside)
		// A segment blocks its queue even if all its messages were counted before, with their bodies.
		messages += max(1, loss.Messages)
		affected++
		if affected <= lossesNamedMax {
			k.host.Problems.NoteProblem(health.MessagesMissing.Keep(), loss.Problem(q.subject))
		} else {
			k.host.Problems.ClearLoss(q.subject, k.number)
			others.Add(loss)
		}
	}
	if affected > lossesNamedMax {
		others.AddNotes([]string{fmt.Sprintf("slot %d has %d such queues, which are named once the first are given up",
			k.number, affected-lossesNamedMax)})
		k.host.Problems.NoteProblem(health.MessagesMissing.Keep(), others.Problem(otherQueues))
	} else {
		k.host.Problems.ClearLoss(otherQueues, k.number)
	}
	return messages
}

// countLosses returns the losses of the queues in k.losses, by their IDs. It forgets the segments that were repaired or
// dropped, and has the store verify the segments of new queues. The caller holds k.losses.mu.
func (k *Keeper) countLosses() map[uint64]*health.Loss {
	counts := map[uint64]*health.Loss{}
	for id, q := range k.losses.queues {
		counts[id] = &health.Loss{Slot: k.number}
		q.segments = 0
	}
	stillLost := map[queue.SegmentID]bool{}
	var suspects []queue.SegmentID
	for segment := range k.stateSegments().Linked() {
		missing := k.isMissing(&segment.Segment)
		if missing && k.losses.segments[segment.ID] {
			stillLost[segment.ID] = true
		}
		id := segment.ID.Partition.Queue
		q := k.losses.queues[id]
		switch {
		case q == nil:
		case stillLost[segment.ID]:
			q.segments++
			loss := health.Loss{
				Messages: segment.MessagesWithBodies(k.hasBodies), OldestMs: segment.OldestMs, NewestMs: segment.NewestMs,
			}
			if segment.Delayed() {
				loss.Delayed = loss.Messages
			}
			counts[id].Add(&loss)
		case missing: // the peers have yet to be asked
			counts[id].Incomplete = true
		case !q.suspected:
			suspects = append(suspects, k.store.StoredID(&segment.Segment))
		}
	}
	k.losses.segments = stillLost

	// The state lists its partitions in any order.
	slices.SortFunc(suspects, func(a, b queue.SegmentID) int {
		return cmp.Or(a.Partition.Compare(b.Partition), cmp.Compare(a.Number, b.Number))
	})
	k.store.Suspect(suspects)
	for _, q := range k.losses.queues {
		q.suspected = true
	}
	return counts
}

// hasBodies reports whether the state has a body segment, and this host can read it as far as is known.
func (k *Keeper) hasBodies(id queue.SegmentID) bool {
	segment, ok := k.bodySegment(id)
	return ok && !k.isMissing(&segment)
}

// noteGivenUp ends the warning about a queue when its last lost segment has been given up.
func (k *Keeper) noteGivenUp(id queue.SegmentID) {
	k.losses.mu.Lock()
	defer k.losses.mu.Unlock()
	q := k.losses.queues[id.Partition.Queue]
	if q == nil || !k.losses.segments[id] {
		return
	}
	delete(k.losses.segments, id)
	q.segments--
	if q.segments <= 0 {
		k.endLoss(id.Partition.Queue)
	}
}

// endLoss ends the warning about a queue. The caller holds k.losses.mu.
func (k *Keeper) endLoss(queueID uint64) {
	k.host.Problems.ClearLoss(k.losses.queues[queueID].subject, k.number)
	delete(k.losses.queues, queueID)
}
