package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/hoststatus"
	"chasqui/node/level"
	"chasqui/node/msgpack"
	"chasqui/node/nodetest"
	"chasqui/node/replicas"
	"chasqui/node/replication"
	"chasqui/node/rpc"
	"chasqui/node/secure"

	"github.com/stretchr/testify/require"
)

// cluster has some metadata hosts with a common log that never fails, and a network to them that can fail.
type cluster struct {
	logQueue nodetest.LogQueue
	// statuses has what hosts answer about themselves, by address. The lock guards it.
	statuses map[string]*hoststatus.Status

	t       *testing.T
	host    node.Host
	servers []*Server
	logs    []*nodetest.Output // of each server
	// handlers has the result of Server.handlers for each server that was called. It is too slow for each heartbeat.
	handlers sync.Map

	mu       sync.Mutex // guards the fields below
	leader   int        // index of the host that leads; -1 for none
	term     uint64
	log      [][]byte
	down     map[string]bool // addresses that cannot be reached
	loseNext int             // how many of the next answers to changes are lost
	calls    []string        // "address method" of every call
	silent   int64           // ms since the followers answered the leader
	above    *cluster        // the metadata hosts, if these manage a further cell
}

const fakeNow = 1_700_000_000_000

// threeHostsOr returns the number of metadata hosts. -short has fewer, because each host gets each heartbeat.
func threeHostsOr(fewer int) int {
	if testing.Short() {
		return fewer
	}
	return 3
}

func newCluster(t *testing.T, hosts int, change func(*Config)) *cluster {
	t.Helper()
	c := &cluster{t: t, host: nodetest.RealHost(t), term: 1, down: map[string]bool{}}
	cfg := DefaultConfig()
	for i := range hosts {
		cfg.Members = append(cfg.Members, replicas.Member{ID: fmt.Sprintf("meta-%d", i), Address: metaAddress(i)})
	}
	if change != nil {
		change(&cfg)
	}
	for i := range hosts {
		cfg.HostID = cfg.Members[i].ID
		require.NoError(t, cfg.Validate())
		m := newMachine(catalog.New())
		if cfg.Replication.Supports == level.Supported() { // tests of upgrades name a range, and begin at level 1
			m.SetLevel(level.Newest)
		}
		c.logs = append(c.logs, new(nodetest.Output))
		host := c.host
		host.LogQueue = &c.logQueue
		host.Log = slog.New(slog.NewTextHandler(io.MultiWriter(c.logs[i], t.Output()), nil)).With("host", cfg.HostID)
		s := newServer(host, &fakeReplica{cluster: c, self: i, machine: m}, c, m, cfg)
		c.set(func() { c.servers = append(c.servers, s) }) // its tasks look at them
		if cfg.Network != nil {
			cfg.Network.SetKeySource(func(_ context.Context, after uint64) (*secure.Known, error) {
				return s.KnownKeys(after), nil
			})
			cfg.Network = nil // it belongs to the first host
		}
	}
	t.Cleanup(func() {
		for _, s := range c.servers {
			s.Close()
			s.Close() // twice is harmless
		}
	})
	return c
}

// aboveAddress begins the address of a metadata host for the managers of a cell.
const aboveAddress = "above-"

func metaAddress(i int) string { return fmt.Sprintf("meta-%d:1", i) }

func (c *cluster) client() *metadata.Client {
	var addresses []string
	for i := range c.servers {
		addresses = append(addresses, metaAddress(i))
	}
	return metadata.NewClient(c.host, c, metadata.At(addresses...))
}

// Call calls the host at address, unless the network fails.
func (c *cluster) Call(ctx context.Context, address string, m rpc.Method, body []byte) ([]byte, error) {
	c.mu.Lock()
	down, above, servers := c.down[address], c.above, c.servers
	c.calls = append(c.calls, fmt.Sprintf("%s %d", address, m))
	status := c.statuses[address]
	c.mu.Unlock()
	if status != nil && m == hoststatus.Method {
		return msgpack.Encode(status), nil
	}
	if down {
		return nil, fmt.Errorf("%w: connection refused", rpc.ErrNotSent)
	}
	if to, ok := strings.CutPrefix(address, aboveAddress); ok && above != nil {
		return above.Call(ctx, to, m, body)
	}
	for i, s := range servers {
		if metaAddress(i) != address {
			continue
		}
		answer, err := c.handlersOf(s)[m](ctx, body)
		if (m == metadata.MethodChange || m == metadata.MethodAdminister) && err == nil && c.losesAnswer() {
			return nil, fmt.Errorf("%w: connection lost", rpc.ErrUnknown)
		}
		return answer, err
	}
	return nil, fmt.Errorf("%w: no such host", rpc.ErrNotSent)
}

func (c *cluster) handlersOf(s *Server) map[rpc.Method]handler {
	all, known := c.handlers.Load(s)
	if !known {
		all, _ = c.handlers.LoadOrStore(s, s.handlers())
	}
	return all.(map[rpc.Method]handler)
}

func (s *Server) answer(ctx context.Context, m rpc.Method, body []byte) ([]byte, error) {
	return s.handlers()[m](ctx, body)
}

func (c *cluster) losesAnswer() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.loseNext == 0 {
		return false
	}
	c.loseNext--
	return true
}

// set changes the cluster under its lock.
func (c *cluster) set(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
}

// takeCalls returns the calls made so far, and forgets them.
func (c *cluster) takeCalls() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	calls := c.calls
	c.calls = nil
	return calls
}

// beat sends a heartbeat of backend host b to every metadata host that is up and returns the last answer.
func (c *cluster) beat(h catalog.Host, groups ...replicas.Status) *metadata.HeartbeatResponse {
	c.t.Helper()
	return c.send(metadata.HeartbeatInfo{Host: h, PID: 7, StartedMs: 8, Groups: groups})
}

