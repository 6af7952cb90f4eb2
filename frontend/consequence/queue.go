package consequence

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"chasqui/metadata/catalog"
)

// Attributes that several files refer to.
const (
	retentionAttribute = "MessageRetentionPeriod"
	policyAttribute    = "Policy"
	redriveAttribute   = "RedrivePolicy"
	sizeAttribute      = "MaximumMessageSize"
)

// queueRules has a row for each of catalog.Settings that is not harmless. A rule is called only if the value changes,
// or if it cannot be compared.
var queueRules = map[string]func(*queueChange, context.Context) []Consequence{
	retentionAttribute: (*queueChange).ofRetention,
	"RetentionPeriod":  (*queueChange).ofLogPeriod,
	"RetentionBytes":   (*queueChange).ofLogBytes,
	"KeepDeleted":      (*queueChange).ofKeepDeleted,
	"Seek":             (*queueChange).ofSeek,
	redriveAttribute:   (*queueChange).ofDeadLetterQueue,

	policyAttribute:      (*queueChange).ofPolicy,
	"RedriveAllowPolicy": (*queueChange).ofRedriveAllowPolicy,

	sizeAttribute:          (*queueChange).ofMessageSize,
	"DeduplicationScope":   (*queueChange).ofDeduplicationScope,
	"Paused":               (*queueChange).ofPause,
	"DeletionProtection":   (*queueChange).ofProtection,
	"SqsManagedSseEnabled": (*queueChange).ofManagedEncryption,
	"KmsMasterKeyId":       (*queueChange).ofKey,
	"PushUrl":              (*queueChange).ofPushURL,
	"SourceUrl":            (*queueChange).ofSourceURL,
	"WebhookFormat":        (*queueChange).ofWebhookFormat,
	"PushSecret":           (*queueChange).ofSecret,
	"PushKey":              (*queueChange).ofSecret,
	"SourceKey":            (*queueChange).ofSecret,
	"WebhookSecret":        (*queueChange).ofSecret,
}

// queueChange is a change of one queue.
type queueChange struct {
	review    *Review
	change    *Change
	url, name string
	// shown has the attributes as the service shows them. If they cannot be read, unread says why, and before has the
	// values with which a change does the most harm.
	shown         map[string]string
	unread        error
	before, after catalog.Attributes
}

// readQueue reads the queue of a change. If it does not exist, the request itself will fail.
func (r *Review) readQueue(ctx context.Context, change *Change) (q *queueChange, exists bool) {
	q = &queueChange{review: r, change: change, url: change.Target, name: nameIn(change.Target), shown: change.Before}
	if q.shown == nil {
		q.shown, q.unread = r.queueAttributes(ctx, q.url, "All")
	}
	q.before = catalog.DefaultAttributes(q.isFIFO())
	for _, setting := range catalog.Settings() {
		if value, isShown := q.shown[setting.API()]; isShown {
			q.set(&q.before, setting, value)
		}
	}
	if q.unread != nil {
		q.before.Retention = catalog.RetainLog
		q.before.MessageRetentionPeriod = longestRetention
		q.before.RetentionPeriod, q.before.KeepDeleted = longestKeep, longestKeep
	}
	return q, !errors.Is(q.unread, ErrNotFound)
}

func (q *queueChange) isFIFO() bool { return strings.HasSuffix(q.name, ".fifo") }

func (q *queueChange) readsLog() bool {
	return q.before.Retention == catalog.RetainLog || q.before.Log != ""
}

// set gives an attribute a value. It leaves the attribute alone if the value is invalid, which the service rejects.
func (q *queueChange) set(a *catalog.Attributes, setting *catalog.Attribute, value string) {
	defaults := catalog.DefaultAttributes(q.isFIFO())
	if value == "" && setting.IsExtension() {
		setting.Set(a, setting.Text(&defaults)) // it stores a number that is not set as 0, although it reports false
		return
	}
	if next := *a; setting.Set(&next, value) {
		*a = next
	}
}

// assignment is a new value of an attribute. cause is the attribute itself, or the tag that sets it.
type assignment struct {
	setting      *catalog.Attribute
	value, cause string
}

// assignments returns all attributes that a change sets, including those that its tags set or reset.
func assignments(change *Change) (all []assignment) {
	for _, setting := range catalog.Settings() {
		if value, isSet := change.Attributes[setting.API()]; isSet {
			all = append(all, assignment{setting, value, setting.API()})
		}
	}
	for _, key := range changedTags(change) {
		if setting := catalog.TaggedSetting(key); setting != nil {
			all = append(all, assignment{setting, change.Tags[key], TagSetting(key)})
		}
	}
	return all
}

