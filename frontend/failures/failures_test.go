package failures

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/metadata"
	"chasqui/node/health"
	"chasqui/node/nodetest"
)

const silent = "the backend hosts are not responding"

func queue(name string) func() (string, string) { return func() (string, string) { return "1", name } }

// Operators are told which queues fail, for how long, and why, but not of a single failure, and of nothing that a
// client did wrong.
func TestFailuresThatClientsFeel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		host := nodetest.RealHost(t)
		s := New(host)
		problems := func() string {
			var all []string
			for _, p := range host.Problems.Problems() {
				all = append(all, fmt.Sprintf("%s %s: %s", p.Code, p.Subject, p.Text))
			}
			return strings.Join(all, "\n")
		}
		const full = "the disk of b is full, so sends are refused"
		for range 100 {
			s.Count(metadata.Sends, queue("a"), "")
		}
		s.Count(metadata.Sends, queue("a"), full)
		time.Sleep(time.Second)
		require.Empty(t, problems(), "SDKs repeat a request")
		for range 3 {
			s.Count(metadata.Sends, queue("a"), full)
			s.Count(metadata.Receives, queue("b"), silent)
			s.Count(metadata.Receives, queue("a"), "")
			time.Sleep(time.Second)
		}
		require.Equal(t, `receives-fail 1/b: All receives fail: the backend hosts are not responding.
sends-fail 1/a: All sends fail: the disk of b is full, so sends are refused.`, problems())
		require.Equal(t, metadata.Served{{Done: 100, Failed: 4}, {Done: 3, Failed: 3}}, s.Served())

		s.Count(metadata.Sends, queue("a"), "")
		s.Count(metadata.Sends, queue("a"), full)
		require.Contains(t, problems(), "sends-fail 1/a: Most sends fail")
		time.Sleep(recoveredAfter)
		s.Count(metadata.Sends, queue("a"), "")
		require.NotContains(t, problems(), "sends-fail", "the queue works again")

		for i := range 2 * failingQueuesMax {
			for range 2 {
				s.Count(metadata.Sends, queue(fmt.Sprint("many-", i)), "an internal error")
				time.Sleep(50 * time.Millisecond)
			}
		}
		require.Contains(t, problems(), "sends-fail : All sends fail: an internal error")
		require.LessOrEqual(t, len(host.Problems.Problems()), failingQueuesMax+1)
		require.Equal(t, health.Critical, health.SendsFail.Severity())
	})
}

// While nothing works, errors are rare, because requests wait for a host until they end.
func TestAFailureHasOneBeginning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		host := nodetest.RealHost(t)
		s := New(host)
		for range 4 {
			s.Count(metadata.Sends, func() (string, string) { return "1", "a" }, silent)
			time.Sleep(20 * time.Second)
			s.Served()
		}
		require.Equal(t, 80*time.Second, host.Problems.Problems()[0].Age)
	})
}

// A queue that failed once and is not used any more costs the others nothing.
func TestFailuresOfUnusedQueuesAreForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(nodetest.RealHost(t))
		s.Count(metadata.Sends, func() (string, string) { return "1", "deleted" }, silent)
		time.Sleep(time.Minute)
		s.Served()
		s.Count(metadata.Sends, func() (string, string) {
			t.Fatal("a request was looked at")
			return "", ""
		}, "")
	})
}
