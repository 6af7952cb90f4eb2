package workload

import (
	"bytes"
	"slices"
	"strings"
	"time"

	"chasqui/sim/internal/ledger"
)

// A move can end only after minutes in which the old queue was not used. So it ends after the run has drained,
// when clocks can leap. Producers go on sending to the queue here, so that a FIFO source keeps getting markers.

const (
	// heldTime is how long a consumer of the old queue holds a message before it gives the message back.
	heldTime = 15 * time.Second
	// endPatience is for how long the operator repeats "chasqui move end". One command can take longer.
	endPatience = 80 * time.Second
	// endSendPause is the mean time between two sends meanwhile.
	endSendPause = 250 * time.Millisecond
)

// whereTo says where the producers behind a source send.
type whereTo int

const (
	sendByTime whereTo = iota // see Edge.ChangeMs
	sendThere
	sendHere
)

// sendsThere reports whether a producer sends to the source, and not to the queue here.
func (s *sender) sendsThere(t *thread, producer int) bool {
	if to := t.run.sources[s.To].producers; to != sendByTime {
		return to == sendThere
	}
	return t.env.Now() < time.Duration((1+producer)*s.ChangeMs)*time.Millisecond
}

// EndMove has an operator end the move of a FIFO queue or try to go back, and reports whether there is such a move.
// leap must put all wall clocks forward. The operator is done when Running returns 0.
func (r *Run) EndMove(key func() *Key, console Console, leap func(time.Duration)) bool {
	i := slices.IndexFunc(r.senders, func(s *sender) bool {
		fed := func(e *edge) bool { return e.dead == s.to && r.sources[e.From] != nil } // that move would end first
		return s.Kind == SourceEdge && s.to.fifo() && !slices.ContainsFunc(s.to.in, fed)
	})
	if i < 0 {
		return false
	}
	s := r.senders[i]
	r.options.Key, r.options.Mover = key, console
	old := r.sources[s.To]
	old.producers, old.countsFresh = sendHere, true
	old.removeDamaged()
	r.locked(func() { r.endsOnArrival, r.restored, r.now, r.producers = true, true, draining, 1 })
	defer r.ended(&r.producers)
	r.startAt("operator-ending", s.to, true, func(t *thread) {
		if t.await(s.to); s.Typed && s.to.out[0].Kind == ConsumeEdge {
			t.tryWayBack(s)
			r.startConsumers("ending-")
			return
		}
		r.startConsumers("ending-")
		t.endMove(s, leap)
	})
	return true
}

// endMove must fail while a consumer of the old queue holds a message, and afterwards succeed.
func (t *thread) endMove(s *sender, leap func(time.Duration)) {
	old, over := t.run.sources[s.To], false
	t.awaitQuiet(leap)
	t.run.startAt(s.name+"-ending", s.to, true, func(t *thread) {
		for t.await(s.to) && !over {
			s.send(t)
			t.env.Sleep(t.jitter(endSendPause))
		}
	})
	defer func() { over = true }()
	t.env.Sleep(time.Second)
	held := t.sendLate(s)
	held.receives, held.hiddenUntil = 1, t.env.Now()+heldTime
	if end := t.typeMove("move", "end", s.To); end.Exited && end.Code == 0 {
		if !held.deleted {
			t.violation("the move has ended while a consumer of %s held %s", old.url, held.token)
		}
		return
	}
	for !held.deleted && t.working() {
		t.env.Sleep(awaitPause)
	}
	t.awaitQuiet(leap)
	for until := t.env.Now() + endPatience; t.working(); t.awaitQuiet(leap) {
		end := t.typeMove("move", "end", s.To)
		blamesClock := t.run.options.ClockLeaps && strings.Contains(end.Said, "is ahead: correct it")
		if end.Exited && end.Code == 0 || blamesClock {
			return
		}
		if t.env.Now() > until {
			t.violation("the move does not end, although the old queue is unused: %s", end.Said)
			return
		}
	}
}

// awaitQuiet lets the time pass for which the old queue must be unused, and waits until the source shows again.
func (t *thread) awaitQuiet(leap func(time.Duration)) {
	t.run.noteSleep()
	leap(oldQuiet + time.Minute)
	request := map[string]any{"QueueUrl": t.url, "AttributeNames": []string{"ChasquiConsumers"}}
	for shown := false; !shown && t.working(); {
		t.env.Sleep(time.Second)
		shown = bytes.Contains(t.call("GetQueueAttributes", request, 0, nil).body, []byte("idleSinceMs"))
	}
}

// sendLate has a forgotten producer send a message to the old queue, in a message group of its own.
func (t *thread) sendLate(s *sender) *sourced {
	m := s.next(t, false)
	m.group = "late"
	stored := t.run.sources[s.To].store(t.env, m.outgoing)
	stored.message = m.Message
	t.run.with(func(l *ledger.Ledger) {
		m.AtSource, m.Index = true, movingProducers
		l.Acknowledge(m.Message, stored.id, never)
	})
	return stored
}

// tryWayBack must fail, because the queue here has a message whose producer goes on sending to the old queue. Its
// consumer is away. The operator then lets the move go on.
func (t *thread) tryWayBack(s *sender) {
	for first := t.sendLate(s); !first.deleted && t.working(); {
		t.env.Sleep(awaitPause)
	}
	t.run.startAt(s.name+"-late", s.to, true, func(t *thread) {
		t.env.Sleep(heldTime)
		t.sendLate(s)
	})
	if end := t.typeMove("move", "back", s.To, "--to=old", "--fifo", storedKeyFlag); end.Exited && end.Code == 0 {
		t.violation("fetched messages go back after newer messages of their producer")
	}
	t.startMove(s.edge)
}

// removeDamaged says that the operator has removed the messages that cannot be stored.
func (s *source) removeDamaged() {
	for _, m := range s.messages {
		m.deleted = m.deleted || m.damaged
	}
}
