package queue

import (
	"cmp"
	"math"
	"slices"

	"chasqui/backend/queue/sorted"
)

// Fair queues: on a standard queue each message group is a tenant. A tenant that keeps the consumers busy is noisy, and
// must not make the others wait (SQS developer guide, "How Amazon SQS fair queues work";
// docs/sqs-behaviour.md#fair-queues). A receive delivers
//
//  1. the messages of quiet tenants, in queue order (index.go);
//  2. if it may deliver more, the messages of noisy tenants, each from the tenant with the fewest in flight.
//
// A message without a group always counts as quiet. Nothing is dropped, throttled or locked. If there is only one
// tenant, or none is noisy, the order is the same as in any standard queue.
//
// A tenant is noisy in either of two cases:
//
//   - It has at least noisyInFlight messages in flight, and more than a tenth of all that are in flight in the
//     partition.
//   - It has used more than a tenth of the recent processing time. That is the time that messages spend in flight: ten
//     messages in flight for a second are ten seconds.
//
// The first measure reacts to a burst at once. The second is needed for a single consumer, which has nothing in flight
// whenever it receives, and would otherwise never find a tenant noisy. On a queue that delivers at most once, nothing
// is ever in flight, so every tenant is quiet.
//
// In SQS a tenant stays noisy for five minutes. Here it is quiet as soon as neither case applies. SQS's rule would gain
// little, and would need a second timer for each tenant.
//
// Skipping the noisy tenants costs a receive little. By each of the two measures, at most nine tenants can have more
// than a tenth, so at most 18 are noisy.

const (
	// noisyInFlight is how many messages a tenant must have in flight to be noisy because of their number (SQS: 30).
	noisyInFlight = 30
	// noisyDivisor defines a noisy share: more than 1/noisyDivisor of the total (SQS: 10 %).
	noisyDivisor = 10
	// loadWindowMs is the length of the fixed windows in which processing time is measured. "Recent" means the current
	// window and the one before it.
	loadWindowMs = 60 * 1000
)

// tenant holds the visible messages of one message group in a partition of a standard queue. It exists only while there
// are any.
type tenant struct {
	group string
	// ready has the keys of the visible messages, in queue order.
	ready sorted.Set[timeKey]
	// readyKey is the first key in ready. It represents the whole tenant in the partition's index, partition.ready.
	readyKey timeKey
	// notInReady is true if partition.ready has no key for the tenant; see atInFlightLimit.
	notInReady bool
	// lastReloaded is the highest key among the tenant's messages that were reloaded from disk. It is only a hint for
	// spill_plan.go.
	lastReloaded timeKey
}

// atInFlightLimit reports whether the tenant has reached its limit of messages in flight (Flow.GroupInFlightMax). Once
// reindexTenant has run, that is the only reason for a tenant to have no key in partition.ready.
func (t *tenant) atInFlightLimit() bool { return t.notInReady }

// tenantLoad says how busy a tenant keeps the consumers. It exists from the tenant's first delivery until the tenant
// has no message in flight or visible.
type tenantLoad struct {
	group          string
	inFlight       int
	processingTime meter
}

func compareTenantLoads(a, b *tenantLoad) int { return cmp.Compare(a.group, b.group) }

// meter measures processing time: the sum, over all messages, of the milliseconds that they were in flight.
type meter struct {
	// atMs is the time up to which the meter has measured.
	atMs int64
	// currentMs is the processing time in the window that contains atMs, and previousMs that in the window before it.
	currentMs, previousMs int64
}

// advance adds the time from atMs to nowMs, during which inFlight messages were in flight. Advancing in several steps
// gives the same result as advancing in one.
func (m *meter) advance(nowMs int64, inFlight int) {
	if nowMs <= m.atMs {
		return
	}
	count := int64(inFlight)
	oldWindowEndMs := m.atMs - m.atMs%loadWindowMs + loadWindowMs
	newWindowStartMs := nowMs - nowMs%loadWindowMs
	switch {
	case nowMs < oldWindowEndMs: // still the same window
		m.currentMs += count * (nowMs - m.atMs)
	case newWindowStartMs == oldWindowEndMs: // the next window
		m.previousMs = m.currentMs + count*(oldWindowEndMs-m.atMs)
		m.currentMs = count * (nowMs - newWindowStartMs)
	default: // at least one whole window has passed
		m.previousMs = count * loadWindowMs
		m.currentMs = count * (nowMs - newWindowStartMs)
	}
	m.atMs = nowMs
}

// recent returns the processing time in the current and the previous window, as of nowMs. It works on a copy of the
// meter.
func (m meter) recent(nowMs int64, inFlight int) int64 {
	m.advance(nowMs, inFlight)
	return m.currentMs + m.previousMs
}

