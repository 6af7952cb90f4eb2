package workload

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"time"

	"chasqui/linearizability"
)

// This file has the steps of each Episode.

func redrivePolicy(dead string) string {
	return `{"deadLetterTargetArn":"` + arn(dead) + `","maxReceiveCount":1}`
}

// missingTarget: the task ends, and the messages that it could not move are still in their queue.
func (e *episode) missingTarget() {
	e.mayBeFIFO()
	dead := e.make("dead")
	e.make("source", "RedrivePolicy", redrivePolicy(e.named("dead")))
	e.wary = false
	target := e.make("target")
	mayReturn := e.wary
	e.put(dead, 4)
	start := startTaskRequest{SourceARN: arn(e.named("dead")), DestinationARN: arn(e.named("target")), MaxPerSecond: 1}
	for range 2 { // the second task is refused while the first one runs
		e.insist(func() reply {
			r := e.call("StartMessageMoveTask", start, 0, nil)
			if bytes.Contains(r.body, []byte("already a task")) {
				r.outcome = linearizability.OK
			}
			return r
		})
	}
	e.env.Sleep(e.jitter(time.Second))
	gone := e.remove(target) && !mayReturn
	kept := e.put(dead, 3)
	ended := e.until("the end of a task whose destination is deleted", func() bool {
		e.env.Sleep(e.jitter(endPause))
		var tasks listTasksAnswer
		r := e.call("ListMessageMoveTasks", listTasksRequest{SourceARN: start.SourceARN, MaxResults: 1}, 0, &tasks)
		return r.outcome == linearizability.OK && len(tasks.Results) == 1 && tasks.Results[0].Status != "RUNNING"
	})
	if ended && gone {
		e.expect("the messages that a task could not move", kept, e.from(dead))
	}
}

// missingDead: messages without a dead-letter queue are delivered again, and go to the next dead-letter queue.
func (e *episode) missingDead() {
	e.mayBeFIFO()
	dead := e.make("dead")
	mayReturn := e.wary
	source := e.make("source", "RedrivePolicy", redrivePolicy(e.named("dead")))
	gone := e.remove(dead) && !mayReturn
	bodies := e.put(source, 2)
	for range 5 {
		e.peer(source)
	}
	if gone && len(bodies) > 0 && !e.run.options.WithRelease {
		e.until("a message whose dead-letter queue is missing", func() bool { return len(e.peer(source)) > 0 })
	}
	dead = e.make("next")
	e.set(source, "RedrivePolicy", redrivePolicy(e.named("next")))
	if gone {
		e.expect("the dead letters that had no queue", bodies, func() []string {
			e.peer(source)
			return e.take(dead)
		})
	}
}

// otherAccount is an account that a frontend takes from an access key, unless it checks signatures.
const otherAccount = "210987654321"

// makeTopic creates a standard or a FIFO topic. publish sends some messages there, and returns their bodies.
func (e *episode) makeTopic() (topic string, publish func(count int) (bodies []string)) {
	if e.run.options.Logs { // a FIFO topic is one
		e.mayBeFIFO()
	}
	topic, attributes := topicARN(e.named("topic")), map[string]string{}
	if e.suffix != "" {
		attributes["FifoTopic"] = "true"
	}
	e.insist(e.sns(nil, "CreateTopic", append(entries(attributes), "Name", e.named("topic"))...))
	return topic, func(count int) (bodies []string) {
		for range count {
			bodies = append(bodies, e.body())
			request := []string{"TopicArn", topic, "Message", bodies[len(bodies)-1]}
			if e.suffix != "" {
				request = append(request, "MessageGroupId", "group", "MessageDeduplicationId", bodies[len(bodies)-1])
			}
			e.insist(e.sns(nil, "Publish", request...))
		}
		return bodies
	}
}

