package frontend

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend"
	"chasqui/backend/partitions"
	"chasqui/backend/queue"
	"chasqui/frontend/frontendtest"
)

// losePartition makes the slots refuse all commands on partitions with a number.
func (w *world) losePartition(number uint16) {
	w.Mu.Lock()
	defer w.Mu.Unlock()
	w.Refuse = func(_ uint16, c *queue.Command) error {
		if c.Partition.Partition == number {
			return backend.ErrUnavailable
		}
		return nil
	}
}

// One slot of four is away, and refuses at once. The messages of the others can be received.
func TestAReceiveGoesOnBehindADeadPartition(t *testing.T) {
	w := newWorld(t)
	s := w.frontend(t)
	url := s.Create("q", "ChasquiPartitions", "4")
	for range 4 {
		s.OK("SendMessage", document{"QueueUrl": url, "MessageBody": "m"})
	}
	w.losePartition(0)
	answers := map[int]int{}
	for range 100 {
		r := s.Send("ReceiveMessage", `{"QueueUrl":"`+url+`","VisibilityTimeout":0}`)
		if answers[r.Status]++; r.Status != 200 && answers[r.Status] == 1 {
			t.Logf("%s", r.Body)
		}
	}
	require.Equal(t, map[int]int{200: 100}, answers)
}

// Three quarters of the queue work, so consumers go on waiting, and producers go on sending.
func TestALongPollWaitsBehindADeadPartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		s := w.frontend(t)
		url := s.Create("q", "ChasquiPartitions", "4")
		w.losePartition(0)
		began := time.Now()
		received := make(chan string)
		go func() {
			r := s.Send("ReceiveMessage", `{"QueueUrl":"`+url+`","WaitTimeSeconds":20}`)
			received <- fmt.Sprint(r.Status, strings.Contains(string(r.Body), "late"))
		}()
		time.Sleep(10 * time.Second)
		for range 8 {
			s.OK("SendMessage", document{"QueueUrl": url, "MessageBody": "late"})
		}
		require.Equal(t, "200 true", <-received)
		require.Less(t, time.Since(began), 12*time.Second)
	})
}

func TestALongPollGoesStraightToThePartitionThatWokeIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		s := w.frontend(t)
		url := s.Create("q", "ChasquiPartitions", "8")
		var receives atomic.Int64
		w.Mu.Lock()
		w.Refuse = func(_ uint16, c *queue.Command) error {
			if c.Kind == queue.KindReceive {
				receives.Add(1)
			}
			return nil
		}
		w.Mu.Unlock()
		for range 8 {
			received := make(chan []byte)
			go func() { received <- s.Send("ReceiveMessage", `{"QueueUrl":"`+url+`","WaitTimeSeconds":20}`).Body }()
			time.Sleep(time.Second)
			receives.Store(0)
			s.OK("SendMessage", document{"QueueUrl": url, "MessageBody": "late"})
			require.Contains(t, string(<-received), "late")
			require.EqualValues(t, 1, receives.Load())
			s.OK("SendMessage", document{"QueueUrl": url, "MessageBody": "out of step", "DelaySeconds": 900})
		}
	})
}

// A slot without a majority answers nothing, and a request has five seconds.
func TestASlotWithoutALeaderLeavesTimeForOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		s := w.frontend(t)
		url := s.Create("q", "ChasquiPartitions", "4")
		for range 12 {
			s.OK("SendMessage", document{"QueueUrl": url, "MessageBody": "m"})
		}
		w.Headless = func(c *queue.Command) bool { return c.Partition.Partition == 0 }
		for range 8 {
			require.NotEmpty(t, s.Receive(url, "VisibilityTimeout", 0))
			s.OK("SendMessage", document{"QueueUrl": url, "MessageBody": "m"})
		}
	})
}

