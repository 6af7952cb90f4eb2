package deploy_test

import (
	"context"
	"encoding/json/v2"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	"github.com/stretchr/testify/require"

	"chasqui/chaos/procs"
	"chasqui/chaos/sdk"
	"chasqui/node/nodetest/ports"
)

// emptyPanels have no answer while all is well, for the reason given.
var emptyPanels = map[string]string{
	"Remaining certificate lifetime":            "clients use plain HTTP",
	"Throttled requests":                        "nobody asks for too much",
	"Authentication and authorization failures": "any access key is accepted",
	"Snapshot duration":                         "there is little to write",
}

// patience is how long a panel may stay empty after the start.
const patience = 90 * time.Second

// TestPanelsHaveAnswers starts a cluster and uses it a little, and asks a real Prometheus for every panel. "make
// boards" runs it.
func TestPanelsHaveAnswers(t *testing.T) {
	binary := os.Getenv("CHASQUI_BINARY")
	if binary == "" {
		t.Skip(`"make boards" runs this test; it needs Prometheus`)
	}
	cluster, err := procs.Start(procs.Options{Binary: binary, Dir: t.TempDir()})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, cluster.Stop()) })
	server := startPrometheus(t, cluster)

	ctx, stop := context.WithCancel(t.Context())
	used := make(chan error, 1)
	go func() { used <- use(ctx, cluster.Endpoint) }()

	empty := map[string]string{}
	for _, b := range readBoards(t) {
		for _, p := range b.Panels {
			for _, target := range p.Targets {
				empty[strings.ReplaceAll(fill(target.Expr, "20s"), "$installation", "local")] = p.Title
			}
		}
	}
	again := time.NewTicker(time.Second)
	defer again.Stop()
	for until := time.Now().Add(patience); len(empty) > 0; <-again.C {
		require.True(t, time.Now().Before(until), "no answer: %v", empty)
		for expr, title := range empty {
			if server.ask(t, expr) > 0 || emptyPanels[title] != "" {
				delete(empty, expr)
			}
		}
	}
	require.Zero(t, server.ask(t, `ALERTS{alertstate="firing",severity="critical"}`), "an alert fires while all is well")

	judgeMetrics(t, cluster)

	stop()
	require.NoError(t, <-used)
}

// judgeMetrics lets promtool judge what each process shows.
func judgeMetrics(t *testing.T, cluster *procs.Cluster) {
	t.Helper()
	file, err := cluster.File()
	require.NoError(t, err)
	for _, p := range file.Processes {
		for _, path := range []string{"/metrics", "/metrics/queues"} {
			answer, err := http.Get("http://" + p.Admin + path)
			require.NoError(t, err)
			command := exec.CommandContext(t.Context(), "promtool", "check", "metrics")
			command.Stdin = answer.Body
			said, err := command.CombinedOutput()
			require.NoError(t, answer.Body.Close())
			require.NoError(t, err, "%s%s: %s", p.ID, path, said)
			require.Empty(t, string(said), p.ID+path)
		}
	}
}

// prometheus is the address of a running one.
type prometheus string

// startPrometheus starts one that looks at a cluster every second, with the rules and alerts of this folder.
func startPrometheus(t *testing.T, cluster *procs.Cluster) prometheus {
	t.Helper()
	dir, faster := t.TempDir(), strings.NewReplacer("interval: 10s", "interval: 1s", "interval: 1m", "interval: 1s")
	for _, name := range []string{"prometheus.yml", "limits.yml", "rules.yml", "alerts.yml"} {
		text, err := os.ReadFile("prometheus/" + name)
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(faster.Replace(string(text))), 0o600))
	}
	file, err := cluster.File()
	require.NoError(t, err)
	var hosts strings.Builder
	for _, p := range file.Processes {
		fmt.Fprintf(&hosts, "- {targets: [%q], labels: {installation: local, host: %s}}\n", p.Admin, p.ID)
	}
	require.NoError(t, os.WriteFile(filepath.Join(dir, "hosts.yml"), []byte(hosts.String()), 0o600))

	address := ports.ForTest(t)
	var log strings.Builder
	command := exec.CommandContext(t.Context(), "prometheus", "--config.file="+filepath.Join(dir, "prometheus.yml"),
		"--storage.tsdb.path="+filepath.Join(dir, "data"), "--web.listen-address="+address)
	command.Stderr = &log
	require.NoError(t, command.Start(), "Debian has Prometheus in the package prometheus")
	t.Cleanup(func() {
		_ = command.Wait() // the end of the test has killed it
		if t.Failed() {
			t.Log(log.String())
		}
	})
	p := prometheus(address)
	require.Eventually(t, func() bool {
		answer, err := http.Get("http://" + address + "/-/ready")
		return err == nil && answer.Body.Close() == nil && answer.StatusCode == http.StatusOK
	}, patience, 100*time.Millisecond)
	return p
}

