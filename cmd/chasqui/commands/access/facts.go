package access

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sns"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"chasqui/cmd/chasqui/cli"
	"chasqui/frontend/consequence"
	"chasqui/frontend/peek"
)

// Facts implements consequence.Service with the APIs of SQS and SNS.
type Facts struct {
	connection *Connection

	mu          sync.Mutex // guards unavailable
	unavailable error
}

// Facts returns a source of facts that uses the connection.
func (c *Connection) Facts() *Facts { return &Facts{connection: c} }

// Unavailable returns the first error that says that the service did not respond, or nil.
func (f *Facts) Unavailable() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.unavailable
}

// note takes an error of Connection.Explain or nil, and returns it as a review expects it.
func (f *Facts) note(err error) error {
	switch cli.ExitCode(err, 0) {
	case cli.ExitNotFound:
		return fmt.Errorf("%w: %w", consequence.ErrNotFound, err)
	case cli.ExitUnavailable:
		f.mu.Lock()
		defer f.mu.Unlock()
		if f.unavailable == nil {
			f.unavailable = err
		}
	}
	return err
}

// QueueAttributes implements consequence.Service.
func (f *Facts) QueueAttributes(ctx context.Context, url string, names ...string) (map[string]string, error) {
	if strings.HasPrefix(url, "arn:") {
		url = f.connection.URLInAccount(AccountInARN(url), QueueName(url))
	}
	asked := make([]types.QueueAttributeName, len(names))
	for i, name := range names {
		asked[i] = types.QueueAttributeName(name)
	}
	shown, err := f.connection.Attributes(ctx, &url, asked...)
	if HasCode(err, "InvalidAttributeName") {
		return nil, nil
	}
	return shown, f.note(err)
}

// QueueTags implements consequence.Service.
func (f *Facts) QueueTags(ctx context.Context, url string) (map[string]string, error) {
	got, err := f.connection.ListQueueTags(ctx, &sqs.ListQueueTagsInput{QueueUrl: &url})
	if err != nil {
		return nil, f.note(f.connection.Explain("list the tags of "+QueueName(url), err))
	}
	return got.Tags, nil
}

// DeadLetterSources implements consequence.Service.
func (f *Facts) DeadLetterSources(ctx context.Context, url string) (urls []string, err error) {
	request := &sqs.ListDeadLetterSourceQueuesInput{QueueUrl: &url, MaxResults: aws.Int32(ListedMax)}
	for pages := sqs.NewListDeadLetterSourceQueuesPaginator(f.connection, request); pages.HasMorePages(); {
		page, err := pages.NextPage(ctx)
		if err != nil {
			return nil, f.note(f.connection.Explain("list the sources of "+QueueName(url), err))
		}
		urls = append(urls, page.QueueUrls...)
	}
	return urls, nil
}

// Scan implements consequence.Service.
func (f *Facts) Scan(ctx context.Context, url string, scan *peek.Scan) (*peek.Page, error) {
	page, err := f.connection.Inspect(url).Scan(ctx, scan)
	return page, f.note(err)
}

// subscriptionARNParts is the number of parts of a subscription's ARN, which adds an ID to that of its topic.
const subscriptionARNParts = arnParts + 1

// SNSAttributes implements consequence.Service.
func (f *Facts) SNSAttributes(ctx context.Context, arn, include string) (map[string]string, error) {
	c := f.connection
	withHeader := func(o *sns.Options) {
		if include != "" {
			o.APIOptions = append(o.APIOptions, smithyhttp.SetHeaderValue(consequence.IncludeHeader, include))
		}
	}
	if len(strings.Split(arn, ":")) == subscriptionARNParts {
		request := &sns.GetSubscriptionAttributesInput{SubscriptionArn: &arn}
		got, err := c.Topics.GetSubscriptionAttributes(ctx, request, withHeader)
		if err != nil {
			return nil, f.note(c.Explain("read the subscription", err))
		}
		return got.Attributes, nil
	}
	got, err := c.Topics.GetTopicAttributes(ctx, &sns.GetTopicAttributesInput{TopicArn: &arn}, withHeader)
	if err != nil {
		return nil, f.note(c.Explain("read topic "+QueueName(arn), err))
	}
	return got.Attributes, nil
}

// Subscriptions implements consequence.Service.
func (f *Facts) Subscriptions(ctx context.Context) (all []consequence.Subscription, err error) {
	for pages := sns.NewListSubscriptionsPaginator(f.connection.Topics, nil); pages.HasMorePages(); {
		page, err := pages.NextPage(ctx)
		if lacksSNS(err) {
			return nil, nil
		}
		if err != nil {
			return nil, f.note(f.connection.Explain("list the subscriptions", err))
		}
		for _, one := range page.Subscriptions {
			all = append(all, consequence.Subscription{ARN: aws.ToString(one.SubscriptionArn),
				TopicARN: aws.ToString(one.TopicArn), Endpoint: aws.ToString(one.Endpoint)})
		}
	}
	return all, nil
}

// lacksSNS reports whether an error of the SDK comes from an emulator that has only queues.
func lacksSNS(err error) bool {
	response, responded := errors.AsType[*smithyhttp.ResponseError](err)
	isUnknownPath := responded && response.HTTPStatusCode() == http.StatusNotFound
	return isUnknownPath || HasCode(err, "InvalidAction", "MissingAction", "UnknownOperationException")
}
