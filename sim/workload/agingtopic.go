package workload

import (
	"encoding/xml"
	"slices"
	"time"
)

const (
	// deadLetterAfter is when a message that waits for its subscriber goes to the dead-letter queue. It expires an hour
	// later.
	deadLetterAfter = retentionMax - time.Hour
	// topicRetryMax is longer than such a message waits between two attempts.
	topicRetryMax = 2 * time.Minute
	// subscriberDeletedFor is long enough for a delivery, and for a late copy of the DeleteQueue request to arrive.
	subscriberDeletedFor = 10 * time.Second
	// fedQueue is the subscriber that works.
	fedQueue = "aging-fed.fifo"
)

// agingTopic is the FIFO topic of an Aging. Its subscriptions are raw, and the client knows messages by their bodies.
type agingTopic struct {
	arn string
	// url is that of a subscriber that works. repeats has the bodies that the topic has called duplicates.
	url       string
	published []*agingMessage
	repeats   []string
	// dead is the dead-letter queue of a subscriber whose key is unavailable. It is nil if there is no such subscriber.
	dead *agingQueue
}

// topicDo is Aging.do for an action of SNS. The parameters are names and values.
func (a *Aging) topicDo(answer any, action string, parameters ...string) (at span, doubtful bool) {
	a.asker.form = "sns"
	defer func() { a.asker.form = "" }()
	return a.repeat(action, topicForm(action, parameters), xml.Unmarshal, answer)
}

func (a *Aging) startTopic() {
	const name = "aging-topic.fifo"
	a.topic = &agingTopic{arn: topicARN(name)}
	a.topicDo(nil, "CreateTopic", append(entries(map[string]string{"FifoTopic": "true"}), "Name", name)...)
	create := func(queue, key string) (url string) {
		attributes := map[string]string{"FifoQueue": "true", "MessageRetentionPeriod": inSeconds(retentionMax),
			"Policy": policyOf(allowTopics([]string{a.topic.arn}))}
		if key != "" {
			attributes["KmsMasterKeyId"] = key
		}
		return a.createQueue(queue, attributes)
	}
	subscribe := func(queue string, attributes map[string]string) {
		attributes["RawMessageDelivery"] = "true"
		a.topicDo(nil, "Subscribe", append(entries(attributes), "TopicArn", a.topic.arn, "Protocol", "sqs",
			"Endpoint", arn(queue))...)
	}
	a.topic.url = create(fedQueue, "")
	subscribe(fedQueue, map[string]string{})
	if a.KeyService {
		const failing, dead = "aging-failing.fifo", "aging-dead.fifo"
		a.topic.dead = &agingQueue{name: dead, url: create(dead, ""), byBody: true}
		create(failing, "alias/unknown")
		subscribe(failing, map[string]string{"RedrivePolicy": `{"deadLetterTargetArn":"` + arn(dead) + `"}`})
	}
}

// publish publishes a message, and waits until the subscriber has it. first is as for startPublish.
func (a *Aging) publish(first *agingMessage) {
	if body := a.startPublish(first); body != "" {
		a.awaitPublished(body)
	}
}

// publishToDeleted publishes a message while the subscriber is deleted, and expects it after the restore.
func (a *Aging) publishToDeleted() {
	subscriber := &agingQueue{name: fedQueue, deleted: a.deleteQueue(a.topic.url)}
	body := a.startPublish(nil)
	a.Env.Sleep(subscriberDeletedFor)
	if a.restore(subscriber) {
		a.awaitPublished(body)
	}
}

// startPublish publishes a message in a group of its own. first is the message whose deduplication ID it has, or nil.
// It returns the body that subscribers will get, or "" if they get none.
func (a *Aging) startPublish(first *agingMessage) string {
	t, body, dedupID := a.topic, a.name(Canary+"aging-"), a.name("id-")
	if first != nil {
		dedupID = first.dedupID
	}
	var answer topicAnswer
	at, doubtful := a.topicDo(&answer, "Publish", "TopicArn", t.arn, "Message", body, "MessageGroupId", a.name("group-"),
		"MessageDeduplicationId", dedupID)
	if a.expect(len(answer.Message) == 1, "the response to a publish has no message ID"); a.failure != nil {
		return ""
	}
	m := &agingMessage{id: answer.Message[0].MessageID, dedupID: dedupID, sent: at}
	if first != nil && a.isRepeat(t.arn, first, m) {
		if !doubtful { // an attempt without a response may arrive after the end of the deduplication
			t.repeats = append(t.repeats, body)
		}
		return ""
	}
	t.published = append(t.published, m)
	if t.dead != nil { // the topic may notice late that the message has expired, so the message has no latest time
		t.dead.messages = append(t.dead.messages, &agingMessage{id: body, sent: at,
			due:     span{at.from.Add(deadLetterAfter), at.to.Add(deadLetterAfter + topicRetryMax)},
			expires: span{at.from.Add(retentionMax), at.to.Add(100 * AgingMax)}})
	}
	return body
}

// awaitPublished empties the queue of the subscriber that works, until a message has come.
func (a *Aging) awaitPublished(body string) {
	t := a.topic
	request := receiveRequest{QueueURL: t.url, MaxNumberOfMessages: 10, WaitTimeSeconds: collectWait,
		VisibilityTimeout: new(collectHidden)}
	for start, came := a.Env.Time(), false; !came && a.failure == nil; {
		var answer receiveAnswer
		a.do("ReceiveMessage", request, &answer)
		for i := range answer.Messages {
			m := &answer.Messages[i]
			came = came || m.Body == body
			a.expect(!slices.Contains(t.repeats, m.Body), "%s: the duplicate %s is delivered", t.arn, m.Body)
			a.do("DeleteMessage", handleRequest{QueueURL: t.url, ReceiptHandle: m.ReceiptHandle}, nil, invalidValue)
		}
		a.expect(came || a.Env.Time().Sub(start) < topicRetryMax, "%s: %s is not delivered within %v", t.arn, body,
			topicRetryMax)
	}
}

// checkTopic publishes the latest deduplication ID again, and looks into the dead-letter queue.
func (a *Aging) checkTopic() {
	t := a.topic
	if len(t.published) > 0 {
		a.publish(t.published[len(t.published)-1])
	}
	if t.dead != nil {
		a.receiveAll(t.dead, t.dead.url)
	}
}