// ask returns how many numbers an expression has now.
func (p prometheus) ask(t *testing.T, expr string) (numbers int) {
	answer, err := http.Get("http://" + string(p) + "/api/v1/query?query=" + url.QueryEscape(expr))
	require.NoError(t, err)
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	require.NoError(t, err)
	var found struct {
		Status string `json:"status"`
		Error  string `json:"error"`
		Data   struct {
			Result []struct {
				Value [2]any `json:"value"`
			} `json:"result"`
		} `json:"data"`
	}
	require.NoError(t, json.Unmarshal(text, &found), "%s", text)
	require.Equal(t, "success", found.Status, "%s: %s", expr, found.Error)
	for _, series := range found.Data.Result {
		if series.Value[1] != "NaN" {
			numbers++
		}
	}
	return numbers
}

// use sends and receives messages until ctx ends. A tenth of them is never deleted and goes to a dead-letter queue.
func use(ctx context.Context, endpoint string) error {
	client := sdk.Client("http://"+endpoint, [2]string{"any", "any"})
	dead, err := client.CreateQueue(ctx, &sqs.CreateQueueInput{QueueName: aws.String("orders-dead")})
	if err != nil {
		return err
	}
	orders, err := client.CreateQueue(ctx, &sqs.CreateQueueInput{QueueName: aws.String("orders"),
		Attributes: map[string]string{
			"VisibilityTimeout": "1",
			"RedrivePolicy":     `{"deadLetterTargetArn":"arn:aws:sqs:us-east-1:000000000000:orders-dead","maxReceiveCount":1}`,
		}})
	if err != nil {
		return err
	}
	pause := time.NewTicker(50 * time.Millisecond)
	defer pause.Stop()
	for ctx.Err() == nil {
		if err := useOnce(ctx, client, orders.QueueUrl, dead.QueueUrl); err != nil && ctx.Err() == nil {
			return err
		}
		select {
		case <-pause.C:
		case <-ctx.Done():
		}
	}
	return nil
}

func useOnce(ctx context.Context, client *sqs.Client, orders, dead *string) error {
	batch := &sqs.SendMessageBatchInput{QueueUrl: orders}
	for i := range 10 {
		batch.Entries = append(batch.Entries, types.SendMessageBatchRequestEntry{Id: aws.String(fmt.Sprint(i)),
			MessageBody: aws.String("a book")})
	}
	if _, err := client.SendMessageBatch(ctx, batch); err != nil {
		return err
	}
	received, err := client.ReceiveMessage(ctx, &sqs.ReceiveMessageInput{QueueUrl: orders, MaxNumberOfMessages: 10})
	if err != nil {
		return err
	}
	for _, message := range received.Messages[min(1, len(received.Messages)):] {
		if _, err := client.DeleteMessage(ctx, &sqs.DeleteMessageInput{QueueUrl: orders,
			ReceiptHandle: message.ReceiptHandle}); err != nil {
			return err
		}
	}
	// A mistake of a client, for the panel that shows errors.
	if _, err := client.DeleteMessage(ctx, &sqs.DeleteMessageInput{QueueUrl: dead,
		ReceiptHandle: aws.String("forged")}); err == nil {
		return fmt.Errorf("a forged receipt handle was accepted")
	}
	return nil
}
