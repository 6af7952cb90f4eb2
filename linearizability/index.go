package linearizability

import (
	"cmp"
	"slices"
	"strconv"
	"time"
)

// The index groups the operations of a history by queue and by message, so that the rules (rule_*.go) can look them up.
// It is built in two passes. The first finds the messages, from sends and receives. The second attaches the operations
// that refer to a message, such as deletes.
//
// A receipt is one delivery: one message in the response to one receive. A span is a period of time, and the constant
// forever is later than every moment of the run.

// defaultRetention is MessageRetentionPeriod for queues that do not set it.
const defaultRetention = 4 * 24 * time.Hour

// queue holds everything that is known about one queue. A queue that is deleted and created again under the same name
// counts as the same queue.
type queue struct {
	name string
	fifo bool
	// exactlyOnce says that sends are deduplicated and outdated receipt handles are rejected.
	exactlyOnce bool
	// atMostOnce says that a receive also deletes the message.
	atMostOnce bool
	partitions int
	leaderless bool
	// hasInitialSettings says that Options or a CreateQueue gave the settings with which the queue started.
	hasInitialSettings bool
	// delayMin, delayMax and retentionMin bound the queue's attributes over the whole run, in nanoseconds.
	delayMin, delayMax, retentionMin int64
	// pauseChanges are the operations that may have paused or resumed the queue, in order of Call.
	pauseChanges []*Operation
	// mayLimitDeliveries says that a poll can be empty although messages are visible.
	mayLimitDeliveries bool
	// retryDelayMin and retryDelayMax are Queue.RetryDelay and Queue.MaximumRetryDelay, in nanoseconds.
	retryDelayMin, retryDelayMax int64
	// mayDedupPerQueue and mayDedupPerGroup say which deduplication scopes the queue may have had.
	mayDedupPerQueue, mayDedupPerGroup bool

	// messages are in order of their first appearance in the history.
	messages []*message
	// byID has the messages by MessageID. If a message can enter the queue more than once, the key also has its
	// SentTimestamp (see stayKey).
	byID map[string]*message
	// sendsByBody has all sends, even rejected ones, by body and in order of Call.
	sendsByBody map[string][]*Operation
	// sendsByDedupKey has the sends that may have taken effect, by deduplication key (possibleDedupKey) and in order of
	// Call. It is empty unless the queue deduplicates.
	sendsByDedupKey map[string][]*Operation
	// acksWithoutID are the sends whose successful response lacked a MessageID.
	acksWithoutID []*Operation
	// hasIndefiniteSend says that some send may have stored a message whose ID no client was told.
	hasIndefiniteSend bool
	// firstReceiptOf has the first receipt of each receipt handle.
	firstReceiptOf map[string]*receipt
	// receives are the successful receives, in order of Call.
	receives []*Operation
	// receivesByAttempt has the receives that may have taken effect, by attempt ID and in order of Call.
	receivesByAttempt map[string][]*Operation
	// unseenReceives counts the receive requests that may have taken messages without any client seeing them. These are
	// requests with an unknown outcome, requests that were retried, and those that outlasted their own visibility timeout
	// (see outlastsTimeout).
	unseenReceives counter
	// unseenMessagesMax is the most messages that those requests can have taken.
	unseenMessagesMax int
	// clears are the periods in which a purge or a deletion of the queue may have taken effect.
	clears spans
	// deletions is like clears, but without the purges.
	deletions spans
	// firstDeletion is the earliest DeleteQueue that may have taken effect, even if it was undone, or nil.
	firstDeletion *Operation
	// ackedClears has the period from Call to Return of each acknowledged purge or deletion of the queue.
	ackedClears spans

	// groups are the message groups of a FIFO queue. checkOrder sets them.
	groups []*messageGroup
	// misnumbered says that the sequence numbers contradict the order of sends, so they do not tell which message is first
	// in its group.
	misnumbered bool

	// deadLetter is the queue to which messages move after maxReceives receives, or nil.
	deadLetter  *queue
	maxReceives int
	// fetchesDeadLetters is the setting of that name in Queue.
	fetchesDeadLetters bool
	// sources are the queues whose dead-letter queue this is.
	sources []*queue
	// movesTo are the queues to which move tasks take this queue's messages.
	movesTo []*queue
	// upstream are all queues whose messages can move directly to this one, by a move task or as dead letters.
	upstream []*queue
	// revisited says that the same message can enter this queue more than once. Each such stay is indexed as a separate
	// message (see index_stays.go).
	revisited bool
	// stays has all stays of each MessageID.
	stays map[string][]*message
	// unassignedAcks holds the acknowledged sends to a revisited queue, until finishStays assigns each to a stay.
	unassignedAcks []*Operation
	// taskOperations are the operations on move tasks, in order of Call.
	taskOperations []*Operation

	// alwaysRestored is Queue.Restored: a deletion of the queue removes no messages.
	alwaysRestored bool
	// lifecycle are the operations that may have created, deleted or restored the queue, in order of Call.
	lifecycle []*Operation
	// existenceReads are the operations that succeeded, or failed because the queue did not exist, in order of Call.
	// Creations and restorations are not among them.
	existenceReads []*Operation
}

