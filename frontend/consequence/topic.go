package consequence

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// topicRules has a row for each attribute of a topic, except those for the feedback logs of AWS. A harmless attribute
// has the rule nil. A rule is called only if the value changes, or if it cannot be compared.
var topicRules = map[string]func(*topicChange, context.Context) []Consequence{
	"ArchivePolicy":        (*topicChange).ofArchive,
	policyAttribute:        (*topicChange).ofPolicy,
	sizeAttribute:          (*topicChange).ofMessageSize,
	"FifoThroughputScope":  (*topicChange).ofDeduplicationScope,
	"KmsMasterKeyId":       (*topicChange).ofKey,
	"ChasquiWebhookSecret": (*topicChange).ofSecret,
	"ChasquiWebhookFormat": (*topicChange).ofWebhookFormat,

	"FifoTopic": nil, "DisplayName": nil, "SignatureVersion": nil, "TracingConfig": nil,
	"ContentBasedDeduplication": nil, "ChasquiWebhookHeaders": nil,
	"DeliveryPolicy": nil, // a message is kept when its retries are used up
}

// subscriptionRules is topicRules for subscriptions.
var subscriptionRules = map[string]func(*topicChange, context.Context) []Consequence{
	"FilterPolicy":      (*topicChange).ofFilter,
	"FilterPolicyScope": (*topicChange).ofFilter,
	"ReplayPolicy":      (*topicChange).ofReplay,
	redriveAttribute:    (*topicChange).ofDeadLetterQueue,

	"RawMessageDelivery": nil, "DeliveryPolicy": nil,
}

// ClassifiedAttributes returns the attributes of topics and of subscriptions that have a row in their table.
func ClassifiedAttributes() (ofTopics, ofSubscriptions []string) {
	return slices.Sorted(maps.Keys(topicRules)), slices.Sorted(maps.Keys(subscriptionRules))
}

// topicChange is a change of one attribute of a topic or a subscription.
type topicChange struct {
	review *Review
	// arn is that of the topic, and name is "topic" and its name.
	arn, name     string
	before, after string
	isUnread      bool // so before is unknown
}

// topicIn returns the ARN of the topic in the ARN of a topic or a subscription.
func topicIn(arn string) string {
	const parts = 6 // arn:aws:sns:REGION:ACCOUNT:NAME
	all := strings.Split(arn, ":")
	return strings.Join(all[:min(len(all), parts)], ":")
}

// ofSNSSettings applies a table of rules. It also returns the attributes before the change, nil if they are unknown.
func (r *Review) ofSNSSettings(ctx context.Context, change *Change,
	rules map[string]func(*topicChange, context.Context) []Consequence) (found []Consequence, shown map[string]string) {
	shown = change.Before
	if shown == nil {
		var err error
		shown, err = r.snsAttributes(ctx, change.Target, "")
		if errors.Is(err, ErrNotFound) {
			return nil, nil
		}
	}
	arn := topicIn(change.Target)
	for _, name := range slices.Sorted(maps.Keys(change.Attributes)) {
		t := &topicChange{review: r, arn: arn, name: "topic " + nameIn(arn), before: shown[name],
			after: change.Attributes[name], isUnread: shown == nil}
		isSame := !t.isUnread && t.before == t.after && !strings.HasSuffix(name, "Secret")
		if rule := rules[name]; rule != nil && !isSame {
			found = append(found, causedBy(name, rule(t, ctx))...)
		}
	}
	return found, shown
}

func (r *Review) ofTopicSettings(ctx context.Context, change *Change) []Consequence {
	found, shown := r.ofSNSSettings(ctx, change, topicRules)
	tags := changedTags(change)
	if len(tags) > 0 && (shown == nil || ReadsTags(shown[policyAttribute]) || r.userPoliciesReadTags(ctx)) {
		for _, key := range tags {
			found = append(found, causedBy(TagSetting(key), grantsByTags("topic "+nameIn(change.Target)))...)
		}
	}
	return found
}

func (r *Review) ofSubscriptionSettings(ctx context.Context, change *Change) []Consequence {
	found, _ := r.ofSNSSettings(ctx, change, subscriptionRules)
	return found
}

// ofArchive assumes that the archive has old messages, because SNS tells neither their number nor their age.
func (t *topicChange) ofArchive(context.Context) []Consequence {
	after, isValid := archiveSeconds(t.after)
	if !isValid { // the service rejects it
		return nil
	}
	before, isKnown := archiveSeconds(t.before)
	if !isKnown || t.isUnread {
		before = longestKeep
	}
	switch {
	case after >= before:
		return nil
	case after == 0:
		return erases("this would permanently erase the archive of %s", t.name)
	}
	return erases("this would permanently erase the messages older than %s from the archive of %s", period(after),
		t.name)
}

// archiveSeconds returns how long an ArchivePolicy keeps messages, which is 0 for none. The layers do not let this
// package call sns.ParseArchivePolicy.
func archiveSeconds(policy string) (seconds int, isValid bool) {
	var parsed struct{ MessageRetentionPeriod json.RawMessage } // a number, or a string with one
	if json.Unmarshal([]byte(cmp.Or(policy, "{}")), &parsed) != nil {
		return 0, false
	}
	days, err := strconv.Atoi(cmp.Or(strings.Trim(string(parsed.MessageRetentionPeriod), `"`), "0"))
	return days * day, err == nil
}

func (t *topicChange) ofPolicy(context.Context) []Consequence {
	isDefault := t.after == "" // which has an Allow, although the text is empty
	if t.isUnread || isDefault || mayGrant(t.before, t.after) {
		return grants(t.name)
	}
	return nil
}

