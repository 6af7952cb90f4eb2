package budget

import (
	"slices"

	"chasqui/backend/queue"
)

// This file decides whether a queue may add messages. The leader of a slot (a Raft group) asks before a command enters
// the Raft log, because all replicas must store what is committed. So it considers the shortages of its followers too.

// Kind classifies a command by the way in which it adds messages to a queue. The kind determines which limits apply.
type Kind uint8

// The kinds.
const (
	// None is any command that adds no messages. No limit rejects it.
	None Kind = iota
	// Send is a client's send, or a fetch, which imports messages from a source (a queue in another system).
	Send
	// Uncapped is a send that an operator's size caps must not stop. It restores a backup, whatever its size, or is a
	// fetch without messages, which only releases waiting message groups.
	Uncapped
	// Move brings dead letters or redriven messages from another queue, and so frees space there. If it is rejected, the
	// messages wait in their origin.
	Move
	// Unblock is a fetch without which a queue's consumers cannot continue; see Turns.MayFetch.
	Unblock
	// Overdraw stores a topic's message in a full queue, after other subscribers have already got it; see Overdraft.
	Overdraw
	// Copy announces that a partition migrates to this slot, or brings a batch of its messages. The partition has no share
	// here yet.
	Copy
	// Frozen brings the last part of a migrating partition. The partition was admitted earlier, and is unavailable until
	// this part has arrived.
	Frozen
)

// Rules says which limits apply to a kind of command. The caller checks those with exported names, and Plan.Admit
// checks the others.
type Rules struct {
	// Caps applies the size limits that operators set (package caps).
	Caps bool
	// FullDisk rejects the command when only the reserved disk space is left (package replication).
	FullDisk bool
	// BusyDisk rejects it while many spilled messages wait to be written.
	BusyDisk bool
	// Reserve rejects it unless Host.Reserve grants the space.
	Reserve bool
	// shares applies the queue's shares of memory and disk.
	shares bool
	// alreadyStored relaxes the shares for messages that only change their queue. No share applies while the target holds
	// less than movedBytesMin, and its share of memory does not apply while the host is below its limit. So a redrive can
	// empty a full host.
	alreadyStored bool
	// overdraft rejects the command when the host has spent even its largest overdraft. A kind with shares needs no such
	// rule, because all shares are zero by then.
	overdraft bool
}

// Rules returns the limits for a kind. The retry of a command is exempt from all of them, because it may have been
// executed already. Host.Arrive is a further limit, from which nothing is exempt.
func (k Kind) Rules() Rules {
	byKind := [...]Rules{
		Send:     {Caps: true, FullDisk: true, shares: true},
		Uncapped: {FullDisk: true, shares: true},
		Move:     {Caps: true, shares: true, alreadyStored: true},
		Unblock:  {FullDisk: true},
		Overdraw: {FullDisk: true, overdraft: true},
		Copy:     {FullDisk: true, BusyDisk: true, Reserve: true},
		Frozen:   {FullDisk: true, BusyDisk: true, overdraft: true},
	}
	return byKind[k]
}

// Refusal is the reason why a command is rejected, or "" if it is admitted. Clients see it, so it names no other queue.
type Refusal string

// The refusals.
const (
	MemoryFull Refusal = "the messages in this host's memory have reached its limit for this queue, so sends are refused"
	PeerFull   Refusal = "the messages in another host's memory have reached its limit for this queue, " +
		"so sends are refused"
	DiskShort Refusal = "this queue's share of the disk is full, so sends are refused"
	TooFast   Refusal = "messages for this queue arrive faster than this host can store them"
	NoMemory  Refusal = "a host of the slot has too little free memory (--max-memory) for a copy of the partition"
	NoDisk    Refusal = "a host of the slot has too little free disk space for a copy of the partition"
)

// ForMemory reports whether the refusal is for a lack of memory.
func (r Refusal) ForMemory() bool {
	return r == MemoryFull || r == PeerFull || r == TooFast || r == NoMemory
}

// Group describes the hosts of the Raft group that would store a command. All strings are host IDs.
type Group struct {
	// Self is this host.
	Self string
	// Voters is the number of all voters.
	Voters int
	// Responding are the voters that respond, and Low those of them whose disks are low on space.
	Responding, Low []string
	// Behind are lagging followers that the quorum does not need. A lack of memory there rejects nothing.
	Behind []string
}

