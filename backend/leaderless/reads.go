package leaderless

import (
	"context"
	"maps"
	"slices"
	"time"

	"chasqui/backend/queue"
)

// barrenPause is how long no long poll is woken for messages after a receive came back empty although messages seemed
// visible: another host has just delivered them.
const barrenPause = 20 * time.Millisecond

// poll is a long poll that waits for messages.
type poll struct {
	version uint64 // of the queue's settings that the caller knows
	max     int
	ready   chan struct{}
}

// Wait long-polls a queue. It returns true when a receive of max messages should be tried, and false when ctx has
// ended. version is the caller's settings version: Wait also returns true if the queue's differs.
func (m *Member) Wait(ctx context.Context, queueID, version uint64, max int) bool {
	p := &poll{version: version, max: max, ready: make(chan struct{})}
	m.mu.Lock()
	m.polls[queueID] = append(m.polls[queueID], p)
	m.wake(queueID, m.host.Clock.Now())
	m.mu.Unlock()
	select {
	case <-p.ready:
		return true
	case <-ctx.Done():
	case <-m.tasks.Context().Done():
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.polls[queueID] = slices.DeleteFunc(m.polls[queueID], func(other *poll) bool { return other == p })
	if len(m.polls[queueID]) == 0 {
		delete(m.polls, queueID)
	}
	return false
}

// wake ends as many long polls of a queue as there are messages for. Those that have waited longest come first.
func (m *Member) wake(queueID uint64, now time.Time) {
	polls := m.polls[queueID]
	if len(polls) == 0 {
		return
	}
	q := m.machine.queue(queueID)
	q.advance(m.ms(now))
	work := 0
	if now.Sub(q.barren) >= barrenPause {
		for b, visible := range q.visible {
			if _, ok := m.roster.first(m.machine.origins[b].host, now); ok {
				work += visible.Len()
			}
		}
	}
	m.polls[queueID] = slices.DeleteFunc(polls, func(p *poll) bool {
		if work <= 0 && p.version == q.settings.version && q.settings.dropAtMs == 0 {
			return false
		}
		work -= p.max
		close(p.ready)
		return true
	})
	if len(m.polls[queueID]) == 0 {
		delete(m.polls, queueID)
	}
}

// Stats counts the messages of a queue, as far as this host knows. ok is false if it does not know the queue.
func (m *Member) Stats(queueID uint64) (stats queue.Stats, ok bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	q := m.machine.queues[queueID]
	if q == nil {
		return queue.Stats{}, false
	}
	q.advance(m.ms(m.host.Clock.Now()))
	return q.stats(), true
}

func (q *contents) stats() queue.Stats {
	s := q.line.stats()
	s.Missed = q.lapses
	return s
}

// Stored returns what a queue stores, or the zero value if this host does not know the queue.
func (m *Member) Stored(id queue.PartitionID) queue.Stored {
	m.mu.Lock()
	defer m.mu.Unlock()
	if q := m.machine.queues[id.Queue]; q != nil {
		return q.stored(id.Queue)
	}
	return queue.Stored{}
}

// AllStored returns what the queues of the wanted accounts store, in any order.
func (m *Member) AllStored(wanted func(account string) bool) (all []queue.Stored) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for id, q := range m.machine.queues {
		if wanted(q.settings.fromCatalog.Account) {
			all = append(all, q.stored(id))
		}
	}
	return all
}

func (q *contents) stored(id uint64) queue.Stored {
	s := &q.settings
	return queue.Stored{ID: queue.PartitionID{Queue: id, Partition: s.partition}, Account: s.fromCatalog.Account,
		Name: s.fromCatalog.Name, Deleted: s.dropAtMs != 0, Bytes: q.size}
}

// List returns the statistics of all queues that are not deleted, in the order of their ids.
func (m *Member) List() []queue.PartitionStats {
	m.mu.Lock()
	defer m.mu.Unlock()
	var found []queue.PartitionStats
	nowMs := m.ms(m.host.Clock.Now())
	for _, id := range slices.Sorted(maps.Keys(m.machine.queues)) {
		q := m.machine.queues[id]
		if q.settings.version == 0 || q.settings.dropAtMs != 0 {
			continue
		}
		q.advance(nowMs)
		from := &q.settings.fromCatalog
		found = append(found, queue.PartitionStats{
			ID: queue.PartitionID{Queue: id, Partition: q.settings.partition}, Account: from.Account, Name: from.Name,
			Partitions: 1, Stats: q.stats(), Counters: q.counters, LastMs: q.lastMs, RetentionMs: from.RetentionMs,
			ExpiredMs: q.lapsedMs,
		})
	}
	return found
}

