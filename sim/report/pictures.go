package report

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"chasqui/linearizability"
	"chasqui/sim/outcome"
	"chasqui/sim/scenario"
)

// Pictures tell runs of one scenario step by step, side by side. A page draws them with cluster.js, whose names the
// fields have.
type Pictures struct {
	// Hosts are those that matter in each run.
	Hosts [][]PicturedHost `json:"hosts"`
	// Steps follow the first run. Each has a scene of every run.
	Steps [][]Scene `json:"steps"`
}

// PicturedHost is a host with its place.
type PicturedHost struct {
	Name string `json:"id"`
	Role string `json:"role"`
	Zone int    `json:"zone"`
}

// Scene is one run at a step. Says are pairs: what has happened since the last step, and what it means.
type Scene struct {
	AtMs   int64           `json:"at"`
	Says   [][2]string     `json:"says,omitempty"`
	Broken bool            `json:"broken,omitempty"`
	Hosts  map[string]Look `json:"hosts,omitempty"` // those of which there is something to see
	Arrows []Arrow         `json:"arrows,omitempty"`
	// Cuts are pairs of hosts that cannot reach each other, if these are few. Otherwise the hosts of one side are
	// Apart.
	Cuts [][2]string `json:"cuts,omitempty"`
	Rows []Row       `json:"rows,omitempty"`
}

// Look is what there is to see of a host.
type Look struct {
	Note  string `json:"note,omitempty"`
	State string `json:"state,omitempty"` // "troubled" or "silent"
	Fault string `json:"fault,omitempty"` // what troubles it
	Leads bool   `json:"leads,omitempty"`
	Flag  bool   `json:"flag,omitempty"`
	Apart bool   `json:"apart,omitempty"`
	Lit   bool   `json:"lit,omitempty"`
	Copy  string `json:"copy,omitempty"`
	Cell  int    `json:"cell,omitempty"` // of a backend host, from 1 on, if there are several
}

// Arrow is a request of a client, or the answer to one. State is "now", "lost", "waits" or "broken".
type Arrow struct {
	From  string `json:"from"`
	To    string `json:"to"`
	Text  string `json:"text"`
	State string `json:"state"`
}

// silent is the State of a host that does not run.
const silent = "silent"

const (
	// arrowShown is how long after its end a request still has an arrow.
	arrowShown = time.Second
	// waitShown is how long a send must have waited to be shown.
	waitShown = 300 * time.Millisecond
	// queuesShown is how many queues a scenario may have so that all are shown.
	queuesShown = 3
	// cutsShown is how many pairs of hosts a cut may separate so that each is shown.
	cutsShown = 4
)

// pictured is a run of which pictures are made.
type pictured struct {
	*facts
	details Details
	steps   []step
	told    int   // of the steps
	about   []int // messages
	queues  []string
	before  map[string]Look // what the last scene showed
	matter  map[string]bool // hosts of any run
}

// Picture makes pictures of runs.
func Picture(results ...*outcome.Result) *Pictures { return Illustrate(Details{}, results...) }

// Illustrate makes pictures of runs with some details. Without any, they follow a message and show requests that wait.
//
// The scenes follow the steps of the first run, and show the others at the same moments. If the first run has ended in
// a violation while another one continues, one more scene shows how that one ends.
func Illustrate(details Details, results ...*outcome.Result) *Pictures {
	p, matter := &Pictures{}, map[string]bool{}
	var runs []*pictured
	for _, r := range results {
		run := &pictured{facts: gather(r), details: details, matter: matter}
		runs = append(runs, run)
		run.findSteps(runs[0])
	}
	first := runs[0]
	last := len(first.steps) - 1
	for i, s := range first.steps[:last] {
		if first.steps[i+1].at <= s.at { // that of a breach is in whole milliseconds
			continue // they are one scene
		}
		var scenes []Scene
		for _, run := range runs {
			scenes = append(scenes, run.sceneAt(s.at))
		}
		p.Steps = append(p.Steps, scenes)
	}
	p.Steps = append(p.Steps, lastScenes(runs)...)
	for k, run := range runs {
		p.Hosts = append(p.Hosts, run.cast())
		run.omitUnseenLeader(&p.Steps[0][k], p.Hosts[k])
	}
	return p
}

