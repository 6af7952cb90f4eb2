package scenario

import (
	_ "embed" // for named.txt
	"fmt"
	"slices"
	"strings"
	"time"

	"chasqui/sim/workload"
)

// Scenarios that begin with a release.
const releaseStopped, releaseKilled = "old-release", "old-release-killed"

//go:embed named.txt
var namedText string

// namedScenarios are in order of their names.
var namedScenarios = readNamed(namedText)

// readNamed reads what named.txt has.
func readNamed(text string) (all []NamedScenario) {
	for paragraph := range strings.SplitSeq(text, "\n\n") {
		var s NamedScenario
		for line := range strings.Lines(paragraph) {
			words := strings.Fields(line)
			switch {
			case words[0] == "#":
			case s.Name == "":
				s.Name, s.differs = words[0], besidesFaults[words[0]]
				s.alone = slices.Contains(withoutSteadyWork, s.Name)
			case line[0] != ' ':
				s.Description = strings.TrimSpace(s.Description + " " + strings.Join(words, " "))
			default:
				f, err := readFault(words)
				if err != nil {
					panic(fmt.Sprintf("named.txt, %s: %v", s.Name, err))
				}
				s.differs.Faults = append(s.differs.Faults, f)
			}
		}
		if s.Name != "" {
			all = append(all, s)
		}
	}
	return all
}

// withoutSteadyWork are scenarios whose clients do only what is said here.
var withoutSteadyWork = []string{
	"asynchronous-loss", "event-for-three-queues", "host-dies", "long-polls", "playground", "scheduled-backups",
	"slow-disk", "two-backends-away",
}

// manyRuns lets most messages of a long queue wait on the disks.
var manyRuns = Topology{SnapshotEntries: 100, OpenMessages: 16}

// oneMachine can grow to three.
var oneMachine = Topology{Together: true, Metadata: 1, SpareMetadata: newcomers, SnapshotEntries: 100, OpenMessages: 16}

