package workload

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// This file has the episodes in which an operator types "chasqui queue apply" and "chasqui dlq redrive".

// appliedFiles are the names of the files that an operator applies, one after the other. Both admit the same messages.
var appliedFiles = [...]string{"by-attribute.yaml", "by-body.yaml"}

// appliedFile returns the content of one of the appliedFiles. Its policy does not name the topic.
func appliedFile(i int) []byte {
	return fmt.Appendf(nil, `
queues:
  %[1]s-subscriber:
    policy: {Statement: {Effect: Allow, Principal: {AWS: "%[2]s"}, Action: "sqs:%[3]s", Resource: "*"}}
topics:
  %[1]s-topic:
    subscriptions:
      %[1]s-subscriber: {raw: true, %[4]s}
`, EpisodePrefix+TypedApply, account, []string{"ReceiveMessage", "DeleteMessage"}[i],
		[]string{"filter: {kind: [wanted]}", "filterBody: {order: {kind: [wanted]}}"}[i])
}

const (
	// applyRounds is how often an operator applies a file while a client publishes.
	applyRounds = 3
	// The client publishes at most applyPublishesMax messages in a round, with applyPause between two.
	applyPublishesMax, applyPause = 40, 2 * time.Millisecond
)

// typedApply: a second apply changes nothing. However an apply ends, the subscriber gets each message that passes the
// old and the new filter, and none that passes neither.
func (e *episode) typedApply() {
	apply := func(i int) []string { return []string{"queue", "apply", moveFolder + "/" + appliedFiles[i]} }
	if !e.run.network.NeedsMover() || !e.insistOnMove(apply(0)...) {
		return
	}
	if end := e.typeMove(apply(0)...); end.Exited && end.Code == 0 && strings.Count(end.Said, "nothing to change") != 2 {
		e.violation("a second apply says: %s", end.Said)
	}
	publish := func(kind string) string {
		body := `{"order":{"kind":"` + kind + `"},"text":"` + e.body() + `"}`
		e.insist(e.sns(nil, "Publish", "TopicArn", topicARN(e.named("topic")), "Message", body,
			"MessageAttributes.entry.1.Name", "kind", "MessageAttributes.entry.1.Value.DataType", "String",
			"MessageAttributes.entry.1.Value.StringValue", kind))
		return body
	}
	var found createAnswer
	e.do("GetQueueUrl", createRequest{QueueName: e.named("subscriber")}, &found)
	take := func() []string {
		bodies := e.take(found.QueueURL)
		if slices.ContainsFunc(bodies, func(body string) bool { return strings.Contains(body, `"other"`) }) {
			e.violation("a message arrived that matches no declared filter: %s", bodies)
		}
		return bodies
	}
	for round := 1; round <= applyRounds && (round == 1 || e.run.phase() == producing); round++ {
		ended := e.typeBeside(round, apply(round%len(appliedFiles)))
		var bodies []string
		for i := 0; i < applyPublishesMax && !ended(); i++ {
			if e.env.Sleep(e.jitter(applyPause)); e.chance(0.2) {
				publish("other")
			} else {
				bodies = append(bodies, publish("wanted"))
			}
		}
		for !ended() {
			e.env.Sleep(awaitPause)
		}
		e.expect(`the messages that were published during "queue apply"`, append(bodies, publish("wanted")), take)
	}
}

// typeBeside lets another thread type a command. The result reports whether the command has ended.
func (e *episode) typeBeside(number int, command []string) (ended func() bool) {
	name, done := e.name+"-operator-"+strconv.Itoa(number), false
	operator := &thread{run: e.run, env: e.env, random: e.env.Random("workload/" + name), client: e.client}
	e.env.Go(name, func() {
		operator.typeMove(command...)
		e.run.locked(func() { done = true })
	})
	return func() (is bool) {
		e.run.locked(func() { is = done })
		return is
	}
}

