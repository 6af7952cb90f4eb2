//go:build !wasip1

package queues

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/cmd/chasqui/queuefile"
)

func TestAnInterruptedApply(t *testing.T) {
	ctx, interrupt := context.WithCancel(t.Context())
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.Header.Get("X-Amz-Target"), "GetQueueUrl") {
			w.WriteHeader(http.StatusBadRequest)
			_, err := io.WriteString(w, `{"__type":"com.amazonaws.sqs#QueueDoesNotExist"}`)
			require.NoError(t, err)
			return
		}
		_, _ = io.Copy(io.Discard, r.Body) // so that the server notices when the client has gone, perhaps already here
		interrupt()
		<-r.Context().Done()
	}))
	defer server.Close()
	s := access.Service{Endpoint: server.URL, Region: "r", AccessKey: access.AnyKey, SecretKey: access.AnyKey,
		Timeout: applyTimeout}
	var out strings.Builder
	file := &queuefile.File{Queues: []queuefile.Queue{{Name: "a"}, {Name: "b"}}}
	err := new(Start).apply(ctx, &s, &cli.Global{Stdout: &out}, file)
	require.EqualError(t, err, "interrupted; run the command again to apply the remaining changes")
	require.Zero(t, cli.ExitCode(err, 0))
	require.Regexp(t, "queues: (1 unknown, 1 untried|2 unknown)\n", out.String())
}

// TestASilentServiceEndsTheChanges: the result says which changes were made, which may have been, and which were not.
func TestASilentServiceEndsTheChanges(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		require.NoError(t, err)
		switch {
		case strings.HasSuffix(r.Header.Get("X-Amz-Target"), "GetQueueUrl"):
			w.WriteHeader(http.StatusBadRequest)
			_, err = io.WriteString(w, `{"__type":"com.amazonaws.sqs#QueueDoesNotExist"}`)
		case strings.Contains(string(body), `"b"`):
			w.WriteHeader(http.StatusServiceUnavailable)
		default:
			_, err = io.WriteString(w, `{"QueueUrl":"http://a"}`)
		}
		require.NoError(t, err)
	}))
	defer server.Close()
	c := &access.Connection{Client: sqs.New(sqs.Options{BaseEndpoint: &server.URL, Region: "r",
		Credentials: aws.AnonymousCredentials{}, RetryMaxAttempts: 1})}
	declared := []queuefile.Queue{{Name: "a", DeadLetter: &queuefile.DeadLetter{Name: "c", MaxReceives: 5}}, {Name: "aa"},
		{Name: "b"}, 2 + changesAtOnce: {Name: "c"}}
	queues, err := compare(t.Context(), c, declared)
	require.NoError(t, err)
	carryOut(t.Context(), c, queues)
	require.Equal(t, "untried: created, but the remaining steps were not attempted", queues[0].State+": "+queues[0].Error)
	require.Equal(t, "created: ", queues[1].State+": "+queues[1].Error)
	require.Equal(t, "unknown", queues[2].State)
	require.Contains(t, queues[2].Error, "create queue b: ")
	last := queues[len(queues)-1] // which would have followed b
	require.Equal(t, "untried: the remaining steps were not attempted", last.State+": "+last.Error)
}