// Scan returns one page of the messages of a queue, without receiving them. They are ordered by their dots, and so by
// time only among those that one host has accepted.
func (m *Member) Scan(queueID uint64, query *queue.ScanQuery) *queue.ScanPage {
	m.mu.Lock()
	defer m.mu.Unlock()
	nowMs := m.ms(m.host.Clock.Now())
	page := &queue.ScanPage{Next: query.After, Done: true, Splits: queue.AllSplits}
	q := m.machine.queues[queueID]
	if q == nil || q.settings.dropAtMs != 0 {
		return page
	}
	if page.Next.StartedMs == 0 {
		page.Next.StartedMs = nowMs
		for stored := range q.messages.Ascend { // the clock of the host that has accepted a message may be ahead
			page.Next.StartedMs = max(page.Next.StartedMs, stored.sentMs)
		}
	}

	size := 0
	visit := func(stored message) bool {
		found := queue.Scanned{Peeked: stored.toPeeked(nowMs), ArrivedMs: stored.sentMs, Bytes: int(sizeOf(stored.send))}
		const deferred = false
		selected := query.Selects(&found.Peeked, deferred) && (query.Follow || stored.sentMs <= page.Next.StartedMs)
		if selected && query.NoBodies {
			found.DropBody()
		} else if selected {
			size += found.Bytes
		}
		tooLarge := len(page.Messages) > 0 && size > queue.ScanBytesMax
		if len(page.Messages) == query.Limit || tooLarge || page.Examined == scanExaminedMax {
			page.Done = false
			return false
		}
		page.Examined++
		page.Next.Seq = uint64(stored.dot)
		if selected {
			found.Position = page.Next
			page.Messages = append(page.Messages, found)
		}
		return true
	}
	switch after := Dot(query.After.Seq); {
	case !query.Newest:
		q.messages.AscendGreaterOrEqual(message{dot: after + 1}, visit)
	case after == 0:
		q.messages.Descend(visit)
	default:
		q.messages.DescendLessThan(message{dot: after}, visit)
	}
	return page
}

// scanExaminedMax bounds the messages that one page examines, because it holds the member's lock.
const scanExaminedMax = 10_000

func (m *message) toPeeked(nowMs int64) queue.Peeked {
	state := queue.StateVisible
	switch {
	case m.visibleAtMs <= nowMs:
	case m.receives == 0:
		state = queue.StateDelayed
	default:
		state = queue.StateInFlight
	}
	return queue.Peeked{
		Message: m.delivery(), ToDelete: queue.Handle{Seq: uint64(m.dot), Receive: queue.AnyReceipt}, State: state,
		VisibleAtMs: m.visibleAtMs,
	}
}

// peek returns messages with dots above after, and whether there are more.
func (q *contents) peek(after Dot, most int, nowMs int64) (found []queue.Peeked, more bool) {
	size := 0
	q.messages.AscendGreaterOrEqual(message{dot: after + 1}, func(stored message) bool {
		size += int(sizeOf(stored.send))
		if more = len(found) == most || len(found) > 0 && size > queue.ScanBytesMax; more {
			return false
		}
		found = append(found, stored.toPeeked(nowMs))
		return true
	})
	return found, more
}

// Unshipped returns how many messages that this host has accepted are on no other disk, and the age of the oldest. They
// are lost if this host's disk is. Only an asynchronous queue acknowledges such messages.
func (m *Member) Unshipped() (messages int, age time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	elsewhere := vector{}
	for _, p := range m.peers {
		elsewhere.raise(p.stored)
	}
	now := m.ms(m.host.Clock.Now())
	for b, began := range m.machine.origins {
		if began.host != m.Self || elsewhere[b] >= m.machine.seen[b] {
			continue
		}
		for _, q := range m.machine.queues {
			q.messages.AscendGreaterOrEqual(message{dot: dotOf(b, elsewhere[b]+1)}, func(stored message) bool {
				if stored.dot.boot() != b {
					return false
				}
				messages, age = messages+1, max(age, time.Duration(now-stored.sentMs)*time.Millisecond)
				return true
			})
		}
	}
	return messages, age
}
