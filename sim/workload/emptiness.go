package workload

import (
	"time"

	"chasqui/linearizability"
)

// emptyPolls is how many long polls in a row must find a queue empty, at a time when nothing in it can be invisible.
const emptyPolls = 3

// unsettledSlack is how long after a client gave up, or was answered, the service may still begin to carry out a
// request or may differ from the client in measuring a timeout.
const unsettledSlack = 5 * time.Second

// emptiness finds out when a queue of the history is empty: long polls must come back empty after the last moment until
// which any message can be in flight or delayed. That includes what a request without an answer may have left behind.
type emptiness struct {
	got  map[string]bool // received, by message id
	held map[string]hold // received and not known to be deleted, by message id
	// coming are messages that may have moved away from another queue to this one, and until when they may be on their
	// way.
	coming map[string]arriving
	// quietFrom is when nothing without an entry in held can be invisible any more.
	quietFrom time.Duration
	// empties counts long polls that began since then and found nothing.
	empties int
	// receiving has the threads that wait for a receive from an exempt queue, whose messages no ledger misses. A thread
	// is marked if it waited already at the first of the empties, because its lost response may have hidden messages.
	receiving map[*thread]bool
	// deliveries counts messages that came, and again those of them that had come before.
	deliveries, again int
}

// arriving is a message that may come from another queue.
type arriving struct {
	handle string // of its last receive there
	until  time.Duration
}

// moveSlack is how long after a message could have been received once more it may take to come to its dead-letter
// queue, or after a task's end to where that moved it: transfers that fail are repeated, and must find new leaders.
// Those are there when the queues are drained.
const (
	moveSlack        = 20 * time.Second
	moveSlackDrained = 10 * time.Second
)

// hold is the latest receive of a message.
type hold struct {
	handle string
	until  time.Duration // when it is visible again at the latest
}

func newEmptiness() *emptiness {
	return &emptiness{got: map[string]bool{}, held: map[string]hold{}, coming: map[string]arriving{},
		receiving: map[*thread]bool{}}
}

// unsettled notes something of which only the service knows whether it happened, and after which a message may be
// invisible until the given time.
func (l *emptiness) unsettled(until time.Duration) { l.quiet(until + unsettledSlack) }

func (l *emptiness) quiet(from time.Duration) {
	l.quietFrom = max(l.quietFrom, from)
	l.empties = 0
}

// received notes a message that came.
func (l *emptiness) received(m *linearizability.Message, until time.Duration) {
	l.deliveries++
	if l.got[m.MessageID] {
		l.again++
	}
	l.got[m.MessageID] = true
	delete(l.coming, m.MessageID)
	l.held[m.MessageID] = hold{handle: m.Handle, until: until}
	l.empties = 0
}

// mayCome notes a message that moves here, by the given time, when it is not deleted by its holder.
func (l *emptiness) mayCome(m *linearizability.Message, until time.Duration) {
	l.coming[m.MessageID] = arriving{handle: m.Handle, until: until}
	l.empties = 0
}

// stays notes that a message was deleted and does not come.
func (l *emptiness) stays(messageID, handle string) {
	if l.coming[messageID].handle == handle {
		delete(l.coming, messageID)
	}
}

// changed notes a visibility timeout that was set, or may have been.
func (l *emptiness) changed(messageID string, until time.Duration) {
	if h, ok := l.held[messageID]; ok {
		l.held[messageID] = hold{handle: h.handle, until: max(h.until, until)}
	}
	l.empties = 0
}

// deleted notes a delete. With the handle of an earlier receive it need not have had an effect.
func (l *emptiness) deleted(messageID, handle string) {
	if l.held[messageID].handle == handle {
		delete(l.held, messageID)
	}
}

// empty notes a long poll that began at the given time and found nothing, or not even the queue.
func (l *emptiness) empty(began time.Duration) {
	quiet := l.quietFrom
	for _, h := range l.held {
		quiet = max(quiet, h.until)
	}
	for _, c := range l.coming {
		quiet = max(quiet, c.until)
	}
	if began <= quiet {
		return
	}
	if l.empties++; l.empties == 1 {
		for t := range l.receiving {
			l.receiving[t] = true
		}
	}
}

// drained reports whether nothing is left in the queue.
func (l *emptiness) drained() bool {
	for _, marked := range l.receiving {
		if marked {
			return false
		}
	}
	return l.empties >= emptyPolls
}
