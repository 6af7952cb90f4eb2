// Package caps enforces the caps that operators set on the stored bytes of queues and accounts.
//
// A backend host knows how many bytes are stored in the slots that it leads. While any cap is set, the host reports
// these sums to the metadata hosts twice per second, and gets the sums of all other slots in return. A send therefore
// never waits for another host, but a cap can be exceeded by about one second of sends. The state of this package is
// not replicated.
package caps

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"chasqui/backend/queue"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/bytesize"
	"chasqui/node/health"
)

const (
	// elsewhereKeep is how long the sums of other slots count. Their queues may be drained while the metadata hosts are
	// unavailable.
	elsewhereKeep = 10 * time.Second
	// A queue is nearly empty with up to 1/emptyParts of its account's cap, and at most emptyBytesMax.
	emptyParts, emptyBytesMax = 16, 1 << 20
	// noticesMax is how many full queues and accounts a host names. noticeKeep outlasts the time between two reports.
	noticesMax, noticeKeep = 8, 3 * time.Second
	// A count visits all partitions of the accounts with caps, and renews the notices. For each partitionsPerPause of
	// them, the next count is postponed by a second. Reports meanwhile visit only the partitions that have changed.
	partitionsPerPause = 2000
)

// Measure returns, for each slot that the host leads, what the partitions of the wanted accounts store.
type Measure func(wanted func(account string) bool) map[uint16][]queue.Stored

// MeasureChanges is like Measure, for only the partitions that have changed since the last call of either. A partition
// that is gone has only its ID set. ok is false if the changes are not known.
type MeasureChanges func(wanted func(account string) bool) (bySlot map[uint16][]queue.Stored, ok bool)

// Keeper decides which sends a host refuses. It is safe for concurrent use.
type Keeper struct {
	host    node.Host
	measure Measure
	changes MeasureChanges
	caps    atomic.Pointer[knownCaps]

	reportMu sync.Mutex // guards the next five fields. It is held while the slots are measured
	slots    []metadata.SlotStored
	measured time.Time
	// The latest count was at counted, for countedCaps. The next is due after countPause.
	counted     time.Time
	countedCaps *knownCaps
	countPause  time.Duration

	mu sync.Mutex // guards the fields below, and the replacement of caps
	// led has the measured slots, and here has the sums of their partitions.
	led             map[uint16]*ledSlot
	here, elsewhere metadata.Stored
	heard           time.Time // when elsewhere arrived
	// subscribed has the bytes of the subscriptions in the measured slots, by their topics.
	subscribed metadata.Stored
}

// ledSlot has the partitions of a slot that store anything, and those of their sums that other hosts need.
type ledSlot struct {
	partitions map[queue.PartitionID]queue.Stored
	shared     metadata.Stored
}

// update replaces what a partition stores, in the slot and in the host's sums (Keeper.here and Keeper.subscribed).
func (l *ledSlot) update(here, subscribed metadata.Stored, p queue.Stored) {
	addToAll := func(p *queue.Stored, bytes int64) {
		add(here, p, bytes, true)
		add(l.shared, p, bytes, p.Spread)
		addToTopic(subscribed, p, bytes)
	}
	if before, ok := l.partitions[p.ID]; ok {
		addToAll(&before, -before.Bytes)
		delete(l.partitions, p.ID)
	}
	if p.Bytes > 0 {
		addToAll(&p, p.Bytes)
		l.partitions[p.ID] = p
	}
}

// knownCaps are the caps at a version of the catalog. They are immutable.
type knownCaps struct {
	version  uint64
	accounts map[string]*catalog.Caps
}

// of returns the cap of a holder, 0 if it has none.
func (c *knownCaps) of(h metadata.Holder) int64 {
	switch caps := c.accounts[h.Account]; {
	case caps == nil || h.Name == metadata.AllTopics:
		return 0
	case h.Name == metadata.WholeAccount:
		return caps.Bytes
	default:
		return caps.OfQueue(h.Name)
	}
}

// New returns a Keeper that knows no caps yet.
func New(host node.Host, measure Measure, changes MeasureChanges) *Keeper {
	k := &Keeper{host: host, measure: measure, changes: changes}
	k.caps.Store(new(knownCaps))
	return k
}

// Any reports whether any account has a cap.
func (k *Keeper) Any() bool { return len(k.caps.Load().accounts) > 0 }

