package workload

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"time"

	"chasqui/linearizability"
)

// thread is one user, such as a producer or a consumer. It does one thing at a time, on one queue or topic.
type thread struct {
	run    *Run
	env    Env
	random *rand.Rand
	client *client
	name   string
	queue  *Queue
	url    string // of the queue, from the service
	// mortal says that the queue may be gone at times: a client deletes it.
	mortal bool
	// drains says that the thread goes on while the queues are drained.
	drains bool
	// wary says that a request of insist may still arrive, although the thread has gone on.
	wary bool
	// exceeds says that the present request is beyond a limit, so its failure is no trouble.
	exceeds bool
	// full says that the last request was refused, because its queue was above its share of the memory.
	full bool
	// acknowledged counts the messages that the service has accepted.
	acknowledged int
	// attempt is the ID of the last receive, and attempted has the messages of its first request.
	attempt   string
	attempted []receivedMessage
	// silent is the latest address from which a typed command got no answer.
	silent string
}

// open are operations that have begun: one, or the entries of a batch.
type open struct {
	kind linearizability.Kind
	ids  []int
}

// begin records operations that one request stands for.
func (t *thread) begin(operations ...linearizability.Operation) open {
	o := open{kind: operations[0].Kind}
	batch := 0
	if len(operations) > 1 {
		batch = t.run.newBatch()
	}
	for _, operation := range operations {
		operation.Client, operation.Queue, operation.Batch = t.name, cmp.Or(operation.Queue, t.queue.Name), batch
		operation.Call = int64(t.env.Now())
		o.ids = append(o.ids, t.run.recorder.Begin(operation))
	}
	return o
}

// end records what came of the i-th operation. finish fills in the output; it may be nil.
func (t *thread) end(o open, i int, r *reply, outcome linearizability.Outcome, code string,
	finish func(*linearizability.Operation)) {
	now := int64(t.env.Now())
	t.run.recorder.End(o.ids[i], func(operation *linearizability.Operation) {
		operation.Return, operation.Outcome, operation.Error = now, outcome, code
		if r.tries > 1 {
			operation.Tries = r.tries
		}
		if finish != nil {
			finish(operation)
		}
	})
	t.run.count(o.kind, outcome)
}

// call makes a request and decodes its answer. An answer of success that is not what the action answers leaves the
// outcome unknown, and is a violation. answer is nil for actions without one.
func (t *thread) call(action string, request any, wait time.Duration, answer any) reply {
	r := t.ask(action, encode(request), wait)
	if answer != nil {
		t.read(action, &r, answer)
	}
	return r
}

// read decodes an answer of success.
func (t *thread) read(action string, r *reply, answer any) {
	if r.outcome != linearizability.OK {
		return
	}
	if err := json.Unmarshal(r.body, answer); err != nil {
		t.violation("the response to %s is malformed: %v", action, err)
		r.outcome, r.code = linearizability.Unknown, "answer is malformed"
	}
}

// ask makes a request, and notes answers that no request may get.
func (t *thread) ask(action string, body []byte, wait time.Duration) reply {
	r := t.client.call(action, body, wait)
	if t.run.options.ClockLeaps && IsOutOfTime(r.body) { // until the balancers have noticed
		r.code = "out of time"
	}
	t.run.requests(&r)
	t.full = isFull(r.body)
	moves := strings.HasPrefix(action, "SendMessage") || action == "ReceiveMessage"
	if moves && t.client.webhook == nil && !t.exceeds {
		answered := r.outcome != linearizability.OK && bytes.Contains(r.body, []byte(r.code))
		t.run.noteAttempt("requests of "+t.name, t.env.Now(), answered, clientGapMax)
	}
	if r.outcome == linearizability.OK && t.client.forge(action, body, wait) {
		t.violation("%s succeeded for a caller who does not know the secret of the access key", action)
	}
	if r.outcome == linearizability.Failed && r.code == noSuchQueue && t.url != "" && !t.mortal {
		t.violation("%s was told that the queue does not exist, after its creation was acknowledged", action)
	}
	switch hook := t.client.webhook; {
	case r.code != accessDenied:
	case hook != nil && hook.signsTime() && t.run.options.ClockLeaps:
		t.client.close() // the next attempt may reach another frontend
	case hook == nil || !t.mortal: // webhooks are not told whether a queue exists
		t.violation("%s was rejected, although it came from an address that the queue's policy allows", action)
	}
	return r
}

