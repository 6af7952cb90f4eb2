package queue

import "chasqui/node/msgpack"

// This file has the form in which operators see a stored message. A scan finds such messages (inspect_scan.go).

// MessageState is the state of a message as a scan shows it.
type MessageState uint8

// The states of a message. The numbers are part of the wire format.
const (
	StateVisible MessageState = iota
	StateInFlight
	StateDelayed
	// StateMoving is the state of a message that is on its way to another queue.
	StateMoving
	// StateDeleted is the state of a kept message (kept.go).
	StateDeleted
)

// String returns the state's name for operators.
func (s MessageState) String() string {
	return [...]string{"visible", "in flight", "delayed", "moving", "deleted"}[s]
}

// Peeked is a stored message as operators see it, without receiving it.
type Peeked struct {
	// Message.Receive is the number of receives so far, which may be 0.
	Message
	// ToDelete is the handle that deletes the message.
	ToDelete Handle
	State    MessageState
	// VisibleAtMs is the time from which the message is visible.
	VisibleAtMs int64
	// Schedule is Send.Schedule of a message that recurs.
	Schedule string
}

// An encoded Peeked is an array of length peekedValues. A recurring message adds one value.
const peekedValues = 3

// EncodeTo writes the state, the time from which the message is visible, and the message as in a Result. A recurring
// message is followed by its schedule.
func (p *Peeked) EncodeTo(w *msgpack.Writer) {
	values := peekedValues
	if p.Schedule != "" {
		values++
	}
	w.ArrayLen(values)
	w.Uint64(uint64(p.State))
	w.Int64(p.VisibleAtMs)
	p.Message.encode(w)
	if p.Schedule != "" {
		w.String(p.Schedule)
	}
}

// DecodeFrom reads what EncodeTo wrote. The message shares memory with what r reads.
func (p *Peeked) DecodeFrom(r *msgpack.Reader) {
	values := r.ArrayLen(peekedValues + 1)
	p.State = MessageState(r.UintMax(uint64(StateDeleted)))
	p.VisibleAtMs = r.Int64()
	p.Message.decode(r)
	p.Schedule = ""
	p.ToDelete = Handle{Seq: p.Seq, Receive: AnyReceipt}
	if values > peekedValues {
		p.Schedule = r.String(NameBytesMax)
	}
}

// toPeeked returns the message as a scan at nowMs shows it, without Peeked.ToDelete and Peeked.Schedule.
func (m *message) toPeeked(nowMs int64) Peeked {
	return Peeked{Message: m.toDelivered(), State: m.state(nowMs), VisibleAtMs: m.visibleAtMs}
}

func (m *message) state(nowMs int64) MessageState {
	switch {
	case m.isKept():
		return StateDeleted
	case m.isMoving():
		return StateMoving
	case !m.hidden(nowMs):
		return StateVisible
	case m.receives == 0:
		return StateDelayed
	default:
		return StateInFlight
	}
}
