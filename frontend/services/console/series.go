package console

import (
	"strings"
	"sync"
	"time"
)

const (
	// seriesMax bounds the queues whose present rates are known.
	seriesMax = 1000
	// rateOver is the time over which the present rate is measured.
	rateOver = 5 * time.Second
)

// sample is what was counted at one time.
type sample struct {
	ms             int64
	sent, received uint64
	messages       int // that are there
}

// series are the latest samples of one queue, or of all, in their order.
type series struct {
	samples []sample
	// counted is the latest sample as it was counted. Sums over all queues fall when a queue is deleted, and counts when
	// another queue has the name. The samples go on from where they were.
	counted sample
}

func (s series) add(x sample) series {
	next := x
	if last := len(s.samples) - 1; last >= 0 {
		before := s.samples[last]
		if x.ms <= before.ms {
			return s
		}
		next.sent = before.sent + growth(s.counted.sent, x.sent)
		next.received = before.received + growth(s.counted.received, x.received)
	}
	kept := s.samples
	for len(kept) > 1 && x.ms-kept[1].ms > rateOver.Milliseconds() {
		kept = kept[1:]
	}
	return series{append(kept[:len(kept):len(kept)], next), x}
}

// growth returns by how much a count has grown, 0 if it has fallen.
func growth(before, now uint64) uint64 { return max(before, now) - before }

// rates are messages a second.
type rates struct {
	Sent     float64 `json:"sent"`
	Received float64 `json:"received"`
	// Deleted is how many left, by whatever way: what was sent less the growth. It is below 0 if other queues sent more.
	Deleted float64 `json:"deleted"`
	// Measured says that they are known. They are not before the second look.
	Measured bool `json:"measured"`
}

// now returns the present rates.
func (s series) now() rates {
	last := len(s.samples) - 1
	if last < 1 {
		return rates{}
	}
	return between(s.samples[0], s.samples[last])
}

func between(a, b sample) rates {
	seconds := float64(b.ms-a.ms) / 1000
	sent, growth := float64(b.sent-a.sent)/seconds, float64(b.messages-a.messages)/seconds
	return rates{sent, float64(b.received-a.received) / seconds, sent - growth, true}
}

// memory has the series of recently viewed queues. It is safe for concurrent use.
type memory struct {
	mu  sync.Mutex // guards all
	all map[string]series
}

// note adds a sample and returns the series, which must not be changed.
func (m *memory) note(key string, x sample) series {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.all == nil {
		m.all = map[string]series{}
	}
	if _, known := m.all[key]; !known && len(m.all) >= seriesMax {
		m.dropOldest()
	}
	m.all[key] = m.all[key].add(x)
	return m.all[key]
}

// accounts returns the accounts of the queues that it knows, each as often as it has queues.
func (m *memory) accounts() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	var accounts []string
	for key := range m.all {
		if account, _, ok := strings.Cut(key, "/"); ok {
			accounts = append(accounts, account)
		}
	}
	return accounts
}

// dropOldest forgets the least recently viewed queue.
func (m *memory) dropOldest() {
	oldest, ms := "", int64(1<<62)
	for key, s := range m.all {
		if last := s.counted.ms; last < ms {
			oldest, ms = key, last
		}
	}
	delete(m.all, oldest)
}
