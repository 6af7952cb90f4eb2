package access

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	awsmiddleware "github.com/aws/aws-sdk-go-v2/aws/middleware"
	"github.com/aws/aws-sdk-go-v2/service/sns"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/aws/smithy-go"
	"github.com/aws/smithy-go/middleware"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"chasqui/cmd/chasqui/cli"
	"chasqui/frontend/protocol"
	"chasqui/node"
	"chasqui/node/rpc"
)

// AttemptsMax is how often a request is tried in all; the SDK knows which errors are worth it.
const AttemptsMax = 3

// Connection is a client of the service. Its methods return errors that say what to do.
type Connection struct {
	*sqs.Client
	Topics   *sns.Client
	endpoint string
	aliases  []string // other URLs of the endpoint
	// urlBase is what precedes the account in the URLs that the service returns, or nil if none has been seen.
	urlBase atomic.Pointer[string]
	// isReviewed says that the command may make changes that lose messages; see review.go.
	isReviewed atomic.Bool
}

// Connect returns a client for requests that may wait for messages.
func (s *Service) Connect(wait time.Duration) *Connection {
	credentials := aws.Credentials{AccessKeyID: s.AccessKey, SecretAccessKey: s.SecretKey, SessionToken: s.SessionToken}
	client := sdkClient{&http.Client{Timeout: s.Timeout + wait}}
	if s.Transport != nil {
		client.Transport = s.Transport
	}
	keys := aws.CredentialsProviderFunc(func(context.Context) (aws.Credentials, error) { return credentials, nil })
	c := &Connection{endpoint: s.Endpoint, aliases: s.aliases}
	options := []func(*middleware.Stack) error{c.requireReview}
	c.Client = sqs.New(sqs.Options{
		BaseEndpoint: &s.Endpoint, Region: s.Region, Credentials: keys, HTTPClient: client, RetryMaxAttempts: AttemptsMax,
		APIOptions: options,
	})
	c.Topics = s.connectTopics(keys, client, options)
	return c
}

// sdkClient hides the method WriteTo of the SDK's bodies. The SDK closes a body when the answer begins, and WriteTo
// then fails with io.EOF. If net/http still looks for the end of that body, it closes the connection during the
// answer. The SDK would repeat the request, and the messages of the first answer would stay in flight unseen.
type sdkClient struct{ *http.Client }

// Do implements aws.HTTPClient.
func (c sdkClient) Do(r *http.Request) (*http.Response, error) {
	if _, ok := r.Body.(io.WriterTo); ok && r.Body != http.NoBody {
		r.Body = struct{ io.ReadCloser }{r.Body}
	}
	return c.Client.Do(r)
}

// CallerAccount returns the account of the access key, or "" if the endpoint does not also answer for STS as chasqui's
// does.
func (c *Connection) CallerAccount(ctx context.Context) string {
	o := c.Options()
	caller, err := sts.New(sts.Options{
		BaseEndpoint: &c.endpoint, Region: o.Region, Credentials: o.Credentials, HTTPClient: o.HTTPClient,
		RetryMaxAttempts: 1,
	}).GetCallerIdentity(ctx, nil)
	if err != nil {
		return ""
	}
	return aws.ToString(caller.Account)
}

// queuesAtOnce is how many queues the service is asked about at a time.
const queuesAtOnce = 32

// ForEach calls f with the place of each queue, some at a time, until one fails.
func ForEach[T any](ctx context.Context, queues []T, f func(ctx context.Context, i int) error) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	node.NewTasks(ctx).Each("ask about queues", queuesAtOnce, func(first int) {
		for i := first; i < len(queues) && ctx.Err() == nil; i += queuesAtOnce {
			if err := f(ctx, i); err != nil {
				fail(err)
			}
		}
	})
	return context.Cause(ctx)
}

const (
	adviceOnMissing = "create it with chasqui queue create; queue ls lists all queues, and queue ls --deleted lists " +
		"those that can be restored"
	AdviceOnMissingTopic = "create it with chasqui topic create; topic ls lists all topics"
)

// advice is what to do about an error of the API, by its code.
var advice = map[string]string{
	"AWS.SimpleQueueService.NonExistentQueue": adviceOnMissing,
	"QueueDoesNotExist":                       adviceOnMissing,
	"QueueAlreadyExists":                      "inspect it with chasqui queue show, or change it with chasqui queue set",
	"QueueNameExists":                         "inspect it with chasqui queue show, or change it with chasqui queue set",
	"NotFound":                                AdviceOnMissingTopic,
	"InvalidClientTokenId": "the service does not know the access key. If the environment (AWS_ACCESS_KEY_ID) has the " +
		"key of another service, unset it or select a context with -c; chasqui context ls lists the contexts. " +
		"A chasqui server with --auth off accepts any key",
	"SignatureDoesNotMatch": "pass the secret key that belongs to the access key, " +
		"with --secret-key or AWS_SECRET_ACCESS_KEY",
}

// ErrDeletedRecently means that a queue cannot be created yet.
var ErrDeletedRecently = errors.New("try again when the name of the deleted queue is free")

