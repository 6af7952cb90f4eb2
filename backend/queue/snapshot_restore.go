package queue

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"

	"chasqui/node/msgpack"
)

// This file rebuilds a State from a snapshot, one record at a time. snapshot.go lists the records. Indexes are not in
// the snapshot: adding the messages rebuilds them.
//
// A msgpack.Reader remembers its first error, and then returns zero values. So each function here reads a whole record,
// and checks r.Err before it uses the values. It reports an invalid record with r.Fail.

// recordValuesMax bounds the number of values in a record.
const recordValuesMax = storedValuesMax + 1

// recordBytesMax bounds one record of a snapshot; the largest is a message.
const recordBytesMax = BodyBytesMax + AttributesBytesMax + SystemAttributesBytesMax + 8<<10

// Restore replaces the whole state by that of a snapshot. It drops the old state first, so that both need not fit into
// memory. After an error the state is empty. The error wraps ErrBadSnapshot if the bytes are damaged or not a snapshot.
// A snapshot does not have the level, so a restored state follows today's rules until the caller calls SetLevel.
func (s *State) Restore(from io.Reader) error {
	s.reset()
	if err := s.restore(from); err != nil {
		s.reset()
		return err
	}
	s.old = oldRules{} // otherwise SetLevel could take the level for a raised one, and reset restored counts
	s.SetLevel(anyLevel)
	return nil
}

func (s *State) restore(from io.Reader) error {
	chunks, err := newChunkReader(from)
	if err != nil {
		return err
	}
	rs := restorer{state: s}
	for {
		record, err := chunks.next(recordBytesMax)
		// io.EOF alone is the regular end. The error for a truncated snapshot may wrap io.EOF too, with ErrBadSnapshot.
		if errors.Is(err, io.EOF) && !errors.Is(err, ErrBadSnapshot) {
			return nil
		}
		if err != nil {
			return err
		}
		if err := rs.readRecord(record); err != nil {
			return fmt.Errorf("%w: record %d: %w", ErrBadSnapshot, chunks.recordCount, err)
		}
	}
}

// restorer is the progress of a Restore. Many records belong to an earlier one, such as a message to its partition. The
// fields hold the latest such owner of each kind, and are nil before the first.
type restorer struct {
	state *State
	// hasTime is true once the first record, which has the replicated time, has been read.
	hasTime bool
	// session is the current session. cached is a copy of its latest cached result.
	sessionID uint64
	session   *session
	cached    *cachedResult
	// partition is the current partition. lastMove is the latest move number that it had assigned, as its record says.
	partition *partition
	lastMove  uint64
	// log is the message log to which the next segments (batches of messages for the disk) belong. All logs come before
	// the first partition, whose record resets this field to nil.
	log *messageLog
	// inDelayedSegments is true if the next segments have delayed messages.
	inDelayedSegments bool
	// next has the fields of the next segment that come in records of their own.
	next segment
	// nextKeptOffset is 0 unless the next segment has kept messages.
	nextKeptOffset int64
	// migrant is the current migrant: a copy of a partition that is migrating between slots (migrate.go). arrivingList is
	// the migrant's segment list to which the next segments belong.
	migrant      *migrant
	arrivingList *segmentList
}

// recordsOfPartition are the kinds of records that always belong to the current partition. The functions that read them
// can rely on restorer.partition.
var recordsOfPartition = []uint64{
	recordMessage, recordHeader, recordDedup, recordAttempt, recordFetched, recordMove, recordArrival, recordTask,
	recordLoad, recordPayer, recordSegmentList, recordHorizon, recordPastSettings, recordDelayedSegments,
	recordLogReader, recordRemovedOffsets, recordRateClock, recordExpiryStats, recordOutcomes, recordSchedule,
	recordGap, recordReservation, recordKept,
}

// readRecordStart reads the kind of a record, and how many values follow it.
func readRecordStart(r *msgpack.Reader) (kind uint64, values int) {
	values = r.ArrayLen(recordValuesMax) - 1
	return r.Uint64(), values
}

