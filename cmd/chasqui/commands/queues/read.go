package queues

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	"github.com/aws/smithy-go"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/cmd/chasqui/queuefile"
)

// queueExport is what a command has read of the queues of a service.
type queueExport struct {
	*access.Connection
	progress       *cli.Progress
	exported       []queuefile.Queue
	exportedTopics []queuefile.Topic
	warnings       map[string][]string // with the names of the queues that each is about
	// hidesURLs says that the export must have no tokens (tokens.go).
	hidesURLs bool
	// lacksTokens says that the export should have tokens, but the service has hidden some.
	lacksTokens bool
	// refused is the last error by which the service refused to show a queue or its tags, nil if there was none.
	refused error
}

// readQueues reads the queues of a service whose names begin with prefix.
func readQueues(ctx context.Context, g *cli.Global, c *access.Connection, prefix string) (*queueExport, error) {
	progress := cli.NewProgress(g, "exported")
	e := &queueExport{Connection: c, progress: progress, warnings: map[string][]string{}}
	urls, err := e.Queues(ctx, prefix)
	if err == nil {
		err = e.export(ctx, urls)
	}
	return e, errors.Join(err, progress.Clear())
}

// warn says what is missing.
func (e *queueExport) warn(g *cli.Global) error {
	for _, text := range slices.Sorted(maps.Keys(e.warnings)) {
		if _, err := fmt.Fprintf(g.Stderr, "warning: %s: %s\n", cli.Plain(text), cli.Plain(someOf(e.warnings[text]))); err !=
			nil {
			return err
		}
	}
	return nil
}

// export reads the queues with these URLs, and then the dead-letter queues that are not among them.
func (e *queueExport) export(ctx context.Context, queues []string) error {
	done, asked := atomic.Int64{}, map[string]bool{}
	for missing := "deleted during the export"; len(queues) >
		0; missing = "missing dead-letter queues, which queue apply will create" {
		shown, total := make([]shownQueue, len(queues)), len(asked)+len(queues)
		err := access.ForEach(ctx, queues, func(ctx context.Context, i int) error {
			shown[i] = e.ask(ctx, queues[i])
			if err := shown[i].err; err != nil && !isRefusal(err) {
				return e.Explain("export "+shown[i].name, err)
			}
			return e.progress.Show(int(done.Add(1)), total)
		})
		if err != nil {
			return err
		}
		for i := range shown {
			asked[shown[i].name] = true
			e.add(&shown[i], missing)
		}
		queues = nil
		for i := range e.exported {
			if target := e.exported[i].DeadLetter; target != nil && !asked[target.Name] {
				asked[target.Name] = true
				queues = append(queues, target.Name)
			}
		}
	}
	if len(e.exported) == 0 {
		return e.refused
	}
	return nil
}

// shownQueue is what the service shows of a queue.
type shownQueue struct {
	name             string
	attributes, tags map[string]string
	// err is why the tags are missing, or also the attributes.
	err error
}

// ask asks the service for a queue, which is given by its name or URL.
func (e *queueExport) ask(ctx context.Context, queue string) shownQueue {
	q, url := shownQueue{name: access.QueueName(queue)}, &queue
	if !strings.Contains(queue, "://") {
		found, err := e.GetQueueUrl(ctx, &sqs.GetQueueUrlInput{QueueName: &queue}, new(patience).watch)
		if q.err = err; err != nil {
			return q
		}
		url = found.QueueUrl
	}
	all := []types.QueueAttributeName{types.QueueAttributeNameAll}
	attributes, err := e.GetQueueAttributes(ctx, &sqs.GetQueueAttributesInput{QueueUrl: url, AttributeNames: all},
		new(patience).watch)
	if q.err = err; err != nil {
		return q
	}
	q.attributes = attributes.Attributes
	tags, err := e.ListQueueTags(ctx, &sqs.ListQueueTagsInput{QueueUrl: url}, new(patience).watch)
	if q.err = err; err == nil {
		q.tags = tags.Tags
	}
	return q
}

