package topics

import (
	"cmp"
	"context"
	"maps"
	"strings"

	"chasqui/frontend/precondition"
	"chasqui/frontend/services/sns"
)

// changeSettingsIf is changeSettings for a request that may have a precondition.
func (s *Service) changeSettingsIf(ctx context.Context, c *Caller, change func(present settings) error) error {
	return s.changeSettings(ctx, c.Of, func(present settings) error {
		before := present.settable(c.Of)
		refusal := change(present) // a conflict may be the cause, so the precondition is reported first
		var written settings
		if refusal == nil && maps.Equal(before, present.settable(c.Of)) {
			written = before
		}
		return cmp.Or(precondition.Check(c.Precondition, before, written), refusal)
	})
}

// settable returns all attributes that clients can set on a topic or a subscription, as the API shows them.
func (s settings) settable(of sns.ARN) settings {
	shown, table := settings{}, topicAttributes
	if of.Subscription != "" {
		table = subscriptionAttributes
	}
	for _, a := range table {
		shown[a.name] = s[a.name]
	}
	if of.Subscription != "" {
		shown[subscriptionRaw], shown[subscriptionScope] = cmp.Or(s[subscriptionRaw], "false"), ""
		if s[subscriptionFilter] != "" {
			shown[subscriptionScope] = cmp.Or(s[subscriptionScope], scopeAttribute)
		}
		return shown
	}
	shown[policyOfTopic] = cmp.Or(s[policyOfTopic], sns.DefaultPolicy(of))
	if strings.HasSuffix(of.Topic, fifoSuffix) {
		shown[topicFIFO], shown[topicDeduplicates] = isTrue, cmp.Or(s[topicDeduplicates], "false")
	}
	return shown
}
