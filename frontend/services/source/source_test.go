package source_test

import (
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

	"github.com/stretchr/testify/require"

	"chasqui/backend"
	"chasqui/backend/queue"
	"chasqui/frontend/frontendtest"
	"chasqui/frontend/policy"
	"chasqui/frontend/services/servicetest"
	"chasqui/node/health"
)

// longTime returns a time in which every retry and timeout has happened several times. It is shorter with -short,
// because each round of the pusher costs CPU time.
func longTime() time.Duration {
	if testing.Short() {
		return 15 * time.Minute
	}
	return time.Hour
}

const testAccount = frontendtest.Account

// document is a JSON object.
type document = map[string]any

func TestSourceAttributes(t *testing.T) {
	const url, key = "https://sqs.eu-central-1.amazonaws.com/111122223333/orders", "AKIAIOSFODNN7EXAMPLE:wJalrXUtnFEMI/K7"
	w := servicetest.NewWorld(t)
	require.Contains(t, w.WithServices(t).Fails("CreateQueue",
		document{"QueueName": "q", "Attributes": document{"ChasquiSourceUrl": url}}), "Push delivery is disabled")
	s := w.WithServices(t, servicetest.AllowPush)
	here := s.Create("q", "ChasquiSourceUrl", " "+url+"\n", "ChasquiSourceKey", key+"\r\n")
	require.Equal(t, here, s.Create("q", "ChasquiSourceUrl", url, "ChasquiSourceKey", key), "the same queue")
	require.Equal(t, url, s.Attribute(here, "ChasquiSourceUrl"))
	require.NotContains(t, s.OK("GetQueueAttributes", document{"QueueUrl": here,
		"AttributeNames": []string{"All", "ChasquiSourceKey"}})["Attributes"], "ChasquiSourceKey")
	record, err := w.GetQueue(t.Context(), testAccount, "q")
	require.NoError(t, err)
	require.NotContains(t, record.Attributes.SourceKey, "wJalr", "it is sealed")
	for _, test := range []struct{ name, value, want string }{
		{"ChasquiSourceUrl", "ftp://shop/", "Give the URL of a server"},
		{"ChasquiSourceUrl", "https://sqs.eu-central-1.amazonaws.com", "Give the URL of a queue"},
		{"ChasquiSourceUrl", url + "?x=y", "Give the URL of a queue"},
		{"ChasquiSourceKey", "AKIAIOSFODNN7EXAMPLE", "ACCESSKEYID:SECRET"},
		{"ChasquiSourceKey", "AKIAIOSFODNN7EXAMPLE:a b", "ACCESSKEYID:SECRET"},
		{"ChasquiSourceKey", "ASIAIOSFODNN7EXAMPLE:wJalrXUtnFEMI", "The key is temporary"},
	} {
		got := s.Fails("SetQueueAttributes", document{"QueueUrl": here, "Attributes": document{test.name: test.value}})
		require.Contains(t, got, test.want)
	}
	require.Contains(t, s.Fails("TagQueue", document{"QueueUrl": here, "Tags": document{"chasqui:SourceKey": key}}),
		"A tag cannot set ChasquiSourceKey")
}

// TestAKeyIsForOneQueueElsewhere checks that no user can use a key that he does not know for another queue, and that no
// tag shows one.
func TestAKeyIsForOneQueueElsewhere(t *testing.T) {
	w := servicetest.NewWorld(t)
	s := w.WithServices(t, servicetest.AllowPush)
	url := s.Create("q", servicetest.Fed("q")...)
	same := "http://old/" + testAccount + "/q"
	for _, kept := range []document{{"VisibilityTimeout": "60"}, {"ChasquiSourceUrl": same}} {
		s.OK("SetQueueAttributes", document{"QueueUrl": url, "Attributes": kept})
		record, err := w.GetQueue(t.Context(), testAccount, "q")
		require.NoError(t, err)
		require.NotEmpty(t, record.Attributes.SourceKey)
	}
	s.OK("SetQueueAttributes", document{"QueueUrl": url,
		"Attributes": document{"ChasquiSourceUrl": "http://old/1/payroll"}})
	record, err := w.GetQueue(t.Context(), testAccount, "q")
	require.NoError(t, err)
	require.Empty(t, record.Attributes.SourceKey)
	pushed := s.Create("pushed", servicetest.Forwarded("q")...)
	require.Contains(t, s.Fails("SetQueueAttributes", document{"QueueUrl": pushed,
		"Attributes": document{"ChasquiPushUrl": "http://old/1/payroll"}}), "only with an access key")
	for _, name := range []string{"PushSecret", "PushKey", "SourceKey"} {
		require.Contains(t, s.Fails("TagQueue", document{"QueueUrl": url, "Tags": document{"chasqui:" + name: "x"}}),
			"A tag cannot set Chasqui"+name)
	}
}

