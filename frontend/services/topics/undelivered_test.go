package topics_test

import (
	"encoding/json"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"chasqui/frontend/frontendtest"
	"chasqui/frontend/services/push"
	"chasqui/frontend/services/servicetest"
	"chasqui/frontend/services/sns"
	"chasqui/node/health"
	"chasqui/node/level/feature"
	"chasqui/node/metrics"
)

// messageAttributes returns parameters for message attributes of the type String.
func messageAttributes(names ...string) (parameters []string) {
	for i, name := range names {
		place := "MessageAttributes.entry." + strconv.Itoa(i+1)
		parameters = append(
			parameters, place+".Name", name, place+".Value.DataType", "String", place+".Value.StringValue", name,
		)
	}
	return parameters
}

// TestWhatAQueueCannotTakeIsInTheDeadLetterQueue publishes messages that SNS accepts and SQS refuses. With the object
// around them every queue takes them.
func TestWhatAQueueCannotTakeIsInTheDeadLetterQueue(t *testing.T) {
	many := make([]string, 200)
	for i := range many {
		many[i] = "a" + strconv.Itoa(i)
	}
	for _, suffix := range []string{"", ".fifo"} {
		synctest.Test(t, func(t *testing.T) {
			var create, publish, fifo []string
			if suffix != "" {
				create = []string{"ContentBasedDeduplication", "true"}
				publish, fifo = []string{"MessageGroupId", "g"}, []string{"FifoQueue", "true"}
			}
			w, c, topic := servicetest.NewTopic(t, "t"+suffix, create...)
			c.PushTo(w, nil)
			dead := c.Create("dead"+suffix, fifo...)
			raw, _ := c.SubscribeQueue(topic, "raw"+suffix, servicetest.RawAndDeadLetter("dead"+suffix)...)
			whole, _ := c.SubscribeQueue(topic, "whole"+suffix)
			for _, m := range []struct {
				text       string
				attributes []string
			}{
				{"eleven attributes", many[:11]}, {"many attributes", many}, {"a name of AWS", []string{"AWS.name"}},
				{"a bell \a", nil}, {"no character \uFFFF", nil},
			} {
				c.Topic("Publish", slices.Concat(
					[]string{"TopicArn", topic, "Message", m.text}, publish, messageAttributes(m.attributes...),
				)...)
				time.Sleep(time.Minute)
				for _, url := range []string{dead, whole} {
					got := c.Receive(url)
					require.Len(t, got, 1, m.text)
					var envelope sns.Envelope
					require.NoError(t, json.Unmarshal([]byte(got[0]["Body"].(string)), &envelope))
					require.Equal(t, m.text, envelope.Message)
					require.Len(t, envelope.MessageAttributes, len(m.attributes))
					c.OK("DeleteMessage", document{"QueueUrl": url, "ReceiptHandle": got[0]["ReceiptHandle"]})
				}
				require.Empty(t, c.Receive(raw))
			}
			problems := w.Host.Problems.Problems()
			require.Len(t, problems, 1)
			require.Equal(t, health.TopicRefused, problems[0].Code)
			require.Contains(t, problems[0].Text, "messages in dead-letter queue dead"+suffix+": 5, the last at ")
			require.Contains(t, problems[0].Text, ": queue raw"+suffix+" responded: Invalid characters found.")
		})
	}
}

func TestAReasonEndsWithOneFullStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, c, topic := servicetest.NewTopic(t, "orders")
		c.SubscribeQueue(topic, "gone")
		c.Topic("Publish", "TopicArn", topic, "Message", "m")
		deleteForGood(t, w, c, topic, "gone")
		time.Sleep(time.Minute)
		problems := w.Host.Problems.Problems()
		require.Len(t, problems, 1)
		require.Contains(t, problems[0].Text, "chasqui queue restore. Counted")
	})
}

// TestLostMessagesAreAProblemForADay has a server refuse messages that have no dead-letter queue, before the
// upgrade that lets subscriptions keep them.
func TestLostMessagesAreAProblemForADay(t *testing.T) {
	if testing.Short() {
		t.Skip("a day of rounds of the pusher costs seconds of CPU time")
	}
	synctest.Test(t, func(t *testing.T) {
		w, c, topic := servicetest.NewTopic(t, "orders")
		w.Agreed.Store(feature.KeptFailures - 1)
		c.SubscribeServer(w, topic, servicetest.Answering(http.StatusServiceUnavailable))
		for range 3 {
			c.Topic("Publish", "TopicArn", topic, "Message", "m")
		}
		time.Sleep(23 * time.Hour)
		problems := w.Host.Problems.Problems()
		require.Len(t, problems, 1)
		require.Equal(t, health.TopicLost, problems[0].Code)
		require.True(t, strings.HasPrefix(problems[0].Subject, topic+":"))
		require.Contains(t, problems[0].Text, "lost messages: 3, the last at ")
		require.Contains(t, problems[0].Text, ". Counted since this frontend started at 2000-01-01 00:00 UTC")
		require.Contains(t, problems[0].Text, " responded with 503")
		require.Contains(t, problems[0].Text, ": http")
		var shown strings.Builder
		page := metrics.NewPage()
		c.Installed.Topics.Metrics(page)
		_, err := page.WriteTo(&shown)
		require.NoError(t, err)
		require.Contains(t, shown.String(), `chasqui_topic_undelivered_total{outcome="lost"} 3`)
		time.Sleep(2 * time.Hour)
		require.Empty(t, w.Host.Problems.Problems())
	})
}

