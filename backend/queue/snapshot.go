package queue

import (
	"cmp"
	"io"
	"maps"
	"slices"

	"chasqui/backend/queue/sorted"
	"chasqui/node/msgpack"
)

// The records of a snapshot, each a msgpack array that begins with its kind. Records come in this order, and
// sessions, tombstones and partitions are sorted by id, so equal states give equal bytes. chunk.go says how they are
// framed.
//
//	time        now ms
//	usage       hour, records as in usage.go
//	requests    account, name, payer, action, requests of this hour; none below level 8
//	session     id, low water, last ms
//	  result    seq, queue, partition, code, sent, codes, [[seq, receive], ...]
//	    removed a message as in a result
//	tombstone   queue, partition, dropped ms
//	log         queue, partition, offset of the first message, latest segment
//	  segment   as below; the latest segments have their records
//	partition   queue, partition, settings, last seq, advanced ms, drop at ms, last move, stable order from ms; if it has
//	            spilled messages, followed by the latest segment; after a migration in the slot or a split,
//	            followed by the latest segment, last migration, splits, latest number at the last split
//	  message   seq, sent ms, visible at ms, first receive ms, last receive ms, receives, message id, body, attributes,
//	            system attributes, sender id, group, dedup id; of one that has been in other queues, followed by
//	            original sent ms, earlier receives, source ARN; if encrypted, then followed by data key; of one
//	            with a size, then followed by data key (0 if unencrypted), size; of one from a log, followed by all
//	            of these, of which original sent ms is when it was sent to the log, and its number there
//	  header    like a message, but with a reference in the place of its body (body.go); from level 10 on
//	  payer     account, totals, those of this hour
//	  dedup     seq, sent ms, message id, group, dedup id
//	  attempt   id, received ms, visible at ms, [[seq, receive], ...]
//	  fetched   message id, until ms, from the present source; only if the queue has a source, from level 8 on
//	  move      number, seq, target's account, target's name, source ARN
//	  arrival   queue, partition, number, at ms
//	  task      id, status, target's account, target's name, rate, started ms, to move, moved, failure, credit, step ms;
//	            from level 10 on maybe followed by returns
//	  load      group, spent in this window, spent in the one before, both until advanced ms: first, with the empty
//	            group, that of all messages; none of a partition without loads
//	  segment   number (0 if it is active), messages, bytes, oldest ms, newest ms, sum, size; unless the slot has it
//	            on its disk, followed by the records of its messages
//	  list      messages of a segment, horizon ms; only behind segments
//	  delayed   nothing; the segments behind it have messages with long delays
//	  segment   as above
//	  details   [bodies, tenant, visible at ms and seq of its first message, [[segment, messages, bytes], ...]], before
//	            each segment that has some; from level 10 on
//	  horizon   of tenants or else of short delays, horizon ms; behind such segments
//	  past      of tenants or else of the list, [[[latest segment, horizon ms], ...],
//	            [[last seq, at ms, delay ms], ...]]; only after changes of settings, from level 11 on
//	  rate      clock us; only if the queue has a receive rate, and something was delivered
//	  expired   messages that expired unread, when the latest did; only if there are any, from level 8 on
//	  outcomes  [moved in, moved out, dead, taken, abandoned, purged]; only if there are any, from level 11 on
//	  schedule  seq of its message, rule, the time of the latest copy if the next one is not known, else 0
//	  reader    offset in the log, skip ms, missed, version of the latest seek; only if the partition reads a log
//	move pause  backup, until ms, maybe all; none if moves are not paused
//	skipped     numbers that a new partition leaves out; none if there are none
//	floor       version of the catalog; if that has shards, followed by the number of the shard; none if the version is 0
//	migrant     queue, partition, migration, state, since ms; its partitions are above if it has any
//	  part      a part of what arrives
//	  arriving  queue, partition of the segments below, as in their ids
//	    segment as above
//
// An indented record belongs to the one above it. Sessions and tombstones past their time are left out. Each
// version lacks what the ones after it brought: 6 usage, payers, sizes, and names in settings, 5 data keys, 4 stable
// order from ms, 3 records of loads, and 2 those of removed messages, moves, arrivals and tasks, and drop at ms and
// last move.
const (
	recordTime = iota + 1
	recordSession
	recordCachedResult
	recordTombstone
	recordPartition
	recordMessage
	recordDedup
	recordAttempt
	recordMove
	recordArrival
	recordTask
	recordRemovedMessage
	recordLoad
	recordUsage
	recordPayer
	recordSegment
	recordSegmentList
	recordLog
	recordReading
	recordFloor
	recordMigrant
	recordPart
	recordArriving
	recordMovePause
	recordRateClock
	recordSchedule
	recordDelayedSegments
	recordExpiryStats
	recordFetched
	recordRequestCount
	recordSkipped
	recordHeader
	recordSegmentDetails
	recordHorizon
	recordOutcomes
	recordPastSettings
)