// readRecord adds one record to the state. It keeps no reference to the record's bytes.
func (rs *restorer) readRecord(data []byte) error {
	r := msgpack.NewReader(data)
	kind, values := readRecordStart(&r)
	if !rs.hasTime && kind != recordTime {
		r.Fail("the first record is of kind %d, want %d", kind, recordTime)
	}
	if rs.partition == nil && slices.Contains(recordsOfPartition, kind) {
		r.Fail("record of kind %d without a partition", kind)
		return r.Err()
	}
	// expect fails unless the record has want values, or one of the alternatives.
	expect := func(want int, alternatives ...int) {
		if values != want && !slices.Contains(alternatives, values) {
			r.Fail("record of kind %d has %d values, want %d", kind, values, want)
		}
	}

	switch kind {
	case recordTime:
		expect(1)
		rs.state.nowMs = r.Int64()
		rs.hasTime = true
	case recordSession:
		expect(3)
		rs.readSession(&r)
	case recordCachedResult:
		expect(cachedResultValues, cachedResultValues+1)
		rs.readCachedResult(&r, values)
	case recordTombstone:
		expect(3)
		id := decodePartitionID(&r)
		rs.state.tombstones[id] = r.Int64()
	case recordRemovedMessage:
		expect(1)
		rs.readRemovedMessage(&r)
	case recordPartition:
		expect(partitionRecordValues, partitionRecordValues+lastSegmentValues,
			partitionRecordValues+lastSegmentValues+migrationValues, olderPartitionRecordValues, oldestPartitionRecordValues)
		rs.readPartition(&r, values)
	case recordMessage, recordHeader:
		rs.readMessage(&r, kind, values)
	case recordSegmentDetails:
		expect(1)
		rs.next.details = &segmentDetails{}
		r.Value(rs.next.details)
	case recordSegmentContents:
		expect(3)
		rs.readSegmentContents(&r)
	case recordHorizon:
		expect(2)
		rs.readHorizon(&r)
	case recordPastSettings:
		expect(2)
		rs.readPastSettings(&r)
	case recordDedup:
		expect(dedupValues, dedupValues+1)
		rs.readDedup(&r, values)
	case recordAttempt:
		expect(4)
		rs.readAttempt(&r)
	case recordFetched:
		expect(3)
		rs.readFetched(&r)
	case recordMove:
		expect(moveRecordValues, moveRecordValues+1)
		rs.readMove(&r, values)
	case recordArrival:
		expect(4)
		rs.readArrival(&r)
	case recordTask:
		expect(taskRecordValues, taskRecordValues+1)
		rs.readTask(&r, values)
	case recordLoad:
		expect(3)
		rs.readLoad(&r)
	case recordUsage:
		expect(2)
		rs.readUsage(&r)
	case recordRequestCount:
		expect(1)
		var count RequestCount
		r.Value(&count)
		rs.state.requestCounts[count.key()] = count.Requests
	case recordPayer:
		expect(3)
		rs.readPayer(&r)
	case recordSegment:
		expect(segmentRecordValues, segmentRecordValues-1) // one less if its messages are on disk
		rs.readSegment(&r, values)
	case recordSegmentList:
		expect(2)
		rs.readSegmentList(&r)
	case recordLog:
		expect(4)
		rs.readLog(&r)
	case recordLogReader:
		expect(4)
		rs.readLogReader(&r)
	case recordRemovedOffsets:
		expect(2)
		rs.readRemovedOffsets(&r)
	case recordFloor:
		expect(1, 2)
		rs.readFloor(&r, values)
	case recordMigrant:
		expect(5)
		rs.readMigrant(&r)
	case recordPart:
		expect(1)
		rs.readPart(&r)
	case recordArriving:
		expect(2)
		rs.readArriving(&r)
	case recordRateClock:
		expect(1)
		rs.partition.rateClockUs = r.Int64()
	case recordExpiryStats:
		expect(2)
		rs.partition.expiryStats = expiryStats{expiredUnread: r.Uint64(), lastExpiryMs: r.Int64()}
	case recordOutcomes:
		expect(1)
		r.Value(&rs.partition.outcomes)
	case recordSchedule:
		expect(3)
		rs.readSchedule(&r)
	case recordDelayedSegments:
		expect(0)
		rs.inDelayedSegments = true
	case recordGap:
		expect(2)
		rs.partition.gap = readGap(&r)
	case recordReservation:
		expect(reservationValues)
		rs.partition.reservation = readReservation(&r)
	case recordKept:
		expect(3)
		rs.readKept(&r)
	case recordKeptOffset:
		expect(1)
		rs.nextKeptOffset = r.Int64()
	case recordSlotGap:
		expect(2)
		rs.state.gap = readGap(&r)
	case recordSkipped:
		expect(1)
		rs.state.skippedNumbers = r.Uint64()
	case recordMovePause:
		expect(2, 3)
		rs.state.movePause = movePause{backup: r.Uint64(), untilMs: r.Int64()}
		if values > 2 {
			rs.state.movePause.all = r.Bool()
		}
	default:
		r.Fail("unknown kind %d", kind)
	}
	return r.Finish()
}

