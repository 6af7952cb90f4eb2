package catalog

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/google/btree"

	"chasqui/node/msgpack"
	"chasqui/sim/selfcheck"
)

// Simulated hosts run this file too (package sim/selfcheck), so it uses nothing of other tests.

// CheckIndexes compares the indexes and counts with those that follow from the records. It is exported for the tests of
// package catalog_test.
func (c *Catalog) CheckIndexes() (work int, err error) {
	work = c.queues.len() + c.tombstones.Len() + c.results.byAge.Len() + c.identities.changes.Len()
	if err := cmp.Or(
		c.checkCounts(), c.results.checkIndexes(), c.identities.checkIndexes(),
		c.checkPushed(),
		checkIndex("deleted queues by name", c.tombstonesByName, c.tombstones, func(*Tombstone) bool { return true }),
	); err != nil {
		return 0, fmt.Errorf("catalog: %w", err)
	}
	return work, nil
}

// checkPushed checks that pushOrSourceQueues has exactly the queues that belong in it, each in its latest version.
func (c *Catalog) checkPushed() error {
	const what = "queues that are pushed or fetched"
	count := 0
	for q := range c.queues.all() {
		if q.Attributes.PushUrl == "" && q.Attributes.SourceUrl == "" {
			continue
		}
		count++
		if found, ok := c.pushOrSourceQueues.Get(q); !ok || !bytes.Equal(msgpack.Encode(found), msgpack.Encode(q)) {
			return fmt.Errorf("%s: queue %d is missing or outdated", what, q.ID)
		}
	}
	return selfcheck.Same(what, c.pushOrSourceQueues.Len(), count)
}

// checkCounts counts the queues anew, as Restore does.
func (c *Catalog) checkCounts() error {
	want := &Catalog{slotLoad: make([]int, len(c.slotLoad)), consumerGroups: map[uint64][]string{}}
	for q := range c.queues.all() {
		want.updateCounts(q, 1)
	}
	if !maps.EqualFunc(c.consumerGroups, want.consumerGroups, slices.Equal) {
		return fmt.Errorf("consumer groups: %v, want %v", c.consumerGroups, want.consumerGroups)
	}
	return cmp.Or(
		selfcheck.SameList("partitions of slots", c.slotLoad, want.slotLoad),
		selfcheck.Same("records of topics", c.topicRecords, want.topicRecords),
	)
}

func (m *resultCache) checkIndexes() error {
	bytes, detailBytes := 0, 0
	for _, r := range selfcheck.List(m.byAge.Ascend) {
		if found, _ := m.byID.Get(resultNumber{id: r.id}); found.number != r.number {
			return fmt.Errorf("results by request id: result %d is missing or outdated", r.number)
		}
		bytes += r.decode().result.size()
		detailBytes += r.detailSize()
	}
	return cmp.Or(
		selfcheck.Same("results by request id", m.byID.Len(), m.byAge.Len()),
		selfcheck.Same("bytes of results", m.bytes, bytes),
		selfcheck.Same("bytes of details", m.detailBytes, detailBytes),
	)
}

func (s *identities) checkIndexes() error {
	return cmp.Or(
		checkIndex("identities", s.byID, s.changes, func(i *Identity) bool { return i.DeletedMs == 0 }),
		checkIndex("keys", s.byKey, s.changes, func(i *Identity) bool { return i.DeletedMs == 0 && i.Key != "" }),
		checkIndex("deleted identities", s.tombstones, s.changes, func(i *Identity) bool { return i.DeletedMs != 0 }),
	)
}

// checkIndex checks that an index has exactly the records that belong in it, each in its latest version.
func checkIndex[T any](what string, index, records *btree.BTreeG[*T], belongs func(*T) bool) error {
	want := slices.DeleteFunc(selfcheck.List(records.Ascend), func(record *T) bool { return !belongs(record) })
	for i, record := range want {
		if found, _ := index.Get(record); found != record {
			return fmt.Errorf("%s: record %d of %d is missing or outdated", what, i+1, len(want))
		}
	}
	return selfcheck.Same(what, index.Len(), len(want))
}
