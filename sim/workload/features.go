package workload

import "slices"

// Feature is something that a plan does besides sending to and receiving from standard queues. Small seeds, shrinking,
// pairs and "sim explain" follow from the rows of FeatureRows.
type Feature struct {
	Name string
	// Detail says that Plan.Features leaves the name out, because another feature includes it.
	Detail bool
	Has    func(p *Plan) bool
	// Remove takes the feature out of a plan that has it, and that Plan.Clone has returned.
	Remove func(p *Plan)
}

// FeatureRows returns all features of clients. A feature comes after the features that it needs.
func FeatureRows() []Feature { return slices.Clone(features) }

// Features names the features of a plan, in order of names.
func (p *Plan) Features() (names []string) {
	for _, f := range features {
		if !f.Detail && f.Has(p) {
			names = append(names, f.Name)
		}
	}
	slices.Sort(names)
	return names
}

// features has the rows. A row names the parts of a plan that have the feature, and how a part loses it. With nil the
// whole part goes.
var features = slices.Concat([]Feature{
	ofQueues.row("fifo", (*Queue).FIFO, nil),
	ofQueues.row("exactly-once", func(q *Queue) bool { return q.exact() && !q.FIFO() }, nil),
	ofQueues.row("leaderless", func(q *Queue) bool { return q.Leaderless }, nil),
	either(ofQueues.row("at-most-once", (*Queue).once, nil),
		field(ofNodes, "", func(n *Node) *bool { return &n.AtMostOnce })),
	ofQueues.row("dead-letters", func(q *Queue) bool { return q.DeadLetter != "" }, (*Queue).dropDeadLetters),
	field(ofQueues, "long-delays", func(q *Queue) *bool { return &q.LongDelays }),
	ofQueues.row("retry-delays", func(q *Queue) bool { return q.RetrySeconds > 0 },
		func(q *Queue) { q.RetrySeconds, q.RetrySecondsMax = 0, 0 }),
	field(ofConsumers, "attempt-ids", func(c *Consumer) *float64 { return &c.Repeat }),
	field(ofKeepers, "changed-delay", func(k *Keeper) *bool { return &k.Delay }),
	field(ofKeepers, "purge", func(k *Keeper) *float64 { return &k.Purge }),
	field(ofKeepers, "pause", func(k *Keeper) *float64 { return &k.Pause }),
	field(ofKeepers, "receive-rate", func(k *Keeper) *bool { return &k.Flow }),
	ofMovers.row("move-tasks", func(*Mover) bool { return true }, nil),
	ofAdministrators.row("restored-queues", func(*Administrator) bool { return true }, nil),

	edgeKind(SubscriptionEdge), edgeKind(GroupEdge), edgeKind(ScheduleEdge), edgeKind(PushEdge), edgeKind(ForwardEdge),
	either(edgeKind(SourceEdge), ofProducers.row("", func(p *Producer) bool { return p.Source != nil }, nil)),
	either(edgeKind(WebhookEdge), ofProducers.row("", func(p *Producer) bool { return p.Posts }, nil)),
	ofNodes.row("fifo-topic", func(n *Node) bool { return n.Kind == TopicNode && n.fifo() }, nil),
	ofNodes.row("deleted-topic", func(n *Node) bool { return n.Kind == TopicNode && n.Clear > 0 },
		func(n *Node) { n.Clear = 0 }),
	field(ofNodes, "deleted-subscriber", func(n *Node) *int { return &n.DeletedMs }),
	field(ofNodes, "key-service", func(n *Node) *bool { return &n.Key }),
	field(ofNodes, "limits", func(n *Node) *bool { return &n.Limits }),
	{Name: "retired-key", Has: func(p *Plan) bool { return p.Network.Trial },
		Remove: func(p *Plan) { p.Network.Trial = false }},
	{Name: "topic-signatures", Has: func(p *Plan) bool { return p.Network.Signatures },
		Remove: func(p *Plan) { p.Network.Signatures = false }},
	ofEdges.row("fifo-source", (*Edge).isFIFOSource, nil),
	ofEdges.row("source-of-chasqui", func(e *Edge) bool { return e.Source != nil && e.Source.Chasqui },
		func(e *Edge) { e.Source.Chasqui, e.Source.DeadLetters, e.Twins = false, false, 0 }),
	ofEdges.row("source-of-dead-letters", func(e *Edge) bool { return e.Source != nil && e.Source.DeadLetters }, nil),
	ofEdges.row("damaged-at-fifo-source", func(e *Edge) bool { return e.isFIFOSource() && e.Source.Damaged > 0 },
		func(e *Edge) { e.Source.Damaged = 0 }),
	{Name: "forwarded-copies",
		Has:    func(p *Plan) bool { return ofEdges.has(p, p.network().forwardsCopies) },
		Remove: func(p *Plan) { p.dropEdges(p.Whole().forwardsCopies); p.dropOrphans() }},
	ofEdges.row("fifo-forward", func(e *Edge) bool { return e.Kind == ForwardEdge && isFIFOName(e.From) }, nil),
	ofEdges.row("http-subscriber", func(e *Edge) bool { return e.Kind == SubscriptionEdge && e.To == "" }, nil),
	ofEdges.row("function", func(e *Edge) bool { return e.Kind == PushEdge && e.Format == lambdaFormat },
		func(e *Edge) { e.Format, e.BatchSize = "", 0 }),
	ofEdges.row("seek", func(e *Edge) bool { return e.Kind == ConsumeEdge && e.Change > 0 },
		func(e *Edge) { e.Change = 0 }),
	field(ofEdges, "webhook-command", func(e *Edge) *int { return &e.NewHeaders }),
	field(ofEdges, "stray-webhooks", func(e *Edge) *float64 { return &e.Strays }),
	field(ofEdges, "subscription-redrive", func(e *Edge) *bool { return &e.Redrive }),
	field(ofEdges, "move-command", func(e *Edge) *bool { return &e.Typed }),
	field(ofEdges, "largest-message", func(e *Edge) *bool { return &e.Largest }),

	ofEpisodes.row("episodes", func(*Episode) bool { return true }, nil),
}, webhookFeatures(), episodeFeatures())

