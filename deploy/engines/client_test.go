package engines

import (
	"context"
	"fmt"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/stretchr/testify/require"

	"chasqui/chaos/sdk"
)

const (
	// sendInterval is the pause between two sends.
	sendInterval = 50 * time.Millisecond
	// sendTimeMax is the time after which a send counts as failed.
	sendTimeMax = 10 * time.Second
	// sendsAround is the number of sends that must succeed before a disruption, and again after it.
	sendsAround = 20
	// drainTimeMax limits the wait for the acknowledged messages.
	drainTimeMax = time.Minute
)

// anyKey is an access key for a server without authentication.
var anyKey = [2]string{"any", "any"}

// client is an application that counts its messages. It never retries a send, so it sees every failure.
type client struct {
	t            *testing.T
	sqs          *sqs.Client
	queueURL     *string
	sends        int
	acknowledged map[string]bool // bodies that were sent and not yet received
}

// exported returns the value of a variable in the output of "chasqui context env".
func exported(t *testing.T, output, name string) string {
	t.Helper()
	match := regexp.MustCompile(`\b` + name + `='?([^'\s]+)`).FindStringSubmatch(output)
	require.NotNil(t, match, "%s is not exported", name)
	return match[1]
}

// keyIn returns the access key in the output of "chasqui context env".
func keyIn(t *testing.T, output string) [2]string {
	t.Helper()
	return [2]string{exported(t, output, "AWS_ACCESS_KEY_ID"), exported(t, output, "AWS_SECRET_ACCESS_KEY")}
}

// newClient returns a client of a queue, which must exist.
func newClient(t *testing.T, endpoint string, key [2]string, queue string) *client {
	t.Helper()
	c := &client{t: t, sqs: sdk.Client(endpoint, key), acknowledged: map[string]bool{}}
	found, err := c.sqs.GetQueueUrl(t.Context(), &sqs.GetQueueUrlInput{QueueName: &queue})
	require.NoError(t, err)
	c.queueURL = found.QueueUrl
	return c
}

func requireKeyRejected(t *testing.T, endpoint string, key [2]string) {
	t.Helper()
	_, err := sdk.Client(endpoint, key).ListQueues(t.Context(), &sqs.ListQueuesInput{})
	require.ErrorContains(t, err, "StatusCode: 403")
}

func (c *client) sendOne() error {
	ctx, cancel := context.WithTimeout(c.t.Context(), sendTimeMax)
	defer cancel()
	c.sends++
	body := "message " + strconv.Itoa(c.sends)
	once := func(o *sqs.Options) { o.RetryMaxAttempts = 1 }
	_, err := c.sqs.SendMessage(ctx, &sqs.SendMessageInput{QueueUrl: c.queueURL, MessageBody: &body}, once)
	if err == nil {
		c.acknowledged[body] = true
	}
	return err
}

// send sends some messages, all of which must be acknowledged.
func (c *client) send() {
	c.t.Helper()
	for range sendsAround {
		require.NoError(c.t, c.sendOne())
	}
}

// sendDuring sends before, during and after a disruption. At most failuresMax sends may fail.
func (c *client) sendDuring(name string, failuresMax int, disrupt func()) {
	c.t.Helper()
	before := c.sends
	c.send()
	failures := c.sendUntilReturnOf(disrupt)
	c.send()
	summary := fmt.Sprintf("%s: %d of %d sends failed", name, len(failures), c.sends-before)
	if len(failures) > 0 {
		summary += fmt.Sprintf(", the first with: %v", failures[0])
	}
	c.t.Log(summary)
	require.LessOrEqual(c.t, len(failures), failuresMax, summary)
}

// sendUntilReturnOf sends while a function runs, and returns the errors. The function may end the test.
func (c *client) sendUntilReturnOf(disrupt func()) (failures []error) {
	stop, stopped := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(stopped)
		for {
			if err := c.sendOne(); err != nil {
				failures = append(failures, err)
			}
			select {
			case <-stop:
				return
			case <-time.After(sendInterval):
			}
		}
	}()
	defer func() {
		close(stop)
		<-stopped
	}()
	disrupt()
	return
}

// receiveAll requires that every acknowledged message arrives. A message whose send has failed may arrive too.
func (c *client) receiveAll() {
	c.t.Helper()
	total := len(c.acknowledged)
	require.NotZero(c.t, total)
	input := &sqs.ReceiveMessageInput{QueueUrl: c.queueURL, MaxNumberOfMessages: 10, WaitTimeSeconds: 1,
		VisibilityTimeout: int32(drainTimeMax.Seconds())}
	for began := time.Now(); len(c.acknowledged) > 0; {
		require.Less(c.t, time.Since(began), drainTimeMax, "%d of %d messages are lost", len(c.acknowledged), total)
		received, err := c.sqs.ReceiveMessage(c.t.Context(), input)
		require.NoError(c.t, err)
		for _, message := range received.Messages {
			delete(c.acknowledged, aws.ToString(message.Body))
		}
	}
	c.t.Logf("all %d acknowledged messages have arrived", total)
}
