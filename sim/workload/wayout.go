package workload

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"time"

	"chasqui/linearizability"
	"chasqui/sim/internal/ledger"
)

const (
	// nodeVisibilitySeconds is short, so that messages without an answer come again within the run.
	nodeVisibilitySeconds = 8
	// heldSurely is how long after its receive began a message is still in flight, however wrong a clock is.
	heldSurely = 2 * time.Second
	// readerThink is the mean time that a consumer takes for the messages of one receive.
	readerThink = 100 * time.Millisecond
)

// delivery is a message as a way out gets it.
type delivery struct {
	id, body   string
	attributes map[string]attributeValue
	// first says that it was not received before, and sentMs is its SentTimestamp. Only consumers know them.
	first  bool
	sentMs int64
	// receives is the receive count of a pushed message.
	receives int
}

// deliver has the ledger judge a message that has come to a way out, and decides whether the way out takes it. A
// refused message is either poison, or may be taken the next time. The token is empty if the message is damaged.
func (r *Run) deliver(e *edge, d delivery, now time.Duration, random *rand.Rand, mayTake bool) (token string,
	taken, poison bool) {
	token, topic, err := unpack(d.body, d.attributes)
	if err != nil {
		r.violation(fmt.Sprintf("%v %s from %s: %v", now, e.Kind, e.From, err))
		return "", true, false
	}
	if taken = mayTake; r.phase() == producing {
		poison = poisonous(token, e.Poison)
		taken = taken && !poison && random.Float64() >= e.Refused && !r.isFailing(e)
	}
	r.noteSignature(d.body)
	if e.Kind != ConsumeEdge && !e.Redrive { // nothing fails while a message is a dead letter
		r.noteAttempt(fmt.Sprintf("deliveries of %s from %s by edge %d", token, e.From, e.number), now, !taken, never)
	}
	wrong, m := "", (*ledger.Message)(nil)
	r.with(func(l *ledger.Ledger) {
		wrong = l.See(e.book, ledger.Arrival{Token: token, ID: d.id, Topic: topic, First: d.first})
		switch m = l.Messages[token]; {
		case m == nil:
			return
		case m.Entry.Kind != ledger.Schedule || r.slept:
		case e.Kind != ConsumeEdge || e.book.From != m.Entry.To:
			r.edges[m.Entry.Number].ticks.inRow++
		case d.first:
			r.edges[m.Entry.Number].tick(time.Duration(d.sentMs) * time.Millisecond)
		}
		if poison {
			m.Refuse(e.book)
		}
		if taken {
			wrong = cmp.Or(wrong, l.Take(e.book, token, now))
		}
	})
	r.countAttempts(m, d.receives, e.From)
	if wrong != "" {
		r.violation(fmt.Sprintf("%v %s from %s: %s", now, e.Kind, e.From, wrong))
	}
	return token, taken, poison
}

// consume is the consumer of an edge.
func (t *thread) consume(e *edge) {
	if !t.await(e.from) {
		return
	}
	for deleted := false; t.working() && !deleted; t.run.locked(func() { deleted = e.from.book.Deleted() }) {
		for t.run.inOutage() {
			t.env.Sleep(idlePause)
		}
		if t.consumeOnce(e) < batchMost {
			t.rest(time.Duration(e.RestMs) * time.Millisecond)
		}
		if t.run.phase() == producing && t.chance(e.Change) {
			t.seek(e)
		}
	}
}

// rest waits for a random time, but not beyond the end of production.
func (t *thread) rest(mean time.Duration) {
	for end := t.env.Now() + t.jitter(mean); t.env.Now() < end && t.run.phase() == producing; {
		t.env.Sleep(idlePause)
	}
}

