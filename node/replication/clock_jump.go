package replication

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"chasqui/node"
	"chasqui/node/exitcause"
	"chasqui/node/wal"
)

// A group with a single voter has no second clock to check its own against (clock.go). To this host, a clock that is
// ahead looks like a long downtime, or like a suspended machine. Its only evidence is the time of the latest entry.
// This file limits the harm of such a jump:
//
//   - The state machine learns of each jump in the first entry after it (Config.OnTimeJump).
//   - A host that has called LimitTimeJumps stops instead of following a jump of more than TimeJumpMax.
//   - An idle group gets an empty entry from time to time, so that idle time does not look like a jump after a restart.

const (
	// TimeJumpMax is the longest time for which all hosts are assumed to be down at once.
	TimeJumpMax = 30 * 24 * time.Hour
	// timeJumpMin is the shortest jump that a state machine learns of. An ordinary restart takes less time.
	timeJumpMin = time.Minute
	// recordTimeEvery is the longest time for which a group with a single voter has no entry.
	recordTimeEvery = 5 * time.Minute
)

// TimeJumpError says that a host's clock is more than TimeJumpMax ahead of the time that the host last knew.
type TimeJumpError struct{ Known, Clock time.Time }

// Error gives both times.
func (e *TimeJumpError) Error() string {
	const day = 24 * time.Hour
	return fmt.Sprintf("the clock shows %s, which is %d days after this server last ran (%s)%s",
		e.Clock.UTC().Format(time.RFC3339), e.Clock.Sub(e.Known)/day, e.Known.UTC().Format(time.RFC3339),
		exitcause.ClockJumped.Tag())
}

// jumpLimit rejects readings of this host's clock that are more than TimeJumpMax ahead. The zero value accepts all. It
// is safe for concurrent use.
type jumpLimit struct {
	mu sync.Mutex
	// latest is the accepted reading that is furthest ahead. So a clock that was set back may return by any amount.
	latest localTime
}

// accept returns a *TimeJumpError if the reading is too far ahead.
func (l *jumpLimit) accept(now localTime) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.latest.wallMs == 0 {
		return nil
	}
	expectedMs := l.latest.expectedAt(now)
	if now.wallMs-expectedMs > TimeJumpMax.Milliseconds() {
		return &TimeJumpError{Known: time.UnixMilli(expectedMs), Clock: time.UnixMilli(now.wallMs)}
	}
	if now.wallMs > expectedMs {
		l.latest = now
	}
	return nil
}

// expectedAt returns the time that follows from t at the later moment now, by the monotonic clock.
func (t localTime) expectedAt(now localTime) int64 {
	return t.wallMs + (now.uptime - t.uptime).Milliseconds()
}

// LimitTimeJumps makes the host terminate with a *TimeJumpError before a group with a single voter follows a clock that
// is more than TimeJumpMax ahead of known, or of a later reading. If the clock is that far ahead already, it returns
// the error instead. It must be called before the first Start.
func (g *Groups) LimitTimeJumps(known time.Time) error {
	now := g.clocks.now()
	g.jumpLimit.latest = localTime{wallMs: max(1, known.UnixMilli()), uptime: now.uptime} // 0 would be no limit
	return g.jumpLimit.accept(now)
}

// LatestTime returns the latest replicated time in journal and in the snapshots under dir. ok is false if they have
// none. No replica may be running.
func LatestTime(host node.Host, journal *wal.Journal, dir string) (latest time.Time, ok bool, err error) {
	s := &Stopped{host: host, journal: journal, dir: dir}
	var latestMs int64
	var errs []error
	for _, number := range s.Numbers() {
		ms, err := s.latestTimeMs(number)
		latestMs = max(latestMs, ms)
		errs = append(errs, err)
	}
	return time.UnixMilli(latestMs), latestMs > 0, errors.Join(errs...)
}

