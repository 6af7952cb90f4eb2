package catalog

import (
	"bytes"
	"cmp"
	"time"

	"github.com/google/btree"

	"chasqui/node/level/feature"
)

const (
	// RequestKeep is how long the result of a command with a request id is remembered, in replicated time. A client
	// stops retrying long before.
	RequestKeep = 10 * time.Minute
	// RequestsMax bounds the remembered results. If there are more, the oldest are forgotten early. That happens at
	// 80 changes a second for ten minutes. A retry that comes minutes late may then take effect a second time.
	RequestsMax = 50_000
	// requestBytesMax bounds their size in the same way, from feature.RequestBytesLimit on. If every change is one of a
	// queue with the longest tags, that is some hundred results.
	requestBytesMax = 64 << 20
)

// resultCache holds the results of commands by request id, and forgets the oldest first.
type resultCache struct {
	byID  *btree.BTreeG[*request]
	byAge *btree.BTreeG[*request]
	last  uint64 // the number of the latest request
	bytes int    // about the size of all results
}

// request is one remembered command. Immutable.
type request struct {
	id        RequestID
	number    uint64 // counts from 1, so that requests of the same millisecond have an order
	appliedMs int64
	result    *Result
}

func newResultCache() resultCache {
	return resultCache{
		byID:  btree.NewG(treeDegree, func(a, b *request) bool { return bytes.Compare(a.id[:], b.id[:]) < 0 }),
		byAge: btree.NewG(treeDegree, func(a, b *request) bool { return cmp.Compare(a.number, b.number) < 0 }),
	}
}

// CachedResult returns the result of an earlier command with a request id, if it is remembered.
func (c *Catalog) CachedResult(id RequestID) (*Result, bool) { return c.requests.recall(id) }

// recall returns the result of an earlier command with this id. The zero id is never remembered.
func (m *resultCache) recall(id RequestID) (*Result, bool) {
	r, ok := m.byID.Get(&request{id: id})
	if !ok {
		return nil, false
	}
	return r.result, true
}

func (m *resultCache) remember(nowMs int64, id RequestID, result *Result, level int) {
	if id == (RequestID{}) {
		return
	}
	m.last++
	m.add(&request{id: id, number: m.last, appliedMs: nowMs, result: result})
	for m.byAge.Len() > RequestsMax || level >= feature.RequestBytesLimit && m.bytes > requestBytesMax {
		m.forgetOldest()
	}
}

func (m *resultCache) add(r *request) {
	m.byID.ReplaceOrInsert(r)
	m.byAge.ReplaceOrInsert(r)
	m.bytes += r.result.size()
}

// size returns about how much memory the texts of a result take.
func (r *Result) size() int {
	size := min(len(r.Detail), detailBytesMax) // more is in no snapshot
	if r.Queue == nil {
		return size
	}
	for i := range attributes {
		if text := attributes[i].text(&r.Queue.Attributes); text != nil {
			size += len(*text)
		}
	}
	for key, value := range r.Queue.Tags {
		size += len(key) + len(value)
	}
	return size
}

// forget drops the results of commands that were applied RequestKeep ago or earlier.
func (m *resultCache) forget(nowMs int64) {
	for {
		oldest, ok := m.byAge.Min()
		if !ok || nowMs-oldest.appliedMs < RequestKeep.Milliseconds() {
			return
		}
		m.forgetOldest()
	}
}

func (m *resultCache) forgetOldest() {
	if oldest, ok := m.byAge.DeleteMin(); ok {
		m.byID.Delete(oldest)
		m.bytes -= oldest.result.size()
	}
}
