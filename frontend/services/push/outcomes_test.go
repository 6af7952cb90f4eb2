package push_test

import (
	"cmp"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"chasqui/frontend/apierror"
	"chasqui/frontend/extension"
	"chasqui/frontend/frontendtest"
	"chasqui/frontend/protocol"
	"chasqui/frontend/services"
	"chasqui/frontend/services/push"
	"chasqui/frontend/services/servicetest"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node/metrics"
)

// These tests let the destination of each sink respond in many ways. The files in testdata/outcomes say what follows:
// the requests, the commands for each message, the metric, the pace, and the problems that operators see.

var update = flag.Bool("update", false, "rewrite the files in testdata/outcomes")

// outcomeCase is one row of a table.
type outcomeCase struct {
	name string
	// messages are sent in one batch. The first letter of each is its message group, if fifo is set.
	messages []string
	fifo     bool
	// attributes are those of the subscribed queue.
	attributes []string
	// deadLetters, unless it is nil, has the attributes of a dead-letter queue.
	deadLetters []string
	// responses are those to the first requests. Later requests succeed.
	responses []response
	// before runs before the messages are sent, and after half a second later.
	before, after func(*trial)
	duration      time.Duration
}

// response is how a destination responds to one request.
type response struct {
	status       int
	header, body string
	// failing is the only message that fails. A remote queue reports it with code.
	failing, code string
	// hangs and drops leave the request without a response.
	hangs, drops bool
	// fault is the error of a send to a subscribed queue.
	fault *apierror.Error
}

func status(code int) []response { return []response{{status: code}} }

func lackSockets(r *trial) {
	r.world.Short.Store(true)
	time.AfterFunc(5500*time.Millisecond, func() { r.world.Short.Store(false) })
}

func pauseForAMinute(r *trial) {
	r.server.SetAttribute(r.url, "ChasquiPaused", "true")
	r.log("pause")
	time.Sleep(time.Minute)
	r.log("resume")
	r.server.SetAttribute(r.url, "ChasquiPaused", "false")
}

var (
	two        = []string{"a1", "b1"}
	three      = []string{"a1", "a2", "b1"}
	atMostOnce = []string{"ChasquiDelivery", "atMostOnce"}
)

func TestOutcomesOfHTTPPushes(t *testing.T) {
	checkOutcomes(t, "http", pushedQueue("ChasquiPushUrl", "http://shop/"), []outcomeCase{
		{name: "200"},
		{name: "302", responses: status(302)},
		{name: "400", responses: status(400)},
		{name: "410", responses: status(410)},
		{name: "429 with Retry-After", responses: []response{{status: 429, header: "Retry-After: 7"}}},
		{name: "500", responses: status(500)},
		{name: "500 with a dead-letter queue", responses: status(500), deadLetters: []string{}},
		{name: "503", responses: status(503)},
		{name: "500 in a FIFO queue", responses: status(500), fifo: true, messages: []string{"a1", "a2"}},
		{name: "timeout", responses: []response{{hangs: true}}},
		{name: "dropped connection", responses: []response{{drops: true}}},
		{name: "no socket", before: lackSockets},
		{name: "no socket, then a pause", before: lackSockets, after: pauseForAMinute},
		{name: "no socket, then another URL", before: lackSockets,
			after: func(r *trial) { r.server.SetAttribute(r.url, "ChasquiPushUrl", "http://other/") }},
	})
}

func TestOutcomesOfLambdaPushes(t *testing.T) {
	start := pushedQueue("ChasquiPushUrl", "http://shop/", "ChasquiPushFormat", "lambda", "ChasquiPushBatchSize", "3")
	inOrder := []string{"a1", "a2"}
	checkOutcomes(t, "lambda", start, []outcomeCase{
		{name: "success", messages: two},
		{name: "one item fails", messages: three, responses: []response{{failing: "a1"}}},
		{name: "one item of a group fails", messages: three, fifo: true, responses: []response{{failing: "a1"}}},
		{name: "the only item fails", responses: []response{{failing: "a1"}}},
		{name: "empty response", responses: status(200)},
		{name: "long response", responses: []response{{status: 200, body: strings.Repeat(" ", 70_000) + "{}"}}},
		{name: "function error", messages: inOrder, fifo: true,
			responses: []response{{status: 200, body: `{"errorType":"Error"}`}}},
		{name: "400", messages: inOrder, fifo: true, responses: status(400)},
		{name: "503", messages: two, responses: status(503)},
		{name: "no socket", messages: two, before: lackSockets},
	})
}

