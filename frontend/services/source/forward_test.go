package source_test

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
	"chasqui/frontend/apierror"
	"chasqui/frontend/frontendtest"
	"chasqui/frontend/protocol"
	"chasqui/frontend/services/servicetest"
	"chasqui/metadata/catalog"
)

func TestForwardedMessagesArriveAsTheyWere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		s, old := w.WithServices(t, servicetest.AllowPush), servicetest.NewOldService(t)
		s.PushTo(w, old.ServeHTTP)
		const root = "Root=1-5759e988-bd862e3fe1be46a994272793"
		attributes := document{
			"n": document{"DataType": "Number.int", "StringValue": "7"},
			"b": document{"DataType": "Binary.png", "BinaryValue": "AAE="},
		}
		s.OK("SendMessage", document{"QueueUrl": s.Create("q", servicetest.Forwarded("q")...), "MessageBody": "<é>\n",
			"MessageGroupId": "g", "MessageAttributes": attributes,
			"MessageSystemAttributes": document{"AWSTraceHeader": document{"DataType": "String", "StringValue": root}}})
		time.Sleep(time.Minute)
		found := old.Receive(old.URL, "MessageAttributeNames", []string{"All"}, "AttributeNames", []string{"All"})
		require.Equal(t, []string{"<é>\n"}, frontendtest.Bodies(found))
		require.Equal(t, attributes, found[0]["MessageAttributes"])
		system := found[0]["Attributes"].(document)
		require.Equal(t, []any{"g", root}, []any{system["MessageGroupId"], system["AWSTraceHeader"]})
		require.True(t, s.IsEmpty("http://sqs.test/"+testAccount+"/q"))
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
	w := servicetest.NewWorld(t)
	s, old := w.WithServices(t, servicetest.AllowPush), servicetest.NewOldService(t)
	dice := diceOf(1, 2)
	fifo := []string{}
	if suffix != "" {
		fifo = []string{"FifoQueue", "true"}
		old.URL = old.Create("q.fifo", fifo...)
	}
	old.Faults = func(action string, response http.ResponseWriter, serve func() *httptest.ResponseRecorder) bool {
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
	s.PushTo(w, old.ServeHTTP)
	url := s.Create("q"+suffix, servicetest.Forwarded("q"+suffix, fifo...)...)
	for i := range messages {
		message := document{"QueueUrl": url, "MessageBody": fmt.Sprintf("g%d %d", i%3, i)}
		if suffix != "" {
			message["MessageGroupId"], message["MessageDeduplicationId"] = fmt.Sprintf("g%d", i%3), fmt.Sprint(i)
		}
		s.OK("SendMessage", message)
	}
	time.Sleep(270 * time.Second) // as long as a FIFO queue recognises what comes again
	require.True(t, s.IsEmpty(url))
	came, last := map[string]int{}, map[string]int{}
	for {
		found := old.Receive(old.URL)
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
			old.OK("DeleteMessage", document{"QueueUrl": old.URL, "ReceiptHandle": m["ReceiptHandle"]})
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
				w := servicetest.NewWorld(t)
				s, old := w.WithServices(t, servicetest.AllowPush), servicetest.NewOldService(t)
				there := old.Create("q.fifo", "FifoQueue", "true")
				var sends atomic.Int64
				old.Faults = func(action string, response http.ResponseWriter, serve func() *httptest.ResponseRecorder) bool {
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
				w.Refuse = func(_ uint16, command *queue.Command) error { // as if the frontend had died
					if command.Kind == queue.KindVisibility && refusals == 0 {
						return backend.ErrUnavailable
					}
					return nil
				}
				s.PushTo(w, old.ServeHTTP)
				here := s.Create("q.fifo", servicetest.Forwarded("q.fifo", "FifoQueue", "true", "VisibilityTimeout", "3600")...)
				s.OK("SendMessage", document{"QueueUrl": here, "MessageBody": "a", "MessageGroupId": "g",
					"MessageDeduplicationId": "a"})
				for end := time.Now().Add(5 * time.Hour); time.Now().Before(end); {
					time.Sleep(10 * time.Minute)
					if testing.Short() && s.IsEmpty(here) {
						break // the rounds of an idle pusher cost CPU time
					}
				}
				require.True(t, s.IsEmpty(here))
				require.Equal(t, map[string]int{"a": 1}, old.ReceiveAll(there))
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
				w := servicetest.NewWorld(t)
				s, old := w.WithServices(t, servicetest.AllowPush), servicetest.NewOldService(t)
				there := old.Create("q.fifo", "FifoQueue", "true")
				var sends atomic.Int64
				old.Faults = func(action string, response http.ResponseWriter, serve func() *httptest.ResponseRecorder) bool {
					if action != "SendMessageBatch" || !w.Pause(3*time.Second) || sends.Add(1) != 2 {
						return false
					}
					serve()
					response.WriteHeader(http.StatusBadGateway)
					return true
				}
				w.Refuse = func(_ uint16, command *queue.Command) error {
					if command.Kind == queue.KindVisibility && test.dies {
						return backend.ErrUnavailable
					}
					return nil
				}
				here := s.Create("q.fifo", servicetest.Forwarded("q.fifo", "FifoQueue", "true", "VisibilityTimeout", "3600",
					"ChasquiPushConcurrency", "1")...)
				send := func(i int) {
					s.OK("SendMessage", document{"QueueUrl": here, "MessageBody": fmt.Sprint(i), "MessageGroupId": fmt.Sprint(i),
						"MessageDeduplicationId": fmt.Sprint(i)})
				}
				for i := range test.before {
					send(i)
				}
				s.PushTo(w, old.ServeHTTP)
				for i := range test.meanwhile {
					send(test.before + i)
					time.Sleep(300 * time.Millisecond) // as fast as they are forwarded
				}
				time.Sleep(longTime())
				require.True(t, s.IsEmpty(here))
				came := old.ReceiveAll(there)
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
				w := servicetest.NewWorld(t)
				s, old := w.WithServices(t, servicetest.AllowPush), servicetest.NewOldService(t)
				there := old.Create("q.fifo", "FifoQueue", "true")
				began := time.Now()
				old.Faults = func(action string, response http.ResponseWriter, _ func() *httptest.ResponseRecorder) bool {
					return action == "SendMessageBatch" && time.Since(began) < 5*time.Minute &&
						refuse(response, http.StatusBadRequest, kind)
				}
				dead := s.Create("dead.fifo", "FifoQueue", "true")
				here := s.Create("q.fifo", servicetest.Forwarded("q.fifo", "FifoQueue", "true",
					"RedrivePolicy", frontendtest.RedriveTo("dead.fifo", 2))...)
				s.PushTo(w, old.ServeHTTP)
				for i := range 5 {
					s.OK("SendMessage", document{"QueueUrl": here, "MessageBody": fmt.Sprint(i), "MessageGroupId": "g",
						"MessageDeduplicationId": fmt.Sprint(i)})
				}
				time.Sleep(time.Hour)
				require.Empty(t, s.ReceiveAll(dead))
				require.Equal(t, []string{"0", "1", "2", "3", "4"}, frontendtest.Bodies(old.Receive(there)))
			})
		})
	}
}

