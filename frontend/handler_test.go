package frontend

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"unicode/utf8"

	"github.com/stretchr/testify/require"

	"chasqui/backend"
	"chasqui/backend/partitions"
	"chasqui/backend/queue"
	"chasqui/frontend/connlimit"
	"chasqui/frontend/frontendtest"
	"chasqui/frontend/protocol"
	"chasqui/metadata/catalog"
	"chasqui/node/nodetest"
	"chasqui/node/nodetest/panics"
	"chasqui/node/rpc"
)

func TestAnswerHeaders(t *testing.T) {
	s := newWorld(t).frontend(t)
	answer := s.Send("CreateQueue", `{"QueueName":"q"}`)
	require.Equal(t, http.StatusOK, answer.Status)
	require.Equal(t, []string{"application/x-amz-json-1.0"}, answer.Header["Content-Type"])
	require.Equal(t, []string{fmt.Sprint(len(answer.Body))}, answer.Header["Content-Length"])
	require.Len(t, answer.Header["x-amzn-RequestId"][0], 36)
	require.Nil(t, answer.Header["x-amzn-query-error"])

	void := s.Send("SetQueueAttributes", `{"QueueUrl":"q","Attributes":{"DelaySeconds":"0"}}`)
	require.Equal(t, http.StatusOK, void.Status)
	require.Empty(t, void.Body)
	require.Equal(t, []string{"0"}, void.Header["Content-Length"])

	missing := s.Send("GetQueueUrl", `{"QueueName":"r"}`)
	require.Equal(t, []string{"AWS.SimpleQueueService.NonExistentQueue;Sender"}, missing.Header["x-amzn-query-error"])

	// The PHP SDK sends requests to the queue's own path.
	ownPath := s.Ask(http.MethodPost, "/"+testAccount+"/q", strings.NewReader(`{"QueueUrl":"q","MessageBody":"a"}`),
		"X-Amz-Target", "AmazonSQS.SendMessage")
	require.Equal(t, http.StatusOK, ownPath.Status)
}

func TestRefusedRequests(t *testing.T) {
	s := newWorld(t).frontend(t)
	const noTarget = "Not Found UnknownOperationException: The request does not specify a known action."
	require.Equal(t, noTarget, s.Failure(s.Ask(http.MethodPost, "/", strings.NewReader("{}"), "Content-Type",
		"application/x-amz-json-1.0")))
	require.Equal(t, noTarget, s.Failure(s.Ask(http.MethodPost, "/", strings.NewReader("{}"), "X-Amz-Target",
		"AmazonSNS.Publish")))
	require.Equal(t, noTarget, s.Failure(s.Ask(http.MethodGet, "/", nil, "X-Amz-Target", "AmazonSQS.ListQueues")))
	require.Equal(t, "Bad Request InvalidAction: The action Boil is not valid for this endpoint.",
		s.Failure(s.Send("Boil", "{}")))
	odd := s.Send("B\x9boil", "{}")
	require.Equal(t, "Bad Request InvalidAction: The action B\ufffdoil is not valid for this endpoint.", s.Failure(odd))
	require.True(t, utf8.Valid(odd.Body))
	require.Equal(t, "Bad Request SerializationException: The request body is not a JSON object.",
		s.Failure(s.Send("ListQueues", "QueueNamePrefix=a")))
	require.Equal(t, "Bad Request SerializationException: STRING_VALUE can not be converted to an integer.",
		s.Failure(s.Send("ListQueues", `{"MaxResults":"1"}`)))
}

// endless is a body that never ends.
type endless struct{}

func (endless) Read(p []byte) (int, error) {
	for i := range p {
		p[i] = ' '
	}
	return len(p), nil
}

