// Package budget divides the memory and the disk of a backend host among its queues, so that the queue that causes a
// shortage bears it. [Decide] is the policy: a pure function from [Facts] to a [Plan], which says what each queue may
// add (admit.go), keep and reload (keep.go). [Host] collects the facts, and caches the plan.
//
// Waiting messages get [WaitingBytes] of memory, whatever the limit is, and the rest waits on the disk. That division
// never rejects a send or stops a reload. The limit is for what cannot leave memory, such as deduplication IDs and
// messages in flight.
//
// A multiple of what is free is divided among the accounts, and each account's share among its queues. A queue above
// its share must not grow. So one queue alone can fill most of a host, and all shares shrink as the host fills.
// Switches divide their buffers like this (dynamic queue length thresholds).
//
//	          0 %           50 %             75 %             90 %     100 %
//	memory    |--------------|----------------|----------------|--------|-- overdraft --|
//	the largest queues:      spill            stop reloading   refuse sends
//	disk      |------------------------------------------------|--------|-- reserve ----|
//
// A new limit belongs to the place that answers its question:
//
//	how much?                                     limits.go
//	which commands obey it?                       Kind.Rules
//	may a queue add messages?                     Plan.Admit, and Host.Reserve for a partition without a share
//	may a partition keep or reload messages?      Plan.Keep, Plan.MaySearch and Turns.MayReload
//	how much may be on its way, or be overdrawn?  Host.Arrive and Overdraft
//
// Limits that do not depend on the room of a host stay outside: caps, rates, and the reserve of the journal.
//
// Nothing here is replicated, and no applied command depends on it. Each host counts all its replicas, and decides for
// the slots that it leads.
package budget

import (
	"cmp"
	"iter"

	"chasqui/backend/queue"
)

// Load is the memory of a host, in bytes.
type Load struct {
	// Limit is 0 if there is none.
	Limit, Used int64
}

// Above reports whether more than a part of the limit is used.
func (l Load) Above(percent int64) bool { return l.Limit != 0 && l.Used > l.Limit/100*percent }

// Crowded reports whether some queues may have to move waiting messages to the disk.
func (l Load) Crowded() bool { return l.Used > WaitingBytes || l.Short() }

// UnwrittenMax returns how many bytes of segments may wait for the disk, in all slots together.
func (l Load) UnwrittenMax() int64 { return scaled(unwrittenBytesMax, l.Limit) }

// SplitBytesMax returns how many bytes of messages may return from the disk so that their partition can be split.
func (l Load) SplitBytesMax() int64 {
	if l.Limit == 0 {
		return splitBytesMax
	}
	return min(splitBytesMax, l.Limit/100*keeping.percent-l.Used)
}

// Short reports whether the largest queues may keep only what their consumers need.
func (l Load) Short() bool { return l.Above(keeping.percent) }

// Full reports whether the largest queues refuse sends.
func (l Load) Full() bool { return l.Above(adding.percent) }

// Overdrawn reports whether the overdraft for consumers is spent.
func (l Load) Overdrawn() bool { return l.exceeds(draining) }

// exceeds reports whether the overdraft for a use is spent.
func (l Load) exceeds(u use) bool { return l.beyond(u.overdraft(l.Limit)) }

func (l Load) beyond(overdraft int64) bool { return l.Limit != 0 && l.Used > l.Limit+overdraft }

// Facts are all that the policy knows of a host.
type Facts struct {
	// Load has the host's own limit.
	Load
	// Unwritten is the part of Used that waits for the disk.
	Unwritten int64
	// Holdings are the partitions of all replicas, and Stored is the sum of their bytes on the disk.
	Holdings iter.Seq[*queue.Holding]
	Stored   int64
	Replicas int
	Disk     Disk
	// Peers has the reports of the hosts that share a slot with this host.
	Peers map[string]Report
}

// Disk is a measurement of a host's disk.
type Disk struct {
	// Room is how many more bytes of messages fit before the disk is low.
	Room int64
	// Divided says that shares follow Room. Before feature.DiskShares, the queues divide DiskBytesMin of low disks.
	Divided bool
}