// typedRedrive: three queues and two subscriptions share a dead-letter queue, and the first queue is deleted. The dead
// letters of all others return, each to its origin alone.
func (e *episode) typedRedrive() {
	if !e.run.network.NeedsMover() {
		return
	}
	e.selectedRedrive()
	queues, subscribers := []string{"gone", "first", "second"}, []string{"third", "fourth"}
	admit := policyOf(allowTopics([]string{topicARN(e.named(subscribers[0])), topicARN(e.named(subscribers[1]))}))
	dead, urls, bodies := e.make("dead", "Policy", admit), map[string]string{}, map[string]string{}
	for _, role := range queues {
		urls[role] = e.make(role, "RedrivePolicy", redrivePolicy(e.named("dead")))
		bodies[role] = e.put(urls[role], 1)[0]
	}
	for _, role := range subscribers { // whose queues are missing
		topic := topicARN(e.named(role))
		e.insist(e.sns(nil, "CreateTopic", "Name", e.named(role)))
		e.insist(e.sns(nil, "Subscribe", append(entries(map[string]string{"RawMessageDelivery": "true",
			"RedrivePolicy": `{"deadLetterTargetArn":"` + arn(e.named("dead")) + `"}`}),
			"TopicArn", topic, "Protocol", "sqs", "Endpoint", arn(e.named(role)))...))
		bodies[role] = e.body()
		e.insist(e.sns(nil, "Publish", "TopicArn", topic, "Message", bodies[role]))
	}
	count := func(attribute string) int {
		var answer attributesAnswer
		e.call("GetQueueAttributes", getAttributesRequest{QueueURL: dead, AttributeNames: []string{attribute}}, 0, &answer)
		n, _ := strconv.Atoi(answer.Attributes[attribute]) // 0 without an answer
		return n
	}
	e.until("dead letters of all origins", func() bool {
		for _, role := range queues {
			e.peer(urls[role])
		}
		return count("ApproximateNumberOfMessages") >= len(bodies)
	})
	e.remove(urls[queues[0]])
	for _, role := range subscribers {
		urls[role] = e.make(role, "Policy", admit)
	}
	redrive := []string{"dlq", "redrive", e.named("dead"), "--detach"}
	if e.chance(0.5) {
		e.typeMove(append(redrive, "--count=2")...)
	}
	// A slot whose clock is behind takes an origin for a new queue of the same name, and leaves its dead letters.
	missing, clocksAgree := slices.Concat(queues[1:], subscribers), e.run.options.ClocksAgree
	e.until(`the messages that "dlq redrive" returns`, func() bool {
		e.typeMove(redrive...)
		for _, role := range slices.Concat(queues[1:], subscribers) {
			for _, body := range e.take(urls[role]) {
				if body != bodies[role] {
					e.violation("the dead letter %s arrived in %s, which is not its source", body, e.named(role))
				}
				missing = slices.DeleteFunc(missing, func(other string) bool { return other == role })
			}
		}
		// A killed command leaves messages hidden for a minute.
		return len(missing) <= count("ApproximateNumberOfMessagesNotVisible") ||
			!clocksAgree && len(missing) <= count("ApproximateNumberOfMessages")
	})
}

// selectedRedrive: a redrive that chooses only the second message of a FIFO group moves nothing.
func (e *episode) selectedRedrive() {
	defer func(suffix string) { e.suffix = suffix }(e.suffix)
	e.suffix = fifoSuffix
	from, to := e.make("passed"), e.make("chosen")
	for _, step := range []string{"first", "second"} {
		fields := sendFields{MessageBody: `{"step":"` + step + `","text":"` + e.body() + `"}`, MessageGroupID: "group",
			MessageDeduplicationID: step}
		if !e.do("SendMessage", sendRequest{QueueURL: from, sendFields: fields}, nil) {
			return
		}
	}
	e.typeMove("dlq", "redrive", e.named("passed"), "--where=step=second", "--to="+e.named("chosen"), "--detach")
	if overtaking := e.take(to); len(overtaking) > 0 {
		e.violation("a selected redrive has let %s overtake the first message of its group", overtaking)
	}
}
