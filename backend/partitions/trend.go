package partitions

import (
	"context"
	"time"

	"chasqui/backend"
	"chasqui/backend/queue"
)

// QueueTrend summarises the recent activity of a queue.
type QueueTrend struct {
	Account, Name string
	// Visible, InFlight and OldestSentMs are the current values; see queue.Stats.
	Visible, InFlight int
	OldestSentMs      int64
	// AheadMs is how far the clock of the caller is ahead of those of the hosts, from which all times come. It is 0 if
	// that is less than about trendStep.
	AheadMs int64
	// HasDeadLetters says that it is a dead-letter queue, in which messages always age.
	HasDeadLetters, Paused, FIFO bool

	// Missed counts the messages that expired unread, and ExpiredMs is when the latest did. RetentionMs is how long a
	// message is kept, 0 if that is not known.
	Missed                 uint64
	ExpiredMs, RetentionMs int64
	// RetainedFromMs is when the retention of the oldest dead letter began, 0 if OldestSentMs says it.
	RetainedFromMs int64

	// Over is the period over which the fields below were counted. It is 0 if there is no history.
	Over time.Duration
	// Growth is by how many messages the queue has grown.
	Growth int
	// Sent, Received and Deleted count messages.
	Sent, Received, Deleted uint64

	// Consumers is how many consumers were active in the last hour, and HeardMs when one last was, or 0.
	Consumers int
	HeardMs   int64
	// Work is what the consumers did lately.
	Work backend.Work
	// Served says that messages were received several times in the last ten minutes.
	Served bool
	// Pause is the usual gap between receives while messages are waiting. It is the second longest gap in ten minutes,
	// because the longest may be an earlier outage of the consumer.
	Pause time.Duration

	// DeadLetters is how many of the Receives of ten minutes ended in the dead-letter queue. Recovered is true if so many
	// messages were received since the last dead letter that there would be more if the cause persisted.
	DeadLetters, Receives uint64
	Recovered             bool
	// Stuck is an old message that was received often. It is only searched for if messages are redelivered.
	Stuck queue.Message
	// Leaderless says that the queue has no leader. It is only known together with Stuck.
	Leaderless bool
	// returned counts the Receives that have not ended in a delete or a dead letter.
	returned int
	failure
}

const (
	// trendStep and trendSteps define the observed period. Hosts record changes once per trendStep.
	trendStep, trendSteps = 10 * time.Second, 60
	// rateSteps is how many of the latest steps the current rates are counted over.
	rateSteps = 6
	// servedMin is the least number of steps with receives that show that a queue has regular consumers.
	servedMin = 3
	// recoveredAfter is how many expected dead letters must fail to appear before their cause counts as repaired.
	recoveredAfter = 3
	// failureStep and failureSteps define how far back the start of a longer failure is searched for. failuresMax limits
	// the queues for which that is done.
	failureStep, failureSteps = 2 * time.Minute, 720
	failuresMax               = 50
	// stuckMax limits the queues that are searched for a stuck message. The first queues have the oldest messages.
	stuckMax = 10
	// blockedAfter is the age of the oldest message at which a FIFO queue may be blocked by a message in flight.
	blockedAfter = 5 * time.Minute
	// failedMin is the number of messages that must have come back before all messages count as failing.
	failedMin = 5
)

// QueueTrends returns the recent trend of each queue in found. If the hosts do not return the activity history, the
// trends have only current values, and the error says why.
func QueueTrends(
	ctx context.Context, from QueueObserver, slots []uint16, nowMs int64, found []QueueStats,
) ([]QueueTrend, error) {
	if len(found) == 0 {
		return nil, nil
	}
	question := activityUntil(nowMs, trendStep, trendSteps)
	question.Slots = slots
	for i := range found {
		question.Queues = append(question.Queues, found[i].ID)
	}
	known, err := from.Activity(ctx, question)
	if err != nil {
		known = &backend.Activity{}
	}
	work, _ := from.Work(ctx, slots) // without it, the time of the latest receives must do
	var trends []QueueTrend
	var failing []uint64 // queues whose failure may predate the observed period
	at, peeks := map[uint64]int{}, 0
	for i := range found {
		q := &found[i]
		c := QueueTrend{Account: q.Account, Name: q.Name, Visible: q.Visible, InFlight: q.InFlight,
			OldestSentMs: q.OldestSentMs,
			Consumers:    work[q.ID].Known, HeardMs: work[q.ID].LastMs,
			Missed: q.Missed, ExpiredMs: q.ExpiredMs, RetentionMs: q.RetentionMs, RetainedFromMs: q.RetainedFromMs,
			Work: work[q.ID].Work}
		of := known.Queues[q.ID]
		if of == nil {
			of = &backend.QueueActivity{}
		}
		c.HasDeadLetters, c.Paused, c.FIFO = of.HasDeadLetters, of.Paused, q.FIFO
		c.watch(known.Watched, of.Changes, question)
		if c.mayBeStuck(nowMs) && peeks < stuckMax {
			peeks++
			c.Stuck, c.Leaderless, _ = from.MostReceived(ctx, q.Account, q.Name) // without it, the numbers must do
		}
		longer := c.FailsFromMs < question.FromMs+rateSteps*trendStep.Milliseconds()
		if c.Fails() && c.done == 0 && longer && len(failing) < failuresMax {
			failing = append(failing, q.ID)
			at[q.ID] = len(trends)
		}
		trends = append(trends, c)
	}
	if len(failing) == 0 {
		return trends, err
	}
	question = activityUntil(nowMs, failureStep, failureSteps)
	question.Slots, question.Queues = slots, failing
	if known, err := from.Activity(ctx, question); err == nil { // otherwise they seem to fail since ten minutes ago
		for id, of := range known.Queues {
			if i, ok := at[id]; ok {
				trends[i].FailsFromMs = failureOf(of.Changes, question).FailsFromMs
			}
		}
	}
	return trends, err
}

