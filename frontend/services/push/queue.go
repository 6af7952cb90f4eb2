package push

import (
	"cmp"
	"context"
	"errors"
	"net/http"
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
	key  metadata.QueueKey
	stop context.CancelFunc // ends run, but no request

	ended chan struct{} // has room for one: a request has ended
	next  time.Time     // when a subscriber with a limited rate may get more; only run uses it

	mu      sync.Mutex // guards the fields below
	pace    pace
	trouble error // why the last request has failed, nil if it was served
	// goneMs is the ModifiedMs of the record with which the server has said that it wants no more messages, 0 if it has
	// not.
	goneMs int64
	// cause is why messages wait, until causeUntil and while they go to causeAt (waiting.go).
	cause      error
	causeUntil time.Time
	causeAt    destination
}

// run receives messages and has them pushed, until ctx ends.
func (q *queue) run(ctx context.Context) {
	var outage node.Outage
	for ctx.Err() == nil {
		err := q.step(ctx)
		if ctx.Err() != nil {
			return
		}
		outage.Record(q.host, errors.Join(err, q.lastTrouble()), "messages cannot be pushed", "messages are pushed again",
			"account", q.key.Account, "queue", q.key.Name)
		if !errors.Is(err, metadata.ErrNoSuchQueue) {
			q.waits(err, 0)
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
func (q *queue) step(ctx context.Context) error {
	record, err := q.records.Queue(ctx, q.key.Account, q.key.Name)
	if err != nil {
		return err
	}
	q.follows(record)
	if record.Attributes.PushUrl == "" { // push was switched off, and the next round ends this loop
		return node.Wait(ctx, q.host.Clock, pause)
	}
	if q.isGone(record) {
		q.host.Problems.Note(health.PushStopped, q.key.Account+"/"+q.key.Name,
			"its server has answered 410 (Gone), so it gets no more messages")
		return node.Wait(ctx, q.host.Clock, pause)
	}
	most, err := q.awaitFree(ctx, record)
	if err != nil || most == 0 {
		return err
	}
	if err := q.frontend.Partitions.Await(ctx, record, awaitTime); err != nil {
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
		if wait := q.next.Sub(q.host.Clock.Now()); wait > 0 {
			return node.Wait(ctx, q.host.Clock, wait)
		}
		most = min(most, rate)
	}
	switch {
	case inBatches(record):
		most = batchMax // in one request
	case record.FIFO && !isFeed(record.Name):
		most = 1 // several could be of one group, and would have to wait for one another
	}
	size := record.Attributes.MaximumMessageSize + overheadBytes
	if most = q.memory.take(ctx, q.key.Account, size, min(most, batchMax)); most == 0 {
		return nil
	}
	until := q.host.Clock.Now().Add(holdOf(record))
	messages, err := q.receive(ctx, record, most)
	q.memory.give(q.key.Account, most*size-sizeOf(messages))
	if errors.Is(err, extension.ErrQueueChanged) {
		return nil // the next step has the new record
	}
	if err != nil {
		return err
	}
	if len(messages) == 0 { // another consumer was faster, or they cannot be decrypted now
		return node.Wait(ctx, q.host.Clock, pause)
	}
	if rate > 0 {
		q.next = q.host.Clock.Now().Add(time.Duration(len(messages)) * time.Second / time.Duration(rate))
	}
	batches := [][]protocol.ReceivedMessage{messages}
	if !inBatches(record) && !isFeed(record.Name) {
		batches = batches[:0]
		for i := range messages {
			batches = append(batches, messages[i:i+1])
		}
	}
	for _, batch := range batches {
		q.begin()
		if !q.requests.Go("push", func(ctx context.Context) { q.push(ctx, record, batch, until) }) {
			q.memory.give(q.key.Account, sizeOf(batch)) // this frontend stops, and the messages come again
		}
	}
	return nil
}

// inBatches reports whether a request has several messages of the queue.
func inBatches(record *catalog.Queue) bool {
	return record.Attributes.PushFormat == catalog.PushLambda || record.Attributes.PushFormat == catalog.PushSQS
}

// awaitFree returns how many requests may begin. It waits if that is none, and then returns 0.
func (q *queue) awaitFree(ctx context.Context, record *catalog.Queue) (int, error) {
	q.mu.Lock()
	free, wait := q.pace.free(q.host.Clock.Now(), record.Attributes.PushConcurrency)
	proven := q.pace.proven()
	if record.Attributes.PushFormat == catalog.PushTopic { // its delivery policy says how often a message is tried
		free, wait, proven = record.Attributes.PushConcurrency-q.pace.busy, 0, true
	}
	q.mu.Unlock()
	switch {
	case free > 0 && proven:
		return free, nil
	case free > 0:
		// A receive counts, and may bring a message to the dead-letter queue. So the server must at least be there.
		err := q.reach(ctx, record)
		if err != nil {
			q.begin()
			q.end(failed, err, record)
			q.mu.Lock()
			_, next := q.pace.free(q.host.Clock.Now(), 1)
			q.mu.Unlock()
			q.waits(blame(record, nil, err), next)
			return 0, node.Wait(ctx, q.host.Clock, pause)
		}
		return free, nil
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
		_, err := q.remote.Forward(ctx, record, nil, &q.Egress)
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
	q.pace.end(o, record.Attributes.PushConcurrency)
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
		Spares: record.Attributes.PushFormat == catalog.PushSQS,
	}
	if isRecognised(record) {
		request.VisibilityTimeout = protocol.Some(int64(holdOf(record) / time.Second))
	}
	return q.queues.Receive(ctx, record, request)
}

// push sends messages in one request. Then it deletes those that are done, and puts the others off.
func (q *queue) push(ctx context.Context, record *catalog.Queue, messages []protocol.ReceivedMessage, until time.Time) {
	defer q.memory.give(q.key.Account, sizeOf(messages))
	if record.Attributes.PushFormat == catalog.PushTopic {
		q.feed(ctx, record, messages, until)
		return
	}
	result, done, kept := q.attempt(ctx, record, messages)
	end := q.host.Clock.Now().Add(recognisedHold - pushTime(record))
	for wait := pause; ; wait = min(2*wait, recognisedWaitMax) {
		if soon := result.again && q.host.Clock.Now().Add(wait).Before(end); !soon && !result.unsent {
			break
		}
		q.waits(result.trouble, wait)
		q.outcomes.Of(result.outcome.String()).Add(1)
		q.delete(ctx, done, until)
		if done = nil; !q.keep(ctx, record, kept, wait, &until) {
			break
		}
		result, done, kept = q.attempt(ctx, record, kept)
	}
	if result.gone {
		q.mu.Lock()
		q.goneMs = record.ModifiedMs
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
	q.putOff(ctx, kept, waits, result.faulty...)
	q.delete(ctx, done, until)
}

// attempt sends messages in one request, and separates those that are done from those that are kept.
func (q *queue) attempt(ctx context.Context, record *catalog.Queue, messages []protocol.ReceivedMessage) (result result,
	done, kept []protocol.ReceivedMessage) {
	result = q.post(ctx, record, messages)
	q.mu.Lock()
	q.trouble = result.trouble
	q.mu.Unlock()
	if result.outcome != served {
		return result, nil, messages
	}
	done, kept = split(messages, result.failures)
	return result, done, kept
}

// feed gives messages of a topic to its subscriber. After an error they come again at the end of their visibility
// timeout.
func (q *queue) feed(ctx context.Context, record *catalog.Queue, messages []protocol.ReceivedMessage, until time.Time) {
	post := func(ctx context.Context, header http.Header, body []byte) (int, error) {
		return q.postTopic(ctx, record, header, body)
	}
	fates, err := q.topics.Deliver(ctx, record, messages, post)
	// An HTTP server gets one message at a time, and its delivery policy counts the receives.
	for wait := pause; len(fates) == 1 && fates[0].NotAnAttempt; wait = min(2*wait, recognisedWaitMax) {
		q.waits(fates[0].Cause, wait)
		if !q.keep(ctx, record, messages, wait, &until) {
			break
		}
		fates, err = q.topics.Deliver(ctx, record, messages, post)
	}
	q.waits(err, holdOf(record))
	var taken, kept []protocol.ReceivedMessage
	var waits []time.Duration
	for i, fate := range fates {
		if fate.RetryAfter == 0 {
			taken = append(taken, messages[i])
		} else {
			kept, waits = append(kept, messages[i]), append(waits, fate.RetryAfter)
		}
		q.waits(fate.Cause, cmp.Or(fate.RetryAfter, fate.ReportFor))
	}
	result := served
	if err != nil || len(kept) > 0 {
		result = failed
	}
	q.end(result, err, record)
	q.putOff(ctx, kept, waits)
	q.delete(ctx, taken, until)
}

// delete removes messages that the server has taken. If it fails until their visibility timeout ends, they are pushed
// again.
func (q *queue) delete(ctx context.Context, messages []protocol.ReceivedMessage, until time.Time) {
	if len(messages) == 0 {
		return
	}
	var entries []protocol.DeleteEntry
	for i := range messages {
		entries = append(entries, protocol.DeleteEntry{ID: strconv.Itoa(i),
			ReceiptHandle: messages[i].ReceiptHandle})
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
			return
		}
	}
}

// putOff makes messages visible again after their waits. If it fails, they are visible when their visibility timeout
// ends. faulty has the receipt handles of messages that may move to the dead-letter queue.
func (q *queue) putOff(ctx context.Context, messages []protocol.ReceivedMessage, waits []time.Duration,
	faulty ...string) (ok bool) {
	if len(messages) == 0 {
		return true
	}
	var entries []protocol.VisibilityEntry
	for i := range messages {
		entries = append(entries, protocol.VisibilityEntry{
			ID: strconv.Itoa(i), ReceiptHandle: messages[i].ReceiptHandle,
			VisibilityTimeout: protocol.Some(int64(waits[i] / time.Second)),
			Failed:            slices.Contains(faulty, messages[i].ReceiptHandle),
		})
	}
	failed, err := q.queues.ChangeVisibility(ctx, q.key, entries)
	if err != nil {
		q.host.Log.Debug("messages that could not be pushed come again at the end of their visibility timeout", "queue",
			q.key.Name, "error", err)
		return false
	}
	return len(failed) == 0
}

// sizeOf returns the memory that messages take.
func sizeOf(messages []protocol.ReceivedMessage) int {
	size := 0
	for i := range messages {
		size += len(messages[i].Body) + protocol.AttributesSize(messages[i].Attributes) + overheadBytes
	}
	return size
}
