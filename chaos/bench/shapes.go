package bench

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"sync/atomic"
	"time"

	"chasqui/chaos/load"
)

// shape is a kind of backlog.
type shape struct {
	name      string
	bodyBytes int
	// queues is the number of queues for 64 MiB of memory. 0 is a single queue, and 0 clients are the usual number.
	queues, clients int
	// moves is how often each message enters another queue.
	moves int
	// limitedBy is "memory" or "disk" if the backlog does not fit there, so that its queue may refuse sends.
	limitedBy string
	// ofPeers is true if other products have the shape, and held if their consumers first keep all messages.
	ofPeers, held bool
	// build builds the backlog, and returns a function that drains it.
	build func(r *backlogRun) (drain func())
}

const (
	// headerBodyBytes is the size of messages whose headers stay in memory. The headers of a backlog of 20 times the
	// limit then take a third of the limit.
	headerBodyBytes = 32 << 10
	// emptyDiskBytes is what a small disk has for the journal and the reserve, besides the size of its backlog.
	emptyDiskBytes = 450 << 20
	// latecomers is the number of messages that must overtake a backlog.
	latecomers = 100
	// overtakenMax is how many messages of a noisy tenant may be delivered before them.
	overtakenMax = 2000
)

var fifo = object{"FifoQueue": "true"}

var shapes = []*shape{
	{name: "plain", bodyBytes: 1 << 10, ofPeers: true, build: waiting("q", nil, 0)},
	{name: "never-deleted", bodyBytes: 256 << 10, clients: 2, ofPeers: true, held: true, build: neverDeleted},
	{name: "four-groups", bodyBytes: 16 << 10, clients: 4, build: waiting("q.fifo", fifo, 4)},
	// A search has half of the limit for headers and deduplication IDs.
	{name: "locked-group", bodyBytes: headerBodyBytes * 3 / 2, clients: 4, build: lockedGroup},
	{name: "noisy-tenant", bodyBytes: 4 << 10, build: noisyTenant},
	{name: "delayed", bodyBytes: headerBodyBytes, build: delayed},
	{name: "retried", bodyBytes: headerBodyBytes, build: retried},
	{name: "dead-letters", bodyBytes: 4 << 10, moves: 2, build: deadLetters},
	{name: "subscriber-503", bodyBytes: headerBodyBytes, build: failingSubscriber},
	{name: "many-queues", bodyBytes: 4 << 10, queues: 2000, ofPeers: true, build: waiting("q", nil, 0)},
	{name: "all-slots", bodyBytes: 100 << 10, queues: 32, build: waiting("q", nil, 0)},
	{name: "consumed-logs", bodyBytes: 10 << 10, queues: 200, build: consumedLogs},
	{name: "many-clients", bodyBytes: 100 << 10, clients: 300, build: waiting("q", nil, 0)},
	{name: "deduplication", bodyBytes: 192, limitedBy: "memory", build: waiting("q.fifo", fifo, 100)},
	{name: "leaderless", bodyBytes: 16 << 10, limitedBy: "memory",
		build: waiting("q", object{"ChasquiReplication": "leaderless"}, 0)},
	{name: "full-disk", bodyBytes: 64 << 10, clients: 2, limitedBy: "disk", build: runaway},
}

// waiting is a backlog that has no consumer at first.
func waiting(name string, attributes object, groups int) func(*backlogRun) func() {
	return func(r *backlogRun) func() {
		q := r.create(name, attributes)
		r.send(q, r.size, groups)
		return r.drainer(q)
	}
}

// runaway sends as many bytes as a disk has.
func runaway(r *backlogRun) func() {
	r.size += emptyDiskBytes / r.shape.bodyBytes
	return waiting("q", nil, 0)(r)
}

func neverDeleted(r *backlogRun) func() {
	q := r.create("q", nil)
	r.send(q, r.size, 0)
	held := r.hold(q[0], keptSeconds)
	return func() {
		r.release(q[0], held...)
		r.consume(q, 0)
	}
}

func lockedGroup(r *backlogRun) func() {
	q := r.create("q.fifo", fifo)
	r.send(q, r.size, 1)
	lock := r.receive(nil, q[0], keptSeconds)
	r.ledger.expectAgain()
	r.send(q, latecomers, latecomers)
	r.consume(q, r.size)
	return func() {
		r.release(q[0], lock)
		r.consume(q, 0)
	}
}

