package workload

import (
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"chasqui/linearizability"
)

// Aging is a client that watches long deadlines pass. Its caller lets it [Aging.Send] messages, moves all clocks
// forward, and lets it [Aging.Check] what the queues deliver then. The client knows each deadline only as a span,
// because a request takes time and clocks differ. Outside the span it demands the right result:
//
//   - A message is not delivered before its delay or its visibility timeout ends, nor after its retention.
//   - At all other times the message is delivered.
//   - A deduplication ID is recognised for five minutes, and no longer.
//   - A deleted queue can be restored for a day, with its messages, and no longer. It then also has what its topic
//     has published meanwhile.
//   - A FIFO topic delivers no duplicate. A message whose subscriber keeps failing goes to the dead-letter queue in the
//     last hour of 14 days.
//   - A backlog on the disk keeps its young messages when its old ones expire.
//   - A schedule sends one message for all runs that were missed.
//
// One thread uses an Aging. Its requests are not in the history.
type Aging struct {
	AgingOptions
	// Checks counts the comparisons of a result with a deadline.
	Checks int

	asker    asker
	random   *rand.Rand
	queues   []*agingQueue
	schedule *cronSchedule
	topic    *agingTopic // nil if the cluster offers no FIFO topics
	backlog  *agingQueue // nil unless a backlog waits for its check
	serial   int         // makes names unique
	failure  error       // the first broken rule; no request is made after it
}

// AgingOptions describe the cluster that an [Aging] uses.
type AgingOptions struct {
	Env      Env
	Endpoint string
	// Key is nil if the frontends check no signatures.
	Key    *Key
	Offers Offers
	// Leaderless says that a queue without a leader would keep all its messages.
	Leaderless bool
	// KeyService says that the frontends have a key service, so that they cannot use a key of another name.
	KeyService bool
	// FeedsDeleted says that the cluster has the level and the memory to keep the messages of topics for a deleted queue.
	FeedsDeleted bool
	// Resident is how many messages of a partition stay in memory. If it is 0, no backlog is made.
	Resident int
	// SpillsBySize says that the hosts also move messages to disk once they hold a few of them, whatever Resident is.
	SpillsBySize bool
	// Slack is how far the clocks of the service may be from the clock of Env.
	Slack time.Duration
	// Restore tries once to restore a deleted queue. If it is nil, no queue is deleted.
	Restore func(queue string) Ending
}

// The durations that SQS and the manual promise.
const (
	day           = 24 * time.Hour
	dedupWindow   = 5 * time.Minute
	restoreWindow = day
	shortDelayMax = 15 * time.Minute
	visibilityMax = 12 * time.Hour
	retentionMax  = 14 * day
	// AgingMax is the longest delay, and the longest retention of a log, that an Aging asks for.
	AgingMax = 120 * day
)

const (
	// agingPatience is how long the cluster may need until a request succeeds, or until a message arrives.
	agingPatience = time.Minute
	// agingPause is the time between two attempts.
	agingPause = 500 * time.Millisecond
	// agingBatch is how many messages each queue gets in one round.
	agingBatch = 4
)

// span is an instant of which only the earliest and the latest possible time are known.
type span struct{ from, to time.Time }

func (s span) add(d time.Duration) span { return span{s.from.Add(d), s.to.Add(d)} }

// before reports whether s is certainly before other.
func (s span) before(other span) bool { return s.to.Before(other.from) }

func (s span) String() string {
	return "between " + s.from.Format(time.DateTime) + " and " + s.to.Format(time.DateTime)
}

// NewAging draws the queues, and creates them.
func NewAging(options AgingOptions) *Aging {
	a := &Aging{AgingOptions: options, asker: newAsker(options.Env, options.Endpoint, options.Key, "aging"),
		random: options.Env.Random("aging")}
	a.drawQueues()
	a.startSchedule()
	if a.Offers.Logs {
		a.startTopic()
	}
	if a.Resident > 0 && a.Resident <= residentMax {
		a.startBacklog()
	}
	return a
}

// Deadlines returns the deadlines that have not passed yet.
func (a *Aging) Deadlines() (deadlines []time.Time) {
	for _, q := range a.queues {
		deadlines = append(deadlines, q.deleted.to.Add(restoreWindow))
		for _, m := range q.messages {
			deadlines = append(deadlines, m.due.to, m.hidden.to, m.expires.to)
			if m.dedupID != "" {
				deadlines = append(deadlines, m.sent.to.Add(dedupWindow))
			}
		}
	}
	deadlines = append(deadlines, a.schedule.lastRun(a.Env.Time()).Add(a.schedule.period))
	if a.topic != nil && a.topic.dead != nil {
		for _, m := range a.topic.dead.messages {
			deadlines = append(deadlines, m.due.from, m.due.to)
		}
	}
	return slices.DeleteFunc(deadlines, a.Env.Time().After)
}

