package balancer

import (
	"errors"
	"fmt"
	"slices"
	"time"
)

// A frontend whose clock is far off refuses every signed request, and cannot know that the clients are right. So the
// balancer compares the Date headers of the health checks, and a frontend that is far from the median is unhealthy.
// In a tie, the median is the clock that is closer to the time on which a majority agreed last. The balancer's own
// clock only serves until then, because it may share a machine with the wrong frontend. The frontend with the median is
// healthy, so some frontend always is left.

// clockOffMax is how far the clock of a frontend may be from the median. Signatures fail from 15 minutes on, and the
// clocks of clients need the rest.
const clockOffMax = 5 * time.Minute

// errClock means that the clock of a frontend is far from those of the others.
var errClock = errors.New("its clock is wrong")

// compareClock notes how far the clock of a frontend is ahead of this host's, and returns an error if it is far from
// the others. ahead is nil if the frontend has failed its check, or has not told its time.
func (p *pool) compareClock(u *upstream, ahead *time.Duration) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if u.clockAhead = ahead; ahead == nil {
		return nil
	}
	var clocks []time.Duration
	for _, other := range p.upstreams {
		if other.clockAhead != nil {
			clocks = append(clocks, *other.clockAhead)
		}
	}
	slices.Sort(clocks)
	lower, median := clocks[(len(clocks)-1)/2], clocks[len(clocks)/2]
	if (lower - p.agreedAhead).Abs() < (median - p.agreedAhead).Abs() {
		median = lower
	}
	votes := len(clocks)
	near := slices.DeleteFunc(clocks, func(c time.Duration) bool { return (c - median).Abs() > clockOffMax })
	if len(near) > max(1, votes/2) {
		p.agreedAhead = median
	}
	if off := (*ahead - median).Abs(); off > clockOffMax {
		return fmt.Errorf("%w: %w by %v", errUnwell, errClock, off.Round(time.Minute))
	}
	return nil
}
