package frontend

import (
	"cmp"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/frontend/services/source"
)

// TestAFIFOQueueKeepsItsOrderWhileItMoves has producers that change from the old service to this one while their
// messages wait there, and a source that loses answers.
func TestAFIFOQueueKeepsItsOrderWhileItMoves(t *testing.T) {
	for seed := range uint64(3) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { moveInOrder(t, diceOf(seed, 0)) })
		})
	}
}

// diceOf returns a function that returns random numbers below n, also to several goroutines at a time.
func diceOf(seed1, seed2 uint64) func(n int) int {
	var mu sync.Mutex // guards random
	random := rand.New(rand.NewPCG(seed1, seed2))
	return func(n int) int {
		mu.Lock()
		defer mu.Unlock()
		return random.IntN(n)
	}
}

func moveInOrder(t *testing.T, dice func(n int) int) {
	const groups, messages = 5, 40
	w, old := newWorld(t), newOldService(t)
	s := w.withServices(t, allowPush)
	fifo := []string{"FifoQueue", "true"}
	old.url = old.create("q.fifo", fifo...)
	old.faults = func(_ string, response http.ResponseWriter, serve func() *httptest.ResponseRecorder) bool {
		if dice(8) > 0 {
			return false
		}
		serve()
		response.WriteHeader(http.StatusBadGateway)
		return true
	}
	here := s.create("q.fifo", fed("q.fifo", fifo...)...)
	last, repeats := map[string]int{}, 0
	consume := func() (came int) {
		for _, m := range s.receive(here) {
			body := m["Body"].(string)
			require.False(t, strings.Contains(body, "marker"), body)
			var n int
			group, number, _ := strings.Cut(body, "-")
			_, err := fmt.Sscan(number, &n)
			require.NoError(t, err)
			require.Equal(t, last[group]+1, n, "group %s", group)
			last[group] = n
			s.ok("DeleteMessage", document{"QueueUrl": here, "ReceiptHandle": m["ReceiptHandle"]})
			came++
		}
		return came
	}
	sent := [groups]int{}
	for i := range groups * messages {
		if i == groups*messages/3 { // the source has a backlog when the move begins
			s.pushTo(w, old.ServeHTTP)
		}
		g := dice(groups)
		sent[g]++
		body := fmt.Sprintf("g%d-%d", g, sent[g])
		message := document{"QueueUrl": old.url, "MessageBody": body, "MessageGroupId": fmt.Sprint("g", g),
			"MessageDeduplicationId": body}
		if sent[g] <= 10*g {
			old.ok("SendMessage", message)
		} else {
			if sent[g] == 10*g+1 && g > 0 { // its producer got no answer from the old service for the message before
				repeated := fmt.Sprintf("g%d-%d", g, sent[g]-1)
				s.ok("SendMessage", document{"QueueUrl": here, "MessageBody": repeated, "MessageGroupId": fmt.Sprint("g", g),
					"MessageDeduplicationId": repeated})
				repeats++
			}
			message["QueueUrl"] = here
			s.ok("SendMessage", message)
		}
		consume()
	}
	for range 60 {
		time.Sleep(20 * time.Second)
		for consume() > 0 {
		}
	}
	require.Positive(t, repeats)
	for g := range sent {
		require.Equal(t, sent[g], last[fmt.Sprint("g", g)], "all of group %d", g)
	}
}

// fifoMove is a FIFO queue with a source that is far away, and whose counts are a minute old.
type fifoMove struct {
	*testServer
	old         *oldService
	here, there string
	sent        int
	// requests counts the source's responses. Up to 32 more long polls wait there, as the scheduler has it.
	requests atomic.Int64
}

// newFIFOMove gives both queues the attributes.
func newFIFOMove(t *testing.T, attributes ...string) *fifoMove {
	w := newWorld(t)
	m := &fifoMove{testServer: w.withServices(t, allowPush), old: newOldService(t)}
	attributes = append(attributes, "FifoQueue", "true")
	m.there, m.here = m.old.create("q.fifo", attributes...), m.create("q.fifo", fed("q.fifo", attributes...)...)
	var counts [2]string // the older ones first
	var counted time.Time
	m.old.faults = func(action string, response http.ResponseWriter, serve func() *httptest.ResponseRecorder) bool {
		pause(w, 40*time.Millisecond)
		if action != "GetQueueAttributes" {
			return false
		}
		if time.Since(counted) >= 30*time.Second {
			counts, counted = [2]string{counts[1], serve().Body.String()}, time.Now()
		}
		_, err := response.Write([]byte(cmp.Or(counts[0], counts[1])))
		return err == nil
	}
	m.pushTo(w, func(response http.ResponseWriter, request *http.Request) {
		m.old.ServeHTTP(response, request)
		m.requests.Add(1)
	})
	return m
}

