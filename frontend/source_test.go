package frontend

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"chasqui/backend"
	"chasqui/backend/queue"
	"chasqui/frontend/policy"
	"chasqui/frontend/services/source"
	"chasqui/node/health"

	"github.com/stretchr/testify/require"
)

func TestSourceAttributes(t *testing.T) {
	const url, key = "https://sqs.eu-central-1.amazonaws.com/111122223333/orders", "AKIAIOSFODNN7EXAMPLE:wJalrXUtnFEMI/K7"
	w := newWorld(t)
	require.Contains(t, w.withServices(t).fails("CreateQueue",
		document{"QueueName": "q", "Attributes": document{sourceURLAttribute: url}}), "Push is switched off here")
	s := w.withServices(t, allowPush)
	here := s.create("q", sourceURLAttribute, " "+url+"\n", sourceKeyAttribute, key+"\r\n")
	require.Equal(t, here, s.create("q", "ChasquiSourceUrl", url, "ChasquiSourceKey", key), "the same queue")
	require.Equal(t, url, s.attribute(here, sourceURLAttribute))
	require.NotContains(t, s.ok("GetQueueAttributes", document{"QueueUrl": here,
		"AttributeNames": []string{"All", sourceKeyAttribute}})["Attributes"], sourceKeyAttribute)
	record, err := w.GetQueue(t.Context(), testAccount, "q")
	require.NoError(t, err)
	require.NotContains(t, record.Attributes.SourceKey, "wJalr", "it is sealed")
	for _, test := range []struct{ name, value, want string }{
		{sourceURLAttribute, "ftp://shop/", "Give the address of a server"},
		{sourceURLAttribute, "https://sqs.eu-central-1.amazonaws.com", "Give the URL of a queue"},
		{sourceURLAttribute, url + "?x=y", "Give the URL of a queue"},
		{sourceKeyAttribute, "AKIAIOSFODNN7EXAMPLE", "ACCESSKEYID:SECRET"},
		{sourceKeyAttribute, "AKIAIOSFODNN7EXAMPLE:a b", "ACCESSKEYID:SECRET"},
		{sourceKeyAttribute, "ASIAIOSFODNN7EXAMPLE:wJalrXUtnFEMI", "The key is a temporary one"},
	} {
		got := s.fails("SetQueueAttributes", document{"QueueUrl": here, "Attributes": document{test.name: test.value}})
		require.Contains(t, got, test.want)
	}
	require.Contains(t, s.fails("TagQueue", document{"QueueUrl": here, "Tags": document{"chasqui:SourceKey": key}}),
		"A tag cannot set ChasquiSourceKey")
}

// TestAKeyIsForOneQueueElsewhere checks that no user can use a key that he does not know for another queue, and that no
// tag shows one.
func TestAKeyIsForOneQueueElsewhere(t *testing.T) {
	w := newWorld(t)
	s := w.withServices(t, allowPush)
	url := s.create("q", fed("q")...)
	same := "http://old/" + testAccount + "/q"
	for _, kept := range []document{{"VisibilityTimeout": "60"}, {sourceURLAttribute: same}} {
		s.ok("SetQueueAttributes", document{"QueueUrl": url, "Attributes": kept})
		record, err := w.GetQueue(t.Context(), testAccount, "q")
		require.NoError(t, err)
		require.NotEmpty(t, record.Attributes.SourceKey)
	}
	s.ok("SetQueueAttributes", document{"QueueUrl": url,
		"Attributes": document{sourceURLAttribute: "http://old/1/payroll"}})
	record, err := w.GetQueue(t.Context(), testAccount, "q")
	require.NoError(t, err)
	require.Empty(t, record.Attributes.SourceKey)
	pushed := s.create("pushed", forwarded("q")...)
	require.Contains(t, s.fails("SetQueueAttributes", document{"QueueUrl": pushed,
		"Attributes": document{pushURLAttribute: "http://old/1/payroll"}}), "only with an access key")
	for _, name := range []string{"PushSecret", "PushKey", "SourceKey"} {
		require.Contains(t, s.fails("TagQueue", document{"QueueUrl": url, "Tags": document{"chasqui:" + name: "x"}}),
			"A tag cannot set Chasqui"+name)
	}
}

