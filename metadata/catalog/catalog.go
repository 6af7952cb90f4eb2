package catalog

import (
	"bytes"
	"cmp"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/google/btree"
)

// This file has the state of the catalog, the entry point Apply, and the basic queries. The catalog records which
// queues exist and where they are stored: each partition of a queue is in a slot, which is a Raft group of backend
// hosts. A large installation can also have several cells (groups of backend hosts with their own slots), or spread its
// queue records over shards (further catalogs that hold only queues).

// Limits of the whole catalog.
const (
	// QueuesMax is the largest number of queues. A record takes about 1 KiB of memory on every metadata host.
	QueuesMax = 1_000_000
	// TombstoneKeep is the minimum time, in replicated time, for which the catalog keeps the tombstone of a deleted queue.
	// It also bounds the cooldown during which the name of a deleted queue cannot be reused.
	TombstoneKeep = 10 * time.Minute
	// RestoreMax bounds how long a deleted queue can be restored, and thus how long its tombstone is kept.
	RestoreMax = 30 * 24 * time.Hour
	// TombstonesMax bounds the number of tombstones, each of which takes as much memory as a queue record. Above the
	// limit, the tombstone that would expire next is dropped early. Its queue can then no longer be restored, and its name
	// can be reused before the cooldown ends. This affects only clients that rely on the cooldown, because queue IDs and
	// versions are never reused.
	TombstonesMax = 100_000

	treeDegree = 32
)

// Catalog is the state machine. It is not safe for concurrent use. The records that it returns are immutable, so
// callers can read them concurrently.
type Catalog struct {
	level int      // see SetLevel
	old   oldRules // how the level differs from today's behaviour

	ring  *Ring // maps queue names to shards; nil without shards
	shard int   // the number of this shard, or 0 for the root catalog

	nowMs int64 // the replicated time: the highest time that Apply has received
	// lastVersion is the version of the latest change, and lastQueueID the ID of the newest queue.
	lastVersion, lastQueueID uint64

	queues             queueTable
	pushOrSourceQueues *btree.BTreeG[*Queue] // the queues that have a PushUrl or a SourceUrl
	topicRecords       int                   // how many records in queues are topics or subscriptions
	consumerGroups     map[uint64][]string   // the sorted names of each log's consumer groups, by the log's ID
	migrations         map[uint64]*Migration // the partitions that are moving to another slot, by queue ID

	tombstones       *btree.BTreeG[*Tombstone] // the deleted queues, by expiry time, version and queue ID
	tombstonesByName *btree.BTreeG[*Tombstone] // the same tombstones by account, name and age

	results    resultCache             // the results of recent commands, for retries
	identities identities              // accounts, users and access keys
	keyUses    keyUses                 // what the access keys were used for
	trail      trail                   // the audit trail
	dataKeys   *btree.BTreeG[*DataKey] // by account and KMS key
	hostKeys   hostKeys                // the TLS keys of hosts and operators
	vips       VIPs                    // the virtual IPs of the load balancers
	backups    Backups

	hosts             *btree.BTreeG[*Host]      // by ID
	processes         *btree.BTreeG[*Process]   // the latest process of each registered host, by host ID
	hostStates        *btree.BTreeG[*HostState] // by host ID
	slots             []Slot                    // empty until AssignSlots; never changed in place
	slotLoad          []int                     // the number of partitions in each slot of all cells
	cells             []Cell                    // empty while there is only one cell, with its initial slots; see Cells
	lastReplicaNumber uint32                    // of the latest replica that was added to a slot, or 0
	clusterVersion    uint64                    // the version of the latest change of hosts or slots
}

// New returns an empty catalog. It follows today's rules until SetLevel is called.
func New() *Catalog {
	return &Catalog{
		level:              anyLevel,
		queues:             newQueueTable(),
		pushOrSourceQueues: btree.NewG(treeDegree, queueLess),
		tombstones:         btree.NewG(treeDegree, tombstoneExpiryLess),
		tombstonesByName:   btree.NewG(treeDegree, tombstoneNameLess),
		results:            newResultCache(),
		identities:         newIdentities(),
		keyUses:            newKeyUses(),
		trail:              newTrail(),
		dataKeys:           newDataKeys(),
		consumerGroups:     map[uint64][]string{},
		migrations:         map[uint64]*Migration{},
		hostKeys:           newHostKeys(),
		hosts:              btree.NewG(treeDegree, func(a, b *Host) bool { return a.ID < b.ID }),
		processes:          btree.NewG(treeDegree, func(a, b *Process) bool { return a.HostID < b.HostID }),
		hostStates:         btree.NewG(treeDegree, func(a, b *HostState) bool { return a.HostID < b.HostID }),
	}
}

