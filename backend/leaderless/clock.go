package leaderless

import (
	"time"

	"chasqui/backend/queue"
	"chasqui/node"
)

// A message is stamped with the time of one host, and expires by the clocks of a majority. So a host whose time is
// behind accepts messages that expire too early, and a host must follow the majority forward at once. It follows the
// majority backward only if it is far ahead.
//
// A host tells the others the later of its steady clock and its wall clock. The steady clock is late after the machine
// was suspended, and the wall clock after an operator has set it back.

const (
	// wrongMs is how far a clock must be from most others to be wrong.
	wrongMs = 60 * 1000
	// lateMax is how far a host's time may be behind that of a majority.
	lateMax = 2 * time.Second
)

// ms returns what the host's clock would show at a time if it was right. Messages are sent, hidden and delayed by that.
func (m *Member) ms(at time.Time) int64 { return at.UnixMilli() + m.aheadMs }

// sentMs returns the time at which the retention of a new message begins. If no majority confirms the host's time, it
// is the latest time that the host knows of: the host cannot tell which clock is wrong, and a message had better stay
// too long than expire as soon as the majority is back.
func (m *Member) sentMs(q *contents, now time.Time) int64 {
	own, clocks, agree := m.ms(now), m.roster.clocks(now), 0
	for _, clock := range clocks {
		if max(clock-own, own-clock) <= wrongMs {
			agree++
		}
	}
	if latest := max(clocks[0], q.lastMs); agree <= len(m.roster.members)/2 && latest-own > wrongMs {
		return latest
	}
	return own
}

// checkClock compares the host's time with the clocks of the others, and corrects it.
func (m *Member) checkClock(now time.Time) {
	m.readWall(now)
	if clocks := m.roster.clocks(now); len(clocks) >= 3 {
		if right := clocks[len(clocks)/2]; max(right-m.ms(now), m.ms(now)-right) > wrongMs {
			m.aheadMs = right - now.UnixMilli()
		}
	} else if len(clocks) == len(m.roster.members) && m.ms(now)-clocks[0] > wrongMs { // all wall clocks are back
		m.aheadMs = clocks[0] - now.UnixMilli()
	}
	if reached, ok := m.roster.clock(now); ok && reached-m.ms(now) > lateMax.Milliseconds() {
		m.aheadMs = reached - now.UnixMilli()
	}
}

// readWall notes how far the wall clock is ahead of the steady clock, and whether it has just leapt.
func (m *Member) readWall(now time.Time) {
	lead := max(0, m.wallLead())
	if lead-m.roster.wallLead > lateMax {
		m.leaptAt = now
	}
	m.roster.wallLead = lead
}

// timeUnknown reports whether the wall clock has just leapt, and the others have not confirmed that yet. All machines
// may have been suspended. What the host knows of the others' clocks is then outdated, until their next heartbeats.
func (m *Member) timeUnknown(now time.Time) bool {
	m.readWall(now)
	return !m.leaptAt.IsZero() && now.Sub(m.leaptAt) < silentAfter &&
		m.roster.ownClock(now)-m.ms(now) > lateMax.Milliseconds()
}

// postponesExpiry reports whether the messages of a queue must not expire yet, because this host is the only one and
// its clock may be ahead. That is so for an hour after the host has started or its clock has leapt, if the queue still
// has a message from before.
func (m *Member) postponesExpiry(q *contents, now time.Time) bool {
	since := m.roster.startedAt
	if m.leaptAt.After(since) {
		since = m.leaptAt
	}
	if len(m.roster.members) != 1 || now.Sub(since).Milliseconds() >= queue.GapGraceMs {
		return false
	}
	q.advance(m.ms(now)) // the jump may have ended delays and visibility timeouts
	for _, visible := range q.visible {
		if oldest, ok := visible.Min(); ok && oldest.ms < m.ms(since) {
			return true
		}
	}
	return false
}

// steadyClock shows the time of the wall clock when it was made, and goes on by the monotonic clock. If an operator
// changes the wall clock by a year, messages that are hidden or delayed for some seconds must not stay so for a year.
type steadyClock struct {
	node.Clock
	start time.Time
}

func (c *steadyClock) Now() time.Time { return c.start.Add(c.Clock.Now().Sub(c.start)) }

// wallLead returns how far the wall clock is ahead. It reads both clocks at once, so that a pause is no leap.
func (c *steadyClock) wallLead() time.Duration {
	now := c.Clock.Now()
	return now.Round(0).Sub(c.start.Round(0)) - now.Sub(c.start) // Round(0) leaves out the monotonic clock
}
