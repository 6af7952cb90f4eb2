package workload

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
)

// Offers is what a cluster can do for a network.
type Offers struct {
	// Logs also stands for FIFO topics. Keys says that the frontends have a keyring, which a key service needs.
	Logs, Keys bool
}

// nodesEnough is the size from which on a network gets no nodes that it can do without.
const nodesEnough = 7

// networkDrawing makes a network from its ways in to its ways out.
type networkDrawing struct {
	drawing
	Offers
	Network
	named int
}

// DrawNetwork makes a network at random. Any node can have any way in and any way out that the service allows, and
// routes can meet again.
func DrawNetwork(random *rand.Rand, offers Offers) Network {
	d := &networkDrawing{drawing: drawing{random: random}, Offers: offers}
	for range d.pick(2, 2, 3) {
		fifo := d.chance(0.5)
		switch dice := random.Float64(); {
		case dice < 0.45:
			d.topic(fifo && d.Logs)
		case dice > 0.75 && d.Logs:
			d.log(fifo, true)
		default:
			d.plain("queue", fifo, true, false)
		}
	}
	if d.NeedsKey() {
		d.KeysAway = float64(d.pick(0, 50, 50, 100)) / 100
	}
	d.habits()
	return d.Network
}

// habits draws what leaves the shape of the network as it is.
func (d *networkDrawing) habits() {
	for i := range d.Edges {
		switch e := &d.Edges[i]; e.Kind {
		case SendEdge, WebhookEdge:
			if e.Twins = d.perhaps(0.7, 0.1); e.Kind == WebhookEdge { // its format decides what a repeat is
				e.Twins += 0.1
			}
		case ConsumeEdge:
			e.RestMs = d.pick(0, 2000, 6000)
			n := d.node(e.From)
			plain := n.Kind == QueueNode && !n.deduplicates() && e.DeadLetter == "" &&
				!slices.ContainsFunc(d.Edges, func(in Edge) bool {
					return in.DeadLetter == n.Name || in.To == n.Name && (in.Kind == GroupEdge || in.Kind == SourceEdge)
				})
			n.AtMostOnce = plain && d.chance(0.5)
		}
	}
	for _, e := range d.Edges {
		if e.Kind == ScheduleEdge && d.chance(0.4) { // a queue can have several
			e.EveryMs = 1000 * d.pick(2, 3, 4)
			d.Edges = append(d.Edges, e)
		}
	}
}

// more is true with a probability while the network is small.
func (d *networkDrawing) more(p float64) bool { return d.named < nodesEnough && d.chance(p) }

// begin returns a node that is not in the network yet. It is added after those that it gives messages to, so edges to
// nodes that are there make no circle.
func (d *networkDrawing) begin(kind NodeKind, name string, fifo bool) Node {
	d.named++
	n := Node{Name: fmt.Sprintf("%s-%d", name, d.named), Kind: kind, Key: d.Keys && d.chance(0.3)}
	if fifo {
		n.Name += fifoSuffix
	}
	if d.chance(0.5) || kind == TopicNode {
		n.KeeperMs = 1000 + d.random.IntN(3000)
	}
	if n.KeeperMs > 0 && kind != LogNode && d.chance(0.2) {
		n.Clear = 0.15
	}
	return n
}

// existing returns the name of a node that fits, or "".
func (d *networkDrawing) existing(fits func(n *Node) bool) string {
	for _, i := range d.random.Perm(len(d.Nodes)) {
		n := &d.Nodes[i]
		grouped := slices.ContainsFunc(d.Edges, func(e Edge) bool { return e.Kind == GroupEdge && e.To == n.Name })
		if n.Kind != TopicNode && !grouped && n.DeletedMs == 0 && fits(n) {
			return n.Name
		}
	}
	return ""
}

func (d *networkDrawing) topic(fifo bool) {
	n := d.begin(TopicNode, "topic", fifo)
	for first := true; first || d.more(0.6); first = false {
		e := Edge{Kind: SubscriptionEdge, From: n.Name, Raw: d.chance(0.5), Change: d.perhaps(0.3, 0.3)}
		if d.chance(0.4) {
			e.Filter = slices.Sorted(maps.Keys(filters))[d.random.IntN(len(filters))]
		}
		toFIFO, free := fifo && d.chance(0.7), func(to *Node) bool {
			taken := func(other Edge) bool { return other.From == n.Name && other.To == to.Name }
			return (fifo || !to.fifo()) && !slices.ContainsFunc(d.Edges, taken)
		}
		if d.chance(0.3) {
			e.To = d.existing(free)
		}
		switch dice := d.random.Float64(); {
		case e.To != "":
			toFIFO = d.node(e.To).fifo()
		case dice < 0.35 && !fifo:
			d.fails(&e)
		case dice > 0.85 && d.Logs:
			e.To = d.log(toFIFO, false)
		default:
			e.To = d.plain("fed", toFIFO, false, d.chance(0.2))
		}
		if deleted := e.To != "" && d.node(e.To).DeletedMs > 0; deleted && d.chance(0.7) || d.more(0.4) {
			d.addDeadLetters(&e, toFIFO)
		}
		d.Edges = append(d.Edges, e)
	}
	d.finish(n, true)
}