// TestAQueueThatDeliversOnceIsForwarded has one that loses an answer, and gives its messages to a queue of either kind.
func TestAQueueThatDeliversOnceIsForwarded(t *testing.T) {
	for delivery, times := range map[string]int{catalog.DeliverExactlyOnce: 1, catalog.DeliverAtLeastOnce: 2} {
		t.Run("to "+delivery, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := servicetest.NewWorld(t)
				s, old := w.WithServices(t, servicetest.AllowPush), servicetest.NewOldService(t)
				var lost atomic.Bool
				old.Faults = func(action string, response http.ResponseWriter, serve func() *httptest.ResponseRecorder) bool {
					if action != "SendMessageBatch" || lost.Swap(true) {
						return false
					}
					serve()
					response.WriteHeader(http.StatusBadGateway)
					return true
				}
				s.PushTo(w, old.ServeHTTP)
				there := old.Create("once", "ChasquiDelivery", delivery)
				url := s.Create("once", servicetest.Forwarded("once", "ChasquiDelivery", catalog.DeliverExactlyOnce)...)
				s.OK("SendMessage", document{"QueueUrl": url, "MessageBody": "a", "MessageDeduplicationId": "d"})
				time.Sleep(time.Minute)
				require.Equal(t, map[string]int{"a": times}, old.ReceiveAll(there))
				require.True(t, s.IsEmpty(url))
			})
		})
	}
}

