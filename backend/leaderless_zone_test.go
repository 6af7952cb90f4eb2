package backend

import (
	"context"
	"maps"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend/queue"
	"chasqui/node"
	"chasqui/node/nodetest"
	"chasqui/node/rpc"
)

// zonedSlot is a slot with the hosts a, b and c, which count the commands that they get.
type zonedSlot struct {
	*twoHosts
	t     *testing.T
	host  node.Host
	local []string // the hosts in the zone of the clients

	mu       sync.Mutex
	commands map[string]int
	silent   map[string]bool
	errors   map[string]error
	results  map[string]queue.Result
}

func newZonedSlot(t *testing.T, local ...string) *zonedSlot {
	s := &zonedSlot{twoHosts: &twoHosts{members: []string{"a", "b", "c"}}, t: t, host: nodetest.RealHost(t), local: local,
		commands: map[string]int{}, silent: map[string]bool{}, errors: map[string]error{},
		results: map[string]queue.Result{}}
	s.host.Network = s.twoHosts
	for _, address := range s.members {
		s.serve(t, s.host, address, map[rpc.Method]func(*rpc.Call){
			MethodExecute: func(call *rpc.Call) { s.execute(address, call) },
			MethodHistory: func(call *rpc.Call) {
				s.mu.Lock()
				defer s.mu.Unlock()
				if !s.silent[address] {
					call.Reply(nil)
				}
			},
		})
	}
	return s
}

func (s *zonedSlot) SlotMembersIn(uint16, string) []string { return s.local }

func (s *zonedSlot) execute(address string, call *rpc.Call) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.commands[address]++
	switch result := s.results[address]; {
	case s.silent[address]:
	case s.errors[address] != nil:
		call.Fail(s.errors[address])
	default:
		call.Reply(result.Encode())
	}
}

// change changes how the hosts respond.
func (s *zonedSlot) change(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

// takeCounts returns how many commands each host has got since the last call.
func (s *zonedSlot) takeCounts() map[string]int {
	s.mu.Lock()
	defer s.mu.Unlock()
	counts := s.commands
	s.commands = map[string]int{}
	return counts
}

// newClient returns a client that has so far used the host cached.
func (s *zonedSlot) newClient(cached string) *Client {
	connections := rpc.NewClient(s.host, rpc.DefaultConfig())
	s.t.Cleanup(connections.Close)
	client := NewClient(s.host, connections, s)
	client.PreferZone("east", s)
	client.slot(slot0).hostFinder.Remember(cached)
	return client
}

func (s *zonedSlot) do(client *Client, kind queue.Kind) (*queue.Result, error) {
	ctx, cancel := context.WithTimeout(s.t.Context(), patience)
	defer cancel()
	command := &queue.Command{Kind: kind, Partition: queue.PartitionID{Queue: 1, Partition: queue.Leaderless}}
	if kind == queue.KindReceive {
		command.Receive = &queue.Receive{Max: 1}
	}
	return client.Leaderless().Do(ctx, Call{}, slot0, command)
}

// repeat executes a command every 100 ms, and returns how many messages it has received. No command may fail.
func (s *zonedSlot) repeat(client *Client, kind queue.Kind, duration time.Duration) (received int) {
	for end := time.Now().Add(duration); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		result, err := s.do(client, kind)
		require.NoError(s.t, err)
		received += len(result.Messages)
	}
	return received
}

