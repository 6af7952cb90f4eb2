package queue

import (
	"math"
	"slices"
)

// executeReceive is the effect of KindReceive.
func (p *partition) executeReceive(c *Command) *Result {
	if p.settings.Flow.Paused {
		return &Result{}
	}
	loaded := p.refillFromLog(c.Receive.Max)
	result := p.receive(c.Receive)
	result.LoadedFromLog = loaded
	return result
}

// receive delivers up to r.Max visible messages and puts them in flight for r.VisibilityMs. It is no error if there
// are none.
func (p *partition) receive(r *Receive) *Result {
	if p.settings.FIFO {
		return p.receiveFIFO(r)
	}
	if p.fairness.inFlight >= InFlightMax {
		return &Result{Code: OverLimit}
	}
	filter := r.Filter()
	taken, started := p.deliverable(r, func() []message { return p.takeStandard(p.receiveLimit(r), filter) })
	result := p.deliver(taken, r.VisibilityMs)
	result.MovesStarted, result.MissingKeys = started, filter.MissingKeys
	return result
}

func (p *partition) receiveFIFO(r *Receive) *Result {
	filter := r.Filter()
	if result := p.replayAttempt(r, filter); result != nil {
		return result
	}
	taken, started := p.deliverable(r, func() []message { return p.takeFIFO(p.receiveLimit(r), filter) })
	result := p.deliver(taken, r.VisibilityMs)
	result.MovesStarted, result.MissingKeys = started, filter.MissingKeys
	p.rememberAttempt(r, result)
	return result
}

// receiveLimit returns how many messages a receive may deliver: as many as it asks for, unless InFlightMax or the
// queue's settings allow fewer.
func (p *partition) receiveLimit(r *Receive) int {
	return max(0, min(r.Max, InFlightMax-p.fairness.inFlight, p.deliveryAllowance(p.advancedMs)))
}

// takeStandard returns up to room visible messages that o takes, in the order of their turns, unless a tenant is noisy.
func (p *partition) takeStandard(limit int, filter *ReceiveFilter) []message {
	if len(p.tenants) > 0 {
		return p.takeFair(limit, filter)
	}
	taken := make([]message, 0, min(limit, p.ready.Len()))
	p.ready.Ascend(func(at timeKey) bool {
		if len(taken) >= limit || filter.ScanLimitReached() {
			return false
		}
		if m := p.mustGet(at.seq); filter.accepts(&m) {
			taken = append(taken, m)
		}
		return true
	})
	return taken
}

// deliver counts one more receive of each message and hides it for visibilityMs. A message that is delivered at most
// once is removed instead. All messages of a result are chosen before any of them is delivered, so even a timeout of
// 0 does not deliver a message twice in one result.
func (p *partition) deliver(taken []message, visibilityMs int64) *Result {
	if len(taken) == 0 {
		return &Result{}
	}
	p.chargeRateLimit(len(taken))
	result := &Result{Messages: make([]Message, len(taken))}
	for i, m := range taken {
		received := m
		if received.receives < math.MaxUint32 {
			received.receives++
		}
		if m.receives == 0 {
			received.firstReceiveMs = p.advancedMs
		}
		received.lastReceiveMs = p.advancedMs
		received.visibleAtMs = p.settings.Flow.visibleAgainMs(&received, p.advancedMs+visibilityMs)
		if p.settings.Delivery == AtMostOnce {
			p.remove(m)
		} else {
			p.update(m, received)
		}
		result.Messages[i] = received.toDelivered()
	}
	return result
}

// Frontends seal messages, and name with each receive the data keys that they can open messages with. A message under
// another key is not delivered, counted, removed or set aside, because nobody could read it. A standard queue passes
// over it, and a FIFO queue stops the message's group there. The answer names the keys, so that the frontend can ask
// for them and try again.
//
// If more than SkippedMax such messages come first, those behind them wait too. Otherwise every receive would walk
// through a long backlog while a key management service is away.

// ReceiveFilter says which messages a receiver can open, and notes those that it cannot. A nil Opener opens all.
type ReceiveFilter struct {
	keys []uint64
	// task is a move task that takes messages instead of a receiver. It passes over those that it cannot move (task.go).
	task    *TaskState
	skipped int
	// MissingKeys has the data keys of messages that it could not open, at most KeysMax.
	MissingKeys []uint64
}

var plaintextOnly = []uint64{0}

// Filter returns what opens messages for the receiver.
func (r *Receive) Filter() *ReceiveFilter {
	if len(r.Keys) == 0 {
		return &ReceiveFilter{keys: plaintextOnly}
	}
	return &ReceiveFilter{keys: r.Keys}
}

// CanDecrypt reports whether the receiver can open a message that is sealed with a data key.
func (filter *ReceiveFilter) CanDecrypt(dataKey uint64) bool {
	if filter == nil || slices.Contains(filter.keys, dataKey) {
		return true
	}
	filter.skipped++
	if len(filter.MissingKeys) < KeysMax && !slices.Contains(filter.MissingKeys, dataKey) {
		filter.MissingKeys = append(filter.MissingKeys, dataKey)
	}
	return false
}

