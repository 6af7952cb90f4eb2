package topics_test

import (
	"encoding/json"
	"net/http"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/frontend/frontendtest"
	"chasqui/frontend/services/servicetest"
	"chasqui/frontend/services/sns"
)

// TestDeadLettersReturnToTheirSubscriber has a server refuse a message, and then want it after all.
func TestDeadLettersReturnToTheirSubscriber(t *testing.T) {
	for _, raw := range []string{"true", "false"} {
		synctest.Test(t, func(t *testing.T) {
			w, c, topic := servicetest.NewTopic(t, "orders")
			dead := c.Create("dead")
			move := document{"SourceArn": frontendtest.ARNOf("dead")}
			require.Contains(t, c.Fails("StartMessageMoveTask", move), "must be configured as a Dead Letter Queue")
			status := servicetest.Answering(http.StatusNotFound)
			got := c.SubscribeServer(w, topic, status, servicetest.WithAttributes(
				"RawMessageDelivery", raw, "RedrivePolicy", `{"deadLetterTargetArn":"`+frontendtest.ARNOf("dead")+`"}`,
			)...)
			c.Topic("Publish", append(messageAttributes("a"), "TopicArn", topic, "Message", "m", "Subject", "s")...)
			time.Sleep(time.Minute)
			require.Equal(t, "1", c.Attribute(dead, "ApproximateNumberOfMessages"))

			status.Store(http.StatusOK)
			c.OK("StartMessageMoveTask", move)
			require.NoError(t, w.Move())
			time.Sleep(time.Minute)
			require.Equal(t, "0", c.Attribute(dead, "ApproximateNumberOfMessages"))
			require.Len(t, got(), 2)
			require.Equal(t, got()[0], got()[1])
			if raw == "false" {
				var envelope sns.Envelope
				require.NoError(t, json.Unmarshal([]byte(got()[1]), &envelope))
				require.Equal(t, "m", envelope.Message)
			}
		})
	}
}

// A dead-letter queue that deduplicates must not take a message that fails once more for a repeat.
func TestADeadLetterThatFailsAgainIsKept(t *testing.T) {
	for _, raw := range []string{"true", "false"} {
		synctest.Test(t, func(t *testing.T) {
			w, c, topic := servicetest.NewTopic(t, "orders")
			dead := c.Create("dead", "ChasquiDelivery", "exactlyOnce")
			got := c.SubscribeServer(w, topic, servicetest.Answering(http.StatusNotFound), servicetest.WithAttributes(
				"RawMessageDelivery", raw, "RedrivePolicy", `{"deadLetterTargetArn":"`+frontendtest.ARNOf("dead")+`"}`,
			)...)
			c.Topic("Publish", "TopicArn", topic, "Message", "m")
			time.Sleep(time.Minute)
			for attempts := 2; attempts <= 3; attempts++ {
				c.OK("StartMessageMoveTask", document{"SourceArn": frontendtest.ARNOf("dead")})
				require.NoError(t, w.Move())
				time.Sleep(time.Minute)
				require.Len(t, got(), attempts)
				require.Equal(t, "1", c.Attribute(dead, "ApproximateNumberOfMessages"))
			}
		})
	}
}

func TestADestinationMustUseTheDeadLetterQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, c, topic := servicetest.NewTopic(t, "orders")
		c.Create("dead")
		redrive := servicetest.WithAttributes("RedrivePolicy", `{"deadLetterTargetArn":"`+frontendtest.ARNOf("dead")+`"}`)
		_, billing := c.SubscribeQueue(topic, "billing", redrive...)
		c.SubscribeQueue(topic, "mail", redrive...)
		_, other := c.SubscribeQueue(topic, "search")
		require.Contains(t, c.Fails("StartMessageMoveTask", document{
			"SourceArn": frontendtest.ARNOf("dead"), "DestinationArn": other,
		}), "doesn't exist")
		c.OK("StartMessageMoveTask", document{"SourceArn": frontendtest.ARNOf("dead"), "DestinationArn": billing})
		tasks := c.OK("ListMessageMoveTasks", document{"SourceArn": frontendtest.ARNOf("dead")})["Results"].([]any)
		require.Equal(t, billing, tasks[0].(document)["DestinationArn"])
	})
}

