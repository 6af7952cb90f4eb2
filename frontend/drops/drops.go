// Package drops gives operators a notice when nearly all messages for a queue or a topic are dropped by a rule, such as
// deduplication. Some drops are normal, so each target has a score: dropped messages raise it, and kept messages lower
// it by much more. Each frontend counts for itself, in memory.
package drops

import (
	"fmt"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/health"
)

const (
	// A notice needs a score of scoreMin, and drops over lastsMin or burstMin drops of one Original in a row. A producer
	// that repeats its latest sends after a crash does neither.
	scoreMin, lastsMin, burstMin = 10, 30 * time.Second, 50
	// scoreMax lets a notice end soon after a repair.
	scoreMax = 100
	// noticeKeep is how long a notice stays after the last drop, and memory how long a score does.
	noticeKeep, memory = 15 * time.Minute, time.Hour
	// targetsMax bounds the scores. shownMax bounds the notices, because a host has a limit of problems.
	targetsMax, shownMax = 10_000, 16
)

// rules say by how much a kept message lowers the score, and how low the score can get.
var rules = map[health.Code]struct{ weight, floor int }{
	health.SendsDeduplicated: {weight: 9},
	health.WebhookRefused:    {weight: scoreMax},
	health.TopicUnheard:      {weight: 1000, floor: -1000}, // a correct filter may pass very few messages
}

// Drop describes a dropped message.
type Drop struct {
	// Cause is a clause for operators. It must not quote the message.
	Cause string
	// Original is the ID of the message that a duplicate repeats.
	Original [16]byte
	// Version is the version of the settings that drop the message. Messages that other settings kept do not count.
	Version uint64
}

// Watcher has the scores of one frontend. It is safe for concurrent use.
type Watcher struct {
	host   node.Host
	region string
	// tracked is the length of scores. So a kept message takes no lock while nothing is dropped.
	tracked atomic.Int32

	mu     sync.Mutex // guards the fields below
	scores map[target]*score
	shown  map[target]time.Time // until when
	swept  time.Time
}

type target struct {
	code   health.Code
	record uint64
}

type score struct {
	value  int
	latest Drop
	last   time.Time
	// The fields below count from first, when the value became positive.
	first                time.Time
	dropped, kept, burst int
}

// New returns a Watcher. region is for the ARNs of topics.
func New(host node.Host, region string) *Watcher {
	return &Watcher{host: host, region: region, scores: map[target]*score{}, shown: map[target]time.Time{}}
}

// Dropped counts a message that the rule with a code has dropped.
func (w *Watcher) Dropped(code health.Code, record *catalog.Queue, drop Drop) {
	w.mu.Lock()
	defer w.mu.Unlock()
	key, now := target{code, record.ID}, w.sweep()
	s := w.scores[key]
	if s == nil {
		if len(w.scores) >= targetsMax {
			return
		}
		s = new(score)
		w.scores[key] = s
		w.tracked.Add(1)
	}
	if drop.Version != s.latest.Version {
		s.value = max(0, s.value)
	}
	if s.value <= 0 {
		*s = score{value: s.value, first: now}
	}
	if drop.Original != s.latest.Original {
		s.burst = 0
	}
	s.value, s.dropped, s.burst, s.latest, s.last = min(s.value+1, scoreMax), s.dropped+1, s.burst+1, drop, now
	if s.value < scoreMin || now.Sub(s.first) < lastsMin && s.burst < burstMin {
		return
	}
	if _, shown := w.shown[key]; shown || len(w.shown) < shownMax {
		w.shown[key] = now.Add(noticeKeep)
		w.host.Problems.NoteFor(noticeKeep, code, w.subject(record),
			fmt.Sprintf("%d of the last %d messages at one frontend were dropped: %s", s.dropped, s.dropped+s.kept, drop.Cause))
	}
}

// Kept counts a message that has passed the rule with a code.
func (w *Watcher) Kept(code health.Code, record *catalog.Queue) {
	if w.tracked.Load() == 0 {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.sweep()
	key, rule := target{code, record.ID}, rules[code]
	s := w.scores[key]
	if s == nil {
		return
	}
	s.value, s.kept, s.burst = max(s.value-rule.weight, rule.floor), s.kept+1, 0
	if _, shown := w.shown[key]; shown && s.value < scoreMin {
		delete(w.shown, key)
		w.host.Problems.Clear(code, w.subject(record))
	}
	if s.value == 0 {
		delete(w.scores, key)
		w.tracked.Add(-1)
	}
}

// sweep forgets old scores and notices once a minute, and returns the time. w.mu is held.
func (w *Watcher) sweep() time.Time {
	now := w.host.Clock.Now()
	if now.Sub(w.swept) >= time.Minute {
		maps.DeleteFunc(w.scores, func(_ target, s *score) bool { return now.Sub(s.last) > memory })
		maps.DeleteFunc(w.shown, func(_ target, until time.Time) bool { return now.After(until) })
		w.swept = now
		w.tracked.Store(int32(len(w.scores)))
	}
	return now
}

func (w *Watcher) subject(record *catalog.Queue) string {
	if topic, _ := catalog.ParseTopicRecord(record.Name); topic != "" {
		return "arn:aws:sns:" + w.region + ":" + record.Account + ":" + topic
	}
	return record.Account + "/" + record.Name
}
