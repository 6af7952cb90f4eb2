package partitions

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"

	"chasqui/backend"
	"chasqui/backend/queue"
	"chasqui/metadata"
	"chasqui/node/health"
)

// QueueObserver tells how queues do. *Client is one.
type QueueObserver interface {
	TopQueues(ctx context.Context, slots []uint16, selection Selection, by queue.Column,
		most int) (first []QueueStats, total queue.Sum, err error)
	Past(ctx context.Context, question *backend.PastRequest) (*backend.Past, error)
	Work(ctx context.Context, slots []uint16) (map[uint64]backend.QueueWork, error)
	MostReceived(ctx context.Context, account, name string) (queue.Message, error)
}

// oldestLooked is how many of the oldest messages MostReceived looks at.
const oldestLooked = 4

// MostReceived returns the one of a queue's oldest messages that was received most often, without its content.
func (c *Client) MostReceived(ctx context.Context, account, name string) (most queue.Message, err error) {
	record, err := c.records.Queue(ctx, account, name)
	if err != nil {
		return most, err
	}
	oldest, err := c.Peek(ctx, record, nil, oldestLooked)
	for i := range oldest {
		if m := &oldest[i].Message; m.Receive > most.Receive {
			most = queue.Message{MessageID: m.MessageID, Receive: m.Receive, Group: m.Group,
				FirstReceiveMs: m.FirstReceiveMs}
		}
	}
	return most, err
}

// Past returns how busy queues were.
func (c *Client) Past(ctx context.Context, question *backend.PastRequest) (*backend.Past, error) {
	return c.backend.Past(ctx, question)
}

// notableMax is how many queues Notable finds by each column.
const notableMax = 200

// CurrentConcerns returns what a person should know of the selected queues now. The most urgent comes first.
func CurrentConcerns(ctx context.Context, from QueueObserver, slots []uint16, selection Selection,
	now time.Time) ([]Concern, error) {
	found, _, err := NotableQueues(ctx, from, slots, selection)
	if err != nil {
		return nil, err
	}
	courses, _ := QueueTrends(ctx, from, slots, now.UnixMilli(), found) // without the past it judges by age
	return Concerns(now.UnixMilli(), courses), nil
}

// NotableQueues returns the selected queues which a person may have to look at: those with the oldest messages, those
// with the most, and those that were used last. total is over all queues of the account.
func NotableQueues(ctx context.Context, from QueueObserver, slots []uint16,
	selection Selection) (found []QueueStats, total queue.Sum, err error) {
	seen := map[uint64]bool{}
	for _, by := range []queue.Column{queue.ByAge, queue.ByVisible, queue.ByLast} {
		var first []QueueStats
		if first, total, err = from.TopQueues(ctx, slots, selection, by, notableMax); err != nil {
			return nil, total, err
		}
		for i := range first {
			if !seen[first[i].ID] {
				seen[first[i].ID] = true
				found = append(found, first[i])
			}
		}
	}
	return found, total, nil
}

// ReadByGroups reports whether only the consumer groups of a log receive its messages. Then none of them waits.
func ReadByGroups(visible int, oldestSentMs int64) bool { return visible > 0 && oldestSentMs == 0 }

const (
	// stoppedAfter is how much longer than usual messages wait until their consumer counts as stopped.
	stoppedAfter = 30 * time.Second
	// idleAfter is how long a message waits in a queue without regular consumers until a person should know.
	idleAfter = 5 * time.Minute
	// growsAfter is how long messages of a queue wait before its growth is more than a burst, and growsMin the part of
	// what is sent by which it then grows.
	growsAfter, growsMin = time.Minute, 0.1
	// behindAfter is the longest backlog with which a queue is well.
	behindAfter = 2 * time.Hour
	// deadMin is the least number of dead letters, and deadShareMin their least part of what was received, that a person
	// should know of.
	deadMin, deadShareMin = 5, 0.01
	// stuckReceives and stuckAfter say how often, and for how long, a message must have come back until a person should
	// know.
	stuckReceives, stuckAfter = 5, 10 * time.Second
	// expiresBefore is the part of its retention that the oldest message has left when a person should know, and
	// expiredShown how long the loss of unread messages is told.
	expiresBefore, expiredShown = 0.25, 24 * time.Hour
)

