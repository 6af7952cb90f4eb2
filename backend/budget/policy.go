package budget

// This file turns the facts about a host into a plan. As the host fills, Decide forms pools of memory and disk space,
// and gives each queue a fair share of each pool. There are separate pools for keeping messages in memory, for
// draining a backlog from disk, and for adding new messages; limits.go has their thresholds. admit.go and keep.go apply
// the plan to single commands and partitions.

// Load is a host's memory limit and its memory in use, in bytes.
type Load struct {
	// Limit is 0 if there is none.
	Limit, Used int64
}

// Above reports whether more than the given percentage of the limit is used.
func (l Load) Above(percent int64) bool { return l.Limit != 0 && l.Used > l.Limit/100*percent }

// Crowded reports whether so much memory is used that some queues may have to spill waiting messages to disk.
func (l Load) Crowded() bool { return l.Used > WaitingBytes || l.Short() }

// UnwrittenMax returns how many bytes of spilled messages may wait to be written, in all slots of the host together.
func (l Load) UnwrittenMax() int64 { return scaled(unwrittenBytesMax, l.Limit) }

// Short reports whether memory is so short that the largest queues may keep only what their consumers need.
func (l Load) Short() bool { return l.Above(keeping.percent) }

// Full reports whether memory is so short that the largest queues reject sends.
func (l Load) Full() bool { return l.Above(adding.percent) }

// Overdrawn reports whether the host is so far above its limit that even the overdraft for consumers is spent.
func (l Load) Overdrawn() bool { return l.spentOverdraft(draining) }

// spentOverdraft reports whether the overdraft for a use is spent.
func (l Load) spentOverdraft(u use) bool { return l.exceedsLimitBy(u.overdraft(l.Limit)) }

// exceedsLimitBy reports whether the memory in use is more than the given number of bytes above the limit.
func (l Load) exceedsLimitBy(bytes int64) bool { return l.Limit != 0 && l.Used > l.Limit+bytes }

// Facts are the input of Decide: everything that the policy knows about a host.
type Facts struct {
	// Load has the host's own limit.
	Load
	// Unwritten is the part of Used that belongs to spilled messages which wait to be written to disk.
	Unwritten int64
	// table has the sizes of the queues of all replicas on the host.
	table *table
	// Stored is the sum of their bytes on disk, without the deleted messages that they keep. Kept is the size of those.
	Stored, Kept int64
	// Unswept is the size of the messages that are no longer kept, but whose disk space has not been freed yet.
	Unswept int64
	// Replicas is the number of replicas on the host.
	Replicas int
	// Headroom is how many more bytes of messages fit on the disk before it counts as low on space.
	Headroom int64
	// Margin is how many further bytes fit until the disk counts as full.
	Margin int64
	// Peers has the reports of the hosts that share a slot with this host, by host ID.
	Peers map[string]Report
}

// freeDisk returns the disk space for new messages. It includes that of kept messages, which make way (kept.go).
func (f *Facts) freeDisk() int64 { return min(f.Headroom+f.Kept+f.Unswept, Unlimited) }

// Report is what a host tells its peers about its shortages. Leaders need that: a follower must apply everything that
// its leader accepts, and only the leader can decide to spill messages to disk.
type Report struct {
	// Load is zero while the host has plenty of memory. Otherwise the peers adopt its limit, if their own is higher.
	Load
	// Full has, by queue ID, the memory of each queue that exceeds its share. It is empty unless the host is above its
	// limit.
	Full map[uint64]int64
	// Headroom is the host's Facts.Headroom.
	Headroom int64
	// Near has, by queue ID, the queues that are near or above their shares of the disk.
	Near map[uint64]Share
}

// Share is one queue's part of a pool: it holds Held bytes, and may hold up to Max.
type Share struct{ Held, Max int64 }

// Fits reports whether the queue may grow by the given number of bytes. Fits(0) is false if it exceeds its share.
func (s Share) Fits(bytes int64) bool { return s.Held+bytes <= s.Max }

func (s Share) isExceeded() bool { return s.Held > s.Max }

func (s Share) near() bool { return s.Held > s.Max/100*nearPercent }