func TestOutcomesOfForwarding(t *testing.T) {
	start := func(r *trial) {
		pushedQueue(servicetest.Forwarded(r.named("remote"), "ChasquiPushBatchSize", "3", "VisibilityTimeout", "600")...)(r)
	}
	invalid := response{status: 400, body: `{"__type":"InvalidMessageContents"}`}
	checkOutcomes(t, "forward", start, []outcomeCase{
		{name: "success", messages: two},
		{name: "success in groups", messages: three, fifo: true},
		{name: "503", messages: two, responses: status(503)},
		{name: "access denied", responses: []response{{status: 403, body: `{"__type":"AccessDenied"}`}}},
		{name: "dropped connection", messages: two, responses: []response{{drops: true}}},
		{name: "invalid request", messages: two, fifo: true, responses: []response{invalid, invalid}},
		{name: "the only entry is invalid", deadLetters: []string{}, responses: []response{invalid, invalid}},
		{name: "one entry is invalid", messages: three, fifo: true,
			responses: []response{{failing: "a1", code: "InvalidMessageContents"}}},
		{name: "one entry is throttled", messages: three, fifo: true,
			responses: []response{{failing: "a1", code: "RequestThrottled"}}},
		{name: "503, then a pause", messages: three, fifo: true, responses: status(503), after: pauseForAMinute},
		{name: "in doubt, then a pause", messages: three, fifo: true, after: pauseForAMinute,
			responses: []response{{drops: true}, {status: 503}}},
		{name: "503 for longer than the deduplication", fifo: true, responses: slices.Repeat(status(503), 9),
			duration: 5 * time.Minute},
		{name: "no socket", before: lackSockets},
	})
}

func TestOutcomesOfHTTPSubscriptions(t *testing.T) {
	checkOutcomes(t, "subscribed-server", subscribedServer, []outcomeCase{
		{name: "200"},
		{name: "400", responses: status(400)},
		{name: "400 with a dead-letter queue", responses: status(400), deadLetters: []string{}},
		{name: "400 with an at-most-once dead-letter queue", responses: status(400), deadLetters: atMostOnce},
		{name: "400 with a dead-letter queue that fails", deadLetters: []string{},
			responses: []response{{status: 400}, {fault: apierror.ErrNotDone}}},
		{name: "400 with an at-most-once dead-letter queue that fails", deadLetters: atMostOnce,
			responses: []response{{status: 400}, {fault: apierror.ErrNotDone}, {fault: apierror.ErrUnknownOutcome}}},
		{name: "400 with a missing dead-letter queue", responses: status(400), deadLetters: []string{},
			before: func(r *trial) { r.server.OK("DeleteQueue", document{"QueueUrl": r.deadURL}) }},
		{name: "429", responses: status(429)},
		{name: "500", responses: status(500)},
		{name: "500 until the retries are used up", responses: slices.Repeat(status(500), 4)},
		{name: "timeout", responses: []response{{hangs: true}}},
		{name: "dropped connection", responses: []response{{drops: true}}},
		{name: "no socket", before: lackSockets},
	})
}

func TestOutcomesOfSubscribedQueues(t *testing.T) {
	var cases []outcomeCase
	for _, c := range []struct {
		name  string
		fault *apierror.Error
	}{
		{"success", nil},
		{"not done", apierror.ErrNotDone},
		{"unknown outcome", apierror.ErrUnknownOutcome},
		{"throttled", apierror.New(apierror.Throttled, "too fast")},
		{"denied", apierror.New(apierror.AccessDenied, "denied")},
	} {
		once := []response{{fault: c.fault}}
		cases = append(cases,
			outcomeCase{name: c.name, responses: slices.Repeat(once, 2)}, // Publish makes the first attempt
			outcomeCase{name: c.name + ", FIFO", responses: once, fifo: true, messages: three},
			outcomeCase{name: c.name + ", at most once", responses: slices.Repeat(once, 3), attributes: atMostOnce},
			outcomeCase{name: c.name + " for one entry, at most once", attributes: atMostOnce, messages: two,
				responses: []response{{fault: c.fault, failing: "b1"}}, deadLetters: []string{}},
			outcomeCase{name: c.name + ", FIFO, at most once", responses: once, fifo: true, attributes: atMostOnce},
		)
	}
	cases = append(cases, outcomeCase{
		name: "denied, FIFO, with a dead-letter queue that fails", fifo: true, messages: three, deadLetters: []string{},
		responses: []response{{fault: apierror.New(apierror.AccessDenied, "denied")}, {fault: apierror.ErrNotDone}},
	})
	checkOutcomes(t, "subscribed-queue", subscribedQueue, cases)
}