// findSteps finds the story of a run. first is the run that the scenes follow, and may be the same.
func (p *pictured) findSteps(first *pictured) {
	p.anonymous = p.details != Details{} && !p.details.Message
	if p.anonymous {
		unfollowed := *p.result
		unfollowed.Followed = ""
		p.result = &unfollowed
	}
	switch {
	case p != first && len(first.breaches) > 0: // it is the same run without a mistake
		p.group = first.group
		p.clients = slices.ContainsFunc(first.steps, func(s step) bool { return s.kind == "op" })
		p.faultsUntil = first.lastMoment()
	case p != first || len(p.breaches) == 0 && p.details != Details{}:
		p.waits = first.waits
		p.faultsUntil = p.end
	}
	p.steps, p.about = p.facts.steps()
	p.addSteps(first)
	p.findQueues()
	if p != first {
		p.queues = first.queues
	}
}

// lastMoment is the time of the last scene. A breach is noted in whole milliseconds, so it is a millisecond later.
func (p *pictured) lastMoment() time.Duration { return p.steps[len(p.steps)-1].at + time.Millisecond }

// sceneAt returns the next scene, with the steps until a moment.
func (p *pictured) sceneAt(at time.Duration) Scene {
	from := p.told
	for p.told < len(p.steps)-1 && p.steps[p.told].at <= at {
		p.told++
	}
	return p.scene(at, p.steps[from:p.told])
}

// lastScene returns the scene with all remaining steps.
func (p *pictured) lastScene() Scene { return p.scene(p.lastMoment(), p.steps[p.told:]) }

// lastScenes returns the ends of the runs.
func lastScenes(runs []*pictured) [][]Scene {
	first := runs[0]
	scenes := []Scene{first.lastScene()}
	continues := func(run *pictured) bool { return run.lastMoment() > first.lastMoment()+time.Second }
	if len(first.breaches) == 0 || !slices.ContainsFunc(runs, continues) {
		for _, run := range runs[1:] {
			scenes = append(scenes, run.lastScene())
		}
		return [][]Scene{scenes}
	}
	stopped := scenes[0]
	stopped.Says = [][2]string{{"The story of this run has ended with the violation.", ""}}
	ends := []Scene{stopped}
	for _, run := range runs[1:] {
		scenes = append(scenes, run.sceneAt(first.lastMoment()))
		ends = append(ends, run.lastScene())
	}
	return [][]Scene{scenes, ends}
}

// omitUnseenLeader removes the leader from the sentences of the first scene, if the picture does not show it as such.
func (p *pictured) omitUnseenLeader(s *Scene, cast []PicturedHost) {
	for _, h := range p.hosts {
		seen := slices.ContainsFunc(cast, func(shown PicturedHost) bool { return shown.Name == h.name })
		if len(s.Says) > 0 && (!seen || p.showsShards()) {
			s.Says[0][1] = strings.TrimSuffix(s.Says[0][1], " "+h.name+" leads.")
		}
	}
}

// showsShards reports whether the picture marks the leaders of the shards, and not that of the story's group.
func (p *pictured) showsShards() bool {
	return p.details.Shards && p.result.Scenario.Topology.Shards > 0
}

// findQueues finds the queues that the story is about. If there are only a few, all of them are. So they are
// in a scene in the middle of a fault, which compares them.
func (p *pictured) findQueues() {
	for _, s := range p.steps {
		if s.kind != "op" {
			continue
		}
		if queue := p.result.History[s.index].Queue; !slices.Contains(p.queues, queue) {
			p.queues = append(p.queues, queue)
		}
	}
	if all := p.result.Scenario.Workload.Queues; len(all) <= queuesShown || p.details.Midway {
		p.queues = nil
		for i := range all {
			p.queues = append(p.queues, all[i].Name)
		}
	}
}

