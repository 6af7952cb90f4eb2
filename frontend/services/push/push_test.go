package push_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/frontend/frontendtest"
	"chasqui/frontend/policy"
	"chasqui/frontend/services/push"
	"chasqui/frontend/services/servicetest"
	"chasqui/node/health"
	"chasqui/node/nodetest"
)

const testAccount = frontendtest.Account

// document is a JSON object.
type document = map[string]any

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
	w := servicetest.NewWorld(t)
	s := w.WithServices(t, servicetest.AllowPush)
	fifo := []string{"FifoQueue", "true", "ContentBasedDeduplication", "true"}
	if suffix == "" {
		fifo = nil
	}
	dead := s.Create("dead"+suffix, fifo...)
	url := s.Create("q"+suffix, append(fifo, "RedrivePolicy", frontendtest.RedriveTo("dead"+suffix, 8), "ChasquiPushUrl",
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
	s.PushTo(w, func(response http.ResponseWriter, r *http.Request) {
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
		s.OK("SendMessage", message)
	}
	settle(12*time.Hour, func() bool {
		return s.Attribute(url, "ApproximateNumberOfMessages") == "0" &&
			s.Attribute(url, "ApproximateNumberOfMessagesNotVisible") == "0"
	})
	for _, name := range []string{"ApproximateNumberOfMessages", "ApproximateNumberOfMessagesNotVisible"} {
		require.Equal(t, "0", s.Attribute(url, name))
	}
	mu.Lock()
	defer mu.Unlock()
	for {
		found := s.Receive(dead)
		if len(found) == 0 {
			break
		}
		for _, message := range found {
			served[message["Body"].(string)] = true
			s.OK("DeleteMessage", document{"QueueUrl": dead, "ReceiptHandle": message["ReceiptHandle"]})
		}
	}
	require.Len(t, served, messages, "each message was served or is in the dead-letter queue")
}

// settle waits for d. With -short it returns as soon as done reports true, because an idle pusher costs CPU time in
// each round.
func settle(d time.Duration, done func() bool) {
	if !testing.Short() {
		time.Sleep(d)
		return
	}
	for end := time.Now().Add(d); time.Now().Before(end) && !done(); {
		time.Sleep(time.Minute)
	}
}

// TestADeadApplicationCostsNoMessage checks that an application which cannot be reached brings no message nearer to the
// dead-letter queue.
func TestADeadApplicationCostsNoMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		s := w.WithServices(t, servicetest.AllowPush)
		s.Create("dead")
		url := s.Create("q", "RedrivePolicy", frontendtest.RedriveTo("dead", 1), "ChasquiPushUrl", "http://shop/")
		s.OK("SendMessage", document{"QueueUrl": url, "MessageBody": "patient"})
		targets, err := push.ParseTargets([]string{"10.0.0.0/8"})
		require.NoError(t, err)
		host := w.Host
		gone := &servicetest.Application{PipeListener: nodetest.NewPipeListener("gone"), Short: &w.Short}
		require.NoError(t, gone.Close())
		host.External = gone
		config := push.Config{Targets: targets, Draining: func() bool { return false }}
		pusher := s.Installed.StartWorkers(host, config, w, s.ForServices().Records)
		outage := 24 * time.Hour
		if testing.Short() {
			outage = time.Hour
		}
		time.Sleep(outage)
		pusher.Close()
		received := make(chan string, 1)
		s.PushTo(w, func(_ http.ResponseWriter, r *http.Request) {
			received <- r.Header.Get("X-Aws-Sqsd-Receive-Count")
		})
		require.Equal(t, "1", <-received)
	})
}

