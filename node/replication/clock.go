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
// deletes data: an entry from next year would expire every message. So no single host's clock is trusted. Each response
// to a raft message carries the responder's clock. The leader finds the latest time that a majority of these clocks
// have reached, and keeps its timestamps within clockTolerance of that time. This is raft's rule for the commit index,
// applied to clocks. It has the same limit: if the clocks of a majority are wrong, they are trusted.
//
// A new leader already knows the clocks of a majority, because vote responses carry readings too. These may be just two
// of three, and one of the two may be wrong. A clock that is far behind the group's time is certainly faulty, so the
// other clock decides. A new group has no time yet, and starts with the time of the host's other groups. If there are
// none and the two clocks are far apart, its leader uses the last time on which the clocks agreed. Without such a time
// it reports both clocks, and waits for the third clock.
//
// Using the latest clock of any other member would not be safe: two wrong clocks of five would suffice. And leaders
// must be allowed to jump ahead, or the time would stay behind after all machines were suspended.

const (
	// clockTolerance is how far a leader's clock may be from those of a majority before it is corrected. It is also the
	// longest round trip whose response counts as a clock reading, because the response may have been written at any time
	// during the call.
	clockTolerance = time.Second
	// While a group's time is ahead of the clocks, it runs slower by 1/slowdownDivisor. It never stops. Otherwise, if a
	// clock was set back by an hour, no timeout would expire for an hour.
	slowdownDivisor = 100
	// faultyClockMs is how far behind a group's time a clock must be to count as faulty.
	faultyClockMs = 60 * 1000
	// outageMaxMs is how far a group's time may jump ahead on the evidence of a minority of clocks. It is the longest
	// assumed outage of all hosts.
	outageMaxMs = 30 * 24 * 3600 * 1000
)

// localTime is a simultaneous reading of this host's wall clock and monotonic clock. The wall clock can be stepped. The
// monotonic clock cannot, but it stops while the machine is suspended.
type localTime struct {
	wallMs int64         // since 1970, by the wall clock
	uptime time.Duration // since the process started, by the monotonic clock
}

// memberClocks holds the latest clock reading of each other host, for all groups. It is safe for concurrent use.
type memberClocks struct {
	clock node.Clock
	start time.Time

	mu       sync.Mutex // guards readings
	readings map[string]clockReading
}

// clockReading says that a host's clock showed ms at the local time at, or within clockTolerance after it.
type clockReading struct {
	ms int64
	at localTime
	// aheadMs is how far the clock was ahead of this host's, assuming that it was read in the middle of the round trip.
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

// appendClock appends this host's wall clock time to a response.
func (c *memberClocks) appendClock(response []byte) []byte {
	return binary.LittleEndian.AppendUint64(response, uint64(c.clock.Now().UnixMilli()))
}

// splitClock splits a response into its body and the time that appendClock appended.
func splitClock(response []byte) (rest []byte, ms int64, err error) {
	at := len(response) - clockBytes
	if at < 0 {
		return nil, 0, fmt.Errorf("%w: an answer of %d bytes has no clock", errMessage, len(response))
	}
	return response[:at], int64(binary.LittleEndian.Uint64(response[at:])), nil
}

// recordReading records that a host's clock showed ms at some point between the local times from and to.
func (c *memberClocks) recordReading(hostID string, ms int64, from, to localTime) {
	if to.uptime-from.uptime > clockTolerance {
		return // such a reading is too imprecise; an earlier one is better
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

// appendKnownTimes appends the estimated current time of each member's clock, in ascending order. It skips members
// without a reading. It also skips readings from before this host's wall clock was stepped: the step may follow a
// suspension of all machines, and the reading would then be too old by the length of the suspension.
func (c *memberClocks) appendKnownTimes(times []hostTime, members []MemberName, self MemberName,
	now localTime) []hostTime {
	c.mu.Lock()
	for _, m := range members {
		if m == self {
			times = append(times, hostTime{self.HostID(), now.wallMs})
			continue
		}
		reading, ok := c.readings[m.HostID()]
		elapsedMs := (now.uptime - reading.at.uptime).Milliseconds()
		stepMs := now.wallMs - reading.at.wallMs - elapsedMs
		if ok && max(stepMs, -stepMs) <= clockTolerance.Milliseconds() {
			times = append(times, hostTime{m.HostID(), reading.ms + elapsedMs})
		}
	}
	c.mu.Unlock()
	slices.SortFunc(times, func(a, b hostTime) int { return cmp.Compare(a.ms, b.ms) })
	return times
}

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
	agreed     localTime // the majority's time at the last check of the clocks, or zero
}

// advanceTo records that the group's time is at least ms.
func (g *groupClock) advanceTo(ms int64, now localTime) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if ms > g.lowerBoundLocked(now) {
		g.lastMs, g.lastUptime = ms, now.uptime
	}
}

// observeApplied records that an entry with this timestamp was applied.
func (g *groupClock) observeApplied(ms int64) { g.advanceTo(ms, g.clocks.now()) }

// initialized reports whether this host knows a time of the group, from an entry, a snapshot or initFrom.
func (g *groupClock) initialized() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.lastMs > 0
}

