package topics_test

import (
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend"
	"chasqui/backend/queue"
	"chasqui/frontend/frontendtest"
	"chasqui/frontend/services/servicetest"
	"chasqui/node/health"
)

// publishOrder publishes a message. On FIFO topics its deduplication ID is always the same.
func publishOrder(c *servicetest.Server, topic, text string) {
	parameters := []string{"TopicArn", topic, "Message", text}
	if strings.HasSuffix(topic, ".fifo") {
		parameters = append(parameters, "MessageGroupId", "g", "MessageDeduplicationId", "order-1")
	}
	c.Topic("Publish", parameters...)
}

// loseAnswer lets a queue store the next send without an answer, and then refuse sends for some time.
func loseAnswer(t *testing.T, w *servicetest.World, name string, away time.Duration) {
	t.Helper()
	record, err := w.GetQueue(t.Context(), testAccount, name)
	require.NoError(t, err)
	var lost atomic.Bool
	began := time.Now()
	w.SetRefuse(func(slot uint16, command *queue.Command) error {
		switch {
		case command.Partition.Queue != record.ID || command.Kind != queue.KindSend:
		case !lost.Swap(true):
			w.Mu.Lock()
			defer w.Mu.Unlock()
			w.Slots[slot].Apply(w.NowMs(), [][]byte{command.Encode()})
			return backend.ErrUnknownOutcome
		case time.Since(began) < away:
			return backend.ErrUnavailable
		}
		return nil
	})
}

func TestFIFOTopicsShareNoDeduplication(t *testing.T) {
	for _, encrypted := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			w, c, _ := servicetest.NewTopic(t, "unused")
			if w.Cooldown = 0; !encrypted {
				c.EnableEncryption(nil)
			}
			c.PushTo(w, nil)
			names, url := []string{"created.fifo", "paid.fifo", "paid.fifo"}, ""
			for _, name := range names {
				topic := c.Topic("CreateTopic", append(servicetest.WithAttributes("FifoTopic", "true"), "Name", name)...).Get(t,
					"TopicArn")
				url, _ = c.SubscribeQueue(topic, "ledger.fifo", servicetest.RawDelivery...)
				publishOrder(c, topic, name)
				time.Sleep(5 * time.Second)
				c.Topic("DeleteTopic", "TopicArn", topic)
			}
			require.Equal(t, names, frontendtest.Bodies(c.Receive(url)))
		})
	}
}

func TestSubscriptionsShareNoDeadLetter(t *testing.T) {
	for suffix, attributes := range map[string][]string{
		"": {"ChasquiDelivery", "exactlyOnce"}, ".fifo": {"FifoQueue", "true"},
	} {
		synctest.Test(t, func(t *testing.T) {
			w, c, topic := servicetest.NewTopic(t, "t"+suffix)
			dead := c.Create("dead"+suffix, attributes...)
			for _, name := range []string{"gone", "missing"} {
				c.Topic("Subscribe", append(
					servicetest.RawAndDeadLetter("dead"+suffix), "TopicArn", topic, "Protocol", "sqs",
					"Endpoint", frontendtest.ARNOf(name+suffix))...)
			}
			c.PushTo(w, nil)
			publishOrder(c, topic, "m")
			time.Sleep(time.Minute)
			require.Len(t, c.Receive(dead), 2)
		})
	}
}

func TestARepeatIsRecognisedAfterALostResponse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, c, topic := servicetest.NewTopic(t, "t.fifo")
		url, _ := c.SubscribeQueue(topic, "q.fifo", servicetest.RawDelivery...)
		require.Empty(t, c.Receive(url)) // the queue is in its slot then
		loseAnswer(t, w, "q.fifo", 20*time.Second)
		c.PushTo(w, nil)
		publishOrder(c, topic, "m")
		time.Sleep(10 * time.Second)
		require.Equal(t, "1", c.Attribute(url, "ApproximateNumberOfMessages"))
		publishOrder(c, topic, "m")
		time.Sleep(2 * time.Minute)
		require.Equal(t, []string{"m"}, frontendtest.Bodies(c.Receive(url)))
	})
}