// Check returns why a partition of a slot must not grow, or "" if it may. moves is true for messages that come from
// another queue, and so count for the account already.
func (k *Keeper) Check(slot uint16, p queue.Stored, moves bool) string {
	caps := k.caps.Load().accounts[p.Account]
	if caps == nil || p.Deleted {
		return ""
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if led := k.led[slot]; led != nil {
		led.update(k.here, k.subscribed, p)
	}
	stored := func(name string) int64 { return k.total(metadata.Holder{Account: p.Account, Name: name}) }
	own, account := p.Bytes, max(p.Bytes, stored(metadata.WholeAccount))
	if p.Spread {
		own = max(own, stored(p.Name))
	}
	if most := caps.OfQueue(p.Name); most > 0 && own >= most {
		return fmt.Sprintf("the queue has reached its cap of %v", bytesize.Size(most))
	}
	// Topics deliver by sends. If their messages fill the account, only such sends can make room.
	drainsTopics := !catalog.BelongsToTopic(p.Name) && account-stored(metadata.AllTopics) < caps.Bytes &&
		own <= min(caps.Bytes/emptyParts, emptyBytesMax)
	if caps.Bytes > 0 && account >= caps.Bytes && !moves && !drainsTopics {
		return fmt.Sprintf("the account has reached its cap of %v", bytesize.Size(caps.Bytes))
	}
	return ""
}

// total returns what a holder stores in all slots. The caller holds k.mu.
func (k *Keeper) total(h metadata.Holder) int64 {
	if node.Since(k.host.Clock, k.heard) > elsewhereKeep {
		return k.here[h]
	}
	return k.here[h] + k.elsewhere[h]
}

// add counts bytes of a partition for its account, and with named also for its queue. The name of a deleted queue may
// belong to a new queue.
func add(sums metadata.Stored, p *queue.Stored, bytes int64, named bool) {
	sums[metadata.Holder{Account: p.Account, Name: metadata.WholeAccount}] += bytes
	if catalog.BelongsToTopic(p.Name) {
		sums[metadata.Holder{Account: p.Account, Name: metadata.AllTopics}] += bytes
	} else if named && !p.Deleted {
		sums[metadata.Holder{Account: p.Account, Name: p.Name}] += bytes
	}
}

// Report measures the slots, and returns what to tell the metadata hosts. It returns nil if the catalog has no caps at
// its latest version.
func (k *Keeper) Report(latest uint64) *metadata.StoredReport {
	caps := k.caps.Load()
	if len(caps.accounts) == 0 && caps.version >= latest {
		return nil
	}
	k.reportMu.Lock()
	defer k.reportMu.Unlock()
	if node.Since(k.host.Clock, k.measured) >= metadata.HeartbeatInterval/2 { // once for all metadata hosts
		countIsDue := caps != k.countedCaps || node.Since(k.host.Clock, k.counted) >= k.countPause
		if countIsDue || !k.applyChanges(caps) {
			k.count(caps)
		}
		k.slots = k.sharedSums()
		k.measured = k.host.Clock.Now()
	}
	return &metadata.StoredReport{Version: caps.version, Slots: k.slots}
}

func (c *knownCaps) hasAccount(account string) bool { return c.accounts[account] != nil }

// applyChanges updates the sums of this host by the partitions that have changed. It returns false if that is not
// enough, for example because the host leads other slots now. The caller holds k.reportMu.
func (k *Keeper) applyChanges(caps *knownCaps) bool {
	changed, ok := k.changes(caps.hasAccount)
	k.mu.Lock()
	defer k.mu.Unlock()
	if !ok || len(changed) != len(k.led) {
		return false
	}
	for slot, partitions := range changed {
		if k.led[slot] == nil {
			return false
		}
		for _, p := range partitions {
			k.led[slot].update(k.here, k.subscribed, p)
		}
	}
	return true
}

// sharedSums returns the sums that other hosts need.
func (k *Keeper) sharedSums() (slots []metadata.SlotStored) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, slot := range slices.Sorted(maps.Keys(k.led)) {
		shared := k.led[slot].shared
		maps.DeleteFunc(shared, func(_ metadata.Holder, bytes int64) bool { return bytes == 0 })
		slots = append(slots, metadata.SlotStored{Slot: slot, Stored: maps.Clone(shared)})
	}
	return slots
}

// count replaces the sums of this host. The caller holds k.reportMu.
func (k *Keeper) count(caps *knownCaps) {
	var measured map[uint16][]queue.Stored
	if len(caps.accounts) > 0 {
		measured = k.measure(caps.hasAccount)
	}
	led, here, subscribed := map[uint16]*ledSlot{}, metadata.Stored{}, metadata.Stored{}
	visited := 0
	for slot, partitions := range measured {
		led[slot] = &ledSlot{partitions: map[queue.PartitionID]queue.Stored{}, shared: metadata.Stored{}}
		for _, p := range partitions {
			led[slot].update(here, subscribed, p)
		}
		visited += len(partitions)
	}
	k.counted = k.host.Clock.Now()
	k.countedCaps = caps
	k.countPause = time.Duration(visited/partitionsPerPause) * time.Second

	k.mu.Lock()
	defer k.mu.Unlock()
	for slot := range led {
		if k.led[slot] == nil { // it would count twice
			k.elsewhere = nil
		}
	}
	k.led, k.here, k.subscribed = led, here, subscribed
	k.noteFull(caps)
	k.noteNear(caps, measured)
}

// noteFull tells operators of the largest queues and accounts that have reached their caps. The caller holds k.mu.
func (k *Keeper) noteFull(caps *knownCaps) {
	full := metadata.Stored{}
	for h := range k.here {
		if most := caps.of(h); most > 0 && k.total(h) >= most {
			full[h] = k.total(h)
		}
	}
	for _, h := range full.Largest(noticesMax) {
		subject, text := h.Account+"/"+h.Name, "the queue has reached its cap of %v, so sends are refused"
		if h.Name == metadata.WholeAccount {
			subject += "*"
			text = "the queues, topics and deleted queues of the account have reached its cap of %v, so sends are refused"
		}
		k.host.Problems.NoteFor(noticeKeep+k.countPause, health.CapReached, subject,
			fmt.Sprintf(text, bytesize.Size(caps.of(h))))
	}
}

// Take records the answer of a metadata host.
func (k *Keeper) Take(answer *metadata.StoredResponse) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if answer.Version > k.caps.Load().version {
		next := &knownCaps{answer.Version, map[string]*catalog.Caps{}}
		for _, a := range answer.Accounts {
			next.accounts[a.Account] = &a.Caps
		}
		k.caps.Store(next)
	}
	if answer.FromLeader {
		k.elsewhere, k.heard = answer.OtherSlots, k.host.Clock.Now()
	}
}
