package queue

import "chasqui/node/msgpack"

// Remove is the payload of KindRemove, with which an operator takes a received message out of its queue. An ordinary
// delete does not work for a poison message: it is nearly always in flight, and only its consumer has the current
// receipt handle. So Remove names the message by its sequence number.
type Remove struct {
	Seq uint64
	// DeadLetter moves the message to the dead-letter queue. Otherwise the message is deleted.
	DeadLetter bool
}

// Fields implements msgpack.Record.
func (r *Remove) Fields(f *msgpack.Fields) {
	f.Begin(2)
	f.Uint64(&r.Seq)
	f.Bool(&r.DeadLetter)
}

// executeRemove handles KindRemove. The result has one code: OK, NotInFlight if the partition has no such received
// message, or BadCommand if DeadLetter is set and the queue has no dead-letter queue.
func (p *partition) executeRemove(c *Command) *Result {
	result := &Result{Codes: []Code{OK}}
	m, ok := p.get(c.Remove.Seq)
	switch {
	case !ok || m.receives == 0 || m.isMoving():
		result.Codes[0] = NotInFlight
	case !c.Remove.DeadLetter:
		p.deleteResident(m, c)
	case p.settings.Redrive.MaxReceives == 0:
		result.Codes[0] = BadCommand
	default:
		result.MovesStarted = p.deadLetterNow(m)
	}
	return result
}