// TestWhoeverSetsASourceMaySend checks that no user brings messages into a queue that he could not send himself.
func TestWhoeverSetsASourceMaySend(t *testing.T) {
	identities, root, ann, _ := protectedWithServices(t, newWorld(t), allowPush)
	root.may("CreateQueue", document{"QueueName": "q"})
	change := document{"QueueUrl": "http://sqs.test/" + testAccount + "/q",
		"Attributes": document{sourceURLAttribute: "http://old/1/q"}}
	allow := func(actions string) {
		t.Helper()
		parsed, err := policy.Parse(`{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":[`+actions+
			`],"Resource":"*"}}`, policy.OfUser)
		require.NoError(t, err)
		identities.set(func() { identities.policies[testAccount+"/ann"] = parsed })
	}
	allow(`"sqs:SetQueueAttributes","sqs:ReceiveMessage","sqs:DeleteMessage"`)
	require.Contains(t, ann.mayNot("SetQueueAttributes", change), "sqs:sendmessage")
	allow(`"sqs:SetQueueAttributes","sqs:SendMessage"`)
	ann.may("SetQueueAttributes", change)
}

// oldService is a second chasqui, which stands for Amazon SQS, with a queue q.
type oldService struct {
	*testServer
	url string
	// faults may answer a request, and then returns true. serve lets the service answer it. They may be nil.
	faults func(action string, response http.ResponseWriter, serve func() *httptest.ResponseRecorder) bool
}

func newOldService(t *testing.T) *oldService {
	a := &oldService{testServer: newWorld(t).withServices(t, allowPush)}
	a.url = a.create("q")
	return a
}

// ServeHTTP answers as the service does, but for the faults.
func (a *oldService) ServeHTTP(response http.ResponseWriter, r *http.Request) {
	serve := func() *httptest.ResponseRecorder {
		answer := httptest.NewRecorder()
		a.testServer.ServeHTTP(answer, r)
		return answer
	}
	action := strings.TrimPrefix(r.Header.Get("X-Amz-Target"), "AmazonSQS.")
	if a.faults == nil || !a.faults(action, response, serve) {
		a.testServer.ServeHTTP(response, r)
	}
}

// refuse answers with an error of SQS.
func refuse(response http.ResponseWriter, status int, kind string) bool {
	response.WriteHeader(status)
	fmt.Fprintf(response, `{"__type":"com.amazonaws.sqs#%s","message":"a text for the owner of the source"}`, kind)
	return true
}

// fed are the attributes of a queue whose source is the queue of that name at amazon.
func fed(name string, more ...string) []string {
	return append([]string{sourceURLAttribute, "http://old/" + testAccount + "/" + name,
		sourceKeyAttribute, "AKIA:secret"}, more...)
}

// empty reports whether a queue has no messages.
func (s *testServer) empty(url string) bool {
	return s.attribute(url, "ApproximateNumberOfMessages") == "0" &&
		s.attribute(url, "ApproximateNumberOfMessagesNotVisible") == "0"
}

// drain receives and deletes all messages, and returns how often each body came.
func (s *testServer) drain(url string) map[string]int {
	got := map[string]int{}
	for {
		found := s.receive(url)
		if len(found) == 0 {
			return got
		}
		for _, m := range found {
			got[m["Body"].(string)]++
			s.ok("DeleteMessage", document{"QueueUrl": url, "ReceiptHandle": m["ReceiptHandle"]})
		}
	}
}

// sourceOf returns what people learn of a queue's source.
func (s *testServer) sourceOf(url string) *source.View {
	var view struct{ Source *source.View }
	require.NoError(s.t, json.Unmarshal([]byte(s.attribute(url, consumersAttribute).(string)), &view))
	return view.Source
}

func TestMessagesOfASourceArriveAsTheyWere(t *testing.T) {
	for _, sealed := range []bool{false, true} {
		t.Run(fmt.Sprint("sealed ", sealed), func(t *testing.T) { moveAMessage(t, sealed) })
	}
}