// message holds everything that is known about one message in one queue. Its lists are in order of Call.
type message struct {
	queue *queue
	id    string
	// acks are the sends that were acknowledged with this MessageID. Deduplication can make them more than one.
	acks []*Operation
	// receipts are the deliveries that clients saw.
	receipts []*receipt
	// deletes and visibilityChanges are the operations of these kinds that may have taken effect.
	deletes           []*Operation
	visibilityChanges changes
	// sentMs is when the message was sent, or when a move task brought it here, on the service's clock. It is 0 if
	// unknown.
	sentMs int64
	// movedIn says that the message moved here from another queue.
	movedIn bool
	lifetime
}

// receipt is one delivery: a receive, and one of the messages that it returned.
type receipt struct {
	receive  *Operation
	message  *message
	returned *Message
	// repeats are the later receipts of the same handle.
	repeats []*receipt
}

// firstToReturn returns the receipt of m whose receive returned first. m must have been received.
func (m *message) firstToReturn() *receipt {
	return slices.MinFunc(m.receipts, func(a, b *receipt) int { return cmp.Compare(a.receive.Return, b.receive.Return) })
}

// mayHaveEffect reports whether the operation may have had an effect. Even a failed operation may, if an earlier try
// got no response.
func (op *Operation) mayHaveEffect() bool { return op.Outcome != Failed || op.Tries > 1 }

// definite reports whether the operation succeeded at its first try, so that all its effects lie between Call and
// Return. Any other request may still be in the network, and take effect at any later time.
func (op *Operation) definite() bool { return op.Outcome == OK && op.Tries <= 1 }

// effectSpan returns the period in which the operation can take effect.
func (op *Operation) effectSpan() span {
	if op.definite() {
		return span{op.Call, op.Return}
	}
	return span{op.Call, forever}
}

// requests returns how many requests the client sent for the operation.
func (op *Operation) requests() int { return max(1, op.Tries) }

// index builds c.queues.
func (c *checker) index() {
	c.byName = map[string]*queue{}
	c.linkQueues()

	for i := range c.history {
		op := &c.history[i]
		c.end = max(c.end, op.Return)
		c.indexFirstPass(c.findOrAddQueue(op.Queue), op)
	}
	for _, q := range c.queues {
		q.finishStays()
	}

	for i := range c.history {
		indexSecondPass(c.byName[c.history[i].Queue], &c.history[i])
	}

	for _, q := range c.queues {
		// A queue with unknown initial settings may have started with the defaults.
		if !q.hasInitialSettings {
			q.delayMin = 0
			q.retentionMin = min(q.retentionMin, int64(defaultRetention))
			q.mayDedupPerQueue = true
		}
		if from, ok := c.options.firstForfeit(q.name); ok {
			q.unseenReceives.add(from, 1) // however many there are, only a message's first attempt can be forfeited
		}
		q.unseenReceives.seal() // seal prepares each of these for queries
		q.clears.seal()
		q.deletions.seal()
		q.ackedClears.seal()
	}
	for _, q := range c.queues {
		for _, m := range q.messages {
			m.lifetime = c.lifetimeOf(m)
		}
	}
}

