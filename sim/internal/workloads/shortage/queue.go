package shortage

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"chasqui/node/filler"
	"chasqui/sim/internal/cluster"
	"chasqui/sim/outcome"
	"chasqui/sim/workload"
)

const (
	batchMax = 10
	// A request has up to 1/requestParts of the memory, and up to requestBytesMax.
	requestParts, requestBytesMax = 10, 192 << 10
	// requestPause spreads the requests over some seconds, so that they meet migrations and snapshots.
	requestPause = 20 * time.Millisecond
	// holdSeconds is the visibility timeout. A message whose delivery was lost comes again after this time.
	holdSeconds = 15
	// patience is how long a request may fail, and how long a consumer may get nothing new.
	patience = time.Minute
)

type object = map[string]any

// entry is a message in a SendMessageBatch. Its ID is its index in queue.sent.
type entry struct {
	URL             string               `json:"QueueUrl,omitempty"` // instead of the ID, outside of a batch
	ID              string               `json:"Id,omitempty"`
	Body            string               `json:"MessageBody"`
	Group           string               `json:"MessageGroupId,omitempty"`
	DeduplicationID string               `json:"MessageDeduplicationId,omitempty"`
	Attributes      map[string]attribute `json:"MessageAttributes,omitempty"`
}

type attribute struct{ DataType, StringValue string }

// message is what the client knows of an entry.
type message struct {
	entry
	id      string // "" until a send is acknowledged
	handle  string // of the latest delivery
	deleted bool
}

// queue is the client of one queue. It demands each acknowledged message intact, and in order on a FIFO queue. It
// repeats requests, so messages may come twice: the audit judges the copies.
type queue struct {
	*Shortage
	account, url string
	// rule is broken if the queue does not work.
	rule string
	// from is the URL from which the consumer receives. idle, unless it is nil, runs after each empty receive.
	from string
	idle func()
	sent []*message
}

// create makes the queue of a backlog. settings are names and values by turns.
func (w *Shortage) create(name string, settings ...string) *queue {
	return w.createIn(firstAccount, ruleFlows, name, settings...)
}

const namePrefix = "shortage-"

func (w *Shortage) createIn(account, rule, name string, settings ...string) *queue {
	url := "/" + account + "/" + namePrefix + name
	q := &queue{Shortage: w, account: account, rule: rule, url: url, from: url}
	attributes := object{"VisibilityTimeout": strconv.Itoa(holdSeconds)}
	for pair := range slices.Chunk(settings, 2) {
		attributes[pair[0]] = pair[1]
	}
	if q.isFIFO() {
		attributes["FifoQueue"] = "true"
	}
	q.must("CreateQueue", object{"QueueName": namePrefix + name, "Attributes": attributes}, nil)
	return q
}

func (q *queue) isFIFO() bool { return strings.HasSuffix(q.url, ".fifo") }

// call makes a request, with the retries of an SDK. answer may be nil.
func (q *queue) call(action string, request, answer any) error {
	q.Operator.Sleep(requestPause)
	q.requests++
	body, err := workload.Call(q.Operator, "shortage", cluster.Endpoint, q.keys[q.account], action, request, time.Second)
	if err != nil || answer == nil {
		return err
	}
	return json.Unmarshal(body, answer)
}

// retry repeats an attempt until it succeeds, or a rule is broken.
func (q *queue) retry(attempt func() error) {
	for began := q.Operator.Now(); !q.failed(); q.Operator.Sleep(cluster.RetryPause) {
		if err := attempt(); err == nil {
			return
		} else if q.Operator.Now() > began+patience {
			q.violate(q.rule, "a request to %s has failed for %v: %v", q.url, patience, err)
		}
	}
}

func (q *queue) must(action string, request object, answer any) {
	q.retry(func() error { return q.call(action, request, answer) })
}

// newEntry returns the next message. Each part of its body names the message, so a part of another body shows.
func (q *queue) newEntry(bytes int) entry {
	e := entry{ID: strconv.Itoa(len(q.sent))}
	name := e.ID + " " + workload.Canary + q.url + " "
	padding := []byte(filler.Text(bytes))
	// The name takes only a sixteenth of the body, which is too little for a frontend to compress it.
	for at := 0; at < len(padding); at += 16 * len(name) {
		copy(padding[at:], name)
	}
	e.Body = name + string(padding)
	if bytes > 0 {
		e.Attributes = map[string]attribute{"name": {"String", name}}
	}
	if q.isFIFO() {
		e.DeduplicationID = fmt.Sprintf("%0128d", len(q.sent))
	}
	q.sent = append(q.sent, &message{entry: e})
	return e
}

// messageOf returns the message with the ID of an entry, or nil.
func (q *queue) messageOf(id string) *message {
	if i, err := strconv.Atoi(id); err == nil && i >= 0 && i < len(q.sent) {
		return q.sent[i]
	}
	return nil
}

type accepted struct{ ID, MessageID string }

type batchAnswer struct {
	Successful []accepted
	Failed     []struct {
		ID, Code, Message string
		SenderFault       bool
	}
}

