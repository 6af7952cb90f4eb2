package cluster

import (
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/sim/internal/kernel"
	"chasqui/sim/scenario"
)

func TestASearchThatOtherQueuesStopIsNotExcused(t *testing.T) {
	c := &Cluster{Run: kernel.New(scenario.Steady(), nil)}
	c.Scenario.Topology.MaxMemory = 1
	require.False(t, c.searchHadRoom(map[string]string{"headerBytes": "8960", "residentBytes": "9000"}))
	require.True(t, c.searchHadRoom(map[string]string{"headerBytes": "8960", "residentBytes": "270000"}))
	require.True(t, c.searchHadRoom(map[string]string{}), "a release")
}