// produce sends here for a time, to some groups in turn.
func (m *fifoMove) produce(d, every time.Duration, groups int) {
	for began := time.Now(); time.Since(began) < d; m.sent++ {
		m.sendTo(m.here, fmt.Sprint(m.sent), fmt.Sprint(m.sent%groups))
		time.Sleep(every)
	}
}

// look does what "chasqui move end" does, while producers go on, and reports whether the source was empty.
func (m *fifoMove) look() bool {
	asked := time.Now().Unix()
	m.set(m.here, "ChasquiSourceLook", fmt.Sprint(asked))
	for m.sourceOf(m.here).Looked != asked {
		require.Less(m.t, time.Now().Unix()-asked, int64(source.EmptyCheckTimeMax/time.Second))
		m.produce(time.Second, time.Second, 8)
	}
	return m.sourceOf(m.here).Empty
}

// sendTo sends a message whose deduplication ID is its body.
func (s *testServer) sendTo(url, body, group string) {
	s.ok("SendMessage", document{"QueueUrl": url, "MessageBody": body, "MessageGroupId": group,
		"MessageDeduplicationId": body})
}

func (s *testServer) set(url, name, value string) {
	s.ok("SetQueueAttributes", document{"QueueUrl": url, "Attributes": document{name: value}})
}

// TestTheMoveOfABusyFIFOQueueEnds has producers that send here all the time, so that there are always markers at the
// source. After the end, consumers there get nothing.
func TestTheMoveOfABusyFIFOQueueEnds(t *testing.T) {
	for _, delay := range []string{"0", "200"} {
		t.Run("delay "+delay, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := newFIFOMove(t, "DelaySeconds", delay)
				m.produce(7*time.Minute, time.Second, 8)
				require.Empty(t, m.sourceOf(m.here).Trouble)
				require.Greater(t, time.Since(time.UnixMilli(m.sourceOf(m.here).IdleSinceMs)), 5*time.Minute)
				require.True(t, m.look())
				m.set(m.here, sourceURLAttribute, "")
				m.produce(time.Minute, time.Second, 8)
				time.Sleep(10 * time.Minute)
				require.Empty(t, m.old.drain(m.there))
				require.Len(t, m.drain(m.here), m.sent)
			})
		})
	}
}

// TestAMoveWaitsForAMessageThatAConsumerKeeps has a consumer at the source that died at its work, and producers here.
// Their markers must not hide its message.
func TestAMoveWaitsForAMessageThatAConsumerKeeps(t *testing.T) {
	for _, groups := range []int{1, 8} {
		t.Run(fmt.Sprint(groups, " groups"), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := newFIFOMove(t)
				m.old.sendTo(m.there, "kept", "old")
				require.Len(t, m.old.receive(m.there, "VisibilityTimeout", 900), 1)
				m.produce(7*time.Minute, time.Second, groups)
				require.Zero(t, m.sourceOf(m.here).QuietSinceMs)
				require.False(t, m.look())
				require.Less(t, time.Since(time.UnixMilli(m.sourceOf(m.here).IdleSinceMs)), time.Minute)
				time.Sleep(time.Minute)
				require.Len(t, m.drain(m.here), m.sent, "the markers go on")
				m.produce(7*time.Minute, time.Second, groups)
				require.True(t, m.look())
				require.Contains(t, m.drain(m.here), "kept")
			})
		})
	}
}

// TestALookEndsByItself has a command that is interrupted when the source was empty.
func TestALookEndsByItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newFIFOMove(t)
		m.produce(time.Minute, time.Second, 8)
		require.True(t, m.look())
		m.produce(source.EmptyCheckTime, time.Second, 8)
		time.Sleep(10 * time.Second)
		require.False(t, m.sourceOf(m.here).Empty)
		require.Len(t, m.drain(m.here), m.sent)
	})
}