// checkOutcomes compares what happens in the cases with a file. start sets the sink up.
func checkOutcomes(t *testing.T, file string, start func(*trial), cases []outcomeCase) {
	var got strings.Builder
	for _, c := range cases {
		synctest.Test(t, func(t *testing.T) {
			fmt.Fprintf(&got, "== %s\n%s\n", c.name, newTrial(t, c).run(start))
		})
	}
	path := filepath.Join("testdata", "outcomes", file+".txt")
	if *update {
		require.NoError(t, os.WriteFile(path, []byte(got.String()), 0o644))
	}
	want, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, string(want), got.String())
}

// trial is the run of one case. It stands between the services and their queues, and is also the destination.
type trial struct {
	outcomeCase
	extension.Queues
	t            *testing.T
	world        *servicetest.World
	server       *servicetest.Server
	pusher       *push.Pusher
	url, deadURL string
	send         func(bodies ...string)

	mu    sync.Mutex // guards the fields below, and responses
	began time.Time  // zero while nothing is logged
	lines []string
	// bodies has the body for each receipt handle, and asked the size of the last receive that got messages.
	bodies map[string]string
	asked  int64
}

func newTrial(t *testing.T, c outcomeCase) *trial {
	r := &trial{outcomeCase: c, t: t, world: servicetest.NewWorld(t), bodies: map[string]string{}}
	r.responses = slices.Clone(c.responses)
	if r.messages == nil {
		r.messages = []string{"a1"}
	}
	r.server = r.world.Frontend(t)
	f := *r.server.ForServices()
	r.Queues = f.Queues("a test")
	f.Queues = func(string) extension.Queues { return r }
	setup := servicetest.Setup{}
	servicetest.AllowPush(&setup)
	servicetest.WithoutSignatures(&setup)
	r.server.Installed = services.Install(&f, setup.Services, r.world)
	if c.deadLetters != nil {
		r.deadURL = r.create("dead", c.deadLetters...)
	}
	return r
}

func (r *trial) named(name string) string {
	if r.fifo {
		return name + ".fifo"
	}
	return name
}

func (r *trial) create(name string, attributes ...string) string {
	if r.fifo {
		attributes = slices.Concat(attributes, []string{"FifoQueue", "true"})
	}
	return r.server.Create(r.named(name), attributes...)
}

func pushedQueue(attributes ...string) func(*trial) {
	return func(r *trial) {
		all := slices.Concat(attributes, []string{"ChasquiRetryDelay", "10"}) // operators see no shorter waits
		if r.deadURL != "" {
			all = append(all, "RedrivePolicy", frontendtest.RedriveTo(r.named("dead"), 1))
		}
		r.url = r.create("q", all...)
		r.pusher = r.server.PushTo(r.world, r.serve)
		r.send = func(bodies ...string) {
			var entries []document
			for _, body := range bodies {
				entry := document{"Id": body, "MessageBody": body}
				if r.fifo {
					entry["MessageGroupId"], entry["MessageDeduplicationId"] = body[:1], body
				}
				entries = append(entries, entry)
			}
			r.server.OK("SendMessageBatch", document{"QueueUrl": r.url, "Entries": entries})
		}
	}
}

func subscribedServer(r *trial) {
	r.pusher = r.server.PushTo(r.world, r.serve)
	r.subscribe("http", "http://shop/")
}

func subscribedQueue(r *trial) {
	r.create("q", r.attributes...)
	r.pusher = r.server.PushTo(r.world, r.serve)
	r.subscribe("sqs", frontendtest.ARNOf(r.named("q")))
}

func (r *trial) subscribe(protocol, endpoint string) {
	create := []string{"Name", r.named("t")}
	if r.fifo {
		create = append(create, servicetest.WithAttributes("FifoTopic", "true")...)
	}
	topic := r.server.Topic("CreateTopic", create...).Get(r.t, "TopicArn")
	attributes := servicetest.RawDelivery
	if r.deadURL != "" {
		attributes = servicetest.RawAndDeadLetter(r.named("dead"))
	}
	r.server.Topic("Subscribe",
		append([]string{"TopicArn", topic, "Protocol", protocol, "Endpoint", endpoint}, attributes...)...)
	r.send = func(bodies ...string) {
		publish := []string{"TopicArn", topic}
		for i, body := range bodies {
			entry := "PublishBatchRequestEntries.member." + strconv.Itoa(i+1)
			publish = append(publish, entry+".Id", body, entry+".Message", body)
			if r.fifo {
				publish = append(publish, entry+".MessageGroupId", body[:1], entry+".MessageDeduplicationId", body)
			}
		}
		r.server.Topic("PublishBatch", publish...)
	}
}

