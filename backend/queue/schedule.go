package queue

import (
	"cmp"
	"encoding/binary"
	"maps"
	"slices"
	"strings"

	"chasqui/node/msgpack"
)

// A schedule is a message that waits for its time like others with a long delay (deferred.go), but again and again.
// When it is due, one log entry stores a copy of it and takes the schedule to its next time:
//
//	leader: the next time after 3:00 is tomorrow at 3:00
//	->  KindSchedule  ->  all replicas: a copy is stored, the message waits until then
//
// Only the leader computes times, because hosts may know different rules of summer time. If another command comes first
// when a schedule is due, that one stores the copy, and the schedule rests until the leader says when to go on. The id
// of a copy follows from its time.

const (
	// SchedulesMax bounds the schedules of a queue. One more is answered OverLimit.
	SchedulesMax = 1000
	// parkedDelayMs is how far a schedule is set back that does not know its next time. No schedule has such a delay
	// otherwise.
	parkedDelayMs = LongDelayMsMax
)

// schedule says that a message is sent again and again.
type schedule struct {
	seq uint64
	// rule is Send.Schedule.
	rule string
	// firedMs is the time of the latest copy while the next one is not known, else 0.
	firedMs int64
}

// AdvanceSchedule is a command that takes a schedule on to its next time.
type AdvanceSchedule struct {
	// Seq is the sequence number of its message.
	Seq uint64
	// AfterMs is the time that is over, and NextMs the next one. If the schedule waits for another time than AfterMs,
	// the command does nothing.
	AfterMs, NextMs int64
}

// DueSchedule is a schedule that waits for its next time.
type DueSchedule struct {
	Partition PartitionID
	Seq       uint64
	Rule      string
	AfterMs   int64
}

// startSchedule stores a message that is sent again and again. It takes the place of the one whose rule is equal up to
// the first line.
func (p *partition) startSchedule(s *Send, c *content) Sent {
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
	// All times are whole seconds. If the clock of the sender were a little ahead, this one would come twice.
	m.visibleAtMs = max((m.visibleAtMs+500)/1000*1000, p.advancedMs+1)
	added := schedule{seq: m.seq, rule: s.Schedule}
	if s.DelayMs == parkedDelayMs { // it comes from a backup, and its next time is not known
		added.firedMs = p.advancedMs
	}
	p.schedules = append(slices.Clone(p.schedules), added)
	p.enqueue(&m)
	return Sent{MessageID: s.MessageID, Seq: m.seq}
}

func scheduleName(rule string) string {
	name, _, _ := strings.Cut(rule, "\n")
	return name
}

// scheduleOf returns the place of a message's schedule among those of its partition, or -1.
func scheduleOf(schedules []schedule, seq uint64) int {
	at, ok := slices.BinarySearchFunc(
		schedules, seq, func(s schedule, seq uint64) int { return cmp.Compare(s.seq, seq) },
	)
	if !ok {
		return -1
	}
	return at
}

// fireSchedule lets a schedule that is due rest, and gives its copy c an id.
func (p *partition) fireSchedule(at int, m message, c *content) {
	p.schedules = slices.Clone(p.schedules)
	p.schedules[at].firedMs = m.visibleAtMs
	c.origin = nil
	due := uint64(m.visibleAtMs)
	first, second := binary.BigEndian.Uint64(c.messageID[:8]), binary.BigEndian.Uint64(c.messageID[8:])
	binary.BigEndian.PutUint64(c.messageID[:8], mix(first, due))
	binary.BigEndian.PutUint64(c.messageID[8:], mix(second, due))
	c.messageID[6], c.messageID[8] = c.messageID[6]&0x0f|0x80, c.messageID[8]&0x3f|0x80 // a UUID of version 8
	parked := m
	parked.visibleAtMs += parkedDelayMs
	p.messages.ReplaceOrInsert(parked)
	p.digest += parked.digest() - m.digest()
	p.index(parked)
}

// advanceSchedule takes a schedule to its next time.
func (p *partition) advanceSchedule(c *AdvanceSchedule) {
	at := scheduleOf(p.schedules, c.Seq)
	if at < 0 || p.schedules[at].firedMs != c.AfterMs {
		return
	}
	p.schedules = slices.Clone(p.schedules)
	p.schedules[at].firedMs = 0
	m := p.mustGet(c.Seq)
	next := m
	next.visibleAtMs = max(c.NextMs, p.advancedMs+1)
	p.update(m, next)
}

// DueSchedules returns the schedules that must go on at nowMs.
func (m *State) DueSchedules(nowMs int64) (due []DueSchedule) {
	for _, id := range slices.SortedFunc(maps.Keys(m.scheduled), PartitionID.Compare) {
		p := m.partitions[id]
		for _, s := range p.schedules {
			if p.softDeleted() {
				break
			}
			if at := p.mustGet(s.seq).visibleAtMs; at <= nowMs || s.firedMs != 0 {
				due = append(due, DueSchedule{id, s.seq, s.rule, cmp.Or(s.firedMs, at)})
			}
		}
	}
	return due
}

func (s *schedule) write(out *chunkWriter) {
	out.encode(recordSchedule, 3, func(w *msgpack.Writer) {
		w.Uint64(s.seq)
		w.String(s.rule)
		w.Int64(s.firedMs)
	})
}

func (l *restorer) readSchedule(r *msgpack.Reader) {
	s, p := schedule{seq: r.Uint64(), rule: r.String(NameBytesMax), firedMs: r.Int64()}, l.partition
	if r.Err() != nil {
		return
	}
	if p == nil || !p.messages.Has(message{seq: s.seq}) || len(p.schedules) > 0 &&
		p.schedules[len(p.schedules)-1].seq >= s.seq {
		r.Fail("a schedule of message %d, which is not there or has one", s.seq)
		return
	}
	p.schedules = append(p.schedules, s)
	l.state.trackWork(p.id)
}