// TestWhoeverSetsASourceMaySend checks that no user brings messages into a queue that he could not send himself.
func TestWhoeverSetsASourceMaySend(t *testing.T) {
	identities, root, ann, _ := servicetest.NewWorld(t).WithSigners(t, servicetest.AllowPush)
	root.May("CreateQueue", document{"QueueName": "q"})
	change := document{"QueueUrl": "http://sqs.test/" + testAccount + "/q",
		"Attributes": document{"ChasquiSourceUrl": "http://old/1/q"}}
	allow := func(actions string) {
		t.Helper()
		parsed, err := policy.Parse(`{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":[`+actions+
			`],"Resource":"*"}}`, policy.OfUser)
		require.NoError(t, err)
		identities.Set(func() { identities.Policies[testAccount+"/ann"] = parsed })
	}
	allow(`"sqs:SetQueueAttributes","sqs:ReceiveMessage","sqs:DeleteMessage"`)
	require.Contains(t, ann.MayNot("SetQueueAttributes", change), "sqs:sendmessage")
	allow(`"sqs:SetQueueAttributes","sqs:SendMessage"`)
	ann.May("SetQueueAttributes", change)
}

// refuse answers with an error of SQS.
func refuse(response http.ResponseWriter, status int, kind string) bool {
	response.WriteHeader(status)
	fmt.Fprintf(response, `{"__type":"com.amazonaws.sqs#%s","message":"a text for the owner of the source"}`, kind)
	return true
}

func TestMessagesOfASourceArriveAsTheyWere(t *testing.T) {
	for _, sealed := range []bool{false, true} {
		t.Run(fmt.Sprint("sealed ", sealed), func(t *testing.T) { moveAMessage(t, sealed) })
	}
}

func moveAMessage(t *testing.T, sealed bool) {
	synctest.Test(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		if !sealed {
			w.Keyring = nil
		}
		s := w.WithServices(t, servicetest.AllowPush)
		old := servicetest.NewOldService(t)
		s.PushTo(w, old.ServeHTTP)
		here := s.Create("q", servicetest.Fed("q")...)
		body := "<a href=\"ä\">\t&amp;\r\n\U0001F600\\u0041</a> "
		sent := old.OK("SendMessage", document{"QueueUrl": old.URL, "MessageBody": body, "MessageGroupId": "customer-7",
			"MessageAttributes": document{
				"text":   document{"DataType": "String.label", "StringValue": "é"},
				"number": document{"DataType": "Number", "StringValue": "1e3"},
				"bytes":  document{"DataType": "Binary.png", "BinaryValue": "AP+A"},
			},
			"MessageSystemAttributes": document{"AWSTraceHeader": document{"DataType": "String", "StringValue": "Root=1-2"}}})
		time.Sleep(time.Second)
		sentMs := time.Now().UnixMilli()
		time.Sleep(time.Minute)
		found := s.Receive(here, "MessageAttributeNames", []string{"All"}, "AttributeNames", []string{"All"})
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
		require.True(t, old.IsEmpty(old.URL))
		w.Mu.Lock()
		defer w.Mu.Unlock()
		var fetched, deleted [][16]byte
		for i := range w.Commands {
			if fetch := w.Commands[i].Fetch; fetch != nil && len(fetch.Messages) > 0 {
				fetched = append(fetched, fetch.Messages[0].MessageID)
			} else if fetch != nil {
				deleted = append(deleted, fetch.DeletedWithCopyID...)
			}
		}
		require.Len(t, fetched, 1)
		require.Contains(t, deleted, fetched[0], "the queue learns that the source has deleted the message")
	})
}

