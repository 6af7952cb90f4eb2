package sim

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"chasqui/sim/outcome"
	"chasqui/sim/scenario"
	"chasqui/sim/workload"
	"chasqui/sim/world"
)

// Some runs end with permanent losses (Scenario.Losses), after all else has been judged. A client with queues of its
// own works meanwhile (workload.Stock), and the operator does what docs/disaster.md says. The hosts log each entry that
// they apply. So the simulator knows which messages are in what the operator has given up, and demands all others.

const (
	// ruleLossBounded: only what an operator has given up is lost or comes again. All else arrives once, and in order.
	ruleLossBounded = "loss-bounded"
	// ruleLossOvercome: the commands of the manual succeed, the queues work again, and the status has no new problem.
	ruleLossOvercome = "loss-overcome"
)

const (
	// lossTime bounds all that follows a loss, and calmWithin the wait for a healthy cluster before and after.
	lossTime, calmWithin = 5 * time.Minute, 90 * time.Second
	// lossPause is the time between two attempts of the operator, and lossLook between two looks at the status.
	lossPause, lossLook = 2 * time.Second, 5 * time.Second
	// lateWithin is how long a message may take to arrive when all works again.
	lateWithin = 30 * time.Second
)

// loss is the operator and the client of such an end. Its methods run on threads of the operator.
type loss struct {
	*run
	name   string
	random *rand.Rand
	key    *workload.Key
	stock  *workload.Stock
	waits  string // what the operator waits for
	before lossStatus
	// log has the entries that hosts have applied since the beginning of the end, and reached the highest index of
	// each host in each group.
	log     []lossEntry
	seen    map[logPosition]bool
	reached map[[2]string]uint64
	// dropped are the entries that the operator has given up, at the time droppedAt.
	dropped   []lossEntry
	droppedAt time.Duration
	// forks says that logs may go on in another way, and givenUp that a part of a backlog is gone. The audit can follow
	// neither.
	forks, givenUp bool
}

// lossEntry is an entry of a slot's log. seen is when a host has first applied it, and atMs its time in the log.
type lossEntry struct {
	logPosition
	seen     time.Duration
	atMs     int64
	commands []string
}

// lossStatus is what the operator reads of the status.
type lossStatus struct {
	placement
	Problems []finding
	Metadata []struct {
		ID        string
		LastIndex uint64 `json:"last_index"`
	}
}

// checkLosses lets the losses happen.
func (r *run) checkLosses() error {
	if len(r.scenario.Losses) == 0 || !r.workload.Drained() || len(r.result.Violations) > 0 ||
		!r.needs(ruleLossBounded, ruleLossOvercome) {
		return nil
	}
	r.workload.Stop() // the consumers of a restored cluster
	if !r.restored {
		r.checkResponses(outcome.RuleAnswer, outcome.RuleSchedule)
	}
	// The loss takes more than the product promises to survive already.
	r.liftAll()
	if r.release.Level > 0 { // it lacks the commands
		if err := r.completeUpgrade(); err != nil {
			return err
		}
	}
	for _, name := range r.scenario.Losses {
		if err := r.checkLoss(name); err != nil || len(r.result.Violations) > 0 {
			return err
		}
	}
	return nil
}

func (r *run) checkLoss(name string) error {
	l := &loss{run: r, name: name, random: r.world.Stream(name), seen: map[logPosition]bool{},
		reached: map[[2]string]uint64{}}
	if r.loss != nil {
		l.forks, l.givenUp = r.loss.forks, r.loss.givenUp
	}
	r.loss = l
	done := false
	r.operator.Go("loss", func() {
		l.happen()
		done = true
	})
	if r.scenario.Topology.Together && r.scenario.FrontendClockLeaps() {
		r.operator.Go("clocks", func() {
			for ; !done; r.operator.Sleep(lossLook) {
				if l.clocksTie() {
					l.correctClocks()
				}
			}
		})
	}
	err := r.world.Run(r.world.Now()+calmWithin+lossTime, func() bool { return done || len(r.result.Violations) > 0 })
	client := ""
	if l.stock != nil {
		r.checked[ruleLossBounded] += l.stock.Checks
		for _, text := range l.stock.Failures() {
			l.violate(ruleLossBounded, "%s", text)
		}
		client = l.stock.Waits
	}
	if err == nil && !done && len(r.result.Violations) == 0 {
		l.violate(ruleLossOvercome, "after %v the operator still waits for %q, and the client for %q", lossTime, l.waits,
			excerpt(client))
	}
	return err
}

// violate reports a broken rule, also in a restored cluster.
func (l *loss) violate(rule, format string, values ...any) {
	l.result.Violate(l.world.Now(), rule, l.name+": "+fmt.Sprintf(format, values...))
}

