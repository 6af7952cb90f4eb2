package chaos

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/stretchr/testify/require"

	"chasqui/chaos/procs"
)

const (
	// disksVariable says how many disks are destroyed.
	disksVariable = "CHASQUI_DISKS"
	disksDefault  = 3
	// A host may lose what it has accepted within shippingLag before its disk is destroyed. An answer may reach the client
	// within answerLag after that.
	shippingLag, answerLag = time.Second, 200 * time.Millisecond
	// lostMax is how large a part of all messages may be lost.
	lostMax = 0.01
)

// TestAnAsynchronousQueueLosesOnlyItsLatestMessages destroys disks of backend hosts while messages come. It prints how
// many of those that were acknowledged are lost, and checks that they came just before a disk was destroyed.
func TestAnAsynchronousQueueLosesOnlyItsLatestMessages(t *testing.T) {
	skipIfShort(t)
	disks := disksDefault
	if given := os.Getenv(disksVariable); given != "" {
		var err error
		disks, err = strconv.Atoi(given)
		require.NoError(t, err)
	}
	c := startCluster(t, "--no-restart")
	url := createQueue(t, newClient(c.Endpoint), "clicks", map[string]string{"ChasquiReplication": "asynchronous"})
	sending, stop := context.WithCancel(t.Context())
	var senders sync.WaitGroup
	var mu sync.Mutex // guards accepted
	accepted := map[string]time.Time{}
	for i := range 4 {
		senders.Go(func() {
			client := newClient(c.Endpoint)
			for n := 0; sending.Err() == nil; n++ {
				body := fmt.Sprintf("%d %d", i, n)
				if _, err := client.SendMessage(sending, &sqs.SendMessageInput{QueueUrl: url, MessageBody: &body}); err == nil {
					mu.Lock()
					accepted[body] = time.Now()
					mu.Unlock()
				}
			}
		})
	}
	started := map[string]*procs.Process{}
	var destroyed []time.Time
	for n := range disks {
		time.Sleep(time.Second) // of load
		id := fmt.Sprintf("backend-%d", n%3+1)
		destroyed = append(destroyed, time.Now())
		if host := started[id]; host != nil {
			require.NoError(t, host.End(syscall.SIGKILL))
		} else {
			killAndWait(t, c, id)
		}
		require.NoError(t, os.RemoveAll(filepath.Join(c.Dir, id)))
		started[id] = runByHand(t, c, id, "--rejoin")
		untilHealthy(t, c)
	}
	stop()
	senders.Wait()

	client, total := newClient(c.Endpoint), len(accepted)
	for idle := 0; idle < idleReceives; idle++ {
		out, err := client.ReceiveMessage(t.Context(), &sqs.ReceiveMessageInput{QueueUrl: url, MaxNumberOfMessages: 10,
			WaitTimeSeconds: 1, VisibilityTimeout: 600})
		require.NoError(t, err)
		for _, m := range out.Messages {
			delete(accepted, *m.Body)
			idle = -1
		}
	}
	for body, at := range accepted {
		inTime := false
		for _, when := range destroyed {
			inTime = inTime || at.After(when.Add(-shippingLag)) && at.Before(when.Add(answerLag))
		}
		require.True(t, inTime, "%q was accepted at %v and lost, and disks were destroyed at %v", body, at, destroyed)
	}
	require.Greater(t, total, 100*disks, "messages came all the time")
	require.Less(t, float64(len(accepted)), lostMax*float64(total))
	t.Logf("%d of %d accepted messages were lost with %d disks", len(accepted), total, disks)
}
