package topics

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"maps"

	"chasqui/frontend/protocol"
	"chasqui/frontend/services/sns"
	"chasqui/metadata/catalog"
)

// listSubscriptionsByTopic answers ListSubscriptionsByTopic.
func (s *Service) listSubscriptionsByTopic(
	ctx context.Context, c *Caller, q *sns.ListByTopicRequest,
) (protocol.Response, error) {
	if _, err := c.Latest(ctx, c.Of.Account, catalog.TopicRecord(c.Of.Topic)); err != nil {
		return nil, topicError(err)
	}
	return s.subscriptionPage(ctx, c, c.Of.Account, catalog.SubscriptionRecord(c.Of.Topic, ""), q.NextToken.Value)
}

// listSubscriptions answers ListSubscriptions.
func (s *Service) listSubscriptions(ctx context.Context, c *Caller, q *sns.ListRequest) (protocol.Response, error) {
	return s.subscriptionPage(ctx, c, c.Account, catalog.SubscriptionRecord("", ""), q.NextToken.Value)
}

// subscriptionPage returns a page of the subscriptions whose records begin with a prefix.
func (s *Service) subscriptionPage(
	ctx context.Context, c *Caller, account, prefix, token string,
) (protocol.Response, error) {
	after, err := readToken(token)
	if err != nil {
		return nil, err
	}
	names, next, err := s.catalog.ListQueues(ctx, account, prefix, after, listedTopicsMax)
	if err != nil {
		return nil, err
	}
	response := &sns.ListSubscriptionsResponse{NextToken: base64.StdEncoding.EncodeToString([]byte(next))}
	for _, name := range names {
		topic, id := catalog.ParseTopicRecord(name)
		one, err := s.subscriptionNamed(
			ctx, c, sns.ARN{Region: s.frontend.Region, Account: account, Topic: topic, Subscription: id},
		)
		if errors.Is(err, errNoSubscription) {
			continue
		}
		if err != nil {
			return nil, err
		}
		endpoint, err := s.endpointFor(ctx, c, one)
		if err != nil {
			return nil, err
		}
		shown := sns.Subscription{
			Endpoint: endpoint, Owner: one.settings[subscriptionOwner],
			Protocol: one.settings[subscriptionProtocol], SubscriptionArn: one.arn.String(),
			TopicArn: one.arn.OfTopic().String(),
		}
		if one.isPending() {
			shown.SubscriptionArn = subscriptionPending
		}
		response.Subscriptions = append(response.Subscriptions, shown)
	}
	return response, nil
}

// getSubscriptionAttributes answers GetSubscriptionAttributes.
func (s *Service) getSubscriptionAttributes(
	ctx context.Context, c *Caller, q *sns.SubscriptionRequest,
) (protocol.Response, error) {
	one, err := s.subscriptionNamed(ctx, c, c.Of)
	if err != nil {
		return nil, err
	}
	shown := maps.Clone(one.settings)
	shown[subscriptionEndpoint], err = s.endpointFor(ctx, c, one)
	if err != nil {
		return nil, err
	}
	for _, name := range []string{
		subscriptionToken, subscriptionUntil, subscriptionBaseURL, subscriptionAsked, subscriptionBasicAuth,
		subscriptionSealedAuth, subscriptionReplayState,
	} {
		delete(shown, name)
	}
	if delete(shown, subscriptionScope); shown[subscriptionFilter] != "" {
		shown[subscriptionScope] = cmp.Or(one.settings[subscriptionScope], scopeAttribute)
	}
	for _, name := range []string{subscriptionRaw, subscriptionPending, subscriptionProven} {
		shown[name] = cmp.Or(shown[name], "false")
	}
	shown["SubscriptionArn"], shown["TopicArn"] = one.arn.String(), one.arn.OfTopic().String()
	if err := s.includeCounts(ctx, c, shown, []*subscription{one}); err != nil {
		return nil, err
	}
	if one.settings[subscriptionReplay] != "" {
		shown[subscriptionReplayStatus], err = s.replayStatus(ctx, one)
		if err != nil {
			return nil, err
		}
	}
	if one.settings[subscriptionProtocol] != protocolSQS {
		t, err := s.bareTopic(ctx, c)
		if err != nil {
			return nil, err
		}
		effective, err := one.deliveryPolicy(t)
		if err != nil {
			return nil, err
		}
		shown["EffectiveDeliveryPolicy"] = effective.String()
	}
	return &sns.AttributesResponse{Attributes: shown.pairs()}, nil
}

// deliveryPolicy returns what applies to an HTTP subscription.
func (one *subscription) deliveryPolicy(t *topic) (*sns.DeliveryPolicy, error) {
	ofTopic, err := t.deliveryPolicy()
	if err != nil || one.settings[deliveryPolicy] == "" {
		return sns.Effective(ofTopic, nil), err
	}
	own, err := sns.ParseDeliveryPolicy(one.settings[deliveryPolicy], one.isRaw())
	if err != nil {
		return nil, err
	}
	return sns.Effective(ofTopic, own), nil
}

// severalAttribute has several attributes of a subscription or of a topic's webhook, which change in one step. SNS
// takes one in a request, and a filter drops all messages while it has the wrong scope.
const severalAttribute = "ChasquiAttributes"

// givenAttributes returns the attribute of a request, or those in its severalAttribute.
func givenAttributes(name, value string) (given settings, err error) {
	if name != severalAttribute {
		return settings{name: value}, nil
	}
	if json.Unmarshal([]byte(value), &given) != nil {
		return nil, sns.Invalid(severalAttribute + ": must be a JSON object with a string for each attribute")
	}
	return given, nil
}

// setSubscriptionAttributes answers SetSubscriptionAttributes. Without a value it removes the dead-letter queue.
func (s *Service) setSubscriptionAttributes(
	ctx context.Context, c *Caller, q *sns.SetSubscriptionAttributesRequest,
) (protocol.Response, error) {
	t, err := s.bareTopic(ctx, c)
	if err != nil {
		return nil, err
	}
	given, err := givenAttributes(q.AttributeName, q.AttributeValue.Value)
	if err != nil {
		return nil, err
	}
	removes := !q.AttributeValue.Set
	if q.AttributeName == severalAttribute {
		removes = given[subscriptionDeadLetter] == ""
	}
	attributes, isDryRun := cutDryRun(given.pairs())
	replays := false
	err = s.changeSettingsIf(ctx, c, func(present settings) error {
		var pairs []protocol.Pair
		for _, pair := range attributes {
			if pair.Name == subscriptionFilter || pair.Name == subscriptionDeadLetter {
				delete(present, pair.Name) // the old filter need not fit a new scope
			}
			if pair.Name != subscriptionDeadLetter || !removes {
				pairs = append(pairs, pair)
			}
		}
		changes, err := s.changesOf(subscriptionAttributes, t.record.FIFO, present, pairs)
		if err != nil {
			return sns.Invalid(err.Error())
		}
		replays = changes[subscriptionReplay] != ""
		if replays {
			if err := s.replaceReplay(ctx, c, t, present, changes[subscriptionReplay]); err != nil {
				return err
			}
		}
		maps.Copy(present, changes)
		deadLetter, _ := deadLetterOf(changes[subscriptionDeadLetter])
		if err := s.checkTaker(ctx, t, deadLetter); err != nil || !isDryRun {
			return err
		}
		return errDryRun
	})
	if errors.Is(err, errDryRun) {
		return protocol.Empty{}, nil
	}
	if err == nil && replays {
		err = s.beginReplay(ctx, c.Of)
	}
	return protocol.Empty{}, err
}