// readFloor reads the version floor for one shard of the catalog; see versionFloors in migrate.go.
func (rs *restorer) readFloor(r *msgpack.Reader, values int) {
	floor := r.Uint64()
	var shard uint64
	if values > 1 {
		shard = r.Uint64()
	}
	if shard > ShardsMax {
		r.Fail("there is no shard %d", shard)
		return
	}
	rs.state.versionFloors[shard] = floor
}

func (rs *restorer) readSession(r *msgpack.Reader) {
	rs.sessionID = r.Uint64()
	rs.session = newSession()
	rs.session.lowWater = r.Uint64()
	rs.session.lastMs = r.Int64()
	rs.cached = nil
	if rs.state.sessions[rs.sessionID] != nil {
		r.Fail("session %d comes twice", rs.sessionID)
		return
	}
	rs.state.sessions[rs.sessionID] = rs.session
}

func (rs *restorer) readCachedResult(r *msgpack.Reader, values int) {
	seq := r.Uint64()
	cached := cachedResult{
		seq: seq, partition: decodePartitionID(r), code: decodeCode(r),
		sent: decodeSent(r), codes: decodeCodes(r), delivered: decodeHandles(r),
	}
	if values > cachedResultValues {
		cached.extras = r.TaggedValue(resultTags)
	}
	switch {
	case r.Err() != nil:
	case rs.session == nil:
		r.Fail("result of seq %d without a session", seq)
	case rs.session.results.Has(cached):
		r.Fail("two results of seq %d of session %d", seq, rs.sessionID)
	default:
		rs.session.results.ReplaceOrInsert(cached)
		rs.cached = &cached
	}
}

// readRemovedMessage reads a message of an at-most-once queue that exists only in the session's latest cached result.
func (rs *restorer) readRemovedMessage(r *msgpack.Reader) {
	var m Message
	m.decode(r)
	switch {
	case r.Err() != nil:
	// A result has either the handles of delivered messages, or removed messages.
	case rs.cached == nil || len(rs.cached.delivered) > 0 || len(rs.cached.removed) >= BatchMax:
		r.Fail("message %d taken by no receive, or by one of %d messages", m.Seq, BatchMax)
	default:
		m.Detach()
		rs.cached.removed = append(rs.cached.removed, m)
		rs.session.results.ReplaceOrInsert(*rs.cached)
		rs.session.removedBytes += int64(m.storedSize())
	}
}

