package budget

import (
	"cmp"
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
)

// Of returns how many bytes of the resource are held.
func (r Resource) Of(h *queue.Holding) int64 {
	if r == OnDisk {
		return h.Stored
	}
	return h.Memory
}

// table has what each queue of a host held at one moment.
type table struct {
	used int64
	// holders are by the id of a queue. The consumer groups of a log have the holder of the log, because only sends to
	// the log make them grow.
	holders   map[uint64]*holder
	divisions map[pool]division
	// apart has a holder for each consumer group too. It is nil until it is needed.
	apart *table
}

// holder is the sum over the partitions of a queue.
type holder struct {
	queue.Holding
	partitions int64
}

// pool is an amount to divide.
type pool struct {
	resource Resource
	bytes    int64
}

// division has the share of an account, and for each account that holds anything the share of one of its queues.
type division struct {
	account int64
	queues  map[string]int64
}

func newTable(sources map[*Source]struct{}) *table {
	t := &table{holders: map[uint64]*holder{}, divisions: map[pool]division{}}
	for s := range sources {
		t.used += s.used
		for i := range s.holdings {
			t.add(&s.holdings[i])
		}
	}
	return t
}

// newTableApart returns a table in which consumer groups do not count for their logs.
func newTableApart(sources map[*Source]struct{}) *table {
	t := newTable(nil)
	for s := range sources {
		for _, p := range s.holdings {
			p.Log = 0
			t.add(&p)
		}
	}
	return t
}

// add counts a partition. The result does not depend on the order, although some partitions may not know their names.
func (t *table) add(p *queue.Holding) {
	id := cmp.Or(p.Log, p.Queue)
	h := t.holders[id]
	if h == nil {
		h = &holder{Holding: queue.Holding{Queue: id}}
		t.holders[id] = h
	}
	if p.Queue == id {
		h.Account, h.Name, h.Deleted = max(h.Account, p.Account), max(h.Name, p.Name), h.Deleted || p.Deleted
	} else {
		t.holders[p.Queue] = h
	}
	h.Memory, h.Stored, h.partitions = h.Memory+p.Memory, h.Stored+p.Stored, h.partitions+1
}

// holding returns the queues that hold some of a resource, in any order.
func (t *table) holding(r Resource) (found []queue.Holding) {
	for id, h := range t.holders {
		if id == h.Queue && r.Of(&h.Holding) > 0 {
			found = append(found, h.Holding)
		}
	}
	return found
}

func (t *table) largest(r Resource, n int) []queue.Holding {
	found := t.holding(r)
	slices.SortFunc(found, func(a, b queue.Holding) int {
		return cmp.Or(cmp.Compare(r.Of(&b), r.Of(&a)), cmp.Compare(a.Queue, b.Queue))
	})
	return found[:min(n, len(found))]
}

// share returns a queue's share of so many bytes. A queue that is newer than the table counts as a new account.
func (t *table) share(r Resource, queueID uint64, bytes int64) Share {
	d, known := t.divisions[pool{r, bytes}]
	if !known {
		d = t.divide(r, bytes)
		t.divisions[pool{r, bytes}] = d
	}
	share := Share{Most: d.account, Partitions: 1}
	if h := t.holders[queueID]; h != nil {
		share.Held, share.Partitions = r.Of(&h.Holding), h.partitions
		if most, holds := d.queues[h.Account]; holds {
			share.Most = most
		}
	}
	return share
}

func (t *table) divide(r Resource, bytes int64) division {
	queues, sums := map[string][]int64{}, map[string]int64{}
	for _, h := range t.holding(r) {
		queues[h.Account] = append(queues[h.Account], r.Of(&h))
		sums[h.Account] += r.Of(&h)
	}
	d := division{account: fairShare(slices.Collect(maps.Values(sums)), bytes), queues: map[string]int64{}}
	for account, sizes := range queues {
		d.queues[account] = fairShare(sizes, d.account)
	}
	return d
}

// fairShare returns the max-min fair share of so many bytes: small holders keep what they have, and the others divide
// the rest evenly. It sorts the sizes.
func fairShare(sizes []int64, bytes int64) int64 {
	slices.Sort(sizes)
	for len(sizes) > 1 && sizes[0] < bytes/int64(len(sizes)) {
		sizes, bytes = sizes[1:], bytes-sizes[0]
	}
	return bytes / int64(max(1, len(sizes)))
}