// findOrAddQueue returns the queue, adding it if it is new.
func (c *checker) findOrAddQueue(name string) *queue {
	if q := c.byName[name]; q != nil {
		return q
	}
	q := &queue{
		name:              name,
		fifo:              isFIFO(name),
		exactlyOnce:       isFIFO(name),
		partitions:        1,
		delayMin:          forever,
		retentionMin:      forever,
		stays:             map[string][]*message{},
		byID:              map[string]*message{},
		sendsByBody:       map[string][]*Operation{},
		sendsByDedupKey:   map[string][]*Operation{},
		firstReceiptOf:    map[string]*receipt{},
		receivesByAttempt: map[string][]*Operation{},
	}
	settings, ok := c.options.Queues[name]
	if ok {
		q.hasInitialSettings = true
		q.exactlyOnce = q.fifo || settings.Delivery == DeliveredExactlyOnce
		q.atMostOnce = settings.Delivery == DeliveredAtMostOnce
		q.partitions = max(1, settings.Partitions)
		q.alwaysRestored = settings.Restored
		q.leaderless = settings.Leaderless
		q.delayMin = int64(settings.Delay)
		q.delayMax = int64(settings.Delay)
		q.retentionMin = int64(cmp.Or(settings.Retention, defaultRetention))
		q.retryDelayMin = int64(settings.RetryDelay)
		q.retryDelayMax = int64(max(settings.RetryDelay, settings.MaximumRetryDelay))
		q.mayDedupPerGroup = settings.DeduplicatesPerGroup
		q.mayDedupPerQueue = !settings.DeduplicatesPerGroup
	}
	c.byName[name] = q
	c.queues = append(c.queues, q)
	return q
}

func isFIFO(name string) bool { return len(name) > 5 && name[len(name)-5:] == ".fifo" }

// findOrAddMessage returns q.byID[key]. If there is none, it adds a message with the MessageID id.
func (q *queue) findOrAddMessage(id, key string) *message {
	m := q.byID[key]
	if m == nil {
		m = &message{queue: q, id: id}
		q.byID[key] = m
		q.messages = append(q.messages, m)
		q.stays[id] = append(q.stays[id], m)
	}
	return m
}

// indexFirstPass indexes an operation in the first pass, which needs no knowledge of other operations.
func (c *checker) indexFirstPass(q *queue, op *Operation) {
	q.indexExistence(op)
	switch op.Kind {
	case CreateQueue, SetAttributes:
		q.addAttributes(op)
		if _, ok := op.Attributes[pausedAttribute]; ok && op.mayHaveEffect() {
			q.pauseChanges = append(q.pauseChanges, op)
		}
		if op.mayHaveEffect() && limitsDeliveries(op.Attributes) {
			q.mayLimitDeliveries = true
		}
	case PurgeQueue, DeleteQueue:
		q.addClear(op)
	case Send:
		q.sendsByBody[op.Body] = append(q.sendsByBody[op.Body], op)
		if op.mayHaveEffect() && !op.definite() {
			q.hasIndefiniteSend = true
		}
		switch {
		case op.Outcome != OK: // the client got no MessageID
		case op.MessageID == "":
			q.acksWithoutID = append(q.acksWithoutID, op)
		case q.revisited:
			q.unassignedAcks = append(q.unassignedAcks, op)
		default:
			m := q.findOrAddMessage(op.MessageID, op.MessageID)
			m.acks = append(m.acks, op)
		}
	case Receive:
		q.addReceive(op, c.outlastsTimeout(op))
	case StartMoveTask, ListMoveTasks, CancelMoveTask:
		q.taskOperations = append(q.taskOperations, op)
	}
}

// outlastsTimeout reports whether a successful receive may have taken messages that are missing from its response. That
// happens if the service retries the receive internally after a failover, and by then the visibility timeout has
// expired and another receive has taken the messages. So it needs a receive that overlaps a fault, and lasts at least
// as long as its timeout.
func (c *checker) outlastsTimeout(op *Operation) bool {
	took := op.Return - op.Call + c.slack
	if c.options.Migrates {
		took += migrationMargin
	}
	return took >= int64(op.VisibilitySeconds)*second && c.disturbed(op)
}

// migrationMargin applies when the service retries a receive after the partition has migrated to other hosts. The
// response then omits messages whose visibility timeout ends within this time.
const migrationMargin = 5 * second

// addReceive indexes a receive and the messages in its response. outlasted is the result of outlastsTimeout.
func (q *queue) addReceive(op *Operation, outlasted bool) {
	unseen := op.requests() // the requests whose full result the client did not see
	if op.Outcome == OK {
		q.receives = append(q.receives, op)
		if !outlasted {
			unseen--
		}
	}
	if op.mayHaveEffect() && op.AttemptID != "" {
		q.receivesByAttempt[op.AttemptID] = append(q.receivesByAttempt[op.AttemptID], op)
	}
	if op.mayHaveEffect() && unseen > 0 {
		q.unseenReceives.add(op.Call, unseen)
		q.unseenMessagesMax += unseen * op.Max
	}

	for i := range op.Messages {
		out := &op.Messages[i]
		key := q.stayKey(out.MessageID, out.SentMs)
		if q.revisited && q.byID[key].isNextStay(op, out) {
			delete(q.byID, key) // so that findOrAddMessage starts a new stay
		}
		m := q.findOrAddMessage(out.MessageID, key)
		m.sentMs = cmp.Or(m.sentMs, out.SentMs)
		r := &receipt{receive: op, message: m, returned: out}
		m.receipts = append(m.receipts, r)
		if first := q.firstReceiptOf[out.Handle]; first == nil {
			q.firstReceiptOf[out.Handle] = r
		} else {
			first.repeats = append(first.repeats, r)
		}
	}
}

