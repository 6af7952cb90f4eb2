package workload

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"chasqui/linearizability"
	"chasqui/sim/internal/ledger"
)

// awaitPause is the time between two looks of a thread that waits for another.
const awaitPause = 50 * time.Millisecond

// await waits until a node is made, and gives the thread its URL. It returns false if the thread must end.
func (t *thread) await(n *node) bool {
	for made := false; t.working(); t.env.Sleep(awaitPause) {
		t.run.locked(func() { made, t.url = n.book.MadeAt != never || n.book.Deleted(), n.url })
		if made {
			return true
		}
	}
	return false
}

// insist makes a valid request until it succeeds. It returns false if the thread must end before.
func (t *thread) insist(request func() reply) bool {
	for refused := false; t.working(); t.env.Sleep(t.jitter(idlePause)) {
		r := request()
		t.run.noteRefusal(t.name, &r)
		t.wary = t.wary || r.doubtful || r.outcome == linearizability.Unknown
		if r.outcome == linearizability.OK {
			return true
		}
		invalid := blamesRequest(r.code) || r.code == "NotFound" && !t.mortal
		if r.outcome == linearizability.Failed && invalid && !refused {
			t.violation("a valid request was rejected: %s", r.body)
			refused = true
		}
	}
	return false
}

// do is insist for an action of SQS. answer may be nil.
func (t *thread) do(action string, request, answer any) bool {
	return t.insist(func() reply { return t.call(action, request, 0, answer) })
}

// set insists on a new value for an attribute of a queue.
func (t *thread) set(url, name, value string) {
	t.do("SetQueueAttributes", setAttributesRequest{QueueURL: url, Attributes: map[string]string{name: value}}, nil)
}

// ensureDeleted tries to delete a queue. That the queue is gone already counts as a success, with the code noSuchQueue.
func (t *thread) ensureDeleted(url string) reply {
	r := t.call("DeleteQueue", queueRequest{QueueURL: url}, 0, nil)
	if r.code == noSuchQueue {
		r.outcome = linearizability.OK
	}
	return r
}

// insistAlone is insist for a change that must not happen once more later. After a try without an answer the thread
// waits until that cannot arrive any more, and makes the change again.
func (t *thread) insistAlone(request func() reply) bool {
	wary := t.wary
	t.wary = false
	done := t.insist(request)
	if done && t.wary {
		t.outwait()
		done = t.insist(request)
	}
	t.wary = t.wary || wary
	return done
}

// outwait waits until no earlier request can still take effect: for lateMost, or until some time after the faults.
func (t *thread) outwait() {
	for end := t.env.Now() + lateMost; t.env.Now() < end && t.run.phase() == producing; {
		t.env.Sleep(awaitPause)
	}
}

// owner makes a node and looks after it.
type owner struct {
	*node
	*thread
	changes int
}

func (o *owner) own() {
	for _, e := range o.out { // what gets its messages must be there first, except for a consumer group
		if e.to != nil && e.Kind != GroupEdge && !o.await(e.to) || e.dead != nil && !o.await(e.dead) {
			return
		}
	}
	if i := slices.IndexFunc(o.in, func(e *edge) bool { return e.Kind == GroupEdge }); i >= 0 && !o.await(o.in[i].from) {
		return
	}
	if o.thread.url = ""; o.Kind == TopicNode && !o.makeTopic() || o.Kind != TopicNode && !o.makeQueue() {
		return
	}
	o.contest()
	deletedAt := time.Duration(o.DeletedMs) * time.Millisecond
	for o.KeeperMs > 0 || deletedAt > 0 {
		o.env.Sleep(o.exponential(max(awaitPause, time.Duration(o.KeeperMs)*time.Millisecond)))
		switch {
		case o.run.phase() != producing:
			return
		case deletedAt > 0 && o.env.Now() > deletedAt:
			o.deleteQueue()
			return
		case o.KeeperMs > 0:
			o.keep()
		}
	}
}

// keep does one thing with the node. After a request without an answer it changes no more routes, because the request
// may still arrive.
func (o *owner) keep() {
	o.changes++
	if o.Kind == TopicNode {
		o.fetchCertificate()
		o.redrive()
	}
	for _, e := range slices.Concat(o.in, o.out) {
		switch mine := e.Kind == ScheduleEdge || e.Kind == SubscriptionEdge && e.from == o.node; {
		case !mine || o.wary || !o.chance(e.Change):
			continue
		case e.Kind == ScheduleEdge:
			o.schedule(e)
		case e.filter != "" && o.chance(0.5):
			o.changeFilter(e)
		default:
			o.subscribeAgain(e)
		}
		return
	}
	switch clears := !o.wary && o.chance(o.Clear); {
	case clears && o.Kind == TopicNode:
		o.replaceTopic()
	case clears:
		o.purge()
	case o.Limits:
		o.tryLimits()
	case o.Kind == TopicNode:
		o.lookAtTopic()
	default:
		o.lookAtQueue()
	}
}

