package queue

import (
	"cmp"
	"fmt"
	"math"
	"slices"
)

// A scan lists the messages of a partition without receiving them, wherever they are. It is the only way in which
// operators read messages. inspect_query.go defines its queries and pages.
//
// A scan is ordered by sequence number, which a message keeps when it is spilled or reloaded. So a page is a merge of
// the resident messages and of the segments whose ranges reach beyond the position:
//
//	                 position                   end of the page
//	resident      . . . . | . .      .     .    . . | . . . . .
//	main backlog  [  ][   | ][    ][     ]          |
//	tenant a         [    |      ]    [             |    ]
//	delayed               |    [               ]    |  [     ]
//
// The page ends when it is full, or when it has read scanReadBytes. Segments overlap only if their messages were in
// memory at the same time. That bounds how much each page must read again.
//
// A deferred message (delay.go) is listed in the order of its send. It gets a new sequence number when it is due, so a
// scan from the oldest message may list it twice, and one from the newest may miss it.

// scanReadBytes is about how many bytes of segments one page reads.
const scanReadBytes = 32 << 20

// Scanner reads one partition as it was at one moment. It has a copy of the partition, so it can read segments from the
// disk while the State applies further commands. It is not safe for concurrent use.
type Scanner struct {
	// p is nil if the slot does not have the partition.
	p     *partition
	nowMs int64
	// learned has the segments whose ranges of sequence numbers were unknown until this Scanner read them.
	learned []segment
}

// Scanner returns a Scanner for partition id at nowMs. It copies no message. A deleted queue has no messages.
func (s *State) Scanner(id PartitionID, nowMs int64) *Scanner {
	scanner := &Scanner{nowMs: max(nowMs, s.nowMs)}
	p := s.inspectablePartition(id) // also finds a partition that is migrating
	if p == nil || p.softDeleted() {
		return scanner
	}
	scanner.p = &partition{partitionState: partitionState{
		id: id, settings: p.settings, lastSeq: p.lastSeq, lastSegment: p.lastSegment, gap: p.gap,
		splitState: p.splitState, schedules: p.schedules, tiers: p.tiers.clone(),
	}}
	if p.log != nil {
		log := *p.log
		log.segments = log.segments.clone()
		scanner.p.log = &log
	}
	return scanner
}

// Learn keeps what a Scanner has found out about the segments of earlier releases, so that the next one need not read
// them all again. It changes no replicated state.
func (s *State) Learn(scanner *Scanner) {
	for _, learned := range scanner.learned {
		for _, l := range s.segmentListsOf(scanner.p.id) {
			if seg, ok := l.atPosition(learned.position); ok && seg.number == learned.number {
				seg.seqs = learned.seqs
				l.closed.ReplaceOrInsert(seg)
			}
		}
	}
}

// Page returns the page that q asks for. The messages share memory with the state, and their bodies may still be on
// disk (Evictable).
//
// readRecords reads a segment that is not in memory. If it returns no bytes, the page lacks the segment's messages, and
// is Incomplete. An error of readRecords ends the page, and is returned.
func (s *Scanner) Page(q *ScanQuery, readRecords RecordReader) (*ScanPage, error) {
	b, err := s.build(q, readRecords)
	if err != nil {
		return nil, err
	}
	b.page.Messages = make([]Scanned, len(b.found))
	for i := range b.found {
		b.page.Messages[i] = b.toScanned(&b.found[i])
	}
	return &b.page, nil
}

// pageBuilder collects one page.
//
// A rank is a message's place in the order of the scan: its sequence number, or the complement of that if the newest
// message comes first. The page covers the ranks above after, up to and including end.
type pageBuilder struct {
	*Scanner
	query       *ScanQuery
	readRecords RecordReader
	// ids and seqs are those of the query, as sets.
	ids  map[[16]byte]bool
	seqs map[uint64]bool

	after, end uint64
	found      []candidate
	// examined has the ranks of all messages that were compared with the query.
	examined  []uint64
	bytesRead int
	page      ScanPage
}

// candidate is a selected message.
type candidate struct {
	message
	rank     uint64
	position ScanPosition
	// spilled is true if the message is in a segment of the partition. It is record number index of that segment.
	spilled bool
	segment uint64
	index   int
}

