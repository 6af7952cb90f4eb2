package loss

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"chasqui/sim/internal/cluster"
	"chasqui/sim/scenario"
	"chasqui/sim/witness"
	"chasqui/sim/workload"
)

// The losses of machines and disks. loss.go has the rules.

const (
	// behindMax bounds the time for which a replica falls behind. Its host must not be replaced meanwhile.
	behindMax = cluster.ReplaceAfter - 2*time.Second
	// lastMoment is the time in which hosts are lost once the client has begun its last sends.
	lastMoment = 40 * time.Millisecond
	// hostSilent and cellSilent are how long the commands refuse to believe in a loss.
	hostSilent, cellSilent = 10 * time.Second, 30 * time.Second
	// clockAhead is how wrong the clock of the last host of a slot may be. No queue keeps messages for so long.
	clockAhead = 15 * 24 * time.Hour
	// returnsFor is how long lost hosts run again after they were locked out.
	returnsFor = 3 * time.Second
	// shardsCatchUp is how long the replica of a shard may stay behind after a fault. The status shows no small lag.
	shardsCatchUp = 15 * time.Second
)

// queueOf returns the name of a queue of the client. Each loss has other queues.
func (l *loss) queueOf(kind workload.StockKind) string { return l.name + "-" + string(kind) }

// fillQueues makes queues of all kinds, with some messages.
func (l *loss) fillQueues(partitions int) (kinds []workload.StockKind) {
	kinds = []workload.StockKind{workload.StockStandard, workload.StockFIFO, workload.StockFailing}
	if l.Scenario.Offers().Logs {
		kinds = append(kinds, workload.StockLog)
	}
	l.client = workload.NewStock(l.Operator, cluster.Endpoint, l.key, l.queueOf(""), partitions, kinds...)
	l.client.Send(2)
	return kinds
}

// loseUnderLoad has the client send and consume, and calls lose during its last sends. meanwhile may be nil. The result
// waits until the queues work again, and has the client go on.
func (l *loss) loseUnderLoad(meanwhile, lose func()) (goOn func()) {
	worked, sends, done, until := false, false, false, l.Operator.Now()+behindMax
	l.Operator.Go("stock", func() {
		l.client.Send(2)
		l.client.Work(l.fate)
		for worked = true; !sends; {
			l.Operator.Sleep(cluster.ConsoleInterval)
		}
		l.client.Send(1)
		done = true
	})
	for !worked && l.Operator.Now() < until {
		l.Operator.Sleep(cluster.ConsoleInterval)
	}
	if meanwhile != nil && worked && l.Operator.Now() < until-lossPause {
		meanwhile()
	}
	sends = true
	l.Operator.Sleep(l.upTo(lastMoment))
	lose()
	return func() {
		for l.waits = "the client"; !done; {
			l.Operator.Sleep(cluster.RetryPause)
		}
		l.client.Send(2)
		l.client.Work(l.fate)
	}
}

// migrate asks for the migration of one of the client's queues, and waits for a moment.
func (l *loss) migrate(kinds []workload.StockKind, slot int) {
	l.do("queue", "migrate", l.queueOf(kinds[l.random.IntN(len(kinds))]), fmt.Sprintf("--to=%d", slot), "--wait=1s")
}

// loseHosts loses two hosts of a slot with messages of the client. The third is up to date, cut off, or down, and its
// clock may be wrong.
func (l *loss) loseHosts() {
	l.LogsMayFork = true
	spares := slices.DeleteFunc(l.Cluster.OfRole(scenario.RoleBackend),
		func(m *cluster.Member) bool { return m.Presence != cluster.Spare })
	spares, fourth := spares[len(spares)-scenario.LostHosts:], ""
	if l.Scenario.Topology.Together { // the catalog outlives the loss of one founder and of a machine that came later
		fourth, spares[0] = l.addMachine(spares[0]), l.spareMetadataHost()
	}
	kinds := l.fillQueues(1 + l.random.IntN(2))
	ids := l.chooseHosts(fourth)
	lost, third := l.Cluster.Resolve(ids[:2]), l.Cluster.Resolve(ids[2:])
	var reconnect func()
	if l.random.IntN(4) == 0 {
		l.refuse("they run", ids[:2])
	}
	way := l.random.IntN(3)
	switch way {
	case 1:
		l.inflict("is cut off from two hosts", third, func(*cluster.Member) { reconnect = l.Faults.Separate(third, lost) })
	case 2:
		l.inflict("is down", third, l.switchOff)
	}
	if way != 0 {
		l.noteSeparation(third[0])
	}
	var meanwhile func()
	if l.random.IntN(2) == 0 {
		meanwhile = func() { l.migrate(kinds, l.before.Slots[l.random.IntN(len(l.before.Slots))].Slot) }
	}
	goOn := l.loseUnderLoad(meanwhile, func() { l.inflict("is lost", lost, l.switchOff) })
	if l.random.IntN(3) == 0 && !slices.Contains(l.Scenario.Kinds(), scenario.WallJump) { // most clocks must be right
		l.inflict("has a clock that is far ahead", third, func(m *cluster.Member) { m.Host.JumpWall(clockAhead) })
	}
	l.Operator.Sleep(hostSilent)
	switch way {
	case 1:
		l.World.After(0, reconnect)
	case 2:
		if l.Cluster.CanLogIn() { // the only metadata host that runs may have damaged files
			l.refuse("no copy of a slot is left", ids)
		}
		l.inflict("is back", third, l.switchOn)
		l.Operator.Sleep(lossPause)
	}
	l.giveUpHosts(ids[:2])
	goOn()
	for i, m := range spares {
		m.Spec.Cell, m.Spec.Zone = lost[i].Spec.Cell, lost[i].Spec.Zone
		l.join(m, "takes the place of "+lost[i].Spec.Name)
	}
	for _, id := range ids[:2] {
		l.until("host", "remove", id, "--wait="+cluster.RemovePatience.String())
	}
	l.Cluster.PublishFrontends()
	if l.random.IntN(2) == 0 { // they are locked out, so they must not take these messages
		for _, m := range lost {
			m.Removing, m.GivenUp = true, true
		}
		l.inflict("is started by mistake", lost, l.switchOn)
		l.Operator.Sleep(returnsFor)
		l.client.Send(1)
		l.inflict("is switched off", lost, l.switchOff)
	}
	l.drain()
}

