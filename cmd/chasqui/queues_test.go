//go:build unix

package main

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
	"chasqui/cmd/chasqui/queuefile"
	"chasqui/node/nodetest"
)

// TestApply plays testdata/apply.txt, as TestConsole does with another script.
func TestApply(t *testing.T) {
	dev := devOf(t, "--slots=1", "--cooldown=0s")
	system := start(t, dev.Listen, dev.run)
	defer system.stop()
	t.Setenv("CHASQUI_ENDPOINT", "http://"+dev.Listen)
	playScript(t, "testdata/apply.txt", newMask(dev.Listen, dev.Data))
}

func TestMistakesInDeclaredQueuesAreFoundBeforeTheStart(t *testing.T) {
	config := writeConfig(t, "dev:\n  queues:\n    orders:\n      visibiltyTimeout: 60s\n")
	_, err := parse(t, "dev", "--config="+config)
	require.EqualError(t, err,
		"--config "+config+": queues: orders: visibiltyTimeout: a queue has no such setting: did you mean visibilityTimeout?")
}

// TestSystemsHaveTheirQueuesFromTheStart also where the way to the service is not plain: it asks for a signature and
// for TLS, and believes that a proxy is on this machine.
func TestSystemsHaveTheirQueuesFromTheStart(t *testing.T) {
	address := freeAddress(t)
	args, _ := certified(t, address)
	config := writeConfig(t, "dev: {queues: {orders: {delay: 5s}}, topics: {news: {subscriptions: [orders]}}}")
	dev := devOf(t, append(args, "--slots=1", "--auth=on", "--trusted-proxies=127.0.0.1", "--config="+config)...)
	system := start(t, address, dev.run)
	system.stop()
	require.Contains(t, system.stdout.String(), "created  orders  DelaySeconds 5\nqueues: 1 created\n"+
		"created  topic news  subscriber orders notifications\ntopics: 1 created\n\nchasqui is ready at https://localhost")

	args = []string{"--data=" + dev.Data, "--listen=" + address, "--slots=1", "--public-url=https://sqs.example.org",
		"--queues=testdata/elasticmq.conf"}
	system = start(t, address, devOf(t, args...).run)
	system.stop()
	require.Contains(t, system.stdout.String(), "queues: 4 created\n")
	require.Contains(t, system.stderr.String(), "warning: mails: copyTo = audit has no effect")

	args[len(args)-1] = "--config=" + writeConfig(t, "queues: {orders: {partitions: 7}}")
	system = start(t, address, devOf(t, args...).run)
	defer system.stop()
	require.Contains(t, system.stderr.String(), "ChasquiPartitions is 1 and cannot become 7", "and it serves what it has")
	t.Setenv("CHASQUI_ENDPOINT", "http://"+address)
	require.Equal(t, "QUEUE\naudit\ninvoices.fifo\nmails\nmails-dead\norders\n", runCommand(t, "queue ls"))
}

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
			cli.Context{KeyFile: keyFile})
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

func TestSeveralFilesOfQueues(t *testing.T) {
	line, err := parse(t, "dev", "--queues=testdata/queues.yaml", "--queues=testdata/elasticmq.conf")
	require.NoError(t, err)
	require.NoError(t, line.Dev.readQueues(&line.Global))
	require.Len(t, line.Dev.Queues.file.Queues, 9)
	_, err = parse(t, "dev", "--queues=-")
	require.ErrorContains(t, err, "--queues: give the name of a file")
}

func TestUpHasItsQueuesFromTheStart(t *testing.T) {
	t.Setenv(programVariable, "1")
	up := upOf(t, "--slots=1", "--metadata=1", "--balancers=1", "--frontends=1", "--backends=1",
		"--queues=testdata/queues.yaml")
	system := start(t, up.Listen, up.run)
	defer system.stop()
	require.Contains(t, system.stdout.String(), "queues: 5 created\n")
	require.Contains(t, runCommand(t, "dlq ls"), "payments-dead.fifo")
}
