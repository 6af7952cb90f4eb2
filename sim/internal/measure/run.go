package measure

import (
	"cmp"
	"slices"
	"time"

	"chasqui/linearizability"
)

// Span is a time from one moment of a run to another, in nanoseconds.
type Span struct{ From, To int64 }

// Length returns its duration in nanoseconds.
func (s Span) Length() int64 { return s.To - s.From }

// Fate says why no consumer has received an acknowledged message.
type Fate int

// The fates.
const (
	NotOwed Fate = iota // such as a message that was purged
	Lost
	Unavailable
)

// Started is when a cluster has elected its leaders, and has made its queues.
const Started = 6 * time.Second

// lateAfter is how long after it was due a message counts as late.
const lateAfter = time.Second

// Run has a span for each thing that clients have experienced.
type Run struct {
	// Load lasts from the first acknowledged send to the end of the last send.
	Load Span
	// Sends and Receives have a span for each message.
	Sends, Receives []Span
	// Fetches are the receives of new messages. They do not begin before the oldest of these was due.
	Fetches []Span
	// Deliveries last from the beginning of a send to the first receive of its message.
	Deliveries []Span
	// Retried are requests that succeeded after a try with an unknown outcome, and Errors those that never succeeded.
	Retried, Errors []Span
	// In a gap a queue has acknowledged no send, or has delivered no new message, although some were waiting.
	SendGaps, DeliveryGaps []Span
	// These begin with the send of a message. They end with its delivery, or with the run.
	Late, Repeated, Lost, Unavailable []Span
	// InSeveralQueues is the number of messages that more than one queue has delivered, such as dead letters.
	InSeveralQueues int
}

// Of measures one queue of a history, or all for "". end is the end of the run.
func Of(history []linearizability.Operation, queue string, end int64, fate func(*linearizability.Operation) Fate) *Run {
	r, byBody, waiting := &Run{}, map[string]*Journey{}, map[string][]Span{}
	for _, j := range Journeys(history) {
		byBody[j.Send.Body] = j
		if queue != "" && j.Send.Queue != queue {
			continue
		}
		if until := r.addMessage(j, end, fate); until > 0 {
			waiting[j.Send.Queue] = append(waiting[j.Send.Queue], Span{j.due(), until})
		}
	}
	r.DeliveryGaps = gaps(waiting)
	r.Load.From = end
	var chosen []*linearizability.Operation
	for i := range history {
		o := &history[i]
		if queue == "" || o.Queue == queue {
			chosen = append(chosen, o)
		}
		if o.Kind != linearizability.Send {
			continue
		}
		if r.Load.To = max(r.Load.To, o.Return); o.Outcome == linearizability.OK {
			r.Load.From = min(r.Load.From, o.Return)
		}
	}
	r.addRequests(chosen, byBody, end)
	r.SendGaps = gaps(waitingSends(chosen, end))
	return r
}

// addMessage returns until when the message has waited in its queue, or 0 if the queue does not have it.
func (r *Run) addMessage(j *Journey, end int64, fate func(*linearizability.Operation) Fate) (until int64) {
	sent := j.Send.Call
	if len(j.Arrivals) == 0 {
		switch fate(j.Send) {
		case Lost:
			r.Lost = append(r.Lost, Span{sent, end})
		case Unavailable:
			r.Unavailable, until = append(r.Unavailable, Span{sent, end}), end
		}
		return until
	}
	first := slices.Min(j.Arrivals)
	r.Deliveries = append(r.Deliveries, Span{sent, first})
	if first-j.due() > int64(lateAfter) {
		r.Late = append(r.Late, Span{sent, first})
	}
	if j.Repeated() {
		r.Repeated = append(r.Repeated, Span{sent, slices.Max(j.Arrivals)})
	}
	if len(j.queues) > 1 {
		r.InSeveralQueues++
	}
	return first
}

// addRequests measures sends, receives and deletes.
func (r *Run) addRequests(operations []*linearizability.Operation, byBody map[string]*Journey, end int64) {
	type request struct {
		client string
		Span
	}
	counted := map[request]bool{} // a batch counts once
	for _, o := range operations {
		if o.Kind != linearizability.Send && o.Kind != linearizability.Receive && o.Kind != linearizability.Delete {
			continue
		}
		took, ok := Span{o.Call, o.Return}, o.Outcome == linearizability.OK
		switch key := (request{o.Client, took}); {
		case counted[key], o.Return >= end: // the end of the run is no error
		case !ok:
			r.Errors, counted[key] = append(r.Errors, took), true
		case o.Tries > 1:
			r.Retried, counted[key] = append(r.Retried, took), true
		}
		if ok && o.Kind == linearizability.Send {
			r.Sends = append(r.Sends, took)
		}
		oldest := o.Return
		for _, m := range o.Messages {
			r.Receives = append(r.Receives, took)
			if j := byBody[m.Body]; j != nil && slices.Min(j.Arrivals) == o.Return {
				oldest = min(oldest, j.due())
			}
		}
		if max(o.Call, oldest) < o.Return { // the records of topics and pushes have no duration
			r.Fetches = append(r.Fetches, Span{max(o.Call, oldest), o.Return})
		}
	}
}

// waitingSends returns the sends of each queue. A send that has failed waits until a later send succeeds.
func waitingSends(operations []*linearizability.Operation, end int64) map[string][]Span {
	waiting, next := map[string][]Span{}, map[string]int64{}
	for _, o := range slices.SortedFunc(slices.Values(operations), func(a, b *linearizability.Operation) int {
		return cmp.Compare(b.Return, a.Return)
	}) {
		if o.Kind != linearizability.Send {
			continue
		}
		if o.Outcome == linearizability.OK {
			next[o.Queue] = o.Return
		}
		waiting[o.Queue] = append(waiting[o.Queue], Span{o.Call, cmp.Or(next[o.Queue], end)})
	}
	return waiting
}

// gaps returns the times in which something waited in a queue and no wait ended there, in no order.
func gaps(waiting map[string][]Span) (found []Span) {
	for _, waits := range waiting {
		slices.SortFunc(waits, func(a, b Span) int { return cmp.Compare(a.To, b.To) })
		since := waits[len(waits)-1].From
		for i, wait := range slices.Backward(waits) {
			since = min(since, wait.From)
			gap := Span{since, wait.To}
			if i > 0 {
				gap.From = max(since, waits[i-1].To)
			}
			if gap.Length() > 0 {
				found = append(found, gap)
			}
		}
	}
	return found
}
