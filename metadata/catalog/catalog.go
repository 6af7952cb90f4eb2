package catalog

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/google/btree"
)

// Limits of the whole catalog.
const (
	// QueuesMax is the largest number of queues. A record takes about 1 KiB of memory on every metadata host.
	QueuesMax = 1_000_000
	// TombstoneKeep is the least time for which a deleted queue is remembered, in replicated time. No cool-down is
	// longer.
	TombstoneKeep = 10 * time.Minute
	// RestoreMax bounds how long a deleted queue can be restored, and thus how long it is remembered.
	RestoreMax = 30 * 24 * time.Hour
	// TombstonesMax bounds the tombstones, which take as much memory as the records of their queues. If there are
	// more, the one that would be forgotten next is dropped early. Its queue can then no longer be restored, and its
	// name may be used again too soon. That confuses only clients that rely on the refusal, because queue ids and
	// versions are never reused.
	TombstonesMax = 100_000

	treeDegree = 32
)

// Catalog is the state machine. It must not be used concurrently. The records that it returns are immutable, so they
// may be.
type Catalog struct {
	// Level is the level of the catalog's raft group (package level). What a command does, and what a snapshot holds, may
	// depend on it. The owner changes it between two Applies, at the same place on every host, and sets it anew after a
	// Restore.
	Level int

	ring  *Ring // nil without shards
	shard int   // 0 if the catalog is no shard

	nowMs int64
	// lastVersion is the version of the latest change, and lastQueueID the id of the latest queue.
	lastVersion, lastQueueID uint64

	queues     *btree.BTreeG[*Queue]     // by account and name
	pushed     *btree.BTreeG[*Queue]     // those of them that ListPushed returns
	tombstones *btree.BTreeG[*Tombstone] // by the time at which they are forgotten, and id
	deleted    *btree.BTreeG[*Tombstone] // the same by account, name and age
	requests   resultCache
	identities identities
	trail      trail
	dataKeys   *btree.BTreeG[*DataKey] // by account and KMS key
	hostKeys   hostKeys
	vips       VIPs
	backups    Backups

	hosts          *btree.BTreeG[*Host]      // by id
	processes      *btree.BTreeG[*Process]   // the latest of each registered data folder, by host id
	hostStates     *btree.BTreeG[*HostState] // by id
	slots          []Slot                    // empty until AssignSlots; never changed in place
	cells          []Cell                    // empty while there is one that has not grown; see Cells
	lastReplica    uint32                    // the number of the latest replica that was added, or 0
	clusterVersion uint64                    // the version of the latest change of hosts or slots
	ofTopics       int                       // records of topics and subscriptions, counted from queues
	slotLoad       []int                     // partitions in each slot of all cells, counted from queues
	groups         map[uint64][]string       // the names of each log's consumer groups, by its id, in order
	migrations     map[uint64]*Migration     // by the id of the queue
}

// New returns an empty catalog.
func New() *Catalog {
	return &Catalog{
		Level:      1,
		queues:     btree.NewG(treeDegree, queueBefore),
		pushed:     btree.NewG(treeDegree, queueBefore),
		tombstones: btree.NewG(treeDegree, tombstoneBefore),
		deleted:    btree.NewG(treeDegree, deletedBefore),
		requests:   newResultCache(),
		identities: newIdentities(),
		trail:      newTrail(),
		dataKeys:   newDataKeys(),
		groups:     map[uint64][]string{},
		migrations: map[uint64]*Migration{},
		hostKeys:   newHostKeys(),
		hosts:      btree.NewG(treeDegree, func(a, b *Host) bool { return a.ID < b.ID }),
		processes:  btree.NewG(treeDegree, func(a, b *Process) bool { return a.HostID < b.HostID }),
		hostStates: btree.NewG(treeDegree, func(a, b *HostState) bool { return a.HostID < b.HostID }),
	}
}

