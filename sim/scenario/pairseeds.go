package scenario

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"chasqui/sim/witness"
	"chasqui/sim/workload"
	"chasqui/sim/world"
)

// Every third small seed is a pair seed: it has about five features, and is tuned so that each State arises while they
// work. A round of roundSeeds pair seeds divides all features among its seeds. Every other round has an even number of
// voters, and lacks the features that exclude that. A new feature joins the rounds by itself.

const (
	pairEvery, roundSeeds = 3, 24
	// roundCandidates is how many scenarios a round chooses from. The rarest feature is in about 1 scenario of 200.
	roundCandidates = 600
	// warmUp has no faults, so that clients can create their queues and subscriptions, and the first backlog builds up.
	warmUp = 6 * time.Second
	// stepTime is about how long a cluster takes to recover from a fault.
	stepTime = 3 * time.Second
)

// isPairSeed reports whether a seed is a pair seed. No row of turns has such a seed.
func isPairSeed(seed uint64) bool { return IsSmall(seed) && (seed-SmallSeeds)%pairEvery == 1 }

// assignment is the part of a round that one seed has.
type assignment struct {
	candidate uint64 // the seed of a scenario that has the features
	features  []feature
}

// round is the number of a round.
type round uint64

func (r round) hasEvenVoters() bool { return r%2 == 1 }

// takes reports whether the round aims at a feature. An ending costs more than the rest of a seed, so only one kind of
// round has it.
func (r round) takes(feature string) bool {
	return r.hasEvenVoters() || !hasWord(lateFeatures, feature) || StatePair{feature, EvenVoters}.Impossible() != ""
}

// drawCandidate returns a scenario of the round. ok is false if it cannot get the round's states.
func (r round) drawCandidate(seed uint64) (s *Scenario, ok bool) {
	t := Topology{Balancers: 1, Frontends: 1 + int(seed%2), Backends: 3, Slots: 2}
	if r.hasEvenVoters() { // with a fifth host, the placement has a choice
		t.Backends, t.Replicas = 4+int(seed/2%3/2), 4
	}
	s = drawOn(seed, small, t)
	// The faults of directories and an old disk need quiet periods.
	needsQuiet := slices.ContainsFunc(s.Faults, func(f Fault) bool { return f.Kind == FolderRot || f.Kind == OldDisk })
	isEven := s.Topology.ReplicaCount()%2 == 0
	return s, isEven == r.hasEvenVoters() && !needsQuiet && s.Workload.HasHTTPSubscriber() && s.Validate() == nil
}

// latestRound caches the result of assign, which takes as long as hundreds of draws.
var latestRound struct {
	sync.Mutex
	round       round
	assignments []assignment
}

func (r round) assignments() []assignment {
	latestRound.Lock()
	defer latestRound.Unlock()
	if latestRound.assignments == nil || latestRound.round != r {
		latestRound.round, latestRound.assignments = r, r.assign()
	}
	return latestRound.assignments
}

// assign divides the features among the seeds of a round. Each seed takes the rarest feature that is left, with the
// candidate that has the most of the others.
func (r round) assign() (assignments []assignment) {
	rows, random := namedFeatures(), world.Stream(uint64(r), "pairs")
	var candidates []uint64
	having := map[string]map[uint64]bool{} // the candidates, by feature
	for len(candidates) < roundCandidates {
		seed := random.Uint64()
		s, ok := r.drawCandidate(seed)
		if !ok {
			continue
		}
		candidates = append(candidates, seed)
		for _, f := range rows {
			if !f.has(s) {
				continue
			}
			if having[f.name] == nil {
				having[f.name] = map[uint64]bool{}
			}
			having[f.name][seed] = true
		}
	}
	rows = slices.DeleteFunc(rows, func(f feature) bool { return having[f.name] == nil || !r.takes(f.name) })
	slices.SortStableFunc(rows, func(a, b feature) int { return cmp.Compare(len(having[a.name]), len(having[b.name])) })

	var left []feature
	for seedsLeft := roundSeeds; seedsLeft > 0; seedsLeft-- {
		if len(left) == 0 {
			left = slices.Clone(rows)
		}
		var best assignment
		for _, seed := range candidates {
			if !having[left[0].name][seed] {
				continue
			}
			has := slices.DeleteFunc(slices.Clone(left), func(f feature) bool { return !having[f.name][seed] })
			if len(has) > len(best.features) {
				best = assignment{seed, has}
			}
		}
		share := len(left)/max(1, seedsLeft-2) + 1 // the last seeds take what fits nowhere else
		best.features = best.features[:min(len(best.features), share, 2*len(rows)/roundSeeds)]
		left = slices.DeleteFunc(left, func(f feature) bool {
			return slices.ContainsFunc(best.features, func(taken feature) bool { return taken.name == f.name })
		})
		assignments = append(assignments, best)
	}
	random.Shuffle(roundSeeds, func(i, j int) { assignments[i], assignments[j] = assignments[j], assignments[i] })
	return assignments
}