var uuids = regexp.MustCompile(`[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}`)

// run returns the log of the case.
func (r *trial) run(start func(*trial)) string {
	start(r)
	time.Sleep(5*time.Second + 100*time.Millisecond) // between two rounds of the pusher
	for _, body := range []string{"w1", "w2"} {      // these raise the concurrency to 2
		r.send(body)
		time.Sleep(25 * time.Second)
	}
	before := r.pushCounts()
	if r.before != nil {
		r.before(r)
	}
	r.setBegan(time.Now())
	r.send(r.messages...)
	var tasks sync.WaitGroup
	if r.after != nil {
		tasks.Go(func() {
			time.Sleep(time.Second / 2)
			r.after(r)
		})
	}
	problems := r.watchProblems(cmp.Or(r.duration, 100*time.Second))
	tasks.Wait()
	r.setBegan(time.Time{})

	counts := r.pushCounts()
	for _, label := range slices.Sorted(maps.Keys(counts)) {
		if counts[label] > before[label] {
			r.lines = append(r.lines, fmt.Sprintf("metric: %d %s", counts[label]-before[label], label))
		}
	}
	if r.deadURL != "" && r.before == nil {
		r.lines = append(r.lines, fmt.Sprintf("dead letters: %v", r.server.InOrder(r.deadURL)))
	}
	r.lines = append(r.lines, fmt.Sprintf("pace: the next receive asks for %d", r.nextReceive()))
	return uuids.ReplaceAllString(strings.Join(append(r.lines, problems...), "\n"), "ID") + "\n"
}

func (r *trial) setBegan(began time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.began = began
}

// watchProblems returns the problems that are shown during some time.
func (r *trial) watchProblems(duration time.Duration) (lines []string) {
	first, last := map[string]int{}, map[string]int{}
	for second := 1; second <= int(duration/time.Second); second++ {
		time.Sleep(time.Second)
		synctest.Wait()
		for _, p := range r.world.Host.Problems.Problems() {
			text := fmt.Sprintf("%s: %s", p.Code, p.Text)
			first[text], last[text] = cmp.Or(first[text], second), second
		}
	}
	for _, text := range slices.Sorted(maps.Keys(first)) {
		lines = append(lines, fmt.Sprintf("problem from %ds to %ds: %s", first[text], last[text], text))
	}
	return lines
}

var pushSamples = regexp.MustCompile(`(?m)^chasqui_pushes_total\{\w+="(\w+)"\} (\d+)`)

func (r *trial) pushCounts() map[string]int {
	page := metrics.NewPage()
	r.pusher.Metrics(page)
	var text strings.Builder
	_, err := page.WriteTo(&text)
	require.NoError(r.t, err)
	counts := map[string]int{}
	for _, sample := range pushSamples.FindAllStringSubmatch(text.String(), -1) {
		counts[sample[1]], err = strconv.Atoi(sample[2])
		require.NoError(r.t, err)
	}
	return counts
}

// nextReceive returns for how many messages the pusher now asks, or 0 if it receives none.
func (r *trial) nextReceive() int64 {
	r.mu.Lock()
	r.asked = 0
	r.mu.Unlock()
	r.send("z1")
	time.Sleep(time.Second)
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.asked
}

func (r *trial) log(format string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.began.IsZero() {
		r.lines = append(r.lines, fmt.Sprintf("%3ds ", time.Since(r.began)/time.Second)+fmt.Sprintf(format, args...))
	}
}

func (r *trial) nextResponse() (next response) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.began.IsZero() && len(r.responses) > 0 {
		next, r.responses = r.responses[0], r.responses[1:]
	}
	return next
}

func (r *trial) bodyOf(handle string) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.bodies[handle]
}