// Ring returns the ring, or nil if there are no shards. It must not be changed.
func (c *Catalog) Ring() *Ring { return c.ring }

// NewShard returns the catalog of a shard of an installation whose first cell has so many slots. All replicas must do
// the same.
func NewShard(number, slots int) *Catalog {
	c := New()
	c.shard, c.slotLoad = number, make([]int, slots)
	return c
}

// NewEmpty returns an empty catalog for the same shard, or for the root.
func (c *Catalog) NewEmpty() *Catalog {
	if c.shard == 0 {
		return New()
	}
	return NewShard(c.shard, len(c.slotLoad))
}

func queueBefore(a, b *Queue) bool { return keyBefore(a.Account, a.Name, b.Account, b.Name) }

func keyBefore(account, name, otherAccount, otherName string) bool {
	return cmp.Or(strings.Compare(account, otherAccount), strings.Compare(name, otherName)) < 0
}

// Apply executes encoded commands in order and returns a *Result for each. now is the replicated time in milliseconds
// since 1970. If an earlier call had a later time, that one counts.
func (c *Catalog) Apply(now int64, operations [][]byte) []any {
	c.nowMs = max(c.nowMs, now)
	c.forgetTombstones()
	c.requests.forget(c.nowMs)
	c.identities.forget(c.nowMs)
	results := make([]any, len(operations))
	for i, operation := range operations {
		results[i] = c.applyEncoded(operation)
	}
	return results
}

func (c *Catalog) applyEncoded(operation []byte) *Result {
	command, err := DecodeCommand(operation)
	if err != nil {
		return &Result{Code: BadCommand, Detail: err.Error()}
	}
	if earlier, ok := c.requests.recall(command.RequestID); ok {
		return earlier
	}
	version := c.lastVersion
	before, _ := c.Identity(command.Identity.IdentityID)
	result := c.apply(command)
	if command.Actor != nil {
		if result.Code == OK && c.lastVersion != version { // every change has a version of its own
			c.record(command, before)
		}
		c.trail.logged = max(c.trail.logged, command.Logged)
	}
	if result.Code != NotReady {
		c.requests.remember(c.nowMs, command.RequestID, result, c.Level)
	}
	return result
}

func (c *Catalog) apply(command *Command) *Result {
	if _, _, ok := command.Queue(); ok && c.ring != nil { // from a host that has just started and did not know it
		return refused(NotReady, "the queues are in shards")
	}
	return kinds[command.Kind].apply(c, command)
}

// nextVersion returns a version larger than every earlier one.
func (c *Catalog) nextVersion() uint64 {
	c.lastVersion++
	return c.lastVersion
}

// Queue returns the record of a queue.
func (c *Catalog) Queue(account, name string) (*Queue, bool) {
	return c.queues.Get(&Queue{Account: account, Name: name})
}

// List returns up to limit queues of an account whose names begin with prefix and come after the name after, which is
// "" for the first page. They are ordered by name. more says whether there are more.
func (c *Catalog) List(account, prefix, after string, limit int) (queues []*Queue, more bool) {
	from := &Queue{Account: account, Name: max(prefix, after)}
	c.queues.AscendGreaterOrEqual(from, func(q *Queue) bool {
		if q.Account != account || !strings.HasPrefix(q.Name, prefix) || hidden(q.Name, prefix) { // which come last
			return false
		}
		if q.Name == after {
			return true
		}
		if len(queues) == limit {
			more = true
			return false
		}
		queues = append(queues, q)
		return true
	})
	return queues, more
}

