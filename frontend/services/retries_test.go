package services_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/sns"
	snstypes "github.com/aws/aws-sdk-go-v2/service/sns/types"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/aws/smithy-go"
	"github.com/stretchr/testify/require"

	"chasqui/backend"
	"chasqui/backend/partitions"
	"chasqui/backend/queue"
	"chasqui/frontend/apierror"
	"chasqui/frontend/bulkhead"
	"chasqui/frontend/encryption"
	"chasqui/frontend/frontendtest"
	"chasqui/frontend/rates"
	"chasqui/frontend/services/servicetest"
	"chasqui/metadata"
	"chasqui/node/rpc"
)

// sdkWorld has queues and topics, and clients with the standard retryer of AWS, which does not wait here.
type sdkWorld struct {
	*servicetest.Server
	w      *servicetest.World
	config aws.Config
	// latest is the header of the latest answer.
	latest http.Header
	// waits lets clients see x-amz-retry-after, so that they wait before a retry.
	waits bool
}

func (s *sdkWorld) Do(r *http.Request) (*http.Response, error) {
	answer := httptest.NewRecorder()
	r.Host = r.URL.Host
	s.ServeHTTP(answer, r)
	response := answer.Result()
	s.latest = http.Header{}
	for name, values := range response.Header {
		s.latest[http.CanonicalHeaderKey(name)] = values
	}
	response.Header = s.latest.Clone()
	if !s.waits {
		response.Header.Del("x-amz-retry-after")
	}
	return response, nil
}

const hookSecret = "a-secret-that-is-long-enough-for-a-webhook"

func newSDKWorld(t *testing.T) *sdkWorld {
	w, c, topic := servicetest.NewTopic(t, "t")
	c.SubscribeQueue(topic, "q")
	c.SetAttribute("q", "ChasquiWebhookSecret", hookSecret)
	c.Topic("CreateTopic", append(servicetest.WithAttributes("FifoTopic", "true", "ContentBasedDeduplication", "true"),
		"Name", "t.fifo")...)
	s := &sdkWorld{Server: c, w: w}
	s.config = aws.Config{Region: frontendtest.Region, BaseEndpoint: new("http://localhost"), HTTPClient: s,
		Credentials: credentials.NewStaticCredentialsProvider(testAccount, "secret", ""),
		Retryer: func() aws.Retryer {
			return retry.NewStandard(func(o *retry.StandardOptions) {
				o.Backoff = retry.BackoffDelayerFunc(func(int, error) (time.Duration, error) { return 0, nil })
			})
		}}
	return s
}

// codesOfRustSDK are the throttling and transient errors that the SDK for Rust lists. Its debug builds assert that no
// other error has x-amz-retry-after.
var codesOfRustSDK = strings.Fields(`Throttling ThrottlingException ThrottledException RequestThrottledException
	TooManyRequestsException ProvisionedThroughputExceededException TransactionInProgressException RequestLimitExceeded
	BandwidthLimitExceeded LimitExceededException RequestThrottled SlowDown PriorRequestNotComplete
	EC2ThrottledException RequestTimeout RequestTimeoutException`)

// requireRetried makes a call that fails. Log shippers switch the retries of their SDK off, and retry only after a
// status 5xx or a response with x-amz-retry-after.
func requireRetried[In, Out, Option any](s *sdkWorld, call func(context.Context, In, ...Option) (Out, error), in In) {
	s.T.Helper()
	_, err := call(s.T.Context(), in)
	require.ErrorAs(s.T, err, new(*retry.MaxAttemptsError), "%T", in)
	require.NotEmpty(s.T, s.latest.Get("Retry-After"), "%T: %v", in, err)
	var rejection smithy.APIError
	require.ErrorAs(s.T, err, &rejection)
	if slices.Contains(codesOfRustSDK, rejection.ErrorCode()) {
		require.Equal(s.T, "1000", s.latest.Get("x-amz-retry-after"), "%T: %v", in, err)
	} else {
		require.Equal(s.T, "ServiceUnavailable", rejection.ErrorCode())
		require.Empty(s.T, s.latest.Get("x-amz-retry-after"), "%T: %v", in, err)
	}
}

func (s *sdkWorld) requireMessagesRetried() {
	queues, topics, q, m := sqs.NewFromConfig(s.config), sns.NewFromConfig(s.config), new("q"), new("m")
	requireRetried(s, queues.SendMessage, &sqs.SendMessageInput{QueueUrl: q, MessageBody: m})
	requireRetried(s, queues.SendMessageBatch, &sqs.SendMessageBatchInput{QueueUrl: q,
		Entries: []types.SendMessageBatchRequestEntry{{Id: m, MessageBody: m}}})
	requireRetried(s, queues.ReceiveMessage, &sqs.ReceiveMessageInput{QueueUrl: q})
	for _, name := range []string{"t", "t.fifo"} {
		arn := new("arn:aws:sns:" + frontendtest.Region + ":" + testAccount + ":" + name)
		requireRetried(s, topics.Publish, &sns.PublishInput{TopicArn: arn, Message: m, MessageGroupId: m})
		requireRetried(s, topics.PublishBatch, &sns.PublishBatchInput{TopicArn: arn,
			PublishBatchRequestEntries: []snstypes.PublishBatchRequestEntry{{Id: m, Message: m, MessageGroupId: m}}})
	}
	hook := s.Posts("q/"+hookSecret, "event")
	require.Contains(s.T, []int{http.StatusTooManyRequests, http.StatusServiceUnavailable}, hook.Status)
	require.NotEmpty(s.T, hook.Header["Retry-After"])
}

