package queue

import (
	"cmp"
	"math"
	"slices"

	"chasqui/backend/queue/sorted"
)

// Fair queues: on a standard queue each message group is a tenant. A tenant that keeps the consumers busy must not
// make the others wait (SQS developer guide, "How Amazon SQS fair queues work"; docs/sqs-behaviour.md#fair-queues). A
// receive delivers
//
//  1. the messages of quiet tenants in queue order (index.go),
//  2. if the receive may deliver more, those of noisy tenants: each from the tenant with the fewest in flight.
//
// A message without a group is its own tenant, and quiet. Nothing is dropped, throttled or locked. If there is only
// one tenant, or none is noisy, the order is the same as in any standard queue.
//
// There are two ways to be noisy. Either the tenant has at least noisyInFlight messages in flight and more than a
// tenth of those of the partition. Or it has used more than a tenth of the recent processing time, which is the time
// that messages spend in flight: ten messages in flight for a second are ten seconds.
//
// The first measure reacts to a burst at once. The second remembers the past. Without it a single consumer, which has
// nothing in flight whenever it receives, would not serve all tenants. On a queue that delivers at most once, nothing
// is ever in flight, so every tenant is quiet.
//
// SQS lets a tenant be noisy for five minutes. That gains little, and would need a second clock for each tenant.
//
// Fewer than ten tenants can have more than a tenth each, and there are two measures. So a receive skips at
// most some twenty noisy tenants.

const (
	// noisyInFlight is how many messages a tenant must have in flight to be noisy because of their number (SQS: 30).
	noisyInFlight = 30
	// noisyParts is the number of equal parts into which the consumers' capacity is divided. A noisy tenant uses more
	// than one part (SQS: 10 %).
	noisyParts = 10
	// loadWindowMs is the length of a window of measurement. The current window and the one before it count.
	loadWindowMs = 60 * 1000
)

// tenant holds the visible messages of one message group of a standard queue's partition. It exists while there are
// any.
type tenant struct {
	group string
	ready *sorted.Set[timeKey]
	// readyKey is the first key of ready. partition.ready has only this one for the whole tenant, and not even this one
	// while the tenant has as many messages in flight as Flow.GroupInFlightMax allows.
	readyKey timeKey
	unlisted bool
	// reloaded is the last key that a reload has brought. It is only a hint for relief.go.
	reloaded timeKey
}

// tenantLoad says how busy a tenant keeps the consumers. It exists from the first message of the group in flight
// until the group has no message in flight or visible.
type tenantLoad struct {
	group    string
	inFlight int
	spent    meter
}

func compareTenantLoads(a, b *tenantLoad) int { return cmp.Compare(a.group, b.group) }

// meter measures processing time, in message milliseconds.
type meter struct {
	// atMs is the time up to which it has measured.
	atMs int64
	// window is the time spent in the window that contains atMs, and before is the time spent in the window before
	// it.
	window, before int64
}

// pass adds the time from atMs to nowMs, during which inFlight messages were in flight. Splitting an interval into
// parts gives the same result.
func (m *meter) pass(nowMs int64, inFlight int) {
	if nowMs <= m.atMs {
		return
	}
	count, endMs, startMs := int64(inFlight), m.atMs-m.atMs%loadWindowMs+loadWindowMs, nowMs-nowMs%loadWindowMs
	switch {
	case nowMs < endMs:
		m.window += count * (nowMs - m.atMs)
	case startMs == endMs:
		m.before, m.window = m.window+count*(endMs-m.atMs), count*(nowMs-startMs)
	default:
		m.before, m.window = count*loadWindowMs, count*(nowMs-startMs)
	}
	m.atMs = nowMs
}

// recent returns the time spent until nowMs in the current window and the one before.
func (m meter) recent(nowMs int64, inFlight int) int64 {
	m.pass(nowMs, inFlight)
	return m.window + m.before
}