// Snapshot is the content of a State at one moment. WriteTo may run while the State applies further commands.
type Snapshot struct {
	nowMs          int64
	sessions       []sessionState
	tombstones     []tombstone
	partitions     []partitionState
	logs           []messageLog
	usage          []usageChunk
	requestCounts  map[RequestCount]uint64
	segmentsOnDisk bool // State.SegmentsOnDisk
	level          int  // State.Level
	migrants       []migrantState
	versionFloors  versionFloors
	movePause      movePause
	skipped        uint64
}

// sessionState and tombstone hold what a snapshot has of each.
type sessionState struct {
	id, lowWater uint64
	lastMs       int64
	results      *sorted.Set[cachedResult]
}

type tombstone struct {
	id        PartitionID
	droppedMs int64
}

// Snapshot captures the state. It copies no message, because both share the sets until one side writes to them. So it
// takes well under a microsecond for each partition and session, however many messages they hold. It never returns an
// error.
func (m *State) Snapshot() (*Snapshot, error) {
	s := &Snapshot{
		nowMs:          m.nowMs,
		segmentsOnDisk: m.SegmentsOnDisk,
		level:          m.Level,
		usage:          slices.Clone(m.usage),
		requestCounts:  maps.Clone(m.requestCounts),
		sessions:       make([]sessionState, 0, len(m.sessions)),
		partitions:     make([]partitionState, 0, len(m.partitions)),
		versionFloors:  m.versionFloors,
		movePause:      m.movePause,
		skipped:        m.skipped,
	}
	for id, open := range m.sessions {
		if !open.expired(m.nowMs) {
			s.sessions = append(s.sessions, sessionState{id: id, lowWater: open.lowWater, lastMs: open.lastMs,
				results: open.results.Clone()})
		}
	}
	for id := range m.tombstones {
		if m.isDropped(id) {
			s.tombstones = append(s.tombstones, tombstone{id: id, droppedMs: m.tombstones[id]})
		}
	}
	for _, p := range m.partitions {
		s.partitions = append(s.partitions, p.capture())
	}
	for _, l := range m.logs {
		s.logs = append(s.logs, l.capture())
	}
	for unit, away := range m.migrants {
		s.add(unit, away)
	}
	return s, nil
}

// capture returns the content of a partition. It does not change any more.
func (p *partition) capture() partitionState {
	state := p.partitionState
	state.tiers = p.tiers.clone()
	state.dedup = dedupTable{entries: p.dedup.entries.Clone()}
	state.attempts = attemptTable{entries: p.attempts.entries.Clone()}
	state.sourceIDs = p.sourceIDs.capture()
	state.moves, state.payers = p.moves.Clone(), slices.Clone(p.payers)
	state.lastMoveByOrigin = maps.Clone(p.lastMoveByOrigin)
	if state.fairness.loads = nil; p.fairness.loads.Len() > 0 { // on few partitions
		state.fairness.loads = p.fairness.loads.Clone()
	}
	return state
}

// Release frees the captured state. The snapshot must not be used afterwards.
func (s *Snapshot) Release() { *s = Snapshot{} }

// WriteTo writes the state in the format that Restore reads, and returns the number of bytes written.
func (s *Snapshot) WriteTo(to io.Writer) (int64, error) {
	slices.SortFunc(s.sessions, func(a, b sessionState) int { return cmp.Compare(a.id, b.id) })
	slices.SortFunc(s.tombstones, func(a, b tombstone) int { return a.id.Compare(b.id) })
	slices.SortFunc(s.partitions, func(a, b partitionState) int { return a.id.Compare(b.id) })
	out := newChunkWriter(to)
	out.level = s.level
	out.encode(recordTime, 1, func(w *msgpack.Writer) { w.Int64(s.nowMs) })
	for _, chunk := range s.usage {
		out.encode(recordUsage, 2, func(w *msgpack.Writer) {
			w.Int64(chunk.hour)
			w.Bytes(chunk.records)
		})
	}
	for _, a := range inOrder(s.requestCounts) {
		out.encode(recordRequestCount, 1, func(w *msgpack.Writer) { w.Value(&a) })
	}
	for _, session := range s.sessions {
		session.write(out)
	}
	for _, t := range s.tombstones {
		out.encode(recordTombstone, 3, func(w *msgpack.Writer) {
			t.id.encode(w)
			w.Int64(t.droppedMs)
		})
	}
	slices.SortFunc(s.logs, func(a, b messageLog) int { return a.id.Compare(b.id) })
	for i := range s.logs {
		s.logs[i].write(out, s.segmentsOnDisk)
	}
	for i := range s.partitions {
		s.partitions[i].write(out, s.segmentsOnDisk)
	}
	s.movePause.write(out)
	if s.skipped > 0 {
		out.encode(recordSkipped, 1, func(w *msgpack.Writer) { w.Uint64(s.skipped) })
	}
	for shard, floor := range s.versionFloors {
		if floor == 0 {
			continue
		}
		out.encode(recordFloor, 1+boolToInt(shard > 0), func(w *msgpack.Writer) {
			w.Uint64(floor)
			if shard > 0 {
				w.Uint64(uint64(shard))
			}
		})
	}
	slices.SortFunc(s.migrants, func(a, b migrantState) int { return a.unit.Compare(b.unit) })
	for i := range s.migrants {
		s.migrants[i].write(out, s.segmentsOnDisk)
	}
	return out.finish()
}