// add declares a queue, or warns that it is missing.
func (e *queueExport) add(q *shownQueue, missing string) {
	warn := func(format string, values ...any) {
		text := fmt.Sprintf(format, values...)
		e.warnings[text] = append(e.warnings[text], q.name)
	}
	code, _ := refusalOf(q.err)
	if access.NoSuchQueue[code] {
		warn("%s", missing)
		return
	}
	if q.err != nil {
		e.refused = e.Explain("export "+q.name, q.err)
	}
	if q.attributes == nil {
		warn("skipped, because the service denies access to them (%s)", code)
		return
	}
	if err := queuefile.CheckName(q.name); err != nil {
		warn("skipped, because their names are not valid in SQS")
		return
	}
	if q.err != nil {
		warn("skipped the tags, because the service rejects ListQueueTags (%s)", code)
	}
	declared, leftOut := queuefile.Describe(q.name, access.AccountInARN(q.attributes["QueueArn"]), q.attributes, q.tags)
	for _, text := range leftOut {
		warn("skipped %s", text)
	}
	if key := declared.Attributes["KmsMasterKeyId"]; key != "" && key != awsOwnedKey {
		warn("encrypted with the KMS key %s, which a destination with --kms also needs", key)
	}
	if declared.Attributes[ourPrefix+"PushUrl"] != "" {
		warn("these queues push messages. If they have a ChasquiPushSecret or ChasquiPushKey, set it again, " +
			"because it cannot be exported")
	}
	if declared.Attributes[sourceAttribute] != "" {
		warn("these queues fetch from a source. Set their ChasquiSourceKey again, because it cannot be exported")
	}
	if declared.Attributes[ourPrefix+"WebhookFormat"] != "" || declared.Attributes[ourPrefix+"WebhookHeaders"] != "" {
		warn("these queues have webhooks. Recreate their URLs (chasqui queue webhook)")
	}
	e.exported = append(e.exported, declared)
}

// awsOwnedKey is a KMS key that every account has.
const awsOwnedKey = "alias/aws/sqs"

// someOf names queues in a warning.
func someOf(names []string) string {
	slices.Sort(names)
	return cli.List(names)
}

// refusals are the codes by which a service says that the caller may not carry out an action, or that there is no such
// action.
var refusals = map[string]bool{
	"AccessDenied": true, "AccessDeniedException": true, "InvalidAction": true, "UnknownOperationException": true,
	"UnsupportedOperation": true,
}

// isRefusal reports whether a service does not show a queue or its tags, but may show others.
func isRefusal(err error) bool {
	code, status := refusalOf(err)
	return access.NoSuchQueue[code] || refusals[code] || status == http.StatusNotFound ||
		status == http.StatusNotImplemented
}

// refusalOf returns the code and the HTTP status of an error of the API.
func refusalOf(err error) (code string, status int) {
	if api, ok := errors.AsType[smithy.APIError](err); ok {
		code = api.ErrorCode()
	}
	if answer, ok := errors.AsType[*smithyhttp.ResponseError](err); ok {
		status = answer.HTTPStatusCode()
	}
	return code, status
}

// patience repeats a request for as long as the service asks for fewer requests. AWS takes only some about tags in a
// second.
type patience struct {
	aws.Retryer
	failures int
}

// watch is an option of the request.
func (p *patience) watch(o *sqs.Options) { p.Retryer, o.Retryer = o.Retryer, p }

// MaxAttempts returns 0, which is no limit.
func (p *patience) MaxAttempts() int { return 0 }

// GetRetryToken would end the attempts when many other requests are repeated too.
func (p *patience) GetRetryToken(context.Context, error) (func(error) error, error) {
	return func(error) error { return nil }, nil
}

// IsErrorRetryable is asked after each attempt that brought an error.
func (p *patience) IsErrorRetryable(err error) bool {
	if code, _ := refusalOf(err); throttled[code] {
		return true
	}
	p.failures++
	return p.failures < access.AttemptsMax && p.Retryer.IsErrorRetryable(err)
}

// throttled are the codes by which a service asks for fewer requests.
var throttled = map[string]bool{"RequestThrottled": true, "Throttling": true, "ThrottlingException": true,
	"TooManyRequestsException": true}
