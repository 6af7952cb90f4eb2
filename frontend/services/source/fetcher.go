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
	// pollTime is how long a receive waits for messages, the longest time that SQS allows.
	pollTime = 20 * time.Second
	// receiveTimeout bounds a receive, with the time in which a slow network brings ten large messages.
	receiveTimeout = 45 * time.Second
	// storeBy is when a store is given up, after its receive began. From then until the end of the visibilityTimeout
	// no other client has the messages, so a late store is over before another one gets them.
	storeBy           = 80 * time.Second
	visibilityTimeout = 2 * time.Minute
	// askTimeout bounds each other request.
	askTimeout = 15 * time.Second
	// countInterval is how often the source is asked how many messages it has.
	countInterval = time.Minute
	// pause is the wait between two looks at the settings of a queue, and between two attempts to store.
	pause = time.Second
	// waitMax bounds the wait after a failure, which begins with pause and doubles.
	waitMax = time.Minute
	// receivesMax bounds the receives from one source at a time.
	receivesMax = 32
	// toldMax bounds the IDs in a command that says what the source has deleted, and deletedMax those that wait for one.
	// Others are remembered for longer than they must be.
	toldMax    = 100
	deletedMax = 10_000
)

// Fetcher fetches the messages of one queue's source.
type Fetcher struct {
	Host    node.Host
	Records push.Records
	service *Service
	Queue   metadata.QueueKey
	Through *push.Egress
}

// Run fetches messages until ctx ends. Meanwhile the queue may have no source, or another one.
func (f *Fetcher) Run(ctx context.Context) {
	for ctx.Err() == nil {
		record, err := f.Records.Queue(ctx, f.Queue.Account, f.Queue.Name)
		if err == nil && record.Attributes.SourceUrl != "" {
			(&source{Fetcher: f, record: record, ended: make(chan struct{}, 1), limit: 1,
				began: f.Host.Clock.Now()}).run(ctx)
		}
		_ = node.Wait(ctx, f.Host.Clock, pause) // the loop ends with ctx
	}
}

// source is a source of the queue, with one address and key.
type source struct {
	*Fetcher
	record  *catalog.Queue // the latest. Only run and what it leaves behind change it, and hold mu then
	client  *client        // nil until there is a key
	began   time.Time
	counted time.Time     // when count was called last
	permits bool          // count has found that the source may be used
	ended   chan struct{} // has room for one: a receive has ended
	// valid ends when the queue has another source, or none.
	valid context.Context

	mu          sync.Mutex           // guards the fields below
	busy, limit int                  // receives under way, and how many may be
	failures    int                  // in a row
	next        time.Time            // when the source may be asked again after a failure
	stores      bool                 // the queue here has taken what it got last
	deleted     []protocol.MessageID // what the queue here has not been told yet
	attempts    []attempt            // receives to repeat
	there       settings             // of the source, as count has found them
	markers     markers
	status
}

// run fetches messages while the queue has this source, until ctx ends.
func (s *source) run(ctx context.Context) {
	valid, end := context.WithCancel(context.WithoutCancel(ctx))
	s.valid = valid
	for ctx.Err() == nil && s.isCurrent(ctx) {
		if s.permits && !s.looks(ctx) && s.record.FIFO {
			s.mark(ctx)
		}
		if !s.step(ctx) {
			s.await(ctx)
		}
	}
	s.leave()
	s.Through.Go("end of a source", func(ctx context.Context) {
		// Another frontend may fetch from here now, or the queue may have another key or none. Then the answers to receives
		// under way are still of use. If these were cut off, their messages would be hidden, and nearer to a dead letter.
		for s.waits() && s.stays(ctx) && node.Wait(ctx, s.Host.Clock, pause) == nil {
		}
		s.collect(ctx)
		end()
		_ = s.tell(ctx, s.record) // which need not succeed
	})
}

// waits reports whether receives are under way.
func (s *source) waits() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.busy > 0
}

// isCurrent gets the queue's latest record, and reports whether its source is still this one. While the metadata
// service is away, it is.
func (s *source) isCurrent(ctx context.Context) bool {
	latest, err := s.Records.Queue(ctx, s.Queue.Account, s.Queue.Name)
	if err != nil {
		return !errors.Is(err, metadata.ErrNoSuchQueue)
	}
	if !IsSame(latest, s.record) || latest.Attributes.SourceKey != s.record.Attributes.SourceKey {
		return false
	}
	s.mu.Lock()
	s.record = latest
	s.mu.Unlock()
	return true
}