func TestBodies(t *testing.T) {
	s := newWorld(t).frontend(t)
	const large = "Request Entity Too Large RequestEntityTooLarge: The request body is longer than 4194304 bytes."
	target := []string{"X-Amz-Target", "AmazonSQS.ListQueues"}
	announced := strings.Repeat(" ", protocol.BodyBytesMax+1)
	require.Equal(t, large, s.Failure(s.Send("ListQueues", announced)))
	require.Equal(t, large, s.Failure(s.Ask(http.MethodPost, "/", endless{}, target...)))
	require.Equal(t, http.StatusOK, s.Send("ListQueues", announced[:protocol.BodyBytesMax-2]+"{}").Status)
	chunked := io.MultiReader(strings.NewReader(`{"Max`), strings.NewReader(`Results":1}`))
	require.Equal(t, http.StatusOK, s.Ask(http.MethodPost, "/", chunked, target...).Status)
	broken := io.MultiReader(strings.NewReader(`{`), errorReader{})
	require.Equal(t, "Bad Request SerializationException: The request body is truncated.",
		s.Failure(s.Ask(http.MethodPost, "/", broken, target...)))
}

type errorReader struct{}

func (errorReader) Read([]byte) (int, error) { return 0, io.ErrUnexpectedEOF }

func TestOutcomesAtTheEdge(t *testing.T) {
	const unknown = "Service Unavailable ServiceUnavailable: The service could not complete the request in time; it may " +
		"or may not have taken effect. Try again."
	const notDone = "Service Unavailable ServiceUnavailable: The service is not available now. The request was not " +
		"carried out. Try again."
	const full = "Service Unavailable ServiceUnavailable: The request was not carried out: no room. Try again later."
	const overloaded = "Service Unavailable ServiceUnavailable: The service is overloaded. The request was not carried " +
		"out. Try again."
	const internal = "Internal Server Error InternalFailure: The request could not be completed because of " +
		"an internal error."
	refusal := &rpc.RemoteError{Code: rpc.CodeOverloaded, Message: "no room"}
	for name, test := range map[string]struct {
		refuse func(slot uint16, command *queue.Command) error
		send   string // the answer to a batch of sends; "" if it names the entries that failed
		purge  string // the answer to PurgeQueue, which the catalog notes before the partitions are asked
	}{
		"not done": {func(uint16, *queue.Command) error { return fmt.Errorf("slot 1: %w", backend.ErrUnavailable) },
			notDone, unknown},
		"full": {func(uint16, *queue.Command) error {
			return fmt.Errorf("%w: slot 1: %w", backend.ErrUnavailable, refusal)
		}, full, unknown},
		"unknown": {func(uint16, *queue.Command) error { return fmt.Errorf("slot 1: %w", backend.ErrUnknownOutcome) },
			unknown, unknown},
		"lost, then full": {func(uint16, *queue.Command) error {
			return fmt.Errorf("%w: slot 1: %w", backend.ErrUnknownOutcome, refusal)
		}, unknown, unknown},
		"deadline": {func(uint16, *queue.Command) error { return context.DeadlineExceeded }, unknown, unknown},
		"other":    {func(uint16, *queue.Command) error { return errors.New("no idea") }, internal, internal},
		"panic":    {func(uint16, *queue.Command) error { panic("a mistake") }, internal, internal},
		"one of many": {func(_ uint16, command *queue.Command) error {
			if command.Partition.Partition == 1 {
				return backend.ErrUnavailable
			}
			return nil
		}, "", unknown},
		"one unknown": {func(_ uint16, command *queue.Command) error {
			if command.Partition.Partition == 1 {
				return backend.ErrUnknownOutcome
			}
			return backend.ErrUnavailable
		}, unknown, unknown},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			if name == "panic" {
				var log nodetest.Output
				w.Host.Log = slog.New(slog.NewTextHandler(&log, nil))
				defer func() { require.ErrorContains(t, panics.Check(log.String()), "a mistake") }()
			}
			s := w.frontend(t)
			urls := []string{s.Create("q.fifo", "FifoQueue", "true", "ContentBasedDeduplication", "true", "ChasquiPartitions",
				"4", "DeduplicationScope", "messageGroup")}
			if !strings.HasPrefix(name, "one ") {
				urls = append(urls, s.Create("q"))
			}
			var list []document
			for i := range 10 {
				list = append(list, document{"MessageBody": fmt.Sprint(i), "MessageGroupId": fmt.Sprint("g", i)})
			}
			w.Mu.Lock()
			w.Refuse = test.refuse
			w.Mu.Unlock()
			for _, url := range urls {
				batch := document{"QueueUrl": url, "Entries": entries(list...)}
				if test.send == "" {
					require.NotEmpty(t, s.OK("SendMessageBatch", batch)["Failed"])
				} else {
					require.Equal(t, test.send, s.Fails("SendMessageBatch", batch))
				}
				require.Equal(t, test.purge, s.Fails("PurgeQueue", document{"QueueUrl": url}))
			}
			require.Zero(t, s.admission.inFlight.Load())
		})
	}

	t.Run("retry after", func(t *testing.T) {
		w := newWorld(t)
		s := w.frontend(t)
		w.Unreachable = true
		answer := s.Send("GetQueueUrl", `{"QueueName":"q"}`)
		require.Equal(t, notDone, s.Failure(answer))
		require.Equal(t, []string{"1"}, answer.Header["Retry-After"])
		require.Equal(t, []string{"not-carried-out"}, answer.Header["Chasqui-Outcome"])
		require.Empty(t, answer.Header["x-amz-retry-after"], "debug builds of the SDK for Rust would panic")
		require.Equal(t, []string{"ServiceUnavailable;Receiver"}, answer.Header["x-amzn-query-error"])
	})
	t.Run("outcomes", func(t *testing.T) {
		w := newWorld(t)
		s := w.frontend(t)
		s.Create("q.fifo", "FifoQueue", "true", "ContentBasedDeduplication", "true", "ChasquiPartitions", "2",
			"DeduplicationScope", "messageGroup")
		var list []document
		for i := range 10 {
			list = append(list, document{"MessageBody": fmt.Sprint(i), "MessageGroupId": fmt.Sprint("g", i)})
		}
		batch, err := json.Marshal(document{"QueueUrl": "q.fifo", "Entries": entries(list...)})
		require.NoError(t, err)
		outcomeIf := func(failures ...error) string {
			w.Mu.Lock()
			w.Refuse = func(_ uint16, command *queue.Command) error { return failures[command.Partition.Partition] }
			w.Mu.Unlock()
			return strings.Join(s.Send("SendMessageBatch", string(batch)).Header["Chasqui-Outcome"], "")
		}
		require.Empty(t, outcomeIf(nil, nil))
		require.Equal(t, "not-carried-out", outcomeIf(backend.ErrUnavailable, backend.ErrUnavailable))
		require.Equal(t, "unknown", outcomeIf(backend.ErrUnavailable, backend.ErrUnknownOutcome))
		require.Regexp(t, `^\w+=not-carried-out(, \w+=not-carried-out)+$`, outcomeIf(nil, backend.ErrUnavailable))
	})
	t.Run("slot is full", func(t *testing.T) {
		w := newWorld(t)
		s := w.frontend(t)
		s.Create("q")
		s.partitions = partitions.NewClient(w.Host, s.records, codeBackend{w, queue.Overloaded})
		require.Equal(t, overloaded, s.Fails("SendMessage", document{"QueueUrl": "q", "MessageBody": "a"}))
		s.partitions = partitions.NewClient(w.Host, s.records, codeBackend{w, queue.StaleSettings})
		require.Equal(t, notDone, s.Fails("SendMessage", document{"QueueUrl": "q", "MessageBody": "a"}))
		s.partitions = partitions.NewClient(w.Host, s.records, codeBackend{w, queue.BadCommand})
		require.Equal(t, internal, s.Fails("SendMessage", document{"QueueUrl": "q", "MessageBody": "a"}))
		s.partitions = partitions.NewClient(w.Host, s.records, codeBackend{w, queue.OverLimit})
		require.Equal(t,
			"Forbidden OverLimit: Too many messages are in flight in this queue: receive fewer, "+
				"or delete the processed messages.",
			s.Fails("ReceiveMessage", document{"QueueUrl": "q"}))
		require.Empty(t, s.Receive("q", "WaitTimeSeconds", 1))
	})
}

