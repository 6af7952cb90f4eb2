package leaderless

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"chasqui/backend"
	"chasqui/backend/queue"
	"chasqui/node"
)

// A message that was received too often moves to the dead-letter queue, which has a leader. The host that is
// responsible for delivering the message hides it and moves it.
//
//	the host                                  the dead-letter queue
//	1. hides the message, for hiddenFor
//	   again and again
//	                                          2. stores it, unless it has had this move
//	3. deletes it
//
// If the host dies in between, another one takes over after hiddenFor and moves the message, perhaps a second time. So
// there may be two copies, but only when a host was declared down.

const (
	// hiddenFor is how long other hosts wait for the one that moves a message.
	hiddenFor = 2 * time.Second
	// asideMax limits the moves in flight, and the messages that one receive hides. Messages beyond the limit are hidden
	// for crowdedFor. But each dead-letter queue may always have one batch, so that an unavailable one blocks no other.
	asideMax   = 1000
	crowdedFor = 10 * time.Second
	// transferTimeout limits one transfer. transferAgain is the backoff after a failed one.
	transferTimeout, transferAgain = 10 * time.Second, time.Second
	// missingFor is how long moves are suspended after the dead-letter queue was found not to exist. Consumers get the
	// messages meanwhile.
	missingFor = time.Minute
)

// Mover transfers messages to another queue. moves.Mover has the contract.
type Mover interface {
	Transfer(ctx context.Context, messages []queue.PendingMove) (through uint64, returned bool, err error)
}

// asideMessage is a message that is being moved to a dead-letter queue. begun is the operation that began the move, by
// which the target deduplicates it.
type asideMessage struct {
	queue      uint64
	dot, begun Dot
	redrive    queue.Redrive
}

// moves are the messages on their way to dead-letter queues.
type moves struct {
	aside   map[Dot]asideMessage
	hideAt  time.Time                  // when to hide these for longer
	missing map[queue.Target]time.Time // when a dead-letter queue was found not to exist
	served  map[queue.Target]bool      // the dead-letter queues for which transferTo runs
}

func newMoves() moves {
	return moves{aside: map[Dot]asideMessage{}, missing: map[queue.Target]time.Time{}, served: map[queue.Target]bool{}}
}

// exhausted reports whether one more receive would be too many. spared is queue.Receive.NoRedrive.
func (m *Member) exhausted(q *contents, stored *message, now time.Time, spared bool) bool {
	if _, known := m.moves.aside[stored.dot]; known {
		return true
	}
	redrive := &q.settings.fromCatalog.Redrive
	return !spared && m.Mover != nil && redrive.MaxReceives > 0 && stored.receives >= redrive.MaxReceives &&
		now.Sub(m.moves.missing[redrive.Target]) >= missingFor
}

// setAside hides visible messages that were received too often, and begins their moves.
func (m *Member) setAside(id uint64, messages []message, now time.Time) {
	if len(messages) == 0 {
		return
	}
	redrive := m.machine.queue(id).settings.fromCatalog.Redrive
	forTarget := m.countAside(redrive.Target)
	for i := range messages {
		stored := &messages[i]
		_, known := m.moves.aside[stored.dot]
		if !known && len(m.moves.aside) >= asideMax && forTarget >= queue.BatchMax {
			m.hide(id, stored, now.Add(crowdedFor))
			continue
		}
		begun := m.hide(id, stored, now.Add(hiddenFor))
		if !known {
			m.moves.aside[stored.dot] = asideMessage{queue: id, dot: stored.dot, begun: begun, redrive: redrive}
			forTarget++
			m.moving.Notify()
		}
	}
}

// countAside returns how many messages are on their way to a dead-letter queue.
func (m *Member) countAside(target queue.Target) (messages int) {
	for _, a := range m.moves.aside {
		if a.redrive.Target == target {
			messages++
		}
	}
	return messages
}

// hide hides a message until a time, without a receive.
func (m *Member) hide(id uint64, stored *message, until time.Time) Dot {
	h := stored.hold
	h.changes, h.visibleAtMs = h.changes+1, m.ms(until)
	return m.do(&operation{kind: kindHold, queue: id, target: stored.dot, hold: h})
}

