package queue

// This file plans the commands with which a slot's leader frees memory. It changes no replicated state. There are two
// ways to move data from memory into a segment (a batch on disk):
//
//   - A spill moves whole messages that have never been received (spill.go). There are separate spills for the main
//     backlog, for delayed messages, and for each tenant (a message group of a standard queue).
//   - An eviction moves only bodies. The rest of each message, its header, stays resident (spill_evict.go).
//
// Spills are planned first, because they free more. The leader proposes one round of commands, and then plans again.

// Keep says how much one partition may keep in memory. The caller derives it from the host's memory budget.
type Keep struct {
	// Messages bounds the resident messages of the main backlog. The same bound applies separately to delayed messages,
	// and to the messages of tenants. With 0, the partition must free as much memory as it can.
	Messages int
	// Bodies and Bytes bound the number and the total size of the bodies in memory.
	Bodies int
	Bytes  int64
	// SegmentMessages is how many messages a segment may have.
	SegmentMessages int
	// FreedBytesMin is how many bytes a segment must free at least, unless it is full.
	FreedBytesMin int64
	// Delayed messages may be spilled only if they are due late enough. A spill of long delays takes those that are due at
	// LongFromMs or later. A spill that includes ordinary delays (Spill.ShortDelays) uses ShortFromMs.
	LongFromMs, ShortFromMs int64
	// HasConsumers is true if the partition has had receives recently. Messages that were reloaded for its consumers then
	// stay resident. Otherwise spills and reloads would undo each other.
	HasConsumers bool
	// SearchNeedsMemory is true if the search for an unlocked FIFO group is waiting for memory. That search reloads more
	// messages when all resident groups are locked. To free memory for it, the plan also tries to close the active segment
	// (the one that still grows in memory).
	SearchNeedsMemory bool
	// KeepsHeaders is true if only bodies may leave memory, because spilled messages would be reloaded at once.
	KeepsHeaders bool
}

// keepsNothing reports whether the partition must free as much memory as it can.
func (k *Keep) keepsNothing() bool { return k.Messages == 0 }

const (
	// planCommandsMax and planBytesMax bound the commands of one round and the bytes that they write, because other
	// commands wait for them.
	planCommandsMax = 256
	planBytesMax    = 4 << 20
	// planSegmentsMax bounds the segments of one kind that a partition gets in one round.
	planSegmentsMax = 16
	// tenantsScanMax bounds each of the two scans with which a round finds tenants with large backlogs. One scan covers
	// the newest messages, and the other a range of older ones.
	tenantsScanMax = 1024
	// searchGainMin applies with Keep.SearchNeedsMemory. Only a spill can close the active segment and free its memory.
	// But that spill also moves resident messages to disk, and the search reloads them at once. So the spill is planned
	// only if the active segment is at least searchGainMin times as large as those messages.
	searchGainMin = 4
)

// planHints are notes in a partition that keep the leader from repeating useless work. They are not part of the
// replicated state.
type planHints struct {
	// seqAtReload is the partition's lastSeq at the latest reload of its main backlog.
	seqAtReload uint64
	// tenantScanFrom is the sequence number at which the next round continues to search for large tenants.
	tenantScanFrom uint64
	// delayedSeq is the sequence number of the first message in the latest planned segment of delayed messages.
	delayedSeq uint64
}

// PlanSpills returns one round of commands that free memory, starting with the partitions that use the most. keep
// returns the limits of a partition, or false if it may keep everything. Partitions whose messages take less memory
// than memoryMin are not visited.
func (s *State) PlanSpills(memoryMin int64, keep func(PartitionID) (Keep, bool)) []Command {
	var round spillRound
	for p := range s.listed(byMemory, -memoryMin) {
		if round.isFull() {
			break
		}
		if limits, ok := keep(p.id); ok {
			round.add(planAll(p, limits))
		}
	}
	return round.commands
}

// spillRound collects the commands of one round.
type spillRound struct {
	commands []Command
	written  int64
}

func (r *spillRound) isFull() bool {
	return len(r.commands) >= planCommandsMax || r.written >= planBytesMax
}

func (r *spillRound) add(plan *memoryPlan) {
	r.commands = append(r.commands, plan.commands...)
	r.written += plan.written
}

// planAll plans the spills and evictions that take p towards its limits.
func planAll(p *partition, limits Keep) *memoryPlan {
	plan := &memoryPlan{p: p, limits: limits}
	if !limits.KeepsHeaders {
		plan.spillMainBacklog()
		plan.spillDelayed()
		plan.spillTenants()
	}
	plan.evict()
	return plan
}

