// Package sorted has the ordered set in which a queue keeps its data. It is a B+ tree whose leaves are pages of
// values.
//
//	index (google/btree, copy on write):   [page 1]      [page 2]      [page 3]
//	pages (copy on write):                 1 2 3 5 6     7 8 11 12     13 14 ...
//
// A queue appends values, removes them near the front, and updates those that it has just looked up. The set
// remembers its last page and the page that was used most recently, so most operations need no search in the index.
// An append writes one value after one comparison. Pages that are filled in order are full.
//
// A plain B-tree of values would search through all its levels for each of these operations, and splits would leave its
// nodes half empty. With such a tree, the queue's state machine had only two thirds of the throughput for sends of ten
// messages. For all operations in one message's life, tidwall/btree with hints needs 782 ns, and this set 467 ns.
//
// [Set.Clone] takes constant time, which makes snapshots cheap. set.go is the only file.
package sorted

import (
	"slices"
	"unsafe"

	"github.com/google/btree"
)

const (
	// pageBytes is about the size of a full page. The first change to a page after Clone copies this much.
	pageBytes = 4096
	// minPageValues is the least number of values in a full page, however large they are.
	minPageValues = 16
	// firstValues is the initial capacity of the first page, or 1 for values of more than smallValueBytes. So a nearly
	// empty set takes little memory.
	firstValues     = 8
	smallValueBytes = 64
	// indexDegree is the degree of the tree of pages: nodes of up to 63 pointers.
	indexDegree = 32
	// A page other than the last is reallocated when its values use less than 1/shrinkBelow of its capacity.
	shrinkBelow = 4
)

// Set is a set of values of type T in ascending order. New makes one.
//
// A host may have a million sets, most of them small or empty. So a Set is small, and is meant to be a field of its
// user's struct, where it costs the garbage collector no object. An assignment moves a set: only one of the two
// variables may be used afterwards. Clone makes a second set.
//
// A Set is not safe for concurrent use, not even for reading. A clone is independent: one goroutine may use it while
// another uses the original.
type Set[T any] struct {
	compare func(a, b *T) int
	len     int
	// last is the last page, nil if there is none.
	last *page[T]
	// index is nil until the set has a second page.
	index *index[T]
	// owner marks the pages that this set may write to. Other pages may be shared with a clone. It is nil until it is
	// needed.
	owner *owner[T]
}

// index has all pages of a set, ordered by their first values. No page is empty. A page's first value may change
// without an update of the index, because the new first value is still between the neighbouring pages.
type index[T any] struct {
	// tree is not embedded, because each promoted method would be compiled for each T.
	tree *btree.BTreeG[*page[T]]
	// recent is the page that was searched for most recently, nil if it is not known.
	recent *page[T]

	// The tree gets pointers to the variables of a search, so local variables would escape to the heap at every search.

	// wanted is a page that contains only owner.wanted. It is the key of the search.
	wanted page[T]
	found  *page[T]
	// find is a visitor of the tree that writes to found.
	find func(*page[T]) bool
}

func newIndex[T any](tree *btree.BTreeG[*page[T]]) *index[T] {
	x := &index[T]{tree: tree}
	x.find = func(p *page[T]) bool {
		x.found = p
		return false
	}
	return x
}

// owner is a token whose address identifies the set that may write to a page.
type owner[T any] struct {
	// wanted has the value that this set is looking for. The compare function gets a pointer to it, so a local variable
	// would escape to the heap.
	wanted [1]T
}

// page is a leaf: values in order.
type page[T any] struct {
	owner  *owner[T]
	values []T
}

// New returns an empty set that is ordered by compare. compare returns a negative number if a comes before b, a
// positive number if a comes after b, and 0 if they are equal. The set holds at most one of several equal values.
// compare must neither change the values nor keep the pointers. T must not have size 0.
func New[T any](compare func(a, b *T) int) Set[T] { return Set[T]{compare: compare} }

// pageValues returns the number of values in a full page.
func (s *Set[T]) pageValues() int {
	var value T
	return max(minPageValues, pageBytes/int(unsafe.Sizeof(value)))
}

// Clone returns a set with the same values. It copies no value, so its time does not depend on their number. Both
// sets share all pages. Before one of them writes to a page, it copies that page.
func (s *Set[T]) Clone() Set[T] {
	s.owner = nil // s no longer owns its pages either
	clone := Set[T]{compare: s.compare, len: s.len, last: s.last}
	if s.index != nil {
		clone.index = newIndex(s.index.tree.Clone())
	}
	return clone
}

