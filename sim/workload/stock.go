package workload

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"time"

	"chasqui/linearizability"
)

// Stock is a client that has messages in a few queues while data is lost permanently. Its caller knows which messages
// the loss has met ([Fate]). The client demands all others once, unchanged, and in their order. It repeats each request
// until it succeeds, so the caller must bound the time.
//
// One thread at a time uses a Stock. Its requests are not in the history.
type Stock struct {
	// Messages are all messages that were acknowledged, in the order of their sends.
	Messages []*StockMessage
	// Waits says what the client waits for, or is "".
	Waits string
	// Checks counts the deliveries that were judged.
	Checks int

	asker    asker
	prefix   string // of the names of its queues
	queues   []*trackedQueue
	bodies   map[string]*StockMessage
	failures []string
}

// StockKind is a kind of queue, and the end of the name of the queue to which a Stock sends.
type StockKind string

// The kinds of queues.
const (
	StockStandard   StockKind = "stock"
	StockFIFO       StockKind = "stock.fifo"
	StockLog        StockKind = "stock-log"        // a consumer group reads it
	StockFailing    StockKind = "stock-failing"    // each message moves to a dead-letter queue
	StockLeaderless StockKind = "stock-leaderless" // it may deliver a deleted message again
)

// StockMessage is a message of a Stock. Its times are those of Env.Now.
type StockMessage struct {
	ID, Body string
	Sent     time.Duration // when the send was acknowledged
	// DeleteFrom and DeleteTo are the times of the latest delete that was acknowledged.
	DeleteFrom, DeleteTo time.Duration
	// Arrived says that a consumer has tried to delete the message.
	Arrived bool
	// Doubtful says that a failed attempt may have stored a second copy.
	Doubtful bool

	queue  *trackedQueue
	group  string
	number int
	// returned is set when the message is delivered after its delete. No later delete is undone.
	returned bool
}

// Fate says what a loss may have done to a message: it is gone, or its delete is undone.
type Fate func(m *StockMessage) (lost, returns bool)

type trackedQueue struct {
	kind StockKind
	// to is the URL for sends, and from that for consumers.
	to, from    string
	hiddenUntil time.Duration
	// abandoned says that an operator has deleted one of the queues.
	abandoned bool
	// kept is the receipt handle of the message keptOf, on which a slow consumer works.
	kept   string
	keptOf *StockMessage
	// latest has for each message group the number of the latest message that has arrived.
	latest map[string]int
}

const (
	// trackedVisibilitySeconds is the visibility timeout of all receives, in seconds.
	trackedVisibilitySeconds = 3
	// trackedRetention is a setting that no queue has by default.
	trackedRetention = "86461"
)

// NewStock creates the queues, whose names begin with prefix. The standard queue gets so many partitions.
func NewStock(env Env, endpoint string, key *Key, prefix string, partitions int, kinds ...StockKind) *Stock {
	s := &Stock{asker: newAsker(env, endpoint, key, prefix+"stock"), prefix: prefix, bodies: map[string]*StockMessage{}}
	for _, kind := range kinds {
		q := &trackedQueue{kind: kind, latest: map[string]int{}}
		switch name := string(kind); kind {
		case StockStandard:
			q.to = s.create(name, "ChasquiPartitions", strconv.Itoa(partitions))
			q.from = q.to
		case StockFIFO:
			q.to = s.create(name, "FifoQueue", "true")
			q.from = q.to
		case StockLeaderless:
			q.to = s.create(name, "ChasquiReplication", "leaderless")
			q.from = q.to
		case StockLog:
			q.to = s.create(name, "ChasquiRetention", "log")
			q.from = s.create("stock-group", "ChasquiLog", prefix+name, "ChasquiStart", "earliest")
		case StockFailing:
			q.from = s.create("stock-dead")
			q.to = s.create(name, "RedrivePolicy",
				fmt.Sprintf(`{"deadLetterTargetArn":%q,"maxReceiveCount":1}`, s.attribute(q.from, "QueueArn")))
		}
		s.queues = append(s.queues, q)
	}
	return s
}

