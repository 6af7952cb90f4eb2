package topics

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"

	"chasqui/frontend/consequence"
	"chasqui/frontend/policy"
	"chasqui/frontend/protocol"
	"chasqui/frontend/services/sns"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

// actions has a row for each action of SNS.
var actions = map[string]func(*Service, context.Context, *Caller, protocol.Request) (protocol.Response, error){
	"CreateTopic":         protocol.Typed((*Service).createTopic),
	"DeleteTopic":         protocol.Typed((*Service).deleteTopic),
	"GetTopicAttributes":  protocol.Typed((*Service).getTopicAttributes),
	"SetTopicAttributes":  protocol.Typed((*Service).setTopicAttributes),
	"ListTopics":          protocol.Typed((*Service).listTopics),
	"TagResource":         protocol.Typed((*Service).tagTopic),
	"UntagResource":       protocol.Typed((*Service).untagTopic),
	"ListTagsForResource": protocol.Typed((*Service).listTopicTags),
	"AddPermission":       protocol.Typed((*Service).addTopicPermission),
	"RemovePermission":    protocol.Typed((*Service).removeTopicPermission),

	"Subscribe":                 protocol.Typed((*Service).subscribe),
	"ConfirmSubscription":       protocol.Typed((*Service).confirmSubscription),
	"Unsubscribe":               protocol.Typed((*Service).unsubscribe),
	"ListSubscriptions":         protocol.Typed((*Service).listSubscriptions),
	"ListSubscriptionsByTopic":  protocol.Typed((*Service).listSubscriptionsByTopic),
	"GetSubscriptionAttributes": protocol.Typed((*Service).getSubscriptionAttributes),
	"SetSubscriptionAttributes": protocol.Typed((*Service).setSubscriptionAttributes),

	"Publish":      protocol.Typed((*Service).publish),
	"PublishBatch": protocol.Typed((*Service).publishBatch),
}

// changesMax bounds how often a change is tried again because another one came in between.
const changesMax = 5

// createTopic answers CreateTopic. A topic that exists stays as it is. Then all that the request gives must be equal.
func (s *Service) createTopic(ctx context.Context, c *Caller, q *sns.CreateTopicRequest) (protocol.Response, error) {
	fifo := slices.ContainsFunc(q.Attributes, func(a protocol.Pair) bool {
		return a.Name == topicFIFO && strings.EqualFold(a.Value, isTrue)
	})
	if err := sns.CheckTopicName(q.Name, fifo); err != nil {
		return nil, err
	}
	if q.DataProtectionPolicy.Value != "" {
		return nil, sns.Invalid("DataProtectionPolicy: chasqui does not mask or block sensitive data")
	}
	arn := sns.ARN{Region: s.frontend.Region, Account: c.Account, Topic: q.Name}
	given, err := s.changesOf(topicAttributes, fifo, nil, q.Attributes)
	if err != nil {
		return nil, sns.Invalid(err.Error())
	}
	tags, err := topicTags(q.Tags)
	if err != nil {
		return nil, err
	}
	record, err := c.Latest(ctx, arn.Account, catalog.TopicRecord(arn.Topic))
	if errors.Is(err, metadata.ErrNoSuchQueue) {
		record, err = s.newTopic(ctx, c, arn, fifo, maps.Clone(given), tags)
	}
	if err != nil {
		return nil, err
	}
	return &sns.TopicResponse{TopicArn: arn.String()}, s.sameTopic(record, given, tags)
}