// TestLargeMessagesOfASourceAreStoredApart fetches more at once than a request may send. A slot would not survive it.
func TestLargeMessagesOfASourceAreStoredApart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, old := servicetest.NewWorld(t), servicetest.NewOldService(t)
		s := w.WithServices(t, servicetest.AllowPush)
		for range 5 {
			old.OK("SendMessage", document{"QueueUrl": old.URL, "MessageBody": strings.Repeat("x", 400<<10)})
		}
		here := s.Create("q", servicetest.Fed("q")...)
		s.PushTo(w, old.ServeHTTP)
		time.Sleep(time.Minute)
		require.True(t, old.IsEmpty(old.URL))
		require.Equal(t, "5", s.Attribute(here, "ApproximateNumberOfMessages"))
		w.Mu.Lock()
		defer w.Mu.Unlock()
		for i := range w.Commands {
			if fetch := w.Commands[i].Fetch; fetch != nil {
				require.LessOrEqual(t, len(fetch.Messages), 2)
			}
		}
	})
}

// TestWhatCannotBeStoredStaysAtTheSource has a source with rules of its own. A message that arrives damaged must not be
// lost, and not keep the others out.
func TestWhatCannotBeStoredStaysAtTheSource(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, old := servicetest.NewWorld(t), servicetest.NewOldService(t)
		s := w.WithServices(t, servicetest.AllowPush)
		old.Faults = func(action string, response http.ResponseWriter, _ func() *httptest.ResponseRecorder) bool {
			switch action {
			case "ReceiveMessage":
				w.Pause(time.Second)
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
		here := s.Create("q", servicetest.Fed("q")...)
		s.PushTo(w, old.ServeHTTP)
		time.Sleep(time.Minute)
		found := s.Receive(here, "MessageAttributeNames", []string{"All"}, "AttributeNames", []string{"All"})
		require.Equal(t, []string{"\x01"}, frontendtest.Bodies(found), "once, although its ID is no UUID")
		system := found[0]["Attributes"].(document)
		require.Equal(t, []any{"AROA:ann", "d"}, []any{system["SenderId"], system["MessageDeduplicationId"]})
		require.Contains(t, found[0]["MessageAttributes"], "AWS.x")
		require.Contains(t, s.SourceOf(here).Trouble, "remain in the source")
	})
}

// TestASourceThatDoesNotWaitGetsFewRequests checks a service without long polls.
func TestASourceThatDoesNotWaitGetsFewRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, old := servicetest.NewWorld(t), servicetest.NewOldService(t)
		s := w.WithServices(t, servicetest.AllowPush)
		var asked atomic.Int32
		old.Faults = func(action string, response http.ResponseWriter, _ func() *httptest.ResponseRecorder) bool {
			if action != "ReceiveMessage" {
				return false
			}
			if asked.Add(1) > 1000 { // the clock stands still while requests are answered
				panic("the source is asked without a pause")
			}
			_, err := response.Write([]byte("{}"))
			return err == nil
		}
		s.Create("q", servicetest.Fed("q")...)
		s.PushTo(w, old.ServeHTTP)
		time.Sleep(time.Minute)
		require.Less(t, int(asked.Load()), 70)
	})
}