// TestPushThatEndsCostsNoMessage switches push off while messages come.
func TestPushThatEndsCostsNoMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const messages = 50
		w := servicetest.NewWorld(t)
		s := w.WithServices(t, servicetest.AllowPush)
		url := s.Create("q", "ChasquiPushUrl", "http://shop/")
		var served atomic.Int32
		s.PushTo(w, func(http.ResponseWriter, *http.Request) { served.Add(1) })
		for i := range messages {
			if i == messages/2 {
				s.OK("SetQueueAttributes", document{"QueueUrl": url, "Attributes": document{"ChasquiPushUrl": ""}})
			}
			s.OK("SendMessage", document{"QueueUrl": url, "MessageBody": "a body"})
			time.Sleep(100 * time.Millisecond)
		}
		time.Sleep(time.Hour)
		var kept int
		for {
			found := s.Receive(url, "MessageSystemAttributeNames", []string{"ApproximateReceiveCount"})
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
		w := servicetest.NewWorld(t)
		s := w.WithServices(t, servicetest.AllowPush)
		pushed := make(chan time.Time, 1)
		s.PushTo(w, func(http.ResponseWriter, *http.Request) { pushed <- time.Now() })
		url := s.Create("q")
		s.OK("SendMessage", document{"QueueUrl": url, "MessageBody": "a"})
		time.Sleep(time.Minute)
		began := time.Now()
		s.OK("SetQueueAttributes", document{"QueueUrl": url, "Attributes": document{"ChasquiPushUrl": "http://shop/"}})
		require.Less(t, (<-pushed).Sub(began), time.Second)
	})
}

func TestPushWaitsForTheConfirmedLevel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		s := w.WithServices(t, servicetest.AllowPush)
		url := s.Create("q", "ChasquiPushUrl", "http://shop/")
		s.OK("SendMessage", document{"QueueUrl": url, "MessageBody": "a"})
		w.Unknown.Store(true)
		pushed := make(chan struct{}, 1)
		pusher := s.PushTo(w, func(http.ResponseWriter, *http.Request) { pushed <- struct{}{} })
		time.Sleep(time.Minute)
		require.False(t, pusher.Active(), "other frontends must take its queues")
		require.Empty(t, pushed)
		w.Unknown.Store(false)
		time.Sleep(time.Minute)
		require.Len(t, pushed, 1)
	})
}

// TestPushFollowsTheQueue gives a queue another address by another frontend, and then makes a new queue of its name
// without one.
func TestPushFollowsTheQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		w.Cooldown = 0
		s, other := w.WithServices(t, servicetest.AllowPush), w.WithServices(t, servicetest.AllowPush)
		url := s.Create("q", "ChasquiPushUrl", "http://shop/old")
		pushed := make(chan string, 10)
		s.PushTo(w, func(_ http.ResponseWriter, r *http.Request) { pushed <- r.URL.Path })
		time.Sleep(time.Minute) // it waits for messages
		other.OK("SetQueueAttributes", document{"QueueUrl": url, "Attributes": document{"ChasquiPushUrl": "http://shop/new"}})
		other.OK("SendMessage", document{"QueueUrl": url, "MessageBody": "a"})
		require.Equal(t, "/new", <-pushed)
		time.Sleep(time.Minute)
		other.OK("DeleteQueue", document{"QueueUrl": url})
		other.Create("q")
		other.OK("SendMessage", document{"QueueUrl": url, "MessageBody": "b"})
		time.Sleep(time.Minute)
		require.Empty(t, pushed)
		require.Len(t, other.Receive(url), 1)
	})
}

// TestAServerThatIsGoneGetsNoMessages checks the answer 410, by which a server says that it wants no more requests.
func TestAServerThatIsGoneGetsNoMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		s := w.WithServices(t, servicetest.AllowPush)
		s.Create("dead")
		url := s.Create("q", "RedrivePolicy", frontendtest.RedriveTo("dead", 2), "ChasquiPushUrl", "http://shop/")
		var asked, status atomic.Int32
		status.Store(http.StatusGone)
		s.PushTo(w, func(response http.ResponseWriter, _ *http.Request) {
			asked.Add(1)
			response.WriteHeader(int(status.Load()))
		})
		for range 5 {
			s.OK("SendMessage", document{"QueueUrl": url, "MessageBody": "a"})
		}
		time.Sleep(time.Hour)
		require.EqualValues(t, 1, asked.Load())
		problems := w.Host.Problems.Problems()
		require.Len(t, problems, 1)
		require.Equal(t, health.PushStopped, problems[0].Code)
		status.Store(http.StatusOK)
		s.OK("SetQueueAttributes", document{"QueueUrl": url, "Attributes": document{"ChasquiPushUrl": "http://shop/"}})
		time.Sleep(time.Hour)
		require.EqualValues(t, 6, asked.Load())
		require.Empty(t, w.Host.Problems.Problems())
	})
}