// Abandon says that an operator has deleted a queue, perhaps one of the client's. Its messages are not demanded then.
func (s *Stock) Abandon(path string) {
	for _, q := range s.queues {
		q.abandoned = q.abandoned || strings.HasSuffix(q.to, "/"+path) || strings.HasSuffix(q.from, "/"+path)
	}
}

// until repeats a request until it succeeds, or q is abandoned. q may be nil. doubtful says that an earlier attempt may
// have taken effect too.
func (s *Stock) until(q *trackedQueue, action string, request, answer any) (doubtful bool) {
	for body := encode(request); q == nil || !q.abandoned; s.asker.env.Sleep(agingPause) {
		r := s.asker.call(action, body, seconds(collectWait))
		doubtful = doubtful || r.doubtful || r.outcome == linearizability.Unknown
		if r.outcome == linearizability.OK && json.Unmarshal(r.body, answer) == nil {
			s.Waits = ""
			return doubtful
		}
		s.Waits = fmt.Sprintf("%s %s: %s %s", action, body, r.code, r.body)
	}
	return false
}

// create makes a queue. settings are names and values by turns.
func (s *Stock) create(name string, settings ...string) (url string) {
	attributes := pairs(append([]string{"MessageRetentionPeriod", trackedRetention}, settings...))
	var created createAnswer
	s.until(nil, "CreateQueue", createRequest{QueueName: s.prefix + name, Attributes: attributes}, &created)
	return created.QueueURL
}

func (s *Stock) attribute(url, name string) string {
	var answer attributesAnswer
	s.until(nil, "GetQueueAttributes", getAttributesRequest{QueueURL: url, AttributeNames: []string{name}}, &answer)
	return answer.Attributes[name]
}

func (s *Stock) fail(format string, values ...any) {
	s.failures = append(s.failures, fmt.Sprintf(format, values...))
}

// Failures returns the promises that were broken so far.
func (s *Stock) Failures() []string { return s.failures }

// Send gives each queue so many messages. All bodies have the same length.
func (s *Stock) Send(count int) {
	for range count {
		for _, q := range s.queues {
			m := &StockMessage{queue: q, number: len(s.Messages) + 1}
			m.Body = fmt.Sprintf("%sstock-%04d-%s", Canary, m.number, strings.Repeat("x", 40))
			fields := sendFields{MessageBody: m.Body}
			if q.kind == StockFIFO {
				m.group = fmt.Sprint("group-", s.asker.random.IntN(2))
				fields.MessageGroupID, fields.MessageDeduplicationID = m.group, fmt.Sprintf("%04d", m.number)
			}
			var answer sentAnswer
			m.Doubtful = s.until(q, "SendMessage", sendRequest{QueueURL: q.to, sendFields: fields}, &answer) && m.group == ""
			if q.abandoned {
				continue
			}
			m.ID, m.Sent = answer.MessageID, s.asker.env.Now()
			s.Messages, s.bodies[m.Body] = append(s.Messages, m), m
		}
	}
}

// receive returns the next messages of a queue, and judges them.
func (s *Stock) receive(q *trackedQueue, wait int, fate Fate) (found []receivedMessage) {
	var answer receiveAnswer
	if q.kind == StockFailing { // the second receive moves what the first one has brought
		for range 2 {
			s.until(q, "ReceiveMessage", receiveRequest{QueueURL: q.to, MaxNumberOfMessages: 10, VisibilityTimeout: new(0)},
				&struct{}{})
		}
	}
	request := receiveRequest{QueueURL: q.from, MaxNumberOfMessages: 10, WaitTimeSeconds: wait,
		VisibilityTimeout: new(trackedVisibilitySeconds)}
	if s.until(q, "ReceiveMessage", request, &answer) {
		s.hide(q)
	}
	for _, got := range answer.Messages {
		s.Checks++
		m := s.bodies[got.Body]
		if m == nil || m.queue != q || got.MessageID != m.ID && !m.Doubtful {
			s.fail("%s delivers message %s with the body %q, which was not sent there", q.kind, got.MessageID, got.Body)
			continue
		}
		if got.MessageID == m.ID && m.DeleteTo > 0 && q.kind != StockLeaderless {
			if _, returns := fate(m); !returns || m.returned {
				s.fail("%s delivers message %s, which was deleted at %v", q.kind, m.ID, m.DeleteTo)
			}
			m.returned, m.DeleteFrom, m.DeleteTo = true, 0, 0
		}
		found = append(found, got)
	}
	return found
}