// groupScopes: each message group deduplicates for itself, so equal IDs in different groups are no repeats.
func (e *episode) groupScopes() {
	if !e.run.options.Logs { // a FIFO topic is one
		return
	}
	topic := topicARN(e.named("topic") + fifoSuffix)
	e.insist(e.sns(nil, "CreateTopic", append(entries(map[string]string{"FifoTopic": "true",
		"FifoThroughputScope": "MessageGroup"}), "Name", e.named("topic")+fifoSuffix)...))
	attributes := []string{"Policy", policyOf(allowTopics([]string{topic}))}
	if e.mayBeFIFO(); e.suffix != "" {
		attributes = append(attributes, "DeduplicationScope", "messageGroup")
	}
	url := e.make("subscriber", attributes...)
	e.insist(e.sns(nil, "Subscribe", append(entries(map[string]string{"RawMessageDelivery": "true"}), "TopicArn", topic,
		"Protocol", "sqs", "Endpoint", arn(e.named("subscriber")))...))
	for _, group := range []string{"a", "b", "c"} { // one at a time, because groups have no order among them
		body := e.body()
		e.insist(e.sns(nil, "Publish", "TopicArn", topic, "Message", body, "MessageGroupId", group,
			"MessageDeduplicationId", "shared"))
		e.expect("the message of group "+group, []string{body}, e.from(url))
	}
}

// typedRequestsMax bounds the requests of each action that a command makes for the messages of an episode.
const typedRequestsMax = 40

// expectTypedRequests notes the requests of a command that moves messages. Frontends count them too.
func (e *episode) expectTypedRequests() {
	for range typedRequestsMax {
		for _, action := range []string{"ReceiveMessage", "SendMessageBatch", "DeleteMessageBatch"} {
			e.run.tried(action, false)
		}
	}
}

// typedMove: however the command ends, each message reaches the target or stays in the source. The client only counts
// those that stay, because a killed command leaves them hidden for a minute.
func (e *episode) typedMove() {
	if !e.run.network.NeedsMover() {
		return
	}
	e.mayBeFIFO()
	source, target := e.make("source"), e.make("target")
	missing := e.put(source, batchMost+2)
	e.expectTypedRequests()
	e.typeMove("msg", "move", e.named("source"), e.named("target"), "--parallel="+strconv.Itoa(1+e.random.IntN(2)))
	request := getAttributesRequest{QueueURL: source, AttributeNames: []string{"All"}}
	e.until(`the messages that "msg move" has taken`, func() bool {
		moved := e.take(target)
		missing = slices.DeleteFunc(missing, func(body string) bool { return slices.Contains(moved, body) })
		var answer attributesAnswer
		e.call("GetQueueAttributes", request, 0, &answer)
		visible, _ := strconv.Atoi(answer.Attributes["ApproximateNumberOfMessages"]) // 0 without an answer
		hidden, _ := strconv.Atoi(answer.Attributes["ApproximateNumberOfMessagesNotVisible"])
		return len(missing) <= visible+hidden
	})
	e.remove(source)
	e.remove(target)
}

// resubscribes: a program subscribes at each of its starts, and the queue keeps its one subscription.
func (e *episode) resubscribes() {
	topic, publish := e.makeTopic()
	url := e.make("subscriber", "Policy", policyOf(allowTopics([]string{topic})))
	subscribe := func(answer *topicAnswer, raw string) func() reply {
		return e.sns(answer, "Subscribe", append(entries(map[string]string{"RawMessageDelivery": raw}), "TopicArn", topic,
			"Protocol", "sqs", "Endpoint", arn(e.named("subscriber")))...)
	}
	var first, second topicAnswer
	e.insist(subscribe(&first, "true"))
	bodies := publish(2)
	if !e.insist(subscribe(&second, "true")) {
		return
	}
	if first.Subscribed != second.Subscribed {
		e.violation("one queue has the subscriptions %s and %s", first.Subscribed, second.Subscribed)
	}
	e.refuses("a subscription with other attributes", invalidParameter, subscribe(nil, "false"))
	e.expect("the messages around a repeated subscription", append(bodies, publish(2)...), e.from(url))
	if e.insist(e.sns(nil, "Unsubscribe", "SubscriptionArn", first.Subscribed)) {
		e.refuses("a subscription that has ended", "NotFound",
			e.sns(nil, "GetSubscriptionAttributes", "SubscriptionArn", first.Subscribed))
	}
}

