package frontend

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"chasqui/frontend/policy"
	"chasqui/frontend/services/push"
	"chasqui/metadata"
	"chasqui/node"
	"chasqui/node/health"

	"github.com/stretchr/testify/require"
)

var _ push.Catalog = (*world)(nil)

func (w *world) ListPushed(context.Context) (keys []metadata.QueueKey, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.unreachable {
		return nil, metadata.ErrUnavailable
	}
	queues, _ := w.catalog.ListPushed("", "", 100)
	for _, q := range queues {
		keys = append(keys, metadata.QueueKey{Account: q.Account, Name: q.Name})
	}
	return keys, nil
}

func (w *world) Topology(context.Context) (*metadata.Topology, error) {
	return &metadata.Topology{}, nil
}

// application is an HTTP server that only pushers reach, over pipes. It has the address 10.0.0.1, whatever name is
// asked for.
type application struct {
	conns chan net.Conn
	ended chan struct{}
	end   func()
	short *atomic.Bool
}

var (
	_ node.ExternalDialer = (*application)(nil)
	_ net.Listener        = (*application)(nil)
)

func (a *application) Dial(_ context.Context, _ string, check func(netip.AddrPort) error) (net.Conn, error) {
	if err := check(netip.MustParseAddrPort("10.0.0.1:80")); err != nil {
		return nil, err
	}
	if a.short.Load() {
		return nil, node.ErrLocalResource
	}
	here, there := net.Pipe()
	select {
	case a.conns <- there:
		return here, nil
	case <-a.ended:
		return nil, io.ErrClosedPipe
	}
}

func (a *application) Accept() (net.Conn, error) {
	select {
	case conn := <-a.conns:
		return conn, nil
	case <-a.ended:
		return nil, net.ErrClosed
	}
}

func (a *application) Close() error {
	a.end()
	return nil
}

func (a *application) Addr() net.Addr { return new(net.TCPAddr) }

// pushTo starts an application, and a pusher that reaches it.
func (s *testServer) pushTo(w *world, handler http.HandlerFunc) *push.Pusher {
	s.t.Helper()
	targets, err := push.ParseTargets([]string{"10.0.0.0/8"})
	require.NoError(s.t, err)
	return s.pushWithin(w, targets, handler)
}

// pushWithin is pushTo with a pusher that may reach only some addresses.
func (s *testServer) pushWithin(w *world, targets push.Targets, handler http.HandlerFunc) *push.Pusher {
	s.t.Helper()
	a := &application{conns: make(chan net.Conn), ended: make(chan struct{}), short: &w.short}
	a.end = sync.OnceFunc(func() { close(a.ended) })
	server := &http.Server{Handler: handler}
	go func() { _ = server.Serve(a) }() // returns ErrServerClosed
	s.t.Cleanup(func() { require.NoError(s.t, server.Close()) })
	host := w.host
	host.External = a
	pusher := s.installed.StartWorkers(host,
		push.Config{Region: testRegion, Targets: targets, Draining: func() bool { return false }}, w, s.records)
	s.t.Cleanup(pusher.Close)
	return pusher
}

func allowPush(c *setup) { c.services.Push = true }

// TestEveryPushedMessageIsServedOrSetAside pushes to an application that refuses, is silent or has too much to do, and
// always fails with some messages.
func TestEveryPushedMessageIsServedOrSetAside(t *testing.T) {
	for _, format := range []string{"body", "lambda"} {
		for _, suffix := range []string{"", ".fifo"} {
			t.Run(format+suffix, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { pushToAFlakyApplication(t, format, suffix) })
			})
		}
	}
}