// noEnd is the end of a page that covers all remaining messages.
const noEnd = math.MaxUint64

func (s *Scanner) build(q *ScanQuery, readRecords RecordReader) (*pageBuilder, error) {
	b := &pageBuilder{Scanner: s, query: q, readRecords: readRecords, ids: setOf(q.IDs), seqs: setOf(q.Seqs)}
	b.page = ScanPage{Next: q.After, Splits: AllSplits}
	b.page.Next.StartedMs = cmp.Or(q.After.StartedMs, s.nowMs)
	if s.p == nil {
		b.page.Done = true
		b.page.Absent = true
		return b, nil
	}
	if q.States == OnlyDeleted {
		return b, b.scanKept()
	}
	if s.p.settings.FIFO {
		b.page.Splits = s.p.splitsProcessed
	}

	// The unread messages of a log are newer than the partition's own.
	parts := []func() (done bool, err error){b.scanPartition, b.scanLog}
	if q.Newest {
		slices.Reverse(parts)
	}
	for i, part := range parts {
		done, err := part()
		if err != nil || !done {
			return b, err
		}
		if i == 0 && len(b.found) > 0 && s.p.lag() > 0 {
			return b, nil // a page has messages of only one part
		}
	}
	b.page.Done = true
	return b, nil
}

func setOf[T comparable](list []T) map[T]bool {
	set := make(map[T]bool, len(list))
	for _, element := range list {
		set[element] = true
	}
	return set
}

// rankOf converts a sequence number to a rank, or a rank to a sequence number.
func (b *pageBuilder) rankOf(seq uint64) uint64 {
	if b.query.Newest {
		return ^seq
	}
	return seq
}

// scanPartition adds the partition's own messages, in memory and in segments. It reports whether none is left.
func (b *pageBuilder) scanPartition() (done bool, err error) {
	b.after = 0
	if seq := b.page.Next.Seq; seq != 0 {
		b.after = b.rankOf(seq)
	}
	b.end = noEnd
	if !b.query.Class.isOnlyDeferred() {
		b.scanResident(0)
	}
	b.scanResident(deferredSeqBit)
	b.trim()
	if err := b.scanSegments(); err != nil {
		return false, err
	}
	b.trim()

	for i := range b.found {
		b.found[i].position = b.page.Next
		b.found[i].position.Seq = b.found[i].assignedSeq()
	}
	for _, rank := range b.examined {
		if rank <= b.end {
			b.page.Examined++
		}
	}
	switch {
	case b.end == b.after: // the page has only learned ranges
	case b.end != noEnd:
		b.page.Next.Seq = b.rankOf(b.end)
	case b.query.Newest:
		b.page.Next.Seq = 1 // no message has a lower number
	default:
		b.page.Next.Seq = max(b.page.Next.Seq, b.p.lastSeq)
	}
	return b.end == noEnd, nil
}

// scanResident adds the resident messages of one range of sequence numbers. rangeStart is 0 for ordinary messages, and
// deferredSeqBit for deferred ones.
func (b *pageBuilder) scanResident(rangeStart uint64) {
	deferred := rangeStart == deferredSeqBit
	visit := func(m message) bool {
		if m.deferred() != deferred || b.rankOf(m.assignedSeq()) > b.end {
			return false
		}
		if !b.p.expired(&m, b.nowMs) {
			b.offer(candidate{message: m})
		}
		return true
	}
	seq := min(b.page.Next.Seq, deferredSeqBit)
	if b.query.Newest {
		b.p.messages.DescendLessThan(message{seq: rangeStart + cmp.Or(seq, deferredSeqBit)}, visit)
	} else {
		b.p.messages.AscendGreaterOrEqual(message{seq: rangeStart + seq + 1}, visit)
	}
}

// pendingSegment is a segment that may have messages for the page. firstRank is the lowest rank that they may have.
type pendingSegment struct {
	segment
	list      *segmentList
	firstRank uint64
}

