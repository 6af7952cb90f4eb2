package linearizability

import "slices"

// lastNumber is higher than every sequence number of a valid history.
const lastNumber = "99999999999999999999"

// mutatorsOfEachQueue returns mutators that break the basic guarantees in each queue that has a feature.
func mutatorsOfEachQueue() []mutator {
	var all []mutator
	for _, name := range []string{"work", "jobs.fifo", "dead-jobs.fifo", "halted", "exact"} {
		rule := PorcupineStandard
		if isFIFO(name) {
			rule = PorcupineFIFO
		}
		all = append(all,
			mutator{"porcupine: resurrect a deleted message of " + name, rule, func(m *mutation) bool {
				return m.breakReceiptOf(name, wasDeleted, func(r *receipt) { m.insert(name, m.known.end, again(r)) })
			}},
			mutator{"porcupine: hand out a held message of " + name, rule, func(m *mutation) bool {
				return m.breakReceiptOf(name, m.stillHeld, func(r *receipt) { m.insert(name, r.receive.Return, again(r)) })
			}})
	}
	return all
}

// featureMutators break what porcupine's model demands of dead letters, redrives, retry delays, pauses, and other
// delivery guarantees.
var featureMutators = []mutator{
	{"porcupine: deliver a poison message once more", PorcupineStandard, func(m *mutation) bool {
		isLast := func(r *receipt) bool { return r.returned.ReceiveCount == r.message.queue.maxReceives }
		return m.breakReceiptOf("work", isLast, func(r *receipt) { m.out(r).ReceiveCount++ })
	}},
	{"porcupine: dead-letter a message too early", PorcupineStandard, func(m *mutation) bool {
		return m.deadLetterTooEarly("work")
	}},
	{"porcupine: dead-letter a FIFO message too early", PorcupineFIFO, func(m *mutation) bool {
		return m.deadLetterTooEarly("jobs.fifo")
	}},
	{"porcupine: dead-letter a message that was deleted", PorcupineFIFO, func(m *mutation) bool {
		deletedInFlight := func(r *receipt) bool {
			return r.message.certainlyDeleted(m.known.slack) != nil && len(r.message.queue.stays[r.message.id]) == 1
		}
		return m.breakReceiptOf("jobs.fifo", deletedInFlight, func(r *receipt) {
			m.insertDeadLetter(r, r.message.queue.maxReceives+1)
		})
	}},
	{"porcupine: invent a dead letter", PorcupineStandard, func(m *mutation) bool {
		m.insert("dead", m.known.end, Message{MessageID: "nobody's", Body: "nothing", Handle: "h", SentMs: 1})
		return true
	}},
	{"porcupine: redrive without a task", PorcupineFIFO, func(m *mutation) bool {
		mayReturn := func(r *receipt) bool { return r.message.queue.revisited && wasDeleted(r) }
		return m.breakReceiptOf("dead-jobs.fifo", mayReturn, func(r *receipt) {
			m.reject(r.message.deletes)
			m.reject(r.message.queue.taskOperations)
			m.insertRedriven(r)
		})
	}},
	{"porcupine: redrive a dead letter that was deleted", PorcupineFIFO, func(m *mutation) bool {
		deletedInFlight := func(r *receipt) bool {
			return r.message.queue.revisited && r.message.certainlyDeleted(m.known.slack) != nil
		}
		return m.breakReceiptOf("dead-jobs.fifo", deletedInFlight, m.insertRedriven)
	}},
	{"porcupine: skip the retry delay", PorcupineStandard, func(m *mutation) bool {
		// Only the retry delay hides the message if the visibility timeout is 0.
		inDelay := func(r *receipt) bool {
			return len(r.message.receipts) == 1 && r.receive.Return+1+m.known.slack < r.receive.Call+3*second
		}
		return m.breakReceiptOf("halted", inDelay, func(r *receipt) {
			m.h[r.receive.ID].VisibilitySeconds = 0
			m.insert("halted", r.receive.Return, again(r))
		})
	}},
	{"porcupine: deliver although the queue is paused", PorcupineStandard, func(m *mutation) bool {
		halted := m.known.byName["halted"]
		for i, pause := range halted.pauseChanges {
			if pause.Outcome != OK || !setsPaused(pause) || halted.pausedUntil(i) <= pause.Return+4 {
				continue
			}
			m.h = append(m.h, Operation{Client: "mutant", Kind: Send, Queue: "halted", Call: pause.Return + 1,
				Return: pause.Return + 2, Outcome: OK, Body: "new", MessageID: "mnew"})
			m.insert("halted", pause.Return+3, got("new", 1, ""))
			return true
		}
		return false
	}},
	{"porcupine: deliver twice, although at most once", PorcupineStandard, func(m *mutation) bool {
		notDeleted := func(r *receipt) bool { return len(r.message.deletes) == 0 }
		return m.breakReceiptOf("once", notDeleted, func(r *receipt) { m.insert("once", m.known.end, again(r)) })
	}},
	{"porcupine: accept an outdated handle, although exactly once", PorcupineStandard, func(m *mutation) bool {
		return m.acceptFormer(func(one *message) bool { return one.queue.name == "exact" && one.queue.quiet() })
	}},
	{"porcupine: store a retry, although exactly once", PorcupineStandard, func(m *mutation) bool {
		sentOnce := func(r *receipt) bool { return acknowledged(r.message) }
		return m.breakReceiptOf("exact", sentOnce, func(r *receipt) {
			retry := *r.message.acks[0]
			retry.Client = "mutant"
			retry.MessageID = "copy"
			m.h = append(m.h, retry)
		})
	}},
}

