// Package budget divides the memory and the disk of a backend host among its queues, so that the queue that causes a
// shortage bears it.
//
// Each [Use] of memory is unlimited until a part of the host's limit is taken. Above this part, a multiple of the free
// memory is divided among the accounts, and each account's share among its queues. A queue that holds more than its
// share must not grow. So one queue alone can fill the whole part, and the shares shrink with the free memory. Switches
// divide their buffers like this (dynamic queue length thresholds).
//
//	0 %               50 %               75 %               90 %     100 %
//	|------------------|------------------|------------------|--------|-- overdraft --|
//	the largest queues: stop searching     stop reloading     refuse sends
//
// Nothing here is replicated. Each host counts all its replicas, and decides for the slots that it leads.
package budget

import (
	"math"
	"sync"
	"sync/atomic"

	"chasqui/backend/queue"
)

// Use is a reason for which a queue takes more memory.
type Use struct {
	// percent is the part of the limit up to which all queues may grow.
	percent int64
	// overdraft is by how many bytes small queues may take the host above its limit. Large queues may have filled the
	// limit, because requests in progress are not counted, or because the limit was higher before a restart.
	overdraft int64
}

var (
	// Search reloads segments to find message groups that are not locked.
	Search = Use{percent: 50}
	// Reload reloads segments for consumers. It ends before Send, so a queue whose consumers delete nothing still takes
	// messages, which go to the disk.
	Reload = Use{percent: 75, overdraft: 64 << 20}
	// Fetch brings the messages of a source for which a full queue waits.
	Fetch = Use{overdraft: 32 << 20}
	// Send adds messages.
	Send = Use{percent: 90, overdraft: 128 << 20}
)

const (
	// The queues of a full host divide 1/fullParts of its limit, while the overdraft lasts.
	fullParts = 16
	// The shares are computed again when the queues have changed by 1/stepParts of the limit, or by stepBytesMax.
	stepParts, stepBytesMax = 64, 8 << 20
)

// Host is the budget of a backend host. It is safe for concurrent use, and takes no lock outside this package.
type Host struct {
	limit, used atomic.Int64
	unwritten   atomic.Int64
	arrivals    arrivals

	mu      sync.Mutex // guards the fields below, and those of the sources
	sources map[*Source]struct{}
	table   *table // nil if it is outdated
	drift   int64  // by how many bytes the sources have changed since the table was made
}

// New returns a budget with a limit of memory in bytes. 0 is no limit.
func New(limit int64) *Host {
	h := &Host{sources: map[*Source]struct{}{}, arrivals: arrivals{queues: map[uint64]int64{}}}
	h.SetLimit(limit)
	return h
}

// Limit returns the limit of memory in bytes, 0 if there is none.
func (h *Host) Limit() int64 { return h.limit.Load() }

// SetLimit changes the limit.
func (h *Host) SetLimit(limit int64) { h.limit.Store(limit) }

// Used returns the memory that all sources use.
func (h *Host) Used() int64 { return h.used.Load() }

// Unwritten returns the bytes of the segments that wait for the disk.
func (h *Host) Unwritten() int64 { return h.unwritten.Load() }

// Resident returns the memory that the sources would use if the disk had taken all segments.
func (h *Host) Resident() int64 { return max(0, h.Used()-h.Unwritten()) }

// Above reports whether more than a part of the limit is used.
func (h *Host) Above(percent int64) bool {
	limit := h.Limit()
	return limit != 0 && h.Used() > limit/100*percent
}

// Limits reports whether a use is limited to shares.
func (h *Host) Limits(use Use) bool { return h.Above(use.percent) }

// Overdrawn reports whether the overdraft of a use is spent.
func (h *Host) Overdrawn(use Use) bool { return h.Limit() != 0 && h.Used() > h.Limit()+use.overdraft }

// Step returns by how many bytes a source may change before it should report.
func (h *Host) Step() int64 {
	limit := h.Limit()
	if limit == 0 {
		return stepBytesMax
	}
	step := min(limit/stepParts, stepBytesMax)
	if h.Above(100) { // shares are small, and each queue could exceed its share by a step
		step /= fullParts
	}
	return step
}

// Share says what a queue holds on this host, and how much it may hold.
type Share struct {
	Held, Most int64
	// Partitions is the number of partitions that count as the queue, at least 1.
	Partitions int64
}

// Fits reports whether the queue may grow by so many bytes.
func (s Share) Fits(bytes int64) bool { return s.Held+bytes <= s.Most }

// Memory returns a queue's share of the memory for a use.
func (h *Host) Memory(use Use, queueID uint64) Share {
	limit := h.Limit()
	if limit == 0 || !h.Limits(use) {
		return Share{Most: math.MaxInt64, Partitions: 1}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	t := h.current()
	free := limit - t.used
	divided := max(0, free*use.percent/(100-use.percent), min(limit/fullParts, free+use.overdraft))
	return t.share(InMemory, queueID, divided)
}

// Disk returns a queue's share of so many bytes of the disk.
func (h *Host) Disk(queueID uint64, divided int64) Share {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.current().share(OnDisk, queueID, divided)
}

// Largest returns up to n queues that hold the most of a resource, the largest first.
func (h *Host) Largest(r Resource, n int) []queue.Holding {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.current().largest(r, n)
}

// LargestApart is Largest for operators. It names consumer groups themselves, because a purge of their log frees
// nothing of them.
func (h *Host) LargestApart(r Resource, n int) []queue.Holding {
	h.mu.Lock()
	defer h.mu.Unlock()
	t := h.current()
	if t.apart == nil {
		t.apart = newTableApart(h.sources)
	}
	return t.apart.largest(r, n)
}

// Refresh lets the shares follow changes that are smaller than a Step. It should be called about every second.
func (h *Host) Refresh() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.table = nil
}

func (h *Host) current() *table {
	if h.table == nil || h.drift >= h.Step() {
		h.table, h.drift = newTable(h.sources), 0
	}
	return h.table
}

// Source is a replica that holds messages.
type Source struct {
	host         *Host
	used, stored int64
	unwritten    int64
	holdings     []queue.Holding
}

// NewSource adds a source that holds nothing.
func (h *Host) NewSource() *Source {
	h.mu.Lock()
	defer h.mu.Unlock()
	s := &Source{host: h}
	h.sources[s] = struct{}{}
	return s
}

// Report says how much memory the source uses in all, and what its partitions hold. It copies the holdings.
func (s *Source) Report(used int64, holdings []queue.Holding) {
	var stored int64
	for i := range holdings {
		stored += holdings[i].Stored
	}
	h := s.host
	h.mu.Lock()
	defer h.mu.Unlock()
	if _, open := h.sources[s]; !open {
		return
	}
	h.used.Add(used - s.used)
	h.drift += max(used-s.used, s.used-used, stored-s.stored, s.stored-stored)
	s.used, s.stored, s.holdings = used, stored, append(s.holdings[:0], holdings...)
}

// ReportUnwritten says how many bytes of the source's segments wait for the disk.
func (s *Source) ReportUnwritten(bytes int64) {
	h := s.host
	h.mu.Lock()
	defer h.mu.Unlock()
	if _, open := h.sources[s]; open {
		h.unwritten.Add(bytes - s.unwritten)
		s.unwritten = bytes
	}
}

// Close removes the source. Its later reports are ignored.
func (s *Source) Close() {
	h := s.host
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.sources, s)
	h.used.Add(-s.used)
	h.unwritten.Add(-s.unwritten)
	h.table, s.used, s.unwritten = nil, 0, 0
}
