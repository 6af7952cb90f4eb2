package hosts

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node/level"
	"chasqui/node/memdisk"
	"chasqui/node/msgpack"
	"chasqui/node/nodetest"
	"chasqui/node/replicas"
	"chasqui/node/rpc"
	"chasqui/node/secure"
)

// machines are a cluster of "chasqui serve" with a real catalog. a leads, and commands run there. a, b and c have the
// only slot, e is a further machine, and the machines of cell-9 are lost.
type machines struct {
	t     *testing.T
	admin *access.Admin

	mu      sync.Mutex // guards the fields below
	catalog *catalog.Catalog
	voters  []string
	lost    []string
	// staleStatus leaves the backend hosts out of the status, as metadata hosts do that have not replayed their log yet.
	staleStatus bool
	// registersLate is a host that registers just before its key is revoked.
	registersLate string
	// steps is how many more steps a command takes before it is interrupted. A call has two: the request arrives, and
	// the answer arrives.
	steps     int
	interrupt context.CancelFunc
}

func newMachines(t *testing.T, voters ...string) *machines {
	m := &machines{t: t, catalog: catalog.New(), voters: voters, lost: []string{"l"}}
	m.catalog.SetLevel(level.Newest)
	for _, id := range append(slices.Clone(voters), "e") {
		role := secure.FounderRoles
		if id == "e" {
			role = secure.AllRoles
		}
		token := &secure.Token{Peer: rpc.Peer{ID: id, Role: role}, Address: id + ":9350", Secret: []byte(id)}
		m.must(&catalog.Command{Kind: catalog.KindInviteHost, HostKeys: []catalog.HostKey{{ID: id, Role: role,
			Address: token.Address, Secret: secure.HashSecret(token.Secret), ExpiresMs: 1}}})
		m.join(token.String())
		m.must(&catalog.Command{Kind: catalog.KindRegisterHost, Host: catalog.Host{ID: id, Incarnation: 1, Address: id}})
	}
	m.must(&catalog.Command{Kind: catalog.KindAssignSlots, Assignment: catalog.Assignment{{"a", "b", "c"}}})
	for _, founded := range []bool{false, true} {
		m.must(&catalog.Command{Kind: catalog.KindRegisterCell, Cell: catalog.Cell{ID: "cell-9", InitialSlots: 1,
			Bootstrapped: founded,
			Managers:     []replicas.Member{{ID: "l", Address: "l:9350"}}}})
	}
	host := nodetest.RealHost(t)
	host.Disk = memdisk.New()
	key, err := secure.MakeKey(host, "key")
	require.NoError(t, err)
	host.Network = secure.New(host, key, []secure.Pin{{Peer: rpc.Peer{Role: secure.FounderRoles, ID: "a"},
		Address: "a:9350", Fingerprint: key.Fingerprint}})
	m.admin = &access.Admin{Host: host}
	for _, id := range voters {
		m.admin.Metadata = append(m.admin.Metadata, id+":9350")
	}
	m.admin.Client = metadata.NewClient(host, m, metadata.At(m.admin.Metadata...))
	return m
}

func (m *machines) apply(command []byte) *catalog.Result {
	return m.catalog.Apply(1, [][]byte{command})[0].(*catalog.Result)
}

func (m *machines) must(command *catalog.Command) {
	m.t.Helper()
	command.Actor = new(catalog.Actor)
	result := m.apply(command.Encode())
	require.Equal(m.t, catalog.OK, result.Code, result.Detail)
}

// join lets a machine join with the last word of a text, and returns its roles.
func (m *machines) join(text string) string {
	m.t.Helper()
	token, err := secure.ParseToken(text[strings.LastIndex(text, " ")+1:])
	require.NoError(m.t, err)
	m.must(&catalog.Command{Kind: catalog.KindJoinHost, HostKeys: []catalog.HostKey{{ID: token.ID,
		Secret: secure.HashSecret(token.Secret), Fingerprint: fmt.Sprintf("key-%x", token.Secret)}}})
	return token.Role
}

