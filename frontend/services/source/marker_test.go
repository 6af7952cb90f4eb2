package source_test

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

	"chasqui/frontend/frontendtest"
	"chasqui/frontend/services/servicetest"
	"chasqui/frontend/services/source"
)

// TestAFIFOQueueKeepsItsOrderWhileItMoves has producers that change from the old service to this one while their
// messages wait there, and a source that loses answers.
func TestAFIFOQueueKeepsItsOrderWhileItMoves(t *testing.T) {
	seeds := uint64(3)
	if testing.Short() {
		seeds = 1
	}
	for seed := range seeds {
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
	w, old := servicetest.NewWorld(t), servicetest.NewOldService(t)
	s := w.WithServices(t, servicetest.AllowPush)
	fifo := []string{"FifoQueue", "true"}
	old.URL = old.Create("q.fifo", fifo...)
	old.Faults = func(_ string, response http.ResponseWriter, serve func() *httptest.ResponseRecorder) bool {
		if dice(8) > 0 {
			return false
		}
		serve()
		response.WriteHeader(http.StatusBadGateway)
		return true
	}
	here := s.Create("q.fifo", servicetest.Fed("q.fifo", fifo...)...)
	last, repeats := map[string]int{}, 0
	consume := func() (came int) {
		for _, m := range s.Receive(here) {
			body := m["Body"].(string)
			require.False(t, strings.Contains(body, "marker"), body)
			var n int
			group, number, _ := strings.Cut(body, "-")
			_, err := fmt.Sscan(number, &n)
			require.NoError(t, err)
			require.Equal(t, last[group]+1, n, "group %s", group)
			last[group] = n
			s.OK("DeleteMessage", document{"QueueUrl": here, "ReceiptHandle": m["ReceiptHandle"]})
			came++
		}
		return came
	}
	sent := [groups]int{}
	for i := range groups * messages {
		if i == groups*messages/3 { // the source has a backlog when the move begins
			s.PushTo(w, old.ServeHTTP)
		}
		g := dice(groups)
		sent[g]++
		body := fmt.Sprintf("g%d-%d", g, sent[g])
		message := document{"QueueUrl": old.URL, "MessageBody": body, "MessageGroupId": fmt.Sprint("g", g),
			"MessageDeduplicationId": body}
		if sent[g] <= 10*g {
			old.OK("SendMessage", message)
		} else {
			if sent[g] == 10*g+1 && g > 0 { // its producer got no answer from the old service for the message before
				repeated := fmt.Sprintf("g%d-%d", g, sent[g]-1)
				s.OK("SendMessage", document{"QueueUrl": here, "MessageBody": repeated, "MessageGroupId": fmt.Sprint("g", g),
					"MessageDeduplicationId": repeated})
				repeats++
			}
			message["QueueUrl"] = here
			s.OK("SendMessage", message)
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
	*servicetest.Server
	old         *servicetest.OldService
	here, there string
	sent        int
	// requests counts the source's responses. Up to 32 more long polls wait there, as the scheduler has it.
	requests atomic.Int64
}

// newFIFOMove gives both queues the attributes.
func newFIFOMove(t *testing.T, attributes ...string) *fifoMove {
	w := servicetest.NewWorld(t)
	m := &fifoMove{Server: w.WithServices(t, servicetest.AllowPush), old: servicetest.NewOldService(t)}
	attributes = append(attributes, "FifoQueue", "true")
	m.there, m.here = m.old.Create("q.fifo", attributes...),
		m.Create("q.fifo", servicetest.Fed("q.fifo", attributes...)...)
	var counts [2]string // the older ones first
	var counted time.Time
	m.old.Faults = func(action string, response http.ResponseWriter, serve func() *httptest.ResponseRecorder) bool {
		w.Pause(40 * time.Millisecond)
		if action != "GetQueueAttributes" {
			return false
		}
		if time.Since(counted) >= 30*time.Second {
			counts, counted = [2]string{counts[1], serve().Body.String()}, time.Now()
		}
		_, err := response.Write([]byte(cmp.Or(counts[0], counts[1])))
		return err == nil
	}
	m.PushTo(w, func(response http.ResponseWriter, request *http.Request) {
		m.old.ServeHTTP(response, request)
		m.requests.Add(1)
	})
	return m
}

// produce sends here for a time, to some groups in turn.
func (m *fifoMove) produce(d, every time.Duration, groups int) {
	for began := time.Now(); time.Since(began) < d; m.sent++ {
		m.SendTo(m.here, fmt.Sprint(m.sent), fmt.Sprint(m.sent%groups))
		time.Sleep(every)
	}
}

// look does what "chasqui move end" does, while producers go on, and reports whether the source was empty.
func (m *fifoMove) look() bool {
	asked := time.Now().Unix()
	m.SetAttribute(m.here, "ChasquiSourceLook", fmt.Sprint(asked))
	for m.SourceOf(m.here).Looked != asked {
		require.Less(m.T, time.Now().Unix()-asked, int64(source.EmptyCheckTimeMax/time.Second))
		m.produce(time.Second, time.Second, 8)
	}
	return m.SourceOf(m.here).Empty
}

// TestTheMoveOfABusyFIFOQueueEnds has producers that send here all the time, so that there are always markers at the
// source. After the end, consumers there get nothing.
func TestTheMoveOfABusyFIFOQueueEnds(t *testing.T) {
	delays := []string{"0", "200"}
	if testing.Short() {
		delays = []string{"200"}
	}
	for _, delay := range delays {
		t.Run("delay "+delay, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := newFIFOMove(t, "DelaySeconds", delay)
				m.produce(7*time.Minute, time.Second, 8)
				require.Empty(t, m.SourceOf(m.here).Trouble)
				require.Greater(t, time.Since(time.UnixMilli(m.SourceOf(m.here).IdleSinceMs)), 5*time.Minute)
				require.True(t, m.look())
				m.SetAttribute(m.here, "ChasquiSourceUrl", "")
				m.produce(time.Minute, time.Second, 8)
				time.Sleep(10 * time.Minute)
				require.Empty(t, m.old.ReceiveAll(m.there))
				require.Len(t, m.ReceiveAll(m.here), m.sent)
			})
		})
	}
}