// changedTags returns the keys of the tags that a change sets or removes.
func changedTags(change *Change) []string {
	return slices.Concat(change.RemovedTags, slices.Sorted(maps.Keys(change.Tags)))
}

func (r *Review) ofQueueSettings(ctx context.Context, change *Change) (found []Consequence) {
	all, tags := assignments(change), changedTags(change)
	hasRule := func(a assignment) bool { return queueRules[a.setting.Name] != nil }
	if !slices.ContainsFunc(all, hasRule) && len(tags) == 0 {
		return nil
	}
	q, exists := r.readQueue(ctx, change)
	if !exists {
		return nil
	}
	final := q.before
	for _, a := range all {
		q.set(&final, a.setting, a.value)
	}
	for _, a := range all {
		q.after = final
		q.set(&q.after, a.setting, a.value) // an attribute and its tag may have different values
		isSame := q.unread == nil && a.setting.IsReadable() && a.setting.Text(&q.before) == a.setting.Text(&q.after)
		if hasRule(a) && !isSame {
			found = append(found, causedBy(a.cause, queueRules[a.setting.Name](q, ctx))...)
		}
	}
	if len(tags) > 0 {
		q.after = final
		ofAny := q.ofTags(ctx)
		for _, key := range tags {
			found = append(found, causedBy(TagSetting(key), slices.Clone(ofAny))...)
		}
	}
	return found
}

// ofMessageSize is about topics, because their publishers do not learn that a queue has rejected a message.
func (q *queueChange) ofMessageSize(ctx context.Context) []Consequence {
	if q.after.MaximumMessageSize >= q.before.MaximumMessageSize {
		return nil
	}
	subscribers, err := q.review.subscribersOf(ctx, q.url)
	if err != nil {
		return strands("%s may then reject large messages of topics, which cannot be checked (%v)", q.name, err)
	}
	var larger []Subscription
	for _, s := range subscribers {
		shown, err := q.review.snsAttributes(ctx, s.TopicARN, "")
		if err != nil || topicMessageBytes(shown[sizeAttribute]) > q.after.MaximumMessageSize {
			larger = append(larger, s)
		}
	}
	if len(larger) == 0 {
		return nil
	}
	return strands("%s would reject the messages of topic %s that are larger than %d bytes", q.name,
		list(topicsOf(larger)), q.after.MaximumMessageSize)
}

func (q *queueChange) ofDeduplicationScope(context.Context) []Consequence {
	if q.after.DeduplicationScope != catalog.ScopeQueue {
		return nil
	}
	return intended(strands("%s would drop a message if another message group has used its deduplication ID", q.name))
}

func (q *queueChange) ofPause(context.Context) []Consequence {
	if q.after.Paused {
		return intended(strands("this would pause %s, whose messages still expire", q.name))
	}
	return widens("this would resume the paused queue %s", q.name)
}

func (q *queueChange) ofProtection(context.Context) []Consequence {
	if q.after.DeletionProtection {
		return nil
	}
	return widens("this would turn off the deletion protection of %s", q.name)
}

func (q *queueChange) ofManagedEncryption(context.Context) []Consequence {
	switch {
	case q.after.SqsManagedSseEnabled && q.before.KmsMasterKeyId != "": // the two exclude each other
		return replacesKey(q.name)
	case !q.after.SqsManagedSseEnabled && q.after.KmsMasterKeyId == "":
		return widens("this would turn off the encryption of %s", q.name)
	}
	return nil
}

func (q *queueChange) ofKey(context.Context) []Consequence {
	if q.before.KmsMasterKeyId == "" && q.unread == nil {
		return nil
	}
	return replacesKey(q.name)
}

func replacesKey(name string) []Consequence {
	return widens("%s would no longer encrypt messages with its present KMS key", name)
}

func (q *queueChange) ofPushURL(context.Context) []Consequence {
	if q.after.PushUrl == "" {
		return nil
	}
	return withAuth(widens("this would give the messages of %s to another server", q.name))
}

func (q *queueChange) ofSourceURL(context.Context) []Consequence {
	if q.after.SourceUrl == "" {
		return intended(strands("%s would no longer fetch the messages of its source", q.name))
	}
	return widens("%s would take the messages of a remote queue", q.name)
}

func (q *queueChange) ofWebhookFormat(context.Context) []Consequence { return changesWebhooks(q.name) }

func changesWebhooks(name string) []Consequence {
	return widens("this would change how the webhooks of %s are authenticated", name)
}

func (q *queueChange) ofSecret(context.Context) []Consequence { return setsSecret(q.name) }

func setsSecret(name string) []Consequence {
	return widens("this would replace a secret of %s, perhaps by one that was revoked", name)
}