// plannedMemory returns the memory of the partition's resident messages, its active segments and its message log.
func (p *partition) plannedMemory() int64 {
	return p.residentMemory() + p.activeBytes() + p.logBytes() + p.keptActiveBytes()
}

// activeBytes returns the size of the main backlog's active segment, which is in memory.
func (p *partition) activeBytes() int64 {
	if p.spilledMain == nil {
		return 0
	}
	return int64(p.spilledMain.active.size)
}

// logBytes returns the memory of the message log that the partition owns, or 0 if it owns none.
func (p *partition) logBytes() int64 {
	if !p.ownsLog() {
		return 0
	}
	var t Totals
	p.log.addTo(&t)
	return t.Memory + int64(p.log.segments.active.size)
}

// memoryPlan collects one round's commands for partition p.
type memoryPlan struct {
	limits   Keep
	p        *partition
	commands []Command
	// written estimates how many bytes the commands write to disk.
	written int64
	// spilledMessages is how many messages will be spilled, in this round or a later one. Their bodies need no eviction.
	spilledMessages int
}

// bodyBytes returns the average memory of a resident message's body.
func (plan *memoryPlan) bodyBytes() int64 {
	return plan.p.residentBytes() / int64(max(1, plan.p.messages.Len()))
}

// messagesToKeep returns how many messages of average size fit within both messagesMax and bytesMax.
func (plan *memoryPlan) messagesToKeep(messagesMax int, bytesMax int64) int {
	return int(min(int64(messagesMax), bytesMax/max(1, plan.bodyBytes())))
}

// messagesWithinLimits returns how many messages of average size the partition's limits allow.
func (plan *memoryPlan) messagesWithinLimits() int {
	return plan.messagesToKeep(plan.limits.Messages, plan.limits.Bytes)
}

// worthASegment reports whether it pays to write a segment for messageCount messages, each of which frees bytesEach.
func (plan *memoryPlan) worthASegment(messageCount int, bytesEach int64) bool {
	// A partition that may keep fewer bodies than fit into a segment cannot wait until it has a full one.
	fillsSegment := messageCount >= min(plan.limits.SegmentMessages, plan.limits.Bodies)
	freesEnough := int64(messageCount)*bytesEach >= min(plan.limits.FreedBytesMin, segmentBytesMax)
	return fillsSegment || freesEnough
}

// worthASpill is worthASegment for a spill, which frees the headers as well as the bodies.
func (plan *memoryPlan) worthASpill(messages int) bool {
	return plan.worthASegment(messages, plan.bodyBytes()+messageCost.memory)
}

// add plans command c often enough to cover the given number of messages, within the limits of a round. Each execution
// of c writes one segment. firstSegment has the messages that the first execution will take, and serves as the estimate
// for the others.
func (plan *memoryPlan) add(c Command, messages int, firstSegment []message) {
	if len(firstSegment) == 0 {
		return
	}
	c.Partition = plan.p.id
	var segmentBytes int64
	for i := range firstSegment {
		segmentBytes += messageCost.memory
		if content := firstSegment[i].content; content.evicted == nil {
			segmentBytes += int64(content.size())
		}
	}

	wanted := messages / len(firstSegment)
	affordable := int((planBytesMax - plan.written) / segmentBytes)
	segments := max(1, min(wanted, affordable, planSegmentsMax))
	for range segments {
		plan.commands = append(plan.commands, c)
		plan.written += segmentBytes
	}
	plan.spilledMessages += max(messages, len(firstSegment))
}

// spillMainBacklog plans the spills of the main backlog. Here, the waiting messages are the resident ones that
// consumers get before the spilled ones (waitingMessages).
func (plan *memoryPlan) spillMainBacklog() {
	p := plan.p
	c := Command{Partition: p.id, Kind: KindSpill, Spill: &Spill{MaxMessages: plan.limits.SegmentMessages}}
	waiting := p.waitingMessages()
	keep := plan.waitingToKeep(waiting)
	// If nothing may be kept, every new message exceeds the limit. To avoid tiny segments, the spill then waits until
	// there are enough messages.
	if waiting > keep && (!plan.limits.keepsNothing() || plan.worthASpill(waiting)) {
		plan.add(c, waiting-keep, p.nextToSpill(plan.limits.SegmentMessages))
	}

	// A spill also closes the active segment, which frees that segment's memory. If no spill is planned yet and memory is
	// very short, plan one for that effect alone.
	memoryIsVeryShort := plan.limits.keepsNothing() || plan.limits.SearchNeedsMemory
	if len(plan.commands) > 0 || !memoryIsVeryShort {
		return
	}
	// Such a spill takes waiting messages too, which consumers must then reload. reloadBytes is their encoded size. The
	// spill pays only if it frees at least that much.
	recordBytes := plan.bodyBytes() + messageCost.encoded + bodyRefBytes
	reloadBytes := int64(min(waiting, plan.limits.SegmentMessages)) * recordBytes
	if plan.limits.SearchNeedsMemory {
		reloadBytes *= searchGainMin
	}
	if p.activeBytes() >= max(plan.limits.FreedBytesMin, reloadBytes) {
		plan.commands = append(plan.commands, c)
	}
}

