package queue

import (
	"slices"

	"chasqui/node/msgpack"
)

// capture returns a copy for a snapshot. It does not change, and has no readers.
func (l *messageLog) capture() messageLog {
	return messageLog{id: l.id, segments: l.segments.clone(), closed: l.closed, lastSegment: l.lastSegment,
		recent: slices.Clone(l.recent)}
}

// write adds the log to a snapshot, with the records of the recent segments.
func (l *messageLog) write(out *chunkWriter, stored bool) {
	out.encode(recordLog, 4, func(w *msgpack.Writer) {
		l.id.encode(w)
		w.Int64(l.start())
		w.Uint64(l.lastSegment)
	})
	l.segments.ascend(func(r segment) bool {
		i := slices.IndexFunc(l.recent, func(recent segment) bool { return recent.number == r.number && r.number != 0 })
		if i >= 0 {
			r = l.recent[i]
			r.write(out, false)
		} else {
			r.write(out, stored && r.number != 0)
		}
		return true
	})
}

// readLog reads the beginning of a log. Its segments follow.
func (l *restorer) readLog(r *msgpack.Reader) {
	id, start, lastSegment := decodePartitionID(r), r.Int64(), r.Uint64()
	switch {
	case r.Err() != nil:
	case l.partition != nil || l.state.logs[id] != nil || start < 0:
		r.Fail("log %v at %d comes twice, or behind a partition", id, start)
	default:
		l.log = &messageLog{id: id, segments: newSegmentList(SegmentMessagesMax, 0), closed: start, lastSegment: lastSegment}
		l.state.logs[id] = l.log
	}
}

// addSegment adds a segment to the log that is being restored. What the slot stores is on its disk, also if a recent
// segment has its records here.
func (l *restorer) addSegment(r segment) {
	if r.number == 0 {
		l.log.segments.count(&r, 1)
		l.log.segments.active = r
		return
	}
	whole := r
	if l.state.SegmentsOnDisk {
		r.records = nil
	}
	r.position, whole.position = l.log.closed, l.log.closed
	l.log.closed += int64(r.messages)
	l.log.segments.insert(r)
	if whole.records != nil {
		l.log.recent = append(l.log.recent, whole)
		l.log.recent = l.log.recent[max(0, len(l.log.recent)-recentSegments):]
	}
}

func (l *restorer) readReading(r *msgpack.Reader) {
	offset, skipMs, missed, sought := r.Int64(), r.Int64(), r.Uint64(), r.Uint64()
	if r.Err() == nil && (l.partition == nil || l.partition.log == nil) {
		r.Fail("a place in a log without a reader")
		return
	}
	if r.Err() == nil {
		l.partition.offset, l.partition.skipMs = offset, skipMs
		l.partition.missed, l.partition.lastSeekVersion = missed, sought
	}
}