// step reports whether the command still runs.
func (m *machines) step(ctx context.Context) bool {
	if m.steps--; m.steps == 0 {
		m.interrupt()
	}
	return ctx.Err() == nil
}

func (m *machines) Call(ctx context.Context, address string, method rpc.Method, body []byte) ([]byte, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	id := strings.TrimSuffix(address, ":9350")
	if _, keyed := m.catalog.Invitation(id); !keyed || slices.Contains(m.lost, id) || !m.step(ctx) {
		return nil, fmt.Errorf("%w: no connection", rpc.ErrNotSent)
	}
	answer := msgpack.Encode(m.answer(id, method, body))
	if !m.step(ctx) {
		return nil, fmt.Errorf("%w: interrupted", rpc.ErrUnknown)
	}
	return answer, nil
}

func (m *machines) answer(id string, method rpc.Method, body []byte) msgpack.Record {
	switch method {
	case metadata.MethodStatus:
		return m.status(id)
	case metadata.MethodTopology:
		topology := new(metadata.Topology)
		for _, cell := range m.catalog.Cells() {
			topology.Cells = append(topology.Cells, metadata.CellView{Cell: cell})
		}
		return topology
	case metadata.MethodListHosts:
		keys := &metadata.HostKeys{Former: m.catalog.FormerHostKeys()}
		keys.Keys, keys.Revoked, _ = m.catalog.HostKeys()
		return keys
	}
	command, err := catalog.DecodeCommand(body)
	require.NoError(m.t, err)
	if command.Kind != catalog.KindRevokeHost {
		return m.apply(body)
	}
	revoked := command.HostKeys[0].ID
	if revoked == "a" {
		return &catalog.Result{Code: catalog.InUse, Detail: "this is your own key"}
	}
	if revoked == m.registersLate {
		m.registersLate = ""
		late := catalog.Host{ID: revoked, Incarnation: 1, Address: revoked}
		m.must(&catalog.Command{Kind: catalog.KindRegisterHost, Host: late})
	}
	if len(m.voters) > metadata.MembersMin {
		m.voters = slices.DeleteFunc(m.voters, func(id string) bool { return id == revoked })
	}
	return m.apply(body)
}

func (m *machines) status(id string) *metadata.Status {
	group := replicas.Status{HostID: id, Role: replicas.RoleFollower}
	for _, voter := range m.voters {
		group.Configuration.Voters = append(group.Configuration.Voters, replicas.MemberName(voter))
		if id == "a" && voter != id && !slices.Contains(m.lost, voter) {
			group.Role, group.Name = replicas.RoleLeader, "catalog"
			group.Followers = append(group.Followers, replicas.FollowerStatus{ID: voter, Match: 1})
		}
	}
	status := &metadata.Status{AnsweredBy: id, Level: m.catalog.Level(),
		Members: []metadata.MemberStatus{{ID: id, Reachable: true, Group: group}}}
	for _, h := range m.catalog.Hosts() {
		status.Backends = append(status.Backends, metadata.BackendStatus{Host: *h,
			Registration: metadata.RegistrationAccepted,
			State:        m.catalog.HostState(h.ID).State})
	}
	if m.staleStatus {
		status.Backends = nil
	}
	for _, cell := range m.catalog.Cells() {
		status.Cells = append(status.Cells, metadata.CellStatus{CellView: metadata.CellView{Cell: cell,
			AgeMs: lostAfter.Milliseconds()}})
	}
	return status
}

