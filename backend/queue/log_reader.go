package queue

import (
	"fmt"
	"slices"

	"github.com/cespare/xxhash/v2"

	"chasqui/node/msgpack"
)

// logReader is what a partition knows of the log that it reads.
type logReader struct {
	// log is nil if the partition reads none.
	log *messageLog
	// offset is the position of the next message to load. Messages that were sent before skipMs are skipped.
	offset, skipMs int64
	// missed counts the messages that the log has removed before the reader came to them.
	missed uint64
	// lastSeekVersion is the Version of the latest seek.
	lastSeekVersion uint64
	// cursor says where the next message is in a segment. It is no part of the state.
	cursor struct {
		place, offset int64
		at            int
	}
}

// attachToLog makes a partition read the log that its settings name.
func (m *State) attachToLog(p *partition) {
	if p.settings.Log.Queue == 0 {
		return
	}
	id := PartitionID{Queue: p.settings.Log.Queue, Partition: p.id.Partition}
	l := m.logs[id]
	if l == nil {
		l = &messageLog{id: id, segments: newSegmentList(SegmentMessagesMax, 0)}
		m.logs[id] = l
	}
	at, _ := slices.BinarySearchFunc(l.readers, p.id, PartitionID.Compare)
	l.readers = slices.Insert(l.readers, at, p.id)
	p.log = l
}

// undeleteLog restores the log's own partition if it still counts as deleted. A deleted log has no groups. So if one of
// them gets newer settings, the log was restored, and its own partition has not been told yet.
func (m *State) undeleteLog(p *partition) {
	if p.log == nil {
		return
	}
	if own := m.partitions[p.log.id]; own != nil && own.softDeleted() && own.settings.Version < p.settings.Version {
		own.dropAtMs = 0
	}
}

// detachFromLog removes a dropped partition from its log. Without its own queue the log has no messages.
func (m *State) detachFromLog(p *partition) {
	l := p.log
	if l == nil {
		return
	}
	l.readers = slices.DeleteFunc(slices.Clone(l.readers), func(id PartitionID) bool { return id == p.id })
	if p.ownsLog() {
		l.closed, l.segments, l.recent = l.end(), newSegmentList(SegmentMessagesMax, 0), nil
	}
	if len(l.readers) == 0 {
		delete(m.logs, l.id)
	}
}

// executeSeek handles KindSeek. A seek that arrives after a newer one changes nothing.
func (p *partition) executeSeek(c *Command) *Result {
	if p.log == nil {
		return &Result{Code: BadCommand}
	}
	if c.Seek.Version >= p.lastSeekVersion {
		p.lastSeekVersion = c.Seek.Version
		p.seek(c.Seek.ToMs)
	}
	return &Result{}
}

// seek takes all messages out of the reader, and goes to another position in the log.
func (p *partition) seek(toMs int64) {
	p.purge()
	if p.offset = p.log.sentFrom(toMs); p.offset < p.log.end() {
		p.skipMs = toMs
	}
}

// next returns the offset of the next message. The log may have removed some since.
func (p *partition) next() int64 { return max(p.offset, p.log.start()) }

// lag returns how many messages of the log the partition has not loaded.
func (p *partition) lag() int {
	if p.log == nil {
		return 0
	}
	return int(p.log.end() - p.next())
}

// idle returns how many resident messages are not in flight.
func (p *partition) idle() int { return p.messages.Len() - p.moves.Len() - p.fairness.inFlight }

// canRefill reports whether the next receive may load messages.
func (p *partition) canRefill() bool {
	if p.log == nil || p.spilled != nil || p.idle() >= failedMax || p.settings.FIFO && p.idle() >= searchMax {
		return false
	}
	_, recent, _ := p.log.at(p.next())
	return recent
}

// refillFromLog loads messages for a receive of at most that many. It stops at the first segment that is not in the
// memory of all replicas.
func (p *partition) refillFromLog(most int) *LogRange {
	if p.log == nil {
		return nil
	}
	from := p.next()
	for p.needsRefill(most) && p.offset-from < refillMax && p.canRefill() {
		r, _, _ := p.log.at(p.next())
		if err := p.loadFromLog(&r, refillStep); err != nil {
			panic(fmt.Sprintf("partition %v: run %d of its log, which is in memory: %v", p.id, r.number, err))
		}
	}
	if p.offset <= from {
		return nil
	}
	return &LogRange{from, p.offset}
}

// needsRefill reports whether a receive of at most that many messages should load more of the log. On a standard queue,
// messages that were received before do not count, because consumers may never be able to process them.
func (p *partition) needsRefill(most int) bool {
	if p.settings.FIFO {
		return p.idle() < loadAhead && p.bytes < loadAheadBytes || p.isSearching()
	}
	return p.unread < most || p.unread < loadAhead && p.bytes < loadAheadBytes
}

