package access

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"strconv"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/queuefile"
	"chasqui/frontend/protocol"
)

// QueueURL returns the URL of a queue given by its name, or by its URL. It rejects a URL of another service.
func (c *Connection) QueueURL(ctx context.Context, name string) (*string, error) {
	if strings.Contains(name, "://") {
		if err := c.checkURL(ctx, name); err != nil {
			return nil, err
		}
		return &name, nil
	}
	found, err := c.GetQueueUrl(ctx, &sqs.GetQueueUrlInput{QueueName: &name})
	if err != nil {
		return nil, c.Explain(name, err)
	}
	c.noteURL(aws.ToString(found.QueueUrl))
	return found.QueueUrl, nil
}

// URLInAccount returns the URL that a queue of an account has.
func (c *Connection) URLInAccount(account, name string) string {
	return strings.TrimSuffix(c.endpoint, "/") + "/" + account + "/" + name
}

// SourceURL is QueueURL for other hosts. The service may write an address into its URLs that no other host reaches. So
// it is replaced by the address of the connection, unless the service then does not know its queue.
func (c *Connection) SourceURL(ctx context.Context, name string) (string, error) {
	found, err := c.QueueURL(ctx, name)
	if err != nil {
		return "", err
	}
	source, err := url.Parse(*found)
	if err != nil {
		return "", err
	}
	endpoint, err := url.Parse(c.endpoint)
	if err != nil || source.Host == endpoint.Host {
		return *found, err
	}
	source.Scheme, source.Host = endpoint.Scheme, endpoint.Host
	reached := source.String()
	if _, err := c.Attributes(ctx, &reached, types.QueueAttributeNameQueueArn); cli.ExitCode(err, 0) == cli.ExitNotFound {
		return *found, nil
	}
	return reached, nil
}

// QueueMeant is QueueURL for a name that a person has typed. The error says which queue was probably meant.
func (c *Connection) QueueMeant(ctx context.Context, name string) (*string, error) {
	found, err := c.QueueURL(ctx, name)
	if cli.ExitCode(err, 0) != cli.ExitNotFound {
		return found, err
	}
	page, failed := c.ListQueues(ctx, &sqs.ListQueuesInput{MaxResults: aws.Int32(ListedMax)})
	if failed != nil {
		return nil, err // the caller may have no right to list them
	}
	var names []string
	for _, url := range page.QueueUrls {
		names = append(names, QueueName(url))
	}
	meant := cli.Nearest(name, names)
	if meant == "" {
		return nil, err
	}
	if rejection, ok := errors.AsType[*Rejection](err); ok { // do not advise to create the typo
		err = &Rejection{What: rejection.What, Code: rejection.Code, Message: rejection.Message}
	}
	return nil, cli.NotFound("%w: did you mean %s?", err, meant)
}

// QueueARN returns the ARN of a queue given by name or URL.
func (c *Connection) QueueARN(ctx context.Context, name string) (*string, error) {
	url, err := c.QueueURL(ctx, name)
	if err != nil {
		return nil, err
	}
	attributes, err := c.Attributes(ctx, url, types.QueueAttributeNameQueueArn)
	return aws.String(attributes["QueueArn"]), err
}

// QueueName returns the name in a queue's URL or ARN.
func QueueName(urlOrARN string) string {
	return urlOrARN[strings.LastIndexAny(urlOrARN, "/:")+1:]
}

// AccountOf returns the account in a queue's URL.
func AccountOf(url string) string {
	parts := strings.Split(url, "/")
	return parts[max(0, len(parts)-2)]
}

// AccountInARN returns the account in a queue's ARN, "" if there is none.
func AccountInARN(arn string) string {
	if parts := strings.Split(arn, ":"); len(parts) == arnParts {
		return parts[arnParts-2]
	}
	return ""
}

// arnParts is the number of parts of a queue's ARN: arn:aws:sqs:REGION:ACCOUNT:NAME.
const arnParts = 6

// Attributes returns a queue's attributes, all of them if none are named.
func (c *Connection) Attributes(ctx context.Context, url *string,
	names ...types.QueueAttributeName) (map[string]string, error) {
	if len(names) == 0 {
		names = []types.QueueAttributeName{types.QueueAttributeNameAll}
	}
	got, err := c.GetQueueAttributes(ctx, &sqs.GetQueueAttributesInput{QueueUrl: url, AttributeNames: names})
	if err != nil {
		return nil, c.Explain(QueueName(*url), err)
	}
	return got.Attributes, nil
}

const RedrivePolicyAttribute = string(types.QueueAttributeNameRedrivePolicy)

// Counts are how many messages a queue has: visible, in flight, and delayed.
type Counts [3]string