// besidesFaults has what is special about scenarios besides their faults.
var besidesFaults = map[string]Scenario{
	"a-year": {Sleeps: 5, Topology: Topology{SnapshotEntries: 40, Consoles: 1}},
	"arriving": {
		Recovery: recoveryTime + sourceTime,
		Topology: Topology{SnapshotEntries: 100},
		Workload: workload.Plan{Arriving: []workload.Arriving{{Queue: "arriving.fifo", EveryMs: 60, ChangeMs: 4000,
			Source: workload.Source{Refused: 0.05, Slow: 0.1, Silent: 0.05, Empty: 0.2}}}},
	},
	"asynchronous-loss": {
		Topology: Topology{Frontends: 8}, // each stays with one backend host, and some should be with backend-1
		Workload: threeKinds(true),
	},
	"backlog":     {Topology: manyRuns, Workload: backlogs()},
	"backups":     {BackupEvery: 3 * time.Second, Topology: Topology{SnapshotEntries: 300}, Workload: backedUp()},
	"broken-link": staysBroken(Fault{Kind: Cut, On: []string{"serve-1"}, And: []string{"serve-2"}}),
	"cells": {
		Topology: Topology{SnapshotEntries: 100, OpenMessages: 16, MigrateEvery: time.Second, Cells: 2},
		Workload: backlogs(),
	},
	"clock-ahead":                   {Workload: longJobs()},
	"clock-set-back":                {Workload: threeKinds(true)},
	"closed-port":                   staysBroken(Fault{Kind: ClosedPort, On: []string{"serve-1"}}),
	"cluster-away":                  {Workload: shared()},
	"damaged-journals":              {Topology: manyRuns, Workload: threeKinds(false)},
	"disk-lost-under-a-wrong-clock": {Topology: Topology{Secured: true}},
	"disks-lost-in-turn":            {Topology: manyRuns, Workload: backlogs()},
	"drained-edge":                  {Topology: Topology{VIPs: 2}},
	"event-for-three-queues": {Topology: Topology{Slots: 6}, Workload: workload.Plan{Topics: []workload.Topic{
		{Name: "orders", EveryMs: 100, Queues: []workload.Subscriber{{Queue: "billing"}, {Queue: "mail"}, {Queue: "search"}}},
	}}},
	"flapping-leader":      {Yields: true},
	"founded-under-faults": {Topology: Topology{Together: true}},
	"full-disks": {
		Topology: Topology{SnapshotEntries: 300, OpenMessages: 16},
		Workload: workload.Plan{
			Queues: []workload.Queue{{Name: "uploads", VisibilitySeconds: 5}},
			Producers: []workload.Producer{{Queue: "uploads", Rate: 10, BatchMax: 1, BodyBytesMin: 50,
				BodyBytesMax: 500, Large: 1}},
			Consumers: []workload.Consumer{{Queue: "uploads", Max: 1, WaitSeconds: 5, ThinkMs: 1000}},
		},
	},
	"five-machines":     fiveMachines(),
	"full-follower":     backlogBeside(Fault{Kind: FullDisk, On: []string{"serve-1"}, Arg: RoomLeast}),
	"growth":            {Topology: oneMachine, Workload: threeKinds(false)},
	"growth-abandoned":  {Topology: oneMachine},
	"hung-reads":        backlogBeside(Fault{Kind: HungReads, On: []string{"serve-1"}}),
	"host-added":        {Topology: Topology{Spares: 1}},
	"host-dies":         {Workload: threeKinds(false)},
	"host-lost":         {Topology: Topology{Spares: 1}},
	"hosts-come-and-go": {Topology: Topology{Spares: 1}},
	"hung-and-away":     {Workload: reminders()},
	"log": {
		Topology: manyRuns,
		Workload: workload.Plan{Logged: []workload.Logged{
			{Queue: "events", EveryMs: 60, Groups: 2, Seek: 0.03, BodyBytesMax: 10_000},
			{Queue: "steps.fifo", FIFO: true, EveryMs: 60, Groups: 2, Seek: 0.03, BodyBytesMax: 10_000},
		}},
	},
	"long-delays":          {Topology: manyRuns, Workload: lateReminders()},
	"long-polls":           {Workload: quietQueue()},
	LossBacklog:            endsWith(LossBacklog, Topology{SnapshotEntries: 15, OpenMessages: 16}),
	LossCatalog:            endsWith(LossCatalog, Topology{}),
	LossCell:               endsWith(LossCell, Topology{Cells: 2}),
	LossDispensable:        endsWith(LossDispensable, Topology{SnapshotEntries: 15, OpenMessages: 2}),
	LossHosts:              endsWith(LossHosts, Topology{Backends: 4, Slots: 3, Replacements: LostHosts}),
	LossMetadataHost:       endsWith(LossMetadataHost, Topology{Secured: true, SpareMetadata: 1}),
	"lost-rack":            {Topology: Topology{VIPs: 4}},
	"metadata-host-missed": {Workload: manySettings()},
	"metadata-leader-away": {Workload: manySettings()},
	"metadata-replaced":    {Topology: Topology{Secured: true, SpareMetadata: 3, SnapshotEntries: 100}},
	"migrations": {
		Topology: Topology{SnapshotEntries: 100, OpenMessages: 16, MigrateEvery: 500 * time.Millisecond},
		Workload: workload.Plan{
			Queues: append(backlogs().Queues, workload.Queue{Name: "lines.fifo", VisibilitySeconds: 5, DedupPerGroup: true}),
			Producers: append(backlogs().Producers, workload.Producer{Queue: "lines.fifo", Rate: 8, BatchMax: 10,
				BodyBytesMin: 50, BodyBytesMax: 500, Groups: 12}),
			Consumers: append(backlogs().Consumers, workload.Consumer{Queue: "lines.fifo", Max: 10, WaitSeconds: 5, ThinkMs: 50,
				BatchDelete: true},
				workload.Consumer{Queue: "lines.fifo", Max: 3, WaitSeconds: 5, ThinkMs: 100}),
			Logged: []workload.Logged{{Queue: "log.fifo", FIFO: true, EveryMs: 60, Groups: 2, Seek: 0.01,
				BodyBytesMax: 10_000}},
		},
	},
	"mixed-versions":        {Versions: VersionNext, Topology: Topology{SnapshotEntries: 100}},
	"neighbours":            {Topology: Topology{VIPs: 3, Zoned: true}},
	"no-election":           {Workload: shared()},
	"no-leader":             {Topology: Topology{SnapshotEntries: 100}, Workload: withoutLeader()},
	"no-leader-undisturbed": {Workload: withoutLeader()},
	releaseStopped: {
		Versions: Releases()[0].Name(), Topology: Topology{SnapshotEntries: 100}, Workload: undeliverable(),
	},
	releaseKilled: {Versions: Releases()[0].Name(), Workload: reminders()},
	"playground":  {Topology: Topology{Slots: 1}, Workload: fewMessages(), NoSelfChecks: true},
	"pushed": {Workload: workload.Plan{Pushed: []workload.Pushed{
		{Queue: "pushed", EveryMs: 150, Refused: 0.2, Silent: 0.1},
		{Queue: "functions", Lambda: true, EveryMs: 150, Refused: 0.1, Silent: 0.1},
	}}},
	"rates":                {Workload: rates()},
	"relayed-registration": relayedRegistration(),
	"replaced-while-away":  {Topology: Topology{Spares: 1}},
	"restored-queue": {
		Topology: Topology{SnapshotEntries: 40},
		Workload: workload.Plan{Administrators: []workload.Administrator{
			{Queue: "orders", EveryMs: 1000, Delete: 0.8, AwayMs: 700, Again: 0.3},
			{Queue: "payments.fifo", EveryMs: 1500, Delete: 0.8, AwayMs: 1000, Again: 0.3, Impatient: 0.3},
		}},
	},
	"rotten-and-away": {Topology: Topology{Slots: 3}, Workload: reminders()},
	"rotten-backlog":  {Topology: manyRuns, Workload: backlogs()},
	"scheduled-backups": {
		BackupSchedule: &BackupSchedule{Every: 2 * time.Second, Keep: 1},
		Topology:       Topology{Together: true, Slots: 1, Consoles: 1},
		Workload:       fewMessages(),
		Faults: []Fault{{At: 7 * time.Second, Kind: Pause, For: holderPauseMax, On: []string{Actor},
			Aim: &Aim{During: Rotation, After: holderDelayMax / 2, Times: 1}}},
	},
	"schedules": {
		Topology: Topology{SnapshotEntries: 100},
		Workload: workload.Plan{Scheduled: []workload.Scheduled{
			{Queue: "often", EverySeconds: 2}, {Queue: "changed", EverySeconds: 3, Change: 0.2},
			{Queue: "seldom", EverySeconds: 5},
		}},
	},
	"shortage": {
		Topology: Topology{MaxMemory: 1, Consoles: 1}, FaultyPhase: time.Second,
		Shortage: &Shortage{Stored: ShapeInFlight, Times: 4, Messages: 120, Resident: ShapeSchedules},
	},
	"single-wrong-clock": {
		Topology:  Topology{Together: true, Metadata: 1, SpareMetadata: newcomers, SnapshotEntries: 100, Consoles: 1},
		Workloads: []string{wrongClock},
	},
	"slots-added": {
		Topology: Topology{SnapshotEntries: 100, OpenMessages: 16, MigrateEvery: time.Second, Cells: 2},
		Workload: backlogs(),
	},
	"slow-and-away": {Workload: reminders()},
	"slow-consumers": {Workload: workload.Plan{
		Queues: []workload.Queue{{Name: "slow.fifo", VisibilitySeconds: 1}},
		Producers: []workload.Producer{
			{Queue: "slow.fifo", Rate: 8, BatchMax: 3, BodyBytesMin: 50, BodyBytesMax: 500, Groups: 6},
		},
		Consumers: slices.Repeat([]workload.Consumer{
			{Queue: "slow.fifo", Max: 3, WaitSeconds: 5, ThinkMs: 50, Late: 0.3},
		}, 4),
	}},
	"slow-disk":   {Workload: threeKinds(false)},
	"slow-leader": staysBroken(Fault{Kind: SlowSync, On: []string{"serve-1"}, Arg: 400}),
	"source": {
		Recovery: recoveryTime + sourceTime,
		Topology: Topology{SnapshotEntries: 100},
		Workload: workload.Plan{Producers: []workload.Producer{
			{Queue: "orders", Rate: 10, BatchMax: 1, BodyBytesMin: 50, BodyBytesMax: 500, Marked: 0.5, Groups: 4,
				Source: &workload.Source{Refused: 0.1, Slow: 0.1, Silent: 0.1, Empty: 0.2, Repeated: 0.1, Forgotten: 0.2}},
		}},
	},
	"source-dead-letters": {
		Recovery: recoveryTime + sourceTime, Topology: Topology{SnapshotEntries: 100}, Workload: deadAtTheSource(),
	},
	"split-backlog": {
		Topology: Topology{SnapshotEntries: 100, OpenMessages: 16, MigrateEvery: 300 * time.Millisecond},
		Workload: groupedBacklogs(),
	},
	"split-brain": {Workload: waiting()},
	"stolen-key":  {Topology: Topology{Secured: true}},
	"throttled":   {Topology: Topology{QueueRate: 8}},
	"tiebreaker": {
		Topology: Topology{Together: true, Tiebreaker: true, Consoles: 1}, Losses: []string{LossDispensable},
		Liveness: &Liveness{Staying: []Fault{{Kind: CutOneWay, On: []string{"serve-2"}, And: []string{"serve-1"}}}},
	},
	"topics": {
		Topology: Topology{SnapshotEntries: 100},
		Workload: workload.Plan{Topics: []workload.Topic{
			{Name: "orders", EveryMs: 100, Queues: []workload.Subscriber{
				{Queue: "billing", Filtered: true, Leaves: 0.05}, {Queue: "stock", Raw: true, Filtered: true, OfBody: true},
				{Queue: "gone", DeletedMs: 16_000, DeadLetter: "undelivered"},
			}},
			{Name: "steps.fifo", EveryMs: 100, Queues: []workload.Subscriber{
				{Queue: "first.fifo"}, {Queue: "second.fifo", Raw: true, Filtered: true}, {Queue: "third"},
				{Queue: "fourth.fifo", DeletedMs: 18_000, DeadLetter: "undelivered.fifo"},
			}},
		}},
	},
	"two-backends-away":       {Workload: threeKinds(false)},
	"two-candidates":          {Topology: Topology{Slots: 6}}, // so that each restart is followed by several elections
	"two-metadata-hosts-away": {Topology: Topology{Metadata: 5}, Workload: manySettings()},
	"unheard-backends":        {Topology: Topology{SnapshotEntries: 15}},
	"webhooks": {Workload: workload.Plan{Producers: []workload.Producer{
		{Queue: "orders", Rate: 10, BatchMax: 1, BodyBytesMin: 50, BodyBytesMax: 500, Marked: 0.5, Posts: true},
	}}},
	"wiped-and-away": {Topology: Topology{Slots: 3}, Workload: reminders()},
}

// quietQueue has so few sends that only the end of a visibility timeout can wake a long poll in time.
func quietQueue() workload.Plan {
	const name = "quiet"
	return workload.Plan{
		Queues: []workload.Queue{{Name: name, VisibilitySeconds: 1}},
		Producers: []workload.Producer{
			{Queue: name, Rate: 0.2, Even: true, BatchMax: 1, BodyBytesMin: 50, BodyBytesMax: 500},
		},
		Consumers: []workload.Consumer{{Queue: name, Max: 1, WaitSeconds: 4, ThinkMs: 50, Forget: 0.6}},
	}
}