// TestASlowSourceIsNotMadeSlower has a source that needs longer for each request that it has at the same time.
func TestASlowSourceIsNotMadeSlower(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, old := servicetest.NewWorld(t), servicetest.NewOldService(t)
		s := w.WithServices(t, servicetest.AllowPush)
		var now, most atomic.Int32
		old.Faults = func(action string, _ http.ResponseWriter, _ func() *httptest.ResponseRecorder) bool {
			if action == "ReceiveMessage" {
				n := now.Add(1)
				most.Store(max(n, most.Load()))
				w.Pause(time.Duration(n) * 2 * time.Second)
				now.Add(-1)
			}
			return false
		}
		for range 1000 {
			old.OK("SendMessage", document{"QueueUrl": old.URL, "MessageBody": "a"})
		}
		here := s.Create("q", servicetest.Fed("q")...)
		s.PushTo(w, old.ServeHTTP)
		time.Sleep(10 * time.Minute)
		require.Equal(t, map[string]int{"a": 1000}, s.ReceiveAll(here))
		require.EqualValues(t, 1, most.Load())
	})
}

// TestQueuesNeverFeedEachOther has two queues fetch from each other, which would lose their messages. One of them is
// told first.
func TestQueuesNeverFeedEachOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, there := servicetest.NewWorld(t), servicetest.NewWorld(t)
		s, old := w.WithServices(t, servicetest.AllowPush), there.WithServices(t, servicetest.AllowPush)
		here := s.Create("q", servicetest.Fed("q")...)
		url := old.Create("q")
		s.PushTo(w, old.ServeHTTP)
		old.PushTo(there, s.ServeHTTP)
		for i := range 200 {
			if i == 50 {
				old.OK("SetQueueAttributes", document{"QueueUrl": url, "Attributes": document{
					"ChasquiSourceUrl": "http://new/" + testAccount + "/q", "ChasquiSourceKey": "AKIA:secret"}})
			}
			s.OK("SendMessage", document{"QueueUrl": here, "MessageBody": fmt.Sprint("here", i)})
			old.OK("SendMessage", document{"QueueUrl": url, "MessageBody": fmt.Sprint("there", i)})
			time.Sleep(time.Second)
		}
		time.Sleep(10 * time.Minute)
		require.Contains(t, s.SourceOf(here).Trouble+old.SourceOf(url).Trouble, "has a source itself")
		got := s.ReceiveAll(here)
		maps.Copy(got, old.ReceiveAll(url))
		require.Len(t, got, 400)
	})
}

// TestEveryMessageOfASourceArrivesOnce has a source that refuses, loses answers and forgets deletes, a queue here that
// often cannot store, and frontends that take over from one another.
func TestEveryMessageOfASourceArrivesOnce(t *testing.T) {
	seeds := uint64(5)
	if testing.Short() {
		seeds = 1
	}
	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { moveWithFaults(t, rand.New(rand.NewPCG(seed, 1))) })
		})
	}
}

func moveWithFaults(t *testing.T, random *rand.Rand) {
	const messages = 400
	w, old := servicetest.NewWorld(t), servicetest.NewOldService(t)
	frontends := []*servicetest.Server{w.WithServices(t, servicetest.AllowPush), w.WithServices(t, servicetest.AllowPush)}
	here := frontends[0].Create("q", servicetest.Fed("q")...)
	var mu sync.Mutex // guards the fields below
	calm, full := false, false
	happens := func(chance float64) bool {
		mu.Lock()
		defer mu.Unlock()
		return !calm && random.Float64() < chance
	}
	old.Faults = func(action string, response http.ResponseWriter, serve func() *httptest.ResponseRecorder) bool {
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
	w.Refuse = func(_ uint16, command *queue.Command) error {
		mu.Lock()
		refused := full
		mu.Unlock()
		if command.Kind == queue.KindFetch && (refused || happens(0.2)) {
			return backend.ErrUnavailable
		}
		return nil
	}
	pusher := frontends[0].PushTo(w, old.ServeHTTP)
	for i := range messages {
		old.OK("SendMessage", document{"QueueUrl": old.URL, "MessageBody": fmt.Sprint(i)})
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
			pusher = frontends[i/100%2].PushTo(w, old.ServeHTTP)
		}
	}
	time.Sleep(10 * time.Minute)
	mu.Lock()
	require.False(t, full)
	calm = true
	mu.Unlock()
	time.Sleep(10 * time.Minute)
	require.True(t, old.IsEmpty(old.URL))
	got := frontends[0].ReceiveAll(here)
	require.Len(t, got, messages)
	for body, times := range got {
		require.Equal(t, 1, times, "message %s", body)
	}
	require.Empty(t, w.Host.Problems.Problems())
}