// barredSubscriber: a queue gets what is published after its owner has agreed.
func (e *episode) barredSubscriber() {
	topic, publish := e.makeTopic()
	subscribe := func(endpoint string, attributes ...string) bool {
		return e.insist(e.sns(nil, "Subscribe", append(entries(pairs(append(attributes, "RawMessageDelivery", "true"))),
			"TopicArn", topic, "Protocol", "sqs", "Endpoint", endpoint)...))
	}
	if e.client.key != nil {
		policy := policyOf(allowTopics([]string{topic}))
		url, dead := e.make("subscriber"), e.make("dead", "Policy", policy)
		subscribe(arn(e.named("subscriber")), "RedrivePolicy", `{"deadLetterTargetArn":"`+arn(e.named("dead"))+`"}`)
		e.expect("a message that a policy has refused, in the dead-letter queue", publish(1), e.from(dead))
		e.set(url, "Policy", policy)
		e.expect("the messages that a new policy admits", publish(3), e.from(url))
		return
	}
	e.client.key = &Key{ID: otherAccount, Unforged: true}
	url := e.make("subscriber")
	e.client.key = nil
	var asked struct{ Token string }
	came := e.until("the request to confirm a subscription", func() bool {
		subscribe("arn:aws:sqs:" + region + ":" + otherAccount + ":" + e.named("subscriber"))
		return slices.ContainsFunc(e.take(url), func(body string) bool { return json.Unmarshal([]byte(body), &asked) == nil })
	})
	confirm := e.sns(nil, "ConfirmSubscription", "TopicArn", topic, "Token", asked.Token,
		"AuthenticateOnUnsubscribe", "true")
	if came && e.insist(confirm) {
		e.expect("the messages for a queue of another account", publish(3), e.from(url))
	}
}

// purgePause is the mean time between two purges. A cluster may refuse the second for up to three seconds.
const purgePause = 2 * time.Second

// purges: no message comes that was sent before a purge, and each comes that is sent after it.
func (e *episode) purges() {
	attributes := []string{"ChasquiPartitions", "2"}
	if e.kind == LeaderlessPurges {
		attributes = []string{"ChasquiReplication", "leaderless"}
	}
	url := e.make("queue", attributes...)
	mayReturn, mayPurge := e.wary, false
	var purged []string
	take := func() []string {
		bodies := e.take(url)
		// A host of a queue without a leader may have missed the purge.
		if at := slices.IndexFunc(bodies, func(b string) bool { return slices.Contains(purged, b) }); at >= 0 &&
			(e.kind == Purges || e.run.calm()) {
			e.violation("%s arrived after a purge", bodies[at])
		}
		return bodies
	}
	for round := 0; round < 8 && e.run.phase() == producing; round++ {
		e.wary = false
		before := e.put(url, 1)
		once := !e.wary
		r := e.call("PurgeQueue", queueRequest{QueueURL: url}, 0, nil)
		if r.outcome == linearizability.OK && once {
			purged = append(purged, before...)
		}
		if mayPurge = mayPurge || r.doubtful || r.outcome == linearizability.Unknown; mayPurge {
			take()
		} else {
			e.expect("a message that was sent after a purge", e.put(url, 1), take)
		}
		e.env.Sleep(e.jitter(purgePause))
	}
	if e.put(url, 1); e.remove(url) && !mayReturn && e.run.calm() {
		e.refuses("a send to a deleted queue", noSuchQueue, func() reply {
			return e.call("SendMessage", sendRequest{QueueURL: url, sendFields: sendFields{MessageBody: e.body()}}, 0, nil)
		})
	}
}

// A flood has at most floodMessages, with floodPause between two. A restore stores ten of them in one entry, which
// must fit into half of the smallest segment.
const floodMessages, floodBytes, floodPause = 600, 20 << 10, 20 * time.Millisecond

