package workload

import (
	"maps"
	"slices"
	"strings"

	"chasqui/sim/internal/ledger"
)

// This file has what the network does around the loss of the keyring, after the run has drained and ended. The order
// is SendDoomed, the loss and the renewal, Repair, SendAgain, RepairPushes and Resume.

// SendDoomed has the ways into topics, or the other ones, bring one more message. No consumer takes it.
func (r *Run) SendDoomed(key func() *Key, topics bool) {
	r.options.Key = key
	r.locked(func() { r.restored, r.arrived, r.now, r.producers = true, false, draining, 1 }) // until Resume
	for _, s := range r.senders {
		if s.sendsAgain() && (s.to.Kind == TopicNode) == topics {
			r.startAt(s.name+"-doomed", s.to, true, s.run)
		}
	}
}

// sendsAgain reports whether a sender takes part. A restored cluster may lack its way in.
func (s *sender) sendsAgain() bool { return s.Kind != ScheduleEdge && !s.book.Unsaved() }

// Busy reports whether SendDoomed, Repair or SendAgain is still at work.
func (r *Run) Busy() (busy bool) {
	r.locked(func() { busy = r.producers > 1 })
	return busy
}

// Repair gives up all messages so far. The owners set their secrets and schedules again, and purge their queues.
// They forget the secrets of pushes.
func (r *Run) Repair(key func() *Key) {
	r.options.Key = key
	r.with(func(l *ledger.Ledger) {
		for _, e := range r.edges {
			e.ticks = ticks{}
		}
		for _, s := range r.sources {
			s.removeDamaged()
		}
		l.LoseKeyring()
	})
	for _, n := range r.nodes {
		if !n.book.Deleted() && !n.book.Unsaved() {
			r.startAt("repairer-"+n.Name, n, true, func(t *thread) { (&owner{node: n, thread: t}).repair() })
		}
	}
}

func (o *owner) repair() {
	// As "chasqui queue webhook" does, the owner lets the latest secret stay valid.
	const webhookSecret, secrets = "ChasquiWebhookSecret", standardSecret + " *"
	if !o.await(o.node) {
		return
	}
	for _, e := range o.in {
		switch {
		case e.Kind == ScheduleEdge:
			o.schedule(e)
		case e.Kind == WebhookEdge && o.Kind == TopicNode:
			o.insist(o.setTopic(webhookSecret, secrets))
		}
	}
	if o.Kind == TopicNode {
		return
	}
	attributes := o.queueAttributes()
	if attributes[webhookSecret] != "" {
		attributes[webhookSecret] = secrets
	}
	key := sourceKeyID + ":" + sourceSecret
	var shown attributesAnswer // the operator may have typed "chasqui move" or "chasqui move back"
	o.do("GetQueueAttributes", getAttributesRequest{QueueURL: o.thread.url,
		AttributeNames: []string{"ChasquiSourceUrl", "ChasquiPushFormat"}}, &shown)
	if shown.Attributes["ChasquiPushFormat"] == "sqs" {
		attributes["ChasquiPushKey"] = key
	}
	if shown.Attributes["ChasquiSourceUrl"] != "" {
		attributes["ChasquiSourceKey"] = key
	}
	for _, name := range slices.Sorted(maps.Keys(attributes)) {
		if name == webhookSecret || strings.HasSuffix(name, "Key") {
			o.set(o.thread.url, name, attributes[name])
		}
	}
	o.do("PurgeQueue", queueRequest{QueueURL: o.thread.url}, nil)
}

// SendAgain has each way in bring a message in each of its message groups.
func (r *Run) SendAgain() {
	for _, s := range r.senders {
		if s.sendsAgain() {
			r.startAt(s.name+"-renewed", s.to, true, func(t *thread) {
				for range senderGroups {
					s.run(t)
				}
			})
		}
	}
}

// RepairPushes has the owners set the secrets of pushes again. Messages must have waited for them.
func (r *Run) RepairPushes() {
	for _, e := range r.edges {
		if e.Signed && !e.from.book.Deleted() && !e.from.book.Unsaved() {
			r.startAt("signer-"+e.From, e.from, true, func(t *thread) {
				t.await(e.from)
				t.set(t.url, "ChasquiPushSecret", standardSecret)
			})
		}
	}
}
