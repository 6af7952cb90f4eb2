package queue

import "slices"

// On a standard queue, each message group is a tenant, and the backlog of one tenant must not delay the others
// (fair.go). So tenants do not share segments (batches of messages on disk; see spill.go). A tenant's new messages are
// always resident (in memory) at first, and the leader spills them into segments that belong to this tenant alone:
//
//	busy tenant     resident: the next messages    [segment 4][segment 9] ...    resident: the newest messages
//	quiet tenant    resident: all messages
//
// A segment is reloaded when only a few resident messages of its tenant come before it.

// tenantPositionBit is set in the position of a tenant's segment, which sorts it after the partition's other segments
// of messages. The other bits are the segment's number.
const tenantPositionBit = 1 << 43

// tenantBacklogs indexes a partition's segments by tenant. It is not part of the replicated state.
type tenantBacklogs struct {
	byGroup map[string]*tenantBacklog
	// changed are the tenants that may need a reload, in the order of their changes.
	changed []*tenantBacklog
}

// tenantBacklog is the spilled part of one tenant's messages.
type tenantBacklog struct {
	group    string
	messages int
	// segments are in the order of their first messages.
	segments []tenantSegment
	// changed is true while the tenant is in tenantBacklogs.changed.
	changed bool
}

// tenantSegment refers to the segment at a position in partition.spilledTenants, the list of all tenants' segments.
// first is the index key of the segment's first message in queue order.
type tenantSegment struct {
	first    timeKey
	position int64
}

// markChanged notes that a tenant may need a reload.
func (b *tenantBacklogs) markChanged(group string) {
	if t := b.byGroup[group]; t != nil && !t.changed {
		t.changed = true
		b.changed = append(b.changed, t)
	}
}

// messagesOf returns how many messages of a tenant are spilled.
func (b *tenantBacklogs) messagesOf(group string) int {
	if t := b.byGroup[group]; t != nil {
		return t.messages
	}
	return 0
}

// nextOfTenant returns the messages that the command c would spill, in queue order.
func (p *partition) nextOfTenant(c *Spill) []message {
	t := p.tenants[c.Tenant]
	// A reader of a message log spills no tenants. The reader would load more messages in their place, and could end up
	// with a copy of the whole log.
	if t == nil || p.log != nil {
		return nil
	}
	// All messages in a list that were sent up to its horizon count as expired. So an unexpired message from before the
	// horizon would expire by being spilled. Newer levels prevent that by lowering the horizon, in spillTenant. Older
	// levels stop the search at such a message.
	var listWithFixedHorizon *segmentList
	if p.old.noPastSettings {
		listWithFixedHorizon = p.spilledTenants
	}

	found := selection{limit: c.MaxMessages}
	scanned := 0
	t.ready.AscendGreaterOrEqual(timeKey{visibleAtMs: c.FromMs, seq: c.FromSeq}, func(key timeKey) bool {
		scanned++
		receivedBefore := !key.neverReceived
		if receivedBefore { // such a message stays resident
			return scanned < spillScanMax
		}
		m := p.mustGet(key.seq)
		if p.spilledExpired(listWithFixedHorizon, activeSegment, &m, p.clockMs) {
			return false
		}
		return found.offer(m)
	})
	return found.messages
}

// spillTenant moves resident messages of one tenant into a new segment.
func (p *partition) spillTenant(c *Spill) *Result {
	spilled := p.nextOfTenant(c)
	if len(spilled) == 0 {
		return &Result{}
	}
	seg := segment{details: &segmentDetails{tenant: spilled[0].content.Group, first: spilled[0].timeKey()}}
	sortBySeq(spilled)
	for i := range spilled {
		seg.add(&spilled[i], p.retentionStartMs(&spilled[i]))
		p.removeResident(spilled[i])
	}
	p.lowerHorizon(p.spilledTenants, seg.oldestMs)
	p.numberSegment(&seg)
	seg = p.addTenantSegment(seg)
	p.closedSegments = append(p.closedSegments, seg.export(p.id))
	return &Result{SpilledSeqs: seqsOf(spilled)}
}

