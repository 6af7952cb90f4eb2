package diagnosis

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"

	"chasqui/backend/partitions"
	"chasqui/backend/queue"
)

// CurrentConcerns measures the selected queues and returns their concerns, the most urgent first.
func CurrentConcerns(ctx context.Context, from partitions.QueueObserver, slots []uint16, selection partitions.Selection,
	now time.Time) ([]Concern, error) {
	found, _, err := partitions.NotableQueues(ctx, from, slots, selection)
	if err != nil {
		return nil, err
	}
	trends, _ := partitions.QueueTrends(ctx, from, slots, now.UnixMilli(), found) // without history, only ages count
	return Concerns(now.UnixMilli(), trends), nil
}

// Thresholds for concerns.
const (
	// A regular consumer has stopped if messages wait stoppedAfter longer than its usual pause.
	stoppedAfter = 30 * time.Second
	// A queue has no consumer if its messages wait for idleAfter.
	idleAfter = 5 * time.Minute
	// A queue grows if messages wait for growsAfter, and more than the fraction growsMin of sent messages stays in the
	// queue. Shorter growth is a burst.
	growsAfter, growsMin = time.Minute, 0.1
	// A queue is behind if its backlog is older than behindAfter, or needs as long to drain.
	behindAfter = 2 * time.Hour
	// Dead letters are reported from a count of deadMin and a fraction deadShareMin of all receives.
	deadMin, deadShareMin = 5, 0.01
	// A message is stuck after stuckReceives receives over at least stuckAfter.
	stuckReceives, stuckAfter = 5, 10 * time.Second
	// An expiry is announced when the oldest message has less than the fraction expiresBefore of its retention left. The
	// expiry of unread messages is reported for expiredShown.
	expiresBefore, expiredShown = 0.25, 24 * time.Hour
)

// Concern is the reason why a queue needs attention. Its sentence is split into parts, so that the console can link the
// queue and format the time: Before, Queue, After, When, Since, Rest. When and Since are left out if Since is 0.
type Concern struct {
	Account string `json:"account"`
	Queue   string `json:"queue"`
	Before  string `json:"before"`
	After   string `json:"after"`
	When    string `json:"when"`
	Since   int64  `json:"since"` // Unix milliseconds, 0 if the start is unknown
	Rest    string `json:"rest"`

	// rank and waiting, the number of visible messages, order concerns.
	rank, waiting int
}

// String returns the sentence, with the time in the local zone.
func (c *Concern) String() string {
	text := c.Before + c.Queue + c.After
	if c.Since != 0 {
		text += c.When + time.UnixMilli(c.Since).Format(time.TimeOnly)
	}
	return text + c.Rest
}

// start returns Since as a time, or nil if the start is unknown.
func (c *Concern) start() *time.Time {
	if c.Since == 0 {
		return nil
	}
	start := time.UnixMilli(c.Since)
	return &start
}

// The ranks of concerns, the most urgent first.
const (
	rankLosing  = iota // unread messages expire
	rankStalled        // consumers make no progress
	rankGrows
	rankIdle // the queue is paused or has no consumer
	rankBehind
	rankFails // some messages fail
	rankLost  // unread messages have expired, and the queue is well again
)

// Concerns returns at most one concern for each queue, the most urgent first.
func Concerns(nowMs int64, trends []partitions.QueueTrend) []Concern {
	var found []Concern
	several := false // whether several accounts have concerns; queue names are unique only within an account
	for i := range trends {
		if c, ok := concernOf(&trends[i], nowMs-trends[i].AheadMs); ok {
			c.Account, c.Queue, c.waiting = trends[i].Account, trends[i].Name, trends[i].Visible
			found = append(found, c)
			several = several || c.Account != found[0].Account
		}
	}
	for i := range found {
		if several {
			found[i].Before = found[i].Account + "/"
		}
	}
	slices.SortFunc(found, func(a, b Concern) int {
		return cmp.Or(
			cmp.Compare(a.rank, b.rank), cmp.Compare(b.waiting, a.waiting), cmp.Compare(a.Queue, b.Queue),
			cmp.Compare(a.Account, b.Account),
		)
	})
	return found
}

// concernOf returns the progress concern of a queue, extended by unread messages that have expired or will expire soon.
func concernOf(c *partitions.QueueTrend, nowMs int64) (found Concern, ok bool) {
	if c.HasDeadLetters {
		return found, false
	}
	found, ok = progressConcern(c, nowMs)
	leftMs, losses := c.OldestSentMs+c.RetentionMs-nowMs, ""
	lost := c.Missed > 0 && nowMs-c.ExpiredMs < expiredShown.Milliseconds()
	waits := c.Visible > 0 && c.OldestSentMs > 0 && c.RetentionMs > 0
	switch {
	case lost && !ok:
		expired := count(int(c.Missed)) + " messages"
		if c.Missed == 1 {
			expired = "1 message"
		}
		return Concern{After: ": " + expired + " expired unread", When: ", the latest at ", Since: c.ExpiredMs,
			rank: rankLost}, true
	case lost:
		losses = fmt.Sprintf(", and %s expired unread", count(int(c.Missed)))
	case waits && float64(leftMs) < expiresBefore*float64(c.RetentionMs):
		losses = ", and the oldest expires in " + partitions.FormatDuration(max(0, time.Duration(leftMs)*time.Millisecond))
		if !ok {
			found.After = ": " + waiting(c.Visible)
		}
	default:
		return found, ok
	}
	if found.rank = rankLosing; found.Since != 0 {
		found.Rest += losses
	} else {
		found.After += losses
	}
	return found, true
}