// Send gives each queue some messages, and may delete queues. The error names a broken rule.
func (a *Aging) Send() error {
	defer a.asker.close()
	for _, q := range a.queues {
		if !q.isDeleted() {
			a.sendTo(q)
		}
		if a.Restore != nil && !q.isDeleted() && !q.log && !q.leaderless && a.random.IntN(4) == 0 {
			q.deleted = a.deleteQueue(q.url)
		}
	}
	if a.topic != nil {
		a.publish(nil)
	}
	if a.topic != nil && a.Restore != nil && a.FeedsDeleted && a.random.IntN(2) == 0 {
		a.publishToDeleted()
	}
	return a.failure
}

// Check compares what the queues deliver now with their deadlines. The clocks were moved forward at asleep. The error
// names a broken rule.
func (a *Aging) Check(asleep time.Time) error {
	defer a.asker.close()
	awake := a.Env.Time()
	for _, q := range a.queues {
		a.allowLateReloads(q, span{asleep, awake})
		switch {
		case q.isDeleted() && !a.restore(q):
		case q.log:
			a.readLog(q)
		default:
			a.receiveAll(q, q.url)
			a.repeatSend(q)
		}
	}
	a.checkSchedule(asleep, awake)
	a.checkNextRun()
	if a.topic != nil {
		a.checkTopic()
	}
	if a.backlog != nil {
		a.checkBacklog()
	}
	return a.failure
}

// expect counts a check, and notes the first one that fails.
func (a *Aging) expect(ok bool, format string, values ...any) {
	if a.Checks++; !ok && a.failure == nil {
		a.failure = fmt.Errorf(format, values...)
	}
}

// since returns the times that the service's clocks can have shown since the client's clock showed start.
func (a *Aging) since(start time.Time) span {
	return span{start.Add(-a.Slack), a.Env.Time().Add(a.Slack)}
}

// do repeats a request until it succeeds, or fails with one of the accepted codes. doubtful says that an earlier
// attempt may have taken effect too.
func (a *Aging) do(action string, request, answer any, accepted ...string) (at span, doubtful bool) {
	return a.repeat(action, encode(request), json.Unmarshal, answer, accepted...)
}

// repeat is do for a request of any API. answer may be nil.
func (a *Aging) repeat(action string, body []byte, decode func([]byte, any) error, answer any,
	accepted ...string) (at span, doubtful bool) {
	start := a.Env.Time()
	var err error
	for ; err == nil && a.failure == nil; a.Env.Sleep(agingPause) {
		r := a.asker.call(action, body, seconds(collectWait))
		doubtful = doubtful || r.doubtful || r.outcome == linearizability.Unknown
		if r.outcome == linearizability.OK && answer != nil {
			err = decode(r.body, answer)
		}
		if r.outcome == linearizability.OK || slices.Contains(accepted, r.code) {
			break
		}
		if a.Env.Time().Sub(start) > agingPatience {
			err = fmt.Errorf("no success within %v: %s %s", agingPatience, r.code, r.body)
		}
	}
	if err != nil {
		a.expect(false, "%s %s: %w", action, body, err)
	}
	return a.since(start), doubtful
}

func (a *Aging) createQueue(name string, attributes map[string]string) (url string) {
	var created createAnswer
	a.do("CreateQueue", createRequest{QueueName: name, Attributes: attributes}, &created)
	return created.QueueURL
}

func (a *Aging) deleteQueue(url string) span {
	at, _ := a.do("DeleteQueue", queueRequest{QueueURL: url}, nil, noSuchQueue)
	return at
}

// name returns a name that has not been used yet.
func (a *Aging) name(prefix string) string {
	a.serial++
	return prefix + strconv.Itoa(a.serial)
}

// DrawSpan draws whole seconds from least to most, each order of magnitude equally often.
func DrawSpan(random *rand.Rand, least, most time.Duration) time.Duration {
	return time.Duration(float64(least) * math.Pow(float64(most)/float64(least), random.Float64())).Round(time.Second)
}

// drawUpTo is DrawSpan, but often draws the limit itself.
func (a *Aging) drawUpTo(least, most time.Duration) time.Duration {
	if a.random.IntN(5) == 0 {
		return most
	}
	return DrawSpan(a.random, least, most)
}

func inSeconds(d time.Duration) string { return strconv.Itoa(int(d.Seconds())) }
