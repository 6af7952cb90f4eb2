package source

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"chasqui/frontend/extension"
	"chasqui/frontend/protocol"
	"chasqui/frontend/services/push"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node"
)

const (
	// longPollTime is how long a receive waits for messages, the longest time that SQS allows.
	longPollTime = 20 * time.Second
	// receiveTimeout bounds a receive, with the time in which a slow network brings ten large messages.
	receiveTimeout = 45 * time.Second
	// storeTimeout is when a store is given up, after its receive began. From then until the end of the visibilityTimeout
	// no other client has the messages, so a late store is over before another one gets them.
	storeTimeout      = 80 * time.Second
	visibilityTimeout = 2 * time.Minute
	// requestTimeout bounds each other request.
	requestTimeout = 15 * time.Second
	// attributesInterval is how often the source is asked how many messages it has.
	attributesInterval = time.Minute
	// retryInterval is the wait between two looks at the settings of a queue, and between two attempts to store.
	retryInterval = time.Second
	// backoffMax bounds the wait after a failure, which begins with pause and doubles.
	backoffMax = time.Minute
	// receivesMax bounds the receives from one source at a time.
	receivesMax = 32
	// deletedBatchMax bounds the IDs in a command that says what the source has deleted, and deletedMax those that wait
	// for one. Others are remembered for longer than they must be.
	deletedBatchMax   = 100
	deletedPendingMax = 10_000
)

// Fetcher fetches the messages of one queue's source.
type Fetcher struct {
	Host    node.Host
	Records push.Records
	service *Service
	Queue   metadata.QueueKey
	Egress  *push.Egress
}

// Run fetches messages until ctx ends. Meanwhile the queue may have no source, or another one.
func (f *Fetcher) Run(ctx context.Context) {
	for ctx.Err() == nil {
		record, err := f.Records.Queue(ctx, f.Queue.Account, f.Queue.Name)
		if err == nil && record.Attributes.SourceUrl != "" {
			(&fetchLoop{Fetcher: f, record: record, receiveDone: make(chan struct{}, 1), limit: 1,
				began: f.Host.Clock.Now()}).run(ctx)
		}
		_ = node.Wait(ctx, f.Host.Clock, retryInterval) // the loop ends with ctx
	}
}

// fetchLoop is a source of the queue, with one address and key.
type fetchLoop struct {
	*Fetcher
	record       *catalog.Queue // the latest. Only run and what it leaves behind change it, and hold mu then
	client       *client        // nil until there is a key
	began        time.Time
	attributesAt time.Time     // when count was called last
	usable       bool          // count has found that the source may be used
	receiveDone  chan struct{} // has room for one: a receive has ended
	// sourceCtx ends when the queue has another source, or none.
	sourceCtx context.Context

	mu              sync.Mutex           // guards the fields below
	inFlight, limit int                  // receives under way, and how many may be
	failures        int                  // in a row
	retryAt         time.Time            // when the source may be asked again after a failure
	storeOK         bool                 // the queue here has taken what it got last
	deletedIDs      []protocol.MessageID // what the queue here has not been told yet
	retryAttempts   []attempt            // receives to repeat
	remote          settings             // of the source, as count has found them
	markers         markers
	status
}

// run fetches messages while the queue has this source, until ctx ends.
func (s *fetchLoop) run(ctx context.Context) {
	valid, end := context.WithCancel(context.WithoutCancel(ctx))
	s.sourceCtx = valid
	for ctx.Err() == nil && s.refreshRecord(ctx) {
		if s.usable && !s.runEmptyCheck(ctx) && s.record.FIFO {
			s.sendMarkers(ctx)
		}
		if !s.startReceive(ctx) {
			s.waitForWork(ctx)
		}
	}
	s.clearStatus()
	s.Egress.Go("end of a source", func(ctx context.Context) {
		// Another frontend may fetch from here now, or the queue may have another key or none. Then the answers to receives
		// under way are still of use. If these were cut off, their messages would be hidden, and nearer to a dead letter.
		for s.hasInFlight() && s.sourceUnchanged(ctx) && node.Wait(ctx, s.Host.Clock, retryInterval) == nil {
		}
		s.drainMarkers(ctx)
		end()
		_ = s.flushDeletedIDs(ctx, s.record) // which need not succeed
	})
}

