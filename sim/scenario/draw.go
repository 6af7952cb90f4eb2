package scenario

import (
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"chasqui/sim/witness"
	"chasqui/sim/workload"
	"chasqui/sim/world"
)

// Bounds of what is drawn.
const (
	firstFault               = 3 * time.Second
	recoveryTime             = 60 * time.Second
	sourceTime               = 60 * time.Second // for so long a frontend leaves a source alone that has failed often
	pushTime                 = 60 * time.Second // for so long a push may wait that has failed often
	flowTime                 = 60 * time.Second // a limited rate gives a slow consumer one message at a time
	distantFlowTime          = 60 * time.Second // and between distant zones a consumer needs 360 ms for each
	replacementTime          = 20 * time.Second // for about so long a metadata host takes the place of another
	segmentBytes             = 1 << 20
	largestSegmentBytes      = 4 << 20 // a journal with smaller segments refuses the largest message
	shortTransferChance      = 0.2
	requestsPerSecondDefault = 50
	networkChance            = 0.85
	mixedChance              = 0.25
	releaseChance            = 0.02
	slotsChance              = 0.2
	shardsChance             = 0.4 // of the seeds with one cell
	passOnChance             = 0.4
	sleepsMax                = 4
	laterDiskChance          = 0.5
	joinTime                 = 5 * time.Second // in which a new host mostly gets its data
	cellFaultsMax            = 4
	// In a part of the seeds the data centers are in different cities.
	distantChance = 0.1
	distant       = 30 * time.Millisecond
)

// Draw makes the scenario of a seed: a cluster, a workload, and faults of a few kinds that the seed picks (some seeds
// have none). What it draws stays within what the product promises to survive: the disks of at most one backend host
// and one metadata host are damaged, and then only those may stay broken. Or two of a role are damaged so that a repair
// loses nothing (folders.go). The number of the seed says which Size the scenario has.
func Draw(seed uint64) *Scenario {
	if IsStorm(seed) {
		return drawStorm(seed)
	}
	if beginsAlone(seed) {
		return drawAlone(seed)
	}
	if IsSmall(seed) {
		return drawSmall(seed).endWithDataCenters()
	}
	if world.Stream(seed, "draw/releases").Float64() < releaseChance {
		return drawRelease(seed)
	}
	topology := world.Stream(seed, "draw/topology")
	drawn := drawOn(seed, large, Topology{Balancers: 2, Frontends: 2,
		Backends: 3 + []int{0, 0, 0, 1, 2}[topology.IntN(5)], Slots: 2 + topology.IntN(3)})
	return drawn.thinEndings().sharpen(large).endWithDataCenters()
}

// drawOn draws a scenario for a cluster with the balancers, frontends, backends and slots of t.
func drawOn(seed uint64, bounds size, t Topology) *Scenario {
	t.Metadata, t.Clients, t.Zones = 3, 2, 3
	s := &Scenario{Seed: seed, Topology: t}
	drawStorage(&s.Topology, world.Stream(seed, "draw/storage"))
	s.Network = drawNetwork(world.Stream(seed, "draw/network"))
	s.Workload = workload.Draw(world.Stream(seed, "draw/workload"), requestsPerSecondDefault)
	s.drawFeatures(bounds)
	return s
}

func (d *drawer) backlog() {
	t := &d.Topology
	t.OpenMessages, t.RunMessages = []int{2, 8, 40}[d.random.IntN(3)], 1+d.random.IntN(8)
	t.OpenMessages = t.AmpleOpenMessages()
}

func (d *drawer) virtualIPs() {
	t := &d.Topology
	t.Balancers, t.VIPs, t.Zoned = 2, 1+d.random.IntN(3), d.random.IntN(2) == 0
	if t.Together { // the balancers that share an address must be in one zone
		t.Zones, t.Zoned = 1, true
	}
}

func (d *drawer) administrators() {
	if workload.DrawAdministrators(&d.Workload, d.random) {
		d.Topology.CooldownSeconds = 0
	}
}

// hasRelease reports whether a released version takes part.
func (s *Scenario) hasRelease() bool {
	_, released := ReleaseOf(s.Versions)
	return released
}