// mayBeStuck reports whether a message may come back again and again. With a long visibility timeout it does not do so
// in the watched time, but it holds up a FIFO queue.
func (c *QueueTrend) mayBeStuck(nowMs int64) bool {
	old := c.FIFO && c.InFlight > 0 && nowMs-c.OldestSentMs >= blockedAfter.Milliseconds()
	return c.Name != "" && !c.HasDeadLetters && c.Visible+c.InFlight > 0 && (c.returned > c.InFlight || old)
}

// activityUntil returns a request for steps, the last of which contains nowMs.
func activityUntil(nowMs int64, step time.Duration, steps int) *backend.ActivityRequest {
	ms := step.Milliseconds()
	return &backend.ActivityRequest{FromMs: max(0, (nowMs/ms+1-int64(steps))*ms), Step: step, Steps: steps}
}

// watch fills in the trend from the steps of an activity response. An idle queue has no changes.
func (c *QueueTrend) watch(watched []time.Duration, changes []queue.Change, asked *backend.ActivityRequest) {
	c.failure = failureOf(changes, asked)
	visible := c.Visible
	for i := range changes {
		visible -= changes[i].Visible
	}
	c.AheadMs = aheadOf(watched, asked)
	served, waited, longest, sinceDead, dying := 0, time.Duration(0), time.Duration(0), uint64(0), uint64(0)
	for step, over := range watched {
		change := queue.Change{}
		if step < len(changes) {
			change = changes[step]
		}
		if step >= len(watched)-rateSteps {
			c.Over += over
			c.Growth += change.Messages
			c.Sent, c.Received, c.Deleted = c.Sent+change.Sent, c.Received+change.Received, c.Deleted+change.Deleted
		}
		c.DeadLetters, c.Receives = c.DeadLetters+change.DeadLetters, c.Receives+change.Received
		c.returned += int(change.Received) - int(change.Deleted) - int(change.DeadLetters)
		if c.DeadLetters > 0 {
			sinceDead += change.Received
		}
		if change.DeadLetters > 0 {
			dying, sinceDead = dying+sinceDead, 0
		}
		began := asked.FromMs + int64(step)*asked.Step.Milliseconds()
		if (change.Received > 0 || change.Deleted > 0 && c.HeardMs > 0) && c.HeardMs <= began { // reports come later
			c.HeardMs = began + asked.Step.Milliseconds()
		}
		before := visible
		visible += change.Visible
		switch {
		case change.Received > 0:
			served++
			c.Pause, longest = max(c.Pause, min(waited, longest)), max(waited, longest)
			waited = 0
		case before > 0 && visible > 0:
			waited += asked.Step
		default:
			waited = 0
		}
	}
	c.Served = served >= servedMin
	c.Recovered = c.DeadLetters*sinceDead >= recoveredAfter*max(dying, 1)
}

// aheadOf returns how far the hosts' latest recorded step is behind the last step of a request.
func aheadOf(watched []time.Duration, asked *backend.ActivityRequest) int64 {
	for ago := range watched {
		if watched[len(watched)-1-ago] > 0 {
			return int64(ago) * asked.Step.Milliseconds()
		}
	}
	return 0 // no host remembers anything
}

// failure is the latest period in which messages were received, but left the queue only as dead letters.
type failure struct {
	// FailsFromMs is when it began, and Tries how many messages were received since.
	FailsFromMs int64
	Tries       uint64
	// done counts the messages that were deleted before, and receives what was received meanwhile.
	done, receives uint64
}

// failureOf looks for the latest failure in the response to a request.
func failureOf(changes []queue.Change, asked *backend.ActivityRequest) (f failure) {
	for step := range changes {
		c := &changes[step]
		// A receive from a queue that delivers at most once removes the message.
		done := max(int(c.Deleted), int(c.Sent)-c.Messages-int(c.DeadLetters))
		switch {
		case done > 0:
			f = failure{done: f.done + uint64(done), receives: f.receives + f.Tries + c.Received}
		case c.Received > 0 && f.Tries == 0:
			f.FailsFromMs = asked.FromMs + int64(step)*asked.Step.Milliseconds()
			fallthrough
		default:
			f.Tries += c.Received
		}
	}
	return f
}

// Fails reports whether so many messages in a row were redelivered that consumers very likely process none.
func (c *QueueTrend) Fails() bool {
	perMessage := uint64(1)
	if c.done > 0 {
		perMessage = max(1, c.receives/c.done)
	}
	return int(c.Tries)-c.InFlight >= int(failedMin*perMessage)
}
