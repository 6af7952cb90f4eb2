package queue

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// This file lists the partitions of a slot with their statistics, for the command line, the web console and metrics.
// The caller merges the lists of all slots. A slot may have tens of thousands of partitions, so a List is built in
// steps, between which commands can be applied.

// PartitionStats has all statistics of one partition that listings and metrics show.
type PartitionStats struct {
	ID PartitionID
	// Account, Name, Partitions and FIFO describe the queue. The first three are zero if an older release created the
	// partition, and it has had no command since.
	Account, Name string
	Partitions    uint16
	FIFO          bool
	Stats
	Counters
	// GroupsInFlight is about how many message groups of a FIFO queue have messages in flight.
	GroupsInFlight int
	// LastMs is the time of the latest command.
	LastMs int64
	// TaskMs is when the newest message move task started, or 0 if there is none. TaskRuns is true if it is still running.
	TaskMs   int64
	TaskRuns bool
	// RetentionMs is how long a message is kept. ExpiredMs is when a message last expired without having been received, or
	// 0 if none has.
	RetentionMs, ExpiredMs int64
	// RetainedFromMs is the earliest original send time of the dead letters whose retention counts from that time, or 0 if
	// there are none.
	RetainedFromMs int64
	Outcomes       Outcomes
	// Caps are added by the host. The state machine does not know them.
	Caps Caps
}

// Caps are quotas: they bound the stored bytes of a whole queue, and of its account. 0 is no cap.
type Caps struct {
	QueueBytes, AccountBytes int64
	// AccountStoredBytes is how much the account stores now. It is 0 unless the account has a cap.
	AccountStoredBytes int64
}

// Column is a column of a list of partitions.
type Column uint8

// The columns that a list can be sorted by. The numbers are part of the wire format. Counts sort with the highest
// first.
const (
	// ByID sorts by the ids of the partitions, the lowest first.
	ByID Column = iota
	ByVisible
	ByInFlight
	ByDelayed
	// ByAge sorts by Stats.OldestSentMs, the oldest first. Empty queues come last.
	ByAge
	// ByName sorts by the names of the queues.
	ByName
	// ByLast sorts by LastMs, the latest first.
	ByLast
)

// PageMax is the largest number of partitions in one response. Each takes some 100 bytes, and a response at most 3 MiB.
const PageMax = 4096

// Query says which partitions to list.
type Query struct {
	// Account selects the queues of one account, and Prefix those whose names begin with it. Empty values select all. See
	// Query.selects for two special cases.
	Account, Prefix string
	// Queues, if not empty, selects queues by their IDs. It has at most PageMax entries.
	Queues []uint64
	// By is the order of the list.
	By Column
	// After is the cursor for paging with ByID: the list has only partitions with higher IDs.
	After PartitionID
	// Max is the largest number of partitions to list, 1 to PageMax.
	Max int
}

// Check returns an error if a field is out of its range.
func (q *Query) Check() error {
	if q.Max < 1 || q.Max > PageMax || len(q.Queues) > PageMax || q.By > ByLast {
		return fmt.Errorf("list of %d partitions of %d queues by column %d, want 1 to %d, up to %d, up to %d",
			q.Max, len(q.Queues), q.By, PageMax, PageMax, ByLast)
	}
	return nil
}

// selects reports whether a partition of the queue with this account and name matches Account and Prefix.
func (q *Query) selects(account, name string) bool {
	if name == "" {
		// An older release created the partition, so it may belong to any queue. A list by ID always includes it. Other lists
		// do so only if they cover all accounts, because one account must not see the data of another.
		return q.By == ByID || q.Account == ""
	}
	// The internal queues of SNS topics appear only if the query uses IDs, or if its prefix asks for them.
	if q.By != ByID && len(q.Queues) == 0 && IsHiddenFromPrefix(name, q.Prefix) {
		return false
	}
	return (q.Account == "" || q.Account == account) && strings.HasPrefix(name, q.Prefix)
}

// IsHiddenFromPrefix reports whether a search for prefix should leave out the queue with this name. That is so for the
// internal queues of SNS topics (metadata/catalog/topic.go), unless the prefix begins like their names.
func IsHiddenFromPrefix(name, prefix string) bool {
	return isTopicName(name) && !isTopicName(prefix)
}