// keepHidden extends the time for which moving messages are hidden, and forgets those that have been deleted. It runs
// twice per hiddenFor.
func (m *Member) keepHidden(now time.Time) {
	if now.Before(m.moves.hideAt) {
		return
	}
	m.moves.hideAt = now.Add(hiddenFor / 2)
	for _, a := range m.inOrder() {
		if stored, ok := m.machine.queue(a.queue).get(a.dot); ok {
			m.hide(a.queue, &stored, now.Add(hiddenFor))
		} else {
			delete(m.moves.aside, a.dot)
		}
	}
}

// inOrder returns the messages on their way in the order in which their moves began.
func (m *Member) inOrder() []asideMessage {
	return slices.SortedFunc(
		maps.Values(m.moves.aside), func(a, b asideMessage) int { return cmp.Compare(a.begun, b.begun) },
	)
}

// transferAll moves messages to dead-letter queues until ctx ends. Each of these queues gets a task of its own, because
// a transfer to an unavailable queue takes transferTimeout to fail.
func (m *Member) transferAll(ctx context.Context) {
	for m.moving.Wait(ctx) {
		for _, target := range m.claimTargets() {
			m.tasks.Go("move dead letters to "+target.Name, func(ctx context.Context) { m.transferTo(ctx, target) })
		}
	}
}

// claimTargets returns the dead-letter queues that have moves and no task. The caller must start their tasks.
func (m *Member) claimTargets() (targets []queue.Target) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, a := range m.inOrder() {
		if target := a.redrive.Target; !m.moves.served[target] {
			m.moves.served[target] = true
			targets = append(targets, target)
		}
	}
	return targets
}

// transferTo moves messages to one dead-letter queue until none is left, or ctx ends.
func (m *Member) transferTo(ctx context.Context, target queue.Target) {
	for batch := m.nextTransfer(target); len(batch) > 0; batch = m.nextTransfer(target) {
		limited, cancel := context.WithTimeout(ctx, transferTimeout)
		through, returned, err := m.Mover.Transfer(limited, batch)
		cancel()
		if err == nil {
			m.settleTransfer(&batch[0], through, returned)
			continue
		}
		if ctx.Err() == nil && !errors.Is(err, backend.ErrMovesPaused) {
			m.host.Log.Warn("messages could not be moved to a dead-letter queue; trying again later", "slot", m.Slot, "target",
				target.Name, "error", err)
		}
		if node.Wait(ctx, m.host.Clock, transferAgain) != nil {
			return
		}
	}
}

// nextTransfer returns the next batch of moves to a queue. They are in order, because a target ignores a move that
// arrives after a later one of the same origin. If there is none, the queue's task must end, and the next move gets a
// new task.
func (m *Member) nextTransfer(target queue.Target) (batch []queue.PendingMove) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, a := range m.inOrder() {
		stored, ok := m.machine.queue(a.queue).get(a.dot)
		hasOtherOrigin := len(batch) > 0 && batch[0].Partition != m.originOf(a.begun)
		if !ok || a.redrive.Target != target || hasOtherOrigin {
			continue
		}
		moved := queue.Moved{Send: *stored.send, Number: a.begun.number(), SourceARN: a.redrive.SourceARN,
			SentMs: stored.sentMs, Receives: stored.receives}
		moved.DelayMs = 0
		if batch = append(batch, queue.PendingMove{Partition: m.originOf(a.begun), Target: a.redrive.Target,
			Moved: moved}); len(batch) == queue.BatchMax {
			break
		}
	}
	if len(batch) == 0 {
		delete(m.moves.served, target)
	}
	return batch
}

// originOf returns the pseudo partition that a target sees as the origin of a boot's moves. No real partition has its
// number.
func (m *Member) originOf(begun Dot) queue.PartitionID {
	return queue.PartitionID{Queue: uint64(begun.boot())<<16 | uint64(m.Slot), Partition: queue.Leaderless}
}

// settleTransfer completes the moves with the origin and target of first, up to the number through. returned is true if
// the target does not exist: the messages then become visible again.
func (m *Member) settleTransfer(first *queue.PendingMove, through uint64, returned bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := m.host.Clock.Now()
	if returned {
		m.moves.missing[first.Target] = now
	}
	for _, a := range m.inOrder() {
		if a.redrive.Target != first.Target || m.originOf(a.begun) != first.Partition || a.begun.number() > through {
			continue
		}
		delete(m.moves.aside, a.dot)
		if stored, ok := m.machine.queue(a.queue).get(a.dot); ok && returned {
			m.hide(a.queue, &stored, now)
		} else if ok {
			m.do(&operation{kind: kindRemove, queue: a.queue, target: a.dot})
		}
	}
}