// TestAMoveWaitsForAMessageThatAConsumerKeeps has a consumer at the source that died at its work, and producers here.
// Their markers must not hide its message.
func TestAMoveWaitsForAMessageThatAConsumerKeeps(t *testing.T) {
	groupCounts := []int{1, 8}
	if testing.Short() {
		groupCounts = []int{8}
	}
	for _, groups := range groupCounts {
		t.Run(fmt.Sprint(groups, " groups"), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := newFIFOMove(t)
				m.old.SendTo(m.there, "kept", "old")
				require.Len(t, m.old.Receive(m.there, "VisibilityTimeout", 900), 1)
				m.produce(7*time.Minute, time.Second, groups)
				require.Zero(t, m.SourceOf(m.here).QuietSinceMs)
				require.False(t, m.look())
				require.Less(t, time.Since(time.UnixMilli(m.SourceOf(m.here).IdleSinceMs)), time.Minute)
				time.Sleep(time.Minute)
				require.Len(t, m.ReceiveAll(m.here), m.sent, "the markers go on")
				m.produce(7*time.Minute, time.Second, groups)
				require.True(t, m.look())
				require.Contains(t, m.ReceiveAll(m.here), "kept")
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
		require.False(t, m.SourceOf(m.here).Empty)
		require.Len(t, m.ReceiveAll(m.here), m.sent)
	})
}

// TestALookFindsWhatHasComeSinceTheLastCount has a standard queue whose source delays a message.
func TestALookFindsWhatHasComeSinceTheLastCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, old := servicetest.NewWorld(t), servicetest.NewOldService(t)
		s := w.WithServices(t, servicetest.AllowPush)
		here := s.Create("q", servicetest.Fed("q")...)
		s.PushTo(w, old.ServeHTTP)
		for _, empty := range []bool{true, false} {
			time.Sleep(6*time.Minute + 10*time.Second)
			if !empty {
				old.OK("SendMessage", document{"QueueUrl": old.URL, "MessageBody": "a", "DelaySeconds": 90})
			}
			asked := time.Now().Unix()
			s.SetAttribute(here, "ChasquiSourceLook", fmt.Sprint(asked))
			time.Sleep(15 * time.Second)
			require.Equal(t, []any{asked, empty}, []any{s.SourceOf(here).Looked, s.SourceOf(here).Empty})
		}
	})
}

