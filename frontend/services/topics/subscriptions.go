package topics

import (
	"cmp"
	"context"
	"crypto/hmac"
	"encoding/json"
	"errors"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"chasqui/backend/queue"
	"chasqui/frontend/protocol"
	"chasqui/frontend/services/push"
	"chasqui/frontend/services/sns"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

// Settings of subscriptions that are no attributes.
const (
	// subscriptionOwner is the account that has subscribed, and subscriptionPrincipal its user.
	subscriptionOwner     = "Owner"
	subscriptionPrincipal = "SubscriptionPrincipal"
	subscriptionProven    = "ConfirmationWasAuthenticated"
	// subscriptionToken is the secret that confirms the subscription.
	subscriptionToken = "Token"
	// subscriptionUntil is when a subscription is removed unless its endpoint confirms it. One that was ended without a
	// signature has it too, because its endpoint may subscribe again. Only its presence counts, not the time.
	subscriptionUntil        = "Until"
	subscriptionUnsubscribed = "Ended"
	// subscriptionBaseURL is the scheme and host by which the subscriber has reached this service.
	subscriptionBaseURL = "Base"
	// subscriptionAsked is when an endpoint got a message with a link that has a secret.
	subscriptionAsked = "Asked"
	// subscriptionSealedAuth is the encrypted Authorization header of an HTTPS server (secrets.go). In the records
	// of earlier releases, subscriptionBasicAuth has the user and the password instead.
	subscriptionSealedAuth = "SealedLogin"
	subscriptionBasicAuth  = "Login"
)

const (
	protocolSQS    = "sqs"
	protocolHTTP   = "http"
	protocolHTTPS  = "https"
	scopeBody      = "MessageBody"
	scopeAttribute = "MessageAttributes"
	// tokenLife is how long a subscription can be confirmed.
	tokenLife = 48 * time.Hour
	// retentionSeconds is how long a message waits for its subscriber at most.
	retentionSeconds = 14 * 24 * 60 * 60
	// feedVisibility is the visibility timeout of such a message. An HTTP server has postSeconds for its answer.
	feedVisibility = 30
	postSeconds    = 15
	// feedConcurrency is how many messages an HTTP server gets at the same time.
	feedConcurrency = 50
)

var errNoSubscription = &sns.Error{Code: sns.NotFound, Message: "Subscription does not exist"}

// snsInARN matches the beginning of an ARN of SNS.
var snsInARN = regexp.MustCompile(`^(arn:[^:]*:)sns:`)

// queueARN matches the ARN of a queue. Its groups are what precedes the region, the region, the account and the name.
var queueARN = regexp.MustCompile(`^(arn:[^:]*:sqs:)([^:]*):([^:]*):([^:]*)$`)

// keyRegion is the region in the result of subscriberKey. It is a constant, because that of a server can change.
const keyRegion = "us-east-1"

// subscriberKey returns the same text for all addresses of one subscriber. The region in the ARN of a queue does not
// matter here, so two subscriptions that differ only in it would deliver each message twice.
func subscriberKey(endpoint string) string { return inRegion(endpoint, keyRegion) }

// inRegion returns the ARN of a queue with another region, and any other endpoint unchanged.
func inRegion(endpoint, region string) string {
	found := queueARN.FindStringSubmatch(endpoint)
	if found == nil {
		return endpoint
	}
	return "arn:aws:sqs:" + region + ":" + found[3] + ":" + found[4]
}

// subscribe answers Subscribe. Another request for the same endpoint may come in between, and then it begins again.
func (s *Service) subscribe(
	ctx context.Context, c *Caller, q *sns.SubscribeRequest,
) (response protocol.Response, err error) {
	// LocalStack accepts the ARN of a queue with sns in place of sqs, and setup scripts rely on that.
	if s.frontend.Policies.Accounts() == nil && q.Protocol == protocolSQS {
		q.Endpoint.Value = snsInARN.ReplaceAllString(q.Endpoint.Value, "${1}sqs:")
	}
	if c.SingleAccount && q.Protocol == protocolSQS {
		q.Endpoint.Value = queueARN.ReplaceAllString(q.Endpoint.Value, "${1}${2}:"+c.Account+":${4}")
	}
	for range changesMax {
		response, err = s.subscribeOnce(ctx, c, q)
		if _, exists := errors.AsType[*metadata.QueueExistsError](err); !exists {
			return response, err
		}
	}
	return nil, metadata.ErrUnavailable
}

// subscribeOnce is one attempt. An endpoint has one subscription of a topic. If it exists, all that the request gives
// must be equal.
func (s *Service) subscribeOnce(ctx context.Context, c *Caller, q *sns.SubscribeRequest) (protocol.Response, error) {
	endpoint, login := withoutPassword(q.Endpoint.Value)
	t, storedEndpoint, err := s.topicForEndpoint(ctx, c, endpoint)
	if err != nil {
		return nil, err
	}
	owner, err := s.checkEndpoint(t, q)
	if err != nil {
		return nil, err
	}
	attributes, isDryRun := cutDryRun(q.Attributes)
	given, err := s.changesOf(
		subscriptionAttributes, t.record.FIFO, settings{subscriptionProtocol: q.Protocol}, attributes,
	)
	if invalid, ok := errors.AsType[*invalidValueError](err); ok {
		return nil, sns.Invalid(invalid.Error())
	} else if err != nil {
		return nil, sns.InvalidBecause("Attributes", err.Error())
	}
	subscriber, _ := parseQueueARN(q.Endpoint.Value) // zero if it is an HTTP server
	deadLetter, _ := deadLetterOf(given[subscriptionDeadLetter])
	if err := cmp.Or(s.checkTaker(ctx, t, subscriber), s.checkTaker(ctx, t, deadLetter)); err != nil {
		return nil, err
	}
	stored, err := s.loginSettings(ctx, t.record.Account, t.arn.Topic, login)
	if err != nil {
		return nil, err
	}
	// A retry of the request must succeed even if its StartingPoint has left the archive since.
	isKnown := slices.ContainsFunc(t.subscriptions, func(known *subscription) bool {
		return known.settings[subscriptionEndpoint] == endpoint && !known.isPending()
	})
	var planned replayState
	if given[subscriptionReplay] != "" && !isKnown {
		planned, err = s.planReplay(ctx, t, nil, given[subscriptionReplay])
		if err != nil {
			return nil, err
		}
	}
	if isDryRun {
		return &sns.SubscriptionResponse{SubscriptionArn: "dry run"}, nil
	}
	for _, known := range t.subscriptions {
		knownEndpoint := known.settings[subscriptionEndpoint]
		isSame := knownEndpoint == storedEndpoint || subscriberKey(knownEndpoint) == subscriberKey(endpoint)
		if known.settings[subscriptionProtocol] != q.Protocol || !isSame {
			continue
		}
		expired, err := s.hasExpired(ctx, known.record, known.settings)
		if err != nil {
			return nil, err
		}
		if expired || known.settings[subscriptionUnsubscribed] != "" {
			if err := s.deleteRecord(ctx, known.record.Account, known.record.Name); err != nil {
				return nil, err
			}
			break
		}
		for name, value := range given {
			if !sameSetting(name, known.settings[name], value) {
				return nil, sns.InvalidBecause("Attributes", "Subscription already exists with different attributes")
			}
		}
		if err := cmp.Or(s.resume(ctx, known), s.partitions.Join(ctx, known.record)); err != nil {
			return nil, err
		}
		hasLogin := known.settings[subscriptionBasicAuth] == stored[subscriptionBasicAuth] &&
			known.settings[subscriptionSealedAuth] == stored[subscriptionSealedAuth]
		if !hasLogin {
			err := s.changeSettings(ctx, known.arn, func(present settings) error {
				maps.Copy(present, stored)
				return nil
			})
			if err != nil {
				return nil, err
			}
		}
		if known.isPending() {
			if err := s.requestConfirmation(ctx, known); err != nil {
				return nil, err
			}
		}
		return subscribed(known, q.ReturnSubscriptionArn), nil
	}
	set := maps.Clone(given)
	maps.Copy(set, stored)
	maps.Copy(set, settings{
		subscriptionProtocol: q.Protocol, subscriptionEndpoint: storedEndpoint,
		subscriptionOwner:     cmp.Or(c.Account, owner),
		subscriptionPrincipal: cmp.Or(c.ARN, "arn:aws:iam::"+c.Account+":user/anonymous"),
	})
	if owner != "" && owner == c.Account { // it need not ask itself
		set[subscriptionProven] = isTrue
	} else {
		s.awaitConfirmation(set)
	}
	set[subscriptionBaseURL] = c.Base
	if set[subscriptionReplay] != "" {
		planned.Begun = set[subscriptionPending] == "" // newSubscription begins at the StartingPoint
		if err := set.setReplayState(planned); err != nil {
			return nil, err
		}
	}
	record, err := s.newSubscription(ctx, t, set)
	if err != nil {
		return nil, err
	}
	one, err := s.subscriptionOf(record)
	if err != nil {
		return nil, err
	}
	if one.isPending() {
		err = s.requestConfirmation(ctx, one)
	}
	return subscribed(one, q.ReturnSubscriptionArn), err
}

// resume lets an HTTP server get messages again. A restored backup has stopped that.
func (s *Service) resume(ctx context.Context, one *subscription) error {
	if one.record.Attributes.PushUrl != "" {
		return nil
	}
	_, err := s.catalog.SetAttributes(ctx, metadata.SetRequest{
		Account: one.record.Account, Name: one.record.Name, Given: feedGiven,
		Attributes: s.feedAttributes(one.settings[subscriptionEndpoint]),
	})
	return err
}

func subscribed(one *subscription, withARN bool) protocol.Response {
	if one.isPending() && !withARN {
		return &sns.SubscriptionResponse{SubscriptionArn: "pending confirmation"}
	}
	return &sns.SubscriptionResponse{SubscriptionArn: one.arn.String()}
}

// protocolsOfAWS are those that only Amazon SNS has.
var protocolsOfAWS = []string{"application", "email", "email-json", "firehose", "lambda", "sms"}

// checkEndpoint checks where messages shall go, and returns the account that the endpoint belongs to, if it is a queue.
func (s *Service) checkEndpoint(t *topic, q *sns.SubscribeRequest) (owner string, err error) {
	switch q.Protocol {
	case protocolSQS:
		target, ok := parseQueueARN(q.Endpoint.Value)
		if !ok {
			return "", sns.Invalid("SQS endpoint ARN")
		}
		if strings.HasSuffix(target.Name, fifoSuffix) && !t.record.FIFO {
			return "", sns.InvalidBecause("Invalid parameter: Endpoint",
				"FIFO SQS Queues can not be subscribed to standard SNS topics")
		}
		return target.Account, nil
	case protocolHTTP, protocolHTTPS:
		reason := push.CheckURL(userInfo.ReplaceAllString(q.Endpoint.Value, "$1"))
		switch {
		case t.record.FIFO:
			return "", sns.Invalid("Invalid protocol type: " + q.Protocol)
		case reason != "":
			return "", sns.InvalidBecause("Endpoint", reason)
		case !strings.HasPrefix(strings.ToLower(q.Endpoint.Value), q.Protocol+"://"):
			return "", sns.Invalid("Endpoint must match the specified protocol")
		case !s.config.Push:
			return "", sns.InvalidBecause("Endpoint",
				"HTTP subscriptions are disabled on this server. The operator can enable them with --push-allow.")
		}
		return "", nil
	}
	if slices.Contains(protocolsOfAWS, q.Protocol) {
		return "", sns.InvalidBecause("Protocol", "chasqui does not implement the protocol "+q.Protocol+
			". Its topics deliver to sqs, http and https.")
	}
	return "", sns.Invalid("Amazon SNS does not support this protocol string: " + q.Protocol)
}

// userInfo finds the user and the password in the URL of an HTTPS server.
var userInfo = regexp.MustCompile(`^((?i)https://)([^/?#@]*)@`)

// withoutPassword returns an endpoint as AWS shows it, and what was behind the asterisks, with the user.
func withoutPassword(endpoint string) (shown, login string) {
	found := userInfo.FindStringSubmatch(endpoint)
	if found == nil {
		return endpoint, ""
	}
	user, password, given := strings.Cut(found[2], ":")
	if given {
		endpoint = found[1] + user + ":****" + endpoint[len(found[0])-1:]
	}
	for _, part := range []*string{&user, &password} {
		if plain, err := url.PathUnescape(*part); err == nil {
			*part = plain
		}
	}
	return endpoint, user + ":" + password
}

// DeadLetterQueue returns the dead-letter queue of a subscription. The result is empty for a record that names none.
func DeadLetterQueue(record *catalog.Queue) queue.Target {
	set, _ := settingsOf(record)                           // the record of the signing key has no settings
	target, _ := deadLetterOf(set[subscriptionDeadLetter]) // a stored policy is valid or empty
	return target
}

// deadLetterOf returns the queue that a RedrivePolicy of a subscription names.
func deadLetterOf(policy string) (queue.Target, error) {
	var parsed struct {
		Target string `json:"deadLetterTargetArn"`
	}
	if err := json.Unmarshal([]byte(policy), &parsed); err != nil {
		return queue.Target{}, errors.New("RedrivePolicy: failed to parse JSON. " + err.Error())
	}
	target, ok := parseQueueARN(parsed.Target)
	if !ok {
		return target, errors.New("RedrivePolicy: deadLetterTargetArn is an invalid arn")
	}
	return target, nil
}

// checkTaker returns an error if a queue of the topic's account is a consumer group, which gets messages from its log
// alone. One that does not exist yet may take those of the topic.
func (s *Service) checkTaker(ctx context.Context, t *topic, target queue.Target) error {
	if target.Account != t.record.Account {
		return nil
	}
	record, err := s.catalog.GetQueue(ctx, target.Account, target.Name)
	switch {
	case errors.Is(err, metadata.ErrNoSuchQueue):
		return nil
	case err != nil:
		return err
	case record.IsGroup():
		return sns.Invalid("Queue " + target.Name + " is a consumer group, which gets messages only from its log")
	}
	return nil
}

var accountNumber = regexp.MustCompile(`^[0-9]{12}$`)

// parseQueueARN returns the queue that an ARN names, or false if no queue can have it.
func parseQueueARN(arn string) (queue.Target, bool) {
	const nameBytesMax = 80
	to, ok := queue.ParseARN(arn)
	return to, ok && accountNumber.MatchString(to.Account) && len(to.Name) <= nameBytesMax &&
		sns.CheckTopicName(to.Name, strings.HasSuffix(to.Name, fifoSuffix)) == nil
}

// feedGiven names what feedAttributes returns.
var feedGiven = []string{
	"PushUrl", "PushFormat", "PushTimeout", "PushConcurrency", "VisibilityTimeout", "MessageRetentionPeriod",
	"MaximumMessageSize",
}

// feedAttributes returns attributes by which the queue of a subscription gives its messages to an endpoint.
func (s *Service) feedAttributes(endpoint string) catalog.Attributes {
	endpoint = subscriberKey(endpoint) // the catalog lets a topic have each PushUrl only once
	return catalog.Attributes{
		PushUrl: endpoint, PushFormat: catalog.PushTopic, PushTimeout: postSeconds, PushConcurrency: feedConcurrency,
		VisibilityTimeout: feedVisibility, MessageRetentionPeriod: retentionSeconds, MaximumMessageSize: queueBytesMax,
	}
}

// newSubscription stores a subscription. Its id is random, because it is the secret in the link that ends the
// subscription.
func (s *Service) newSubscription(ctx context.Context, t *topic, set settings) (*catalog.Queue, error) {
	text, err := set.text()
	if err != nil {
		return nil, err
	}
	endpoint, http := set[subscriptionEndpoint], set[subscriptionProtocol] != protocolSQS
	id := catalog.SubscriptionID(protocol.RandomID(s.host.Random), http)
	request := metadata.CreateRequest{
		Account: t.record.Account, Name: catalog.SubscriptionRecord(t.arn.Topic, id),
		Given: append([]string{"Topic"}, feedGiven...), Attributes: s.feedAttributes(endpoint),
	}
	request.Attributes.Topic = text
	replay, err := set.replay()
	if err != nil {
		return nil, err
	}
	if replay != nil && replay.Begun {
		request.Given = append(request.Given, "Start")
		request.Attributes.Start = sns.FormatTimestamp(replay.policy.Start)
	}
	if t.record.FIFO {
		request.Given = append(request.Given, "FifoQueue", "Log")
		request.Attributes.FifoQueue, request.Attributes.Log = true, t.record.Name
	} else { // in two slots: one of them may be why the subscriber's queue is away
		request.Given = append(request.Given, "Partitions")
		request.Attributes.Partitions = 2
	}
	record, err := s.catalog.CreateQueue(ctx, request)
	switch invalid, isInvalid := errors.AsType[*metadata.InvalidAttributeError](err); {
	case isInvalid && invalid.Attribute == "Log":
		return nil, &sns.Error{Code: sns.SubscriptionLimitExceeded, Message: invalid.Reason}
	case err != nil:
		return nil, topicError(err)
	}
	return record, s.partitions.Join(ctx, record)
}

// subscriptionNamed returns a subscription by its ARN.
func (s *Service) subscriptionNamed(ctx context.Context, c *Caller, arn sns.ARN) (*subscription, error) {
	record, err := c.Latest(ctx, arn.Account, catalog.SubscriptionRecord(arn.Topic, arn.Subscription))
	if errors.Is(err, metadata.ErrNoSuchQueue) {
		return nil, errNoSubscription
	}
	if err != nil {
		return nil, err
	}
	one, err := s.subscriptionOf(record)
	if err == nil && one.settings[subscriptionUnsubscribed] != "" {
		return nil, errNoSubscription
	}
	return one, err
}

// ownerOf returns the account that has subscribed, and whether it has proven that. Both are zero if there is no such
// subscription.
func (s *Service) ownerOf(ctx context.Context, c *Caller) (account string, proven bool, err error) {
	one, err := s.subscriptionNamed(ctx, c, c.Of)
	if errors.Is(err, errNoSubscription) {
		return "", false, nil
	}
	if err != nil {
		return "", false, err
	}
	return one.settings[subscriptionOwner], one.settings[subscriptionProven] == isTrue, nil
}

// unsubscribe answers Unsubscribe. Without a signature the request may come from any reader of a message, which has
// the link. So the endpoint hears of it, and may subscribe again.
func (s *Service) unsubscribe(ctx context.Context, c *Caller, q *sns.UnsubscribeRequest) (protocol.Response, error) {
	one, err := s.subscriptionNamed(ctx, c, c.Of)
	switch {
	case errors.Is(err, errNoSubscription):
		return protocol.Empty{}, nil
	case err != nil:
		return nil, err
	case one.isPending():
		return nil, sns.InvalidBecause("SubscriptionArn", "Cannot unsubscribe a subscription that is pending confirmation")
	case q.Token.Set && !hmac.Equal([]byte(q.Token.Value), []byte(one.secret())):
		return nil, sns.Invalid("Token")
	case !c.Known && !q.Token.Set && one.secret() != "" && c.DoubtsLinks:
		return protocol.Empty{}, s.sendLink(ctx, c, one)
	}
	if err := s.rememberRemoval(ctx, one); err != nil {
		return nil, err
	}
	if c.Signed || one.settings[subscriptionProtocol] == protocolSQS {
		return protocol.Empty{}, s.deleteRecord(ctx, one.record.Account, one.record.Name)
	}
	err = s.changeSettings(ctx, c.Of, func(present settings) error {
		s.awaitConfirmation(present)
		present[subscriptionUnsubscribed] = isTrue
		one.settings = maps.Clone(present)
		return nil
	})
	if err != nil {
		return nil, err
	}
	return protocol.Empty{}, s.requestConfirmation(ctx, one)
}