// stays reports whether the queue still has this source, with any key.
func (s *source) stays(ctx context.Context) bool {
	latest, err := s.Records.Queue(ctx, s.Queue.Account, s.Queue.Name)
	return err == nil && IsSame(latest, s.record) || err != nil && !errors.Is(err, metadata.ErrNoSuchQueue)
}

// IsSame reports whether two records are of one queue, and name one source.
func IsSame(a, b *catalog.Queue) bool {
	return a.ID == b.ID && a.Attributes.SourceUrl == b.Attributes.SourceUrl &&
		a.Attributes.SourceRegion == b.Attributes.SourceRegion
}

// step lets a receive begin, and returns false if there may be none now.
func (s *source) step(ctx context.Context) (began bool) {
	if s.client == nil && s.open(ctx) != nil {
		return false
	}
	s.mu.Lock()
	wait, stores, busy, limit := s.next.Sub(s.Host.Clock.Now()), s.stores, s.busy, s.limit
	if s.record.FIFO && s.there.removes() {
		limit = 1
	}
	s.mu.Unlock()
	if wait > 0 {
		return false
	}
	if !s.permits || node.Since(s.Host.Clock, s.counted) >= countInterval {
		err := s.count(ctx)
		if s.permits = err == nil || s.permits && !errors.Is(err, errChain); !s.permits {
			s.putOff()
			return false
		}
	}
	if busy >= limit || busy > 0 && !stores { // those that are under way try it
		return false
	}
	// A receive counts at the source, and may bring messages to its dead-letter queue.
	if !stores && s.tell(ctx, s.record) != nil {
		return false
	}
	s.mu.Lock()
	s.busy++
	s.mu.Unlock()
	record := s.record
	if !s.Through.Go("fetch", func(ctx context.Context) { s.end(s.fetch(ctx, record)) }) { // this frontend stops
		s.end(alone, nil)
		return false
	}
	return true
}

// await waits until a receive ends, or for the next look at the queue.
func (s *source) await(ctx context.Context) {
	wait := pause
	if s.record.FIFO {
		wait = markInterval
	}
	timer := s.Host.Clock.NewTimer(wait)
	defer timer.Stop()
	select {
	case <-timer.C():
	case <-s.ended:
	case <-ctx.Done():
	}
}

// ErrNoKey is the trouble of a queue that has a source, and no key for it. StopTime and the source's delay after its
// key was removed, the last receive has ended, and the markers are collected.
var ErrNoKey = errors.New("set ChasquiSourceKey: without an access key for the source no message moves")

// StopTime is explained at ErrNoKey.
const StopTime = pollTime + askTimeout + 5*pause

// open makes the client.
func (s *source) open(ctx context.Context) error {
	key, err := s.service.keyOf(ctx, s.record)
	if err == nil && key == (Key{}) {
		err = ErrNoKey
	}
	if err == nil {
		s.client, err = s.newClient(s.record.Attributes.SourceUrl, s.record.Attributes.SourceRegion, key)
	}
	s.note(opening, err)
	return err
}

// trend says how many receives at a time are worth it.
type trend int

const (
	fewer trend = -1
	alone trend = 0 // a single long poll
	more  trend = 1
)

// end notes how a receive has ended.
func (s *source) end(t trend, err error) {
	if err != nil {
		s.putOff()
	}
	s.mu.Lock()
	s.busy--
	switch {
	case err != nil:
	case t == alone:
		s.limit, s.failures = 1, 0
	default:
		s.limit, s.failures = max(1, min(receivesMax, s.limit+int(t))), 0
	}
	s.mu.Unlock()
	select {
	case s.ended <- struct{}{}:
	default:
	}
}

// putOff leaves the source alone for a time after a failure, longer each time. Receives that fail together count once.
func (s *source) putOff() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if now := s.Host.Clock.Now(); !now.Before(s.next) {
		s.limit, s.next = 1, now.Add(min(waitMax, pause<<min(s.failures, 10)))
		s.failures++
	}
}

// fetch moves the next messages.
func (s *source) fetch(ctx context.Context, record *catalog.Queue) (t trend, err error) {
	began := s.Host.Clock.Now()
	bounded, cancel := context.WithTimeout(ctx, storeBy)
	defer cancel()
	waiting, stop := context.WithTimeout(bounded, receiveTimeout)
	defer stop()
	defer context.AfterFunc(s.valid, stop)()
	s.mu.Lock()
	there := s.there
	s.mu.Unlock()
	attempt, wait := s.nextAttempt()
	messages, held, err := s.client.receive(waiting, attempt.id, wait, there)
	s.note(receiving, err)
	if err != nil {
		attempt.over = began.Add(pollTime + askTimeout)
		s.repeat(attempt)
		return alone, err
	}
	defer s.client.free(held)
	quick := node.Since(s.Host.Clock, began) < pause
	if len(messages) == 0 {
		if began.Before(attempt.over) {
			s.repeat(attempt)
		}
		if quick { // some services do not wait for messages
			_ = node.Wait(ctx, s.Host.Clock, pause) // this frontend may stop
		}
		return alone, s.tell(ctx, record)
	}
	recognise(record, messages)
	// More requests would only make a slow source slower, and spread the markers over more answers.
	if t = fewer; quick && (len(messages) == batchMax || len(messages) >= batchMax/2 && !messages[0].isMarker()) {
		t = more
	}
	s.arrive(record, messages)
	done, err := s.storeInTurn(bounded, record, messages)
	if len(done) > 0 {
		err = cmp.Or(err, s.delete(ctx, done))
	} else if err != nil {
		s.repeat(attempt)
	}
	s.returned(done)
	return t, err
}