func (l *loss) happen() {
	if l.scenario.Topology.Protected {
		l.waits = "an access key"
		l.key = l.createKey(l.operator, 24*time.Hour)
	}
	for until := l.operator.Now() + calmWithin; !l.isCalm(); l.operator.Sleep(lossLook) {
		if l.operator.Now() > until { // an operator may have left a host half removed
			l.addTimelineEvent(nil, "operator", "nothing is lost, because the cluster is not healthy: "+l.waits)
			return
		}
	}
	l.checked[ruleLossOvercome]++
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
	}
	l.stock.CheckSettings()
	for until := l.operator.Now() + calmWithin; !l.isHealthy(); l.operator.Sleep(lossLook) {
		if l.operator.Now() > until {
			l.violate(ruleLossOvercome, "%v after the last command, the operator waits for %s", calmWithin, l.waits)
			return
		}
	}
	l.addTimelineEvent(nil, "operator", "the cluster is healthy again")
}

// note takes a line of a host's log, and reports whether the other rules must not see it.
func (l *loss) note(m *member, fields map[string]string) (hidden bool) {
	if fields["msg"] != "applied" {
		return false
	}
	index, _ := strconv.ParseUint(fields["index"], 10, 64) // noteApplied checks the form
	atMs, _ := strconv.ParseInt(fields["at"], 10, 64)
	at, replica := logPosition{fields["group"], index}, [2]string{m.spec.Name, fields["group"]}
	l.reached[replica] = max(l.reached[replica], index)
	if !l.seen[at] {
		l.seen[at] = true
		l.log = append(l.log, lossEntry{at, l.world.Now(), atMs, strings.Split(fields["commands"], ";")})
	}
	l.givenUp = l.givenUp || strings.Contains(fields["commands"], "give-up/")
	return l.forks || l.givenUp
}

// drop notes that the entries of a group behind an index are given up.
func (l *loss) drop(group string, index uint64) {
	l.droppedAt = l.operator.Now()
	l.logChecker.Forget(group, index)
	for _, e := range l.log {
		if e.group == group && e.index > index {
			l.dropped = append(l.dropped, e)
		}
	}
}

// commandOf returns the kind of a command in an entry, and its queue and partition.
func commandOf(command string) (kind, partition string) {
	kind, rest, _ := strings.Cut(command, "/")
	partition, _, _ = strings.Cut(rest, "/session=")
	return kind, partition
}

// names reports whether a command has a message in it.
func names(command string, m *workload.StockMessage) bool {
	return strings.Contains(command, "id="+strings.ReplaceAll(m.ID, "-", ""))
}

// homesOf returns the partitions that have had a message, and the entry with its send.
func (l *loss) homesOf(m *workload.StockMessage) (partitions []string, sent lossEntry) {
	for _, e := range l.log {
		for _, command := range e.commands {
			if !names(command, m) {
				continue
			}
			if _, partition := commandOf(command); partitions == nil {
				partitions, sent = []string{partition}, e
			} else {
				partitions = append(partitions, partition)
			}
		}
	}
	return partitions, sent
}

// fate judges a message by the dropped entries. It is lost only if such an entry has brought it to its slot: a send, a
// move to a dead-letter queue, or the migration of its partition.
func (l *loss) fate(m *workload.StockMessage) (lost, returns bool) {
	if len(l.dropped) == 0 || m.Sent > l.droppedAt {
		return false, false
	}
	homes, _ := l.homesOf(m)
	for _, e := range l.dropped {
		for _, command := range e.commands {
			kind, partition := commandOf(command)
			here := slices.Contains(homes, partition)
			lost = lost || names(command, m) && (kind == "send" || kind == "transfer") ||
				here && kind == "bring" && isLastPart(command)
			returns = returns || names(command, m) ||
				here && kind == "delete" && m.DeleteFrom <= e.seen && e.seen <= m.DeleteTo
		}
	}
	return lost, returns
}

// isLastPart reports whether a command completes the import of a partition. Without it the partition has not migrated.
func isLastPart(command string) bool {
	var part, parts int
	_, numbers, _ := strings.Cut(command, "part=")
	_, err := fmt.Sscanf(numbers, "%d:parts=%d", &part, &parts)
	return err == nil && part+1 == parts
}

// drain demands all messages that are not lost.
func (l *loss) drain() {
	for until := l.operator.Now() + lateWithin; ; {
		missing := l.stock.Drain(l.fate)
		if missing == nil {
			return
		}
		if l.operator.Now() > until {
			l.violate(ruleLossBounded, "%v does not arrive, and is not in what the operator has given up", missing)
			return
		}
	}
}

// do runs a command once.
func (l *loss) do(command ...string) workload.Ending {
	end := l.consoles[len(l.consoles)-1].Run(l.operator, command, 0)
	l.waits = words(command) + ": " + excerpt(lastLine(end.Said))
	return end
}

// until repeats a command until it succeeds, and returns its output.
func (l *loss) until(command ...string) (said string) {
	for ; ; l.operator.Sleep(lossPause) {
		if end := l.do(command...); succeeded(end) {
			return end.Said
		}
	}
}

// decode reads the first JSON object that a command has printed.
func decode(said string, into any) bool {
	_, text, found := strings.Cut("\n"+said, "\n{")
	return found && json.NewDecoder(strings.NewReader("{"+text)).Decode(into) == nil
}

