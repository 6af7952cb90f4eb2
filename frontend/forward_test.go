package frontend

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend"
	"chasqui/backend/queue"
	"chasqui/metadata/catalog"
)

// forwarded are the attributes of a queue that gives its messages to one of an old service.
func forwarded(name string, more ...string) []string {
	return append([]string{pushURLAttribute, "http://old/" + testAccount + "/" + name, "ChasquiPushFormat", "sqs",
		pushKeyAttribute, "AKIA:secret"}, more...)
}

func TestForwardedMessagesArriveAsTheyWere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		s, old := w.withServices(t, allowPush), newOldService(t)
		s.pushTo(w, old.ServeHTTP)
		const root = "Root=1-5759e988-bd862e3fe1be46a994272793"
		attributes := document{
			"n": document{"DataType": "Number.int", "StringValue": "7"},
			"b": document{"DataType": "Binary.png", "BinaryValue": "AAE="},
		}
		s.ok("SendMessage", document{"QueueUrl": s.create("q", forwarded("q")...), "MessageBody": "<é>\n",
			"MessageGroupId": "g", "MessageAttributes": attributes,
			"MessageSystemAttributes": document{"AWSTraceHeader": document{"DataType": "String", "StringValue": root}}})
		time.Sleep(time.Minute)
		found := old.receive(old.url, "MessageAttributeNames", []string{"All"}, "AttributeNames", []string{"All"})
		require.Equal(t, []string{"<é>\n"}, bodies(found))
		require.Equal(t, attributes, found[0]["MessageAttributes"])
		system := found[0]["Attributes"].(document)
		require.Equal(t, []any{"g", root}, []any{system["MessageGroupId"], system["AWSTraceHeader"]})
		require.True(t, s.empty("http://sqs.test/"+testAccount+"/q"))
	})
}

// TestNoForwardedMessageIsLost forwards to a queue that loses answers, has too much to do, and refuses single messages.
func TestNoForwardedMessageIsLost(t *testing.T) {
	for _, suffix := range []string{"", ".fifo"} {
		t.Run("to q"+suffix, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { forwardDespiteFaults(t, suffix) })
		})
	}
}

func forwardDespiteFaults(t *testing.T, suffix string) {
	const messages = 60
	w := newWorld(t)
	s, old := w.withServices(t, allowPush), newOldService(t)
	dice := diceOf(1, 2)
	fifo := []string{}
	if suffix != "" {
		fifo = []string{"FifoQueue", "true"}
		old.url = old.create("q.fifo", fifo...)
	}
	old.faults = func(action string, response http.ResponseWriter, serve func() *httptest.ResponseRecorder) bool {
		switch n := dice(16); {
		case action != "SendMessageBatch" || n > 2:
			return false
		case n == 0: // the answer is lost
			serve()
			response.WriteHeader(http.StatusBadGateway)
		case n == 1:
			return refuse(response, http.StatusBadRequest, "RequestThrottled")
		default: // the first is refused, and the others are not, which are sent again too
			answer := serve()
			fmt.Fprint(response, strings.Replace(answer.Body.String(), `"Successful":[{"Id":"`,
				`"Failed":[{"Id":"0","Code":"InternalError"}],"Successful":[{"Id":"not-`, 1))
		}
		return true
	}
	s.pushTo(w, old.ServeHTTP)
	url := s.create("q"+suffix, forwarded("q"+suffix, fifo...)...)
	for i := range messages {
		message := document{"QueueUrl": url, "MessageBody": fmt.Sprintf("g%d %d", i%3, i)}
		if suffix != "" {
			message["MessageGroupId"], message["MessageDeduplicationId"] = fmt.Sprintf("g%d", i%3), fmt.Sprint(i)
		}
		s.ok("SendMessage", message)
	}
	time.Sleep(270 * time.Second) // as long as a FIFO queue recognises what comes again
	require.True(t, s.empty(url))
	came, last := map[string]int{}, map[string]int{}
	for {
		found := old.receive(old.url)
		if len(found) == 0 {
			break
		}
		for _, m := range found {
			var group string
			var n int
			_, err := fmt.Sscanf(m["Body"].(string), "%s %d", &group, &n)
			require.NoError(t, err)
			if suffix != "" {
				require.LessOrEqual(t, last[group], n, "the order of a group")
				last[group] = n
			}
			came[m["Body"].(string)]++
			old.ok("DeleteMessage", document{"QueueUrl": old.url, "ReceiptHandle": m["ReceiptHandle"]})
		}
	}
	require.Len(t, came, messages)
	for body, times := range came {
		require.True(t, times == 1 || suffix == "", "%s came %d times", body, times)
	}
}