// breakReceiptOf breaks a delivery from the named queue, unless a purge or an expiry could explain the result.
func (m *mutation) breakReceiptOf(name string, fit func(*receipt) bool, mutate func(*receipt)) bool {
	return breakOne(m, m.receipts(), func(r *receipt) bool {
		q := r.message.queue
		return q.name == name && m.modelled(q, q.fifo) && fit(r)
	}, mutate)
}

func wasDeleted(r *receipt) bool {
	isLast := r == r.message.receipts[len(r.message.receipts)-1]
	return isLast && slices.ContainsFunc(r.message.deletes, func(op *Operation) bool { return op.Outcome == OK })
}

// stillHeld reports whether the only delivery of a message certainly hid it when its receive returned.
func (m *mutation) stillHeld(r *receipt) bool {
	changes := r.message.visibilityChanges
	unchanged := !changes.hasIndefinite && len(changes.definite) == 0
	hidden := r.receive.Return+1+m.known.slack < r.receive.Call+timeout(r.receive)
	return unchanged && hidden && len(r.message.receipts) == 1
}

// deadLetterTooEarly turns a message that was received once and then deleted into a dead letter.
func (m *mutation) deadLetterTooEarly(name string) bool {
	receivedOnce := func(r *receipt) bool {
		return r.message.queue.stays[r.message.id][0] == r.message && len(r.message.receipts) == 1 &&
			r.returned.ReceiveCount == 1 && wasDeleted(r)
	}
	return m.breakReceiptOf(name, receivedOnce, func(r *receipt) {
		m.insertDeadLetter(r, 2)
		m.reject(r.message.deletes)
	})
}

// reject turns operations into ones that had no effect.
func (m *mutation) reject(operations []*Operation) {
	for _, op := range operations {
		m.h[op.ID].Outcome = Failed
		m.h[op.ID].Tries = 0
	}
}

// insertRedriven adds a receive of r's FIFO dead letter from its source queue, at the end of the history.
func (m *mutation) insertRedriven(r *receipt) {
	out := again(r)
	out.Source = ""
	out.ReceiveCount = 1
	out.SentMs = m.known.end / ms(1)
	out.SequenceNumber = lastNumber
	m.insert(r.returned.Source, m.known.end, out)
}

// insertDeadLetter adds a receive of r's message from the dead-letter queue, at the end of the history.
func (m *mutation) insertDeadLetter(r *receipt, receiveCount int) {
	out := again(r)
	out.Source = r.message.queue.name
	out.ReceiveCount = receiveCount
	if out.SequenceNumber != "" {
		out.SequenceNumber = lastNumber
	}
	m.insert(r.message.queue.deadLetter.name, m.known.end, out)
}