// Explain says in one line what went wrong with a request about something, and what can be done. It returns nil
// if err is nil.
func (c *Connection) Explain(what string, err error) error {
	if err == nil {
		return nil
	}
	var api smithy.APIError
	status := 0
	if answer, ok := errors.AsType[*smithyhttp.ResponseError](err); ok {
		status = answer.HTTPStatusCode()
	}
	known := errors.As(err, &api) && api.ErrorCode() != unknownError
	switch {
	case errors.Is(err, errUnreviewed):
		return fmt.Errorf("%s: %w", what, errUnreviewed)
	case status >= http.StatusInternalServerError && !known:
		return cli.Unavailable("%s: %s responded with HTTP status %d", what, c.endpoint, status)
	case status != 0 && !known:
		return cli.Unavailable("%s: the server at %s is not an SQS service (HTTP status %d): check --endpoint",
			what, c.endpoint, status)
	case known:
		rejection := &Rejection{What: what, Code: api.ErrorCode(), Message: api.ErrorMessage()}
		rejection.Advice = adviceOn(rejection.Code, rejection.Message)
		switch {
		case NoSuchQueue[rejection.Code]:
			return cli.NotFound("%w", rejection)
		case strings.HasSuffix(rejection.Code, "QueueDeletedRecently"):
			return fmt.Errorf("%w: %w", rejection, ErrDeletedRecently)
		case status == http.StatusPreconditionFailed:
			return fmt.Errorf("%w: %w", rejection, ErrChanged)
		case status >= http.StatusInternalServerError:
			return cli.Unavailable("%w", rejection)
		}
		return rejection
	case errors.Is(err, syscall.ECONNREFUSED):
		return cli.Unavailable("no service is listening at %s: start one with \"chasqui dev\", "+
			"or specify another with --endpoint", c.endpoint)
	case errors.Is(err, context.Canceled):
		return fmt.Errorf("%s: interrupted: %w", what, context.Canceled)
	default:
		if request := (*url.Error)(nil); errors.As(err, &request) {
			err = request.Err // the rest names parts of the SDK
		}
		reason := rpc.Reason(err)
		if dial, ok := errors.AsType[*net.OpError](err); ok && dial.Op == "dial" && dial.Timeout() {
			reason += ": specify another machine with --endpoint, or raise --timeout"
		}
		if errors.Is(err, http.ErrSchemeMismatch) {
			reason = "the server does not use TLS: use http:// in --endpoint"
		}
		return cli.Unavailable("%s: no answer from %s: %s", what, c.endpoint, reason)
	}
}

// refused reports whether an error of one attempt certainly means that the request had no effect.
func refused(err error) bool {
	var answer *smithyhttp.ResponseError
	// The SDK also reports a request without a response as a ResponseError, with the status 0.
	if errors.As(err, &answer) && answer.HTTPStatusCode() != 0 {
		status := answer.HTTPStatusCode()
		if status == http.StatusServiceUnavailable {
			return protocol.OutcomeOf(answer.Response.Header) == protocol.OutcomeNotCarriedOut
		}
		return status >= http.StatusMultipleChoices && status < http.StatusInternalServerError
	}
	network, ok := errors.AsType[*net.OpError](err)
	return ok && network.Op == "dial"
}

// IsRejection reports whether an error of Explain means that the service has responded, and rejects the request.
func IsRejection(ctx context.Context, err error) bool {
	return err != nil && ctx.Err() == nil && cli.ExitCode(err, 0) != cli.ExitUnavailable
}

// Attempts notes whether one of the attempts of a request may have had an effect. The error after the last one does not
// say what became of those before.
type Attempts struct {
	aws.Retryer
	unknown bool
}

// Watch is an option of the request.
func (a *Attempts) Watch(o *sqs.Options) { a.Retryer, o.Retryer = o.Retryer, a }

// IsErrorRetryable is asked after each attempt that brought an error.
func (a *Attempts) IsErrorRetryable(err error) bool {
	a.unknown = a.unknown || !refused(err)
	return a.Retryer.IsErrorRetryable(err)
}

// MayHaveWorked reports whether the request may have had an effect though the last attempt brought an error.
func (a *Attempts) MayHaveWorked(last error) bool { return a.unknown || !refused(last) }

// unknownError is the code that the SDK gives an answer without one.
const unknownError = "UnknownError"

// NoSuchQueue has the codes that say that there is no such queue, or no such topic.
var NoSuchQueue = map[string]bool{"AWS.SimpleQueueService.NonExistentQueue": true, "QueueDoesNotExist": true,
	"NotFound": true}

// BatchError makes an error of the entries of a batch that failed, nil if there are none. result is the
// ResultMetadata of the response.
func BatchError(done string, entries []types.BatchResultErrorEntry, result middleware.Metadata) error {
	if len(entries) == 0 {
		return nil
	}
	code, message := aws.ToString(entries[0].Code), aws.ToString(entries[0].Message)
	failed, were, first := fmt.Sprintf("%d messages", len(entries)), "were", "; first error: "
	if len(entries) == 1 {
		failed, were, first = "1 message", "was", ": "
	}
	reason := fmt.Sprintf("%s%s%s (%s)", done, first, message, code)
	if more := adviceOn(code, message); more != "" {
		reason += ": " + more
	}
	var header http.Header
	if response, ok := awsmiddleware.GetRawResponse(result).(*smithyhttp.Response); ok {
		header = response.Header
	}
	for _, entry := range entries {
		outcome := protocol.EntryOutcomeOf(header, aws.ToString(entry.Id))
		if !entry.SenderFault && outcome != protocol.OutcomeNotCarriedOut {
			return cli.Unknown("%s may or may not have been %s", failed, reason)
		}
	}
	if longDelay.isIn(message) {
		return cli.Misused("%s %s not %s", failed, were, reason)
	}
	return fmt.Errorf("%s %s not %s", failed, were, reason)
}