// codeBackend answers every command with one code.
type codeBackend struct {
	*world
	code queue.Code
}

func (b codeBackend) Do(context.Context, backend.Call, uint16, *queue.Command) (*queue.Result, error) {
	return &queue.Result{Code: b.code}, nil
}

// Wait finds nothing, as at a partition whose code stays the same.
func (b codeBackend) Wait(_ context.Context, _ uint16, _ queue.PartitionID, _ uint64, _ int,
	wait time.Duration) (bool, error) {
	b.Pause(wait)
	return false, nil
}

func TestStaleRecordsAreRefusedAndLoadedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		s, other := w.frontend(t), w.frontend(t)
		url := s.Create("q", "ChasquiPartitions", "2")
		send := func(s *testServer) { s.OK("SendMessage", document{"QueueUrl": url, "MessageBody": "a"}) }
		send(other)
		require.Equal(t, []queue.Kind{queue.KindSend, queue.KindConfigure, queue.KindSend}, w.Kinds(),
			"a partition is configured by its first command")
		send(other)
		w.Kinds()
		send(other)
		require.Equal(t, []queue.Kind{queue.KindSend}, w.Kinds())

		// When a change is answered, every partition knows it, so the other frontend notices it with its next
		// command.
		s.OK("SetQueueAttributes", document{"QueueUrl": url, "Attributes": document{"MaximumMessageSize": "1024"}})
		require.Equal(t, []queue.Kind{queue.KindConfigure, queue.KindConfigure}, w.Kinds())
		send(other)
		require.Equal(t, []queue.Kind{queue.KindSend, queue.KindSend}, w.Kinds(), "refused, then done with the newer record")

		// If another frontend deletes a queue and creates it again, the new queue is not mistaken for the old one.
		old := other.Receive(url)[0]["ReceiptHandle"].(string)
		s.OK("DeleteQueue", document{"QueueUrl": url})
		time.Sleep(61 * time.Second)
		s.Create("q", "MaximumMessageSize", "2048")
		send(other)
		require.Equal(t, []string{"a"}, frontendtest.Bodies(s.Receive(url)))
		require.Contains(t, other.Fails("DeleteMessage", document{"QueueUrl": url, "ReceiptHandle": old}),
			"ReceiptHandleIsInvalid")
	})
}