// addAttributes widens the bounds on the queue's settings to include the values that a CreateQueue or SetAttributes may
// have set.
func (q *queue) addAttributes(op *Operation) {
	if !op.mayHaveEffect() {
		return
	}
	// seconds returns an attribute in nanoseconds, and whether op sets it. A CreateQueue that omits the attribute sets it
	// to defaultValue.
	seconds := func(name string, defaultValue time.Duration) (int64, bool) {
		n, err := strconv.ParseInt(op.Attributes[name], 10, 32)
		if err != nil { // the attribute is absent or invalid
			return int64(defaultValue), op.Kind == CreateQueue
		}
		return n * int64(time.Second), true
	}
	if delay, ok := seconds("DelaySeconds", 0); ok {
		q.delayMin = min(q.delayMin, delay)
		q.delayMax = max(q.delayMax, delay)
	}
	if retention, ok := seconds("MessageRetentionPeriod", defaultRetention); ok {
		q.retentionMin = min(q.retentionMin, retention)
	}
	switch scope := op.Attributes["DeduplicationScope"]; {
	case scope == "messageGroup":
		q.mayDedupPerGroup = true
	case scope == "queue", op.Kind == CreateQueue:
		q.mayDedupPerQueue = true
	}
	if op.Kind == CreateQueue {
		q.hasInitialSettings = true
	}
}

// addClear indexes a purge or a deletion of the queue.
func (q *queue) addClear(op *Operation) {
	if op.Kind == DeleteQueue && op.mayHaveEffect() && (q.firstDeletion == nil || op.Call < q.firstDeletion.Call) {
		q.firstDeletion = op
	}
	keepsMessages := q.alwaysRestored && op.Kind == DeleteQueue
	if !op.mayHaveEffect() || keepsMessages {
		return
	}
	q.clears.add(op.effectSpan())
	if op.Kind == DeleteQueue {
		q.deletions.add(op.effectSpan())
	}
	if op.Outcome == OK {
		q.ackedClears.add(span{op.Call, op.Return})
	}
}

// indexSecondPass indexes an operation in the second pass, when the queue's messages and settings are known.
func indexSecondPass(q *queue, op *Operation) {
	if !op.mayHaveEffect() {
		return
	}
	switch op.Kind {
	case Send:
		if q.exactlyOnce {
			key := q.possibleDedupKey(op)
			q.sendsByDedupKey[key] = append(q.sendsByDedupKey[key], op)
		}
	case Delete, ChangeVisibility:
		// Fall back on the receipt handle if the MessageID is unknown. In a revisited queue, prefer the handle, because the
		// MessageID does not say which stay is meant.
		m := q.byID[op.MessageID]
		if r := q.firstReceiptOf[op.Handle]; r != nil && (m == nil || q.revisited) {
			m = r.message
		}
		switch {
		case m == nil: // no client ever saw the message
		case op.Kind == Delete:
			m.deletes = append(m.deletes, op)
		default:
			m.visibilityChanges.add(op)
		}
	}
}

// possibleDedupKey returns a deduplication key that two sends share if the queue MAY treat them as duplicates. It
// differs from certainDedupKey only if the queue has had both deduplication scopes.
func (q *queue) possibleDedupKey(op *Operation) string {
	if q.mayDedupPerGroup && !q.mayDedupPerQueue {
		return groupDedupKey(op)
	}
	return dedupKey(op)
}

// certainDedupKey returns a deduplication key that two sends share if the queue MUST treat them as duplicates.
func (q *queue) certainDedupKey(op *Operation) string {
	if q.mayDedupPerGroup {
		return groupDedupKey(op)
	}
	return dedupKey(op)
}

// dedupKey returns the deduplication key of a send to a queue that deduplicates across all message groups.
func dedupKey(op *Operation) string {
	if op.DeduplicationID == "" { // content-based deduplication
		return "body " + op.Body
	}
	return "id " + op.DeduplicationID
}

// groupDedupKey returns the deduplication key of a send to a queue that deduplicates within each message group.
func groupDedupKey(op *Operation) string { return dedupKey(op) + " group " + op.Group }