// cast returns the hosts that matter: those that a step is about, and their fellows that do the same.
func (p *pictured) cast() (all []PicturedHost) {
	roles := map[string]bool{}
	for _, h := range p.hosts {
		if p.matter[h.name] && h.role != roleClient {
			roles[h.role] = true
		}
	}
	if len(roles) == 0 {
		roles[scenario.RoleBackend] = true
	}
	for _, h := range p.hosts {
		if p.matter[h.name] || roles[h.role] {
			all = append(all, PicturedHost{h.name, h.role, h.zone})
		}
	}
	return all
}

// scene shows the run at a moment. now are the steps that lead to it.
func (p *pictured) scene(at time.Duration, now []step) Scene {
	s := Scene{AtMs: at.Milliseconds(), Hosts: map[string]Look{}, Cuts: p.cuts(at)}
	now = slices.DeleteFunc(slices.Clone(now), func(step step) bool {
		return step.kind == "reign" && !p.leads(&p.reigns[step.index], at) // it was over before the page shows it
	})
	lit := map[int]bool{}
	for _, step := range now {
		for _, h := range step.hosts {
			lit[h] = true
			if len(step.hosts) <= sideTold || p.details != (Details{}) {
				p.matter[p.hosts[h].name] = true
			}
		}
		switch {
		case step.kind == "op" && at-step.at < arrowShown:
			s.Arrows = append(s.Arrows, p.arrow(step.index, at, "now")...)
		case step.kind == "breach":
			s.Broken = true
			s.Arrows = p.proof(at) // which has the operations of the steps before
		}
	}
	for h := range p.hosts {
		look := p.look(h, at)
		look.Lit = lit[h]
		if look != (Look{}) {
			s.Hosts[p.hosts[h].name] = look
		}
	}
	s.Rows = p.rows(at, s.Broken)
	for _, added := range p.untold(&s, at, now) {
		place := slices.IndexFunc(now, func(step step) bool { return step.at > added.at || step.kind == "breach" })
		if place < 0 {
			place = len(now)
		}
		now = slices.Insert(now, place, added)
		for _, h := range added.hosts {
			p.matter[p.hosts[h].name] = true
		}
	}
	for _, step := range now {
		s.Says = append(s.Says, p.say(step, at))
	}
	if len(s.Arrows) == 0 && p.details == (Details{}) {
		var waited time.Duration
		s.Arrows, waited = p.waiting(at)
		if len(s.Says) == 0 && waited > 0 {
			s.Says = [][2]string{{"A producer waits.", "It has had no response for " + tenths(waited) + "."}}
		}
	}
	p.before = s.Hosts
	return s
}

// look returns what there is to see of a host at a moment.
func (p *pictured) look(h int, at time.Duration) (look Look) {
	runs := p.runs(h, at)
	look.Flag = p.holdsVIP(h, at)
	for i := range p.spans {
		s := &p.spans[i]
		if !p.inForce(s, at) && !p.rotten(s, h, at) {
			continue
		}
		small := s.on
		if len(s.and) > 0 && len(s.and) < len(s.on) {
			small = s.and
		}
		switch {
		case s.reach == reachNone:
			look.Apart = look.Apart || !s.pairs() && slices.Contains(small, h)
		case s.reach == reachStill && slices.Contains(s.on, h):
			runs = false
		case slices.Contains(s.on, h) && s.kind != "":
			look.State, look.Fault = "troubled", faultNote(s.kind)
		}
	}
	for i := range p.reigns {
		r := &p.reigns[i]
		if r.host != h || r.group != p.group || at < r.from || p.handedOver(r) {
			continue
		}
		if p.leads(r, at) {
			look.Leads, look.Note = true, "leads"
		} else if at < r.believed {
			look.Leads, look.Note = true, "thinks it leads"
		}
	}
	if p.showsShards() {
		look.Note = p.shardsLed(h, at)
		look.Leads = look.Note != ""
	}
	if p.result.Scenario.Topology.Cells > 1 && p.hosts[h].role == scenario.RoleBackend {
		look.Cell = p.cellOf(h)
	}
	if !runs {
		return Look{State: silent, Note: "down", Fault: look.Fault, Cell: look.Cell, Apart: look.Apart, Copy: p.copyOn(h, at)}
	}
	look.Copy = p.copyOn(h, at)
	return look
}

