// Package loss destroys more than the cluster can survive, and checks what an operator can save.
package loss

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"chasqui/sim/internal/cluster"
	"chasqui/sim/internal/harness"
	"chasqui/sim/outcome"
	"chasqui/sim/scenario"
	"chasqui/sim/workload"
	"chasqui/sim/world"
)

// Some runs end with permanent losses (Scenario.Losses), after all else has been judged. A client with queues of its
// own works meanwhile (workload.Stock), and the operator does what docs/disaster.md says. The hosts log each entry that
// they apply. So the simulator knows which messages are in what the operator has given up, and demands all others.

const (
	// RuleLossBounded: only what an operator has given up is lost or comes again. All else arrives once, and in order.
	RuleLossBounded = "loss-bounded"
	// RuleLossOvercome: the commands of the manual succeed, the queues work again, and the status has no new problem.
	RuleLossOvercome = "loss-overcome"
)

const (
	// lossTime bounds all that follows a loss, and calmWithin the wait for a healthy cluster before and after.
	lossTime, calmWithin = 5 * time.Minute, 90 * time.Second
	// lossPause is the time between two attempts of the operator, and statusInterval between two status checks.
	lossPause, statusInterval = 2 * time.Second, 5 * time.Second
	// lateWithin is how long a message may take to arrive when all works again.
	lateWithin = 30 * time.Second
)

// Losses destroys hosts or data permanently, and has an operator give them up.
type Losses struct {
	harness.Base
	// givenUp says that a part of a backlog is gone. The audit cannot follow from then on.
	givenUp bool
}

// loss is one permanent loss, with its operator and its client. Its methods run on threads of the operator.
type loss struct {
	*Losses
	name   string
	random *rand.Rand
	key    *workload.Key
	client *workload.Stock
	waits  string // what the operator waits for
	before lossStatus
	// log has the entries that hosts have applied since the start of this loss, and reached the highest index of
	// each host in each group.
	log     []lossEntry
	seen    map[cluster.LogPosition]bool
	reached map[[2]string]uint64
	// separatedIn has the term of each group at the moment when a host was cut off or switched off.
	separatedIn map[[2]string]uint64
	// dropped are the entries that the operator has given up, at the time droppedAt.
	dropped   []lossEntry
	droppedAt time.Duration
}

// lossStatus is what the operator reads of the status.
type lossStatus struct {
	cluster.SlotStatus
	Problems []cluster.Finding
	Survives struct {
		Host bool `json:"any_host"`
		Zone bool `json:"any_zone"`
		Text string
	}
	Metadata []struct {
		ID        string
		LastIndex uint64 `json:"last_index"`
	}
}

// Finale lets the losses happen.
func (w *Losses) Finale() error {
	if len(w.Scenario.Losses) == 0 || !w.Clients.Drained() || len(w.Result.Violations) > 0 ||
		!w.Needs(RuleLossBounded, RuleLossOvercome) {
		return nil
	}
	w.Clients.Stop() // the consumers of a restored cluster
	if !w.OriginalGone {
		w.CheckResponses(outcome.RuleAnswer, outcome.RuleSchedule)
	}
	// The loss takes more than the product promises to survive already.
	w.Faults.LiftAll()
	for _, name := range w.Scenario.Losses {
		if err := w.checkLoss(name); err != nil || len(w.Result.Violations) > 0 {
			return err
		}
	}
	return nil
}

func (w *Losses) checkLoss(name string) error {
	l := &loss{Losses: w, name: name, random: w.World.Stream(name), seen: map[cluster.LogPosition]bool{},
		reached: map[[2]string]uint64{}}
	w.Cluster.Hooks.Hide = l.note
	done := false
	w.Operator.Go("loss", func() {
		l.run()
		done = true
	})
	if w.Scenario.Topology.Together && w.Scenario.FrontendClockLeaps() {
		w.Operator.Go("clocks", func() {
			for ; !done; w.Operator.Sleep(statusInterval) {
				if l.clocksTie() {
					l.correctClocks()
				}
			}
		})
	}
	ended := func() bool { return done || len(w.Result.Violations) > 0 }
	err := w.Await(RuleLossOvercome, calmWithin+lossTime, ended, func() string {
		text := fmt.Sprintf("%s: after %v the operator still waits for %q", name, lossTime, l.waits)
		if l.client != nil {
			text += fmt.Sprintf(", and the client for %q", cluster.Excerpt(l.client.Waits))
		}
		return text
	})
	if l.client != nil {
		w.Checked[RuleLossBounded] += l.client.Checks
		for _, text := range l.client.Failures() {
			l.violate(RuleLossBounded, "%s", text)
		}
	}
	return err
}