// work gives the workload all else that the cluster can do. Most seeds get a network of queues and topics.
func (d *drawer) work() {
	plan, seed := &d.Workload, d.Seed
	if d.Versions == "" {
		workload.DrawLimits(plan, world.Stream(seed, "draw/limits"))
	}
	if !slices.Contains(d.Kinds(), CellRemoved) { // queues without a leader stay in their cell
		workload.DrawLeaderless(plan, world.Stream(seed, "draw/leaderless"), requestsPerSecondDefault, d.disksStay())
	}
	workload.DrawFlow(plan, world.Stream(seed, "draw/flow"))
	if d.Network.Far == distant {
		plan.AddConsumersToLimitedQueues()
	}
	workload.DrawFIFO(plan, world.Stream(seed, "draw/fifo"))
	workload.DrawSource(plan, world.Stream(seed, "draw/source"))
	workload.DrawWebhooks(plan, world.Stream(seed, "draw/webhooks"))
	if random := world.Stream(seed, "draw/queues"); random.Float64() < networkChance {
		plan.Network = workload.DrawNetwork(random, d.Offers())
		workload.DrawBatchSizes(&plan.Network, world.Stream(seed, "draw/batch-sizes"))
		workload.DrawRedrives(&plan.Network, world.Stream(seed, "draw/redrives"))
		workload.DrawSignatures(&plan.Network, world.Stream(seed, "draw/signatures"))
		workload.DrawStrays(&plan.Network, world.Stream(seed, "draw/strays"))
		workload.DrawExtremes(&plan.Network, world.Stream(seed, "draw/extremes"))
	}
	if slices.ContainsFunc(plan.Network.Edges, func(e workload.Edge) bool { return e.Largest }) {
		d.Topology.SegmentBytes = largestSegmentBytes
	}
	d.Recovery, d.Topology.Applications = d.recoveryBound(), d.applications()
}

// recoveryBound returns the time in which the clients of a drawn scenario must get all messages.
func (s *Scenario) recoveryBound() time.Duration {
	plan, bound := &s.Workload, recoveryTime
	if slices.ContainsFunc(plan.Keepers, func(k workload.Keeper) bool { return k.Flow }) {
		if bound += flowTime; s.Network.Far == distant {
			bound += distantFlowTime
		}
	}
	// A source gets a minute more. With recoveryTime, that covers the visibility timeout there after a lost response.
	if slices.ContainsFunc(plan.Producers, func(p workload.Producer) bool { return p.Source != nil }) ||
		slices.ContainsFunc(plan.Network.Edges, func(e workload.Edge) bool { return e.Source != nil }) {
		bound += sourceTime
	}
	if plan.Network.NeedsApplication() {
		bound += pushTime
	}
	return bound
}

// drawRelease makes a scenario that begins with a release. It has only what the first one knows.
func drawRelease(seed uint64) *Scenario {
	s, err := Named([]string{releaseStopped, releaseKilled}[seed%2])
	if err != nil {
		panic(err)
	}
	s.Versions = Releases()[seed/2%uint64(len(Releases()))].Name()
	s.Seed, s.Network = seed, drawNetwork(world.Stream(seed, "draw/network"))
	drawStorage(&s.Topology, world.Stream(seed, "draw/storage"))
	return s
}

// disksStay reports whether all hosts come back with their disks.
func (s *Scenario) disksStay() bool {
	return !slices.ContainsFunc(s.Faults, func(f Fault) bool { return f.Stays && f.Kind != Lag || f.Kind.is(losesDisks) })
}

// KeepsLeaderless reports whether a queue without a leader keeps all that was acknowledged, and a backup has it
// although a host is away.
func (s *Scenario) KeepsLeaderless(queue string) bool {
	return s.disksStay() && !slices.ContainsFunc(s.Workload.Queues, func(q workload.Queue) bool {
		return q.Name == queue && q.Asynchronous
	})
}

// cells adds a second cell, with a few faults of its own. In half of the seeds an operator removes it.
func (d *drawer) cells() {
	d.Topology.Cells = 2
	all := d.inLaterCells()
	for range d.random.IntN(cellFaultsMax + 1) {
		f := Fault{At: d.between(firstFault, d.FaultyPhase).Round(time.Millisecond), For: d.lasting(), On: all}
		if f.Kind = []FaultKind{Cut, Kill, Power, Pause, SlowDisk}[d.random.IntN(5)]; f.Kind != Cut || d.random.IntN(2) == 0 {
			f.On = []string{all[d.random.IntN(len(all))]} // otherwise the cell is cut off from everything else
		}
		if f.Kind == SlowDisk {
			f.Arg = 2 + int64(d.exponential(60))
		}
		d.Faults = append(d.Faults, f)
	}
	if d.random.IntN(2) == 0 {
		d.Faults = append(d.Faults,
			Fault{Kind: CellRemoved, At: d.between(firstFault, d.FaultyPhase).Round(time.Millisecond)})
	}
	slices.SortStableFunc(d.Faults, func(a, b Fault) int { return int(a.At - b.At) })
}

// slots lets an operator add slots in a part of the seeds.
func (d *drawer) slots() {
	if d.random.Float64() < slotsChance {
		d.Faults = append(d.Faults, Fault{Kind: SlotsAdded, At: d.between(firstFault, d.FaultyPhase).Round(time.Millisecond),
			Arg: 1 + d.random.Int64N(4)})
		slices.SortStableFunc(d.Faults, func(a, b Fault) int { return int(a.At - b.At) })
	}
}