// newTopic stores a topic, or returns the one that another request has made meanwhile.
func (s *Service) newTopic(
	ctx context.Context, c *Caller, arn sns.ARN, fifo bool, given settings, tags map[string]string,
) (*catalog.Queue, error) {
	if err := s.frontend.Keys().Prepare(ctx, c.Account); err != nil {
		return nil, err
	}
	if err := s.checkKey(ctx, c.Account, given[topicKey]); err != nil {
		return nil, err
	}
	policy, err := s.frontend.Policies.Check(ctx, c.Account, catalog.TopicRecord(arn.Topic), given[policyOfTopic])
	if err != nil {
		return nil, err
	}
	delete(given, policyOfTopic)
	request := metadata.CreateRequest{Account: c.Account, Name: catalog.TopicRecord(arn.Topic), Tags: tags,
		Given:      []string{"Topic", "Policy", "MaximumMessageSize"},
		Attributes: catalog.Attributes{Policy: policy, MaximumMessageSize: queueBytesMax}}
	if s.applyArchive(given, &request.Attributes) {
		request.Given = append(request.Given, "RetentionPeriod")
	}
	if request.Attributes.Topic, err = given.text(); err != nil {
		return nil, err
	}
	if fifo { // a log, which gives all subscriptions the same order
		request.Given = append(request.Given, "FifoQueue", "Retention", "MessageRetentionPeriod")
		request.Attributes.FifoQueue, request.Attributes.Retention = true, catalog.RetainLog
		request.Attributes.MessageRetentionPeriod = retentionSeconds
	}
	record, err := s.catalog.CreateQueue(ctx, request)
	if _, ok := errors.AsType[*metadata.QueueExistsError](err); ok {
		return c.Latest(ctx, arn.Account, catalog.TopicRecord(arn.Topic))
	}
	return record, err
}

// sameTopic returns an error if a topic differs from what a CreateTopic gives.
func (s *Service) sameTopic(record *catalog.Queue, given settings, tags map[string]string) error {
	stored, err := settingsOf(record)
	if err != nil {
		return err
	}
	stored[policyOfTopic] = s.frontend.Policies.Show(record.Attributes.Policy)
	for name, value := range given {
		if !sameSetting(name, stored[name], value) {
			return sns.InvalidBecause("Attributes", "Topic already exists with different attributes")
		}
	}
	for key, value := range tags {
		if present, ok := record.Tags[key]; !ok || present != value {
			return sns.InvalidBecause("Tags", "Topic already exists with different tags")
		}
	}
	return nil
}

// wholeNumber returns the number that a text is, or 0.
func wholeNumber(text string) int {
	n, _ := strconv.Atoi(text)
	return n
}

var errNoDelete = &sns.Error{
	Code: sns.AuthorizationError,
	Message: "This server does not delete a topic that has subscriptions (--no-delete-queue). Unsubscribe them first, " +
		"or ask an operator to delete the topic in the web console.",
}

// deleteTopic answers DeleteTopic. The subscriptions go first, so an attempt that fails can be repeated.
func (s *Service) deleteTopic(ctx context.Context, c *Caller, q *sns.TopicRequest) (protocol.Response, error) {
	switch t, err := s.bareTopic(ctx, c); {
	case errors.Is(err, errNoTopic):
	case err != nil:
		return nil, err
	case t.settings[topicArchive] != "":
		return nil, errHasArchive
	}
	for range changesMax {
		subscriptions, err := s.subscriptions.Subscriptions(ctx, c.Of.Account, c.Of.Topic)
		if err != nil {
			return nil, err
		}
		if s.config.NoDelete && c.Operator == "" && len(subscriptions) > 0 {
			return nil, errNoDelete
		}
		for _, record := range subscriptions {
			if err := s.deleteRecord(ctx, record.Account, record.Name); err != nil {
				return nil, err
			}
		}
		if err = s.deleteRecord(ctx, c.Of.Account, catalog.TopicRecord(c.Of.Topic)); !errors.Is(err, metadata.ErrInUse) {
			return protocol.Empty{}, err
		}
	}
	return nil, metadata.ErrUnavailable // every attempt met a new subscription
}

// deleteRecord deletes a topic or a subscription with its messages. It need not exist.
func (s *Service) deleteRecord(ctx context.Context, account, name string) error {
	record, err := s.catalog.Delete(ctx, metadata.DeleteRequest{Account: account, Name: name, Final: true})
	if errors.Is(err, metadata.ErrNoSuchQueue) {
		return nil
	}
	if err != nil {
		return err
	}
	return s.partitions.Drop(ctx, record)
}

