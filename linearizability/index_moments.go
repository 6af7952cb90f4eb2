package linearizability

import (
	"cmp"
	"math"
	"slices"
	"sort"
)

// This file has two data structures that answer questions about time with a binary search: a set of intervals, and a
// counter of events. Times are nanoseconds since the start of the run.

// forever is later than every moment of a run. It is small enough that adding durations to it does not overflow.
const forever int64 = math.MaxInt64 / 4

// second is one second in nanoseconds.
const second int64 = 1e9

// span is an interval of time, both ends included.
type span struct{ from, to int64 }

// spans is a set of intervals. Add all of them, call seal once, and only then query the set.
type spans struct {
	byFrom []span  // sorted by ascending start
	maxTo  []int64 // maxTo[i] is the latest end in byFrom[:i+1]
	minTo  []int64 // minTo[i] is the earliest end in byFrom[i:]

	byTo    []span  // the same spans, sorted by descending end
	minFrom []int64 // minFrom[i] is the earliest start in byTo[:i+1]
}

func (s *spans) add(added span) { s.byFrom = append(s.byFrom, added) }

// seal sorts the spans and computes the running minima and maxima that the queries use.
func (s *spans) seal() {
	slices.SortFunc(s.byFrom, func(a, b span) int { return cmp.Or(cmp.Compare(a.from, b.from), cmp.Compare(a.to, b.to)) })
	s.byTo = slices.Clone(s.byFrom)
	slices.SortFunc(s.byTo, func(a, b span) int { return cmp.Or(cmp.Compare(b.to, a.to), cmp.Compare(a.from, b.from)) })

	n := len(s.byFrom)
	s.maxTo = make([]int64, n)
	s.minTo = make([]int64, n)
	s.minFrom = make([]int64, n)
	for i := range n {
		s.maxTo[i] = s.byFrom[i].to
		s.minFrom[i] = s.byTo[i].from
		if i > 0 {
			s.maxTo[i] = max(s.maxTo[i], s.maxTo[i-1])
			s.minFrom[i] = min(s.minFrom[i], s.minFrom[i-1])
		}
	}
	for i := n - 1; i >= 0; i-- {
		s.minTo[i] = s.byFrom[i].to
		if i < n-1 {
			s.minTo[i] = min(s.minTo[i], s.minTo[i+1])
		}
	}
}

// overlaps reports whether any span overlaps [from, to].
func (s *spans) overlaps(from, to int64) bool {
	n := prefixLen(s.byFrom, func(a span) bool { return a.from <= to })
	return n > 0 && s.maxTo[n-1] >= from
}

// earliestEnd returns the earliest end among the spans that start at or after from, or forever if there are none.
func (s *spans) earliestEnd(from int64) int64 {
	n := prefixLen(s.byFrom, func(a span) bool { return a.from < from })
	if n == len(s.byFrom) {
		return forever
	}
	return s.minTo[n]
}

// earliestStart returns the earliest start among the spans that end at or after the given time, or forever if there are
// none.
func (s *spans) earliestStart(moment int64) int64 {
	n := prefixLen(s.byTo, func(a span) bool { return a.to >= moment })
	if n == 0 {
		return forever
	}
	return s.minFrom[n-1]
}

// endedBefore returns how many spans end before moment.
func (s *spans) endedBefore(moment int64) int {
	n := prefixLen(s.byTo, func(a span) bool { return a.to >= moment })
	return len(s.byTo) - n
}

// prefixLen returns how many elements satisfy the condition, by binary search. These elements must come first in list.
func prefixLen[E any](list []E, condition func(E) bool) int {
	return sort.Search(len(list), func(i int) bool { return !condition(list[i]) })
}

// counter tells how many events happened up to a given moment. Add all events, call seal once, and only then query
// it.
type counter struct {
	moments []int64
	sums    []int // the number of events at each moment; after seal, the running total
}

func (n *counter) add(moment int64, events int) {
	at := prefixLen(n.moments, func(earlier int64) bool { return earlier <= moment }) // nearly always the end
	n.moments = slices.Insert(n.moments, at, moment)
	n.sums = slices.Insert(n.sums, at, events)
}

// seal turns the counts into running totals.
func (n *counter) seal() {
	for i := 1; i < len(n.sums); i++ {
		n.sums[i] += n.sums[i-1]
	}
}

// upTo returns how many events there were at or before a moment.
func (n *counter) upTo(moment int64) int {
	count := prefixLen(n.moments, func(a int64) bool { return a <= moment })
	if count == 0 {
		return 0
	}
	return n.sums[count-1]
}

// first returns the moment of the first event, or forever.
func (n *counter) first() int64 {
	if len(n.moments) == 0 {
		return forever
	}
	return n.moments[0]
}
