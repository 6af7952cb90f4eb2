package catalog

import (
	"bytes"
	"time"

	"github.com/google/btree"

	"chasqui/node/msgpack"
)

// This file makes retries idempotent. The catalog caches the result of each command under its request ID. If a client
// retries a command because the response was lost, it gets the cached result, and the command is not executed again.
// The cache is part of the replicated state, so it survives a change of leader.
//
// That excludes Result.Detail, which a release may reword. A replica keeps these texts in its memory, but they
// are in no snapshot or digest, and do not decide which results the cache drops.

const (
	// RequestKeep is how long a result stays in the cache, by the time in the Raft log entries. Clients stop retrying much
	// sooner.
	RequestKeep = 10 * time.Minute
	// RequestsMax bounds the number of cached results. Above it, the oldest results are dropped early, so a retry that
	// arrives minutes late may take effect a second time. It takes 80 changes per second for ten minutes to reach the
	// limit.
	RequestsMax = 50_000
	// requestBytesMax bounds the total size of the cached results in the same way. A result includes the queue's record,
	// so a few hundred results reach this limit if all their queues have the largest possible tags.
	requestBytesMax = 64 << 20
)

// resultCache holds the results of commands by request ID, and forgets the oldest first.
type resultCache struct {
	byID       *btree.BTreeG[resultNumber]
	byAge      *btree.BTreeG[cachedResult]
	lastNumber uint64 // of the latest result
	bytes      int    // the approximate size of all results, without their details
	// detailBytes is the size of their details. RequestsMax bounds it.
	detailBytes int
}

// resultNumber says which cachedResult has a request ID.
type resultNumber struct {
	id     RequestID
	number uint64
}

// resultRecord is the result of one command.
type resultRecord struct {
	id        RequestID
	number    uint64 // counts from 1, so that results of the same millisecond have an order
	appliedMs int64
	result    *Result
}

// cachedResult is a resultRecord in the cache. It is immutable. Few results are ever read again, so they are kept
// encoded, for the same reasons as in queueTable.
type cachedResult struct {
	id        RequestID
	number    uint64
	appliedMs int64
	encoded   []byte // the resultRecord, without Result.Detail
	detail    string
	size      int // see Result.size
}

func (r *cachedResult) decode() *resultRecord {
	record := new(resultRecord)
	mustDecode(r.encoded, record)
	record.result.Detail = r.detail
	return record
}

func newResultCache() resultCache {
	return resultCache{
		byID:  btree.NewG(treeDegree, func(a, b resultNumber) bool { return bytes.Compare(a.id[:], b.id[:]) < 0 }),
		byAge: btree.NewG(treeDegree, func(a, b cachedResult) bool { return a.number < b.number }),
	}
}

// CachedResult returns the result of an earlier command with this request ID, if it is still cached.
func (c *Catalog) CachedResult(id RequestID) (*Result, bool) { return c.results.lookup(id) }

// lookup returns the result of an earlier command with this ID. The zero ID is never cached.
func (m *resultCache) lookup(id RequestID) (*Result, bool) {
	found, ok := m.byID.Get(resultNumber{id: id})
	if !ok {
		return nil, false
	}
	r, _ := m.byAge.Get(cachedResult{number: found.number})
	return r.decode().result, true
}

// remember caches a result, and drops the oldest results if the cache exceeds a limit.
func (c *Catalog) remember(id RequestID, result *Result) {
	if id == (RequestID{}) {
		return
	}
	m := &c.results
	m.lastNumber++
	m.add(&resultRecord{id: id, number: m.lastNumber, appliedMs: c.nowMs, result: result})
	for m.byAge.Len() > RequestsMax || (!c.old.noResultBytesLimit && m.countedBytes(c.old) > requestBytesMax) {
		m.forgetOldest()
	}
}

// countedBytes returns the size that counts against requestBytesMax.
func (m *resultCache) countedBytes(old oldRules) int {
	if old.replicatesTexts {
		return m.bytes + m.detailBytes
	}
	return m.bytes
}

// replicated returns the encoded part of a cached result that a snapshot has.
func (r *cachedResult) replicated(old oldRules) []byte {
	if old.replicatesTexts && r.detail != "" {
		return msgpack.Encode(r.decode())
	}
	return r.encoded
}

func (m *resultCache) add(record *resultRecord) {
	result := *record.result
	result.Detail = ""
	withoutDetail := *record
	withoutDetail.result = &result
	r := cachedResult{
		id: record.id, number: record.number, appliedMs: record.appliedMs,
		encoded: msgpack.Encode(&withoutDetail), detail: record.result.Detail, size: result.size(),
	}
	m.byID.ReplaceOrInsert(resultNumber{id: r.id, number: r.number})
	m.byAge.ReplaceOrInsert(r)
	m.bytes += r.size
	m.detailBytes += r.detailSize()
}

// detailSize returns the length of the detail. Snapshots truncate it, and the size must be the same on a replica that
// was restored from a snapshot.
func (r *cachedResult) detailSize() int { return min(len(r.detail), detailBytesMax) }

// size returns roughly how much memory the strings in the queue's record take.
func (r *Result) size() (size int) {
	if r.Queue == nil {
		return 0
	}
	for i := range attributeTable {
		if text := attributeTable[i].stringField(&r.Queue.Attributes); text != nil {
			size += len(*text)
		}
	}
	for key, value := range r.Queue.Tags {
		size += len(key) + len(value)
	}
	return size
}

// forgetExpired drops the results of commands that were applied RequestKeep ago or earlier.
func (m *resultCache) forgetExpired(nowMs int64) {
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
		m.byID.Delete(resultNumber{id: oldest.id})
		m.bytes -= oldest.size
		m.detailBytes -= oldest.detailSize()
	}
}
