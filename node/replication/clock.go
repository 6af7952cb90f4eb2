package replication

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"
	"sync"
	"time"

	"chasqui/node"
)

// Every log entry carries the time at which its leader proposed it, and state machines know no other time. A wrong time
// deletes data: an entry from next year would end the retention of every message. So no host's clock is believed alone.
// Answers to raft's messages carry the clock of the host that answers, and a leader keeps its stamps within
// clockTolerance of the latest time that the clocks of a majority of its group's members have reached. That is raft's
// rule for the commit index, with clocks instead of logs. It has the same limit: if the clocks of a majority are wrong,
// they are believed.
//
// A leader knows the clocks of a majority from the beginning, because votes are answers too. These may be just two of
// three, and one of the two may be wrong. A clock far behind the time that the group has reached is wrong for certain,
// so the other one decides. A new group has reached no time yet. It begins with that of the host's other groups. If
// there are none, its leader waits for the third clock.
//
// The latest clock of any other member would not do: two wrong clocks of five would suffice. And leaders must be
// allowed to leap ahead, or hosts that were all suspended would stay behind.

const (
	// clockTolerance is how far a leader's clock may be from those of a majority before it is corrected. It is also the
	// longest call whose answer counts as a reading of a clock, because the answer may have been written at any time
	// during the call.
	clockTolerance = time.Second
	// slowdownDivisor sets the pace of a group's time while it is ahead of the clocks: it runs slower by 1/slowdown. It
	// never stands still. Otherwise, if a clock was set back by an hour, no timeout would end for an hour.
	slowdownDivisor = 100
	// faultyClockMs is how far behind a group's time a clock must be to be wrong for certain.
	faultyClockMs = 60 * 1000
	// outageMaxMs is how far a group's time leaps if less than a majority of clocks say so: the longest time for which all
	// hosts may have been off.
	outageMaxMs = 30 * 24 * 3600 * 1000
)

// localTime is what both clocks of this host show at once. The wall clock can be set. The monotonic clock cannot, but
// it stands still while a machine is suspended.
type localTime struct {
	wallMs int64         // since 1970, by the wall clock
	uptime time.Duration // since the process started, by the monotonic clock
}

// memberClocks is what this host has heard of the clocks of others, for all groups. It is safe for concurrent use.
type memberClocks struct {
	clock node.Clock
	start time.Time

	mu       sync.Mutex // guards heard
	readings map[string]clockReading
}

// clockReading says that a host's clock showed ms at a moment, or within clockTolerance after it.
type clockReading struct {
	ms int64
	at localTime
	// aheadMs is how far the clock was ahead of this host's, if it was read in the middle of the call.
	aheadMs int64
}

func newMemberClocks(clock node.Clock) *memberClocks {
	return &memberClocks{clock: clock, start: clock.Now(), readings: make(map[string]clockReading)}
}

func (c *memberClocks) now() localTime {
	now := c.clock.Now()
	return localTime{wallMs: now.UnixMilli(), uptime: now.Sub(c.start)}
}

const clockBytes = 8

// appendClock adds this host's clock to an answer.
func (c *memberClocks) appendClock(answer []byte) []byte {
	return binary.LittleEndian.AppendUint64(answer, uint64(c.clock.Now().UnixMilli()))
}

// splitClock takes the clock off a host's answer.
func splitClock(answer []byte) (rest []byte, ms int64, err error) {
	at := len(answer) - clockBytes
	if at < 0 {
		return nil, 0, fmt.Errorf("%w: an answer of %d bytes has no clock", errMessage, len(answer))
	}
	return answer[:at], int64(binary.LittleEndian.Uint64(answer[at:])), nil
}

