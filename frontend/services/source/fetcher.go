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
	"chasqui/node/wakeup"
)

const (
	// longPollTime is how long a receive waits for messages, the longest time that SQS allows.
	longPollTime = 20 * time.Second
	// receiveTimeout bounds a receive, with the time in which a slow network brings ten large messages.
	receiveTimeout = 45 * time.Second
	// storeTimeout is the deadline for storing messages, counted from the start of their receive. It is well below
	// visibilityTimeout, so a late store has ended before another client can receive the same messages.
	storeTimeout      = 80 * time.Second
	visibilityTimeout = 2 * time.Minute
	// requestTimeout bounds all other requests to the source.
	requestTimeout = 15 * time.Second
	// attributesInterval is how often the source is asked how many messages it has.
	attributesInterval = time.Minute
	// retryInterval is the time between two checks of a queue's settings, and between two attempts to store.
	retryInterval = time.Second
	// backoffMax caps the backoff after failures, which starts at retryInterval and doubles.
	backoffMax = time.Minute
	// receivesMax bounds the receives from one source at a time.
	receivesMax = 32
	// The local queue remembers the IDs of fetched messages until it learns that the source has deleted them.
	// deletedBatchMax bounds the deleted IDs in one command, and deletedPendingMax those that wait to be sent. IDs beyond
	// that are only remembered longer than necessary.
	deletedBatchMax   = 100
	deletedPendingMax = 10_000
)

// Fetcher moves messages into a local queue from its source, a remote SQS queue.
type Fetcher struct {
	Host    node.Host
	Records push.Records
	service *Service
	Queue   metadata.QueueKey
	// Egress has the HTTP client for outbound requests. Its Go method runs them as tasks that shutdown waits for.
	Egress *push.Egress
}

// Run fetches messages until ctx ends. Meanwhile the queue may have no source, or another one.
func (f *Fetcher) Run(ctx context.Context, duty *push.Duty) {
	for ctx.Err() == nil {
		record, err := f.Records.Queue(ctx, f.Queue.Account, f.Queue.Name)
		if err == nil && record.Attributes.SourceUrl != "" && !duty.Elsewhere() {
			(&fetchLoop{Fetcher: f, duty: duty, record: record, receiveDone: wakeup.New(), limit: 1,
				began: f.Host.Clock.Now()}).run(ctx)
		}
		_ = node.Wait(ctx, f.Host.Clock, retryInterval) // the loop ends with ctx
	}
}

// fetchLoop fetches from one source URL with one access key. A message is deleted at the source only after the local
// queue has stored it.
//
// For a FIFO queue the loop also sends markers: messages that travel through the source and prove that all older
// messages of their group have arrived (marker.go). An empty check pauses the markers to find out whether the source is
// drained (emptycheck.go).
type fetchLoop struct {
	*Fetcher
	duty         *push.Duty
	record       *catalog.Queue // the latest; only run and its cleanup task write it, under mu
	client       *client        // nil until the queue has an access key for the source
	began        time.Time
	attributesAt time.Time     // time of the last fetchAttributes
	usable       bool          // fetchAttributes has found the source usable
	receiveDone  wakeup.Signal // a receive has ended
	// sourceCtx is canceled after the queue's source was changed or removed.
	sourceCtx context.Context

	mu              sync.Mutex           // guards the fields below
	inFlight, limit int                  // receives in flight, and their limit
	failures        int                  // consecutive failures
	retryAt         time.Time            // end of the backoff
	storeOK         bool                 // the last store in the local queue succeeded
	deletedIDs      []protocol.MessageID // deleted at the source, not yet reported to the local queue
	retryAttempts   []attempt            // FIFO receives to retry with the same attempt ID
	remote          settings             // the source's attributes, from fetchAttributes
	markers         markers
	// status has the last error of each stage (connect, receive, store and so on), for operators.
	status
}