func moveAMessage(t *testing.T, sealed bool) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		if !sealed {
			w.keyring = nil
		}
		s := w.withServices(t, allowPush)
		old := newOldService(t)
		s.pushTo(w, old.ServeHTTP)
		here := s.create("q", fed("q")...)
		body := "<a href=\"ä\">\t&amp;\r\n\U0001F600\\u0041</a> "
		sent := old.ok("SendMessage", document{"QueueUrl": old.url, "MessageBody": body, "MessageGroupId": "customer-7",
			"MessageAttributes": document{
				"text":   document{"DataType": "String.label", "StringValue": "é"},
				"number": document{"DataType": "Number", "StringValue": "1e3"},
				"bytes":  document{"DataType": "Binary.png", "BinaryValue": "AP+A"},
			},
			"MessageSystemAttributes": document{"AWSTraceHeader": document{"DataType": "String", "StringValue": "Root=1-2"}}})
		time.Sleep(time.Second)
		sentMs := time.Now().UnixMilli()
		time.Sleep(time.Minute)
		found := s.receive(here, "MessageAttributeNames", []string{"All"}, "AttributeNames", []string{"All"})
		require.Len(t, found, 1)
		m := found[0]
		require.Equal(t, []any{body, sent["MessageId"], sent["MD5OfMessageAttributes"]},
			[]any{m["Body"], m["MessageId"], m["MD5OfMessageAttributes"]})
		system := m["Attributes"].(document)
		require.Equal(t, []any{"customer-7", "Root=1-2", testAccount, "1"}, []any{system["MessageGroupId"],
			system["AWSTraceHeader"], system["SenderId"], system["ApproximateReceiveCount"]})
		at, err := strconv.ParseInt(system["SentTimestamp"].(string), 10, 64)
		require.NoError(t, err)
		require.InDelta(t, sentMs, at, 2000)
		require.True(t, old.empty(old.url))
		w.mu.Lock()
		defer w.mu.Unlock()
		var fetched, deleted [][16]byte
		for i := range w.commands {
			if fetch := w.commands[i].Fetch; fetch != nil && len(fetch.Messages) > 0 {
				fetched = append(fetched, fetch.Messages[0].MessageID)
			} else if fetch != nil {
				deleted = append(deleted, fetch.Gone...)
			}
		}
		require.Len(t, fetched, 1)
		require.Contains(t, deleted, fetched[0], "the queue learns that the source has deleted the message")
	})
}

// TestLargeMessagesOfASourceAreStoredApart fetches more at once than a request may send. A slot would not survive it.
func TestLargeMessagesOfASourceAreStoredApart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, old := newWorld(t), newOldService(t)
		s := w.withServices(t, allowPush)
		for range 5 {
			old.ok("SendMessage", document{"QueueUrl": old.url, "MessageBody": strings.Repeat("x", 400<<10)})
		}
		here := s.create("q", fed("q")...)
		s.pushTo(w, old.ServeHTTP)
		time.Sleep(time.Minute)
		require.True(t, old.empty(old.url))
		require.Equal(t, "5", s.attribute(here, "ApproximateNumberOfMessages"))
		w.mu.Lock()
		defer w.mu.Unlock()
		for i := range w.commands {
			if fetch := w.commands[i].Fetch; fetch != nil {
				require.LessOrEqual(t, len(fetch.Messages), 2)
			}
		}
	})
}

// TestWhatCannotBeStoredStaysAtTheSource has a source with rules of its own. A message that arrives damaged must not be
// lost, and not keep the others out.
func TestWhatCannotBeStoredStaysAtTheSource(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, old := newWorld(t), newOldService(t)
		s := w.withServices(t, allowPush)
		old.faults = func(action string, response http.ResponseWriter, _ func() *httptest.ResponseRecorder) bool {
			switch action {
			case "ReceiveMessage":
				pause(w, time.Second)
				_, err := response.Write([]byte(`{"Messages":[
					{"MessageId":"17","ReceiptHandle":"a","Body":"\u0001","Attributes":{"SenderId":"AROA:ann","MessageDeduplicationId":"d"},
						"MessageAttributes":{"AWS.x":{"DataType":"Any","StringValue":""}}},
					{"MessageId":"18","ReceiptHandle":"b","Body":"x","MD5OfBody":"no"},
					{"MessageId":"19","ReceiptHandle":"c","Body":"x","MessageAttributes":{"` + strings.Repeat("a", 999) +
					`":{"DataType":"String","StringValue":"a"}}}]}`))
				require.NoError(t, err)
				return true
			case "DeleteMessageBatch":
				_, err := response.Write([]byte(`{"Successful":[{"Id":"0"}]}`))
				require.NoError(t, err)
				return true
			}
			return false
		}
		here := s.create("q", fed("q")...)
		s.pushTo(w, old.ServeHTTP)
		time.Sleep(time.Minute)
		found := s.receive(here, "MessageAttributeNames", []string{"All"}, "AttributeNames", []string{"All"})
		require.Equal(t, []string{"\x01"}, bodies(found), "once, although its ID is no UUID")
		system := found[0]["Attributes"].(document)
		require.Equal(t, []any{"AROA:ann", "d"}, []any{system["SenderId"], system["MessageDeduplicationId"]})
		require.Contains(t, found[0]["MessageAttributes"], "AWS.x")
		require.Contains(t, s.sourceOf(here).Trouble, "stay at the source")
	})
}