// recordReading notes what a host's clock showed at some time between two moments.
func (c *memberClocks) recordReading(hostID string, ms int64, from, to localTime) {
	if to.uptime-from.uptime > clockTolerance {
		return // such a reading is too vague; an earlier one is better
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.readings[hostID] = clockReading{ms: ms, at: from, aheadMs: ms - (from.wallMs+to.wallMs)/2}
}

// hostTime is what the clock of a host shows.
type hostTime struct {
	hostID string
	ms     int64
}

// appendKnownTimes appends what the clocks of the members show now, in rising order, and leaves out clocks that it does
// not know. A reading from before this host's own clock was set does not count. Perhaps it was set because all hosts
// had been suspended. The reading is then too old by the time of the suspension.
func (c *memberClocks) appendKnownTimes(times []hostTime, members []MemberName, self MemberName,
	now localTime) []hostTime {
	c.mu.Lock()
	for _, m := range members {
		if m == self {
			times = append(times, hostTime{self.HostID(), now.wallMs})
			continue
		}
		reading, ok := c.readings[m.HostID()]
		passedMs := (now.uptime - reading.at.uptime).Milliseconds()
		setByMs := now.wallMs - reading.at.wallMs - passedMs
		if ok && max(setByMs, -setByMs) <= clockTolerance.Milliseconds() {
			times = append(times, hostTime{m.HostID(), reading.ms + passedMs})
		}
	}
	c.mu.Unlock()
	slices.SortFunc(times, func(a, b hostTime) int { return cmp.Compare(a.ms, b.ms) })
	return times
}

// groupClock is the time of one group, as this host would stamp it. It is safe for concurrent use.
type groupClock struct {
	clocks  *memberClocks
	members *members
	self    MemberName

	mu         sync.Mutex // guards the fields below
	lastMs     int64      // the group's time had reached lastMs when this host had been running for lastUptime
	lastUptime time.Duration
}

// advanceTo notes that the group's time is at least ms.
func (g *groupClock) advanceTo(ms int64, now localTime) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if ms > g.lowerBoundLocked(now) {
		g.lastMs, g.lastUptime = ms, now.uptime
	}
}

// observeApplied notes that an entry with this time was applied.
func (g *groupClock) observeApplied(ms int64) { g.advanceTo(ms, g.clocks.now()) }

// initialized reports whether this host has applied an operation of the group, or restored one.
func (g *groupClock) initialized() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.lastMs > 0
}

// initFrom gives a group that has not begun the latest time that another group of this host has reached.
func (g *groupClock) initFrom(others []*Replica, now localTime) {
	for _, r := range others {
		if ms := r.clock.lowerBound(now); ms > 0 {
			g.advanceTo(ms, now)
		}
	}
}

// lowerBound returns the time that the group has reached even if it is ahead of the clocks, or 0 if it has not begun.
func (g *groupClock) lowerBound(now localTime) int64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.lastMs == 0 {
		return 0
	}
	return g.lowerBoundLocked(now)
}

// lowerBoundLocked returns the time that the group has reached even if it is ahead of the clocks.
func (g *groupClock) lowerBoundLocked(now localTime) int64 {
	passed := now.uptime - g.lastUptime
	return g.lastMs + (passed - passed/slowdownDivisor).Milliseconds()
}

// timeAt returns the group's time in milliseconds since 1970. ok is false if too few clocks are known to be certain of
// it; a leader learns them within a heartbeat.
func (g *groupClock) timeAt(now localTime) (ms int64, ok bool) {
	var room [membersMax]hostTime
	voters := g.members.latest().Voters
	least, most, ok := g.majorityTime(g.clocks.appendKnownTimes(room[:0], voters, g.self, now), len(voters), now)
	if !ok {
		return least, false
	}
	return max(least, clampToMajority(now.wallMs, most)), true
}

// majorityTime returns the time that the group has reached, and the latest one that the clocks of a majority of so many
// voters have reached. ok is false if too few clocks are known.
func (g *groupClock) majorityTime(known []hostTime, voters int, now localTime) (least, most int64, ok bool) {
	least = g.lowerBound(now)
	begun := least > 0
	quorum := voters/2 + 1
	at := len(known) - quorum
	if at < 0 || !begun && len(known) < voters && known[len(known)-1].ms-known[0].ms > faultyClockMs {
		return least, 0, false
	}
	wrong := 0 // how many clocks are wrong for certain; they are the first
	for wrong < len(known) && known[wrong].ms < least-faultyClockMs {
		wrong++
	}
	if at < wrong && wrong <= voters-quorum && known[wrong].ms <= least+outageMaxMs {
		at = wrong
	}
	return least, known[at].ms, true
}

// clampToMajority returns the time of this host's clock, kept near that of a majority.
func clampToMajority(own, most int64) int64 {
	tolerance := clockTolerance.Milliseconds()
	return min(max(own, most-tolerance), most+tolerance)
}

// skewedClocks returns the members whose clocks are too far from those of the majority, and how far ahead each of them
// is.
func (g *groupClock) skewedClocks(now localTime) []hostTime {
	voters := g.members.latest().Voters
	known := g.clocks.appendKnownTimes(nil, voters, g.self, now)
	_, most, ok := g.majorityTime(known, len(voters), now)
	if !ok {
		return nil
	}
	var wrong []hostTime
	for _, t := range known {
		t.ms -= most
		if max(t.ms, -t.ms) > 2*clockTolerance.Milliseconds() { // once for the reading, which may be that much too late
			wrong = append(wrong, t)
		}
	}
	return wrong
}
