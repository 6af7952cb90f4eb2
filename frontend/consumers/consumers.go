// Package consumers counts the messages that each client application sends, receives and deletes at one frontend, and
// reports the counts to the slots of the queues.
//
// A delete may reach another frontend than the receive did, so the slot's response to a delete says how long the
// consumer has held the messages. The leader of each slot keeps the latest report of each frontend
// (backend.ConsumersReport), and any frontend can query it.
package consumers

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"chasqui/backend"
	"chasqui/backend/queue"
	"chasqui/node"
)

const (
	// consumersMax bounds the consumers that a frontend knows, some 4 MiB. If there are more, it forgets a tenth: those
	// that it has not heard for longest.
	consumersMax = 10_000
	// keep is how long a consumer is known after its last request.
	keep = time.Hour
	// lately is about the time of backend.Consumer.Recent. It is half of that at least.
	lately = time.Minute
	// latePeriodMax bounds how long late deletes are collected. They are reported for at most twice as long.
	latePeriodMax = 30 * time.Minute
	// A frontend that knows quietConsumersMin consumers, none of which is active, skips up to quietSkipsMax reports in a
	// row. That is too few for a leader to drop the last one (backend.ConsumersKeep).
	quietConsumersMin = 1000
	quietSkipsMax     = 3
	// KeyBytesMax bounds ID.Key. Without signatures the id of an access key can be any text.
	KeyBytesMax = 128
	// clientBytesMax bounds what is kept of a program's description of itself.
	clientBytesMax = 200
)

// Hosts reach the leaders of slots. *backend.Client implements it.
type Hosts interface {
	ReportConsumers(ctx context.Context, report *backend.ConsumersReport) error
}

// Table has the consumers of one frontend. Its methods may be called concurrently.
type Table struct {
	host  node.Host
	hosts Hosts

	mu      sync.Mutex // guards the fields below
	known   map[ID]*Consumer
	reports bool // a task sends them
	// subscriptions have a limit of their own, so that a large topic displaces no consumer.
	subscriptions map[uint64]*subscription
}

// New returns an empty Table.
func New(host node.Host, hosts Hosts) *Table {
	return &Table{host: host, hosts: hosts, known: map[ID]*Consumer{}, subscriptions: map[uint64]*subscription{}}
}

// ID tells consumers apart.
type ID struct {
	Queue uint64
	// Key is the id of the access key, and Address the host from which the requests come.
	Key, Address string
	// Sends says that the program sends to the queue. Then it is not the one that receives, even if that is the same.
	Sends bool
	// ToSource says that it sends to the queue's source.
	ToSource bool
}

// counts are totals since the frontend knows a consumer; see backend.Work.
type counts struct{ received, deleted, heldMs, receives, idle, gone, refused, changes uint64 }

// Consumer counts what one program does. Its methods may be called concurrently. Only late deletes take a lock.
type Consumer struct {
	ID
	client  string
	slot    atomic.Uint32 // of the queue's first partition
	dropped atomic.Bool

	source atomic.Pointer[backend.Source] // how the source is; never nil with ToSource

	lastMs                                             atomic.Int64
	received, deleted, heldMs, receives, idle, changes atomic.Uint64

	lateMu sync.Mutex // guards the four fields below
	// late has the late deletes of two periods. The second period began at lateSince.
	late      [2]queue.Lateness
	lateSince time.Time
	lateTotal queue.Lateness
	timeout   time.Duration

	marks marks // Table.mu guards them
}

// marks are what was counted at two earlier times, the oldest first.
type marks [2]mark

// advance returns the older mark, and sets a new mark if it is time.
func (m *marks) advance(now time.Time, total counts) mark {
	before := m[0]
	if now.Sub(m[1].at) >= lately/2 {
		*m = marks{m[1], {now, total}}
	}
	return before
}

type mark struct {
	at time.Time
	counts
}

