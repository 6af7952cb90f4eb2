package console

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/url"
	"slices"
	"strings"

	"chasqui/backend/partitions"
	"chasqui/backend/queue"
	"chasqui/frontend/consequence"
	"chasqui/frontend/protocol"
	"chasqui/frontend/services/console/diagnosis"
	"chasqui/frontend/services/sns"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

const (
	// topicsMax is the largest number of topics that a page shows.
	topicsMax = 200
	// subscriptionsMax is the same for the subscriptions of a topic.
	subscriptionsMax = 200
)

// topicView is a topic in a list.
type topicView struct {
	Account       string `json:"account"`
	Name          string `json:"name"`
	Subscriptions int    `json:"subscriptions"`
	// Published is how many messages a second were published in the last minute or so.
	Published float64 `json:"published"`
	// Waiting counts the messages that are not delivered yet, over all subscriptions.
	Waiting int `json:"waiting"`
	// Problem is the most severe finding about the topic, or is "".
	Problem string `json:"problem"`
}

// topics lists the topics of an account whose names begin with filter.
func (c *Console) topics(q *pageRequest) (any, error) {
	ctx, account, filter := q.r.Context(), c.visitorOf(q).Account, q.text("filter")
	names, next, err := c.Cluster.ListQueues(ctx, account, catalog.TopicRecord(filter), "", topicsMax)
	if err != nil {
		return nil, err
	}
	rows, places := []topicView{}, map[string]int{}
	for _, name := range names {
		topic, subscription := catalog.ParseTopicRecord(name)
		if subscription != "" { // they come last
			next = ""
			break
		}
		if !strings.HasPrefix(topic, ".") { // which is the service's own
			places[topic] = len(rows)
			rows = append(rows, topicView{Account: account, Name: topic})
		}
	}
	prefix := catalog.SubscriptionRecord("", "") + filter
	for after, more := "", len(rows) > 0; more; more = after != "" {
		if names, after, err = c.Cluster.ListQueues(ctx, account, prefix, after, metadata.ListLimitMax); err != nil {
			return nil, err
		}
		for _, name := range names {
			topic, _ := catalog.ParseTopicRecord(name)
			if i, ok := places[topic]; ok {
				rows[i].Subscriptions++
			}
		}
	}
	counted, err := c.Queues.AllQueues(ctx, c.Records.Slots(), partitions.Selection{Account: account, Prefix: prefix})
	if err != nil {
		return nil, err
	}
	for i := range counted {
		topic, _ := catalog.ParseTopicRecord(counted[i].Name)
		if row, ok := places[topic]; ok {
			rows[row].Waiting += messagesIn(&counted[i])
		}
	}
	if err := c.addPublished(ctx, account, rows); err != nil {
		return nil, err
	}
	found, err := c.findingsFor(q)
	if err != nil {
		return nil, err
	}
	for i := range rows {
		if all := found.of(account, catalog.TopicRecord(rows[i].Name)); len(all) > 0 {
			rows[i].Problem = all[0].Text
		}
	}
	return map[string]any{"rows": rows, "more": next != ""}, nil
}

// addPublished says how busy topics are.
func (c *Console) addPublished(ctx context.Context, account string, rows []topicView) error {
	names := make([]string, len(rows))
	for i := range rows {
		names[i] = catalog.TopicRecord(rows[i].Name)
	}
	records, err := c.recordsOf(ctx, account, names)
	if err != nil || len(records) == 0 {
		return err
	}
	perSecond, err := c.Queues.Published(ctx, slotsOf(records...))
	for _, record := range records {
		name, _ := catalog.ParseTopicRecord(record.Name)
		if i := slices.IndexFunc(rows, func(row topicView) bool { return row.Name == name }); i >= 0 {
			rows[i].Published = perSecond[record.ID]
		}
	}
	return err
}

func messagesIn(q *partitions.QueueStats) int { return q.Visible + q.InFlight + q.Delayed }

func (c *Console) topicARN(account, name string) string {
	return "arn:aws:sns:" + c.config.Region + ":" + account + ":" + name
}

// subscriptionView is a subscription of a topic.
type subscriptionView struct {
	ARN      string `json:"arn"`
	Protocol string `json:"protocol"`
	Endpoint string `json:"endpoint"`
	Raw      bool   `json:"raw"`
	Filter   string `json:"filter"`
	// OfBody says that the filter is about the body, and not about attributes.
	OfBody bool `json:"ofBody"`
	// DeadLetter is the ARN of a queue, or "".
	DeadLetter string `json:"deadLetter"`
	Pending    bool   `json:"pending"`
	// Waiting counts the messages that are not delivered yet, and Oldest is when the first of them was published.
	Waiting int    `json:"waiting"`
	Oldest  int64  `json:"oldest"`
	Problem string `json:"problem"`
	// The counts below begin when the frontends start.
	Delivered uint64 `json:"delivered"`
	Filtered  uint64 `json:"filtered"`
	Failed    uint64 `json:"failed"`
	// NoMatch says that the filter has rejected every counted message.
	NoMatch bool `json:"noMatch"`

	rate, deadLetterRate *float64
}