func pushToAFlakyApplication(t *testing.T, format, suffix string) {
	const messages = 40
	w := newWorld(t)
	s := w.withServices(t, allowPush)
	fifo := []string{"FifoQueue", "true", "ContentBasedDeduplication", "true"}
	if suffix == "" {
		fifo = nil
	}
	dead := s.create("dead"+suffix, fifo...)
	url := s.create("q"+suffix, append(fifo, "RedrivePolicy", redriveTo("dead"+suffix, 8), "ChasquiPushUrl",
		"http://shop/orders", "ChasquiPushFormat", format)...)

	var mu sync.Mutex // guards the fields below
	requests, served, last := 0, map[string]bool{}, map[string]int{}
	take := func(body string) bool { // returns false for messages that always fail
		var group string
		var n int
		_, err := fmt.Sscanf(body, "%s %d", &group, &n)
		require.NoError(t, err)
		if n%10 == 7 {
			return false
		}
		if suffix != "" && !served[body] { // a batch with a failure comes again
			require.LessOrEqual(t, last[group], n, "the order of a group")
			last[group] = n
		}
		served[body] = true
		return true
	}
	s.pushTo(w, func(response http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		body, err := io.ReadAll(r.Body)
		require.NoError(t, err)
		switch requests++; {
		case requests%7 == 0:
			response.Header().Set("Retry-After", "3")
			response.WriteHeader([]int{http.StatusBadGateway, http.StatusServiceUnavailable,
				http.StatusGatewayTimeout}[requests/7%3])
			return
		case requests%11 == 0:
			mu.Unlock()
			<-r.Context().Done() // the pusher gives up
			mu.Lock()
			return
		case requests%5 == 0:
			response.WriteHeader(http.StatusInternalServerError)
			return
		case format == "body":
			if !take(string(body)) {
				response.WriteHeader(http.StatusBadRequest)
			}
			return
		}
		var event struct {
			Records []struct{ MessageID, Body string }
		}
		require.NoError(t, json.Unmarshal(body, &event))
		failures := []document{}
		for _, record := range event.Records {
			if !take(record.Body) {
				failures = append(failures, document{"itemIdentifier": record.MessageID})
			}
		}
		require.NoError(t, json.NewEncoder(response).Encode(document{"batchItemFailures": failures}))
	})
	for i := range messages {
		message := document{"QueueUrl": url, "MessageBody": fmt.Sprintf("g%d %d", i%3, i)}
		if suffix != "" {
			message["MessageGroupId"] = fmt.Sprintf("g%d", i%3)
		}
		s.ok("SendMessage", message)
	}
	time.Sleep(12 * time.Hour)
	for _, name := range []string{"ApproximateNumberOfMessages", "ApproximateNumberOfMessagesNotVisible"} {
		require.Equal(t, "0", s.attribute(url, name))
	}
	mu.Lock()
	defer mu.Unlock()
	for {
		found := s.receive(dead)
		if len(found) == 0 {
			break
		}
		for _, message := range found {
			served[message["Body"].(string)] = true
			s.ok("DeleteMessage", document{"QueueUrl": dead, "ReceiptHandle": message["ReceiptHandle"]})
		}
	}
	require.Len(t, served, messages, "each message was served or is in the dead-letter queue")
}

// TestADeadApplicationCostsNoMessage checks that an application which cannot be reached brings no message nearer to the
// dead-letter queue.
func TestADeadApplicationCostsNoMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		s := w.withServices(t, allowPush)
		s.create("dead")
		url := s.create("q", "RedrivePolicy", redriveTo("dead", 1), "ChasquiPushUrl", "http://shop/")
		s.ok("SendMessage", document{"QueueUrl": url, "MessageBody": "patient"})
		targets, err := push.ParseTargets([]string{"10.0.0.0/8"})
		require.NoError(t, err)
		host := w.host
		gone := &application{ended: make(chan struct{}), short: &w.short}
		close(gone.ended)
		host.External = gone
		config := push.Config{Targets: targets, Draining: func() bool { return false }}
		pusher := s.installed.StartWorkers(host, config, w, s.records)
		time.Sleep(24 * time.Hour)
		pusher.Close()
		received := make(chan string, 1)
		s.pushTo(w, func(_ http.ResponseWriter, r *http.Request) {
			received <- r.Header.Get("X-Aws-Sqsd-Receive-Count")
		})
		require.Equal(t, "1", <-received)
	})
}

