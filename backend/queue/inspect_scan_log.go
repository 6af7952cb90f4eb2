package queue

import (
	"fmt"
	"slices"
)

// This file is the part of a scan (inspect_scan.go) that lists the messages which a partition has not yet loaded from
// its message log (log.go). They have artificial sequence numbers: notLoadedBit plus their offset.
//
// The partition may load messages between two pages, which gives them real sequence numbers. The scan then finds them
// among the partition's own messages. It recognizes those that it has listed before by their numbers in the log.

// IgnoreLog makes the Scanner list only the partition's own messages.
func (s *Scanner) IgnoreLog() {
	if s.p != nil {
		s.p.log = nil
	}
}

// wasListedFromLog reports whether m is the copy of a message that an earlier page has listed directly from the log.
func (b *pageBuilder) wasListedFromLog(m *message) bool {
	reached := b.page.Next.LogSeq
	if reached == 0 || m.content.fromLog() == nil {
		return false
	}
	return b.rankOf(m.content.fromLog().seq) <= b.rankOf(reached)
}

// scanLog adds the unread messages of the log. It reports whether none is left.
func (b *pageBuilder) scanLog() (done bool, err error) {
	if b.p.log == nil || b.query.Class > Enqueued {
		return true, nil
	}
	bytes := 0
	for {
		offset := b.nextLogOffset()
		seg, _, ok := b.p.log.segmentAt(offset)
		if !ok || offset < b.p.nextLogOffset() {
			return true, nil
		}
		if b.bytesRead >= scanReadBytes {
			return false, nil
		}
		unread, err := b.readLogSegment(&seg, offset)
		if err != nil {
			return false, fmt.Errorf("segment %d of the log of partition %v: %w", seg.number, b.p.id, err)
		}
		for _, c := range unread {
			selected := c.sentMs >= b.p.skipBeforeMs && b.selects(&c.message)
			if selected {
				bytes += b.bytesOf(&c.message)
				if !b.hasSpace(len(b.found), bytes) {
					return false, nil
				}
			}
			b.page.Examined++
			b.page.Next.LogAddress = c.seq
			b.page.Next.LogSeq = c.content.fromLog().seq
			if selected {
				c.position = b.page.Next
				b.detach(&c)
				b.found = append(b.found, c)
			}
		}
		if len(unread) == 0 { // the segment is unreadable or has no message left, or the query excludes it
			b.skipLogSegment(&seg)
		}
	}
}

// nextLogOffset returns the offset of the message that the scan lists next. It may be outside of the log.
func (b *pageBuilder) nextLogOffset() int64 {
	address := b.page.Next.LogAddress
	reached := int64(address &^ notLoadedBit)
	switch {
	case address == 0 && b.query.Newest:
		return b.p.log.offsetBefore(b.p.log.end())
	case address == 0:
		return b.p.nextLogOffset()
	case b.query.Newest:
		return b.p.log.offsetBefore(reached)
	default:
		return max(reached+1, b.p.nextLogOffset())
	}
}

// readLogSegment returns the unread messages of a segment from offset on, in the order of the scan.
func (b *pageBuilder) readLogSegment(seg *segment, offset int64) (unread []candidate, err error) {
	inSegment := func(seq uint64) bool {
		index := int64(seq^notLoadedBit) - seg.position
		return index >= 0 && index < int64(seg.messages)
	}
	hasSeqs := len(b.query.Seqs) == 0 || slices.ContainsFunc(b.query.Seqs, inSegment)
	inTime := b.query.coversTime(max(seg.oldestMs, b.query.FromMs)) && seg.newestMs >= b.query.FromMs
	if !hasSeqs || !inTime {
		return nil, nil
	}
	records, err := b.recordsOf(seg, b.p.log.segmentPartitionID())
	if err != nil {
		return nil, err
	}
	b.bytesRead += seg.size

	first, last := offset, b.p.log.end()
	if b.query.Newest {
		first, last = b.p.nextLogOffset(), offset
	}
	err = b.p.eachRecord(records, func(index int, m *message) {
		if at := seg.position + int64(index); at >= first && at <= last && !b.p.removedInLog.has(at) {
			m.content.setFromLog(logIdentity{seq: m.seq, sentMs: m.sentMs})
			m.seq = notLoadedBit | uint64(at)
			unread = append(unread, candidate{message: *m})
		}
	})
	if b.query.Newest {
		slices.Reverse(unread)
	}
	return unread, err
}

// skipLogSegment moves the position to the far end of a segment.
func (b *pageBuilder) skipLogSegment(seg *segment) {
	last := seg.position
	if !b.query.Newest {
		last += int64(seg.messages) - 1
	}
	b.page.Next.LogAddress = notLoadedBit | uint64(last)
}

// IsOnlyInLog reports whether a scan of a queue with a leader has listed the message directly from a message log.
func (m *Message) IsOnlyInLog() bool { return m.Seq&notLoadedBit != 0 }

func (m *message) isOnlyInLog() bool { return m.seq&notLoadedBit != 0 }

// SeqInLog returns the sequence number under which a scan lists the message at an offset of a log, and a take finds it.
func SeqInLog(offset uint64) uint64 { return notLoadedBit | offset }
