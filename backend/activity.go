package backend

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"chasqui/backend/queue"
	"chasqui/node/msgpack"
	"chasqui/node/rpc"
)

// MethodActivity asks a host how busy queues were (package activity). Every replica of a slot answers.
const MethodActivity rpc.Method = 69

// ActivityRPC has its request and response types.
var ActivityRPC = Method[ActivityRequest, ActivityResponse]{MethodActivity, attemptTimeout}

// activityTimeout bounds the wait for a host. What a silent one remembers, others know too.
const activityTimeout = time.Second

// ActivityStepsMax is the largest number of steps of an ActivityRequest.
const ActivityStepsMax = 1000

// ActivityRequest asks for what has changed in each of some equal steps of time.
type ActivityRequest struct {
	// Slots are the slots of the queues.
	Slots []uint16
	// Queues are the ids of the queues, at most queue.PageMax. Without any, the answer has the sums over all queues of
	// Account, or over all if that is "", as queue 0.
	Queues  []uint64
	Account string
	// FromMs is when the first step begins, in milliseconds since 1970.
	FromMs int64
	Step   time.Duration
	Steps  int
}

// Fields writes or reads the request.
func (q *ActivityRequest) Fields(f *msgpack.Fields) {
	f.Begin(6)
	msgpack.List(f, &q.Slots, math.MaxUint16+1, slotField)
	msgpack.List(f, &q.Queues, queue.PageMax, (*msgpack.Fields).Uint64)
	f.String(&q.Account, queue.NameBytesMax)
	f.Int64(&q.FromMs)
	f.Duration(&q.Step, time.Millisecond)
	msgpack.Number(f, &q.Steps, ActivityStepsMax)
	if f.Reads() && f.Err() == nil && (q.Step <= 0 || q.FromMs < 0) {
		f.Fail(fmt.Errorf("steps of %v from %d", q.Step, q.FromMs))
	}
}

// ActivityResponse is what a host knows.
type ActivityResponse struct {
	Host  string
	Parts []SlotActivity
}

// SlotActivity is the activity of one slot.
type SlotActivity struct {
	Slot uint16
	// Watched is how long the host has watched the slot in each step. If it is 0, the host did not run, or did not have
	// the slot.
	Watched []time.Duration
	Queues  []QueueActivity
}

// QueueActivity is the activity of a queue, with one change for each step.
type QueueActivity struct {
	Queue uint64
	// HasDeadLetters says that its oldest message is a dead letter of a queue or of a subscription.
	HasDeadLetters bool
	// Paused says that its consumers get no messages, because its settings say so.
	Paused  bool
	Changes []queue.Change
}

// Fields writes or reads the response.
func (a *ActivityResponse) Fields(f *msgpack.Fields) {
	f.Begin(2)
	f.Cut(&a.Host, queue.NameBytesMax)
	msgpack.List(f, &a.Parts, math.MaxUint16+1, func(f *msgpack.Fields, p *SlotActivity) {
		slotField(f, &p.Slot)
		msgpack.List(f, &p.Watched, ActivityStepsMax,
			func(f *msgpack.Fields, d *time.Duration) { f.Duration(d, time.Second) })
		msgpack.List(f, &p.Queues, queue.PageMax, func(f *msgpack.Fields, q *QueueActivity) {
			f.Uint64(&q.Queue)
			f.Bool(&q.HasDeadLetters)
			f.Bool(&q.Paused)
			q.changeFields(f)
		})
	})
}

// changeFields writes or reads the changes. Most steps of most queues have none, so only the others are there, with
// their numbers.
func (q *QueueActivity) changeFields(f *msgpack.Fields) {
	steps, busy := len(q.Changes), []int{}
	for i := range q.Changes {
		if q.Changes[i] != (queue.Change{}) {
			busy = append(busy, i)
		}
	}
	msgpack.Number(f, &steps, ActivityStepsMax)
	if f.Reads() {
		q.Changes = make([]queue.Change, steps)
	}
	msgpack.List(f, &busy, steps, func(f *msgpack.Fields, i *int) {
		if msgpack.Number(f, i, uint64(max(0, steps-1))); f.Err() == nil {
			f.Record(&q.Changes[*i])
		}
	})
}

