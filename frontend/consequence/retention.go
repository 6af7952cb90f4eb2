package consequence

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"chasqui/metadata/catalog"
	"chasqui/node/bytesize"
)

// expiryMargin is how soon a message must expire to count as erased by a change. With "1m", meant as a month, messages
// that are young enough now would be gone before anybody has noticed the mistake.
const expiryMargin = time.Hour

// The largest values of MessageRetentionPeriod, and of RetentionPeriod, KeepDeleted and an archive, in seconds.
const (
	day              = 24 * 60 * 60
	longestRetention = 14 * day
	longestKeep      = 365 * day
)

// defaultRetention is the MessageRetentionPeriod of a new queue.
const defaultRetention = 4 * day

// period returns a number of seconds in the largest unit that divides it.
func period(seconds int) string {
	for _, unit := range []struct {
		seconds int
		symbol  string
	}{{day, "d"}, {60 * 60, "h"}, {60, "m"}} {
		if seconds%unit.seconds == 0 {
			return fmt.Sprint(seconds/unit.seconds, unit.symbol)
		}
	}
	return fmt.Sprint(seconds, "s")
}

// rejected returns the consequence if deletion protection rejects the change, however old the messages are.
func (q *queueChange) rejected() []Consequence {
	if q.before.DeletionProtection && q.after.DeletionProtection && q.before.ShortenedBy(&q.after) != "" {
		return protected(q.name, "a shorter retention deletes messages")
	}
	return nil
}

func (q *queueChange) ofRetention(ctx context.Context) []Consequence {
	seconds := q.after.MessageRetentionPeriod
	if seconds >= q.before.MessageRetentionPeriod {
		return nil
	}
	if rejected := q.rejected(); rejected != nil {
		return rejected
	}
	var found []Consequence
	if q.after.RetentionPeriod == 0 { // the log has this retention too
		found = q.ofLogPeriod(ctx)
	}
	messages := messagesIn(q.shown)
	switch {
	case q.unread != nil:
		return erases("the new retention may delete messages of %s, which cannot be counted (%v)", q.name, q.unread)
	case q.review.AssumesMessages:
		return erases("this would permanently delete the messages older than %s from %s", period(seconds), q.name)
	case len(found) == 0 && messages > 0 && q.mayBeOlderThan(ctx, seconds):
		found = erases("this would permanently delete the messages older than %s from %s, which holds about %s",
			period(seconds), q.name, count(messages, "message"))
	}
	return slices.Concat(found, q.ofSources(ctx))
}

// mayBeOlderThan reports whether a message of the queue may reach an age within expiryMargin.
//
// No attribute has the age of the oldest message: ChasquiAgeOfOldestMessage ignores poison messages, and the time that
// dead letters have spent in their source. But only dead letters are older than their queue.
func (q *queueChange) mayBeOlderThan(ctx context.Context, seconds int) bool {
	if q.unread != nil || q.review.AssumesMessages {
		return true
	}
	shown, err := q.review.queueAttributes(ctx, q.url, originsAttribute)
	if err != nil || shown[originsAttribute] != "[]" {
		return true
	}
	now, err := q.review.timeOf(ctx, q.url)
	age := now.Sub(time.Unix(number(q.shown, "CreatedTimestamp"), 0))
	return err != nil || age+expiryMargin >= time.Duration(seconds)*time.Second
}

// logBytes returns how much a log holds.
func (q *queueChange) logBytes(ctx context.Context) (bytes int64, isKnown bool) {
	if q.review.AssumesMessages {
		return 0, false
	}
	shown, err := q.review.queueAttributes(ctx, q.url, storedAttribute)
	return number(shown, storedAttribute), err == nil && shown[storedAttribute] != ""
}

// holds returns the end of a sentence about a log.
func holds(bytes int64) string {
	if bytes == 0 {
		return ""
	}
	return ", which holds " + bytesize.Size(bytes).String()
}

func (q *queueChange) ofLogPeriod(ctx context.Context) []Consequence {
	seconds := q.after.LogSeconds()
	if q.before.Retention != catalog.RetainLog || seconds >= q.before.LogSeconds() {
		return nil
	}
	if rejected := q.rejected(); rejected != nil {
		return rejected
	}
	bytes, isKnown := q.logBytes(ctx)
	if (isKnown && bytes == 0) || !q.mayBeOlderThan(ctx, seconds) {
		return nil
	}
	return erases("this would permanently delete the messages older than %s from the log %s%s", period(seconds), q.name,
		holds(bytes))
}

