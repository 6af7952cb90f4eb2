package workload

import "time"

// startNetwork starts a thread for each node, each way in and each consumer.
func (r *Run) startNetwork() {
	for _, n := range r.ledger.nodes {
		r.startAt("owner-"+n.Name, n, true, func(t *thread) { (&owner{node: n, thread: t}).own() })
	}
	for _, e := range r.ledger.edges {
		if e.from == nil { // the name has Canary in it, as those of all producers
			s := &sender{edge: e, name: ProducerName(len(r.options.Plan.Producers) + len(r.senders))}
			r.senders = append(r.senders, s)
			r.startAt(s.name, e.to, true, s.run)
		}
	}
	r.startConsumers("reader-")
}

func (r *Run) startConsumers(prefix string) {
	for _, e := range r.ledger.edges {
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
	mortal := n.DeletedMs > 0 || n.Kind == TopicNode && n.Clear > 0 || r.restored && !awaited
	r.start(name, &Queue{Name: n.Name, Exempt: mortal}, func(t *thread) {
		if t.drains = true; awaited {
			defer r.ended(&r.producers)
		}
		loop(t)
	})
}

// Rewind says that the cluster of a run that has drained and ended is lost, and that a backup will take over from it.
// The backup was made between the two times. Outstanding then has the messages of the network that must arrive again.
func (r *Run) Rewind(began, ended time.Duration) {
	r.with(func(l *ledger) {
		r.restored, r.now = true, draining
		r.producers++ // until Resume
		l.rewind(began, ended)
	})
}

// Resume lets the network go on in the restored cluster, with another Options.Key. Each way in that the backup has
// brings one more message.
func (r *Run) Resume(key func() *Key) {
	r.options.Key = key
	for _, s := range r.senders {
		if s.since != never {
			r.startAt(s.name+"-restored", s.to, true, s.run)
		}
	}
	r.startConsumers("restored-")
	r.ended(&r.producers)
}

// Arrived reports whether all messages have arrived that must after Rewind. The consumers go on until Stop.
func (r *Run) Arrived() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.arrived
}