// waitingToKeep returns how many of the main backlog's resident messages stay in memory. waiting is their current
// number.
func (plan *memoryPlan) waitingToKeep(waiting int) int {
	p := plan.p
	// The default is what both limits allow. But one batch may stay even if it exceeds the limit in bytes.
	oneBatch := min(plan.limits.Messages, BatchMax)
	keep := max(plan.messagesWithinLimits(), oneBatch)

	// Consumers are draining a backlog if more of it is on disk or in a message log, or if most waiting messages are from
	// before the latest reload.
	moreOnDisk := p.spilledMain != nil || p.lag() > 0
	sentSinceReload := p.lastSeq - p.seqAtReload
	mostlyReloaded := sentSinceReload < uint64(waiting+1)/2 // less than half of the waiting messages
	draining := plan.limits.HasConsumers && (moreOnDisk || mostlyReloaded)
	switch {
	case draining && !plan.limits.keepsNothing():
		return waiting // new messages are appended to the segments, so the partition's memory does not grow
	// Even if nothing may be kept, consumers need messages. Reloads stay up to two segments ahead of them, and a spill
	// must not undo that.
	case draining && p.mayEvict():
		return 2 * plan.limits.SegmentMessages // only headers, because their bodies can be evicted
	case draining && moreOnDisk:
		// The bodies stay in memory, so the two segments are limited in bytes too.
		return max(1, plan.messagesToKeep(2*plan.limits.SegmentMessages, 2*segmentBytesMax))
	case p.spilledMain != nil: // a partition that has begun to spill continues down to a quarter of its limit
		return min(keep, max(plan.limits.Messages/4, 1))
	case plan.limits.HasConsumers:
		return max(keep, 1) // the next receive should not have to wait for a reload
	default:
		return keep
	}
}

// spillDelayed plans the spills of delayed messages. It tries long delays first, and then all delays.
func (plan *memoryPlan) spillDelayed() {
	p := plan.p
	keep := plan.messagesWithinLimits()
	if p.spilledDelayed != nil { // a partition that has begun to spill continues down to a quarter of its limit
		keep /= 4
	}
	excess := p.delayedCount - len(p.schedules) - keep // recurring messages (schedules) are never spilled
	if excess <= 0 {
		return
	}

	longDelays := Spill{DueMs: plan.limits.LongFromMs}
	allDelays := Spill{DueMs: plan.limits.ShortFromMs, ShortDelays: true}
	for _, c := range [...]Spill{longDelays, allDelays} {
		spillable := 0
		p.descendDelayed(&c, func(message) bool {
			spillable++
			return spillable < excess
		})
		if !plan.worthASpill(spillable) {
			continue
		}

		c.MaxMessages = plan.limits.SegmentMessages
		firstSegment := p.dueLast(&c)
		if len(firstSegment) == 0 {
			return
		}
		if firstSegment[0].seq == p.delayedSeq {
			// The previous round planned the same segment, but its messages are still resident. A spill takes the messages that
			// are due last when it is executed, so it took new ones that are due much later. That could happen in every round,
			// each time for a tiny segment. So plan one more segment, which reaches the intended messages.
			spillable = max(spillable, len(firstSegment)) + len(firstSegment)
		}
		p.delayedSeq = firstSegment[0].seq
		plan.add(Command{Kind: KindSpill, Spill: &c}, spillable, firstSegment)
		return
	}
}