// hide notes that messages of a queue may be in flight.
func (s *Stock) hide(q *trackedQueue) {
	q.hiddenUntil = s.asker.env.Now() + seconds(trackedVisibilitySeconds)
}

// delete tries once to delete a message.
func (s *Stock) delete(q *trackedQueue, got *receivedMessage) {
	m, from := s.bodies[got.Body], s.asker.env.Now()
	if m.group != "" && !m.Arrived {
		if m.number < q.latest[m.group] {
			s.fail("%s delivers message %s after a later one of its group", q.kind, m.ID)
		}
		q.latest[m.group] = m.number
	}
	r := s.asker.call("DeleteMessage", encode(handleRequest{QueueURL: q.from, ReceiptHandle: got.ReceiptHandle}), 0)
	if r.outcome != linearizability.OK {
		s.hide(q)
	}
	if got.MessageID != m.ID {
		return
	}
	if m.Arrived = true; r.outcome == linearizability.OK {
		m.DeleteFrom, m.DeleteTo = from, s.asker.env.Now()
	}
}

// Work receives from each queue, and deletes the first message. A slow consumer keeps the last message until the next
// call, and deletes it after that receive. So its receipt handle may be from before a loss.
func (s *Stock) Work(fate Fate) {
	for _, q := range s.queues {
		found := s.receive(q, 0, fate)
		if q.keptOf != nil { // the answer does not matter
			s.asker.call("DeleteMessage", encode(handleRequest{QueueURL: q.from, ReceiptHandle: q.kept}), 0)
			q.keptOf.Arrived, q.keptOf = true, nil
		}
		if len(found) > 0 {
			s.delete(q, &found[0])
		}
		if last := len(found) - 1; last > 0 {
			q.kept, q.keptOf = found[last].ReceiptHandle, s.bodies[found[last].Body]
			s.hide(q)
		}
	}
}

// Drain receives and deletes until no more messages come. It returns a message that is still missing, or nil.
func (s *Stock) Drain(fate Fate) (missing *StockMessage) {
	for _, q := range s.queues {
		for again := true; again; {
			s.asker.env.Sleep(max(0, q.hiddenUntil-s.asker.env.Now()))
			found := s.receive(q, collectWait, fate)
			for i := range found {
				s.delete(q, &found[i])
			}
			again = len(found) > 0 || q.hiddenUntil > s.asker.env.Now()
		}
	}
	for _, m := range s.Messages {
		if lost, _ := fate(m); !m.Arrived && !lost && !m.queue.abandoned {
			return m
		}
	}
	return nil
}

// String names the message and its queue.
func (m *StockMessage) String() string {
	return fmt.Sprintf("message %s of %s, acknowledged at %v,", m.ID, m.queue.kind, m.Sent)
}

// CheckSettings demands that the queues still have their settings, and that a new queue is empty.
func (s *Stock) CheckSettings() {
	for _, q := range s.queues {
		if q.abandoned {
			continue
		}
		if got := s.attribute(q.from, "MessageRetentionPeriod"); got != trackedRetention {
			s.fail("%s has the retention %q instead of %s", q.from, got, trackedRetention)
		}
	}
	s.receive(&trackedQueue{kind: "stock-new", from: s.create("stock-new")}, 0, nil)
}

// DeleteQueue tries once to delete any queue. Its path begins with its account. If a topic or a subscription stands in
// the place of the name, as the product's messages have them, it deletes the topic.
func DeleteQueue(env Env, endpoint string, key *Key, path string) error {
	c := newClient(env, randomNow(env, "delete/"+path), endpoint)
	c.single = true
	if _, name, ofTopic := strings.Cut(path, " "); ofTopic {
		name, _, _ = strings.Cut(name, ":")
		c.form = "sns"
		_, err := c.once(key, "DeleteTopic", topicForm("DeleteTopic", []string{"TopicArn", topicARN(name)}), 0)
		return err
	}
	_, err := c.once(key, "DeleteQueue", encode(queueRequest{QueueURL: "/" + path}), 0)
	return err
}
