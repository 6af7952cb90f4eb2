package queue

import (
	"cmp"
	"io"
	"maps"
	"slices"

	"chasqui/backend/queue/sorted"
	"chasqui/node/msgpack"
)

// This file takes a snapshot of the state, and writes it. snapshot_restore.go reads it, and snapshot_chunk.go has its
// framing.

// A snapshot is a sequence of records. Each record is a msgpack array: one of the kinds below, followed by values.
// Sessions, tombstones and partitions are sorted by ID, and expired ones are left out, so equal states give equal
// bytes.
//
// The table lists the records in order. An indented record belongs to the one above it. Values after "|" are optional.
// A record whose values would all be zero is usually left out. "Level" is the slot's protocol version. The table is for
// reference: most records hold the fields of one type, and that type explains them.
//
//	time        now ms
//	usage       hour, records as in billing_usage.go
//	requests    [account, name, payer, action, requests in this hour]; from level 8 on
//	session     id, low water, last ms
//	  result    seq, queue, partition, code, sent, codes, [[seq, receive], ...] | tagged fields
//	    removed a message as in a Result
//	tombstone   queue, partition, dropped ms
//	log         queue, partition, offset of the first message, latest segment number
//	  segment   as below; the recent segments always have their messages
//	partition   queue, partition, settings, last seq, clock ms, drop at ms, last move, stable order from ms
//	            | latest segment number | last migration, splits, last seq at the last split
//	  message   see snapshot_message.go
//	  header    a message with a reference in the place of its body (spill_body.go); from level 10 on
//	  dedup     seq, sent ms, message id, group, dedup id | tagged fields
//	  attempt   id, received ms, visible at ms, [[seq, receive], ...]
//	  fetched   id, until ms, whether it is standalone (source_ids.go); from level 8 on
//	  move      number, seq, target's account, target's name, source ARN
//	            | [replacement, segment, index, whether the record is a header], for a take; from level 13 on
//	  arrival   origin's queue, origin's partition, move number, at ms
//	  task      id, status, target's account, target's name, rate, started ms, to move, moved, failure, credit,
//	            step ms | return policy (from level 10 on)
//	  payer     account, total counters, counters of this hour
//	  load      group, time in flight in the current window and in the previous one, as of clock ms;
//	            the first has the empty group, and is for all messages
//	  segment   number (0 if it is active), messages, bytes, oldest ms, newest ms, checksum, size
//	            | its encoded messages, unless the slot has them on disk
//	  list      messages per segment, horizon ms; ends the segments of the main backlog
//	  delayed   no values; the segments after it have delayed messages
//	  details   [is a body segment, tenant, visible at ms and seq of the first message,
//	            [[body segment, messages, bytes], ...] | division or nil | purge (both from level 13 on)]; precedes each
//	            segment that has details; from level 10 on
//	  contents  first seq, last seq, bitmap of the removed records; precedes a segment; from level 13 on
//	  horizon   whether it is for tenants (else for delayed messages), horizon ms
//	  past      whether it is for tenants (else for the main backlog),
//	            [[[last segment, horizon ms], ...], [[last seq, at ms, delay ms], ...]]; from level 11 on
//	  kept      offset of the active segment, horizon ms, erased until ms; from level 13 on
//	  offset    the offset of a segment's first message; precedes each segment of kept messages
//	  schedule  seq of its message, rule, due time of the latest copy (0 if the next time is known)
//	  expired   messages that expired unread, time of the latest; from level 8 on
//	  outcomes  [moved in, moved out, dead, taken, abandoned, purged]; from level 11 on
//	  rate      clock of the rate limiter in microseconds
//	  gap       end ms, length ms
//	  reserved  id, first seq, seq after the last, until ms, visibility ms, claimed messages; from level 13 on
//	  reader    offset in the log, skip before ms, missed, version of the latest seek; only if the partition reads a log
//	move pause  backup, until ms | all
//	slot gap    end ms, length ms
//	skipped     how many numbers a new partition skips
//	floor       version of the catalog | shard of the catalog
//	migrant     queue, partition, migration, state, since ms; its partitions, if any, are among those above
//	  part      a piece of the imported data
//	  arriving  queue and partition in the IDs of the segments below
//	    segment as above
//
// Each version of the format has added values, which all older versions lack:
//
//	version 6   usage, payers, sizes of messages, names in settings
//	version 5   data keys
//	version 4   stable order from ms
//	version 3   loads
//	version 2   removed messages, moves, arrivals, tasks, drop at ms, last move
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
	recordLogReader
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
	recordGap
	recordSlotGap
	recordSegmentContents
	recordRemovedOffsets
	recordReservation
	recordKept
	recordKeptOffset
)