func TestATopicFeedsAnAtMostOnceQueueOnce(t *testing.T) {
	for _, names := range [][2]string{{"t", "q"}, {"t.fifo", "q"}, {"t.fifo", "q.fifo"}} {
		for _, fault := range []string{"refusals", "lost answer", "death before the delete"} {
			t.Run(names[0]+" "+names[1]+" "+fault, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { feedAtMostOnce(t, names[0], names[1], fault) })
			})
		}
	}
}

func feedAtMostOnce(t *testing.T, topicName, name, fault string) {
	w, c, topic := servicetest.NewTopic(t, topicName)
	attributes := []string{"ChasquiDelivery", "atMostOnce"}
	if strings.HasSuffix(name, ".fifo") {
		attributes = append(attributes, "FifoQueue", "true")
	}
	url := c.Create(name, attributes...)
	c.Topic("Subscribe", append(servicetest.WithAttributes("RawMessageDelivery", "true"),
		"TopicArn", topic, "Protocol", "sqs", "Endpoint", frontendtest.ARNOf(name))...)
	require.Empty(t, c.Receive(url)) // the queue is in its slot then
	switch fault {
	case "refusals":
		cutOff(t, w, name, 1)
	case "lost answer":
		loseAnswer(t, w, name, 8*time.Minute)
	default:
		w.SetRefuse(func(_ uint16, command *queue.Command) error {
			if command.Kind == queue.KindDelete {
				return backend.ErrUnavailable
			}
			return nil
		})
	}
	pusher := c.PushTo(w, nil)
	publishOrder(c, topic, "m")
	time.Sleep(5 * time.Second)
	if fault == "death before the delete" {
		pusher.Close()
	}
	time.Sleep(10 * time.Minute)
	w.SetRefuse(nil)
	c.PushTo(w, nil)
	time.Sleep(5 * time.Minute)
	require.Equal(t, []string{"m"}, frontendtest.Bodies(c.Receive(url)))
	if fault == "refusals" {
		require.Empty(t, w.Shown(health.TopicKept))
	} else {
		require.Contains(t, fmt.Sprint(w.Shown(health.TopicKept)), "may have received the message")
	}
	require.Empty(t, w.Shown(health.TopicLost))
}

func TestTheBacklogOfAThrottledServerDoesNotExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, c, topic := servicetest.NewTopic(t, "t")
		dead := c.Create("dead")
		got := c.SubscribeServer(w, topic, servicetest.Answering(200),
			servicetest.WithAttributes("RawMessageDelivery", "true",
				"RedrivePolicy", `{"deadLetterTargetArn":"`+frontendtest.ARNOf("dead")+`"}`,
				"DeliveryPolicy", `{"throttlePolicy":{"maxReceivesPerSecond":1}}`)...)
		for range 200 {
			publishOrder(c, topic, "old")
		}
		synctest.Wait()
		w.Lead.Store(-int64(14*24*time.Hour - time.Minute))
		for range 30 {
			publishOrder(c, topic, "new")
		}
		for second := range 90 {
			require.LessOrEqual(t, len(got()), second+2)
			time.Sleep(time.Second)
		}
		require.Equal(t, 30, strings.Count(strings.Join(got(), " "), "new"))
		require.Equal(t, strconv.Itoa(230-len(got())), c.Attribute(dead, "ApproximateNumberOfMessages"))
		require.Contains(t, fmt.Sprint(w.Shown(health.TopicRefused)), "too throttled")
		require.Empty(t, w.Shown(health.TopicLost))
	})
}

func TestMessagesThatExpireInASubscriptionAreCounted(t *testing.T) {
	for _, suffix := range []string{"", ".fifo"} {
		synctest.Test(t, func(t *testing.T) {
			w, c, topic := servicetest.NewTopic(t, "t"+suffix)
			c.SubscribeQueue(topic, "q"+suffix)
			cutOff(t, w, "q"+suffix, 1)
			pusher := c.PushTo(w, nil)
			publishOrder(c, topic, "m")
			time.Sleep(time.Minute)
			pusher.Close()
			w.Lead.Store(-int64(15 * 24 * time.Hour))
			c.PushTo(w, nil)
			time.Sleep(5 * time.Minute)
			require.Contains(t, fmt.Sprint(w.Shown(health.TopicLost)), "lost messages: 1,")
		})
	}
}

