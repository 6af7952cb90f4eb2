package daemon

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/node"
	"chasqui/node/nodetest"
)

func TestAProcessEndsAlthoughAPartDoesNotStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &process{host: nodetest.MemoryHost(t, "host", new(nodetest.MemoryNetwork))}
		ended := make(chan error)
		p.host.Fail = func(err error) { ended <- err }
		p.drainWait.Store(int64(time.Minute))
		p.atStop(func() { require.ErrorContains(t, <-ended, "has not stopped") })
		began := time.Now()
		p.stop()
		require.Equal(t, time.Minute+stopTimeout, time.Since(began))
	})
}

// pausedClock is the clock of a machine that stands still until a time.
type pausedClock struct {
	node.Clock
	until time.Time
}

func (c pausedClock) NewTimer(d time.Duration) node.Timer {
	return c.Clock.NewTimer(max(d, time.Until(c.until)))
}

func TestAPauseOfTheMachineLeavesTimeForTheStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &process{host: nodetest.MemoryHost(t, "host", new(nodetest.MemoryNetwork))}
		p.host.Clock = pausedClock{p.host.Clock, time.Now().Add(time.Hour)}
		p.host.Fail = func(err error) { t.Error(err) }
		p.atStop(func() { time.Sleep(time.Hour + stopTimeout/2) })
		p.stop()
	})
}