// TestASourceThatDoesNotWaitGetsFewRequests checks a service without long polls.
func TestASourceThatDoesNotWaitGetsFewRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, old := newWorld(t), newOldService(t)
		s := w.withServices(t, allowPush)
		var asked atomic.Int32
		old.faults = func(action string, response http.ResponseWriter, _ func() *httptest.ResponseRecorder) bool {
			if action != "ReceiveMessage" {
				return false
			}
			if asked.Add(1) > 1000 { // the clock stands still while requests are answered
				panic("the source is asked without a pause")
			}
			_, err := response.Write([]byte("{}"))
			return err == nil
		}
		s.create("q", fed("q")...)
		s.pushTo(w, old.ServeHTTP)
		time.Sleep(time.Minute)
		require.Less(t, int(asked.Load()), 70)
	})
}

// TestASlowSourceIsNotMadeSlower has a source that needs longer for each request that it has at the same time.
func TestASlowSourceIsNotMadeSlower(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, old := newWorld(t), newOldService(t)
		s := w.withServices(t, allowPush)
		var now, most atomic.Int32
		old.faults = func(action string, _ http.ResponseWriter, _ func() *httptest.ResponseRecorder) bool {
			if action == "ReceiveMessage" {
				n := now.Add(1)
				most.Store(max(n, most.Load()))
				pause(w, time.Duration(n)*2*time.Second)
				now.Add(-1)
			}
			return false
		}
		for range 1000 {
			old.ok("SendMessage", document{"QueueUrl": old.url, "MessageBody": "a"})
		}
		here := s.create("q", fed("q")...)
		s.pushTo(w, old.ServeHTTP)
		time.Sleep(10 * time.Minute)
		require.Equal(t, map[string]int{"a": 1000}, s.drain(here))
		require.EqualValues(t, 1, most.Load())
	})
}

// TestQueuesNeverFeedEachOther has two queues fetch from each other, which would lose their messages. One of them is
// told first.
func TestQueuesNeverFeedEachOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, there := newWorld(t), newWorld(t)
		s, old := w.withServices(t, allowPush), there.withServices(t, allowPush)
		here := s.create("q", fed("q")...)
		url := old.create("q")
		s.pushTo(w, old.ServeHTTP)
		old.pushTo(there, s.ServeHTTP)
		for i := range 200 {
			if i == 50 {
				old.ok("SetQueueAttributes", document{"QueueUrl": url, "Attributes": document{
					sourceURLAttribute: "http://new/" + testAccount + "/q", sourceKeyAttribute: "AKIA:secret"}})
			}
			s.ok("SendMessage", document{"QueueUrl": here, "MessageBody": fmt.Sprint("here", i)})
			old.ok("SendMessage", document{"QueueUrl": url, "MessageBody": fmt.Sprint("there", i)})
			time.Sleep(time.Second)
		}
		time.Sleep(10 * time.Minute)
		require.Contains(t, s.sourceOf(here).Trouble+old.sourceOf(url).Trouble, "has a source itself")
		got := s.drain(here)
		maps.Copy(got, old.drain(url))
		require.Len(t, got, 400)
	})
}

// TestEveryMessageOfASourceArrivesOnce has a source that refuses, loses answers and forgets deletes, a queue here that
// often cannot store, and frontends that take over from one another.
func TestEveryMessageOfASourceArrivesOnce(t *testing.T) {
	for seed := range uint64(5) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { moveWithFaults(t, rand.New(rand.NewPCG(seed, 1))) })
		})
	}
}