// TestNothingIsReceivedThatCannotBeStored checks that a queue without a leader here brings no message at the source
// nearer to its dead-letter queue.
func TestNothingIsReceivedThatCannotBeStored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, old := servicetest.NewWorld(t), servicetest.NewOldService(t)
		s := w.WithServices(t, servicetest.AllowPush)
		var away atomic.Bool
		w.Refuse = func(_ uint16, command *queue.Command) error {
			if command.Kind == queue.KindFetch && away.Load() {
				return fmt.Errorf("%w: slot 0: call 10.0.0.7:9360", backend.ErrUnavailable)
			}
			return nil
		}
		here := s.Create("q", servicetest.Fed("q")...)
		s.PushTo(w, old.ServeHTTP)
		time.Sleep(time.Minute)
		away.Store(true)
		for range 50 {
			old.OK("SendMessage", document{"QueueUrl": old.URL, "MessageBody": "patient"})
		}
		time.Sleep(longTime())
		require.Contains(t, s.SourceOf(here).Trouble, "unavailable")
		require.Equal(t, health.SourceFails, w.Host.Problems.Problems()[0].Code)
		require.NotContains(t, w.Host.Problems.Problems()[0].Text+s.SourceOf(here).Trouble, "10.0.0.7")
		received := 0
		for _, m := range old.Receive(old.URL, "AttributeNames", []string{"All"}, "VisibilityTimeout", 0) {
			if m["Attributes"].(document)["ApproximateReceiveCount"] != "1" {
				received++
			}
		}
		require.LessOrEqual(t, received, 10, "a single receive was under way")
		away.Store(false)
		time.Sleep(10 * time.Minute)
		require.Equal(t, map[string]int{"patient": 50}, s.ReceiveAll(here))
		require.Empty(t, w.Host.Problems.Problems())
	})
}

// TestASourceThatRefusesIsAProblem checks each cause that Amazon has: people learn of it, it costs few requests, and it
// ends by itself.
func TestASourceThatRefusesIsAProblem(t *testing.T) {
	minutes := 60
	if testing.Short() {
		minutes = 5
	}
	for _, test := range []struct {
		status                  int
		only, kind, date, cause string
	}{
		{400, "", "AccessDeniedException", "", "needs sqs:ReceiveMessage"},
		{400, "DeleteMessageBatch", "AccessDeniedException", "", "sqs:DeleteMessage"},
		{400, "GetQueueAttributes", "AccessDeniedException", "", "sqs:GetQueueAttributes"},
		{400, "", "QueueDoesNotExist", "", "does not exist"},
		{400, "", "UnrecognizedClientException", "", "is unknown to the remote service"},
		{400, "", "ExpiredTokenException", "", "has expired"},
		{400, "", "InvalidSignatureException", "", "region"},
		{400, "", "InvalidSignatureException", "Fri, 31 Dec 1999 12:00:00 GMT", "this frontend's clock"},
		{403, "ReceiveMessage", "OverLimit", "", "120,000"},
		{400, "", "ThrottlingException", "", "is throttling"},
		{400, "", "KmsDisabled", "", "KMS key"},
		{500, "", "", "", "status 500"},
		{404, "", "", "", "status 404"},
		{0, "", "", "", "cannot be reached"},
		{200, "", "", "", "does not speak the SQS API"},
	} {
		t.Run(test.kind+test.only+test.date, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, old := servicetest.NewWorld(t), servicetest.NewOldService(t)
				s := w.WithServices(t, servicetest.AllowPush)
				var broken atomic.Bool
				var asked atomic.Int32
				old.Faults = func(action string, response http.ResponseWriter, _ func() *httptest.ResponseRecorder) bool {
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
				here := s.Create("q", servicetest.Fed("q")...)
				for range 100 {
					old.OK("SendMessage", document{"QueueUrl": old.URL, "MessageBody": "a"})
				}
				s.PushTo(w, old.ServeHTTP)
				time.Sleep(5 * time.Minute)
				asked.Store(0)
				time.Sleep(time.Duration(minutes) * time.Minute)
				require.Contains(t, s.SourceOf(here).Trouble, test.cause)
				problems := w.Host.Problems.Problems()
				require.Len(t, problems, 1)
				require.Equal(t, []string{testAccount + "/q", s.SourceOf(here).Trouble}, []string{problems[0].Subject,
					problems[0].Text})
				require.Less(t, int(asked.Load()), 5*minutes, "requests in %d minutes", minutes)
				broken.Store(false)
				time.Sleep(5 * time.Minute)
				require.Equal(t, map[string]int{"a": 100}, s.ReceiveAll(here))
				require.Empty(t, w.Host.Problems.Problems())
				require.Empty(t, s.SourceOf(here).Trouble)
			})
		})
	}
}