// TestALookFindsWhatHasComeSinceTheLastCount has a standard queue whose source delays a message.
func TestALookFindsWhatHasComeSinceTheLastCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, old := newWorld(t), newOldService(t)
		s := w.withServices(t, allowPush)
		here := s.create("q", fed("q")...)
		s.pushTo(w, old.ServeHTTP)
		for _, empty := range []bool{true, false} {
			time.Sleep(6*time.Minute + 10*time.Second)
			if !empty {
				old.ok("SendMessage", document{"QueueUrl": old.url, "MessageBody": "a", "DelaySeconds": 90})
			}
			asked := time.Now().Unix()
			s.set(here, "ChasquiSourceLook", fmt.Sprint(asked))
			time.Sleep(15 * time.Second)
			require.Equal(t, []any{asked, empty}, []any{s.sourceOf(here).Looked, s.sourceOf(here).Empty})
		}
	})
}

// TestAQueueWithoutItsKeyLeavesNothingHidden removes the key while producers send to both queues, as "chasqui move
// back" does. The source gives each message one chance.
func TestAQueueWithoutItsKeyLeavesNothingHidden(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newFIFOMove(t, "DelaySeconds", "3")
		dead := m.old.create("dead.fifo", "FifoQueue", "true")
		m.old.set(m.there, "RedrivePolicy", redriveTo("dead.fifo", 1))
		synctest.Wait() // the frontend is fetching already
		m.old.faults = func(_ string, response http.ResponseWriter, serve func() *httptest.ResponseRecorder) bool {
			answer := serve()
			time.Sleep(300 * time.Millisecond)
			fmt.Fprint(response, answer.Body)
			return true
		}
		var sent []string
		for i := range 100 {
			if sent = append(sent, fmt.Sprint("old-", i)); i == 50 {
				m.set(m.here, sourceKeyAttribute, "")
			}
			m.old.sendTo(m.there, sent[i], "0")
			m.produce(time.Millisecond, 100*time.Millisecond, 1)
		}
		time.Sleep(source.StopTime)
		require.Equal(t, source.ErrNoKey.Error(), m.sourceOf(m.here).Trouble)
		got := slices.DeleteFunc(m.inOrder(m.here), func(body string) bool { return !strings.HasPrefix(body, "old-") })
		require.Equal(t, sent, append(got, m.old.inOrder(m.there)...), "and no marker")
		require.True(t, m.old.empty(dead))
	})
}

// TestMarkersArePaced holds what docs/moving.md says of their price, and that the messages keep up.
func TestMarkersArePaced(t *testing.T) {
	for _, test := range []struct{ perSecond, groups, requests int }{
		{27, 1, 10}, {27, 8, 10}, {27, 10_000, 10}, {200, 20, 10}, {100, 10_000, 31},
	} {
		t.Run(fmt.Sprintf("%+v", test), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const seconds = 20
				m := newFIFOMove(t)
				// The count begins and ends without markers under way. Otherwise it would depend on where it cuts a round.
				time.Sleep(2 * time.Second)
				m.requests.Store(0)
				m.produce(seconds*time.Second, time.Second/time.Duration(test.perSecond), test.groups)
				time.Sleep(3 * time.Second)
				require.Equal(t, "0", m.attribute(m.here, "ApproximateNumberOfMessagesDelayed"))
				require.LessOrEqual(t, int(m.requests.Load()), seconds*test.requests+3, "with the last round")
			})
		})
	}
}

// inOrder receives and deletes all messages, and returns their bodies as they came.
func (s *testServer) inOrder(url string) (got []string) {
	for found := s.receive(url); len(found) > 0; found = s.receive(url) {
		got = append(got, bodies(found)...)
		for _, m := range found {
			s.ok("DeleteMessage", document{"QueueUrl": url, "ReceiptHandle": m["ReceiptHandle"]})
		}
	}
	return got
}

// TestARepeatKeepsItsPlace has a producer that changes its endpoint, and repeats its last sends. The first repeat comes
// before its original, and the second one behind it.
func TestARepeatKeepsItsPlace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, old := newWorld(t), newOldService(t)
		s := w.withServices(t, allowPush)
		there, here := old.create("q.fifo", "FifoQueue", "true"), s.create("q.fifo", fed("q.fifo", "FifoQueue", "true")...)
		for _, body := range []string{"a1", "a2", "other-1"} {
			old.sendTo(there, body, "g")
		}
		s.sendTo(here, "other-2", "g")
		s.sendTo(here, "a1", "g")
		s.pushTo(w, old.ServeHTTP)
		time.Sleep(10 * time.Second)
		s.sendTo(here, "a2", "g")
		s.sendTo(here, "a3", "g")
		time.Sleep(10 * time.Second)
		require.Equal(t, []string{"a1", "a2", "other-1", "other-2", "a3"}, s.inOrder(here))
	})
}