// Concern is a sentence that says why a person should look at a queue: Before, the queue's name, After, and if the time
// is known at which it began, When, that time and Rest.
type Concern struct {
	Account string `json:"account"`
	Queue   string `json:"queue"`
	Before  string `json:"before"`
	After   string `json:"after"`
	When    string `json:"when"`
	Since   int64  `json:"since"` // in milliseconds since 1970, 0 if it is not known
	Rest    string `json:"rest"`

	rank, waiting int
}

// String returns the sentence, with the time of the local zone.
func (c *Concern) String() string {
	text := c.Before + c.Queue + c.After
	if c.Since != 0 {
		text += c.When + time.UnixMilli(c.Since).Format(time.TimeOnly)
	}
	return text + c.Rest
}

// WorstConcerns returns what a person should know first of the queues, which is nothing if none stands still or loses
// messages.
func WorstConcerns(concerns []Concern) (worst metadata.Verdict) {
	if len(concerns) > 0 && concerns[0].rank <= rankUseless {
		c := &concerns[0]
		worst = metadata.Verdict{Text: c.Before + c.Queue + c.After, Severity: health.Warning}
		if c.Since != 0 {
			since := time.UnixMilli(c.Since)
			worst.When, worst.Since = c.When, &since
		}
	}
	return worst
}

// The ranks of concerns: the most urgent come first.
const (
	rankLosing = iota
	rankUseless
	rankGrows
	rankIdle
	rankBehind
	rankFails
	rankLost
)

