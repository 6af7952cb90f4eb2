package slot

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

// A segment (a batch of messages on disk) is lost if no reachable member of the slot has an intact copy. Reloads,
// backups and repairs each find some of the lost segments. This file collects them, and tells operators how many
// messages each queue has lost in this slot.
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
	mu sync.Mutex // guards the fields below; locked before Slot.mu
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

// reportLostSegment warns operators of a segment that no host can read. If err is a *damagedSegment, the warning lists
// the hosts that may still have an intact copy.
func (s *Slot) reportLostSegment(segment *queue.Segment, err error) {
	s.losses.mu.Lock()
	defer s.losses.mu.Unlock()
	s.recordLostSegment(segment, err)
	if s.host.Clock.Now().Sub(s.losses.reportedAt) >= lossReportPause { // otherwise the next repair reports it
		s.reportLosses()
	}
}

// reportUnavailable warns operators of the segments that no member has supplied in a repair. confirmed says whether a
// segment justifies a warning. Any other segment is counted only if its queue has such a segment. reportUnavailable
// returns how many messages are lost.
func (s *Slot) reportUnavailable(unavailable []unavailableSegment, confirmed func(queue.SegmentID) bool) int {
	s.losses.mu.Lock()
	defer s.losses.mu.Unlock()
	for i := range unavailable {
		if u := &unavailable[i]; confirmed(u.segment.ID) {
			s.recordLostSegment(&u.segment, u.err)
		} else {
			s.losses.addSegment(u.segment.ID)
		}
	}
	return s.reportLosses()
}

func (l *losses) addSegment(id queue.SegmentID) {
	if l.segments == nil {
		l.segments = map[queue.SegmentID]bool{}
		l.queues = map[uint64]*queueLoss{}
	}
	l.segments[id] = true
}

// recordLostSegment adds a segment and its queue to s.losses. The caller holds s.losses.mu.
func (s *Slot) recordLostSegment(segment *queue.Segment, err error) {
	s.losses.addSegment(segment.ID)
	owner := segment.ID.Owner()
	q := s.losses.queues[owner.Queue]
	if q == nil {
		account, name := s.QueueOf(owner)
		q = &queueLoss{subject: account + "/" + name}
		s.losses.queues[owner.Queue] = q
	}
	if damaged, ok := errors.AsType[*damagedSegment](err); ok {
		q.holders = damaged.describeHolders()
	}
}

// reportLosses updates the problem health.MessagesMissing of each queue in s.losses, and returns how many messages are
// lost. The caller holds s.losses.mu.
func (s *Slot) reportLosses() (messages int) {
	if len(s.losses.segments)+len(s.losses.queues) == 0 {
		return 0
	}
	s.losses.reportedAt = s.host.Clock.Now()
	counts := s.countLosses()
	setAside := s.describeSetAside()
	others := health.Loss{Slot: s.number}
	affected := 0
	for _, id := range slices.Sorted(maps.Keys(s.losses.queues)) {
		q := s.losses.queues[id]
		if q.segments == 0 {
			s.endLoss(id)
			continue
		}
		loss := counts[id]
		loss.Incomplete = loss.Incomplete || s.store.HasSuspects()
		loss.Notes = slices.Concat(q.holders, setAside)
		// A segment blocks its queue even if all its messages were counted before, with their bodies.
		messages += max(1, loss.Messages)
		affected++
		if affected <= lossesNamedMax {
			s.host.Problems.NoteProblem(health.MessagesMissing.Keep(), loss.Problem(q.subject))
		} else {
			s.host.Problems.ClearLoss(q.subject, s.number)
			others.Add(loss)
		}
	}
	if affected > lossesNamedMax {
		others.AddNotes([]string{fmt.Sprintf("slot %d has %d such queues, which are named once the first are given up",
			s.number, affected-lossesNamedMax)})
		s.host.Problems.NoteProblem(health.MessagesMissing.Keep(), others.Problem(otherQueues))
	} else {
		s.host.Problems.ClearLoss(otherQueues, s.number)
	}
	return messages
}

// countLosses returns the losses of the queues in s.losses, by their IDs. It forgets the segments that were repaired or
// dropped, and has the store verify the segments of new queues. The caller holds s.losses.mu.
func (s *Slot) countLosses() map[uint64]*health.Loss {
	counts := map[uint64]*health.Loss{}
	for id, q := range s.losses.queues {
		counts[id] = &health.Loss{Slot: s.number}
		q.segments = 0
	}
	stillLost := map[queue.SegmentID]bool{}
	var suspects []queue.SegmentID
	for segment := range s.stateSegments().Linked() {
		missing := s.isMissing(&segment.Segment)
		if missing && s.losses.segments[segment.ID] {
			stillLost[segment.ID] = true
		}
		id := segment.ID.Partition.Queue
		q := s.losses.queues[id]
		switch {
		case q == nil:
		case stillLost[segment.ID]:
			q.segments++
			loss := health.Loss{
				Messages: segment.MessagesWithBodies(s.hasBodies), OldestMs: segment.OldestMs, NewestMs: segment.NewestMs,
			}
			if segment.Delayed() {
				loss.Delayed = loss.Messages
			}
			counts[id].Add(&loss)
		case missing: // the peers have yet to be asked
			counts[id].Incomplete = true
		case !q.suspected:
			suspects = append(suspects, s.store.StoredID(&segment.Segment))
		}
	}
	s.losses.segments = stillLost

	// The state lists its partitions in any order.
	slices.SortFunc(suspects, func(a, b queue.SegmentID) int {
		return cmp.Or(a.Partition.Compare(b.Partition), cmp.Compare(a.Number, b.Number))
	})
	s.store.Suspect(suspects)
	for _, q := range s.losses.queues {
		q.suspected = true
	}
	return counts
}

// hasBodies reports whether the state has a body segment, and this host can read it as far as is known.
func (s *Slot) hasBodies(id queue.SegmentID) bool {
	segment, ok := s.bodySegment(id)
	return ok && !s.isMissing(&segment)
}

// noteGivenUp ends the warning about a queue when its last lost segment has been given up.
func (s *Slot) noteGivenUp(id queue.SegmentID) {
	s.losses.mu.Lock()
	defer s.losses.mu.Unlock()
	q := s.losses.queues[id.Partition.Queue]
	if q == nil || !s.losses.segments[id] {
		return
	}
	delete(s.losses.segments, id)
	q.segments--
	if q.segments <= 0 {
		s.endLoss(id.Partition.Queue)
	}
}

// endLoss ends the warning about a queue. The caller holds s.losses.mu.
func (s *Slot) endLoss(queueID uint64) {
	s.host.Problems.ClearLoss(s.losses.queues[queueID].subject, s.number)
	delete(s.losses.queues, queueID)
}