// Plan says what the queues of a host may do. It is safe for concurrent use. Its pools are fixed, but the sizes of
// the queues are always the latest that the replicas have reported.
type Plan struct {
	// Load has this host's memory in use, and the lowest limit of the host and its peers.
	Load
	facts   Facts
	windows int64 // the part of Used that FIFO windows (keep.go) hold within their shares

	// Each division has the shares of one pool. It is nil while there is so much space that it limits no queue.
	waiting *division // WaitingBytes, for waiting messages in memory
	keep    *division // memory for messages that consumers may not need soon
	search  *division // memory for the windows of FIFO queues
	drain   *division // memory for messages that are reloaded for consumers
	add     *division // memory for new messages
	disk    *division // disk space for new messages
}

// Decide returns the plan for a host. While memory is not short, its cost hardly depends on the number of queues.
func Decide(f Facts) *Plan {
	p := &Plan{Load: Load{Limit: lowestLimit(f.Limit, f.Peers), Used: f.Used}, facts: f}
	divide := f.table.divide
	// divideMemory divides the pool of a use. exempt is memory in use that counts as free.
	divideMemory := func(u use, r Resource, exempt int64) *division {
		if !p.Above(u.percent) {
			return nil
		}
		free := p.Limit - p.Used // negative above the limit
		// Small queues keep a minimal pool, until the overdraft is spent.
		minimal := min(p.Limit/fullParts, free+u.overdraft(p.Limit))
		return divide(r, max(0, u.pool(free+exempt), minimal))
	}

	if p.Used > WaitingBytes {
		p.waiting = divide(InMemory, WaitingBytes)
	}
	if p.Short() {
		p.search = divide(forWindow, min(p.Limit/searchParts, draining.overdraft(p.Limit)))
		p.windows = f.table.grantWindows(p.search)
	}
	p.keep = divideMemory(keeping, InMemory, 0)
	p.drain = divideMemory(draining, InMemory, 0)
	// Windows do not count against sends. Otherwise a FIFO queue's search for a free group would get sends rejected.
	p.add = divideMemory(adding, outsideWindow, p.windows)

	diskPool := max(DiskBytesMin, adding.pool(f.freeDisk()))
	if f.Stored > diskPool/2 { // otherwise all queues would fit even if they doubled
		p.disk = divide(OnDisk, diskPool)
	}
	return p
}

// lowestLimit returns the lowest of the host's own memory limit and those in its peers' reports. 0 means no limit.
func lowestLimit(limit int64, peers map[string]Report) int64 {
	for _, r := range peers {
		if r.Limit > 0 && (limit == 0 || r.Limit < limit) {
			limit = r.Limit
		}
	}
	return limit
}

// Report returns the report for the host's peers. It considers only the n largest queues for each resource.
//
// The report has the host's own limit. An adopted limit is never passed on, because it would outlast the shortage that
// caused it. Messages that wait to be written do not count as memory in use, because a host with a failing disk must
// not stop its healthy peers.
func (p *Plan) Report(n int) Report {
	own := p.facts.Load
	r := Report{Headroom: p.facts.Headroom, Full: map[uint64]int64{}, Near: map[uint64]Share{}}
	if own.Above(reportPercent) {
		r.Load = Load{Limit: own.Limit, Used: max(0, own.Used-p.facts.Unwritten)}
	}
	if r.exceedsLimitBy(0) {
		for _, h := range p.facts.table.largest(InMemory, n) {
			if !p.add.share(h.Queue).Fits(0) {
				r.Full[h.Queue] = h.Memory
			}
		}
	}
	if p.disk != nil {
		for _, h := range p.facts.table.largest(OnDisk, n) {
			if share := p.disk.share(h.Queue); share.near() {
				r.Near[h.Queue] = share
			}
		}
	}
	return r
}

// PeerIsFull reports whether another host is above its memory limit, and rejects the sends of some queues.
func (p *Plan) PeerIsFull() bool {
	for _, r := range p.facts.Peers {
		if len(r.Full) > 0 {
			return true
		}
	}
	return false
}

// AboveLimit reports whether the host exceeds its memory limit, not counting the FIFO windows that are within their
// shares.
func (p *Plan) AboveLimit() bool { return Load{Limit: p.Limit, Used: p.Used - p.windows}.Above(100) }

// WasteMax returns how many bytes of deleted messages the files of one replica may hold before they are compacted.
func (p *Plan) WasteMax() int64 {
	return p.facts.Headroom / wasteParts / int64(max(1, p.facts.Replicas))
}
