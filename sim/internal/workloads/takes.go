package workloads

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"chasqui/sim/internal/cluster"
	"chasqui/sim/internal/harness"
	"chasqui/sim/internal/kernel"
)

// The rules of the workload "takes".
const (
	// ruleScanned: a scan lists each message once and in order, wherever it is stored, and none that has been taken.
	ruleScanned = "scanned-once"
	// ruleTaken: a message that is taken leaves its queue, and arrives exactly once if it moves. The others stay as they
	// are.
	ruleTaken = "taken-once"
)

const (
	// The queue gets takesSentMax messages in all, and takesRound in each round.
	takesSentMax, takesRound = 72, 12
	// takesPause is the pause between two requests, in which hosts spill, reload, fail and migrate.
	takesPause = 60 * time.Millisecond
	takesName  = "takes"
)

// takes fills a queue that has hardly any consumer, like a dead-letter queue. While hosts fail, it scans the queue, and
// deletes or moves some of the messages that it finds.
type takes struct {
	harness.Base
	random   *rand.Rand
	from, to string
	// fromLog is true if the queue from is a log. Its messages are only deleted, because a move would copy them.
	fromLog bool
	// messages are those whose sends were acknowledged, in that order. sent also counts the others.
	messages []*takenMessage
	sent     int
	// moved are the messages that have moved, in that order.
	moved []*takenMessage
	// order is for the check of a restore. It describes the queue that messages are moved or replayed to.
	order   *kernel.Sequence
	working bool
	// latest describes the latest response, for the report of a workload that does not end.
	latest string
	// repeated is true if an earlier attempt of the latest request may have had an effect.
	repeated bool
}

// takenMessage is what the workload knows of a message.
type takenMessage struct {
	id, group string
	// body is the latest body.
	body string
	fate takenFate
}

type takenFate uint8

const (
	waiting takenFate = iota
	consumed
	deleted
	moved
)

// scannedMessage is a message in a page of a scan.
type scannedMessage struct {
	ID, Address, Body, Group string
	Receives                 int
	Locked, Replayed         bool
	Arrived                  time.Time
	Seq                      uint64 `json:"sequence_number"`
}

func (named) Takes(b harness.Base) harness.Workload {
	w := &takes{Base: b, random: b.World.Stream(takesName)}
	suffix := []string{"", ".fifo"}[w.random.IntN(2)]
	w.from = cluster.TakesPrefix + "from" + suffix
	w.to = cluster.TakesPrefix + "to" + suffix
	w.fromLog = w.random.IntN(4) == 0 && w.Scenario.Topology.Shards == 0 // a catalog with shards has no logs
	return w
}

func (w *takes) isFIFO() bool { return strings.HasSuffix(w.from, ".fifo") }

// Start works in rounds for as long as hosts fail.
func (w *takes) Start() {
	w.working = true
	w.Go(ruleTaken, takesName, func() {
		defer func() { w.working = false }()
		w.createQueues()
		for first := true; first || !w.Healed; first = false {
			w.sendRound()
			w.takeSome(w.scanWaiting())
			if w.random.IntN(2) == 0 {
				w.consumeOne() // the leader then reloads a segment
			}
			w.Operator.Sleep(time.Second)
		}
	})
}

func (w *takes) call(action, queue string, request map[string]any, response any) error {
	w.Operator.Sleep(takesPause)
	if queue != "" {
		request["QueueUrl"] = queueURL(queue)
	}
	body, repeated, err := w.Clients.Call(w.Operator, takesName, cluster.Endpoint, w.AwaitKey(), action, request)
	w.repeated = repeated
	w.latest = fmt.Sprintf("%s on %s: %.600s (error: %v)", action, queue, body, err)
	if err != nil {
		w.Operator.Sleep(cluster.RetryPause)
		return err
	}
	if response == nil { // the action has no result
		return nil
	}
	return json.Unmarshal(body, response)
}