// hasInFlight reports whether receives are under way.
func (s *fetchLoop) hasInFlight() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.inFlight > 0
}

// refreshRecord gets the queue's latest record, and reports whether its source is still this one. While the metadata
// service is away, it is.
func (s *fetchLoop) refreshRecord(ctx context.Context) bool {
	latest, err := s.Records.Queue(ctx, s.Queue.Account, s.Queue.Name)
	if err != nil {
		return !errors.Is(err, metadata.ErrNoSuchQueue)
	}
	if !SameSource(latest, s.record) || latest.Attributes.SourceKey != s.record.Attributes.SourceKey {
		return false
	}
	s.mu.Lock()
	s.record = latest
	s.mu.Unlock()
	return true
}

// sourceUnchanged reports whether the queue still has this source, with any key.
func (s *fetchLoop) sourceUnchanged(ctx context.Context) bool {
	latest, err := s.Records.Queue(ctx, s.Queue.Account, s.Queue.Name)
	return err == nil && SameSource(latest, s.record) || err != nil && !errors.Is(err, metadata.ErrNoSuchQueue)
}

// SameSource reports whether two records are of one queue, and name one source.
func SameSource(a, b *catalog.Queue) bool {
	return a.ID == b.ID && a.Attributes.SourceUrl == b.Attributes.SourceUrl &&
		a.Attributes.SourceRegion == b.Attributes.SourceRegion
}

// startReceive lets a receive begin, and returns false if there may be none now.
func (s *fetchLoop) startReceive(ctx context.Context) (began bool) {
	if s.client == nil && s.initClient(ctx) != nil {
		return false
	}
	s.mu.Lock()
	wait, stores, busy, limit := s.retryAt.Sub(s.Host.Clock.Now()), s.storeOK, s.inFlight, s.limit
	if s.record.FIFO && s.remote.deletesOnReceive() {
		limit = 1
	}
	s.mu.Unlock()
	if wait > 0 {
		return false
	}
	if !s.usable || node.Since(s.Host.Clock, s.attributesAt) >= attributesInterval {
		err := s.fetchAttributes(ctx)
		if s.usable = err == nil || s.usable && !errors.Is(err, errChainedSource); !s.usable {
			s.backOff()
			return false
		}
	}
	if busy >= limit || busy > 0 && !stores { // those that are under way try it
		return false
	}
	// A receive counts at the source, and may bring messages to its dead-letter queue.
	if !stores && s.flushDeletedIDs(ctx, s.record) != nil {
		return false
	}
	s.mu.Lock()
	s.inFlight++
	s.mu.Unlock()
	record := s.record
	if !s.Egress.Go("fetch", func(ctx context.Context) { s.finishReceive(s.fetch(ctx, record)) }) { // this frontend stops
		s.finishReceive(resetToOne, nil)
		return false
	}
	return true
}

// waitForWork waits until a receive ends, or for the next look at the queue.
func (s *fetchLoop) waitForWork(ctx context.Context) {
	wait := retryInterval
	if s.record.FIFO {
		wait = markerInterval
	}
	timer := s.Host.Clock.NewTimer(wait)
	defer timer.Stop()
	select {
	case <-timer.C():
	case <-s.receiveDone:
	case <-ctx.Done():
	}
}

// ErrNoKey is the trouble of a queue that has a source, and no key for it. StopTime and the source's delay after its
// key was removed, the last receive has ended, and the markers are collected.
var ErrNoKey = errors.New("set ChasquiSourceKey: without an access key for the source no message moves")

// StopTime is explained at ErrNoKey.
const StopTime = longPollTime + requestTimeout + 5*retryInterval

// initClient makes the client.
func (s *fetchLoop) initClient(ctx context.Context) error {
	key, err := s.service.keyOf(ctx, s.record)
	if err == nil && key == (Key{}) {
		err = ErrNoKey
	}
	if err == nil {
		s.client, err = s.newClient(s.record.Attributes.SourceUrl, s.record.Attributes.SourceRegion, key)
	}
	s.setStatus(stageConnect, err)
	return err
}