// Count asks the service for the counts of a queue.
func (c *Connection) Count(ctx context.Context, url string) (Counts, error) {
	const visible, inFlight, delayed = types.QueueAttributeNameApproximateNumberOfMessages,
		types.QueueAttributeNameApproximateNumberOfMessagesNotVisible,
		types.QueueAttributeNameApproximateNumberOfMessagesDelayed
	got, err := c.Attributes(ctx, &url, visible, inFlight, delayed)
	return Counts{got[string(visible)], got[string(inFlight)], got[string(delayed)]}, err
}

// Total returns about how many messages a queue has, 0 if that is not known.
func (c *Connection) Total(ctx context.Context, url string) (all int) {
	counted, err := c.Count(ctx, url)
	if err != nil {
		return 0 // the caller may have no right to count them
	}
	for _, text := range counted {
		n, _ := strconv.Atoi(text) // which the service has written
		all += n
	}
	return all
}

// ListedMax is the most queues of one answer (SQS).
const ListedMax = 1000

// Queues returns the URLs of all queues whose names begin with prefix.
func (c *Connection) Queues(ctx context.Context, prefix string) (urls []string, err error) {
	request := sqs.ListQueuesInput{MaxResults: aws.Int32(ListedMax)}
	if prefix != "" {
		request.QueueNamePrefix = &prefix
	}
	for pages := sqs.NewListQueuesPaginator(c, &request); pages.HasMorePages(); {
		page, err := pages.NextPage(ctx)
		if err != nil {
			return nil, c.Explain("list queues", err)
		}
		urls = append(urls, page.QueueUrls...)
	}
	return urls, nil
}

// RetentionAttribute says how long a queue keeps messages. A dead-letter queue that a command creates gets
// DeadLetterRetention, the most that SQS takes: the time that a message has spent in its source counts too.
const RetentionAttribute, DeadLetterRetention = "MessageRetentionPeriod", "1209600"

// ImplicitRetention is the option of Create for a queue with DeadLetterRetention. The queue then also accepts a later
// CreateQueue with the default retention.
func ImplicitRetention(o *sqs.Options) {
	o.APIOptions = append(o.APIOptions, smithyhttp.SetHeaderValue(protocol.ImplicitRetentionHeader, "true"))
}

// ProvideDeadLetterQueue returns the ARN of a queue, which it creates if there is none.
func (c *Connection) ProvideDeadLetterQueue(ctx context.Context, name string) (*string, error) {
	arn, err := c.QueueARN(ctx, name)
	if cli.ExitCode(err, 0) != cli.ExitNotFound || strings.Contains(name, "://") {
		return arn, err
	}
	_, refusal := c.Create(ctx, name, map[string]string{RetentionAttribute: DeadLetterRetention}, nil, ImplicitRetention)
	if arn, err = c.QueueARN(ctx, name); err != nil { // another client may have created the queue first
		return nil, cmp.Or(refusal, err)
	}
	return arn, nil
}

// WithDeadLetterQueue calls link with the ARN of a dead-letter queue, which it creates if there is none.
//
// A creation cannot be undone, because the name of a deleted queue is blocked for a minute. So link is first called
// with the ARN that the queue would have. chasqui reports the missing queue only if it has no other objection.
func (c *Connection) WithDeadLetterQueue(ctx context.Context, name string, link func(arn string) error) error {
	arn, err := c.QueueARN(ctx, name)
	if err == nil {
		return link(*arn)
	}
	if cli.ExitCode(err, 0) != cli.ExitNotFound || strings.Contains(name, "://") {
		return err
	}
	if err := queuefile.CheckName(name); err != nil {
		return fmt.Errorf("the dead-letter queue: %w", err)
	}
	if account := c.CallerAccount(ctx); account != "" {
		err := link("arn:aws:sqs:" + c.Options().Region + ":" + account + ":" + name)
		if err != nil && cli.ExitCode(err, 0) != cli.ExitNotFound && !HasCause(err, missingTarget) {
			return err
		}
	}
	if arn, err = c.ProvideDeadLetterQueue(ctx, name); err != nil {
		return err
	}
	return link(*arn)
}

// Create creates a queue, a FIFO queue if the name ends so, and returns its URL.
func (c *Connection) Create(ctx context.Context, name string, attributes, tags map[string]string,
	options ...func(*sqs.Options)) (string, error) {
	if strings.HasSuffix(name, ".fifo") && attributes["FifoQueue"] == "" {
		if attributes = maps.Clone(attributes); attributes == nil {
			attributes = map[string]string{}
		}
		attributes["FifoQueue"] = "true"
	}
	request := &sqs.CreateQueueInput{QueueName: &name, Attributes: attributes, Tags: tags}
	created, err := c.CreateQueue(ctx, request, options...)
	if err != nil {
		return "", c.Explain("create queue "+name, err)
	}
	return *created.QueueUrl, nil
}