// TestADeadLetterQueueOfASourceBringsNothingTwice has Amazon move a message that is stored here to its dead-letter
// queue, because the delete never came. Another message has been there before.
func TestADeadLetterQueueOfASourceBringsNothingTwice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, old := servicetest.NewWorld(t), servicetest.NewOldService(t)
		s := w.WithServices(t, servicetest.AllowPush)
		oldDead := old.Create("dead")
		old.OK("SetQueueAttributes", document{"QueueUrl": old.URL,
			"Attributes": document{"RedrivePolicy": frontendtest.RedriveTo("dead", 1)}})
		old.OK("SendMessage", document{"QueueUrl": old.URL, "MessageBody": "failed"})
		require.Len(t, old.Receive(old.URL, "VisibilityTimeout", 0), 1)
		require.Empty(t, old.Receive(old.URL))
		var lost atomic.Bool
		lost.Store(true)
		old.Faults = func(action string, response http.ResponseWriter, _ func() *httptest.ResponseRecorder) bool {
			return action == "DeleteMessageBatch" && lost.Load() && refuse(response, 400, "AccessDeniedException")
		}
		dead := s.Create("dead", servicetest.Fed("dead")...)
		here := s.Create("q", servicetest.Fed("q", "RedrivePolicy", frontendtest.RedriveTo("dead", 1))...)
		s.PushTo(w, old.ServeHTTP)
		old.OK("SendMessage", document{"QueueUrl": old.URL, "MessageBody": "stored"})
		time.Sleep(10 * time.Minute)
		lost.Store(false)
		time.Sleep(10 * time.Minute)
		require.True(t, old.IsEmpty(old.URL) && old.IsEmpty(oldDead))
		require.Equal(t, map[string]int{"stored": 1}, s.ReceiveAll(here))
		found := s.Receive(dead, "AttributeNames", []string{"All"}, "VisibilityTimeout", 0)
		require.Equal(t, frontendtest.ARNOf("q"), found[0]["Attributes"].(document)["DeadLetterQueueSourceArn"])
		require.Equal(t, map[string]int{"failed": 1}, s.ReceiveAll(dead))
	})
}