// TestAQueueWithoutItsKeyLeavesNothingHidden removes the key while producers send to both queues, as "chasqui move
// back" does. The source gives each message one chance.
func TestAQueueWithoutItsKeyLeavesNothingHidden(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newFIFOMove(t, "DelaySeconds", "3")
		dead := m.old.Create("dead.fifo", "FifoQueue", "true")
		m.old.SetAttribute(m.there, "RedrivePolicy", frontendtest.RedriveTo("dead.fifo", 1))
		synctest.Wait() // the frontend is fetching already
		m.old.Faults = func(_ string, response http.ResponseWriter, serve func() *httptest.ResponseRecorder) bool {
			answer := serve()
			time.Sleep(300 * time.Millisecond)
			fmt.Fprint(response, answer.Body)
			return true
		}
		var sent []string
		for i := range 100 {
			if sent = append(sent, fmt.Sprint("old-", i)); i == 50 {
				m.SetAttribute(m.here, "ChasquiSourceKey", "")
			}
			m.old.SendTo(m.there, sent[i], "0")
			m.produce(time.Millisecond, 100*time.Millisecond, 1)
		}
		time.Sleep(source.StopTime)
		require.Contains(t, m.SourceOf(m.here).Trouble, "set ChasquiSourceKey")
		require.True(t, m.SourceOf(m.here).NoKey)
		got := slices.DeleteFunc(m.InOrder(m.here), func(body string) bool { return !strings.HasPrefix(body, "old-") })
		require.Equal(t, sent, append(got, m.old.InOrder(m.there)...), "and no marker")
		require.True(t, m.old.IsEmpty(dead))
	})
}

// TestMarkersArePaced holds what docs/moving.md says of their price, and that the messages keep up.
func TestMarkersArePaced(t *testing.T) {
	for _, test := range []struct{ perSecond, groups, requests int }{
		{27, 1, 10}, {27, 8, 10}, {27, 10_000, 10}, {200, 20, 10}, {100, 10_000, 31},
	} {
		t.Run(fmt.Sprintf("%+v", test), func(t *testing.T) {
			if testing.Short() && test.perSecond > 27 {
				t.Skip("it sends thousands of messages")
			}
			synctest.Test(t, func(t *testing.T) {
				const seconds = 20
				m := newFIFOMove(t)
				// The count begins and ends without markers under way. Otherwise it would depend on where it cuts a round.
				time.Sleep(2 * time.Second)
				m.requests.Store(0)
				m.produce(seconds*time.Second, time.Second/time.Duration(test.perSecond), test.groups)
				time.Sleep(3 * time.Second)
				require.Equal(t, "0", m.Attribute(m.here, "ApproximateNumberOfMessagesDelayed"))
				require.LessOrEqual(t, int(m.requests.Load()), seconds*test.requests+3, "with the last round")
			})
		})
	}
}

// TestARepeatKeepsItsPlace has a producer that changes its endpoint, and repeats its last sends. The first repeat comes
// before its original, and the second one behind it.
func TestARepeatKeepsItsPlace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, old := servicetest.NewWorld(t), servicetest.NewOldService(t)
		s := w.WithServices(t, servicetest.AllowPush)
		there, here := old.Create("q.fifo", "FifoQueue", "true"),
			s.Create("q.fifo", servicetest.Fed("q.fifo", "FifoQueue", "true")...)
		for _, body := range []string{"a1", "a2", "other-1"} {
			old.SendTo(there, body, "g")
		}
		s.SendTo(here, "other-2", "g")
		s.SendTo(here, "a1", "g")
		s.PushTo(w, old.ServeHTTP)
		time.Sleep(10 * time.Second)
		s.SendTo(here, "a2", "g")
		s.SendTo(here, "a3", "g")
		time.Sleep(10 * time.Second)
		require.Equal(t, []string{"a1", "a2", "other-1", "other-2", "a3"}, s.InOrder(here))
	})
}

