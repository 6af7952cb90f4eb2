//go:build unix

package daemon

import (
	"context"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/queues"
	"chasqui/cmd/chasqui/queuefile"
	"chasqui/node/nodetest"
)

// TestApplyingWaitsForTheService: only an outage is worth another try, and only a refusal is the file's fault.
func TestApplyingWaitsForTheService(t *testing.T) {
	t.Parallel()
	asked := 0
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if asked++; asked <= 4 { // which is more often than the SDK tries
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		_, err := io.WriteString(w, `{"QueueUrl":"http://a"}`)
		require.NoError(t, err)
	}))
	defer server.Close()
	host := nodetest.RealHost(t)
	var stdout, log strings.Builder
	host.Log = slog.New(slog.NewTextHandler(&log, nil))
	apply := func(ctx context.Context, keyFile string) {
		flags := queueFlags{Queues: declaredQueues{file: &queuefile.File{Queues: []queuefile.Queue{{Name: "a"}}}}}
		flags.applyQueues(ctx, host, &cli.Global{Stdout: &stdout}, server.Listener.Addr().String(), false, nil,
			cli.Context{KeyFile: keyFile}, new(queues.Start))
	}
	apply(t.Context(), "")
	require.Equal(t, "queues: nothing to change, 1 as declared\n", stdout.String())
	ended, end := context.WithCancel(t.Context())
	end()
	apply(ended, "")
	require.Empty(t, log.String())
	apply(t.Context(), filepath.Join(t.TempDir(), "root-key"))
	require.Contains(t, log.String(), "root-key")
	require.NotContains(t, log.String(), "correct the file")
}

func TestTheQueuesOfSeveralFilesAreCombined(t *testing.T) {
	dev := parseFlags[DevCommand](t, "--queues=../commands/testdata/queues.yaml",
		"--queues=../commands/testdata/elasticmq.conf")
	require.NoError(t, dev.readQueues(&cli.Global{Stderr: io.Discard}, &dev.apiFlags))
	require.Len(t, dev.Queues.file.Queues, 9)
}
