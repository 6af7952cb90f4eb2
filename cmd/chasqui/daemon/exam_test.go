//go:build unix

package daemon_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/drill"
)

// examinedVariable is set for the tests that sit an exam.
const examinedVariable = "TEST_SITS_AN_EXAM"

func TestAnExamEndsWithTheCodeOfTheTestsOrOfAFault(t *testing.T) {
	elsewhere := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		t.Error("the tests use another service than the exam's")
	}))
	t.Cleanup(elsewhere.Close)
	self := "env -u " + drill.ProgramVariable + " " + examinedVariable + "=1 " + os.Args[0] + " -test.run="
	for command, c := range map[string]struct {
		code        int
		says, junit string
	}{
		"exit 7":                           {7, "boto3 does since version 1.28", "testsuites"},
		os.Args[0] + " queue ls && exit 9": {9, "nothing was examined there", "testsuites"},
		`[ "$NO_PROXY" = 127.0.0.1,inside ] && exit 8`: {8, "nothing was examined there", "testsuites"},
		`[ "$AWS_USE_FIPS_ENDPOINT$AWS_USE_DUALSTACK_ENDPOINT$AWS_IGNORE_CONFIGURED_ENDPOINT_URLS" = falsefalsefalse ] &&
			[ -z "$AWS_PROFILE" ] && exit 8`: {8, "nothing was examined there", "testsuites"},
		"true":                                  {3, "is --queue the queue that the tests use?", "testsuites"},
		self + "^TestConsumerInTime$":           {0, "no fault is proven", `skipped="5"`},
		self + "^TestConsumerInTime$ && exit 5": {5, "orders: the tests failed, but", "testsuites"},
		self + "^TestConsumerThatIsLate$": {1, "How to fix it: Give the queue a visibility timeout",
			`<failure message="A consumer received message 1 at`},
	} {
		t.Run(command, func(t *testing.T) {
			t.Parallel()
			report := filepath.Join(t.TempDir(), "exam.xml")
			program := exec.Command(
				os.Args[0], "exam", "--queue", "orders", "--junit", report, "--", "sh", "-c", command,
			)
			program.Env = append(
				os.Environ(), drill.ProgramVariable+"=1", "CHASQUI_ENDPOINT="+elsewhere.URL, "CHASQUI_CONTEXT=elsewhere",
				"NO_PROXY=inside", "AWS_USE_FIPS_ENDPOINT=true", "AWS_USE_DUALSTACK_ENDPOINT=true",
				"AWS_IGNORE_CONFIGURED_ENDPOINT_URLS=true", "AWS_PROFILE=elsewhere", "TMPDIR="+t.TempDir(),
			)
			said, _ := program.CombinedOutput()
			require.Equal(t, c.code, program.ProcessState.ExitCode(), "%s", said)
			require.Contains(t, string(said), c.says)
			text, err := os.ReadFile(report)
			require.NoError(t, err)
			require.Contains(t, string(text), c.junit)
		})
	}
}

// TestTheShortestStoryIsFound has a consumer that does the work again if a message comes again.
func TestTheShortestStoryIsFound(t *testing.T) {
	if testing.Short() {
		t.Skip("runs tests some fifteen times")
	}
	t.Run("after a first run that fails", func(t *testing.T) {
		t.Parallel()
		findsTheStory(t, 10)
	})
	t.Run("after one that passes", func(t *testing.T) {
		t.Parallel()
		folder := findsTheStory(t, 1, "--for", "5m", "--parallel", "3", "--tried", "tried")
		tried, err := os.ReadFile(filepath.Join(folder, "tried"))
		require.NoError(t, err)
		require.Regexp(t, `(?m)^broke [\w-]+:1$`, string(tried))
	})
}

func findsTheStory(t *testing.T, messages int, flags ...string) (folder string) {
	folder = t.TempDir()
	tests := fmt.Sprintf("env -u %s %s=%d %s -test.run=^TestConsumerThatForgets$", drill.ProgramVariable, examinedVariable,
		messages, os.Args[0])
	flags = append([]string{"exam", "--queue", "orders", "--junit", "exam.xml", "--reset",
		"echo $CHASQUI_EXAM_RUN >> runs"}, flags...)
	program := exec.Command(os.Args[0], append(flags, "--", "sh", "-c", tests)...)
	program.Dir, program.Env = folder, append(os.Environ(), drill.ProgramVariable+"=1", "TMPDIR="+folder)
	said, _ := program.CombinedOutput()
	require.Equal(t, 1, program.ProcessState.ExitCode(), "%s", said)
	// Which one is found depends on the machine: each brings a message again whose work is done.
	require.Regexp(t, `(after its delete|the delete of .* failed), and the tests failed\.`, string(said))
	require.Contains(t, string(said), "It failed in 5 of 5 runs, and in 0 of 3 runs without it.")
	repeats := regexp.MustCompile(`--only [\w-]+:\d+ -- sh -c`)
	require.Regexp(t, repeats, string(said))
	named := regexp.MustCompile(`each run is in (.*)`).FindSubmatch(said)
	require.NotNil(t, named, "%s", said)
	details, err := os.ReadFile(string(named[1]))
	require.NoError(t, err)
	for _, detail := range []string{"What was examined", " s  no surprise"} {
		require.Contains(t, string(details), detail)
		require.NotContains(t, string(said), detail)
	}
	runs, err := os.ReadFile(filepath.Join(folder, "runs"))
	require.NoError(t, err)
	names := strings.Fields(string(runs))
	require.Greater(t, len(names), 9)
	require.Len(t, slices.Compact(slices.Sorted(slices.Values(names))), len(names), "each run has a name of its own")
	report, err := os.ReadFile(filepath.Join(folder, "exam.xml"))
	require.NoError(t, err)
	require.Regexp(t, repeats, string(report))
	return folder
}