// AdmitsAll reports whether Admit would admit any command for this group. The caller then need not decode its command.
func (p *Plan) AdmitsAll(g Group) bool {
	for _, r := range p.facts.Peers {
		if len(r.Full) > 0 || len(r.Near) > 0 {
			return false
		}
	}
	return p.add == nil && p.disk == nil && len(g.Low) == 0
}

// HasSpare reports whether there is space for messages that will probably never be needed. That is so while messages
// use less than half of this host's memory and disk, and no peer reports a shortage.
func (p *Plan) HasSpare() bool {
	for _, r := range p.facts.Peers {
		if r.Short() || len(r.Near) > 0 {
			return false
		}
	}
	return !p.Short() && p.facts.Stored < p.facts.freeDisk()
}

// Admit returns why a command of the given kind must not add bytes to a queue, or "" if it may.
func (p *Plan) Admit(kind Kind, queueID uint64, bytes int64, g Group) Refusal {
	rules := kind.Rules()
	if rules.overdraft && p.spentOverdraft(adding) {
		return MemoryFull
	}
	if !rules.shares {
		return ""
	}

	// exceeds reports whether the command would take the queue above one of its shares.
	exceeds := func(s Share) bool {
		exempt := rules.alreadyStored && s.Held < movedBytesMin
		return !exempt && !s.Fits(bytes)
	}
	ownMemoryCounts := !rules.alreadyStored || p.AboveLimit()
	switch {
	case ownMemoryCounts && exceeds(p.add.share(queueID)):
		return MemoryFull
	case p.peerRefuses(queueID, g, exceeds):
		return PeerFull
	case p.disksRefuse(queueID, g, exceeds):
		return DiskShort
	}
	return ""
}

// peerRefuses reports whether another host has no memory for a queue. One such host is enough. A follower cannot
// protect itself by skipping Raft entries, because the same entries carry the deletes that free its memory.
func (p *Plan) peerRefuses(queueID uint64, g Group, exceeds func(Share) bool) bool {
	for host, r := range p.facts.Peers {
		held, full := r.Full[queueID] // a queue in Full has nothing left of its share
		if full && exceeds(Share{Held: held}) && !slices.Contains(g.Behind, host) {
			return true
		}
	}
	return false
}

// disksRefuse reports whether some disks have no space for a queue, and the other responding voters are not a quorum.
func (p *Plan) disksRefuse(queueID uint64, g Group, exceeds func(Share) bool) bool {
	ownRefuses := exceeds(p.disk.share(queueID))
	refusing := 0
	for _, host := range g.Responding {
		refuses := ownRefuses
		if host != g.Self {
			share, near := p.facts.Peers[host].Near[queueID]
			reportedFull := near && exceeds(share)
			// Reports arrive late. So a peer's disk that is filling up too is assumed to be as full as this host's.
			presumedFull := ownRefuses && (near || slices.Contains(g.Low, host))
			refuses = reportedFull || presumedFull
		}
		if refuses {
			refusing++
		}
	}
	accepting := len(g.Responding) - refusing
	return refusing > 0 && accepting <= g.Voters/2
}

// FillsDiskShare reports whether a message of the maximum size no longer fits into a queue's share of this host's disk.
func (p *Plan) FillsDiskShare(queueID uint64) bool {
	return !p.disk.share(queueID).Fits(queue.BodyBytesMax)
}

// Size is how many more bytes of memory and disk a migrating partition needs at its destination.
type Size struct{ Memory, Disk int64 }

// admitCopy returns why a partition of the given size must not migrate to this host and to hosts, or "" if it may. A
// migration must not fill them so far that small queues reject sends. others is the space that other migrations have
// reserved. The disks of the hosts in behind are ignored.
func (p *Plan) admitCopy(size, others Size, hosts, behind []string) Refusal {
	check := func(l Load, freeDisk int64) Refusal {
		afterwards := Load{Limit: l.Limit, Used: l.Used + others.Memory + size.Memory}
		switch {
		case l.exceedsLimitBy(0):
			return NoMemory
		case size.Memory > smallMemory && afterwards.Above(LowPercent):
			return NoMemory
		case size.Disk > smallDisk && others.Disk+size.Disk > freeDisk/100*adding.percent:
			return NoDisk
		}
		return ""
	}

	refusal := check(p.facts.Load, p.facts.Headroom)
	for _, host := range hosts {
		if r, hasReported := p.facts.Peers[host]; hasReported && refusal == "" {
			if slices.Contains(behind, host) {
				r.Headroom = Unlimited
			}
			refusal = check(r.Load, r.Headroom)
		}
	}
	return refusal
}