// inspect calls one of the two actions that carry JSON documents.
func (w *takes) inspect(action, queue string, request map[string]any, result any) error {
	document, err := json.Marshal(request)
	if err != nil {
		return err
	}
	var response struct{ Result string }
	if err := w.call(action, queue, map[string]any{"Request": string(document)}, &response); err != nil {
		return err
	}
	return json.Unmarshal([]byte(response.Result), result)
}

func (w *takes) createQueues() {
	attributes := map[string]string{}
	if w.fromLog {
		attributes["ChasquiRetention"] = "log"
	}
	w.createQueue(w.from, attributes)
	w.createQueue(w.to, map[string]string{})
	w.trackOrder(w.to)
}

// trackOrder sets w.order. A restore must keep that order only if the queue is a FIFO queue.
func (w *takes) trackOrder(queue string) {
	w.order = &kernel.Sequence{}
	if w.isFIFO() {
		w.order = w.NewSequence(queue)
	}
}

// createQueue creates a queue with one or two partitions, and with further attributes.
func (w *takes) createQueue(name string, attributes map[string]string) {
	attributes["ChasquiPartitions"] = fmt.Sprint(1 + w.random.IntN(2))
	if w.isFIFO() {
		attributes["FifoQueue"] = "true"
		attributes["DeduplicationScope"] = "messageGroup"
	}
	for w.call("CreateQueue", "", map[string]any{"QueueName": name, "Attributes": attributes}, new(struct{})) != nil {
	}
}

// sendRound sends some messages. One whose send has failed may be in the queue too, and is then left alone.
func (w *takes) sendRound() {
	for range min(takesRound, takesSentMax-w.sent) {
		w.sent++
		m := &takenMessage{body: fmt.Sprintf(`{"n":%d,"padding":%q,"try":1}`, w.sent, strings.Repeat(".", 300))}
		request := map[string]any{"MessageBody": m.body}
		if w.isFIFO() || w.sent%3 == 0 { // on a standard queue, a group has segments of its own
			m.group = fmt.Sprint("group-", w.sent%2)
			request["MessageGroupId"] = m.group
		}
		if w.isFIFO() {
			request["MessageDeduplicationId"] = fmt.Sprint(w.sent)
		}
		var response struct{ MessageID string }
		if w.call("SendMessage", w.from, request, &response) == nil {
			m.id = response.MessageID
			w.messages = append(w.messages, m)
		}
	}
}

func (w *takes) find(id string) *takenMessage {
	if at := slices.IndexFunc(w.messages, func(m *takenMessage) bool { return m.id == id }); at >= 0 {
		return w.messages[at]
	}
	return nil
}

// scan returns the acknowledged messages of a queue, oldest first. It keeps its cursor across failures.
func (w *takes) scan(queue string) []scannedMessage {
	found, _ := w.scanFor(queue, map[string]any{})
	return found
}

// scanFor is scan with the conditions in request. erased is true if kept messages were erased for lack of space.
func (w *takes) scanFor(queue string, request map[string]any) (found []scannedMessage, erased bool) {
	newest := w.random.IntN(2) == 0
	request["limit"] = 3 + w.random.IntN(20)
	request["newest"] = newest
	for done := false; !done; {
		var page struct {
			Messages         []scannedMessage
			Cursor           string
			Done, Incomplete bool
			ErasedUntil      string `json:"erased_until"`
		}
		err := w.inspect("ChasquiScanMessages", queue, request, &page)
		isLocked := func(m scannedMessage) bool { return m.Locked } // the key service is unreachable
		if err != nil || page.Incomplete || slices.ContainsFunc(page.Messages, isLocked) {
			continue
		}
		found = append(found, page.Messages...)
		request["cursor"] = page.Cursor
		done = page.Done
		erased = erased || page.ErasedUntil != ""
	}
	if newest {
		slices.Reverse(found)
	}
	return slices.DeleteFunc(found, func(m scannedMessage) bool { return w.find(m.ID) == nil }), erased
}

