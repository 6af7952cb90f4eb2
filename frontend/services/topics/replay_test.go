package topics_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend"
	"chasqui/backend/queue"
	"chasqui/frontend/frontendtest"
	"chasqui/frontend/services/push"
	"chasqui/frontend/services/servicetest"
	"chasqui/frontend/services/sns"
)

// archived is a FIFO topic with an archive, and a raw subscription of the queue ledger.fifo.
type archived struct {
	*servicetest.Server
	w                        *servicetest.World
	topic, url, subscription string
	pusher                   *push.Pusher
}

func newArchived(t *testing.T, days int) *archived {
	w, c, topic := servicetest.NewTopic(t, "payments.fifo", "ContentBasedDeduplication", "true",
		"ArchivePolicy", fmt.Sprintf(`{"MessageRetentionPeriod":"%d"}`, days))
	pusher := c.PushTo(w, nil)
	url, subscription := c.SubscribeQueue(topic, "ledger.fifo", servicetest.RawDelivery...)
	return &archived{Server: c, w: w, topic: topic, url: url, subscription: subscription, pusher: pusher}
}

// pass lets hours pass, in most of which no pusher runs.
func (a *archived) pass(d time.Duration) {
	sleepBeside(a.pusher, d, func() { a.pusher = a.PushTo(a.w, nil) })
}

// publish publishes a message in each second, and returns the time of the first.
func (a *archived) publish(bodies ...string) time.Time {
	first := time.Now()
	for _, body := range bodies {
		a.Topic("Publish", "TopicArn", a.topic, "Message", body, "MessageGroupId", "g")
		time.Sleep(time.Second)
	}
	return first
}

// delivered returns what the queue has got since the last call.
func (a *archived) delivered() []string {
	time.Sleep(70 * time.Second)
	return a.InOrder(a.url)
}

func replayPolicy(start time.Time, end ...time.Time) string {
	policy := `{"PointType":"Timestamp","StartingPoint":"` + sns.FormatTimestamp(start)
	for _, at := range end {
		policy += `","EndingPoint":"` + sns.FormatTimestamp(at)
	}
	return policy + `"}`
}

func (a *archived) replaying(policy string) []string {
	return []string{"SubscriptionArn", a.subscription, "AttributeName", "ReplayPolicy", "AttributeValue", policy}
}

func (a *archived) replay(policy string) {
	a.Topic("SetSubscriptionAttributes", a.replaying(policy)...)
}

func (a *archived) archiving(policy string) []string {
	return []string{"TopicArn", a.topic, "AttributeName", "ArchivePolicy", "AttributeValue", policy}
}

func (a *archived) attributes(action string, parameters ...string) map[string]string {
	response, found := a.Topic(action, parameters...), map[string]string{}
	values := response.All("Attributes", "entry", "value")
	for i, key := range response.All("Attributes", "entry", "key") {
		found[key] = values[i]
	}
	return found
}

func (a *archived) status() string {
	return a.attributes("GetSubscriptionAttributes", "SubscriptionArn", a.subscription)["ReplayStatus"]
}

func TestDeduplicationDropsNoReplayedMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newArchived(t, 1)
		a.publish("a")
		start := a.publish("b", "c")
		require.Equal(t, []string{"a", "b", "c"}, a.delivered())
		for range 2 { // all within the five minutes of the queue's deduplication
			a.replay(replayPolicy(start))
			require.Equal(t, []string{"b", "c"}, a.delivered())
			require.Equal(t, "Completed", a.status())
		}
		a.publish("d")
		require.Equal(t, []string{"d"}, a.delivered())
	})
}

func TestARetriedDeliveryOfAReplayIsStillDeduplicated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newArchived(t, 1)
		start := a.publish("a")
		require.Equal(t, []string{"a"}, a.delivered())
		a.w.SetRefuse(func(_ uint16, command *queue.Command) error {
			if command.Kind == queue.KindDelete { // so the subscription delivers the message again and again
				return backend.ErrUnavailable
			}
			return nil
		})
		a.replay(replayPolicy(start))
		time.Sleep(2 * time.Minute)
		require.Equal(t, "In Progress", a.status())
		a.w.SetRefuse(nil)
		require.Equal(t, []string{"a"}, a.delivered())
	})
}

