package report

import "chasqui/sim/scenario"

// faultWord describes a fault to a reader who does not know the simulator. The first %s stands for the hosts, and a
// second one for those on the other side.
type faultWord struct {
	begins, means string
	ends          string // empty if the end is not worth mentioning
}

// faultNotes are what a picture notes on a host that a fault has hit, if the name of the fault does not say it.
var faultNotes = map[scenario.FaultKind]string{
	scenario.Lag: "is slow to answer", scenario.SmallOnly: "hears little", scenario.ResetAll: "loses answers",
}

var faultWords = map[scenario.FaultKind]faultWord{
	scenario.Cut: {"A cut separates %s from %s.",
		"No packets pass between the two sides. Neither side can know whether the other one still works.",
		"The cut is over: %s can reach %s again."},
	scenario.CutOneWay: {"Packets from %s get lost.", "Those in the other direction arrive.",
		"Packets from %s arrive again."},
	scenario.Ring: {"Each of %s reaches only its two neighbours.",
		"All of them work, and no two see the same cluster.", "All hosts reach each other again."},
	scenario.ZoneOutage: {"The data center with %s is cut off.", "The other data centers must do the work.",
		"The data center with %s is back."},
	scenario.NoPeer: {"The balancers lose sight of each other.",
		"To each of them the other one looks dead, so the second one takes the address that clients use.",
		"The balancers see each other again."},
	scenario.StaleVIP: {"%s: new holders of the virtual IP are not heard of.",
		"Packets go on to the balancer that had it before.", "Clients hear of the new holder of the virtual IP."},
	scenario.ResetAll: {"Connections from %s to %s break.",
		"Answers on their way are lost. Whoever waits for one cannot know whether the work was done.", ""},
	scenario.HalfOpen: {"The connections of %s die, and nobody notices.",
		"Both ends believe in them, and what they send vanishes.", ""},
	scenario.OneWayClose: {"The connections of %s are closed in one direction.",
		"One end is done, and the other one goes on.", ""},
	scenario.Lag: {"Packets to and from %s are late.", "A host that is slow to answer looks like a dead one.",
		"Packets to and from %s are on time again."},
	scenario.SmallOnly: {"Large packets between %s are lost.",
		"Small ones arrive, so the hosts hear each other and cannot send much.", "Large packets between %s arrive again."},
	scenario.ClosedPort: {"A firewall drops the connections to %s.", "Connections in the other direction work.",
		"Connections to %s work again."},
	scenario.NoNewConnections: {"A firewall drops new connections to %s.", "Connections that are open work.",
		"New connections to %s work again."},
	scenario.Clog: {"Packets from %s are held back.", "Later they arrive together, and in another order.",
		"The packets from %s are let go."},

	scenario.Kill: {"The program on %s is killed.", "It starts again at once, and finds what was on the disk.", ""},
	scenario.KillAtCall: {"The program on %s is killed in the middle of its work.",
		"It starts again at once, and finds what was on the disk.", ""},
	scenario.Power:       {"The power fails at %s.", "What was only in memory is gone.", "The power is back at %s."},
	scenario.PowerAtCall: {"The power fails at %s, in the middle of its work.", "What was only in memory is gone.", ""},
	scenario.PowerAll:    {"The power fails everywhere.", "Only what is on disks is left.", "The power is back."},
	scenario.Stop: {"An operator stops %s.", "The program can finish what it has begun.",
		"An operator starts %s again."},
	scenario.Exchange: {"An operator starts another version of the program on %s.",
		"The old and the new version must work together.", ""},
	scenario.Pause: {"Everything stands still on %s.",
		"To the others it looks dead. Later it goes on, and does not know that time has passed.",
		"Everything goes on again on %s."},
	scenario.SlowCPU:    {"The processor of %s is slow.", "The program does the right things, and is late.", ""},
	scenario.WallJump:   {"The clock of %s jumps.", "Hosts no longer agree what time it is.", ""},
	scenario.ClockDrift: {"The clock of %s runs at a wrong speed.", "Hosts agree less and less what time it is.", ""},

	scenario.HostAdded: {"An operator adds %s.", "The new host gets its share of the messages.", ""},
	scenario.HostDrained: {"An operator wants to stop %s.", "Others take its work over first.",
		"An operator starts %s again."},
	scenario.HostRemoved: {"An operator removes %s for good.", "Its messages move to others first.", ""},
	scenario.CellRemoved: {"An operator removes a whole cell of hosts.", "Its messages move to others first.", ""},
	scenario.MetadataReplaced: {"%s are lost one after the other, with their names.",
		"An operator lets other machines take their places.", ""},
	scenario.SlotsAdded: {"An operator adds slots.", "Hosts form new groups, and queues go there.", ""},

	scenario.Wipe: {"The disk of %s is lost.",
		"The host comes back with an empty one, and has forgotten everything.", "%s starts again, with an empty disk."},
	scenario.OldDisk: {"An old copy takes the place of the disk of %s.",
		"The host has forgotten what came later, and does not know that.", ""},
	scenario.FsyncError: {"The disk of %s reports an error.", "Nobody can know which of the last writes are on it.", ""},
	scenario.WriteError: {"The disk of %s refuses a write.", "What should be stored is not.", ""},
	scenario.SlowDisk:   {"Disk writes are slow on %s.", "Everything that must be stored takes longer.", ""},
	scenario.SlowSync:   {"Syncs are slow on %s.", "Everything that must be durable takes longer.", ""},
	scenario.HungDisk: {"The disk of %s does not answer.", "What waits for it waits on. The rest of the host works.",
		""},
	scenario.FullDisk:   {"The disk of %s is full.", "Nothing more can be stored there.", ""},
	scenario.BitRot:     {"A bit flips on the disk of %s.", "What is read is not what was written.", ""},
	scenario.BacklogRot: {"The same messages rot on the disks of %s.", "Only together the hosts have every byte.", ""},
	scenario.FolderRot: {"The data of %s rots while the power is off.", "What one host has lost, another still has.",
		"The power of %s is back."},
	scenario.FlakyDisk: {"The disk of %s fails now and then.", "Files cannot be read, made or removed.", ""},
	scenario.Misdirected: {"The disk of %s writes to a wrong place.",
		"What should be stored is not, and something else is destroyed.", ""},
	scenario.StaleRead: {"The disk of %s returns old data.", "It is as if the last write had never happened.", ""},
	scenario.LyingDisk: {"The disk of %s lies.", "It says that data is stored, and has not stored it.", ""},
}