// state describes all that commands can change. Secrets are left out, unless they are asked for.
func (m *machines) state(secrets bool) (lines []string) {
	keys, _, _ := m.catalog.HostKeys()
	for _, k := range keys {
		if lines = append(lines, fmt.Sprint(k.ID, " ", k.Role, " ", k.Fingerprint != "")); secrets {
			lines = append(lines, fmt.Sprint(k.Secret))
		}
	}
	for _, h := range m.catalog.Hosts() {
		lines = append(lines, fmt.Sprint(h.ID, " ", m.catalog.HostState(h.ID).State))
	}
	return append(lines, fmt.Sprint(m.voters, m.catalog.Cells()))
}

// command is a command of an operator.
type command func(ctx context.Context, m *machines) error

var quiet = cli.Global{Stdout: io.Discard, Stderr: io.Discard}

func hostRemove(id string) command {
	return func(ctx context.Context, m *machines) error {
		return (&removeCommand{leavingFlags{ID: id, Wait: time.Minute}}).remove(ctx, m.admin, io.Discard)
	}
}

func hostRevoke(id string) command {
	return func(ctx context.Context, m *machines) error {
		return (&revokeCommand{ID: id}).revoke(ctx, &quiet, m.admin)
	}
}

func hostInvite(id, roles string) command {
	return func(ctx context.Context, m *machines) error {
		_, err := m.invite(ctx, id, roles)
		return err
	}
}

func (m *machines) invite(ctx context.Context, id, roles string) (token string, err error) {
	c := &inviteCommand{ID: id, Roles: roles, Address: secure.NoAddress}
	if err := c.complete(ctx, m.admin); err != nil {
		return "", err
	}
	return invite(ctx, m.admin, rpc.Peer{ID: id, Role: c.Role}, c.Address, time.Hour)
}

func cellAdd(id string, hosts ...string) command {
	return func(ctx context.Context, m *machines) error {
		_, err := (&cellAddCommand{ID: id, Hosts: hosts, Valid: time.Hour}).add(ctx, m.admin)
		return err
	}
}

func cellLose(ctx context.Context, m *machines) error {
	return (&cellRemoveCommand{ID: "cell-9"}).lose(ctx, &quiet, m.admin)
}

func loses(id string) command {
	return func(_ context.Context, m *machines) error {
		m.lost = append(m.lost, id)
		return nil
	}
}

// after returns machines with these metadata hosts, on which commands have run.
func after(t *testing.T, voters string, commands ...command) *machines {
	m := newMachines(t, strings.Fields(voters)...)
	for _, run := range commands {
		require.NoError(t, run(t.Context(), m))
	}
	return m
}

func TestAHostThatRegistersDuringItsRemovalIsRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachines(t, "a", "b", "c")
		want := m.state(false)
		token, err := m.invite(t.Context(), "x", "all")
		require.NoError(t, err)
		m.join(token)
		m.registersLate = "x"
		require.NoError(t, hostRemove("x")(t.Context(), m))
		require.Equal(t, want, m.state(false))
	})
}

func TestCommandsCanBeInterruptedAtAnyStepAndRepeated(t *testing.T) {
	for _, c := range []struct {
		name   string
		before []command
		run    command
	}{
		{"remove a machine", nil, hostRemove("e")},
		{"remove a metadata host", nil, hostRemove("d")},
		{"remove a lost metadata host", []command{loses("d")}, hostRemove("d")},
		{"remove a revoked metadata host", []command{hostRevoke("d")}, hostRemove("d")},
		{"remove a host that has never come", []command{hostInvite("x", "all")}, hostRemove("x")},
		{"revoke a key", nil, hostRevoke("e")},
		{"withdraw an invitation", []command{hostInvite("x", "all")}, hostRevoke("x")},
		{"invite a lost metadata host", []command{hostRevoke("d")}, hostInvite("d", "all")},
		{"add a cell", nil, cellAdd("cell-2", "x", "y", "z")},
		{"remove a lost cell", nil, cellLose},
		{"drain", nil, func(ctx context.Context, m *machines) error {
			_, err := await(ctx, m.admin, io.Discard, &leavingFlags{ID: "d", Wait: time.Minute}, catalog.Drained)
			return err
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				want := after(t, "a b c d", append(c.before, c.run)...).state(false)
				require.NotEqual(t, after(t, "a b c d", c.before...).state(false), want)
				for steps, interrupted := 1, true; interrupted; steps++ {
					m := after(t, "a b c d", c.before...)
					ctx, cancel := context.WithCancel(t.Context())
					m.steps, m.interrupt = steps, cancel
					err := c.run(ctx, m)
					interrupted = ctx.Err() != nil
					cancel()
					require.True(t, err == nil || interrupted, "%v", err)
					require.NoError(t, c.run(t.Context(), m), "after %d steps", steps)
					require.Equal(t, want, m.state(false), "after %d steps", steps)
				}
			})
		})
	}
}