// storeInTurn stores the messages of an answer, and returns those that the source may delete. On a FIFO queue, what
// comes behind a message that cannot be stored must wait. Other groups go on.
func (s *source) storeInTurn(ctx context.Context, record *catalog.Queue, left []Message) (done []Message, err error) {
	for len(left) > 0 && err == nil {
		next := left[:inTurn(left)]
		var stored []Message
		stored, err = s.store(ctx, record, next)
		if errors.Is(err, extension.ErrChanged) { // the source has ended, and its markers are of no use
			return append(done, slices.DeleteFunc(left, func(m Message) bool { return m.Through == 0 })...), err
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

// store stores messages here, and tries that again until ctx ends. It returns those that the source may delete.
func (s *source) store(ctx context.Context, record *catalog.Queue, messages []Message) (done []Message, err error) {
	for {
		var fresh []Message
		if fresh, done, err = s.sift(ctx, record, messages); err == nil && len(fresh) > 0 {
			var refused []bool
			refused, err = s.put(ctx, record, fresh)
			for i, is := range refused {
				if !is {
					done = append(done, fresh[i])
				}
			}
		}
		s.note(storing, err)
		if err == nil {
			if len(done) < len(messages) {
				s.note(refusing, errRefused)
			}
			return done, nil
		}
		if errors.Is(err, extension.ErrChanged) || node.Wait(ctx, s.Host.Clock, pause) != nil {
			return nil, err
		}
	}
}

// sift separates messages that are to be stored from markers that have strayed, and from those that another queue here
// has: the source may have put them into this dead-letter queue because it did not get their deletes.
func (s *source) sift(ctx context.Context, record *catalog.Queue, messages []Message) (fresh, needless []Message,
	err error) {
	var dead []Message
	for i := range messages {
		if messages[i].DeadLetterOf != "" && !messages[i].strayed {
			dead = append(dead, messages[i])
		}
	}
	var stored []bool
	if len(dead) > 0 {
		if stored, err = s.service.stored(ctx, record, dead); err != nil {
			return nil, nil, err
		}
	}
	for i := range messages {
		is := messages[i].strayed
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

// put gives messages to the queue here, and tells it what the source has deleted.
func (s *source) put(ctx context.Context, record *catalog.Queue, messages []Message) (refused []bool, err error) {
	s.mu.Lock()
	n := min(len(s.deleted), toldMax)
	told := slices.Clone(s.deleted[:n])
	s.deleted = slices.Delete(s.deleted, 0, n)
	s.mu.Unlock()
	if len(messages)+n == 0 {
		told = make([]protocol.MessageID, 1) // which no message has
	}
	if refused, err = s.service.store(ctx, record, messages, told); err != nil {
		s.forget(told)
	}
	return refused, err
}

// forget has the queue here told later that the source has deleted messages.
func (s *source) forget(deleted []protocol.MessageID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.deleted = append(s.deleted, deleted[:min(len(deleted), deletedMax-len(s.deleted))]...)
}

// tell tells the queue here what the source has deleted, or only finds out whether it takes messages.
func (s *source) tell(ctx context.Context, record *catalog.Queue) error {
	s.mu.Lock()
	needless := s.stores && len(s.deleted) == 0
	s.mu.Unlock()
	if needless {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	_, err := s.put(ctx, record, nil)
	s.note(storing, err)
	return err
}

// delete deletes stored messages at the source. Those that stay there come again, and are then deleted again.
func (s *source) delete(ctx context.Context, messages []Message) error {
	gone, err := s.client.delete(ctx, messages)
	if len(gone) > 0 {
		err = nil
	}
	s.note(deleting, err)
	for i := range gone {
		if m := &gone[i]; !m.isMarker() {
			s.forget(slices.Compact([]protocol.MessageID{m.MessageID, m.Copy}))
		}
	}
	return err
}