func TestOverload(t *testing.T) {
	w := newWorld(t)
	s := w.frontend(t, func(c *Config) { c.MaxInFlight, c.MaxLongPolls = 10, 1 })
	s.Create("q")
	const overloaded = "Service Unavailable ServiceUnavailable: The service is overloaded. The request was not carried " +
		"out. Try again."
	s.admission.inFlight.Store(8)
	require.Equal(t, overloaded, s.Fails("SendMessage", document{"QueueUrl": "q", "MessageBody": "a"}))
	require.Empty(t, s.Receive("q"))
	s.admission.inFlight.Store(9)
	require.Equal(t, overloaded, s.Fails("ReceiveMessage", document{"QueueUrl": "q"}))
	require.Contains(t, s.Fails("DeleteMessage", document{"QueueUrl": "q", "ReceiptHandle": "x"}),
		"ReceiptHandleIsInvalid")
	s.admission.inFlight.Store(10)
	require.Equal(t, overloaded, s.Fails("DeleteMessage", document{"QueueUrl": "q", "ReceiptHandle": "x"}))
	s.admission.inFlight.Store(0)
	s.admission.longPolls.Store(1)
	require.Equal(t, overloaded, s.Fails("ReceiveMessage", document{"QueueUrl": "q", "WaitTimeSeconds": 1}))
	require.Empty(t, s.Receive("q"))
	require.Zero(t, s.admission.inFlight.Load())
	require.Equal(t, int64(1), s.admission.longPolls.Load())
}

