package metrics

import (
	"cmp"
	"maps"
	"math/bits"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// labelsMax is the most labels that a metric of a By can have.
const labelsMax = 2

type labels [labelsMax]string

// By has a counter or a histogram for each value of a metric's labels. The zero value has none. Its methods may be
// called concurrently.
type By[T atomic.Uint64 | Histogram] struct {
	adding sync.Mutex                    // held while all is replaced
	all    atomic.Pointer[map[labels]*T] // the map is never changed, so that reading it needs no lock
}

// Of returns the counter or histogram for these values of the labels, and makes it if there is none yet. Clients must
// not choose the values, because nothing is ever removed.
func (b *By[T]) Of(values ...string) *T {
	var key labels
	copy(key[:], values)
	if known := b.read()[key]; known != nil {
		return known
	}
	b.adding.Lock()
	defer b.adding.Unlock()
	all := b.read()
	if all[key] == nil {
		all = maps.Clone(all)
		if all == nil {
			all = make(map[labels]*T)
		}
		all[key] = new(T)
		b.all.Store(&all)
	}
	return all[key]
}

func (b *By[T]) read() map[labels]*T {
	if all := b.all.Load(); all != nil {
		return *all
	}
	return nil
}

// each calls f for all counters or histograms of b, in the order of their labels. It is not a method, because every
// package that uses a By compiles all its methods again, and with this one a whole sorting algorithm.
func each[T atomic.Uint64 | Histogram](b *By[T], f func(labels []string, of *T)) {
	all := b.read()
	for _, key := range slices.SortedFunc(maps.Keys(all), func(a, b labels) int {
		return cmp.Or(cmp.Compare(a[0], b[0]), cmp.Compare(a[1], b[1]))
	}) {
		f(key[:], all[key])
	}
}

// AddCounters adds the counters of all labels.
func (p *Page) AddCounters(name string, by *By[atomic.Uint64]) {
	each(by, func(labels []string, n *atomic.Uint64) { p.Add(name, float64(n.Load()), labels[:p.labelsOf(name)]...) })
}

// AddHistograms adds the histograms of all labels.
func (p *Page) AddHistograms(name string, by *By[Histogram]) {
	each(by, func(labels []string, h *Histogram) { p.AddHistogram(name, h, labels[:p.labelsOf(name)]...) })
}

// labelsOf returns how many labels the table has for a metric.
func (p *Page) labelsOf(name string) int { return len(Table[p.index[name]].Labels) }

const (
	// firstBound is the bound of the first bucket for durations. That for numbers is 1. Each further bound is twice the
	// one before.
	firstBound = 250 * time.Microsecond
	// boundsCount is the number of bounds. The last one is about 8 seconds, or 32768.
	boundsCount = 16
)

// Histogram counts durations, or numbers, by their size. One histogram must not get both. The zero value has counted
// nothing. Its methods may be called concurrently, and take some ten nanoseconds.
type Histogram struct {
	buckets [boundsCount + 1]atomic.Uint64 // the last one is for all that is above the bounds
	sum     atomic.Uint64                  // of durations in nanoseconds
}

// AddTime counts a duration.
func (h *Histogram) AddTime(d time.Duration) {
	d = max(0, d)
	h.add(uint64(d), uint64(firstBound))
}

// AddNumber counts a number.
func (h *Histogram) AddNumber(n int) { h.add(uint64(max(0, n)), 1) }

func (h *Histogram) add(value, first uint64) {
	// A value belongs to the first bucket whose bound is not below it.
	i := bits.Len64((max(1, value) - 1) / first)
	h.buckets[min(i, boundsCount)].Add(1)
	h.sum.Add(value)
}

// Merge adds what another histogram has counted.
func (h *Histogram) Merge(other *Histogram) {
	for i := range h.buckets {
		h.buckets[i].Add(other.buckets[i].Load())
	}
	h.sum.Add(other.sum.Load())
}

func (h *Histogram) read() (buckets [boundsCount + 1]uint64, sum uint64) {
	for i := range buckets {
		buckets[i] = h.buckets[i].Load()
	}
	return buckets, h.sum.Load()
}