// addTenantSegment adds a closed segment to the list of tenants' segments and to its index, and returns the segment
// with its position.
func (p *partition) addTenantSegment(seg segment) segment {
	if p.spilledTenants == nil {
		p.spilledTenants = newSegmentList(SegmentMessagesMax, p.horizonAt(p.clockMs))
		p.tenantBacklogs = tenantBacklogs{byGroup: map[string]*tenantBacklog{}}
	}
	seg.position = tenantPositionBit | int64(seg.number)
	p.spilledTenants.insert(seg)
	t := p.tenantBacklogs.byGroup[seg.details.tenant]
	if t == nil {
		t = &tenantBacklog{group: seg.details.tenant}
		p.tenantBacklogs.byGroup[t.group] = t
	}
	t.segments = slices.Insert(t.segments, t.find(&seg), tenantSegment{first: seg.details.first, position: seg.position})
	t.messages += seg.messages
	p.tenantBacklogs.markChanged(t.group)
	return seg
}

// find returns the index in t.segments at which seg is, or belongs.
func (t *tenantBacklog) find(seg *segment) int {
	at, _ := slices.BinarySearchFunc(t.segments, seg.details.first, func(s tenantSegment, first timeKey) int {
		return compareTimeKeys(&s.first, &first)
	})
	return at
}

// remove removes a segment from the index.
func (b *tenantBacklogs) remove(seg *segment) {
	t := b.byGroup[seg.details.tenant]
	// Remove the segment's entry by shifting the entries before it one place to the right. That is cheap, because the
	// segment is nearly always the first.
	copy(t.segments[1:], t.segments[:t.find(seg)])
	t.segments = t.segments[1:]
	t.messages -= seg.messages
	if len(t.segments) > 0 {
		return
	}

	delete(b.byGroup, t.group)
	if len(b.byGroup) == 0 {
		*b = tenantBacklogs{}
	} else if len(b.changed) > 2*len(b.byGroup) { // most entries of changed are tenants without segments
		b.changed = slices.DeleteFunc(b.changed, func(t *tenantBacklog) bool { return len(t.segments) == 0 })
	}
}

// tenantAheadMax is the most messages that neededSegment counts for one segment, when it computes how many messages of
// a tenant should be resident. It keeps the memory of many tenants small.
const tenantAheadMax = 64

// TenantReloads returns up to limit segments of tenants that the leader should reload now in partition id.
// segmentsAhead is how many segments' worth of each tenant's messages should be resident.
//
// If no tenant needs a reload by that measure, the resident messages may still all be unusable, for example to a move
// task. TenantReloads then returns one segment anyway, provided that maySearch is true.
func (s *State) TenantReloads(id PartitionID, segmentsAhead int, maySearch bool, limit int) (found []PendingReload) {
	p := s.partition(id)
	if p == nil || p.spilledTenants == nil || p.softDeleted() {
		return nil
	}
	// The loop goes through b.changed. A tenant that needs a reload stays in that list, and adds one segment to found. Any
	// other tenant is removed from the list. So the next tenant to examine is always at index len(found).
	b := &p.tenantBacklogs
	for len(found) < min(limit, len(b.changed)) {
		t := b.changed[len(found)]
		if seg, needed := p.neededSegment(t, segmentsAhead); needed {
			found = append(found, s.pendingReload(p, &seg))
			continue
		}
		// Remove t from b.changed by shifting the tenants before it.
		copy(b.changed[1:], b.changed[:len(found)])
		b.changed = b.changed[1:]
		t.changed = false
	}

	if len(found) == 0 && maySearch && p.lacksUsableMessages() { // no resident message is usable, so any segment will do
		first := p.spilledTenants.first()
		return []PendingReload{s.pendingReload(p, &first)}
	}
	return found
}

// neededSegment returns the first segment of a tenant, and reports whether it should be reloaded. That is so if the
// tenant has too few resident messages before the segment: fewer than segmentsAhead segments' worth, or none at all.
func (p *partition) neededSegment(t *tenantBacklog, segmentsAhead int) (segment, bool) {
	if len(t.segments) == 0 {
		return segment{}, false
	}
	seg, _ := p.spilledTenants.atPosition(t.segments[0].position)
	// segmentsAhead is usually 2. Even a tiny segment counts as half a batch, so that two of them fill one receive.
	perSegment := min(max(seg.messages, BatchMax/2), tenantAheadMax)
	// lacking starts as the number of messages wanted. Each resident message before the segment reduces it by one.
	lacking := max(1, segmentsAhead*perSegment)
	if resident := p.tenants[t.group]; resident != nil {
		resident.ready.AscendLessThan(seg.details.first, func(timeKey) bool {
			lacking--
			return lacking > 0
		})
	}
	return seg, lacking > 0
}