func (q *queueChange) ofLogBytes(ctx context.Context) []Consequence {
	limit := q.after.LogBytes()
	isLower := limit > 0 && (q.before.LogBytes() == 0 || limit < q.before.LogBytes())
	if q.before.Retention != catalog.RetainLog || !isLower {
		return nil
	}
	if rejected := q.rejected(); rejected != nil {
		return rejected
	}
	bytes, isKnown := q.logBytes(ctx)
	if isKnown && bytes <= limit/int64(max(1, q.before.Partitions)) { // each partition has an equal share of the limit
		return nil
	}
	return erases("this would permanently delete the oldest messages beyond %s from the log %s%s",
		bytesize.Size(limit).String(), q.name, holds(bytes))
}

func (q *queueChange) ofKeepDeleted(ctx context.Context) []Consequence {
	seconds := q.after.KeepDeleted
	if seconds >= q.before.KeepDeleted {
		return nil
	}
	if rejected := q.rejected(); rejected != nil {
		return rejected
	}
	switch {
	case !q.review.mayKeep(ctx, q.url, time.Duration(seconds)*time.Second-expiryMargin):
		return nil
	case seconds == 0:
		return erases("this would permanently erase the deleted messages that %s keeps", q.name)
	}
	return erases("this would permanently erase the messages of %s that were deleted more than %s ago", q.name,
		period(seconds))
}

// ofSeek is about the messages that a redrive or a replay has moved into a consumer group. A seek drops all messages of
// the group, and these are not in the log at the time of their move.
func (q *queueChange) ofSeek(ctx context.Context) []Consequence {
	if q.unread == nil && (!q.readsLog() || q.before.KeepDeleted > 0 || messagesIn(q.shown) == 0) {
		return nil
	}
	var balance struct {
		MovedIn int64 `json:"moved_in"`
	}
	shown, err := q.review.queueAttributes(ctx, q.url, balanceAttribute)
	if err == nil && json.Unmarshal([]byte(shown[balanceAttribute]), &balance) == nil && balance.MovedIn == 0 {
		return nil
	}
	return erases("this would delete any redriven messages that still wait in %s, and the log may not have them "+
		"after the new position", q.name)
}

// A dead letter of a standard queue keeps its age. So it expires on arrival if it is older than the retention of the
// dead-letter queue. Such a pair can result from a change of either queue. A longer retention of the source loses
// nothing, because these messages would have expired there.

// ofDeadLetterQueue is the rule for the source.
func (q *queueChange) ofDeadLetterQueue(ctx context.Context) []Consequence {
	before, after := nameIn(DeadLetterARN(q.before.RedrivePolicy)), nameIn(DeadLetterARN(q.after.RedrivePolicy))
	switch {
	case after == "":
		return intended(strands("the failing messages of %s would expire instead of becoming dead letters", q.name))
	case after == before || q.isFIFO():
		return nil
	}
	seconds, err := q.review.retentionOf(ctx, sibling(q.url, after))
	switch {
	case errors.Is(err, ErrNotFound): // it is created with the longest retention, or the service rejects the change
		return nil
	case err != nil:
		return strands("the dead letters of %s may expire in %s, whose retention cannot be read (%v)", q.name, after, err)
	case seconds == 0 || seconds >= q.after.MessageRetentionPeriod:
		return nil
	}
	return losesDeadLetters(q.name, after, seconds)
}

// ofSources is the rule for the dead-letter queue.
func (q *queueChange) ofSources(ctx context.Context) []Consequence {
	if q.isFIFO() {
		return nil
	}
	sources, err := q.review.sources(ctx, q.url)
	if err != nil {
		return strands("dead letters may expire in %s, whose sources cannot be listed (%v)", q.name, err)
	}
	var longer []string
	for _, source := range sources {
		if seconds, err := q.review.retentionOf(ctx, source); err != nil || seconds > q.after.MessageRetentionPeriod {
			longer = append(longer, nameIn(source))
		}
	}
	if len(longer) == 0 {
		return nil
	}
	return losesDeadLetters(list(longer), q.name, q.after.MessageRetentionPeriod)
}

func losesDeadLetters(sources, deadLetterQueue string, seconds int) []Consequence {
	return strands("the dead letters of %s that are older than %s would be lost, because %s keeps them only so long "+
		"from their original send time", sources, period(seconds), deadLetterQueue)
}
