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

// The web console draws graphs of the recent traffic of queues. Each backend host records that traffic for its own
// replicas (package activity), with gaps while the host was down. This file asks all hosts and merges their records.

// MethodActivity asks a host for the recent traffic of queues. Every replica of a slot responds, not only the leader.
const MethodActivity rpc.Method = 69

// ActivityRPC describes MethodActivity.
var ActivityRPC = Method[ActivityRequest, ActivityResponse]{MethodActivity, attemptTimeout}

// activityTimeout bounds the wait for one host. It is short, because the other replicas have the same records.
const activityTimeout = time.Second

// ActivityStepsMax is the largest number of steps of an ActivityRequest.
const ActivityStepsMax = 1000

// SumOfQueues takes the place of a queue's ID in an entry that has the total traffic of many queues.
const SumOfQueues = 0

// ActivityRequest asks for the traffic in consecutive time intervals of equal length, which are called steps.
type ActivityRequest struct {
	// Slots are the slots of the queues.
	Slots []uint16
	// Queues are the IDs of the queues, at most queue.PageMax. If it is empty, the response has one entry, SumOfQueues.
	// That entry covers all queues of Account, or all queues if Account is "".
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
	f.List(&q.Slots, math.MaxUint16+1, slotField)
	f.List(&q.Queues, queue.PageMax, (*msgpack.Fields).Uint64)
	f.String(&q.Account, queue.NameBytesMax)
	f.Int64(&q.FromMs)
	f.Duration(&q.Step, time.Millisecond)
	f.Number(&q.Steps, ActivityStepsMax)
	if f.Reads() && f.Err() == nil && (q.Step <= 0 || q.FromMs < 0) {
		f.Fail(fmt.Errorf("steps of %v from %d", q.Step, q.FromMs))
	}
}

// ActivityResponse has one host's records. Parts has an entry for each requested slot of which the host has a replica.
type ActivityResponse struct {
	Host  string
	Parts []SlotActivity
}

// SlotActivity is the activity of one slot.
type SlotActivity struct {
	Slot uint16
	// Coverage says, for each step, for how long the host has recorded the slot. It is 0 if the host was down, or had no
	// replica of the slot.
	Coverage []time.Duration
	Queues   []QueueActivity
}

// QueueActivity is the traffic of a queue. Changes has one entry for each step, with the sends, receives and deletes in
// it.
type QueueActivity struct {
	Queue uint64
	// HasDeadLetters is true if the queue's oldest message is a dead letter of a queue or of a subscription.
	HasDeadLetters bool
	// Paused is true if an operator has paused the delivery of the queue's messages.
	Paused  bool
	Changes []queue.Change
}

// Fields writes or reads the response.
func (a *ActivityResponse) Fields(f *msgpack.Fields) {
	f.Begin(2)
	f.Cut(&a.Host, queue.NameBytesMax)
	f.List(&a.Parts, math.MaxUint16+1, func(f *msgpack.Fields, p *SlotActivity) {
		slotField(f, &p.Slot)
		f.List(&p.Coverage, ActivityStepsMax,
			func(f *msgpack.Fields, d *time.Duration) { f.Duration(d, time.Second) })
		f.List(&p.Queues, queue.PageMax, func(f *msgpack.Fields, q *QueueActivity) {
			f.Uint64(&q.Queue)
			f.Bool(&q.HasDeadLetters)
			f.Bool(&q.Paused)
			q.changeFields(f)
		})
	})
}

// changeFields writes or reads q.Changes. Most steps of most queues have no traffic, so the encoding is sparse: the
// number of steps, and then the index and the change of each step that has traffic. When f reads, it overwrites the
// local variables steps and activeSteps.
func (q *QueueActivity) changeFields(f *msgpack.Fields) {
	steps := len(q.Changes)
	activeSteps := []int{} // the indexes of the steps that have traffic
	for i := range q.Changes {
		if q.Changes[i] != (queue.Change{}) {
			activeSteps = append(activeSteps, i)
		}
	}
	f.Number(&steps, ActivityStepsMax)
	if f.Reads() {
		q.Changes = make([]queue.Change, steps)
	}
	f.List(&activeSteps, steps, func(f *msgpack.Fields, i *int) {
		f.Number(i, uint64(max(0, steps-1)))
		if f.Err() == nil {
			f.Record(&q.Changes[*i])
		}
	})
}

// Activity is the merged record of all hosts of some slots.
type Activity struct {
	// Coverage says, for each step, for how long the traffic is known. It is the minimum over the slots.
	Coverage []time.Duration
	// Queues has the traffic by queue ID.
	Queues map[uint64]*QueueActivity
	// Down says, for each host and step, whether the host was down. A host counts as down in a step if it has recorded no
	// slot in that step, but has records from earlier and later steps.
	Down map[string][]bool
}

