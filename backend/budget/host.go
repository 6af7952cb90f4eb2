package budget

import (
	"sync"
	"sync/atomic"

	"chasqui/backend/queue"
)

// Each replica on a host reports its size through a Source. The Host adds these reports to the measurements of the disk
// and the reports of other hosts, and lets Decide compute a Plan. The plan is cached until the facts have changed
// enough to matter.

// The plan is recomputed when the queues have changed by 1/stepParts of the memory limit, or by stepBytesMax if that is
// less. This amount is a step.
const (
	stepParts    = 64
	stepBytesMax = WaitingBytes / 8
)

// Host is the budget of a backend host. It is safe for concurrent use. It takes no lock outside this package, so
// callers may hold their own locks.
type Host struct {
	// Repacking is set by a replica while it compacts a file of messages. If all replicas did that at once, their
	// temporary copies could fill the disk.
	Repacking atomic.Bool

	ownLimit  int64        // the configured memory limit
	limit     atomic.Int64 // the lowest limit of this host and its peers
	used      atomic.Int64
	unwritten atomic.Int64
	plan      atomic.Pointer[Plan] // nil if it is outdated; written under mu
	arrivals  arrivals
	table     *table

	mu       sync.Mutex // guards the fields below, and those of the sources
	sources  map[*Source]struct{}
	peers    map[string]Report
	headroom int64 // the latest measurement of the disk; see Facts.Headroom
	margin   int64 // from the same measurement; see Facts.Margin
	stored   int64 // the bytes that all sources have on disk
	kept     int64 // the part of stored that is deleted messages
	unswept  int64 // see Facts.Unswept
	waiting  int64 // the memory of the waiting messages of all sources
	measured int64 // the value of stored when the disk was last measured
	drift    int64 // by how many bytes the sources have changed since the plan was made
}

// New returns the budget for a host with the given memory limit in bytes. 0 means no limit.
func New(limit int64) *Host {
	h := &Host{
		ownLimit: limit,
		sources:  map[*Source]struct{}{},
		headroom: Unlimited,
		table:    newTable(),
		arrivals: arrivals{queues: map[uint64]int64{}, reservations: map[queue.PartitionID]reservation{}},
	}
	h.limit.Store(limit)
	return h
}

// Limit returns the lowest memory limit of the host and of the peers that report a shortage, or 0 if there is none.
func (h *Host) Limit() int64 { return h.limit.Load() }

// Used returns the memory that all sources use.
func (h *Host) Used() int64 { return h.used.Load() }

// Load returns Limit and Used.
func (h *Host) Load() Load { return Load{Limit: h.Limit(), Used: h.Used()} }

// Unwritten returns the size of the spilled messages that are still in memory, because they wait to be written to disk.
func (h *Host) Unwritten() int64 { return h.unwritten.Load() }

// Resident returns the memory in use without Unwritten.
func (h *Host) Resident() int64 { return max(0, h.Used()-h.Unwritten()) }

// Step returns by how many bytes a source may change before it should call Report.
func (h *Host) Step() int64 {
	load := h.Load()
	if load.Limit == 0 {
		return stepBytesMax
	}
	step := min(load.Limit/stepParts, stepBytesMax)
	// Each queue can exceed its share by a step. Above the limit the shares are small, so the steps must be too.
	if load.Above(100) {
		step /= fullParts
	}
	return step
}

// Plan returns the current plan. It takes a lock only if the plan must be recomputed.
func (h *Host) Plan() *Plan {
	if p := h.plan.Load(); p != nil {
		return p
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.plan.Load() == nil {
		// A burst of sends can fill the disk between two measurements. So the growth since the last one is deducted from the
		// free space, but at most DiskBytesMin. A larger jump comes from a replica that has started, and whose files were
		// already on disk.
		growth := min(max(0, h.stored-h.measured), DiskBytesMin)

		h.drift = 0
		h.plan.Store(Decide(Facts{
			Load:      Load{Limit: h.ownLimit, Used: h.Used()},
			Unwritten: h.Unwritten(),
			table:     h.table,
			Stored:    h.stored - h.kept,
			Kept:      h.kept,
			Unswept:   h.unswept,
			Replicas:  len(h.sources),
			Headroom:  max(0, h.headroom-growth),
			Margin:    h.margin,
			Peers:     h.peers,
		}))
	}
	return h.plan.Load()
}

// SetPeers replaces the reports of the other hosts, by host ID. The caller must not change the map afterwards.
func (h *Host) SetPeers(peers map[string]Report) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.peers = peers
	h.limit.Store(lowestLimit(h.ownLimit, peers))
	h.plan.Store(nil)
}

// SetHeadroom records a new measurement of the host's disk; see Facts.Headroom and Facts.Margin.
func (h *Host) SetHeadroom(bytes, margin int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.headroom = bytes
	h.margin = margin
	h.measured = h.stored
	h.plan.Store(nil)
}

// Refresh discards the cached plan, so that the next one includes changes that are smaller than a Step.
func (h *Host) Refresh() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.plan.Store(nil)
}

// Stored returns the disk space of all queues, including their kept messages.
func (h *Host) Stored() int64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.stored
}

// QueueCount returns how many queues have a partition on this host.
func (h *Host) QueueCount() int {
	h.table.mu.Lock()
	defer h.table.mu.Unlock()
	return len(h.table.queues)
}

// Largest returns the n queues that hold the most of a resource, the largest first. It is for operators. So unlike the
// plan, it lists the consumer groups of a message log separately: purging the log would not free their space.
func (h *Host) Largest(r Resource, n int) []queue.Holding {
	return h.table.largestBy(r, n, func(h *holder) *amounts { return &h.own })
}