// Shrink frees the spare capacity of a set with few values. Removals keep it, because more values usually follow.
func (s *Set[T]) Shrink() {
	if s.len*shrinkBelow > s.pageValues() {
		return
	}
	shrunk := Set[T]{compare: s.compare, len: s.len}
	if s.len > 0 {
		last := newPage[T](s.len) // it has no owner, so the next write copies it
		s.Ascend(func(x T) bool {
			last.values = append(last.values, x)
			return true
		})
		shrunk.last = last
	}
	*s = shrunk
}

// newPage returns an empty page without an owner. A page for a single value is one object for the garbage collector.
func newPage[T any](capacity int) *page[T] {
	if capacity > 1 {
		return &page[T]{values: make([]T, 0, capacity)}
	}
	single := new(struct {
		page  page[T]
		value [1]T
	})
	single.page.values = single.value[:0]
	return &single.page
}

// Len returns the number of values.
func (s *Set[T]) Len() int { return s.len }

// Min returns the first value, or false if the set is empty.
func (s *Set[T]) Min() (T, bool) {
	if first := s.firstPage(); first != nil {
		return first.values[0], true
	}
	var none T
	return none, false
}

// Max returns the last value, or false if the set is empty.
func (s *Set[T]) Max() (T, bool) {
	if s.last != nil {
		return s.last.values[len(s.last.values)-1], true
	}
	var none T
	return none, false
}

// Get returns the value that is equal to x, or false if there is none.
func (s *Set[T]) Get(x T) (T, bool) {
	if p, at, ok := s.seek(x); ok {
		return p.values[at], true
	}
	var none T
	return none, false
}

// Has reports whether the set has a value that is equal to x.
func (s *Set[T]) Has(x T) bool {
	_, _, ok := s.seek(x)
	return ok
}

// ReplaceOrInsert stores x. If the set already has an equal value, x replaces it, and the old value is returned with
// true.
func (s *Set[T]) ReplaceOrInsert(x T) (T, bool) {
	p, at, ok := s.seek(x)
	if ok {
		p = s.writable(p)
		old := p.values[at]
		p.values[at] = x
		return old, true
	}
	if p == s.last && (p == nil || at == len(p.values)) { // the set is empty, or x comes after all its values
		s.push(x)
	} else {
		s.insert(p, at, x)
	}
	var none T
	return none, false
}

// push appends x after all other values.
func (s *Set[T]) push(x T) {
	s.len++
	if s.last != nil && len(s.last.values) < s.pageValues() {
		p := s.writable(s.last)
		if n := len(p.values); n == cap(p.values) { // doubles the capacity, but not beyond a full page
			p.values = append(make([]T, 0, min(s.pageValues(), max(s.firstValues(), 2*n))), p.values...)
		}
		p.values = append(p.values, x)
		return
	}

	capacity := s.pageValues() // more appends will probably follow
	if s.last == nil {
		capacity = s.firstValues()
	}
	p := &page[T]{owner: s.ownerToken(), values: append(make([]T, 0, capacity), x)}
	if s.last != nil {
		s.addPage(p)
	}
	s.last = p
}

// firstValues returns the initial capacity of the first page.
func (s *Set[T]) firstValues() int {
	if s.pageValues() < pageBytes/smallValueBytes {
		return 1
	}
	return firstValues
}

// addPage adds a page to a set that is not empty.
func (s *Set[T]) addPage(p *page[T]) {
	if s.index == nil {
		compare := s.compare // clones share less, so it must not refer to s
		less := func(a, b *page[T]) bool { return compare(&a.values[0], &b.values[0]) < 0 }
		// The free list of nodes has size 0, because an idle queue should take little memory.
		s.index = newIndex(btree.NewWithFreeListG(indexDegree, less, btree.NewFreeListG[*page[T]](0)))
		s.index.tree.ReplaceOrInsert(s.last)
	}
	s.index.tree.ReplaceOrInsert(p)
}

// firstPage returns the first page, or nil if the set is empty.
func (s *Set[T]) firstPage() *page[T] {
	if s.index == nil {
		return s.last
	}
	first, _ := s.index.tree.Min()
	return first
}

// ascendPages calls visit with the pages in order, beginning with start, until it returns false. start is nil if the
// set is empty.
func (s *Set[T]) ascendPages(start *page[T], visit func(*page[T]) bool) {
	if s.index != nil {
		s.index.tree.AscendGreaterOrEqual(start, visit)
	} else if start != nil {
		visit(start)
	}
}