// getTopicAttributes answers GetTopicAttributes.
func (s *Service) getTopicAttributes(ctx context.Context, c *Caller, q *sns.TopicRequest) (protocol.Response, error) {
	t, err := s.presentTopic(ctx, c)
	if err != nil {
		return nil, err
	}
	own, err := t.deliveryPolicy()
	if err != nil {
		return nil, err
	}
	pending := 0
	for _, subscription := range t.subscriptions {
		if subscription.isPending() {
			pending++
		}
	}
	shown := maps.Clone(t.settings)
	if c.Include != consequence.IncludeRemoved {
		delete(shown, consequence.RemovedAttribute)
	}
	if err := s.includeCounts(ctx, c, shown, t.subscriptions); err != nil {
		return nil, err
	}
	if t.record.FIFO {
		shown[topicFIFO], shown[topicDeduplicates] = isTrue, cmp.Or(shown[topicDeduplicates], "false")
	}
	if t.settings[topicArchive] != "" {
		shown[topicArchiveStart] = sns.FormatTimestamp(t.archiveStart(s.host.QueueClock().Now()))
	}
	maps.Copy(shown, settings{
		"TopicArn": t.arn.String(), "Owner": t.record.Account, "SubscriptionsDeleted": "0",
		"SubscriptionsConfirmed":  strconv.Itoa(len(t.subscriptions) - pending),
		"SubscriptionsPending":    strconv.Itoa(pending),
		topicDisplayName:          t.settings[topicDisplayName],
		policyOfTopic:             cmp.Or(s.frontend.Policies.Show(t.record.Attributes.Policy), sns.DefaultPolicy(t.arn)),
		"EffectiveDeliveryPolicy": sns.EffectiveForTopic(own).String(),
	})
	if of := &t.record.Attributes; of.WebhookSecret+of.WebhookHeaders != "" ||
		of.WebhookFormat != "" && of.WebhookFormat != catalog.WebhookBody {
		shown["ChasquiWebhookFormat"], shown["ChasquiWebhookHeaders"] = of.WebhookFormat, of.WebhookHeaders
		if of.WebhookSecret == "" { // a format alone says that there is a secret
			shown["ChasquiWebhookHasSecret"] = "false"
		}
	}
	return &sns.AttributesResponse{Attributes: shown.pairs()}, nil
}

// pairs returns the settings in the order of their names.
func (s settings) pairs() (pairs sns.Attributes) {
	for _, name := range slices.Sorted(maps.Keys(s)) {
		pairs = append(pairs, protocol.Pair{Name: name, Value: s[name]})
	}
	return pairs
}

// deliveryPolicy returns the topic's own policy, or nil.
func (t *topic) deliveryPolicy() (*sns.TopicDeliveryPolicy, error) {
	if t.settings[deliveryPolicy] == "" {
		return nil, nil
	}
	return sns.ParseTopicDeliveryPolicy(t.settings[deliveryPolicy])
}

// setTopicAttributes answers SetTopicAttributes.
func (s *Service) setTopicAttributes(
	ctx context.Context, c *Caller, q *sns.SetTopicAttributesRequest,
) (protocol.Response, error) {
	if q.AttributeName == topicFIFO {
		return nil, sns.Invalid("AttributeName")
	}
	fifo := strings.HasSuffix(c.Of.Topic, fifoSuffix)
	changes, err := s.changesOf(
		topicAttributes, fifo, nil, []protocol.Pair{{Name: q.AttributeName, Value: q.AttributeValue.Value}},
	)
	if err != nil {
		return nil, sns.Invalid(err.Error())
	}
	if changes[topicKey] != "" {
		if err := s.checkKey(ctx, c.Of.Account, changes[topicKey]); err != nil {
			return nil, err
		}
	}
	return protocol.Empty{}, s.changeSettingsIf(ctx, c, func(present settings) error {
		maps.Copy(present, changes)
		return nil
	})
}

