// Package measure computes measurements from the history of a run: how long clients waited, and what became of their
// messages.
package measure

import (
	"math"
	"slices"
	"time"

	"chasqui/linearizability"
)

// Quantile returns a time in milliseconds: 0.5 is the median, and 1 the longest. It is NaN if there are no times.
func Quantile(nanoseconds []int64, q float64) float64 {
	if len(nanoseconds) == 0 {
		return math.NaN()
	}
	slices.Sort(nanoseconds)
	return float64(nanoseconds[int(q*float64(len(nanoseconds)-1))]) / float64(time.Millisecond)
}

// Journey is what became of an acknowledged message.
type Journey struct {
	Send *linearizability.Operation
	// IDs has the id of each copy that a consumer got, and Arrivals the time of each delivery.
	IDs      []string
	Arrivals []int64
	// Finished is when a consumer first tried to delete it, or 0.
	Finished int64
	// queues are the queues that have delivered it.
	queues []string
}

// Journeys follows the acknowledged messages, in the order of their sends.
func Journeys(history []linearizability.Operation) (all []*Journey) {
	byBody, byID := map[string]*Journey{}, map[string]*Journey{}
	for i := range history {
		if o := &history[i]; o.Kind == linearizability.Send && o.Outcome == linearizability.OK {
			byBody[o.Body] = &Journey{Send: o}
			all = append(all, byBody[o.Body])
		}
	}
	for i := range history {
		o := &history[i]
		for _, m := range o.Messages {
			if j := byBody[m.Body]; j != nil {
				j.Arrivals, byID[m.MessageID] = append(j.Arrivals, o.Return), j
				j.IDs, j.queues = with(j.IDs, m.MessageID), with(j.queues, o.Queue)
			}
		}
	}
	for i := range history {
		if o, j := &history[i], byID[history[i].MessageID]; o.Kind == linearizability.Delete && j != nil && j.Finished == 0 {
			j.Finished = o.Call
		}
	}
	return all
}

func with(set []string, s string) []string {
	if slices.Contains(set, s) {
		return set
	}
	return append(set, s)
}

// due returns when consumers can expect the message.
func (j *Journey) due() int64 { return j.Send.Return + int64(j.Send.DelaySeconds)*int64(time.Second) }

// Repeated reports whether one queue has delivered the message more than once.
func (j *Journey) Repeated() bool { return len(j.Arrivals) > len(j.queues) }
