package connlimit

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/node/nodetest"
)

const (
	share    = 1 << 20
	patience = time.Second
)

// sender is a client that sends a request.
type sender struct {
	*Permit
	dropped bool
}

func newSender(p *Limiter, n byte, bytes int) *sender {
	s := &sender{}
	s.Permit = p.Acquire(customer(n), func() { s.dropped = true })
	s.ExpectProgress(patience)
	s.AddRequestBytes(bytes)
	return s
}

func withMemory(t *testing.T, f func(p *Limiter)) {
	t.Helper()
	clock := nodetest.RealHost(t).Clock
	synctest.Test(t, func(*testing.T) {
		p := New(clock, 1000)
		p.BytesMax = sharesMin * share
		f(p)
	})
}

func TestASourceWithMoreThanItsShareGivesWay(t *testing.T) {
	withMemory(t, func(p *Limiter) {
		var greedy []*sender
		for range sharesMin {
			greedy = append(greedy, newSender(p, 1, share))
			time.Sleep(patience / 100)
		}
		require.True(t, newSender(p, 1, share).dropped, "it has more than its share, and nobody is slow")
		require.False(t, newSender(p, 2, share).dropped)
		require.True(t, greedy[0].dropped)
		require.False(t, greedy[sharesMin-1].dropped)
		require.False(t, newSender(p, 1, alwaysBytes).dropped, "a small request always finds room")
	})
}

// Many addresses that each send a little, and slowly, lock no client out. One that sends much gets nothing from those
// that send little.
func TestSlowSendersGiveWay(t *testing.T) {
	withMemory(t, func(p *Limiter) {
		var slow []*sender
		for n := range byte(64) {
			slow = append(slow, newSender(p, n, share/4))
		}
		require.True(t, newSender(p, 100, share).dropped, "nobody is slow yet")
		time.Sleep(patience + searchPause)
		require.True(t, newSender(p, 100, 2*share).dropped)
		require.False(t, slow[0].dropped)
		require.False(t, newSender(p, 101, share).dropped)
		require.True(t, slow[0].dropped)
	})
}

// Clients without an access key take no memory from those that have one.
func TestAcceptedRequestsHaveRoomOfTheirOwn(t *testing.T) {
	withMemory(t, func(p *Limiter) {
		for n := range byte(sharesMin) {
			newSender(p, n, share)
		}
		require.False(t, p.Full())
		known := newSender(p, 100, alwaysBytes)
		known.SetBusy(Forever)
		require.True(t, known.Accept())
		known.AddResponseBytes(sharesMin*share - alwaysBytes)
		require.False(t, p.Full())
		arriving, accepted := p.Held()
		require.Equal(t, int64(sharesMin*share), arriving)
		require.Equal(t, p.BytesMax, accepted)

		time.Sleep(time.Hour)
		second := newSender(p, 101, 2*alwaysBytes)
		require.False(t, second.dropped, "a slow sender was")
		require.False(t, second.Accept())
		require.False(t, known.dropped, "its request is worked on")
		known.SetBusy(patience) // it takes its answer
		time.Sleep(patience + searchPause)
		third := newSender(p, 102, 2*alwaysBytes)
		require.True(t, third.Accept())
		require.True(t, known.dropped, "it did not take its answer")
		known.Release()
		second.Release()
		third.Release()
		_, accepted = p.Held()
		require.Zero(t, accepted)
	})
}