// compare returns how the messages of a scan differ from the expected ones. On a FIFO queue, each group must be in the
// expected order.
func (w *takes) compare(found []scannedMessage, expected []*takenMessage) error {
	rest := slices.Clone(expected)
	for _, m := range found {
		at := slices.IndexFunc(rest, func(other *takenMessage) bool { return other.id == m.ID })
		switch {
		case at < 0:
			return fmt.Errorf("has message %s twice, or although it has left", m.ID)
		case m.Body != rest[at].body || m.Group != rest[at].group:
			return fmt.Errorf("has message %s with the body %.20q in group %q", m.ID, m.Body, m.Group)
		case w.isFIFO() && slices.ContainsFunc(rest[:at], func(other *takenMessage) bool { return other.group == m.Group }):
			return fmt.Errorf("has message %s before an earlier one of its group", m.ID)
		}
		rest = slices.Delete(rest, at, at+1)
	}
	if len(rest) > 0 {
		return fmt.Errorf("lacks %d messages, such as %s", len(rest), rest[0].id)
	}
	return nil
}

// scanWaiting scans the queue, and returns the messages that wait in it.
func (w *takes) scanWaiting() []scannedMessage {
	// A message that has been taken for a move stays in its queue until it has arrived. A consumer's delete may have
	// failed.
	found := slices.DeleteFunc(w.scan(w.from), func(m scannedMessage) bool {
		fate := w.find(m.ID).fate
		return fate == consumed || (fate == moved && w.working)
	})
	expected := slices.DeleteFunc(slices.Clone(w.messages), func(m *takenMessage) bool { return m.fate != waiting })
	w.Checked[ruleScanned] += len(expected)
	if err := w.compare(found, expected); err != nil {
		w.Violate(ruleScanned, fmt.Sprintf("a scan of %s %v", w.from, err))
		return nil
	}
	return found
}

// takeSome deletes or moves about a third of the messages.
func (w *takes) takeSome(found []scannedMessage) {
	chosen := slices.DeleteFunc(found, func(scannedMessage) bool { return w.random.IntN(3) > 0 })
	request := map[string]any{"action": "delete"}
	fate, changes := deleted, false
	if kind := w.random.IntN(3); kind > 0 && !w.fromLog {
		request = map[string]any{"action": "move", "to": w.to}
		fate, changes = moved, kind == 2
	}
	if changes {
		request["change"] = map[string]any{"set": map[string]string{"name": "try", "value": "2"}}
		for _, m := range chosen {
			known := w.find(m.ID)
			known.body = strings.Replace(known.body, `"try":1`, `"try":2`, 1)
		}
	}
	w.take(request, chosen, fate)
}

// take records the fate of some messages, and repeats their take until it knows each outcome.
func (w *takes) take(request map[string]any, chosen []scannedMessage, fate takenFate) {
	for _, m := range chosen {
		known := w.find(m.ID)
		known.fate = fate
		if fate == moved {
			w.moved = append(w.moved, known)
			w.order.Entered = append(w.order.Entered, known.id)
		}
	}

	w.takeUntil(request, chosen, func(m *scannedMessage, status string, mayHaveBegun bool) bool {
		switch {
		case status == "gone" && w.fromLog && w.followLoaded(m):
			return false
		case status == "done", mayHaveBegun && (status == "gone" || status == "skipped"): // skipped: it is moving
			w.Checked[ruleTaken]++
		case status == "gone" || status == "skipped":
			w.Violate(ruleTaken, fmt.Sprintf("message %s waits in %s, but its take says %q", m.ID, w.from, status))
		default:
			return false
		}
		return true
	})
}

// takeUntil repeats a take for the messages whose status is not final. mayHaveBegun is true if an earlier attempt may
// have had an effect.
func (w *takes) takeUntil(request map[string]any, chosen []scannedMessage,
	isFinal func(m *scannedMessage, status string, mayHaveBegun bool) bool) {
	for mayHaveBegun := false; len(chosen) > 0; mayHaveBegun = true {
		var addresses []string
		for _, m := range chosen {
			addresses = append(addresses, m.Address)
		}
		request["addresses"] = addresses
		var taken struct{ Outcomes []struct{ Status string } }
		if w.inspect("ChasquiTakeMessages", w.from, request, &taken) != nil {
			continue
		}
		mayHaveBegun = mayHaveBegun || w.repeated
		var open []scannedMessage
		for i, outcome := range taken.Outcomes {
			if !isFinal(&chosen[i], outcome.Status, mayHaveBegun) {
				open = append(open, chosen[i])
			}
		}
		chosen = open
	}
}

