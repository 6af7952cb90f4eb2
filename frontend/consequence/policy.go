package consequence

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"chasqui/frontend/policy"
)

func (q *queueChange) ofPolicy(ctx context.Context) []Consequence {
	var found []Consequence
	if q.unread != nil || mayGrant(q.before.Policy, q.after.Policy) {
		found = grants(q.name)
	}
	if q.unread != nil || mayRevoke(q.before.Policy, q.after.Policy) {
		found = append(found, q.ofBarredTopics(ctx)...)
	}
	return found
}

func grants(name string) []Consequence {
	return withAuth(widens("the new policy of %s may restore access that was revoked", name))
}

// mayGrant reports whether a policy may allow something that the previous one does not. It compares whole statements,
// so an edited statement counts as a new one.
func mayGrant(before, after string) bool {
	return hasOwnStatement(after, before, "Allow") || hasOwnStatement(before, after, "Deny")
}

func mayRevoke(before, after string) bool { return mayGrant(after, before) }

// hasOwnStatement reports whether a policy has a statement with an effect that another policy lacks.
func hasOwnStatement(text, other, effect string) bool {
	others := policy.NormalizedParts(other)
	for _, part := range policy.NormalizedParts(text) {
		var statement struct{ Effect string }
		isStatement := json.Unmarshal([]byte(part), &statement) == nil
		if isStatement && strings.EqualFold(statement.Effect, effect) && !slices.Contains(others, part) {
			return true
		}
	}
	return false
}

func (q *queueChange) ofRedriveAllowPolicy(context.Context) []Consequence {
	type allowed struct {
		RedrivePermission string
		SourceQueueArns   []string
	}
	parse := func(text string) allowed {
		var parsed allowed
		if json.Unmarshal([]byte(text), &parsed) != nil { // there is no policy, or the service will reject it
			return allowed{RedrivePermission: "allowAll"}
		}
		return parsed
	}
	before, after := parse(q.before.RedriveAllowPolicy), parse(q.after.RedriveAllowPolicy)
	isNew := func(arn string) bool { return !slices.Contains(before.SourceQueueArns, arn) }
	allowsMore := after.RedrivePermission == "allowAll" || slices.ContainsFunc(after.SourceQueueArns, isNew)
	if !allowsMore || (q.unread == nil && before.RedrivePermission == "allowAll") {
		return nil
	}
	return withAuth(widens("more queues could use %s as their dead-letter queue", q.name))
}

// ReadsTags reports whether a policy depends on the tags of a queue or a topic.
func ReadsTags(text string) bool { return strings.Contains(strings.ToLower(text), "aws:resourcetag") }

// ofTags returns the consequences of a change of any tag, besides those of the attributes that tags can set.
func (q *queueChange) ofTags(ctx context.Context) []Consequence {
	if q.unread != nil || ReadsTags(q.before.Policy+q.after.Policy) {
		return slices.Concat(grantsByTags(q.name), q.ofBarredTopics(ctx))
	}
	if q.review.userPoliciesReadTags(ctx) {
		return grantsByTags(q.name)
	}
	return nil
}

func (r *Review) userPoliciesReadTags(ctx context.Context) bool {
	return r.UserPoliciesReadTags == nil || r.UserPoliciesReadTags(ctx)
}

func grantsByTags(name string) []Consequence {
	return withAuth(widens("a policy may depend on the tags of %s, so they may restore access that was revoked", name))
}

// ofBarredTopics names the topics that can send to the queue only until its policy and its tags have changed.
func (q *queueChange) ofBarredTopics(ctx context.Context) []Consequence {
	if q.unread == nil && q.before.Policy == "" {
		return nil
	}
	unknown := func(err error) []Consequence {
		return withAuth(strands("topics may no longer be able to deliver to %s, which cannot be checked (%v)", q.name, err))
	}
	senders, err := q.review.sendersOf(ctx, q.url)
	if err != nil {
		return unknown(err)
	}
	if len(senders) == 0 {
		return nil
	}
	if q.unread != nil {
		return unknown(q.unread)
	}
	var tags map[string]string
	if ReadsTags(q.before.Policy + q.after.Policy) {
		tags, err = q.review.queueTags(ctx, q.url)
		if err != nil {
			return unknown(err)
		}
	}
	later := map[string]string{}
	maps.Copy(later, tags)
	maps.DeleteFunc(later, func(key, _ string) bool { return slices.Contains(q.change.RemovedTags, key) })
	maps.Copy(later, q.change.Tags)

	maySend := func(text, topic string, tags map[string]string) bool {
		return TopicMaySend(text, topic, accountIn(q.url), q.name, tags)
	}
	var barred []Subscription
	for _, s := range senders {
		if maySend(q.before.Policy, s.TopicARN, tags) && !maySend(q.after.Policy, s.TopicARN, later) {
			barred = append(barred, s)
		}
	}
	if len(barred) == 0 {
		return nil
	}
	return withAuth(strands("topic %s could no longer deliver to %s, unless authentication is off",
		list(topicsOf(barred)), q.name))
}

// sendersOf returns the subscriptions that have a queue as their subscriber or as their dead-letter queue.
func (r *Review) sendersOf(ctx context.Context, url string) ([]Subscription, error) {
	subscribers, err := r.subscribersOf(ctx, url)
	if err != nil {
		return nil, err
	}
	users, err := r.deadLetterUsersOf(ctx, url, nil)
	return slices.Concat(subscribers, users), err
}

// TopicMaySend reports whether the policy of a queue with some tags lets the topic with an ARN send.
func TopicMaySend(text, topic, account, queue string, tags map[string]string) bool {
	if text == "" {
		return false
	}
	request := policy.TopicSendRequest(topic, accountInARN(topic), account, queue)
	request.QueueTags = tags
	return policy.Decide(policy.Load(text, policy.OfQueue), nil, request).Allowed
}

// accountInARN returns the account in the ARN of a queue or a topic.
func accountInARN(arn string) string { return nameIn(strings.TrimSuffix(arn, ":"+nameIn(arn))) }