// rotten reports whether a fault has damaged the journal of a host, which has not started since and read it.
func (f *facts) rotten(s *span, h int, at time.Duration) bool {
	restarted := slices.ContainsFunc(f.lives, func(l life) bool { return l.host == h && s.from < l.from && l.from <= at })
	return s.kind == scenario.BitRot && s.from <= at && !restarted
}

// leads reports whether a reign that has begun goes on at a moment.
func (f *facts) leads(r *reign, at time.Duration) bool { return at < r.to || r.why == "" }

func (f *facts) runs(h int, at time.Duration) bool {
	return slices.ContainsFunc(f.lives, func(l life) bool {
		return l.host == h && l.from <= at && (at < l.to || l.ended == "")
	})
}

// pairs reports whether a cut is between so few hosts that each pair can be shown.
func (s *span) pairs() bool {
	return s.reach == reachNone && s.rest == restNone && len(s.on)*len(s.and) <= cutsShown
}

// cuts returns the pairs of hosts that cannot reach each other at a moment.
func (p *pictured) cuts(at time.Duration) (all [][2]string) {
	for i := range p.spans {
		s := &p.spans[i]
		if !s.pairs() || !p.inForce(s, at) {
			continue
		}
		for _, one := range s.on {
			for _, other := range s.and {
				pair := [2]string{p.hosts[min(one, other)].name, p.hosts[max(one, other)].name}
				if one != other && !slices.Contains(all, pair) {
					all = append(all, pair)
					p.matter[pair[0]], p.matter[pair[1]] = true, true
				}
			}
		}
	}
	return all
}

func (p *pictured) holdsVIP(h int, at time.Duration) bool {
	return slices.ContainsFunc(
		p.holds, func(held hold) bool {
			return held.host == h && held.from <= at && (at < held.to || held.to == p.end)
		},
	)
}

// copyOn says where a host has the message of the story.
func (p *pictured) copyOn(h int, at time.Duration) string {
	if len(p.about) != 1 || p.anonymous || p.deleted(p.about[0], at) {
		return ""
	}
	where := p.placeOn(h, p.about[0], at)
	return [...]string{outcome.Gone: "", outcome.InMemory: "memory", outcome.OnDisk: "disk"}[where]
}

// arrowTexts say what a request does, if the name of its kind does not.
var arrowTexts = map[linearizability.Kind]string{
	linearizability.GetAttributes: "reads settings", linearizability.SetAttributes: "changes settings",
}

