package linearizability

// This file is the part of the specification (model_message.go) in which messages arrive and disappear without a
// client's request. Such an event is no step of its own, because porcupine would try it in every position. It happens
// inside the first step that needs it, which is the latest possible moment.

// moveBounds says from when a message can arrive in its queue, or disappear from it, without a client's request. A time
// is forever if the event cannot happen. model_messagestays.go derives the bounds from the history.
type moveBounds struct {
	// arrivesFrom is when the message can arrive from another queue, as a dead letter or by a move task.
	arrivesFrom int64
	// leavesFrom is when it can move to another queue. It must also be visible then.
	leavesFrom int64
	// vanishesFrom is when it can be lost without a trace: because its retention ends, or because a receive whose response
	// was lost takes it from an at-most-once queue.
	vanishesFrom int64
	// movesOn says that a client has received the message in a later stay. So it must leave by a move, and in no other
	// way.
	movesOn bool
}

// arrive reports whether message i has been stored. If it has not, it arrives from another queue now, provided that it
// can. In a FIFO group, all messages before it must arrive too.
func (m *messageModel) arrive(s *messageState, i int) bool {
	if s.messages.at(i).phase != notStored {
		return true
	}
	from := m.messages[i].arrivesFrom
	if from == forever || (m.fifo && i > 0 && !m.arrive(s, i-1)) {
		return false
	}
	s.waitUntil(from)
	s.messages.set(i, messageStatus{phase: inQueue})
	return true
}

// disappear reports whether message i is out of the queue. If it is still there, it leaves or vanishes now, provided
// that it can.
func (m *messageModel) disappear(s *messageState, i int) bool {
	status := s.messages.at(i)
	if status.phase != inQueue {
		return true
	}
	bounds := m.messages[i].moveBounds
	from := max(bounds.leavesFrom, m.holds[status.hold].ends.from)
	if !bounds.movesOn {
		from = min(from, bounds.vanishesFrom)
	}
	if from == forever {
		return false
	}
	s.waitUntil(from)
	s.setGone(i)
	return true
}

// seenElsewhere applies the proof that message i has moved on. It must have been in this queue, and have left.
func (m *messageModel) seenElsewhere(s *messageState, i int) bool {
	return m.arrive(s, i) && m.disappear(s, i)
}