// readPartition reads a partition's record, which has the given number of values. Older versions of the format have
// fewer.
func (rs *restorer) readPartition(r *msgpack.Reader, values int) {
	id := decodePartitionID(r)
	var settings Settings
	r.Value(&settings)
	p := newPartition(id, settings, 0, &rs.state.memory) // its clock is set below
	p.lastSeq = r.Uint64()
	p.clockMs = r.Int64()
	if values > oldestPartitionRecordValues {
		p.dropAtMs = r.Int64()
		p.lastMove = r.Uint64()
	}
	if values > olderPartitionRecordValues {
		p.stableOrderFromMs = r.Int64()
	}
	if values > partitionRecordValues {
		p.lastSegment = r.Uint64()
	}
	if values > partitionRecordValues+lastSegmentValues {
		p.lastMigration = r.Uint64()
		p.splitState = splitState{splitsProcessed: r.Uint16(), lastSeqAtSplit: r.Uint64()}
	}
	switch {
	case r.Err() != nil:
	case settings.check() != nil:
		r.Fail("partition %v: %v", id, settings.check())
	case rs.state.partitions[id] != nil:
		r.Fail("partition %v comes twice", id)
	default:
		rs.partition = p
		rs.lastMove = p.lastMove
		rs.log = nil
		rs.inDelayedSegments = false
		rs.state.partitions[id] = p
		rs.state.markChanged(id)
		rs.state.attachToLog(p)
	}
}

func (rs *restorer) readMessage(r *msgpack.Reader, kind uint64, values int) {
	p := rs.partition
	m := p.decodeMessage(r, kind, values)
	switch {
	case r.Err() != nil:
	case m.assignedSeq() > p.lastSeq || !p.sortsAfterResident(&m):
		r.Fail("message %d of %d ms is out of order, last seq is %d", m.seq, m.sentMs, p.lastSeq)
	default:
		p.add(&m)
	}
}

func (rs *restorer) readDedup(r *msgpack.Reader, values int) {
	entry := dedupEntry{seq: r.Uint64(), sentMs: r.Int64()}
	r.BytesInto(entry.messageID[:])
	entry.key = dedupKey{group: r.String(NameBytesMax), id: r.String(NameBytesMax)}
	if values > dedupValues {
		r.Tagged(dedupTags, &entry)
	}
	switch {
	case r.Err() != nil:
	case rs.partition.dedup.has(&entry):
		r.Fail("deduplication ID %q or its seq %d comes twice", entry.key.id, entry.seq)
	default:
		rs.partition.dedup.add(entry)
	}
}

func (rs *restorer) readAttempt(r *msgpack.Reader) {
	a := attempt{id: r.String(NameBytesMax), receivedMs: r.Int64(), visibleAtMs: r.Int64(), delivered: decodeHandles(r)}
	switch {
	case r.Err() != nil:
	case rs.partition.attempts.has(a.id):
		r.Fail("attempt %q comes twice", a.id)
	default:
		rs.partition.attempts.add(a)
	}
}

// readMove reads an unfinished move to another queue. Its message was restored as visible, and is now marked for the
// move again.
func (rs *restorer) readMove(r *msgpack.Reader, values int) {
	number := r.Uint64()
	seq := r.Uint64()
	target := Target{Account: r.String(NameBytesMax), Name: r.String(NameBytesMax)}
	mv := move{number: number, target: target, sourceARN: r.String(NameBytesMax)}
	if values > moveRecordValues {
		mv.taken = &takenMove{}
		r.Value(mv.taken)
		mv.taken.replacement = mv.taken.replacement.clone()
	}
	if r.Err() != nil {
		return
	}
	p := rs.partition
	var previous uint64
	if latest, ok := p.moves.Max(); ok {
		previous = latest.number
	}
	m, ok := p.get(seq)
	movable := ok && !m.isMoving() && !m.hidden(p.clockMs)
	if !movable || number <= previous || number > rs.lastMove {
		r.Fail("move %d (after %d, the last is %d) of message %d, which cannot move", number, previous, rs.lastMove, seq)
		return
	}
	// startMove demands a number above p.lastMove. So lower p.lastMove for the call, and restore it afterwards.
	p.lastMove = previous
	p.startMove(m, mv)
	p.lastMove = rs.lastMove
	rs.state.trackWork(p.id) // so that the leader continues the move
}