// TestASourceThatDeliversAtMostOnceKeepsItsOrder has one whose answers overtake each other. It locks no groups.
func TestASourceThatDeliversAtMostOnceKeepsItsOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, old, dice := servicetest.NewWorld(t), servicetest.NewOldService(t), diceOf(1, 2)
		s := w.WithServices(t, servicetest.AllowPush)
		there := old.Create("q.fifo", "FifoQueue", "true", "ChasquiDelivery", "atMostOnce")
		here := s.Create("q.fifo", servicetest.Fed("q.fifo", "FifoQueue", "true")...)
		var sent []string
		for i := range 200 {
			sent = append(sent, fmt.Sprint(i))
			old.SendTo(there, sent[i], "g")
		}
		old.Faults = func(_ string, response http.ResponseWriter, serve func() *httptest.ResponseRecorder) bool {
			answer := serve()
			w.Pause(time.Duration(dice(500)) * time.Millisecond)
			fmt.Fprint(response, answer.Body)
			return true
		}
		s.PushTo(w, old.ServeHTTP)
		time.Sleep(time.Minute)
		require.Equal(t, sent, s.InOrder(here))
	})
}

// TestALostAnswerMakesNoDeadLetter has a source that gives each message one chance. Its answer is lost at once, or the
// connection breaks and the source gets the message for it later.
func TestALostAnswerMakesNoDeadLetter(t *testing.T) {
	for _, late := range []bool{false, true} {
		t.Run(fmt.Sprint("late ", late), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, old := servicetest.NewWorld(t), servicetest.NewOldService(t)
				s := w.WithServices(t, servicetest.AllowPush)
				dead := old.Create("dead.fifo", "FifoQueue", "true")
				there := old.Create("q.fifo", "FifoQueue", "true", "RedrivePolicy", frontendtest.RedriveTo("dead.fifo", 1))
				here := s.Create("q.fifo", servicetest.Fed("q.fifo", "FifoQueue", "true")...)
				var receives atomic.Int32
				var first []byte
				s.PushTo(w, func(response http.ResponseWriter, r *http.Request) {
					if r.Header.Get("X-Amz-Target") != "AmazonSQS.ReceiveMessage" {
						old.ServeHTTP(response, r)
						return
					}
					switch n := receives.Add(1); {
					case n == 1:
						first, _ = io.ReadAll(r.Body)
						if !late {
							old.SendTo(there, "debit", "g")
							old.Send("ReceiveMessage", string(first))
						}
						panic(http.ErrAbortHandler)
					case n == 2 && late:
						old.SendTo(there, "debit", "g")
						old.Send("ReceiveMessage", string(first))
						fmt.Fprint(response, "{}")
					default:
						old.ServeHTTP(response, r)
					}
				})
				time.Sleep(30 * time.Second)
				s.SendTo(here, "close", "g")
				time.Sleep(5 * time.Minute)
				require.Equal(t, []string{"debit", "close"}, s.InOrder(here))
				require.True(t, old.IsEmpty(dead))
			})
		})
	}
}

// TestAMessageThatCannotBeStoredStopsOnlyItsGroup has one that is too large, between those of other groups.
func TestAMessageThatCannotBeStoredStopsOnlyItsGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, old := servicetest.NewWorld(t), servicetest.NewOldService(t)
		s := w.WithServices(t, servicetest.AllowPush)
		there, here := old.Create("q.fifo", "FifoQueue", "true"),
			s.Create("q.fifo", servicetest.Fed("q.fifo", "FifoQueue", "true")...)
		for _, body := range []string{"a1", "a-large", "a3", "b1", "c1"} {
			old.SendTo(there, body, body[:1])
		}
		old.Faults = func(_ string, response http.ResponseWriter, serve func() *httptest.ResponseRecorder) bool {
			fmt.Fprint(response, strings.Replace(serve().Body.String(), `"Body":"a-large"`,
				`"Body":"`+strings.Repeat("x", 3<<20)+`"`, 1))
			return true
		}
		s.PushTo(w, old.ServeHTTP)
		time.Sleep(time.Minute)
		require.ElementsMatch(t, []string{"a1", "b1", "c1"}, s.InOrder(here))
		require.Contains(t, s.SourceOf(here).Trouble, "remain in the source")
	})
}