// TestAFIFOQueueElsewhereRecognisesWhatComesAgain loses the answer to a send. The message must come again within five
// minutes, whatever the queue's visibility timeout is, and however often it was refused before.
func TestAFIFOQueueElsewhereRecognisesWhatComesAgain(t *testing.T) {
	for name, refusals := range map[string]int{"it comes again by itself": 0, "it was refused often": 11} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				s, old := w.withServices(t, allowPush), newOldService(t)
				there := old.create("q.fifo", "FifoQueue", "true")
				var sends atomic.Int64
				old.faults = func(action string, response http.ResponseWriter, serve func() *httptest.ResponseRecorder) bool {
					switch n := int(sends.Load()); {
					case action != "SendMessageBatch":
						return false
					case n < refusals:
						refuse(response, http.StatusBadRequest, "AccessDeniedException")
					case n == refusals:
						serve()
						response.WriteHeader(http.StatusBadGateway)
					default:
						return false
					}
					sends.Add(1)
					return true
				}
				w.refuse = func(_ uint16, command *queue.Command) error { // as if the frontend had died
					if command.Kind == queue.KindVisibility && refusals == 0 {
						return backend.ErrUnavailable
					}
					return nil
				}
				s.pushTo(w, old.ServeHTTP)
				here := s.create("q.fifo", forwarded("q.fifo", "FifoQueue", "true", "VisibilityTimeout", "3600")...)
				s.ok("SendMessage", document{"QueueUrl": here, "MessageBody": "a", "MessageGroupId": "g",
					"MessageDeduplicationId": "a"})
				time.Sleep(5 * time.Hour)
				require.True(t, s.empty(here))
				require.Equal(t, map[string]int{"a": 1}, old.drain(there))
			})
		})
	}
}

// TestABacklogBringsNoForwardedMessageTwice loses the answer to a send, and perhaps the frontend with it. A FIFO queue
// elsewhere must get the messages again before it has forgotten them, however many others wait.
func TestABacklogBringsNoForwardedMessageTwice(t *testing.T) {
	for name, test := range map[string]struct {
		before, meanwhile int // how many messages are sent
		dies              bool
	}{
		"the answer is lost": {before: 1500},
		"the frontend dies":  {before: 400, meanwhile: 1500, dies: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				s, old := w.withServices(t, allowPush), newOldService(t)
				there := old.create("q.fifo", "FifoQueue", "true")
				var sends atomic.Int64
				old.faults = func(action string, response http.ResponseWriter, serve func() *httptest.ResponseRecorder) bool {
					if action != "SendMessageBatch" || !pause(w, 3*time.Second) || sends.Add(1) != 2 {
						return false
					}
					serve()
					response.WriteHeader(http.StatusBadGateway)
					return true
				}
				w.refuse = func(_ uint16, command *queue.Command) error {
					if command.Kind == queue.KindVisibility && test.dies {
						return backend.ErrUnavailable
					}
					return nil
				}
				here := s.create("q.fifo", forwarded("q.fifo", "FifoQueue", "true", "VisibilityTimeout", "3600",
					"ChasquiPushConcurrency", "1")...)
				send := func(i int) {
					s.ok("SendMessage", document{"QueueUrl": here, "MessageBody": fmt.Sprint(i), "MessageGroupId": fmt.Sprint(i),
						"MessageDeduplicationId": fmt.Sprint(i)})
				}
				for i := range test.before {
					send(i)
				}
				s.pushTo(w, old.ServeHTTP)
				for i := range test.meanwhile {
					send(test.before + i)
					time.Sleep(300 * time.Millisecond) // as fast as they are forwarded
				}
				time.Sleep(time.Hour)
				require.True(t, s.empty(here))
				came := old.drain(there)
				require.Len(t, came, test.before+test.meanwhile)
				for body, times := range came {
					require.Equal(t, 1, times, "message %s", body)
				}
			})
		})
	}
}