// Ring returns the table that maps queue names to shards, or nil if there are no shards. It must not be changed.
func (c *Catalog) Ring() *Ring { return c.ring }

// hasShards reports whether this is a root catalog whose queues are stored in shards.
func (c *Catalog) hasShards() bool { return c.ring != nil }

// NewShard returns the empty catalog of a shard. number is the shard's number, from 1. slots is the number of slots in
// the installation's first cell. All replicas of the shard must pass the same arguments.
func NewShard(number, slots int) *Catalog {
	c := New()
	c.shard = number
	c.slotLoad = make([]int, slots)
	return c
}

// NewEmpty returns an empty catalog with the same level and role as c: the root, or the same shard.
func (c *Catalog) NewEmpty() *Catalog {
	empty := New()
	if c.shard != 0 {
		empty = NewShard(c.shard, len(c.slotLoad))
	}
	empty.SetLevel(c.level)
	return empty
}

func queueLess(a, b *Queue) bool { return keyLess(a.Account, a.Name, b.Account, b.Name) }

func keyLess(account, name, otherAccount, otherName string) bool {
	return cmp.Or(strings.Compare(account, otherAccount), strings.Compare(name, otherName)) < 0
}

// Apply executes encoded commands in order, and returns a *Result for each. now is the replicated time in milliseconds
// since 1970. If an earlier call passed a higher time, Apply keeps the higher time.
func (c *Catalog) Apply(now int64, operations [][]byte) []any {
	c.nowMs = max(c.nowMs, now)
	// Drop what has expired by now: deleted queues, cached results, and deleted identities.
	if !beginsWithTimeJump(operations) { // which first extends the restore windows
		c.forgetTombstones()
	}
	c.results.forgetExpired(c.nowMs)
	c.identities.forget(c.nowMs)
	results := make([]any, len(operations))
	for i, operation := range operations {
		results[i] = c.applyEncoded(operation)
	}
	return results
}

// applyEncoded executes one command, unless it is a retry whose result is cached.
func (c *Catalog) applyEncoded(operation []byte) *Result {
	command, err := DecodeCommand(operation)
	if err != nil {
		return &Result{Code: BadCommand, Detail: err.Error()}
	}
	if earlier, ok := c.results.lookup(command.RequestID); ok {
		return earlier
	}

	versionBefore := c.lastVersion
	identityBefore, _ := c.Identity(command.Identity.IdentityID) // for the audit event; nil for other commands
	result := c.apply(command)

	// A command that names its author leaves an audit event, if it has changed something.
	if command.Actor != nil {
		changed := result.Code == OK && c.lastVersion != versionBefore
		if changed {
			c.recordEvent(command, identityBefore)
		}
		// The command also says up to which event the leader has copied the audit trail to its server log.
		c.trail.loggedUpTo = max(c.trail.loggedUpTo, command.LoggedUpTo)
	}
	if result.Code != NotReady { // after NotReady, a retry must be executed again
		c.remember(command.RequestID, result)
	}
	return result
}

