package budget

import (
	"sync"
	"sync/atomic"

	"chasqui/backend/queue"
)

// The plan is made again when the queues have changed by 1/stepParts of the limit, or by stepBytesMax.
const stepParts, stepBytesMax = 64, WaitingBytes / 8

// Host is the budget of a backend host. It is safe for concurrent use, and takes no lock outside this package.
type Host struct {
	// Repacking is set while a replica repacks a file. All replicas at once could fill the disk with their copies.
	Repacking atomic.Bool

	ownLimit    int64
	limit, used atomic.Int64
	unwritten   atomic.Int64
	plan        atomic.Pointer[Plan] // nil if it is outdated; written under mu
	arrivals    arrivals

	mu      sync.Mutex // guards the fields below, and those of the sources
	sources map[*Source]struct{}
	peers   map[string]Report
	disk    Disk
	// stored is the sum over the sources, and measured is what it was when the disk was measured.
	stored, measured int64
	drift            int64 // by how many bytes the sources have changed since the plan was made
}

// New returns a budget with a limit of memory in bytes. 0 is no limit.
func New(limit int64) *Host {
	h := &Host{ownLimit: limit, sources: map[*Source]struct{}{}, disk: Disk{Room: Unlimited},
		arrivals: arrivals{queues: map[uint64]int64{}, copies: map[queue.PartitionID]reservation{}}}
	h.limit.Store(limit)
	return h
}

// Limit returns the lowest limit of memory of the host and its peers, 0 if there is none.
func (h *Host) Limit() int64 { return h.limit.Load() }

// Used returns the memory that all sources use.
func (h *Host) Used() int64 { return h.used.Load() }

// Load returns Limit and Used.
func (h *Host) Load() Load { return Load{h.Limit(), h.Used()} }

// Unwritten returns the bytes of the segments that wait for the disk.
func (h *Host) Unwritten() int64 { return h.unwritten.Load() }

// Resident returns the memory that the sources would use if the disk had taken all segments.
func (h *Host) Resident() int64 { return max(0, h.Used()-h.Unwritten()) }

// Step returns by how many bytes a source may change before it should report.
func (h *Host) Step() int64 {
	load := h.Load()
	if load.Limit == 0 {
		return stepBytesMax
	}
	step := min(load.Limit/stepParts, stepBytesMax)
	if load.Above(100) { // shares are small, and each queue could exceed its share by a step
		step /= fullParts
	}
	return step
}

// Plan returns the present plan. Most calls take no lock.
func (h *Host) Plan() *Plan {
	if p := h.plan.Load(); p != nil {
		return p
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.plan.Load() == nil {
		// A flood must not outrun the measurements. Larger jumps come from replicas that start, and take no room.
		disk := h.disk
		disk.Room = max(0, disk.Room-min(max(0, h.stored-h.measured), DiskBytesMin))
		h.drift = 0
		h.plan.Store(Decide(Facts{Load: Load{h.ownLimit, h.Used()}, Unwritten: h.Unwritten(), Holdings: h.holdings,
			Stored: h.stored, Replicas: len(h.sources), Disk: disk, Peers: h.peers}))
	}
	return h.plan.Load()
}

// holdings yields the partitions of all sources. The caller holds mu.
func (h *Host) holdings(yield func(*queue.Holding) bool) {
	for s := range h.sources {
		for i := range s.holdings {
			if !yield(&s.holdings[i]) {
				return
			}
		}
	}
}

// SetPeers replaces the reports of the peers. The map must not change afterwards.
func (h *Host) SetPeers(peers map[string]Report) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.peers = peers
	h.limit.Store(lowestLimit(h.ownLimit, peers))
	h.plan.Store(nil)
}

// SetDisk takes a new measurement.
func (h *Host) SetDisk(disk Disk) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.disk, h.measured = disk, h.stored
	h.plan.Store(nil)
}

// Refresh lets the plan follow changes that are smaller than a Step.
func (h *Host) Refresh() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.plan.Store(nil)
}

// Largest returns up to n queues that hold the most of a resource, the largest first. It is for operators, and names
// consumer groups themselves, because a purge of their log frees nothing of them.
func (h *Host) Largest(r Resource, n int) []queue.Holding {
	h.mu.Lock()
	defer h.mu.Unlock()
	t := table{}
	for p := range h.holdings {
		apart := *p
		apart.Log = 0
		t.add(&apart)
	}
	return t.largest(r, n)
}

// marks returns which thresholds a load has passed. A plan does not outlast a change of them.
func (l Load) marks() [7]bool {
	return [...]bool{l.Used > WaitingBytes, l.Short(), l.Above(draining.percent), l.Full(), l.Above(100), l.Overdrawn(),
		l.exceeds(adding)}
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
	h.stored += stored - s.stored
	s.used, s.stored, s.holdings = used, stored, append(s.holdings[:0], holdings...)
	if p := h.plan.Load(); p != nil && (h.drift >= h.Step() || p.marks() != h.Load().marks()) {
		h.plan.Store(nil)
	}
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
	h.stored -= s.stored
	s.used, s.stored, s.unwritten = 0, 0, 0
	h.plan.Store(nil)
}