func moveWithFaults(t *testing.T, random *rand.Rand) {
	const messages = 400
	w, old := newWorld(t), newOldService(t)
	frontends := []*testServer{w.withServices(t, allowPush), w.withServices(t, allowPush)}
	here := frontends[0].create("q", fed("q")...)
	var mu sync.Mutex // guards the fields below
	calm, full := false, false
	happens := func(chance float64) bool {
		mu.Lock()
		defer mu.Unlock()
		return !calm && random.Float64() < chance
	}
	old.faults = func(action string, response http.ResponseWriter, serve func() *httptest.ResponseRecorder) bool {
		switch {
		case happens(0.05):
			return refuse(response, http.StatusServiceUnavailable, "ServiceUnavailable")
		case happens(0.05): // the answer is lost
			serve()
			panic(http.ErrAbortHandler)
		case action == "DeleteMessageBatch" && happens(0.1):
			_, err := response.Write([]byte(`{"Successful":[{"Id":"0"},{"Id":"1"}]}`))
			require.NoError(t, err)
			return true
		}
		return false
	}
	w.refuse = func(_ uint16, command *queue.Command) error {
		mu.Lock()
		refused := full
		mu.Unlock()
		if command.Kind == queue.KindFetch && (refused || happens(0.2)) {
			return backend.ErrUnavailable
		}
		return nil
	}
	pusher := frontends[0].pushTo(w, old.ServeHTTP)
	for i := range messages {
		old.ok("SendMessage", document{"QueueUrl": old.url, "MessageBody": fmt.Sprint(i)})
		if happens(0.3) {
			time.Sleep(time.Duration(i%7) * time.Second)
		}
		if i == 150 || i == 350 {
			mu.Lock()
			full = !full
			mu.Unlock()
		}
		if i%100 == 99 {
			go pusher.Close()
			pusher = frontends[i/100%2].pushTo(w, old.ServeHTTP)
		}
	}
	time.Sleep(10 * time.Minute)
	mu.Lock()
	require.False(t, full)
	calm = true
	mu.Unlock()
	time.Sleep(10 * time.Minute)
	require.True(t, old.empty(old.url))
	got := frontends[0].drain(here)
	require.Len(t, got, messages)
	for body, times := range got {
		require.Equal(t, 1, times, "message %s", body)
	}
	require.Empty(t, w.host.Problems.Problems())
}

// TestNothingIsReceivedThatCannotBeStored checks that a queue without a leader here brings no message at the source
// nearer to its dead-letter queue.
func TestNothingIsReceivedThatCannotBeStored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, old := newWorld(t), newOldService(t)
		s := w.withServices(t, allowPush)
		var away atomic.Bool
		w.refuse = func(_ uint16, command *queue.Command) error {
			if command.Kind == queue.KindFetch && away.Load() {
				return backend.ErrUnavailable
			}
			return nil
		}
		here := s.create("q", fed("q")...)
		s.pushTo(w, old.ServeHTTP)
		time.Sleep(time.Minute)
		away.Store(true)
		for range 50 {
			old.ok("SendMessage", document{"QueueUrl": old.url, "MessageBody": "patient"})
		}
		time.Sleep(time.Hour)
		require.Contains(t, s.sourceOf(here).Trouble, "unavailable")
		require.Equal(t, health.SourceFails, w.host.Problems.Problems()[0].Code)
		received := 0
		for _, m := range old.receive(old.url, "AttributeNames", []string{"All"}, "VisibilityTimeout", 0) {
			if m["Attributes"].(document)["ApproximateReceiveCount"] != "1" {
				received++
			}
		}
		require.LessOrEqual(t, received, 10, "a single receive was under way")
		away.Store(false)
		time.Sleep(10 * time.Minute)
		require.Equal(t, map[string]int{"patient": 50}, s.drain(here))
		require.Empty(t, w.host.Problems.Problems())
	})
}

