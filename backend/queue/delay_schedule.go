package queue

import (
	"cmp"
	"encoding/binary"
	"maps"
	"slices"
	"strings"

	"chasqui/node/msgpack"
)

// A schedule is a recurring message, like a cron job. It is stored as a deferred message (one with a long delay; see
// delay.go). When it is due it fires: one Raft entry enqueues a copy of it, and delays the schedule until its next
// time:
//
//  1. A daily schedule is due at 3:00. The leader computes its next time, tomorrow at 3:00, and proposes KindSchedule.
//  2. All replicas apply that command. They enqueue a copy, and defer the schedule until tomorrow at 3:00.
//
// Only the leader evaluates the cron expression, because hosts may have different rules for daylight saving time. So
// step 2 has two parts. First, the command advances the partition's clock past the due time. That enqueues the copy and
// parks the schedule: it gets a very long delay, because its next time is not known yet. Second, KindSchedule sets the
// next time. Any other command also does the first part if it arrives earlier. The schedule then stays parked until
// KindSchedule arrives.
//
// The message ID of a copy is derived from its due time, so it is the same on all replicas.

const (
	// SchedulesMax bounds the schedules of a queue. Adding one more returns OverLimit.
	SchedulesMax = 1000
	// parkedDelayMs is the delay of a parked schedule, whose next time is not known yet. No other schedule has this delay.
	parkedDelayMs = LongDelayMsMax
)

// schedule marks the message with sequence number seq as recurring.
type schedule struct {
	seq uint64
	// rule is Send.Schedule: a line with the schedule's name, and a line with a time zone and a cron expression.
	rule string
	// firedMs is the due time of the latest copy while the schedule is parked, and 0 otherwise.
	firedMs int64
}

// isParked reports whether the schedule has fired, and its next time is not known yet.
func (s *schedule) isParked() bool { return s.firedMs != 0 }

// AdvanceSchedule is the payload of KindSchedule, which sets the next time of a schedule.
type AdvanceSchedule struct {
	// Seq is the sequence number of the schedule's message.
	Seq uint64
	// AfterMs is the due time that has passed, and NextMs the next one. The command does nothing unless the schedule has
	// fired for AfterMs.
	AfterMs, NextMs int64
}

// DueSchedule is a schedule for which the leader must compute the first time after AfterMs, and propose an
// AdvanceSchedule. Rule is Send.Schedule.
type DueSchedule struct {
	Partition PartitionID
	Seq       uint64
	Rule      string
	AfterMs   int64
}

// startSchedule stores the recurring message s with content c. It replaces a schedule with the same name. A queue
// cannot have schedules if it deduplicates, or if it reads a message log.
func (p *partition) startSchedule(s *Send, c *storedContent) Sent {
	if p.settings.exactlyOnce() || p.log != nil {
		return Sent{MessageID: s.MessageID, Code: BadCommand}
	}
	for _, earlier := range p.schedules {
		if scheduleName(earlier.rule) == scheduleName(s.Schedule) {
			p.remove(p.mustGet(earlier.seq))
		}
	}
	if len(p.schedules) >= SchedulesMax {
		return Sent{MessageID: s.MessageID, Code: OverLimit}
	}

	m := p.newMessage(c, s.DelayMs)
	m.seq |= deferredSeqBit
	// Round the first due time to a whole second, like all times of a cron expression. The sender has converted that time
	// into a delay with its own clock, so visibleAtMs may be a little early. Without rounding, the leader would then
	// compute the same cron time as the next one, and the schedule would fire twice.
	roundedMs := (m.visibleAtMs + 500) / 1000 * 1000
	m.visibleAtMs = max(roundedMs, p.clockMs+1) // it must be in the future, because only the end of a delay fires it
	added := schedule{seq: m.seq, rule: s.Schedule}
	if s.DelayMs == parkedDelayMs { // it comes from a backup, and its next time is not known
		added.firedMs = p.clockMs
	}
	p.schedules = append(slices.Clone(p.schedules), added)
	p.enqueue(&m)
	return Sent{MessageID: s.MessageID, Seq: m.seq}
}

// isScheduleOfOther reports whether the recurring message s would replace the schedule of another user or role.
func (p *partition) isScheduleOfOther(s *Send) bool {
	if p.old.noScheduleOwners {
		return false
	}
	name := scheduleName(s.Schedule)
	at := slices.IndexFunc(p.schedules, func(other schedule) bool { return scheduleName(other.rule) == name })
	if at < 0 {
		return false
	}
	return ownerOf(p.mustGet(p.schedules[at].seq).content.SenderID) != ownerOf(s.SenderID)
}

// ownerOf returns the account, user or role in a Send.SenderID. The session of a role sends as "roleID:sessionName".
func ownerOf(senderID string) string {
	owner, _, _ := strings.Cut(senderID, ":")
	return owner
}

