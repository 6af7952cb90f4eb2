package queue

import (
	"cmp"
	"math"
	"slices"

	"chasqui/node/msgpack"
)

// This file shows operators the message groups that need attention. On a FIFO queue, these are the groups that are
// blocked by a message in flight. On a standard queue, each message group is a tenant (fair.go), and the busiest
// tenants are shown.

// GroupStats describes one message group in one partition.
type GroupStats struct {
	Group string
	// Waiting counts the messages that are not in flight, and InFlight those that consumers have.
	Waiting, InFlight int
	// Blocker is the sequence number of the message in flight that blocks a FIFO group. BlockedUntilMs is when its
	// visibility timeout ends, and Receives is its receive count. All three are 0 on a standard queue.
	Blocker        uint64
	BlockedUntilMs int64
	Receives       uint32
	// SpentMs is the total time that the tenant's messages were in flight during the last one to two minutes. Noisy is
	// true if the tenant keeps the consumers so busy that other tenants are served first. Both are zero on a FIFO queue.
	SpentMs int64
	Noisy   bool
}

// Limits of State.Groups.
const (
	// GroupsMax is the largest number of groups in a response.
	GroupsMax = 100
	// groupStatsScanMax bounds the groups that are examined, because commands wait meanwhile. This many take about 5 ms.
	groupStatsScanMax = 20_000
)

// Groups returns up to limit groups of partition id as of nowMs, in the order of CompareGroups. On a FIFO queue these
// are the blocked groups with the most messages. On a standard queue they are the busiest tenants. If the partition has
// more than groupStatsScanMax groups, some may be missing.
//
// spentMs is like GroupStats.SpentMs, but for all messages of the partition.
func (s *State) Groups(id PartitionID, limit int, nowMs int64) (found []GroupStats, spentMs int64) {
	p := s.inspectablePartition(id) // also finds a partition that is migrating
	if p == nil || p.softDeleted() {
		return nil, 0
	}
	nowMs = max(nowMs, s.nowMs)
	first := firstGroups{limit: limit} // collects the groups that sort first
	if p.settings.FIFO {
		p.findBlocked(&first, nowMs)
	} else {
		spentMs = p.findTenants(&first, nowMs)
	}
	return first.found, spentMs
}

// firstGroups keeps the first limit groups in the order of CompareGroups. That is faster than sorting all groups.
type firstGroups struct {
	limit int
	found []GroupStats
}

// wants reports whether g belongs among the first groups found so far.
func (f *firstGroups) wants(g *GroupStats) bool {
	if len(f.found) < f.limit {
		return true
	}
	return f.limit > 0 && CompareGroups(*g, f.found[f.limit-1]) < 0
}

// add inserts a group for which wants is true. If the list is full, its last group is dropped.
func (f *firstGroups) add(g GroupStats) {
	at, _ := slices.BinarySearchFunc(f.found, g, CompareGroups)
	f.found = slices.Insert(f.found[:min(len(f.found), f.limit-1)], at, g)
}

// findBlocked adds the groups of a FIFO queue in which messages wait for a message in flight.
func (p *partition) findBlocked(first *firstGroups, nowMs int64) {
	scanned := 0
	for name, group := range p.groups {
		scanned++
		if scanned > groupStatsScanMax {
			return
		}
		if group.inReady || len(group.seqs) < 2 {
			continue // its first message is visible, or no other message can wait for it
		}
		// The order of groups depends only on their total number of messages, so a cheap check can come first.
		if !first.wants(&GroupStats{Group: name, Waiting: len(group.seqs)}) {
			continue
		}
		blocker := p.mustGet(group.seqs[0])
		if blocker.state(nowMs) != StateInFlight {
			continue
		}
		inFlight := p.inFlightOf(group, nowMs)
		if waiting := len(group.seqs) - inFlight; waiting > 0 {
			first.add(GroupStats{
				Group: name, Waiting: waiting, InFlight: inFlight,
				Blocker: blocker.seq, BlockedUntilMs: blocker.visibleAtMs, Receives: blocker.receives,
			})
		}
	}
}

