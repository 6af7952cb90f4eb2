package main

import (
	"time"

	"chasqui/sim/scenario"
)

const (
	// quickStartTime is how long --quick-start postpones the seeds that need another version.
	quickStartTime = time.Minute
	// postponedMax bounds the postponed seeds, because every seed of a named scenario may need another version.
	postponedMax = 100
)

// seedOrder decides which seed of a batch runs next. It changes only the order of the seeds and never a scenario, so a
// seed gives the same run in every batch and in a replay. Its methods must not be called concurrently.
type seedOrder struct {
	// seedAt returns the seed at a place of the batch, from 0 on. places is their number, or 0 if there is no limit.
	seedAt func(place uint64) uint64
	places uint64
	draw   func(seed uint64) *scenario.Scenario
	// postponing reports whether seeds that need another version must still wait.
	postponing func() bool

	place     uint64 // the first that has not been drawn
	postponed []*scenario.Scenario
}

// next returns the scenario to run next. It must not be called more often than there are places.
func (o *seedOrder) next() *scenario.Scenario {
	for len(o.postponed) == 0 || o.mayPostponeMore() {
		s := o.draw(o.seedAt(o.place))
		o.place++
		if s.Versions == "" {
			return s
		}
		o.postponed = append(o.postponed, s)
	}
	s := o.postponed[0]
	o.postponed = o.postponed[1:]
	return s
}

func (o *seedOrder) mayPostponeMore() bool {
	hasMore := o.places == 0 || o.place < o.places
	return hasMore && len(o.postponed) < postponedMax && o.postponing()
}

// leftOut returns how many seeds the batch has promised and not started, and the first of them, at most limit.
func (o *seedOrder) leftOut(limit int) (count int, first []uint64) {
	for _, s := range o.postponed[:min(limit, len(o.postponed))] {
		first = append(first, s.Seed)
	}
	for place := o.place; place < o.places && len(first) < limit; place++ {
		first = append(first, o.seedAt(place))
	}
	undrawn := max(o.places, o.place) - o.place
	return len(o.postponed) + int(undrawn), first
}
