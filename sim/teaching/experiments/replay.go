package experiments

import (
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"chasqui/linearizability"
	"chasqui/sim"
	"chasqui/sim/workload"
)

const (
	// replayed messages are sent to each queue, with replayPause between them.
	replayed    = 100
	replayPause = 80 * time.Millisecond
	// callTries and callPause outlast the start of a cluster, and an election.
	callTries = 50
	callPause = 200 * time.Millisecond
)

// replayer is the client of the choice "deletion".
type replayer struct {
	*sim.Guest
	record func(linearizability.Operation)
}

// replay sends messages to a queue and to a log. A consumer deletes them all, and then asks for them again.
func replay(g *sim.Guest, record func(linearizability.Operation)) {
	r := replayer{g, record}
	queue, log := r.create("queue", nil), r.create("log", map[string]string{"ChasquiRetention": "log"})
	group := r.create("group", map[string]string{"ChasquiLog": "log"})
	g.Sleep(started - g.Now())
	g.Go("send to the queue", func() { r.produce("queue", queue) })
	g.Go("send to the log", func() { r.produce("group", log) })
	g.Go("read the queue", func() { r.consume("queue", queue) })
	r.consume("group", group)
}

// call repeats a request until it is carried out. Only a change of attributes may be refused.
func (r replayer) call(action string, request map[string]any, answer any) {
	for try := 1; ; try++ {
		body, err := r.Call(nil, action, request, time.Second)
		if err == nil && answer != nil {
			err = json.Unmarshal(body, answer)
		}
		if err == nil || errors.Is(err, workload.ErrRefused) && action == "SetQueueAttributes" {
			return
		}
		if try == callTries {
			r.Fail(err)
		}
		r.Sleep(callPause)
	}
}

func (r replayer) create(name string, attributes map[string]string) (url string) {
	var answer struct{ QueueURL string }
	r.call("CreateQueue", map[string]any{"QueueName": name, "Attributes": attributes}, &answer)
	return answer.QueueURL
}

// note records an operation that has just succeeded.
func (r replayer) note(o linearizability.Operation, queue string, began time.Duration) {
	o.Queue, o.Outcome, o.Call, o.Return = queue, linearizability.OK, int64(began), int64(r.Now())
	r.record(o)
}

func (r replayer) produce(queue, url string) {
	for i := range replayed {
		began, body := r.Now(), fmt.Sprint(queue, i)
		r.call("SendMessage", map[string]any{"QueueUrl": url, "MessageBody": body}, nil)
		r.note(linearizability.Operation{Kind: linearizability.Send, Body: body}, queue, began)
		r.Sleep(replayPause)
	}
}

func (r replayer) consume(queue, url string) {
	for seen := map[string]bool{}; len(seen) < replayed; {
		for _, m := range r.take(queue, url) {
			seen[m.Body] = true
		}
	}
	// A queue refuses this, because it has no position.
	r.call("SetQueueAttributes",
		map[string]any{"QueueUrl": url, "Attributes": map[string]string{"ChasquiSeek": "earliest"}}, nil)
	for len(r.take(queue, url)) > 0 {
	}
}

// take receives and deletes.
func (r replayer) take(queue, url string) (taken []linearizability.Message) {
	var answer struct {
		Messages []struct{ MessageID, Body, ReceiptHandle string }
	}
	began := r.Now()
	r.call("ReceiveMessage", map[string]any{"QueueUrl": url, "MaxNumberOfMessages": 10, "WaitTimeSeconds": 1}, &answer)
	var entries []map[string]string
	for i, m := range answer.Messages {
		taken = append(taken, linearizability.Message{MessageID: m.MessageID, Body: m.Body})
		entries = append(entries, map[string]string{"Id": fmt.Sprint(i), "ReceiptHandle": m.ReceiptHandle})
	}
	r.note(linearizability.Operation{Kind: linearizability.Receive, Messages: taken}, queue, began)
	if entries != nil {
		r.call("DeleteMessageBatch", map[string]any{"QueueUrl": url, "Entries": entries}, nil)
	}
	return taken
}
