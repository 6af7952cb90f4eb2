package queue

import (
	"cmp"
	"fmt"

	"chasqui/backend/queue/sorted"
)

// If a consumer of a FIFO queue gets no response to a receive, it may retry with the same attempt ID (SQS:
// ReceiveRequestAttemptId). It gets the same messages with the same receipt handles, and their visibility timeout
// starts again. Without an attempt ID, the consumer would have to wait until the timeout unlocks the message groups.
//
// Each partition remembers the messages that it has delivered for an attempt. If a queue has several partitions, a
// retry might reach one that had no message the first time, and get new messages there. To prevent that, the frontend
// first asks all partitions to replay the attempt without delivering anything new (Receive.Max is 0).
//
// If the partition was split between the receive and its retry, the receipt handles may differ. Both handles work.

// attempt records a receive that had an attempt ID and delivered messages.
type attempt struct {
	id string
	// receivedMs is the time of the first receive. The attempt expires AttemptMs later.
	receivedMs int64
	// visibleAtMs is the deadline that the receive, or its latest retry, gave its messages.
	visibleAtMs int64
	delivered   []Handle
}

func compareAttempts(a, b *attempt) int {
	return cmp.Or(cmp.Compare(a.receivedMs, b.receivedMs), cmp.Compare(a.id, b.id))
}

// rememberAttempt records the messages that r has delivered, if r has an attempt ID.
func (p *partition) rememberAttempt(r *Receive, result *Result) {
	if r.AttemptID == "" || len(result.Messages) == 0 || p.settings.Delivery == AtMostOnce {
		return // with AtMostOnce, the receive has removed the messages, so they cannot be delivered again
	}
	a := attempt{id: r.AttemptID, receivedMs: p.clockMs, visibleAtMs: p.clockMs + r.VisibilityMs}
	for i := range result.Messages {
		a.delivered = append(a.delivered, result.Messages[i].Handle())
	}
	p.attempts.add(a)
}

// replayAttempt returns the messages of the earlier receive with r's attempt ID, and restarts their visibility timeout.
// If the receiver cannot decrypt all of them, the result has only the missing keys.
//
// It returns nil if there is no such attempt, or if one of its messages has been deleted, has become visible or had its
// visibility changed. The caller then treats r as a new receive.
func (p *partition) replayAttempt(r *Receive, filter *ReceiveFilter) *Result {
	a, ok := p.attempts.find(r.AttemptID)
	if !ok {
		return nil
	}
	messages := p.stillInFlight(&a)
	if messages == nil {
		p.attempts.remove(a)
		return nil
	}

	for i := range messages {
		if dataKey := messages[i].content.DataKey; !filter.hasKey(dataKey) {
			filter.recordMissingKey(dataKey)
		}
	}
	if len(filter.MissingKeys) > 0 {
		return &Result{MissingKeys: filter.MissingKeys}
	}

	a.visibleAtMs = p.clockMs + r.VisibilityMs
	p.attempts.add(a) // replaces the stored attempt
	result := &Result{Messages: make([]Message, len(messages))}
	for i, m := range messages {
		extended := m
		extended.visibleAtMs = m.visibleAgainMs(&p.settings.Flow, a.visibleAtMs) // later if there is a retry backoff
		p.update(m, extended)
		result.Messages[i] = extended.toDelivered()
	}
	return result
}

// stillInFlight returns the messages of an attempt if all are in flight and unchanged since the attempt, and nil
// otherwise.
func (p *partition) stillInFlight(a *attempt) []message {
	messages := make([]message, 0, len(a.delivered))
	for _, handle := range a.delivered {
		m, ok := p.get(handle.Seq)
		if !ok || m.receives != handle.Receive {
			return nil // deleted, or received again
		}
		// Compare with the deadline that the attempt gave the message, including a retry backoff.
		timeoutChanged := m.visibleAtMs != m.visibleAgainMs(&p.settings.Flow, a.visibleAtMs)
		if timeoutChanged || !m.hidden(p.clockMs) {
			return nil
		}
		messages = append(messages, m)
	}
	return messages
}

// HasAttempt reports whether partition id remembers a receive with the given attempt ID.
func (s *State) HasAttempt(id PartitionID, attemptID string) bool {
	p := s.partitions[id]
	return p != nil && p.attempts.has(attemptID)
}

// attemptTable holds the attempts of the last AttemptMs.
type attemptTable struct {
	entries sorted.Set[attempt] // sorted by receivedMs, and then by ID
	times   map[string]int64    // maps an attempt's ID to its key in entries, receivedMs; nil while there are none
}

func newAttemptTable() attemptTable {
	return attemptTable{entries: sorted.New(compareAttempts)}
}

func (t *attemptTable) find(id string) (attempt, bool) {
	receivedMs, ok := t.times[id]
	if !ok {
		return attempt{}, false
	}
	a, ok := t.entries.Get(attempt{id: id, receivedMs: receivedMs})
	if !ok {
		panic(fmt.Sprintf("attempt %q of %d ms is indexed but not stored", id, receivedMs))
	}
	return a, true
}

func (t *attemptTable) has(id string) bool {
	_, ok := t.times[id]
	return ok
}

func (t *attemptTable) add(a attempt) {
	if t.times == nil {
		t.times = map[string]int64{}
	}
	t.entries.ReplaceOrInsert(a)
	t.times[a.id] = a.receivedMs
}

func (t *attemptTable) remove(a attempt) {
	t.entries.Delete(a)
	delete(t.times, a.id)
	if len(t.times) == 0 { // a Go map never shrinks
		t.times = nil
	}
}

// expire removes the attempts that are at least AttemptMs old.
func (t *attemptTable) expire(nowMs int64) {
	for {
		oldest, ok := t.entries.Min()
		if !ok || oldest.receivedMs+AttemptMs > nowMs {
			return
		}
		t.remove(oldest)
	}
}
