package linearizability

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
)

// modelMutators break what porcupine's models demand, in places that they judge.
var modelMutators = []mutator{
	{"porcupine: resurrect a deleted FIFO message", PorcupineFIFO, func(m *mutation) bool { return m.resurrectIn(true) }},
	{"porcupine: resurrect a deleted message", PorcupineStandard, func(m *mutation) bool { return m.resurrectIn(false) }},
	{"porcupine: hand out a held FIFO message", PorcupineFIFO, func(m *mutation) bool { return m.overlapIn(true) }},
	{"porcupine: hand out a held message", PorcupineStandard, func(m *mutation) bool { return m.overlapIn(false) }},
	{"porcupine: receive a FIFO message before its send", PorcupineFIFO, func(m *mutation) bool {
		return m.receiveFirst(true)
	}},
	{"porcupine: receive before the send", PorcupineStandard, func(m *mutation) bool { return m.receiveFirst(false) }},
	{"porcupine: deliver before the delay is over", PorcupineStandard, func(m *mutation) bool {
		return m.deliverEarly(func(q *queue) bool { return m.modelled(q, false) })
	}},
	{"porcupine: count a receive down", PorcupineStandard, func(m *mutation) bool {
		// Where a message can return, a first receive may begin its next stay.
		return m.resetCount(func(q *queue) bool { return m.modelled(q, false) && !q.revisited })
	}},
	{"porcupine: accept the handle of the former holder", PorcupineFIFO, func(m *mutation) bool {
		return m.acceptFormer(func(one *message) bool { return m.modelled(one.queue, true) && m.lined(one) })
	}},
	{"porcupine: swap two numbers", PorcupineFIFO, func(m *mutation) bool {
		a, b := m.ordered()
		if a == nil || !m.modelled(a.queue, true) || !acknowledged(a) || !acknowledged(b) {
			return false
		}
		m.renumber(a, b.sequence)
		m.renumber(b, a.sequence)
		return true
	}},
	{"porcupine: give a later send a lower number", PorcupineFIFO, func(m *mutation) bool {
		end := m.known.end/ms(1) + 1
		m.h = append(m.h, send(fifo, end, end+1, "first", lastNumber), send(fifo, end+2, end+3, "second", "1"))
		return m.modelled(m.known.byName[fifo], true)
	}},
	{"porcupine: turn an answer around", PorcupineFIFO, func(m *mutation) bool {
		return breakOne(m, m.receipts(), func(r *receipt) bool {
			first, last := r.receive.Messages[0], r.receive.Messages[len(r.receive.Messages)-1]
			return m.modelled(r.message.queue, true) && first.MessageID != last.MessageID && first.Group == last.Group &&
				m.lined(r.message) && m.lined(r.message.queue.stay(&first)) &&
				m.lined(r.message.queue.stay(&last)) &&
				m.inOneWindow(first.MessageID, last.MessageID)
		}, func(r *receipt) { slices.Reverse(m.h[r.receive.ID].Messages) })
	}},
	{"porcupine: deliver the second message first", PorcupineFIFO, func(m *mutation) bool {
		a, b := m.inLine()
		if a == nil || !m.modelled(a.message.queue, true) {
			return false
		}
		x, y := m.out(a), m.out(b)
		*x, *y = *y, *x
		return true
	}},
	{"porcupine: forget a deduplication ID", PorcupineFIFO, func(m *mutation) bool {
		return breakOne(m, m.messages(), func(one *message) bool {
			if !m.modelled(one.queue, true) || !m.lined(one) || len(one.acks) < 2 {
				return false
			}
			last := one.acks[len(one.acks)-1]
			return one.acks[0].Body != last.Body && last.Return-m.firstSend(one)+m.known.slack < deduplicationInterval &&
				!slices.ContainsFunc(one.queue.sendsByDedupKey[one.queue.possibleDedupKey(last)], func(op *Operation) bool {
					return !op.definite() || op.Group != one.group
				})
		}, func(one *message) {
			op := &m.h[one.acks[len(one.acks)-1].ID]
			op.MessageID, op.SequenceNumber = "unexpected", "99999999999999999999"
		})
	}},
	{"porcupine: purge without effect", PorcupineStandard, func(m *mutation) bool {
		r := pick(m, m.receipts(), func(r *receipt) bool {
			return m.modelled(r.message.queue, false) && r.message.queue.name == "plain" && acknowledged(r.message) &&
				newSuccessors(r.message).after(r) != nil
		})
		if r == nil {
			return false
		}
		m.h = append(m.h, Operation{Client: "mutant", Kind: PurgeQueue, Queue: "plain", Call: r.receive.Return,
			Return: r.receive.Return + 1, Outcome: OK})
		return newSuccessors(r.message).after(r).receive.Call > r.receive.Return+1
	}},
}