// Concerns returns what a person should know of queues. The most urgent comes first.
func Concerns(nowMs int64, courses []QueueTrend) []Concern {
	var found []Concern
	several := false // accounts, whose queues may have one name
	for i := range courses {
		if c, ok := courses[i].withLosses(nowMs - courses[i].AheadMs); ok {
			c.Account, c.Queue, c.waiting = courses[i].Account, courses[i].Name, courses[i].Visible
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

// withLosses returns what concern does, and says whether unread messages are lost, or will be soon.
func (c *QueueTrend) withLosses(nowMs int64) (found Concern, ok bool) {
	if c.HasDeadLetters {
		return found, false
	}
	found, ok = c.concern(nowMs)
	leftMs, losses := c.OldestSentMs+c.RetentionMs-nowMs, ""
	lost := c.Missed > 0 && nowMs-c.ExpiredMs < expiredShown.Milliseconds()
	waits := c.Visible > 0 && c.OldestSentMs > 0 && c.RetentionMs > 0
	switch {
	case lost && !ok:
		return Concern{After: fmt.Sprintf(": %s expired unread", number(int(c.Missed), "message", "messages")),
			When: ", the latest at ", Since: c.ExpiredMs, rank: rankLost}, true
	case lost:
		losses = fmt.Sprintf(", and %s expired unread", count(int(c.Missed)))
	case waits && float64(leftMs) < expiresBefore*float64(c.RetentionMs):
		losses = ", and the oldest expires in " + FormatDuration(max(0, time.Duration(leftMs)*time.Millisecond))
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

// concern judges one queue by its growth, its age and its length. Time to work through the backlog is what makes a
// length too long.
func (c *QueueTrend) concern(nowMs int64) (Concern, bool) {
	seconds, wait := c.Over.Seconds(), waiting(c.Visible)
	rest := ""
	if c.Visible > 0 {
		rest = ", " + wait
	}
	// how long the oldest message has waited, and how long the newest one will
	age, left := time.Duration(0), time.Duration(0)
	if c.Visible > 0 && !ReadByGroups(c.Visible, c.OldestSentMs) {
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
			After: fmt.Sprintf(" is paused: %s, the oldest for %s", wait, FormatDuration(age)), rank: rankIdle,
		}, true
	case c.HeardMs > 0 && (c.Served && alone >= stoppedAfter+c.Pause || c.InFlight == 0 && alone >= idleAfter):
		consumer := "consumer"
		if c.Consumers > 1 {
			consumer = "consumers"
		}
		return Concern{
			After: ": its " + consumer + " stopped", When: " at ", Since: c.HeardMs, Rest: rest, rank: rankUseless,
		}, true
	case stuck && c.FIFO:
		return c.stuck(fmt.Sprintf(": group %q waits for message %s", c.Stuck.Group,
			queue.RequestID(c.Stuck.MessageID)), rankUseless), true
	case c.fails() && (c.Received > 0 || c.Visible > 0):
		return Concern{After: ": every message fails", When: " since ", Since: c.FailsFromMs, Rest: rest, rank: rankUseless},
			true
	case seconds > 0 && c.Received == 0 && c.InFlight == 0 && alone >= idleAfter:
		return Concern{After: fmt.Sprintf(" has no consumer: %s, the oldest for %s", wait, FormatDuration(age)),
				rank: rankIdle},
			true
	case max(age, left) >= growsAfter && float64(c.Growth) > growsMin*float64(c.Sent) && perSecond >= 0.1:
		return Concern{After: fmt.Sprintf(" grows by %s a second, %s", rate(perSecond), wait), rank: rankGrows}, true
	case age >= behindAfter:
		return Concern{After: fmt.Sprintf(" is %s behind, %s", FormatDuration(age), wait), rank: rankBehind}, true
	case left >= behindAfter:
		return Concern{After: fmt.Sprintf(" needs %s for the %s that wait", FormatDuration(left), count(c.Visible)),
			rank: rankBehind}, true
	case c.DeadLetters >= deadMin && float64(c.DeadLetters) >= deadShareMin*float64(c.Receives) && !c.Recovered:
		share := 100 * float64(c.DeadLetters) / float64(max(c.Receives, c.DeadLetters))
		return Concern{After: fmt.Sprintf(": %.0f %% of receives end in dead letters", share), rank: rankFails}, true
	case stuck:
		return c.stuck(fmt.Sprintf(": consumers fail at message %s", queue.RequestID(c.Stuck.MessageID)), rankFails), true
	}
	return Concern{}, false
}

// stuck returns the concern about a message that comes back again and again.
func (c *QueueTrend) stuck(what string, rank int) Concern {
	return Concern{After: what, When: " since ", Since: c.Stuck.FirstReceiveMs, rank: rank,
		Rest: fmt.Sprintf(" (received %d times: delete it in the console, or set a dead-letter queue)", c.Stuck.Receive)}
}

// waiting says how many messages wait.
func waiting(n int) string {
	if n == 1 {
		return "1 waits"
	}
	return count(n) + " wait"
}

// count writes a number with a comma before each three digits.
func count(n int) string {
	text := strconv.Itoa(n)
	for at := len(text) - 3; at > 0; at -= 3 {
		text = text[:at] + "," + text[at:]
	}
	return text
}

func rate(perSecond float64) string {
	if perSecond < 10 {
		return strconv.FormatFloat(math.Round(perSecond*10)/10, 'f', -1, 64)
	}
	return count(int(math.Round(perSecond)))
}

// FormatDuration writes a duration in its largest unit.
func FormatDuration(d time.Duration) string {
	switch {
	case d < 100*time.Second:
		return fmt.Sprintf("%.0f s", d.Seconds())
	case d < 100*time.Minute:
		return fmt.Sprintf("%.0f min", d.Minutes())
	case d < 48*time.Hour:
		return fmt.Sprintf("%.0f h", d.Hours())
	default:
		return fmt.Sprintf("%.0f days", d.Hours()/24)
	}
}
