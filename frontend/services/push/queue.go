package push

import (
	"cmp"
	"context"
	"errors"
	"net/url"
	"slices"
	"sync"
	"time"

	"chasqui/frontend/extension"
	"chasqui/frontend/protocol"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/health"
	"chasqui/node/wakeup"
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

// queue is the loop that pushes the messages of one queue.
type queue struct {
	*Pusher
	key     metadata.QueueKey
	duty    *Duty
	through *Egress // tells duty about the requests
	memory  *memory

	ended    wakeup.Signal // a request has ended
	deadTurn chan struct{} // a semaphore, so that one batch at a time becomes dead letters
	failed   wakeup.Signal // the queue has kept a failed delivery
	watching sync.Once     // begins watchFailed

	// Only run uses these fields.
	nextSendAt time.Time // when a destination with a limited rate may get more
	sealAt     time.Time // when sealSecrets may try again
	overdue    bool      // the last messages were about to expire (shed.go)
	backlogged bool      // the last receive got the whole batch that it asked for (backlog.go)
	rehearsals int       // how many more receives must follow a trial read (rehearse); empty ones do not count

	mu           sync.Mutex // guards the fields below
	pace         pace
	failure      error     // why the last request has failed, nil if it has succeeded
	stopped      bool      // run has ended
	held         int       // requests that wait in Request.hold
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

// route is the record of a queue, with its sink and the plan that the sink has made from it.
type route struct {
	Record *catalog.Queue
	sink   Sink
	plan   *Plan
}

func (q *queue) routeOf(record *catalog.Queue) route {
	sink := q.workers.SinkOf(record)
	return route{Record: record, sink: sink, plan: new(sink.Plan(record))}
}

// visibility returns the visibility timeout of received messages.
func (r route) visibility() time.Duration {
	return cmp.Or(r.plan.Visibility, time.Duration(r.Record.Attributes.VisibilityTimeout)*time.Second)
}

// run receives messages and has them pushed, until ctx ends. A receive in flight continues until receiveCtx ends,
// because it raises the receive counts of its messages even if its response is discarded.
func (q *queue) run(ctx, receiveCtx context.Context) {
	defer func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		q.stopped = true
	}()
	var outage node.Outage
	for ctx.Err() == nil {
		err := q.step(ctx, receiveCtx)
		if ctx.Err() != nil {
			return
		}
		outage.Record(q.host, errors.Join(err, q.lastFailure()), "messages cannot be pushed", "messages are pushed again",
			"account", q.key.Account, "queue", q.key.Name)
		if !errors.Is(err, metadata.ErrNoSuchQueue) {
			q.noteWait(err, 0)
		}
		if err != nil {
			q.duty.Record(Reading, q.host.Clock.Now(), err)
			_ = node.Wait(ctx, q.host.Clock, pause) // it fails only if ctx has ended
		}
	}
}

// lastFailure returns why the last request has failed, or nil if it has succeeded. The error stays after the failing
// messages have moved to the dead-letter queue.
func (q *queue) lastFailure() error {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.failure
}

// step pushes the next messages, as soon as there are some and the server may get more.
func (q *queue) step(ctx, receiveCtx context.Context) error {
	if s := q.duty.state(); s.mustWait {
		if s.moved {
			q.rehearsals = probationReceives
		}
		return node.Wait(ctx, q.host.Clock, pause)
	}
	record, err := q.records.Queue(ctx, q.key.Account, q.key.Name)
	if err != nil {
		return err
	}
	to := q.routeOf(record)
	q.noteRecord(to)
	if to.plan.KeepsFailures {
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

	q.awaitBatch(ctx, to)
	free, err := q.awaitFree(ctx, to)
	if err != nil || (free == 0 && !q.overdue) {
		return err
	}
	polled, err := q.awaitMessages(ctx, record)
	if err != nil || ctx.Err() != nil {
		return err
	}
	if q.duty.state().mustWait || q.isGone(record) { // either may have begun during the long poll
		return nil
	}
	return q.pushNext(ctx, receiveCtx, to, free, polled)
}

// pushNext receives messages for up to free requests, and begins these. polled says that a long poll has just ended.
func (q *queue) pushNext(ctx, receiveCtx context.Context, to route, free int, polled bool) error {
	rate, err := q.prepare(ctx, to)
	if err != nil {
		return err
	}
	if rate > 0 {
		switch wait := q.nextSendAt.Sub(q.host.Clock.Now()); {
		case wait <= 0:
			free = min(free, rate)
		case q.overdue:
			free = 0
		default:
			return node.Wait(ctx, q.host.Clock, wait)
		}
	}

	size := to.Record.Attributes.MaximumMessageSize + overheadBytes
	wanted := q.reserve(ctx, to.Record, size, q.receiveSize(to, free))
	if wanted == 0 {
		return nil
	}
	until := q.host.Clock.Now().Add(to.visibility())
	messages, err := q.receive(receiveCtx, to, wanted)
	q.release(to.Record, wanted*size-sizeOf(messages))
	if errors.Is(err, extension.ErrQueueChanged) {
		return nil // the next step has the new record
	}
	if err != nil {
		return err
	}
	q.overdue = allOverdue(to.plan.Shedder, messages)
	q.backlogged = len(messages) == wanted && wanted > 1 && !to.plan.SmallReceives
	if len(messages) == 0 && !polled { // the backlog has ended
		return nil
	}
	if len(messages) == 0 { // another consumer was faster, or they cannot be decrypted now
		return node.Wait(ctx, q.host.Clock, pause)
	}

	if free == 0 {
		messages = q.shed(receiveCtx, to, messages, until)
	}
	q.dispatch(ctx, to, messages, rate, until)
	return nil
}

// prepare checks that requests can be made, before a receive raises receive counts. It returns Plan.Prepare's rate.
func (q *queue) prepare(ctx context.Context, to route) (rate int, err error) {
	_, err = q.urlOf(ctx, to.Record)
	if err != nil || to.plan.Prepare == nil {
		return 0, err
	}
	return to.plan.Prepare(ctx, to.Record)
}

// receiveSize returns how many messages to receive if free requests may begin.
func (q *queue) receiveSize(to route, free int) int {
	batchSize := to.plan.BatchSize
	switch {
	case free == 0: // the messages are overdue, and will be shed
		return batchMax
	case to.plan.SmallReceives, batchSize == 0 && !to.Record.FIFO:
		return min(free, batchMax)
	case batchSize == 0: // several could be of one message group, and would have to wait for one another
		return 1
	case q.isolates():
		return 1
	case to.Record.FIFO: // concurrent requests could split a message group
		return batchSize
	}
	return min(free, batchMax/batchSize) * batchSize
}

// dispatch begins the requests for messages, with at most rate messages per second unless that is 0.
func (q *queue) dispatch(ctx context.Context, to route, messages []protocol.ReceivedMessage, rate int,
	until time.Time) {
	for part := range slices.Chunk(messages, cmp.Or(rate, batchMax)) {
		if rate > 0 {
			wait := q.nextSendAt.Sub(q.host.Clock.Now())
			if wait > 0 && node.Wait(ctx, q.host.Clock, wait) != nil {
				q.release(to.Record, sizeOf(part))
				continue
			}
			q.nextSendAt = q.host.Clock.Now().Add(time.Duration(len(part)) * time.Second / time.Duration(rate))
		}
		for batch := range slices.Chunk(part, max(1, to.plan.BatchSize)) {
			q.begin()
			if !q.requests.Go("push", q.newRequest(to, batch, until).run) {
				q.release(to.Record, sizeOf(batch)) // this frontend stops, and the messages come again
			}
		}
	}
}

// errNoMemory is why a queue without a request in flight cannot begin one.
var errNoMemory = errors.New("this frontend's memory is full of messages for slow servers")

// reserve waits for the memory of up to most messages of a size, and returns for how many it got memory in time.
func (q *queue) reserve(ctx context.Context, record *catalog.Queue, size, most int) int {
	ctx, cancel := context.WithTimeout(ctx, awaitTime)
	defer cancel()
	most = q.memory.take(ctx, q.holderOf(record), size, most)
	q.mu.Lock()
	starves := most == 0 && q.pace.busy == 0
	q.mu.Unlock()
	if starves {
		q.noteWait(errNoMemory, awaitTime)
	}
	return most
}

// release returns reserved memory.
func (q *queue) release(record *catalog.Queue, bytes int) { q.memory.give(q.holderOf(record), bytes) }

// holderOf returns the queue and the server whose share of the memory the messages of a record use.
func (q *queue) holderOf(record *catalog.Queue) holder {
	by := holder{QueueKey: q.key}
	if u, err := url.Parse(record.Attributes.PushUrl); err == nil {
		by.server = u.Host
	}
	return by
}

// isolates reports whether the server gets one message at a time. It does so until the messages of a failed batch have
// come back, so that a poison message does not take the others to the dead-letter queue.
func (q *queue) isolates() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.host.Clock.Now().Before(q.isolateUntil)
}

// awaitFree returns how many requests may begin. If that is none, it waits first, unless messages are overdue.
func (q *queue) awaitFree(ctx context.Context, to route) (int, error) {
	free, wait, proven := q.freeRequests(to)
	if free <= 0 {
		if !q.overdue {
			node.WaitFor(ctx, q.host.Clock, q.ended, cmp.Or(wait, awaitTime)) // and then look at the settings again
		}
		return 0, nil
	}
	// Each receive brings a message nearer to the dead-letter queue. So the server must at least be reachable.
	if !proven && !q.reach(ctx, to) {
		return 0, node.Wait(ctx, q.host.Clock, pause)
	}
	return free, nil
}

// freeRequests returns the results of pace.free and pace.proven, unless the plan overrides them.
func (q *queue) freeRequests(to route) (free int, wait time.Duration, proven bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	concurrency := to.Record.Attributes.PushConcurrency
	switch {
	case to.plan.KeepsHeld && q.held > 0:
		return 0, 0, false
	case to.plan.FixedConcurrency:
		return concurrency - q.pace.busy, 0, true
	}
	free, wait = q.pace.free(q.host.Clock.Now(), concurrency, q.parkedMessages < parkedMax)
	return free, wait, q.pace.proven()
}

// isGone reports whether the server wants no more messages, and the queue's attributes have not been set since it said
// so.
func (q *queue) isGone(record *catalog.Queue) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.goneMs == record.ModifiedMs
}