// arrow shows an operation. It never crosses a cut: it begins at a frontend then, or gets lost.
func (p *pictured) arrow(i int, at time.Duration, state string) []Arrow {
	op := &p.result.History[i]
	client, server := p.threadHost(op.Client), p.served(i)
	if server < 0 && op.Outcome == linearizability.OK {
		server = p.servedWithoutVisit(op)
	}
	if state != "now" && server >= 0 && p.separated(client, server, at) {
		server = -1 // it did not come there yet
	}
	for k := len(p.reigns) - 1; k >= 0 && server < 0; k-- { // it waits for the latest leader that it can reach
		r := &p.reigns[k]
		if r.group == p.group && r.from <= at && p.runs(r.host, at) && !p.separated(client, r.host, at) {
			server = r.host
		}
	}
	if server < 0 { // how far it came is not known: to the virtual IP at least
		server = slices.IndexFunc(
			p.hosts,
			func(h host) bool { return p.holdsVIP(p.index[h.name], at) && !p.separated(client, p.index[h.name], at) },
		)
	}
	if client < 0 || server < 0 {
		return nil
	}
	if state == "now" && op.Outcome != linearizability.OK {
		state = "lost"
	}
	if p.separated(client, server, at) {
		client = slices.IndexFunc(p.hosts, func(h host) bool {
			f := p.index[h.name]
			return h.role == scenario.RoleFrontend && !p.separated(f, server, at) && !p.separated(f, client, at)
		})
		if client < 0 {
			return nil
		}
	}
	p.matter[p.hosts[client].name], p.matter[p.hosts[server].name] = true, true
	a := Arrow{p.hosts[client].name, p.hosts[server].name, cmp.Or(arrowTexts[op.Kind], string(op.Kind)), state}
	if op.Kind == linearizability.Receive {
		a.From, a.To = a.To, a.From
		if len(op.Messages) == 0 {
			a.Text = "nothing"
		}
	}
	return []Arrow{a}
}

// servedWithoutVisit returns the host that carried out an operation which is in no slot's log, -1 if that is not known:
// the leader that has a queue's settings, or the first host that had a message.
func (f *facts) servedWithoutVisit(op *linearizability.Operation) int {
	if r := f.reignAt(f.catalogGroup(op.Queue), time.Duration(op.Return)); r != nil && isAboutSettings(op) {
		return r.host
	}
	if message, ok := f.messages.named[op.Body]; ok && op.Kind == linearizability.Send && len(f.kept[message]) > 0 {
		return f.kept[message][0].host
	}
	return -1
}

// proof shows what a client had of the broken promise: what it did, or a receive that brought nothing.
func (p *pictured) proof(at time.Duration) (arrows []Arrow) {
	b := &p.breaches[0]
	if len(b.messages) > 0 && !p.received(b.messages[0]) {
		queue := p.result.History[p.messages.all[b.messages[0]].operations[0]].Queue
		for i := len(p.result.History) - 1; i >= 0; i-- {
			if op := &p.result.History[i]; op.Kind == linearizability.Receive && op.Queue == queue &&
				len(op.Messages) == 0 {
				return p.arrow(i, at, "broken")
			}
		}
	}
	for _, i := range b.operations[max(0, len(b.operations)-2):] {
		arrows = append(arrows, p.arrow(i, at, "broken")...)
	}
	return arrows
}

// waiting shows the send to each queue that has waited longest, and beside them one to each queue that takes messages
// meanwhile.
func (p *pictured) waiting(at time.Duration) (arrows []Arrow, longest time.Duration) {
	waits, works := map[string]int{}, map[string]int{}
	for i := range p.result.History {
		op := &p.result.History[i]
		called, returned := time.Duration(op.Call), time.Duration(op.Return)
		if op.Kind != linearizability.Send || called > at || returned < at-waitShown {
			continue
		}
		if old, known := waits[op.Queue]; returned > at && called < at-waitShown &&
			(!known || op.Call < p.result.History[old].Call) {
			waits[op.Queue] = i
		}
		if op.Outcome == linearizability.OK && returned <= at {
			works[op.Queue] = i
		}
	}
	if !slices.ContainsFunc(p.queues, func(queue string) bool { _, waiting := waits[queue]; return waiting }) {
		return nil, 0
	}
	for _, queue := range p.queues {
		if i, waiting := waits[queue]; waiting {
			longest = max(longest, at-time.Duration(p.result.History[i].Call))
			for _, a := range p.arrow(i, at, "waits") {
				a.Text = queue + " waits"
				arrows = append(arrows, a)
			}
		} else if i, working := works[queue]; working {
			for _, a := range p.arrow(i, at, "now") {
				a.Text = queue
				arrows = append(arrows, a)
			}
		}
	}
	return arrows, longest
}