func TestSDKsRetryEveryTemporaryRefusal(t *testing.T) {
	for _, refusal := range []error{
		backend.ErrThrottled, backend.CapError("at its cap"), backend.ErrUnavailable, backend.ErrUnknownOutcome,
		fmt.Errorf("%w: %w", backend.ErrUnavailable, &rpc.RemoteError{Code: rpc.CodeOverloaded}),
		fmt.Errorf("%w: %w", backend.ErrUnavailable, bulkhead.ErrFull),
		partitions.ErrOverloaded, partitions.ErrRestoring, partitions.ErrChanged, encryption.ErrUnavailable,
		metadata.ErrUnavailable, &metadata.LevelError{Level: 99}, context.DeadlineExceeded,
	} {
		t.Run(refusal.Error(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSDKWorld(t)
				s.SendCopies("q", "m", 1)
				queues, q, handle := sqs.NewFromConfig(s.config), new("q"), new(s.Receive("q")[0]["ReceiptHandle"].(string))
				s.w.SetRefuse(func(uint16, *queue.Command) error { return refusal })
				s.requireMessagesRetried()
				requireRetried(s, queues.DeleteMessage, &sqs.DeleteMessageInput{QueueUrl: q, ReceiptHandle: handle})
				requireRetried(s, queues.DeleteMessageBatch, &sqs.DeleteMessageBatchInput{QueueUrl: q,
					Entries: []types.DeleteMessageBatchRequestEntry{{Id: q, ReceiptHandle: handle}}})
				requireRetried(s, queues.ChangeMessageVisibilityBatch, &sqs.ChangeMessageVisibilityBatchInput{QueueUrl: q,
					Entries: []types.ChangeMessageVisibilityBatchRequestEntry{{Id: q, ReceiptHandle: handle, VisibilityTimeout: 1}}})
			})
		})
	}
}

func TestSDKsRetryARequestThatCameTooSlowly(t *testing.T) {
	s := newSDKWorld(t)
	s.w.SetRefuse(func(uint16, *queue.Command) error { return ofKind(apierror.RequestTimeout) })
	requireRetried(s, sqs.NewFromConfig(s.config).SendMessage,
		&sqs.SendMessageInput{QueueUrl: new("q"), MessageBody: new("m")})
}

func TestSDKsRetryAtTheRateLimitOfEveryAPI(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSDKWorld(t)
		s.SetRateLimits(rates.New(s.w.Host.Clock, frontendtest.Limits{testAccount: {Rate: 2}}))
		s.SendCopies("q", "m", 1)
		s.requireMessagesRetried()
		requireRetried(s, sqs.NewFromConfig(s.config).ListQueues, &sqs.ListQueuesInput{})
		requireRetried(s, sns.NewFromConfig(s.config).ListTopics, &sns.ListTopicsInput{})
		requireRetried(s, sts.NewFromConfig(s.config).GetCallerIdentity, &sts.GetCallerIdentityInput{})
	})
}

func TestAnSDKWaitsUntilTheRateLimitAllowsItsRetry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSDKWorld(t)
		s.waits = true
		s.SetRateLimits(rates.New(s.w.Host.Clock, frontendtest.Limits{testAccount: {Rate: 2}}))
		s.SendCopies("q", "m", 1)
		began := time.Now()
		message := &sqs.SendMessageInput{QueueUrl: new("q"), MessageBody: new("m")}
		_, err := sqs.NewFromConfig(s.config).SendMessage(t.Context(), message)
		require.NoError(t, err)
		require.Equal(t, time.Second, time.Since(began))
	})
}

func TestAThrottledEntryIsNotTheFaultOfItsSender(t *testing.T) {
	s := newSDKWorld(t)
	batch := &sqs.SendMessageBatchInput{QueueUrl: new(s.Create("parts", "ChasquiPartitions", "2",
		"ChasquiDelivery", "exactlyOnce"))}
	var reached atomic.Uint32 // a bit for each partition
	s.w.SetRefuse(func(_ uint16, c *queue.Command) error {
		reached.Or(1 << c.Partition.Partition)
		return []error{nil, backend.CapError("at its cap")}[c.Partition.Partition]
	})
	var answer *sqs.SendMessageBatchOutput
	var err error
	// A random key spreads the entries, so one batch in 512 goes to a single partition.
	for attempt := 0; attempt < 10 && reached.Swap(0) != 0b11; attempt++ {
		batch.Entries = nil
		for i := range 10 {
			id := new(fmt.Sprint(attempt, "-", i))
			batch.Entries = append(batch.Entries,
				types.SendMessageBatchRequestEntry{Id: id, MessageBody: id, MessageDeduplicationId: id})
		}
		answer, err = sqs.NewFromConfig(s.config).SendMessageBatch(t.Context(), batch)
	}
	require.NoError(t, err)
	require.NotEmpty(t, answer.Successful)
	require.NotEmpty(t, answer.Failed)
	require.False(t, answer.Failed[0].SenderFault)
	require.Contains(t, *answer.Failed[0].Message, "not carried out", "released commands look for these words")
}