// Include adds others, which are partitions outside a State such as those of leaderless queues, to a finished listing.
// found, more and sum are the results of List.Found. Each partition that the query selects is added to found and to
// sum. Include returns the new values of found and more.
func (q *Query) Include(others, found []PartitionStats, more bool, sum *Sum) ([]PartitionStats, bool) {
	// If another page follows, it begins after the last ID of this one. So higher IDs must be left for that page.
	var pageEnd PartitionID
	if more && q.By == ByID && len(found) > 0 {
		pageEnd = found[len(found)-1].ID
	}

	for i := range others {
		s := &others[i]
		queueWanted := len(q.Queues) == 0 || slices.Contains(q.Queues, s.ID.Queue)
		onEarlierPage := q.By == ByID && s.ID.Compare(q.After) <= 0
		onLaterPage := pageEnd != (PartitionID{}) && s.ID.Compare(pageEnd) > 0
		if !q.selects(s.Account, s.Name) || !queueWanted || onEarlierPage || onLaterPage {
			continue
		}
		found = append(found, *s)
		sum.Add(&Sum{Queues: 1, Stats: s.Stats, Counters: s.Counters})
	}

	slices.SortFunc(found, func(a, b PartitionStats) int { return q.By.Compare(&a, &b) })
	if len(found) > q.Max {
		return found[:q.Max], true
	}
	return found, more
}

// partitionsPerStep is how many partitions a List examines in one step.
const partitionsPerStep = 256

// List is a listing in progress. The caller gets it from State.List, calls Sort, calls Step until that returns false,
// and then calls Found. Only State.List and Step need the lock that guards the State.
type List struct {
	query *Query
	ids   []PartitionID // the partitions that are still to be examined
	found []PartitionStats
	more  bool
	sum   Sum
}

// Sum has the sums over many partitions.
type Sum struct {
	// Queues counts queues. Each is counted at its partition 0.
	Queues int
	Stats
	Counters
}

// Add adds another sum.
func (s *Sum) Add(other *Sum) {
	s.Queues += other.Queues
	s.Stats.Add(&other.Stats)
	s.Counters.Add(&other.Counters)
}

// List begins a listing of the partitions that the query selects. Deleted queues are not listed.
func (s *State) List(query *Query) *List {
	var ids []PartitionID
	if named := len(query.Queues); named > 0 && named*queuePartitionsMax < len(s.partitions) {
		ids = s.partitionsOf(query.Queues)
	} else {
		ids = slices.AppendSeq(make([]PartitionID, 0, len(s.partitions)), maps.Keys(s.partitions))
	}
	for p := range s.frozenPartitions {
		ids = append(ids, p.id)
	}
	return &List{query: query, ids: ids}
}

// partitionsOf returns the partitions of the given queues that serve in this slot, without visiting the others.
func (s *State) partitionsOf(queues []uint64) (ids []PartitionID) {
	for _, queue := range slices.Compact(slices.Sorted(slices.Values(queues))) {
		for number := range uint16(queuePartitionsMax) {
			if id := (PartitionID{Queue: queue, Partition: number}); s.partitions[id] != nil {
				ids = append(ids, id)
			}
		}
	}
	return ids
}

// frozenPartitions iterates over the partitions that are frozen for a migration to another slot (migrate.go). This slot
// still lists them, because no other slot can.
func (s *State) frozenPartitions(yield func(*partition) bool) {
	for _, migrating := range s.migrants {
		for _, p := range migrating.partitions {
			if migrating.state == Frozen && !yield(p) {
				return
			}
		}
	}
}

// listablePartition returns partition id if it serves in this slot or is frozen, and otherwise nil.
func (s *State) listablePartition(id PartitionID) *partition {
	if p := s.partitions[id]; p != nil {
		return p
	}
	for p := range s.frozenPartitions {
		if p.id == id {
			return p
		}
	}
	return nil
}

// Sort drops the IDs that Query.Queues and Query.After exclude, and sorts the others. It does not use the State.
func (l *List) Sort() {
	wanted := map[uint64]bool{}
	for _, id := range l.query.Queues {
		wanted[id] = true
	}
	hasCursor := l.query.By == ByID && l.query.After != PartitionID{}
	l.ids = slices.DeleteFunc(l.ids, func(id PartitionID) bool {
		unwanted := len(wanted) > 0 && !wanted[id.Queue]
		onEarlierPage := hasCursor && id.Compare(l.query.After) <= 0
		return unwanted || onEarlierPage
	})
	slices.SortFunc(l.ids, PartitionID.Compare)
}

// Step examines the next few partitions of s as of nowMs, and reports whether any are left.
func (l *List) Step(s *State, nowMs int64) (unfinished bool) {
	step := min(partitionsPerStep, len(l.ids))
	for _, id := range l.ids[:step] {
		p := s.listablePartition(id)
		if p == nil || p.softDeleted() || !l.query.selects(p.settings.Account, p.settings.Name) {
			continue
		}
		if l.query.By == ByID && len(l.found) == l.query.Max {
			l.more = true // the page is full, and the IDs are sorted, so no later partition belongs on it
			l.ids = nil
			return false
		}
		described := s.describe(p, nowMs)
		l.found = append(l.found, described)
		l.sum.Add(&Sum{Stats: described.Stats, Counters: described.Counters})
		if id.Partition == 0 {
			l.sum.Queues++
		}
	}
	l.ids = l.ids[step:]
	if len(l.found) > 2*PageMax { // bounds the memory, without a sort in every step
		l.truncate()
	}
	return len(l.ids) > 0
}

