package hosts

import (
	"context"
	"fmt"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node/level"
	"chasqui/node/msgpack"
	"chasqui/node/nodetest"
	"chasqui/node/replicas"
	"chasqui/node/rpc"
)

// cluster has one metadata host at "a", and the only manager of cell-2 at "m" unless that is away. It notes what is
// changed.
type cluster struct {
	state   catalog.CellState
	ageMs   int64 // since the manager was heard
	started time.Time
	away    bool
	changed []rpc.Method
}

// stored are the backend hosts of cell-2.
var stored = []string{"f", "m"}

func (c *cluster) Call(_ context.Context, address string, m rpc.Method, _ []byte) ([]byte, error) {
	if address == "m" && c.away {
		return nil, fmt.Errorf("%w: connection refused", rpc.ErrNotSent)
	}
	member := metadata.MemberStatus{ID: address, StartedMs: c.started.UnixMilli()}
	status := metadata.Status{AnsweredBy: address, Level: level.Newest, Members: []metadata.MemberStatus{member}}
	var topology metadata.Topology
	for _, id := range stored {
		topology.Hosts = append(topology.Hosts, metadata.HostView{ID: id})
		if address == "m" {
			status.Backends = append(status.Backends, metadata.BackendStatus{Host: catalog.Host{ID: id}})
		}
	}
	if address == "a" {
		second := catalog.Cell{ID: "cell-2", FirstSlot: 8, InitialSlots: 8, Bootstrapped: true, State: c.state,
			Managers: []replicas.Member{{ID: "m", Address: "m"}}}
		status.Cells = []metadata.CellStatus{
			{CellView: metadata.CellView{Cell: catalog.Cell{ID: catalog.FirstCell, InitialSlots: 8, Bootstrapped: true}}},
			{CellView: metadata.CellView{Cell: second, AgeMs: c.ageMs}},
		}
		status.Backends = []metadata.BackendStatus{{Host: catalog.Host{ID: "b"}}}
		for _, id := range []string{"b", "f", "m"} { // they run all roles
			frontend := metadata.EdgeInfo{Role: metadata.RoleFrontend, ID: id}
			status.Edge = append(status.Edge, metadata.EdgeView{EdgeInfo: frontend})
		}
	}
	switch m {
	case metadata.MethodStatus:
		return msgpack.Encode(&status), nil
	case metadata.MethodTopology:
		return msgpack.Encode(&topology), nil
	}
	c.changed = append(c.changed, m)
	return msgpack.Encode(&catalog.Result{}), nil
}

func (c *cluster) admin(t *testing.T) *access.Admin {
	host := nodetest.RealHost(t)
	return &access.Admin{Host: host, Client: metadata.NewClient(host, c, metadata.At("a"))}
}

// The time that a command has must be left for what it is about.
func TestCellsThatDoNotAnswerAreNotWaitedFor(t *testing.T) {
	for _, state := range []catalog.CellState{catalog.CellRemoved, catalog.CellClosed} {
		synctest.Test(t, func(t *testing.T) {
			admin := (&cluster{state: state, away: true}).admin(t)
			began := time.Now()
			roles, err := rolesOf(t.Context(), admin, "b")
			require.NoError(t, err)
			require.True(t, roles.backend)
			require.Less(t, time.Since(began), time.Second)
		})
	}
}

// Its replicas could not move away, and others may be down.
func TestAHostStaysWhileItsManagersAreAway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{away: true}
		admin := c.admin(t)
		for _, state := range []catalog.State{catalog.Leaving, catalog.Drained} {
			_, err := await(t.Context(), admin, io.Discard, &leavingFlags{ID: "f"}, state)
			require.ErrorContains(t, err, "the managers of its cell are not responding")
		}
		obstacle, err := (&mayStopCommand{ID: "f"}).obstacle(t.Context(), admin)
		require.NoError(t, err)
		require.Contains(t, obstacle, "the managers of its cell are not responding")
		obstacle, err = (&mayStopCommand{ID: "b"}).obstacle(t.Context(), admin)
		require.NoError(t, err)
		require.Empty(t, obstacle)
		require.Empty(t, c.changed)
	})
}

// Without most of its managers a cell could never replace a host again.
func TestAManagerIsNotRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{}
		_, err := await(t.Context(), c.admin(t), io.Discard, &leavingFlags{ID: "m"}, catalog.Leaving)
		require.ErrorContains(t, err, "m manages cell-2")
		require.Empty(t, c.changed)
	})
}

// A metadata host that has just started has not heard of cells that work either.
func TestACellIsLostOnlyAfterASilence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{ageMs: -1, started: time.Now(), away: true}
		admin := c.admin(t)
		remove := func() error {
			return (&cellRemoveCommand{ID: "cell-2"}).lose(t.Context(), &cli.Global{Stdout: io.Discard}, admin)
		}
		require.ErrorContains(t, remove(), "cell-2 is not considered lost")
		require.Empty(t, c.changed)
		time.Sleep(lostAfter)
		require.NoError(t, remove())
		require.Len(t, c.changed, 1, "it is removed in one step")
		c.state = catalog.CellRemoved
		require.NoError(t, remove(), "an operator repeats it")
	})
}
