package linearizability

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// This file groups the operations of a history by queue and by message, as input for the porcupine models. The result
// for one message is called a track (model_messagetracks.go). The rules have a similar index (index.go). The two are
// separate on purpose, so that one mistake cannot blind both layers of checking.
//
// An operation is definite if it succeeded at its first try. The effectSpan of an operation is the period in which it
// can take effect. If the operation is not definite, that period ends at forever, a time later than every moment of the
// run.

// trackedQueue is one queue as the models see it. Its lists of operations are in order of Call.
type trackedQueue struct {
	name     string
	options  *Options
	settings Queue // from options; zero if the queue is not described there

	fifo        bool
	exactlyOnce bool  // sends are deduplicated, and outdated receipt handles are rejected
	delay       int64 // the shortest delay of a FIFO queue, or forever if the history shows none
	retention   int64 // the shortest retention period
	// unmodelled says that the model lacks the facts to follow the queue's messages. Either the queue has a dead-letter
	// queue which options does not name, or the receives lack the timestamps that tell the stays of a message apart.
	unmodelled bool
	// mayLackDeadLetter says that its dead-letter queue may have been deleted. Messages are then delivered without limit.
	mayLackDeadLetter bool

	tracks     []*track
	stays      map[string][]*track // by MessageID
	byDelivery map[*Message]*track
	byHandle   map[string]trackReceipt

	acks            []*Operation            // the acknowledged sends
	sendsByBody     map[string][]*Operation // the sends that may have taken effect, by body
	sendsByDedupKey map[string][]*Operation // the same sends by deduplication ID; only if exactlyOnce
	attemptEnds     map[string]int64        // by attempt ID, the latest time at which such a receive may take effect
	unseenReceives  spans                   // the periods in which a receive may have taken messages that no client saw
	clears          []*Operation            // the purges and deletions of the queue that may have taken effect
	pauses          []*Operation            // the acknowledged pauses
	resumes         []*Operation            // the operations that may have ended a pause
	taskOperations  []*Operation            // all operations on move tasks

	// deadLetterSources are the queues whose dead-letter queue this is, and taskSources those from which move tasks bring
	// messages here. upstream are all queues from which a message can reach this one, by one move or by several.
	deadLetterSources, taskSources, upstream []*trackedQueue
}

// tracksOf returns the queues of a history with their tracks, in a deterministic order.
func tracksOf(h []Operation, options *Options) []*trackedQueue {
	var queues []*trackedQueue
	byName := map[string]*trackedQueue{}
	named := func(name string) *trackedQueue {
		if byName[name] == nil {
			byName[name] = newTrackedQueue(name, options)
			queues = append(queues, byName[name])
		}
		return byName[name]
	}
	for i := range h {
		named(h[i].Queue)
	}
	for _, name := range slices.Sorted(maps.Keys(options.Queues)) {
		q := named(name)
		if q.settings.DeadLetter != "" {
			target := named(q.settings.DeadLetter)
			target.deadLetterSources = append(target.deadLetterSources, q)
		}
		for _, targetName := range q.settings.MovesTo {
			target := named(targetName)
			target.taskSources = append(target.taskSources, q)
		}
	}
	for _, q := range queues {
		q.addUpstreamOf(q)
	}

	for i := range h {
		byName[h[i].Queue].addOperation(&h[i])
	}
	for i := range h {
		byName[h[i].Queue].attachToTrack(&h[i])
	}
	for _, q := range queues {
		if _, ok := q.options.firstForfeit(q.name); ok {
			for _, forfeit := range q.options.Forfeits {
				q.unseenReceives.add(span{forfeit.From, forfeit.To})
			}
		}
		q.unseenReceives.seal()
		q.attachAcks()
	}
	for _, q := range queues {
		for _, t := range q.tracks {
			t.deriveFields(queues)
		}
	}
	return queues
}

func newTrackedQueue(name string, options *Options) *trackedQueue {
	settings, described := options.Queues[name]
	q := &trackedQueue{
		name:            name,
		options:         options,
		settings:        settings,
		fifo:            isFIFO(name),
		exactlyOnce:     isFIFO(name) || settings.Delivery == DeliveredExactlyOnce,
		delay:           forever,
		retention:       int64(cmp.Or(settings.Retention, defaultRetention)),
		stays:           map[string][]*track{},
		byDelivery:      map[*Message]*track{},
		byHandle:        map[string]trackReceipt{},
		sendsByBody:     map[string][]*Operation{},
		sendsByDedupKey: map[string][]*Operation{},
		attemptEnds:     map[string]int64{},
	}
	if described {
		q.delay = int64(settings.Delay)
	}
	return q
}

// addUpstreamOf adds the queues from which messages can reach target to q.upstream.
func (q *trackedQueue) addUpstreamOf(target *trackedQueue) {
	for _, source := range slices.Concat(target.deadLetterSources, target.taskSources) {
		if !slices.Contains(q.upstream, source) {
			q.upstream = append(q.upstream, source)
			q.addUpstreamOf(source)
		}
	}
}

