package source_test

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

	"chasqui/backend/queue"
	"chasqui/frontend/frontendtest"
	"chasqui/frontend/services/servicetest"
)

// TestAMoveThatBeginsAgainStoresNothingTwice ends a move by force while its deletes fail. The source is a chasqui, or
// has receipt handles that say nothing. The first part may store no copy IDs, as releases before level 9 did.
func TestAMoveThatBeginsAgainStoresNothingTwice(t *testing.T) {
	for _, test := range []struct{ opaque, ends, noCopyIDs bool }{
		{ends: true}, {opaque: true, ends: true}, {noCopyIDs: true}, {opaque: true, noCopyIDs: true},
	} {
		t.Run(fmt.Sprintf("%+v", test), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, old := servicetest.NewWorld(t), servicetest.NewOldService(t)
				var deletes atomic.Bool
				w.Refuse = func(_ uint16, command *queue.Command) error {
					if test.noCopyIDs && !deletes.Load() && command.Fetch != nil {
						for i := range command.Fetch.Messages {
							command.Fetch.Messages[i].CopyID = queue.Fetched{}.CopyID
						}
					}
					return nil
				}
				s := w.WithServices(t, servicetest.AllowPush)
				handler := func(response http.ResponseWriter, r *http.Request) {
					if r.Header.Get("X-Amz-Target") == "AmazonSQS.DeleteMessageBatch" && !deletes.Load() {
						refuse(response, http.StatusServiceUnavailable, "ServiceUnavailable")
					} else if test.opaque {
						withOpaqueHandles(old, response, r)
					} else {
						old.ServeHTTP(response, r)
					}
				}
				here := s.Create("q", servicetest.Fed("q")...)
				old.OK("SendMessage", document{"QueueUrl": old.URL, "MessageBody": "pay"})
				pusher := s.PushTo(w, handler)
				time.Sleep(30 * time.Second)
				require.Equal(t, map[string]int{"pay": 1}, s.ReceiveAll(here))
				if test.ends {
					s.SetAttribute(here, "ChasquiSourceUrl", "")
				}
				time.Sleep(30 * time.Second)
				pusher.Close()
				time.Sleep(30 * time.Second)
				deletes.Store(true)
				s.OK("SetQueueAttributes", document{"QueueUrl": here, "Attributes": documentOf(servicetest.Fed("q"))})
				s.PushTo(w, handler)
				time.Sleep(5 * time.Minute)
				require.True(t, old.IsEmpty(old.URL))
				require.Empty(t, s.ReceiveAll(here))
			})
		})
	}
}

// withOpaqueHandles lets a chasqui answer with receipt handles of another form.
func withOpaqueHandles(old *servicetest.OldService, response http.ResponseWriter, r *http.Request) {
	const plain, opaque = `"ReceiptHandle":"`, `"ReceiptHandle":"AQEB+`
	body, _ := io.ReadAll(r.Body)
	answer := old.Send(strings.TrimPrefix(r.Header.Get("X-Amz-Target"), "AmazonSQS."),
		strings.ReplaceAll(string(body), opaque, plain))
	response.WriteHeader(answer.Status)
	fmt.Fprint(response, strings.ReplaceAll(string(answer.Body), plain, opaque))
}

func documentOf(pairs []string) document {
	d := document{}
	for i := 0; i < len(pairs); i += 2 {
		d[pairs[i]] = pairs[i+1]
	}
	return d
}

// failTwice lets two consumer groups of a log fail at one message. It returns their dead-letter queue.
func failTwice(s *servicetest.Server, suffix string, attributes ...string) (dead string) {
	dead = s.Create("dead"+suffix, attributes...)
	log := s.Create("events"+suffix, append(attributes, "ChasquiRetention", "log")...)
	var groups []string
	for _, name := range []string{"bill", "mail"} {
		groups = append(groups, s.Create(name+suffix, append(attributes, "ChasquiLog", "events"+suffix, "RedrivePolicy",
			frontendtest.RedriveTo("dead"+suffix, 1))...))
	}
	message := document{"QueueUrl": log, "MessageBody": "order 17", "MessageGroupId": "g"}
	if suffix != "" {
		message["MessageDeduplicationId"] = "17"
	}
	s.OK("SendMessage", message)
	for _, url := range groups {
		require.Len(s.T, s.Receive(url, "VisibilityTimeout", 0), 1)
		require.Empty(s.T, s.Receive(url))
	}
	require.Equal(s.T, "2", s.Attribute(dead, "ApproximateNumberOfMessages"))
	return dead
}