// reach reports whether the destination can be reached. If not, that counts as a failed request.
func (q *queue) reach(ctx context.Context, to route) bool {
	ctx, cancel := context.WithTimeout(ctx, reachTimeout)
	defer cancel()
	var err, cause error
	if to.plan.Reach != nil {
		err = to.plan.Reach(ctx, q.newRequest(to, nil, time.Time{}))
		cause = err
	} else {
		err = q.connect(ctx, to.Record.Attributes.PushUrl)
		cause = unreachable(to.Record.Attributes.PushUrl, err)
	}
	if err == nil {
		return true
	}
	q.duty.doubt()
	q.begin()
	q.end(ServerUnreachable, err, to.Record)
	q.mu.Lock()
	_, next := q.pace.free(q.host.Clock.Now(), 1, q.parkedMessages < parkedMax)
	q.mu.Unlock()
	q.noteWait(cause, next)
	return false
}

// connect opens a connection to the server of a URL, and closes it.
func (q *queue) connect(ctx context.Context, address string) error {
	u, err := url.Parse(address)
	if err != nil {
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
func (q *queue) end(server ServerState, failure error, record *catalog.Queue) {
	q.outcomes.Of(server.label()).Add(1)
	q.mu.Lock()
	q.pace.end(q.host.Clock.Now(), server, record.Attributes.PushConcurrency)
	q.failure = failure
	q.mu.Unlock()
	q.ended.Notify()
}

// receive takes up to most messages. There may be none.
func (q *queue) receive(ctx context.Context, to route, most int) ([]protocol.ReceivedMessage, error) {
	record := to.Record
	request := &protocol.ReceiveMessageRequest{
		MaxNumberOfMessages: protocol.Some(int64(most)), WaitTimeSeconds: protocol.Some(int64(0)),
		SystemAttributeNames: []string{"All"}, MessageAttributeNames: []string{"All"},
		// Only a failed request makes a dead letter. Otherwise receives that are lost with their response or their
		// frontend would do so.
		NoRedrive: to.plan.NoRedrive || record.Attributes.RedrivePolicy != "",
	}
	if to.plan.Visibility > 0 {
		request.VisibilityTimeout = protocol.Some(int64(to.plan.Visibility / time.Second))
	}
	began := q.host.Clock.Now()
	if err := q.rehearse(ctx, record); err != nil {
		q.duty.Record(Reading, began, err)
		return nil, err
	}
	messages, err := q.queues.Receive(ctx, record, request)
	if len(messages) > 0 {
		q.rehearsals = max(0, q.rehearsals-1)
	}
	q.duty.Record(Reading, began, err)
	return messages, err
}

// sizeOf returns the memory that messages take.
func sizeOf(messages []protocol.ReceivedMessage) int {
	size := 0
	for i := range messages {
		size += len(messages[i].Body) + protocol.AttributesSize(messages[i].Attributes) + overheadBytes
	}
	return size
}
