package push

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"sync"
	"time"

	"chasqui/frontend/extension"
	"chasqui/frontend/protocol"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/health"
)

const (
	// awaitTime is how long a queue waits for messages before it looks at its settings again.
	awaitTime = 20 * time.Second
	// pause is the wait after an attempt that has failed, or has brought nothing.
	pause = time.Second
	// batchMax is the largest number of messages of one receive.
	batchMax = 10
	// overheadBytes is the memory that a message takes besides its body and attributes.
	overheadBytes = 1 << 10
)

// queue pushes the messages of one queue.
type queue struct {
	*Pusher
	key     metadata.QueueKey
	duty    *Duty
	through *Egress // tells duty about the requests
	room    *memory

	ended    chan struct{} // has room for one: a request has ended
	deadTurn chan struct{} // has room for one: a batch becomes dead letters
	failed   chan struct{} // has room for one: a subscription has kept a failed delivery
	next     time.Time     // when a subscriber with a limited rate may get more; only run uses it
	sealAt   time.Time     // when sealSecrets may try again; only run uses it
	// overdue says that the last messages for an HTTP subscriber were about to expire; only run uses it.
	overdue bool
	// backlogged says that the last receive got the whole batch that it asked for (backlog.go); only run uses it.
	backlogged bool
	// probation counts the receives with messages that still need a rehearsal; only run uses it.
	probation int
	watching  sync.Once // begins watchFailed

	mu           sync.Mutex // guards the fields below
	pace         pace
	trouble      error     // why the last request has failed, nil if it was served
	stopped      bool      // run has ended
	held         int       // requests that wait in keep
	isolateUntil time.Time // see isolates
	deleting     *deletion // the batch that deleteTogether fills, or nil
	// newlyParked has what tendParked has not seen yet, and parkedMessages counts all parked messages.
	newlyParked    []parked
	parkedMessages int
	// goneMs is the ModifiedMs of the record with which the server has said that it wants no more messages, 0 if it has
	// not.
	goneMs int64
	// cause is why messages wait, until causeUntil and while they go to causeAt (waiting.go).
	cause      error
	causeUntil time.Time
	causeAt    destination
}

// run receives messages and has them pushed, until ctx ends. A receive in flight goes on until lasting ends, because it
// counts even if its messages never arrive here.
func (q *queue) run(ctx, lasting context.Context) {
	defer func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		q.stopped = true
	}()
	var outage node.Outage
	for ctx.Err() == nil {
		err := q.step(ctx, lasting)
		if ctx.Err() != nil {
			return
		}
		outage.Record(q.host, errors.Join(err, q.lastTrouble()), "messages cannot be pushed", "messages are pushed again",
			"account", q.key.Account, "queue", q.key.Name)
		if !errors.Is(err, metadata.ErrNoSuchQueue) {
			q.waits(err, 0)
		}
		if err != nil {
			q.duty.Record(Reading, q.host.Clock.Now(), err)
		}
		if err != nil && node.Wait(ctx, q.host.Clock, pause) != nil {
			return
		}
	}
}

// lastTrouble returns why the last request has failed, or nil if it was served. A few failures can be all there are:
// then the messages are in the dead-letter queue.
func (q *queue) lastTrouble() error {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.trouble
}

