package queue

import (
	"slices"

	"chasqui/node/msgpack"
)

// This file writes message logs (log.go) to a snapshot, and restores them. A snapshot is a sequence of records
// (snapshot.go). A log has one record for itself, and then one for each of its segments (batches of messages).
//
// After a gap (log_gaps.go), the log's own record comes again, with the offset at which the log continues.
//
// For a segment that is on disk, the snapshot usually has only a reference. But for the log's recent segments it
// includes the encoded messages (the field segment.records), because receives rely on finding these in memory on every
// replica.

// capture returns a copy of the log that later commands do not change. The list of readers is left out, because Restore
// rebuilds it from the partitions.
func (l *messageLog) capture() messageLog {
	return messageLog{
		id:          l.id,
		segments:    l.segments.clone(),
		closedEnd:   l.closedEnd,
		lastSegment: l.lastSegment,
		recent:      slices.Clone(l.recent),
		gaps:        l.gaps,
	}
}

// write adds the log to a snapshot. onDisk is true if the slot stores closed segments on disk, so that a reference is
// enough for them.
func (l *messageLog) write(out *chunkWriter, onDisk bool) {
	continueAt := func(offset int64) {
		out.encode(recordLog, 4, func(w *msgpack.Writer) {
			l.id.encode(w) // two of the four values
			w.Int64(offset)
			w.Uint64(l.lastSegment)
		})
	}
	continueAt(l.start())
	gaps := l.gaps
	for seg := range l.segments.ascend {
		closed := !seg.isActive()
		referenceOnly := onDisk && closed
		i := slices.IndexFunc(l.recent, func(recent segment) bool { return recent.number == seg.number })
		if closed && i >= 0 {
			seg = l.recent[i] // this copy has the encoded messages
			referenceOnly = false
		}
		seg.write(out, referenceOnly)
		if closed && len(gaps) > 0 && gaps[0].From == seg.position+int64(seg.messages) {
			continueAt(gaps[0].To)
			gaps = gaps[1:]
		}
	}
}

// readLog reads the snapshot record that begins a log. One snapshot record for each of its segments follows. All logs
// come before the first partition.
func (rs *restorer) readLog(r *msgpack.Reader) {
	id := decodePartitionID(r)
	start := r.Int64()
	lastSegment := r.Uint64()
	switch {
	case r.Err() != nil:
	case rs.partition == nil && rs.log != nil && rs.log.id == id && rs.log.mayContinueAt(start):
		rs.log.addGap(LogRange{From: rs.log.closedEnd, To: start})
		rs.log.closedEnd = start
	case rs.partition != nil || rs.state.logs[id] != nil || start < 0:
		r.Fail("log %v at %d comes twice, or after a partition", id, start)
	default:
		segments := newSegmentList(SegmentMessagesMax, noHorizon)
		rs.log = &messageLog{id: id, segments: segments, closedEnd: start, lastSegment: lastSegment}
		rs.state.logs[id] = rs.log
	}
}

// mayContinueAt reports whether a log that is being restored can have a gap up to offset. A gap follows a closed
// segment.
func (l *messageLog) mayContinueAt(offset int64) bool {
	return l.segments.closed.Len() > 0 && l.segments.active.messages == 0 && offset > l.closedEnd
}

// addLogSegment appends a segment to the log that is being restored.
func (rs *restorer) addLogSegment(seg segment) {
	l := rs.log
	if seg.isActive() {
		l.segments.addToTotals(&seg)
		l.segments.active = seg
		return
	}
	seg.position = l.closedEnd // in a log, a segment's position is the offset of its first message
	l.closedEnd += int64(seg.messages)

	// If the snapshot includes the segment's messages, it may be a recent segment. l.recent keeps only the latest ones.
	if seg.records != nil {
		l.recent = append(l.recent, seg)
		l.recent = l.recent[max(0, len(l.recent)-recentSegments):]
	}
	if rs.state.SegmentsOnDisk {
		seg.records = nil // every closed segment of a snapshot is on disk, even if the snapshot has its messages too
	}
	l.segments.insert(seg)
}

// readLogReader reads the current partition's offset in the log that it consumes, with the rest of its logReader.
// Restoring the partition has already attached it to that log.
func (rs *restorer) readLogReader(r *msgpack.Reader) {
	reader := logReader{
		logOffset: r.Int64(), skipBeforeMs: r.Int64(), missedInLog: r.Uint64(), lastSeekVersion: r.Uint64(),
	}
	switch {
	case r.Err() != nil:
	case rs.partition.log == nil:
		r.Fail("an offset in a log without a reader")
	default:
		reader.log = rs.partition.log
		rs.partition.logReader = reader
	}
}