// Sends and receives need no metadata service. A silent one must not make balancers take all frontends for dead.
func TestHealth(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		s := w.frontend(t)
		health := func() string {
			asked := time.Now()
			answer := s.Ask(http.MethodGet, "/healthz", nil)
			require.Zero(t, time.Since(asked), "a balancer does not wait for long")
			synctest.Wait() // for what is asked behind the answer
			return fmt.Sprint(answer.Status, " ", string(answer.Body))
		}
		w.Unreachable = true
		w.Unknown.Store(true)
		require.Equal(t, "503 metadata service is unreachable\n", health(), "it knows no slot")
		w.Unknown.Store(false)
		time.Sleep(time.Second)
		health()
		require.Equal(t, "200 ok, but the metadata service is unreachable\n", health(),
			"a metadata host has answered others")
		w.Unreachable = false
		time.Sleep(time.Second)
		health()
		require.Equal(t, "200 ok\n", health())
		w.Unreachable = true
		require.Equal(t, "200 ok\n", health(), "the answer is kept for a second")
		time.Sleep(time.Second)
		health()
		require.Equal(t, "200 ok, but the metadata service is unreachable\n", health())
		w.Unreachable = false
		time.Sleep(time.Second)
		health()
		require.Equal(t, "200 ok\n", health())
		w.Mute.Store(true)
		for range 3 {
			time.Sleep(time.Second)
			require.Equal(t, "200 ok\n", health(), "nobody knows yet that there will be no answer")
		}
		time.Sleep(DefaultConfig().RequestTimeout)
		require.Equal(t, "200 ok, but the metadata service is unreachable\n", health())
		time.Sleep(5 * time.Second)
		require.Len(t, s.host.Problems.Problems(), 1)
		require.EqualValues(t, "metadata-unreachable", s.host.Problems.Problems()[0].Code)
		w.Mute.Store(false)
		s.Drain(true)
		require.Equal(t, "503 draining\n", health())
		s.Create("still-answered")
	})
}

func TestAFrontendIsNotReadyWhileItRefusesRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		s := w.frontend(t)
		for _, want := range []int{http.StatusServiceUnavailable, http.StatusOK} {
			w.Unknown.Store(want != http.StatusOK) // followers answer all the time
			for range 3 {
				require.Equal(t, want, s.Ask(http.MethodGet, "/healthz", nil).Status)
				require.Equal(t, want, s.Ask(http.MethodGet, "/?Action=ListQueues", nil).Status)
				time.Sleep(probeInterval)
			}
		}
	})
}

func TestAFrontendAsksAgainAfterASlowFirstQuestion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		s := w.frontend(t)
		w.Unknown.Store(true)
		w.Mute.Store(true)
		asked := time.Now()
		ready, _ := s.Ready(t.Context())
		require.False(t, ready)
		require.Greater(t, time.Since(asked), probeInterval)
		w.Mute.Store(false)
		w.Unknown.Store(false)
		ready, detail := s.Ready(t.Context())
		require.True(t, ready)
		require.Equal(t, "ok", detail)
	})
}

