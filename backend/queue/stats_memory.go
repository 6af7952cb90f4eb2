package queue

// This file estimates how much memory a slot's state takes, and how large its snapshot would be. The host uses the
// estimates for its memory budget and to reserve disk space. An estimate counts rows (messages, deduplication IDs,
// sessions and so on), multiplies them by a measured cost per row, and adds their variable-length data.

// Totals are the sizes of a slot's state.
type Totals struct {
	// CachedResults counts the results that sessions cache for retries. Segments counts the batches of messages on disk.
	Partitions, Tombstones, Sessions, CachedResults, Segments int
	// Messages counts all messages, including those in segments. Longest is the largest number of messages that one
	// partition has in memory.
	Messages, Longest int
	// Bytes is the size of all bodies and attributes.
	Bytes int64
	// Unused is the memory that is wasted because bodies point into the buffers of Raft entries (entrymemory.go). It is
	// never more than Bytes.
	Unused int64
	// Memory estimates the memory of the whole state in bytes, and Encoded the size of its snapshot. No result of a
	// command depends on them, so a new release may estimate differently.
	Memory, Encoded int64
}

// cost is the fixed size of one row in bytes, in memory and in a snapshot. It excludes bodies, attributes and IDs.
type cost struct{ memory, encoded int64 }

// The costs were measured on a 64-bit machine, and rounded up. Kinds of rows that are always few are ignored.
var (
	partitionCost = cost{memory: 2304, encoded: 192}
	messageCost   = cost{memory: 512, encoded: 70}
	// A deduplication ID needs its own cost, because it stays for minutes after its message is deleted.
	dedupCost        = cost{memory: 192, encoded: 40}
	attemptCost      = cost{memory: 192, encoded: 48}
	fetchedCost      = cost{memory: 96, encoded: 28}
	tenantCost       = cost{memory: 576}
	sessionCost      = cost{memory: 1152, encoded: 24}
	cachedResultCost = cost{memory: 384, encoded: 64}
	tombstoneCost    = cost{memory: 64, encoded: 16}
	requestCountCost = cost{memory: 256, encoded: 72}
	segmentCost      = cost{memory: 256, encoded: 48} // includes its entry in the host's index of segments on disk
	detailsCost      = cost{memory: 128}
	pinCost          = cost{memory: 32}
	bodyRefCost      = cost{memory: 48, encoded: bodyRefBytes}
)

// add counts a number of rows that each cost c, and that together have the given bytes of variable-length data.
func (t *Totals) add(rows int, c cost, bytes int64) {
	t.Memory += int64(rows)*c.memory + bytes
	t.Encoded += int64(rows)*c.encoded + bytes
}

// addTo adds the partition's messages and tables in memory to t. It leaves out the partition's segments.
func (p *partition) addTo(t *Totals) {
	t.Messages += p.messages.Len()
	t.Bytes += p.bytes
	t.add(p.messages.Len(), messageCost, p.residentBytes())
	// An evicted message is in memory, but has only a reference to its body, which is on disk.
	t.add(p.evictedCount, bodyRefCost, 0)
	// A tenant is a message group of a standard queue. Each tenant that has messages on disk has an index entry.
	t.add(len(p.tenantBacklogs.byGroup), detailsCost, 0)
	t.add(p.dedup.entries.Len(), dedupCost, p.dedup.bytes)
	t.add(p.attempts.entries.Len(), attemptCost, 0)
	t.add(len(p.sourceIDs.ids), fetchedCost, 0) // the IDs of messages that were fetched from a queue in another system
	t.add(len(p.tenants), tenantCost, 0)
}

// addTo adds the log's recent segments to t. They stay in memory even when they are on disk too.
func (l *messageLog) addTo(t *Totals) {
	for i := range l.recent {
		t.Memory += int64(l.recent[i].size)
		t.Encoded += int64(l.recent[i].size)
	}
}

// addTo adds the messages in the segments to t, and the segments' data that is still in memory.
func (l *segmentList) addTo(t *Totals) {
	// A list of body segments (spill_evict.go) has only the bodies of messages that are counted elsewhere. Kept
	// messages have been deleted.
	if l.first().details != bodySegmentDetails && !l.isKept {
		t.Messages += l.messages
		t.Bytes += l.bytes
	}
	t.Memory += l.detailBytes
	t.Encoded += l.detailBytes / 2 // a rough estimate: the segments' details are smaller in a snapshot than in memory
	t.Segments += l.closed.Len()
	t.add(l.closed.Len(), segmentCost, 0)
	t.Memory += l.recordBytesInMemory  // encoded messages that are not on disk yet
	t.Encoded += l.recordBytesInMemory // they must be written to disk before a snapshot can refer to them
}

// totals returns the sizes of the partition, including its segments and the message log that it owns, and the lists of
// these segments. They leave out partitionCost.
func (p *partition) totals() (totals Totals, lists SegmentLists) {
	p.addTo(&totals)
	lists = p.segmentLists()
	if p.ownsLog() {
		p.log.addTo(&totals)
		lists = append(lists, p.log.namedSegments())
	}
	for _, l := range lists {
		l.addTo(&totals)
	}
	return totals, lists
}

// Totals returns the sizes of the state as of the last command. Its cost is proportional to the number of sessions,
// migrants and recently changed partitions.
func (s *State) Totals() Totals {
	sum := &s.summarized().sum
	totals := Totals{
		Partitions: len(s.partitions), Tombstones: len(s.tombstones), Sessions: len(s.sessions), Segments: sum.segments,
		Messages: sum.messages, Bytes: sum.bytes, Unused: s.memory.unused, Memory: sum.memory, Encoded: sum.encoded,
	}
	if key := s.firstKey(byResident); key != notListed {
		totals.Longest = int(-key)
	}
	for _, session := range s.sessions {
		totals.CachedResults += session.results.Len()
		totals.add(session.results.Len(), cachedResultCost, session.removedBytes)
	}
	for _, migrating := range s.migrants { // partitions that are migrating from or to this slot
		for _, p := range migrating.partitions {
			p.addTo(&totals)
		}
		if migrating.log != nil {
			migrating.log.addTo(&totals)
		}
		for _, part := range migrating.parts { // the parts of an arriving partition's snapshot that are here so far
			totals.Memory += int64(len(part))
			totals.Encoded += int64(len(part))
		}
		for _, l := range migrating.ownSegmentLists() {
			l.addTo(&totals)
		}
	}

	billingBytes := int64(s.usageBytes())
	totals.add(totals.Partitions, partitionCost, billingBytes)
	totals.add(totals.Sessions, sessionCost, 0)
	totals.add(len(s.requestCounts), requestCountCost, 0)
	totals.add(totals.Tombstones, tombstoneCost, 0)
	totals.Memory += totals.Unused
	return totals
}