// violate reports a broken rule, also in a restored cluster.
func (l *loss) violate(rule, format string, values ...any) {
	l.ViolateAlways(rule, l.name+": "+fmt.Sprintf(format, values...))
}

func (l *loss) run() {
	if l.Scenario.Topology.Protected {
		l.waits = "an access key"
		l.key = l.Cluster.CreateKey(l.Operator, 24*time.Hour)
	}
	for until := l.Operator.Now() + calmWithin; !l.isCalm(); l.Operator.Sleep(statusInterval) {
		if cause := l.Cluster.Ailment(); l.Operator.Now() > until && cause != "" { // otherwise checkLoss bounds the time
			l.FailPreparation(RuleLossOvercome, "the cluster is not healthy before "+l.name+": "+l.waits, cause)
			return
		}
	}
	l.Checked[RuleLossOvercome]++
	l.waits = "the client"
	switch l.name {
	case scenario.LossHosts:
		l.loseHosts()
	case scenario.LossCell:
		l.loseCell()
	case scenario.LossCatalog:
		l.loseCatalog()
	case scenario.LossMetadataHost:
		l.loseMetadataHost()
	case scenario.LossBacklog:
		l.loseBacklog()
	case scenario.LossDispensable:
		l.loseDispensable()
		return // no machine replaces the lost ones
	}
	l.client.CheckSettings()
	for until := l.Operator.Now() + calmWithin; !l.isHealthy(); l.Operator.Sleep(statusInterval) {
		if l.Operator.Now() > until {
			l.violate(RuleLossOvercome, "%v after the last command, the operator waits for %s", calmWithin, l.waits)
			return
		}
	}
	l.Cluster.Tell(nil, "operator", "the cluster is healthy again")
}

// drain demands all messages that are not lost.
func (l *loss) drain() {
	for until := l.Operator.Now() + lateWithin; ; {
		missing := l.client.Drain(l.fate)
		if missing == nil {
			return
		}
		if l.Operator.Now() > until {
			l.violate(RuleLossBounded, "%v does not arrive, and is not in what the operator has given up", missing)
			return
		}
	}
}

// do runs a command once.
func (l *loss) do(command ...string) workload.Ending {
	end := l.Cluster.Admin().Run(l.Operator, command, 0)
	l.waits = cluster.CommandName(command) + ": " + cluster.Excerpt(cluster.LastLine(end.Said))
	return end
}

// until repeats a command until it succeeds, and returns its output.
func (l *loss) until(command ...string) (said string) {
	for ; ; l.Operator.Sleep(lossPause) {
		if end := l.do(command...); cluster.Succeeded(end) {
			return end.Said
		}
	}
}

// look reads the status, and reports whether each slot has all its replicas on hosts that run.
func (l *loss) look() (status lossStatus, placed bool) {
	if !cluster.DecodeOutput(l.do("status", "--output=json").Said, &status) || len(status.Slots) == 0 {
		return status, false
	}
	isOff := func(id string) bool { return !l.Cluster.Member(id).Host.Running() }
	for _, slot := range status.Slots {
		if hosts := slot.Hosts(); len(hosts) != l.Scenario.Topology.ReplicaCount() ||
			slices.ContainsFunc(hosts, isOff) {
			l.waits = fmt.Sprintf("slot %d, which has replicas on %s: %s", slot.Slot, hosts, status.Placement)
			return status, false
		}
	}
	return status, true
}

// replicaProblems are the problems that say that a host or a replica is missing.
var replicaProblems = []string{"host-down", "not-ready", "no-leader", "replica-missing", "rejoining", "follower-lags",
	"cell-silent"}