// removeReady takes a visible message of a standard queue out of ready, and reports whether it was there.
func (p *partition) removeReady(at timeKey, group string) bool {
	if !at.grouped {
		_, ok := p.ready.Delete(at)
		return ok
	}
	t := p.tenants[group]
	if t == nil {
		return false
	}
	_, ok := t.ready.Delete(at)
	p.backlogs.touch(group)
	p.reindexTenant(t)
	return ok
}

// reindexTenant puts t in partition.ready at the place of its first message, unless its messages have to wait. It
// forgets t if t has no message.
func (p *partition) reindexTenant(t *tenant) {
	first, ok := t.ready.Min()
	full := p.groupLimit(t.group) == 0
	if ok && first == t.readyKey && full == t.unlisted {
		return
	}
	if !t.unlisted {
		p.ready.Delete(t.readyKey)
	}
	if !ok {
		delete(p.tenants, t.group)
		return
	}
	t.readyKey, t.unlisted = first, full
	if !full {
		p.ready.ReplaceOrInsert(first)
	}
}

// groupLimit returns how many messages of a tenant may still be taken.
func (p *partition) groupLimit(group string) int {
	if p.settings.Flow.GroupInFlightMax == 0 {
		return math.MaxInt
	}
	l, _ := p.fairness.loads.Get(tenantLoad{group: group})
	return max(0, int(p.settings.Flow.GroupInFlightMax)-l.inFlight)
}

// groupsWait reports whether there are visible messages of tenants that have enough in flight.
func (p *partition) groupsWait() bool {
	for _, t := range p.tenants {
		if t.unlisted {
			return true
		}
	}
	return false
}

// reindexTenantGroup calls reindexTenant after the number of messages in flight of a group has changed.
func (p *partition) reindexTenantGroup(group string) {
	if t := p.tenants[group]; t != nil && p.settings.Flow.GroupInFlightMax > 0 {
		p.reindexTenant(t)
	}
}

// fairness says how busy consumers are with the messages of a partition, and with those of each tenant of a standard
// queue.
type fairness struct {
	// inFlight counts the messages in flight.
	inFlight int
	// loads holds a tenantLoad for each tenant. spent is the time that all messages have spent in flight since there
	// are loads. The counts in loads follow from the messages, but the times cannot be computed again, so snapshots
	// contain them.
	loads *sorted.Set[tenantLoad]
	spent meter
}

func newFairness() fairness { return fairness{loads: sorted.New(compareTenantLoads)} }

// startFlight counts a message that goes in flight. tenant is "" if it has none. As long as there are no loads, only
// messages are counted.
func (s *fairness) startFlight(nowMs int64, tenant string) {
	if tenant != "" {
		l, ok := s.loads.Get(tenantLoad{group: tenant})
		if !ok {
			if s.loads.Len() == 0 {
				s.spent = meter{atMs: nowMs}
			}
			l = tenantLoad{group: tenant, spent: meter{atMs: nowMs}}
		}
		l.spent.pass(nowMs, l.inFlight)
		l.inFlight++
		s.loads.ReplaceOrInsert(l)
	}
	if s.loads.Len() > 0 {
		s.spent.pass(nowMs, s.inFlight)
	}
	s.inFlight++
}

// endFlight counts a message that was in flight until endMs.
func (s *fairness) endFlight(endMs int64, tenant string) {
	if s.loads.Len() > 0 {
		s.spent.pass(endMs, s.inFlight)
		if l, ok := s.loads.Get(tenantLoad{group: tenant}); ok {
			l.spent.pass(endMs, l.inFlight)
			l.inFlight--
			s.loads.ReplaceOrInsert(l)
		}
	}
	s.inFlight--
}

// forget forgets the load of a tenant that has no visible message, unless one is in flight.
func (s *fairness) forget(tenant string) {
	if l, ok := s.loads.Get(tenantLoad{group: tenant}); ok && l.inFlight == 0 {
		s.loads.Delete(l)
	}
}

