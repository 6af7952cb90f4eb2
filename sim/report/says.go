package report

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"chasqui/linearizability"
	"chasqui/sim/outcome"
	"chasqui/sim/scenario"
)

// What the scenes of a lesson say, besides the steps of the story.

// simultaneous is how long before its scene a step may be without a time of its own.
const simultaneous = 50 * time.Millisecond

// say returns the sentences of a step for the scene at a moment. They leave out the name of the Raft group, because
// the picture shows no other.
func (p *pictured) say(s step, at time.Duration) [2]string {
	if s.kind == "reign" && (p.details.Votes || p.details.Entries) && len(s.hosts) == 1 {
		s.why = fmt.Sprintf("A majority has elected it for term %d.", p.reigns[s.index].term)
	}
	if s.kind == "reign" {
		s.why = strings.TrimSpace(s.why + " " + p.tellHandover(&p.reigns[s.index]))
	}
	if s.kind == "op" {
		group, server := p.visits[s.index].Group, p.served(s.index)
		if server >= 0 && group != p.group {
			s.why = strings.TrimSpace(s.why + " The leader of this queue is " + p.hosts[server].name + ".")
		}
	}
	if at-s.at > simultaneous {
		s.what = "At " + tenths(s.at) + ": " + s.what
	}
	if p.group == "" {
		return [2]string{s.what, s.why}
	}
	return [2]string{strings.ReplaceAll(s.what, " "+p.group, ""), strings.ReplaceAll(s.why, " "+p.group, "")}
}

// tellHandover names the leader that the story leaves out before a reign, because it handed its group over at once.
func (f *facts) tellHandover(r *reign) string {
	before := f.reignAt(r.group, r.from-handover/10)
	if before == nil || before.host == r.host || !f.handedOver(before) {
		return ""
	}
	return fmt.Sprintf("Before it, %s led from %s on.", f.hosts[before.host].name, tenths(before.from))
}

// untold returns steps for what has changed in the picture since the last scene, if none of this scene's steps tells
// it: which hosts run, which lead, and which have a fault.
func (p *pictured) untold(s *Scene, at time.Duration, told []step) []step {
	if p.before == nil {
		return nil
	}
	return slices.Concat(p.untoldRestarts(s, at, told), p.untoldLeaders(s, at, told), p.untoldRecoveries(s, at))
}

// untoldRestarts tells which processes have ended or started.
func (p *pictured) untoldRestarts(s *Scene, at time.Duration, told []step) (steps []step) {
	for h, host := range p.hosts {
		was, is := p.before[host.name], s.Hosts[host.name]
		var current life
		for _, l := range p.lives {
			if l.host == h && l.from <= at {
				current = l
			}
		}
		endTold, startTold := false, false
		for _, t := range told {
			if !slices.Contains(t.hosts, h) {
				continue
			}
			if t.kind == "span" {
				fault := &p.spans[t.index]
				stops := fault.reach == reachStill || p.runs(h, fault.from-1) && !p.runs(h, fault.from)
				endTold = endTold || stops && t.at == fault.from
				startTold = startTold || stops && t.at != fault.from
			}
			endTold = endTold || t.exits
		}
		switch {
		case is.State == silent && was.State != silent && !endTold:
			steps = append(steps, step{at: min(at, current.to), what: "The process on " + host.name + " is down."})
		case is.State != silent && (was.State == silent || endTold) && !startTold && current.number > 1:
			restart := step{at: current.from, what: "The process on " + host.name + " restarts."}
			if was.Copy != "" && is.Copy == "" && !p.deleted(p.about[0], at) {
				restart.why = "It no longer has the message."
			}
			steps = append(steps, restart)
		}
	}
	return steps
}

// untoldLeaders tells which hosts have begun or ceased to lead. A new leader implies the end of the old one.
func (p *pictured) untoldLeaders(s *Scene, at time.Duration, told []step) (steps []step) {
	if slices.ContainsFunc(told, func(t step) bool { return t.kind == "reign" }) {
		return nil
	}
	var ended []step
	for h, host := range p.hosts {
		was, is := p.before[host.name], s.Hosts[host.name]
		if was.Leads == is.Leads || is.State == silent {
			continue
		}
		latest := &reign{from: at, believed: at}
		for i, r := range p.reigns {
			if r.host == h && r.group == p.group && r.from <= at {
				latest = &p.reigns[i]
			}
		}
		if is.Leads {
			what := host.name + " now leads."
			steps = append(steps, step{at: latest.from, what: what, why: p.tellHandover(latest), hosts: []int{h}})
		} else {
			to := min(at, latest.believed)
			ended = append(ended, step{at: to, what: host.name + " no longer leads.", why: p.whyNoLeader(h, to)})
		}
	}
	if len(steps) > 0 {
		return steps
	}
	return ended
}