func TestANewSubscriberGetsTheArchiveThroughItsFilter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newArchived(t, 1)
		start := time.Now()
		id := a.Topic("Publish", "TopicArn", a.topic, "Message", `{"n":1}`, "MessageGroupId", "g").Get(t, "MessageId")
		a.publish(`{"other":2}`)
		a.url, a.subscription = a.SubscribeQueue(a.topic, "new.fifo", servicetest.WithAttributes(
			"ReplayPolicy", replayPolicy(start), "FilterPolicyScope", "MessageBody", "FilterPolicy", `{"n":[1,3]}`)...)
		time.Sleep(time.Second)
		a.publish(`{"n":3}`)

		got := a.delivered()
		require.Len(t, got, 2)
		var old, fresh sns.Envelope
		require.NoError(t, json.Unmarshal([]byte(got[0]), &old))
		require.NoError(t, json.Unmarshal([]byte(got[1]), &fresh))
		require.Equal(t, []string{id, sns.FormatTimestamp(start), "true"},
			[]string{old.MessageId, old.Timestamp, old.Replayed})
		require.Equal(t, []string{`{"n":3}`, ""}, []string{fresh.Message, fresh.Replayed})
		require.Equal(t, "Completed", a.status())
	})
}

func TestAReplayWaitsForTheConfirmation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newArchived(t, 1)
		start := a.publish("a")
		const other = "111111111111"
		asOther := []string{"Authorization", "AWS4-HMAC-SHA256 Credential=" + other + "/20000101/us-west-2/sqs/aws4_request"}
		ask := func(action, body string) string { return string(a.Send(action, body, asOther...).Body) }
		ask("CreateQueue", `{"QueueName":"far"}`)
		a.subscription = a.Topic("Subscribe", append(servicetest.WithAttributes("ReplayPolicy", replayPolicy(start)),
			"TopicArn", a.topic, "Protocol", "sqs", "Endpoint", "arn:aws:sqs:us-west-2:"+other+":far",
			"ReturnSubscriptionArn", "true")...).Get(t, "SubscriptionArn")
		time.Sleep(time.Hour)
		require.Equal(t, "Pending", a.status())

		receive := func() (envelope sns.Envelope) {
			var response struct{ Messages []struct{ Body string } }
			body := ask("ReceiveMessage", `{"QueueUrl":"http://host/`+other+`/far","VisibilityTimeout":3600}`)
			require.NoError(t, json.Unmarshal([]byte(body), &response))
			require.Len(t, response.Messages, 1, body)
			require.NoError(t, json.Unmarshal([]byte(response.Messages[0].Body), &envelope))
			return envelope
		}
		a.Topic("ConfirmSubscription", "TopicArn", a.topic, "Token", receive().Token)
		time.Sleep(time.Minute)
		require.Equal(t, "a", receive().Message)
	})
}

func TestAnEndingPointPausesTheSubscription(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newArchived(t, 1)
		start := a.publish("a", "b")
		end := a.publish("c")
		a.delivered()
		a.replay(replayPolicy(start, end))
		a.publish("d")
		require.Equal(t, []string{"a", "b"}, a.delivered())
		require.Equal(t, "Completed", a.status())

		a.replay(replayPolicy(end))
		a.publish("e")
		require.Equal(t, []string{"c", "d", "e"}, a.delivered())
	})
}

func TestAReplayLosesNoWaitingMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newArchived(t, 1)
		start := a.publish("delivered")
		a.delivered()
		cutOff(t, a.w, "ledger.fifo", 1)
		waiting := a.publish("waits")
		later := a.publish("later")
		require.Contains(t, a.RefusesTopic("SetSubscriptionAttributes", a.replaying(replayPolicy(later))...),
			"or begin at "+sns.FormatTimestamp(waiting))

		// A replay can be replaced and stopped, which skips only what the subscriber has got before.
		a.replay(replayPolicy(start))
		require.Equal(t, "In Progress", a.status())
		a.replay(replayPolicy(waiting))
		a.replay(replayPolicy(start))
		a.replay("{}")
		require.Empty(t, a.status())
		synctest.Wait() // a delivery that began before the seeks fails now, and so is not repeated by them
		a.w.SetRefuse(nil)
		require.Equal(t, []string{"waits", "later"}, a.delivered())
	})
}

func TestAReplayDiscardsNoRedrivenMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newArchived(t, 1)
		dead := a.Create("dead.fifo", "FifoQueue", "true")
		a.url, a.subscription = a.SubscribeQueue(a.topic, "small.fifo", servicetest.RawAndDeadLetter("dead.fifo")...)
		a.SetAttribute(a.url, "MaximumMessageSize", "1024")
		start := a.publish(strings.Repeat("x", 2000))
		require.Empty(t, a.delivered())
		require.Equal(t, "1", a.Attribute(dead, "ApproximateNumberOfMessages"))
		a.SetAttribute(a.url, "MaximumMessageSize", "4096")
		cutOff(t, a.w, "small.fifo", 1)
		a.OK("StartMessageMoveTask", document{"SourceArn": frontendtest.ARNOf("dead.fifo")})
		require.NoError(t, a.w.Move()) // begins the move
		require.NoError(t, a.w.Move())
		require.True(t, a.IsEmpty(dead))
		require.Contains(t, a.RefusesTopic("SetSubscriptionAttributes", a.replaying(replayPolicy(start))...),
			"returned from a dead-letter queue")
	})
}

func TestAnInterruptedReplayFailsAndCanBeRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newArchived(t, 1)
		start := a.publish("a")
		a.delivered()
		a.w.SetRefuse(func(_ uint16, command *queue.Command) error {
			if command.Kind == queue.KindSeek {
				return backend.ErrUnavailable
			}
			return nil
		})
		a.RefusesTopic("SetSubscriptionAttributes", a.replaying(replayPolicy(start))...)
		require.Equal(t, "Pending", a.status())
		require.Empty(t, a.delivered())
		require.Equal(t, "Failed", a.status())

		a.w.SetRefuse(nil)
		a.replay(replayPolicy(start))
		require.Equal(t, []string{"a"}, a.delivered())
	})
}

// A message that has waited for almost 14 days is given up at its next failure. The time in the archive does not count.
func TestAnOldReplayedMessageIsRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, c, topic := servicetest.NewTopic(t, "payments.fifo", "ContentBasedDeduplication", "true",
			"ArchivePolicy", `{"MessageRetentionPeriod":30}`)
		a := &archived{Server: c, w: w, topic: topic}
		start := a.publish("old")
		time.Sleep(20 * 24 * time.Hour)
		a.url, a.subscription = c.SubscribeQueue(topic, "ledger.fifo", servicetest.RawDelivery...)
		cutOff(t, w, "ledger.fifo", 1)
		c.PushTo(w, nil)
		a.replay(replayPolicy(start))
		time.Sleep(time.Minute)
		w.SetRefuse(nil)
		require.Equal(t, []string{"old"}, a.delivered())
	})
}

func TestAShortArchiveDoesNotShortenTheWaitForASubscriber(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, c, topic := servicetest.NewTopic(t, "payments.fifo", "ContentBasedDeduplication", "true",
			"ArchivePolicy", `{"MessageRetentionPeriod":1}`)
		a := &archived{Server: c, w: w, topic: topic}
		a.url, a.subscription = c.SubscribeQueue(topic, "ledger.fifo", servicetest.RawDelivery...)
		start := a.publish("old")
		time.Sleep(3 * 24 * time.Hour)
		a.publish("new")
		dayAgo := sns.FormatTimestamp(time.Now().Add(-24 * time.Hour))
		require.Equal(t, dayAgo, a.attributes("GetTopicAttributes", "TopicArn", topic)["BeginningArchiveTime"])
		require.Contains(t, a.RefusesTopic("SetSubscriptionAttributes", a.replaying(replayPolicy(start))...),
			"before the topic's BeginningArchiveTime, "+dayAgo)
		c.PushTo(w, nil)
		require.Equal(t, []string{"old", "new"}, a.delivered())
	})
}