func noisyTenant(r *backlogRun) func() {
	q := r.create("q", nil)
	r.send(q, r.size, 1)
	r.send(q, latecomers, 1)
	r.consume(q, r.size)
	if before := r.size - r.missing(); before > overtakenMax {
		r.fail(fmt.Errorf("the quiet tenant has waited for %d messages of the noisy tenant", before))
	}
	return r.drainer(q)
}

func delayed(r *backlogRun) func() {
	q := r.create("q", object{"DelaySeconds": r.delaySeconds()})
	return r.delay(func() { r.send(q, r.size, 0) }, r.drainer(q))
}

func retried(r *backlogRun) func() {
	q := r.create("q", object{"ChasquiRetryDelay": r.delaySeconds()})
	r.send(q, r.size, 0)
	return r.delay(func() { r.hold(q[0], 1) }, r.drainer(q))
}

// deadLetters lets all messages fail, and then redrives them.
func deadLetters(r *backlogRun) func() {
	const arn = "arn:aws:sqs:us-east-1:" + ownAccount + ":0dead"
	dead := r.create("dead", nil)
	q := r.create("q", object{"RedrivePolicy": `{"deadLetterTargetArn":"` + arn + `","maxReceiveCount":1}`})
	began := time.Now()
	r.send(q, r.size, 0)
	sending := time.Since(began)
	r.awaitMoves("make dead letters", dead[0], func(_ int, call load.Call) { r.receive(call, q[0], 0) })
	r.ledger.expectAgain()
	return func() {
		began := time.Now()
		r.ask(nil, "StartMessageMoveTask", object{"SourceArn": arn})
		r.awaitMoves("redrive", q[0], standBy)
		took := time.Since(began).Seconds()
		share := sending.Seconds() / took
		r.result.remark = fmt.Sprintf("redrive: %.0f a second, %.2f of the rate of sends", float64(r.size)/took, share)
		if r.consume(q, 0); share < redriveShareMin {
			r.fail(fmt.Errorf("%s, less than %v", r.result.remark, redriveShareMin))
		}
	}
}

func consumedLogs(r *backlogRun) func() {
	logs := r.create("log", object{"ChasquiRetention": "log"})
	r.send(logs, r.size, 0)
	r.consume(logs, 0)
	r.send(logs, len(logs)*r.shape.batch(), 0)
	return r.drainer(logs)
}

// failingSubscriber publishes to an HTTP server that answers 503 at first.
func failingSubscriber(r *backlogRun) func() {
	const topic = "TopicArn=arn:aws:sns:us-east-1:" + ownAccount + ":t"
	var unconfirmed atomic.Int64
	var works atomic.Bool
	unconfirmed.Store(1)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		r.requests.Add(2) // a receive, and a delete or a change of visibility
		switch body, err := io.ReadAll(request.Body); {
		case err == nil && request.Header.Get("X-Amz-Sns-Message-Type") == "SubscriptionConfirmation":
			var confirmation struct{ Token string }
			r.check(json.Unmarshal(body, &confirmation))
			r.ask(nil, "ConfirmSubscription", topic+"&Token="+url.QueryEscape(confirmation.Token))
			unconfirmed.Store(0)
		case err == nil && works.Load():
			r.check(r.ledger.arrive(body))
		default:
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	context.AfterFunc(r.ctx, server.Close)
	policy := fmt.Sprintf(`{"healthyRetryPolicy":{"minDelayTarget":%s,"maxDelayTarget":%[1]s,"numRetries":4}}`,
		r.delaySeconds())
	r.ask(nil, "CreateTopic", "Name=t")
	r.ask(nil, "Subscribe", topic+"&Protocol=http&Endpoint="+url.QueryEscape(server.URL)+
		"&Attributes.entry.1.key=RawMessageDelivery&Attributes.entry.1.value=true"+
		"&Attributes.entry.2.key=DeliveryPolicy&Attributes.entry.2.value="+url.QueryEscape(policy))
	r.until("confirm", func() int { return int(unconfirmed.Load()) }, standBy)
	r.check(pause(r.ctx, settling)) // until all frontends know the subscription
	return r.delay(func() {
		r.each(func(i int, call load.Call) bool {
			if i < r.size && r.ask(call, "Publish", topic+"&Message="+string(r.ledger.appendBody(nil, i))) != nil {
				r.ledger.acknowledge(i, 1)
			}
			return i < r.size
		})
		works.Store(true)
	}, func() { r.until("deliver", r.missing, standBy) })
}