// Activity asks all hosts of request.Slots for the traffic of queues. For each slot and step, it uses the record of the
// host that has recorded the largest part of the step, so a host that was down causes no gap. It returns ErrUnavailable
// if no host of some slot responds.
func (c *Client) Activity(ctx context.Context, request *ActivityRequest) (*Activity, error) {
	// A slot appears several times if it has several partitions of a queue. Remove the duplicates from a copy.
	deduplicated := *request
	deduplicated.Slots = slices.Compact(slices.Sorted(slices.Values(request.Slots)))
	request = &deduplicated

	responses, errs := c.askForActivity(ctx, request)
	merged := &Activity{Coverage: make([]time.Duration, request.Steps), Queues: map[uint64]*QueueActivity{},
		Down: map[string][]bool{}}
	for i, slot := range request.Slots {
		var parts []*SlotActivity
		for host, response := range responses {
			if errs[host] != nil {
				continue
			}
			for k := range response.Parts {
				if p := &response.Parts[k]; p.Slot == slot && len(p.Coverage) == request.Steps {
					parts = append(parts, p)
					merged.markDown(response.Host, p.Coverage)
				}
			}
		}
		if len(parts) == 0 {
			return nil, fmt.Errorf("%w: slot %d: %w", ErrUnavailable, slot, cmp.Or(errors.Join(errs...), errNoHosts))
		}
		isFirstSlot := i == 0
		merged.addSlot(parts, isFirstSlot)
	}
	return merged, nil
}

// askForActivity sends the request to all hosts of its slots concurrently. Both results have one element for each host.
func (c *Client) askForActivity(ctx context.Context, request *ActivityRequest) ([]*ActivityResponse, []error) {
	var addresses []string
	for _, slot := range request.Slots {
		addresses = append(addresses, c.membersOf(ctx, slot)...)
	}
	slices.Sort(addresses)
	addresses = slices.Compact(addresses)

	responses := make([]*ActivityResponse, len(addresses))
	errs := make([]error, len(addresses))
	c.host.Tasks.Each("ask for the past", len(addresses), func(i int) {
		ctx, cancel := context.WithTimeout(ctx, activityTimeout)
		defer cancel()
		responses[i], errs[i] = callMethodAt(ctx, c.rpc, addresses[i], ActivityRPC, request)
	})
	return responses, errs
}

// addSlot merges one slot into a. parts has the records of the slot's hosts.
func (a *Activity) addSlot(parts []*SlotActivity, isFirstSlot bool) {
	for step := range a.Coverage {
		// Use the host that has recorded the largest part of this step. In a tie, use the one that has seen more traffic.
		best := slices.MaxFunc(parts, func(a, b *SlotActivity) int {
			return cmp.Or(cmp.Compare(a.Coverage[step], b.Coverage[step]), cmp.Compare(a.traffic(step), b.traffic(step)))
		})
		if isFirstSlot || best.Coverage[step] < a.Coverage[step] {
			a.Coverage[step] = best.Coverage[step]
		}
		for i := range best.Queues {
			from := &best.Queues[i]
			sum := a.Queues[from.Queue]
			if sum == nil {
				sum = &QueueActivity{Queue: from.Queue, Changes: make([]queue.Change, len(a.Coverage))}
				a.Queues[from.Queue] = sum
			}
			sum.HasDeadLetters = sum.HasDeadLetters || from.HasDeadLetters
			sum.Paused = sum.Paused || from.Paused
			if step < len(from.Changes) {
				sum.Changes[step].Add(&from.Changes[step])
			}
		}
	}
}

// traffic returns the number of sends, receives and deletes that a host has recorded in a step. It breaks the tie
// between hosts that have recorded for equally long. The higher total wins, because a host that was partitioned from
// the leader has missed some traffic.
func (p *SlotActivity) traffic(step int) (sum uint64) {
	for i := range p.Queues {
		if step < len(p.Queues[i].Changes) {
			c := &p.Queues[i].Changes[step]
			sum += c.Sent + c.Received + c.Deleted
		}
	}
	return sum
}

// markDown updates a.Down with a host's record of one slot. The host was down in a step only if the records of all its
// slots have a gap there.
func (a *Activity) markDown(host string, coverage []time.Duration) {
	// Only steps between the first and the last recorded one can be gaps. Outside them, the host may have had no replica.
	first := slices.IndexFunc(coverage, func(d time.Duration) bool { return d > 0 })
	last := len(coverage) - 1
	for last >= 0 && coverage[last] == 0 {
		last--
	}
	down := a.Down[host]
	isFirstSlot := down == nil
	if isFirstSlot {
		down = make([]bool, len(coverage))
	}
	for step := range coverage {
		isBetweenRecords := first < step && step < last
		isGap := isBetweenRecords && coverage[step] == 0
		down[step] = isGap && (isFirstSlot || down[step])
	}
	a.Down[host] = down
}
