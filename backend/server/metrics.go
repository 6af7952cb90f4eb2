package server

import (
	"context"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"chasqui/backend"
	"chasqui/backend/queue"
	"chasqui/backend/queuemetrics"
	"chasqui/backend/slot"
	"chasqui/node"
	"chasqui/node/metrics"
)

// A backend host has two Prometheus endpoints. Metrics adds the totals of the host to its general endpoint, and
// ServeQueueMetrics serves the metrics of single queues, which can be very many.

// serverMetrics has the server's own counters, and caches the totals of its slots, which are expensive to compute.
type serverMetrics struct {
	memoryRejections, diskRejections, capRejections atomic.Uint64 // counts of rejected sends

	mu          sync.Mutex // guards the fields below
	counts      *slot.Counts
	nextCountAt time.Time // when the slots may be counted again
	// counting is closed when the count in progress is done. It is nil if there is none.
	counting chan struct{}
}

const (
	// countPauseFactor limits the CPU time of counting: after a count, the next one must wait countPauseFactor times as
	// long as that count took. With 100,000 queues, the slots are counted about every 15 seconds.
	countPauseFactor = 100
	// countTimeout is how long a scrape waits for new counts. If they take longer, it gets the previous ones.
	countTimeout = 25 * time.Millisecond
)

func (m *serverMetrics) countRejection(forMemory bool) {
	if forMemory {
		m.memoryRejections.Add(1)
	} else {
		m.diskRejections.Add(1)
	}
}

// Metrics adds the host's metrics to a page. Queues and messages are counted only for the slots that the host leads, so
// that the sum over all hosts counts each once.
func (s *Server) Metrics(page *metrics.Page) {
	page.Add("chasqui_disk_large_queues", float64(s.queuesNearDiskShare.Load()))
	page.Add("chasqui_message_memory_used_bytes", float64(s.budget.Used()))
	page.Add("chasqui_message_memory_limit_bytes", float64(s.cfg.MaxStateBytes))
	page.Add("chasqui_sends_refused_total", float64(s.metrics.memoryRejections.Load()), "memory")
	page.Add("chasqui_sends_refused_total", float64(s.metrics.diskRejections.Load()), "disk")
	page.Add("chasqui_sends_refused_total", float64(s.metrics.capRejections.Load()), "cap")
	unreadable := 0
	for _, slot := range s.allSlots() {
		unreadable += slot.Keeper().UnreadableMessages()
	}
	page.Add("chasqui_lost_messages", float64(unreadable))
	messages, age := s.unshipped() // messages of leaderless queues that no other host has yet
	page.Add("chasqui_unshipped_messages", float64(messages))
	page.Add("chasqui_unshipped_seconds", age.Seconds())
	if counts := s.slotTotals(); counts != nil {
		page.Add("chasqui_queues", float64(counts.Queues))
		page.Add("chasqui_messages", float64(counts.Visible), "visible")
		page.Add("chasqui_messages", float64(counts.InFlight), "in_flight")
		page.Add("chasqui_messages", float64(counts.Delayed), "delayed")
		page.Add("chasqui_move_tasks", float64(counts.Tasks), "running")
		page.Add("chasqui_dead_letters_total", float64(counts.DeadLetters))
	}
}