// spillTenants plans the spills of tenants. There may be millions of tenants, so a round examines only the tenants of
// the newest messages, and those of a range of older messages that advances with each round.
func (plan *memoryPlan) spillTenants() {
	p := plan.p
	tenantMessages := p.unreadCount - p.ungroupedUnreadCount // visible, never received, and with a group
	// A reader of a message log spills no tenants. The reader would load more messages in their place, and could end up
	// with a copy of the whole log.
	if p.log != nil || tenantMessages <= plan.messagesWithinLimits() {
		return
	}

	planned := map[*tenant]bool{}
	scanned := 0
	visit := func(m message) bool {
		t := p.tenants[m.content.Group]
		if t != nil && !planned[t] && plan.worthASpill(t.ready.Len()) {
			planned[t] = true
			plan.spillTenant(t)
		}
		scanned++
		return scanned < tenantsScanMax && len(plan.commands) < planCommandsMax && plan.written < planBytesMax
	}
	p.messages.DescendLessThan(message{seq: deferredSeqBit}, visit) // the newest messages without long delays

	scanned = 0
	from := p.tenantScanFrom
	p.tenantScanFrom = 0 // if the scan reaches the end, the next round starts at the beginning
	p.messages.AscendGreaterOrEqual(message{seq: from}, func(m message) bool {
		more := visit(m)
		if !more {
			p.tenantScanFrom = m.seq
		}
		return more
	})
}

// spillTenant plans to spill all messages of tenant t except its first ones.
//
// Messages that were reloaded for consumers normally stay. But consumers cannot drain a tenant that is at its limit of
// messages in flight (Flow.GroupInFlightMax). So when memory is very short, the second half of such a tenant's messages
// is spilled anyway. This may repeat until all tenants fit into memory. Because the messages halve each time, a header
// is rewritten only a few times.
func (plan *memoryPlan) spillTenant(t *tenant) {
	c := &Spill{MaxMessages: plan.limits.SegmentMessages, Tenant: t.group}
	// Reloads keep up to 2*tenantAheadMax messages of a tenant resident. Consumers need no more.
	keepAtLeast := min(plan.messagesWithinLimits(), 2*tenantAheadMax)
	mustHalve := plan.limits.keepsNothing() && t.atInFlightLimit()
	total := t.ready.Len()

	// Find the first message to spill, in queue order.
	kept := 0
	for key := range t.ready.Ascend {
		wasReloaded := !lessTimeKey(t.lastReloaded, key)
		inSecondHalf := total-kept <= total/2
		spilledAnyway := mustHalve && inSecondHalf
		keptForConsumers := plan.limits.HasConsumers && wasReloaded && !spilledAnyway
		if kept < keepAtLeast || keptForConsumers {
			kept++
			continue
		}
		c.FromMs = key.visibleAtMs
		c.FromSeq = key.seq
		break
	}
	if toSpill := total - kept; plan.worthASpill(toSpill) {
		plan.add(Command{Kind: KindSpill, Spill: c}, toSpill, plan.p.nextOfTenant(c))
	}
}

// evictsKept reports whether the plan closes the active segment of the kept messages.
func (plan *memoryPlan) evictsKept() bool {
	bytes := plan.p.keptActiveBytes()
	return bytes > 0 && bytes >= max(plan.limits.Bytes, plan.limits.FreedBytesMin)
}

// evict plans the evictions: of the kept messages, of the partition's message log, and of the bodies that the spills
// leave in memory.
func (plan *memoryPlan) evict() {
	p := plan.p
	if plan.evictsKept() {
		evictKept := Command{Partition: p.id, Kind: KindEvict, Evict: &Evict{MaxMessages: 1, Kept: true}}
		plan.commands = append(plan.commands, evictKept)
	}
	if p.logBytes() >= max(plan.limits.Bytes, plan.limits.FreedBytesMin) {
		// MaxMessages has no effect on a log, but must be valid.
		evictLog := Command{Partition: p.id, Kind: KindEvict, Evict: &Evict{MaxMessages: 1, Log: true}}
		plan.commands = append(plan.commands, evictLog)
	}

	bodiesInMemory := p.messages.Len() - p.evictedCount
	if bodiesInMemory == 0 || !p.mayEvict() {
		return
	}
	keep := plan.limits.Bodies
	averageBytes := p.residentBytes() / int64(bodiesInMemory)
	// An evicted body leaves a reference in memory. So the limit in bytes applies only if bodies are well above that size.
	if averageBytes > 2*bodyRefCost.memory {
		keep = int(min(int64(keep), plan.limits.Bytes/averageBytes))
	}
	excess := bodiesInMemory - plan.spilledMessages - keep
	if plan.worthASegment(excess, averageBytes) {
		c := Command{Kind: KindEvict, Evict: &Evict{MaxMessages: plan.limits.SegmentMessages}}
		plan.add(c, excess, p.nextToEvict(plan.limits.SegmentMessages))
	}
}