// TestASourceThatDeliversAtMostOnceKeepsItsOrder has one whose answers overtake each other. It locks no groups.
func TestASourceThatDeliversAtMostOnceKeepsItsOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, old, dice := newWorld(t), newOldService(t), diceOf(1, 2)
		s := w.withServices(t, allowPush)
		there := old.create("q.fifo", "FifoQueue", "true", deliveryAttribute, "atMostOnce")
		here := s.create("q.fifo", fed("q.fifo", "FifoQueue", "true")...)
		var sent []string
		for i := range 200 {
			sent = append(sent, fmt.Sprint(i))
			old.sendTo(there, sent[i], "g")
		}
		old.faults = func(_ string, response http.ResponseWriter, serve func() *httptest.ResponseRecorder) bool {
			answer := serve()
			pause(w, time.Duration(dice(500))*time.Millisecond)
			fmt.Fprint(response, answer.Body)
			return true
		}
		s.pushTo(w, old.ServeHTTP)
		time.Sleep(time.Minute)
		require.Equal(t, sent, s.inOrder(here))
	})
}

// TestALostAnswerMakesNoDeadLetter has a source that gives each message one chance. Its answer is lost at once, or the
// connection breaks and the source gets the message for it later.
func TestALostAnswerMakesNoDeadLetter(t *testing.T) {
	for _, late := range []bool{false, true} {
		t.Run(fmt.Sprint("late ", late), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, old := newWorld(t), newOldService(t)
				s := w.withServices(t, allowPush)
				dead := old.create("dead.fifo", "FifoQueue", "true")
				there := old.create("q.fifo", "FifoQueue", "true", "RedrivePolicy", redriveTo("dead.fifo", 1))
				here := s.create("q.fifo", fed("q.fifo", "FifoQueue", "true")...)
				var receives atomic.Int32
				var first []byte
				s.pushTo(w, func(response http.ResponseWriter, r *http.Request) {
					if r.Header.Get("X-Amz-Target") != "AmazonSQS.ReceiveMessage" {
						old.ServeHTTP(response, r)
						return
					}
					switch n := receives.Add(1); {
					case n == 1:
						first, _ = io.ReadAll(r.Body)
						if !late {
							old.sendTo(there, "debit", "g")
							old.send("ReceiveMessage", string(first))
						}
						panic(http.ErrAbortHandler)
					case n == 2 && late:
						old.sendTo(there, "debit", "g")
						old.send("ReceiveMessage", string(first))
						fmt.Fprint(response, "{}")
					default:
						old.ServeHTTP(response, r)
					}
				})
				time.Sleep(30 * time.Second)
				s.sendTo(here, "close", "g")
				time.Sleep(5 * time.Minute)
				require.Equal(t, []string{"debit", "close"}, s.inOrder(here))
				require.True(t, old.empty(dead))
			})
		})
	}
}

// TestAMessageThatCannotBeStoredStopsOnlyItsGroup has one that is too large, between those of other groups.
func TestAMessageThatCannotBeStoredStopsOnlyItsGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, old := newWorld(t), newOldService(t)
		s := w.withServices(t, allowPush)
		there, here := old.create("q.fifo", "FifoQueue", "true"), s.create("q.fifo", fed("q.fifo", "FifoQueue", "true")...)
		for _, body := range []string{"a1", "a-large", "a3", "b1", "c1"} {
			old.sendTo(there, body, body[:1])
		}
		old.faults = func(_ string, response http.ResponseWriter, serve func() *httptest.ResponseRecorder) bool {
			fmt.Fprint(response, strings.Replace(serve().Body.String(), `"Body":"a-large"`,
				`"Body":"`+strings.Repeat("x", 3<<20)+`"`, 1))
			return true
		}
		s.pushTo(w, old.ServeHTTP)
		time.Sleep(time.Minute)
		require.ElementsMatch(t, []string{"a1", "b1", "c1"}, s.inOrder(here))
		require.Contains(t, s.sourceOf(here).Trouble, "stay at the source")
	})
}