// TestNothingIsForwardedWithoutAKey has a key that a frontend with another keyring has stored. The queue was forwarded
// before.
func TestNothingIsForwardedWithoutAKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		s, old := w.WithServices(t, servicetest.AllowPush), servicetest.NewOldService(t)
		s.PushTo(w, old.ServeHTTP)
		url := s.Create("q", servicetest.Forwarded("q")...)
		s.OK("SendMessage", document{"QueueUrl": url, "MessageBody": "a"})
		time.Sleep(time.Minute)
		require.Equal(t, map[string]int{"a": 1}, old.ReceiveAll(old.URL))
		w.Change(t, &catalog.Command{Kind: catalog.KindSetAttributes, Account: testAccount, Name: "q",
			Patch: catalog.Patch{Given: []string{"PushKey"}, Values: catalog.Attributes{PushKey: "sealed:AAAA"}}})
		s.OK("SetQueueAttributes", document{"QueueUrl": url, "Attributes": document{"VisibilityTimeout": "60"}})
		s.OK("SendMessage", document{"QueueUrl": url, "MessageBody": "b"})
		time.Sleep(longTime())
		require.True(t, old.IsEmpty(old.URL))
		require.False(t, s.IsEmpty(url), "it is still here")
	})
}

func TestWhatCannotBeForwarded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		s, old := w.WithServices(t, servicetest.AllowPush), servicetest.NewOldService(t)
		s.PushTo(w, old.ServeHTTP)
		for want, attributes := range map[string][]string{
			"only with an access key": {"ChasquiPushUrl", "http://old/1/q", "ChasquiPushFormat", "sqs"},
			"Only a queue elsewhere":  {"ChasquiPushUrl", "http://old/1/q", "ChasquiPushKey", "AKIA:secret"},
			"cannot have a source":    servicetest.Forwarded("q", "ChasquiSourceUrl", "http://old/1/other"),
			"signed with the PushKey": servicetest.Forwarded("q", "ChasquiPushSecret", "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"),
			"ACCESSKEYID:SECRET":      {"ChasquiPushKey", "AKIA"},
		} {
			set := document{}
			for i := 0; i < len(attributes); i += 2 {
				set[attributes[i]] = attributes[i+1]
			}
			require.Contains(t, s.Fails("CreateQueue", document{"QueueName": "refused", "Attributes": set}), want)
		}
		// Messages would go round endlessly.
		old.OK("SetQueueAttributes", document{"QueueUrl": old.URL, "Attributes": document{"ChasquiPushUrl": "http://here/1/q",
			"ChasquiPushFormat": "sqs", "ChasquiPushKey": "AKIA:secret"}})
		url := s.Create("q", servicetest.Forwarded("q")...)
		s.OK("SendMessage", document{"QueueUrl": url, "MessageBody": "a"})
		time.Sleep(longTime())
		require.Len(t, s.Receive(url), 1)
		require.True(t, old.IsEmpty(old.URL))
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
	w, old := servicetest.NewWorld(t), servicetest.NewOldService(t)
	s := w.WithServices(t, servicetest.AllowPush)
	there, dead := old.Create("q.fifo", "FifoQueue", "true"), s.Create("dead.fifo", "FifoQueue", "true")
	here := s.Create("q.fifo", servicetest.Forwarded("q.fifo", "FifoQueue", "true",
		"RedrivePolicy", frontendtest.RedriveTo("dead.fifo", 1))...)
	for _, body := range []string{"b1", "a1", "a-bad", "a3", "b2"} {
		s.SendTo(here, body, body[:1])
	}
	dying := s.PushTo(w, func(response http.ResponseWriter, r *http.Request) {
		if r.Header.Get("X-Amz-Target") != "AmazonSQS.SendMessageBatch" || !w.Pause(time.Minute) {
			old.ServeHTTP(response, r)
		}
	})
	time.Sleep(5 * time.Second)
	require.Equal(t, "5", s.Attribute(here, "ApproximateNumberOfMessagesNotVisible"))
	dying.Close()
	began := time.Now()
	s.PushTo(w, func(response http.ResponseWriter, r *http.Request) {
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
	require.Equal(t, []string{"a-bad"}, s.InOrder(dead))
	got := old.InOrder(there)
	slices.SortStableFunc(got, func(a, b string) int { return strings.Compare(a[:1], b[:1]) })
	require.Equal(t, []string{"a1", "a3", "b1", "b2"}, got)
}

func TestRefusedMessagesDelayNoOtherForwards(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, old := servicetest.NewWorld(t), servicetest.NewOldService(t)
		s := w.WithServices(t, servicetest.AllowPush)
		here, there := s.Create("q", servicetest.Forwarded("small")...), old.Create("small", "MaximumMessageSize", "1024")
		s.SendCopies(here, strings.Repeat("a", 2000), 300)
		s.SendCopies(here, "good", 1)
		s.PushTo(w, old.ServeHTTP)
		time.Sleep(2 * time.Second)
		require.Equal(t, []string{"good"}, frontendtest.Bodies(old.Receive(there)))
	})
}