func TestARefusedCommandChangesNothing(t *testing.T) {
	leaves := func(id string) command {
		return func(ctx context.Context, m *machines) error {
			return m.admin.Client.SetHostState(ctx, id, catalog.Leaving)
		}
	}
	torn := func(_ context.Context, m *machines) error {
		m.must(&catalog.Command{Kind: catalog.KindCreateQueue, Account: "1", Name: "q"})
		m.must(&catalog.Command{Kind: catalog.KindGrowQueue, Migration: catalog.Migration{Account: "1", Name: "q", To: 1}})
		return nil
	}
	added := cellAdd("cell-2", "x", "y", "z")
	for _, c := range []struct {
		voters string
		before []command
		run    command
		says   string
	}{
		{"a b c d", nil, hostRemove("a"), "run it on another metadata host"},
		{"a b c", nil, hostRemove("c"), "only 2 others are responding"},
		{"a b c d", []command{leaves("d")}, hostRemove("c"), "only 2 others are responding"},
		{"a b c d", []command{leaves("e"), loses("c"), func(_ context.Context, m *machines) error {
			m.must(&catalog.Command{Kind: catalog.KindSetHostState,
				HostState: catalog.HostState{HostID: "d", State: catalog.Removed}}) // it is only a metadata host
			return nil
		}}, hostRemove("c"), "only 2 other hosts are there"},
		{"a b c d f g h", []command{loses("f"), loses("g"), loses("h")}, hostRemove("d"), "would lose its quorum"},
		{"a b c", nil, hostRemove("misspelt"), "no backend host is called misspelt"},
		{"a b c", nil, hostRevoke("misspelt"), "there is no misspelt"},
		{"a b c d f g h", nil, hostInvite("x", metadataToo), "the limit of 7 metadata hosts"},
		{"a b c", nil, hostInvite("l", metadataToo), "l manages cell-9"},
		{"a b c", []command{added}, cellAdd("cell-2", "x", "y", "e"), "e belongs to another cell"},
		{"a b c", []command{hostRevoke("e")}, cellAdd("cell-2", "x", "y", "e"), "e belongs to another cell"},
		{"a b c", nil, cellAdd("cell-2", "x", "y", "l"), "l belongs to another cell"},
		{"a b c", []command{func(ctx context.Context, m *machines) error {
			token, err := m.invite(ctx, "z", "all")
			m.join(token)
			return err
		}}, added, "z is already in the cluster"},
		{"a b c", []command{func(ctx context.Context, m *machines) error {
			token, err := m.invite(ctx, "l", "all")
			m.join(token)
			return err
		}, cellLose}, cellAdd("cell-2", "x", "y", "l"), "l is already in the cluster"},
		{"a b c", nil, cellAdd("cell-9", "x", "y", "z"), "the cell name cell-9 is or was in use"},
		{"a b c", []command{torn}, cellLose, "also have partitions in other cells"},
	} {
		t.Run(c.says, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := after(t, c.voters, c.before...)
				before := m.state(true)
				require.ErrorContains(t, c.run(t.Context(), m), c.says)
				require.Equal(t, before, m.state(true))
			})
		})
	}
}

