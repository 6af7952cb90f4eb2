package budget

import (
	"slices"

	"chasqui/backend/queue"
)

// This file says what a queue may add.

// Kind is the way in which messages come to a queue.
type Kind uint8

// The kinds. All other commands have the kind None, and no limit refuses them.
const (
	None Kind = iota
	// Send is a send, or a fetch from a source.
	Send
	// Uncapped is a send that caps must not stop: the messages of a backup, whatever its size, or a fetch without
	// messages, which releases waiting groups.
	Uncapped
	// Move brings messages from another queue, and frees room there. Refused messages wait in their origin.
	Move
	// Unblock is a fetch without which a queue cannot drain (Turns.MayFetch).
	Unblock
	// Overdraw stores a message for a full subscription, after other subscribers have got it (Overdraft).
	Overdraw
	// Copy announces a migration, or brings a segment. The partition has no share yet.
	Copy
	// Frozen brings the rest of an admitted partition, which is unavailable meanwhile.
	Frozen
)

// Rules are the limits that a kind obeys.
type Rules struct {
	// Caps are those of package caps, and FullDisk is the reserve of package replication.
	Caps, FullDisk bool
	// BusyDisk refuses while many segments wait to be written, and Reserve if Host.Reserve does.
	BusyDisk, Reserve bool
	// shares are those of memory and disk. stored exempts from them while the queue holds less than movedBytesMin, and
	// from the share of memory while the host is below its limit. So a redrive can empty a full host.
	shares, stored bool
	// overdraft refuses when the host has spent its last overdraft. Shares are then zero.
	overdraft bool
}

// Rules is the table of exemptions. The retry of a command is exempt from all of these limits, because it may have been
// executed. Host.Arrive exempts nothing.
func (k Kind) Rules() Rules {
	return [...]Rules{
		Send:     {Caps: true, FullDisk: true, shares: true},
		Uncapped: {FullDisk: true, shares: true},
		Move:     {Caps: true, shares: true, stored: true},
		Unblock:  {FullDisk: true},
		Overdraw: {FullDisk: true, overdraft: true},
		Copy:     {FullDisk: true, BusyDisk: true, Reserve: true},
		Frozen:   {FullDisk: true, BusyDisk: true, overdraft: true},
	}[k]
}

// Refusal is the reason why a queue must not grow, or "". Clients see it, so it names no other queue.
type Refusal string

// The refusals.
const (
	MemoryFull Refusal = "the messages in this host's memory have reached its limit for this queue, so sends are refused"
	PeerFull   Refusal = "the messages in another host's memory have reached its limit for this queue, " +
		"so sends are refused"
	DiskShort Refusal = "this queue's share of the disk is full, so sends are refused"
	TooFast   Refusal = "messages for this queue arrive faster than this host can store them"
	NoMemory  Refusal = "a host of the slot has too little of --max-memory left for a copy of the partition"
	NoDisk    Refusal = "a host of the slot has too little room on its disk for a copy of the partition"
)

// ForMemory reports whether the refusal is for a lack of memory.
func (r Refusal) ForMemory() bool {
	return r == MemoryFull || r == PeerFull || r == TooFast || r == NoMemory
}

// Group has the hosts that would store a command.
type Group struct {
	Self string
	// Voters is the number of all voters. Heard are the voters that answer, and Low those of them whose disks are low.
	Voters     int
	Heard, Low []string
	// Behind are followers that the majority does not need. Their memory causes no refusal.
	Behind []string
}

// AdmitsAll reports whether Admit refuses nothing. The caller then need not decode its command.
func (p *Plan) AdmitsAll(g Group) bool {
	for _, r := range p.facts.Peers {
		if len(r.Full)+len(r.Near) > 0 {
			return false
		}
	}
	return p.add == nil && p.disk == nil && len(g.Low) == 0
}

// Admit returns why a queue must not add so many bytes, or "" if it may.
func (p *Plan) Admit(kind Kind, queueID uint64, bytes int64, g Group) Refusal {
	rules := kind.Rules()
	exceeds := func(s Share) bool { return !s.Fits(bytes) && (!rules.stored || s.Held >= movedBytesMin) }
	switch {
	case rules.overdraft && p.exceeds(adding):
		return MemoryFull
	case !rules.shares:
	case exceeds(p.add.share(queueID)) && (!rules.stored || p.AboveLimit()):
		return MemoryFull
	case p.peerRefuses(queueID, g, exceeds):
		return PeerFull
	case p.disksRefuse(queueID, g, exceeds):
		return DiskShort
	}
	return ""
}

// peerRefuses reports whether a peer has no memory for a queue. One peer is enough, because it cannot skip entries:
// they carry the deletes too.
func (p *Plan) peerRefuses(queueID uint64, g Group, exceeds func(Share) bool) bool {
	for host, r := range p.facts.Peers {
		if held, full := r.Full[queueID]; full && exceeds(Share{Held: held}) && !slices.Contains(g.Behind, host) {
			return true
		}
	}
	return false
}

// disksRefuse reports whether a disk refuses a queue, and the other disks are no majority.
func (p *Plan) disksRefuse(queueID uint64, g Group, exceeds func(Share) bool) bool {
	own, refusing := exceeds(p.disk.share(queueID)), 0
	for _, host := range g.Heard {
		share, near := p.facts.Peers[host].Near[queueID]
		low, refuses := slices.Contains(g.Low, host), own
		if !p.facts.Disk.Divided {
			refuses = low && exceeds(p.lowDisk.share(queueID))
		} else if host != g.Self {
			// Reports are late. So a disk that fills together with this one follows its verdict.
			refuses = near && exceeds(share) || own && (near || low)
		}
		if refuses {
			refusing++
		}
	}
	return refusing > 0 && len(g.Heard)-refusing <= g.Voters/2
}

// FillsDiskShare reports whether a queue's share of this host's disk has no room for the largest message.
func (p *Plan) FillsDiskShare(queueID uint64) bool {
	return !p.disk.share(queueID).Fits(queue.BodyBytesMax)
}

// Size is what a migrating partition has yet to bring, in bytes.
type Size struct{ Memory, Disk int64 }

// admitCopy returns why a partition must not migrate to some hosts, or "" if it may. others is what other migrations
// will bring. The copies must not make small queues refuse sends.
func (p *Plan) admitCopy(size, others Size, hosts, behind []string) Refusal {
	check := func(l Load, room int64) Refusal {
		switch {
		case l.beyond(0), size.Memory > smallMemory && Load{l.Limit, l.Used + others.Memory + size.Memory}.Above(LowPercent):
			return NoMemory
		case size.Disk > smallDisk && others.Disk+size.Disk > room/100*adding.percent:
			return NoDisk
		}
		return ""
	}
	refusal := check(p.facts.Load, p.facts.Disk.Room)
	for _, host := range hosts {
		if r, heard := p.facts.Peers[host]; heard && refusal == "" {
			if slices.Contains(behind, host) {
				r.Room = Unlimited
			}
			refusal = check(r.Load, r.Room)
		}
	}
	return refusal
}