// send sends any heartbeat to every metadata host that is up, and returns the last answer. By default, the sender's
// binary has the newest level.
func (c *cluster) send(info metadata.HeartbeatInfo) *metadata.HeartbeatResponse {
	c.t.Helper()
	info.Vitals.Level = cmp.Or(info.Vitals.Level, level.Newest)
	var last []byte
	request := msgpack.Encode(&info)
	for i := range c.servers {
		body, err := c.Call(context.Background(), metaAddress(i), metadata.MethodHeartbeat, request)
		if errors.Is(err, rpc.ErrNotSent) {
			continue
		}
		require.NoError(c.t, err)
		last = body
	}
	var answer metadata.HeartbeatResponse
	if last != nil {
		require.NoError(c.t, msgpack.Decode(last, &answer))
	}
	return &answer
}

// fakeReplica is one host's replica of the cluster's log. A follower has not applied the last entries, and neither
// has a leader that has just been elected. ReadBarrier and Propose apply them first, as in raft.
type fakeReplica struct {
	cluster *cluster
	self    int
	machine *machine
	applied int
}

func (r *fakeReplica) Propose(ctx context.Context, operation []byte) (any, error) {
	r.cluster.mu.Lock()
	defer r.cluster.mu.Unlock()
	if ctx.Err() != nil {
		return nil, fmt.Errorf("%w: %w", replication.ErrExpired, ctx.Err())
	}
	if r.cluster.leader != r.self {
		return nil, replication.ErrNotLeader
	}
	r.cluster.log = append(r.cluster.log, operation)
	return r.catchUp(), nil
}

func (r *fakeReplica) ReadBarrier(context.Context) error {
	r.cluster.mu.Lock()
	defer r.cluster.mu.Unlock()
	if r.cluster.leader != r.self {
		return replication.ErrNotLeader
	}
	r.catchUp()
	return nil
}

// levelThree is an entry of the log that raises the level to 3.
const levelThree = "level 3"

// catchUp applies the rest of the log and returns the last result. The caller holds the cluster's lock.
func (r *fakeReplica) catchUp() (last any) {
	for ; r.applied < len(r.cluster.log); r.applied++ {
		if string(r.cluster.log[r.applied]) == levelThree {
			r.machine.SetLevel(3)
			continue
		}
		last = r.machine.Apply(fakeNow, [][]byte{r.cluster.log[r.applied]})[0]
	}
	return last
}

func (r *fakeReplica) IsLeader() bool {
	r.cluster.mu.Lock()
	defer r.cluster.mu.Unlock()
	return r.cluster.leader == r.self
}

func (*fakeReplica) NowMs() int64 { return fakeNow }

func (*fakeReplica) AheadOfClocks() (time.Duration, bool) { return 0, true }

func (r *fakeReplica) LeaderHint() rpc.Hint {
	r.cluster.mu.Lock()
	defer r.cluster.mu.Unlock()
	if r.cluster.leader < 0 || r.cluster.leader == r.self {
		return rpc.Hint{}
	}
	return rpc.Hint{HostID: fmt.Sprintf("meta-%d", r.cluster.leader), Address: metaAddress(r.cluster.leader)}
}

func (r *fakeReplica) Status() replicas.Status {
	r.cluster.mu.Lock()
	defer r.cluster.mu.Unlock()
	status := replicas.Status{Name: "catalog", HostID: fmt.Sprintf("meta-%d", r.self), Role: "follower",
		Term: r.cluster.term, AppliedIndex: uint64(r.applied), LastIndex: uint64(len(r.cluster.log))}
	if r.cluster.leader >= 0 {
		status.Leader = fmt.Sprintf("meta-%d", r.cluster.leader)
	}
	if r.cluster.leader == r.self {
		status.Role = replicas.RoleLeader
		for i := range len(r.cluster.servers) - 1 {
			status.Followers = append(status.Followers, replicas.FollowerStatus{ID: fmt.Sprint(i), AgeMs: r.cluster.silent})
		}
	}
	if r.cluster.leader >= 0 {
		status.Leader = fmt.Sprintf("meta-%d", r.cluster.leader)
	}
	return status
}

func (r *fakeReplica) AddLearner(context.Context, replicas.MemberName, uint64) error {
	return replication.ErrChanged
}
func (r *fakeReplica) PromoteAll(ctx context.Context, index uint64) error {
	return r.Promote(ctx, "", index)
}

func (r *fakeReplica) Promote(context.Context, replicas.MemberName, uint64) error {
	return replication.ErrChanged
}
func (r *fakeReplica) Remove(context.Context, replicas.MemberName, uint64) error {
	return replication.ErrChanged
}
func (r *fakeReplica) HandOver(context.Context, replicas.MemberName) error {
	return replication.ErrChanged
}

// backendHost is the registration of a backend host of the tests.
func backendHost(i int) catalog.Host {
	return catalog.Host{ID: fmt.Sprintf("backend-%d", i), Incarnation: uint64(100 + i),
		Address: fmt.Sprintf("backend-%d:1", i), Zone: "dc"}
}

// heartbeatOf returns the heartbeat of a host that runs this binary.
func heartbeatOf(h catalog.Host) metadata.HeartbeatInfo {
	return metadata.HeartbeatInfo{Host: h, Vitals: hoststatus.Vitals{Level: level.Newest}}
}

// ready registers three backend hosts and waits until the slots are assigned.
func (c *cluster) ready() {
	c.t.Helper()
	require.Eventually(c.t, func() bool {
		for i := range 3 {
			c.beat(backendHost(i))
		}
		return len(c.servers[c.leader].ownCellTopology().Slots) > 0
	}, 10*DeadAfter, metadata.HeartbeatInterval)
}