// drawPairSeed reduces a candidate to the features of its assignment, and arranges the states.
func drawPairSeed(seed uint64) *Scenario {
	number := (seed - SmallSeeds) / pairEvery
	r := round(number / roundSeeds)
	assigned := r.assignments()[number%roundSeeds]
	s, _ := r.drawCandidate(assigned.candidate) // assign has checked it
	s.Seed = seed
	d := &drawer{Scenario: s, size: small, random: world.Stream(seed, "pair")}

	keepsDeadLetters := d.random.IntN(2) == 0 && s.Workload.HasSubscriberWithDeadLetters()
	keepsQueue := d.random.IntN(3) == 0 && s.Workload.HasQueueSubscriber()
	has := func(s *Scenario) bool {
		plan := &s.Workload
		return !slices.ContainsFunc(assigned.features, func(f feature) bool { return !f.has(s) }) &&
			plan.HasHTTPSubscriber() && (!keepsQueue || plan.HasQueueSubscriber()) &&
			(!keepsDeadLetters || plan.HasSubscriberWithDeadLetters())
	}
	d.reduceTo([]feature{{has: has}})
	d.Topology.Slots = max(2, d.Topology.Slots) // a topic and its subscriber can then fail separately
	workload.DrawRates(&d.Workload, d.random, smallRate)
	d.Recovery = d.recoveryBound()
	if d.BackupSchedule == nil || !d.aimAtSchedule() {
		d.thinFaults(has)
	}
	d.busyFeatures()
	d.arrangeBacklog()

	// The states follow one another. Under all their faults at once, no feature would work.
	steps := []func(at time.Duration) (end time.Duration){d.arrangeSubscriberOutage, d.arrangeDroppedLinks,
		d.arrangeSnapshots}
	if s.Workload.HasQueueSubscriber() {
		steps = append(steps, d.arrangeSlotOutage)
	}
	if r.hasEvenVoters() {
		steps = append(steps, d.chooseEvenVoters())
	}
	at := warmUp
	for _, i := range d.random.Perm(len(steps)) {
		at = steps[i](at + d.moment(0, time.Second))
	}
	d.FaultyPhase = max(d.FaultyPhase, at)
	if r.hasEvenVoters() {
		d.maybeSplitClocks()
	}
	slices.SortStableFunc(d.Faults, func(a, b Fault) int { return int(a.At - b.At) })
	return s
}

// isSevere reports whether a fault takes a host or its data away.
func (f Fault) isSevere() bool { return f.Stays || f.Kind.is(losesDisks|damagesData|movesHosts) }

// thinFaults removes the transient faults, and in half of the seeds the severe ones, as far as has stays true. The
// others begin after the warmUp.
func (d *drawer) thinFaults(has func(s *Scenario) bool) {
	drop := func(gone func(f Fault) bool) {
		thinner := *d.Scenario
		thinner.take(func(s *Scenario) {
			s.Faults, s.Haste = slices.DeleteFunc(slices.Clone(s.Faults), gone), false
		})
		if has(&thinner) && thinner.Validate() == nil {
			*d.Scenario = thinner
		}
	}
	if d.random.IntN(2) == 0 {
		drop(Fault.isSevere)
	}
	drop(func(f Fault) bool { return !f.isSevere() && f.Kind != Exchange })
	d.FaultyPhase += warmUp - firstFault
	for i := range d.Faults {
		if f := &d.Faults[i]; f.At > 0 {
			f.At += warmUp - firstFault
		}
	}
}

// busyFeatures lets dead letters, purges and pauses happen every few seconds.
func (d *drawer) busyFeatures() {
	d.manyDeadLetters()
	d.busyKeepers()
	if len(d.Workload.Administrators) == 0 { // the default permits only one purge in a run
		d.Topology.CooldownSeconds = 1
	}
	for i := range d.Workload.Keepers { // a queue must live long enough to get a backlog
		d.Workload.Keepers[i].Replace /= 4
	}
}

// arrangeBacklog lets the consumers rest for seconds, and leaves memory for only a few of the messages that pile up.
func (d *drawer) arrangeBacklog() {
	t := &d.Topology
	if !d.storesBodies() {
		t.OpenMessages = oneOf(d, []int{1, 2, 2, 4})
	}
	t.RunMessages = 1 + d.random.IntN(4)
	if d.Shortage == nil && !d.HasSickBacklog() { // these endings check the default with long backlogs of their own
		t.HeadersAhead = 1
	}
	if spill := earlySpill(); !d.hasRelease() && spill.possible(d.Scenario) { // only this moves a log to disk
		spill.draw(d)
	}
	d.Workload.BuildBacklogs()
}

