package workload

import (
	"cmp"
	"fmt"
	"time"

	"chasqui/sim/internal/ledger"
)

// Under faults a message can lose any number of attempts, because a frontend may die with it. So attempts are counted
// in a calm cluster, after the run has drained and ended. A message that enters it must use only one attempt of a push,
// of an HTTP subscriber and of a FIFO source. That also holds if frontends cannot reach the application for a while, or
// if the key of a source changes.

// calmHidden is sourceHidden for such a message. It outlasts the waits of a frontend between two attempts.
const calmHidden = 40 * time.Second

// A FIFO queue of another chasqui may deliver at most once. Under faults it would lose messages, so it only does that
// in the end. It then has a backlog of calmBacklog messages, and its answers are late by up to answersSpread.
const calmBacklog, answersSpread = 60, 300 * time.Millisecond

// markersDrain is how long a frontend still receives with an earlier key, besides the source's delay, to get its
// markers back. The manual says that messages may change their order meanwhile.
const markersDrain = 5 * time.Second

// EndPolls lets the sources answer all receives that are under way. Some may be those of frontends that have died.
func (r *Run) EndPolls() {
	for _, s := range r.sources {
		s.pollsEnded++
	}
}

// SendCalmly has each way in bring one more message, and has the consumers take them. Producers behind a source send
// there. All messages have arrived when Running returns 0.
func (r *Run) SendCalmly(key func() *Key) {
	// A receive that needs the key service may count, although that service cannot be reached.
	r.with(func(l *ledger.Ledger) {
		if r.calmAt = cmp.Or(r.calmAt, r.options.Env(0).Now()); !r.network.NeedsKey() {
			l.BeginCalm()
		}
	})
	for _, s := range r.sources {
		s.producers = sendThere
	}
	r.Park(key)
	r.receiveOnceMore()
}

// ChangeSourceKeys has the owners of queues wait, and then set other keys for their sources. It follows SendCalmly.
// The owners are done when Running returns 0.
func (r *Run) ChangeSourceKeys(wait time.Duration) (changes bool) {
	r.locked(func() { r.now, r.producers = draining, 1 }) // until all have started
	defer r.ended(&r.producers)
	for _, s := range r.senders {
		if s.Kind != SourceEdge {
			continue
		}
		changes, r.sources[s.To].showsOnce = true, s.Source.Chasqui && s.to.fifo() && !r.network.NeedsKey()
		r.startAt("rekeyer-"+s.To, s.to, true, func(t *thread) {
			t.await(s.to)
			t.env.Sleep(wait)
			t.set(t.url, "ChasquiSourceKey", sourceKeyID+":another/"+sourceSecret)
		})
	}
	return changes
}

// SendBacklogs is SendCalmly for the sources that deliver at most once. It follows EndPolls and waits, so that no
// receive with an earlier key is under way.
func (r *Run) SendBacklogs(wait time.Duration) {
	r.locked(func() { r.now, r.producers = draining, 1 }) // until all have started
	defer r.ended(&r.producers)
	for _, s := range r.senders {
		if s.Kind == SourceEdge && r.sources[s.To].showsOnce {
			r.startAt(s.name+"-backlog", s.to, true, func(t *thread) {
				t.env.Sleep(wait + markersDrain + seconds(s.Source.DelaySeconds))
				r.sources[s.To].deletesOnReceive = true
				for range calmBacklog {
					s.send(t)
				}
			})
		}
	}
	r.startConsumers("backlog-")
}

// EndCalm says that messages may meet faults again, and that the network may go on once more.
func (r *Run) EndCalm() {
	r.with(func(l *ledger.Ledger) {
		l.EndCalm()
		r.endsOnArrival = false
		for _, m := range l.Messages {
			// A source does not get such a message back after a restoration, because it would overtake older ones.
			m.AtSource = m.AtSource && m.OfferedAt < r.calmAt
		}
	})
	for _, s := range r.sources {
		s.producers, s.showsOnce, s.deletesOnReceive = sendHere, false, false
	}
}

// countAttempts judges how often a message has been received when it comes to a place.
func (r *Run) countAttempts(m *ledger.Message, receives int, place string) {
	if m != nil && m.Calm() && receives > 1 {
		r.violation(fmt.Sprintf("%s has used %d attempts at %s, although no host has failed and no server has rejected it",
			m.Token, receives, place))
	}
}