// TestASourceThatRefusesIsAProblem checks each cause that Amazon has: people learn of it, it costs few requests, and it
// ends by itself.
func TestASourceThatRefusesIsAProblem(t *testing.T) {
	for _, test := range []struct {
		status                  int
		only, kind, date, cause string
	}{
		{400, "", "AccessDeniedException", "", "needs sqs:ReceiveMessage"},
		{400, "DeleteMessageBatch", "AccessDeniedException", "", "sqs:DeleteMessage"},
		{400, "GetQueueAttributes", "AccessDeniedException", "", "sqs:GetQueueAttributes"},
		{400, "", "QueueDoesNotExist", "", "does not exist"},
		{400, "", "UnrecognizedClientException", "", "is not known there"},
		{400, "", "ExpiredTokenException", "", "has expired"},
		{400, "", "InvalidSignatureException", "", "region"},
		{400, "", "InvalidSignatureException", "Fri, 31 Dec 1999 12:00:00 GMT", "clock of this frontend"},
		{403, "ReceiveMessage", "OverLimit", "", "120,000"},
		{400, "", "ThrottlingException", "", "limits the rate"},
		{400, "", "KmsDisabled", "", "KMS key"},
		{500, "", "", "", "status 500"},
		{404, "", "", "", "status 404"},
		{0, "", "", "", "cannot be reached"},
		{200, "", "", "", "does not speak SQS"},
	} {
		t.Run(test.kind+test.only+test.date, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, old := newWorld(t), newOldService(t)
				s := w.withServices(t, allowPush)
				var broken atomic.Bool
				var asked atomic.Int32
				old.faults = func(action string, response http.ResponseWriter, _ func() *httptest.ResponseRecorder) bool {
					asked.Add(1)
					if !broken.Load() || test.only != "" && test.only != action {
						return false
					}
					if test.date != "" {
						response.Header().Set("Date", test.date)
					}
					switch test.status {
					case 0:
						panic(http.ErrAbortHandler)
					case 200:
						_, _ = response.Write([]byte("<html>"))
						return true
					}
					return refuse(response, test.status, test.kind)
				}
				broken.Store(true)
				here := s.create("q", fed("q")...)
				for range 100 {
					old.ok("SendMessage", document{"QueueUrl": old.url, "MessageBody": "a"})
				}
				s.pushTo(w, old.ServeHTTP)
				time.Sleep(5 * time.Minute)
				asked.Store(0)
				time.Sleep(time.Hour)
				require.Contains(t, s.sourceOf(here).Trouble, test.cause)
				problems := w.host.Problems.Problems()
				require.Len(t, problems, 1)
				require.Equal(t, []string{testAccount + "/q", s.sourceOf(here).Trouble}, []string{problems[0].Subject,
					problems[0].Text})
				require.Less(t, int(asked.Load()), 5*60, "requests in an hour")
				broken.Store(false)
				time.Sleep(5 * time.Minute)
				require.Equal(t, map[string]int{"a": 100}, s.drain(here))
				require.Empty(t, w.host.Problems.Problems())
				require.Empty(t, s.sourceOf(here).Trouble)
			})
		})
	}
}

// TestADeadLetterQueueOfASourceBringsNothingTwice has Amazon move a message that is stored here to its dead-letter
// queue, because the delete never came. Another message has been there before.
func TestADeadLetterQueueOfASourceBringsNothingTwice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, old := newWorld(t), newOldService(t)
		s := w.withServices(t, allowPush)
		oldDead := old.create("dead")
		old.ok("SetQueueAttributes", document{"QueueUrl": old.url,
			"Attributes": document{"RedrivePolicy": redriveTo("dead", 1)}})
		old.ok("SendMessage", document{"QueueUrl": old.url, "MessageBody": "failed"})
		require.Len(t, old.receive(old.url, "VisibilityTimeout", 0), 1)
		require.Empty(t, old.receive(old.url))
		var lost atomic.Bool
		lost.Store(true)
		old.faults = func(action string, response http.ResponseWriter, _ func() *httptest.ResponseRecorder) bool {
			return action == "DeleteMessageBatch" && lost.Load() && refuse(response, 400, "AccessDeniedException")
		}
		dead := s.create("dead", fed("dead")...)
		here := s.create("q", fed("q", "RedrivePolicy", redriveTo("dead", 1))...)
		s.pushTo(w, old.ServeHTTP)
		old.ok("SendMessage", document{"QueueUrl": old.url, "MessageBody": "stored"})
		time.Sleep(10 * time.Minute)
		lost.Store(false)
		time.Sleep(10 * time.Minute)
		require.True(t, old.empty(old.url) && old.empty(oldDead))
		require.Equal(t, map[string]int{"stored": 1}, s.drain(here))
		found := s.receive(dead, "AttributeNames", []string{"All"}, "VisibilityTimeout", 0)
		require.Equal(t, arnOf("q"), found[0]["Attributes"].(document)["DeadLetterQueueSourceArn"])
		require.Equal(t, map[string]int{"failed": 1}, s.drain(dead))
	})
}

