package queue

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
)

// A message that would be received more often than its queue allows moves to the dead-letter queue. A move task moves
// messages in the same way (move_task.go). The target partition may be in another slot (another Raft group), so one
// Raft entry cannot change both partitions. A move therefore has three steps, each in its own entry. If anything fails
// between them, consumers still find the message in exactly one of the two queues:
//
//	origin partition                        target partition
//
//	1. a receive marks the message for a
//	   move: it gets a move number, and is
//	   not delivered any more
//	                                        2. KindTransfer stores it, and remembers the
//	                                           origin's move number; later transfers with
//	                                           that number or a lower one store nothing
//	3. KindFinishMoves removes it
//
// The leader of the origin's slot drives steps 2 and 3 (package moves) in the order of the move numbers. It
// begins the next transfer only after the target has acknowledged the previous one. So a target needs to remember only
// one number for each origin. A new leader may restart at the first unfinished move, and the target recognises a late
// transfer from an old leader.
//
// If the target queue has been deleted, step 3 cancels the move, and the message stays in the origin. In one rare case
// the message ends up in both queues: the target is deleted between steps 2 and 3, and the origin's leader changes at
// the same time. The new leader does not know that step 2 has succeeded, so it cancels the move. If the target is later
// restored, it has the message too. That is better than losing the message.

// A receiver can also decide itself which messages have failed. It receives with
// Receive.NoRedrive, and sets VisibilityChange.Failed. A frontend does so when it pushes or forwards messages to
// another system. Otherwise a crash of the frontend or an outage of that system would dead-letter a valid message, and
// later messages would overtake it.

// Redrive says when messages of a queue move to its dead-letter queue. With the zero value they never do.
type Redrive struct {
	// MaxReceives is how often a message is delivered before it moves, 1 to RedriveReceivesMax; 0 if it never moves.
	MaxReceives uint32
	// Target is the dead-letter queue.
	Target Target
	// SourceARN is the ARN of this queue. Its dead letters carry it, to show where they came from.
	SourceARN string
}

// Target names a queue that messages move to. If the queue is deleted and recreated under the same name, messages move
// to the new queue. A move that is retried after the recreation leaves no duplicate, because the first copy was deleted
// with the old queue.
//
// There is one exception: a move task does not return a dead letter to a queue that was created after the dead letter
// arrived (PendingMove.ArrivedMs), because it cannot have come from that queue.
type Target struct{ Account, Name string }

// move is the pending move of one message. Moves are executed in the order of their numbers.
type move struct {
	number, seq uint64
	target      Target
	// sourceARN is set for a move to the dead-letter queue, and names the queue that the message leaves. It is empty if a
	// move task or a take moves the message, which then arrives like a new one.
	sourceARN string
	// taken is set if a take moves the message (inspect_take.go).
	taken *takenMove
}

// isDeadLetter reports whether the message moves to the dead-letter queue. Otherwise it arrives like a new one.
func (mv *move) isDeadLetter() bool { return mv.sourceARN != "" }

// MoveBlocksBit is a bit that is set in the move numbers of a partition once it has moved many messages. It controls
// how the moves are spread over the partitions of a standard target queue. Without the bit, each move goes to the next
// partition. With it, each block of TransferMax moves does, so that one transfer can carry a whole block.
//
// The choice is encoded in the number because a retried transfer must reach the same partition, even if the slot's
// protocol version has risen meanwhile.
//
// Setting the bit makes the move numbers jump ahead by MoveBlocksBit. That jump may be in Raft entries that a disaster
// destroys. The recovery then advances the numbers by skipLength, so that none is used twice (recovery_skip.go).
// MoveBlocksBit is less than skipLength, so that the recovery skips past such a jump too.
const MoveBlocksBit = skipLength / 2

func compareMoves(a, b *move) int { return cmp.Compare(a.number, b.number) }

// PendingMove is a message of Partition that is marked for a move to Target, in the form that a transfer needs.
type PendingMove struct {
	Partition PartitionID
	Target    Target
	Moved     Moved
	// ArrivedMs is set if a move task returns the message to the queue that it came from. It is the time at which the
	// message arrived from there.
	ArrivedMs int64
}

// takeOrDeadLetter returns the messages that receive r delivers, and the moves that it has started. It calls take to
// select visible messages, and dead-letters those that have been received too often. That may make other messages
// eligible, so it calls take again until no selected message has to move.
//
// One receive starts at most about OutgoingMax moves, because a queue full of poison messages must not stall the Raft
// log. The receive then delivers fewer messages than are available, which SQS permits.
func (p *partition) takeOrDeadLetter(r *Receive, take func() []message) (selected []message, started []StartedMove) {
	if r.NoRedrive {
		return take(), nil
	}
	for {
		startedBefore := len(started)
		selected = slices.DeleteFunc(take(), func(m message) bool {
			if !p.receivesExhausted(&m) {
				return false
			}
			started = append(started, p.deadLetter(m))
			return true
		})
		if len(started) == startedBefore || len(started) >= OutgoingMax {
			return selected, started
		}
	}
}

