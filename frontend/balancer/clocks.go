package balancer

import (
	"errors"
	"fmt"
	"slices"
	"time"
)

// A frontend whose clock is far off refuses every signed request, and cannot know that the clients are right. So the
// balancer compares the Date headers of the health checks, and a frontend that is far from the median is unhealthy.
// A tie is broken by the latest verdict of a majority, and otherwise by the balancer's own clock, which is wrong too if
// it shares the machine. The frontend with the median is healthy, so some frontend always is left.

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
	var clocks, trusted []time.Duration
	for _, other := range p.upstreams {
		if other.clockAhead == nil {
			continue
		}
		if clocks = append(clocks, *other.clockAhead); !other.outvoted {
			trusted = append(trusted, *other.clockAhead)
		}
	}
	votes := len(clocks)
	if votes%2 == 0 && len(trusted) > 0 {
		clocks = trusted
	}
	slices.Sort(clocks)
	median := clocks[len(clocks)/2]
	if len(clocks)%2 == 0 && clocks[len(clocks)/2-1].Abs() < median.Abs() {
		median = clocks[len(clocks)/2-1]
	}
	off := (*ahead - median).Abs()
	if votes > 1 {
		u.outvoted = off > clockOffMax && (u.outvoted || votes%2 == 1)
	}
	if off > clockOffMax {
		return fmt.Errorf("%w: %w by %v", errUnwell, errClock, off.Round(time.Minute))
	}
	return nil
}