func (d *networkDrawing) log(fifo, root bool) string {
	n := d.begin(LogNode, "log", fifo)
	n.Partitions = d.pick(1, 1, 2)
	for first := true; first || d.more(0.6); first = false {
		group := d.begin(QueueNode, "group", fifo)
		group.Key, group.Clear = false, 0 // it has the messages of the log
		d.Edges = append(d.Edges, Edge{Kind: GroupEdge, From: n.Name, To: group.Name})
		if out := d.wayOut(&group, true); out.Kind == ConsumeEdge {
			out.Change = d.perhaps(0.5, 0.05)
		}
		d.Nodes = append(d.Nodes, group)
	}
	if d.chance(0.3) {
		d.wayOut(&n, true)
	}
	return d.finish(n, root)
}

// plain adds a queue that is no log and no consumer group. A root needs a way in.
func (d *networkDrawing) plain(name string, fifo, root, deleted bool) string {
	n := d.begin(QueueNode, name, fifo)
	n.Exact, n.Partitions = !fifo && d.chance(0.25), d.pick(1, 1, 1, 2)
	if d.chance(0.15) {
		n.DelaySeconds = 1 + d.random.IntN(2)
	}
	if d.wayOut(&n, !deleted); deleted {
		n.DeletedMs = 5000 + d.random.IntN(15_000)
		d.Nodes = append(d.Nodes, n)
		return n.Name
	}
	return d.finish(n, root)
}

// finish adds a node with its ways in.
func (d *networkDrawing) finish(n Node, root bool) string {
	chance, ways := 0.08, len(d.Edges)
	if root {
		chance = 0.4
	}
	add := func(e Edge) {
		if e.To = n.Name; e.EveryMs == 0 {
			e.EveryMs, e.BodyBytesMax = 100+d.random.IntN(500), d.pick(0, 200, 1000, 10_000)
		}
		d.Edges = append(d.Edges, e)
	}
	forwards := slices.ContainsFunc(d.Edges, func(e Edge) bool { return e.From == n.Name && e.Kind == ForwardEdge })
	if n.Kind == QueueNode && !forwards && d.chance(1.5*chance) {
		source := &Source{Refused: d.perhaps(0.5, 0.1), Slow: d.perhaps(0.5, 0.2), Silent: d.perhaps(0.5, 0.1),
			Empty: d.perhaps(0.5, 0.5)}
		if n.deduplicates() {
			n.Partitions = 1
		}
		if !n.fifo() {
			source.Repeated, source.Forgotten = d.perhaps(0.5, 0.2), d.perhaps(0.5, 0.3)
		}
		add(Edge{Kind: SourceEdge, Source: source, ChangeMs: 2000 + d.random.IntN(6000)})
	}
	if n.Kind == QueueNode && !n.deduplicates() && d.chance(2*chance) {
		add(Edge{Kind: ScheduleEdge, EveryMs: 1000 * d.pick(2, 3, 4), Change: d.perhaps(0.6, 0.3)})
	}
	if d.chance(chance) {
		add(Edge{Kind: WebhookEdge, Format: webhookFormats[d.random.IntN(len(webhookFormats))]})
	}
	if d.chance(chance) || root && len(d.Edges) == ways {
		add(Edge{Kind: SendEdge})
	}
	d.Nodes = append(d.Nodes, n)
	return n.Name
}

// wayOut adds the way out of a queue, and returns it.
func (d *networkDrawing) wayOut(n *Node, mayDeadLetter bool) *Edge {
	e := Edge{Kind: ConsumeEdge, From: n.Name}
	switch dice := d.random.Float64(); {
	case dice < 0.25:
		e.Kind = ForwardEdge
	case dice > 0.7:
		e.Kind, e.Format, e.Signed = PushEdge, []string{"", lambdaFormat}[d.random.IntN(2)], d.chance(0.5)
	}
	if d.fails(&e); e.Kind == ConsumeEdge {
		e.Silent, e.Refused = 0, e.Refused/2
	}
	if mayDeadLetter && d.more(0.4) {
		d.addDeadLetters(&e, n.fifo())
	}
	d.Edges = append(d.Edges, e)
	return &d.Edges[len(d.Edges)-1]
}

// fails lets a way out fail at times.
func (d *networkDrawing) fails(e *Edge) {
	e.Refused, e.Silent = d.perhaps(0.7, 0.2), d.perhaps(0.5, 0.1)
}

// addDeadLetters gives an edge a dead-letter queue, which other edges may have too.
func (d *networkDrawing) addDeadLetters(e *Edge, fifo bool) {
	if d.chance(0.6) {
		e.DeadLetter = d.existing(func(n *Node) bool { return n.Kind == QueueNode && n.fifo() == fifo && n.Name != e.To })
	}
	if e.DeadLetter == "" {
		e.DeadLetter = d.plain("dead", fifo, false, false)
	}
	if e.To == "" {
		e.MaxReceives, e.Poison = d.pick(1, 2, 2, 3), float64(d.pick(0, 5, 10))/100
	}
}