// TestPushThatEndsCostsNoMessage switches push off while messages come.
func TestPushThatEndsCostsNoMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const messages = 50
		w := newWorld(t)
		s := w.withServices(t, allowPush)
		url := s.create("q", "ChasquiPushUrl", "http://shop/")
		var served atomic.Int32
		s.pushTo(w, func(http.ResponseWriter, *http.Request) { served.Add(1) })
		for i := range messages {
			if i == messages/2 {
				s.ok("SetQueueAttributes", document{"QueueUrl": url, "Attributes": document{pushURLAttribute: ""}})
			}
			s.ok("SendMessage", document{"QueueUrl": url, "MessageBody": "a body"})
			time.Sleep(100 * time.Millisecond)
		}
		time.Sleep(time.Hour)
		var kept int
		for {
			found := s.receive(url, "MessageSystemAttributeNames", []string{"ApproximateReceiveCount"})
			if len(found) == 0 {
				break
			}
			for _, message := range found {
				require.Equal(t, "1", message["Attributes"].(document)["ApproximateReceiveCount"])
			}
			kept += len(found)
		}
		require.Positive(t, kept)
		require.Equal(t, messages, int(served.Load())+kept)
	})
}

// TestPushBeginsSoon gives an old queue an address. The consumers there get its messages within a second.
func TestPushBeginsSoon(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		s := w.withServices(t, allowPush)
		pushed := make(chan time.Time, 1)
		s.pushTo(w, func(http.ResponseWriter, *http.Request) { pushed <- time.Now() })
		url := s.create("q")
		s.ok("SendMessage", document{"QueueUrl": url, "MessageBody": "a"})
		time.Sleep(time.Minute)
		began := time.Now()
		s.ok("SetQueueAttributes", document{"QueueUrl": url, "Attributes": document{pushURLAttribute: "http://shop/"}})
		require.Less(t, (<-pushed).Sub(began), time.Second)
	})
}

// TestPushFollowsTheQueue gives a queue another address by another frontend, and then makes a new queue of its name
// without one.
func TestPushFollowsTheQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.cooldown = 0
		s, other := w.withServices(t, allowPush), w.withServices(t, allowPush)
		url := s.create("q", "ChasquiPushUrl", "http://shop/old")
		pushed := make(chan string, 10)
		s.pushTo(w, func(_ http.ResponseWriter, r *http.Request) { pushed <- r.URL.Path })
		time.Sleep(time.Minute) // it waits for messages
		other.ok("SetQueueAttributes", document{"QueueUrl": url, "Attributes": document{pushURLAttribute: "http://shop/new"}})
		other.ok("SendMessage", document{"QueueUrl": url, "MessageBody": "a"})
		require.Equal(t, "/new", <-pushed)
		time.Sleep(time.Minute)
		other.ok("DeleteQueue", document{"QueueUrl": url})
		other.create("q")
		other.ok("SendMessage", document{"QueueUrl": url, "MessageBody": "b"})
		time.Sleep(time.Minute)
		require.Empty(t, pushed)
		require.Len(t, other.receive(url), 1)
	})
}

// TestAServerThatIsGoneGetsNoMessages checks the answer 410, by which a server says that it wants no more requests.
func TestAServerThatIsGoneGetsNoMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		s := w.withServices(t, allowPush)
		s.create("dead")
		url := s.create("q", "RedrivePolicy", redriveTo("dead", 2), "ChasquiPushUrl", "http://shop/")
		var asked, status atomic.Int32
		status.Store(http.StatusGone)
		s.pushTo(w, func(response http.ResponseWriter, _ *http.Request) {
			asked.Add(1)
			response.WriteHeader(int(status.Load()))
		})
		for range 5 {
			s.ok("SendMessage", document{"QueueUrl": url, "MessageBody": "a"})
		}
		time.Sleep(time.Hour)
		require.EqualValues(t, 1, asked.Load())
		problems := w.host.Problems.Problems()
		require.Len(t, problems, 1)
		require.Equal(t, health.PushStopped, problems[0].Code)
		status.Store(http.StatusOK)
		s.ok("SetQueueAttributes", document{"QueueUrl": url, "Attributes": document{pushURLAttribute: "http://shop/"}})
		time.Sleep(time.Hour)
		require.EqualValues(t, 6, asked.Load())
		require.Empty(t, w.host.Problems.Problems())
	})
}