func TestAReplayCanStartAtTheBeginningOfAnArchiveThatExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newArchived(t, 1)
		a.publish("old")
		a.pass(20 * time.Hour)
		a.publish("new")
		require.Equal(t, []string{"old", "new"}, a.delivered())
		a.pass(10 * time.Hour)

		shown := a.attributes("GetTopicAttributes", "TopicArn", a.topic)["BeginningArchiveTime"]
		beginning, err := time.Parse(time.RFC3339, shown)
		require.NoError(t, err)
		time.Sleep(10 * time.Minute)
		a.replay(replayPolicy(beginning))
		require.Equal(t, []string{"new"}, a.delivered())

		time.Sleep(10 * time.Minute)
		require.Contains(t, a.RefusesTopic("SetSubscriptionAttributes", a.replaying(replayPolicy(beginning))...),
			"before the topic's BeginningArchiveTime")
	})
}

func TestATopicWithAnArchiveCannotBeDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newArchived(t, 7)
		start := a.publish("a")
		require.Contains(t, a.RefusesTopic("DeleteTopic", "TopicArn", a.topic), "Bad Request InvalidState")
		a.Topic("SetTopicAttributes", a.archiving(`{"MessageRetentionPeriod":9}`)...)
		require.Equal(t, sns.FormatTimestamp(start),
			a.attributes("GetTopicAttributes", "TopicArn", a.topic)["BeginningArchiveTime"])
		require.Empty(t, a.status(), "the subscription is still there")

		a.Topic("SetTopicAttributes", a.archiving("{}")...)
		shown := a.attributes("GetTopicAttributes", "TopicArn", a.topic)
		require.NotContains(t, shown, "ArchivePolicy")
		require.NotContains(t, shown, "BeginningArchiveTime")
		require.Contains(t, a.RefusesTopic("SetSubscriptionAttributes", a.replaying(replayPolicy(start))...),
			"the topic has no ArchivePolicy")
		a.Topic("DeleteTopic", "TopicArn", a.topic)
	})
}

func TestInvalidArchivesAndReplaysAreRejected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newArchived(t, 1)
		start := a.publish("a")
		for policy, want := range map[string]string{
			`30`: "must be a JSON object", `null`: "must be a JSON object", `{"Days":3}`: `unknown member "Days"`,
			`{"MessageRetentionPeriod":0}`: "from 1 to 365", `{"MessageRetentionPeriod":"366"}`: "from 1 to 365",
			`{"MessageRetentionPeriod":1.5}`: "from 1 to 365",
		} {
			require.Contains(t, a.RefusesTopic("SetTopicAttributes", a.archiving(policy)...), want)
		}
		valid, future := replayPolicy(start), time.Now().Add(time.Hour)
		for policy, want := range map[string]string{
			strings.Replace(valid, "Timestamp", "Offset", 1):       "PointType must be",
			strings.Replace(valid, "StartingPoint", "Starting", 1): `unknown member "Starting"`,
			`{"PointType":"Timestamp"}`:                            "StartingPoint must be a time",
			replayPolicy(start.Add(-time.Millisecond)):             "before the topic's BeginningArchiveTime",
			replayPolicy(future):                                   "StartingPoint is in the future",
			replayPolicy(start, future):                            "EndingPoint is in the future",
			replayPolicy(start, start.Add(-time.Second)):           "EndingPoint is before StartingPoint",
		} {
			require.Contains(t, a.RefusesTopic("SetSubscriptionAttributes", a.replaying(policy)...), want)
		}
		a.Topic("SetSubscriptionAttributes", "SubscriptionArn", a.subscription, "AttributeName", "ChasquiAttributes",
			"AttributeValue", fmt.Sprintf(`{"ChasquiDryRun":"true","ReplayPolicy":%q}`, valid))
		require.Equal(t, []string{"a"}, a.delivered(), "nothing was replayed")

		week := servicetest.WithAttributes("ArchivePolicy", `{"MessageRetentionPeriod":7}`)
		require.Contains(t, a.RefusesTopic("CreateTopic", slices.Concat(week, []string{"Name", "plain"})...),
			"only a FIFO topic")
	})
}
