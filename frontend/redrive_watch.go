package frontend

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

// A dead-letter queue can be deleted while other queues still name it. Their partitions do not know that. They would
// begin a move at each receive, which is then cancelled, and never deliver the message again. So while the dead-letter
// queue is missing, the frontend tells the partitions to move nothing, and tells operators.

const (
	// targetLookupInterval is the least time between two requests to the catalog about the dead-letter queue of a queue.
	// The cache of records does not remember that a queue is missing.
	targetLookupInterval = time.Second
	// targetLookupTimeout bounds such a request, because receives must continue while the catalog is unavailable.
	targetLookupTimeout = 300 * time.Millisecond
	// redriveSourcesMax bounds the queues whose dead-letter queues a frontend remembers.
	redriveSourcesMax = 10_000
	// missingTargetsNamedMax bounds the notices, because a host has a limit of problems. Each is checked again after
	// missingTargetInterval.
	missingTargetsNamedMax = 16
	missingTargetInterval  = 5 * time.Second
)

// redriveWatch knows which queues lack their dead-letter queues. The zero value is ready for concurrent use.
type redriveWatch struct {
	mu      sync.Mutex                 // guards the fields below, and the mutable fields of each source
	sources map[uint64]*redriveSource  // by the IDs of their records
	named   map[metadata.QueueKey]bool // the queues that have a notice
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

// lacksDeadLetterQueue reports whether a queue has a RedrivePolicy whose target cannot take its messages. The answer
// may be a few seconds old, which only delays a message, or delivers it once more.
func (s *Server) lacksDeadLetterQueue(ctx context.Context, record *catalog.Queue) bool {
	if record.Attributes.RedrivePolicy == "" {
		return false
	}
	w := &s.redriveWatch
	source := w.sourceOf(record)
	if source.target.Name == "" {
		return false
	}

	// A cached record is looked up too, because that refreshes it in the background.
	_, isCached := s.records.Cached(source.target.Account, source.target.Name)
	if !isCached {
		if !w.beginLookup(source, s.host.Clock.Now()) {
			return w.isMissing(source)
		}
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, targetLookupTimeout)
		defer cancel()
	}
	target, err := s.records.Queue(ctx, source.target.Account, source.target.Name)
	if err != nil && !errors.Is(err, metadata.ErrNoSuchQueue) {
		return w.isMissing(source)
	}

	isMissing := err != nil || !target.HasLeader() // no message can move to a leaderless queue
	key := queueKeyOf(record)
	if needsNotice := w.noteAnswer(key, source, isMissing); needsNotice {
		s.noteMissingTarget(key, source.target)
		s.tasks.Go("watch a missing dead-letter queue", func(ctx context.Context) { s.watchMissingTarget(ctx, key) })
	}
	return isMissing
}

// sourceOf returns what is known about the present RedrivePolicy of a queue.
func (w *redriveWatch) sourceOf(record *catalog.Queue) *redriveSource {
	w.mu.Lock()
	defer w.mu.Unlock()
	source := w.sources[record.ID]
	if source != nil && source.policy == record.Attributes.RedrivePolicy {
		return source
	}
	if w.sources == nil || len(w.sources) >= redriveSourcesMax {
		w.sources = map[uint64]*redriveSource{}
	}
	source = &redriveSource{policy: record.Attributes.RedrivePolicy, target: partitions.RedriveOf(record).Target}
	w.sources[record.ID] = source
	return source
}

// beginLookup reports whether the catalog may be asked about the target of a source now.
func (w *redriveWatch) beginLookup(source *redriveSource, now time.Time) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if now.Sub(source.askedAt) < targetLookupInterval {
		return false
	}
	source.askedAt = now
	return true
}

func (w *redriveWatch) isMissing(source *redriveSource) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return source.isMissing
}

// noteAnswer stores the result of a lookup. If it returns true, the caller must begin a notice about the queue.
func (w *redriveWatch) noteAnswer(key metadata.QueueKey, source *redriveSource, isMissing bool) (needsNotice bool) {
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
	if w.named == nil {
		w.named = map[metadata.QueueKey]bool{}
	}
	w.named[key] = true
	return true
}

// watchMissingTarget renews the notice about a queue until its dead-letter queue is back, its RedrivePolicy is changed,
// or it is deleted. Receives cannot do that, because a queue that is pushed has none while it is empty.
func (s *Server) watchMissingTarget(ctx context.Context, key metadata.QueueKey) {
	for node.Wait(ctx, s.host.Clock, missingTargetInterval) == nil {
		record, err := s.records.Queue(ctx, key.Account, key.Name)
		if err != nil || !s.lacksDeadLetterQueue(ctx, record) { // after an error, the next receive begins a new notice
			break
		}
		s.noteMissingTarget(key, s.redriveWatch.sourceOf(record).target)
	}
	s.host.Problems.Clear(health.DeadLetterQueueMissing, key.Account+"/"+key.Name)

	w := &s.redriveWatch
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.named, key)
}

func (s *Server) noteMissingTarget(key metadata.QueueKey, target queue.Target) {
	s.host.Problems.Note(health.DeadLetterQueueMissing, key.Account+"/"+key.Name, fmt.Sprintf(
		"its dead-letter queue %s does not exist, or is leaderless. Failing messages are delivered until they expire",
		target.Name))
}