// changeSettings reads the settings of a topic or a subscription, calls change with them, and writes them back. If
// there was another change in between, it begins again.
func (s *Service) changeSettings(ctx context.Context, arn sns.ARN, change func(present settings) error) error {
	name, missing := catalog.TopicRecord(arn.Topic), errNoTopic
	if arn.Subscription != "" {
		name, missing = catalog.SubscriptionRecord(arn.Topic, arn.Subscription), errNoSubscription
	}
	for range changesMax {
		record, err := s.catalog.GetQueue(ctx, arn.Account, name)
		if errors.Is(err, metadata.ErrNoSuchQueue) {
			return missing
		}
		if err != nil {
			return err
		}
		present, err := settingsOf(record)
		if err != nil {
			return err
		}
		before := s.frontend.Policies.Show(record.Attributes.Policy)
		present[policyOfTopic] = before
		if err := change(present); err != nil {
			return err
		}
		request := metadata.SetRequest{
			Account: record.Account, Name: name, IfVersion: record.Version, Given: []string{"Topic"},
		}
		if present[policyOfTopic] != before {
			request.Given = append(request.Given, "Policy")
			request.Attributes.Policy, err = s.frontend.Policies.Check(ctx, record.Account, name, present[policyOfTopic])
			if err != nil {
				return err
			}
		}
		delete(present, policyOfTopic)
		request.Attributes.RetentionPeriod = record.Attributes.RetentionPeriod
		changesArchive := s.applyArchive(present, &request.Attributes)
		if changesArchive {
			request.Given = append(request.Given, "RetentionPeriod")
		}
		if request.Attributes.Topic, err = present.text(); err != nil {
			return err
		}
		record, err = s.catalog.SetAttributes(ctx, request)
		switch {
		case errors.Is(err, metadata.ErrConflict):
			continue
		case errors.Is(err, metadata.ErrNoSuchQueue):
			return missing
		case err != nil || (arn.Subscription == "" && !changesArchive):
			return err
		}
		s.records.Store(record)
		return s.partitions.Configure(ctx, record) // the pusher, or the topic's log, must use the new settings
	}
	return metadata.ErrUnavailable
}

// listedTopicsMax is the most topics or subscriptions of one answer.
const listedTopicsMax = 100

// listTopics answers ListTopics.
func (s *Service) listTopics(ctx context.Context, c *Caller, q *sns.ListRequest) (protocol.Response, error) {
	after, err := readToken(q.NextToken.Value)
	if err != nil {
		return nil, err
	}
	// The signer is no topic, and one more shows whether there is another page.
	names, _, err := s.catalog.ListQueues(ctx, c.Account, catalog.TopicRecord(""), after, listedTopicsMax+2)
	if err != nil {
		return nil, err
	}
	response := new(sns.ListTopicsResponse)
	last := ""
	for _, name := range names {
		topic, id := catalog.ParseTopicRecord(name)
		if id != "" { // subscriptions come last
			break
		}
		if topic == signerRecord {
			continue
		}
		if len(response.Topics) == listedTopicsMax {
			response.NextToken = base64.StdEncoding.EncodeToString([]byte(last))
			break
		}
		last = name
		response.Topics = append(
			response.Topics,
			sns.Topic{TopicArn: sns.ARN{Region: s.frontend.Region, Account: c.Account, Topic: topic}.String()},
		)
	}
	return response, nil
}

func readToken(text string) (after string, err error) {
	name, err := base64.StdEncoding.DecodeString(text)
	if err != nil || len(name) > catalog.NameBytesMax {
		return "", sns.Invalid("NextToken")
	}
	return string(name), nil
}

var errTooManyTags = &sns.Error{
	Code: sns.TagLimitExceeded, Message: "Could not complete request: tag quota of per resource exceeded",
}

// topicTags checks tags and returns them as a map.
func topicTags(pairs []protocol.Pair) (map[string]string, error) {
	if len(pairs) > catalog.TagsMax {
		return nil, errTooManyTags
	}
	tags, err := protocol.CheckTags(pairs)
	if err == nil && len(tags) < len(pairs) {
		return nil, sns.Invalid("Duplicated keys are not allowed.")
	}
	return tags, err
}

