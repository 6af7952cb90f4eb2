package budget

import (
	"cmp"
	"slices"
	"sync"

	"chasqui/backend/queue"
)

// This file divides a pool of memory or disk space among the queues of a host. It does so in two levels, so that an
// account cannot get more by creating more queues: first among the accounts, and then each account's share among its
// queues. Both levels use max-min fairness (FairShare).

// Resource is a kind of space that queues hold on a host.
type Resource uint8

// The resources.
const (
	// InMemory is all memory of a queue.
	InMemory Resource = iota
	// OnDisk is its disk space.
	OnDisk
	// forWindow is the memory that a FIFO queue wants for its window: the messages among which it searches for an
	// unlocked message group (keep.go).
	forWindow
	// outsideWindow is all memory of a queue except its window.
	outsideWindow

	resourceCount
)

// Of returns how many bytes of the resource h holds.
func (r Resource) Of(h *queue.Holding) int64 {
	// A window in which all groups are locked wants to grow, and claims the whole pool. If it claimed less, two such
	// queues would take the pool from each other forever.
	if r == forWindow && h.Locked {
		return draining.overdraftMax
	}
	held := [...]int64{
		InMemory:      h.Memory,
		OnDisk:        h.Stored,
		forWindow:     h.Window,
		outsideWindow: h.Memory - h.Window,
	}
	return held[r]
}

// table says how much each queue of a host holds. It is updated whenever a replica reports a partition, so that no plan
// has to visit all queues. It is safe for concurrent use.
type table struct {
	mu       sync.Mutex        // guards the fields below
	queues   map[uint64]holder // by value, so that the garbage collector finds no object for each queue
	accounts map[string]*queueSizes
	// accountSizes has, for each resource, how much each account holds.
	accountSizes [resourceCount]*sizeTree
	// windowed has the queues with a FIFO window.
	windowed map[uint64]struct{}
}

// queueSizes has, for each resource, how much each queue of an account holds.
type queueSizes [resourceCount]*sizeTree

// holder is what the table knows of a queue.
//
// The consumer groups of a message log are queues too, but only sends to the log make them grow. So they are charged to
// the log.
type holder struct {
	account, name string
	// chargedTo is the ID of the queue's log, or else its own ID.
	chargedTo uint64
	// own is the sum over the queue's partitions, and charged the sum over those that are charged to it.
	own, charged amounts
	// windowMax is the queue's share of the pool for windows, as of the latest grantWindows.
	windowMax int64
}

// amounts are sums over partitions. locked and deleted count the partitions for which these fields of Holding are true.
type amounts struct {
	memory, stored, window      int64
	partitions, locked, deleted int32
}

// add adds a partition if sign is 1, and subtracts it if sign is -1.
func (a *amounts) add(p *queue.Holding, sign int32) {
	a.memory += int64(sign) * p.Memory
	a.stored += int64(sign) * p.Stored
	a.window += int64(sign) * p.Window
	a.partitions += sign
	if p.Locked {
		a.locked += sign
	}
	if p.Deleted {
		a.deleted += sign
	}
}

// holding returns either h.own or h.charged as a Holding of the queue with the given ID.
func (h *holder) holding(id uint64, a *amounts) queue.Holding {
	return queue.Holding{
		Queue: id, Account: h.account, Name: h.name, Deleted: h.own.deleted > 0,
		Memory: a.memory, Stored: a.stored, Window: a.window, Locked: a.locked > 0,
	}
}

// held returns how much of each resource is charged to the queue. The part of its window that exceeds windowMax counts
// as outsideWindow.
func (h *holder) held() (held [resourceCount]int64) {
	charged := h.holding(0, &h.charged)
	held[InMemory] = InMemory.Of(&charged)
	held[OnDisk] = OnDisk.Of(&charged)
	held[forWindow] = forWindow.Of(&charged)
	charged.Window = min(charged.Window, h.windowMax)
	held[outsideWindow] = outsideWindow.Of(&charged)
	return held
}

func newTable() *table {
	return &table{queues: map[uint64]holder{}, accounts: map[string]*queueSizes{}, windowed: map[uint64]struct{}{}}
}

// replace replaces the holding of a partition. before is nil if the partition is new, and after is nil if it is gone.
func (t *table) replace(before, after *queue.Holding) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if after != nil { // first, so that the queue stays in the table
		t.add(after, 1)
	}
	if before != nil {
		t.add(before, -1)
	}
}

// add adds a partition if sign is 1, and subtracts it if sign is -1. The caller holds mu.
func (t *table) add(p *queue.Holding, sign int32) {
	chargedTo := cmp.Or(p.Log, p.Queue)
	h := t.queues[p.Queue]
	// Some partitions may not know their queue's name, and have "". With max, the order of the calls does not matter.
	h.account = max(h.account, p.Account)
	h.name = max(h.name, p.Name)
	h.chargedTo = chargedTo
	h.own.add(p, sign)
	t.put(p.Queue, &h)

	h = t.queues[chargedTo]
	h.chargedTo = cmp.Or(h.chargedTo, chargedTo)
	h.charged.add(p, sign)
	t.put(chargedTo, &h)
}