// arrangeSubscriberOutage lets the application refuse connections, and then respond with errors.
func (d *drawer) arrangeSubscriberOutage(at time.Duration) (end time.Duration) {
	refuses := Fault{Kind: SubscriberDown, At: at, For: d.moment(stepTime, 2*stepTime)}
	fails := Fault{Kind: SubscriberDown, At: at + refuses.For + lastingMin, For: stepTime, Arg: 1}
	d.Faults = append(d.Faults, refuses, fails)
	return fails.At + fails.For
}

// arrangeSlotOutage takes the leader from a slot, so that a topic may not reach a subscribed queue.
func (d *drawer) arrangeSlotOutage(at time.Duration) (end time.Duration) {
	leader := LeaderPrefix + witness.SlotGroup(d.random.IntN(d.Topology.Slots))
	d.Faults = append(d.Faults, Fault{Kind: Power, At: at, For: aimedMax, On: []string{leader}})
	return at + stepTime
}

// arrangeDroppedLinks lets connections die silently, first during an operation of the features, and then all at once.
// Unlike a partition that heals, this blocks a caller without a timeout for ever. The clients keep their connections,
// or they would spend most of the run in timeouts.
func (d *drawer) arrangeDroppedLinks(at time.Duration) (end time.Duration) {
	hosts := namesWhere(d.Topology.Hosts(), func(h Host) bool { return h.Role != RoleClient })
	if operations, _ := d.operations(); len(operations) > 0 {
		d.Faults = append(d.Faults, Fault{Kind: HalfOpen, At: at, On: []string{Actor, Partner}, And: hosts,
			Aim: &Aim{During: oneOf(d, operations), Times: 1}})
	}
	d.Faults = append(d.Faults, Fault{Kind: HalfOpen, At: at + time.Second, On: hosts, And: hosts})
	return at + time.Second + stepTime
}

// arrangeSnapshots restarts all backend hosts when each slot has a snapshot.
func (d *drawer) arrangeSnapshots(at time.Duration) (end time.Duration) {
	d.Topology.SnapshotEntries = oneOf(d, []int{15, snapshotSoon})
	d.Faults = append(d.Faults, Fault{Kind: Kill, At: at, On: d.founders(RoleBackend)})
	return at + stepTime
}

// chooseEvenVoters may give two replicas, or four metadata hosts, to a seed that needs no spare replica. It returns the
// step that splits the voters into equal halves, of which neither may commit.
func (d *drawer) chooseEvenVoters() func(at time.Duration) (end time.Duration) {
	t, roles := &d.Topology, []string{RoleBackend}
	if !slices.ContainsFunc(d.Faults, Fault.isSevere) && t.Metadata == 3 && d.Liveness == nil && len(d.Losses) == 0 {
		if t.SpareMetadata == 0 && d.random.IntN(2) == 0 {
			t.Metadata, roles = 4, append(roles, RoleMetadata)
		}
		if !d.HasEnding() && d.random.IntN(2) == 0 {
			t.Replicas = 2
		}
	}
	return func(at time.Duration) time.Duration {
		f := Fault{Kind: Cut, At: at, For: stepTime}
		for _, role := range roles {
			hosts := d.founders(role)
			d.random.Shuffle(len(hosts), func(i, j int) { hosts[i], hosts[j] = hosts[j], hosts[i] })
			f.On, f.And = append(f.On, hosts[:len(hosts)/2]...), append(f.And, hosts[len(hosts)/2:]...)
		}
		d.Faults = append(d.Faults, f)
		return at + f.For + time.Second
	}
}

// maybeSplitClocks may set the clocks of half of a slot's voters a year ahead. They are no quorum, so the time of the
// slot must not follow them. The jump is permanent, so the seed must keep its voters. Half of such seeds keep
// exact clocks, because a jump makes the checkers tolerate seconds of clock skew in the whole run.
func (d *drawer) maybeSplitClocks() {
	keepsVoters := !slices.ContainsFunc(d.Faults, Fault.isSevere) && !d.HasEnding()
	if !keepsVoters || d.random.IntN(2) == 0 {
		return
	}
	hosts := d.founders(RoleBackend)
	d.random.Shuffle(len(hosts), func(i, j int) { hosts[i], hosts[j] = hosts[j], hosts[i] })
	half := hosts[:d.Topology.ReplicaCount()/2]
	d.Faults = append(d.Faults, Fault{Kind: WallJump, At: d.FaultyPhase - stepTime, On: half, Arg: leap.Milliseconds()})
}

// founders returns the hosts that have a role from the beginning.
func (d *drawer) founders(role string) []string {
	return namesWhere(d.storing(), func(h Host) bool { return h.Has(role) })
}