// flood: a host whose disk is full uses up all the room that it has kept, and each acknowledged message still arrives.
func (e *episode) flood() {
	url, padding := e.make("queue"), strings.Repeat("x", floodBytes)
	var stored []string
	for ; e.sent < floodMessages && e.run.phase() == producing; e.env.Sleep(e.jitter(floodPause)) {
		request := sendRequest{QueueURL: url, sendFields: sendFields{MessageBody: e.body() + padding}}
		if e.call("SendMessage", request, 0, nil).outcome == linearizability.OK {
			stored = append(stored, request.MessageBody)
		}
	}
	for e.run.phase() == producing {
		e.env.Sleep(awaitPause)
	}
	e.expect("the messages of a flood", stored, e.from(url))
	e.remove(url)
}

// calm reports whether it is certain that no fault has happened so far.
func (r *Run) calm() bool { return r.options.Calm != nil && r.options.Calm() }

// upload: the message has the body in base64. The sender does not name its deliveries, so two equal bodies are two
// messages, also in a queue that deduplicates.
func (e *episode) upload() {
	const uploads = 2
	e.mayBeFIFO()
	url := e.make("queue", "ChasquiWebhookSecret", standardSecret, "ChasquiWebhookHeaders", markAttribute)
	body := []byte(e.body())
	for b := range 256 {
		body = append(body, byte(b))
	}
	e.client.webhook = &webhook{target: account + "/" + e.named("queue"), token: e.body()}
	for range uploads {
		e.insist(func() reply { return e.ask("SendMessage", body, 0) }) // as which the service counts it
	}
	e.client.webhook = nil
	ids := map[string]bool{}
	e.until("two equal uploads", func() bool {
		for _, m := range e.peer(url) {
			if ids[m.MessageID] = true; m.Body != base64.StdEncoding.EncodeToString(body) {
				e.violation("an upload arrived as %q", m.Body)
			}
			e.call("DeleteMessage", handleRequest{QueueURL: url, ReceiptHandle: m.ReceiptHandle}, 0, nil)
		}
		return len(ids) >= uploads
	})
}

// EmptyCheckTime is how long the frontends must look whether a source is empty, so that EmptyCheck delays no run.
const EmptyCheckTime = 4 * time.Second

// checksEmpty reports whether the edge can have an EmptyCheck. An operator's source is not always there.
func (e *Edge) checksEmpty() bool { return e.Kind == SourceEdge && !e.Typed }

// emptyCheck asks for two looks at each source. Markers pause meanwhile, and also between the looks if the source
// pushes then. The ledger judges that the messages go on, in their order.
func (e *episode) emptyCheck() {
	for round, pushes := range []bool{e.chance(0.5), false} {
		if round > 0 {
			e.env.Sleep(EmptyCheckTime + e.jitter(EmptyCheckTime))
		}
		for _, way := range e.run.edges {
			if !way.checksEmpty() || !e.await(way.to) {
				continue
			}
			e.run.locked(func() { e.run.sources[way.To].pushes = pushes })
			e.set(e.url, "ChasquiSourceLook", strconv.FormatInt(e.env.Time().Unix(), 10))
		}
	}
}