// violation notes an answer that no correct service gives.
func (t *thread) violation(format string, values ...any) {
	t.run.violation(fmt.Sprintf("%v %s on %s: ", t.env.Now(), t.name, t.queue.Name) + fmt.Sprintf(format, values...))
}

// createQueue makes the thread's queue, trying until the service says that it is there or the run moves on.
func (t *thread) createQueue() bool {
	if t.queue.LateMs > 0 {
		t.env.Sleep(time.Duration(t.queue.LateMs) * time.Millisecond)
	}
	for t.working() {
		if t.createDeadLetter() && t.create() {
			t.run.created(t.queue.Name, t.url)
			return true
		}
		t.env.Sleep(t.jitter(createPause))
	}
	return false
}

// createPause is the mean time between two attempts at making a queue.
const createPause = 500 * time.Millisecond

func (t *thread) create() bool {
	url := t.createOne(t.queue)
	if url != "" {
		t.url = url
	}
	return url != ""
}

// createDeadLetter makes the dead-letter queue that the thread's queue names, which must be there first.
func (t *thread) createDeadLetter() bool {
	return t.queue.DeadLetter == "" || t.createOne(t.run.options.Plan.queue(t.queue.DeadLetter)) != ""
}

// createOne makes a queue and returns its URL, or nothing if it is not certain that it is there.
func (t *thread) createOne(q *Queue) (url string) {
	attributes := q.Attributes(t.run.options.ARNs)
	if addresses := t.run.options.Addresses; addresses != nil {
		attributes["Policy"] = onlyFrom(addresses)
	}
	if source := t.run.sources[q.Name]; source != nil {
		maps.Copy(attributes, source.attributes())
	}
	if t.run.options.Plan.posted(q.Name) {
		maps.Copy(attributes, webhookAttributes(""))
	}
	o := t.begin(linearizability.Operation{Kind: linearizability.CreateQueue, Queue: q.Name, Attributes: attributes})
	var answer createAnswer
	r := t.call("CreateQueue", createRequest{QueueName: q.Name, Attributes: attributes}, 0, &answer)
	t.end(o, 0, &r, r.outcome, r.code, func(operation *linearizability.Operation) { operation.RequestID = r.id })
	if r.outcome != linearizability.OK {
		return ""
	}
	if answer.QueueURL == "" {
		t.violation("the response to CreateQueue has no queue URL")
	}
	return answer.QueueURL
}

// accessDenied is the error code of requests that a policy refuses.
const accessDenied = "AccessDeniedException"

// onlyFrom returns a policy that refuses requests from all but some addresses, in the form in which it is read.
func onlyFrom(addresses []string) string {
	return `{"Version":"2012-10-17","Statement":[{"Effect":"Deny","Principal":"*","Action":"sqs:*","Resource":"*",` +
		`"Condition":{"NotIpAddress":{"aws:SourceIp":["` + strings.Join(addresses, `","`) + `"]}}}]}`
}

// change makes a request about the queue as a whole that has no answer.
func (t *thread) change(kind linearizability.Kind, action string, request any, attributes map[string]string) reply {
	o := t.begin(linearizability.Operation{Kind: kind, Attributes: attributes})
	r := t.call(action, request, 0, nil)
	t.end(o, 0, &r, r.outcome, r.code, func(operation *linearizability.Operation) { operation.RequestID = r.id })
	return r
}

// working reports whether the thread has to go on: consumers until the queues are drained, others only while messages
// are produced.
func (t *thread) working() bool {
	switch t.run.phase() {
	case producing:
		return true
	case draining:
		return t.drains
	default:
		return false
	}
}

// jitter returns a random duration with the given mean, at most twice that.
func (t *thread) jitter(mean time.Duration) time.Duration {
	return time.Duration(t.random.Float64() * 2 * float64(mean))
}

// exponential returns a random duration with the given mean, at most ten times that.
func (t *thread) exponential(mean time.Duration) time.Duration {
	return time.Duration(min(t.random.ExpFloat64(), 10) * float64(mean))
}

func (t *thread) chance(p float64) bool { return t.random.Float64() < p }
