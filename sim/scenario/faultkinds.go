package scenario

import "time"

// faultRow is all that scenarios and reports know of a kind of fault. The simulator carries the fault out with the
// method of the same name in sim/internal/faults.
type faultRow struct {
	kind   FaultKind
	term   string // what the line of a seed calls it, in the field's words. Related kinds share a term
	traits trait
	about  string // for "sim explain"
	story  FaultStory
	// draw chooses the hosts and the Arg. It is nil if seeds get the kind only with a feature, or never.
	draw func(d *drawer, f *Fault)
}

// trait is a property of a kind of fault.
type trait uint

const (
	lasts        trait = 1 << iota // it goes on until it is lifted
	timed                          // it has a duration, and ends by itself
	everywhere                     // it needs no hosts to happen to
	needsVIP                       // clients must use a virtual IP
	endsPrograms                   // so it cannot hit a client
	// a host may lose its disk or its replicas. Only this trait lets queues without a leader lose messages
	losesDisks
	damagesData  // a disk lacks something afterwards, so draw must choose a victim
	movesHosts   // an operator needs a console for it
	staysOnLinks // a Liveness can have it, and the hosts stay healthy
	staysOnHosts // a Liveness can have it
)

// faultRows has all kinds of faults. A new row with a draw, or another order, changes the faults of all seeds.
var faultRows = []faultRow{
	{kind: Cut, term: "network partition", traits: lasts | staysOnLinks,
		about: "no packets pass between two groups of hosts",
		story: FaultStory{"A network partition separates %s from %s.",
			"No packets pass between the two sides. Neither side can know whether the other is still up.",
			"The network partition heals: %s can reach %s again."},
		draw: (*drawer).sides},

	{kind: CutOneWay, term: "network partition", traits: lasts | staysOnLinks, about: "packets pass in one direction only",
		story: FaultStory{"Packets from %s are lost.", "Packets in the other direction still arrive.",
			"Packets from %s arrive again."},
		draw: (*drawer).sides},

	{kind: Ring, term: "network partition", traits: lasts, about: "each host reaches only its two neighbours",
		story: FaultStory{"Each of %s reaches only its two neighbours.",
			"All hosts are up, but no two have the same view of the cluster.",
			"All hosts reach each other again."},
		draw: func(d *drawer, f *Fault) {
			f.On = d.all([]string{RoleBackend, RoleMetadata}[d.random.IntN(2)])
		}},

	{kind: ZoneOutage, term: "network partition", traits: lasts | everywhere,
		about: "a data center is partitioned from the others",
		story: FaultStory{"The data center with %s is partitioned from the others.", "The other data centers must take over.",
			"The data center with %s is reachable again."},
		draw: func(d *drawer, f *Fault) {
			f.Arg = int64(d.random.IntN(d.Topology.Zones))
		}},

	{kind: ResetAll, term: "broken connections", traits: timed,
		about: "all connections between hosts are reset, and then Arg more times within For",
		story: FaultStory{"Connections from %s to %s are reset.",
			"Responses in transit are lost. A caller cannot know whether its request took effect.", ""},
		draw: func(d *drawer, f *Fault) { // a single reset seldom meets a call under way
			if f.On = d.target(); d.random.IntN(2) == 0 {
				f.On, f.And = d.all(RoleFrontend), d.all(RoleBackend)
			}
			f.Arg = int64(d.random.IntN(resetsMax))
		}},

	{kind: HalfOpen, term: "broken connections",
		about: "a middlebox drops its connection state: both sides think that the connections are open, but packets vanish",
		story: FaultStory{"The connections of %s die silently.",
			"Both ends think that they are open, but everything that they send is lost.", ""},
		draw: func(d *drawer, f *Fault) { f.On = d.target() }},

	{kind: OneWayClose, term: "broken connections", about: "connections are closed in one direction",
		story: FaultStory{"The connections of %s are closed in one direction.",
			"One end has finished, while the other keeps the connection open.",
			""},
		draw: func(d *drawer, f *Fault) { f.On = d.target() }},

	{kind: Lag, term: "network delay", traits: lasts, about: "packets take Arg milliseconds longer",
		story: FaultStory{"Packets to and from %s are delayed.", "A slow host is hard to tell from a dead host.",
			"Packets to and from %s are on time again."},
		draw: func(d *drawer, f *Fault) {
			f.On, f.Arg = d.target(), 1+int64(d.exponential(80))
			if d.random.IntN(5) == 0 { // a pair of hosts that stays slow
				f.On, f.And, f.Stays, f.For = []string{d.pick(RoleBackend)}, []string{d.pick(RoleFrontend)}, true, 0
				f.Arg = min(f.Arg, slowPairMaxMs)
			}
		}},

	{kind: Clog, term: "network delay", traits: lasts, about: "packets are held back and released in a different order",
		story: FaultStory{"Packets from %s are held back.", "Later they arrive in a burst, and in a different order.",
			"The packets from %s are released."},
		draw: func(d *drawer, f *Fault) { d.sides(f); f.For = min(f.For, 3*time.Second) }},

	{kind: ClosedPort, term: "network partition", traits: lasts | staysOnLinks,
		about: "a firewall drops incoming connections, but outgoing connections work",
		story: FaultStory{"A firewall drops the connections to %s.", "Connections in the other direction work.",
			"Connections to %s work again."}},

	{kind: NoNewConnections, term: "network partition", traits: lasts | staysOnLinks,
		about: "a firewall drops new incoming connections, but established connections work",
		story: FaultStory{"A firewall drops new connections to %s.", "Established connections still work.",
			"New connections to %s work again."}},

	{kind: SmallOnly, term: "packet loss", traits: lasts | staysOnLinks,
		about: "packets of more than Arg bytes are lost, as with a wrong MTU",
		story: FaultStory{"Large packets between %s are lost.",
			"Small packets arrive, so heartbeats work, but the hosts cannot replicate much data.",
			"Large packets between %s arrive again."},
		draw: func(d *drawer, f *Fault) { d.sides(f); f.Arg = 600 + int64(d.exponential(800)) }},

	{kind: Kill, term: "crash", traits: endsPrograms, about: "a process is killed and started again",
		story: FaultStory{"The process on %s is killed.", "It restarts after a second, and recovers from its disk.", ""},
		draw:  func(d *drawer, f *Fault) { f.On = d.target() }},

	{kind: KillAtCall, term: "crash", traits: endsPrograms, about: "a process is killed at its Arg-th system call",
		story: FaultStory{"The process on %s is killed in the middle of its work.",
			"It restarts after a second, and recovers from its disk.", ""},
		draw: func(d *drawer, f *Fault) { f.On, f.Arg = d.target(), d.calls() }},

	// By chance some of what was not synced survives. With an Arg nothing does.
	{kind: Power, term: "power loss", traits: lasts | endsPrograms | staysOnHosts,
		about: "a machine loses power and its unsynced writes; it comes back after For",
		story: FaultStory{"The power fails at %s.", "Everything that was not synced to disk may be lost.",
			"The power is back at %s."},
		draw: func(d *drawer, f *Fault) { f.On = d.target() }},

	{kind: PowerAtCall, term: "power loss", traits: endsPrograms,
		about: "a machine loses power for a second, at the Arg-th system call of its process",
		story: FaultStory{"The power fails at %s, in the middle of its work.",
			"Everything that was not synced to disk may be lost.", ""},
		draw: func(d *drawer, f *Fault) { f.On, f.Arg = d.target(), d.calls() }},

	{kind: PowerAll, term: "power loss", traits: lasts | everywhere, about: "all machines lose power at once",
		story: FaultStory{"The power fails everywhere.", "Only the data on the disks survives.", "The power is back."},
		draw:  func(d *drawer, f *Fault) { f.For = min(f.For, 4*time.Second) }},

	{kind: Wipe, term: "disk loss", traits: lasts | endsPrograms | damagesData | losesDisks,
		about: "a machine dies, and rejoins with an empty disk",
		story: FaultStory{"The disk of %s is lost.", "The host comes back with an empty disk, and has lost all its state.",
			"%s restarts with an empty disk."},
		draw: func(d *drawer, f *Fault) { f.On = d.victim() }},

	{kind: OldDisk, term: "disk loss", traits: lasts | endsPrograms | damagesData | losesDisks,
		about: "a machine comes back with the disk it had Arg milliseconds into the run",
		story: FaultStory{"The disk of %s is replaced by an old copy.",
			"The host has lost its later writes, and does not know it.", ""},
		draw: func(d *drawer, f *Fault) {
			f.On, f.At, f.Arg = d.victim(), oldDiskAt, oldDiskImage.Milliseconds()
		}},

	{kind: Stop, term: "restart", traits: lasts | endsPrograms | staysOnHosts,
		about: "an operator stops a process gracefully and starts it again after For",
		story: FaultStory{"An operator stops %s.", "The process can finish the requests in progress.",
			"An operator starts %s again."},
		draw: func(d *drawer, f *Fault) { f.On = d.target() }},

	{kind: Exchange, term: "upgrade", traits: endsPrograms,
		about: "an operator stops a process gracefully and starts the other version; with a duration, " +
			"the first version returns after For",
		story: FaultStory{"An operator starts another version of chasqui on %s.",
			"The old and the new version must work together.", ""}},

	{kind: HostAdded, term: "membership change", traits: movesHosts | losesDisks,
		about: "a backend host joins the running cluster",
		story: FaultStory{"An operator adds %s.", "The new host gets its share of the messages.", ""},
		draw: func(d *drawer, f *Fault) {
			d.Topology.Spares = 1
			f.On = []string{d.spare()}
		}},

	{kind: HostDrained, term: "membership change", traits: lasts | movesHosts,
		about: "an operator drains a host, stops it when that is safe, and starts it again after For",
		story: FaultStory{"An operator drains %s.", "Other hosts take over its work before it stops.",
			"An operator starts %s again."},
		draw: func(d *drawer, f *Fault) { f.On = []string{d.pick(RoleBackend)} }},

	{kind: HostRemoved, term: "membership change", traits: movesHosts | losesDisks,
		about: "an operator removes a backend host permanently, after its replicas have moved away",
		story: FaultStory{"An operator removes %s permanently.", "Its messages move to other hosts first.", ""},
		draw: func(d *drawer, f *Fault) {
			f.On = []string{d.pick(RoleBackend)}
			if d.Topology.Spares = 1; d.Topology.Together { // three metadata hosts must be left
				f.On = []string{d.spare()}
			}
			d.Faults = append(d.Faults, Fault{At: firstFault, Kind: HostAdded, On: []string{d.spare()}})
		}},

	{kind: CellRemoved, term: "membership change", traits: everywhere | movesHosts | losesDisks,
		about: "an operator evacuates the last cell, and its machines are switched off permanently",
		story: FaultStory{"An operator removes a whole cell of hosts.", "Its messages move to other hosts first.", ""}},

	{kind: SlotsAdded, term: "membership change", traits: everywhere | movesHosts,
		about: "an operator gives each cell Arg more slots",
		story: FaultStory{"An operator adds slots.", "The hosts form new Raft groups, and queues are placed in them.", ""}},

	{kind: Growth, term: "membership change", traits: everywhere | movesHosts,
		about: "two machines join a single machine; with an Arg, the second is lost Arg milliseconds after its start, " +
			"then the first, and an operator removes both",
		story: FaultStory{"An operator adds two machines to a single machine.",
			"They join as non-voters, and are promoted once both have caught up.",
			""}},

	{kind: MetadataReplaced, term: "membership change", traits: movesHosts | losesDisks,
		about: "metadata hosts are lost one after the other, and an operator replaces them with hosts of other names; " +
			"with an Arg, the first replacement dies after Arg milliseconds",
		story: FaultStory{"%s are lost permanently, one after the other.",
			"An operator replaces them with machines of other names.", ""}},

	{kind: Pause, term: "frozen host", traits: timed | staysOnHosts, about: "a machine freezes",
		story: FaultStory{"Everything freezes on %s.",
			"To the other hosts it looks dead. Later it resumes, unaware that time has passed.",
			"Everything resumes on %s."},
		draw: func(d *drawer, f *Fault) { f.On = d.target() }},

	{kind: SlowCPU, term: "slow CPU", traits: lasts, about: "the CPU is Arg times as slow",
		story: FaultStory{"The CPU of %s is slow.", "The process works correctly, but late.", ""},
		draw:  func(d *drawer, f *Fault) { f.On, f.Arg = d.target(), 2+int64(d.exponential(100)) }},

	{kind: FsyncError, term: "disk error", traits: losesDisks, about: "the next sync fails",
		story: FaultStory{"An fsync fails on %s.", "The host cannot know which of its last writes are on disk.", ""},
		draw:  func(d *drawer, f *Fault) { f.On = d.withDisk() }},

	{kind: WriteError, term: "disk error", traits: losesDisks, about: "the next write fails",
		story: FaultStory{"A disk write fails on %s.", "The data is not stored.", ""},
		draw:  func(d *drawer, f *Fault) { f.On = d.withDisk() }},

	{kind: SlowDisk, term: "slow disk", traits: lasts, about: "the disk is Arg times as slow",
		story: FaultStory{"Disk writes are slow on %s.", "Everything that must be stored takes longer.", ""},
		draw:  func(d *drawer, f *Fault) { f.On, f.Arg = d.withDisk(), 2+int64(d.exponential(60)) }},

	{kind: SlowSync, term: "slow disk", traits: lasts | staysOnHosts, about: "each sync takes Arg milliseconds longer",
		story: FaultStory{"Syncs are slow on %s.", "Everything that must be durable takes longer.", ""}},

	{kind: FlakyDisk, term: "disk error", traits: lasts | damagesData | losesDisks,
		about: "one in Arg calls to read, list, create, rename or remove a file fails",
		story: FaultStory{"The disk of %s fails intermittently.", "Some attempts to read, create or remove files fail.", ""}},

	{kind: HungDisk, term: "slow disk", traits: lasts | staysOnHosts,
		about: "the disk hangs; with an Arg, starting at its next snapshot",
		story: FaultStory{"The disk of %s hangs.",
			"Whatever waits for the disk is blocked. The rest of the host still works.", ""},
		draw: func(d *drawer, f *Fault) { f.On = d.withDisk() }},

	{kind: HungReads, term: "slow disk", traits: lasts | staysOnHosts,
		about: "reads of backlogs hang, but other disk operations work",
		story: FaultStory{"Reads of stored messages hang on %s.", "The host can still write its journal.", ""}},

	{kind: FullDisk, term: "full disk", traits: lasts | staysOnHosts, about: "Arg bytes are free on the disk",
		story: FaultStory{"The disk of %s is full.", "Nothing more can be stored there.", ""},
		draw: func(d *drawer, f *Fault) {
			if f.On, f.Arg = d.withDisk(), d.random.Int64N(1<<20); d.random.IntN(2) == 0 {
				f.On, f.Arg, f.For = d.all(RoleBackend), RoomLeast, d.FaultyPhase // which ends it
			}
		}},

	// With an Arg, so many bits flip among those that the journal got last.
	{kind: BitRot, term: "disk corruption", traits: damagesData | losesDisks, about: "a bit flips on the disk",
		story: FaultStory{"A bit flips on the disk of %s.", "A read returns different data than was written.", ""},
		draw: func(d *drawer, f *Fault) {
			f.On = d.victim()
			d.readAgain(f, d.random.IntN(rotsMax))
		}},

	{kind: Misdirected, term: "disk corruption", traits: damagesData | losesDisks, about: "the next write goes to the " +
		"wrong location",
		story: FaultStory{"The disk of %s writes to the wrong location.",
			"The data is not where it should be, and has overwritten other data.", ""},
		draw: func(d *drawer, f *Fault) { f.On = d.victim(); d.readAgain(f, 0) }},

	{kind: BacklogRot, term: "disk corruption", traits: damagesData,
		about: "the latest Arg parts of long backlogs are corrupted on all disks, at different bytes on each",
		story: FaultStory{"The same messages are corrupted on the disks of %s.",
			"No copy is intact, but together the hosts have every byte.", ""}},

	// Arg is a disk.Decay.
	{kind: FolderRot, term: "disk corruption", traits: lasts | endsPrograms | damagesData | losesDisks,
		about: "two machines are off, and their data is corrupted in different places, " +
			"so that an operator must repair one; on a single machine, the newest snapshot of a replica is corrupted",
		story: FaultStory{"The data of %s is corrupted while the power is off.", "What one host has lost, another still has.",
			"The power of %s is back."}},

	{kind: StaleRead, term: "disk corruption", traits: losesDisks,
		about: "the next Arg reads return the data from before the last write: outside the fault model",
		story: FaultStory{"The disk of %s returns stale data.", "It is as if the last write had never happened.", ""}},

	{kind: LyingDisk, term: "disk corruption", traits: lasts | losesDisks,
		about: "syncs succeed without doing anything: outside the fault model",
		story: FaultStory{"The disk of %s ignores fsync.", "It reports that data is durable, but has not stored it.", ""}},

	{kind: WallJump, term: "clock skew", about: "the wall clock jumps by Arg milliseconds",
		story: FaultStory{"The clock of %s jumps.", "Timeouts that rely on this clock alone would be wrong.", ""},
		draw: func(d *drawer, f *Fault) {
			f.On, f.Arg = d.target(), int64(d.exponential(800))-800
			if d.random.Float64() < leapChance { // a wild clock, as after a bad answer of a time server
				f.On, f.Arg = d.victim(), leap.Milliseconds()
				if d.random.IntN(4) == 0 {
					f.Arg = -f.Arg
				}
			}
		}},

	{kind: ClockDrift, term: "clock skew", traits: lasts, about: "the clocks run faster by Arg parts per million",
		story: FaultStory{"The clock of %s runs at the wrong speed.", "The clocks of the hosts drift apart.", ""},
		draw:  func(d *drawer, f *Fault) { f.On, f.Arg = d.target(), d.random.Int64N(10_000)-5000 }},

	{kind: StaleVIP, term: "stale virtual IP", traits: lasts | needsVIP,
		about: "clients do not learn that the virtual IP has moved",
		story: FaultStory{"%s: announcements of a new holder of the virtual IP are lost.",
			"Packets still go to the balancer that held it before.", "Clients learn the new holder of the virtual IP."},
		draw: func(d *drawer, f *Fault) {
			f.On = d.all(RoleClient)[:1]
			d.Faults = append(d.Faults, Fault{At: f.At + f.For/4, For: f.For / 2, Kind: Power, On: []string{VIPHolder}})
		}},

	{kind: NoPeer, term: "network partition", traits: lasts | everywhere | needsVIP,
		about: "the balancers cannot reach each other, so both take the virtual IP",
		story: FaultStory{"The balancers cannot reach each other.",
			"Each thinks that the other is dead, so the standby also takes the virtual IP.",
			"The balancers reach each other again."},
		draw: func(*drawer, *Fault) {}},

	{kind: DestinationHung, term: "backup destination fault", traits: lasts | everywhere,
		about: "the destination of scheduled backups hangs; with an Arg, it is that many times slower instead",
		story: FaultStory{"The backup destination hangs, or is slow.", "The machines wait for it, and must still serve.",
			"The backup destination responds again."}},

	{kind: DestinationFull, term: "backup destination fault", traits: lasts | everywhere,
		about: "the destination of scheduled backups has only Arg bytes left",
		story: FaultStory{"The backup destination is full.", "New backups fail, so the old backups must stay.",
			"The backup destination has free space again."}},

	{kind: DestinationEmptied, term: "backup destination fault", traits: everywhere,
		about: "all scheduled backups are deleted",
		story: FaultStory{"The backup destination is emptied.", "The machines must notice that, and make a new backup.", ""}},

	{kind: SubscriberDown, term: "subscriber outage", traits: lasts | everywhere,
		about: "the HTTP server that gets messages refuses connections; with an Arg, it responds with errors instead",
		story: FaultStory{"The application that gets messages is down.", "The frontends must retry their deliveries.",
			"The application is up again."}},
}