// slotTotals returns the totals over all slots. If counting takes longer than countTimeout, it returns the previous
// totals, or nil if there are none yet.
func (s *Server) slotTotals() *slot.Counts {
	m := &s.metrics
	clock := s.host.Clock
	m.mu.Lock()
	if m.counting == nil && !clock.Now().Before(m.nextCountAt) {
		done := make(chan struct{})
		if s.host.Tasks.Go("count messages", func(context.Context) { s.countSlots(done) }) {
			m.counting = done
		}
	}
	counting := m.counting
	m.mu.Unlock()
	if counting != nil {
		node.WaitFor(context.Background(), clock, counting, countTimeout)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.counts
}

// countSlots computes the totals, stores them in s.metrics, and closes done.
func (s *Server) countSlots(done chan struct{}) {
	m := &s.metrics
	clock := s.host.Clock
	began := clock.Now()
	sums := &slot.Counts{}
	members := s.leaderlessMembers()
	for _, slot := range s.allSlots() {
		counts := slot.Counts()
		sums.Sum.Add(&counts.Sum)
		sums.Tasks += counts.Tasks
		sums.DeadLetters += counts.DeadLetters
		// All hosts of a slot have its leaderless queues, but only the Raft leader counts them.
		if member := members[slot.Number()]; member != nil && slot.Replica().IsLeader() {
			for _, stats := range member.List() {
				sums.Sum.Add(&queue.Sum{Queues: 1, Stats: stats.Stats, Counters: stats.Counters})
			}
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.counts = sums
	m.nextCountAt = clock.Now().Add(countPauseFactor * node.Since(clock, began))
	m.counting = nil
	close(done)
}

// allSlots returns the slots of this host.
func (s *Server) allSlots() []*slot.Slot {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return slices.Collect(maps.Values(s.slots))
}

// scrapeTimeout bounds the wait for the slots.
const scrapeTimeout = 10 * time.Second

// ServeQueueMetrics responds to a scrape with the metrics of the partitions that this host leads. So the responses of
// all hosts together contain every partition once, or briefly twice after a failover.
func (s *Server) ServeQueueMetrics(w http.ResponseWriter, r *http.Request) {
	filter, err := queuemetrics.ParseFilter(r.URL.Query())
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), scrapeTimeout)
	defer cancel()
	rows, err := s.partitionRows(ctx, &filter)
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable) // a partial response would hide queues
		return
	}
	w.Header().Set("Content-Type", queuemetrics.ContentType)
	_ = queuemetrics.Write(w, rows) // an error means that the client is gone
}

// partitionRows returns a row for each partition that this host leads and that the filter selects, ordered by slot and
// ID.
func (s *Server) partitionRows(ctx context.Context, filter *queuemetrics.Filter) ([]queuemetrics.Row, error) {
	var rows []queuemetrics.Row
	s.mu.RLock()
	numbers := slices.Sorted(maps.Keys(s.slots))
	s.mu.RUnlock()
	for _, number := range numbers {
		slot, err := s.slot(number)
		if err != nil || !slot.Replica().IsLeader() {
			continue
		}
		rows, err = s.appendSlotRows(ctx, rows, slot, filter)
		if err != nil {
			return nil, err
		}
	}
	return rows, nil
}

// appendSlotRows appends the rows of one slot, page by page. It stops without an error if this host loses the
// leadership, because the new leader then shows the partitions.
func (s *Server) appendSlotRows(ctx context.Context, rows []queuemetrics.Row, target *slot.Slot,
	filter *queuemetrics.Filter) ([]queuemetrics.Row, error) {
	query := queue.Query{Account: filter.Account, Prefix: filter.Prefix, Max: queue.PageMax}
	// For each queue of the slot: how many consumers it has, and how long they take per message.
	consumersByQueue := backend.WorkOf(s.consumerReports.list(target.Number(), backend.AllQueues, s.host.Clock.Now()))
	for {
		page, err := s.listSlot(ctx, target.Number(), &query)
		if err != nil && !target.Replica().IsLeader() {
			return rows, nil
		}
		if err != nil {
			return nil, err
		}
		nowMs := target.Replica().NowMs() // the Raft group's time, because the host's own clock may be wrong
		for i := range page.Found {
			row := rowOf(&page.Found[i])
			row.NowMs = nowMs
			// The first partition, or the only one of a leaderless queue, also carries the metrics of the consumers.
			if id := page.Found[i].ID; id.Partition == 0 || !id.HasLeader() {
				row.First = true
				row.Consumers = consumersByQueue[id.Queue].Consumers
				row.PerMessage = consumersByQueue[id.Queue].PerMessage()
			}
			rows = filter.Append(rows, row)
		}
		if !page.More {
			return rows, nil
		}
		query.After = page.Found[len(page.Found)-1].ID
	}
}

func rowOf(s *queue.PartitionStats) queuemetrics.Row {
	return queuemetrics.Row{
		Account: s.Account, Queue: s.Name, Partition: strconv.Itoa(int(s.ID.Partition)), FIFO: s.FIFO,
		Stats: s.Stats, Counters: s.Counters, GroupsInFlight: s.GroupsInFlight, LastMs: s.LastMs, Caps: s.Caps,
		DeadLetters: s.Outcomes.Dead,
	}
}