// TestAFrontendWhoseClockIsAheadGivesUpNoNewMessage has a frontend that cannot connect for a minute.
func TestAFrontendWhoseClockIsAheadGivesUpNoNewMessage(t *testing.T) {
	const lead = 20 * 24 * time.Hour
	synctest.Test(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		time.Sleep(lead) // replicated time does not run backwards
		w.Lead.Store(int64(lead))
		c := w.WithServices(t, servicetest.AllowPush, servicetest.WithoutSignatures)
		topic := c.Topic("CreateTopic", "Name", "orders").Get(t, "TopicArn")
		url, _ := c.SubscribeQueue(topic, "far", servicetest.RawDelivery...)
		c.PushTo(w, nil)
		cutOff(t, w, "far", 1)
		c.Topic("Publish", "TopicArn", topic, "Message", "m")
		time.Sleep(time.Minute)
		w.SetRefuse(nil)
		time.Sleep(time.Minute)
		require.Equal(t, []string{"m"}, frontendtest.Bodies(c.Receive(url)))
	})
}

// TestAWrongClockEndsNoWaitForAConfirmation has a wrong clock at Subscribe, or at the delivery of the request.
func TestAWrongClockEndsNoWaitForAConfirmation(t *testing.T) {
	const day = 24 * time.Hour
	for _, test := range []struct {
		subscriber, pusher, later time.Duration
		asked                     int32
	}{{subscriber: -3 * day, asked: 1}, {pusher: 3 * day, asked: 1}, {later: 3 * day, asked: 0}} {
		synctest.Test(t, func(t *testing.T) {
			w := servicetest.NewWorld(t)
			w.Lead.Store(int64(test.subscriber))
			c := w.WithServices(t, servicetest.AllowPush, servicetest.WithoutSignatures)
			topic := c.Topic("CreateTopic", "Name", "orders").Get(t, "TopicArn")
			c.Topic("Subscribe", "TopicArn", topic, "Protocol", "http", "Endpoint", "http://shop/orders")
			time.Sleep(test.pusher - test.subscriber + test.later)
			w.Lead.Store(int64(test.pusher))
			var asked atomic.Int32
			c.PushTo(w, func(http.ResponseWriter, *http.Request) { asked.Add(1) })
			time.Sleep(time.Minute)
			assert.Equal(t, test.asked, asked.Load(), "%+v", test)
		})
	}
}

// TestOnlyTheTimeOfTheCatalogEndsAToken subscribes again and confirms, three days later by the clock of the frontend.
func TestOnlyTheTimeOfTheCatalogEndsAToken(t *testing.T) {
	const later = 3 * 24 * time.Hour
	for _, passes := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			w := servicetest.NewWorld(t)
			c := w.WithServices(t, servicetest.AllowPush, servicetest.WithoutSignatures)
			topic := c.Topic("CreateTopic", "Name", "orders").Get(t, "TopicArn")
			tokens := make(chan string, 2)
			endpoint := func(_ http.ResponseWriter, r *http.Request) {
				var asked struct{ Token string }
				assert.NoError(t, json.NewDecoder(r.Body).Decode(&asked))
				tokens <- asked.Token
			}
			pusher := c.PushTo(w, endpoint)
			subscribe := func() string {
				return c.Topic("Subscribe", "TopicArn", topic, "Protocol", "http", "Endpoint", "http://shop/orders",
					"ReturnSubscriptionArn", "true").Get(t, "SubscriptionArn")
			}
			first := subscribe()
			confirm := []string{"TopicArn", topic, "Token", <-tokens}
			if !passes { // before the sleep, because replicated time does not run backwards
				w.Lead.Store(int64(later))
			}
			sleepBeside(pusher, later, func() { c.PushTo(w, endpoint) })
			if passes {
				require.Contains(t, c.RefusesTopic("ConfirmSubscription", confirm...), "Token")
				require.NotEqual(t, first, subscribe())
				return
			}
			require.Equal(t, first, subscribe())
			time.Sleep(time.Minute)
			require.Len(t, tokens, 1, "the endpoint is asked again")
			require.Equal(t, first, c.Topic("ConfirmSubscription", confirm...).Get(t, "SubscriptionArn"))
		})
	}
}

// A frontend that cannot learn the time of the catalog does not know whether a token has expired. The SDK must repeat
// the request.
func TestATokenIsNotRefusedWhileTheTimeOfTheCatalogIsUnknown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		c := w.WithServices(t, servicetest.AllowPush, servicetest.WithoutSignatures)
		topic := c.Topic("CreateTopic", "Name", "orders").Get(t, "TopicArn")
		var asked struct{ Token string }
		endpoint := func(_ http.ResponseWriter, r *http.Request) {
			assert.NoError(t, json.NewDecoder(r.Body).Decode(&asked))
		}
		pusher := c.PushTo(w, endpoint)
		c.Topic("Subscribe", "TopicArn", topic, "Protocol", "http", "Endpoint", "http://shop/orders")
		time.Sleep(time.Minute)
		synctest.Wait()
		confirm := []string{"TopicArn", topic, "Token", asked.Token}
		const later = 3 * 24 * time.Hour
		w.Lead.Store(int64(later))
		sleepBeside(pusher, later, func() { c.PushTo(w, endpoint) })

		w.ReadOnly.Store(true)
		require.Contains(t, c.RefusesTopic("ConfirmSubscription", confirm...), "Service Unavailable")
		w.ReadOnly.Store(false)
		c.Topic("ConfirmSubscription", confirm...)
	})
}

// sleepBeside sleeps for days beside an idle pusher, whose rounds cost seconds of CPU time. With -short the pusher runs
// only in the first minute, and restart starts another pusher for the last hour.
func sleepBeside(pusher *push.Pusher, d time.Duration, restart func()) {
	if !testing.Short() {
		time.Sleep(d)
		return
	}
	time.Sleep(time.Minute)
	pusher.Close()
	time.Sleep(d - time.Minute - time.Hour)
	restart()
	time.Sleep(time.Hour)
}
