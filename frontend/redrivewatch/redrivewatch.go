// Package redrivewatch finds the queues whose dead-letter queue is missing.
//
// A dead-letter queue can be deleted while other queues still name it. Their partitions do not know that. They would
// begin a move at each receive, which is then cancelled, and never deliver the message again. So while the dead-letter
// queue is missing, the frontend tells the partitions to move nothing, and this package tells operators.
package redrivewatch

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"chasqui/backend/partitions"
	"chasqui/backend/queue"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/health"
)

const (
	// LookupInterval is the least time between two requests to the catalog about the dead-letter queue of a queue.
	// The cache of records does not remember that a queue is missing.
	LookupInterval = time.Second
	// targetLookupTimeout bounds such a request, because receives must continue while the catalog is unavailable.
	targetLookupTimeout = 300 * time.Millisecond
	// redriveSourcesMax bounds the queues whose dead-letter queues a frontend remembers.
	redriveSourcesMax = 10_000
	// missingTargetsNamedMax bounds the notices, because a host has a limit of problems.
	missingTargetsNamedMax = 16
	// NoticeInterval is the time after which the queue of a notice is checked again.
	NoticeInterval = 5 * time.Second
)

// Records is the frontend's cache of queue records.
type Records interface {
	Queue(ctx context.Context, account, name string) (*catalog.Queue, error)
	// Cached returns a record if it is available without a request to the catalog.
	Cached(account, name string) (record *catalog.Queue, ok bool)
}

// Watcher knows which queues lack their dead-letter queues. It is safe for concurrent use.
type Watcher struct {
	host    node.Host
	records Records

	mu      sync.Mutex                 // guards the fields below, and the mutable fields of each source
	sources map[uint64]*redriveSource  // by the IDs of their records
	named   map[metadata.QueueKey]bool // the queues that have a notice
}

// New returns a Watcher, whose tasks end with those of the host.
func New(host node.Host, records Records) *Watcher {
	return &Watcher{
		host: host, records: records, sources: map[uint64]*redriveSource{}, named: map[metadata.QueueKey]bool{},
	}
}

// redriveSource is a queue with a RedrivePolicy.
type redriveSource struct {
	// policy and its target never change. The target is zero if the policy moves no messages.
	policy string
	target queue.Target

	// isMissing is the latest answer of the catalog, which was last asked at askedAt.
	isMissing bool
	askedAt   time.Time
}

// LacksTarget reports whether a queue has a RedrivePolicy whose target cannot take its messages. The answer
// may be a few seconds old, which only delays a message, or delivers it once more.
func (w *Watcher) LacksTarget(ctx context.Context, record *catalog.Queue) bool {
	if record.Attributes.RedrivePolicy == "" {
		return false
	}
	source := w.sourceOf(record)
	if source.target.Name == "" {
		return false
	}

	// A cached record is looked up too, because that refreshes it in the background.
	_, isCached := w.records.Cached(source.target.Account, source.target.Name)
	if !isCached {
		if !w.beginLookup(source, w.host.Clock.Now()) {
			return w.isMissing(source)
		}
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, targetLookupTimeout)
		defer cancel()
	}
	target, err := w.records.Queue(ctx, source.target.Account, source.target.Name)
	if err != nil && !errors.Is(err, metadata.ErrNoSuchQueue) {
		return w.isMissing(source)
	}

	isMissing := err != nil || !target.HasLeader() // no message can move to a leaderless queue
	key := metadata.QueueKey{Account: record.Account, Name: record.Name}
	needsNotice := w.noteAnswer(key, source, isMissing)
	if needsNotice {
		w.noteMissingTarget(key, source.target)
		w.host.Tasks.Go("watch a missing dead-letter queue", func(ctx context.Context) { w.watchMissingTarget(ctx, key) })
	}
	return isMissing
}

// sourceOf returns what is known about the present RedrivePolicy of a queue.
func (w *Watcher) sourceOf(record *catalog.Queue) *redriveSource {
	w.mu.Lock()
	defer w.mu.Unlock()
	source := w.sources[record.ID]
	if source != nil && source.policy == record.Attributes.RedrivePolicy {
		return source
	}
	if len(w.sources) >= redriveSourcesMax {
		w.sources = map[uint64]*redriveSource{}
	}
	source = &redriveSource{policy: record.Attributes.RedrivePolicy, target: partitions.RedriveOf(record).Target}
	w.sources[record.ID] = source
	return source
}

// beginLookup reports whether the catalog may be asked about the target of a source now.
func (w *Watcher) beginLookup(source *redriveSource, now time.Time) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if now.Sub(source.askedAt) < LookupInterval {
		return false
	}
	source.askedAt = now
	return true
}

func (w *Watcher) isMissing(source *redriveSource) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return source.isMissing
}

// noteAnswer stores the result of a lookup. If it returns true, the caller must begin a notice about the queue.
func (w *Watcher) noteAnswer(key metadata.QueueKey, source *redriveSource, isMissing bool) (needsNotice bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	source.isMissing = isMissing
	if !isMissing {
		source.askedAt = time.Time{} // if the target leaves the cache, it has probably been deleted
		return false
	}
	if w.named[key] || len(w.named) >= missingTargetsNamedMax {
		return false
	}
	w.named[key] = true
	return true
}

// watchMissingTarget renews the notice about a queue until its dead-letter queue is back, its RedrivePolicy is changed,
// or it is deleted. Receives cannot do that, because a queue that is pushed has none while it is empty.
func (w *Watcher) watchMissingTarget(ctx context.Context, key metadata.QueueKey) {
	for node.Wait(ctx, w.host.Clock, NoticeInterval) == nil {
		record, err := w.records.Queue(ctx, key.Account, key.Name)
		if err != nil || !w.LacksTarget(ctx, record) { // after an error, the next receive begins a new notice
			break
		}
		w.noteMissingTarget(key, w.sourceOf(record).target)
	}
	w.host.Problems.Clear(health.DeadLetterQueueMissing, key.Account+"/"+key.Name)

	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.named, key)
}

func (w *Watcher) noteMissingTarget(key metadata.QueueKey, target queue.Target) {
	w.host.Problems.Note(health.DeadLetterQueueMissing, key.Account+"/"+key.Name, fmt.Sprintf(
		"its dead-letter queue %s does not exist, or is leaderless. Failing messages are delivered until they expire",
		target.Name))
}