// step pushes the next messages, as soon as there are some and the server may get more.
func (q *queue) step(ctx, lasting context.Context) error {
	if s := q.duty.state(); s.standsBy {
		if s.moved {
			q.probation = probationReceives
		}
		return node.Wait(ctx, q.host.Clock, pause)
	}
	record, err := q.records.Queue(ctx, q.key.Account, q.key.Name)
	if err != nil {
		return err
	}
	q.follows(record)
	if record.Attributes.PushFormat == catalog.PushTopic && record.Attributes.KeepDeleted > 0 {
		q.beginWatching()
	}
	if record.Attributes.PushUrl == "" { // push was switched off, and the next round ends this loop
		return node.Wait(ctx, q.host.Clock, pause)
	}
	q.sealSecrets(ctx, record)
	if q.isGone(record) {
		q.host.Problems.Note(health.PushStopped, q.key.Account+"/"+q.key.Name,
			"its server responded with 410 (Gone), so it gets no more messages")
		return node.Wait(ctx, q.host.Clock, pause)
	}
	q.awaitBatch(ctx, record)
	most, err := q.awaitFree(ctx, record)
	if err != nil || most == 0 && !q.overdue {
		return err
	}
	polled, err := q.awaitMessages(ctx, record)
	if err != nil || ctx.Err() != nil {
		return err
	}
	if q.duty.state().standsBy {
		return nil
	}
	if _, err := q.urlOf(ctx, record); err != nil {
		return err
	}
	if _, err := q.secretsOf(ctx, record); err != nil { // before a receive counts
		return err
	}
	rate := 0
	if record.Attributes.PushFormat == catalog.PushTopic {
		if rate, err = q.topics.DeliveryRate(ctx, record); err != nil {
			return err
		}
	}
	if rate > 0 {
		most = min(most, rate)
		if wait := q.next.Sub(q.host.Clock.Now()); wait > 0 && !q.overdue {
			return node.Wait(ctx, q.host.Clock, wait)
		} else if wait > 0 {
			most = 0
		}
	}
	sheds := most == 0 // the subscriber cannot take the overdue messages
	switch {
	case sheds:
		most = batchMax
	case inBatches(record) && !q.isolates():
		requests := most
		if record.FIFO { // concurrent requests could split a message group
			requests = 1
		}
		batchSize := record.Attributes.PushMessagesMax()
		most = min(requests, batchMax/batchSize) * batchSize
	case inBatches(record), record.FIFO && !isFeed(record.Name):
		most = 1 // several could be of one group, and would have to wait for one another
	}
	size := record.Attributes.MaximumMessageSize + overheadBytes
	if most = q.reserve(ctx, record, size, min(most, batchMax)); most == 0 {
		return nil
	}
	until := q.host.Clock.Now().Add(holdOf(record))
	messages, err := q.receive(lasting, record, most)
	q.release(record, most*size-sizeOf(messages))
	if errors.Is(err, extension.ErrQueueChanged) {
		return nil // the next step has the new record
	}
	if err != nil {
		return err
	}
	q.overdue = q.allOverdue(record, messages)
	q.noteBacklog(record, len(messages), most)
	if len(messages) == 0 && !polled { // the backlog has ended
		return nil
	}
	if len(messages) == 0 { // another consumer was faster, or they cannot be decrypted now
		return node.Wait(ctx, q.host.Clock, pause)
	}
	if sheds {
		messages = q.shed(lasting, record, messages, until)
	}
	q.dispatch(ctx, record, messages, rate, until)
	return nil
}

// dispatch begins the requests for messages, at most rate in a second unless that is 0.
func (q *queue) dispatch(ctx context.Context, record *catalog.Queue, messages []protocol.ReceivedMessage, rate int,
	until time.Time) {
	each := 1
	switch {
	case isFeed(record.Name):
		each = batchMax
	case inBatches(record):
		each = record.Attributes.PushMessagesMax()
	}
	for part := range slices.Chunk(messages, cmp.Or(rate, batchMax)) {
		if rate > 0 {
			if wait := q.next.Sub(q.host.Clock.Now()); wait > 0 && node.Wait(ctx, q.host.Clock, wait) != nil {
				q.release(record, sizeOf(part))
				continue
			}
			q.next = q.host.Clock.Now().Add(time.Duration(len(part)) * time.Second / time.Duration(rate))
		}
		for batch := range slices.Chunk(part, each) {
			q.begin()
			if !q.requests.Go("push", func(ctx context.Context) { q.push(ctx, record, batch, until) }) {
				q.release(record, sizeOf(batch)) // this frontend stops, and the messages come again
			}
		}
	}
}

// errNoMemory is why a queue without a request in flight cannot begin one.
var errNoMemory = errors.New("this frontend's memory is full of messages for slow servers")

