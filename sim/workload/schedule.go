package workload

import (
	"fmt"
	"slices"
	"time"

	"chasqui/sim/internal/ledger"
)

// A schedule has two rules:
//
//   - Its queue gets at most one message for each of its times.
//   - Once production has stopped, messages come for some times in a row: the schedule goes on.
//
// During the faults times may be left out, because one message stands for all times at which the slot had no leader.
// Only a consumer of the schedule's queue sees the times. Other ways out just count the messages.

const (
	// ticksNearer is how much less than its period may lie between two messages: up to a second if a leader is late,
	// because the next time is a whole second again, and half a second more if the schedule is replaced.
	ticksNearer = 1500 * time.Millisecond
	// ticksInRow is how many times must each follow the one before, and ticksPatience how long that may take. A push
	// that has failed often waits ticksPatience more.
	ticksInRow    = 3
	ticksPatience = 30 * time.Second
)

// ticks is what has come of a schedule.
type ticks struct {
	times []time.Duration // of all messages, since 1970
	inRow int
	// broken says which rule the schedule has broken first.
	broken string
}

func (e *edge) period() time.Duration { return time.Duration(e.EveryMs) * time.Millisecond }

// tick notes the first receive of a message. at is its SentTimestamp.
func (e *edge) tick(at time.Duration) {
	k := &e.ticks
	near := func(other time.Duration) bool { return (at - other).Abs() < e.period()-ticksNearer }
	if i := slices.IndexFunc(k.times, near); i >= 0 && k.broken == "" {
		k.broken = fmt.Sprintf("messages of %d ms and %d ms", k.times[i].Milliseconds(), at.Milliseconds())
	}
	if k.inRow++; len(k.times) == 0 || at-k.times[len(k.times)-1] != e.period() {
		k.inRow = 0
	}
	k.times = append(k.times, at)
}

// schedule makes the schedule of an edge, or replaces it by its equal.
func (t *thread) schedule(e *edge) bool {
	token := fmt.Sprintf("%sschedule/%d", Canary, e.number)
	t.run.with(func(l *ledger.Ledger) {
		if l.Messages[token] == nil {
			l.Offer(token, ledger.Stream{Entry: e.book}, 0, t.env.Now())
		}
	})
	when := attributeValue{DataType: "String", StringValue: fmt.Sprintf("tick-%d; @every %v", e.number, e.period())}
	request := sendRequest{QueueURL: t.url, sendFields: sendFields{MessageBody: newContent(t, token, "", 0),
		MessageAttributes: map[string]attributeValue{"ChasquiSchedule": when}}}
	return t.do("SendMessage", request, nil)
}

// awaitTicks ends when the schedule has gone on after the end of production, or should have.
func (t *thread) awaitTicks(e *edge) {
	for t.run.phase() == producing {
		t.env.Sleep(awaitPause)
	}
	patience := ticksPatience
	if e.to.out[0].Kind != ConsumeEdge {
		patience *= 2
	}
	t.run.locked(func() { e.ticks.inRow = 0 })
	for end, waits := t.env.Now()+patience, true; waits && t.working(); t.env.Sleep(awaitPause) {
		t.run.locked(func() {
			if waits = e.ticks.inRow < ticksInRow && e.ticks.broken == ""; waits && t.env.Now() > end {
				e.ticks.broken = fmt.Sprintf("no messages for %d times in a row for %v", ticksInRow+1, patience)
			}
		})
	}
}

// Misscheduled returns how schedules have broken their rules, each at most once.
func (r *Run) Misscheduled() (texts []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, e := range r.edges {
		if e.ticks.broken != "" {
			texts = append(texts, fmt.Sprintf("queue %s has a schedule for every %v, and %s", e.To, e.period(), e.ticks.broken))
		}
	}
	return texts
}