// concurrencyChange says how many receives at a time are worth it.
type concurrencyChange int

const (
	decrease   concurrencyChange = -1
	resetToOne concurrencyChange = 0 // a single long poll
	increase   concurrencyChange = 1
)

// finishReceive notes how a receive has ended.
func (s *fetchLoop) finishReceive(t concurrencyChange, err error) {
	if err != nil {
		s.backOff()
	}
	s.mu.Lock()
	s.inFlight--
	switch {
	case err != nil:
	case t == resetToOne:
		s.limit, s.failures = 1, 0
	default:
		s.limit, s.failures = max(1, min(receivesMax, s.limit+int(t))), 0
	}
	s.mu.Unlock()
	select {
	case s.receiveDone <- struct{}{}:
	default:
	}
}

// backOff leaves the source alone for a time after a failure, longer each time. Receives that fail together count once.
func (s *fetchLoop) backOff() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if now := s.Host.Clock.Now(); !now.Before(s.retryAt) {
		s.limit, s.retryAt = 1, now.Add(min(backoffMax, retryInterval<<min(s.failures, 10)))
		s.failures++
	}
}

// fetch moves the next messages.
func (s *fetchLoop) fetch(ctx context.Context, record *catalog.Queue) (t concurrencyChange, err error) {
	began := s.Host.Clock.Now()
	bounded, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	waiting, stop := context.WithTimeout(bounded, receiveTimeout)
	defer stop()
	defer context.AfterFunc(s.sourceCtx, stop)()
	s.mu.Lock()
	there := s.remote
	s.mu.Unlock()
	attempt, wait := s.nextAttempt()
	messages, held, err := s.client.receive(waiting, attempt.id, wait, there)
	s.setStatus(stageReceive, err)
	if err != nil {
		attempt.expires = began.Add(longPollTime + requestTimeout)
		s.retryAttempt(attempt)
		return resetToOne, err
	}
	defer s.client.releaseBytes(held)
	quick := node.Since(s.Host.Clock, began) < retryInterval
	if len(messages) == 0 {
		if began.Before(attempt.expires) {
			s.retryAttempt(attempt)
		}
		if quick { // some services do not wait for messages
			_ = node.Wait(ctx, s.Host.Clock, retryInterval) // this frontend may stop
		}
		return resetToOne, s.flushDeletedIDs(ctx, record)
	}
	identifyMarkers(record, messages)
	// More requests would only make a slow source slower, and spread the markers over more answers.
	if t = decrease; quick && (len(messages) == batchMax || len(messages) >= batchMax/2 && !messages[0].isMarker()) {
		t = increase
	}
	s.recordArrivals(record, messages)
	done, err := s.storeInOrder(bounded, record, messages)
	if len(done) > 0 {
		err = cmp.Or(err, s.deleteAtSource(ctx, done))
	} else if err != nil {
		s.retryAttempt(attempt)
	}
	s.markersReturned(done)
	return t, err
}

// storeInOrder stores the messages of an answer, and returns those that the source may delete. On a FIFO queue, what
// comes behind a message that cannot be stored must wait. Other groups go on.
func (s *fetchLoop) storeInOrder(ctx context.Context, record *catalog.Queue, left []Message) (done []Message,
	err error) {
	for len(left) > 0 && err == nil {
		next := left[:nextBatchLen(left)]
		var stored []Message
		stored, err = s.storeWithRetry(ctx, record, next)
		if errors.Is(err, extension.ErrQueueChanged) { // the source has ended, and its markers are of no use
			return append(done, slices.DeleteFunc(left, func(m Message) bool { return m.MarkerSeq == 0 })...), err
		}
		done, left = append(done, stored...), left[len(next):]
		for i := range next {
			if m := &next[i]; record.FIFO && !slices.ContainsFunc(stored, func(o Message) bool { return o.handle == m.handle }) {
				left = slices.DeleteFunc(left, func(later Message) bool { return later.GroupID == m.GroupID })
			}
		}
	}
	return done, err
}