func TestACellNeedsThreeMachinesWithPlainNames(t *testing.T) {
	for _, line := range []string{"cell-2 x y", "cell-2 x y x", "cell-2 x y z,w", "cell=2 x y z", "cell-2 x y z:9350"} {
		words := strings.Fields(line)
		err := (&cellAddCommand{ID: words[0], Hosts: words[1:]}).Run(&quiet)
		require.Equal(t, cli.ExitMisused, cli.ExitCode(err, 0), line)
	}
}

func TestARepeatedCellAddWithdrawsNoToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := after(t, "a b c")
		add := func() []cellHost {
			c := &cellAddCommand{ID: "cell-2", Hosts: []string{"x", "y", "z"}, Valid: time.Hour}
			lines, err := c.add(t.Context(), m.admin)
			require.NoError(t, err)
			return lines
		}
		first := add()
		m.join(first[1].Command)
		add()
		third := add()
		require.Equal(t, cellHost{Host: "y", Joined: true,
			Command: "chasqui serve --data /var/lib/chasqui --hosts a,b,c --cell cell-2=x,y,z"}, third[1])
		require.Equal(t, secure.ManagerRoles, m.join(first[0].Command))
		require.Equal(t, secure.ManagerRoles, m.join(third[2].Command))
	})
}

func TestAnInvitedMachineKeepsItsRoles(t *testing.T) {
	for _, c := range []struct {
		name, voters string
		before       []command
		id, want     string
	}{
		{"a new machine", "a b c", nil, "x", secure.AllRoles},
		{"a further machine", "a b c", []command{hostRevoke("e")}, "e", secure.AllRoles},
		{"one of three metadata hosts", "a b c", []command{hostRevoke("c")}, "c", secure.FounderRoles},
		{"one of five", "a b c d f", []command{hostRevoke("d")}, "d", secure.FounderRoles},
		{"after a withdrawn invitation", "a b c d f", []command{hostRevoke("d"), hostInvite("d", "all"), hostRevoke("d")},
			"d", secure.FounderRoles},
		{"a removed metadata host", "a b c d f", []command{hostRemove("d")}, "d", secure.AllRoles},
		{"a manager", "a b c", nil, "l", secure.ManagerRoles},
		{"a manager of a new cell", "a b c", []command{cellAdd("cell-2", "x", "y", "z")}, "x", secure.ManagerRoles},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := after(t, c.voters, c.before...)
				token, err := m.invite(t.Context(), c.id, "all")
				require.NoError(t, err)
				require.Equal(t, c.want, m.join(token))
			})
		})
	}
}

func TestRevokeSaysHowAMetadataHostReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := after(t, "a b c d f")
		var said strings.Builder
		for _, id := range []string{"d", "e"} {
			require.NoError(t, (&revokeCommand{ID: id}).revoke(t.Context(), &cli.Global{Stdout: io.Discard, Stderr: &said},
				m.admin))
		}
		require.Equal(t, "d was a metadata host. To replace it: chasqui host invite d --role metadata+all\n",
			said.String())
	})
}

func TestARemovalDoesNotTrustAStaleStatus(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := after(t, "a b c d", loses("c"))
		m.staleStatus = true
		require.Error(t, hostRemove("c")(t.Context(), m), "c still has a replica")
		require.Equal(t, catalog.Leaving, m.catalog.HostState("c").State)
	})
}

// Otherwise the operator would think that the cluster can lose another metadata host.
func TestARepeatedRemoveWaitsForTheSuccessor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := after(t, "a b c d", loses("d"), hostRevoke("d"))
		m.voters = []string{"a", "b"} // c still copies the catalog
		require.ErrorContains(t, hostRemove("d")(t.Context(), m), "no metadata host has replaced d")
		require.NoError(t, hostRemove("e")(t.Context(), m))
		m.voters = []string{"a", "b", "c"}
		require.NoError(t, hostRemove("d")(t.Context(), m))
	})
}