// addOperation records an operation. Deletes and visibility changes are left to attachToTrack, which needs all receives
// first.
func (q *trackedQueue) addOperation(op *Operation) {
	if op.Kind == StartMoveTask || op.Kind == ListMoveTasks || op.Kind == CancelMoveTask {
		q.taskOperations = append(q.taskOperations, op)
	}
	if !op.mayHaveEffect() {
		return
	}
	switch op.Kind {
	case CreateQueue, SetAttributes:
		q.addAttributes(op)
	case PurgeQueue:
		q.clears = append(q.clears, op)
	case DeleteQueue:
		for _, source := range q.deadLetterSources {
			source.mayLackDeadLetter = true
		}
		if !q.settings.Restored {
			q.clears = append(q.clears, op)
			q.resumes = append(q.resumes, op) // the next queue with this name is not paused
		}
	case Send:
		q.addSend(op)
	case Receive:
		q.addReceive(op)
	}
}

// addAttributes records the attributes that op may have set.
func (q *trackedQueue) addAttributes(op *Operation) {
	q.retention = min(q.retention, attributeDuration(op, "MessageRetentionPeriod", int64(defaultRetention)))
	q.delay = min(q.delay, attributeDuration(op, "DelaySeconds", 0))
	if q.settings.DeadLetter == "" && q.movesDeadLetters(op.Attributes["RedrivePolicy"]) {
		q.unmodelled = true
	}
	paused, setsPause := op.Attributes[pausedAttribute]
	switch {
	case !setsPause || !q.options.StrictMetadata:
	case paused != "true":
		q.resumes = append(q.resumes, op)
	case op.Outcome == OK:
		q.pauses = append(q.pauses, op)
	}
}

// attributeDuration returns the value that op gives to an attribute, converted from seconds to nanoseconds. A
// CreateQueue that lacks the attribute sets it to defaultValue. If any other operation lacks it, the result is forever,
// which leaves the caller's minimum unchanged.
func attributeDuration(op *Operation, name string, defaultValue int64) int64 {
	n, err := strconv.ParseInt(op.Attributes[name], 10, 32)
	switch {
	case err == nil:
		return n * second
	case op.Kind == CreateQueue:
		return defaultValue
	}
	return forever
}

// movesDeadLetters reports whether a redrive policy may move messages out of q. A policy that names q itself as the
// dead-letter queue has no effect.
func (q *trackedQueue) movesDeadLetters(redrivePolicy string) bool {
	if redrivePolicy == "" {
		return false
	}
	var policy struct {
		TargetARN string `json:"deadLetterTargetArn"`
	}
	err := json.Unmarshal([]byte(redrivePolicy), &policy)
	return err != nil || !strings.HasSuffix(policy.TargetARN, ":"+q.name)
}

func (q *trackedQueue) addSend(op *Operation) {
	q.sendsByBody[op.Body] = append(q.sendsByBody[op.Body], op)
	if q.exactlyOnce {
		key := dedupKey(op)
		q.sendsByDedupKey[key] = append(q.sendsByDedupKey[key], op)
	}
	if op.Outcome == OK && op.MessageID != "" {
		q.acks = append(q.acks, op)
	}
}

func (q *trackedQueue) addReceive(op *Operation) {
	if q.mayTakeUnseen(op) {
		q.unseenReceives.add(op.effectSpan())
	}
	if op.AttemptID != "" {
		q.attemptEnds[op.AttemptID] = max(q.attemptEnds[op.AttemptID], op.effectSpan().to)
	}
	for i := range op.Messages {
		out := &op.Messages[i]
		if !q.fifo && out.SentMs == 0 && q.canBeRevisited() {
			q.unmodelled = true
		}
		t := q.stayOf(out)
		r := trackReceipt{op, out}
		t.receipts = append(t.receipts, r)
		q.byDelivery[out] = t
		q.byHandle[out.Handle] = r
	}
}

// mayTakeUnseen reports whether a receive may have taken messages that are not in its response. Even a definite receive
// may. The service can retry it internally, and then omits the messages whose visibility timeout is over, or nearly so.
func (q *trackedQueue) mayTakeUnseen(op *Operation) bool {
	took := op.Return - op.Call + q.options.slack()
	if q.options.Migrates {
		took += migrationMargin
	}
	return !op.definite() || took >= timeout(op)
}

// attachToTrack adds a delete or a visibility change to the track of its message. It ignores other operations.
func (q *trackedQueue) attachToTrack(op *Operation) {
	t := q.byDelivery[q.byHandle[op.Handle].returned]
	switch {
	case !op.mayHaveEffect() || t == nil: // t is nil if no recorded receive returned the handle
	case op.Kind == Delete:
		t.deletes = append(t.deletes, op)
	case op.Kind == ChangeVisibility:
		t.changes = append(t.changes, op)
	}
}