func (e *Edge) isFIFOSource() bool { return e.Source != nil && isFIFOName(e.To) }

func isFIFOName(name string) bool { return (&Node{Name: name}).fifo() }

func edgeKind(kind EdgeKind) Feature {
	return ofEdges.row(string(kind), func(e *Edge) bool { return e.Kind == kind }, nil)
}

func webhookFeatures() (rows []Feature) {
	const plain = "body"
	for _, format := range slices.Compact(slices.Sorted(slices.Values(webhookFormats))) {
		if format != "" && format != plain {
			rows = append(rows, ofEdges.row("webhook-"+format,
				func(e *Edge) bool { return e.Kind == WebhookEdge && e.Format == format },
				func(e *Edge) { e.Format = plain }))
		}
	}
	return rows
}

func episodeFeatures() (rows []Feature) {
	for _, row := range episodeRows {
		f := ofEpisodes.row(row.feature, func(e *Episode) bool { return *e == row.kind }, nil)
		if f.Name == "" {
			f.Name, f.Detail = EpisodePrefix+string(row.kind), true
		}
		rows = append(rows, f)
	}
	return rows
}

func (l partList[T]) row(name string, has func(*T) bool, lose func(*T)) Feature {
	return Feature{Name: name, Has: func(p *Plan) bool { return l.has(p, has) }, Remove: func(p *Plan) {
		if lose == nil {
			l.drop(p, has)
		} else {
			for all, i := l.of(p), 0; i < len(all); i++ {
				if has(&all[i]) {
					lose(&all[i])
				}
			}
		}
		p.dropOrphans()
	}}
}

// field returns the row of a feature that a part has if a field is not zero.
func field[T any, V comparable](l partList[T], name string, of func(*T) *V) Feature {
	var zero V
	return l.row(name, func(part *T) bool { return *of(part) != zero }, func(part *T) { *of(part) = zero })
}

// either returns the row of a feature that two kinds of parts can have. It has the name of the first row.
func either(a, b Feature) Feature {
	return Feature{Name: a.Name, Has: func(p *Plan) bool { return a.Has(p) || b.Has(p) },
		Remove: func(p *Plan) { a.Remove(p); b.Remove(p) }}
}