// scanSegments adds the spilled messages.
func (b *pageBuilder) scanSegments() error {
	isWaiting := b.query.States.Allows(StateVisible) || b.query.States.Allows(StateDelayed)
	if b.query.Class == Recurring || b.query.Class == Received || !isWaiting { // such messages are never spilled
		return nil
	}
	var pending []pendingSegment
	for _, l := range [...]*segmentList{b.p.spilledMain, b.p.spilledDelayed, b.p.spilledTenants} {
		if l == nil || (b.query.Class.isOnlyDeferred() && l != b.p.spilledDelayed) {
			continue
		}
		for seg := range l.ascend {
			if firstRank, ok := b.needs(&seg); ok {
				pending = append(pending, pendingSegment{segment: seg, list: l, firstRank: firstRank})
			}
		}
	}
	slices.SortStableFunc(pending, func(x, y pendingSegment) int { return cmp.Compare(x.firstRank, y.firstRank) })

	for i := range pending {
		seg := &pending[i]
		// The segments that began on earlier pages are read whatever their size, so that every page makes progress.
		isNew := seg.firstRank > b.after+1 || !seg.seqs.known()
		if isNew && b.bytesRead >= scanReadBytes {
			b.end = min(b.end, seg.firstRank-1)
		}
		if seg.firstRank > b.end {
			return nil
		}
		foundBefore := len(b.found)
		if err := b.scanSegment(seg, isNew); err != nil {
			return fmt.Errorf("segment %d of partition %v: %w", seg.number, b.p.id, err)
		}
		if len(b.found) != foundBefore {
			b.trim() // a full page needs no further segments
		}
	}
	return nil
}

// needs reports whether a segment may have messages for the page, and the lowest rank that they may have.
func (b *pageBuilder) needs(seg *segment) (firstRank uint64, ok bool) {
	// A segment's times are when retention began or messages are due. No message was sent later than that.
	if seg.messages == 0 || seg.newestMs < b.query.FromMs {
		return 0, false
	}
	if !seg.seqs.known() {
		return b.after + 1, true
	}
	first, last := b.rankOf(seg.seqs.first), b.rankOf(seg.seqs.last)
	firstRank, lastRank := min(first, last), max(first, last)
	if lastRank <= b.after || firstRank > b.end {
		return 0, false
	}
	inSegment := func(seq uint64) bool {
		seq &^= deferredSeqBit
		return seg.seqs.first <= seq && seq <= seg.seqs.last
	}
	return max(firstRank, b.after+1), len(b.query.Seqs) == 0 || slices.ContainsFunc(b.query.Seqs, inSegment)
}

// scanSegment adds the messages of one segment. If counts is true, its size counts towards scanReadBytes.
func (b *pageBuilder) scanSegment(seg *pendingSegment, counts bool) error {
	records, err := b.recordsOf(&seg.segment, b.p.id)
	if err != nil {
		return err
	}
	// The range of an unreadable segment stays unknown. If such segments counted, the scan would never get past them.
	if counts && (records != nil || seg.seqs.known()) {
		b.bytesRead += seg.size
	}

	var seqs seqRange
	err = b.p.eachRecord(records, func(index int, m *message) {
		seqs.add(m.assignedSeq())
		if !seg.removed.has(index) && !b.p.spilledExpired(seg.list, seg.number, m, b.nowMs) {
			seg.list.pastSettings.applyDelays(m) // the queue's delay may have changed since the spill
			b.offer(candidate{message: *m, spilled: true, segment: seg.number, index: index})
		}
	})
	if err == nil && seqs.known() && !seg.seqs.known() {
		seg.seqs = seqs
		b.learn(seg)
	}
	return err
}

// learn remembers the range of a segment for the later pages of this Scanner, and for State.Learn.
func (b *pageBuilder) learn(seg *pendingSegment) {
	seg.list.closed.ReplaceOrInsert(seg.segment)
	b.learned = append(b.learned, seg.segment)
}

// recordsOf returns the records of a segment of partition id, or nil if they are unreadable.
func (b *pageBuilder) recordsOf(seg *segment, id PartitionID) ([]byte, error) {
	if seg.records != nil {
		return seg.records, nil
	}
	exported := seg.export(id)
	records, err := b.readRecords(&exported)
	if len(records) == 0 {
		b.page.Incomplete = true
		return nil, err
	}
	return records, err
}