// made notes that the node and the edges that are its attributes are there.
func (o *owner) made() {
	o.run.locked(func() {
		o.book.MadeAt, o.node.url = o.env.Now(), o.thread.url
		for _, e := range o.out {
			if e.to == nil && e.Kind != SubscriptionEdge {
				e.book.Touch(o.book.MadeAt)
			}
		}
		for _, e := range o.in {
			if e.Kind != SubscriptionEdge && e.to == o.node {
				e.book.Touch(o.book.MadeAt)
			}
		}
	})
}

func (o *owner) makeQueue() bool {
	var answer createAnswer
	request := createRequest{QueueName: o.Name, Attributes: o.queueAttributes(), Tags: o.firstTags()}
	if !o.do("CreateQueue", request, &answer) {
		return false
	}
	o.thread.url = answer.QueueURL
	for _, e := range o.in {
		if e.Kind == ScheduleEdge && !o.schedule(e) || e.Kind == SourceEdge && e.Typed && !o.startMove(e) {
			return false
		}
	}
	o.made()
	typed := slices.IndexFunc(o.out, func(e *edge) bool { return e.Typed })
	return typed < 0 || o.moveBack(o.out[typed])
}

// pushTimeoutSeconds is as long as the visibility timeout allows.
const pushTimeoutSeconds = 3

// queueAttributes returns what makes the queue and its edges.
func (o *owner) queueAttributes() map[string]string {
	q := Queue{Name: o.Name, VisibilitySeconds: nodeVisibilitySeconds, DelaySeconds: o.DelaySeconds,
		Partitions: o.Partitions, DedupPerGroup: o.Partitions > 1}
	if o.Exact {
		q.Delivery = linearizability.DeliveredExactlyOnce
	}
	if o.AtMostOnce {
		q.Delivery = linearizability.DeliveredAtMostOnce
	}
	more := map[string]string{}
	for _, e := range o.out {
		if e.to == nil {
			q.DeadLetter, q.MaxReceives = e.DeadLetter, e.MaxReceives
		}
		if e.Typed {
			continue
		}
		if e.outside() {
			more["ChasquiPushUrl"], more["ChasquiPushTimeout"] = o.run.addressOf(e), strconv.Itoa(pushTimeoutSeconds)
		}
		switch {
		case e.Kind == ForwardEdge:
			more["ChasquiPushFormat"], more["ChasquiPushKey"] = "sqs", sourceKeyID+":"+sourceSecret
			more["ChasquiPushRegion"] = regionElsewhere
		case e.Kind == PushEdge && e.Format != "":
			more["ChasquiPushFormat"] = e.Format
		}
		if e.BatchSize > 0 {
			more["ChasquiPushBatchSize"] = strconv.Itoa(e.BatchSize)
		}
		if e.Signed {
			more["ChasquiPushSecret"] = standardSecret
		}
	}
	var topics []string
	for _, e := range o.in {
		switch e.Kind {
		case WebhookEdge:
			maps.Copy(more, webhookAttributes(e.Format))
		case SourceEdge:
			if !e.Typed {
				maps.Copy(more, o.run.sources[o.Name].attributes())
			}
		case ScheduleEdge:
			q.LongDelays = true
		case GroupEdge:
			more["ChasquiLog"], more["ChasquiStart"] = e.From, "earliest"
		case SubscriptionEdge:
			topics = append(topics, topicARN(e.From))
		}
	}
	switch {
	case o.Limits:
		more["Policy"] = paddedPolicy(statementsMax, policyBytesMax, allowTopics(append(topics, topicARN("other"))))
	case len(topics) > 0 && o.run.options.Key != nil:
		more["Policy"] = policyOf(allowTopics(topics))
	}
	if o.Kind == LogNode {
		more["ChasquiRetention"] = "log"
	}
	if o.Key {
		more["KmsMasterKeyId"], more["KmsDataKeyReusePeriodSeconds"] = KeyName, "60"
	}
	maps.Copy(more, q.Attributes(arn("")))
	return more
}

func policyOf(statement string) string {
	return `{"Version":"2012-10-17","Statement":[` + statement + `]}`
}