// descendPages is like ascendPages, in the opposite order.
func (s *Set[T]) descendPages(start *page[T], visit func(*page[T]) bool) {
	if s.index != nil {
		s.index.tree.DescendLessOrEqual(start, visit)
	} else if start != nil {
		visit(start)
	}
}

// insert adds x to p, before the value at index at. x may come before all values of p only if p is the first page.
func (s *Set[T]) insert(p *page[T], at int, x T) {
	s.len++
	p = s.writable(p)
	if len(p.values) >= s.pageValues() { // split the full page
		half := len(p.values) / 2
		second := &page[T]{owner: s.ownerToken(), values: append(make([]T, 0, s.pageValues()), p.values[half:]...)}
		clear(p.values[half:])
		p.values = p.values[:half]
		s.addPage(second)
		if p == s.last {
			s.last = second
		}
		if at > half {
			p = second
			at -= half
		}
	}
	var none T
	p.values = append(p.values, none)
	copy(p.values[at+1:], p.values[at:])
	p.values[at] = x
	if s.index != nil {
		s.index.recent = p
	}
}

// Delete removes the value that is equal to x and returns it, or returns false if there is none.
func (s *Set[T]) Delete(x T) (T, bool) {
	p, at, ok := s.seek(x)
	if !ok {
		var none T
		return none, false
	}
	return s.remove(p, at), true
}

// DeleteMin removes the first value and returns it, or returns false if the set is empty.
func (s *Set[T]) DeleteMin() (T, bool) {
	first := s.firstPage()
	if first == nil {
		var none T
		return none, false
	}
	return s.remove(first, 0), true
}

// DeleteLessThan removes the values that come before x.
func (s *Set[T]) DeleteLessThan(x T) {
	wanted := s.setWanted(x)
	defer s.forgetWanted()
	for s.len > 0 {
		first := s.firstPage()
		n := 0
		for n < len(first.values) && s.compare(&first.values[n], wanted) < 0 {
			n++
		}
		switch n {
		case 0:
			return
		case len(first.values):
			s.len -= n
			s.drop(first)
		default:
			s.len -= n
			first = s.writable(first)
			if first == s.last { // the last page keeps its capacity for appends
				first.values = slices.Delete(first.values, 0, n)
			} else {
				clear(first.values[:n])
				first.values = first.values[n:]
			}
			return
		}
	}
}

// drop removes a page whose values the caller has subtracted from len.
func (s *Set[T]) drop(p *page[T]) {
	if s.len == 0 {
		s.index = nil
		s.last = nil
		return
	}
	s.index.tree.Delete(p)
	s.last, _ = s.index.tree.Max()
	if p == s.index.recent {
		s.index.recent = nil
	}
}

// remove removes the value at index at of p.
func (s *Set[T]) remove(p *page[T], at int) T {
	s.len--
	removed := p.values[at]
	if len(p.values) == 1 {
		s.drop(p)
		return removed
	}
	p = s.writable(p)
	var none T
	last := len(p.values) - 1
	if at <= last/2 { // close the gap by shifting the shorter side
		copy(p.values[1:at+1], p.values[:at])
		p.values[0] = none
		p.values = p.values[1:]
	} else {
		copy(p.values[at:], p.values[at+1:])
		p.values[last] = none
		p.values = p.values[:last]
	}
	if p != s.last && len(p.values)*shrinkBelow < cap(p.values) {
		p.values = append(make([]T, 0, len(p.values)), p.values...)
	}
	return removed
}

// Ascend is an iterator over the values in order. The loop must not change the set.
func (s *Set[T]) Ascend(visit func(T) bool) {
	s.ascendPages(s.firstPage(), func(p *page[T]) bool { return p.ascend(0, visit) })
}

// AscendGreaterOrEqual is like Ascend, but begins with the first value that does not come before x.
func (s *Set[T]) AscendGreaterOrEqual(x T, visit func(T) bool) {
	if s.len == 0 {
		return
	}
	start, at, _ := s.seek(x)
	s.ascendPages(start, func(p *page[T]) bool {
		from := 0
		if p == start {
			from = at
		}
		return p.ascend(from, visit)
	})
}

// FirstFrom returns the first value that does not come before x.
func (s *Set[T]) FirstFrom(x T) (first T, ok bool) {
	s.AscendGreaterOrEqual(x, func(value T) bool {
		first, ok = value, true
		return false
	})
	return first, ok
}

// AscendLessThan is like Ascend, but ends before the first value that does not come before x.
func (s *Set[T]) AscendLessThan(x T, visit func(T) bool) {
	s.ascendPages(s.firstPage(), func(p *page[T]) bool {
		for i := range p.values {
			if s.compare(&p.values[i], &x) >= 0 || !visit(p.values[i]) {
				return false
			}
		}
		return true
	})
}