// reserve waits some time for room for up to most messages of a size, and returns their number.
func (q *queue) reserve(ctx context.Context, record *catalog.Queue, size, most int) int {
	ctx, cancel := context.WithTimeout(ctx, awaitTime)
	defer cancel()
	most = q.room.take(ctx, q.holderOf(record), size, most)
	q.mu.Lock()
	starves := most == 0 && q.pace.busy == 0
	q.mu.Unlock()
	if starves {
		q.waits(errNoMemory, awaitTime)
	}
	return most
}

// release returns room.
func (q *queue) release(record *catalog.Queue, bytes int) { q.room.give(q.holderOf(record), bytes) }

// holderOf returns who has the room for messages that were received with a record.
func (q *queue) holderOf(record *catalog.Queue) holder {
	by := holder{QueueKey: q.key}
	if u, err := url.Parse(record.Attributes.PushUrl); err == nil {
		by.server = u.Host
	}
	return by
}

// isolates reports whether a function gets one message at a time. It does so until the messages of a failed batch have
// come back, so that a bad one does not take the others to the dead-letter queue.
func (q *queue) isolates() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.host.Clock.Now().Before(q.isolateUntil)
}

// inBatches reports whether a request has several messages of the queue.
func inBatches(record *catalog.Queue) bool {
	return record.Attributes.PushFormat == catalog.PushLambda || record.Attributes.PushFormat == catalog.PushSQS
}

// awaitFree returns how many requests may begin. If that is none, it waits first, unless messages are overdue.
func (q *queue) awaitFree(ctx context.Context, record *catalog.Queue) (int, error) {
	q.mu.Lock()
	free, wait := q.pace.free(q.host.Clock.Now(), record.Attributes.PushConcurrency, q.parkedMessages < parkedMax)
	proven := q.pace.proven()
	if record.Attributes.PushFormat == catalog.PushTopic { // its delivery policy says how often a message is tried
		free, wait, proven = record.Attributes.PushConcurrency-q.pace.busy, 0, true
	}
	if q.held > 0 && isFeed(record.Name) { // held messages are given up if this frontend stops, so they must be few
		free = 0
	}
	q.mu.Unlock()
	switch {
	case free > 0 && proven:
		return free, nil
	case free > 0:
		// A receive counts, and may bring a message to the dead-letter queue. So the server must at least be there.
		err := q.reach(ctx, record)
		if err != nil {
			q.duty.doubt()
			q.begin()
			q.end(unreachable, err, record)
			q.mu.Lock()
			_, next := q.pace.free(q.host.Clock.Now(), 1, q.parkedMessages < parkedMax)
			q.mu.Unlock()
			q.waits(blame(record, nil, err), next)
			return 0, node.Wait(ctx, q.host.Clock, pause)
		}
		return free, nil
	case q.overdue:
		return 0, nil
	case wait == 0:
		wait = awaitTime // and then look at the settings again
	}
	timer := q.host.Clock.NewTimer(wait)
	defer timer.Stop()
	select {
	case <-timer.C():
	case <-q.ended:
	case <-ctx.Done():
	}
	return 0, nil
}

// isGone reports whether the server wants no more messages, and the queue's attributes have not been set since it said
// so.
func (q *queue) isGone(record *catalog.Queue) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.goneMs == record.ModifiedMs
}

// reach connects to the server of a queue, and does not say anything. A queue elsewhere is asked for its attributes.
func (q *queue) reach(ctx context.Context, record *catalog.Queue) error {
	u, err := url.Parse(record.Attributes.PushUrl)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, reachTimeout)
	defer cancel()
	if record.Attributes.PushFormat == catalog.PushSQS {
		_, err := q.toRemote(ctx, record, nil)
		return err
	}
	conn, err := q.dial(ctx, hostPort(u))
	if err != nil {
		return err
	}
	return conn.Close()
}

func (q *queue) begin() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.pace.begin(q.host.Clock.Now())
}

// end notes how a request has ended.
func (q *queue) end(o outcome, trouble error, record *catalog.Queue) {
	q.outcomes.Of(o.String()).Add(1)
	q.mu.Lock()
	q.pace.end(q.host.Clock.Now(), o, record.Attributes.PushConcurrency)
	q.trouble = trouble
	q.mu.Unlock()
	select {
	case q.ended <- struct{}{}:
	default:
	}
}

