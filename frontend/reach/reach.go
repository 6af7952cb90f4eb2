// Package reach finds out which queues a frontend can serve, even while it has no requests. A [Monitor] probes the
// backend hosts. Its result decides /servingz, and balancers get it with each health check.
//
// The metadata hosts are not probed: a frontend can serve known queues without them, and cannot serve any message if it
// reaches only them.
package reach

import (
	"context"
	"sync/atomic"
	"time"

	"chasqui/node"
	"chasqui/node/health"
)

// Reach says which queues a frontend can serve. A higher value is worse.
type Reach uint32

const (
	// Leaders means that the leader of at least one slot answers, or that nothing else is known.
	Leaders Reach = iota
	// Leaderless means that no leader answers, but a host of a queue that needs no leader does.
	Leaderless
	// Nothing means that no message can be sent or received.
	Nothing
)

// Header has the Reach in the answer to a health check.
const Header = "Chasqui-Reach"

// String returns the value of Header.
func (r Reach) String() string { return [...]string{"leaders", "leaderless", "nothing"}[r] }

// Parse reads the value of Header, which may be empty.
func Parse(value string) Reach {
	for _, r := range []Reach{Leaderless, Nothing} {
		if value == r.String() {
			return r
		}
	}
	return Leaders
}

// Describe returns a few words for operators.
func (r Reach) Describe() string {
	return [...]string{
		"can reach a slot leader",
		"cannot reach any slot leader, and serves only leaderless queues",
		"cannot reach any slot leader, and cannot serve any queue",
	}[r]
}

// DescribeHeard is Describe for a value from Header, which does not tell why a frontend serves nothing.
func (r Reach) DescribeHeard() string {
	if r == Nothing {
		return "cannot serve any queue; chasqui status shows why"
	}
	return r.Describe()
}

const (
	// interval is the time from one probe to the next, and timeout bounds each.
	interval = time.Second
	timeout  = 2 * time.Second
	// Hosts are out of reach when no probe has succeeded for lostAfter, which is longer than an election. At least
	// missesMin probes must have failed, because a pause of this process can spoil one.
	lostAfter = 5 * time.Second
	missesMin = 2
)

// Probe reports whether some host answers before ctx ends.
type Probe func(ctx context.Context) bool

// Monitor knows the Reach of one frontend. The zero value is ready to use, and methods may be called concurrently.
type Monitor struct {
	// WrongKeyring, if not nil, reports whether the frontend can verify no request. It must be set before any call.
	WrongKeyring func() bool

	reach  atomic.Uint32
	proven atomic.Bool // a probe has succeeded
}

// Reach returns the latest result.
func (m *Monitor) Reach() Reach {
	if m.hasWrongKeyring() {
		return Nothing
	}
	return Reach(m.reach.Load())
}

func (m *Monitor) hasWrongKeyring() bool { return m.WrongKeyring != nil && m.WrongKeyring() }

// Serving reports whether the frontend is known to serve some queue, and says more in a few words.
func (m *Monitor) Serving() (serving bool, detail string) {
	if !m.proven.Load() {
		return false, "has not reached a slot leader yet"
	}
	if m.hasWrongKeyring() {
		return false, "has a keyring that cannot decrypt any access key: copy the keyring of another frontend"
	}
	r := m.Reach()
	return r != Nothing, r.Describe()
}

// Run probes until ctx ends.
func (m *Monitor) Run(ctx context.Context, host node.Host, leaders, leaderless Probe) {
	ofLeaders := silence{since: host.Clock.Now()}
	ofAll := ofLeaders
	for {
		began, pause := host.Clock.Now(), node.UntilAligned(host.Clock, interval)
		led := try(ctx, leaders)
		served := led || try(ctx, leaderless)
		if ctx.Err() != nil {
			return
		}
		now, r := host.Clock.Now(), Leaders
		if ofLeaders.record(led, now) {
			r = Leaderless
		}
		if ofAll.record(served, now) {
			r = Nothing
		}
		m.set(host, r)
		m.proven.CompareAndSwap(false, served)
		if node.Wait(ctx, host.Clock, pause-now.Sub(began)) != nil {
			return
		}
	}
}

func try(ctx context.Context, probe Probe) bool {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return probe(ctx)
}

// set stores a result, and tells operators of a change.
func (m *Monitor) set(host node.Host, r Reach) {
	switch {
	case Reach(m.reach.Swap(uint32(r))) == r:
	case r == Leaders:
		host.Log.Info("this frontend " + r.Describe())
		host.Problems.Clear(health.NotReady, host.Name)
	case m.proven.Load(): // otherwise the cluster may still be starting
		host.Log.Warn("this frontend " + r.Describe())
		host.Problems.Set(health.NotReady, host.Name, "its frontend "+r.Describe())
	}
}

// silence counts the failed probes since the last success.
type silence struct {
	since  time.Time
	misses int
}

// record notes the result of a probe, and reports whether the hosts are out of reach.
func (s *silence) record(answered bool, now time.Time) (lost bool) {
	if s.misses++; answered {
		*s = silence{since: now}
	}
	return s.misses >= missesMin && now.Sub(s.since) >= lostAfter
}
