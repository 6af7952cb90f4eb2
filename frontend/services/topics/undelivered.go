package topics

import (
	"fmt"
	"maps"
	"math/bits"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"chasqui/node"
	"chasqui/node/health"
	"chasqui/node/metrics"
)

// undelivered tells operators which messages of topics have not reached their subscribers: in a metric, in the log, and
// for a day as a problem. It is safe for concurrent use.
type undelivered struct {
	host   node.Host
	counts metrics.By[atomic.Uint64]
	// since is when counting began: with this process, which remembers nothing of an earlier one.
	since time.Time

	mu     sync.Mutex // guards the fields below
	recent map[missed]*misses
	// expired has the numbers of expired messages that were last seen, by the IDs of subscriptions' queues.
	expired map[uint64]uint64
}

// missed is a subscription, and what has become of messages that did not reach the subscriber.
type missed struct {
	subscription string
	lost         bool
}

type misses struct {
	messages int
	last     time.Time
}

const (
	// missedMax bounds the subscriptions that are problems by themselves, because a host has a limit of problems.
	// Others are counted together, as furtherMissed.
	missedMax     = 32
	furtherMissed = "other subscriptions"
)

// What has become of messages, as the metric shows it.
const (
	messageLost         = "lost"
	messageDeadLettered = "dead_letter"
	messageKept         = "kept"
)

func newUndelivered(host node.Host) *undelivered {
	u := &undelivered{host: host, since: host.Clock.Now(), recent: map[missed]*misses{}}
	u.counts.Of(messageLost) // Prometheus misses the first one otherwise
	u.counts.Of(messageDeadLettered)
	u.counts.Of(messageKept)
	return u
}

// add says that a subscriber did not get messages, and why. They are in the dead-letter queue; if that is "", they are
// lost.
func (u *undelivered) add(messages int, subscription, deadLetter, reason string) {
	if messages == 0 {
		return
	}
	code, outcome, what := health.TopicRefused, messageDeadLettered, "messages in dead-letter queue "+deadLetter
	if deadLetter == "" {
		code, outcome, what = health.TopicLost, messageLost, "lost messages"
	}
	u.counts.Of(outcome).Add(uint64(messages))
	now := u.host.Clock.Now()
	key := missed{subscription, deadLetter == ""}
	u.mu.Lock()
	defer u.mu.Unlock()
	maps.DeleteFunc(u.recent, func(_ missed, m *misses) bool { return now.Sub(m.last) > code.Keep() })
	if u.recent[key] == nil && len(u.recent) >= missedMax {
		key.subscription = furtherMissed
	}
	m := u.recent[key]
	if m == nil {
		m = new(misses)
		u.recent[key] = m
	}
	before := m.messages
	m.messages += messages
	m.last = now
	u.host.Problems.Note(code, key.subscription, fmt.Sprintf(
		"%s: %d, the last at %s: %s. Counted since this frontend started at %s", what, m.messages,
		now.UTC().Format("15:04:05 UTC"), strings.TrimSuffix(reason, "."), u.since.UTC().Format("2006-01-02 15:04 UTC"),
	))
	if bits.Len(uint(m.messages)) > bits.Len(uint(before)) { // 1, 2, 4 and so on: a subscriber can be away for long
		u.host.Log.Warn(
			"topic messages could not be delivered to a subscriber", "subscription", subscription, "outcome", outcome,
			"messages", m.messages, "reason", reason,
		)
	}
}

// swapExpired stores the numbers of expired messages, and returns the previous ones.
func (u *undelivered) swapExpired(counts map[uint64]uint64) (before map[uint64]uint64) {
	u.mu.Lock()
	defer u.mu.Unlock()
	before, u.expired = u.expired, counts
	return before
}

// redactEndpoint names the server of a subscription without what only the subscriber should know.
func redactEndpoint(endpoint string) string {
	at, err := url.Parse(endpoint)
	if err != nil { // Subscribe has checked it
		return "its server"
	}
	return (&url.URL{Scheme: at.Scheme, Host: at.Host}).String()
}

// Metrics adds the service's numbers to a page.
func (s *Service) Metrics(page *metrics.Page) {
	page.AddCounters("chasqui_topic_undelivered_total", &s.undelivered.counts)
}