// TestConsumerThatForgets counts how often each message comes.
func TestConsumerThatForgets(t *testing.T) {
	client, queue := connect(t)
	came := map[string]int{}
	messages, err := strconv.Atoi(os.Getenv(examinedVariable))
	require.NoError(t, err)
	for n := range messages {
		body := strconv.Itoa(n)
		_, err := client.SendMessage(t.Context(), &sqs.SendMessageInput{QueueUrl: queue, MessageBody: &body})
		require.NoError(t, err)
	}
	for idle := 0; idle < 2; idle++ {
		answer, err := client.ReceiveMessage(t.Context(), &sqs.ReceiveMessageInput{QueueUrl: queue, WaitTimeSeconds: 1})
		if err != nil {
			idle = -1 // the SDK uses up its attempts long before an outage ends
			continue
		}
		for _, m := range answer.Messages {
			came[*m.Body]++
			idle = -1
			_, _ = client.DeleteMessage(t.Context(), &sqs.DeleteMessageInput{QueueUrl: queue, ReceiptHandle: m.ReceiptHandle})
		}
	}
	for body, times := range came {
		require.Equal(t, 1, times, body)
	}
}

// TestTestsHaveASystemOfTheirOwn: it is empty, takes a name again at once, and ends with the tests.
func TestTestsHaveASystemOfTheirOwn(t *testing.T) {
	t.Parallel()
	const command = `[ "$("$0" queue ls)" = QUEUE ] && "$0" queue create a && "$0" queue rm a && "$0" queue create a && exit 7`
	program := exec.Command(os.Args[0], "dev", "--", "sh", "-c", command, os.Args[0])
	program.Env = append(os.Environ(), drill.ProgramVariable+"=1", "CHASQUI_DATA=/elsewhere", "CHASQUI_CONTEXT=elsewhere")
	said, _ := program.CombinedOutput()
	require.Equal(t, 7, program.ProcessState.ExitCode(), "%s", said)
}

func TestConsumerInTime(t *testing.T)     { consume(t, 30) }
func TestConsumerThatIsLate(t *testing.T) { consume(t, 1) }

// consume receives a message and tries to receive it again for 3 s. Then it deletes the message with the first receipt
// handle.
func consume(t *testing.T, timeoutSeconds int32) {
	client, queue := connect(t)
	_, err := client.SendMessage(t.Context(), &sqs.SendMessageInput{QueueUrl: queue, MessageBody: queue})
	require.NoError(t, err)
	receive := func() *sqs.ReceiveMessageOutput {
		answer, err := client.ReceiveMessage(
			t.Context(),
			&sqs.ReceiveMessageInput{QueueUrl: queue, VisibilityTimeout: timeoutSeconds, WaitTimeSeconds: 3},
		)
		require.NoError(t, err)
		return answer
	}
	first := receive()
	require.Len(t, first.Messages, 1)
	// The second receive can end a moment before the timeout that the exam counts from the first answer.
	worked := time.After(time.Duration(timeoutSeconds) * time.Second)
	if again := receive(); len(again.Messages) > 0 {
		<-worked
	}
	_, err = client.DeleteMessage(
		t.Context(), &sqs.DeleteMessageInput{QueueUrl: queue, ReceiptHandle: first.Messages[0].ReceiptHandle},
	)
	require.NoError(t, err)
}

// connect creates the queue of a test that sits an exam.
func connect(t *testing.T) (client *sqs.Client, queue *string) {
	if os.Getenv(examinedVariable) == "" {
		t.Skip("the tests above run this test")
	}
	settings, err := config.LoadDefaultConfig(context.Background())
	require.NoError(t, err)
	name := "orders"
	client = sqs.NewFromConfig(settings)
	created, err := client.CreateQueue(t.Context(), &sqs.CreateQueueInput{QueueName: &name})
	require.NoError(t, err)
	return client, created.QueueUrl
}