// encode adds a record of the given number of values.
func (w *chunkWriter) encode(kind uint64, values int, write func(*msgpack.Writer)) {
	w.add(func(record *msgpack.Writer) {
		record.ArrayLen(values + 1)
		record.Uint64(kind)
		write(record)
	})
}

func (s *sessionState) write(out *chunkWriter) {
	out.encode(recordSession, 3, func(w *msgpack.Writer) {
		w.Uint64(s.id)
		w.Uint64(s.lowWater)
		w.Int64(s.lastMs)
	})
	s.results.Ascend(func(cached cachedResult) bool {
		out.encode(recordCachedResult, 7, func(w *msgpack.Writer) {
			w.Uint64(cached.seq)
			cached.partition.encode(w)
			w.Uint64(uint64(cached.code))
			encodeSent(w, cached.sent)
			encodeCodes(w, cached.codes)
			encodeHandles(w, cached.delivered)
		})
		for i := range cached.removed {
			out.encode(recordRemovedMessage, 1, cached.removed[i].encode)
		}
		return true
	})
}

func (p *partitionState) write(out *chunkWriter, stored bool) {
	placed := p.lastMigration > 0 || p.splitState != splitState{}
	out.encode(recordPartition, partitionRecordValues+segmentValues*boolToInt(p.lastSegment > 0 || placed)+fenceValues*
		boolToInt(placed), func(w *msgpack.Writer) {
		p.id.encode(w)
		p.settings.EncodeTo(w)
		w.Uint64(p.lastSeq)
		w.Int64(p.advancedMs)
		w.Int64(p.dropAtMs)
		w.Uint64(p.lastMove)
		w.Int64(p.stableOrderFromMs)
		if p.lastSegment > 0 || placed {
			w.Uint64(p.lastSegment)
		}
		if placed {
			w.Uint64(p.lastMigration)
			w.Uint64(uint64(p.splitState.splits))
			w.Uint64(p.splitState.splitSeq)
		}
	})
	p.messages.Ascend(func(m message) bool {
		out.encode(m.recordKind(), m.recordValues(), m.encode)
		return true
	})
	p.dedup.entries.Ascend(func(entry dedupEntry) bool {
		out.encode(recordDedup, 5, func(w *msgpack.Writer) {
			w.Uint64(entry.seq)
			w.Int64(entry.sentMs)
			w.Bytes(entry.messageID[:])
			w.String(entry.key.group)
			w.String(entry.key.id)
		})
		return true
	})
	p.attempts.entries.Ascend(func(a attempt) bool {
		out.encode(recordAttempt, 4, func(w *msgpack.Writer) {
			w.String(a.id)
			w.Int64(a.receivedMs)
			w.Int64(a.visibleAtMs)
			encodeHandles(w, a.delivered)
		})
		return true
	})
	p.sourceIDs.write(out)
	p.moves.Ascend(func(m move) bool {
		out.encode(recordMove, 5, func(w *msgpack.Writer) {
			w.Uint64(m.number)
			w.Uint64(m.seq)
			w.String(m.target.Account)
			w.String(m.target.Name)
			w.String(m.sourceARN)
		})
		return true
	})
	for _, id := range slices.SortedFunc(maps.Keys(p.lastMoveByOrigin), PartitionID.Compare) {
		out.encode(recordArrival, 4, func(w *msgpack.Writer) {
			id.encode(w)
			w.Uint64(p.lastMoveByOrigin[id].number)
			w.Int64(p.lastMoveByOrigin[id].atMs)
		})
	}
	for i := range p.tasks {
		out.encode(recordTask, taskValues+2+boolToInt(p.tasks[i].returns != nil), func(w *msgpack.Writer) {
			p.tasks[i].encode(w)
			w.Int64(p.tasks[i].creditMilli)
			w.Int64(p.tasks[i].stepMs)
			if p.tasks[i].returns != nil {
				w.Value(p.tasks[i].returns)
			}
		})
	}
	for i := range p.payers {
		out.encode(recordPayer, 3, func(w *msgpack.Writer) {
			w.String(p.payers[i].account)
			p.payers[i].total.encode(w)
			p.payers[i].hour.encode(w)
		})
	}
	if p.fairness.loads != nil {
		p.writeLoad(out, tenantLoad{inFlight: p.fairness.inFlight, spent: p.fairness.spent})
		p.fairness.loads.Ascend(func(l tenantLoad) bool {
			p.writeLoad(out, l)
			return true
		})
	}
	p.writeSegments(out, stored)
	for i := range p.schedules {
		p.schedules[i].write(out)
	}
	p.expiryStats.write(out)
	p.outcomes.write(out)
	if p.rateClockUs > 0 {
		out.encode(recordRateClock, 1, func(w *msgpack.Writer) { w.Int64(p.rateClockUs) })
	}
	if p.log != nil {
		out.encode(recordReading, 4, func(w *msgpack.Writer) {
			w.Int64(p.offset)
			w.Int64(p.skipMs)
			w.Uint64(p.missed)
			w.Uint64(p.lastSeekVersion)
		})
	}
}

