package connlimit

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/node/nodetest"
)

func customer(n byte) netip.Prefix {
	return netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 0, 0, n}), 32)
}

func TestNobodyKeepsOthersOut(t *testing.T) {
	clock := nodetest.RealHost(t).Clock
	synctest.Test(t, func(t *testing.T) {
		p := New(clock, 10)
		var dropped []int
		var greedy []*Permit
		for i := range 10 {
			place := p.Acquire(customer(1), func() { dropped = append(dropped, i) })
			require.NotNil(t, place)
			greedy = append(greedy, place)
			time.Sleep(time.Second)
		}
		require.Nil(t, p.Acquire(customer(1), nil), "its own connections may wait for answers")
		require.Empty(t, dropped)
		greedy[0].MarkActive()
		modest := p.Acquire(customer(2), func() { t.Error("a modest client was dropped") })
		require.NotNil(t, modest)
		require.Equal(t, []int{1}, dropped, "the longest silent one")
		greedy[1].Release()
		require.Equal(t, 10, p.Open())

		for n := byte(3); n < 6; n++ {
			require.NotNil(t, p.Acquire(customer(n), func() { t.Error("a modest client was dropped") }))
		}
		require.Equal(t, []int{1, 2, 3, 4}, dropped)
		time.Sleep(quietAfter)
		modest.MarkActive()
		require.NotNil(t, p.Acquire(customer(1), nil), "a silent connection gives way to one of the same customer")
		require.Equal(t, []int{1, 2, 3, 4, 5}, dropped)
	})
}

func TestEqualsDoNotDropOneAnother(t *testing.T) {
	p := New(nodetest.RealHost(t).Clock, 3)
	for n := range byte(3) {
		require.NotNil(t, p.Acquire(customer(n), nil))
	}
	require.Nil(t, p.Acquire(customer(3), nil))
}

func TestDroppedConnectionsAreFewAtATime(t *testing.T) {
	p := New(nodetest.RealHost(t).Clock, 100)
	var dropped []*Permit
	for range 100 {
		var place *Permit
		place = p.Acquire(customer(0), func() { dropped = append(dropped, place) })
	}
	for n := range byte(ClosingMax) {
		require.NotNil(t, p.Acquire(customer(1+n), nil))
	}
	require.Nil(t, p.Acquire(customer(100), nil))
	dropped[0].Release()
	late := p.Acquire(customer(100), nil)
	require.NotNil(t, late)
	late.SetSource(customer(0))
	require.NotContains(t, p.sources, customer(100))
	require.Equal(t, 100, p.Open())
	late.Release()
	require.Equal(t, 99, p.Open())
}