// consumeOnce receives, deletes what it takes, and hands the other messages back or leaves them. It returns how many
// messages it has got.
func (t *thread) consumeOnce(e *edge) int {
	var answer receiveAnswer
	began, wall := t.env.Now(), t.env.Time()
	r := t.call("ReceiveMessage", receiveRequest{QueueURL: t.url, MaxNumberOfMessages: batchMost,
		WaitTimeSeconds: drainWaitSeconds, MessageSystemAttributeNames: []string{"All"},
		MessageAttributeNames: []string{"All"}}, seconds(drainWaitSeconds), &answer)
	defer t.run.notePoll(e, r)
	if r.outcome != linearizability.OK {
		t.env.Sleep(t.jitter(idlePause))
		return 0
	}
	if e.from.Limits && len(answer.Messages) > 0 && t.run.phase() == producing && t.chance(beyondShare) {
		t.exceedReceive(answer.Messages[0].ReceiptHandle)
	}
	done, back := batchRequest[handleRequest]{QueueURL: t.url}, batchRequest[handleRequest]{QueueURL: t.url}
	var tokens []string
	for i := range answer.Messages {
		m := &answer.Messages[i]
		token, taken, _ := t.run.deliver(e, delivery{id: m.MessageID, body: m.Body, attributes: m.MessageAttributes,
			first: t.number(m, "ApproximateReceiveCount") == 1, sentMs: t.number(m, "SentTimestamp")},
			t.env.Now(), t.random, true)
		if taken {
			done.Entries = append(done.Entries, handleRequest{ID: entryID(len(tokens)), ReceiptHandle: m.ReceiptHandle})
			tokens = append(tokens, token)
		} else if t.chance(poisonReleased) {
			back.Entries = append(back.Entries, handleRequest{ID: entryID(i), ReceiptHandle: m.ReceiptHandle,
				VisibilityTimeout: new(0)})
		}
	}
	if len(tokens) > 0 {
		var deleted batchAnswer
		r = t.call("DeleteMessageBatch", done, 0, &deleted)
		entries := t.entries("delete", &r, &deleted, len(tokens))
		t.run.with(func(l *ledger.Ledger) {
			for i, token := range tokens {
				if m := l.Messages[token]; m != nil && entries[i].outcome == linearizability.OK &&
					t.env.Now() < began+heldSurely && t.env.Time().Sub(wall) < heldSurely { // a sleep moves only wall clocks
					m.Delete(e.book, t.env.Now())
				}
			}
		})
	}
	if len(back.Entries) > 0 {
		t.call("ChangeMessageVisibilityBatch", back, 0, nil)
	}
	if len(answer.Messages) > 0 && t.run.phase() == producing {
		t.env.Sleep(t.exponential(readerThink))
	}
	return len(answer.Messages)
}

// notePoll tells the ledger how many tries of a receive have had no answer.
func (r *Run) notePoll(e *edge, answer reply) {
	lost := answer.tries - 1
	if answer.outcome == linearizability.Unknown {
		lost++
	}
	r.with(func(l *ledger.Ledger) { l.Polled(e.book, lost*batchMost) })
}

// seek has a consumer group go back to the oldest message.
func (t *thread) seek(e *edge) {
	request := setAttributesRequest{QueueURL: t.url, Attributes: map[string]string{"ChasquiSeek": "earliest"}}
	t.run.locked(e.book.BeginSeek)
	if t.insistAlone(func() reply { return t.call("SetQueueAttributes", request, 0, nil) }) {
		t.run.with(func(l *ledger.Ledger) { l.SeekToOldest(e.book, t.env.Now()) })
	}
}

// Passed returns what was done with the acknowledged messages of the network, as operations with a Kind, a Queue, a
// message, Call, Return and an Outcome. A message counts as sent to each queue or topic from which it can leave.
func (r *Run) Passed() (passed []linearizability.Operation) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, m := range ledger.Sorted(r.ledger.Messages) {
		for _, exit := range r.edges {
			if exit.to != nil || !m.Acknowledged || !m.Reaches(exit.book) {
				continue
			}
			add := func(op linearizability.Operation, call, at time.Duration) {
				op.Queue, op.Outcome, op.Call, op.Return = exit.From, linearizability.OK, int64(call), int64(at)
				passed = append(passed, op)
			}
			add(linearizability.Operation{Kind: linearizability.Send, MessageID: m.MessageID, Body: m.Token}, m.OfferedAt,
				m.KeptAt)
			p := m.At(exit.book)
			for _, at := range p.TakenAt {
				got := []linearizability.Message{{MessageID: m.MessageID, Body: m.Token}}
				add(linearizability.Operation{Kind: linearizability.Receive, Messages: got}, at, at)
			}
			if p.DeletedAt() != never && len(p.TakenAt) > 0 {
				add(linearizability.Operation{Kind: linearizability.Delete, MessageID: m.MessageID},
					p.TakenAt[len(p.TakenAt)-1], p.DeletedAt())
			}
		}
	}
	return passed
}