// storeWithRetry stores messages here, and tries that again until ctx ends. It returns those that the source may
// delete.
func (s *fetchLoop) storeWithRetry(ctx context.Context, record *catalog.Queue, messages []Message) (done []Message,
	err error) {
	for {
		var fresh []Message
		if fresh, done, err = s.filterRedundant(ctx, record, messages); err == nil && len(fresh) > 0 {
			var refused []bool
			refused, err = s.storeBatch(ctx, record, fresh)
			for i, is := range refused {
				if !is {
					done = append(done, fresh[i])
				}
			}
		}
		s.setStatus(stageStore, err)
		if err == nil {
			if len(done) < len(messages) {
				s.setStatus(stageReject, errUnstorable)
			}
			return done, nil
		}
		if errors.Is(err, extension.ErrQueueChanged) || node.Wait(ctx, s.Host.Clock, retryInterval) != nil {
			return nil, err
		}
	}
}

// filterRedundant separates messages that are to be stored from markers that have strayed, and from those that another
// queue here has: the source may have put them into this dead-letter queue because it did not get their deletes.
func (s *fetchLoop) filterRedundant(ctx context.Context, record *catalog.Queue, messages []Message) (fresh,
	needless []Message,
	err error) {
	var dead []Message
	for i := range messages {
		if messages[i].DeadLetterOf != "" && !messages[i].foreignMarker {
			dead = append(dead, messages[i])
		}
	}
	var stored []bool
	if len(dead) > 0 {
		if stored, err = s.service.alreadyStored(ctx, record, dead); err != nil {
			return nil, nil, err
		}
	}
	for i := range messages {
		is := messages[i].foreignMarker
		if messages[i].DeadLetterOf != "" && !is {
			is, stored = stored[0], stored[1:]
		}
		if is {
			needless = append(needless, messages[i])
		} else {
			fresh = append(fresh, messages[i])
		}
	}
	return fresh, needless, nil
}

// storeBatch gives messages to the queue here, and tells it what the source has deleted.
func (s *fetchLoop) storeBatch(ctx context.Context, record *catalog.Queue, messages []Message) (refused []bool,
	err error) {
	s.mu.Lock()
	n := min(len(s.deletedIDs), deletedBatchMax)
	told := slices.Clone(s.deletedIDs[:n])
	s.deletedIDs = slices.Delete(s.deletedIDs, 0, n)
	s.mu.Unlock()
	if len(messages)+n == 0 {
		told = make([]protocol.MessageID, 1) // which no message has
	}
	if refused, err = s.service.store(ctx, record, messages, told); err != nil {
		s.queueDeletedIDs(told)
	}
	return refused, err
}

// queueDeletedIDs has the queue here told later that the source has deleted messages.
func (s *fetchLoop) queueDeletedIDs(deleted []protocol.MessageID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.deletedIDs = append(s.deletedIDs, deleted[:min(len(deleted), deletedPendingMax-len(s.deletedIDs))]...)
}

// flushDeletedIDs tells the queue here what the source has deleted, or only finds out whether it takes messages.
func (s *fetchLoop) flushDeletedIDs(ctx context.Context, record *catalog.Queue) error {
	s.mu.Lock()
	needless := s.storeOK && len(s.deletedIDs) == 0
	s.mu.Unlock()
	if needless {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	_, err := s.storeBatch(ctx, record, nil)
	s.setStatus(stageStore, err)
	return err
}

// deleteAtSource deletes stored messages at the source. Those that stay there come again, and are then deleted again.
func (s *fetchLoop) deleteAtSource(ctx context.Context, messages []Message) error {
	gone, err := s.client.delete(ctx, messages)
	if len(gone) > 0 {
		err = nil
	}
	s.setStatus(stageDelete, err)
	for i := range gone {
		if m := &gone[i]; !m.isMarker() {
			s.queueDeletedIDs(slices.Compact([]protocol.MessageID{m.MessageID, m.CopyID}))
		}
	}
	return err
}
