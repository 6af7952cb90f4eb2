package queue

import (
	"bytes"

	"github.com/cespare/xxhash/v2"

	"chasqui/node/msgpack"
)

// This file reads the records of a snapshot that describe segments. snapshot_restore.go reads the others.

// readSegment reads a segment (a batch of spilled messages; see spill.go). It belongs to the current migrant, message
// log or partition.
func (rs *restorer) readSegment(r *msgpack.Reader, values int) {
	seg := segment{
		number:   r.Uint64(),
		messages: int(r.UintMax(SegmentMessagesMax)),
		bytes:    r.Int64(),
		oldestMs: r.Int64(),
		newestMs: r.Int64(),
		sum:      r.Uint64(),
		size:     int(r.UintMax(recordBytesMax)),
		details:  rs.next.details,
		seqs:     rs.next.seqs,
		removed:  rs.next.removed,
	}
	keptOffset := rs.nextKeptOffset
	rs.next = segment{}
	rs.nextKeptOffset = 0
	hasRecords := values >= segmentRecordValues // seg.records are its encoded messages; otherwise they are on disk
	if hasRecords {
		seg.records = bytes.Clone(r.Bytes(recordBytesMax))
	}
	if rs.arrivingList != nil { // an arriving migrant orders its segments by number
		seg.position = int64(seg.number)
		rs.arrivingList.insert(seg)
		return
	}

	switch {
	case r.Err() != nil:
	case !rs.expectsSegment(seg.number) || !seg.consistent(hasRecords):
		r.Fail("segment %d of %d messages, which belongs to no partition or is damaged", seg.number, seg.messages)
	case rs.log != nil:
		rs.addLogSegment(seg)
	case keptOffset != 0:
		if !rs.partition.kept.restoreKeptSegment(seg, keptOffset) {
			r.Fail("segment %d of kept messages is out of order", seg.number)
		}
	case !rs.partition.restoreSegment(seg, rs.inDelayedSegments):
		r.Fail("segment %d is damaged, or follows the active one", seg.number)
	}
}

// expectsSegment reports whether the current message log or partition has assigned the given segment number.
func (rs *restorer) expectsSegment(number uint64) bool {
	switch {
	case rs.log != nil:
		return number <= rs.log.lastSegment
	case rs.partition != nil:
		return number <= rs.partition.lastSegment
	default:
		return false
	}
}

// consistent reports whether the fields of a restored segment agree with each other. hasRecords is false if the
// snapshot has only a reference to the segment's encoded messages.
func (seg *segment) consistent(hasRecords bool) bool {
	switch {
	case seg.messages+seg.removed.count() == 0 || seg.oldestMs > seg.newestMs:
		return false
	case !hasRecords:
		return !seg.isActive() // only closed segments are on disk
	case seg.size != len(seg.records):
		return false
	default:
		return seg.isActive() || seg.sum == xxhash.Sum64(seg.records) // only closed segments have a checksum
	}
}

// readSegmentList reads the record that follows the segments of a partition's main backlog.
func (rs *restorer) readSegmentList(r *msgpack.Reader) {
	maxMessages := int(r.UintMax(SegmentMessagesMax))
	horizonMs := r.Int64()
	if rs.partition.spilledMain == nil {
		r.Fail("a segment list without segments")
		return
	}
	rs.partition.spilledMain.maxMessages = maxMessages
	rs.partition.spilledMain.horizonMs = horizonMs
}

// readHorizon reads the horizon of a segment list: the send time up to which its messages have expired.
func (rs *restorer) readHorizon(r *msgpack.Reader) {
	ofTenants := r.Bool() // otherwise it is that of the delayed segments
	horizonMs := r.Int64()
	if !rs.partition.restoreHorizon(ofTenants, horizonMs) {
		r.Fail("a horizon without segments")
	}
}