func TestPushedRequestsAreSigned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		s := w.withServices(t, allowPush)
		const secret = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"
		url := s.create("q", "ChasquiPushUrl", "https://shop/", "ChasquiPushSecret", secret)
		require.Equal(t, url, s.create("q", "ChasquiPushUrl", "https://shop/", "ChasquiPushSecret", secret), "the same queue")
		require.Contains(t, s.fails("CreateQueue", document{"QueueName": "q",
			"Attributes": document{"ChasquiPushSecret": secret + " " + secret}}), pushSecretAttribute)
		require.NotContains(t, s.ok("GetQueueAttributes", document{"QueueUrl": url, "AttributeNames": []string{"All",
			pushSecretAttribute}})["Attributes"], pushSecretAttribute)
		record, err := w.GetQueue(t.Context(), testAccount, "q")
		require.NoError(t, err)
		require.False(t, strings.Contains(record.Attributes.PushSecret, secret), "it is sealed")
		opened, err := w.frontend(t).keys.DecryptSetting(t.Context(), record, "PushSecret")
		require.NoError(t, err)
		require.Equal(t, secret, opened)
	})
}

func TestPushAttributes(t *testing.T) {
	w := newWorld(t)
	require.Contains(t, w.withServices(t).fails("CreateQueue",
		document{"QueueName": "q", "Attributes": document{"ChasquiPushUrl": "http://shop/"}}), "Push is switched off here")
	s := w.withServices(t, allowPush)
	url := s.create("q", "ChasquiPushUrl", "http://shop/")
	for _, test := range []struct{ name, value, want string }{
		{pushURLAttribute, "ftp://shop/", "Give the address of a server"},
		{pushURLAttribute, "http://bob:secret@shop/", "must not have a user"},
		{"ChasquiPushFormat", "xml", "ChasquiPushFormat"},
		{"ChasquiPushConcurrency", "1001", "ChasquiPushConcurrency"},
		{"ChasquiPushTimeout", "26", "5 seconds shorter than VisibilityTimeout"},
		{"VisibilityTimeout", "3", "5 seconds shorter than VisibilityTimeout"},
		{pushSecretAttribute, "secret", "Give whsec_"},
	} {
		got := s.fails("SetQueueAttributes", document{"QueueUrl": url, "Attributes": document{test.name: test.value}})
		require.Contains(t, got, test.want)
	}
	require.Equal(t, "http://shop/", s.attribute(url, pushURLAttribute))
	s.ok("SetQueueAttributes", document{"QueueUrl": url, "Attributes": document{pushURLAttribute: ""}})
	require.Contains(t, s.fails("CreateQueue", document{"QueueName": "c",
		"Attributes": document{"ChasquiDelivery": "atMostOnce", pushURLAttribute: "http://shop/"}}), "would lose a message")
}

// TestWhoeverSetsAnAddressMayReceive checks that a user cannot push messages that they may not receive.
func TestWhoeverSetsAnAddressMayReceive(t *testing.T) {
	identities, root, ann, _ := protectedWithServices(t, newWorld(t), allowPush)
	root.may("CreateQueue", document{"QueueName": "q"})
	change := document{"QueueUrl": "http://sqs.test/" + testAccount + "/q",
		"Attributes": document{pushURLAttribute: "http://shop/"}}
	create := document{"QueueName": "q2", "Attributes": document{pushURLAttribute: "http://shop/"}}
	allow := func(actions string) {
		t.Helper()
		parsed, err := policy.Parse(`{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":[`+actions+
			`],"Resource":"*"}}`, policy.OfUser)
		require.NoError(t, err)
		identities.set(func() { identities.policies[testAccount+"/ann"] = parsed })
	}
	allow(`"sqs:SetQueueAttributes","sqs:CreateQueue","sqs:DeleteMessage"`)
	require.Contains(t, ann.mayNot("SetQueueAttributes", change), "sqs:receivemessage")
	require.Contains(t, ann.mayNot("CreateQueue", create), "sqs:receivemessage")
	allow(`"sqs:SetQueueAttributes","sqs:CreateQueue","sqs:ReceiveMessage"`)
	require.Contains(t, ann.mayNot("SetQueueAttributes", change), "sqs:deletemessage")
	allow(`"sqs:SetQueueAttributes","sqs:CreateQueue","sqs:ReceiveMessage","sqs:DeleteMessage"`)
	ann.may("SetQueueAttributes", change)
	ann.may("CreateQueue", create)
}
