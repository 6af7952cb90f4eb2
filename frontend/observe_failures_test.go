package frontend

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend"
	"chasqui/frontend/frontendtest"
	"chasqui/metadata"
	"chasqui/node/health"
	"chasqui/node/rpc"
)

// Operators are told which queues fail, for how long, and why, but not of a single failure, and of nothing that a
// client did wrong.
func TestFailuresThatClientsFeel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		s := newFailureTracker(w.Host)
		queue := func(name string) queueNamer { return func() (string, string) { return "1", name } }
		problems := func() string {
			var all []string
			for _, p := range w.Host.Problems.Problems() {
				all = append(all, fmt.Sprintf("%s %s: %s", p.Code, p.Subject, p.Text))
			}
			return strings.Join(all, "\n")
		}
		full := &rpc.RemoteError{Code: rpc.CodeOverloaded, Message: "the disk of b is full, so sends are refused"}
		for range 100 {
			s.count(metadata.Sends, queue("a"), nil)
		}
		s.count(metadata.Sends, queue("a"), full)
		time.Sleep(time.Second)
		require.Empty(t, problems(), "SDKs repeat a request")
		for range 3 {
			s.count(metadata.Sends, queue("a"), full)
			s.count(metadata.Receives, queue("b"), backend.ErrUnavailable)
			s.count(metadata.Receives, queue("a"), nil)
			time.Sleep(time.Second)
		}
		require.Equal(t, `receives-fail 1/b: All receives fail: the backend hosts are not responding.
sends-fail 1/a: All sends fail: the disk of b is full, so sends are refused.`, problems())
		require.Equal(t, metadata.Served{{Done: 100, Failed: 4}, {Done: 3, Failed: 3}}, s.recentTotals())

		s.count(metadata.Sends, queue("a"), nil)
		s.count(metadata.Sends, queue("a"), full)
		require.Contains(t, problems(), "sends-fail 1/a: Most sends fail")
		time.Sleep(recoveredAfter)
		s.count(metadata.Sends, queue("a"), nil)
		require.NotContains(t, problems(), "sends-fail", "the queue works again")

		for i := range 2 * failingQueuesMax {
			for range 2 {
				s.count(metadata.Sends, queue(fmt.Sprint("many-", i)), errors.New("a fault"))
				time.Sleep(50 * time.Millisecond)
			}
		}
		require.Contains(t, problems(), "sends-fail : All sends fail: an internal error")
		require.LessOrEqual(t, len(w.Host.Problems.Problems()), failingQueuesMax+1)
		require.Equal(t, health.Critical, health.SendsFail.Severity())
	})
}

// While nothing works, errors are rare, because requests wait for a host until they end.
func TestAFailureHasOneBeginning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		s := newFailureTracker(w.Host)
		for range 4 {
			s.count(metadata.Sends, func() (string, string) { return "1", "a" }, backend.ErrUnavailable)
			time.Sleep(20 * time.Second)
			s.recentTotals()
		}
		require.Equal(t, 80*time.Second, w.Host.Problems.Problems()[0].Age)
	})
}

// A queue that failed once and is not used any more costs the others nothing.
func TestFailuresOfUnusedQueuesAreForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFailureTracker(newWorld(t).Host)
		s.count(metadata.Sends, func() (string, string) { return "1", "deleted" }, backend.ErrUnavailable)
		time.Sleep(time.Minute)
		s.recentTotals()
		s.count(metadata.Sends, func() (string, string) {
			t.Fatal("a request was looked at")
			return "", ""
		}, nil)
	})
}

// Requests that name no queue share one problem, which must not say that all requests fail while others work.
func TestFailuresWithoutAQueueAreNotAllFailures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		c := w.withServices(t)
		topic := c.Topic("CreateTopic", "Name", "events").Get(t, "TopicArn")
		url := c.Create("q")
		frontendtest.Repeat(3*time.Second, func() {
			c.failures.count(metadata.Sends, func() (string, string) { return "", "" }, metadata.ErrUnavailable)
			c.OK("SendMessage", document{"QueueUrl": url, "MessageBody": "a"})
			c.OK("SendMessage", document{"QueueUrl": url, "MessageBody": "b"})
		})
		require.Equal(t, map[string]string{"": "Some sends fail: the metadata hosts are not responding."},
			w.Shown(health.SendsFail))

		w.Mu.Lock()
		w.Unreachable = true
		w.Mu.Unlock()
		frontendtest.Repeat(3*time.Second, func() { c.AskTopic("Publish", "TopicArn", topic, "Message", "m") })
		require.Contains(t, w.Shown(health.SendsFail)[testAccount+"/events"], "All sends fail")
	})
}