// Activity is what the hosts of some slots remember together.
type Activity struct {
	// Watched is for how much of each step the changes are known, those of all slots.
	Watched []time.Duration
	// Queues are by their ids.
	Queues map[uint64]*QueueActivity
	// Down has the hosts that watched no slot in some steps although they did before and after, and for each of its steps
	// whether it was down.
	Down map[string][]bool
}

// Activity asks all hosts of some slots how busy queues were. Of each step it takes the answer of the host that has
// watched for longest, so that nothing is missing because one host was down. The error comes from a slot of which no
// host answers.
func (c *Client) Activity(ctx context.Context, question *ActivityRequest) (*Activity, error) {
	asked := *question
	// a slot may have several partitions of a queue
	asked.Slots = slices.Compact(slices.Sorted(slices.Values(question.Slots)))
	question = &asked
	var addresses []string
	for _, slot := range question.Slots {
		members := c.topology.SlotMembers(slot)
		if len(members) == 0 {
			c.refresh(ctx)
			members = c.topology.SlotMembers(slot)
		}
		addresses = append(addresses, members...)
	}
	slices.Sort(addresses)
	addresses = slices.Compact(addresses)
	answers, failed := make([]*ActivityResponse, len(addresses)), make([]error, len(addresses))
	c.host.Tasks.Each("ask for the past", len(addresses), func(i int) {
		ctx, cancel := context.WithTimeout(ctx, activityTimeout)
		defer cancel()
		answers[i], failed[i] = callMethodAt(ctx, c.rpc, addresses[i], ActivityRPC, question)
	})
	past := &Activity{Watched: make([]time.Duration, question.Steps), Queues: map[uint64]*QueueActivity{},
		Down: map[string][]bool{}}
	for i, slot := range question.Slots {
		var parts []*SlotActivity
		for of, answer := range answers {
			if failed[of] != nil {
				continue
			}
			for k := range answer.Parts {
				if p := &answer.Parts[k]; p.Slot == slot && len(p.Watched) == question.Steps {
					parts = append(parts, p)
					past.markDown(answer.Host, p.Watched)
				}
			}
		}
		if len(parts) == 0 {
			return nil, fmt.Errorf("%w: slot %d: %w", ErrUnavailable, slot, cmp.Or(errors.Join(failed...), errNoHosts))
		}
		past.add(parts, i == 0)
	}
	return past, nil
}

// add adds what the hosts of a slot know.
func (p *Activity) add(parts []*SlotActivity, first bool) {
	for step := range p.Watched {
		best := slices.MaxFunc(parts, func(a, b *SlotActivity) int {
			return cmp.Or(cmp.Compare(a.Watched[step], b.Watched[step]), cmp.Compare(a.sent(step), b.sent(step)))
		})
		if first || best.Watched[step] < p.Watched[step] {
			p.Watched[step] = best.Watched[step]
		}
		for i := range best.Queues {
			from := &best.Queues[i]
			of := p.Queues[from.Queue]
			if of == nil {
				of = &QueueActivity{Queue: from.Queue, Changes: make([]queue.Change, len(p.Watched))}
				p.Queues[from.Queue] = of
			}
			of.HasDeadLetters, of.Paused = of.HasDeadLetters || from.HasDeadLetters, of.Paused || from.Paused
			if step < len(from.Changes) {
				of.Changes[step].Add(&from.Changes[step])
			}
		}
	}
}

// sent returns what a host knows to have been done in a step. One that is cut off from the others knows less.
func (p *SlotActivity) sent(step int) (sum uint64) {
	for i := range p.Queues {
		if step < len(p.Queues[i].Changes) {
			c := &p.Queues[i].Changes[step]
			sum += c.Sent + c.Received + c.Deleted
		}
	}
	return sum
}

// markDown notes in which steps a host was down. It was not if it has watched any slot.
func (p *Activity) markDown(host string, watched []time.Duration) {
	first := slices.IndexFunc(watched, func(d time.Duration) bool { return d > 0 })
	last := len(watched) - 1
	for last >= 0 && watched[last] == 0 {
		last--
	}
	away, known := p.Down[host], p.Down[host] != nil
	if !known {
		away = make([]bool, len(watched))
	}
	for step := range watched {
		here := first < 0 || step < first || step > last || watched[step] > 0
		away[step] = !here && (!known || away[step])
	}
	p.Down[host] = away
}