// deadLetter begins the move of a visible message to the dead-letter queue.
func (p *partition) deadLetter(m message) StartedMove {
	redrive := &p.settings.Redrive
	p.startMove(m, move{number: p.lastMove + 1, target: redrive.Target, sourceARN: redrive.SourceARN})
	return StartedMove{Number: p.lastMove, Seq: m.seq, MessageID: m.content.MessageID}
}

// deadLetterIfExhausted moves a message to the dead-letter queue at once, if it was received too often.
func (p *partition) deadLetterIfExhausted(m message) []StartedMove {
	if !p.receivesExhausted(&m) {
		return nil
	}
	return p.deadLetterNow(m)
}

// deadLetterNow is deadLetter for a message that may be in flight.
func (p *partition) deadLetterNow(m message) []StartedMove {
	visible := m
	visible.visibleAtMs = p.clockMs
	p.update(m, visible)
	return []StartedMove{p.deadLetter(visible)}
}

// receivesExhausted reports whether m has reached the queue's maximum receive count.
func (p *partition) receivesExhausted(m *message) bool {
	maxReceives := p.settings.Redrive.MaxReceives
	return maxReceives > 0 && m.receives >= maxReceives
}

// startMove marks the visible message m for the move mv, whose number must be above all earlier ones. It takes m out of
// the indexes, so that receives no longer find it.
func (p *partition) startMove(m message, mv move) {
	number := mv.number
	if m.hidden(p.clockMs) || m.isMoving() || number <= p.lastMove {
		panic(fmt.Sprintf("partition %v: message %d, visible since %d, move %d, marked for %d at %d (last move %d)",
			p.id, m.seq, m.visibleAtMs, m.moveNumber, number, p.clockMs, p.lastMove))
	}
	p.lastMove = number
	if mv.isDeadLetter() {
		p.deadLetterMoves++
	}
	mv.seq = m.seq
	p.moves.ReplaceOrInsert(mv)

	changed := m
	changed.moveNumber = number
	p.unindex(m)
	p.messages.ReplaceOrInsert(changed)
	p.digest += changed.digest() - m.digest()
	p.removeFromGroup(&m)
}

// cancelMove cancels the move of a message. The message is visible again, at its old position.
func (p *partition) cancelMove(m message) {
	p.moves.Delete(move{number: m.moveNumber})
	changed := m
	changed.moveNumber = 0
	p.messages.ReplaceOrInsert(changed)
	p.digest += changed.digest() - m.digest()
	if p.settings.FIFO {
		p.ensureGroup(m.content.Group).insert(m.seq)
	}
	p.index(changed)
}

// FinishMoves is the payload of KindFinishMoves, which completes all moves up to a number.
type FinishMoves struct {
	// Through is the number of the last move to complete.
	Through uint64
	// Cancelled is true if nothing was transferred, because the target queue does not exist. The messages then become
	// visible again.
	Cancelled bool
}

// executeFinishMoves handles KindFinishMoves.
func (s *State) executeFinishMoves(p *partition, c *Command) *Result {
	p.finishMoves(c.FinishMoves)
	if p.lastMove >= TransferMax && !s.old.noMoveBlocks {
		p.lastMove |= MoveBlocksBit // the partition has moved many messages, and all later numbers have the bit
	}
	if !c.Legacy { // in older releases, only a move task's next step ended the task
		p.endTaskIfDone()
	}
	return &Result{}
}

// finishMoves removes the messages of the completed moves, or makes them visible again, and updates the counts.
func (p *partition) finishMoves(c *FinishMoves) {
	segments := segmentCache{p: p}
	defer segments.dropEmpty()
	for {
		first, ok := p.moves.Min()
		if !ok || first.number > c.Through {
			return
		}
		m := p.mustGet(first.seq)
		if first.taken != nil {
			p.finishTakenMove(m, first.taken, c.Cancelled, &segments)
			continue
		}
		if c.Cancelled {
			p.cancelMove(m)
		} else {
			p.remove(m)
		}

		switch {
		case first.isDeadLetter():
			if !c.Cancelled {
				p.countOutcome(&p.outcomes.Dead, 1)
			}
		case c.Cancelled:
			// The target of a task's move no longer exists. If the task returns each message to its origin, it can continue
			// without the messages for the missing queue.
			if !p.tryExcludeOrigin(Exclusion{Origin: first.target, ThroughSeq: first.seq}) {
				p.failTaskOnMissingTarget()
			}
		default:
			p.countTaskMove()
			p.countOutcome(&p.outcomes.MovedOut, 1)
		}
	}
}

// HasMoves reports whether any message of the slot is marked for a move, or any move task is running.
func (s *State) HasMoves() bool { return len(s.partitionsWithMoves) > 0 }

// HasPendingMoves reports whether partition id has messages that are marked for a move.
func (s *State) HasPendingMoves(id PartitionID) bool {
	_, hasMovesOrTask := s.partitionsWithMoves[id]
	return hasMovesOrTask && len(s.partitions[id].pendingMoves(1)) > 0
}