// scheduleName returns the first line of a rule.
func scheduleName(rule string) string {
	name, _, _ := strings.Cut(rule, "\n")
	return name
}

// scheduleIndex returns the index in schedules of the schedule for message seq, or -1 if the message does not recur.
func scheduleIndex(schedules []schedule, seq uint64) int {
	at, ok := slices.BinarySearchFunc(schedules, seq, func(s schedule, seq uint64) int {
		return cmp.Compare(s.seq, seq)
	})
	if !ok {
		return -1
	}
	return at
}

// isRecurring reports whether message seq is a schedule.
func (p *partition) isRecurring(seq uint64) bool { return scheduleIndex(p.schedules, seq) >= 0 }

// fireSchedule parks p.schedules[at], whose message m is due. It also prepares c, the content of the copy, which the
// caller enqueues.
func (p *partition) fireSchedule(at int, m message, c *storedContent) {
	p.schedules = slices.Clone(p.schedules) // a snapshot may share the slice
	p.schedules[at].firedMs = m.visibleAtMs
	c.history = nil // the copy counts as sent now, and not when the schedule was created
	c.MessageID = firedMessageID(c.MessageID, m.visibleAtMs)

	parked := m
	parked.visibleAtMs += parkedDelayMs
	p.messages.ReplaceOrInsert(parked)
	p.digest += parked.digest() - m.digest()
	p.index(parked)
}

// firedMessageID returns the message ID of a schedule's copy: a hash of the schedule's own message ID and the due time,
// formatted as a UUID.
func firedMessageID(scheduleID [16]byte, dueMs int64) (id [16]byte) {
	binary.BigEndian.PutUint64(id[:8], mix(binary.BigEndian.Uint64(scheduleID[:8]), uint64(dueMs)))
	binary.BigEndian.PutUint64(id[8:], mix(binary.BigEndian.Uint64(scheduleID[8:]), uint64(dueMs)))
	id[6] = id[6]&0x0f | 0x80 // UUID version 8
	id[8] = id[8]&0x3f | 0x80 // UUID variant
	return id
}

// advanceSchedule handles KindSchedule. A schedule that was due has already fired and been parked, because every
// command first advances the partition's clock.
func (p *partition) advanceSchedule(c *AdvanceSchedule) {
	at := scheduleIndex(p.schedules, c.Seq)
	if at < 0 || p.schedules[at].firedMs != c.AfterMs {
		return // the schedule was deleted, or the command is late or a duplicate
	}
	p.schedules = slices.Clone(p.schedules)
	p.schedules[at].firedMs = 0
	m := p.mustGet(c.Seq)
	next := m
	next.visibleAtMs = max(c.NextMs, p.clockMs+1) // in the future, as in startSchedule
	p.update(m, next)
}

// HasSchedules reports whether any partition of the slot has a schedule.
func (s *State) HasSchedules() bool { return len(s.partitionsWithSchedules) > 0 }

// DueSchedules returns the schedules that are due or parked at nowMs, except those of deleted queues.
func (s *State) DueSchedules(nowMs int64) (due []DueSchedule) {
	for _, id := range slices.SortedFunc(maps.Keys(s.partitionsWithSchedules), PartitionID.Compare) {
		p := s.partitions[id]
		if p.softDeleted() {
			continue
		}
		for _, sched := range p.schedules {
			dueMs := p.mustGet(sched.seq).visibleAtMs
			if sched.isParked() {
				dueMs = sched.firedMs
			}
			if sched.isParked() || dueMs <= nowMs {
				due = append(due, DueSchedule{Partition: id, Seq: sched.seq, Rule: sched.rule, AfterMs: dueMs})
			}
		}
	}
	return due
}

// write adds the schedule to a snapshot.
func (s *schedule) write(out *chunkWriter) {
	out.encode(recordSchedule, 3, func(w *msgpack.Writer) {
		w.Uint64(s.seq)
		w.String(s.rule)
		w.Int64(s.firedMs)
	})
}

// readSchedule reads what schedule.write wrote. The schedule's message has been restored before.
func (rs *restorer) readSchedule(r *msgpack.Reader) {
	s := schedule{seq: r.Uint64(), rule: r.String(NameBytesMax), firedMs: r.Int64()}
	if r.Err() != nil {
		return
	}
	p := rs.partition
	hasMessage := p.messages.Has(message{seq: s.seq})
	outOfOrder := hasMessage && len(p.schedules) > 0 && p.schedules[len(p.schedules)-1].seq >= s.seq
	if !hasMessage || outOfOrder {
		r.Fail("a schedule of message %d, which is not there or has one", s.seq)
		return
	}
	p.schedules = append(p.schedules, s)
	rs.state.trackWork(p.id) // adds the partition to State.partitionsWithSchedules
}
