package budget

import (
	"cmp"
	"iter"
	"maps"
	"slices"

	"chasqui/backend/queue"
)

// Resource is something of which a host can be short.
type Resource uint8

// The resources.
const (
	InMemory Resource = iota
	OnDisk
	// forWindow is what a queue wants of the allowance for windows, and besideWindow is its other memory.
	forWindow
	besideWindow
)

// Of returns how many bytes of the resource are held.
func (r Resource) Of(h *queue.Holding) int64 {
	if r == forWindow && h.Locked { // with less, two searches would take the allowance from each other forever
		return draining.overdraftMax
	}
	return [...]int64{InMemory: h.Memory, OnDisk: h.Stored, forWindow: h.Window, besideWindow: h.Memory - h.Window}[r]
}

// table has what each queue of a host held at one moment, by its id. The consumer groups of a log have the holder of
// the log, because only sends to the log make them grow.
type table map[uint64]*holder

// holder is the sum over the partitions of a queue.
type holder struct {
	queue.Holding
	partitions int64
}

func newTable(holdings iter.Seq[*queue.Holding]) table {
	t := table{}
	for p := range holdings {
		t.add(p)
	}
	return t
}

// add counts a partition. The result does not depend on the order, although some partitions may not know their names.
func (t table) add(p *queue.Holding) {
	id := cmp.Or(p.Log, p.Queue)
	h := t[id]
	if h == nil {
		h = &holder{Holding: queue.Holding{Queue: id}}
		t[id] = h
	}
	if p.Queue == id {
		h.Account, h.Name, h.Deleted = max(h.Account, p.Account), max(h.Name, p.Name), h.Deleted || p.Deleted
	} else {
		t[p.Queue] = h
	}
	h.Memory, h.Stored, h.Window = h.Memory+p.Memory, h.Stored+p.Stored, h.Window+p.Window
	h.Locked, h.partitions = h.Locked || p.Locked, h.partitions+1
}

// holding returns the queues that hold some of a resource, in any order.
func (t table) holding(r Resource) (found []queue.Holding) {
	for id, h := range t {
		if id == h.Queue && r.Of(&h.Holding) > 0 {
			found = append(found, h.Holding)
		}
	}
	return found
}

func (t table) largest(r Resource, n int) []queue.Holding {
	found := t.holding(r)
	slices.SortFunc(found, func(a, b queue.Holding) int {
		return cmp.Or(cmp.Compare(r.Of(&b), r.Of(&a)), cmp.Compare(a.Queue, b.Queue))
	})
	return found[:min(n, len(found))]
}

// division has the share of an account, and for each account that holds anything the share of one of its queues. A nil
// division limits nothing.
type division struct {
	table    table
	resource Resource
	account  int64
	queues   map[string]int64
}

// share returns a queue's share. A queue that is newer than the table counts as a new account.
func (d *division) share(queueID uint64) Share {
	if d == nil {
		return Share{Most: Unlimited}
	}
	share := Share{Most: d.account}
	if h := d.table[queueID]; h != nil {
		share.Held = d.resource.Of(&h.Holding)
		if most, holds := d.queues[h.Account]; holds {
			share.Most = most
		}
	}
	return share
}

// perPartition returns how much each partition of a queue may hold.
func (d *division) perPartition(queueID uint64) int64 {
	most := d.share(queueID).Most
	if d != nil && d.table[queueID] != nil {
		most /= d.table[queueID].partitions
	}
	return most
}

func (t table) divide(r Resource, bytes int64) *division {
	queues, sums := map[string][]int64{}, map[string]int64{}
	for _, h := range t.holding(r) {
		queues[h.Account] = append(queues[h.Account], r.Of(&h))
		sums[h.Account] += r.Of(&h)
	}
	d := &division{t, r, FairShare(slices.Collect(maps.Values(sums)), bytes), map[string]int64{}}
	for account, sizes := range queues {
		d.queues[account] = FairShare(sizes, d.account)
	}
	return d
}

// grantWindows cuts each queue's Window down to its share, and returns their sum.
func (t table) grantWindows(shares *division) (granted int64) {
	for id, h := range t {
		if id == h.Queue {
			h.Window = min(h.Window, shares.share(id).Most)
			granted += h.Window
		}
	}
	return granted
}

// FairShare returns the max-min fair share of so many bytes: small holders keep what they have, and the others divide
// the rest evenly. It sorts the sizes.
func FairShare(sizes []int64, bytes int64) int64 {
	slices.Sort(sizes)
	for len(sizes) > 1 && sizes[0] < bytes/int64(len(sizes)) {
		sizes, bytes = sizes[1:], bytes-sizes[0]
	}
	return bytes / int64(max(1, len(sizes)))
}
