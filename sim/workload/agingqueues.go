package workload

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// agingQueue is a queue of an Aging, with every message that it was sent.
type agingQueue struct {
	name, url             string
	attributes            map[string]string
	fifo, log, leaderless bool
	retention, delayMax   time.Duration
	messages              []*agingMessage
	byBody                bool // a topic gives it messages, so the client knows them by their bodies
	deleted               span // zero while the queue exists
}

// agingMessage is a message with its deadlines. hidden is the end of its latest visibility timeout.
type agingMessage struct {
	id, dedupID                string
	sent, due, hidden, expires span
}

func (q *agingQueue) isDeleted() bool { return !q.deleted.to.IsZero() }

// available reports whether a message is certainly there to be received at a time.
func (m *agingMessage) available(at span) bool {
	return m.due.before(at) && m.hidden.before(at) && at.before(m.expires)
}

// drawQueues creates a queue of each kind that the cluster offers.
func (a *Aging) drawQueues() {
	add := func(q agingQueue) {
		q.retention = a.drawUpTo(time.Minute, retentionMax)
		q.attributes["MessageRetentionPeriod"] = inSeconds(q.retention)
		if q.log {
			q.retention = a.drawUpTo(time.Minute, AgingMax)
			q.attributes["ChasquiRetentionPeriod"] = inSeconds(q.retention)
		}
		if q.delayMax > shortDelayMax {
			q.attributes["ChasquiMaximumDelay"] = inSeconds(q.delayMax)
		}
		q.url = a.createQueue(q.name, q.attributes)
		a.queues = append(a.queues, &q)
	}
	add(agingQueue{name: "aging", delayMax: AgingMax,
		attributes: map[string]string{"ChasquiPartitions": strconv.Itoa(1 + a.random.IntN(2))}})
	add(agingQueue{name: "aging.fifo", fifo: true, attributes: map[string]string{"FifoQueue": "true"}})
	if a.Offers.Logs {
		add(agingQueue{name: "aging-log", log: true, attributes: map[string]string{"ChasquiRetention": "log"}})
	}
	if a.Leaderless {
		add(agingQueue{name: "aging-leaderless", leaderless: true, delayMax: shortDelayMax,
			attributes: map[string]string{"ChasquiReplication": "leaderless"}})
	}
}

func (a *Aging) sendTo(q *agingQueue) {
	for range agingBatch {
		delay, dedupID := time.Duration(0), ""
		if q.delayMax > 0 && a.random.IntN(2) == 0 {
			delay = a.drawUpTo(time.Minute, q.delayMax)
		}
		if q.fifo {
			dedupID = a.name("id-")
		}
		q.messages = append(q.messages, a.send(q, delay, dedupID))
	}
}

// send sends a message. Each message of a FIFO queue has its own group, so that no message waits for another.
func (a *Aging) send(q *agingQueue, delay time.Duration, dedupID string) *agingMessage {
	fields := sendFields{MessageBody: a.name(Canary + "aging-"), MessageDeduplicationID: dedupID}
	if q.fifo {
		fields.MessageGroupID = a.name("group-")
	} else if delay > 0 {
		fields.DelaySeconds = new(int(delay.Seconds()))
	}
	var answer sentAnswer
	at, _ := a.do("SendMessage", sendRequest{QueueURL: q.url, sendFields: fields}, &answer)
	m := &agingMessage{id: answer.MessageID, dedupID: dedupID, sent: at, expires: at.add(q.retention)}
	if delay > 0 {
		m.due = at.add(delay)
	}
	if delay > 0 && q.delayMax > shortDelayMax { // on a queue with long delays, the retention begins after the delay
		m.expires = m.due.add(q.retention)
	}
	return m
}

// repeatSend sends one deduplication ID of a FIFO queue again.
func (a *Aging) repeatSend(q *agingQueue) {
	if !q.fifo || len(q.messages) == 0 {
		return
	}
	first := q.messages[len(q.messages)-1-a.random.IntN(min(len(q.messages), agingBatch))]
	if first.dedupID == "" {
		return
	}
	if second := a.send(q, 0, first.dedupID); !a.isRepeat(q.name, first, second) {
		first.dedupID, q.messages = "", append(q.messages, second)
	}
}

// isRepeat reports whether a queue or a topic has taken the second message for a duplicate of the first, and judges it.
func (a *Aging) isRepeat(name string, first, second *agingMessage) bool {
	ends := first.sent.add(dedupWindow)
	if second.id == first.id {
		a.expect(!ends.before(second.sent), "%s: a deduplication ID that was first sent %v is still recognised %v",
			name, first.sent, second.sent)
		return true
	}
	a.expect(!second.sent.before(ends), "%s: a deduplication ID that was first sent %v is forgotten %v",
		name, first.sent, second.sent)
	return false
}

