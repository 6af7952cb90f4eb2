package sim

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"chasqui/sim/scenario"
	"chasqui/sim/witness"
	"chasqui/sim/workload"
	"chasqui/sim/world"
)

// The losses of machines and disks. losses.go has the rules.

const (
	// behindMax bounds the time for which a replica falls behind. Its host must not be replaced meanwhile.
	behindMax = replaceAfter - 2*time.Second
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

// fillStock makes queues of all kinds, with some messages.
func (l *loss) fillStock(partitions int) (kinds []workload.StockKind) {
	kinds = []workload.StockKind{workload.StockStandard, workload.StockFIFO, workload.StockFailing}
	if l.scenario.Offers().Logs {
		kinds = append(kinds, workload.StockLog)
	}
	l.stock = workload.NewStock(l.operator, endpoint, l.key, l.queueOf(""), partitions, kinds...)
	l.stock.Send(2)
	return kinds
}

// loseUnderLoad has the client send and consume, and calls lose during its last sends. meanwhile may be nil. The result
// waits until the queues work again, and has the client go on.
func (l *loss) loseUnderLoad(meanwhile, lose func()) (goOn func()) {
	worked, sends, done, until := false, false, false, l.operator.Now()+behindMax
	l.operator.Go("stock", func() {
		l.stock.Send(2)
		l.stock.Work(l.fate)
		for worked = true; !sends; {
			l.operator.Sleep(consoleLook)
		}
		l.stock.Send(1)
		done = true
	})
	for !worked && l.operator.Now() < until {
		l.operator.Sleep(consoleLook)
	}
	if meanwhile != nil && worked && l.operator.Now() < until-lossPause {
		meanwhile()
	}
	sends = true
	l.operator.Sleep(l.upTo(lastMoment))
	lose()
	return func() {
		for l.waits = "the client"; !done; {
			l.operator.Sleep(keyRetry)
		}
		l.stock.Send(2)
		l.stock.Work(l.fate)
	}
}

// migrate asks for the migration of one of the client's queues, and waits for a moment.
func (l *loss) migrate(kinds []workload.StockKind, slot int) {
	l.do("queue", "migrate", l.queueOf(kinds[l.random.IntN(len(kinds))]), fmt.Sprintf("--to=%d", slot), "--wait=1s")
}

// loseHosts loses two hosts of a slot with messages of the client. The third is up to date, cut off, or down, and its
// clock may be wrong.
func (l *loss) loseHosts() {
	l.forks = true
	spares := slices.DeleteFunc(l.ofRole(scenario.RoleBackend), func(m *member) bool { return m.presence != spare })
	spares, fourth := spares[len(spares)-scenario.LostHosts:], ""
	if l.scenario.Topology.Together { // the catalog outlives the loss of one founder and of a machine that came later
		fourth, spares[0] = l.addMachine(spares[0]), l.spareMetadataHost()
	}
	kinds := l.fillStock(1 + l.random.IntN(2))
	ids := l.chooseHosts(fourth)
	lost, third := l.targetHosts(ids[:2]), l.targetHosts(ids[2:])
	cut := &activeFault{Fault: scenario.Fault{Kind: scenario.Cut}, on: third, and: lost}
	if l.random.IntN(4) == 0 {
		l.refuse("they run", ids[:2])
	}
	way := l.random.IntN(3)
	switch way {
	case 1:
		l.now("is cut off from two hosts", third, func(*member) { cutOff(l.run, cut) })
	case 2:
		l.now("is down", third, l.switchOff)
	}
	var meanwhile func()
	if l.random.IntN(2) == 0 {
		meanwhile = func() { l.migrate(kinds, l.before.Slots[l.random.IntN(len(l.before.Slots))].Slot) }
	}
	goOn := l.loseUnderLoad(meanwhile, func() { l.now("is lost", lost, l.switchOff) })
	if l.random.IntN(3) == 0 && !slices.Contains(l.scenario.Kinds(), scenario.WallJump) { // most clocks must be right
		l.now("has a clock that is far ahead", third, func(m *member) { m.host.JumpWall(clockAhead) })
	}
	l.operator.Sleep(hostSilent)
	switch way {
	case 1:
		l.world.After(0, func() { heal(l.run, cut) })
	case 2:
		l.refuse("no copy of a slot is left", ids)
		l.now("is back", third, l.switchOn)
		l.operator.Sleep(lossPause)
	}
	l.giveUpHosts(ids[:2])
	goOn()
	for i, m := range spares {
		m.spec.Cell, m.spec.Zone = lost[i].spec.Cell, lost[i].spec.Zone
		l.join(m, "takes the place of "+lost[i].spec.Name)
	}
	for _, id := range ids[:2] {
		l.until("host", "remove", id, "--wait="+removePatience.String())
	}
	l.publishFrontends()
	if l.random.IntN(2) == 0 { // they are locked out, so they must not take these messages
		lost[0].removing, lost[1].removing = true, true
		l.now("is started by mistake", lost, l.switchOn)
		l.operator.Sleep(returnsFor)
		l.stock.Send(1)
		l.now("is switched off", lost, l.switchOff)
	}
	l.drain()
}

// chooseHosts returns the hosts of a slot in the order in which they are lost. It prefers a slot with a message of the
// client. If fourth is not "", that host comes second.
func (l *loss) chooseHosts(fourth string) (ids []string) {
	slots := slices.DeleteFunc(slices.Clone(l.before.Slots), func(s placedSlot) bool {
		return fourth != "" && !slices.Contains(s.hosts(), fourth)
	})
	_, sent := l.homesOf(l.stock.Messages[l.random.IntN(len(l.stock.Messages))])
	at := slices.IndexFunc(slots, func(s placedSlot) bool { return witness.SlotGroup(s.Slot) == sent.group })
	ids = slots[max(0, at)].hosts()
	l.random.Shuffle(len(ids), func(i, j int) { ids[i], ids[j] = ids[j], ids[i] })
	if at := slices.Index(ids, fourth); at >= 0 {
		ids[1], ids[at] = ids[at], ids[1]
	}
	return ids
}

// join starts a spare host, with a token if it needs one.
func (l *loss) join(m *member, text string) {
	if m.spec.Joins() {
		m.token = tokenIn(l.until(inviteLine(m.spec)...))
	}
	l.now(text, []*member{m}, l.switchOn)
}

// addMachine adds a machine, waits until it has its share of the slots, and returns its name.
func (l *loss) addMachine(m *member) string {
	l.join(m, "is added")
	hasIt := func(s placedSlot) bool { return slices.Contains(s.hosts(), m.spec.Name) }
	for !l.isCalm() || !slices.ContainsFunc(l.before.Slots, hasIt) {
		l.operator.Sleep(lossLook)
	}
	l.publishFrontends()
	return m.spec.Name
}

// spareMetadataHost returns the last metadata host that has not run yet.
func (l *loss) spareMetadataHost() *member {
	spares := slices.DeleteFunc(l.ofRole(scenario.RoleMetadata), func(m *member) bool { return m.presence != spare })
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
	l.checked[ruleLossBounded]++
	if succeeded(l.do(giveUpLine(ids, true)...)) {
		l.violate(ruleLossBounded, "%s are given up, although %s", ids, why)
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
	for decode(l.giveUp(ids, false).Said, &shown); len(shown.Slots) == 0; {
		l.operator.Sleep(lossPause)
		decode(l.giveUp(ids, false).Said, &shown)
	}
	for _, row := range shown.Slots {
		group := witness.SlotGroup(row.Slot)
		if reached := l.reached[[2]string{row.Keeps, group}]; reached > row.Entry {
			l.violate(ruleLossBounded, "the last entry of %s on %s is said to be %d, but it has applied entry %d", group,
				row.Keeps, row.Entry, reached)
		}
		l.drop(group, row.Entry)
	}
	l.crashSoon(lossPause)
	for ; ; l.operator.Sleep(lossPause) {
		end := l.giveUp(ids, true)
		if strings.Contains(end.Said, saysNoLoss) { // an earlier attempt has come so far
			return
		}
		if !succeeded(end) {
			continue
		}
		decode(end.Said, &accepted)
		for _, row := range accepted.Slots {
			if !slices.Contains(shown.Slots, row) {
				l.violate(ruleLossBounded, "the operator has accepted %v, and the command does %v", shown.Slots, row)
			}
		}
		return
	}
}

const (
	// saysNoLoss is in the refusal to give up hosts without which all slots can go on.
	saysNoLoss = "nothing needs to be lost"
	// saysTorn comes before the queues that keep a lost cell from being removed.
	saysTorn = "delete these queues: "
)

// loseCell loses all machines of the second cell, with at least one queue of the client.
func (l *loss) loseCell() {
	l.forks = true
	var slots []int
	for _, slot := range l.before.Slots {
		if l.member(slot.hosts()[0]).spec.Cell == 1 {
			slots = append(slots, slot.Slot)
		}
	}
	kinds, name := l.fillStock(1), scenario.CellName(1)
	l.migrate(kinds, slots[l.random.IntN(len(slots))])
	remove := []string{"cell", "remove", name, "--accept-loss=" + name}
	if l.random.IntN(4) == 0 && succeeded(l.do(remove...)) {
		l.violate(ruleLossBounded, "%s is given up, although its machines run", name)
	}
	lost := slices.DeleteFunc(l.servers(), func(m *member) bool { return m.spec.Cell != 1 })
	goOn := l.loseUnderLoad(nil, func() { l.now("is lost", lost, l.switchOff) })
	l.operator.Sleep(cellSilent) // the cell's last answers may still be on their way
	for _, slot := range slots {
		l.drop(witness.SlotGroup(slot), 0)
	}
	l.crashSoon(lossPause)
	for ; ; l.operator.Sleep(lossPause) {
		end := l.do(remove...)
		if succeeded(end) {
			break
		}
		if _, torn, found := strings.Cut(lastLine(end.Said), saysTorn); found {
			for path := range strings.SplitSeq(torn, ", ") {
				l.stock.Abandon(path)
				if err := workload.DeleteQueue(l.operator, endpoint, l.key, path); err != nil {
					l.waits += fmt.Sprintf("; delete %s: %v", path, err)
				}
			}
		}
	}
	if t := &l.scenario.Topology; t.Together || t.Secured { // only their hosts have keys
		for _, m := range lost {
			l.until("host", "remove", m.spec.Name, "--wait="+removePatience.String())
		}
	}
	goOn()
	l.drain()
}

// loseCatalog gives two metadata hosts empty disks, and starts all three without --rejoin. Nothing may be lost that
// the third host has, and the status must say that more may be lost.
func (l *loss) loseCatalog() {
	l.fillStock(1 + l.random.IntN(2))
	hosts := l.present(scenario.RoleMetadata)
	l.random.Shuffle(len(hosts), func(i, j int) { hosts[i], hosts[j] = hosts[j], hosts[i] })
	kept := l.awaitCatalog(hosts[2])
	goOn := l.loseUnderLoad(nil, func() {
		l.now("is stopped", hosts[2:], func(m *member) { m.presence = removed; m.host.Crash(world.CrashKill) })
		l.now("loses its disk", hosts[:2], func(m *member) {
			l.switchOff(m)
			l.wipe(m)
			m.rejoin = false
		})
	})
	l.logChecker.Forget(witness.CatalogGroup, kept) // the hosts keep writing entries of their own
	for _, m := range slices.Backward(hosts) {
		l.operator.Sleep(l.upTo(time.Second))
		l.now("is started", []*member{m}, l.switchOn)
	}
	goOn()
	l.drain()
	rewound := finding{Code: "catalog-rewound"}
	l.before.Problems = append(l.before.Problems, rewound)
	for ; ; l.operator.Sleep(lossLook) {
		status, _ := l.look()
		if slices.ContainsFunc(status.Problems, func(f finding) bool { return f.Code == rewound.Code }) {
			return
		}
		l.waits = "a status that says " + rewound.Code
	}
}

// awaitCatalog waits until a metadata host has all entries that the catalog has now, and returns the last one's index.
func (l *loss) awaitCatalog(m *member) (index uint64) {
	if l.scenario.Topology.Shards > 0 {
		l.operator.Sleep(shardsCatchUp)
	}
	for has := uint64(0); has == 0 || has < index; l.operator.Sleep(time.Second) { // which lets its disk store them
		status, _ := l.look()
		latest := uint64(0)
		for _, host := range status.Metadata {
			if latest = max(latest, host.LastIndex); host.ID == m.spec.Name {
				has = host.LastIndex
			}
		}
		index = cmp.Or(index, latest)
		l.waits = fmt.Sprintf("entry %d of the catalog on %s", index, m.spec.Name)
	}
	return index
}

// loseMetadataHost loses the machine of a metadata host, and another one takes its place (docs/cluster.md). The new
// host is ready before it votes. In the end the catalog works without one more of the founders. Nothing may be lost.
func (l *loss) loseMetadataHost() {
	l.fillStock(1)
	founders, joins := l.present(scenario.RoleMetadata), l.spareMetadataHost()
	l.random.Shuffle(len(founders), func(i, j int) { founders[i], founders[j] = founders[j], founders[i] })
	goOn := l.loseUnderLoad(nil, func() { l.now("is lost", founders[:1], l.switchOff) })
	l.join(joins, "takes the place of "+founders[0].spec.Name)
	goOn()
	for l.waits = "the readiness of " + joins.spec.Name; ; l.operator.Sleep(time.Second) {
		if _, err := l.askAdmin(joins, "/readyz"); err == nil {
			break
		}
	}
	l.crashSoon(lossPause)
	l.until("host", "remove", founders[0].spec.Name, "--wait="+removePatience.String())
	l.publishFrontends()
	l.now("is down", founders[1:2], l.switchOff)
	l.stock.CheckSettings()
	l.now("is back", founders[1:2], l.switchOn)
	l.drain()
}