// TestNoMarkerIsADeadLetter has Amazon move a marker to the dead-letter queue, because it was received too often.
func TestNoMarkerIsADeadLetter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, old := newWorld(t), newOldService(t)
		s := w.withServices(t, allowPush)
		fifo := func(more ...string) []string { return append(more, "FifoQueue", "true") }
		oldDead := old.create("dead.fifo", fifo()...)
		oldQueue := old.create("q.fifo", fifo("RedrivePolicy", redriveTo("dead.fifo", 1))...)
		var lost atomic.Bool
		lost.Store(true)
		old.faults = func(action string, response http.ResponseWriter, _ func() *httptest.ResponseRecorder) bool {
			return action == "DeleteMessageBatch" && lost.Load() && refuse(response, 400, "AccessDeniedException")
		}
		dead := s.create("dead.fifo", fifo(fed("dead.fifo")...)...)
		here := s.create("q.fifo", fifo(fed("q.fifo", "RedrivePolicy", redriveTo("dead.fifo", 1))...)...)
		s.pushTo(w, old.ServeHTTP)
		s.ok("SendMessage", document{"QueueUrl": here, "MessageBody": "a", "MessageGroupId": "g",
			"MessageDeduplicationId": "a"})
		time.Sleep(10 * time.Minute)
		require.False(t, old.empty(oldDead))
		lost.Store(false)
		time.Sleep(10 * time.Minute)
		require.True(t, old.empty(oldQueue) && old.empty(oldDead))
		require.Equal(t, map[string]int{"a": 1}, s.drain(here))
		require.Empty(t, s.drain(dead))
	})
}

// TestPeopleSeeWhoUsesASource checks what decides whether a move can end.
func TestPeopleSeeWhoUsesASource(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, old := newWorld(t), newOldService(t)
		s := w.withServices(t, allowPush)
		here := s.create("q", sourceURLAttribute, "http://old/"+testAccount+"/q")
		s.pushTo(w, old.ServeHTTP)
		old.ok("SendMessage", document{"QueueUrl": old.url, "MessageBody": "a"})
		time.Sleep(time.Minute)
		require.Contains(t, s.sourceOf(here).Trouble, "ChasquiSourceKey")
		require.False(t, old.empty(old.url), "without a key nothing is fetched")
		s.ok("SetQueueAttributes", document{"QueueUrl": here, "Attributes": document{sourceKeyAttribute: "AKIA:secret"}})
		for range 5 * 60 {
			old.ok("SendMessage", document{"QueueUrl": old.url, "MessageBody": "a"})
			time.Sleep(time.Second)
		}
		view := s.sourceOf(here)
		require.Equal(t, []any{"", int64(0)}, []any{view.Trouble, view.QuietSinceMs})
		require.InDelta(t, 295, view.Fetched, 6, "of the last report")
		require.Less(t, time.Now().UnixMilli()-view.LastArrivalMs, int64(12_000))
		require.InDelta(t, 1, view.PerSecond, 0.2)
		require.Len(t, view.Senders, 1)
		require.Equal(t, testAccount, view.Senders[0].SenderID)
		old.ok("SendMessage", document{"QueueUrl": old.url, "MessageBody": "later", "DelaySeconds": 600})
		time.Sleep(5 * time.Minute)
		view = s.sourceOf(here)
		require.Equal(t, []any{uint64(1), int64(0)}, []any{view.Delayed, view.QuietSinceMs})
		time.Sleep(15 * time.Minute)
		quiet := time.Since(time.UnixMilli(s.sourceOf(here).QuietSinceMs))
		require.Greater(t, quiet, 9*time.Minute)
		require.Less(t, quiet, 11*time.Minute)

		// The frontends share the queues anew every two seconds, and this one has no source then.
		time.Sleep(time.Until(time.Now().Truncate(2 * time.Second).Add(2*time.Second - time.Millisecond)))
		s.ok("SetQueueAttributes", document{"QueueUrl": here, "Attributes": document{sourceURLAttribute: ""}})
		time.Sleep(2 * time.Second) // a long poll ends
		old.ok("SendMessage", document{"QueueUrl": old.url, "MessageBody": "stays"})
		time.Sleep(time.Second)
		require.Equal(t, map[string]int{"stays": 1}, old.drain(old.url), "no other client gets it, not even for a time")
		require.Nil(t, s.sourceOf(here))
		require.Equal(t, map[string]int{"a": 301, "later": 1}, s.drain(here))
	})
}
