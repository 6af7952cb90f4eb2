package workload

import (
	"maps"
	"slices"
	"time"

	"chasqui/sim/internal/ledger"
)

// startNetwork starts a thread for each node, each way in and each consumer.
func (r *Run) startNetwork() {
	for _, n := range r.nodes {
		r.startAt("owner-"+n.Name, n, true, func(t *thread) { (&owner{node: n, thread: t}).own() })
	}
	for _, e := range r.edges {
		if e.from == nil { // the name has Canary in it, as those of all producers
			s := &sender{edge: e, name: ProducerName(len(r.options.Plan.Producers) + len(r.senders))}
			r.senders = append(r.senders, s)
			r.startAt(s.name, e.to, true, s.run)
		}
		if e.NewHeaders > 0 {
			r.startAt("webmaster-"+e.To, e.to, true, func(t *thread) { t.changeHeaders(e) })
		}
		if e.Typed && e.Kind == SourceEdge {
			r.startAt("operator-"+e.To, e.to, true, func(t *thread) { t.disturbMove(e) })
		}
	}
	r.startConsumers("reader-")
	if r.network.Trial {
		r.start(TrialQueue, &Queue{Name: TrialQueue, Exempt: true}, (*thread).tryKey)
	}
}

func (r *Run) startConsumers(prefix string) {
	for _, e := range r.edges {
		if e.Kind == ConsumeEdge {
			r.startAt(prefix+e.From, e.from, false, func(t *thread) { t.consume(e) })
		}
	}
}

// startAt starts a thread that works on a node. The run is not drained before the end of those that are awaited.
func (r *Run) startAt(name string, n *node, awaited bool, loop func(t *thread)) {
	if awaited {
		r.begins(&r.producers)
	}
	mortal := n.DeletedMs > 0 || n.Kind == TopicNode && n.Clear > 0 || r.restored
	r.start(name, &Queue{Name: n.Name, Exempt: mortal}, func(t *thread) {
		if t.drains = true; awaited {
			defer r.ended(&r.producers)
		}
		loop(t)
	})
}

// Created reports whether all queues of the history are there.
func (r *Run) Created() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return !slices.ContainsFunc(slices.Collect(maps.Values(r.creating)), func(threads int) bool { return threads > 0 })
}

// UnderWay counts the messages of the network that were sent before one time, and arrived after another.
func (r *Run) UnderWay(from, to time.Duration) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.ledger.UnderWay(from, to)
}

// Rewind says that the cluster of a run that has drained and ended is lost, and that a backup will take over from it.
// The backup was made between the two times, and the sources get back what they have deleted since. Outstanding then
// has the messages of the network that must arrive again.
func (r *Run) Rewind(began, ended time.Duration) {
	r.with(func(l *ledger.Ledger) {
		r.restored, r.arrived, r.now = true, false, draining
		r.producers++ // until Resume
		r.retired = r.triedAt > 0 && r.triedAt < began
		for _, e := range r.edges {
			clear(e.stored)
			e.ticks = ticks{}
		}
		l.Rewind(began, ended)
		for _, s := range r.sources {
			s.rewind(l, began, ended)
		}
	})
}

// Damaged says that a file of the backup is restored later than the others. accepted says that its queues open before.
func (r *Run) Damaged(accepted bool) {
	r.with(func(l *ledger.Ledger) { l.DamageBackup(accepted) })
}

// SetPassive says whether the cluster is a copy, which must not push or fetch.
func (r *Run) SetPassive(passive bool) {
	r.locked(func() { r.passive = passive })
}

func (r *Run) isPassive() (passive bool) {
	r.locked(func() { passive = r.passive })
	return passive
}

// SetOutage says whether the network's consumers and all sources are down. No outage outlasts production.
func (r *Run) SetOutage(outage bool) {
	r.locked(func() { r.outage = outage })
}

func (r *Run) inOutage() (outage bool) {
	r.locked(func() { outage = r.outage && r.now == producing })
	return outage
}

// Reconnect gives the network an Options.Key. If early is set, its producers go on without waiting for the restoration:
// each way in that the backup has brings one more message for each of its orders.
func (r *Run) Reconnect(key func() *Key, early bool) {
	if r.options.Key = key; early {
		r.restartSenders(false)
	}
}

// Resume lets the rest of the network go on, after Reconnect and the restoration.
func (r *Run) Resume() {
	r.with((*ledger.Ledger).EndRestore)
	r.restartSenders(true)
	r.startConsumers("restored-")
	r.ended(&r.producers)
}

// restartSenders starts the threads of the schedules, or of the other ways in.
func (r *Run) restartSenders(schedules bool) {
	for _, s := range r.senders {
		// A backup from before the end of "move back" has the queue without its way out, at which a schedule would show.
		unseen := slices.ContainsFunc(s.to.out, func(e *edge) bool { return e.Typed && e.book.Unsaved() })
		if !s.book.Unsaved() && (s.Kind == ScheduleEdge) == schedules && (!schedules || !unseen) {
			r.startAt(s.name+"-restored", s.to, true, func(t *thread) {
				for range s.streams() {
					s.run(t)
				}
			})
		}
	}
}

// Arrived reports whether all messages have arrived that must after Rewind. The consumers go on until Stop.
func (r *Run) Arrived() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.arrived
}

// KeptFor is less than the retention of every node.
const KeptFor = 3 * day

// Park has each way in bring one more message, after the run has drained and ended. No consumer runs, so the messages
// stay in their queues while the cluster sleeps. They are all sent when Running returns 0.
func (r *Run) Park(key func() *Key) {
	r.options.Key = key
	r.locked(func() {
		r.endsOnArrival, r.restored, r.now = true, true, draining
		r.producers++ // until all have started
	})
	for _, s := range r.senders {
		if s.Kind != ScheduleEdge {
			r.startAt(s.name+"-parked", s.to, true, s.run)
		}
	}
	r.ended(&r.producers)
}

// Wake starts the consumers after Park and a sleep of less than KeptFor. They end when nothing is Outstanding.
func (r *Run) Wake() {
	r.noteSleep()
	r.receiveOnceMore()
}

// noteSleep notes that the clocks leap.
func (r *Run) noteSleep() {
	r.with(func(l *ledger.Ledger) {
		r.slept = true
		l.Sleep()
	})
}

// receiveOnceMore starts consumers that end when nothing is Outstanding.
func (r *Run) receiveOnceMore() {
	r.locked(func() { r.now = draining })
	r.startConsumers("woken-")
}