// chooseHosts returns the hosts of a slot in the order in which they are lost. It prefers a slot with a message of the
// client. If fourth is not "", that host comes second.
func (l *loss) chooseHosts(fourth string) (ids []string) {
	slots := slices.DeleteFunc(slices.Clone(l.before.Slots), func(s cluster.PlacedSlot) bool {
		return fourth != "" && !slices.Contains(s.Hosts(), fourth)
	})
	_, sent := l.homesOf(l.client.Messages[l.random.IntN(len(l.client.Messages))])
	at := slices.IndexFunc(slots, func(s cluster.PlacedSlot) bool { return witness.SlotGroup(s.Slot) == sent.Group })
	ids = slots[max(0, at)].Hosts()
	l.random.Shuffle(len(ids), func(i, j int) { ids[i], ids[j] = ids[j], ids[i] })
	if at := slices.Index(ids, fourth); at >= 0 {
		ids[1], ids[at] = ids[at], ids[1]
	}
	// The survivor must not have damage that shows only at its next start, or all three replicas would be lost.
	hasIntactDisk := func(id string) bool { return id != fourth && isIntact(l.Cluster.Resolve([]string{id})[0]) }
	if intact := slices.IndexFunc(ids, hasIntactDisk); intact >= 0 && !hasIntactDisk(ids[2]) {
		ids[2], ids[intact] = ids[intact], ids[2]
	}
	return ids
}

// join starts a spare host, with a token if it needs one.
func (l *loss) join(m *cluster.Member, text string) {
	if m.Spec.Joins() {
		m.Token = cluster.TokenIn(l.until(cluster.InviteLine(m.Spec)...))
	}
	l.inflict(text, []*cluster.Member{m}, l.switchOn)
}

// addMachine adds a machine, and waits until it has its share of the slots. It returns the name of a machine that has
// a replica of a slot, and none of the catalog.
func (l *loss) addMachine(m *cluster.Member) string {
	l.join(m, "is added")
	for !l.isCalm() || l.holderBeside(m) == "" {
		l.Operator.Sleep(statusInterval)
	}
	l.Cluster.PublishFrontends()
	return l.holderBeside(m)
}

// holderBeside returns the name of the new machine m once m has a replica, and "" while m waits for a replica.
// Placement gives m no replica if no machine of its zone has two. Then the result is a machine of that zone that has a
// replica and is not a metadata host.
func (l *loss) holderBeside(m *cluster.Member) (name string) {
	holds, even := map[string]bool{}, true
	for _, slot := range l.before.Slots {
		for _, other := range l.Cluster.Resolve(slot.Hosts()) {
			if other == m {
				return m.Spec.Name
			}
			if other.Spec.Zone != m.Spec.Zone || other.Spec.Cell != m.Spec.Cell {
				continue
			}
			even, holds[other.Spec.Name] = even && !holds[other.Spec.Name], true
			if !other.Spec.Has(scenario.RoleMetadata) {
				name = other.Spec.Name
			}
		}
	}
	if !even {
		return ""
	}
	return name
}

// spareMetadataHost returns the last metadata host that has not run yet.
func (l *loss) spareMetadataHost() *cluster.Member {
	spares := slices.DeleteFunc(l.Cluster.OfRole(scenario.RoleMetadata),
		func(m *cluster.Member) bool { return m.Presence != cluster.Spare })
	return spares[len(spares)-1]
}

