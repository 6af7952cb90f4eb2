package datadir

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/node"
	"chasqui/node/health"
	"chasqui/node/memdisk"
	"chasqui/node/nodetest"
)

type diskWithLifetime struct {
	node.Disk
	lifetime node.Lifetime
}

func (d diskWithLifetime) Lifetime() (node.Lifetime, error) { return d.lifetime, nil }

func TestAVolatileDataDirectoryIsReported(t *testing.T) {
	for lifetime := node.Persistent; lifetime <= node.UntilPodRemoval; lifetime++ {
		host := nodetest.RealHost(t)
		host.Disk = diskWithLifetime{memdisk.New(), lifetime}
		host.Problems = health.NewList(time.Now)
		folder, err := Claim(host, "backend", "backend-1", "data", 0)
		require.NoError(t, err)
		require.NoError(t, folder.Close())
		require.Equal(t, lifetime != node.Persistent, host.Problems.Has(health.DataVolatile, "backend-1"), lifetime)
	}
}