func TestPushedRequestsAreSigned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		s := w.WithServices(t, servicetest.AllowPush)
		const secret = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"
		url := s.Create("q", "ChasquiPushUrl", "https://shop/", "ChasquiPushSecret", secret)
		require.Equal(t, url, s.Create("q", "ChasquiPushUrl", "https://shop/", "ChasquiPushSecret", secret), "the same queue")
		require.Contains(t, s.Fails("CreateQueue", document{"QueueName": "q",
			"Attributes": document{"ChasquiPushSecret": secret + " " + secret}}), "ChasquiPushSecret")
		require.NotContains(t, s.OK("GetQueueAttributes", document{"QueueUrl": url, "AttributeNames": []string{"All",
			"ChasquiPushSecret"}})["Attributes"], "ChasquiPushSecret")
		record, err := w.GetQueue(t.Context(), testAccount, "q")
		require.NoError(t, err)
		require.False(t, strings.Contains(record.Attributes.PushSecret, secret), "it is sealed")
		opened, err := w.Frontend(t).ForServices().Keys().DecryptSetting(t.Context(), record, "PushSecret")
		require.NoError(t, err)
		require.Equal(t, secret, opened)
	})
}

func TestPushAttributes(t *testing.T) {
	w := servicetest.NewWorld(t)
	require.Contains(t, w.WithServices(t).Fails("CreateQueue",
		document{"QueueName": "q", "Attributes": document{"ChasquiPushUrl": "http://shop/"}}), "Push delivery is disabled")
	s := w.WithServices(t, servicetest.AllowPush)
	url := s.Create("q", "ChasquiPushUrl", "http://shop/")
	for _, test := range []struct{ name, value, want string }{
		{"ChasquiPushUrl", "ftp://shop/", "Give the URL of a server"},
		{"ChasquiPushUrl", "http://bob:secret@shop/", "must not contain a user"},
		{"ChasquiPushFormat", "xml", "ChasquiPushFormat"},
		{"ChasquiPushConcurrency", "1001", "ChasquiPushConcurrency"},
		{"ChasquiPushTimeout", "26", "5 seconds shorter than VisibilityTimeout"},
		{"VisibilityTimeout", "3", "5 seconds shorter than VisibilityTimeout"},
		{"ChasquiPushSecret", "secret", "Give whsec_"},
	} {
		got := s.Fails("SetQueueAttributes", document{"QueueUrl": url, "Attributes": document{test.name: test.value}})
		require.Contains(t, got, test.want)
	}
	require.Equal(t, "http://shop/", s.Attribute(url, "ChasquiPushUrl"))
	s.OK("SetQueueAttributes", document{"QueueUrl": url, "Attributes": document{"ChasquiPushUrl": ""}})
	require.Contains(t, s.Fails("CreateQueue", document{"QueueName": "c",
		"Attributes": document{"ChasquiDelivery": "atMostOnce", "ChasquiPushUrl": "http://shop/"}}), "would lose a message")
}

// TestWhoeverSetsAnAddressMayReceive checks that a user cannot push messages that they may not receive.
func TestWhoeverSetsAnAddressMayReceive(t *testing.T) {
	identities, root, ann, _ := servicetest.NewWorld(t).WithSigners(t, servicetest.AllowPush)
	root.May("CreateQueue", document{"QueueName": "q"})
	change := document{"QueueUrl": "http://sqs.test/" + testAccount + "/q",
		"Attributes": document{"ChasquiPushUrl": "http://shop/"}}
	create := document{"QueueName": "q2", "Attributes": document{"ChasquiPushUrl": "http://shop/"}}
	allow := func(actions string) {
		t.Helper()
		parsed, err := policy.Parse(`{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":[`+actions+
			`],"Resource":"*"}}`, policy.OfUser)
		require.NoError(t, err)
		identities.Set(func() { identities.Policies[testAccount+"/ann"] = parsed })
	}
	allow(`"sqs:SetQueueAttributes","sqs:CreateQueue","sqs:DeleteMessage"`)
	require.Contains(t, ann.MayNot("SetQueueAttributes", change), "sqs:receivemessage")
	require.Contains(t, ann.MayNot("CreateQueue", create), "sqs:receivemessage")
	allow(`"sqs:SetQueueAttributes","sqs:CreateQueue","sqs:ReceiveMessage"`)
	require.Contains(t, ann.MayNot("SetQueueAttributes", change), "sqs:deletemessage")
	allow(`"sqs:SetQueueAttributes","sqs:CreateQueue","sqs:ReceiveMessage","sqs:DeleteMessage"`)
	ann.May("SetQueueAttributes", change)
	ann.May("CreateQueue", create)
}