// Report is what a host tells its peers. A follower must apply all that its leader accepts, and only the leader can
// send messages to the disk.
type Report struct {
	// Load is zero while the host has much memory left. Otherwise the peers adopt its limit, if theirs is higher.
	Load
	// Full has the memory of the queues that exceed their shares, while the host is above its limit.
	Full map[uint64]int64
	// Room is Disk.Room, and Near has the queues that are near their shares of the disk, or above them.
	Room int64
	Near map[uint64]Share
}

// Share says what a queue holds on a host, and how much it may hold.
type Share struct{ Held, Most int64 }

// Fits reports whether the queue may grow by so many bytes.
func (s Share) Fits(bytes int64) bool { return s.Held+bytes <= s.Most }

func (s Share) near() bool { return s.Held > s.Most/100*nearPercent }

// Plan says what the queues of a host may do. It never changes.
type Plan struct {
	// Load has the lowest limit of the host and its peers.
	Load
	facts   Facts // without Holdings
	windows int64 // the part of Used that the allowance for windows covers
	// table is nil while the host has room for all queues, and a division while it limits no queue.
	table                                            table
	waiting, keep, search, drain, add, disk, lowDisk *division
}

// Decide returns the plan for a host. It reads the holdings only if something must be divided.
func Decide(f Facts) *Plan {
	p := &Plan{Load: Load{lowestLimit(f.Limit, f.Peers), f.Used}, facts: f}
	p.facts.Holdings = nil
	divide := func(r Resource, bytes int64) *division {
		if p.table == nil {
			p.table = newTable(f.Holdings)
		}
		return p.table.divide(r, bytes)
	}
	memory := func(u use, r Resource, exempt int64) *division {
		if !p.Above(u.percent) {
			return nil
		}
		free := p.Limit - p.Used
		return divide(r, max(0, u.multiple(free+exempt), min(p.Limit/fullParts, free+u.overdraft(p.Limit))))
	}
	disk := func(bytes int64) *division {
		if f.Stored <= bytes/2 { // each queue could double
			return nil
		}
		return divide(OnDisk, bytes)
	}
	if p.Used > WaitingBytes {
		p.waiting = divide(InMemory, WaitingBytes)
	}
	if p.Short() {
		p.search = divide(forWindow, min(p.Limit/searchParts, draining.overdraft(p.Limit)))
		p.windows = p.table.grantWindows(p.search)
	}
	p.keep, p.drain = memory(keeping, InMemory, 0), memory(draining, InMemory, 0)
	p.add = memory(adding, besideWindow, p.windows) // a search must not cause refusals
	if p.disk = disk(max(DiskBytesMin, adding.multiple(min(f.Disk.Room, Unlimited)))); !f.Disk.Divided {
		p.lowDisk = disk(DiskBytesMin)
	}
	return p
}

func lowestLimit(limit int64, peers map[string]Report) int64 {
	for _, r := range peers {
		if r.Limit > 0 {
			limit = min(cmp.Or(limit, r.Limit), r.Limit)
		}
	}
	return limit
}

// Report returns what to tell the peers about the n largest queues. It never passes on an adopted limit, which would
// outlast the shortage. It omits the segments that wait for the disk, because a sick host must not stop healthy peers.
func (p *Plan) Report(n int) Report {
	own := p.facts.Load
	r := Report{Room: p.facts.Disk.Room, Full: map[uint64]int64{}, Near: map[uint64]Share{}}
	if own.Above(reportPercent) {
		r.Load = Load{own.Limit, max(0, own.Used-p.facts.Unwritten)}
	}
	if r.beyond(0) {
		for _, h := range p.table.largest(InMemory, n) {
			if !p.add.share(h.Queue).Fits(0) {
				r.Full[h.Queue] = h.Memory
			}
		}
	}
	if p.disk != nil {
		for _, h := range p.table.largest(OnDisk, n) {
			if share := p.disk.share(h.Queue); share.near() {
				r.Near[h.Queue] = share
			}
		}
	}
	return r
}

// AboveLimit reports whether the host exceeds its limit by more than the allowance for windows covers.
func (p *Plan) AboveLimit() bool { return Load{p.Limit, p.Used - p.windows}.Above(100) }

// WasteMax returns how many bytes of deleted messages the files of one replica may hold.
func (p *Plan) WasteMax() int64 {
	return p.facts.Disk.Room / wasteParts / int64(max(1, p.facts.Replicas))
}