func (p *partitionState) writeLoad(out *chunkWriter, l tenantLoad) {
	l.spent.pass(p.advancedMs, l.inFlight)
	out.encode(recordLoad, 3, func(w *msgpack.Writer) {
		w.String(l.group)
		w.Int64(l.spent.window)
		w.Int64(l.spent.before)
	})
}

// The number of values in these records. A partition had olderPartitionRecordValues before version 4, and
// oldestPartitionRecordValues in version 1. One that has spilled messages has segmentValues more, and one with a
// lastMigration both of these. A message that has been in other queues has originRecordValues more, and then an
// encrypted one has keyValues more. One with a size has keyValues and sizeValues more, whether it is encrypted or not.
// One from a log has loggedRecordValues.
const (
	partitionRecordValues       = 8
	segmentValues               = 1
	fenceValues                 = 3
	olderPartitionRecordValues  = 7
	oldestPartitionRecordValues = 5
	messageRecordValues         = 13
	sizeValues                  = 1
	originRecordValues          = 3
	segmentRecordValues         = 8
	loggedRecordValues          = messageRecordValues + originRecordValues + keyValues + sizeValues + 1
)

func (m *message) recordKind() uint64 {
	if m.content.evicted != nil {
		return recordHeader
	}
	return recordMessage
}

// recordValues returns how many values encode writes.
func (m *message) recordValues() int {
	values := messageRecordValues
	if m.content.fromLog != nil {
		return loggedRecordValues
	}
	if m.content.previousQueue != nil {
		values += originRecordValues
	}
	switch {
	case m.content.sizeBytes != 0:
		values += keyValues + sizeValues
	case m.content.dataKey != 0:
		values += keyValues
	}
	return values
}

func (m *message) encode(w *msgpack.Writer) {
	w.Uint64(m.seq)
	w.Int64(m.sentMs)
	w.Int64(m.visibleAtMs)
	w.Int64(m.firstReceiveMs)
	w.Int64(m.lastReceiveMs)
	w.Uint64(uint64(m.receives))
	w.Bytes(m.content.messageID[:])
	m.content.writeBody(w)
	w.String(m.content.senderID)
	w.String(m.content.group)
	w.String(m.content.dedupID)
	if l := m.content.fromLog; l != nil {
		w.Int64(l.sentMs)
		w.Uint64(0)
		w.String("")
		w.Uint64(m.content.dataKey)
		w.Uint64(uint64(m.content.sizeBytes))
		w.Uint64(l.seq)
		return
	}
	if o := m.content.previousQueue; o != nil {
		w.Int64(o.sentMs)
		w.Uint64(uint64(o.receives))
		w.String(o.sourceARN)
	}
	if m.content.dataKey != 0 || m.content.sizeBytes != 0 {
		w.Uint64(m.content.dataKey)
	}
	if m.content.sizeBytes != 0 {
		w.Uint64(uint64(m.content.sizeBytes))
	}
}

// encode writes the two values of a partition's id, without an array around them.
func (id PartitionID) encode(w *msgpack.Writer) {
	w.Uint64(id.Queue)
	w.Uint64(uint64(id.Partition))
}

func encodeHandles(w *msgpack.Writer, handles []Handle) {
	w.ArrayLen(len(handles))
	for _, handle := range handles {
		w.ArrayLen(2)
		handle.encode(w)
	}
}