// allowTopics returns a statement that lets the topics with these ARNs send.
func allowTopics(topics []string) string {
	return `{"Effect":"Allow","Principal":{"Service":"sns.amazonaws.com"},"Action":"sqs:SendMessage","Resource":"*",` +
		`"Condition":{"ArnEquals":{"aws:SourceArn":` + string(encode(topics)) + `}}}`
}

// purge empties the queue. A purge that is refused because of the one before has no effect.
func (o *owner) purge() {
	way := o.out[0].book
	o.run.with(func(l *ledger.Ledger) { l.BeginChange(ledger.Purged, way) })
	r := o.call("PurgeQueue", queueRequest{QueueURL: o.thread.url}, 0, nil)
	if r.doubtful || r.outcome == linearizability.Unknown {
		o.outwait()
	}
	o.run.with(func(l *ledger.Ledger) {
		if r.outcome == linearizability.Failed {
			l.CancelChange(way)
		} else {
			l.EndChange(o.env.Now(), way)
		}
	})
}

// deleteQueue deletes a queue that topics feed. From then on its messages are owed to their dead-letter queues.
func (o *owner) deleteQueue() {
	o.run.with(func(l *ledger.Ledger) { l.BeginChange(ledger.DeletedQueue, books(o.out)...) })
	if o.insistAlone(func() reply { return o.ensureDeleted(o.thread.url) }) {
		o.run.with(func(l *ledger.Ledger) { l.EndChange(o.env.Now(), books(o.out)...) })
	}
}

// shows makes a change, and reads whether the service shows it. A change without an answer may arrive at any time, so
// each change needs a text of its own.
func (o *owner) shows(text string, want bool, change, read func() reply) bool {
	changed := change()
	if changed.outcome != linearizability.OK || changed.doubtful {
		return false
	}
	r := read()
	if r.outcome == linearizability.OK && strings.Contains(string(r.body), text) != want {
		o.violation("after a change was acknowledged, %q should be shown: %t. The response is %.1000s", text, want, r.body)
	}
	return true
}

// comesAndGoes adds a text and removes it again.
func (o *owner) comesAndGoes(text string, add, remove, read func() reply) {
	if o.shows(text, true, add, read) {
		o.shows(text, false, remove, read)
	}
}

// lists reads a list that must have a text.
func (o *owner) lists(text string, read func() reply) {
	o.shows(text, true, func() reply { return reply{outcome: linearizability.OK} }, read)
}

// label returns a text that no other change has.
func (o *owner) label() string { return fmt.Sprintf("change-%d-", o.changes) }

// lookAtQueue reads the queue, or changes what does not concern its messages.
func (o *owner) lookAtQueue() {
	type fields = map[string]any
	ask := func(action string, request fields) func() reply {
		if !strings.HasPrefix(action, "ListQueues") && action != "GetQueueUrl" {
			request["QueueUrl"] = o.thread.url
		}
		return func() reply { return o.call(action, request, 0, nil) }
	}
	label, attributes := o.label(), ask("GetQueueAttributes", fields{"AttributeNames": []string{"All"}})
	switch o.random.IntN(6) {
	case 0:
		o.comesAndGoes(label, ask("TagQueue", fields{"Tags": fields{label: strings.Repeat("x", 256)}}),
			ask("UntagQueue", fields{"TagKeys": []string{label}}), ask("ListQueueTags", fields{}))
	case 1:
		o.comesAndGoes(label,
			ask("AddPermission", fields{"Label": label, "AWSAccountIds": []string{account}, "Actions": []string{"SendMessage"}}),
			ask("RemovePermission", fields{"Label": label}), attributes)
	case 2:
		if value := strconv.Itoa(retentionFirst + o.changes); !o.wary {
			change := ask("SetQueueAttributes", fields{"Attributes": fields{changedAttribute: value}})
			o.wary = !o.shows(`"`+value+`"`, true, change, attributes)
		}
	case 3:
		o.lists(o.thread.url+`"`, ask("ListQueues", fields{"QueueNamePrefix": o.Name, "MaxResults": 1}))
	case 4:
		o.lists(o.thread.url+`"`, ask("GetQueueUrl", fields{"QueueName": o.Name}))
	default:
		for _, e := range o.in {
			url := ""
			if e.dead == o.node && e.Kind != SubscriptionEdge {
				o.run.locked(func() { url = e.from.url })
			}
			if url != "" {
				o.lists(url+`"`, ask("ListDeadLetterSourceQueues", fields{}))
			}
		}
	}
}