// serve is the HTTP server, the function and the remote queue.
func (r *trial) serve(w http.ResponseWriter, request *http.Request) {
	w.Header().Set("Connection", "close") // so that each request needs a socket
	text, err := io.ReadAll(request.Body)
	assert.NoError(r.t, err)
	var parsed struct {
		SubscribeURL string
		Records      []struct{ MessageID, Body string }
		Entries      []struct{ ID, MessageBody string }
	}
	var bodies []string
	if json.Unmarshal(text, &parsed) != nil {
		bodies = []string{string(text)}
	}
	for _, record := range parsed.Records {
		bodies = append(bodies, record.Body)
	}
	for _, entry := range parsed.Entries {
		bodies = append(bodies, entry.MessageBody)
	}
	if parsed.SubscribeURL != "" {
		link, err := request.URL.Parse(parsed.SubscribeURL)
		assert.NoError(r.t, err)
		r.server.OpenLink(link)
	}
	var next response
	if len(bodies) > 0 {
		r.log("request %v", bodies)
		next = r.nextResponse()
	}
	switch {
	case next.hangs:
		<-request.Context().Done()
		return
	case next.drops:
		panic(http.ErrAbortHandler)
	case next.status != 0:
		if name, value, ok := strings.Cut(next.header, ": "); ok {
			w.Header().Set(name, value)
		}
		w.WriteHeader(next.status)
		_, _ = io.WriteString(w, next.body) // the pusher need not read all of it
		return
	}
	lists := map[string][]document{}
	for _, record := range parsed.Records {
		if record.Body == next.failing {
			lists["batchItemFailures"] = []document{{"itemIdentifier": record.MessageID}}
		}
	}
	for _, entry := range parsed.Entries {
		if entry.MessageBody == next.failing {
			lists["Failed"] = []document{{"Id": entry.ID, "Code": next.code, "SenderFault": true}}
		} else {
			lists["Successful"] = append(lists["Successful"], document{"Id": entry.ID})
		}
	}
	assert.NoError(r.t, json.NewEncoder(w).Encode(lists))
}

func (r *trial) Send(ctx context.Context, record *catalog.Queue,
	messages []protocol.OutgoingMessage) (failed []protocol.FailedEntry, err error) {
	next := r.nextResponse()
	var bodies []string
	var accepted []protocol.OutgoingMessage
	for _, m := range messages {
		bodies = append(bodies, string(m.Body))
		if next.fault != nil && (next.failing == "" || next.failing == string(m.Body)) {
			failed = append(failed, protocol.FailedEntry{ID: m.ID, Fault: next.fault.Fault()})
		} else {
			accepted = append(accepted, m)
		}
	}
	r.log("send %v to %s", bodies, record.Name)
	if len(accepted) == 0 {
		return failed, nil
	}
	more, err := r.Queues.Send(ctx, record, accepted)
	return append(failed, more...), err
}

func (r *trial) Receive(ctx context.Context, record *catalog.Queue,
	request *protocol.ReceiveMessageRequest) ([]protocol.ReceivedMessage, error) {
	messages, err := r.Queues.Receive(ctx, record, request)
	if len(messages) == 0 {
		return messages, err
	}
	var bodies []string
	r.mu.Lock()
	r.asked = request.MaxNumberOfMessages.Value
	for _, m := range messages {
		r.bodies[m.ReceiptHandle] = string(m.Body)
		bodies = append(bodies, string(m.Body))
	}
	r.mu.Unlock()
	line := fmt.Sprintf("receive %v", bodies)
	if request.VisibilityTimeout.Set {
		line += fmt.Sprintf(" for %ds", request.VisibilityTimeout.Value)
	}
	if request.NoRedrive {
		line += " without redrive"
	}
	r.log("%s", line)
	return messages, err
}

func (r *trial) Delete(ctx context.Context, key metadata.QueueKey,
	entries []protocol.DeleteEntry) ([]protocol.FailedEntry, error) {
	var shown []string
	for _, entry := range entries {
		shown = append(shown, r.bodyOf(entry.ReceiptHandle))
	}
	r.log("delete %v%s", shown, because(entries[0].Failure))
	return r.Queues.Delete(ctx, key, entries)
}

func (r *trial) ChangeVisibility(ctx context.Context, key metadata.QueueKey,
	entries []protocol.VisibilityEntry) ([]protocol.FailedEntry, error) {
	var shown []string
	for _, entry := range entries {
		text := fmt.Sprintf("%s for %ds", r.bodyOf(entry.ReceiptHandle), entry.VisibilityTimeout.Value)
		if entry.Failed {
			text += " (at fault)"
		}
		shown = append(shown, text)
	}
	r.log("hide %s%s", strings.Join(shown, ", "), because(entries[0].Failure))
	return r.Queues.ChangeVisibility(ctx, key, entries)
}

func because(failure string) string {
	if failure == "" {
		return ""
	}
	return ": " + failure
}