// refusals: no queue is made or changed by a refused request, so a message still goes through.
func (e *episode) refusals() {
	const invalid, leaderless, log = "InvalidAttributeValue", "leaderless", "log"
	url := e.make("queue", "VisibilityTimeout", "30")
	both := [][]string{
		{"ChasquiStart", "earliest"}, {"ChasquiSeek", "2026-01-31T12:00:00Z"}, {"ChasquiRetentionPeriod", "600"},
		{"ChasquiSourceLook", "1"},
	}
	fixed := [][]string{{"ChasquiReplication", leaderless}, {"ChasquiRetention", log}}
	for _, attributes := range slices.Concat(both, fixed) {
		e.refuses("a change to "+string(encode(attributes)), invalid, func() reply {
			return e.call("SetQueueAttributes", setAttributesRequest{QueueURL: url, Attributes: pairs(attributes)}, 0, nil)
		})
	}
	creations := append(both,
		[]string{"ChasquiReplication", leaderless, "ChasquiPartitions", "2"},
		[]string{"ChasquiReplication", leaderless, "ChasquiDelivery", "exactlyOnce"},
		[]string{"ChasquiReplication", leaderless, "ChasquiRetention", log},
		[]string{"ChasquiReplication", leaderless, "ChasquiPaused", "true"},
		[]string{"ChasquiLog", e.named("queue")}, []string{"ChasquiLog", e.named("queue"), "ChasquiRetention", log},
		[]string{"ChasquiLog", e.named("queue"), "ChasquiStart", "yesterday"},
		[]string{"FifoQueue", "true", "ChasquiDelivery", "atLeastOnce"},
		[]string{"FifoQueue", "true", "FifoThroughputLimit", "perMessageGroupId"})
	if address := e.run.address; address != "" {
		for _, more := range [][]string{{"ChasquiDelivery", "atMostOnce"}, {"VisibilityTimeout", "2"},
			{"ChasquiPushFormat", "sqs"}, {"ChasquiPushKey", sourceKeyID + ":" + sourceSecret},
			{"ChasquiPushRegion", regionElsewhere}} {
			creations = append(creations, append(more, "ChasquiPushUrl", "http://"+address+"/"+account+"/refused"))
		}
	}
	for _, attributes := range creations {
		request := createRequest{QueueName: e.named("refused"), Attributes: pairs(attributes)}
		if request.Attributes["FifoQueue"] != "" {
			request.QueueName += fifoSuffix
		}
		e.refuses("a queue with "+string(encode(attributes)), invalid, func() reply {
			return e.call("CreateQueue", request, 0, nil)
		})
	}
	e.refuses("another queue with the name", "QueueNameExists", func() reply {
		return e.call("CreateQueue", createRequest{QueueName: e.named("queue"),
			Attributes: map[string]string{"VisibilityTimeout": "31"}}, 0, nil)
	})
	e.refuses("the name of a refused queue", noSuchQueue, func() reply {
		return e.call("GetQueueUrl", createRequest{QueueName: e.named("refused")}, 0, nil)
	})
	e.refusalsOfTopics()
	e.expect("a message after refused changes", e.put(url, 1), e.from(url))
}

func (e *episode) refusalsOfTopics() {
	name, missing := e.named("topic"), topicARN(e.named("missing"))
	topic := topicARN(name)
	create := func(tag string) []string {
		return []string{"Name", name, "Tags.member.1.Key", "tag", "Tags.member.1.Value", tag}
	}
	e.insist(e.sns(nil, "CreateTopic", create("first")...))
	token := stretched("", 64) // the secret of no subscription
	for _, request := range [][]string{
		append([]string{invalidParameter, "CreateTopic"}, create("second")...),
		{invalidParameter, "Subscribe", "TopicArn", topic, "Protocol", "https", "Endpoint", "ftp://nowhere.test/"},
		{invalidParameter, "Subscribe", "TopicArn", topic, "Protocol", "sqs", "Endpoint", arn(e.named("queue")),
			"Attributes.entry.1.key", "RawMessageDelivery", "Attributes.entry.1.value", "perhaps"},
		{invalidParameter, "ConfirmSubscription", "TopicArn", "orders", "Token", token},
		{invalidParameter, "ConfirmSubscription", "TopicArn", topic, "Token",
			hex.EncodeToString([]byte(account+":"+name+":00000000-0000-4000-8000-000000000000:")) + token},
		{invalidParameter, "SetTopicAttributes", "TopicArn", topic, "AttributeName", "Policy", "AttributeValue", "{"},
		{"NotFound", "SetTopicAttributes", "TopicArn", missing, "AttributeName", "DisplayName", "AttributeValue", "x"},
		{"NotFound", "GetTopicAttributes", "TopicArn", missing},
		{"NotFound", "Publish", "TopicArn", missing, "Message", "x"},
		{"ResourceNotFound", "ListTagsForResource", "ResourceArn", missing},
		{"ResourceNotFound", "UntagResource", "ResourceArn", missing, "TagKeys.member.1", "tag"},
	} {
		e.refuses(string(encode(request[1:])), request[0], e.sns(nil, request[1], request[2:]...))
	}
}