// receive takes up to most messages. There may be none.
func (q *queue) receive(ctx context.Context, record *catalog.Queue, most int) ([]protocol.ReceivedMessage, error) {
	request := &protocol.ReceiveMessageRequest{
		MaxNumberOfMessages: protocol.Some(int64(most)), WaitTimeSeconds: protocol.Some(int64(0)),
		SystemAttributeNames: []string{"All"}, MessageAttributeNames: []string{"All"},
		NoRedrive: spares(record),
	}
	if isRecognised(record) {
		request.VisibilityTimeout = protocol.Some(int64(holdOf(record) / time.Second))
	}
	began := q.host.Clock.Now()
	if err := q.rehearse(ctx, record); err != nil {
		q.duty.Record(Reading, began, err)
		return nil, err
	}
	messages, err := q.queues.Receive(ctx, record, request)
	if len(messages) > 0 {
		q.probation = max(0, q.probation-1)
	}
	q.duty.Record(Reading, began, err)
	return messages, err
}

// spares reports whether only a failed request makes a dead letter, and no receive. Otherwise receives that are lost
// with their answer or their frontend would do so.
func spares(record *catalog.Queue) bool {
	return record.Attributes.PushFormat == catalog.PushSQS || record.Attributes.RedrivePolicy != ""
}

// push sends messages in one request. Then it deletes those that are done, and puts the others off.
func (q *queue) push(ctx context.Context, record *catalog.Queue, messages []protocol.ReceivedMessage, until time.Time) {
	defer q.release(record, sizeOf(messages))
	if record.Attributes.PushFormat == catalog.PushTopic {
		q.feed(ctx, record, messages, until)
		return
	}
	result, done, kept := q.attempt(ctx, record, messages, &until)
	end := q.host.Clock.Now().Add(recognisedHold - pushTime(record))
	var inDoubt []string
	for wait := pause; ; wait = min(2*wait, recognisedWaitMax) {
		if soon := result.again && q.host.Clock.Now().Add(wait).Before(end); !soon && !result.unsent {
			break
		}
		q.waits(result.trouble, wait)
		q.outcomes.Of(result.outcome.String()).Add(1)
		q.delete(ctx, done, until)
		done, inDoubt = nil, append(inDoubt, result.inDoubt...)
		held, paused := q.keep(ctx, record, kept, wait, &until)
		if held && paused {
			kept, held = q.keepInDoubt(ctx, kept, inDoubt)
		}
		if !held {
			break
		}
		result, done, kept = q.attempt(ctx, record, kept, &until)
	}
	if result.gone {
		q.mu.Lock()
		q.goneMs = record.ModifiedMs
		q.mu.Unlock()
	}
	if result.outcome == crowded && !result.again {
		q.mu.Lock()
		result.outcome = q.pace.crowdedWith(kept[0].MessageID)
		q.mu.Unlock()
	}
	q.end(result.outcome, result.trouble, record)
	waits := make([]time.Duration, len(kept))
	for i := range waits {
		if waits[i] = result.retryAfter; waits[i] == 0 {
			waits[i] = Backoff(&kept[i], q.host.Random)
		}
		if isRecognised(record) {
			waits[i] = min(waits[i], recognisedWaitMax)
		}
		switch {
		case result.unsent:
			q.waits(result.trouble, waits[i])
		case !result.gone:
			q.waits(blame(record, &kept[i], result.trouble), max(waits[i], retryDelay(record, &kept[i])))
		}
	}
	if record.Attributes.PushFormat == catalog.PushLambda && len(kept) > 1 &&
		(result.outcome == failed || result.outcome == refused) {
		q.mu.Lock()
		q.isolateUntil = q.host.Clock.Now().Add(max(slices.Max(waits), retryDelay(record, &kept[0])) + holdOf(record))
		q.mu.Unlock()
	}
	if record.Attributes.PushFormat != catalog.PushSQS && !result.unsent && !result.gone {
		for i := range kept {
			result.faulty = append(result.faulty, kept[i].ReceiptHandle)
		}
	}
	q.retry(ctx, record, &result, kept, waits)
	q.deleteTogether(ctx, done, until)
}