func TestAPauseRepeatsNoForwardedMessage(t *testing.T) {
	for _, fault := range []string{"no answer", "unknown outcome", "refusal"} {
		synctest.Test(t, func(t *testing.T) {
			w, old := servicetest.NewWorld(t), servicetest.NewOldService(t)
			s := w.WithServices(t, servicetest.AllowPush)
			there := old.Create("q.fifo", "FifoQueue", "true")
			url := s.Create("q.fifo", append(servicetest.Forwarded("q.fifo"), "FifoQueue", "true")...)
			for _, body := range []string{"a", "b"} {
				s.OK("SendMessage",
					document{"QueueUrl": url, "MessageBody": body, "MessageGroupId": "g", "MessageDeduplicationId": body})
			}
			var works atomic.Bool
			old.Faults = func(action string, response http.ResponseWriter, serve func() *httptest.ResponseRecorder) bool {
				if action != "SendMessageBatch" || works.Load() {
					return false
				}
				answer := apierror.ErrNotDone
				if fault != "refusal" {
					serve()
					answer = apierror.ErrUnknownOutcome
				}
				if fault == "no answer" {
					panic(http.ErrAbortHandler)
				}
				response.Header().Set(protocol.OutcomeHeader, string(answer.Outcome))
				http.Error(response, `{"message":"`+answer.Message+`"}`, http.StatusServiceUnavailable)
				return true
			}
			s.PushTo(w, old.ServeHTTP)
			time.Sleep(10 * time.Second)
			before := old.Attribute(there, "ApproximateNumberOfMessages")
			for _, paused := range []string{"true", "false"} {
				require.Equal(t, before, old.Attribute(there, "ApproximateNumberOfMessages"))
				s.OK("SetQueueAttributes", document{"QueueUrl": url, "Attributes": document{"ChasquiPaused": paused}})
				works.Store(true)
				time.Sleep(10 * time.Minute)
			}
			require.Equal(t, []string{"a", "b"}, frontendtest.Bodies(old.Receive(there)))
		})
	}
}