func (c *Catalog) apply(command *Command) *Result {
	// With shards, the root stores no queues. A host that has just started may not know the shards yet, and propose a
	// queue command here. NotReady lets the command be retried.
	_, _, isAboutQueue := command.Queue()
	if isAboutQueue && c.hasShards() {
		return rejected(NotReady, "the queues are in shards")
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
	return c.queues.get(account, name)
}

// List returns up to limit queues of an account, sorted by name. It includes only names that begin with prefix. The
// parameter after is the last name of the previous page, or "" for the first page. more reports whether there is
// another page.
func (c *Catalog) List(account, prefix, after string, limit int) (queues []*Queue, more bool) {
	for q := range c.queues.from(account, max(prefix, after)) {
		if q.Account != account || !strings.HasPrefix(q.Name, prefix) {
			break
		}
		// The records of topics and subscriptions are hidden, unless the prefix asks for them. They sort after all
		// ordinary queues, so the scan can stop at the first one.
		if isHiddenFromList(q.Name, prefix) {
			break
		}
		if q.Name == after {
			continue
		}
		if len(queues) == limit {
			return queues, true
		}
		queues = append(queues, q)
	}
	return queues, false
}

// ListSources is like List, but returns the queues whose dead-letter queue is deadLetter in the same account. If
// deadLetter is "", it returns the queues that have any dead-letter queue there. It scans all queues of the account.
func (c *Catalog) ListSources(account, deadLetter, after string, limit int) (queues []*Queue, more bool) {
	// Redrive policies are stored as canonical JSON, so a substring search for `:ACCOUNT:NAME"` finds the ARN of the
	// dead-letter queue. The region comes earlier in the ARN, and is ignored.
	arnSuffix := ":" + account + ":"
	if deadLetter != "" {
		arnSuffix += deadLetter + `"`
	}
	wanted := []byte(arnSuffix)
	for e := range c.queues.encodedFrom(account, after) {
		if string(e.account()) != account {
			break
		}
		// An encoded record contains its redrive policy as plain text, so most records need not be decoded.
		if e.is(account, after) || !bytes.Contains(e.record(), wanted) {
			continue
		}
		q := e.decode()
		if !strings.Contains(q.Attributes.RedrivePolicy, arnSuffix) {
			continue
		}
		if len(queues) == limit {
			return queues, true
		}
		queues = append(queues, q)
	}
	return queues, false
}

// Tombstones returns the tombstones of deleted queues, in the order in which they expire.
func (c *Catalog) Tombstones() []*Tombstone { return slices.Collect(ascending(c.tombstones)) }

// ListAll returns up to limit queues of all accounts, sorted by account and name. It starts after the queue that
// account and name identify. more reports whether there is another page.
func (c *Catalog) ListAll(account, name string, limit int) (queues []*Queue, more bool) {
	return listAfter(c.queues.from(account, name), account, name, limit)
}

// ListPushed is like ListAll, but returns only queues that push their messages to a URL (PushUrl) or fetch messages
// from an external queue (SourceUrl).
func (c *Catalog) ListPushed(account, name string, limit int) (queues []*Queue, more bool) {
	pushed := ascendingFrom(c.pushOrSourceQueues, &Queue{Account: account, Name: name})
	return listAfter(pushed, account, name, limit)
}

// listAfter returns the first queues of a sequence, without the one that account and name identify.
func listAfter(sequence iter.Seq[*Queue], account, name string, limit int) (queues []*Queue, more bool) {
	for q := range sequence {
		if q.Account == account && q.Name == name {
			continue
		}
		if len(queues) == limit {
			return queues, true
		}
		queues = append(queues, q)
	}
	return queues, false
}

// putQueue stores the record of a queue, replacing any previous record.
func (c *Catalog) putQueue(q *Queue) {
	c.queues.put(q)
	if q.Attributes.PushUrl != "" || q.Attributes.SourceUrl != "" {
		c.pushOrSourceQueues.ReplaceOrInsert(q)
	} else {
		c.pushOrSourceQueues.Delete(q)
	}
}

// QueueAt returns the queue at an index in the order of accounts and names, or nil. It takes time linear in index.
func (c *Catalog) QueueAt(index int) *Queue {
	for e := range c.queues.encodedFrom("", "") {
		if index == 0 {
			return e.decode()
		}
		index--
	}
	return nil
}

// QueueCount returns the number of queue records. Topics and subscriptions count too, because they are stored as
// queues.
func (c *Catalog) QueueCount() int { return c.queues.len() }

// OrdinaryQueueCount returns the number of queues, not counting topics and subscriptions.
func (c *Catalog) OrdinaryQueueCount() int { return c.queues.len() - c.topicRecords }

// Host returns the registration of a backend host.
func (c *Catalog) Host(id string) (*Host, bool) { return c.hosts.Get(&Host{ID: id}) }

// Hosts returns all registered backend hosts, sorted by ID.
func (c *Catalog) Hosts() []*Host {
	return slices.AppendSeq(make([]*Host, 0, c.hosts.Len()), ascending(c.hosts))
}

// Slots returns the replicas of each slot of this cell, indexed by slot number. The result is empty until slots are
// assigned, and must not be changed.
func (c *Catalog) Slots() []Slot { return c.slots }

// StoresQueues reports whether this is the catalog of the metadata hosts, which has the queues. The alternative is the
// catalog of a further cell, which has only that cell's hosts and slots, and neither queues nor data keys.
//
// Slot 0 tells the two apart. It belongs to the first cell, which the metadata hosts manage. So only their catalog has
// replicas for slot 0. Before slots are assigned, the result is false for both.
func (c *Catalog) StoresQueues() bool { return len(c.slots) > 0 && len(c.slots[0].Replicas) > 0 }

// ClusterVersion returns the version of the latest change of hosts or slots.
func (c *Catalog) ClusterVersion() uint64 { return c.clusterVersion }

// SlotLoad returns the number of partitions in each slot.
func (c *Catalog) SlotLoad() []int { return slices.Clone(c.slotLoad) }