// modelled reports whether a queue is of this kind, and no purge or expiry can explain a mutant in it.
func (m *mutation) modelled(q *queue, fifo bool) bool {
	return q.fifo == fifo && q.quiet() && !expires(m, q)
}

// inOneWindow reports whether a window has both messages.
func (m *mutation) inOneWindow(a, b string) bool {
	return slices.ContainsFunc(allWindows(m.known.history, &m.options), func(w window) bool {
		model, ok := w.specification.(*messageModel)
		has := func(id string) bool {
			return slices.ContainsFunc(model.messages, func(one modelMessage) bool { return one.id == id })
		}
		return ok && has(a) && has(b)
	})
}

func (m *mutation) resurrectIn(fifo bool) bool {
	return breakOne(m, m.receipts(), func(r *receipt) bool {
		return m.modelled(r.message.queue, fifo) && (!fifo || m.lined(r.message)) &&
			slices.ContainsFunc(r.message.deletes, func(op *Operation) bool { return op.Outcome == OK })
	}, func(r *receipt) { m.insert(r.message.queue.name, m.known.end, again(r)) })
}

func (m *mutation) overlapIn(fifo bool) bool {
	return breakOne(m, m.receipts(), func(r *receipt) bool {
		changed := r.message.visibilityChanges.hasIndefinite || len(r.message.visibilityChanges.definite) > 0
		return m.modelled(r.message.queue, fifo) && (!fifo || m.lined(r.message)) && !changed &&
			r.receive.Return+1+m.known.slack < r.receive.Call+timeout(r.receive)
	}, func(r *receipt) { m.insert(r.message.queue.name, r.receive.Return, again(r)) })
}

func (m *mutation) receiveFirst(fifo bool) bool {
	return breakOne(m, m.messages(), func(one *message) bool {
		return m.modelled(one.queue, fifo) && (!fifo || m.lined(one)) && acknowledged(one) && len(one.receipts) > 0
	}, func(one *message) {
		op := &m.h[one.acks[0].ID]
		op.Call, op.Return = m.known.end+1, m.known.end+2
	})
}

// registerMutators break the metadata.
var registerMutators = []mutator{
	{"metadata: read an old value", PorcupineMetadata, func(m *mutation) bool {
		return m.breakRead(steady, func(get *Operation) bool {
			set := m.lastSet(get)
			return set != nil && m.lastSet(set) != nil
		}, func(get *Operation) { m.setValue(get, m.lastSet(m.lastSet(get)).Attributes[period]) })
	}},
	{"metadata: read a value of the future", PorcupineMetadata, func(m *mutation) bool {
		return m.breakRead(steady, func(get *Operation) bool { return m.lastSet(get) != nil && m.nextSet(get) != nil },
			func(get *Operation) { m.setValue(get, m.nextSet(get).Attributes[period]) })
	}},
	{"metadata: read what nobody set", PorcupineMetadata, func(m *mutation) bool {
		return m.breakRead(steady, m.afterSet, func(get *Operation) { m.setValue(get, "777777") })
	}},
	{"metadata: forget a change", PorcupineMetadata, func(m *mutation) bool {
		return m.breakRead(steady, func(get *Operation) bool {
			set := m.lastSet(get)
			return set != nil && m.lastSet(set) != nil && get.Values[period] == set.Attributes[period]
		}, func(get *Operation) { m.remove([]*Operation{m.lastSet(get)}) })
	}},
	{"metadata: swap two reads", PorcupineMetadata, func(m *mutation) bool {
		return m.breakRead(steady, func(second *Operation) bool {
			set := m.lastSet(second)
			first := m.readBefore(set)
			return first != nil && m.lastSet(first) != nil && first.Values[period] != second.Values[period] &&
				second.Values[period] == set.Attributes[period]
		}, func(second *Operation) {
			first := m.readBefore(m.lastSet(second))
			a, b := first.Values[period], second.Values[period]
			m.setValue(first, b)
			m.setValue(second, a)
		})
	}},
	{"metadata: lose a queue", PorcupineMetadata, func(m *mutation) bool {
		return m.breakRead(steady, m.afterSet, func(get *Operation) {
			op := &m.h[get.ID]
			op.Outcome, op.Values, op.Error = Failed, nil, "QueueDoesNotExist"
		})
	}},
	{"metadata: change a queue that is not there", PorcupineMetadata, func(m *mutation) bool {
		return m.onMissing(Operation{Kind: SetAttributes, Attributes: map[string]string{period: "700000"}})
	}},
	{"metadata: read a queue that is not there", PorcupineMetadata, func(m *mutation) bool {
		return m.onMissing(Operation{Kind: GetAttributes, Values: map[string]string{period: "345600"}})
	}},
	{"metadata: delete a queue twice", PorcupineMetadata, func(m *mutation) bool {
		return m.onMissing(Operation{Kind: DeleteQueue})
	}},
	{"metadata: purge a queue that is not there", PorcupineMetadata, func(m *mutation) bool {
		return m.onMissing(Operation{Kind: PurgeQueue})
	}},
	{"metadata: create a queue that is there and different", PorcupineMetadata, func(m *mutation) bool {
		return m.onPresent(Operation{Kind: CreateQueue, Attributes: map[string]string{hidden: "99"}})
	}},
	{"metadata: refuse to create a queue that is there and equal", PorcupineMetadata, func(m *mutation) bool {
		return m.breakRead(steady, m.afterSet, func(get *Operation) {
			m.h = append(m.h, Operation{
				Client: "mutant", Kind: CreateQueue, Queue: steady, Call: get.Return + 1, Return: get.Return + 2, Outcome: Failed,
				Error: "QueueNameExists", Attributes: map[string]string{hidden: get.Values[hidden]},
			})
		})
	}},
	{"metadata: a name is free though the queue is there", PorcupineMetadata, func(m *mutation) bool {
		return m.onPresent(Operation{Kind: CreateQueue, Outcome: Failed, Error: "QueueDeletedRecently",
			Attributes: map[string]string{hidden: "30"}})
	}},
}