// receiveAll receives from url until all available messages of q have come, and deletes none. So the messages are
// hidden for a drawn time.
func (a *Aging) receiveAll(q *agingQueue, url string) {
	hold := a.drawUpTo(agingPatience, visibilityMax)
	request := receiveRequest{QueueURL: url, MaxNumberOfMessages: 10, WaitTimeSeconds: collectWait,
		VisibilityTimeout: new(int(hold.Seconds()))}
	for start := a.Env.Time(); a.failure == nil; {
		var answer receiveAnswer
		at, doubtful := a.do("ReceiveMessage", request, &answer)
		for i := range answer.Messages {
			id := answer.Messages[i].MessageID
			if q.byBody {
				id = answer.Messages[i].Body
			}
			a.received(q, id, at, hold)
		}
		if doubtful { // an attempt without a response may have hidden any message
			for _, m := range q.messages {
				m.hidden.to = slices.MaxFunc([]time.Time{m.hidden.to, at.to.Add(hold)}, time.Time.Compare)
			}
		}
		missing := slices.IndexFunc(q.messages, func(m *agingMessage) bool { return m.available(at) })
		if missing < 0 && len(answer.Messages) == 0 {
			return
		}
		if missing >= 0 && a.Env.Time().Sub(start) > agingPatience && q.messages[missing].available(a.since(start)) {
			m := q.messages[missing]
			a.expect(false, "%s: message %s, sent %v, is not delivered %v, although it expires %v",
				q.name, m.id, m.sent, a.since(start), m.expires)
		}
	}
}

// received judges the delivery of a message. An unknown ID belongs to a copy from a send that was repeated.
func (a *Aging) received(q *agingQueue, id string, at span, hold time.Duration) {
	i := slices.IndexFunc(q.messages, func(m *agingMessage) bool { return m.id == id })
	if i < 0 {
		return
	}
	m, prefix := q.messages[i], fmt.Sprintf("%s: message %s is delivered %v, although", q.name, id, at)
	a.expect(!at.before(m.due), "%s its delay ends %v", prefix, m.due)
	a.expect(!m.expires.before(at), "%s its retention ended %v", prefix, m.expires)
	if !q.leaderless { // its hosts may forget a receive
		a.expect(!at.before(m.hidden), "%s its visibility timeout ends %v", prefix, m.hidden)
	}
	m.hidden = at.add(hold)
}

// readLog reads a log from its beginning, with a new consumer group. A log removes expired messages when it gets a new
// one, or else within half a minute. It removes whole segments, which cover up to 1/logSegments of its retention.
func (a *Aging) readLog(q *agingQueue) {
	const logSegments = 64
	newest := a.send(q, 0, "")
	q.messages = append(q.messages, newest)
	url := a.createQueue(a.name("aging-group-"), map[string]string{"ChasquiLog": q.name, "ChasquiStart": "earliest"})
	group := &agingQueue{name: "a new consumer group of " + q.name}
	for _, m := range q.messages {
		copied := agingMessage{id: m.id, sent: m.sent, expires: m.expires}
		if !m.expires.add(q.retention / logSegments).before(newest.sent) { // a group keeps what it takes
			copied.expires.to = m.expires.to.Add(retentionMax)
		}
		group.messages = append(group.messages, &copied)
	}
	a.receiveAll(group, url)
	a.deleteQueue(url)
}

// restore tries to restore a deleted queue, and reports whether the queue is back with its messages. The queue is
// created anew if the restore window has ended.
func (a *Aging) restore(q *agingQueue) bool {
	ends := q.deleted.add(restoreWindow)
	for start := a.Env.Time(); a.failure == nil; a.Env.Sleep(agingPause) {
		switch end := a.Restore(q.name); {
		case end.Code == 0, strings.Contains(end.Said, saysRestored), strings.Contains(end.Said, saysTaken):
			a.expect(!ends.before(a.since(start)), "%s was deleted %v, and is restored %v", q.name, q.deleted,
				a.since(start))
			q.deleted = span{}
			return true
		case strings.Contains(end.Said, saysNotRestorable):
			a.expect(!a.since(start).before(ends), "%s was deleted %v, and cannot be restored %v", q.name, q.deleted,
				a.since(start))
			q.deleted, q.messages, q.url = span{}, nil, a.createQueue(q.name, q.attributes)
			return false
		case a.Env.Time().Sub(start) > agingPatience:
			a.expect(false, "%s is not restored within %v: %s", q.name, agingPatience, end.Said)
		}
	}
	return false
}

