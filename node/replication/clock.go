package replication

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"sync"
	"time"

	"chasqui/node"
)

// This file computes the replicated time. Every log entry carries the time at which the leader proposed it, and state
// machines use no other time. A wrong time can delete data: an entry dated next year would expire every message. So no
// single host's clock is trusted.
//
// Each response to an append or a vote carries a reading of the responder's clock. The quorum's time (majorityTime) is
// the latest time that the clocks of a quorum have reached. This is Raft's rule for the commit index, applied to
// clocks. It has the same limit: if the clocks of a quorum are wrong, they are trusted.
//
// The group's time is the time that the leader puts on entries. The leader keeps it within clockTolerance of the
// quorum's time, but never lets it go back.
//
// A new leader already knows the clocks of a quorum, from the vote responses. But it may know only two of three clocks,
// and these two may disagree:
//
//   - If one clock is far behind the group's time, it is certainly faulty, so the other clock decides.
//   - A new group has no time yet, and starts with the time of the host's other groups. If there are none and the two
//     clocks are far apart, the leader reports both clocks to operators and waits for the third clock. To keep this
//     phase short, a group commits its first time as soon as its clocks agree, even if it is idle (recordFirstTime).
//
// A simpler rule, to follow the latest clock of any other member, would not be safe: two wrong clocks of five could
// then move the time. Forbidding all forward jumps would not work either, because the time would stay behind after all
// machines were suspended.

const (
	// clockTolerance is how far a leader's timestamps may differ from the quorum's time. It is also the longest round
	// trip that yields a usable clock reading, because the responder may have read its clock at any time during the
	// call.
	clockTolerance = time.Second
	// While a group's time is ahead of the clocks, it runs slower by 1/slowdownDivisor until the clocks catch up. It must
	// not simply stop: if the clocks were set back by an hour, no timeout would expire for that hour.
	slowdownDivisor = 100
	// faultyClockMs is how far behind a group's time a clock must be to count as faulty.
	faultyClockMs = 60 * 1000
	// outageMaxMs is how far a group's time may jump ahead on the evidence of a minority of the clocks.
	outageMaxMs = int64(TimeJumpMax / time.Millisecond)
)

// localTime is a simultaneous reading of this host's wall clock and monotonic clock. The wall clock can be stepped. The
// monotonic clock cannot, but it stops while the machine is suspended.
type localTime struct {
	wallMs int64         // since 1970, by the wall clock
	uptime time.Duration // since the process started, by the monotonic clock
}

// memberClocks holds the latest clock reading of each other host. All groups of a host share it. It is safe for
// concurrent use.
type memberClocks struct {
	clock node.Clock
	start time.Time

	mu       sync.Mutex              // guards readings
	readings map[string]clockReading // by host ID
}

// clockReading is one reading of another host's wall clock.
type clockReading struct {
	ms int64     // the time that the other clock showed
	at localTime // when the call began; the other clock was read up to clockTolerance later
	// aheadMs is how far the other clock was ahead of this host's clock, assuming that it was read in the middle of the
	// round trip.
	aheadMs int64
}

func newMemberClocks(clock node.Clock) *memberClocks {
	return &memberClocks{clock: clock, start: clock.Now(), readings: make(map[string]clockReading)}
}

func (c *memberClocks) now() localTime {
	now := c.clock.Now()
	return localTime{wallMs: now.UnixMilli(), uptime: now.Sub(c.start)}
}

// clockBytes is the encoded size of a clock reading.
const clockBytes = 8

// appendClock appends this host's wall clock time to a response.
func (c *memberClocks) appendClock(response []byte) []byte {
	return binary.LittleEndian.AppendUint64(response, uint64(c.clock.Now().UnixMilli()))
}

// splitClock splits a response into its body and the time that appendClock appended.
func splitClock(response []byte) (rest []byte, ms int64, err error) {
	at := len(response) - clockBytes
	if at < 0 {
		return nil, 0, fmt.Errorf("%w: a response of %d bytes has no clock", errMalformed, len(response))
	}
	return response[:at], int64(binary.LittleEndian.Uint64(response[at:])), nil
}