// moveRecordValues is the number of values in a recordMove, unless a take has started the move.
const moveRecordValues = 5

// Snapshot is the content of a State at one moment. WriteTo may run while the State applies further commands.
type Snapshot struct {
	nowMs          int64
	sessions       []capturedSession
	tombstones     []tombstone
	partitions     []partitionState
	logs           []messageLog
	usage          []usageChunk
	requestCounts  map[RequestCount]uint64
	segmentsOnDisk bool // State.SegmentsOnDisk
	old            oldRules
	migrants       []capturedMigrant
	versionFloors  versionFloors
	movePause      movePause
	skippedNumbers uint64
	gap            timeGap
}

// capturedSession is what a snapshot has of a session.
type capturedSession struct {
	id, lowWater uint64
	lastMs       int64
	results      sorted.Set[cachedResult]
}

type tombstone struct {
	id        PartitionID
	droppedMs int64
}

// Snapshot captures the state. It copies no message, because the snapshot and the state share copy-on-write sets. So it
// takes well under a microsecond for each partition and session, however many messages they hold. It never returns an
// error.
func (s *State) Snapshot() (*Snapshot, error) {
	snapshot := &Snapshot{
		nowMs:          s.nowMs,
		segmentsOnDisk: s.SegmentsOnDisk,
		old:            s.old,
		usage:          slices.Clone(s.usage),
		requestCounts:  maps.Clone(s.requestCounts),
		sessions:       make([]capturedSession, 0, len(s.sessions)),
		partitions:     make([]partitionState, 0, len(s.partitions)),
		versionFloors:  s.versionFloors,
		movePause:      s.movePause,
		skippedNumbers: s.skippedNumbers,
		gap:            s.gap,
	}
	for id, session := range s.sessions {
		if !session.expired(s.nowMs) {
			snapshot.sessions = append(snapshot.sessions, capturedSession{
				id: id, lowWater: session.lowWater, lastMs: session.lastMs, results: session.results.Clone(),
			})
		}
	}
	for id := range s.tombstones {
		if s.isDropped(id) { // false if the tombstone has expired
			snapshot.tombstones = append(snapshot.tombstones, tombstone{id: id, droppedMs: s.tombstones[id]})
		}
	}
	for _, id := range s.Partitions() { // IDs are cheaper to sort than the large structs, which WriteTo needs in order
		snapshot.partitions = append(snapshot.partitions, s.partitions[id].capture())
	}
	for _, l := range s.logs {
		snapshot.logs = append(snapshot.logs, l.capture())
	}
	for unit, migrating := range s.migrants {
		snapshot.addMigrant(unit, migrating)
	}
	return snapshot, nil
}

// capture returns a copy of the partition's replicated state that later commands do not change.
func (p *partition) capture() partitionState {
	state := p.partitionState
	state.tiers = p.tiers.clone()
	state.dedup = dedupTable{entries: p.dedup.entries.Clone()} // without the lookup map, which Restore rebuilds
	state.attempts = attemptTable{entries: p.attempts.entries.Clone()}
	state.sourceIDs = p.sourceIDs.capture()
	state.moves = p.moves.Clone()
	state.payers = slices.Clone(p.payers)
	state.lastMoveByOrigin = maps.Clone(p.lastMoveByOrigin)
	state.fairness.loads = p.fairness.loads.Clone()
	if p.reservation != nil {
		state.reservation = new(*p.reservation)
	}
	return state
}

// Release frees the captured state. The snapshot must not be used afterwards.
func (s *Snapshot) Release() { *s = Snapshot{} }

