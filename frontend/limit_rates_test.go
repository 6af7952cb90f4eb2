package frontend

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend"
	"chasqui/backend/queue"
	"chasqui/frontend/frontendtest"
	"chasqui/frontend/protocol"
	"chasqui/frontend/rates"
	"chasqui/metadata/catalog"
)

const throttled = "Forbidden RequestThrottled: The request was denied due to request throttling."

func TestAnAccountIsThrottledBeforeAnythingIsDone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		s := w.frontend(t)
		s.Create("q")
		s.SetRateLimits(rates.New(w.Host.Clock, frontendtest.Limits{testAccount: {Rate: 2}}))
		s.OK("SendMessage", document{"QueueUrl": "q", "MessageBody": "a"})
		w.Kinds()
		require.Equal(t, throttled, s.Fails("ReceiveMessage", document{"QueueUrl": "q"}))
		require.Equal(t, throttled, s.Fails("SendMessage", document{"QueueUrl": "q", "MessageBody": "a"}))
		require.Equal(t, throttled, s.Fails("CreateQueue", document{"QueueName": "other"}))
		require.Contains(t, s.Fails("DeleteMessage", document{"QueueUrl": "q", "ReceiptHandle": "x"}),
			"ReceiptHandleIsInvalid", "this finishes work")
		require.Empty(t, w.Kinds())
		time.Sleep(time.Second / 2)
		require.Len(t, s.Receive("q"), 1)
	})
}

// Behind an HTTP proxy the addresses of anonymous callers are not known.
func TestAnonymousCallersUseUpTheLimitOfOneAccount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newWorld(t).frontend(t, func(c *Config) { c.BehindHTTPProxy = true })
		s.SetRateLimits(rates.New(s.host.Clock, frontendtest.Limits{"000000000001": {Rate: 2}, "000000000002": {Rate: 2}}))
		action, ok := protocol.ActionNamed("SendMessage")
		require.True(t, ok)
		send := func(account string) error {
			return s.throttle(t.Context(), &caller{queueURLParam: "/" + account + "/q"}, action)
		}
		require.NoError(t, send("000000000001"))
		require.Equal(t, errThrottled, send("000000000001"))
		require.NoError(t, send("000000000002"))
	})
}

// TestTheLimitOfAQueueReachesItsPartitions looks at what a partition is told.
func TestTheLimitOfAQueueReachesItsPartitions(t *testing.T) {
	w := newWorld(t)
	s := w.frontend(t, func(c *Config) { c.FIFOQuota = true })
	s.SetRateLimits(rates.New(w.Host.Clock, frontendtest.Limits{testAccount: {QueueRate: 1000},
		"000000000001": {QueueRate: 100}}))
	for _, c := range []struct {
		record *catalog.Queue
		want   float64
	}{
		{&catalog.Queue{Account: testAccount, Slots: []uint16{0, 1, 2, 3}}, 250.0},
		{&catalog.Queue{Account: testAccount, Slots: []uint16{0}, FIFO: true}, 300.0},
		{&catalog.Queue{Account: "000000000001", Slots: []uint16{0}, FIFO: true}, 100.0},
		{&catalog.Queue{Account: "000000000002", Slots: []uint16{0}}, 0.0},
	} {
		require.Equal(t, c.want, s.partitionRate(c.record))
	}
	w.Refuse = func(uint16, *queue.Command) error { return fmt.Errorf("%w: slot 0", backend.ErrThrottled) }
	s.Create("q")
	require.Equal(t, throttled, s.Fails("SendMessage", document{"QueueUrl": "q", "MessageBody": "a"}))
	require.Equal(t, throttled, s.Fails("ReceiveMessage", document{"QueueUrl": "q"}))
	require.EqualValues(t, 2, s.observer.counters.rateLimited.Of("queue").Load())

	w.Refuse = func(uint16, *queue.Command) error { return backend.CapError("the account has reached its cap") }
	require.Contains(t, s.Fails("SendMessage", document{"QueueUrl": "q", "MessageBody": "a"}), "its cap")
	require.EqualValues(t, 2, s.observer.counters.rateLimited.Of("queue").Load(), "a cap is no rate limit")
	require.Zero(t, s.observer.counters.rateLimited.Of("account").Load())
}

func TestNoAccountTakesMoreThanHalfOfACrowdedFrontend(t *testing.T) {
	l := admission{maxInFlight: 100, maxBusy: 100, accounts: map[string]int64{}}
	priority := protocol.PriorityReceive
	enter := func(account string, n int) (entered int) {
		for range n {
			if l.enter(priority, account) {
				entered++
			}
		}
		return entered
	}
	require.Equal(t, 80, enter("a", 80), "nobody else is there")
	require.Equal(t, 1, enter("b", 1))
	require.Zero(t, enter("a", 10))
	require.Equal(t, 9, enter("b", 100))
	priority = protocol.PriorityDelete
	require.Equal(t, 10, enter("a", 100), "requests that finish work may have the rest")
	priority = protocol.PriorityReceive
	for range 90 {
		l.leave("a")
	}
	require.Equal(t, 60, enter("a", 100), "until 70 are in flight")
	for range 60 {
		l.leave("a")
	}
	for range 10 {
		l.leave("b")
	}
	require.Empty(t, l.accounts)
	require.Zero(t, l.inFlight.Load())
}