func TestConfigValidate(t *testing.T) {
	for name, spoil := range map[string]func(*Config){
		"account":       func(c *Config) { c.DefaultAccount = "12345678901x" },
		"region":        func(c *Config) { c.Region = "" },
		"region's form": func(c *Config) { c.Region = "us:east" },
		"public URL":    func(c *Config) { c.PublicURL = "sqs.example.org" },
		"public scheme": func(c *Config) { c.PublicURL = "sqs://sqs.example.org" },
		"public host":   func(c *Config) { c.PublicURL = "https://:9324" },
		"public path":   func(c *Config) { c.PublicURL = "https://example.org/sqs" },
		"timeout":       func(c *Config) { c.RequestTimeout = 0 },
		"write timeout": func(c *Config) { c.WriteTimeout = 0 },
		"limit":         func(c *Config) { c.MaxInFlight = 0 },
		"connections":   func(c *Config) { c.MaxConnections = c.MaxLongPolls },
	} {
		config := DefaultConfig()
		require.NoError(t, config.Validate())
		spoil(&config)
		require.Error(t, config.Validate(), name)
	}
}

func TestValidPublicURLs(t *testing.T) {
	for _, publicURL := range []string{"", "https://SQS.example.org", "http://10.0.0.1:9324/", "https://[::1]:9324"} {
		config := DefaultConfig()
		config.PublicURL = publicURL
		require.NoError(t, config.Validate(), publicURL)
	}
}

func TestLimitsFitTheHost(t *testing.T) {
	for _, openMax := range []int{0, 64, 1024, 4096, 20_000, 1 << 20} {
		config := DefaultConfig()
		config.fitToFileLimit(openMax)
		require.NoError(t, config.Validate(), openMax)
		if openMax > 0 {
			require.Less(t, config.MaxConnections, openMax)
		}
		if openMax >= 20_000 {
			require.GreaterOrEqual(t, connlimit.PerSourceLimit(int64(config.MaxLongPolls)), int64(8000),
				"one frontend can serve them all behind one balancer")
		}
	}
}

// TestLimitsAreThoseOfTheDocument has hosts that may open as many files as most containers, as a usual machine, and as
// a machine of "chasqui serve" must for all limits of a frontend, which has a quarter of them.
func TestLimitsAreThoseOfTheDocument(t *testing.T) {
	document, err := os.ReadFile("../docs/limits.md")
	require.NoError(t, err)
	for openMax, want := range map[int][3]int{
		1 << 20:     {32_768, 8192, 16_384},
		132_096 / 4: {32_768, 8192, 16_384},
		20_000:      {19_744, 8192, 11_103},
	} {
		config := DefaultConfig()
		config.fitToFileLimit(openMax)
		require.Equal(t, want, [3]int{config.MaxConnections, config.MaxInFlight, config.MaxLongPolls}, openMax)
	}
	for _, row := range []string{
		"| client connections of a frontend | 32,768 |", "| requests at a time, for each frontend | 8,192 |",
		"| receives that wait, for each frontend. One address has three quarters at most | 16,384 |", " 132,096 files",
	} {
		require.Contains(t, string(document), row)
	}
}

func TestServe(t *testing.T) {
	w := newWorld(t)
	s := w.frontend(t)
	listener, err := w.Host.Network.Listen("127.0.0.1:0")
	require.NoError(t, err)
	served := make(chan error, 1)
	w.Host.Tasks.Go("serve", func(context.Context) { served <- s.Serve(listener) })
	url := "http://" + listener.Addr().String() + "/healthz"
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	for range 3 {
		response, err := client.Get(url)
		require.NoError(t, err)
		require.Equal(t, http.StatusOK, response.StatusCode)
		require.NoError(t, response.Body.Close())
	}
	require.NoError(t, s.Shutdown(t.Context()))
	require.NoError(t, <-served)
	_, err = client.Get(url)
	require.Error(t, err)
	s.Close()
	s.Close()
}

func TestGroupPartitionNeverChanges(t *testing.T) {
	record := &catalog.Queue{Slots: make([]uint16, 64)}
	for group, want := range map[string]int{"": 37, "a": 12, "customer-1234": 16} {
		require.Equal(t, want, partitions.GroupPartition(record, group), group)
	}
}
