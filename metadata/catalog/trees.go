package catalog

import (
	"iter"

	"github.com/google/btree"
)

// ascending returns the items of a tree in order. The tree must not change during the iteration.
func ascending[T any](tree *btree.BTreeG[T]) iter.Seq[T] {
	return func(yield func(T) bool) { tree.Ascend(yield) }
}

// ascendingFrom is like ascending, but leaves out the items that are less than first.
func ascendingFrom[T any](tree *btree.BTreeG[T], first T) iter.Seq[T] {
	return func(yield func(T) bool) { tree.AscendGreaterOrEqual(first, yield) }
}
