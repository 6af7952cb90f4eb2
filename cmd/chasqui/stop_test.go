package main

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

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