// readArrival reads the latest move that has arrived from another partition.
func (rs *restorer) readArrival(r *msgpack.Reader) {
	id := decodePartitionID(r)
	a := arrival{number: r.Uint64(), atMs: r.Int64()}
	if r.Err() == nil {
		rs.partition.setLastMove(id, a)
	}
}

// readTask reads a move task. The newest comes first, and only that one can be running.
func (rs *restorer) readTask(r *msgpack.Reader, values int) {
	var t TaskState
	r.Value(&t)
	t.creditMilli = r.Int64()
	t.stepMs = r.Int64()
	if values > taskRecordValues {
		t.policy = &ReturnPolicy{}
		r.Value(t.policy)
	}
	p := rs.partition
	switch {
	case r.Err() != nil:
	case len(p.tasks) == TasksMax || (len(p.tasks) > 0 && t.Status == TaskRunningStatus):
		r.Fail("task %x comes after %d others", t.ID, len(p.tasks))
	default:
		p.tasks = append(p.tasks, t)
		rs.state.trackWork(p.id)
	}
}

// readUsage reads a chunk of billing records. It validates them now, because they are later sent to clients without
// being decoded.
func (rs *restorer) readUsage(r *msgpack.Reader) {
	chunk := usageChunk{hour: r.Int64(), records: bytes.Clone(r.Bytes(recordBytesMax))}
	if _, err := DecodeUsage(chunk.records); err != nil {
		r.Fail("usage in hour %d: %v", chunk.hour, err)
		return
	}
	rs.state.usage = append(rs.state.usage, chunk)
}

func (rs *restorer) readPayer(r *msgpack.Reader) {
	payer := payer{name: r.String(NameBytesMax)}
	r.Value(&payer.total)
	r.Value(&payer.thisHour)
	switch {
	case r.Err() != nil:
	// A partition has up to payersMax accounts and rolesMax IAM roles, and two more payers: OtherPayers and the queue's
	// own account. The new payer is not in the list yet, so the list may have at most payersMax+rolesMax+1.
	case len(rs.partition.payers) > payersMax+rolesMax+1:
		r.Fail("more than %d payers", payersMax+rolesMax)
	default:
		rs.partition.payers = append(rs.partition.payers, payer)
	}
}

// readLoad reads the load of one message group: how long its messages were in flight in the current time window and in
// the one before (fair.go). The group may already have an entry in fairness.loads, because restoring a message in
// flight creates one.
func (rs *restorer) readLoad(r *msgpack.Reader) {
	group := r.String(NameBytesMax)
	currentMs := r.Int64()
	previousMs := r.Int64()
	p := rs.partition
	switch {
	case r.Err() != nil:
	case group == "": // the total of all messages
		p.fairness.processingTime = meter{atMs: p.clockMs, currentMs: currentMs, previousMs: previousMs}
	default:
		known, ok := p.fairness.loads.Get(tenantLoad{group: group})
		if !ok && p.tenants[group] == nil {
			r.Fail("load of group %q, which has no message in flight or visible", group)
			return
		}
		known.group = group
		known.processingTime = meter{atMs: p.clockMs, currentMs: currentMs, previousMs: previousMs}
		p.fairness.loads.ReplaceOrInsert(known)
	}
}

func decodePartitionID(r *msgpack.Reader) PartitionID {
	return PartitionID{Queue: r.Uint64(), Partition: r.Uint16()}
}

func decodeHandles(r *msgpack.Reader) []Handle {
	n := r.ArrayLen(BatchMax)
	if n == 0 {
		return nil
	}
	handles := make([]Handle, n)
	for i := range handles {
		r.ArrayExactly(2)
		handles[i] = decodeHandle(r)
	}
	return handles
}
