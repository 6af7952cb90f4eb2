package queue

import (
	"cmp"
	"iter"
	"math"

	"chasqui/backend/queue/sorted"
)

// A slot may have tens of thousands of partitions, most of them idle. So neither a command nor a periodic task may
// visit them all. Instead, the state keeps a summary of each partition, the sums over these summaries, and worklists of
// the partitions that background tasks must look after.
//
//	command --markChanged--> changed partitions --summarize--> summaries, sums and worklists <-- background tasks
//
// A command only notes which partitions it has changed. They are summarized when a query needs the result, so a busy
// partition is not summarized after each command. Code that changes a partition must call markChanged, directly or
// through State.advance or State.trackWork.
//
// None of this is replicated, and no command reads it.

// worklist names a sorted set of partitions. Each has its own rule for who is a member, and with which key.
type worklist int

const (
	// byExpiry has the partitions in which a KindExpire will free memory, by the time from which it does.
	byExpiry worklist = iota
	// byLongDelay and byShortDelay have the partitions with spilled delayed messages, by the first due time. A partition
	// is in byShortDelay if some of these may have ordinary delays.
	byLongDelay
	byShortDelay
	// byMemory has the partitions that could free memory by a spill or an eviction, the largest first.
	byMemory
	// byLastCommand has the same partitions, the longest idle first, except those that PlanIdleSpills has given up on.
	byLastCommand
	// byResident has the partitions with resident messages, the longest first.
	byResident
	// byWaste has the partitions that may need a repack, the most wasteful first.
	byWaste
	// withLockedWindow has the FIFO partitions for which LockedWindow returns messages.
	withLockedWindow
	// withGap has the partitions with a gap in their retention (expiry_gap.go).
	withGap
	// withReservation has the partitions with a reservation (reserve.go).
	withReservation

	worklistCount
)

// notListed is the key of a partition in a worklist of which it is no member.
const notListed = math.MaxInt64

// listEntry is a member of a worklist.
type listEntry struct {
	key int64
	id  PartitionID
}

func compareListEntries(a, b *listEntry) int {
	if a.key != b.key {
		return cmp.Compare(a.key, b.key)
	}
	return a.id.Compare(b.id)
}

// summary is what background tasks need to know about a partition.
type summary struct {
	sizes
	keys [worklistCount]int64
	// requests counts the billable requests since the partition was created.
	requests uint64
}

// sizes are the parts of a summary that are added up over all partitions. Most are explained at Totals.
type sizes struct {
	messages, segments     int
	bytes, memory, encoded int64
	// waiting is partition.waitingMemory while the partition is in byLastCommand, and otherwise 0.
	waiting int64
	// segmentsDigest is a hash of the closed segments.
	segmentsDigest uint64
}

// add adds other if sign is 1, and subtracts it if sign is -1.
func (z *sizes) add(other *sizes, sign int) {
	z.messages += sign * other.messages
	z.segments += sign * other.segments
	z.bytes += int64(sign) * other.bytes
	z.memory += int64(sign) * other.memory
	z.encoded += int64(sign) * other.encoded
	z.waiting += int64(sign) * other.waiting
	z.segmentsDigest += uint64(sign) * other.segmentsDigest
}

// summaries has the summaries of the partitions that serve in a slot. Migrants have none.
type summaries struct {
	byID  map[PartitionID]*summary
	sum   sizes
	lists [worklistCount]sorted.Set[listEntry]
	// changed has the partitions whose summaries are outdated, including those that have left the slot.
	changed map[PartitionID]struct{}
	// unreported has the partitions that were summarized since the last call of TakeHoldings.
	unreported map[PartitionID]struct{}
	// unmeasured has those that were summarized since the last call of AllStored or ChangedStored. It is nil if they are
	// not known, because nobody asks.
	unmeasured map[PartitionID]struct{}
	// requests counts the requests of each migration unit since the last call of TakeLoads.
	requests map[PartitionID]uint64
}

func newSummaries() *summaries {
	all := &summaries{
		byID:       map[PartitionID]*summary{},
		changed:    map[PartitionID]struct{}{},
		unreported: map[PartitionID]struct{}{},
		requests:   map[PartitionID]uint64{},
	}
	for list := range all.lists {
		all.lists[list] = sorted.New(compareListEntries)
	}
	return all
}

// markChanged notes that partition id has changed or is about to, has been created, or has left the slot.
func (s *State) markChanged(id PartitionID) { s.summaries.changed[id] = struct{}{} }

// markAllChanged is for the rare events that change all partitions.
func (s *State) markAllChanged() {
	for id := range s.partitions {
		s.markChanged(id)
	}
}

// summarized brings the summaries up to date, and returns them. The result does not depend on the order in which the
// changed partitions are visited.
func (s *State) summarized() *summaries {
	all := s.summaries
	if len(all.changed) == 0 {
		return all
	}
	changed := all.changed
	all.changed = map[PartitionID]struct{}{} // a cleared map would keep its size, and the cost of iterating over it
	for id := range changed {
		s.summarize(id)
		for _, reader := range s.LogReaders(id) { // a change of the log may lock or unlock their windows
			if _, done := changed[reader]; !done && s.partitions[reader].settings.FIFO {
				all.setKey(reader, withLockedWindow, s.lockedWindowKey(reader))
				all.unreported[reader] = struct{}{}
			}
		}
	}
	return all
}