// TestASourceFeedsOneQueue has a second queue of the account, and one of another installation, which cannot be refused.
func TestASourceFeedsOneQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newFIFOMove(t)
		same := document{"FifoQueue": "true", "ChasquiSourceUrl": "http://old/" + testAccount + "/q.fifo"}
		require.Contains(t, m.Fails("CreateQueue", document{"QueueName": "b.fifo", "Attributes": same}),
			"queue q.fifo has the same source")
		delete(same, "FifoQueue")
		change := document{"QueueUrl": m.Create("b.fifo", "FifoQueue", "true"), "Attributes": same}
		require.Contains(t, m.Fails("SetQueueAttributes", change), "queue q.fifo has the same source")
		same["ChasquiSourceUrl"], same["ChasquiSourceRegion"] = "http://old/"+testAccount+"/q.fifo", "us-east-1"
		require.Contains(t, m.Fails("SetQueueAttributes", change), "queue q.fifo has the same source")
		same["ChasquiSourceRegion"] = "eu-west-1"
		m.OK("SetQueueAttributes", change)

		time.Sleep(time.Second)
		w := servicetest.NewWorld(t)
		other := w.WithServices(t, servicetest.AllowPush)
		url := other.Create("q.fifo", servicetest.Fed("q.fifo", "FifoQueue", "true")...)
		other.PushTo(w, func(response http.ResponseWriter, r *http.Request) {
			if r.Header.Get("X-Amz-Target") != "AmazonSQS.ReceiveMessage" || !w.Pause(time.Minute) {
				m.old.Server.ServeHTTP(response, r)
			}
		})
		other.SendTo(url, "a", "g")
		time.Sleep(30 * time.Second)
		require.Contains(t, m.SourceOf(m.here).Trouble, "another queue fetches from the source too")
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
	w, old := servicetest.NewWorld(t), servicetest.NewOldService(t)
	s := w.WithServices(t, servicetest.AllowPush)
	old.Create("q.fifo", "FifoQueue", "true")
	var asked atomic.Int32
	var may atomic.Bool
	old.Faults = func(action string, response http.ResponseWriter, _ func() *httptest.ResponseRecorder) bool {
		if action != "SendMessageBatch" || may.Load() {
			return false
		}
		asked.Add(1)
		return refuse(response, http.StatusForbidden, kind)
	}
	here := s.Create("q.fifo", servicetest.Fed("q.fifo", "FifoQueue", "true")...)
	s.PushTo(w, old.ServeHTTP)
	s.OK("SendMessage", document{"QueueUrl": here, "MessageBody": "a", "MessageGroupId": "g",
		"MessageDeduplicationId": "a"})
	time.Sleep(longTime())
	require.Empty(t, s.Receive(here))
	require.Contains(t, s.SourceOf(here).Trouble, right)
	require.Less(t, asked.Load(), int32(20+longTime().Minutes()))
	may.Store(true)
	time.Sleep(2 * time.Minute)
	require.Len(t, s.Receive(here), 1)
	require.Empty(t, s.SourceOf(here).Trouble)
}

// TestTheSourceOfAFIFOQueueIsOne checks which queues can have each other as source.
func TestTheSourceOfAFIFOQueueIsOne(t *testing.T) {
	s := servicetest.NewWorld(t).WithServices(t, servicetest.AllowPush)
	for want, attributes := range map[string]document{
		"must both be FIFO queues": {"FifoQueue": "true", "ChasquiSourceUrl": "http://old/1/q"},
		"one partition": {"FifoQueue": "true", "ChasquiSourceUrl": "http://old/1/q.fifo", "ChasquiPartitions": "2",
			"DeduplicationScope": "messageGroup"},
	} {
		require.Contains(t, s.Fails("CreateQueue", document{"QueueName": "q.fifo", "Attributes": attributes}), want)
	}
	require.Contains(t, s.Fails("CreateQueue", document{"QueueName": "q",
		"Attributes": document{"ChasquiSourceUrl": "http://old/1/q.fifo"}}), "must both be FIFO queues")
}