func TestWhichHostsGetASend(t *testing.T) {
	rejection := func(code rpc.Code) error { return &rpc.RemoteError{Code: code} }
	for _, c := range []struct {
		name   string
		local  []string
		result queue.Code // of host a
		err    error      // of host a
		hosts  []string
		want   error
	}{
		{name: "the local host", local: []string{"a"}, hosts: []string{"a"}},
		{name: "no host is local", hosts: []string{"b"}},
		{name: "all hosts are local", local: []string{"a", "b", "c"}, hosts: []string{"b"}},
		{name: "unavailable", local: []string{"a"}, err: rejection(rpc.CodeUnavailable), hosts: []string{"a", "b"}},
		{name: "overloaded", local: []string{"a"}, err: rejection(rpc.CodeOverloaded), hosts: []string{"a", "b"}},
		{name: "without the settings", local: []string{"a"}, result: queue.NeedSettings, hosts: []string{"a", "b"}},
		{name: "throttled", local: []string{"a"}, err: rejection(rpc.CodeThrottled), hosts: []string{"a"},
			want: ErrThrottled},
		{name: "perhaps stored", local: []string{"a"}, err: rejection(rpc.CodeUnknownOutcome), hosts: []string{"a"},
			want: ErrUnknownOutcome},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newZonedSlot(t, c.local...)
				s.results["a"] = queue.Result{Code: c.result}
				s.errors["a"] = c.err
				for range 20 { // clients make random choices
					result, err := s.do(s.newClient("b"), queue.KindSend)
					require.ErrorIs(t, err, c.want)
					if err == nil {
						require.Equal(t, queue.OK, result.Code)
					}
					require.Equal(t, c.hosts, slices.Sorted(maps.Keys(s.takeCounts())))
				}
			})
		})
	}
}

func TestClientsSpreadOverTheLocalHosts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newZonedSlot(t, "a", "c")
		for range 64 {
			_, err := s.do(s.newClient("b"), queue.KindSend)
			require.NoError(t, err)
		}
		require.Equal(t, []string{"a", "c"}, slices.Sorted(maps.Keys(s.takeCounts())))
	})
}

func TestALocalHostThatDiesGetsNoCommandsUntilItIsBack(t *testing.T) {
	for kind, want := range map[queue.Kind]error{queue.KindSend: ErrUnknownOutcome, queue.KindReceive: nil} {
		synctest.Test(t, func(t *testing.T) {
			s := newZonedSlot(t, "a")
			for _, address := range s.members { // without empty receives, the client has no other reason to change hosts
				s.results[address] = queue.Result{Messages: []queue.Message{{}}}
			}
			client := s.newClient("b")
			s.repeat(client, kind, time.Second)
			require.Equal(t, map[string]int{"a": 10}, s.takeCounts())

			s.change(func() { s.silent["a"] = true })
			_, err := s.do(client, kind)
			require.ErrorIs(t, err, want)
			s.repeat(client, kind, time.Minute)
			require.Equal(t, 1, s.takeCounts()["a"])

			s.change(func() { s.silent["a"] = false })
			s.repeat(client, kind, avoidInterval+time.Second)
			s.takeCounts()
			s.repeat(client, kind, time.Second)
			require.Equal(t, map[string]int{"a": 10}, s.takeCounts())
		})
	}
}

func TestReceivesFindTheMessagesThatTheLocalHostLacks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newZonedSlot(t, "a")
		client := s.newClient("b")
		s.repeat(client, queue.KindReceive, time.Minute)
		require.Greater(t, s.takeCounts()["a"], 570, "of 600 receives from an empty queue")

		// Host c is partitioned from the others. Sends to the local host must not end the visit to c.
		s.change(func() { s.results["c"] = queue.Result{Messages: []queue.Message{{}}} })
		deadline := time.Now().Add(4 * switchHostInterval)
		for s.repeat(client, queue.KindReceive, time.Millisecond) == 0 {
			require.True(t, time.Now().Before(deadline))
		}
		s.takeCounts()
		for _, kind := range []queue.Kind{queue.KindSend, queue.KindDelete, queue.KindReceive} {
			_, err := s.do(client, kind)
			require.NoError(t, err)
		}
		require.Equal(t, map[string]int{"a": 1, "c": 2}, s.takeCounts())

		// With a backlog, no receive is empty. The visit ends anyway.
		s.change(func() { s.results["a"] = s.results["c"] })
		time.Sleep(switchHostInterval)
		s.repeat(client, queue.KindReceive, time.Second)
		require.Equal(t, map[string]int{"a": 10}, s.takeCounts())
	})
}