func TestTheBacklogOfASlowServerDoesNotExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, c, topic := servicetest.NewTopic(t, "t")
		dead := c.Create("dead")
		var kept sync.Map
		c.SubscribeHandler(w, topic, func(_ http.ResponseWriter, body []byte) {
			time.Sleep(10 * time.Second)
			kept.Store(string(body), true)
		}, servicetest.RawAndDeadLetter("dead")...)
		for i := range 600 {
			publishOrder(c, topic, strconv.Itoa(i))
		}
		synctest.Wait()
		w.Lead.Store(-int64(14*24*time.Hour - 25*time.Second))
		time.Sleep(3 * time.Minute)
		for got := c.Receive(dead); len(got) > 0; got = c.Receive(dead) {
			for _, body := range frontendtest.Bodies(got) {
				kept.Store(body, true)
			}
		}
		for i := range 600 {
			_, found := kept.Load(strconv.Itoa(i))
			require.True(t, found, i)
		}
		require.Contains(t, fmt.Sprint(w.Shown(health.TopicRefused)), "too slow")
		require.Empty(t, w.Shown(health.TopicLost))
	})
}

func TestAnAtMostOnceQueueGetsADeadLetterOnce(t *testing.T) {
	for _, suffix := range []string{"", ".fifo"} {
		for _, fault := range []string{"refusals", "lost answer", "lost answer and outage", "death before the delete"} {
			t.Run("dead"+suffix+" "+fault, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { deadLetterAtMostOnce(t, suffix, fault) })
			})
		}
	}
}

func deadLetterAtMostOnce(t *testing.T, suffix, fault string) {
	w, c, topic := servicetest.NewTopic(t, "t"+suffix)
	attributes := []string{"ChasquiDelivery", "atMostOnce"}
	if suffix != "" {
		attributes = append(attributes, "FifoQueue", "true")
	}
	dead := c.Create("dead"+suffix, attributes...)
	c.Topic("Subscribe", append(servicetest.RawAndDeadLetter("dead"+suffix),
		"TopicArn", topic, "Protocol", "sqs", "Endpoint", frontendtest.ARNOf("gone"+suffix))...)
	require.Empty(t, c.Receive(dead)) // the queue is in its slot then
	switch fault {
	case "refusals":
		cutOff(t, w, "dead"+suffix, 1)
	case "lost answer":
		loseAnswer(t, w, "dead"+suffix, time.Minute)
	case "lost answer and outage":
		loseAnswer(t, w, "dead"+suffix, 8*time.Minute)
	default:
		w.SetRefuse(func(_ uint16, command *queue.Command) error {
			if command.Kind == queue.KindDelete {
				return backend.ErrUnavailable
			}
			return nil
		})
	}
	pusher := c.PushTo(w, nil)
	publishOrder(c, topic, "m")
	time.Sleep(5 * time.Second)
	if fault == "death before the delete" {
		pusher.Close()
	}
	time.Sleep(6 * time.Minute) // the first message has left the deduplication of the topic
	publishOrder(c, topic, "n")
	time.Sleep(4 * time.Minute)
	w.SetRefuse(nil)
	c.PushTo(w, nil)
	time.Sleep(5 * time.Minute)
	require.ElementsMatch(t, []string{"m", "n"}, frontendtest.Bodies(c.Receive(dead)))
}

// Receives in the dead-letter queue are no attempts to deliver the message.
func TestADeadLetterReturnsToAnAtMostOnceQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, c, topic := servicetest.NewTopic(t, "t")
		dead := c.Create("dead")
		c.Topic("Subscribe", append(
			servicetest.RawAndDeadLetter("dead"), "TopicArn", topic, "Protocol", "sqs", "Endpoint", frontendtest.ARNOf("q"))...)
		c.PushTo(w, nil)
		publishOrder(c, topic, "m")
		time.Sleep(time.Minute)
		require.Len(t, c.Receive(dead), 1)
		url := c.Create("q", "ChasquiDelivery", "atMostOnce")
		time.Sleep(time.Minute)
		c.OK("StartMessageMoveTask", document{"SourceArn": frontendtest.ARNOf("dead")})
		require.NoError(t, w.Move())
		time.Sleep(time.Minute)
		require.Equal(t, []string{"m"}, frontendtest.Bodies(c.Receive(url)))
	})
}