// thresholds says which of the policy's thresholds a load has passed. The plan is recomputed whenever that changes.
func (l Load) thresholds() [7]bool {
	return [...]bool{
		l.Used > WaitingBytes,
		l.Short(),
		l.Above(draining.percent),
		l.Full(),
		l.Above(100),
		l.Overdrawn(),
		l.spentOverdraft(adding),
	}
}

// Source is the handle through which one replica reports its size. Host.mu guards its fields.
type Source struct {
	host         *Host
	used, stored int64
	unswept      int64
	unwritten    int64
	waiting      int64
	holdings     map[queue.PartitionID]reported
}

// reported is what a source remembers of a partition's Holding, to subtract it later. It has no pointers, so the
// garbage collector does not have to visit each partition.
type reported struct {
	log                    uint64
	memory, stored, window int64
	kept                   int64
	deleted, locked        bool
	hasName                bool
}

func reportedOf(h *queue.Holding) reported {
	return reported{log: h.Log, memory: h.Memory, stored: h.Stored, kept: h.Kept, window: h.Window, deleted: h.Deleted,
		locked: h.Locked, hasName: h.Name != ""}
}

// holding returns the Holding of partition id, without its account and name.
func (r reported) holding(id queue.PartitionID) *queue.Holding {
	return &queue.Holding{Queue: id.Queue, Log: r.log, Memory: r.memory, Stored: r.stored, Kept: r.kept, Window: r.window,
		Deleted: r.deleted, Locked: r.locked}
}

// NewSource adds a source that holds nothing yet. The caller must close it when its replica stops.
func (h *Host) NewSource() *Source {
	h.mu.Lock()
	defer h.mu.Unlock()
	s := &Source{host: h, holdings: map[queue.PartitionID]reported{}}
	h.sources[s] = struct{}{}
	return s
}

// Report replaces the source's previous report. used is its total memory, and holdings has the sizes of all its
// partitions. Report copies holdings, so the caller may reuse the slice.
func (s *Source) Report(used int64, holdings []queue.Holding) {
	s.ReportChanges(used, func(report func(queue.PartitionID, *queue.Holding)) {
		listed := make(map[queue.PartitionID]bool, len(holdings))
		for _, holding := range holdings {
			id := queue.PartitionID{Queue: holding.Queue}
			for listed[id] { // the partitions of a queue are numbered as they come
				id.Partition++
			}
			listed[id] = true
			report(id, &holding)
		}
		for id := range s.holdings {
			if !listed[id] {
				report(id, nil)
			}
		}
	})
}

// ReportChanges is like Report, for only the partitions that have changed. changes must call report for each of them,
// with nil if it is gone. It must not call the Host.
func (s *Source) ReportChanges(used int64, changes func(report func(queue.PartitionID, *queue.Holding))) {
	h := s.host
	h.mu.Lock()
	defer h.mu.Unlock()
	if _, open := h.sources[s]; !open {
		return
	}

	storedBefore := s.stored
	changes(s.setHolding)
	usedChange := used - s.used
	storedChange := s.stored - storedBefore
	h.used.Add(usedChange)
	h.drift += max(usedChange, -usedChange, storedChange, -storedChange) // the larger absolute change
	s.used = used

	if p := h.plan.Load(); p != nil && (h.drift >= h.Step() || p.thresholds() != h.Load().thresholds()) {
		h.plan.Store(nil)
	}
}

// setHolding replaces the holding of a partition, or removes it if after is nil. The caller holds Host.mu.
func (s *Source) setHolding(id queue.PartitionID, after *queue.Holding) {
	var before *queue.Holding
	if known, ok := s.holdings[id]; ok {
		if after != nil && known == reportedOf(after) {
			return
		}
		before = known.holding(id)
	}
	s.host.table.replace(before, after)
	var storedChange, keptChange int64
	if before != nil {
		storedChange -= before.Stored + before.Kept
		keptChange -= before.Kept
		delete(s.holdings, id)
	}
	if after != nil {
		storedChange += after.Stored + after.Kept
		keptChange += after.Kept
		s.holdings[id] = reportedOf(after)
	}
	s.stored += storedChange
	s.host.stored += storedChange
	s.host.kept += keptChange
	s.addUnswept(max(0, -keptChange))
}

// addUnswept changes the source's part of Facts.Unswept. The caller holds Host.mu.
func (s *Source) addUnswept(bytes int64) {
	s.unswept += bytes
	s.host.unswept += bytes
}

// BeginSweep is called before the replica frees the disk space of its obsolete segments. The replica calls swept once
// it has done that.
func (s *Source) BeginSweep() (swept func()) {
	h := s.host
	h.mu.Lock()
	defer h.mu.Unlock()
	bytes := s.unswept
	return func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		s.addUnswept(-min(bytes, s.unswept))
	}
}

// ReportWaiting reports how much memory the source could free by moving waiting messages to disk, and returns how much
// of it the source may keep. That is a fair share of WaitingBytes, or Unlimited while all sources together fit.
func (s *Source) ReportWaiting(bytes int64) (share int64) {
	h := s.host
	h.mu.Lock()
	defer h.mu.Unlock()
	if _, open := h.sources[s]; open {
		h.waiting += bytes - s.waiting
		s.waiting = bytes
	}
	if h.waiting <= WaitingBytes {
		return Unlimited
	}
	sizes := make([]int64, 0, len(h.sources))
	for source := range h.sources {
		sizes = append(sizes, source.waiting)
	}
	return FairShare(sizes, WaitingBytes)
}

// ReportUnwritten reports how many bytes of the source's spilled messages wait to be written to disk.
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
	h.waiting -= s.waiting
	for id := range s.holdings {
		s.setHolding(id, nil)
	}
	s.addUnswept(-s.unswept)
	s.used = 0
	s.waiting = 0
	s.unwritten = 0
	h.plan.Store(nil)
}