// run fetches messages while the queue has this source, until ctx ends.
func (s *fetchLoop) run(ctx context.Context) {
	valid, end := context.WithCancel(context.WithoutCancel(ctx))
	s.sourceCtx = valid
	for ctx.Err() == nil && !s.duty.Elsewhere() && s.refreshRecord(ctx) {
		if s.usable && !s.runEmptyCheck(ctx) && s.record.FIFO {
			s.sendMarkers(ctx)
		}
		if !s.startReceive(ctx) {
			s.waitForWork(ctx)
		}
	}
	s.clearStatus()
	s.Egress.Go("end of a source", func(ctx context.Context) {
		// Another frontend may have taken over, or the key may have changed. Receives in flight still finish. If they were
		// canceled, their messages would stay invisible at the source, and be one receive closer to its dead-letter queue.
		for s.hasInFlight() && s.sourceUnchanged(ctx) && node.Wait(ctx, s.Host.Clock, retryInterval) == nil {
		}
		s.drainMarkers(ctx)
		end()
		_ = s.flushDeletedIDs(ctx, s.record) // best effort
	})
}

// hasInFlight reports whether receives are in flight.
func (s *fetchLoop) hasInFlight() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.inFlight > 0
}

// refreshRecord loads the queue's latest record, and reports whether the source and the key are unchanged. While the
// metadata service is unreachable, it assumes that they are.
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

// startReceive starts a receive in the background. It returns false if none may start now.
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
		if s.usable = err == nil || s.usable && !errors.Is(err, errSourceHasSource); !s.usable {
			s.backOff()
			return false
		}
	}
	// After a failed store, start no further receive: those in flight will show whether storing works again.
	if busy >= limit || busy > 0 && !stores {
		return false
	}
	// Test the local queue first: a receive raises the receive counts at the source, and may dead-letter messages.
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

// waitForWork waits until a receive ends, or until the queue must be checked again.
func (s *fetchLoop) waitForWork(ctx context.Context) {
	wait := retryInterval
	if s.record.FIFO {
		wait = markerInterval
	}
	node.WaitFor(ctx, s.Host.Clock, s.receiveDone, wait)
}

// errNoKey is reported for a queue that has a source but no access key for it.
var errNoKey = errors.New("set ChasquiSourceKey: messages cannot be imported without an access key for the source")

// StopTime is how long fetching may continue after the access key was removed: the last receive must end, and the
// markers must be drained. For a FIFO queue, add the source's DelaySeconds, which delays the markers.
const StopTime = longPollTime + requestTimeout + 5*retryInterval

// initClient decrypts the access key and creates the client for the source.
func (s *fetchLoop) initClient(ctx context.Context) error {
	key, err := s.service.keyOf(ctx, s.record)
	s.duty.Record(push.Reading, s.Host.Clock.Now(), err)
	if err == nil && key == (Key{}) {
		err = errNoKey
	}
	if err == nil {
		s.client, err = s.newClient(s.record.Attributes.SourceUrl, s.record.Attributes.SourceRegion, key)
	}
	s.setStatus(stageConnect, err)
	return err
}

// concurrencyChange says how to adjust the limit of concurrent receives.
type concurrencyChange int

const (
	decrease   concurrencyChange = -1
	resetToOne concurrencyChange = 0 // a single long poll
	increase   concurrencyChange = 1
)

// finishReceive records the result of a receive and adjusts the concurrency limit.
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
	s.receiveDone.Notify()
}

// backOff starts an exponential backoff after a failure. Receives that fail together count once.
func (s *fetchLoop) backOff() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if now := s.Host.Clock.Now(); !now.Before(s.retryAt) {
		s.limit, s.retryAt = 1, now.Add(min(backoffMax, retryInterval<<min(s.failures, 10)))
		s.failures++
	}
}