// tagTopic answers TagResource.
func (s *Service) tagTopic(ctx context.Context, c *Caller, q *sns.TagResourceRequest) (protocol.Response, error) {
	tags, err := topicTags(q.Tags)
	if err != nil {
		return nil, err
	}
	return protocol.Empty{}, s.changeTopicTags(ctx, c, metadata.SetRequest{Tags: tags})
}

// untagTopic answers UntagResource. It is no error if a key does not exist.
func (s *Service) untagTopic(ctx context.Context, c *Caller, q *sns.UntagResourceRequest) (protocol.Response, error) {
	if len(q.TagKeys) > catalog.TagsMax {
		return nil, errTooManyTags
	}
	if err := protocol.CheckTagKeys(q.TagKeys); err != nil {
		return nil, err
	}
	return protocol.Empty{}, s.changeTopicTags(ctx, c, metadata.SetRequest{RemoveTags: q.TagKeys})
}

var errNoTaggedTopic = &sns.Error{Code: sns.ResourceNotFound, Message: "Resource does not exist"}

func (s *Service) changeTopicTags(ctx context.Context, c *Caller, change metadata.SetRequest) error {
	change.Account, change.Name = c.Of.Account, catalog.TopicRecord(c.Of.Topic)
	_, err := s.catalog.SetAttributes(ctx, change)
	switch {
	case errors.Is(err, metadata.ErrNoSuchQueue):
		return errNoTaggedTopic
	case errors.Is(err, metadata.ErrTooManyTags):
		return errTooManyTags
	}
	return err
}

// listTopicTags answers ListTagsForResource.
func (s *Service) listTopicTags(ctx context.Context, c *Caller, q *sns.ListTagsRequest) (protocol.Response, error) {
	record, err := c.Latest(ctx, c.Of.Account, catalog.TopicRecord(c.Of.Topic))
	if errors.Is(err, metadata.ErrNoSuchQueue) {
		return nil, errNoTaggedTopic
	}
	if err != nil {
		return nil, err
	}
	response := new(sns.TagsResponse)
	for _, key := range slices.Sorted(maps.Keys(record.Tags)) {
		response.Tags = append(response.Tags, sns.Tag{Key: key, Value: record.Tags[key]})
	}
	return response, nil
}

// addTopicPermission answers AddPermission.
func (s *Service) addTopicPermission(
	ctx context.Context, c *Caller, q *sns.AddPermissionRequest,
) (protocol.Response, error) {
	return s.changeTopicPolicy(ctx, c, func(arn string, document *policy.Document) error {
		if document.IndexOfLabel(q.Label) >= 0 {
			return sns.Invalid("Statement already exists")
		}
		var actions []string
		for _, action := range q.ActionName {
			if !sns.IsPolicyAction(action) {
				return sns.Invalid("Policy statement action out of service scope!")
			}
			actions = append(actions, "SNS:"+action)
		}
		return document.Allow(q.Label, q.AWSAccountId, actions, arn)
	})
}

// removeTopicPermission answers RemovePermission.
func (s *Service) removeTopicPermission(
	ctx context.Context, c *Caller, q *sns.RemovePermissionRequest,
) (protocol.Response, error) {
	return s.changeTopicPolicy(ctx, c, func(_ string, document *policy.Document) error {
		if at := document.IndexOfLabel(q.Label); at >= 0 {
			document.Statement = slices.Delete(document.Statement, at, at+1)
		}
		return nil
	})
}

func (s *Service) changeTopicPolicy(
	ctx context.Context, c *Caller, change func(arn string, document *policy.Document) error,
) (protocol.Response, error) {
	return protocol.Empty{}, s.changeSettings(ctx, c.Of, func(present settings) error {
		document, err := policy.ReadDocument(cmp.Or(present[policyOfTopic], sns.DefaultPolicy(c.Of)))
		if err != nil {
			return err
		}
		if err := change(c.Of.String(), document); err != nil {
			return err
		}
		present[policyOfTopic], err = protocol.PlainJSON(document)
		return err
	})
}
