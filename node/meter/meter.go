// Package meter limits the rate of a caller's requests.
//
// A [Meter] is a leaky bucket. It lets short bursts through, and its average over some seconds is its rate. It never
// blocks: excess requests are rejected.
package meter

import (
	"math"
	"time"

	"golang.org/x/time/rate"
)

// bytesPerUnit is the size of a request that costs one unit more.
const bytesPerUnit = 64 << 10

// Cost returns the units that a request of this size costs: one, and one more for each 64 KiB.
func Cost(bytes int) int { return 1 + bytes/bytesPerUnit }

// Meter counts units. Its methods may be called concurrently.
type Meter struct{ limiter *rate.Limiter }

// New returns a Meter for a number of units per second, which must be above 0.
func New(perSecond float64) *Meter {
	return &Meter{rate.NewLimiter(rate.Limit(perSecond), burst(perSecond))}
}

// burst returns how many units can come at once: those of half a second. So a minute has at most 1 % too many.
func burst(perSecond float64) int { return int(max(1, math.Ceil(perSecond/2))) }

// SetRate changes the units per second.
func (m *Meter) SetRate(now time.Time, perSecond float64) {
	if m.limiter.Limit() != rate.Limit(perSecond) {
		m.limiter.SetLimitAt(now, rate.Limit(perSecond))
		m.limiter.SetBurstAt(now, burst(perSecond))
	}
}

// Allow reports whether a request may be executed now. If so, it counts cost units. A request may cost more than
// there is left: the next ones then wait until it is paid. Otherwise large requests would never be allowed at a low
// rate.
func (m *Meter) Allow(now time.Time, cost int) bool {
	if !m.limiter.AllowN(now, 1) {
		return false
	}
	m.Charge(now, cost-1)
	return true
}

// Charge counts units for something that has been done already.
func (m *Meter) Charge(now time.Time, cost int) {
	for most := m.limiter.Burst(); cost > 0; cost -= most {
		m.limiter.ReserveN(now, min(cost, most))
	}
}

// Return takes back units of a request that was not executed after all.
func (m *Meter) Return(now time.Time, cost int) {
	m.limiter.ReserveN(now, -cost) // the limiter keeps no more than its burst
}

// Idle reports whether the meter can be forgotten, because a new one would allow the same.
func (m *Meter) Idle(now time.Time) bool {
	return m.limiter.TokensAt(now) >= float64(m.limiter.Burst())
}