// TestTwoMessagesWithOneIDBothMove has them in a dead-letter queue, which is fetched or forwards.
func TestTwoMessagesWithOneIDBothMove(t *testing.T) {
	for suffix, kind := range map[string][]string{"": nil, ".fifo": {"FifoQueue", "true"}} {
		for _, forwards := range []bool{false, true} {
			t.Run(fmt.Sprint("dead", suffix, " forwards ", forwards), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w, old := servicetest.NewWorld(t), servicetest.NewOldService(t)
					s := w.WithServices(t, servicetest.AllowPush)
					s.PushTo(w, old.ServeHTTP)
					from, to := old.Server, s
					if forwards {
						from, to = to, from
					}
					left, arrived := failTwice(from, suffix, kind...), to.Create("dead"+suffix, kind...)
					if forwards {
						s.OK("SetQueueAttributes", document{"QueueUrl": left,
							"Attributes": documentOf(servicetest.Forwarded("dead" + suffix))})
					} else {
						s.OK("SetQueueAttributes", document{"QueueUrl": arrived,
							"Attributes": documentOf(servicetest.Fed("dead" + suffix))})
					}
					time.Sleep(time.Minute)
					require.True(t, from.IsEmpty(left))
					require.Equal(t, map[string]int{"order 17": 2}, to.ReceiveAll(arrived))
				})
			})
		}
	}
}

// TestADeadLetterIsNotTakenForTheMessageOfAnotherGroup has two consumer groups at the source. One has failed at a
// message, and the other one's message is stored here.
func TestADeadLetterIsNotTakenForTheMessageOfAnotherGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, old := servicetest.NewWorld(t), servicetest.NewOldService(t)
		s := w.WithServices(t, servicetest.AllowPush)
		failTwice(old.Server, "")
		old.Create("ship", "ChasquiLog", "events", "ChasquiStart", "earliest")
		dead := s.Create("dead")
		ship := s.Create("ship", servicetest.Fed("ship", "RedrivePolicy", frontendtest.RedriveTo("dead", 5))...)
		s.PushTo(w, old.ServeHTTP)
		time.Sleep(time.Minute)
		require.Equal(t, map[string]int{"order 17": 1}, s.ReceiveAll(ship))
		s.OK("SetQueueAttributes", document{"QueueUrl": dead, "Attributes": documentOf(servicetest.Fed("dead"))})
		time.Sleep(time.Minute)
		require.Equal(t, map[string]int{"order 17": 2}, s.ReceiveAll(dead))
	})
}

// TestAMessageThatComesBackIsStoredAgain moves one to and fro. It keeps its ID.
func TestAMessageThatComesBackIsStoredAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		worlds := [2]*servicetest.World{servicetest.NewWorld(t), servicetest.NewWorld(t)}
		sides := [2]*servicetest.Server{worlds[0].WithServices(t, servicetest.AllowPush),
			worlds[1].WithServices(t, servicetest.AllowPush)}
		var url string
		for i, side := range sides {
			url = side.Create("q")
			side.PushTo(worlds[i], sides[1-i].ServeHTTP)
		}
		sides[1].OK("SendMessage", document{"QueueUrl": url, "MessageBody": "a"})
		for move := range 5 {
			to := sides[move%2]
			to.OK("SetQueueAttributes", document{"QueueUrl": url, "Attributes": documentOf(servicetest.Fed("q"))})
			time.Sleep(10 * time.Second)
			to.SetAttribute(url, "ChasquiSourceUrl", "")
			time.Sleep(10 * time.Second)
			require.Equal(t, "1", to.Attribute(url, "ApproximateNumberOfMessages"), "move %d", move)
		}
	})
}

// TestTheRegionChoosesTheQueueElsewhere has a service with queues of one name in two regions at one address.
func TestTheRegionChoosesTheQueueElsewhere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		s, regions := w.WithServices(t, servicetest.AllowPush), map[string]*servicetest.OldService{}
		for _, name := range []string{"us-east-1", "eu-west-1"} {
			regions[name] = servicetest.NewOldService(t)
			regions[name].OK("SendMessage", document{"QueueUrl": regions[name].URL, "MessageBody": name})
			regions[name].Create("back")
		}
		s.PushTo(w, func(response http.ResponseWriter, r *http.Request) {
			regions[strings.Split(r.Header.Get("Authorization"), "/")[2]].ServeHTTP(response, r)
		})
		here := s.Create("q", servicetest.Fed("q", "ChasquiSourceRegion", "eu-west-1")...)
		back := s.Create("back", servicetest.Forwarded("back", "ChasquiPushRegion", "eu-west-1")...)
		s.OK("SendMessage", document{"QueueUrl": back, "MessageBody": "back"})
		time.Sleep(time.Minute)
		require.Equal(t, map[string]int{"eu-west-1": 1}, s.ReceiveAll(here))
		require.Equal(t, map[string]int{"back": 1}, regions["eu-west-1"].ReceiveAll(back))

		s.SetAttribute(here, "ChasquiSourceRegion", "us-east-1")
		time.Sleep(time.Minute)
		require.Contains(t, s.SourceOf(here).Trouble, "ChasquiSourceKey", "another queue needs its own key")
		s.SetAttribute(here, "ChasquiSourceUrl", "")
		require.Nil(t, s.Attribute(here, "ChasquiSourceRegion"))
	})
}
