//go:build unix

package daemon_test

import (
	"context"
	"fmt"
	"regexp"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/drill"
)

// journalBytes returns how many bytes the first machine has written to its journal, for all its roles.
func journalBytes(d *drill.Drill) (all float64) {
	counter := regexp.MustCompile(`(?m)^chasqui_journal_written_bytes_total\S* (\S+)$`)
	found := counter.FindAllStringSubmatch(d.AdminPage("/metrics"), -1)
	require.NotEmpty(d, found)
	for _, line := range found {
		bytes, err := strconv.ParseFloat(line[1], 64)
		require.NoError(d, err)
		all += bytes
	}
	return all
}

func TestPollsOfEmptyQueuesAtMostDoubleTheWritesOfAHost(t *testing.T) {
	const waitSeconds, rounds = 20, 3
	queues := 1000
	if testing.Short() {
		queues = 100
	}
	drill.Run(t, "", func(d *drill.Drill) {
		join := d.Found(0, "")
		for _, name := range []string{"127.0.0.1", "127.0.0.2", "127.0.0.3"} {
			d.Machine(name, join+" --admin "+name+":9325")
		}
		d.AwaitCommand("queue create first")
		d.SQS = d.Client(drill.KeyIn(d.Run("context env")))
		// Clients are spread over time, so that their requests cannot share writes.
		each := func(do func(ctx context.Context, name string) error) {
			var clients sync.WaitGroup
			for i := range queues {
				clients.Go(func() { assert.NoError(d, do(d.Context(), fmt.Sprint("q", i))) })
				time.Sleep(waitSeconds * time.Second / time.Duration(queues))
			}
			clients.Wait()
		}
		poll := func(times int) func(context.Context, string) error {
			return func(ctx context.Context, name string) (err error) {
				for i := 0; i < times && err == nil; i++ {
					_, err = d.SQS.ReceiveMessage(ctx,
						&sqs.ReceiveMessageInput{QueueUrl: drill.URL(name), WaitTimeSeconds: waitSeconds})
				}
				return err
			}
		}
		each(func(ctx context.Context, name string) error {
			if _, err := d.SQS.CreateQueue(ctx, &sqs.CreateQueueInput{QueueName: &name}); err != nil {
				return err
			}
			return poll(1)(ctx, name) // the first request makes the partition
		})
		start, began := journalBytes(d), time.Now()
		each(poll(rounds))
		polled, took := journalBytes(d), time.Since(began)
		time.Sleep(took)
		busy, idle := polled-start, journalBytes(d)-polled
		d.Logf("in %v, %.0f bytes with polls and %.0f without", took, busy, idle)
		require.LessOrEqual(d, busy, 2*idle)
	})
}
