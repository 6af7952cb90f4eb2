package access

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"chasqui/backend/partitions"
	"chasqui/backend/queue"
	"chasqui/frontend/consequence"
	"chasqui/frontend/peek"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

// AdminFacts implements consequence.Service with the catalog and the backend hosts, for an administrator who has no
// access key. The URL of a queue is "ACCOUNT/NAME".
type AdminFacts struct {
	*Admin
	Account string
}

func (f AdminFacts) record(ctx context.Context, name string) (*catalog.Queue, error) {
	ctx, cancel := context.WithTimeout(ctx, AdminTimeout)
	defer cancel()
	record, err := f.Client.GetQueue(ctx, f.Account, name)
	if errors.Is(err, metadata.ErrNoSuchQueue) {
		return nil, fmt.Errorf("%w: %w", consequence.ErrNotFound, err)
	}
	return record, err
}

// QueueAttributes implements consequence.Service. It returns all settings, and the counts if they are asked for.
func (f AdminFacts) QueueAttributes(ctx context.Context, url string, names ...string) (map[string]string, error) {
	record, err := f.record(ctx, QueueName(url))
	if err != nil {
		return nil, err
	}
	shown := map[string]string{}
	for _, setting := range catalog.Settings() {
		shown[setting.API()] = setting.Text(&record.Attributes)
	}
	if names[0] != "All" && names[0] != "ChasquiStoredBytes" {
		return shown, nil
	}
	ctx, cancel := context.WithTimeout(ctx, CountTimeout)
	defer cancel()
	return shown, f.Tell(func(c *partitions.Client) error {
		stats, err := c.Stats(ctx, record)
		shown["ApproximateNumberOfMessages"] = strconv.Itoa(stats.Visible + stats.InFlight + stats.Delayed)
		shown["ChasquiStoredBytes"] = strconv.FormatInt(stats.Bytes, 10)
		return err
	})
}

// QueueTags implements consequence.Service.
func (f AdminFacts) QueueTags(ctx context.Context, url string) (map[string]string, error) {
	record, err := f.record(ctx, QueueName(url))
	if err != nil {
		return nil, err
	}
	return record.Tags, nil
}

// DeadLetterSources implements consequence.Service. One page of them is enough to ask about.
func (f AdminFacts) DeadLetterSources(ctx context.Context, url string) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, AdminTimeout)
	defer cancel()
	names, _, err := f.Client.ListSources(ctx, f.Account, QueueName(url), "", metadata.ListLimitMax)
	for i := range names {
		names[i] = f.Account + "/" + names[i]
	}
	return names, err
}

// Scan implements consequence.Service. It only tells whether a queue keeps any deleted message.
func (f AdminFacts) Scan(ctx context.Context, url string, scan *peek.Scan) (*peek.Page, error) {
	if scan.State != peek.Deleted {
		return nil, errors.ErrUnsupported
	}
	record, err := f.record(ctx, QueueName(url))
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, CountTimeout)
	defer cancel()
	page := &peek.Page{Progress: peek.Progress{Done: true}}
	return page, f.Tell(func(c *partitions.Client) error {
		query := queue.ScanQuery{Limit: 1, NoBodies: true, States: queue.OnlyDeleted}
		kept, err := c.First(ctx, record, partitions.Cursor{}, query)
		page.Messages = make([]peek.Message, len(kept))
		return err
	})
}

// SNSAttributes implements consequence.Service. It returns only the stored settings.
func (f AdminFacts) SNSAttributes(ctx context.Context, arn, _ string) (shown map[string]string, err error) {
	topic, id, isSubscription := strings.Cut(strings.TrimPrefix(arn, f.topicARN("")), ":")
	name := catalog.TopicRecord(topic)
	if isSubscription {
		name = catalog.SubscriptionRecord(topic, id)
	}
	record, err := f.record(ctx, name)
	if err != nil {
		return nil, err
	}
	err = json.Unmarshal([]byte(record.Attributes.Topic), &shown)
	return shown, err
}

// topicARN returns an ARN without a region, which only the frontends know.
func (f AdminFacts) topicARN(topic string) string { return "arn:aws:sns::" + f.Account + ":" + topic }

// Subscriptions implements consequence.Service.
func (f AdminFacts) Subscriptions(ctx context.Context) (all []consequence.Subscription, err error) {
	ctx, cancel := context.WithTimeout(ctx, AdminTimeout)
	defer cancel()
	for after, more := "", true; more; more = after != "" {
		var names []string
		names, after, err = f.Client.ListQueues(ctx, f.Account, catalog.SubscriptionRecord("", ""), after,
			metadata.ListLimitMax)
		if err != nil {
			return nil, err
		}
		for _, name := range names {
			topic, id := catalog.ParseTopicRecord(name)
			one := consequence.Subscription{ARN: f.topicARN(topic) + ":" + id, TopicARN: f.topicARN(topic)}
			shown, err := f.SNSAttributes(ctx, one.ARN, "")
			if err != nil && !errors.Is(err, consequence.ErrNotFound) {
				return nil, err
			}
			one.Endpoint = shown["Endpoint"]
			all = append(all, one)
		}
	}
	return all, nil
}
