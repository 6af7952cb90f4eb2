package budget

// sizeTree is a multiset of sizes, for which it computes FairShare without visiting them all. It is a treap: a binary
// search tree by size, and a heap by a hash of the size, which keeps it balanced. Each node has the sums of its
// subtree. nil is the empty tree.
type sizeTree struct {
	size, count           int64 // count says how often the set has this size
	totalSize, totalCount int64 // the sum and the number of all sizes in this subtree
	smaller, larger       *sizeTree
}

// replace returns the tree in which one size has changed. A size of 0 is not stored.
func (t *sizeTree) replace(before, after int64) *sizeTree {
	if before > 0 {
		t = t.add(before, -1)
	}
	if after > 0 {
		t = t.add(after, 1)
	}
	return t
}

// add changes by count how often the set has a size, and returns the new root.
func (t *sizeTree) add(size, count int64) *sizeTree {
	switch {
	case t == nil:
		t = &sizeTree{size: size, count: count}
	case size < t.size:
		t.smaller = t.smaller.add(size, count)
		if child := t.smaller; child != nil && child.priority() > t.priority() {
			t.smaller = child.larger
			child.larger = t.withSums()
			t = child
		}
	case size > t.size:
		t.larger = t.larger.add(size, count)
		if child := t.larger; child != nil && child.priority() > t.priority() {
			t.larger = child.smaller
			child.smaller = t.withSums()
			t = child
		}
	default:
		t.count += count
		if t.count == 0 {
			return join(t.smaller, t.larger)
		}
	}
	return t.withSums()
}

// join returns the union of two trees. All sizes of the first must be below those of the second.
func join(smaller, larger *sizeTree) *sizeTree {
	switch {
	case smaller == nil:
		return larger
	case larger == nil:
		return smaller
	case smaller.priority() > larger.priority():
		smaller.larger = join(smaller.larger, larger)
		return smaller.withSums()
	default:
		larger.smaller = join(smaller, larger.smaller)
		return larger.withSums()
	}
}

// priority hashes the size with the first steps of SplitMix64.
func (t *sizeTree) priority() uint64 {
	h := uint64(t.size) * 0xbf58476d1ce4e5b9
	return (h ^ h>>27) * 0x94d049bb133111eb
}

// withSums recomputes the sums of the node from its children, and returns it.
func (t *sizeTree) withSums() *sizeTree {
	t.totalSize = t.smaller.sum() + t.size*t.count + t.larger.sum()
	t.totalCount = t.smaller.len() + t.count + t.larger.len()
	return t
}

func (t *sizeTree) sum() int64 {
	if t == nil {
		return 0
	}
	return t.totalSize
}

func (t *sizeTree) len() int64 {
	if t == nil {
		return 0
	}
	return t.totalCount
}

// fairShare returns FairShare for the sizes in the set, except for rounding.
func (t *sizeTree) fairShare(bytes int64) int64 {
	holders := t.len() // those that divide the remaining bytes evenly
	var largestBelow int64
	for t != nil {
		evenShare := (bytes - t.smaller.sum()) / (holders - t.smaller.len())
		if t.size >= evenShare {
			t = t.smaller
			continue
		}
		// The holders of this size and all smaller ones keep what they have.
		bytes -= t.smaller.sum() + t.size*t.count
		holders -= t.smaller.len() + t.count
		largestBelow = t.size
		t = t.larger
	}
	if holders == 0 { // all fit, so the largest may grow into the rest
		return bytes + largestBelow
	}
	return bytes / holders
}