// fetch receives one batch from the source, stores it locally, and deletes it at the source.
func (s *fetchLoop) fetch(ctx context.Context, record *catalog.Queue) (t concurrencyChange, err error) {
	began := s.Host.Clock.Now()
	bounded, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	waiting, stop := context.WithTimeout(bounded, receiveTimeout)
	defer stop()
	defer context.AfterFunc(s.sourceCtx, stop)()
	s.mu.Lock()
	remote := s.remote
	s.mu.Unlock()
	attempt, wait := s.nextAttempt() // attempt.id is the ReceiveRequestAttemptId of SQS
	messages, reservedBytes, err := s.client.receive(waiting, attempt.id, wait, remote)
	if err == nil || errors.Is(err, context.DeadlineExceeded) { // a probe does not notice that large answers are lost
		s.duty.Record(push.Reading, began, err)
	}
	s.setStatus(stageReceive, err)
	if err != nil {
		attempt.expires = began.Add(longPollTime + requestTimeout)
		s.retryAttempt(attempt)
		return resetToOne, err
	}
	defer s.client.releaseBytes(reservedBytes)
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
	s.recordReceived(record, messages)
	done, err := s.storeInOrder(bounded, record, messages)
	if len(done) > 0 {
		err = cmp.Or(err, s.deleteAtSource(ctx, done))
	} else if err != nil {
		s.retryAttempt(attempt)
	}
	s.markersReturned(done)
	return t, err
}

// storeInOrder stores a received batch, and returns the messages that may be deleted at the source. On a FIFO queue, a
// message that cannot be stored blocks the rest of its group. Other groups continue.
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

// storeWithRetry stores messages in the local queue, and retries until ctx ends. It returns the messages that may be
// deleted at the source.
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

// filterRedundant separates the messages to store from redundant ones: markers of other queues, and messages that
// another local queue already has. The source may have dead-lettered the latter because their deletes got lost.
func (s *fetchLoop) filterRedundant(ctx context.Context, record *catalog.Queue, messages []Message) (fresh,
	redundant []Message,
	err error) {
	var dead []Message // dead letters; DeadLetterOf names the remote queue that they came from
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
			redundant = append(redundant, messages[i])
		} else {
			fresh = append(fresh, messages[i])
		}
	}
	return fresh, redundant, nil
}

// storeBatch stores messages in the local queue. The same command reports the IDs that the source has deleted.
func (s *fetchLoop) storeBatch(ctx context.Context, record *catalog.Queue, messages []Message) (refused []bool,
	err error) {
	s.mu.Lock()
	n := min(len(s.deletedIDs), deletedBatchMax)
	ids := slices.Clone(s.deletedIDs[:n])
	s.deletedIDs = slices.Delete(s.deletedIDs, 0, n)
	s.mu.Unlock()
	if len(messages)+n == 0 {
		ids = make([]protocol.MessageID, 1) // a zero ID, so that the command is not empty
	}
	if refused, err = s.service.store(ctx, record, messages, ids); err != nil {
		s.queueDeletedIDs(ids)
	}
	return refused, err
}

// queueDeletedIDs buffers the IDs of messages that the source has deleted, for the next command to the local queue.
func (s *fetchLoop) queueDeletedIDs(deleted []protocol.MessageID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.deletedIDs = append(s.deletedIDs, deleted[:min(len(deleted), deletedPendingMax-len(s.deletedIDs))]...)
}

// flushDeletedIDs reports the buffered IDs to the local queue. Unless the last store succeeded, it also tests whether
// the queue accepts messages.
func (s *fetchLoop) flushDeletedIDs(ctx context.Context, record *catalog.Queue) error {
	s.mu.Lock()
	redundant := s.storeOK && len(s.deletedIDs) == 0
	s.mu.Unlock()
	if redundant {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	_, err := s.storeBatch(ctx, record, nil)
	s.setStatus(stageStore, err)
	return err
}

// deleteAtSource deletes stored messages at the source. If a delete fails, the message is received and deleted again.
// It reports the ID of each deleted message, and its DedupKey, which tells apart source messages with the same ID.
func (s *fetchLoop) deleteAtSource(ctx context.Context, messages []Message) error {
	gone, err := s.client.delete(ctx, messages)
	if len(gone) > 0 {
		err = nil
	}
	s.setStatus(stageDelete, err)
	for i := range gone {
		if m := &gone[i]; !m.isMarker() {
			s.queueDeletedIDs(slices.Compact([]protocol.MessageID{m.MessageID, m.DedupKey}))
		}
	}
	return err
}