// reindexTenant updates t's key in partition.ready after a change. The key is that of t's first message, and there is
// none while t is at its limit of messages in flight. If t has no visible message left, it is removed.
func (p *partition) reindexTenant(t *tenant) {
	first, ok := t.ready.Min()
	atLimit := p.inFlightAllowance(t.group) == 0
	if ok && first == t.readyKey && atLimit == t.notInReady {
		return // the index is up to date
	}
	if !t.notInReady {
		p.ready.Delete(t.readyKey)
	}
	if !ok {
		delete(p.tenants, t.group)
		return
	}
	t.readyKey = first
	t.notInReady = atLimit
	if !atLimit {
		p.ready.ReplaceOrInsert(first)
	}
}

// inFlightAllowance returns how many more messages of a tenant may be put in flight.
func (p *partition) inFlightAllowance(group string) int {
	if p.settings.Flow.GroupInFlightMax == 0 {
		return math.MaxInt
	}
	l, _ := p.fairness.loads.Get(tenantLoad{group: group})
	return max(0, int(p.settings.Flow.GroupInFlightMax)-l.inFlight)
}

// anyTenantAtLimit reports whether any tenant has visible messages but is at its limit of messages in flight.
func (p *partition) anyTenantAtLimit() bool {
	for _, t := range p.tenants {
		if t.atInFlightLimit() {
			return true
		}
	}
	return false
}

// recheckInFlightLimit is called when a group's number of messages in flight has changed. The group may have reached
// its limit, or fallen below it.
func (p *partition) recheckInFlightLimit(group string) {
	if t := p.tenants[group]; t != nil && p.settings.Flow.GroupInFlightMax > 0 {
		p.reindexTenant(t)
	}
}

// fairness says how busy consumers are with the messages of a partition, and with those of each tenant of a standard
// queue.
type fairness struct {
	// inFlight counts the messages in flight.
	inFlight int
	// loads holds the load of each tenant. Snapshots contain the processing times, because unlike the counts of messages
	// in flight, they cannot be rebuilt from the messages.
	loads sorted.Set[tenantLoad]
	// processingTime is that of all messages. It is measured only while loads is not empty.
	processingTime meter
}

func newFairness() fairness { return fairness{loads: sorted.New(compareTenantLoads)} }

// startFlight counts a message that is put in flight at nowMs. tenant is "" if it has no message group.
func (f *fairness) startFlight(nowMs int64, tenant string) {
	if tenant != "" {
		l, ok := f.loads.Get(tenantLoad{group: tenant})
		if !ok {
			if f.loads.Len() == 0 {
				f.processingTime = meter{atMs: nowMs}
			}
			l = tenantLoad{group: tenant, processingTime: meter{atMs: nowMs}}
		}
		l.processingTime.advance(nowMs, l.inFlight)
		l.inFlight++
		f.loads.ReplaceOrInsert(l)
	}
	if f.loads.Len() > 0 {
		f.processingTime.advance(nowMs, f.inFlight)
	}
	f.inFlight++
}

// endFlight counts a message that was in flight until endMs.
func (f *fairness) endFlight(endMs int64, tenant string) {
	if f.loads.Len() > 0 {
		f.processingTime.advance(endMs, f.inFlight)
		if l, ok := f.loads.Get(tenantLoad{group: tenant}); ok {
			l.processingTime.advance(endMs, l.inFlight)
			l.inFlight--
			f.loads.ReplaceOrInsert(l)
		}
	}
	f.inFlight--
}

// forgetIfIdle removes a tenant's load if the tenant has no message in flight. The caller has checked that it has no
// visible message either.
func (f *fairness) forgetIfIdle(tenant string) {
	if l, ok := f.loads.Get(tenantLoad{group: tenant}); ok && l.inFlight == 0 {
		f.loads.Delete(l)
	}
}

// noisy reports whether a tenant is noisy at nowMs.
func (f *fairness) noisy(nowMs int64, tenant *tenantLoad) bool {
	if tenant.inFlight >= noisyInFlight && tenant.inFlight*noisyDivisor > f.inFlight {
		return true
	}
	tenantMs := tenant.processingTime.recent(nowMs, tenant.inFlight)
	totalMs := f.processingTime.recent(nowMs, f.inFlight)
	return tenantMs*noisyDivisor > totalMs
}