// recordReading records that a host's clock showed ms at some point between the local times from and to.
func (c *memberClocks) recordReading(hostID string, ms int64, from, to localTime) {
	if to.uptime-from.uptime > clockTolerance {
		return // the reading is too imprecise, so keep the previous reading
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.readings[hostID] = clockReading{ms: ms, at: from, aheadMs: ms - (from.wallMs+to.wallMs)/2}
}

// hostTime is the time that the clock of a host shows.
type hostTime struct {
	hostID string
	ms     int64
}

// appendKnownTimes appends the estimated current time of each member's clock to times, and sorts the result in
// ascending order. It skips members without a reading.
//
// It also skips readings from before a step of this host's wall clock. Such a step may follow a suspension of all
// machines, during which the monotonic clock stood still. The estimate would then be too early by the length of the
// suspension.
func (c *memberClocks) appendKnownTimes(times []hostTime, members []MemberName, self MemberName,
	now localTime) []hostTime {
	c.mu.Lock()
	for _, m := range members {
		if m == self {
			times = append(times, hostTime{hostID: self.HostID(), ms: now.wallMs})
			continue
		}
		reading, ok := c.readings[m.HostID()]
		elapsedMs := (now.uptime - reading.at.uptime).Milliseconds()
		// The step is how much further the wall clock has moved than the monotonic clock.
		stepMs := now.wallMs - reading.at.wallMs - elapsedMs
		if ok && abs(stepMs) <= clockTolerance.Milliseconds() {
			times = append(times, hostTime{hostID: m.HostID(), ms: reading.ms + elapsedMs})
		}
	}
	c.mu.Unlock()
	slices.SortFunc(times, func(a, b hostTime) int { return cmp.Compare(a.ms, b.ms) })
	return times
}

func abs(n int64) int64 { return max(n, -n) }

// groupClock computes the replicated time of one group: the timestamp that this host would put on an entry. It is safe
// for concurrent use.
//
// Invariant: lowerBound never decreases, and timeAt never returns less than lowerBound.
type groupClock struct {
	clocks  *memberClocks
	members *members
	self    MemberName

	mu         sync.Mutex // guards the fields below
	lastMs     int64      // the group's time at lastUptime; 0 until the clock is initialized
	lastUptime time.Duration
	applied    localTime // the latest timestamp of an applied entry, and when it was applied; or zero
}

// advanceTo records that the group's time is at least ms.
func (g *groupClock) advanceTo(ms int64, now localTime) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if ms > g.lowerBoundLocked(now) {
		g.lastMs = ms
		g.lastUptime = now.uptime
	}
}

// observeApplied records that an entry with this timestamp was applied.
func (g *groupClock) observeApplied(ms int64) {
	now := g.clocks.now()
	g.advanceTo(ms, now)
	g.mu.Lock()
	defer g.mu.Unlock()
	if ms > g.applied.wallMs {
		g.applied = localTime{wallMs: ms, uptime: now.uptime}
	}
}

// initialized reports whether this host has learned the group's time, from an entry, a snapshot or initFrom.
func (g *groupClock) initialized() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.lastMs > 0
}

// initFrom initializes a new group's time with the latest time of this host's other groups.
func (g *groupClock) initFrom(others []*Replica, now localTime) {
	for _, r := range others {
		if ms := r.clock.lowerBound(now); ms > 0 {
			g.advanceTo(ms, now)
		}
	}
}

// recordFirstTime commits an empty entry in a group that has applied no timestamp yet, once the clocks of its voters
// determine a time. Every later leader can then tell which of two clocks is wrong. A single voter has no use for that.
func (r *Replica) recordFirstTime(ctx context.Context) {
	if !r.IsLeader() || r.clock.hasOneClock() || r.clock.lastApplied().wallMs != 0 {
		return
	}
	if _, isKnown := r.clock.timeAt(r.groups.clocks.now()); !isKnown {
		return
	}
	if err := r.ReadBarrier(ctx); err != nil && ctx.Err() == nil {
		r.groups.host.Log.Warn("the first time was not recorded; retrying", "group", r.cfg.Name, "error", err)
	}
}

// lowerBound returns the earliest value that the group's time can have now, whatever the wall clocks show. This is the
// last known time, plus the monotonic time since then, slowed down by 1/slowdownDivisor. It returns 0 if the clock is
// not initialized.
func (g *groupClock) lowerBound(now localTime) int64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.lastMs == 0 {
		return 0
	}
	return g.lowerBoundLocked(now)
}