// cronSchedule is a schedule that runs once a day, or once an hour.
type cronSchedule struct {
	url     string
	period  time.Duration
	offset  time.Duration // after the beginning of a period in UTC
	checked time.Time     // when the client last began to empty the queue
	late    int           // messages that the client did not wait for then, and that may still come
}

// lastRun returns the time of the latest run that is not after a time.
func (s *cronSchedule) lastRun(at time.Time) time.Time {
	return at.Add(-s.offset).Truncate(s.period).Add(s.offset)
}

// runsBetween reports whether the schedule has a run between two times.
func (s *cronSchedule) runsBetween(from, to time.Time) bool { return s.lastRun(to).After(from) }

func (a *Aging) startSchedule() {
	at := a.random.IntN(24)
	period, unit, times := day, time.Hour, "0 %d * * *"
	if at%3 == 0 {
		period, unit, times = time.Hour, time.Minute, "%d * * * 1-7"
	}
	offset := time.Duration(at) * unit
	if at%4 > 0 { // this zone has no summer time
		times, offset = times+"; Asia/Kolkata", (offset+day-5*time.Hour-30*time.Minute)%period
	}
	a.schedule = &cronSchedule{period: period, offset: offset, checked: a.Env.Time(),
		url: a.createQueue("aging-daily", map[string]string{"ChasquiMaximumDelay": inSeconds(AgingMax),
			"MessageRetentionPeriod": inSeconds(retentionMax)})}
	rule := attributeValue{DataType: "String", StringValue: fmt.Sprintf("daily; "+times, at)}
	a.do("SendMessage", sendRequest{QueueURL: a.schedule.url, sendFields: sendFields{MessageBody: Canary + "daily",
		MessageAttributes: map[string]attributeValue{"ChasquiSchedule": rule}}}, nil)
}

// checkSchedule empties the queue of the schedule. The runs between asleep and awake were missed, and must have left
// one message, whose retention counts from the first of them. The client was awake before and is awake after them, each
// time for less than a period.
func (a *Aging) checkSchedule(asleep, awake time.Time) {
	s, start, least, most := a.schedule, a.Env.Time(), 0, a.schedule.late
	if s.runsBetween(asleep.Add(a.Slack), awake.Add(-a.Slack)) {
		if most++; awake.Sub(asleep) < retentionMax-day {
			least = 1
		}
	}
	request := receiveRequest{QueueURL: s.url, MaxNumberOfMessages: 10, WaitTimeSeconds: collectWait,
		VisibilityTimeout: new(collectHidden)}
	seen := map[string]bool{}
	for again := true; again && a.failure == nil; {
		var answer receiveAnswer
		_, doubtful := a.do("ReceiveMessage", request, &answer)
		for i := range answer.Messages {
			m := &answer.Messages[i]
			seen[m.MessageID] = true
			a.do("DeleteMessage", handleRequest{QueueURL: s.url, ReceiptHandle: m.ReceiptHandle}, nil)
		}
		if doubtful {
			a.Env.Sleep(seconds(collectHidden) + a.Slack)
		}
		again = (doubtful || len(answer.Messages) > 0 || len(seen) < least) && a.Env.Time().Sub(start) < agingPatience
	}
	for _, awakeFor := range []span{{s.checked, asleep}, {awake, a.Env.Time()}} {
		if s.runsBetween(awakeFor.from.Add(-a.Slack), awakeFor.to.Add(a.Slack)) {
			most++
		}
	}
	a.expect(least <= len(seen) && len(seen) <= most, "a schedule for %v into every %v has sent %d messages "+
		"after a sleep %v, instead of %d to %d", s.offset, s.period, len(seen), span{asleep, awake}, least, most)
	s.checked, s.late = start, min(1, most-len(seen))
}

// checkNextRun judges the time that the service names for the next run. It names none while it sends a message. The
// first run is late by as much as its send has taken.
func (a *Aging) checkNextRun() {
	var answer attributesAnswer
	a.do("GetQueueAttributes", getAttributesRequest{QueueURL: a.schedule.url,
		AttributeNames: []string{"ChasquiSchedules"}}, &answer)
	var listed []struct{ Next time.Time }
	err := json.Unmarshal([]byte(answer.Attributes["ChasquiSchedules"]), &listed)
	a.expect(err == nil && len(listed) == 1 && (listed[0].Next.IsZero() ||
		a.schedule.runsBetween(listed[0].Next.Add(-agingPatience-a.Slack), listed[0].Next.Add(a.Slack))),
		"a schedule for %v into every %v is shown as %v", a.schedule.offset, a.schedule.period, answer.Attributes)
}
