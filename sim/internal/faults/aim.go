package faults

import (
	"cmp"
	"regexp"
	"strconv"
	"strings"
	"time"

	"chasqui/sim/internal/cluster"
	"chasqui/sim/scenario"
	"chasqui/sim/witness"
)

// aimPause is the least time between the end of an aimed fault and its repetition. The operation can begin anew.
const aimPause = 300 * time.Millisecond

// aimer recognises the steps of operations in the logs of hosts, and begins the faults that wait for them.
type aimer struct {
	*Injector
	waiting []*aimed
	applied map[string]uint64 // the highest index, by group
	groups  map[string]string // the group of each partition, by "QUEUE.PARTITION"
}

// aimed is a fault that waits for a step from a time on.
type aimed struct {
	*scenario.Fault
	from time.Duration
	hits int
	on   []string // the hosts of the latest hit
}

func (in *Injector) takeAim() {
	a := &aimer{Injector: in, applied: map[string]uint64{}, groups: map[string]string{}}
	for i := range in.Scenario.Faults {
		if f := &in.Scenario.Faults[i]; f.Aim != nil {
			a.waiting = append(a.waiting, &aimed{Fault: f, from: f.At})
		}
	}
	if hooks := &in.cluster.Hooks; len(a.waiting) > 0 {
		in.Result.Aimed = map[scenario.Operation]int{}
		hooks.Applied, hooks.Logged = append(hooks.Applied, a.readEntry), append(hooks.Logged, a.readLine)
		hooks.BackupChanged = append(hooks.BackupChanged, a.readBackupChange)
		hooks.Typed = append(hooks.Typed, func() { a.step(scenario.Command, a.leader(witness.CatalogGroup), "") })
	}
}

func (a *aimer) leader(group string) string { return a.cluster.Witness.Leader(group) }

// operationOfCommand is by the names in backend/queue/kinds.go.
var operationOfCommand = map[string]scenario.Operation{
	"withhold": scenario.Backup, "migrate": scenario.Migration, "bring": scenario.Migration,
	"divide": scenario.Migration, "split": scenario.Migration,
	"fold": scenario.Spill, "unfold": scenario.Spill, "evict": scenario.Spill, "inline": scenario.Spill,
	"load": scenario.Spill, "fetch": scenario.Intake, "schedule": scenario.Intake,
	"configure": scenario.Change, "purge": scenario.Change, "drop": scenario.Change, "seek": scenario.Change,
}

// operationOfLine is by the messages of package replication.
var operationOfLine = map[string]scenario.Operation{
	"leads": scenario.Election, "handed over the leadership": scenario.Handover, "raises the level": scenario.Upgrade,
	"gives up the leadership, because another host has better links or a better disk":       scenario.Handover,
	"gives up the leadership, because this host's disk is full and those of others are not": scenario.Handover,
	"rejoining a group": scenario.Replacement,
}

var (
	commandHead = regexp.MustCompile(`^([a-z-]+)/queue=(\d+)/partition=(\d+)/(?:.*?/origin=([\d.]+))?`)
	managerStep = regexp.MustCompile(`^slot (\d+) (?:gets a replica on|gets replicas on|gives votes to|moves from \S+ to) ([\w-]+)`)
)

// readEntry looks at an entry when the first replica applies it.
func (a *aimer) readEntry(m *cluster.Member, fields map[string]string) {
	group, host := fields["group"], m.Spec.Name
	index, err := strconv.ParseUint(fields["index"], 10, 64)
	if a.Healed || err != nil || index <= a.applied[group] { // checkers.Applied reports the error
		return
	}
	a.applied[group] = index
	for command := range strings.SplitSeq(fields["commands"], ";") {
		head := commandHead.FindStringSubmatch(command)
		if head == nil { // of an early release
			continue
		}
		a.groups[head[2]+"."+head[3]] = group
		switch origin := head[4]; {
		case origin != "":
			a.step(scenario.Transfer, a.leader(a.groups[origin]), host)
		case strings.Contains(command, ":ofSubscription=1"):
			a.step(scenario.Intake, host, "")
		default:
			a.step(operationOfCommand[head[1]], host, "")
		}
	}
}

func (a *aimer) readLine(m *cluster.Member, fields map[string]string) {
	if step := managerStep.FindStringSubmatch(fields["msg"]); step != nil {
		a.step(scenario.Replacement, a.leader("slot-"+step[1]), step[2])
		return
	}
	switch operation := operationOfLine[fields["msg"]]; operation {
	case scenario.Handover:
		to, _, _ := strings.Cut(fields["to"], "#") // the number of the replica follows
		a.step(operation, m.Spec.Name, to)
	case scenario.Replacement:
		a.step(operation, a.leader(fields["group"]), m.Spec.Name)
	default:
		a.step(operation, m.Spec.Name, "")
	}
}

func (a *aimer) readBackupChange(change cluster.BackupChange) {
	switch {
	case change.Removed, change.Created && change.File == cluster.GoodMark:
		a.step(scenario.Rotation, change.By.Spec.Name, "")
	case change.Created:
		a.step(scenario.BackupWrite, change.By.Spec.Name, "")
	}
}

// step begins one fault that waits for the operation. A host that is not known is "", and the other host takes its
// part. The latest fault of the scenario comes first, so that an earlier fault does not use up all steps.
func (a *aimer) step(operation scenario.Operation, actor, partner string) {
	var f *aimed
	for _, w := range a.waiting {
		if w.Aim.During == operation && w.hits < w.Aim.Times && w.from <= a.World.Now() {
			f = w
		}
	}
	if f == nil || a.Healed || actor+partner == "" {
		return
	}
	if f.hits++; f.hits == 1 || !f.Aim.SameHosts {
		parts := map[string]string{scenario.Actor: cmp.Or(actor, partner), scenario.Partner: cmp.Or(partner, actor)}
		f.on = nil
		for _, name := range f.On {
			f.on = append(f.on, cmp.Or(parts[name], name))
		}
		f.on = cluster.NamesOf(a.cluster.Resolve(f.on))
	}
	f.from = a.World.Now() + f.Aim.After + f.For + aimPause
	a.World.After(f.Aim.After, func() { // a host's thread must not touch hosts
		if !a.Healed {
			a.Result.Aimed[operation]++
			a.inject(f.Fault, effectOf(f.Kind), f.on)
		}
	})
}