// load loads all messages of a segment.
func (p *partition) load(c *Load) *Result {
	if p.log == nil || p.spilled != nil || p.next() != c.Offset {
		return &Result{}
	}
	r, _, ok := p.log.at(c.Offset)
	switch {
	case !ok || r.number != c.Segment:
		return &Result{}
	case c.Segment != 0 && r.sum != xxhash.Sum64(c.Records):
		return &Result{Code: BadCommand}
	case c.Segment != 0:
		r.records = c.Records
	}
	if err := p.loadFromLog(&r, r.messages); err != nil {
		return &Result{Code: BadCommand}
	}
	return &Result{LoadedFromLog: &LogRange{c.Offset, p.offset}}
}

// loadFromLog loads the next messages, up to the limit, from the segment that has them.
func (p *partition) loadFromLog(from *segment, most int) error {
	p.skipRemoved()
	if p.cursor.place != from.position || p.cursor.offset > p.offset {
		p.cursor.place, p.cursor.offset, p.cursor.at = from.position, from.position, 0
	}
	r := msgpack.NewReader(from.records[p.cursor.at:])
	for ; r.Len() > 0 && most > 0; p.cursor.offset++ {
		values := r.ArrayLen(recordValuesMax)
		m := p.decodeMessage(&r, r.Uint64(), values-1)
		if r.Err() != nil {
			return r.Err()
		}
		if p.cursor.offset < p.offset {
			continue
		}
		p.offset++
		most--
		if m.sentMs >= p.skipMs {
			p.take(&m)
		}
	}
	p.cursor.at = len(from.records) - r.Len()
	return nil
}

// skipRemoved moves the offset past messages that the log has removed, and counts them as missed.
func (p *partition) skipRemoved() {
	next := p.next()
	if next > p.offset && p.countsExpiries() {
		p.lastExpiryMs = p.advancedMs
	}
	p.missed += uint64(next - p.offset)
	p.offset = next
}

// take makes a message of the log one of the partition's own.
func (p *partition) take(m *message) {
	m.content.fromLog = &logOrigin{seq: m.seq, sentMs: m.sentMs}
	p.lastSeq++
	m.seq, m.sentMs, m.visibleAtMs = p.lastSeq, p.advancedMs, max(m.visibleAtMs, p.advancedMs)
	p.put(m)
}

// logOrigin is what a reader's message remembers of the log.
type logOrigin struct {
	// seq is the number that the producer was told.
	seq    uint64
	sentMs int64
}

// lagStats returns estimated counts of the messages that the partition has not loaded. All of them count as visible,
// also delayed ones.
func (p *partition) lagStats() Stats {
	lag, missed := p.lag(), p.missed+uint64(p.next()-p.offset)
	if lag == 0 {
		return Stats{Missed: missed}
	}
	first, _, _ := p.log.at(p.next())
	sentMs := first.oldestMs // an estimate: as if the messages of a segment were sent at even intervals
	if first.messages > 1 {
		sentMs += (first.newestMs - first.oldestMs) * (p.next() - first.position) / int64(first.messages-1)
	}
	if p.ownsLog() && p.counters().Received == 0 {
		sentMs = 0 // no consumer waits for them: the log is only for its groups
	}
	return Stats{Missed: missed, Visible: lag, OldestSentMs: sentMs}
}

// peekNext calls add with the next messages of the log, or with those behind a number that it gave one, until add
// returns false. It stops at a segment that is neither in memory nor the one that was read, and returns that.
func (p *partition) peekNext(after uint64, read *Segment, add func(m *message, handle Handle) bool) (missing *Segment) {
	offset := p.next()
	if after >= NotLoadedBit {
		offset = max(offset, int64(after-NotLoadedBit)+1)
	}
	if read != nil {
		offset = max(offset, read.Position)
	}
	for {
		r, recent, ok := p.log.at(offset)
		if !ok {
			return nil
		}
		if !recent {
			of := r.export(p.log.segmentsID())
			if read == nil || read.ID != of.ID {
				return &of
			}
			r.records = read.Records
		}
		records := msgpack.NewReader(r.records)
		for at := r.position; records.Len() > 0; at++ {
			values := records.ArrayLen(recordValuesMax)
			m := p.decodeMessage(&records, records.Uint64(), values-1)
			if records.Err() != nil {
				return nil
			}
			if at < offset || m.sentMs < p.skipMs {
				continue
			}
			m.content.fromLog = &logOrigin{seq: m.seq, sentMs: m.sentMs}
			if m.seq = NotLoadedBit | uint64(at); !add(&m, Handle{m.seq, AnyReceipt}) {
				return nil
			}
		}
		offset = r.position + int64(r.messages)
	}
}