// accepts reports whether the receiver can open a message, or the task can move it.
func (filter *ReceiveFilter) accepts(m *message) bool {
	if filter == nil || filter.task == nil {
		return filter.CanDecrypt(m.content.dataKey)
	}
	_, ok := filter.task.targetOf(m)
	filter.skipped += countOf(!ok)
	return ok
}

// acceptsAt is takes for the message that an index names.
func (p *partition) acceptsAt(filter *ReceiveFilter, at timeKey) bool {
	if filter == nil {
		return true
	}
	m := p.mustGet(at.seq)
	return filter.accepts(&m)
}

// ScanLimitReached reports whether so many messages have been passed over that the search must end.
func (filter *ReceiveFilter) ScanLimitReached() bool {
	return filter != nil && filter.skipped >= SkippedMax
}

// AnyReceipt as the receive of a Handle deletes a message whoever has received it before. It is for people who look at
// messages without receiving them. While a consumer works on the message, or it moves to another queue, or may be in a
// run, the answer is HandleExpired.
const AnyReceipt = math.MaxUint32

// delete deletes the messages that the handles name. The result has one code for each handle: OK, also if the message
// is already gone, HandleExpired, BadCommand if the handle was never given out, or Elsewhere if the message may be in a
// partition that was split from this one.
func (p *partition) delete(handles []Handle) *Result {
	result := &Result{Codes: make([]Code, len(handles))}
	for i, handle := range handles {
		m, ok := p.get(handle.Seq)
		result.Codes[i] = p.deleteOne(handle, m, ok)
		if ok && result.Codes[i] == OK && m.receives > 0 {
			result.HeldMs += p.advancedMs - m.lastReceiveMs
		}
	}
	return result
}

// deleteOne deletes m, if ok says that the partition has a message with the number of the handle.
func (p *partition) deleteOne(handle Handle, m message, ok bool) Code {
	anyReceive := handle.Receive >= inSegmentBit
	switch {
	case !ok && anyReceive && (p.spilled != nil || handle.Seq > p.lastSeq):
		return HandleExpired
	case !ok && handle.Seq <= p.splitSeq:
		return Misrouted
	case !ok:
		return OK
	case anyReceive:
		if m.move != 0 || m.receives > 0 && m.hidden(p.advancedMs) {
			return HandleExpired
		}
		p.remove(m)
		return OK
	case !handle.issuedFor(&m):
		return BadCommand
	case p.settings.exactlyOnce() && (handle.Receive != m.receives || !m.hidden(p.advancedMs)):
		// Another consumer may hold the message, or a later one of its group. If both could delete it, the message
		// would be processed twice, or out of the group's order.
		return HandleExpired
	default:
		// Other queues accept any handle of the message, also an old one (docs/sqs-behaviour.md#deletemessage).
		p.remove(m)
		return OK
	}
}

// issuedFor reports whether the handle can come from a receive of m.
func (h Handle) issuedFor(m *message) bool { return h.Receive >= 1 && h.Receive <= m.receives }

// changeVisibility sets new deadlines. The result has one code for each change: OK, NotInFlight, HandleExpired,
// VisibilityTooLong, BadCommand if the handle was never given out, or Elsewhere as for a delete.
func (p *partition) changeVisibility(changes []VisibilityChange) *Result {
	result := &Result{Codes: make([]Code, len(changes))}
	for i := range changes {
		if result.Codes[i] = p.changeOne(&changes[i]); result.Codes[i] == OK && changes[i].Failed {
			result.MovesStarted = append(result.MovesStarted, p.deadLetterIfExhausted(p.mustGet(changes[i].Seq))...)
		}
	}
	return result
}

// changeOne sets one deadline, counted from now. It may hide a message that has become visible again, if nobody has
// received the message since.
//
// On a standard queue an old handle changes the current timeout, even if another consumer has the message
// (docs/sqs-behaviour.md#changemessagevisibility). A queue that delivers exactly once refuses old handles. Otherwise
// a consumer that has lost the message could make it visible while another consumer works on it.
func (p *partition) changeOne(change *VisibilityChange) Code {
	m, ok := p.get(change.Seq)
	switch {
	case !ok && change.Seq <= p.splitSeq:
		return Misrouted
	case !ok || m.move != 0:
		return NotInFlight
	case !change.issuedFor(&m):
		return BadCommand
	case p.settings.exactlyOnce() && change.Receive != m.receives:
		return HandleExpired
	case p.beyondMaxVisibility(&m, change.VisibilityMs):
		return VisibilityTooLong
	}
	changed := m
	changed.visibleAtMs = p.advancedMs + max(change.VisibilityMs, p.settings.Flow.retryMs(m.receives))
	p.update(m, changed)
	return OK
}

// beyondMaxVisibility reports whether a timeout from now would end more than VisibilityMsMax after the receive. Only
// whole seconds since the receive count, because SQS states the limit in seconds. So the longest timeout is accepted
// right after a receive.
func (p *partition) beyondMaxVisibility(m *message, visibilityMs int64) bool {
	elapsedMs := (p.advancedMs - m.lastReceiveMs) / 1000 * 1000
	return visibilityMs > 0 && elapsedMs+visibilityMs > VisibilityMsMax
}
