package console

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"chasqui/backend/partitions"
	"chasqui/frontend/services/console/diagnosis"
	"chasqui/node"
)

const (
	// countTimeout bounds how long the queues are counted. A slot without a leader holds it up.
	countTimeout = 10 * time.Second
	// countPatience is how long an overview waits for numbers that are being counted.
	countPatience = 500 * time.Millisecond
	// numbersValid is how old numbers are shown. It is longer than the usual pause between two counts, at most
	// lookKeepMax.
	numbersValid = lookKeepMax + 5*time.Second
	// talliesMax bounds the accounts whose numbers are kept.
	talliesMax = 100
)

// errCounting means that the numbers will be there soon.
var errCounting = &refusal{http.StatusServiceUnavailable, "Counting", "The queues are being counted."}

// numbers are the numbers of the queues that a session sees.
type numbers struct {
	Counted     int64       `json:"counted"` // when counting began, in ms since 1970
	Queues      int         `json:"queues"`
	Totals      totalsView  `json:"totals"`
	Rates       rates       `json:"rates"`
	History     graph       `json:"history"`
	Oldest      []queueView `json:"oldest"`
	Busiest     []queueView `json:"busiest"`
	DeadLetters []queueView `json:"deadLetters"`
	// Concerns say which queues a person should look at.
	Concerns []diagnosis.Concern `json:"concerns"`
}

// tallies keep the numbers of the queues for the overview. Very many queues take a while to count, but what is wrong
// must be seen at once. So the queues are counted beside the answers. The methods may be called concurrently.
type tallies struct {
	mu  sync.Mutex // guards all and the tallies in it
	all map[string]*tally
}

// tally has the latest result of counting. Both fields of it are nil before the first.
type tally struct {
	found *numbers
	err   error
	next  time.Time     // when to count again
	done  chan struct{} // closed when the counting under way ends; nil if there is none
}

// latest returns the latest numbers, and has them counted anew when it is time.
func (t *tallies) latest(c *Console, q *pageRequest) (*numbers, error) {
	key := c.scope(q) + " " + c.visitorOf(q).Account + " " + q.text("range")
	if q.session.isOperator() {
		key += " with hosts"
	}
	t.mu.Lock()
	one := t.all[key]
	if one == nil {
		one = &tally{next: c.host.Clock.Now()}
		t.keep(key, one)
	}
	if one.done == nil && !c.host.Clock.Now().Before(one.next) {
		one.done = make(chan struct{})
		c.host.Tasks.Go("count the queues", func(ctx context.Context) { t.count(ctx, c, q, one) })
	}
	done := one.done
	t.mu.Unlock()
	if done != nil {
		node.WaitFor(q.r.Context(), c.host.Clock, done, countPatience)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if one.err == nil && (one.found == nil || c.host.Clock.Now().Sub(time.UnixMilli(one.found.Counted)) > numbersValid) {
		return nil, errCounting
	}
	return one.found, one.err
}

// keep adds a tally. If there are too many, it evicts the least recently counted tally.
func (t *tallies) keep(key string, one *tally) {
	if t.all == nil {
		t.all = map[string]*tally{}
	}
	if len(t.all) >= talliesMax {
		byNext := func(a, b string) int { return t.all[a].next.Compare(t.all[b].next) }
		delete(t.all, slices.MinFunc(slices.Collect(maps.Keys(t.all)), byNext))
	}
	t.all[key] = one
}

// count counts the queues for one tally.
func (t *tallies) count(ctx context.Context, c *Console, q *pageRequest, one *tally) {
	ctx, cancel := context.WithTimeout(ctx, countTimeout)
	defer cancel()
	began := c.host.Clock.Now()
	found, err := c.count(&pageRequest{r: q.r.WithContext(ctx), session: q.session, values: q.values, now: began})
	pause := lookKeep
	if err == nil { // otherwise it took long because something is wrong
		pause = pauseAfter(node.Since(c.host.Clock, began))
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	one.found, one.err, one.next = found, err, c.host.Clock.Now().Add(pause)
	close(one.done)
	one.done = nil
}

// count counts the queues that a session sees.
func (c *Console) count(q *pageRequest) (*numbers, error) {
	ctx, account, nowMs := q.r.Context(), c.scope(q), q.now.UnixMilli()
	dead, _, err := c.deadLetterQueues(q)
	if err != nil {
		return nil, err
	}
	slots := c.Records.Slots()
	notable, total, err := partitions.NotableQueues(ctx, c.Queues, slots, partitions.Selection{Account: account})
	if err != nil {
		return nil, err
	}
	trends, _ := partitions.QueueTrends(ctx, c.Queues, slots, nowMs, notable) // without the past it judges by age
	without := map[uint64]*partitions.QueueStats{}
	for i := range trends {
		if trends[i].HasDeadLetters { // of any account
			without[notable[i].ID] = &notable[i]
		}
	}
	found := &numbers{Counted: nowMs, Queues: total.Queues, DeadLetters: []queueView{}}
	for i := range dead {
		if dead[i].messages() > 0 && len(found.DeadLetters) < rowsShown {
			found.DeadLetters = append(found.DeadLetters, dead[i].queueView)
		}
		if dead[i].counted != nil {
			without[dead[i].id] = dead[i].counted
		}
	}
	messages := total.Visible + total.InFlight + total.Delayed
	for _, q := range without {
		total.Visible -= q.Visible
		messages -= messagesIn(q)
	}
	found.Totals = totalsView{max(0, total.Visible), total.InFlight, total.Delayed}
	found.Rates = c.memory.note(account, sampleOf(nowMs, &total.Counters, messages)).now()
	found.History = c.graphOf(q, slots, &graphed{
		account: account, without: slices.Sorted(maps.Keys(without)), visible: found.Totals.Visible,
	})
	found.Concerns = diagnosis.AdviseOnce(diagnosis.Concerns(nowMs, trends))
	rows := c.rows(nowMs, notable)
	found.Busiest = firstRows(rows, func(v *queueView) float64 { return v.Sent + v.Received })
	// Dead letters always age, so their queues may be the first ones. They have a list of their own.
	living := slices.DeleteFunc(rows, func(v queueView) bool {
		return slices.ContainsFunc(dead, func(d deadLetterView) bool { return d.Account == v.Account && d.Name == v.Name })
	})
	found.Oldest = firstRows(living, func(v *queueView) float64 {
		if v.Oldest == 0 {
			return 0
		}
		return float64(nowMs - v.Oldest + 1)
	})
	return found, nil
}

// firstRows returns the rows with the highest values above 0 for a list of the overview.
func firstRows(rows []queueView, value func(*queueView) float64) []queueView {
	rows = slices.DeleteFunc(append([]queueView{}, rows...), func(v queueView) bool { return value(&v) == 0 })
	slices.SortStableFunc(rows, func(a, b queueView) int { return cmp.Compare(value(&b), value(&a)) })
	return rows[:min(len(rows), rowsShown)]
}