// whyNoLeader says that a host reaches no majority of the hosts with its role, if that is so.
func (f *facts) whyNoLeader(h int, at time.Duration) string {
	peers := f.ofRole(f.hosts[h].role)
	reached := 0
	for _, peer := range peers {
		if f.runs(peer, at) && !f.separated(h, peer, at) {
			reached++
		}
	}
	if reached > len(peers)/2 {
		return ""
	}
	return "It cannot reach a majority."
}

// untoldRecoveries tells the end of those faults for which the story has no words.
func (p *pictured) untoldRecoveries(s *Scene, at time.Duration) (steps []step) {
	recovered := map[string][]string{}
	for _, host := range p.hosts {
		was, is := p.before[host.name], s.Hosts[host.name]
		if was.Fault != "" && is.Fault == "" && is.State != silent {
			recovered[was.Fault] = append(recovered[was.Fault], host.name)
		}
	}
	for _, note := range slices.Sorted(maps.Keys(recovered)) {
		var last *span
		for i := range p.spans {
			if fault := &p.spans[i]; faultNote(fault.kind) == note && fault.lasts() && fault.to <= at {
				last = fault
			}
		}
		if last == nil {
			continue
		}
		if words, _ := last.kind.Story(); words.Ends == "" {
			what := fmt.Sprintf("The fault of %s ends: no more %s.", enumerate(recovered[note]), note)
			steps = append(steps, step{at: last.to, what: what})
		}
	}
	return steps
}

// addSteps adds the steps that only pictures have. first is the run that the scenes follow.
func (p *pictured) addSteps(first *pictured) {
	var added []step
	if len(first.breaches) > 0 {
		p.steps[0] = p.firstStep(first.steps[0].at)
		if b := &first.breaches[0]; b.Rule == outcome.RuleStorm {
			added = append(added, p.stormStep(b.at-time.Second/2))
		}
	}
	if p.details.Entries {
		added = append(added, p.earlyApplySteps()...)
	}
	if p.details.Midway && len(p.spans) > 0 {
		half := (p.spans[0].to - p.spans[0].from) / 2
		added = append(added, step{at: p.spans[0].from + half, what: "The fault has lasted for " + tenths(half) + "."})
	}
	if p.details.Recovery {
		added = append(added, p.recoverySteps()...)
	}
	last := len(p.steps) - 1
	added = slices.DeleteFunc(added, func(s step) bool { return s.at >= p.steps[last].at })
	p.steps = slices.Insert(p.steps, last, added...)
	slices.SortStableFunc(p.steps[1:len(p.steps)-1], func(a, b step) int { return cmp.Compare(a.at, b.at) })

	if later := len(p.faultsBefore(p.end)) - len(p.faultsBefore(p.faultsUntil)); p != first && later > 0 {
		p.steps[len(p.steps)-1].why += " This run also had " + count(later, "later fault") + ", not shown here."
	}
}

// recoverySteps returns a step for the first moment at which each queue has acknowledged a send that began after the
// first fault, and no slow or failing send is in progress. It returns no step if that never happens.
func (f *facts) recoverySteps() []step {
	fault := f.firstFault()
	queues := map[string]bool{}
	var acknowledged, troubled []*linearizability.Operation
	for i := range f.result.History {
		op := &f.result.History[i]
		if op.Kind != linearizability.Send {
			continue
		}
		queues[op.Queue] = true
		if op.Outcome != linearizability.OK || time.Duration(op.Return-op.Call) >= longWait {
			troubled = append(troubled, op)
		}
		if op.Outcome == linearizability.OK && time.Duration(op.Call) >= fault {
			acknowledged = append(acknowledged, op)
		}
	}
	slices.SortStableFunc(acknowledged, func(a, b *linearizability.Operation) int {
		return cmp.Compare(a.Return, b.Return)
	})
	accepts := map[string]bool{}
	for _, op := range acknowledged {
		accepts[op.Queue] = true
		inProgress := func(other *linearizability.Operation) bool {
			return other.Call <= op.Return && op.Return < other.Return
		}
		if len(accepts) == len(queues) && !slices.ContainsFunc(troubled, inProgress) {
			at := time.Duration(op.Return)
			return []step{{at: at, what: "All queues accept sends.", why: "The fault began " + tenths(at-fault) + " ago."}}
		}
	}
	return nil
}

// stormStep tells how busy the frontends are in the second of a retry storm.
func (f *facts) stormStep(at time.Duration) step {
	return step{
		at: at, hosts: f.ofRole(scenario.RoleFrontend), what: "The frontends look for leaders.",
		why: "In this second they make " + f.callsBefore(at) + " system calls.",
	}
}