// followLoaded reports whether a message has got another address because it was loaded from the log, and updates it.
func (w *takes) followLoaded(m *scannedMessage) bool {
	for _, current := range w.scan(w.from) {
		if current.ID == m.ID && current.Address != m.Address {
			m.Address = current.Address
			return true
		}
	}
	return false
}

// consumeOne receives and deletes a message.
func (w *takes) consumeOne() {
	var response struct{ Messages []receipt }
	if w.call("ReceiveMessage", w.from, map[string]any{"VisibilityTimeout": 2}, &response) != nil {
		return
	}
	for _, r := range response.Messages {
		m := w.find(r.MessageID)
		if m != nil && (m.fate == deleted || m.fate == moved) {
			w.Violate(ruleTaken, fmt.Sprintf("%s delivers message %s, which was taken", w.from, m.id))
		}
		if m != nil {
			m.fate = consumed
		}
		_ = w.call("DeleteMessage", w.from, map[string]any{"ReceiptHandle": r.ReceiptHandle}, new(struct{}))
	}
}

// Check compares both queues with what the workload has done. Then it empties them for the finales.
func (w *takes) Check() error {
	if !w.Clients.Drained() {
		return nil
	}
	return w.Do(ruleTaken, takesName, 3*time.Minute, func() {
		for w.working || w.count(w.from, "ApproximateNumberOfMessagesNotVisible") > 0 { // moves are under way
			w.Operator.Sleep(time.Second)
		}
		w.scanWaiting()
		w.Checked[ruleTaken] += len(w.moved)
		if err := w.compare(w.scan(w.to), w.moved); err != nil {
			w.Violate(ruleTaken, fmt.Sprintf("after the moves, %s %v", w.to, err))
		}
		for _, queue := range []string{w.from, w.to} {
			if err := w.drain(queue); err != nil {
				w.Violate(ruleTaken, fmt.Sprintf("%s %v", queue, err))
			}
		}
	}, func() string { return "the workload does not end; its latest request was " + w.latest })
}

func (w *takes) count(queue, attribute string) int {
	var response struct{ Attributes map[string]json.Number }
	for w.call("GetQueueAttributes", queue, map[string]any{"AttributeNames": []string{attribute}}, &response) != nil {
	}
	count, _ := response.Attributes[attribute].Int64()
	return int(count)
}

// drain receives and deletes all messages of a queue. Consumers must get exactly those that a scan shows.
func (w *takes) drain(queue string) error {
	var expected []*takenMessage
	for _, m := range w.scan(queue) {
		expected = append(expected, &takenMessage{id: m.ID, group: m.Group, body: m.Body})
	}
	var received []scannedMessage
	for w.count(queue, "ApproximateNumberOfMessages")+w.count(queue, "ApproximateNumberOfMessagesNotVisible") > 0 {
		var response struct{ Messages []receipt }
		request := map[string]any{"MaxNumberOfMessages": 10, "VisibilityTimeout": 5, "WaitTimeSeconds": 0}
		err := w.call("ReceiveMessage", queue, request, &response)
		var entries []map[string]string
		for i, r := range response.Messages {
			entries = append(entries, map[string]string{"Id": fmt.Sprint(i), "ReceiptHandle": r.ReceiptHandle})
			isNew := !slices.ContainsFunc(received, func(m scannedMessage) bool { return m.ID == r.MessageID })
			if m := w.find(r.MessageID); m != nil && isNew {
				received = append(received, scannedMessage{ID: m.id, Body: r.Body, Group: m.group})
			}
		}
		if err == nil && len(entries) > 0 {
			_ = w.call("DeleteMessageBatch", queue, map[string]any{"Entries": entries}, new(struct{})) // or they come again
		}
	}
	if err := w.compare(received, expected); err != nil {
		return errors.New("differs from its scan: what consumers get " + err.Error())
	}
	return nil
}