// topicMessageBytes returns the size of a topic's largest message, given its MaximumMessageSize.
func topicMessageBytes(attribute string) int {
	const usual = 256 << 10
	bytes, _ := strconv.Atoi(attribute) // 0 if it is not set
	return cmp.Or(bytes, usual)
}

// ofMessageSize is the other side of queueChange.ofMessageSize.
func (t *topicChange) ofMessageSize(ctx context.Context) []Consequence {
	after := topicMessageBytes(t.after)
	if !t.isUnread && after <= topicMessageBytes(t.before) {
		return nil
	}
	subscriptions, err := t.review.subscriptionsOf(ctx, t.arn)
	if err != nil {
		return strands("queues may reject the larger messages of %s, which cannot be checked (%v)", t.name, err)
	}
	var smaller []string
	for _, s := range subscriptions {
		if !strings.HasPrefix(s.Endpoint, "arn:") {
			continue
		}
		shown, err := t.review.queueAttributes(ctx, s.Endpoint, sizeAttribute)
		if !errors.Is(err, ErrNotFound) && number(shown, sizeAttribute) < int64(after) {
			smaller = append(smaller, nameIn(s.Endpoint))
		}
	}
	if len(smaller) == 0 {
		return nil
	}
	return strands("%s would accept messages that are too large for %s", t.name, list(smaller))
}

func (t *topicChange) ofDeduplicationScope(context.Context) []Consequence {
	if t.after == "MessageGroup" || (t.before != "MessageGroup" && !t.isUnread) {
		return nil
	}
	return intended(strands("%s would drop a message if another message group has used its deduplication ID", t.name))
}

func (t *topicChange) ofKey(context.Context) []Consequence {
	if t.before == "" && !t.isUnread {
		return nil
	}
	return replacesKey(t.name)
}

func (t *topicChange) ofSecret(context.Context) []Consequence { return setsSecret(t.name) }

func (t *topicChange) ofWebhookFormat(context.Context) []Consequence { return changesWebhooks(t.name) }

func (t *topicChange) ofFilter(context.Context) []Consequence {
	return withAuth(widens("with another filter, a subscriber of %s may get messages that were withheld from it", t.name))
}

func (t *topicChange) ofReplay(context.Context) []Consequence {
	return widens("a subscriber would get archived messages of %s", t.name)
}

// ofDeadLetterQueue accepts the default retention of a queue, although a subscription itself keeps messages longer.
func (t *topicChange) ofDeadLetterQueue(ctx context.Context) []Consequence {
	if t.after == "" {
		return intended(strands("a subscription of %s would lose its dead-letter queue", t.name))
	}
	arn := DeadLetterARN(t.after)
	if arn == "" || arn == DeadLetterARN(t.before) {
		return nil
	}
	seconds, err := t.review.retentionOf(ctx, arn)
	switch {
	case errors.Is(err, ErrNotFound): // messages are kept by the subscription until the queue exists
		return nil
	case err != nil:
		return strands("the failed messages of %s may expire in %s, whose retention cannot be read (%v)", t.name,
			nameIn(arn), err)
	case seconds == 0 || seconds >= defaultRetention:
		return nil
	}
	return strands("the failed messages of %s would expire in %s after %s", t.name, nameIn(arn), period(seconds))
}

// password finds that of an HTTP server. It may contain an @.
var password = regexp.MustCompile(`^((?i)https?://[^/?#:]*:)[^/?#]*@`)

// WithoutPassword returns a URL with asterisks in place of its password, as SNS shows it.
func WithoutPassword(url string) string { return password.ReplaceAllString(url, "$1****@") }

// ofSubscribe finds no consequence in a new subscriber, which would miss messages without its subscription.
func (r *Review) ofSubscribe(ctx context.Context, change *Change) []Consequence {
	endpoint, name := change.Attributes["Endpoint"], "topic "+nameIn(change.Target)
	if change.Before != nil {
		if WithoutPassword(endpoint) != endpoint {
			return setsSecret("a subscriber of " + name)
		}
		return nil
	}
	shown, err := r.snsAttributes(ctx, change.Target, IncludeRemoved)
	if errors.Is(err, ErrNotFound) || (err == nil && !WasRemoved(shown[RemovedAttribute], endpoint)) {
		return nil
	}
	return widens("this would bring back a subscriber that was removed from %s", name)
}

// ofLostDeliveries says which messages are deleted with a subscription, or with all those of a topic. It leaves out the
// archive, because SNS does not delete a topic that has one.
func (r *Review) ofLostDeliveries(ctx context.Context, change *Change) (found []Consequence) {
	topic := nameIn(topicIn(change.Target))
	shown, err := r.snsAttributes(ctx, change.Target, IncludeCounts)
	if err == nil && shown[WaitingAttribute] == "" {
		err = errNotCounted
	}
	switch {
	case errors.Is(err, ErrNotFound):
		return nil
	case err != nil:
		return erases("this would permanently delete any undelivered messages of topic %s, which cannot be counted (%v)",
			topic, err)
	}
	if waiting := number(shown, WaitingAttribute); waiting > 0 {
		found = erases("this would permanently delete about %s of topic %s", count(waiting, "undelivered message"), topic)
		found[0].MayPass = true
	}
	if shown[KeptAttribute] == "true" {
		found = append(found, erases("this would permanently erase the failed messages that topic %s keeps for a replay",
			topic)...)
	}
	return found
}