// metadata has a metadata host replaced in the seeds that can have it: hosts have keys, no other disk is lost, and no
// operator is busy with other hosts.
func (d *drawer) metadata() {
	if !d.Topology.HasHostKeys() || len(d.Faults) == 0 || d.MovesHosts() || !d.disksStay() {
		return
	}
	if d.Topology.Together && d.random.IntN(4) > 0 {
		return
	}
	d.addMetadataReplacement()
}

func (d *drawer) addMetadataReplacement() {
	f := Fault{Kind: MetadataReplaced, At: d.between(firstFault, d.FaultyPhase).Round(time.Millisecond),
		On: []string{d.pick(RoleMetadata)}}
	if d.Topology.SpareMetadata = 1; d.random.IntN(2) == 0 {
		d.Topology.SpareMetadata, f.Arg = 2, d.between(time.Second, replacementTime).Milliseconds()
	}
	d.Faults = append(d.Faults, f)
	slices.SortStableFunc(d.Faults, func(a, b Fault) int { return int(a.At - b.At) })
}

// shards puts the records of queues into shards in a part of the seeds. They then have no logs, and faults hit the
// leaders of shards too.
func (d *drawer) shards() {
	if d.Topology.Cells > 0 || slices.Contains(d.Kinds(), SlotsAdded) || slices.Contains(d.Kinds(), MetadataReplaced) {
		return
	}
	d.Topology.PassOn = d.random.Float64() < passOnChance
	if d.random.Float64() >= shardsChance {
		return
	}
	d.Topology.Shards = 1 + d.random.IntN(4)
	if d.random.IntN(3) == 2 && !d.Topology.Together && d.size == large {
		d.Topology.Metadata = 5
		for i := range d.Faults { // a host that stays deaf does not hear the further hosts either
			if f := &d.Faults[i]; f.Stays && f.Kind == CutOneWay && len(f.And) == 1 {
				f.On = d.everybodyBut(f.And[0])
			}
		}
	}
	for i := range d.Faults {
		for _, names := range [][]string{d.Faults[i].On, d.Faults[i].And} {
			if at := slices.Index(names, LeaderPrefix+witness.CatalogGroup); at >= 0 && d.random.IntN(3) > 0 {
				names[at] = LeaderPrefix + witness.ShardGroup(1+d.random.IntN(d.Topology.Shards))
			}
		}
	}
}

// versions lets a part of the seeds run two versions of the program. Some hosts begin with the other one. In half of
// these seeds all hosts get it, one after the other, so that the level may rise. Others go there and back at any time.
func (d *drawer) versions() {
	if d.random.Float64() >= mixedChance {
		return
	}
	d.Versions = VersionNext
	if d.random.IntN(2) == 0 {
		d.Versions = lastRelease().Name()
	}
	all := d.random.IntN(2) == 0
	for _, h := range d.Topology.Hosts() {
		if !h.Serves() {
			continue
		}
		f := Fault{Kind: Exchange, On: []string{h.Name}}
		switch begins := d.random.IntN(2) == 0; {
		case begins:
			d.Faults = append(d.Faults, f)
		case all:
			f.At = d.between(firstFault, d.FaultyPhase/2).Round(time.Millisecond)
			d.Faults = append(d.Faults, f)
		}
		if d.random.IntN(3) == 0 {
			f.At, f.For = d.between(firstFault, d.FaultyPhase).Round(time.Millisecond), d.lasting()
			d.Faults = append(d.Faults, f)
		}
	}
	slices.SortStableFunc(d.Faults, func(a, b Fault) int { return int(a.At - b.At) })
}

// drawStorage draws how soon logs become snapshots and segments of the journal are used again. With the defaults
// neither would happen within a seed, so a fifth of the seeds has them and the others have a small part of them.
func drawStorage(t *Topology, random *rand.Rand) {
	t.SnapshotEntries = []int{0, 15, 40, 100, 300}[random.IntN(5)]
	if t.SnapshotEntries > 0 {
		t.TrailingBytes = []int64{0, 4 << 10, 4 << 10, 64 << 10}[random.IntN(4)]
	}
	t.SegmentBytes = []int64{segmentBytes / 2, segmentBytes}[random.IntN(2)]
	t.CooldownSeconds = []int{0, 1, 3}[random.IntN(3)]
}

func drawNetwork(random *rand.Rand) Network {
	near := 50*time.Microsecond + time.Duration(random.Int64N(int64(100*time.Microsecond)))
	n := Network{
		Near: near, Far: near + time.Duration(random.Int64N(int64(2*time.Millisecond))),
		Jitter: time.Duration(math.Exp(random.Float64()*4)) * 10 * time.Microsecond,
	}
	if random.Float64() < distantChance {
		n.Far = distant
	}
	if random.Float64() < shortTransferChance {
		n.ShortReads, n.ShortWrites = 1+random.IntN(200), 1+random.IntN(200)
	}
	return n
}
