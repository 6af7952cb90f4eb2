package experiments

import (
	"math"
	"slices"
	"time"

	"chasqui/linearizability"
	"chasqui/sim/internal/measure"
	"chasqui/sim/outcome"
	"chasqui/sim/scenario"
)

// sample is what clients did in a run.
type sample struct {
	result     *outcome.Result
	operations []linearizability.Operation
	cells      map[cell]string // of the table of "sim replay"
}

// figure is a column of a table. It is NaN if nothing could be measured.
type figure struct {
	title, unit string
	of          func(*sample) float64
}

// only returns the part of the sample that is about one queue, or all for "".
func (s *sample) only(queue string) *sample {
	other := func(o linearizability.Operation) bool { return queue != "" && o.Queue != queue }
	return &sample{result: s.result, operations: slices.DeleteFunc(slices.Clone(s.operations), other)}
}

// span is a part of a run. An operation is in the span in which it began.
type span func(*sample) (from, to time.Duration)

const started = measure.Started

func between(from, to time.Duration) span {
	return func(*sample) (time.Duration, time.Duration) { return from, to }
}

// running is all but the start of the cluster.
var running = between(started, math.MaxInt64)

// calm is the time before the first fault that begins in a running cluster, and faulty the time of that fault.
func calm(s *sample) (from, to time.Duration) {
	to, _ = faulty(s)
	return started, to
}

func faulty(s *sample) (from, to time.Duration) {
	faults := s.result.Scenario.Faults
	first := faults[slices.IndexFunc(faults, func(f scenario.Fault) bool { return f.At > started })]
	return first.At, first.At + first.For
}

// kinds of operations.
type kinds []linearizability.Kind

var (
	sends    = kinds{linearizability.Send}
	receives = kinds{linearizability.Receive}
	deletes  = kinds{linearizability.Delete}
	settings = kinds{linearizability.GetAttributes, linearizability.SetAttributes}
)

// in returns the operations of these kinds in a span.
func (k kinds) in(s *sample, when span) (found []*linearizability.Operation) {
	from, to := when(s)
	for i := range s.operations {
		if o := &s.operations[i]; slices.Contains(k, o.Kind) && o.Call >= int64(from) && o.Call < int64(to) {
			found = append(found, o)
		}
	}
	return found
}

// answered returns those that also succeeded within the span.
func (k kinds) answered(s *sample, when span) []*linearizability.Operation {
	_, to := when(s)
	return slices.DeleteFunc(k.in(s, when), func(o *linearizability.Operation) bool {
		return o.Outcome != linearizability.OK || o.Return > int64(to)
	})
}

// takes is how long clients wait for an operation, with all its retries.
func takes(title string, k kinds, when span, q float64) figure {
	return figure{title, "ms", func(s *sample) float64 {
		var times []int64
		for _, o := range k.in(s, when) {
			times = append(times, o.Return-o.Call)
		}
		return measure.Quantile(times, q)
	}}
}

// perSecond is the rate of operations that succeed.
func perSecond(title string, k kinds, when span) figure {
	return figure{title, "/s", func(s *sample) float64 {
		from, to := when(s)
		return float64(len(k.answered(s, when))) / (to - from).Seconds()
	}}
}

// failing is the share of operations that fail in spite of their retries.
func failing(title string, k kinds, when span) figure {
	return figure{title, "%", func(s *sample) float64 {
		all := k.in(s, when)
		failed := slices.DeleteFunc(all, func(o *linearizability.Operation) bool { return o.Outcome == linearizability.OK })
		return 100 * float64(len(failed)) / float64(len(all))
	}}
}

// noticed is a wait that a client's user would notice.
const noticed = 400 * time.Millisecond

// disturbed is the share of the clients that have waited for an operation, or have seen one fail.
func disturbed(who string, k kinds, when span) figure {
	return figure{who + " that wait over 0.4 s", "%", func(s *sample) float64 {
		clients, hit := map[string]bool{}, map[string]bool{}
		for _, o := range k.in(s, when) {
			if clients[o.Client] = true; o.Outcome != linearizability.OK || o.Return-o.Call > int64(noticed) {
				hit[o.Client] = true
			}
		}
		return 100 * float64(len(hit)) / float64(len(clients))
	}}
}

type journey = measure.Journey

// journeys follows the messages that were sent in a span, in the order of their sends.
func (s *sample) journeys(when span) []*journey {
	from, to := when(s)
	return slices.DeleteFunc(measure.Journeys(s.operations), func(j *journey) bool {
		return j.Send.Call < int64(from) || j.Send.Call >= int64(to)
	})
}

// messages counts the acknowledged messages of which something is true.
func messages(title string, when span, is func(*journey) bool) figure {
	return figure{title, "", func(s *sample) (n float64) {
		for _, j := range s.journeys(when) {
			if is(j) {
				n++
			}
		}
		return n
	}}
}

func acknowledged(*journey) bool     { return true }
func lost(j *journey) bool           { return len(j.Arrivals) == 0 }
func unfinished(j *journey) bool     { return j.Finished == 0 }
func storedTwice(j *journey) bool    { return len(j.IDs) > 1 }
func deliveredAgain(j *journey) bool { return len(j.Arrivals) > len(j.IDs) }

// reaches is the time from the beginning of a send until a consumer has the message.
func reaches(title string, when span, q float64) figure {
	return figure{title, "ms", func(s *sample) float64 {
		var times []int64
		for _, j := range s.journeys(when) {
			if !lost(j) {
				times = append(times, slices.Min(j.Arrivals)-j.Send.Call)
			}
		}
		return measure.Quantile(times, q)
	}}
}

// overtaken is the share of messages that were finished after a later message of their message group.
func overtaken(title string, when span) figure {
	return figure{title, "%", func(s *sample) float64 {
		all, late, first := s.journeys(when), 0, map[string]int64{}
		for _, j := range slices.Backward(slices.DeleteFunc(slices.Clone(all), unfinished)) {
			if at, later := first[j.Send.Group]; later && at < j.Finished {
				late++
			} else {
				first[j.Send.Group] = j.Finished
			}
		}
		return 100 * float64(late) / float64(len(all))
	}}
}

// emptyReceives is the rate of receives that bring no message.
func emptyReceives(title string, when span) figure {
	return figure{title, "/s", func(s *sample) float64 {
		from, to := when(s)
		full := func(o *linearizability.Operation) bool { return len(o.Messages) > 0 }
		return float64(len(slices.DeleteFunc(receives.in(s, when), full))) / (to - from).Seconds()
	}}
}

// ofQueue limits a figure to one queue.
func ofQueue(queue string, f figure) figure {
	return figure{f.title, f.unit, func(s *sample) float64 { return f.of(s.only(queue)) }}
}

// ofBestQueue is the greatest figure of any queue of the plan.
func ofBestQueue(f figure) figure {
	return figure{f.title, f.unit, func(s *sample) (best float64) {
		for _, q := range s.result.Scenario.Workload.Queues {
			best = max(best, f.of(s.only(q.Name)))
		}
		return best
	}}
}
