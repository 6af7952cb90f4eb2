package frontend

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/metadata/catalog"
)

const scopeDelay = catalog.ScopeDelayMs * time.Millisecond

func (q *fifoQueue) setScope(scope string) {
	q.T.Helper()
	q.OK("SetQueueAttributes", document{"QueueUrl": q.url, "Attributes": document{"DeduplicationScope": scope}})
}

// dedupsPerGroup reports whether two groups can send a new deduplication ID.
func (q *fifoQueue) dedupsPerGroup(id string) bool {
	q.T.Helper()
	return q.sendAs("alice", id) != q.sendAs("bob", id)
}

func TestAChangedScopeTakesEffectAfterAMinute(t *testing.T) {
	fifo(t, func(t *testing.T, _ *world, q *fifoQueue) {
		q.setScope("messageGroup")
		time.Sleep(scopeDelay - time.Second)
		require.False(t, q.dedupsPerGroup("1"))
		time.Sleep(time.Second)
		require.True(t, q.dedupsPerGroup("2"))

		q.setScope("queue")
		time.Sleep(scopeDelay - time.Second)
		require.True(t, q.dedupsPerGroup("3"))
		q.setScope("queue") // no change, so the minute does not begin again
		time.Sleep(time.Second)
		require.False(t, q.dedupsPerGroup("4"))
	})
}

func TestAChangeOfTheScopeCanBeWithdrawn(t *testing.T) {
	fifo(t, func(t *testing.T, _ *world, q *fifoQueue) {
		q.setScope("messageGroup")
		time.Sleep(scopeDelay / 2)
		q.setScope("queue")
		for _, id := range []string{"1", "2", "3"} {
			require.False(t, q.dedupsPerGroup(id))
			time.Sleep(scopeDelay * 2 / 3)
		}
	})
}

func TestARetryIsRecognizedAcrossAChangeOfTheScope(t *testing.T) {
	fifo(t, func(t *testing.T, _ *world, q *fifoQueue) {
		ofAlice := q.sendAs("alice", "1")
		q.setScope("messageGroup")
		time.Sleep(scopeDelay)
		require.Equal(t, ofAlice, q.sendAs("alice", "1"))
		ofBob := q.sendAs("bob", "1")
		require.NotEqual(t, ofAlice, ofBob, "an ID from before the change holds back no other group")

		q.setScope("queue")
		time.Sleep(scopeDelay)
		require.Equal(t, ofAlice, q.sendAs("alice", "1"))
		require.Equal(t, ofBob, q.sendAs("bob", "1"))
	})
}

func TestSeveralPartitionsRejectTheScopeOfTheQueue(t *testing.T) {
	fifo(t, func(t *testing.T, _ *world, q *fifoQueue) {
		q.url = q.Create("two.fifo", "FifoQueue", "true", "DeduplicationScope", "messageGroup", "ChasquiPartitions", "2")
		refusal := q.Fails("SetQueueAttributes",
			document{"QueueUrl": q.url, "Attributes": document{"DeduplicationScope": "queue"}})
		require.Contains(t, refusal, "InvalidAttributeValue")
		require.Equal(t, "messageGroup", q.Attribute(q.url, "DeduplicationScope"))
	})
}