// wantsConsent reports whether a command has ended because the operator must first accept a loss, or name another file.
// Its exit code is then that of a panic.
func wantsConsent(said string) bool {
	return !strings.Contains(said, "goroutine ") &&
		(strings.Contains(said, "nothing has changed") || strings.Contains(said, "name a new one"))
}

// look reads the status, and reports whether each slot has three replicas on hosts that run.
func (l *loss) look() (status lossStatus, placed bool) {
	if !decode(l.do("status", "--output=json").Said, &status) || len(status.Slots) == 0 {
		return status, false
	}
	isOff := func(id string) bool { return !l.member(id).host.Running() }
	for _, slot := range status.Slots {
		if hosts := slot.hosts(); len(hosts) != 3 || slices.ContainsFunc(hosts, isOff) {
			l.waits = fmt.Sprintf("slot %d, which has replicas on %s: %s", slot.Slot, hosts, status.Placement)
			return status, false
		}
	}
	return status, true
}

// ofReplicas are the problems that say that a host or a replica is missing.
var ofReplicas = []string{"host-down", "not-ready", "no-leader", "replica-missing", "rejoining", "follower-lags",
	"cell-silent"}

// isCalm reports whether all replicas are whole and stay where they are.
func (l *loss) isCalm() (calm bool) {
	if l.before, calm = l.look(); !calm {
		return false
	}
	l.waits = fmt.Sprint(l.before.Placement, l.before.Problems)
	return !slices.ContainsFunc(l.before.Slots, func(s placedSlot) bool { return s.Moving }) &&
		!slices.ContainsFunc(l.before.Problems, func(f finding) bool { return slices.Contains(ofReplicas, f.Code) })
}

// ofPartners are the problems that the servers outside and the clocks cause. These may begin at any time.
var ofPartners = []string{"source-fails", "key-service-fails", "push-stopped", "topic-refused", "topic-lost",
	"clock-offset"}

// isHealthy reports whether the status has only problems that it had before the loss.
func (l *loss) isHealthy() bool {
	status, placed := l.look()
	for _, f := range status.Problems {
		same := func(old finding) bool { return old.Code == f.Code }
		if placed && f.Severity != "notice" && !slices.Contains(ofPartners, f.Code) &&
			!slices.ContainsFunc(l.before.Problems, same) {
			l.waits = fmt.Sprintf("the end of the problem %s %s: %s", f.Code, f.Subject, f.Text)
			return false
		}
	}
	return placed
}

// now does something to hosts, which no thread of a host may do.
func (l *loss) now(text string, hosts []*member, do func(m *member)) {
	l.world.After(0, func() {
		for _, m := range hosts {
			l.world.Fault(m.spec.Name + " " + text)
			l.addTimelineEvent([]*member{m}, "fault", m.spec.Name+" "+text)
			do(m)
		}
	})
	l.operator.Sleep(time.Millisecond)
}

func (l *loss) correctClocks() {
	right := l.ofRole(scenario.RoleClient)[0].host
	l.now("gets the right time", l.servers(), func(m *member) { m.host.JumpWall(right.WallSkew() - m.host.WallSkew()) })
}

// clocksTie reports whether the client's signatures are refused while only two frontends run. If their clocks differ,
// no majority says which is right.
func (l *loss) clocksTie() bool {
	running := slices.DeleteFunc(l.ofRole(scenario.RoleFrontend), func(m *member) bool { return !m.host.Running() })
	return len(running) <= 2 && l.stock != nil && strings.Contains(l.stock.Waits, "InvalidSignatureException")
}

// unsyncedFor bounds how long a healthy disk takes to store an entry. A follower applies an entry that two other hosts
// have stored, and does not wait for its own disk.
const unsyncedFor = 100 * time.Millisecond

// switchOff takes the power from a host. Its latest entries may be lost, although it has applied them.
func (l *loss) switchOff(m *member) {
	m.presence = removed
	m.host.Crash(world.CrashPower)
	for _, e := range l.log {
		replica := [2]string{m.spec.Name, e.group}
		if e.seen > l.world.Now()-unsyncedFor && l.reached[replica] >= e.index {
			l.reached[replica] = e.index - 1
		}
	}
}

func (l *loss) switchOn(m *member) {
	m.presence = present
	l.bootAfter(m, 0)
}

// crashSoon ends the process of a host that stores data within some time, in half of the runs.
func (l *loss) crashSoon(within time.Duration) {
	hosts := slices.DeleteFunc(l.servers(), func(m *member) bool { return !m.spec.KeepsData() || m.off() })
	victim, how := hosts[l.random.IntN(len(hosts))], []world.CrashKind{world.CrashKill, world.CrashPower}
	if l.random.IntN(2) == 0 {
		l.world.After(l.upTo(within), func() { victim.host.Crash(how[l.random.IntN(len(how))]) })
	}
}

func (l *loss) upTo(most time.Duration) time.Duration {
	return time.Duration(l.random.Int64N(int64(most)))
}