// One of two partitions is away.
func TestABatchNamesTheEntriesThatFailed(t *testing.T) {
	w := newWorld(t)
	s := w.frontend(t)
	url := s.Create("q.fifo", "FifoQueue", "true", "ContentBasedDeduplication", "true",
		"ChasquiPartitions", "2", "DeduplicationScope", "messageGroup")
	var entries []document
	for group := range 6 {
		id := fmt.Sprint(group)
		entries = append(entries, document{"Id": id, "MessageBody": "a", "MessageGroupId": id})
	}
	result := func(action string, entries []document) (successful, failed int) {
		t.Helper()
		answer := s.OK(action, document{"QueueUrl": url, "Entries": entries})
		for _, failed := range answer["Failed"].([]any) {
			entry := failed.(document)
			require.Equal(t, []any{false, "ServiceUnavailable"}, []any{entry["SenderFault"], entry["Code"]})
		}
		return len(answer["Successful"].([]any)), len(answer["Failed"].([]any))
	}
	w.losePartition(1)
	stored, refused := result("SendMessageBatch", entries)
	require.Equal(t, 6, stored+refused)
	require.NotZero(t, stored)
	require.NotZero(t, refused)

	w.losePartition(2) // all are back
	again := s.OK("SendMessageBatch", document{"QueueUrl": url, "Entries": entries})
	require.Len(t, again["Successful"], 6, "some are duplicates")
	var handles []document
	for len(handles) < 6 {
		for _, message := range s.Receive(url, "MaxNumberOfMessages", 10) {
			id := fmt.Sprint(len(handles))
			handles = append(handles, document{"Id": id, "ReceiptHandle": message["ReceiptHandle"], "VisibilityTimeout": 60})
		}
	}
	w.losePartition(1)
	for _, action := range []string{"ChangeMessageVisibilityBatch", "DeleteMessageBatch"} {
		successful, failed := result(action, handles)
		require.Equal(t, []int{stored, refused}, []int{successful, failed}, action)
	}
}

// A partition that migrates serves no requests. It may go on where it is, with the settings that it had.
func TestAChangeWaitsForAPartitionThatMigrates(t *testing.T) {
	w := newWorld(t)
	s := w.frontend(t)
	url := s.Create("q")
	s.OK("SendMessage", document{"QueueUrl": url, "MessageBody": "a"})
	record, ok := w.Catalog.Queue(testAccount, "q")
	require.True(t, ok)
	id, machine := queue.PartitionID{Queue: record.ID}, w.Slots[record.Slots[0]]
	migrate := func(step queue.MigrationStep) {
		w.Mu.Lock()
		defer w.Mu.Unlock()
		command := queue.Command{Kind: queue.KindMigrate, Partition: id}
		command.Migrate = &queue.Migrate{Step: step, Migration: 1000}
		require.Equal(t, queue.OK, machine.Apply(w.NowMs(), [][]byte{command.Encode()})[0].(*queue.Result).Code)
	}
	migrate(queue.Freeze)
	page, err := w.Scan(t.Context(), record.Slots[0], id, &queue.ScanQuery{Limit: 10})
	require.NoError(t, err)
	require.Len(t, page.Messages, 1, "its messages can still be read")
	told := 0
	w.Refuse = func(_ uint16, c *queue.Command) error {
		if c.Kind == queue.KindConfigure {
			if told++; told == 2 {
				migrate(queue.Unfreeze)
			}
		}
		return nil
	}
	s.OK("SetQueueAttributes", document{"QueueUrl": url, "Attributes": document{"VisibilityTimeout": "77"}})
	settings, ok := machine.Settings(id)
	require.True(t, ok, "the partition serves again")
	require.Greater(t, settings.Version, record.Version)
}

// The partition that the attempt ID chooses is empty at first, so another one delivers. The answer is lost.
func TestARepeatedReceiveBringsTheSameMessagesFromAnyPartition(t *testing.T) {
	w := newWorld(t)
	s := w.frontend(t)
	url := s.Create("q.fifo", "FifoQueue", "true", "ContentBasedDeduplication", "true",
		"ChasquiPartitions", "4", "DeduplicationScope", "messageGroup")
	record, ok := w.Catalog.Queue(testAccount, "q.fifo")
	require.True(t, ok)
	send := func(partition int, body string) {
		group := 0
		for partitions.GroupPartition(record, fmt.Sprint(group)) != partition {
			group++
		}
		s.OK("SendMessage", document{"QueueUrl": url, "MessageBody": body, "MessageGroupId": fmt.Sprint(group)})
	}
	first := partitions.GroupPartition(record, "attempt")
	send((first+1)%4, "a")
	require.Equal(t, []string{"a"}, frontendtest.Bodies(s.Receive(url, "ReceiveRequestAttemptId", "attempt")))
	for partition := range 4 {
		send(partition, "later")
	}
	require.Equal(t, []string{"a"}, frontendtest.Bodies(s.Receive(url, "ReceiveRequestAttemptId", "attempt")))
	other := s.Receive(url, "ReceiveRequestAttemptId", "other", "MaxNumberOfMessages", 1)
	require.Equal(t, []string{"later"}, frontendtest.Bodies(other))
}
