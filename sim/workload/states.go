package workload

import (
	"maps"
	"slices"
)

// This file has what package scenario needs to let the features of a plan work in a particular state.

// feedsSubscriber reports whether the service itself delivers along the edge, to a queue or to an HTTP server.
func (e *Edge) feedsSubscriber() bool {
	return e.Kind == SubscriptionEdge || e.Kind == PushEdge || e.Kind == ForwardEdge
}

// HasHTTPSubscriber reports whether the service delivers messages to an HTTP server.
func (p *Plan) HasHTTPSubscriber() bool {
	return ofEdges.has(p, func(e *Edge) bool { return e.feedsSubscriber() && e.To == "" })
}

// HasQueueSubscriber reports whether a topic feeds a queue.
func (p *Plan) HasQueueSubscriber() bool { return len(p.SubscribedQueues()) > 0 }

// SubscribedQueues returns the names of the queues that topics feed.
func (p *Plan) SubscribedQueues() (names []string) {
	for _, e := range ofEdges.of(p) {
		if e.Kind == SubscriptionEdge && e.To != "" {
			names = append(names, e.To)
		}
	}
	return names
}

// HasSubscriberWithDeadLetters reports whether failed deliveries to a subscriber go to a dead-letter queue.
func (p *Plan) HasSubscriberWithDeadLetters() bool {
	return ofEdges.has(p, func(e *Edge) bool { return e.feedsSubscriber() && e.DeadLetter != "" })
}

// backlogRestMs is the mean time for which a queue of BuildBacklogs has no consumer.
const backlogRestMs = 4000

// BuildBacklogs lets all consumers work in bursts, so that each queue gets a backlog again and again. Dead letters are
// rarer, so their consumers rest longer.
func (p *Plan) BuildBacklogs() {
	consumers := map[string]int{}
	for _, c := range p.Consumers {
		consumers[c.Queue]++
	}
	for i := range p.Consumers {
		c := &p.Consumers[i]
		c.Max, c.RestMs = max(c.Max, 3), backlogRestMs*consumers[c.Queue]
		if len(p.sources(c.Queue)) > 0 {
			c.RestMs *= 2
		}
	}
	for i := range p.Producers {
		producer := &p.Producers[i]
		if producer.Source == nil && !producer.Posts { // a slot keeps one batch in memory for its consumers
			producer.BatchMax = max(producer.BatchMax, 3)
		}
		if p.queue(producer.Queue).LongDelays && producer.Delay > 0 {
			producer.Delay, producer.DelaySecondsMax = 0.6, 8
		}
	}
	for i := range p.Network.Edges {
		if e := &p.Network.Edges[i]; e.Kind == ConsumeEdge {
			e.RestMs = max(e.RestMs, backlogRestMs)
		}
	}
}

// QueuesOf returns the names of the queues and topics that would be different without a feature of the plan. For an
// episode, it returns the beginning of the names of its queues.
func (p *Plan) QueuesOf(f Feature) []string {
	with, without := p.Clone(), p.Clone()
	f.Remove(&without)
	own, others := with.partsByQueue(), without.partsByQueue()
	maps.DeleteFunc(own, func(name, parts string) bool { return name == "" || parts == others[name] })
	return slices.Sorted(maps.Keys(own))
}

// partsByQueue returns, for each queue and topic, the JSON of the parts of the plan that concern it.
func (p *Plan) partsByQueue() map[string]string {
	parts := map[string]string{}
	addParts(parts, p.Queues, func(q Queue) string { return q.Name })
	addParts(parts, p.Producers, func(t Producer) string { return t.Queue })
	addParts(parts, p.Consumers, func(t Consumer) string { return t.Queue })
	addParts(parts, p.Keepers, func(t Keeper) string { return t.Queue })
	addParts(parts, p.Movers, func(t Mover) string { return t.Queue })
	addParts(parts, p.Administrators, func(t Administrator) string { return t.Queue })
	addParts(parts, p.Episodes, func(e Episode) string { return EpisodePrefix + string(e) })
	addParts(parts, p.Network.Nodes, func(n Node) string { return n.Name })
	addParts(parts, p.Network.Edges, func(e Edge) string { return e.From })
	addParts(parts, p.Network.Edges, func(e Edge) string { return e.To })
	return parts
}

func addParts[T any](byQueue map[string]string, parts []T, queueOf func(T) string) {
	for _, part := range parts {
		byQueue[queueOf(part)] += string(encode(part))
	}
}

// SetSubscribersFail says whether the HTTP servers that get messages respond to each with an error.
func (r *Run) SetSubscribersFail(fail bool) {
	r.locked(func() { r.subscribersFail = fail })
}

// isFailing reports whether an edge ends at an HTTP server that takes no message now.
func (r *Run) isFailing(e *edge) (failing bool) {
	r.locked(func() { failing = r.subscribersFail && e.feedsSubscriber() })
	return failing
}
