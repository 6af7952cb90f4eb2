package frontend

import (
	"context"
	"errors"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend"
	"chasqui/backend/partitions"
	"chasqui/backend/queue"
	"chasqui/frontend/frontendtest"
	"chasqui/frontend/redrivewatch"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

const gone = "Bad Request QueueDoesNotExist: The specified queue does not exist."

// restore restores a queue of testAccount as an administrator does, through the catalog alone.
func (w *world) restore(t *testing.T, name string) {
	t.Helper()
	w.Change(t, &catalog.Command{Kind: catalog.KindRestoreQueue, Account: testAccount, Name: name})
}

func TestARestoredQueueHasItsMessages(t *testing.T) {
	w := newWorld(t)
	s, other := w.frontend(t), w.frontend(t)
	url := s.Create("q", "ChasquiPartitions", "3", "VisibilityTimeout", "40")
	for _, body := range []string{"a", "b", "c", "d"} {
		s.OK("SendMessage", document{"QueueUrl": url, "MessageBody": body})
	}
	held := other.Receive(url, "MaxNumberOfMessages", 1)
	require.Len(t, held, 1)
	s.OK("DeleteQueue", document{"QueueUrl": url})
	// The other frontend still has the queue in its cache.
	require.Equal(t, gone, other.Fails("SendMessage", document{"QueueUrl": url, "MessageBody": "e"}))
	require.Equal(t, gone, s.Fails("GetQueueUrl", document{"QueueName": "q"}))

	w.restore(t, "q")
	require.Equal(t, url, other.OK("GetQueueUrl", document{"QueueName": "q"})["QueueUrl"])
	// Messages that were in flight still are, and a receipt handle from before the deletion still names its message.
	other.OK("DeleteMessage", document{"QueueUrl": url, "ReceiptHandle": held[0]["ReceiptHandle"]})
	var left []string
	for range 3 {
		left = append(left, frontendtest.Bodies(s.Receive(url))...)
	}
	require.ElementsMatch(t, []string{"a", "b", "c", "d"}, append(left, held[0]["Body"].(string)))
	counts := s.OK("GetQueueAttributes",
		document{"QueueUrl": url, "AttributeNames": []string{"ApproximateNumberOfMessagesNotVisible", "VisibilityTimeout"}})
	require.Equal(t, document{"ApproximateNumberOfMessagesNotVisible": "3", "VisibilityTimeout": "40"},
		counts["Attributes"])
}

// TestAStaleFrontendUsesARestoredQueue has a frontend that did not notice a queue's deletion and restoration.
func TestAStaleFrontendUsesARestoredQueue(t *testing.T) {
	w := newWorld(t)
	s, sleeper := w.frontend(t), w.frontend(t)
	url := s.Create("q")
	sleeper.OK("SendMessage", document{"QueueUrl": url, "MessageBody": "a"})
	s.OK("DeleteQueue", document{"QueueUrl": url})
	w.restore(t, "q")
	sleeper.OK("SendMessage", document{"QueueUrl": url, "MessageBody": "b"})
	require.Equal(t, []string{"a", "b"}, frontendtest.Bodies(sleeper.Receive(url)))
}

// TestALateDeletionDoesNoHarm has a frontend that could not tell a partition of a deletion and answered 503. Its
// command arrives after the queue has been restored and used.
func TestALateDeletionDoesNoHarm(t *testing.T) {
	w := newWorld(t)
	s := w.frontend(t)
	url := s.Create("q")
	s.OK("SendMessage", document{"QueueUrl": url, "MessageBody": "a"})
	var late *queue.Command
	w.Refuse = func(_ uint16, c *queue.Command) error {
		if c.Kind != queue.KindDrop {
			return nil
		}
		late = c
		return backend.ErrUnknownOutcome
	}
	require.Contains(t, s.Fails("DeleteQueue", document{"QueueUrl": url}), "Service Unavailable")
	w.Refuse = nil
	w.restore(t, "q")
	slot := uint16(0)
	result, err := w.Execute(slot, late)
	require.NoError(t, err)
	require.Equal(t, queue.OK, result.Code, "nobody had told the partition of the restored queue")
	s.OK("SendMessage", document{"QueueUrl": url, "MessageBody": "b"})
	result, err = w.Execute(slot, late)
	require.NoError(t, err)
	require.Equal(t, queue.StaleSettings, result.Code)
	require.Equal(t, []string{"a", "b"}, frontendtest.Bodies(s.Receive(url)))
}

// An SDK that was answered 503 asks again, perhaps another frontend.
func TestARepeatedDeletionSucceeds(t *testing.T) {
	w := newWorld(t)
	_, root, _, _ := protected(t, w)
	_, other, _, _ := protected(t, w)
	root.May("CreateQueue", document{"QueueName": "q"})
	queueURL := document{"QueueUrl": "http://sqs.test/" + testAccount + "/q"}
	attempt := func(s frontendtest.Signer, invocation string) frontendtest.Reply {
		s.Change = func(r *http.Request) { r.Header.Set("Amz-Sdk-Invocation-Id", invocation) }
		return s.Do("DeleteQueue", queueURL)
	}
	w.Refuse = func(uint16, *queue.Command) error { return backend.ErrUnavailable }
	require.Equal(t, http.StatusServiceUnavailable, attempt(root, "1").Status)
	w.Refuse = nil
	w.Kinds()
	require.Equal(t, http.StatusOK, attempt(other, "1").Status)
	require.Equal(t, []queue.Kind{queue.KindDrop}, w.Kinds(), "the partition learns of it")
	require.Equal(t, gone, other.Failure(attempt(other, "2")), "this is another deletion")
}

// TestAnAcceptedChangeIsNotCalledUndoneByADeletion checks that a change is not answered with "no such queue" if the
// catalog had accepted it before the deletion.
func TestAnAcceptedChangeIsNotCalledUndoneByADeletion(t *testing.T) {
	w := newWorld(t)
	s, other := w.frontend(t), w.frontend(t)
	for name, c := range map[string]struct {
		kind queue.Kind
		ask  func(url string)
	}{
		"set": {queue.KindConfigure, func(url string) {
			s.OK("SetQueueAttributes", document{"QueueUrl": url, "Attributes": document{"VisibilityTimeout": "77"}})
		}},
		"tag": {queue.KindConfigure, func(url string) {
			s.OK("TagQueue", document{"QueueUrl": url, "Tags": document{"a": "b"}})
		}},
		"purge": {queue.KindPurge, func(url string) {
			require.Contains(t, s.Fails("PurgeQueue", document{"QueueUrl": url}), "Service Unavailable")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			url := s.Create(name, "ChasquiPartitions", "2")
			for range 4 { // each partition knows its settings
				s.OK("SendMessage", document{"QueueUrl": url, "MessageBody": "a"})
			}
			var once sync.Once
			w.Refuse = func(_ uint16, command *queue.Command) error {
				if command.Kind == c.kind {
					once.Do(func() { other.OK("DeleteQueue", document{"QueueUrl": url}) })
				}
				return nil
			}
			c.ask(url)
			w.Refuse = nil
			require.Equal(t, gone, s.Fails("GetQueueUrl", document{"QueueName": name}))
		})
	}
}

// TestAPartlyStoredBatchIsNotCalledUndone deletes a queue when one of its partitions has executed its part of a
// batch and the other has not.
func TestAPartlyStoredBatchIsNotCalledUndone(t *testing.T) {
	w := newWorld(t)
	s, other := w.frontend(t), w.frontend(t)
	url := s.Create("q.fifo", "FifoQueue", "true", "ContentBasedDeduplication", "true", "ChasquiPartitions", "2",
		"DeduplicationScope", "messageGroup")
	record, ok := w.Catalog.Queue(testAccount, "q.fifo")
	require.True(t, ok)
	var entries []document // one for each partition
	for group := 0; len(entries) < 2; group++ {
		if name := strconv.Itoa(group); partitions.GroupPartition(record, name) == len(entries) {
			entries = append(entries, document{"Id": name, "MessageBody": "body " + name, "MessageGroupId": name})
		}
	}
	s.OK("SendMessageBatch", document{"QueueUrl": url, "Entries": entries}) // both partitions know their settings
	for i := range entries {
		entries[i]["MessageBody"] = "later " + entries[i]["Id"].(string)
	}
	batch := document{"QueueUrl": url, "Entries": entries}
	var sends atomic.Int64
	stored := func() bool {
		w.Mu.Lock()
		defer w.Mu.Unlock()
		return w.Commands[len(w.Commands)-1].Kind == queue.KindSend && sends.Load() > 1
	}
	w.Refuse = func(_ uint16, c *queue.Command) error {
		if c.Kind == queue.KindSend && sends.Add(1) == 2 {
			require.Eventually(t, stored, time.Minute, time.Millisecond)
			other.OK("DeleteQueue", document{"QueueUrl": url})
		}
		return nil
	}
	require.Contains(t, s.Fails("SendMessageBatch", batch), "Service Unavailable")
	require.Equal(t, gone, s.Fails("SendMessageBatch", batch), "no part of this one was done")
	w.Refuse = nil
	w.restore(t, "q.fifo")
	require.Len(t, s.OK("SendMessageBatch", batch)["Successful"], 2)
	counts := s.OK("GetQueueAttributes",
		document{"QueueUrl": url, "AttributeNames": []string{"ApproximateNumberOfMessages"}})
	require.Equal(t, document{"ApproximateNumberOfMessages": "4"}, counts["Attributes"],
		"the part that was done is a duplicate now")
}

// TestARetriedBatchLeavesOutWhatWasExecuted has one partition say that the queue is deleted, as it does just before a
// restore. Partitions bill each entry that reaches them.
func TestARetriedBatchLeavesOutWhatWasExecuted(t *testing.T) {
	w := newWorld(t)
	s := w.frontend(t)
	url := s.Create("q", "ChasquiDelivery", "exactlyOnce", "ChasquiPartitions", "2")
	batch := func(action string, kind queue.Kind, entries []document) {
		var commands, executed atomic.Int64
		w.Refuse = func(_ uint16, c *queue.Command) error {
			if c.Kind == kind && commands.Add(1) == 2 {
				return partitions.ErrReplaced
			}
			executed.Add(int64(len(c.Sends) + len(c.Deletes) + len(c.Changes)))
			return nil
		}
		answer := s.OK(action, document{"QueueUrl": url, "Entries": entries})
		w.Refuse = nil
		require.Len(t, answer["Successful"], len(entries), action)
		require.EqualValues(t, 3, commands.Load(), action)
		require.EqualValues(t, len(entries), executed.Load(), action)
	}
	var sends, handles []document
	for i := range 10 {
		id := strconv.Itoa(i)
		sends = append(sends, document{"Id": id, "MessageBody": id, "MessageDeduplicationId": id})
	}
	require.Empty(t, s.Receive(url)) // both partitions know their settings
	batch("SendMessageBatch", queue.KindSend, sends)
	for range 2 {
		for _, m := range s.Receive(url, "MaxNumberOfMessages", 10) {
			handles = append(handles, document{"Id": m["Body"], "ReceiptHandle": m["ReceiptHandle"], "VisibilityTimeout": 9})
		}
	}
	require.Len(t, handles, len(sends))
	batch("ChangeMessageVisibilityBatch", queue.KindVisibility, handles)
	batch("DeleteMessageBatch", queue.KindDelete, handles)
}

func TestALongPollEndsWithItsQueueWhichMayBeRestored(t *testing.T) {
	w := newWorld(t)
	s, other := w.frontend(t), w.frontend(t)
	url := s.Create("q")
	answers := make(chan string, 1)
	w.Host.Tasks.Go("poll", func(context.Context) {
		answers <- other.Fails("ReceiveMessage", document{"QueueUrl": url, "WaitTimeSeconds": 20})
	})
	require.Eventually(t, func() bool { return other.admission.longPolls.Load() == 1 }, time.Minute, time.Millisecond)
	s.OK("DeleteQueue", document{"QueueUrl": url})
	select {
	case answer := <-answers: // an empty one, after 20 s, would be no failure
		require.Equal(t, gone, answer)
	case <-time.After(time.Minute):
		t.Fatal("the poll outlived its queue")
	}
}

func TestDeleteQueueIsSwitchedOff(t *testing.T) {
	w := newWorld(t)
	s := w.frontend(t, func(c *Config) { c.NoDeleteQueue = true })
	url := s.Create("q")
	const refused = "Forbidden AccessDeniedException: DeleteQueue is disabled on this server (--no-delete-queue). " +
		"An administrator can delete queues with: chasqui queue delete --admin"
	require.Equal(t, refused, s.Fails("DeleteQueue", document{"QueueUrl": url}))
	s.OK("GetQueueUrl", document{"QueueName": "q"})
	// An administrator can still delete the queue.
	record, err := w.Delete(t.Context(), metadata.DeleteRequest{Account: testAccount, Name: "q"})
	require.NoError(t, err)
	require.NoError(t, s.partitions.Drop(t.Context(), record))
	require.Equal(t, gone, s.Fails("SendMessage", document{"QueueUrl": url, "MessageBody": "a"}))
}

func TestAFinalDeletionDropsTheMessagesAtOnce(t *testing.T) {
	w := newWorld(t)
	s := w.frontend(t)
	url := s.Create("q")
	s.OK("SendMessage", document{"QueueUrl": url, "MessageBody": "a"})
	record, err := w.Apply(&catalog.Command{Kind: catalog.KindDeleteQueue, Account: testAccount, Name: "q"})
	require.NoError(t, err)
	require.NoError(t, s.partitions.Drop(t.Context(), record))
	for slot := range w.Slots {
		require.Zero(t, w.Slots[slot].Totals().Messages)
	}
	w.Refuse = func(uint16, *queue.Command) error { return errors.New("not to be asked") }
	require.Equal(t, gone, s.Fails("SendMessage", document{"QueueUrl": url, "MessageBody": "a"}))
}

// Deleting a dead-letter queue does not change its sources. When it is restored, their messages move to it again.
func TestRestoringAQueueWhoseDeadLetterQueueIsGone(t *testing.T) {
	synctest.Test(t, restoreAQueueWhoseDeadLetterQueueIsGone)
}

func restoreAQueueWhoseDeadLetterQueueIsGone(t *testing.T) {
	w := newWorld(t)
	s := w.frontend(t)
	dead := s.Create("dead")
	url := s.Create("q", "RedrivePolicy", frontendtest.RedriveTo("dead", 1))
	s.OK("SendMessage", document{"QueueUrl": url, "MessageBody": "a"})
	sources := func() any { return s.OK("ListDeadLetterSourceQueues", document{"QueueUrl": dead})["queueUrls"] }
	require.Equal(t, []any{url}, sources())
	s.OK("DeleteQueue", document{"QueueUrl": url})
	require.Empty(t, sources(), "a deleted queue is nobody's source")
	s.OK("DeleteQueue", document{"QueueUrl": dead})

	w.restore(t, "q")
	require.Equal(t, frontendtest.RedriveTo("dead", 1), s.Attribute(url, "RedrivePolicy"))
	require.Equal(t, []string{"a"}, frontendtest.Bodies(s.Receive(url, "VisibilityTimeout", 0)))
	require.Equal(t, []string{"a"}, frontendtest.Bodies(s.Receive(url, "VisibilityTimeout", 0)), "it cannot move")
	w.restore(t, "dead")
	time.Sleep(redrivewatch.LookupInterval)
	require.Equal(t, []any{url}, sources())
	require.Empty(t, s.Receive(url, "VisibilityTimeout", 0))
	require.NoError(t, w.Move())
	require.Equal(t, []string{"a"}, frontendtest.Bodies(s.Receive(dead)))
	require.Equal(t, "0", s.Attribute(url, "ApproximateNumberOfMessages"))
}

// An old client sees the guards against deletion, our own attributes and the deliveries like a new one.
func TestGuardedDeletionInTheQueryProtocol(t *testing.T) {
	w := newWorld(t)
	s, guarded := w.frontend(t), w.frontend(t, func(c *Config) { c.NoDeleteQueue = true })
	s.did("/", "CreateQueue", "QueueName", "q", "Attribute.1.Name", "ChasquiDeletionProtection",
		"Attribute.1.Value", "true",
		"Attribute.2.Name", "ChasquiDelivery", "Attribute.2.Value", "atMostOnce")
	path := "/" + testAccount + "/q"
	require.Equal(t, "Forbidden AccessDenied: "+errNoDeleteQueue.Message, guarded.refuses(path, "DeleteQueue"))
	require.Contains(t, s.refuses(path, "DeleteQueue"), "Forbidden AccessDenied: The queue is protected against deletion.")
	ours := s.did(path, "GetQueueAttributes", "AttributeName.1", "ChasquiDeletionProtection", "AttributeName.2",
		"ChasquiDelivery")
	require.Equal(t, []string{"true", "atMostOnce"}, ours.All("Attribute", "Value"))
	require.Equal(t, "Bad Request InvalidAttributeValue: Invalid value for the parameter ChasquiDelivery.",
		s.refuses("/", "CreateQueue", "QueueName", "r", "Attribute.1.Name", "ChasquiDelivery", "Attribute.1.Value", "never"))
	require.Contains(t, s.refuses(path, "SetQueueAttributes", "Attribute.Name", "ChasquiDelivery", "Attribute.Value",
		"exactlyOnce"),
		"Bad Request InvalidAttributeValue: ")
	s.did(path, "SendMessage", "MessageBody", "a")
	require.Equal(t, "a", s.did(path, "ReceiveMessage", "VisibilityTimeout", "0").Get(t, "Message", "Body"))
	require.Nil(t, s.did(path, "ReceiveMessage").Children)
	s.did(path, "SetQueueAttributes", "Attribute.Name", "ChasquiDeletionProtection", "Attribute.Value", "false")
	require.Nil(t, s.did(path, "DeleteQueue"))
}

// TestAPartitionThatNobodyUsesIsNotDroppedAfterTheRestoration restores a queue, and does not use it until the time to
// restore it is over.
func TestAPartitionThatNobodyUsesIsNotDroppedAfterTheRestoration(t *testing.T) {
	for _, told := range []bool{false, true} {
		w := newWorld(t)
		s := w.frontend(t)
		url := s.Create("q", "ChasquiPartitions", "3")
		for _, body := range []string{"a", "b", "c", "d", "e", "f"} {
			s.OK("SendMessage", document{"QueueUrl": url, "MessageBody": body})
		}
		s.OK("DeleteQueue", document{"QueueUrl": url})
		w.restore(t, "q")
		record, ok := w.Catalog.Queue(testAccount, "q")
		require.True(t, ok)
		if told {
			require.NoError(t, s.partitions.Configure(t.Context(), record))
		}
		later := w.NowMs() + 2*time.Hour.Milliseconds() + 1 // the world's deletions can be undone for an hour
		var codes []queue.Code
		for partition, slot := range record.Slots {
			id := queue.PartitionID{Queue: record.ID, Partition: uint16(partition)}
			result := w.Slots[slot].Apply(later,
				[][]byte{(&queue.Command{Partition: id, Kind: queue.KindExpire}).Encode()})[0].(*queue.Result)
			codes = append(codes, result.Code)
		}
		if !told {
			require.Equal(t, []queue.Code{queue.QueueDropped, queue.QueueDropped, queue.QueueDropped}, codes,
				"or this test shows nothing")
			continue
		}
		require.Equal(t, []queue.Code{queue.OK, queue.OK, queue.OK}, codes)
		var got []string
		for range 10 {
			got = append(got, frontendtest.Bodies(s.Receive(url, "MaxNumberOfMessages", 10))...)
		}
		require.ElementsMatch(t, []string{"a", "b", "c", "d", "e", "f"}, got)
	}
}