// Find returns what counts a consumer. slot holds the queue's first partition, and client the program as it calls
// itself.
func (t *Table) Find(id ID, slot uint16, client string) *Consumer {
	t.mu.Lock()
	defer t.mu.Unlock()
	if known := t.known[id]; known != nil {
		if uint16(known.slot.Load()) != slot { // the partition has migrated
			for _, c := range t.known {
				if c.Queue == id.Queue {
					c.slot.Store(uint32(slot))
				}
			}
		}
		return known
	}
	if len(t.known) >= consumersMax {
		t.forget()
	}
	// The texts are parts of a request's header, which must not stay in memory as long.
	id.Key, id.Address = strings.Clone(id.Key), strings.Clone(id.Address)
	now := t.host.Clock.Now()
	c := &Consumer{ID: id, client: strings.ToValidUTF8(strings.Clone(client[:min(len(client), clientBytesMax)]), "")}
	c.slot.Store(uint32(slot))
	c.marks[0].at, c.marks[1].at = now, now
	c.lastMs.Store(now.UnixMilli())
	if id.ToSource {
		c.source.Store(&backend.Source{})
	}
	t.known[id] = c
	t.startReports()
	return c
}

// startReports starts the task that reports, unless it runs. t.mu is held.
func (t *Table) startReports() {
	if !t.reports {
		t.reports = t.host.Tasks.Go("report consumers", t.report)
	}
}

// forget drops the tenth that was not heard for longest.
func (t *Table) forget() {
	old := slices.SortedFunc(maps.Values(t.known), func(a, b *Consumer) int {
		return cmp.Compare(a.lastMs.Load(), b.lastMs.Load())
	})
	for _, c := range old[:len(old)/10] {
		t.drop(c)
	}
}

func (t *Table) drop(c *Consumer) {
	c.dropped.Store(true)
	delete(t.known, c.ID)
}

// Matches reports whether c is what Find would return for a queue and an access key, at the address for which it was
// found.
func (c *Consumer) Matches(queue uint64, slot uint16, key string) bool {
	return c != nil && c.Queue == queue && uint16(c.slot.Load()) == slot && c.Key == key && !c.dropped.Load()
}

// Receive counts a request for messages that was answered at a time. idle says that it had to wait, or found none.
func (c *Consumer) Receive(messages int, idle bool, now time.Time) {
	c.lastMs.Store(now.UnixMilli())
	c.receives.Add(1)
	c.received.Add(uint64(messages))
	if idle {
		c.idle.Add(1)
	}
}

// ChangeVisibility counts a request that changes visibility timeouts.
func (c *Consumer) ChangeVisibility(now time.Time) {
	c.lastMs.Store(now.UnixMilli())
	c.changes.Add(1)
}

// Send counts messages that a program has sent to a queue, or given to a topic. They count as received.
func (c *Consumer) Send(messages int, now time.Time) {
	c.lastMs.Store(now.UnixMilli())
	c.received.Add(uint64(messages))
}

// SetSourceStatus keeps how the queue's source is.
func (c *Consumer) SetSourceStatus(state *backend.Source, now time.Time) {
	c.lastMs.Store(now.UnixMilli())
	c.source.Store(state)
}

// Delete counts deleted messages, which consumers have had for heldMs, all together.
func (c *Consumer) Delete(messages int, heldMs int64, now time.Time) {
	c.lastMs.Store(now.UnixMilli())
	c.deleted.Add(uint64(messages))
	c.heldMs.Add(uint64(heldMs))
}

// NoteLate adds the lateness of the deletes that Delete has counted. timeout is the queue's visibility timeout.
func (c *Consumer) NoteLate(late queue.Lateness, timeout time.Duration) {
	if late == (queue.Lateness{}) {
		return
	}
	c.lateMu.Lock()
	defer c.lateMu.Unlock()
	c.late[1].Add(late)
	c.lateTotal.Add(late)
	c.timeout = timeout
}

// report tells the slots about their consumers until ctx ends.
func (t *Table) report(ctx context.Context) {
	skipped := 0
	for node.Wait(ctx, t.host.Clock, backend.ConsumersInterval) == nil {
		if skipped < quietSkipsMax && t.isLargeAndQuiet() {
			skipped++
			continue
		}
		skipped = 0
		reports := t.Reports()
		sent, cancel := context.WithTimeout(ctx, backend.ConsumersInterval/2)
		t.host.Tasks.Each("report consumers of a slot", len(reports), func(i int) { // slots without a leader take long
			if err := t.hosts.ReportConsumers(sent, &reports[i]); err != nil && ctx.Err() == nil {
				t.host.Log.Debug("cannot report the consumers of a slot's queues; the next report will include them",
					"slot", reports[i].Slot, "error", err)
			}
		})
		cancel()
	}
}