// attempt sends messages in one request, and separates those that are done from those that are kept.
func (q *queue) attempt(ctx context.Context, record *catalog.Queue, messages []protocol.ReceivedMessage,
	until *time.Time) (result result, done, kept []protocol.ReceivedMessage) {
	result = q.post(ctx, record, messages)
	if result.unanswered && !result.unsent && q.isCutOff(ctx, messages, until) {
		result.outcome, result.unsent, result.trouble = unreachable, true, fmt.Errorf("%w: %w", errCutOff, result.trouble)
	}
	q.mu.Lock()
	q.trouble = result.trouble
	q.mu.Unlock()
	if result.outcome != served {
		return result, nil, messages
	}
	done, kept = split(messages, result.failures)
	return result, done, kept
}

// delete removes messages that the server has taken. If it fails until their visibility timeout ends, they are pushed
// again, and ok is false.
func (q *queue) delete(ctx context.Context, messages []protocol.ReceivedMessage, until time.Time) (ok bool) {
	return q.deleteAs(ctx, messages, "", until)
}

// deleteAs is delete with a protocol.DeleteEntry.Failure.
func (q *queue) deleteAs(ctx context.Context, messages []protocol.ReceivedMessage, failure string,
	until time.Time) (ok bool) {
	if len(messages) == 0 {
		return true
	}
	var entries []protocol.DeleteEntry
	for i := range messages {
		entries = append(entries, protocol.DeleteEntry{ID: strconv.Itoa(i),
			ReceiptHandle: messages[i].ReceiptHandle, Failure: failure})
	}
	for {
		failed, err := q.queues.Delete(ctx, q.key, entries)
		if err == nil {
			entries = slices.DeleteFunc(entries, func(entry protocol.DeleteEntry) bool {
				return !slices.ContainsFunc(failed, func(f protocol.FailedEntry) bool {
					return f.ID == entry.ID && !extension.IsPermanent(&f.Fault)
				})
			})
		}
		if len(entries) == 0 || errors.Is(err, metadata.ErrNoSuchQueue) ||
			q.host.Clock.Now().After(until) || node.Wait(ctx, q.host.Clock, pause) != nil {
			return len(entries) == 0
		}
	}
}

// putOff makes messages visible again after their waits. If it fails, they are visible when their visibility timeout
// ends.
func (q *queue) putOff(ctx context.Context, messages []protocol.ReceivedMessage, waits []time.Duration) (ok bool) {
	return q.putOffFailed(ctx, messages, waits, "", nil)
}

// putOffFailed is putOff for messages whose push has failed. The queue remembers the failure, as the cause of a dead
// letter. faulty has the receipt handles of messages that may move to the dead-letter queue.
func (q *queue) putOffFailed(ctx context.Context, messages []protocol.ReceivedMessage, waits []time.Duration,
	failure string, faulty []string) (ok bool) {
	if len(messages) == 0 {
		return true
	}
	entries := visibilityEntries(messages, waits, faulty)
	for i := range entries {
		entries[i].Failure = failure
	}
	failed, err := q.queues.ChangeVisibility(ctx, q.key, entries)
	if err != nil {
		q.host.Log.Debug("messages that could not be pushed will be retried after their visibility timeout", "queue",
			q.key.Name, "error", err)
		return false
	}
	return len(failed) == 0
}

func visibilityEntries(messages []protocol.ReceivedMessage, waits []time.Duration,
	faulty []string) (entries []protocol.VisibilityEntry) {
	for i := range messages {
		entries = append(entries, protocol.VisibilityEntry{
			ID: strconv.Itoa(i), ReceiptHandle: messages[i].ReceiptHandle,
			VisibilityTimeout: protocol.Some(int64(waits[i] / time.Second)),
			Failed:            slices.Contains(faulty, messages[i].ReceiptHandle),
		})
	}
	return entries
}

// sizeOf returns the memory that messages take.
func sizeOf(messages []protocol.ReceivedMessage) int {
	size := 0
	for i := range messages {
		size += len(messages[i].Body) + protocol.AttributesSize(messages[i].Attributes) + overheadBytes
	}
	return size
}