// offer adds one of the partition's own messages if it belongs to the page.
func (b *pageBuilder) offer(c candidate) {
	c.rank = b.rankOf(c.assignedSeq())
	if c.rank <= b.after || c.rank > b.end || b.wasListedFromLog(&c.message) {
		return
	}
	b.examined = append(b.examined, c.rank)
	if !b.selects(&c.message) {
		return
	}
	if c.spilled {
		b.detach(&c)
	}
	b.found = append(b.found, c)
	if len(b.found) > 2*b.query.Limit {
		b.trim()
	}
}

// detach gives a decoded message its own copy of its bytes, so that the page keeps no segment in memory.
func (b *pageBuilder) detach(c *candidate) {
	if b.query.NoBodies && c.content.evicted == nil {
		c.content.evicted = &BodyRef{size: uint32(c.content.size())} // refers to no segment, and only keeps the size
		c.content.body = nil
		c.content.attributes = nil
	}
	c.content.detach()
}

// selects reports whether a message meets the conditions of the query.
func (b *pageBuilder) selects(m *message) bool {
	q := b.query
	if !b.isNamed(m) || (!q.Follow && m.arrivedMs() > b.page.Next.StartedMs) {
		return false
	}
	return q.coversTime(m.reportedSentMs()) && q.States.Allows(m.state(b.nowMs)) &&
		q.Class.includes(IsDeferred(m.seq), b.p.isRecurring(m.seq), m.receives > 0)
}

// isNamed reports whether a message has one of the query's IDs and sequence numbers, as far as the query has any.
func (b *pageBuilder) isNamed(m *message) bool {
	return (len(b.ids) == 0 || b.ids[m.content.MessageID]) && (len(b.seqs) == 0 || b.seqs[m.seq])
}

// arrivedMs returns when the message was sent to this queue, or moved here. That is earlier than its sentMs if the
// message has had a long delay, or was copied from a message log or a backup.
func (m *message) arrivedMs() int64 {
	if m.content.sourceARN() != "" {
		return m.sentMs
	}
	return min(m.sentMs, m.reportedSentMs())
}

// bytesOf returns how much a message adds to the size of the page.
func (b *pageBuilder) bytesOf(m *message) int {
	if b.query.NoBodies {
		return 0
	}
	return m.content.size()
}

// trim sorts the candidates. If some do not fit into the page, it drops them, and ends the page before them.
func (b *pageBuilder) trim() {
	slices.SortFunc(b.found, func(x, y candidate) int { return cmp.Compare(x.rank, y.rank) })
	bytes := 0
	for i := range b.found {
		bytes += b.bytesOf(&b.found[i].message)
		if b.found[i].rank > b.end || !b.hasSpace(i, bytes) {
			b.end = min(b.end, b.found[i].rank-1)
			b.found = slices.Delete(b.found, i, len(b.found))
			return
		}
	}
}

// hasSpace reports whether a page with the given number of messages can take another, with which it has bytes bytes.
func (b *pageBuilder) hasSpace(messages, bytes int) bool {
	return messages == 0 || (messages < b.query.Limit && bytes <= ScanBytesMax)
}

func (b *pageBuilder) toScanned(c *candidate) Scanned {
	scanned := Scanned{
		Peeked: c.toPeeked(b.nowMs), ArrivedMs: c.arrivedMs(), Bytes: c.content.size(), Position: c.position,
	}
	scanned.Trail = c.trail
	if c.isKept() {
		scanned.ArrivedMs = c.trail.Deletion.AtMs
	}
	scanned.ToDelete = Handle{Seq: c.seq, Receive: AnyReceipt}
	if at := scheduleIndex(b.p.schedules, c.seq); at >= 0 {
		scanned.Schedule = b.p.schedules[at].rule
	}
	if b.query.NoBodies {
		scanned.DropBody()
	}
	return scanned
}

// DropBody removes the body and the attributes, wherever they are.
func (m *Message) DropBody() {
	m.Body = nil
	m.Attributes = nil
	m.SystemAttributes = nil
	m.evicted = nil
}