// topic shows a topic with its subscriptions.
func (c *Console) topic(q *pageRequest) (any, error) {
	visitor, name := c.visitorOf(q), q.text("name")
	arn := c.topicARN(visitor.Account, name)
	var settings struct{ Attributes []protocol.Pair } // the SNS API also decides whether the visitor may see them
	if err := c.call(q.r, visitor, "GetTopicAttributes", url.Values{"TopicArn": {arn}}, &settings); err != nil {
		return nil, err
	}
	attributes := map[string]string{}
	for _, a := range settings.Attributes {
		attributes[a.Name] = a.Value
	}
	names, next, err := c.Cluster.ListQueues(
		q.r.Context(), visitor.Account, catalog.SubscriptionRecord(name, ""), "", subscriptionsMax,
	)
	if err != nil {
		return nil, err
	}
	records, err := c.recordsOf(q.r.Context(), visitor.Account, names)
	if err != nil {
		return nil, err
	}
	record, err := c.Records.Queue(q.r.Context(), visitor.Account, catalog.TopicRecord(name))
	if err != nil {
		return nil, err
	}
	found, err := c.findingsFor(q)
	if err != nil {
		return nil, err
	}
	subscriptions, err := c.subscriptions(q, records, found)
	if err != nil {
		return nil, err
	}
	slices.SortStableFunc(subscriptions, func(a, b subscriptionView) int {
		return strings.Compare(a.Endpoint, b.Endpoint)
	})
	own := slices.DeleteFunc(found.of(record.Account, record.Name), func(f diagnosis.Finding) bool {
		return slices.ContainsFunc(subscriptions, func(s subscriptionView) bool { return s.Problem == f.Text })
	})
	return map[string]any{
		"now": q.now.UnixMilli(), "account": visitor.Account, "name": name, "arn": arn, "attributes": attributes,
		"subscriptions": subscriptions, "more": next != "", "problems": findingViews(own),
		"flow": c.flowOfTopic(q, record, found, subscriptions),
	}, nil
}

// subscriptions describes the subscriptions that have these records.
func (c *Console) subscriptions(q *pageRequest, records []*catalog.Queue, found *findings) ([]subscriptionView, error) {
	if len(records) == 0 {
		return nil, nil
	}
	selection, counts := partitions.Selection{}, map[uint64]*partitions.QueueStats{}
	for _, record := range records {
		selection.Queues = append(selection.Queues, record.ID)
	}
	counted, err := c.Queues.AllQueues(q.r.Context(), slotsOf(records...), selection)
	if err != nil {
		return nil, err
	}
	for i := range counted {
		counts[counted[i].ID] = &counted[i]
	}
	deliveries, err := c.Queues.DeliveryStats(q.r.Context(), records)
	if err != nil {
		return nil, err
	}
	views := make([]subscriptionView, len(records))
	for i, record := range records {
		if views[i], err = subscriptionOf(record); err != nil {
			return nil, err
		}
		name, id := catalog.ParseTopicRecord(record.Name)
		s, topic, d := &views[i], c.topicARN(record.Account, name), &deliveries[i]
		s.ARN, s.Delivered, s.Filtered, s.Failed = topic+":"+id, d.Delivered, d.Filtered, d.Failed()
		s.rate, s.deadLetterRate = &d.PerSecond, &d.DeadLettersPerSecond
		if counted := counts[record.ID]; counted != nil && !s.Pending {
			s.Waiting, s.Oldest, s.Failed = messagesIn(counted), counted.OldestSentMs, s.Failed+counted.Missed
		}
		s.Problem = cmp.Or(found.ofSubscription(record, s.ARN), s.Problem)
		if s.Problem == "" && s.Protocol == "sqs" {
			if s.Problem, err = c.whyRefused(q, name, record.Account, s.Endpoint); err != nil {
				return nil, err
			}
		}
		// A FIFO topic filters on delivery, so its waiting messages tell nothing unless their delivery fails.
		matchWaits := s.Waiting > 0 && (!record.FIFO || s.Problem != "")
		s.NoMatch = s.Filter != "" && s.Filtered > 0 && s.Delivered+s.Failed == 0 && !matchWaits
	}
	return views, nil
}

// subscriptionOf returns the settings in the record of a subscription.
func subscriptionOf(record *catalog.Queue) (subscriptionView, error) {
	var settings map[string]string // with the names of the API
	err := json.Unmarshal([]byte(record.Attributes.Topic), &settings)
	return subscriptionView{
		Protocol: settings["Protocol"], Endpoint: withoutToken(settings["Endpoint"]),
		Raw: settings["RawMessageDelivery"] == "true", Pending: settings["PendingConfirmation"] == "true",
		Filter: settings["FilterPolicy"], OfBody: settings["FilterPolicyScope"] == "MessageBody",
		DeadLetter: consequence.DeadLetterARN(settings["RedrivePolicy"]),
		Problem:    diagnosis.ReplayProblem(settings["ReplayPolicy"]),
	}, err
}

// whyRefused returns why a queue will refuse the messages of a topic, or "".
func (c *Console) whyRefused(q *pageRequest, topic, account, endpoint string) (string, error) {
	to, _ := queue.ParseARN(endpoint) // Subscribe has checked it
	record, err := c.Records.Queue(q.r.Context(), to.Account, to.Name)
	switch {
	case errors.Is(err, metadata.ErrNoSuchQueue):
		return "the queue does not exist", nil
	case err != nil || c.TopicMaySend == nil:
		return "", err
	}
	if c.TopicMaySend(record, sns.ARN{Region: c.config.Region, Account: account, Topic: topic}) {
		return "", nil
	}
	return "the queue's policy does not allow the topic to send", nil
}
