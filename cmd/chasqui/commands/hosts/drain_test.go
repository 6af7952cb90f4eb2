package hosts

import (
	"context"
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/commands/access"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node/drain"
	"chasqui/node/msgpack"
	"chasqui/node/nodetest"
	"chasqui/node/replicas"
	"chasqui/node/rpc"
)

// fakeMachine is the status of a balancer and backend host.
type fakeMachine struct {
	control  string
	restarts bool         // when its clients are first sent away
	obstacle string       // from then on
	failures int32        // how many calls for the status fail after the clients have left
	asked    atomic.Int32 // for the status, since the clients have left
	busy     atomic.Int32 // how many more calls for the status find that it still leads a slot
	requests atomic.Int32
	drained  atomic.Bool // as a backend host
}

func (m *fakeMachine) Call(_ context.Context, address string, method rpc.Method, _ []byte) ([]byte, error) {
	if method != metadata.MethodStatus {
		m.drained.Store(true)
		return msgpack.Encode(&catalog.Result{}), nil
	}
	if m.requests.Load() > 1 {
		if asked := m.asked.Add(1); asked > 1 && asked <= 1+m.failures { // the first call finds that they have left
			return nil, &rpc.RemoteError{Code: rpc.CodeForbidden}
		}
	}
	info := metadata.EdgeInfo{Role: metadata.RoleBalancer, ID: "b", Control: m.control, Draining: m.requests.Load() > 1}
	backend := metadata.BackendStatus{Registration: metadata.RegistrationAccepted}
	if backend.Host.ID = "b"; m.drained.Load() {
		backend.State = catalog.Drained
	}
	if m.drained.Load() && m.requests.Load() > 0 {
		backend.Obstacle = m.obstacle
	}
	if m.drained.Load() && m.busy.Add(-1) >= 0 {
		backend.Obstacle = "it leads slot 0"
	}
	return msgpack.Encode(&metadata.Status{AnsweredBy: address, Members: []metadata.MemberStatus{{ID: address}},
		Edge: metadata.EdgeViews{{EdgeInfo: info}}, Backends: []metadata.BackendStatus{backend}}), nil
}

// drain does what "chasqui host drain" does. It must be called in virtual time.
func (m *fakeMachine) drain(t *testing.T) error {
	host := nodetest.MemoryHost(t, "host", new(nodetest.MemoryNetwork))
	listener, err := host.Network.Listen("127.0.0.1:0")
	require.NoError(t, err)
	m.control = listener.Addr().String()
	server := rpc.NewServer(host, rpc.DefaultConfig())
	defer server.Close()
	drain.Serve(server, func(bool) drain.State {
		if m.requests.Add(1) == 1 && m.restarts {
			m.drained.Store(false)
		}
		return drain.State{}
	})
	host.Tasks.Go("serve", func(context.Context) { _ = server.Serve(listener) }) // it ends with Close

	admin := &access.Admin{Host: host, RPC: rpc.NewClient(host, rpc.DefaultConfig()),
		Client: metadata.NewClient(host, m, metadata.At("a"))}
	defer admin.RPC.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	_, err = await(ctx, admin, io.Discard, &leavingFlags{ID: "b", Wait: 8 * access.LookEvery}, catalog.Drained)
	return err
}

func TestAHostThatRestartsIsDrainedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		machine := &fakeMachine{restarts: true}
		require.NoError(t, machine.drain(t))
		require.EqualValues(t, 2, machine.requests.Load())
		require.True(t, machine.drained.Load())
	})
}

func TestADrainWaitsIfAnotherHostFailsWhileClientsLeave(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, restarts := range []bool{false, true} {
			machine := &fakeMachine{restarts: restarts, obstacle: "slot 0 would stop without it"}
			require.ErrorContains(t, machine.drain(t), machine.obstacle)
		}
	})
}

func TestBothChecksOfADrainShareOneLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		machine := &fakeMachine{obstacle: "slot 0 would stop without it"}
		machine.busy.Store(3) // this leaves time for five more pauses
		require.ErrorContains(t, machine.drain(t), machine.obstacle)
		require.LessOrEqual(t, machine.asked.Load(), int32(8))
	})
}

func TestADrainRepeatsItsLastCheckAfterAnError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		machine := &fakeMachine{failures: 1}
		require.NoError(t, machine.drain(t))
		require.EqualValues(t, 3, machine.asked.Load())
	})
}

func TestADrainWaitsIfAMetadataHostFailsMeanwhile(t *testing.T) {
	leader := replicas.Status{Name: "catalog", HostID: "a", Role: replicas.RoleLeader}
	for _, id := range []string{"a", "b", "c"} {
		leader.Configuration.Voters = append(leader.Configuration.Voters, replicas.NameOf(id, 0))
	}
	for id, safe := range map[string]bool{"b": false, "d": true} {
		drained := metadata.BackendStatus{Registration: metadata.RegistrationAccepted, State: catalog.Drained}
		drained.Host.ID = id
		obstacle, done := obstacleOf(&metadata.Status{Backends: []metadata.BackendStatus{drained},
			Members: []metadata.MemberStatus{{ID: "a", Reachable: true, Group: leader}}}, id, catalog.Drained)
		require.Equal(t, safe, done, obstacle)
	}
}