// lowerBoundLocked is lowerBound without the check for initialization. g.mu must be held.
func (g *groupClock) lowerBoundLocked(now localTime) int64 {
	elapsed := now.uptime - g.lastUptime
	return g.lastMs + (elapsed - elapsed/slowdownDivisor).Milliseconds()
}

// timeAt returns the group's time in milliseconds since 1970. If too few clocks are known, it returns the lower bound
// and false. A leader learns the clocks within one heartbeat.
func (g *groupClock) timeAt(now localTime) (ms int64, ok bool) {
	var buf [membersMax]hostTime
	voters := g.members.latest().Voters
	known := g.clocks.appendKnownTimes(buf[:0], voters, g.self, now)
	lower := g.lowerBound(now)
	majority, ok := g.majorityTime(known, len(voters), lower)
	if !ok {
		return lower, false
	}
	return max(lower, clampToMajority(now.wallMs, majority)), true
}

// majorityTime returns the quorum's time: the latest time that the clocks of a majority of the voters have reached. ok
// is false if too few clocks are known. known has the known clocks in ascending order, voters is the number of voters,
// and groupMs is the lower bound of the group's time.
func (g *groupClock) majorityTime(known []hostTime, voters int, groupMs int64) (ms int64, ok bool) {
	quorum := voters/2 + 1
	if len(known) < quorum {
		return 0, false
	}
	// A new group has no time by which to recognize a faulty clock. If the known clocks disagree, it needs all clocks.
	isNew := groupMs <= 0
	disagree := known[len(known)-1].ms-known[0].ms > faultyClockMs
	if isNew && disagree && len(known) < voters {
		return 0, false
	}

	// The deciding clock and the later ones form a quorum, so it normally shows the quorum's time.
	deciding := known[len(known)-quorum]
	isGood := func(t hostTime) bool { return t.ms >= groupMs-faultyClockMs }
	if isGood(deciding) {
		return deciding.ms, true
	}

	// The deciding clock is faulty: it is far behind the group's time. The earliest good clock decides instead, if only a
	// minority is faulty, and if that clock is not implausibly far ahead.
	firstGood := slices.IndexFunc(known, isGood) // also the number of faulty clocks, which come before it
	minorityIsFaulty := firstGood >= 0 && firstGood <= voters-quorum
	if minorityIsFaulty && known[firstGood].ms <= groupMs+outageMaxMs {
		return known[firstGood].ms, true
	}
	return deciding.ms, true // although it is behind; timeAt keeps the group's time from going back
}

// clampToMajority clamps this host's time to within clockTolerance of the quorum's time.
func clampToMajority(own, majority int64) int64 {
	tolerance := clockTolerance.Milliseconds()
	return min(max(own, majority-tolerance), majority+tolerance)
}

// clockOffset is how far the clock of a host is ahead of other clocks. It is negative if the clock is behind.
type clockOffset struct {
	hostID  string
	aheadMs int64
}

// compareClocks returns the voters whose clocks are too far from the quorum's time.
func (g *groupClock) compareClocks(now localTime) []clockOffset {
	voters := g.members.latest().Voters
	known := g.clocks.appendKnownTimes(nil, voters, g.self, now)
	majority, ok := g.majorityTime(known, len(voters), g.lowerBound(now))
	if len(known) <= len(voters)/2 {
		return nil // without the clocks of a quorum, there is nothing to compare with
	}
	if !ok {
		// The clocks of a new group disagree. Either the earliest or the latest may be wrong, so report both.
		earliest := known[0]
		latest := known[len(known)-1]
		spread := latest.ms - earliest.ms
		return []clockOffset{{hostID: earliest.hostID, aheadMs: -spread}, {hostID: latest.hostID, aheadMs: spread}}
	}

	var skewed []clockOffset
	for _, t := range known {
		offset := t.ms - majority
		if abs(offset) > 2*clockTolerance.Milliseconds() { // doubled, because a reading may be off by clockTolerance
			skewed = append(skewed, clockOffset{hostID: t.hostID, aheadMs: offset})
		}
	}
	return skewed
}