// summarize replaces the summary of partition id.
func (s *State) summarize(id PartitionID) {
	all := s.summaries
	p := s.partitions[id]
	current := all.byID[id]
	if p == nil && current == nil {
		return
	}
	next := emptySummary()
	if p != nil {
		p.shrink() // this may be its last change for a long time
		next = s.summaryOf(p)
	}
	if current == nil {
		current = new(emptySummary())
		current.requests = next.requests // they may be from long ago, or from another slot
		all.byID[id] = current
	}

	all.sum.add(&current.sizes, -1)
	all.sum.add(&next.sizes, 1)
	for list := range worklistCount {
		all.setKey(id, list, next.keys[list])
	}
	if next.requests > current.requests {
		all.requests[p.settings.migrationUnit(id)] += next.requests - current.requests
	}
	*current = next
	all.unreported[id] = struct{}{}
	if len(all.unmeasured) > len(all.byID) { // it would otherwise grow with each deleted queue
		all.unmeasured = nil
	} else if all.unmeasured != nil {
		all.unmeasured[id] = struct{}{}
	}
	if p == nil {
		delete(all.byID, id)
		delete(all.requests, id)
	}
}

// setKey moves a partition that has a summary to its new place in a worklist.
func (all *summaries) setKey(id PartitionID, list worklist, key int64) {
	current := &all.byID[id].keys[list]
	if *current == key {
		return
	}
	if *current != notListed {
		all.lists[list].Delete(listEntry{key: *current, id: id})
	}
	if key != notListed {
		all.lists[list].ReplaceOrInsert(listEntry{key: key, id: id})
	}
	*current = key
}

// emptySummary returns a summary that adds nothing to the sums, and is in no worklist.
func emptySummary() (empty summary) {
	for list := range empty.keys {
		empty.keys[list] = notListed
	}
	return empty
}

// summaryOf computes the summary of p. A list that begins with the largest value has the negated value as its key.
func (s *State) summaryOf(p *partition) summary {
	next := emptySummary()
	totals, lists := p.totals()
	next.sizes = sizes{
		messages: totals.Messages, segments: totals.Segments,
		bytes: totals.Bytes, memory: totals.Memory, encoded: totals.Encoded,
		segmentsDigest: lists.digest(),
	}
	counts := p.counters()
	next.requests = counts.SendRequests + counts.ReceiveRequests + counts.DeleteRequests + counts.VisibilityRequests

	keys := &next.keys
	if atMs, ok := s.NextExpiry(p.id); ok {
		keys[byExpiry] = atMs
	}
	if l := p.spilledDelayed; l != nil && l.hasShortDelays {
		keys[byShortDelay] = l.firstDueMs()
	} else if l != nil {
		keys[byLongDelay] = l.firstDueMs()
	}
	if waiting := p.waitingMemory(); waiting > 0 {
		next.waiting = waiting
		keys[byMemory] = -p.plannedMemory()
		keys[byLastCommand] = p.clockMs
	}
	if p.messages.Len() > 0 {
		keys[byResident] = -int64(p.messages.Len())
	}
	if waste := p.excessWaste(); waste > 0 {
		keys[byWaste] = -waste
	}
	keys[withLockedWindow] = s.lockedWindowKey(p.id)
	if p.gap != (timeGap{}) {
		keys[withGap] = 0
	}
	if p.reservation != nil {
		keys[withReservation] = 0
	}
	return next
}

func (s *State) lockedWindowKey(id PartitionID) int64 {
	if messages, _ := s.LockedWindow(id); messages > 0 {
		return 0
	}
	return notListed
}

// listed iterates over the members of a worklist whose keys are at most keyMax. The caller must not change the state
// meanwhile.
func (s *State) listed(list worklist, keyMax int64) iter.Seq[*partition] {
	members := &s.summarized().lists[list]
	return func(yield func(*partition) bool) {
		members.Ascend(func(e listEntry) bool { return e.key <= keyMax && yield(s.partitions[e.id]) })
	}
}

// listedIDs returns the IDs of the partitions over which listed iterates.
func (s *State) listedIDs(list worklist, keyMax int64) (ids []PartitionID) {
	for p := range s.listed(list, keyMax) {
		ids = append(ids, p.id)
	}
	return ids
}

// firstKey returns the lowest key in a worklist, or notListed if it is empty.
func (s *State) firstKey(list worklist) int64 {
	if first, ok := s.summarized().lists[list].Min(); ok {
		return first.key
	}
	return notListed
}

// DueExpiries returns the partitions in which a KindExpire would free memory at nowMs, the longest overdue first.
func (s *State) DueExpiries(nowMs int64) []PartitionID { return s.listedIDs(byExpiry, nowMs) }

// LockedWindows returns the partitions for which LockedWindow returns messages, in order.
func (s *State) LockedWindows() []PartitionID { return s.listedIDs(withLockedWindow, 0) }

// ReservedPartitions returns the partitions that have a reservation, in order.
func (s *State) ReservedPartitions() []PartitionID { return s.listedIDs(withReservation, 0) }

// PartitionsWithResident returns the partitions with at least so many resident messages, the longest first.
func (s *State) PartitionsWithResident(messages int) []PartitionID {
	return s.listedIDs(byResident, -int64(messages))
}

// PartitionLoad says how busy a partition is, for decisions about splits and migrations. For a message log it includes
// the consumer groups, which migrate together with the log.
type PartitionLoad struct {
	ID            PartitionID
	Account, Name string
	// Requests counts requests as SQS bills them. Empty receives do not count.
	Requests uint64
}

// TakeLoads returns the partitions that have had requests since its last call, in any order.
func (s *State) TakeLoads() (loads []PartitionLoad) {
	all := s.summarized()
	for id, requests := range all.requests {
		if p := s.partitions[id]; p != nil {
			loads = append(loads, PartitionLoad{ID: id, Account: p.settings.Account, Name: p.settings.Name, Requests: requests})
		}
	}
	all.requests = map[PartitionID]uint64{}
	return loads
}
