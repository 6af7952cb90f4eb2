//go:build unix

package daemon_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/drill"
)

// Compose files wait for these answers before they start what uses the queues.
func TestDevAnswersForLocalStackAndElasticMQ(t *testing.T) {
	dev := drill.DevOf(t, "--slots=1")
	system := drill.StartSystem(t, dev.Listen, dev.RunUntil)
	defer system.Stop()
	for _, path := range []string{"/_localstack/health", "/health"} {
		status, text := drill.Get(t, dev.Listen, path)
		require.Equal(t, 200, status, path)
		require.Contains(t, text, `{"services": {"sqs": "running", "sns": "running"}`)
		require.Contains(t, text, `"sqs": "available"`, "which LocalStack says before a service is used")
		require.True(t, json.Valid([]byte(text)), text)
	}
	context, err := (&cli.Global{Contexts: os.Getenv("CHASQUI_CONTEXTS")}).FindContext()
	require.NoError(t, err)
	statistics := func() string {
		_, text := drill.Get(t, context.Admin, "/statistics/queues")
		return text
	}
	require.Equal(t, "[]\n", statistics())
	drill.RunCommand(t, "queue create jobs")
	drill.RunCommand(t, "queue create unused")
	drill.RunCommand(t, "msg send jobs a b c")
	drill.RunCommand(t, "msg receive jobs")
	require.JSONEq(t, `[
		{"name": "jobs", "statistics": {"approximateNumberOfVisibleMessages": 2,
			"approximateNumberOfInvisibleMessages": 1, "approximateNumberOfMessagesDelayed": 0}},
		{"name": "unused", "statistics": {"approximateNumberOfVisibleMessages": 0,
			"approximateNumberOfInvisibleMessages": 0, "approximateNumberOfMessagesDelayed": 0}}
	]`, statistics())
}

// Programs that wait for the health page use the declared queues at once.
func TestDevIsHealthyWhenItsQueuesExist(t *testing.T) {
	const declared = 50
	config := "queues:\n"
	for i := range declared {
		config += fmt.Sprintf("  q-%d: {}\n", i)
	}
	dev := drill.DevOf(t, "--slots=1", "--config="+drill.WriteConfig(t, config))
	found := make(chan int, 1)
	go func() {
		ask := func(path string) (text string, ok bool) {
			answer, err := http.Get("http://" + dev.Listen + path)
			if err != nil { // It does not listen yet.
				return "", false
			}
			defer answer.Body.Close()
			body, err := io.ReadAll(answer.Body)
			return string(body), err == nil && answer.StatusCode == http.StatusOK
		}
		for healthy := false; !healthy && t.Context().Err() == nil; {
			time.Sleep(time.Millisecond)
			_, healthy = ask("/_localstack/health")
		}
		list, _ := ask("/?Action=ListQueues")
		found <- strings.Count(list, "<QueueUrl>")
	}()
	defer drill.StartSystem(t, dev.Listen, dev.RunUntil).Stop()
	require.Equal(t, declared, <-found)
}