// TestASourceFeedsOneQueue has a second queue of the account, and one of another installation, which cannot be refused.
func TestASourceFeedsOneQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newFIFOMove(t)
		same := document{"FifoQueue": "true", sourceURLAttribute: "http://old/" + testAccount + "/q.fifo"}
		require.Contains(t, m.fails("CreateQueue", document{"QueueName": "b.fifo", "Attributes": same}),
			"queue q.fifo has the same source")
		delete(same, "FifoQueue")
		change := document{"QueueUrl": m.create("b.fifo", "FifoQueue", "true"), "Attributes": same}
		require.Contains(t, m.fails("SetQueueAttributes", change), "queue q.fifo has the same source")
		same[sourceURLAttribute], same["ChasquiSourceRegion"] = "http://old/"+testAccount+"/q.fifo", "us-east-1"
		require.Contains(t, m.fails("SetQueueAttributes", change), "queue q.fifo has the same source")
		same["ChasquiSourceRegion"] = "eu-west-1"
		m.ok("SetQueueAttributes", change)

		time.Sleep(time.Second)
		w := newWorld(t)
		other := w.withServices(t, allowPush)
		url := other.create("q.fifo", fed("q.fifo", "FifoQueue", "true")...)
		other.pushTo(w, func(response http.ResponseWriter, r *http.Request) {
			if r.Header.Get("X-Amz-Target") != "AmazonSQS.ReceiveMessage" || !pause(w, time.Minute) {
				m.old.testServer.ServeHTTP(response, r)
			}
		})
		other.sendTo(url, "a", "g")
		time.Sleep(30 * time.Second)
		require.Contains(t, m.sourceOf(m.here).Trouble, "another queue fetches from the source too")
	})
}

// TestASourceThatTakesNoMarkersIsLeftAlone has a key that may only fetch, until it gets the missing right.
func TestASourceThatTakesNoMarkersIsLeftAlone(t *testing.T) {
	for kind, right := range map[string]string{
		"AccessDeniedException": "sqs:SendMessage", "KmsAccessDenied": "kms:GenerateDataKey",
	} {
		t.Run(kind, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { markInVain(t, kind, right) })
		})
	}
}

func markInVain(t *testing.T, kind, right string) {
	w, old := newWorld(t), newOldService(t)
	s := w.withServices(t, allowPush)
	old.create("q.fifo", "FifoQueue", "true")
	var asked atomic.Int32
	var may atomic.Bool
	old.faults = func(action string, response http.ResponseWriter, _ func() *httptest.ResponseRecorder) bool {
		if action != "SendMessageBatch" || may.Load() {
			return false
		}
		asked.Add(1)
		return refuse(response, http.StatusForbidden, kind)
	}
	here := s.create("q.fifo", fed("q.fifo", "FifoQueue", "true")...)
	s.pushTo(w, old.ServeHTTP)
	s.ok("SendMessage", document{"QueueUrl": here, "MessageBody": "a", "MessageGroupId": "g",
		"MessageDeduplicationId": "a"})
	time.Sleep(time.Hour)
	require.Empty(t, s.receive(here))
	require.Contains(t, s.sourceOf(here).Trouble, right)
	require.Less(t, asked.Load(), int32(80))
	may.Store(true)
	time.Sleep(2 * time.Minute)
	require.Len(t, s.receive(here), 1)
	require.Empty(t, s.sourceOf(here).Trouble)
}

// TestTheSourceOfAFIFOQueueIsOne checks which queues can have each other as source.
func TestTheSourceOfAFIFOQueueIsOne(t *testing.T) {
	s := newWorld(t).withServices(t, allowPush)
	for want, attributes := range map[string]document{
		"must both be FIFO queues": {"FifoQueue": "true", sourceURLAttribute: "http://old/1/q"},
		"one partition": {"FifoQueue": "true", sourceURLAttribute: "http://old/1/q.fifo", partitionsAttribute: "2",
			"DeduplicationScope": "messageGroup"},
	} {
		require.Contains(t, s.fails("CreateQueue", document{"QueueName": "q.fifo", "Attributes": attributes}), want)
	}
	require.Contains(t, s.fails("CreateQueue", document{"QueueName": "q",
		"Attributes": document{sourceURLAttribute: "http://old/1/q.fifo"}}), "must both be FIFO queues")
}
