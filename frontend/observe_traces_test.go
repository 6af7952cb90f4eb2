package frontend

import (
	"encoding/hex"
	"io"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	"github.com/stretchr/testify/require"
	collector "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	traces "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	"chasqui/frontend/tracing/otlp"
)

// receiver is a collector that keeps the spans that it gets.
type receiver struct {
	mu    sync.Mutex // guards spans
	spans []*traces.Span
}

func (r *receiver) ServeHTTP(_ http.ResponseWriter, request *http.Request) {
	body, err := io.ReadAll(request.Body)
	var export collector.ExportTraceServiceRequest
	if err != nil || proto.Unmarshal(body, &export) != nil {
		panic(http.ErrAbortHandler)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, resource := range export.ResourceSpans {
		for _, scope := range resource.ScopeSpans {
			r.spans = append(r.spans, scope.Spans...)
		}
	}
}

// named returns the only span of a name.
func (r *receiver) named(t *testing.T, name string) (found *traces.Span) {
	t.Helper()
	for _, span := range r.spans {
		if span.Name == name {
			require.Nil(t, found, "two spans %q", name)
			found = span
		}
	}
	require.NotNil(t, found, "no span %q", name)
	return found
}

// inTrace is a transport that says from which span requests come, as instrumented clients do.
type inTrace string

func (c inTrace) RoundTrip(r *http.Request) (*http.Response, error) {
	r.Header.Set("Traceparent", string(c))
	return http.DefaultTransport.RoundTrip(r)
}

func TestOneTraceJoinsSenderAndReceiver(t *testing.T) {
	const trace, sender, other = "0af7651916cd43dd8448eb211c80319c", "b7ad6b7169203331", "1af7651916cd43dd8448eb211c80319c"
	got := &receiver{}
	server := httptest.NewServer(got)
	defer server.Close()
	t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", server.URL)
	var tracer *otlp.Tracer
	client, _ := newSDK(t, func(s *Server) {
		var err error
		tracer, err = otlp.New(t.Context(), s.host)
		require.NoError(t, err)
		s.SetTracer(tracer)
	})
	from := func(place string) func(*sqs.Options) {
		return func(o *sqs.Options) {
			o.HTTPClient = &http.Client{Timeout: time.Minute, Transport: inTrace(place)}
		}
	}
	ctx := t.Context()
	queue, err := client.CreateQueue(ctx, &sqs.CreateQueueInput{QueueName: aws.String("q")})
	require.NoError(t, err)
	_, err = client.ReceiveMessage(ctx, &sqs.ReceiveMessageInput{QueueUrl: queue.QueueUrl})
	require.NoError(t, err)
	sent, err := client.SendMessage(ctx, &sqs.SendMessageInput{QueueUrl: queue.QueueUrl,
		MessageBody: aws.String("secret")}, from("00-"+trace+"-"+sender+"-01"))
	require.NoError(t, err)
	received, err := client.ReceiveMessage(ctx, &sqs.ReceiveMessageInput{QueueUrl: queue.QueueUrl,
		MessageSystemAttributeNames: []types.MessageSystemAttributeName{"AWSTraceHeader"}},
		from("00-"+other+"-"+sender+"-01"))
	require.NoError(t, err)
	require.Equal(t, "Root=1-0af76519-16cd43dd8448eb211c80319c;Parent="+sender+";Sampled=1",
		received.Messages[0].Attributes["AWSTraceHeader"])
	require.NoError(t, tracer.Close(ctx))

	got.mu.Lock()
	defer got.mu.Unlock()
	for _, name := range []string{"SendMessage", "in queue"} {
		span := got.named(t, name)
		require.Equal(t, trace, hex.EncodeToString(span.TraceId))
		require.Equal(t, sender, hex.EncodeToString(span.ParentSpanId))
		require.Contains(t, span.String(), *sent.MessageId)
	}
	receive := got.named(t, "ReceiveMessage") // that of the message; polls that find nothing have none
	require.Equal(t, other, hex.EncodeToString(receive.TraceId))
	require.Len(t, receive.Links, 1)
	require.Equal(t, trace, hex.EncodeToString(receive.Links[0].TraceId))
	require.Empty(t, got.named(t, "CreateQueue").ParentSpanId)
	for _, span := range got.spans {
		require.NotContains(t, span.String(), "secret")
	}
}

// BenchmarkNoTrace measures what tracing costs a request when it is off and the client names no trace.
func BenchmarkNoTrace(b *testing.B) {
	header := http.Header{"Content-Type": {"application/x-amz-json-1.0"}, "X-Amz-Target": {"AmazonSQS.SendMessage"},
		"Authorization": {"AWS4-HMAC-SHA256"}}
	b.ReportAllocs()
	for b.Loop() {
		if traceOf(header) != "" {
			b.Fatal("a trace")
		}
	}
}