// breakRead breaks an answered read of a queue's attributes.
func (m *mutation) breakRead(queue string, fit func(get *Operation) bool, mutate func(get *Operation)) bool {
	get := m.reads(queue, fit)
	if get != nil {
		mutate(get)
	}
	return get != nil
}

// reads returns an answered read of a queue's attributes.
func (m *mutation) reads(queue string, fit func(get *Operation) bool) *Operation {
	return pick(m, m.operations(), func(op *Operation) bool {
		return op.Kind == GetAttributes && op.Queue == queue && op.definite() && fit(op)
	})
}

// lastSet returns the latest change that certainly came before op, and that no later one can have been turned over by;
// nil if there is none, or if changes that may still be on their way leave it open.
func (m *mutation) lastSet(op *Operation) *Operation {
	var last *Operation
	for i := range m.known.history[:op.ID] {
		set := &m.known.history[i]
		if set.Kind == SetAttributes && set.Queue == op.Queue && set.definite() && set.Return < op.Call &&
			(last == nil || set.Call > last.Return) {
			last = set
		}
	}
	return last
}

func (m *mutation) afterSet(op *Operation) bool { return m.lastSet(op) != nil }

// nextSet returns a change that was called after op had returned.
func (m *mutation) nextSet(op *Operation) *Operation {
	for i := op.ID + 1; i < len(m.known.history); i++ {
		if set := &m.known.history[i]; set.Kind == SetAttributes && set.Queue == op.Queue && set.definite() &&
			set.Call > op.Return {
			return set
		}
	}
	return nil
}

// readBefore returns a read that returned before op was called.
func (m *mutation) readBefore(op *Operation) *Operation {
	if op == nil {
		return nil
	}
	for i := op.ID - 1; i >= 0; i-- {
		if get := &m.known.history[i]; get.Kind == GetAttributes && get.Queue == op.Queue && get.definite() &&
			get.Return < op.Call {
			return get
		}
	}
	return nil
}

// setValue makes a read answer another value.
func (m *mutation) setValue(get *Operation, value string) {
	values := maps.Clone(get.Values)
	values[period] = value
	m.h[get.ID].Values = values
}

// onMissing adds an operation just after a read that said that the queue is not there.
func (m *mutation) onMissing(op Operation) bool {
	get := pick(m, m.operations(), func(get *Operation) bool {
		return get.Kind == GetAttributes && get.Queue == mortal && get.Outcome == Failed && get.Tries <= 1 &&
			m.undisturbed(get)
	})
	return m.after(get, op)
}

// onPresent adds an operation just after a read of a queue that is there.
func (m *mutation) onPresent(op Operation) bool {
	return m.after(m.reads(steady, m.undisturbed), op)
}

// undisturbed reports whether nothing else is under way on the queue at the end of a read, and nothing may come late.
func (m *mutation) undisturbed(get *Operation) bool {
	return !slices.ContainsFunc(m.known.history, func(op Operation) bool {
		late := op.mayHaveEffect() && !op.definite() && op.Call <= get.Return
		return op.ID != get.ID && op.Queue == get.Queue && isMetadata(op.Kind) &&
			(late || (op.Call <= get.Return+5 && op.Return >= get.Call))
	})
}

func (m *mutation) after(get *Operation, op Operation) bool {
	if get == nil {
		return false
	}
	op.Client, op.Queue, op.Call, op.Return = fmt.Sprintf("mutant %d", get.ID), get.Queue, get.Return+1, get.Return+2
	op.Outcome = cmp.Or(op.Outcome, OK)
	m.h = append(m.h, op)
	return true
}
