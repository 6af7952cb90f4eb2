package frontend

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/node/level/feature"
)

// TestAMoveThatBeginsAgainStoresNothingTwice ends a move by force while its deletes fail. The source is a chasqui, or
// has receipt handles that say nothing. The first part may be at the level before.
func TestAMoveThatBeginsAgainStoresNothingTwice(t *testing.T) {
	for _, test := range []struct {
		opaque, ends bool
		level        int
	}{{ends: true}, {opaque: true, ends: true}, {level: feature.Sources}, {opaque: true, level: feature.Sources}} {
		t.Run(fmt.Sprintf("%+v", test), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, old := newWorld(t), newOldService(t)
				w.agreed.Store(int64(test.level))
				s := w.withServices(t, allowPush)
				var deletes atomic.Bool
				handler := func(response http.ResponseWriter, r *http.Request) {
					if r.Header.Get("X-Amz-Target") == "AmazonSQS.DeleteMessageBatch" && !deletes.Load() {
						refuse(response, http.StatusServiceUnavailable, "ServiceUnavailable")
					} else if test.opaque {
						withOpaqueHandles(old, response, r)
					} else {
						old.ServeHTTP(response, r)
					}
				}
				here := s.create("q", fed("q")...)
				old.ok("SendMessage", document{"QueueUrl": old.url, "MessageBody": "pay"})
				pusher := s.pushTo(w, handler)
				time.Sleep(30 * time.Second)
				require.Equal(t, map[string]int{"pay": 1}, s.drain(here))
				if test.ends {
					s.set(here, sourceURLAttribute, "")
				}
				time.Sleep(30 * time.Second)
				pusher.Close()
				time.Sleep(30 * time.Second)
				w.agreed.Store(0)
				deletes.Store(true)
				s.ok("SetQueueAttributes", document{"QueueUrl": here, "Attributes": documentOf(fed("q"))})
				s.pushTo(w, handler)
				time.Sleep(5 * time.Minute)
				require.True(t, old.empty(old.url))
				require.Empty(t, s.drain(here))
			})
		})
	}
}

// withOpaqueHandles lets a chasqui answer with receipt handles of another form.
func withOpaqueHandles(old *oldService, response http.ResponseWriter, r *http.Request) {
	const plain, opaque = `"ReceiptHandle":"`, `"ReceiptHandle":"AQEB+`
	body, _ := io.ReadAll(r.Body)
	answer := old.send(strings.TrimPrefix(r.Header.Get("X-Amz-Target"), "AmazonSQS."),
		strings.ReplaceAll(string(body), opaque, plain))
	response.WriteHeader(answer.status)
	fmt.Fprint(response, strings.ReplaceAll(string(answer.body), plain, opaque))
}

func documentOf(pairs []string) document {
	d := document{}
	for i := 0; i < len(pairs); i += 2 {
		d[pairs[i]] = pairs[i+1]
	}
	return d
}

// failTwice lets two consumer groups of a log fail at one message. It returns their dead-letter queue.
func (s *testServer) failTwice(suffix string, attributes ...string) (dead string) {
	dead = s.create("dead"+suffix, attributes...)
	log := s.create("events"+suffix, append(attributes, "ChasquiRetention", "log")...)
	var groups []string
	for _, name := range []string{"bill", "mail"} {
		groups = append(groups, s.create(name+suffix, append(attributes, logAttribute, "events"+suffix, "RedrivePolicy",
			redriveTo("dead"+suffix, 1))...))
	}
	message := document{"QueueUrl": log, "MessageBody": "order 17", "MessageGroupId": "g"}
	if suffix != "" {
		message["MessageDeduplicationId"] = "17"
	}
	s.ok("SendMessage", message)
	for _, url := range groups {
		require.Len(s.t, s.receive(url, "VisibilityTimeout", 0), 1)
		require.Empty(s.t, s.receive(url))
	}
	require.Equal(s.t, "2", s.attribute(dead, "ApproximateNumberOfMessages"))
	return dead
}

