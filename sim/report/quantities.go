package report

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"chasqui/linearizability"
	"chasqui/sim/outcome"
	"chasqui/sim/scenario"
)

// Quantities returns the numbers of a run that a text may quote, with their units, by name. A name is missing if the
// run has no such number. A request counts as slow from longWait on.
func Quantities(r *outcome.Result) map[string]string {
	f := gather(r)
	all := map[string]string{
		"operations": grouped(len(r.History)),
		"queues":     grouped(len(r.Scenario.Workload.Queues)),
		"slow":       fmt.Sprintf("%d ms", longWait.Milliseconds()),
	}
	for _, fault := range slices.Backward(r.Scenario.Faults) { // so that the first one of each kind remains
		if fault.For > 0 {
			all["duration of "+string(fault.Kind)] = fmt.Sprintf("%g s", fault.For.Seconds())
		}
		if fault.Kind == scenario.WallJump {
			all["clock jump"] = fmt.Sprintf("%g s", float64(fault.Arg)/1000)
		}
	}
	if kept := f.keptQueues(); len(kept) > 0 {
		all["queues with requests for settings"] = grouped(len(kept))
	}
	f.addLatencies(all)
	f.addMedians(all)
	f.addTimeouts(all)
	if len(f.asynchronous()) > 0 {
		for _, queue := range r.Scenario.Workload.Queues {
			accepted, lost := f.lost(queue.Name)
			all["accepted by "+queue.Name] = grouped(accepted)
			all["lost by "+queue.Name] = grouped(len(lost))
		}
	}
	if _, rejected := f.lateDeletes(f.end); rejected > 0 {
		all["late deletes rejected"] = grouped(rejected)
	}
	if _, _, missing := f.arrivals(f.end); len(missing) > 0 {
		all["most missing"] = grouped(slices.Max(slices.Collect(maps.Values(missing))))
	}
	return all
}

// addLatencies measures the sends, and the requests for settings, that ended after the first fault began.
func (f *facts) addLatencies(all map[string]string) {
	sends, settings := map[string][]time.Duration{}, map[string][]time.Duration{}
	fault := f.firstFault()
	for i := range f.result.History {
		op := &f.result.History[i]
		took := time.Duration(op.Return - op.Call)
		switch {
		case time.Duration(op.Return) <= fault:
		case op.Kind == linearizability.Send:
			sends[op.Queue] = append(sends[op.Queue], took)
		case isAboutSettings(op):
			settings[op.Queue] = append(settings[op.Queue], took)
		}
	}
	for name, byQueue := range map[string]map[string][]time.Duration{"send": sends, "request for settings": settings} {
		var slowest time.Duration
		slowQueues := 0
		for _, took := range byQueue {
			slowest = max(slowest, slices.Max(took))
			if slices.Max(took) >= longWait {
				slowQueues++
			}
		}
		if len(byQueue) > 0 {
			all["slowest "+name] = latency(slowest)
			all["queues with a slow "+name] = grouped(slowQueues)
		}
	}
	if len(sends) > queuesShown {
		return
	}
	for queue, took := range sends {
		all["slowest send to "+queue] = latency(slices.Max(took))
	}
}

// addMedians measures the successful sends during the faults, as Cost does.
func (f *facts) addMedians(all map[string]string) {
	sends, _ := f.sendsDuringFaults()
	if len(sends) > queuesShown {
		return
	}
	for queue, took := range sends {
		slices.Sort(took)
		all["median send to "+queue] = latency(took[len(took)/2])
	}
}

// addTimeouts adds the visibility timeout of the story's message, and how much of it was left at a second receive.
func (f *facts) addTimeouts(all map[string]string) {
	operations, messages := f.shown(f.end)
	for _, i := range operations {
		op := &f.result.History[i]
		if op.Kind != linearizability.Receive {
			continue
		}
		all["visibility timeout"] = fmt.Sprintf("%d s", op.VisibilitySeconds)
		if _, left, _ := f.holder(i, messages); left > rivalry {
			all["timeout left"] = tenths(left)
		}
	}
}

func latency(d time.Duration) string { return milliseconds(float64(d) / float64(time.Millisecond)) }

// grouped writes a count with commas between the thousands.
func grouped(n int) string {
	if n < 1000 {
		return strconv.Itoa(n)
	}
	return fmt.Sprintf("%s,%03d", grouped(n/1000), n%1000)
}