// isLargeAndQuiet reports whether the next reports would be expensive, and would say nothing new.
func (t *Table) isLargeAndQuiet() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.known) < quietConsumersMin || len(t.subscriptions) > 0 {
		return false
	}
	sinceMs := t.host.Clock.Now().Add(-2 * lately).UnixMilli()
	for _, c := range t.known {
		if c.lastMs.Load() > sinceMs {
			return false
		}
	}
	return true
}

// Reports returns what the slots are to know, in their order, and forgets consumers that are gone.
func (t *Table) Reports() (reports []backend.ConsumersReport) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.host.Clock.Now()
	slots, deliveries := map[uint16][]candidate{}, t.deliveriesAt(now)
	for slot := range deliveries {
		slots[slot] = nil
	}
	for _, c := range t.known {
		lastMs := c.lastMs.Load()
		if now.UnixMilli()-lastMs > keep.Milliseconds() {
			t.drop(c)
			continue
		}
		slot := uint16(c.slot.Load())
		slots[slot] = append(slots[slot], candidate{consumer: c, lastMs: lastMs})
	}
	for _, slot := range slices.Sorted(maps.Keys(slots)) {
		candidates := slots[slot]
		slices.SortFunc(candidates, compareCandidates)
		candidates = candidates[:min(len(candidates), backend.ConsumersMax)]
		found := slices.Grow([]backend.Consumer(nil), len(candidates)+len(deliveries[slot]))
		for _, c := range candidates {
			found = append(found, c.consumer.at(now))
		}
		found = append(found, deliveries[slot]...)
		reports = append(reports, backend.ConsumersReport{Slot: slot, Frontend: t.host.Name, Found: found})
	}
	return reports
}

// candidate is a consumer that a report may include. lastMs is a copy, which does not change during a sort.
type candidate struct {
	consumer *Consumer
	lastMs   int64
}

// compareCandidates puts those first that a full report should keep. Receivers come before senders, because without
// them a queue would seem to have none. Then the most recently active ones come first.
func compareCandidates(x, y candidate) int {
	a, b := x.consumer, y.consumer
	switch {
	case a.Sends && !b.Sends:
		return 1
	case b.Sends && !a.Sends:
		return -1
	case x.lastMs != y.lastMs:
		return cmp.Compare(y.lastMs, x.lastMs)
	}
	return cmp.Or(cmp.Compare(a.Queue, b.Queue), cmp.Compare(a.Key, b.Key), cmp.Compare(a.Address, b.Address))
}

// at describes the consumer at a time. Table.mu is held.
func (c *Consumer) at(now time.Time) backend.Consumer {
	c.lateMu.Lock()
	defer c.lateMu.Unlock()
	total := counts{c.received.Load(), c.deleted.Load(), c.heldMs.Load(), c.receives.Load(), c.idle.Load(),
		c.lateTotal.Gone, c.lateTotal.Refused, c.changes.Load()}
	before := c.marks.advance(now, total)
	late := c.late[0]
	late.Add(c.late[1])
	// A single worker must get through several messages in one period.
	if now.Sub(c.lateSince) >= min(max(lately/2, 3*time.Duration(late.LongestMs)*time.Millisecond), latePeriodMax) {
		c.late, c.lateSince = [2]queue.Lateness{c.late[1]}, now
	}
	return backend.Consumer{
		Queue: c.Queue, Key: c.Key, Address: c.Address, Sends: c.Sends, Client: c.client, LastMs: c.lastMs.Load(),
		Source: c.source.Load(), Received: total.received, Deleted: total.deleted, Recent: backend.Work{
			Over: now.Sub(before.at), Received: total.received - before.received, Deleted: total.deleted - before.deleted,
			Held: total.heldSince(&before.counts), Lateness: late, Timeout: c.timeout,
			// A worker that only extends its timeout must count among the active consumers.
			Receives: max(total.receives-before.receives, min(1, total.changes-before.changes)), Idle: total.idle - before.idle,
		},
	}
}

// heldSince returns backend.Work.Held. The measured time includes refused deletes, and lacks the deletes of messages
// that were gone, so it is scaled to the number of deleted messages.
func (c *counts) heldSince(before *counts) time.Duration {
	deleted := float64(c.deleted - before.deleted)
	timed := deleted + float64(c.refused-before.refused) - float64(c.gone-before.gone)
	return time.Duration(float64(c.heldMs-before.heldMs)*deleted/max(1, timed)) * time.Millisecond
}