// isCalm reports whether all replicas are whole and stay where they are.
func (l *loss) isCalm() (calm bool) {
	if l.before, calm = l.look(); !calm {
		return false
	}
	l.waits = fmt.Sprint(l.before.Placement, l.before.Problems)
	return !slices.ContainsFunc(l.before.Slots, func(s cluster.PlacedSlot) bool { return s.Moving }) &&
		!slices.ContainsFunc(l.before.Problems, func(f cluster.Finding) bool {
			return slices.Contains(replicaProblems, f.Code)
		})
}

// externalProblems are the problems that the servers outside and the clocks cause. These may begin at any time.
// So may host-restarts, which remembers the simulator's crashes for minutes. outcome.RuleExit judges all other ends.
// And keyring-not-copied begins with the first backup.
var externalProblems = []string{"source-fails", "key-service-fails", "push-stopped", "topic-refused", "topic-lost",
	"topic-kept", "dead-letter-queue-missing", "clock-offset", "host-restarts", "keyring-not-copied"}

// isHealthy reports whether the status has only problems that it had before the loss.
func (l *loss) isHealthy() bool {
	status, placed := l.look()
	for _, f := range status.Problems {
		same := func(old cluster.Finding) bool { return old.Code == f.Code }
		if placed && f.Severity != "notice" && !slices.Contains(externalProblems, f.Code) &&
			!slices.ContainsFunc(l.before.Problems, same) {
			l.waits = fmt.Sprintf("the end of the problem %s %s: %s", f.Code, f.Subject, f.Text)
			return false
		}
	}
	return placed
}

// inflict applies a fault to hosts in an event of the world, because a host's thread must not touch other hosts.
func (l *loss) inflict(text string, hosts []*cluster.Member, do func(m *cluster.Member)) {
	l.World.After(0, func() {
		for _, m := range hosts {
			l.World.Fault(m.Spec.Name + " " + text)
			l.Cluster.Tell([]*cluster.Member{m}, "fault", m.Spec.Name+" "+text)
			do(m)
		}
	})
	l.Operator.Sleep(time.Millisecond)
}

func (l *loss) correctClocks() {
	right := l.Cluster.OfRole(scenario.RoleClient)[0].Host
	l.inflict("gets the right time", l.Cluster.Servers(),
		func(m *cluster.Member) { m.Host.JumpWall(right.WallSkew() - m.Host.WallSkew()) })
}

// clocksTie reports whether the client's signatures are refused while only two frontends run. If their clocks differ,
// no majority says which is right.
func (l *loss) clocksTie() bool {
	running := slices.DeleteFunc(l.Cluster.OfRole(scenario.RoleFrontend),
		func(m *cluster.Member) bool { return !m.Host.Running() })
	return len(running) <= 2 && l.client != nil && strings.Contains(l.client.Waits, "InvalidSignatureException")
}

// unsyncedFor bounds how long a healthy disk takes to store an entry. A follower applies an entry that two other hosts
// have stored, and does not wait for its own disk.
const unsyncedFor = 100 * time.Millisecond

// switchOff takes the power from a host. Its latest entries may be lost, although it has applied them.
func (l *loss) switchOff(m *cluster.Member) {
	m.Presence = cluster.Removed
	m.Host.Crash(world.CrashPower)
	for _, e := range l.log {
		replica := [2]string{m.Spec.Name, e.Group}
		if e.seen > l.World.Now()-unsyncedFor && l.reached[replica] >= e.Index {
			l.reached[replica] = e.Index - 1
		}
	}
}

func (l *loss) switchOn(m *cluster.Member) {
	m.Presence = cluster.Present
	l.Cluster.BootAfter(m, 0)
}

// crashSoon ends the process of a host that stores data within some time, in half of the runs.
func (l *loss) crashSoon(within time.Duration) {
	hosts := slices.DeleteFunc(l.Cluster.Servers(), func(m *cluster.Member) bool { return !m.Spec.KeepsData() || m.Off() })
	victim, how := hosts[l.random.IntN(len(hosts))], []world.CrashKind{world.CrashKill, world.CrashPower}
	if l.random.IntN(2) == 0 {
		l.World.After(l.upTo(within), func() { victim.Host.Crash(how[l.random.IntN(len(how))]) })
	}
}

func (l *loss) upTo(most time.Duration) time.Duration {
	return time.Duration(l.random.Int64N(int64(most)))
}