// WriteTo writes the state in the format that Restore reads, and returns the number of bytes written.
func (s *Snapshot) WriteTo(to io.Writer) (int64, error) {
	slices.SortFunc(s.sessions, func(a, b capturedSession) int { return cmp.Compare(a.id, b.id) })
	slices.SortFunc(s.tombstones, func(a, b tombstone) int { return a.id.Compare(b.id) })
	slices.SortFunc(s.partitions, func(a, b partitionState) int { return a.id.Compare(b.id) })

	out := newChunkWriter(to)
	out.old = s.old
	out.encode(recordTime, 1, func(w *msgpack.Writer) { w.Int64(s.nowMs) })
	for _, chunk := range s.usage {
		out.encode(recordUsage, 2, func(w *msgpack.Writer) {
			w.Int64(chunk.hour)
			w.Bytes(chunk.records)
		})
	}
	for _, count := range sortedRequestCounts(s.requestCounts) {
		out.encode(recordRequestCount, 1, func(w *msgpack.Writer) { w.Value(&count) })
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
	s.gap.write(out, recordSlotGap)
	if s.skippedNumbers > 0 {
		out.encode(recordSkipped, 1, func(w *msgpack.Writer) { w.Uint64(s.skippedNumbers) })
	}
	s.versionFloors.write(out)
	slices.SortFunc(s.migrants, func(a, b capturedMigrant) int { return a.unit.Compare(b.unit) })
	for i := range s.migrants {
		s.migrants[i].write(out, s.segmentsOnDisk)
	}
	return out.finish()
}

// encode adds a record of the given kind. write must write exactly the given number of values.
func (w *chunkWriter) encode(kind uint64, values int, write func(*msgpack.Writer)) {
	w.add(func(record *msgpack.Writer) {
		record.ArrayLen(values + 1)
		record.Uint64(kind)
		write(record)
	})
}

// write adds the floors that are set (migrate.go). The number of shard 0 is left out.
func (f *versionFloors) write(out *chunkWriter) {
	for shard, floor := range f {
		if floor == 0 {
			continue
		}
		values := 1
		if shard > 0 {
			values++
		}
		out.encode(recordFloor, values, func(w *msgpack.Writer) {
			w.Uint64(floor)
			if shard > 0 {
				w.Uint64(uint64(shard))
			}
		})
	}
}

// cachedResultValues is the number of values in a recordCachedResult without tagged fields.
const cachedResultValues = 7

func (s *capturedSession) write(out *chunkWriter) {
	out.encode(recordSession, 3, func(w *msgpack.Writer) {
		w.Uint64(s.id)
		w.Uint64(s.lowWater)
		w.Int64(s.lastMs)
	})
	for cached := range s.results.Ascend {
		values := cachedResultValues
		if cached.extras != (ResultExtras{}) {
			values++
		}
		out.encode(recordCachedResult, values, func(w *msgpack.Writer) {
			w.Uint64(cached.seq)
			cached.partition.encode(w)
			w.Uint64(uint64(cached.code))
			encodeSent(w, cached.sent)
			encodeCodes(w, cached.codes)
			encodeHandles(w, cached.delivered)
			if values > cachedResultValues {
				w.Tagged(resultTags, new(cached.extras))
			}
		})
		for i := range cached.removed {
			out.encode(recordRemovedMessage, 1, cached.removed[i].encode)
		}
	}
}

// write adds the partition with all its records. If onDisk is true, the slot has the closed segments on disk, and the
// snapshot gets only references to them.
func (p *partitionState) write(out *chunkWriter, onDisk bool) {
	p.writePartitionRecord(out)
	for m := range p.messages.Ascend {
		out.encode(m.recordKind(), m.form().values, m.encode)
	}
	p.writeDedupAndAttempts(out)
	p.sourceIDs.write(out)
	p.writeMoves(out)
	p.writeTasks(out)
	for i := range p.payers {
		out.encode(recordPayer, 3, func(w *msgpack.Writer) {
			w.String(p.payers[i].name)
			w.Value(&p.payers[i].total)
			w.Value(&p.payers[i].thisHour)
		})
	}
	if p.fairness.loads.Len() > 0 { // first the load of all messages, and then that of each message group
		p.writeLoad(out, tenantLoad{inFlight: p.fairness.inFlight, processingTime: p.fairness.processingTime})
		for l := range p.fairness.loads.Ascend {
			p.writeLoad(out, l)
		}
	}
	p.writeSegments(out, onDisk)
	for i := range p.schedules {
		p.schedules[i].write(out)
	}
	p.expiryStats.write(out)
	p.outcomes.write(out)
	p.gap.write(out, recordGap)
	p.reservation.write(out)
	if p.rateClockUs > 0 {
		out.encode(recordRateClock, 1, func(w *msgpack.Writer) { w.Int64(p.rateClockUs) })
	}
	if p.log != nil {
		out.encode(recordLogReader, 4, func(w *msgpack.Writer) {
			w.Int64(p.logOffset)
			w.Int64(p.skipBeforeMs)
			w.Uint64(p.missedInLog)
			w.Uint64(p.lastSeekVersion)
		})
		p.removedInLog.write(out)
	}
}

// writeLoad adds the recent time in flight of one message group (fair.go). It first advances its copy of the meter to
// the partition's clock, so that equal states give equal bytes.
func (p *partitionState) writeLoad(out *chunkWriter, l tenantLoad) {
	l.processingTime.advance(p.clockMs, l.inFlight)
	out.encode(recordLoad, 3, func(w *msgpack.Writer) {
		w.String(l.group)
		w.Int64(l.processingTime.currentMs)
		w.Int64(l.processingTime.previousMs)
	})
}

// The number of values in the records of a partition, a segment and a task.
const (
	// A partition has partitionRecordValues. Two optional sections follow, and the second needs the first.
	partitionRecordValues = 8
	lastSegmentValues     = 1
	migrationValues       = 3
	// A partition had olderPartitionRecordValues before version 4, and oldestPartitionRecordValues in version 1.
	olderPartitionRecordValues  = 7
	oldestPartitionRecordValues = 5
	// A segment has segmentRecordValues, or one less without its messages.
	segmentRecordValues = 8
	// A task has its values in a Result, and two for its rate limit. Its ReturnPolicy may follow.
	taskRecordValues = taskValues + 2
)

func (p *partitionState) writePartitionRecord(out *chunkWriter) {
	withMigration := p.lastMigration > 0 || p.splitState != splitState{}
	withLastSegment := p.lastSegment > 0 || withMigration
	values := partitionRecordValues
	if withLastSegment {
		values += lastSegmentValues
	}
	if withMigration {
		values += migrationValues
	}
	out.encode(recordPartition, values, func(w *msgpack.Writer) {
		p.id.encode(w)
		w.Value(&p.settings)
		w.Uint64(p.lastSeq)
		w.Int64(p.clockMs)
		w.Int64(p.dropAtMs)
		w.Uint64(p.lastMove)
		w.Int64(p.stableOrderFromMs)
		if withLastSegment {
			w.Uint64(p.lastSegment)
		}
		if withMigration {
			w.Uint64(p.lastMigration)
			w.Uint64(uint64(p.splitState.splitsProcessed))
			w.Uint64(p.splitState.lastSeqAtSplit)
		}
	})
}

// dedupValues is the number of values in a recordDedup without tagged fields.
const dedupValues = 5

func (p *partitionState) writeDedupAndAttempts(out *chunkWriter) {
	var entry dedupEntry // dedupTags moves it to the heap, so all entries share the variable
	for entry = range p.dedup.entries.Ascend {
		values := dedupValues
		if dedupTags.AnySet(&entry) {
			values++
		}
		out.encode(recordDedup, values, func(w *msgpack.Writer) {
			w.Uint64(entry.seq)
			w.Int64(entry.sentMs)
			w.Bytes(entry.messageID[:])
			w.String(entry.key.group)
			w.String(entry.key.id)
			if values > dedupValues {
				w.Tagged(dedupTags, &entry)
			}
		})
	}
	for a := range p.attempts.entries.Ascend {
		out.encode(recordAttempt, 4, func(w *msgpack.Writer) {
			w.String(a.id)
			w.Int64(a.receivedMs)
			w.Int64(a.visibleAtMs)
			encodeHandles(w, a.delivered)
		})
	}
}

// writeMoves adds the unfinished moves to other queues, and then the latest move from each other partition.
func (p *partitionState) writeMoves(out *chunkWriter) {
	for m := range p.moves.Ascend {
		values := moveRecordValues
		if m.taken != nil {
			values++
		}
		out.encode(recordMove, values, func(w *msgpack.Writer) {
			w.Uint64(m.number)
			w.Uint64(m.seq)
			w.String(m.target.Account)
			w.String(m.target.Name)
			w.String(m.sourceARN)
			if m.taken != nil {
				w.Value(m.taken)
			}
		})
	}
	for _, id := range slices.SortedFunc(maps.Keys(p.lastMoveByOrigin), PartitionID.Compare) {
		out.encode(recordArrival, 4, func(w *msgpack.Writer) {
			id.encode(w)
			w.Uint64(p.lastMoveByOrigin[id].number)
			w.Int64(p.lastMoveByOrigin[id].atMs)
		})
	}
}

func (p *partitionState) writeTasks(out *chunkWriter) {
	for i := range p.tasks {
		task := &p.tasks[i]
		values := taskRecordValues
		if task.policy != nil {
			values++
		}
		out.encode(recordTask, values, func(w *msgpack.Writer) {
			w.Value(task)
			w.Int64(task.creditMilli)
			w.Int64(task.stepMs)
			if task.policy != nil {
				w.Value(task.policy)
			}
		})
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