// TestAQueueElsewhereThatRefusesMakesNoDeadLetters has one that takes nothing for some minutes, and messages that are
// dead letters after two receives.
func TestAQueueElsewhereThatRefusesMakesNoDeadLetters(t *testing.T) {
	for _, kind := range []string{"RequestThrottled", "AccessDeniedException"} {
		t.Run(kind, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				s, old := w.withServices(t, allowPush), newOldService(t)
				there := old.create("q.fifo", "FifoQueue", "true")
				began := time.Now()
				old.faults = func(action string, response http.ResponseWriter, _ func() *httptest.ResponseRecorder) bool {
					return action == "SendMessageBatch" && time.Since(began) < 5*time.Minute &&
						refuse(response, http.StatusBadRequest, kind)
				}
				dead := s.create("dead.fifo", "FifoQueue", "true")
				here := s.create("q.fifo", forwarded("q.fifo", "FifoQueue", "true", "RedrivePolicy", redriveTo("dead.fifo", 2))...)
				s.pushTo(w, old.ServeHTTP)
				for i := range 5 {
					s.ok("SendMessage", document{"QueueUrl": here, "MessageBody": fmt.Sprint(i), "MessageGroupId": "g",
						"MessageDeduplicationId": fmt.Sprint(i)})
				}
				time.Sleep(time.Hour)
				require.Empty(t, s.drain(dead))
				require.Equal(t, []string{"0", "1", "2", "3", "4"}, bodies(old.receive(there)))
			})
		})
	}
}

// TestAQueueThatDeliversOnceIsForwarded has one that loses an answer, and gives its messages to a queue of either kind.
func TestAQueueThatDeliversOnceIsForwarded(t *testing.T) {
	for delivery, times := range map[string]int{catalog.DeliverExactlyOnce: 1, catalog.DeliverAtLeastOnce: 2} {
		t.Run("to "+delivery, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				s, old := w.withServices(t, allowPush), newOldService(t)
				var lost atomic.Bool
				old.faults = func(action string, response http.ResponseWriter, serve func() *httptest.ResponseRecorder) bool {
					if action != "SendMessageBatch" || lost.Swap(true) {
						return false
					}
					serve()
					response.WriteHeader(http.StatusBadGateway)
					return true
				}
				s.pushTo(w, old.ServeHTTP)
				there := old.create("once", deliveryAttribute, delivery)
				url := s.create("once", forwarded("once", deliveryAttribute, catalog.DeliverExactlyOnce)...)
				s.ok("SendMessage", document{"QueueUrl": url, "MessageBody": "a", "MessageDeduplicationId": "d"})
				time.Sleep(time.Minute)
				require.Equal(t, map[string]int{"a": times}, old.drain(there))
				require.True(t, s.empty(url))
			})
		})
	}
}

// TestNothingIsForwardedWithoutAKey has a key that a frontend with another keyring has stored. The queue was forwarded
// before.
func TestNothingIsForwardedWithoutAKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		s, old := w.withServices(t, allowPush), newOldService(t)
		s.pushTo(w, old.ServeHTTP)
		url := s.create("q", forwarded("q")...)
		s.ok("SendMessage", document{"QueueUrl": url, "MessageBody": "a"})
		time.Sleep(time.Minute)
		require.Equal(t, map[string]int{"a": 1}, old.drain(old.url))
		w.change(t, &catalog.Command{Kind: catalog.KindSetAttributes, Account: testAccount, Name: "q",
			Patch: catalog.Patch{Given: []string{"PushKey"}, Values: catalog.Attributes{PushKey: "sealed:AAAA"}}})
		s.ok("SetQueueAttributes", document{"QueueUrl": url, "Attributes": document{"VisibilityTimeout": "60"}})
		s.ok("SendMessage", document{"QueueUrl": url, "MessageBody": "b"})
		time.Sleep(time.Hour)
		require.True(t, old.empty(old.url))
		require.False(t, s.empty(url), "it is still here")
	})
}