// initFrom initializes a new group's time with the latest time of this host's other groups. If the time is still
// uncertain, the last agreed time counts.
func (g *groupClock) initFrom(others []*Replica, now localTime) {
	for _, r := range others {
		if ms := r.clock.lowerBound(now); ms > 0 {
			g.advanceTo(ms, now)
		}
	}
	_, certain := g.timeAt(now)
	g.mu.Lock()
	defer g.mu.Unlock()
	if !certain && g.lastMs == 0 {
		g.lastMs, g.lastUptime = g.agreed.wallMs, g.agreed.uptime
	}
}

// lowerBound returns the minimum of the group's current time, whatever the wall clocks show: the last known time plus
// the slowed-down time since then. It returns 0 if the clock is not initialized.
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

// timeAt returns the group's time in milliseconds since 1970. ok is false if too few clocks are known to be certain of
// it; a leader learns them within a heartbeat.
func (g *groupClock) timeAt(now localTime) (ms int64, ok bool) {
	var buf [membersMax]hostTime
	voters := g.members.latest().Voters
	lower, majority, ok := g.majorityTime(g.clocks.appendKnownTimes(buf[:0], voters, g.self, now), len(voters), now)
	if !ok {
		return lower, false
	}
	return max(lower, clampToMajority(now.wallMs, majority)), true
}

// majorityTime returns the group's lower bound, and the latest time that the clocks of a majority of the voters have
// reached. known is in ascending order. ok is false if too few clocks are known.
func (g *groupClock) majorityTime(known []hostTime, voters int, now localTime) (lower, majority int64, ok bool) {
	lower = g.lowerBound(now)
	initialized := lower > 0
	quorum := voters/2 + 1
	at := len(known) - quorum
	if at < 0 || !initialized && len(known) < voters && known[len(known)-1].ms-known[0].ms > faultyClockMs {
		return lower, 0, false
	}
	faulty := 0 // the number of faulty clocks, which come first in known
	for faulty < len(known) && known[faulty].ms < lower-faultyClockMs {
		faulty++
	}
	if at < faulty && faulty <= voters-quorum && known[faulty].ms <= lower+outageMaxMs {
		at = faulty
	}
	return lower, known[at].ms, true
}

// clampToMajority clamps this host's time to within clockTolerance of the majority's time.
func clampToMajority(own, majority int64) int64 {
	tolerance := clockTolerance.Milliseconds()
	return min(max(own, majority-tolerance), majority+tolerance)
}

// compareClocks notes the majority's time, and returns the members whose clocks are too far from it. The ms field of
// each is its offset.
func (g *groupClock) compareClocks(now localTime) []hostTime {
	voters := g.members.latest().Voters
	known := g.clocks.appendKnownTimes(nil, voters, g.self, now)
	_, majority, ok := g.majorityTime(known, len(voters), now)
	if len(known) <= len(voters)/2 {
		return nil
	}
	if first, last := known[0], known[len(known)-1]; !ok { // either clock may be wrong
		return []hostTime{{first.hostID, first.ms - last.ms}, {last.hostID, last.ms - first.ms}}
	}
	g.mu.Lock()
	g.agreed = localTime{majority, now.uptime}
	g.mu.Unlock()
	var skewed []hostTime
	for _, t := range known {
		t.ms -= majority
		if max(t.ms, -t.ms) > 2*clockTolerance.Milliseconds() { // doubled, because a reading may be off by clockTolerance
			skewed = append(skewed, t)
		}
	}
	return skewed
}
