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
		story: FaultStory{"A cut separates %s from %s.",
			"No packets pass between the two sides. Neither side can know whether the other one still works.",
			"The cut is over: %s can reach %s again."},
		draw: (*drawer).sides},

	{kind: CutOneWay, term: "network partition", traits: lasts | staysOnLinks, about: "packets pass in one direction only",
		story: FaultStory{"Packets from %s get lost.", "Those in the other direction arrive.",
			"Packets from %s arrive again."},
		draw: (*drawer).sides},

	{kind: Ring, term: "network partition", traits: lasts, about: "each host reaches only its two neighbours",
		story: FaultStory{"Each of %s reaches only its two neighbours.", "All of them work, and no two see the same cluster.",
			"All hosts reach each other again."},
		draw: func(d *drawer, f *Fault) {
			f.On = d.all([]string{RoleBackend, RoleMetadata}[d.random.IntN(2)])
		}},

	{kind: ZoneOutage, term: "network partition", traits: lasts | everywhere, about: "a data center is cut off",
		story: FaultStory{"The data center with %s is cut off.", "The other data centers must do the work.",
			"The data center with %s is back."},
		draw: func(d *drawer, f *Fault) {
			f.Arg = int64(d.random.IntN(d.Topology.Zones))
		}},

	{kind: ResetAll, term: "broken connections", traits: timed,
		about: "all connections between hosts are reset, and then Arg times more within For",
		story: FaultStory{"Connections from %s to %s break.",
			"Answers on their way are lost. Whoever waits for one cannot know whether the work was done.", ""},
		draw: func(d *drawer, f *Fault) { // a single reset seldom meets a call under way
			if f.On = d.target(); d.random.IntN(2) == 0 {
				f.On, f.And = d.all(RoleFrontend), d.all(RoleBackend)
			}
			f.Arg = int64(d.random.IntN(resetsMax))
		}},

	{kind: HalfOpen, term: "broken connections",
		about: "a middlebox forgets connections: both sides believe in them, packets vanish",
		story: FaultStory{"The connections of %s die, and nobody notices.",
			"Both ends believe in them, and what they send vanishes.", ""},
		draw: func(d *drawer, f *Fault) { f.On = d.target() }},

	{kind: OneWayClose, term: "broken connections", about: "connections are closed in one direction",
		story: FaultStory{"The connections of %s are closed in one direction.", "One end is done, and the other one goes on.",
			""},
		draw: func(d *drawer, f *Fault) { f.On = d.target() }},

	{kind: Lag, term: "network delay", traits: lasts, about: "packets take Arg milliseconds longer",
		story: FaultStory{"Packets to and from %s are late.", "A host that is slow to answer looks like a dead one.",
			"Packets to and from %s are on time again."},
		draw: func(d *drawer, f *Fault) {
			f.On, f.Arg = d.target(), 1+int64(d.exponential(80))
			if d.random.IntN(5) == 0 { // a pair of hosts that stays slow
				f.On, f.And, f.Stays, f.For = []string{d.pick(RoleBackend)}, []string{d.pick(RoleFrontend)}, true, 0
				f.Arg = min(f.Arg, slowPairMaxMs)
			}
		}},

	{kind: Clog, term: "network delay", traits: lasts, about: "packets are held back and let go in another order",
		story: FaultStory{"Packets from %s are held back.", "Later they arrive together, and in another order.",
			"The packets from %s are let go."},
		draw: func(d *drawer, f *Fault) { d.sides(f); f.For = min(f.For, 3*time.Second) }},

	{kind: ClosedPort, term: "network partition", traits: lasts | staysOnLinks,
		about: "a firewall drops incoming connections, and outgoing ones work",
		story: FaultStory{"A firewall drops the connections to %s.", "Connections in the other direction work.",
			"Connections to %s work again."}},

	{kind: NoNewConnections, term: "network partition", traits: lasts | staysOnLinks,
		about: "a firewall drops new incoming connections, and open ones work",
		story: FaultStory{"A firewall drops new connections to %s.", "Connections that are open work.",
			"New connections to %s work again."}},

	{kind: SmallOnly, term: "packet loss", traits: lasts | staysOnLinks,
		about: "packets of more than Arg bytes are lost, as with a wrong MTU",
		story: FaultStory{"Large packets between %s are lost.",
			"Small ones arrive, so the hosts hear each other and cannot send much.", "Large packets between %s arrive again."},
		draw: func(d *drawer, f *Fault) { d.sides(f); f.Arg = 600 + int64(d.exponential(800)) }},

	{kind: Kill, term: "crash", traits: endsPrograms, about: "a process is killed and started again",
		story: FaultStory{"The program on %s is killed.", "It starts again at once, and finds what was on the disk.", ""},
		draw:  func(d *drawer, f *Fault) { f.On = d.target() }},

	{kind: KillAtCall, term: "crash", traits: endsPrograms, about: "a process is killed at its Arg-th system call",
		story: FaultStory{"The program on %s is killed in the middle of its work.",
			"It starts again at once, and finds what was on the disk.", ""},
		draw: func(d *drawer, f *Fault) { f.On, f.Arg = d.target(), d.calls() }},

	// By chance some of what was not synced survives. With an Arg nothing does.
	{kind: Power, term: "power loss", traits: lasts | endsPrograms | staysOnHosts,
		about: "a machine loses power, and with it what was not synced; it comes back after For",
		story: FaultStory{"The power fails at %s.", "What was only in memory is gone.", "The power is back at %s."},
		draw:  func(d *drawer, f *Fault) { f.On = d.target() }},

	{kind: PowerAtCall, term: "power loss", traits: endsPrograms,
		about: "a machine loses power at its program's Arg-th system call, for a second",
		story: FaultStory{"The power fails at %s, in the middle of its work.", "What was only in memory is gone.", ""},
		draw:  func(d *drawer, f *Fault) { f.On, f.Arg = d.target(), d.calls() }},

	{kind: PowerAll, term: "power loss", traits: lasts | everywhere, about: "all machines lose power at once",
		story: FaultStory{"The power fails everywhere.", "Only what is on disks is left.", "The power is back."},
		draw:  func(d *drawer, f *Fault) { f.For = min(f.For, 4*time.Second) }},

	{kind: Wipe, term: "disk loss", traits: lasts | endsPrograms | damagesData | losesDisks,
		about: "a machine dies and comes back with an empty disk, to rejoin",
		story: FaultStory{"The disk of %s is lost.", "The host comes back with an empty one, and has forgotten everything.",
			"%s starts again, with an empty disk."},
		draw: func(d *drawer, f *Fault) { f.On = d.victim() }},

	{kind: OldDisk, term: "disk loss", traits: lasts | endsPrograms | damagesData | losesDisks,
		about: "a machine comes back with the disk it had Arg milliseconds into the run",
		story: FaultStory{"An old copy takes the place of the disk of %s.",
			"The host has forgotten what came later, and does not know that.", ""},
		draw: func(d *drawer, f *Fault) {
			f.On, f.At, f.Arg = d.victim(), oldDiskAt, oldDiskImage.Milliseconds()
		}},

	{kind: Stop, term: "restart", traits: lasts | endsPrograms | staysOnHosts,
		about: "an operator stops a process in order and starts it again after For",
		story: FaultStory{"An operator stops %s.", "The program can finish what it has begun.",
			"An operator starts %s again."},
		draw: func(d *drawer, f *Fault) { f.On = d.target() }},

	{kind: Exchange, term: "upgrade", traits: endsPrograms,
		about: "an operator ends a program in order and starts that of the other version instead; if there is a For, the " +
			"first one comes back after it",
		story: FaultStory{"An operator starts another version of the program on %s.",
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
		story: FaultStory{"An operator wants to stop %s.", "Others take its work over first.",
			"An operator starts %s again."},
		draw: func(d *drawer, f *Fault) { f.On = []string{d.pick(RoleBackend)} }},

	{kind: HostRemoved, term: "membership change", traits: movesHosts | losesDisks,
		about: "an operator removes a backend host for good, when its replicas have moved away",
		story: FaultStory{"An operator removes %s for good.", "Its messages move to others first.", ""},
		draw: func(d *drawer, f *Fault) {
			f.On = []string{d.pick(RoleBackend)}
			if d.Topology.Spares = 1; d.Topology.Together { // three metadata hosts must be left
				f.On = []string{d.spare()}
			}
			d.Faults = append(d.Faults, Fault{At: firstFault, Kind: HostAdded, On: []string{d.spare()}})
		}},

	{kind: CellRemoved, term: "membership change", traits: everywhere | movesHosts | losesDisks,
		about: "an operator evacuates the last cell, and its machines are switched off for good",
		story: FaultStory{"An operator removes a whole cell of hosts.", "Its messages move to others first.", ""}},

	{kind: SlotsAdded, term: "membership change", traits: everywhere | movesHosts,
		about: "an operator gives each cell Arg more slots",
		story: FaultStory{"An operator adds slots.", "Hosts form new groups, and queues go there.", ""}},

	{kind: Growth, term: "membership change", traits: everywhere | movesHosts,
		about: "two machines join a single machine; with an Arg, the second is lost Arg milliseconds after its start, " +
			"then the first, and an operator removes both",
		story: FaultStory{"An operator lets two machines join the only one.", "They vote when both have copied everything.",
			""}},

	{kind: MetadataReplaced, term: "membership change", traits: movesHosts | losesDisks,
		about: "metadata hosts are lost one after the other, with their names, and an operator lets others take their " +
			"places; with an Arg, the first of these dies after Arg milliseconds",
		story: FaultStory{"%s are lost one after the other, with their names.",
			"An operator lets other machines take their places.", ""}},

	{kind: Pause, term: "frozen host", traits: timed | staysOnHosts, about: "a machine stands still",
		story: FaultStory{"Everything stands still on %s.",
			"To the others it looks dead. Later it goes on, and does not know that time has passed.",
			"Everything goes on again on %s."},
		draw: func(d *drawer, f *Fault) { f.On = d.target() }},

	{kind: SlowCPU, term: "slow CPU", traits: lasts, about: "everything takes a program Arg times as long",
		story: FaultStory{"The processor of %s is slow.", "The program does the right things, and is late.", ""},
		draw:  func(d *drawer, f *Fault) { f.On, f.Arg = d.target(), 2+int64(d.exponential(100)) }},

	{kind: FsyncError, term: "disk error", traits: losesDisks, about: "the next sync fails",
		story: FaultStory{"The disk of %s reports an error.", "Nobody can know which of the last writes are on it.", ""},
		draw:  func(d *drawer, f *Fault) { f.On = d.withDisk() }},

	{kind: WriteError, term: "disk error", traits: losesDisks, about: "the next write fails",
		story: FaultStory{"The disk of %s refuses a write.", "What should be stored is not.", ""},
		draw:  func(d *drawer, f *Fault) { f.On = d.withDisk() }},

	{kind: SlowDisk, term: "slow disk", traits: lasts, about: "the disk is Arg times as slow",
		story: FaultStory{"Disk writes are slow on %s.", "Everything that must be stored takes longer.", ""},
		draw:  func(d *drawer, f *Fault) { f.On, f.Arg = d.withDisk(), 2+int64(d.exponential(60)) }},

	{kind: SlowSync, term: "slow disk", traits: lasts | staysOnHosts, about: "each sync takes Arg milliseconds longer",
		story: FaultStory{"Syncs are slow on %s.", "Everything that must be durable takes longer.", ""}},

	{kind: FlakyDisk, term: "disk error", traits: lasts | damagesData | losesDisks,
		about: "one in Arg calls fails that read, list, make, rename or remove files",
		story: FaultStory{"The disk of %s fails now and then.", "Files cannot be read, made or removed.", ""}},

	{kind: HungDisk, term: "slow disk", traits: lasts | staysOnHosts,
		about: "the disk does not answer; with an Arg, from its next snapshot on",
		story: FaultStory{"The disk of %s does not answer.", "What waits for it waits on. The rest of the host works.", ""},
		draw:  func(d *drawer, f *Fault) { f.On = d.withDisk() }},

	{kind: HungReads, term: "slow disk", traits: lasts | staysOnHosts,
		about: "reads of backlogs hang, and the rest of the disk works",
		story: FaultStory{"Reads of stored messages hang on %s.", "The host can still write its log.", ""}},

	{kind: FullDisk, term: "full disk", traits: lasts | staysOnHosts, about: "Arg bytes are free on the disk",
		story: FaultStory{"The disk of %s is full.", "Nothing more can be stored there.", ""},
		draw: func(d *drawer, f *Fault) {
			if f.On, f.Arg = d.withDisk(), d.random.Int64N(1<<20); d.random.IntN(2) == 0 {
				f.On, f.Arg, f.For = d.all(RoleBackend), RoomLeast, d.FaultyPhase // which ends it
			}
		}},

	// With an Arg, so many bits flip among those that the journal got last.
	{kind: BitRot, term: "disk corruption", traits: damagesData | losesDisks, about: "a bit of the disk flips",
		story: FaultStory{"A bit flips on the disk of %s.", "What is read is not what was written.", ""},
		draw: func(d *drawer, f *Fault) {
			f.On = d.victim()
			d.readAgain(f, d.random.IntN(rotsMax))
		}},

	{kind: Misdirected, term: "disk corruption", traits: damagesData | losesDisks, about: "the next write goes elsewhere",
		story: FaultStory{"The disk of %s writes to a wrong place.",
			"What should be stored is not, and something else is destroyed.", ""},
		draw: func(d *drawer, f *Fault) { f.On = d.victim(); d.readAgain(f, 0) }},

	{kind: BacklogRot, term: "disk corruption", traits: damagesData,
		about: "the latest Arg parts of long backlogs rot on all disks, on each at other bytes",
		story: FaultStory{"The same messages rot on the disks of %s.", "Only together the hosts have every byte.", ""}},

	// Arg is a disk.Decay.
	{kind: FolderRot, term: "disk corruption", traits: lasts | endsPrograms | damagesData | losesDisks,
		about: "two machines are off, and their data rots in different places, so that an operator must repair one; on a " +
			"single machine, the newest snapshot of a replica rots",
		story: FaultStory{"The data of %s rots while the power is off.", "What one host has lost, another still has.",
			"The power of %s is back."}},

	{kind: StaleRead, term: "disk corruption", traits: losesDisks,
		about: "the next Arg reads return what was there before the last write: beyond the model",
		story: FaultStory{"The disk of %s returns old data.", "It is as if the last write had never happened.", ""}},

	{kind: LyingDisk, term: "disk corruption", traits: lasts | losesDisks,
		about: "syncs succeed without doing anything: beyond the model",
		story: FaultStory{"The disk of %s lies.", "It says that data is stored, and has not stored it.", ""}},

	{kind: WallJump, term: "clock skew", about: "the wall clock jumps by Arg milliseconds",
		story: FaultStory{"The clock of %s jumps.", "Hosts no longer agree what time it is.", ""},
		draw: func(d *drawer, f *Fault) {
			f.On, f.Arg = d.target(), int64(d.exponential(800))-800
			if d.random.Float64() < leapChance { // a wild clock, as after a bad answer of a time server
				f.On, f.Arg = d.victim(), leap.Milliseconds()
				if d.random.IntN(4) == 0 {
					f.Arg = -f.Arg
				}
			}
		}},

	{kind: ClockDrift, term: "clock skew", traits: lasts, about: "the clocks run faster by Arg millionths",
		story: FaultStory{"The clock of %s runs at a wrong speed.", "Hosts agree less and less what time it is.", ""},
		draw:  func(d *drawer, f *Fault) { f.On, f.Arg = d.target(), d.random.Int64N(10_000)-5000 }},

	{kind: StaleVIP, term: "stale virtual IP", traits: lasts | needsVIP,
		about: "clients hear nothing of a new holder of the virtual IP",
		story: FaultStory{"%s: new holders of the virtual IP are not heard of.",
			"Packets go on to the balancer that had it before.", "Clients hear of the new holder of the virtual IP."},
		draw: func(d *drawer, f *Fault) {
			f.On = d.all(RoleClient)[:1]
			d.Faults = append(d.Faults, Fault{At: f.At + f.For/4, For: f.For / 2, Kind: Power, On: []string{VIPHolder}})
		}},

	{kind: NoPeer, term: "network partition", traits: lasts | everywhere | needsVIP,
		about: "the balancers cannot see each other: both take the virtual IP",
		story: FaultStory{"The balancers lose sight of each other.",
			"To each of them the other one looks dead, so the second one takes the address that clients use.",
			"The balancers see each other again."},
		draw: func(*drawer, *Fault) {}},

	{kind: DestinationHung, term: "backup destination fault", traits: lasts | everywhere,
		about: "the destination of scheduled backups hangs; with an Arg, it is so many times slower instead",
		story: FaultStory{"The backup destination hangs, or is slow.", "The machines wait for it, and must still serve.",
			"The backup destination responds again."}},

	{kind: DestinationFull, term: "backup destination fault", traits: lasts | everywhere,
		about: "the destination of scheduled backups has only Arg bytes left",
		story: FaultStory{"The backup destination is full.", "New backups fail, so the old backups must stay.",
			"The backup destination has free space again."}},

	{kind: DestinationEmptied, term: "backup destination fault", traits: everywhere,
		about: "all scheduled backups are deleted",
		story: FaultStory{"The backup destination is emptied.", "The machines must notice that, and make a new backup.", ""}},
}