// progressConcern checks the consumers, the growth and the backlog of a queue. A backlog is measured by its age and by
// the time needed to drain it.
func progressConcern(c *partitions.QueueTrend, nowMs int64) (Concern, bool) {
	seconds, wait := c.Over.Seconds(), waiting(c.Visible)
	rest := ""
	if c.Visible > 0 {
		rest = ", " + wait
	}
	// how long the oldest message has waited, and how long the newest one will
	age, left := time.Duration(0), time.Duration(0)
	if c.Visible > 0 && !partitions.ReadByGroups(c.Visible, c.OldestSentMs) {
		age = time.Duration(max(0, nowMs-c.OldestSentMs)) * time.Millisecond
		if c.Deleted > 0 {
			left = time.Duration(min(float64(c.Visible)/float64(c.Deleted)*float64(c.Over), math.MaxInt64/2))
		}
	}
	perSecond := float64(c.Growth) / max(seconds, 1)
	alone := min(age, time.Duration(nowMs-c.HeardMs)*time.Millisecond) // without a consumer
	stuck := c.Stuck.Receive >= stuckReceives && nowMs-c.Stuck.FirstReceiveMs >= stuckAfter.Milliseconds()
	switch {
	case c.Paused && c.Visible == 0:
		return Concern{After: " is paused", rank: rankIdle}, true
	case c.Paused:
		return Concern{
			After: fmt.Sprintf(" is paused: %s, the oldest for %s", wait, partitions.FormatDuration(age)), rank: rankIdle,
		}, true
	case c.HeardMs > 0 && (c.Served && alone >= stoppedAfter+c.Pause || c.InFlight == 0 && alone >= idleAfter):
		consumer := "consumer"
		if c.Consumers > 1 {
			consumer = "consumers"
		}
		return Concern{
			After: ": its " + consumer + " stopped", When: " at ", Since: c.HeardMs, Rest: rest, rank: rankStalled,
		}, true
	case stuck && c.FIFO:
		return stuckConcern(c, fmt.Sprintf(": group %q waits for message %s", c.Stuck.Group,
			queue.RequestID(c.Stuck.MessageID)), rankStalled), true
	case c.Fails() && (c.Received > 0 || c.Visible > 0):
		return Concern{After: ": every message fails", When: " since ", Since: c.FailsFromMs, Rest: rest, rank: rankStalled},
			true
	case seconds > 0 && c.Received == 0 && c.InFlight == 0 && alone >= idleAfter:
		return Concern{After: fmt.Sprintf(" has no consumer: %s, the oldest for %s", wait, partitions.FormatDuration(age)),
			rank: rankIdle}, true
	case max(age, left) >= growsAfter && float64(c.Growth) > growsMin*float64(c.Sent) && perSecond >= 0.1:
		return Concern{After: fmt.Sprintf(" grows by %s a second, %s", rate(perSecond), wait), rank: rankGrows}, true
	case age >= behindAfter:
		return Concern{After: fmt.Sprintf(" is %s behind, %s", partitions.FormatDuration(age), wait),
			rank: rankBehind}, true
	case left >= behindAfter:
		return Concern{After: fmt.Sprintf(" needs %s for the %s that wait", partitions.FormatDuration(left),
			count(c.Visible)),
			rank: rankBehind}, true
	case c.DeadLetters >= deadMin && float64(c.DeadLetters) >= deadShareMin*float64(c.Receives) && !c.Recovered:
		share := 100 * float64(c.DeadLetters) / float64(max(c.Receives, c.DeadLetters))
		return Concern{After: fmt.Sprintf(": %.0f %% of receives end in dead letters", share), rank: rankFails}, true
	case stuck:
		return stuckConcern(c, fmt.Sprintf(": consumers fail at message %s", queue.RequestID(c.Stuck.MessageID)),
			rankFails), true
	}
	return Concern{}, false
}

// stuckConcern returns the concern about a message that is redelivered repeatedly.
func stuckConcern(c *partitions.QueueTrend, what string, rank int) Concern {
	return Concern{After: what, When: " since ", Since: c.Stuck.FirstReceiveMs, rank: rank,
		Rest: fmt.Sprintf(" (received %d times: delete it in the console, or set a dead-letter queue)", c.Stuck.Receive)}
}

func count(n int) string { return partitions.FormatCount(n) }

// waiting says how many messages wait.
func waiting(n int) string {
	if n == 1 {
		return "1 waits"
	}
	return count(n) + " wait"
}

func rate(perSecond float64) string {
	if perSecond < 10 {
		return strconv.FormatFloat(math.Round(perSecond*10)/10, 'f', -1, 64)
	}
	return count(int(math.Round(perSecond)))
}