// A task would end at once on a log, and fail on a queue without a leader.
func TestDeadLettersOfALogDoNotReturn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, c, topic := servicetest.NewTopic(t, "orders")
		c.Create("log", "ChasquiRetention", "log")
		c.Create("free", "ChasquiReplication", "leaderless")
		for _, name := range []string{"log", "free"} {
			c.SubscribeQueue(topic, "of-"+name, servicetest.RawAndDeadLetter(name)...)
			require.Contains(t, c.Fails("StartMessageMoveTask", document{"SourceArn": frontendtest.ARNOf(name)}),
				"Receive the messages")
		}
	})
}

// TestDeadLettersReturnInOrder has the queue of a FIFO topic come into being after its messages.
func TestDeadLettersReturnInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, c, topic := servicetest.NewTopic(t, "t.fifo", "ContentBasedDeduplication", "true")
		c.PushTo(w, nil)
		c.Create("dead.fifo", "FifoQueue", "true")
		c.Topic("Subscribe", append(
			servicetest.RawAndDeadLetter("dead.fifo"), "TopicArn", topic, "Protocol", "sqs",
			"Endpoint", frontendtest.ARNOf("late.fifo"))...)
		for _, message := range []string{"1", "2"} {
			c.Topic("Publish", "TopicArn", topic, "Message", message, "MessageGroupId", "g")
		}
		time.Sleep(time.Minute)
		late := c.Create("late.fifo", "FifoQueue", "true")
		c.OK("StartMessageMoveTask", document{"SourceArn": frontendtest.ARNOf("dead.fifo")})
		for range 3 {
			require.NoError(t, w.Move())
			time.Sleep(time.Minute)
		}
		require.Equal(t, []string{"1", "2"}, frontendtest.Bodies(c.Receive(late)))
	})
}

// A dead letter that returns gets a new sequence number, which may be the one that it had in the log of the topic.
func TestADeadLetterOfAFIFOTopicThatFailsAgainIsKept(t *testing.T) {
	for earlier := range 4 {
		synctest.Test(t, func(t *testing.T) {
			w, c, topic := servicetest.NewTopic(t, "t.fifo", "ContentBasedDeduplication", "true")
			c.PushTo(w, nil)
			dead := c.Create("dead.fifo", "FifoQueue", "true")
			c.SubscribeQueue(topic, "other.fifo")
			for i := range earlier {
				c.Topic("Publish", "TopicArn", topic, "Message", strconv.Itoa(i), "MessageGroupId", "g")
			}
			c.Topic("Subscribe", append(
				servicetest.RawAndDeadLetter("dead.fifo"), "TopicArn", topic, "Protocol", "sqs",
				"Endpoint", frontendtest.ARNOf("none.fifo"))...)
			c.Topic("Publish", "TopicArn", topic, "Message", "m", "MessageGroupId", "g")
			time.Sleep(time.Minute)
			for range 3 {
				c.OK("StartMessageMoveTask", document{"SourceArn": frontendtest.ARNOf("dead.fifo")})
				require.NoError(t, w.Move())
				time.Sleep(time.Minute)
				require.Equal(t, "1", c.Attribute(dead, "ApproximateNumberOfMessages"), "after %d messages", earlier)
			}
		})
	}
}

// TestWhatOnlyLooksLikeAnEnvelopeReturnsAsItIs has a dead letter that no topic would accept as a message.
func TestWhatOnlyLooksLikeAnEnvelopeReturnsAsItIs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, c, topic := servicetest.NewTopic(t, "orders")
		dead, text := c.Create("dead"), `{"Type":"Notification","TopicArn":"`+topic+`"}`
		url, _ := c.SubscribeQueue(topic, "q", servicetest.RawAndDeadLetter("dead")...)
		c.PushTo(w, nil)
		c.OK("SendMessage", document{"QueueUrl": dead, "MessageBody": text})
		c.OK("StartMessageMoveTask", document{"SourceArn": frontendtest.ARNOf("dead")})
		require.NoError(t, w.Move())
		time.Sleep(time.Minute)
		require.Equal(t, []string{text}, frontendtest.Bodies(c.Receive(url)))
	})
}
