package sim

import (
	"chasqui/sim/outcome"
	"chasqui/sim/scenario"
	"chasqui/sim/workload"
)

// finishResult completes the result once the world has stopped.
func (r *run) finishResult() {
	res, trace := r.result, r.world.Trace()
	trace.End()
	res.Hash, res.Events, res.Records, res.Difference = trace.Hash(), trace.Count(), trace.Records(), trace.Difference()
	res.VirtualTime = r.world.Now()
	res.Stats = r.workload.Stats()
	res.History, res.Network = r.recorder.History(), r.workload.Passed()
	for _, m := range r.members {
		res.Hosts = append(res.Hosts, m.spec.Name)
	}
	if r.cutShort {
		return
	}
	if !r.restored { // otherwise that was done before
		if r.loss == nil || !r.loss.forks { // schedules go on, and a loss meets them too
			r.checkResponses(outcome.RuleAnswer, outcome.RuleSchedule)
		}
		r.verifyJournals()
	}
	r.checked[outcome.RuleAnswer] = res.Stats.Requests
	for _, e := range r.scenario.Workload.Whole().Edges {
		if e.Kind == workload.ScheduleEdge {
			r.checked[outcome.RuleSchedule]++
		}
	}
	r.result.JudgeHistory(r.scenario.HistoryOptions(r.scenario.ClockBound(), r.workload.Drained()), r.checked)
	r.auditApplied()
	r.checkAuditTrail()
	r.checkUsageReport()
	r.probes()
	for rule, number := range r.logChecker.Checked() {
		r.checked[rule] += number
	}
	res.Count(r.injected, r.effective, r.checked)
}

// checkResponses reports what the clients have found wrong since the last call, under a rule for answers and a rule for
// schedules.
func (r *run) checkResponses(answers, schedules string) {
	report := func(rule string, texts []string) {
		for _, text := range texts {
			if !r.reported[text] {
				r.reportViolation(rule, text)
			}
			r.reported[text] = true
		}
	}
	report(answers, r.workload.Violations())
	report(schedules, r.workload.Misscheduled())
}

// diskProbes are the disks' counters that show that a fault had an effect.
var diskProbes = map[string]scenario.FaultKind{
	"slow": scenario.SlowDisk, "hang": scenario.HungDisk, "sync error": scenario.FsyncError,
	"write error": scenario.WriteError, "full": scenario.FullDisk, "misdirected write": scenario.Misdirected,
	"stale read": scenario.StaleRead, "rot": scenario.BitRot, "lie": scenario.LyingDisk,
	"read error": scenario.FlakyDisk, "delayed sync": scenario.SlowSync,
}

// probes adds to the faults that happened those whose effect the disks and the network have counted.
func (r *run) probes() {
	for _, a := range r.active {
		r.countHeld(a)
	}
	for _, m := range r.members {
		if m.disk == nil {
			continue
		}
		for _, p := range m.disk.Probes() {
			if kind, ok := diskProbes[p.Name]; ok && p.Count > 0 {
				r.effective[kind] += int(p.Count)
			}
		}
	}
}
