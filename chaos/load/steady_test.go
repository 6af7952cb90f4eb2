package load

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// stalling is a server that needs 1 ms for a send and 2 ms for a delivery, and stalls once.
type stalling struct {
	stall  sync.Once
	bodies chan []byte
}

func (s *stalling) Send(due time.Time) (int, error) {
	s.stall.Do(func() { time.Sleep(100 * time.Millisecond) })
	time.Sleep(time.Millisecond)
	s.bodies <- Bodies{Bytes: 100}.Source(0).Append(nil, due)
	return 1, nil
}

func (s *stalling) ReceiveDelete(arrived func(time.Time)) (int, error) {
	select {
	case body := <-s.bodies:
		time.Sleep(2 * time.Millisecond)
		ReadStamp(body, arrived)
		return 1, nil
	case <-time.After(time.Second):
		return 0, nil
	}
}

func (*stalling) Close() {}

// A client that waits for each answer would see one slow request in a thousand.
func TestAStallCountsForEachSendThatItDelays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &stalling{bodies: make(chan []byte, 1000)}
		sent, received := Steady(t.Context(), 5*time.Millisecond, 5*time.Second, []Client{s}, []Client{s, s})
		require.Equal(t, []int{1000, 1000}, []int{sent.Messages, received.Messages})
		ms := time.Millisecond
		require.Equal(t, []time.Duration{ms, 65 * ms, 101 * ms}, []time.Duration{sent.P50, sent.P99, sent.Slowest})
		require.Equal(t, []time.Duration{3 * ms, 103 * ms}, []time.Duration{received.P50, received.Slowest})
	})
}

func TestSendsThatAreNeverMadeCountAsErrors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &stalling{bodies: make(chan []byte, 50_000)}
		sent, _ := Steady(t.Context(), time.Second/50_000, time.Second, []Client{s}, nil)
		require.ErrorIs(t, sent.Err, errOverdue)
		require.Equal(t, 50_000, sent.Messages+sent.Errors)
	})
}