func TestWhatCannotBeForwarded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		s, old := w.withServices(t, allowPush), newOldService(t)
		s.pushTo(w, old.ServeHTTP)
		for want, attributes := range map[string][]string{
			"only with an access key": {pushURLAttribute, "http://old/1/q", "ChasquiPushFormat", "sqs"},
			"Only a queue elsewhere":  {pushURLAttribute, "http://old/1/q", pushKeyAttribute, "AKIA:secret"},
			"cannot have a source":    forwarded("q", sourceURLAttribute, "http://old/1/other"),
			"signed with the PushKey": forwarded("q", pushSecretAttribute, "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"),
			"ACCESSKEYID:SECRET":      {pushKeyAttribute, "AKIA"},
		} {
			set := document{}
			for i := 0; i < len(attributes); i += 2 {
				set[attributes[i]] = attributes[i+1]
			}
			require.Contains(t, s.fails("CreateQueue", document{"QueueName": "refused", "Attributes": set}), want)
		}
		// Messages would go round endlessly.
		old.ok("SetQueueAttributes", document{"QueueUrl": old.url, "Attributes": document{pushURLAttribute: "http://here/1/q",
			"ChasquiPushFormat": "sqs", pushKeyAttribute: "AKIA:secret"}})
		url := s.create("q", forwarded("q")...)
		s.ok("SendMessage", document{"QueueUrl": url, "MessageBody": "a"})
		time.Sleep(time.Hour)
		require.Len(t, s.receive(url), 1)
		require.True(t, old.empty(old.url))
	})
}

// TestOnlyAMessageAtFaultBecomesADeadLetterWhileItIsForwarded gives each message one chance here. A frontend dies while
// it forwards, and the other queue is out of order for a long time, and never takes one message.
func TestOnlyAMessageAtFaultBecomesADeadLetterWhileItIsForwarded(t *testing.T) {
	for _, refusal := range []string{"whole", "entry"} {
		t.Run(refusal, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { forwardWithOneChance(t, refusal == "whole") })
		})
	}
}

func forwardWithOneChance(t *testing.T, refusesWhole bool) {
	w, old := newWorld(t), newOldService(t)
	s := w.withServices(t, allowPush)
	there, dead := old.create("q.fifo", "FifoQueue", "true"), s.create("dead.fifo", "FifoQueue", "true")
	here := s.create("q.fifo", forwarded("q.fifo", "FifoQueue", "true", "RedrivePolicy", redriveTo("dead.fifo", 1))...)
	for _, body := range []string{"b1", "a1", "a-bad", "a3", "b2"} {
		s.sendTo(here, body, body[:1])
	}
	dying := s.pushTo(w, func(response http.ResponseWriter, r *http.Request) {
		if r.Header.Get("X-Amz-Target") != "AmazonSQS.SendMessageBatch" || !pause(w, time.Minute) {
			old.ServeHTTP(response, r)
		}
	})
	time.Sleep(5 * time.Second)
	require.Equal(t, "5", s.attribute(here, "ApproximateNumberOfMessagesNotVisible"))
	dying.Close()
	began := time.Now()
	s.pushTo(w, func(response http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		bad, sends := strings.Contains(string(body), "a-bad"), strings.Contains(string(body), "Entries")
		switch {
		case sends && time.Since(began) < 20*time.Minute:
			fmt.Fprint(response, `{"Failed":[{"Id":"0","Code":"KMS.ThrottlingException","SenderFault":true}]}`)
		case bad && refusesWhole:
			refuse(response, http.StatusBadRequest, "InvalidMessageContents")
		default:
			r.Body = io.NopCloser(strings.NewReader(strings.Replace(string(body), `"a-bad"`, `"\u0000"`, 1)))
			r.ContentLength = -1
			old.ServeHTTP(response, r)
		}
	})
	time.Sleep(time.Hour)
	require.Equal(t, []string{"a-bad"}, s.inOrder(dead))
	got := old.inOrder(there)
	slices.SortStableFunc(got, func(a, b string) int { return strings.Compare(a[:1], b[:1]) })
	require.Equal(t, []string{"a1", "a3", "b1", "b2"}, got)
}