// inFlightOf returns how many messages of a FIFO group are in flight at nowMs.
func (p *partition) inFlightOf(group *messageGroup, nowMs int64) (messages int) {
	// Only the first BatchMax messages can be in flight, because a receive never skips a message in flight.
	for _, seq := range group.seqs[:min(len(group.seqs), BatchMax)] {
		if m := p.mustGet(seq); m.state(nowMs) == StateInFlight {
			messages++
		}
	}
	return messages
}

// findTenants adds the tenants of a standard queue, and returns the recent time in flight of all messages.
func (p *partition) findTenants(first *firstGroups, nowMs int64) (spentMs int64) {
	timedOut := p.timedOutByGroup(nowMs)
	scanned := 0

	// First, the tenants that have had messages in flight, and so have a measured load.
	p.fairness.loads.Ascend(func(l tenantLoad) bool {
		// l.inFlight still includes the messages whose visibility timeout has just ended. Count those as waiting.
		g := GroupStats{Group: l.group, Waiting: timedOut[l.group], InFlight: l.inFlight - timedOut[l.group]}
		g.SpentMs = l.processingTime.recent(nowMs, g.InFlight)
		g.Waiting += p.tenantBacklogs.messagesOf(l.group) // those on disk
		if t := p.tenants[l.group]; t != nil {
			g.Waiting += t.ready.Len()
		}
		if first.wants(&g) {
			g.Noisy = p.fairness.noisy(p.clockMs, &l)
			first.add(g)
		}
		scanned++
		return scanned < groupStatsScanMax
	})

	// Then the other tenants with visible messages in memory.
	for name, t := range p.tenants {
		scanned++
		if scanned > groupStatsScanMax {
			break
		}
		if p.fairness.loads.Has(tenantLoad{group: name}) {
			continue
		}
		g := GroupStats{Group: name, Waiting: t.ready.Len() + p.tenantBacklogs.messagesOf(name)}
		if first.wants(&g) {
			first.add(g)
		}
	}

	// Last, the tenants whose messages are all on disk.
	for name, t := range p.tenantBacklogs.byGroup {
		scanned++
		if scanned > groupStatsScanMax {
			break
		}
		g := GroupStats{Group: name, Waiting: t.messages}
		if p.tenants[name] == nil && !p.fairness.loads.Has(tenantLoad{group: name}) && first.wants(&g) {
			first.add(g)
		}
	}

	if p.fairness.loads.Len() == 0 {
		return 0 // nothing has been measured
	}
	inFlight := p.hidden.Len() - p.delayedCount
	return p.fairness.processingTime.recent(nowMs, inFlight)
}

// timedOutByGroup counts, for each message group, the messages whose visibility timeout has ended between the latest
// command and nowMs. The partition's indexes still have them in flight.
func (p *partition) timedOutByGroup(nowMs int64) map[string]int {
	timedOut := map[string]int{}
	scanned := 0
	p.hidden.Ascend(func(key timeKey) bool {
		if key.visibleAtMs > nowMs {
			return false
		}
		if key.grouped && !key.neverReceived {
			timedOut[p.mustGet(key.seq).content.Group]++
		}
		scanned++
		return scanned < groupStatsScanMax
	})
	return timedOut
}

// CompareGroups orders groups for display: the highest SpentMs first, then the most messages, and then by name.
func CompareGroups(a, b GroupStats) int {
	return cmp.Or(cmp.Compare(b.SpentMs, a.SpentMs), cmp.Compare(b.Waiting+b.InFlight, a.Waiting+a.InFlight),
		cmp.Compare(a.Group, b.Group))
}

// Fields writes or reads the group.
func (g *GroupStats) Fields(f *msgpack.Fields) {
	f.Begin(8)
	f.String(&g.Group, NameBytesMax)
	f.Int(&g.Waiting)
	f.Int(&g.InFlight)
	f.Uint64(&g.Blocker)
	f.Int64(&g.BlockedUntilMs)
	f.Number(&g.Receives, math.MaxUint32)
	f.Int64(&g.SpentMs)
	f.Bool(&g.Noisy)
}