func giveUpLine(ids []string, accept bool) []string {
	line := slices.Concat([]string{"host", "give-up"}, ids, []string{"--output=json"})
	if accept {
		line = append(line, "--accept-loss="+strings.Join(ids, ","))
	}
	return line
}

// refuse demands that some hosts cannot be given up.
func (l *loss) refuse(why string, ids []string) {
	l.Checked[RuleLossBounded]++
	if cluster.Succeeded(l.do(giveUpLine(ids, true)...)) {
		l.violate(RuleLossBounded, "%s are given up, although %s", ids, why)
	}
}

// survivor is a row of the table that "chasqui host give-up" prints.
type survivor struct {
	Slot  int
	Keeps string
	Entry uint64 `json:"last_entry"`
}

// giveUp types the command once, and corrects the clocks if the command asks for that.
func (l *loss) giveUp(ids []string, accept bool) workload.Ending {
	end := l.do(giveUpLine(ids, accept)...)
	if strings.Contains(end.Said, "correct the clocks") {
		l.correctClocks()
	}
	return end
}

// giveUpHosts looks at what would be lost, and accepts it.
func (l *loss) giveUpHosts(ids []string) {
	var shown, accepted struct{ Slots []survivor }
	for cluster.DecodeOutput(l.giveUp(ids, false).Said, &shown); len(shown.Slots) == 0; {
		l.Operator.Sleep(lossPause)
		cluster.DecodeOutput(l.giveUp(ids, false).Said, &shown)
	}
	for _, row := range shown.Slots {
		group := witness.SlotGroup(row.Slot)
		if reached := l.reached[[2]string{row.Keeps, group}]; reached > row.Entry {
			l.violate(RuleLossBounded, "the last entry of %s on %s is said to be %d, but it has applied entry %d", group,
				row.Keeps, row.Entry, reached)
		}
		l.drop(group, l.lastShared(row.Keeps, group, row.Entry))
	}
	l.crashSoon(lossPause)
	for ; ; l.Operator.Sleep(lossPause) {
		end := l.giveUp(ids, true)
		if strings.Contains(end.Said, cluster.SaysNoLoss) { // an earlier attempt has come so far
			return
		}
		if !cluster.Succeeded(end) {
			continue
		}
		cluster.DecodeOutput(end.Said, &accepted)
		for _, row := range accepted.Slots {
			if !slices.Contains(shown.Slots, row) {
				l.violate(RuleLossBounded, "the operator has accepted %v, and the command does %v", shown.Slots, row)
			}
		}
		return
	}
}

const (
	// saysTorn comes before the queues that keep a lost cell from being removed.
	saysTorn = "delete these queues: "
)

// ownerOf returns a key that may delete the queue "account/name".
func (l *loss) ownerOf(path string) *workload.Key {
	account, _, found := strings.Cut(path, "/")
	if !found || account == "000000000000" {
		return l.key
	}
	return l.Cluster.AccountKey(l.Operator, account)
}

// loseCell loses all machines of the second cell, with at least one queue of the client.
func (l *loss) loseCell() {
	l.LogsMayFork = true
	var slots []int
	for _, slot := range l.before.Slots {
		if l.Cluster.Member(slot.Hosts()[0]).Spec.Cell == 1 {
			slots = append(slots, slot.Slot)
		}
	}
	kinds, name := l.fillQueues(1), scenario.CellName(1)
	l.migrate(kinds, slots[l.random.IntN(len(slots))])
	remove := []string{"cell", "remove", name, "--accept-loss=" + name}
	if l.random.IntN(4) == 0 && cluster.Succeeded(l.do(remove...)) {
		l.violate(RuleLossBounded, "%s is given up, although its machines run", name)
	}
	lost := slices.DeleteFunc(l.Cluster.Servers(), func(m *cluster.Member) bool { return m.Spec.Cell != 1 })
	goOn := l.loseUnderLoad(nil, func() { l.inflict("is lost", lost, l.switchOff) })
	l.Operator.Sleep(cellSilent) // the cell's last answers may still be on their way
	for _, slot := range slots {
		l.drop(witness.SlotGroup(slot), 0)
	}
	l.crashSoon(lossPause)
	for ; ; l.Operator.Sleep(lossPause) {
		end := l.do(remove...)
		if cluster.Succeeded(end) {
			break
		}
		if _, torn, found := strings.Cut(cluster.LastLine(end.Said), saysTorn); found {
			for path := range strings.SplitSeq(torn, ", ") {
				l.client.Abandon(path)
				if err := workload.DeleteQueue(l.Operator, cluster.Endpoint, l.ownerOf(path), path); err != nil {
					l.waits += fmt.Sprintf("; delete %s: %v", path, err)
				}
			}
		}
	}
	if t := &l.Scenario.Topology; t.Together || t.Secured { // only their hosts have keys
		for _, m := range lost {
			l.until("host", "remove", m.Spec.Name, "--wait="+cluster.RemovePatience.String())
		}
	}
	goOn()
	l.drain()
}