// offer sends a batch until it is accepted, or is refused for lack of room also after the retries of an SDK.
func (q *queue) offer(batch []entry) (refusal error) {
	q.Checked[q.rule]++
	batch = slices.Clone(batch)
	q.retry(func() error {
		answer, err := q.sendOnce(batch)
		for _, done := range answer.Successful {
			if at := slices.IndexFunc(batch, func(e entry) bool { return e.ID == done.ID }); at >= 0 {
				q.acknowledge(batch[at], done.MessageID)
				batch = slices.Delete(batch, at, at+1)
			}
		}
		if err == nil && len(batch) > 0 {
			err = fmt.Errorf("SendMessageBatch: %+v", answer.Failed)
		}
		if err != nil && (strings.Contains(err.Error(), "sends are refused") || strings.Contains(err.Error(), capReached)) {
			refusal, err = err, nil
		}
		return err
	})
	return refusal
}

// sendOnce uses SendMessage for a single message, as a schedule requires.
func (q *queue) sendOnce(batch []entry) (answer batchAnswer, err error) {
	if len(batch) > 1 {
		err = q.call("SendMessageBatch", object{"QueueUrl": q.url, "Entries": batch}, &answer)
		return answer, err
	}
	request, done := batch[0], accepted{ID: batch[0].ID}
	request.ID, request.URL = "", q.url
	if err = q.call("SendMessage", request, &done); err == nil {
		answer.Successful = []accepted{done}
	}
	return answer, err
}

func (q *queue) acknowledge(e entry, id string) {
	m := q.messageOf(e.ID)
	m.entry, m.id = e, id
	q.entered += len(e.Body)
}

// receive makes one receive, and judges its messages.
func (q *queue) receive() (found []*message) {
	var answer struct {
		Messages []struct {
			MessageID, ReceiptHandle, Body string
			MessageAttributes              map[string]attribute
		}
	}
	q.must("ReceiveMessage", object{"QueueUrl": q.from, "MaxNumberOfMessages": batchMax, "WaitTimeSeconds": 1,
		"MessageAttributeNames": []string{"All"}}, &answer)
	for _, got := range answer.Messages {
		q.Checked[q.rule]++
		id, _, _ := strings.Cut(got.Body, " ")
		m := q.messageOf(id)
		if m == nil || got.Body != m.Body || got.MessageAttributes["name"] != m.Attributes["name"] ||
			slices.ContainsFunc(q.sent, func(other *message) bool { return other != m && other.id == got.MessageID }) {
			q.violate(outcome.RuleAnswer, "%s delivers message %s with contents that were not sent: %v, %.100q", q.from,
				got.MessageID, got.MessageAttributes, got.Body)
			return nil
		}
		if q.isFIFO() && slices.ContainsFunc(q.sent[:slices.Index(q.sent, m)], func(earlier *message) bool {
			return earlier.Group == m.Group && isUnseen(earlier)
		}) {
			q.violate(outcome.RuleAnswer, "%s delivers message %s before an earlier message of its group", q.from, m.id)
		}
		m.handle, found = got.ReceiptHandle, append(found, m)
	}
	return found
}

func isUnseen(m *message) bool { return m.id != "" && m.handle == "" }

func isStored(m *message) bool { return m.id != "" && !m.deleted }

func (q *queue) count(is func(*message) bool) (count int) {
	for _, m := range q.sent {
		if is(m) {
			count++
		}
	}
	return count
}

// consume receives until no message is missing, and gives the messages of each receive to work.
func (q *queue) consume(missing func(*message) bool, work func([]*message)) {
	for left, waited := q.count(missing), time.Duration(0); left > 0 && !q.failed(); {
		began, found := q.Operator.Now(), q.receive()
		if work(found); len(found) == 0 && q.idle != nil {
			q.idle()
		}
		if now := q.count(missing); now < left {
			left, waited = now, 0
		} else if waited += q.Operator.Now() - began; waited > patience {
			q.violate(q.rule, "a consumer of %s has waited %v for any of %d messages, such as %s", q.from, patience, left,
				q.sent[slices.IndexFunc(q.sent, missing)].id)
		}
		if len(found) > 0 && q.rule == ruleFlows {
			q.pass(len(found) * len(found[0].Body))
		}
	}
}

// keep is the work of a consumer that deletes nothing.
func keep([]*message) {}

// drain receives and deletes all messages.
func (q *queue) drain() { q.consume(isStored, q.delete) }

func (q *queue) delete(messages []*message) {
	q.withHandles("DeleteMessageBatch", messages, nil)
	for _, m := range messages {
		m.deleted = true
	}
}

// release makes the messages in flight visible again.
func (q *queue) release() {
	held := slices.DeleteFunc(slices.Clone(q.sent), func(m *message) bool { return m.handle == "" || m.deleted })
	q.withHandles("ChangeMessageVisibilityBatch", held, new(0))
}

// withHandles calls an action with the receipt handles of some messages. A handle may have expired.
func (q *queue) withHandles(action string, messages []*message, timeout *int) {
	type handled struct {
		ID                string `json:"Id"`
		ReceiptHandle     string
		VisibilityTimeout *int `json:",omitempty"`
	}
	for batch := range slices.Chunk(messages, batchMax) {
		var entries []handled
		for i, m := range batch {
			entries = append(entries, handled{strconv.Itoa(i), m.handle, timeout})
		}
		q.retry(func() error {
			var answer batchAnswer
			err := q.call(action, object{"QueueUrl": q.from, "Entries": entries}, &answer)
			for _, failure := range answer.Failed {
				if !failure.SenderFault {
					return fmt.Errorf("%s: %+v", action, failure)
				}
			}
			return err
		})
	}
}