// ListSources is like List for the queues whose redrive policy names the dead-letter queue deadLetter of the same
// account, or any if deadLetter is "". It looks at every queue of the account.
func (c *Catalog) ListSources(account, deadLetter, after string, limit int) (queues []*Queue, more bool) {
	// Redrive policies have a canonical form (see Attributes), so they contain the end of the ARN unchanged, with a
	// quote after it. The region comes before this part and does not matter.
	end := ":" + account + ":"
	if deadLetter != "" {
		end += deadLetter + `"`
	}
	c.queues.AscendGreaterOrEqual(&Queue{Account: account, Name: after}, func(q *Queue) bool {
		if q.Account != account {
			return false
		}
		if q.Name == after || !strings.Contains(q.Attributes.RedrivePolicy, end) {
			return true
		}
		if len(queues) == limit {
			more = true
			return false
		}
		queues = append(queues, q)
		return true
	})
	return queues, more
}

// Tombstones returns the deleted queues that are remembered. The one that is forgotten next comes first.
func (c *Catalog) Tombstones() []*Tombstone {
	all := make([]*Tombstone, 0, c.tombstones.Len())
	c.tombstones.Ascend(func(t *Tombstone) bool {
		all = append(all, t)
		return true
	})
	return all
}

// ListAll returns up to limit queues of all accounts, in order and from the queue after the one of account and name on,
// and whether there are more.
func (c *Catalog) ListAll(account, name string, limit int) (queues []*Queue, more bool) {
	return listAfter(c.queues, account, name, limit)
}

// ListPushed is like ListAll for the queues whose messages are pushed, or fetched from a source.
func (c *Catalog) ListPushed(account, name string, limit int) (queues []*Queue, more bool) {
	return listAfter(c.pushed, account, name, limit)
}

func listAfter(tree *btree.BTreeG[*Queue], account, name string, limit int) (queues []*Queue, more bool) {
	tree.AscendGreaterOrEqual(&Queue{Account: account, Name: name}, func(q *Queue) bool {
		if q.Account == account && q.Name == name {
			return true
		}
		if len(queues) == limit {
			more = true
			return false
		}
		queues = append(queues, q)
		return true
	})
	return queues, more
}

// putQueue stores a new record of a queue.
func (c *Catalog) putQueue(q *Queue) {
	c.queues.ReplaceOrInsert(q)
	if q.Attributes.PushUrl != "" || q.Attributes.SourceUrl != "" {
		c.pushed.ReplaceOrInsert(q)
	} else {
		c.pushed.Delete(q)
	}
}

// QueueAt returns the queue at a place in the order of accounts and names, or nil. It looks at all before it.
func (c *Catalog) QueueAt(place int) (found *Queue) {
	c.queues.Ascend(func(q *Queue) bool {
		if place == 0 {
			found = q
		}
		place--
		return found == nil
	})
	return found
}

// QueueCount returns the number of queues.
func (c *Catalog) QueueCount() int { return c.queues.Len() }

// QueuesForClients returns the number of queues without those of topics.
func (c *Catalog) QueuesForClients() int { return c.queues.Len() - c.ofTopics }

// Host returns the registration of a backend host.
func (c *Catalog) Host(id string) (*Host, bool) { return c.hosts.Get(&Host{ID: id}) }

// Hosts returns all registered backend hosts in the order of their ids.
func (c *Catalog) Hosts() []*Host {
	all := make([]*Host, 0, c.hosts.Len())
	c.hosts.Ascend(func(h *Host) bool {
		all = append(all, h)
		return true
	})
	return all
}

// Slots returns which hosts hold each slot of this cell. It is empty until slots are assigned, and must not be changed.
func (c *Catalog) Slots() []Slot { return c.slots }

// StoresQueues reports whether the catalog belongs to the metadata hosts, which manage slot 0. The managers of a
// further cell know neither queues nor data keys.
func (c *Catalog) StoresQueues() bool { return len(c.slots) > 0 && len(c.slots[0].Replicas) > 0 }

// ClusterVersion grows with every change of hosts or slots.
func (c *Catalog) ClusterVersion() uint64 { return c.clusterVersion }

// SlotLoad returns the number of partitions in each slot.
func (c *Catalog) SlotLoad() []int { return slices.Clone(c.slotLoad) }
