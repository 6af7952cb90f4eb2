package topics

import (
	"chasqui/backend"
	"chasqui/frontend/drops"
	"chasqui/node/health"
)

// count adds to the counts of a subscription, which the console and "chasqui topic show" have.
func (s *Service) count(sub *subscription, more backend.Deliveries) {
	if more != (backend.Deliveries{}) {
		s.frontend.Consumers.CountDeliveries(sub.record.ID, sub.record.Slots[0], more)
	}
}

// countFailed records that a subscriber did not get messages, and why. They are in the dead-letter queue; if that is
// "", they are lost.
func (s *Service) countFailed(sub *subscription, messages int, deadLetter, reason string) {
	s.undelivered.add(messages, sub.arn.String(), deadLetter, reason)
	if deadLetter == "" {
		s.count(sub, backend.Deliveries{Lost: uint64(messages)})
	} else {
		s.count(sub, backend.Deliveries{DeadLetters: uint64(messages)})
	}
}

// countKept records that a subscription keeps a failed delivery.
func (s *Service) countKept(sub *subscription) {
	s.undelivered.counts.Of(messageKept).Add(1)
	s.count(sub, backend.Deliveries{Lost: 1}) // it has reached no dead-letter queue
}

// watchAudience counts a published message for the notice health.TopicUnheard.
func (s *Service) watchAudience(t *topic, m *published) {
	drop := drops.Drop{Cause: "the topic has no confirmed subscription"}
	for _, sub := range t.subscriptions {
		if sub.isPending() {
			continue
		}
		if t.passes(sub, m) {
			s.frontend.Drops.Kept(health.TopicUnheard, t.record)
			return
		}
		drop.Cause = "they do not match any subscription's filter"
		drop.Version += sub.record.Version
	}
	s.frontend.Drops.Dropped(health.TopicUnheard, t.record, drop)
}