// Descend is like Ascend, but begins with the last value.
func (s *Set[T]) Descend(visit func(T) bool) {
	s.descendPages(s.last, func(p *page[T]) bool {
		for _, v := range slices.Backward(p.values) {
			if !visit(v) {
				return false
			}
		}
		return true
	})
}

// LastBefore returns the last value that comes before x.
func (s *Set[T]) LastBefore(x T) (last T, ok bool) {
	s.DescendLessThan(x, func(value T) bool {
		last, ok = value, true
		return false
	})
	return last, ok
}

// DescendLessThan is like Descend, but begins with the last value that comes before x.
func (s *Set[T]) DescendLessThan(x T, visit func(T) bool) {
	if s.len == 0 {
		return
	}
	start, at, _ := s.seek(x)
	s.descendPages(start, func(p *page[T]) bool {
		from := len(p.values)
		if p == start {
			from = at
		}
		for i := from - 1; i >= 0; i-- {
			if !visit(p.values[i]) {
				return false
			}
		}
		return true
	})
}

// ascend calls visit with the values from the index from on. It stops, and returns false, as soon as visit does.
func (p *page[T]) ascend(from int, visit func(T) bool) bool {
	for i := from; i < len(p.values); i++ {
		if !visit(p.values[i]) {
			return false
		}
	}
	return true
}

// seek returns the page that has x, and x's index in it. If x is not in the set, they say where it belongs. The page is
// nil if the set is empty.
func (s *Set[T]) seek(x T) (p *page[T], at int, found bool) {
	if s.last == nil {
		return nil, 0, false
	}
	wanted := s.setWanted(x)
	defer s.forgetWanted()

	// Find the page. Try the last one and the most recently used one before searching the index.
	last := s.last
	switch {
	case s.compare(wanted, &last.values[len(last.values)-1]) > 0:
		return last, len(last.values), false
	case s.index == nil || s.compare(wanted, &last.values[0]) >= 0:
		p = last
	case s.index.recent != nil && s.spans(s.index.recent, wanted):
		p = s.index.recent
	default:
		p = s.findPage()
		s.index.recent = p
	}

	// Binary search within the page.
	low, high := 0, len(p.values)
	for low < high {
		middle := int(uint(low+high) / 2)
		switch c := s.compare(wanted, &p.values[middle]); {
		case c == 0:
			return p, middle, true
		case c < 0:
			high = middle
		default:
			low = middle + 1
		}
	}
	return p, low, false
}

// spans reports whether x is between the first and the last value of p, inclusive.
func (s *Set[T]) spans(p *page[T], x *T) bool {
	return s.compare(x, &p.values[0]) >= 0 && s.compare(x, &p.values[len(p.values)-1]) <= 0
}

// setWanted copies x into owner.wanted and returns a pointer to the copy, which is valid until forgetWanted.
func (s *Set[T]) setWanted(x T) *T {
	wanted := &s.ownerToken().wanted[0]
	*wanted = x
	return wanted
}

// forgetWanted drops the references of the wanted value, so that the garbage collector can free them.
func (s *Set[T]) forgetWanted() { s.owner.wanted = [1]T{} }

// findPage returns the last page whose first value does not come after the wanted one, or the first page if there is
// none.
func (s *Set[T]) findPage() *page[T] {
	x := s.index
	x.wanted.values = s.owner.wanted[:]
	x.tree.DescendLessOrEqual(&x.wanted, x.find)
	found := x.found
	x.found = nil
	if found == nil {
		return s.firstPage()
	}
	return found
}

// ownerToken returns the set's owner token, and creates it if needed.
func (s *Set[T]) ownerToken() *owner[T] {
	if s.owner == nil {
		s.owner = &owner[T]{}
	}
	return s.owner
}

// writable returns p if the set may write to it. Otherwise it replaces p by a copy and returns the copy.
func (s *Set[T]) writable(p *page[T]) *page[T] {
	if p.owner == s.ownerToken() {
		return p
	}
	capacity := max(len(p.values), min(s.pageValues(), cap(p.values))) // the same as p's, but not beyond a full page
	copied := &page[T]{owner: s.ownerToken(), values: append(make([]T, 0, capacity), p.values...)}
	if s.index != nil {
		s.index.tree.ReplaceOrInsert(copied) // replaces p, which has the same first value
		if p == s.index.recent {
			s.index.recent = copied
		}
	}
	if p == s.last {
		s.last = copied
	}
	return copied
}