// truncate sorts the partitions found so far, and keeps only the first Query.Max. A list by ID needs neither, because
// Step visits the partitions in that order.
func (l *List) truncate() {
	if l.query.By == ByID {
		return
	}
	slices.SortFunc(l.found, func(a, b PartitionStats) int {
		return l.query.By.Compare(&a, &b)
	})
	if len(l.found) > l.query.Max {
		l.more = true
		l.found = l.found[:l.query.Max]
	}
}

// Found returns the list, and whether the query selects more partitions than that. sum covers all selected partitions,
// listed or not. With ByID it covers only the listed ones.
func (l *List) Found() (found []PartitionStats, more bool, sum Sum) {
	l.truncate()
	return l.found, l.more, l.sum
}

// Compare returns a negative number if a comes before b in a list that is sorted by the column.
func (by Column) Compare(a, b *PartitionStats) int {
	order := 0
	switch by {
	case ByName:
		order = cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Account, b.Account))
	case ByLast:
		order = cmp.Compare(b.LastMs, a.LastMs)
	case ByAge:
		order = compareAges(a.OldestSentMs, b.OldestSentMs)
	default:
		order = cmp.Compare(by.sortKey(b), by.sortKey(a))
	}
	return cmp.Or(order, a.ID.Compare(b.ID))
}

// compareAges compares two values of Stats.OldestSentMs. Earlier times come first. 0 stands for an empty partition, and
// comes last.
func compareAges(aMs, bMs int64) int {
	switch {
	case aMs == 0 && bMs != 0:
		return 1
	case aMs != 0 && bMs == 0:
		return -1
	default:
		return cmp.Compare(aMs, bMs)
	}
}

// sortKey returns the count by which a partition is sorted: an estimate for its whole queue. The partitions of a queue
// are about equally full, so it multiplies by their number. Otherwise a long queue with many partitions could miss the
// top of the list.
func (by Column) sortKey(s *PartitionStats) int {
	partitions := int(max(1, s.Partitions))
	switch by {
	case ByVisible:
		return s.Visible * partitions
	case ByInFlight:
		return s.InFlight * partitions
	case ByDelayed:
		return s.Delayed * partitions
	default:
		return 0
	}
}

// describe returns the statistics of p as of nowMs.
func (s *State) describe(p *partition, nowMs int64) PartitionStats {
	settings := &p.settings
	described := PartitionStats{
		ID: p.id, Account: settings.Account, Name: settings.Name, Partitions: settings.Partitions, FIFO: settings.FIFO,
		Counters: p.counters(), LastMs: p.clockMs, Outcomes: p.outcomes,
	}
	described.Stats, _ = s.Stats(p.id, nowMs)

	described.RetentionMs = s.effectiveRetentionMs(p)
	if oldestMs := described.OldestSentMs; oldestMs > 0 { // a gap keeps the oldest message longer
		described.RetentionMs = p.gap.expiryMs(described.RetentionMs, oldestMs) - oldestMs
	}
	described.ExpiredMs = p.lastExpiryMs
	missedAtLastCommand := p.expiredUnread + p.missedInLog
	if p.countsExpiries() && described.Missed > missedAtLastCommand {
		described.ExpiredMs = nowMs // more messages have expired unread since then
	}
	if oldest, ok := p.deadLettersByAge.Min(); ok {
		described.RetainedFromMs = oldest.originalSentMs
	}
	if settings.FIFO {
		// p.ready has one entry for each unlocked group, so the other groups are locked. A group may be locked by a delay,
		// without a message in flight. So the estimate is limited to the number of messages in flight.
		lockedGroups := len(p.groups) - p.ready.Len()
		described.GroupsInFlight = min(described.InFlight, lockedGroups)
	}
	if len(p.tasks) > 0 {
		described.TaskMs = p.tasks[0].StartedMs
		described.TaskRuns = p.runningTask() != nil
	}
	return described
}

// effectiveRetentionMs returns how long after its send the oldest message of p is kept. Usually that is the queue's
// retention. If p reads a message log (log.go), a message has two retentions in turn. The log's retention applies while
// the message is only in the log. When p loads (copies) the message, p's own retention begins.
func (s *State) effectiveRetentionMs(p *partition) int64 {
	readerMs := p.settings.RetentionMs
	if p.log == nil || s.listablePartition(p.log.id) == nil {
		return readerMs
	}
	logMs := s.listablePartition(p.log.id).settings.Log.RetentionMs
	oldest, hasLoaded := p.messages.Min()
	if hasLoaded && oldest.content.fromLog() != nil {
		readerMs += max(0, oldest.sentMs-oldest.content.fromLog().sentMs) // the time from its send until it was loaded
	}
	unreadInLog := p.lag() > 0
	switch {
	case hasLoaded && !unreadInLog:
		return readerMs
	case unreadInLog && !hasLoaded:
		return logMs
	}
	return min(readerMs, logMs) // there are messages in both places, or in neither
}