// put replaces the holder of a queue, and updates the rest of the table. The caller holds mu.
func (t *table) put(id uint64, h *holder) {
	var nothing [resourceCount]int64
	old := t.queues[id]
	before := old.held()
	if h.account != old.account {
		t.resize(old.account, before, nothing)
		before = nothing
	}
	t.resize(h.account, before, h.held())

	if h.charged.window > 0 {
		t.windowed[id] = struct{}{}
	} else {
		delete(t.windowed, id)
	}
	if h.own.partitions == 0 && h.charged.partitions == 0 {
		delete(t.queues, id)
	} else {
		t.queues[id] = *h
	}
}

// resize records that a queue of an account has changed its sizes. The caller holds mu.
func (t *table) resize(account string, before, after [resourceCount]int64) {
	if before == after {
		return
	}
	sizes := t.accounts[account]
	if sizes == nil {
		sizes = &queueSizes{}
		t.accounts[account] = sizes
	}
	for r := range resourceCount {
		if before[r] != after[r] {
			sumBefore := sizes[r].sum()
			sizes[r] = sizes[r].replace(before[r], after[r])
			t.accountSizes[r] = t.accountSizes[r].replace(sumBefore, sizes[r].sum())
		}
	}
	if *sizes == (queueSizes{}) {
		delete(t.accounts, account)
	}
}

// largest returns the n queues to which the most of a resource is charged, the largest first. It visits all queues, and
// is needed only during a shortage.
func (t *table) largest(r Resource, n int) []queue.Holding {
	return t.largestBy(r, n, func(h *holder) *amounts { return &h.charged })
}

// largestBy is like largest, for the amounts that amountsOf selects.
func (t *table) largestBy(r Resource, n int, amountsOf func(*holder) *amounts) (found []queue.Holding) {
	t.mu.Lock()
	defer t.mu.Unlock()
	var h holder // outside the loop, because it escapes to the heap
	for id := range t.queues {
		h = t.queues[id]
		holding := h.holding(id, amountsOf(&h))
		if r.Of(&holding) == 0 {
			continue
		}
		at, _ := slices.BinarySearchFunc(found, holding, func(a, b queue.Holding) int {
			return cmp.Or(cmp.Compare(r.Of(&b), r.Of(&a)), cmp.Compare(a.Queue, b.Queue))
		})
		if at < n {
			found = slices.Insert(found[:min(len(found), n-1)], at, holding)
		}
	}
	return found
}

// division has the shares of one pool. A nil division limits nothing.
type division struct {
	table    *table
	resource Resource
	// accountShare is how much each account may hold. Its queues divide that by their current sizes.
	accountShare int64
}

// divide divides a pool of the given size among the queues.
func (t *table) divide(r Resource, bytes int64) *division {
	t.mu.Lock()
	defer t.mu.Unlock()
	return &division{table: t, resource: r, accountShare: t.accountSizes[r].fairShare(bytes)}
}

// share returns a queue's share. A queue that no replica has reported yet gets the share of a whole account.
func (d *division) share(queueID uint64) Share {
	share, _ := d.shareAndPartitions(queueID)
	return share
}

// perPartition returns a queue's share, divided by the number of its partitions on this host.
func (d *division) perPartition(queueID uint64) int64 {
	share, partitions := d.shareAndPartitions(queueID)
	return share.Max / partitions
}

func (d *division) shareAndPartitions(queueID uint64) (share Share, partitions int64) {
	if d == nil {
		return Share{Max: Unlimited}, 1
	}
	d.table.mu.Lock()
	defer d.table.mu.Unlock()
	h, ok := d.table.queues[queueID]
	if !ok {
		return Share{Max: d.accountShare}, 1
	}
	h = d.table.queues[h.chargedTo]
	return Share{Held: h.held()[d.resource], Max: d.queueShare(h.account)}, int64(h.charged.partitions)
}

// queueShare returns how much each queue of an account may hold. The caller holds the table's mu.
func (d *division) queueShare(account string) int64 {
	sizes := d.table.accounts[account]
	if sizes == nil {
		return d.accountShare
	}
	return sizes[d.resource].fairShare(d.accountShare)
}

// grantWindows sets the windowMax of each queue with a window to its share, and returns the sum of the windows within
// their shares.
func (t *table) grantWindows(shares *division) (granted int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for id := range t.windowed {
		h := t.queues[id]
		share := shares.queueShare(h.account)
		if share != h.windowMax {
			h.windowMax = share
			t.put(id, &h)
		}
		granted += min(h.charged.window, share)
	}
	return granted
}

// FairShare divides bytes among holders of the given sizes by max-min fairness, and returns how much each may hold.
// Holders below that share keep what they have, and the others divide the rest evenly. FairShare sorts sizes in place.
func FairShare(sizes []int64, bytes int64) int64 {
	slices.Sort(sizes)
	for len(sizes) > 1 && sizes[0] < bytes/int64(len(sizes)) {
		bytes -= sizes[0]
		sizes = sizes[1:]
	}
	return bytes / int64(max(1, len(sizes)))
}