// takeFair selects up to limit visible messages that the filter accepts, in the order described at the top of this
// file.
func (p *partition) takeFair(limit int, filter *ReceiveFilter) []message {
	if limit == 0 { // the queue's settings allow no delivery now
		return nil
	}

	// p.ready has each message without a group, and the first message of each tenant. Collect the first messages of quiet
	// tenants, and set the noisy tenants aside.
	quiet := firstKeys{limit: limit, keys: make([]timeKey, 0, limit+1)}
	var noisy []noisyTenant
	for first := range p.ready.Ascend {
		if filter.ScanLimitReached() || !quiet.wants(first) {
			break
		}
		if !first.grouped {
			if p.keyPasses(filter, first) {
				quiet.add(first)
			}
			continue
		}
		t := p.tenants[p.mustGet(first.seq).content.Group]
		if load, ok := p.fairness.loads.Get(tenantLoad{group: t.group}); ok && p.fairness.noisy(p.clockMs, &load) {
			noisy = append(noisy, noisyTenant{inFlight: load.inFlight, tenant: t})
		} else {
			p.collectQuiet(&quiet, t, filter)
		}
	}

	taken := make([]message, 0, limit)
	for _, key := range quiet.keys {
		taken = append(taken, p.mustGet(key.seq))
	}
	for _, key := range p.takeFromNoisy(noisy, limit-len(taken), filter) {
		taken = append(taken, p.mustGet(key.seq))
	}
	return taken
}

// collectQuiet offers the messages of the quiet tenant t that the filter accepts to quiet, as far as the tenant's limit
// of messages in flight allows.
func (p *partition) collectQuiet(quiet *firstKeys, t *tenant, filter *ReceiveFilter) {
	allowance := p.inFlightAllowance(t.group)
	t.ready.Ascend(func(key timeKey) bool {
		if filter.ScanLimitReached() || !quiet.wants(key) {
			return false
		}
		if !p.keyPasses(filter, key) {
			return true
		}
		quiet.add(key)
		allowance--
		return allowance > 0
	})
}

// firstKeys keeps the first limit keys, in queue order, of those that are added. limit is at least 1.
type firstKeys struct {
	limit int
	keys  []timeKey
}

// wants reports whether key belongs among the first keys so far. If not, no later key does either.
func (f *firstKeys) wants(key timeKey) bool {
	return len(f.keys) < f.limit || lessTimeKey(key, f.keys[f.limit-1])
}

// add inserts a key. If there are then too many, the last one is dropped.
func (f *firstKeys) add(key timeKey) {
	i, _ := slices.BinarySearchFunc(f.keys, key, func(a, b timeKey) int { return compareTimeKeys(&a, &b) })
	f.keys = slices.Insert(f.keys, i, key)
	f.keys = f.keys[:min(len(f.keys), f.limit)]
}

// noisyTenant is a tenant that competes for the rest of a receive's limit.
type noisyTenant struct {
	tenant *tenant
	// inFlight counts its messages that are in flight and those that this receive has taken.
	inFlight int
	// waiting holds its first visible messages that are not taken yet.
	waiting []timeKey
}

// comesBefore reports whether c's next message is taken before that of other.
func (c *noisyTenant) comesBefore(other *noisyTenant) bool {
	if c.inFlight != other.inFlight {
		return c.inFlight < other.inFlight
	}
	return lessTimeKey(c.waiting[0], other.waiting[0])
}

// takeFromNoisy returns up to limit messages of noisy tenants that the filter accepts. Each message comes from the
// tenant that has the fewest in flight at that point. If several tenants have equally few, the first message in queue
// order is taken.
func (p *partition) takeFromNoisy(tenants []noisyTenant, limit int, filter *ReceiveFilter) []timeKey {
	if limit == 0 {
		return nil
	}
	for i := range tenants {
		c := &tenants[i]
		tenantLimit := min(limit, p.inFlightAllowance(c.tenant.group))
		c.tenant.ready.Ascend(func(key timeKey) bool {
			if p.keyPasses(filter, key) {
				c.waiting = append(c.waiting, key)
			}
			return len(c.waiting) < tenantLimit && !filter.ScanLimitReached()
		})
	}
	tenants = slices.DeleteFunc(tenants, func(c noisyTenant) bool { return len(c.waiting) == 0 })

	var taken []timeKey
	for len(taken) < limit && len(tenants) > 0 {
		next := &tenants[0]
		for i := range tenants {
			if tenants[i].comesBefore(next) {
				next = &tenants[i]
			}
		}
		taken = append(taken, next.waiting[0])
		next.inFlight++
		next.waiting = next.waiting[1:]
		if len(next.waiting) == 0 { // remove it, by moving the last tenant into its place
			*next = tenants[len(tenants)-1]
			tenants = tenants[:len(tenants)-1]
		}
	}
	return taken
}