// TestNoMarkerIsADeadLetter has Amazon move a marker to the dead-letter queue, because it was received too often.
func TestNoMarkerIsADeadLetter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, old := servicetest.NewWorld(t), servicetest.NewOldService(t)
		s := w.WithServices(t, servicetest.AllowPush)
		fifo := func(more ...string) []string { return append(more, "FifoQueue", "true") }
		oldDead := old.Create("dead.fifo", fifo()...)
		oldQueue := old.Create("q.fifo", fifo("RedrivePolicy", frontendtest.RedriveTo("dead.fifo", 1))...)
		var lost atomic.Bool
		lost.Store(true)
		old.Faults = func(action string, response http.ResponseWriter, _ func() *httptest.ResponseRecorder) bool {
			return action == "DeleteMessageBatch" && lost.Load() && refuse(response, 400, "AccessDeniedException")
		}
		dead := s.Create("dead.fifo", fifo(servicetest.Fed("dead.fifo")...)...)
		here := s.Create("q.fifo",
			fifo(servicetest.Fed("q.fifo", "RedrivePolicy", frontendtest.RedriveTo("dead.fifo", 1))...)...)
		s.PushTo(w, old.ServeHTTP)
		s.OK("SendMessage", document{"QueueUrl": here, "MessageBody": "a", "MessageGroupId": "g",
			"MessageDeduplicationId": "a"})
		time.Sleep(10 * time.Minute)
		require.False(t, old.IsEmpty(oldDead))
		lost.Store(false)
		time.Sleep(10 * time.Minute)
		require.True(t, old.IsEmpty(oldQueue) && old.IsEmpty(oldDead))
		require.Equal(t, map[string]int{"a": 1}, s.ReceiveAll(here))
		require.Empty(t, s.ReceiveAll(dead))
	})
}

// TestPeopleSeeWhoUsesASource checks what decides whether a move can end.
func TestPeopleSeeWhoUsesASource(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, old := servicetest.NewWorld(t), servicetest.NewOldService(t)
		s := w.WithServices(t, servicetest.AllowPush)
		here := s.Create("q", "ChasquiSourceUrl", "http://old/"+testAccount+"/q")
		s.PushTo(w, old.ServeHTTP)
		old.OK("SendMessage", document{"QueueUrl": old.URL, "MessageBody": "a"})
		time.Sleep(time.Minute)
		require.Contains(t, s.SourceOf(here).Trouble, "ChasquiSourceKey")
		require.False(t, old.IsEmpty(old.URL), "without a key nothing is fetched")
		s.OK("SetQueueAttributes", document{"QueueUrl": here, "Attributes": document{"ChasquiSourceKey": "AKIA:secret"}})
		for range 5 * 60 {
			old.OK("SendMessage", document{"QueueUrl": old.URL, "MessageBody": "a"})
			time.Sleep(time.Second)
		}
		view := s.SourceOf(here)
		require.Equal(t, []any{"", int64(0)}, []any{view.Trouble, view.QuietSinceMs})
		require.InDelta(t, 295, view.Fetched, 6, "of the last report")
		require.Less(t, time.Now().UnixMilli()-view.LastArrivalMs, int64(12_000))
		require.InDelta(t, 1, view.PerSecond, 0.2)
		require.Len(t, view.Senders, 1)
		require.Equal(t, testAccount, view.Senders[0].SenderID)
		old.OK("SendMessage", document{"QueueUrl": old.URL, "MessageBody": "later", "DelaySeconds": 600})
		time.Sleep(5 * time.Minute)
		view = s.SourceOf(here)
		require.Equal(t, []any{uint64(1), int64(0)}, []any{view.Delayed, view.QuietSinceMs})
		time.Sleep(15 * time.Minute)
		quiet := time.Since(time.UnixMilli(s.SourceOf(here).QuietSinceMs))
		require.Greater(t, quiet, 9*time.Minute)
		require.Less(t, quiet, 11*time.Minute)

		// The frontends share the queues anew every two seconds, and this one has no source then.
		time.Sleep(time.Until(time.Now().Truncate(2 * time.Second).Add(2*time.Second - time.Millisecond)))
		s.OK("SetQueueAttributes", document{"QueueUrl": here, "Attributes": document{"ChasquiSourceUrl": ""}})
		time.Sleep(2 * time.Second) // a long poll ends
		old.OK("SendMessage", document{"QueueUrl": old.URL, "MessageBody": "stays"})
		time.Sleep(time.Second)
		require.Equal(t, map[string]int{"stays": 1}, old.ReceiveAll(old.URL), "no other client gets it, not even for a time")
		require.Nil(t, s.SourceOf(here))
		require.Equal(t, map[string]int{"a": 301, "later": 1}, s.ReceiveAll(here))
	})
}