// PendingMoves returns the messages that the leader must transfer next, ordered by partition and move number. For each
// partition it returns at most as many as fit into one transfer. They share memory with the state.
func (s *State) PendingMoves() []PendingMove {
	var list []PendingMove
	for _, id := range slices.SortedFunc(maps.Keys(s.partitionsWithMoves), PartitionID.Compare) {
		list = append(list, s.partitions[id].pendingMoves(TransferMax)...)
	}
	return list
}

// NextMove names a partition that has pending moves, and the target of the first of them.
type NextMove struct {
	Partition PartitionID
	Target    Target
}

// NextMoves returns the partitions that have pending moves, in order.
func (s *State) NextMoves() []NextMove {
	var list []NextMove
	for _, id := range slices.SortedFunc(maps.Keys(s.partitionsWithMoves), PartitionID.Compare) {
		if first, ok := s.partitions[id].moves.Min(); ok {
			list = append(list, NextMove{Partition: id, Target: first.target})
		}
	}
	return list
}

// PendingMovesOf is PendingMoves for one partition.
func (s *State) PendingMovesOf(id PartitionID) []PendingMove {
	if _, hasMovesOrTask := s.partitionsWithMoves[id]; !hasMovesOrTask {
		return nil
	}
	return s.partitions[id].pendingMoves(TransferMax)
}

// ReplayTargets returns the targets of the pending replays of partition id (kept_replay.go), by the sequence numbers of
// their messages.
func (s *State) ReplayTargets(id PartitionID) map[uint64]Target {
	targets := map[uint64]Target{}
	if p := s.inspectablePartition(id); p != nil {
		for mv := range p.moves.Ascend {
			if mv.taken != nil && p.mustGet(mv.seq).trail.IsDeleted() {
				targets[mv.seq] = mv.target
			}
		}
	}
	return targets
}

// pendingBytesMax is the total size of messages at which pendingMoves stops.
const pendingBytesMax = 1 << 20

// pendingMoves returns the partition's first unfinished moves, at most limit.
func (p *partition) pendingMoves(limit int) []PendingMove {
	var list []PendingMove
	bytes := 0
	for mv := range p.moves.Ascend {
		if len(list) == limit || bytes >= pendingBytesMax {
			break
		}
		m := p.mustGet(mv.seq)
		bytes += m.content.size()
		pending := PendingMove{Partition: p.id, Target: mv.target, Moved: m.toMoved(&mv, p.clockMs)}
		// If a task's move has another target than the task itself, the message returns to the queue that it came from.
		byTask := !mv.isDeadLetter() && mv.taken == nil && len(p.tasks) > 0
		if byTask && p.tasks[0].Target != mv.target { // tasks[0] is the newest
			pending.ArrivedMs = m.sentMs
		}
		list = append(list, pending)
	}
	return list
}

// toMovedAsNew returns a Moved that has only what the producer sent.
func (m *message) toMovedAsNew() Moved {
	return Moved{Content: m.content.get(), evicted: m.content.evicted}
}

// toMovedWithHistory returns a Moved that also has the time of the send, the receives, the origin and the trail.
func (m *message) toMovedWithHistory() Moved {
	moved := m.toMovedAsNew()
	moved.SentMs = m.reportedSentMs()
	moved.Receives = m.earlierReceives() + m.receives
	moved.SourceARN = m.content.sourceARN()
	moved.Trail = m.trail
	return moved
}

// toMoved returns the message in the form in which move mv transfers it at nowMs. Only a dead letter keeps its send
// time and its receive count.
func (m *message) toMoved(mv *move, nowMs int64) Moved {
	moved := m.toMovedAsNew()
	if mv.taken != nil && mv.taken.replacement != nil {
		moved = Moved{Send: *mv.taken.replacement}
	}
	moved.Number = mv.number
	trail := m.trail.Value()
	switch {
	case trail.Deletion != nil:
		m.describeReplay(&moved, nowMs)
	case mv.isDeadLetter():
		moved.SentMs = m.deadLetterSentMs()
		moved.Receives = m.earlierReceives() + m.receives
		moved.SourceARN = mv.sourceARN
		moved.Trail = Trail{Cause: trail.Consumer, Replayed: trail.Replayed}.orNil()
	default:
		moved.Trail = Trail{Replayed: trail.Replayed}.orNil()
	}
	return moved
}

// deadLetterSentMs returns the send time that m has as a dead letter. The dead-letter queue counts retention from it.
//
// Normally that is the time of the original send. But the retention of a message that had a long delay (delay.go), or
// was restored or imported, began only when it was enqueued here. Such a message gets that later time, unless the
// difference is small enough to come from an ordinary SQS delay.
func (m *message) deadLetterSentMs() int64 {
	alreadyDeadLetter := m.content.sourceARN() != ""
	enqueuedLate := m.sentMs-m.originalSentMs() > DelayMsMax
	if enqueuedLate && !alreadyDeadLetter {
		return m.sentMs
	}
	return m.originalSentMs()
}
