package push

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/node/nodetest"
)

// cutOffDuty returns the duty of a frontend whose probe has failed.
func cutOffDuty(t *testing.T) *Duty {
	d := &Duty{pusher: &Pusher{host: nodetest.RealHost(t)}, ctx: t.Context()}
	d.unreached = errors.New("no route")
	return d
}

func TestADutyMovesAlthoughTwoSuccessorsTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := cutOffDuty(t)
		began := time.Now()
		for round := 0; !d.state().moved; round++ {
			require.Less(t, time.Since(began), verdictMax)
			d.setClaim(claim{next: []string{"a", "b"}[round%2]})
			d.state()
			time.Sleep(time.Second)
		}
		require.Greater(t, time.Since(began), handOverTime, "one of them must have had the time to decline")
	})
}

func TestEachDeclineGivesTheSuccessorsTheirFullTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := cutOffDuty(t)
		offer := func(c claim, duration time.Duration) (moved bool) {
			d.setClaim(c)
			d.state()
			time.Sleep(duration)
			return d.state().moved
		}
		require.False(t, offer(claim{next: "a"}, handOverTime-time.Second))
		require.False(t, offer(claim{next: "b"}, handOverTime-time.Second))
		require.False(t, offer(claim{next: "b", nextFitness: declining}, time.Second))
		require.False(t, offer(claim{next: "a"}, handOverTime-time.Second))
		require.True(t, offer(claim{next: "a"}, time.Second))
	})
}
