package queue

import "slices"

// The backlog of a noisy tenant (fair.go) must not stand in front of other tenants. So a tenant's messages always
// arrive in memory, and the leader spills them into segments that belong to this tenant alone:
//
//	noisy tenant    resident: the next messages    [segment 4][segment 9] ...    resident: the newest messages
//	quiet tenant    resident: all messages
//
// A segment is reloaded when few resident messages of its tenant come before it.

// tenantPositionBit is set in the positions of these segments. The other bits are the segment's number.
const tenantPositionBit = 1 << 43

// tenantBacklogs finds the segments of each tenant. It is no part of the state.
type tenantBacklogs struct {
	byGroup map[string]*tenantBacklog
	// changed are the tenants that may need a reload, in the order of their changes.
	changed []*tenantBacklog
}

// tenantBacklog is the spilled part of a tenant's messages.
type tenantBacklog struct {
	group    string
	messages int
	// segments are in the order of their first messages.
	segments []tenantSegment
	changed  bool
}

type tenantSegment struct {
	first    timeKey
	position int64
}

// touch notes that a tenant may need a reload.
func (b *tenantBacklogs) touch(group string) {
	if t := b.byGroup[group]; t != nil && !t.changed {
		t.changed, b.changed = true, append(b.changed, t)
	}
}

// messagesOf returns how many messages of a tenant are spilled.
func (b *tenantBacklogs) messagesOf(group string) int {
	if t := b.byGroup[group]; t != nil {
		return t.messages
	}
	return 0
}

// nextOfTenant returns the messages for a tenant's segment, in queue order.
func (p *partition) nextOfTenant(c *Spill) []message {
	found, scanned := selection{limit: c.MaxMessages}, 0
	bound := p.spilledTenants
	if p.remembersSettings { // spillTenant lowers the horizon
		bound = nil
	}
	if t := p.tenants[c.Tenant]; t != nil && p.log == nil { // a reader would copy its whole log
		t.ready.AscendGreaterOrEqual(timeKey{visibleAtMs: c.FromMs, seq: c.FromSeq}, func(at timeKey) bool {
			if scanned++; !at.delayed { // it was received before
				return scanned < spillScanMax
			}
			m := p.mustGet(at.seq)
			return !p.spilledExpired(bound, 0, &m, p.advancedMs) && found.add(m)
		})
	}
	return found.messages
}

// spillTenant makes a segment of a tenant's messages.
func (p *partition) spillTenant(c *Spill) *Result {
	spilled := p.nextOfTenant(c)
	if len(spilled) == 0 {
		return &Result{}
	}
	r := segment{details: &segmentDetails{tenant: spilled[0].content.group, first: spilled[0].timeKey()}}
	sortBySeq(spilled)
	for i := range spilled {
		r.add(&spilled[i], p.retentionStartMs(&spilled[i]))
		p.takeOut(spilled[i])
	}
	p.lowerHorizon(p.spilledTenants, r.oldestMs)
	p.lastSegment++
	r.close(p.lastSegment)
	r = p.addTenantSegment(r)
	p.closedSegments = append(p.closedSegments, r.export(p.id))
	return &Result{SpilledSeqs: seqsOf(spilled)}
}

// addTenantSegment adds a closed segment, and returns it with its position.
func (p *partition) addTenantSegment(r segment) segment {
	if p.spilledTenants == nil {
		p.spilledTenants = newSegmentList(SegmentMessagesMax, p.advancedMs-p.settings.RetentionMs)
		p.backlogs = tenantBacklogs{byGroup: map[string]*tenantBacklog{}}
	}
	r.position = tenantPositionBit | int64(r.number)
	p.spilledTenants.insert(r)
	t := p.backlogs.byGroup[r.details.tenant]
	if t == nil {
		t = &tenantBacklog{group: r.details.tenant}
		p.backlogs.byGroup[t.group] = t
	}
	t.segments = slices.Insert(t.segments, t.find(&r), tenantSegment{r.details.first, r.position})
	t.messages += r.messages
	p.backlogs.touch(t.group)
	return r
}

// find returns the index at which a segment belongs.
func (t *tenantBacklog) find(r *segment) int {
	at, _ := slices.BinarySearchFunc(t.segments, r.details.first, func(s tenantSegment, first timeKey) int {
		return compareTimeKeys(&s.first, &first)
	})
	return at
}

// remove forgets a segment, which is nearly always the first of its tenant.
func (b *tenantBacklogs) remove(r *segment) {
	t := b.byGroup[r.details.tenant]
	copy(t.segments[1:], t.segments[:t.find(r)])
	t.segments, t.messages = t.segments[1:], t.messages-r.messages
	if len(t.segments) > 0 {
		return
	}
	if delete(b.byGroup, t.group); len(b.byGroup) == 0 {
		*b = tenantBacklogs{}
	} else if len(b.changed) > 2*len(b.byGroup) {
		b.changed = slices.DeleteFunc(b.changed, func(t *tenantBacklog) bool { return len(t.segments) == 0 })
	}
}

// tenantAheadMax is how many resident messages of a tenant are as good as one segment in front of its consumers.
const tenantAheadMax = 64

// TenantReloads returns the next segments of tenants, up to the limit. ahead and search are as for NeedsReload.
func (m *State) TenantReloads(id PartitionID, ahead int, search bool, limit int) (found []PendingReload) {
	p := m.partition(id)
	if p == nil || p.spilledTenants == nil || p.softDeleted() {
		return nil
	}
	b := &p.backlogs
	for len(found) < min(limit, len(b.changed)) {
		t := b.changed[len(found)]
		if r, needed := p.neededSegment(t, ahead); needed {
			found = append(found, m.pendingReload(p, &r))
			continue
		}
		copy(b.changed[1:], b.changed[:len(found)])
		t.changed, b.changed = false, b.changed[1:]
	}
	if len(found) == 0 && search && p.isSearching() {
		first := p.spilledTenants.first()
		return []PendingReload{m.pendingReload(p, &first)}
	}
	return found
}

// neededSegment returns the first segment of a tenant, and whether too few resident messages come before it.
func (p *partition) neededSegment(t *tenantBacklog, ahead int) (segment, bool) {
	if len(t.segments) == 0 {
		return segment{}, false
	}
	r, _ := p.spilledTenants.at(t.segments[0].position)
	lacking := max(1, ahead*min(max(r.messages, BatchMax/2), tenantAheadMax))
	if resident := p.tenants[t.group]; resident != nil {
		resident.ready.AscendLessThan(r.details.first, func(timeKey) bool {
			lacking--
			return lacking > 0
		})
	}
	return r, lacking > 0
}
