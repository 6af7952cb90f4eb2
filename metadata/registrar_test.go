package metadata

import (
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/node/nodetest"
)

// The metadata hosts answer heartbeats at the same time. A host that one of them has refused must not serve.
func TestARefusedHostGetsNoSlots(t *testing.T) {
	host := nodetest.RealHost(t)
	r := NewRegistrar(host, nil, nil, nil, func(Topology) { t.Error("it gets slots") }, func(*Topology) {})
	require.False(t, r.handleResponse("a", &HeartbeatResponse{Registration: RegistrationRefused}))
	accepted := &HeartbeatResponse{
		Registration: RegistrationAccepted, Topology: Topology{Version: 1, Slots: make([]SlotAssignment, 1)},
	}
	require.False(t, r.handleResponse("b", accepted))
	require.False(t, r.Accepted())
}