// latestTimeMs returns the time of a replica's last entry that has one, or else that of its newest snapshot, or 0.
func (s *Stopped) latestTimeMs(number uint32) (int64, error) {
	group := s.journal.Group(number)
	for index := group.LastIndex(); index >= max(1, group.FirstIndex()); index-- {
		entry, err := group.Get(index)
		if err != nil {
			return 0, err
		}
		if _, isLevel := decodeLevel(entry.Data); isLevel || raft.LogType(entry.Kind) != raft.LogCommand {
			continue
		}
		if ms, _, err := decodeEntry(entry.Data); err != nil || ms != digestTime {
			return ms, err
		}
	}

	snapshots := s.snapshots(number)
	metas, err := snapshots.List()
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return 0, err
	}
	if len(metas) == 0 {
		return 0, nil
	}
	_, content, err := snapshots.Open(metas[0].ID)
	if err != nil {
		return 0, err
	}
	_, ms, err := readHead(content)
	return ms, errors.Join(err, content.Close())
}

// hasOneClock reports whether this host is the group's only voter.
func (g *groupClock) hasOneClock() bool {
	voters := g.members.latest().Voters
	return len(voters) == 1 && voters[0] == g.self
}

// lastApplied returns the time of the latest applied entry, and when it was applied. It is zero before the first.
func (g *groupClock) lastApplied() localTime {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.applied
}

// jumpMs returns by how much the next entry of a group with one clock would jump ahead, or 0 if it would not.
func (g *groupClock) jumpMs(now localTime) int64 {
	if !g.hasOneClock() {
		return 0
	}
	applied := g.lastApplied()
	jumpMs := now.wallMs - applied.expectedAt(now)
	if applied.wallMs == 0 || jumpMs < timeJumpMin.Milliseconds() {
		return 0
	}
	return jumpMs
}

// TimeJumpPending reports whether the replicated time has jumped ahead, and the state machine does not know yet. A read
// of the state without a ReadBarrier may then be wrong about everything that depends on the time.
func (r *Replica) TimeJumpPending() bool { return r.clock.jumpMs(r.groups.clocks.now()) > 0 }

// prepareTimeJump is called before an entry gets its timestamp from the reading now. It returns the operation with
// which the entry must begin, or nil. After an error, no entry may be proposed.
func (r *Replica) prepareTimeJump(now localTime) (operation []byte, err error) {
	if r.clock.jumpMs(now) == 0 {
		return nil, nil
	}
	if err := r.groups.jumpLimit.accept(now); err != nil {
		r.groups.host.Fail(err)
		return nil, err
	}
	// After a restart, the jump may only be the part of the log that has not been replayed yet.
	if err := r.awaitApplied(); err != nil {
		return nil, err
	}
	jumpMs := r.clock.jumpMs(now)
	if jumpMs == 0 || r.cfg.OnTimeJump == nil {
		return nil, nil
	}
	return r.cfg.OnTimeJump(jumpMs), nil
}

// recordTime commits an empty entry in a group with one clock, if its time has jumped or if it has been idle for
// recordTimeEvery. It leaves the reserve of a full disk to consumers.
func (r *Replica) recordTime(ctx context.Context) {
	applied := r.clock.lastApplied()
	if !r.IsLeader() || !r.clock.hasOneClock() || applied.wallMs == 0 {
		return
	}
	now := r.groups.clocks.now()
	isIdle := now.uptime-applied.uptime >= recordTimeEvery && r.CheckDiskSpace() == nil
	if !isIdle && r.clock.jumpMs(now) == 0 {
		return
	}
	if err := r.ReadBarrier(ctx); err != nil && ctx.Err() == nil {
		r.groups.host.Log.Warn("the time was not recorded; retrying", "group", r.cfg.Name, "error", err)
	}
}

// AheadOfClocks returns how far the replicated time is ahead of the clocks of a quorum. That is 0 unless these clocks
// were set back, because the replicated time never goes back. ok is false if this host knows too few clocks.
func (r *Replica) AheadOfClocks() (ahead time.Duration, ok bool) {
	ms, ok := r.clock.aheadMs(r.groups.clocks.now())
	return time.Duration(ms) * time.Millisecond, ok
}

// aheadMs implements AheadOfClocks. A difference of up to faultyClockMs counts as 0.
func (g *groupClock) aheadMs(now localTime) (ms int64, ok bool) {
	voters := g.members.latest().Voters
	lower := g.lowerBound(now)
	majority, ok := g.majorityTime(g.clocks.appendKnownTimes(nil, voters, g.self, now), len(voters), lower)
	if !ok || lower-majority <= faultyClockMs {
		return 0, ok
	}
	return lower - majority, true
}