// noisy reports whether a tenant is noisy at nowMs.
func (s *fairness) noisy(nowMs int64, tenant *tenantLoad) bool {
	crowd := tenant.inFlight >= noisyInFlight && tenant.inFlight*noisyParts > s.inFlight
	return crowd || tenant.spent.recent(nowMs, tenant.inFlight)*noisyParts > s.spent.recent(nowMs, s.inFlight)
}

// takeFair returns up to limit visible messages of a partition that has tenants, in the order described above. It takes
// only those that the filter accepts.
func (p *partition) takeFair(limit int, filter *ReceiveFilter) []message {
	if limit == 0 { // the queue's settings allow no delivery now
		return nil
	}
	quiet := make([]timeKey, 0, limit+1)
	groupRoom := math.MaxInt
	full := func(at timeKey) bool {
		return filter.ScanLimitReached() || len(quiet) == limit && !lessTimeKey(at, quiet[limit-1])
	}
	add := func(at timeKey) bool {
		if full(at) {
			return false
		}
		if !p.acceptsAt(filter, at) {
			return true
		}
		groupRoom--
		i, _ := slices.BinarySearchFunc(quiet, at, func(a, b timeKey) int { return compareTimeKeys(&a, &b) })
		quiet = slices.Insert(quiet, i, at)
		quiet = quiet[:min(len(quiet), limit)]
		return groupRoom > 0
	}
	var noisy []contender
	p.ready.Ascend(func(first timeKey) bool {
		if full(first) {
			return false
		}
		if groupRoom = math.MaxInt; !first.grouped {
			return add(first)
		}
		t := p.tenants[p.mustGet(first.seq).content.group]
		if l, ok := p.fairness.loads.Get(tenantLoad{group: t.group}); ok && p.fairness.noisy(p.advancedMs, &l) {
			noisy = append(noisy, contender{inFlight: l.inFlight, tenant: t})
		} else {
			groupRoom = p.groupLimit(t.group)
			t.ready.Ascend(add)
		}
		return true
	})
	taken := make([]message, 0, limit)
	for _, at := range quiet {
		taken = append(taken, p.mustGet(at.seq))
	}
	for _, at := range p.takeFromNoisy(noisy, limit-len(taken), filter) {
		taken = append(taken, p.mustGet(at.seq))
	}
	return taken
}

// contender is a noisy tenant that competes for the rest of a receive's limit.
type contender struct {
	tenant *tenant
	// inFlight counts its messages that are in flight and those that this receive has taken.
	inFlight int
	// waiting holds its first visible messages that are not taken yet.
	waiting []timeKey
}

// takeFromNoisy returns up to limit messages of noisy tenants that the filter accepts. Each message comes from the
// tenant that has the fewest in flight at that point. If several tenants have equally few, the first message in queue
// order is taken.
func (p *partition) takeFromNoisy(contenders []contender, limit int, filter *ReceiveFilter) []timeKey {
	if limit == 0 {
		return nil
	}
	for i := range contenders {
		r := &contenders[i]
		limit := min(limit, p.groupLimit(r.tenant.group))
		r.tenant.ready.Ascend(func(at timeKey) bool {
			if p.acceptsAt(filter, at) {
				r.waiting = append(r.waiting, at)
			}
			return len(r.waiting) < limit && !filter.ScanLimitReached()
		})
	}
	contenders = slices.DeleteFunc(contenders, func(r contender) bool { return len(r.waiting) == 0 })
	var taken []timeKey
	for len(taken) < limit && len(contenders) > 0 {
		next := &contenders[0]
		for i := range contenders {
			r := &contenders[i]
			if r.inFlight < next.inFlight || r.inFlight == next.inFlight && lessTimeKey(r.waiting[0], next.waiting[0]) {
				next = r
			}
		}
		taken = append(taken, next.waiting[0])
		next.inFlight++
		if next.waiting = next.waiting[1:]; len(next.waiting) == 0 {
			*next = contenders[len(contenders)-1]
			contenders = contenders[:len(contenders)-1]
		}
	}
	return taken
}