// TestTwoMessagesWithOneIDBothMove has them in a dead-letter queue, which is fetched or forwards.
func TestTwoMessagesWithOneIDBothMove(t *testing.T) {
	for suffix, kind := range map[string][]string{"": nil, ".fifo": {"FifoQueue", "true"}} {
		for _, forwards := range []bool{false, true} {
			t.Run(fmt.Sprint("dead", suffix, " forwards ", forwards), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w, old := newWorld(t), newOldService(t)
					s := w.withServices(t, allowPush)
					s.pushTo(w, old.ServeHTTP)
					from, to := old.testServer, s
					if forwards {
						from, to = to, from
					}
					left, arrived := from.failTwice(suffix, kind...), to.create("dead"+suffix, kind...)
					if forwards {
						s.ok("SetQueueAttributes", document{"QueueUrl": left, "Attributes": documentOf(forwarded("dead" + suffix))})
					} else {
						s.ok("SetQueueAttributes", document{"QueueUrl": arrived, "Attributes": documentOf(fed("dead" + suffix))})
					}
					time.Sleep(time.Minute)
					require.True(t, from.empty(left))
					require.Equal(t, map[string]int{"order 17": 2}, to.drain(arrived))
				})
			})
		}
	}
}

// TestADeadLetterIsNotTakenForTheMessageOfAnotherGroup has two consumer groups at the source. One has failed at a
// message, and the other one's message is stored here.
func TestADeadLetterIsNotTakenForTheMessageOfAnotherGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, old := newWorld(t), newOldService(t)
		s := w.withServices(t, allowPush)
		old.failTwice("")
		old.create("ship", logAttribute, "events", startAttribute, "earliest")
		dead := s.create("dead")
		ship := s.create("ship", fed("ship", "RedrivePolicy", redriveTo("dead", 5))...)
		s.pushTo(w, old.ServeHTTP)
		time.Sleep(time.Minute)
		require.Equal(t, map[string]int{"order 17": 1}, s.drain(ship))
		s.ok("SetQueueAttributes", document{"QueueUrl": dead, "Attributes": documentOf(fed("dead"))})
		time.Sleep(time.Minute)
		require.Equal(t, map[string]int{"order 17": 2}, s.drain(dead))
	})
}

// TestAMessageThatComesBackIsStoredAgain moves one to and fro. It keeps its ID.
func TestAMessageThatComesBackIsStoredAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		worlds := [2]*world{newWorld(t), newWorld(t)}
		sides := [2]*testServer{worlds[0].withServices(t, allowPush), worlds[1].withServices(t, allowPush)}
		var url string
		for i, side := range sides {
			url = side.create("q")
			side.pushTo(worlds[i], sides[1-i].ServeHTTP)
		}
		sides[1].ok("SendMessage", document{"QueueUrl": url, "MessageBody": "a"})
		for move := range 5 {
			to := sides[move%2]
			to.ok("SetQueueAttributes", document{"QueueUrl": url, "Attributes": documentOf(fed("q"))})
			time.Sleep(10 * time.Second)
			to.set(url, sourceURLAttribute, "")
			time.Sleep(10 * time.Second)
			require.Equal(t, "1", to.attribute(url, "ApproximateNumberOfMessages"), "move %d", move)
		}
	})
}

// TestTheRegionChoosesTheQueueElsewhere has a service with queues of one name in two regions at one address.
func TestTheRegionChoosesTheQueueElsewhere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		s, regions := w.withServices(t, allowPush), map[string]*oldService{}
		for _, name := range []string{"us-east-1", "eu-west-1"} {
			regions[name] = newOldService(t)
			regions[name].ok("SendMessage", document{"QueueUrl": regions[name].url, "MessageBody": name})
			regions[name].create("back")
		}
		s.pushTo(w, func(response http.ResponseWriter, r *http.Request) {
			regions[strings.Split(r.Header.Get("Authorization"), "/")[2]].ServeHTTP(response, r)
		})
		here := s.create("q", fed("q", "ChasquiSourceRegion", "eu-west-1")...)
		back := s.create("back", forwarded("back", "ChasquiPushRegion", "eu-west-1")...)
		s.ok("SendMessage", document{"QueueUrl": back, "MessageBody": "back"})
		time.Sleep(time.Minute)
		require.Equal(t, map[string]int{"eu-west-1": 1}, s.drain(here))
		require.Equal(t, map[string]int{"back": 1}, regions["eu-west-1"].drain(back))

		s.set(here, "ChasquiSourceRegion", "us-east-1")
		time.Sleep(time.Minute)
		require.Contains(t, s.sourceOf(here).Trouble, "ChasquiSourceKey", "another queue needs its own key")
		s.set(here, sourceURLAttribute, "")
		require.Nil(t, s.attribute(here, "ChasquiSourceRegion"))
	})
}
