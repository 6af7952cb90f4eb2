package backend

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"chasqui/backend/queue"
	"chasqui/node"
	"chasqui/node/nodetest"
	"chasqui/node/rpc"
)

// twoHosts is a slot whose hosts are reached through pipes. No other address responds.
type twoHosts struct {
	node.Network
	oneHost
	dials   map[string]func(context.Context, string) (net.Conn, error)
	members []string
}

func (h *twoHosts) SlotMembers(uint16) []string { return h.members }

func (h *twoHosts) Dial(ctx context.Context, address string) (net.Conn, error) {
	if dial := h.dials[address]; dial != nil {
		return dial(ctx, address)
	}
	<-ctx.Done()
	return nil, ctx.Err()
}

// serve lets a host answer at an address.
func (h *twoHosts) serve(t *testing.T, host node.Host, address string, handlers map[rpc.Method]func(*rpc.Call)) {
	listener := nodetest.NewPipeListener(address)
	if h.dials == nil {
		h.dials = make(map[string]func(context.Context, string) (net.Conn, error))
	}
	h.dials[address] = listener.Dial
	server := rpc.NewServer(host, rpc.DefaultConfig())
	t.Cleanup(server.Close)
	for method, handler := range handlers {
		server.Handle(method, handler)
	}
	host.Tasks.Go("serve", func(context.Context) { _ = server.Serve(listener) })
}

// TestNobodyWaitsForASilentHost has a queue without a leader. The host that a client has used so far changes.
func TestNobodyWaitsForASilentHost(t *testing.T) {
	const soon = abortLeaderlessAfter*checkInterval + 50*time.Millisecond
	for _, c := range []struct {
		name string
		kind queue.Kind
		// after is when the host answers a command from now on, and dead says that it answers nothing at all.
		after   time.Duration
		dead    bool
		want    error
		slowest time.Duration
	}{
		{"a send to a host that has died", queue.KindSend, time.Hour, true, ErrUnknownOutcome, soon},
		// another one cannot be reached
		{"a receive from a host that has died", queue.KindReceive, time.Hour, true, nil, 2 * soon},
		{"a send to a host with a slow disk", queue.KindSend, time.Second, false, nil, time.Second},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				hosts := &twoHosts{members: []string{"a"}}
				host := nodetest.RealHost(t)
				host.Network = hosts
				var changed atomic.Bool
				for _, address := range []string{"a", "b"} {
					hosts.serve(t, host, address, map[rpc.Method]func(*rpc.Call){
						MethodExecute: func(call *rpc.Call) {
							if address == "a" && changed.Load() && node.Wait(call.Context(), host.Clock, c.after) != nil {
								return
							}
							call.Reply((&queue.Result{Code: queue.OK}).Encode())
						},
						MethodHistory: func(call *rpc.Call) {
							if address == "b" || !c.dead {
								call.Reply(nil)
							}
						},
					})
				}
				connections := rpc.NewClient(host, rpc.DefaultConfig())
				t.Cleanup(connections.Close)
				client := NewClient(host, connections, hosts)
				do := func() (time.Duration, error) {
					began := time.Now()
					ctx, cancel := context.WithTimeout(t.Context(), patience)
					defer cancel()
					command := &queue.Command{Kind: c.kind, Partition: queue.PartitionID{Queue: 1, Partition: queue.Leaderless}}
					if c.kind == queue.KindReceive {
						command.Receive = &queue.Receive{Max: 1}
					}
					_, err := client.Leaderless().Do(ctx, Call{}, slot0, command)
					return time.Since(began), err
				}
				_, err := do()
				require.NoError(t, err)
				hosts.members = []string{"a", "b", "unreachable"}
				changed.Store(true)
				took, err := do()
				require.ErrorIs(t, err, c.want)
				require.NotErrorIs(t, err, context.Canceled, "the client has not gone")
				require.LessOrEqual(t, took, c.slowest)
				for range 3 * len(hosts.members) {
					client.slot(slot0).hostFinder.Forget()
					if took, err = do(); err == nil {
						require.LessOrEqual(t, took, max(2*soon, c.slowest+soon))
					}
				}
			})
		})
	}
}

// Concurrent requests take the hosts in turns, so the turn of a dead host comes again while its producers still retry.
func TestNoSendGoesToAHostThatIsKnownToBeSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hosts := &twoHosts{members: []string{"dead"}}
		host := nodetest.RealHost(t)
		host.Network = hosts
		hosts.serve(t, host, "dead", map[rpc.Method]func(*rpc.Call){
			MethodExecute: func(call *rpc.Call) { <-call.Context().Done() },
			MethodHistory: func(call *rpc.Call) { <-call.Context().Done() },
		})
		hosts.serve(t, host, "healthy", map[rpc.Method]func(*rpc.Call){
			MethodExecute: func(call *rpc.Call) { call.Reply((&queue.Result{Code: queue.OK}).Encode()) },
		})
		connections := rpc.NewClient(host, rpc.DefaultConfig())
		t.Cleanup(connections.Close)
		client := NewClient(host, connections, hosts)
		send := func() error {
			ctx, cancel := context.WithTimeout(t.Context(), patience)
			defer cancel()
			partition := queue.PartitionID{Queue: 1, Partition: queue.Leaderless}
			_, err := client.Leaderless().Do(ctx, Call{}, slot0, &queue.Command{Kind: queue.KindSend, Partition: partition})
			return err
		}
		require.ErrorIs(t, send(), ErrUnknownOutcome)

		hosts.members = []string{"dead", "healthy"}
		for range 2 * len(hosts.members) {
			client.slot(slot0).hostFinder.Forget()
			require.NoError(t, send())
		}

		time.Sleep(attemptTimeout)
		require.False(t, client.isSuspected("dead"), "a host that has restarted must get calls again")
	})
}

// TestABusyHostIsGivenUpOnce has a host that answers everything late, because its machine has too much to do.
func TestABusyHostIsGivenUpOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const late = 2 * abortLeaderlessAfter * checkInterval
		hosts := &twoHosts{members: []string{"a"}}
		host := nodetest.RealHost(t)
		host.Network = hosts
		answer := func(call *rpc.Call) {
			time.Sleep(late)
			call.Reply((&queue.Result{Code: queue.OK}).Encode())
		}
		hosts.serve(t, host, "a", map[rpc.Method]func(*rpc.Call){MethodExecute: answer, MethodHistory: answer})
		connections := rpc.NewClient(host, rpc.DefaultConfig())
		t.Cleanup(connections.Close)
		client := NewClient(host, connections, hosts)
		for _, want := range []error{ErrUnknownOutcome, nil, nil} {
			ctx, cancel := context.WithTimeout(t.Context(), patience)
			defer cancel()
			partition := queue.PartitionID{Queue: 1, Partition: queue.Leaderless}
			_, err := client.Leaderless().Do(ctx, Call{}, slot0, &queue.Command{Kind: queue.KindSend, Partition: partition})
			require.ErrorIs(t, err, want)
			time.Sleep(time.Second)
		}
	})
}

// TestLongPollsLeaveASilentHost has a consumer that waits for messages at a host which dies.
func TestLongPollsLeaveASilentHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hosts := &twoHosts{members: []string{"a", "b"}}
		host := nodetest.RealHost(t)
		host.Network = hosts
		dead := make(chan string, 1) // the first host that is asked
		for _, address := range hosts.members {
			hosts.serve(t, host, address, map[rpc.Method]func(*rpc.Call){MethodWait: func(call *rpc.Call) {
				select {
				case dead <- address:
					<-call.Context().Done()
				default:
					call.Reply([]byte{1})
				}
			}, MethodExecute: func(call *rpc.Call) { <-call.Context().Done() }, MethodHistory: func(*rpc.Call) {}})
		}
		connections := rpc.NewClient(host, rpc.DefaultConfig())
		t.Cleanup(connections.Close)
		client := NewClient(host, connections, hosts)
		began := time.Now()
		host.Tasks.Go("send", func(ctx context.Context) {
			synctest.Wait()
			address := <-dead
			dead <- address
			_, err := client.callMonitored(ctx, patience, address, MethodExecute, rpc.Part{})
			assert.ErrorIs(t, err, rpc.ErrUnknown)
		})
		partition := queue.PartitionID{Queue: 1, Partition: queue.Leaderless}
		receivable, err := client.Leaderless().Wait(t.Context(), slot0, partition, 0, 1, patience)
		require.NoError(t, err)
		require.True(t, receivable)
		require.Less(t, time.Since(began), time.Second)
	})
}

// ledSlot has a leader of which the topology knows.
type ledSlot struct{ *twoHosts }

func (ledSlot) SlotLeader(uint16) (string, bool) { return "leader", true }

func TestEachMemberHasItsTurn(t *testing.T) {
	for _, members := range [][]string{{"a"}, {"a", "b"}, {"a", "b", "c"}, {"a", "b", "c", "d"}} {
		candidate := (&Client{topology: ledSlot{&twoHosts{members: members}}}).leaderFirst(1)
		var asked []string
		for attempt := range 2 * len(members) {
			if address := candidate(attempt); address != "leader" {
				asked = append(asked, address)
			}
		}
		require.ElementsMatch(t, members, asked)
	}
}

// countedTopology counts how often a client has looked for a leader.
type countedTopology struct {
	*twoHosts
	looks atomic.Int64
}

func (c *countedTopology) SlotMembers(uint16) []string   { c.looks.Add(1); return c.members }
func (c *countedTopology) Refresh(context.Context) error { c.looks.Add(1); return nil }

// TestALongPollThatEndsKeepsItsHost ends waits as frontends do: when another partition has a message, and when their
// time is over.
func TestALongPollThatEndsKeepsItsHost(t *testing.T) {
	for _, id := range []queue.PartitionID{{Queue: 1}, {Queue: 1, Partition: queue.Leaderless}} {
		synctest.Test(t, func(t *testing.T) {
			hosts := &countedTopology{twoHosts: &twoHosts{members: []string{"a"}}}
			host := nodetest.RealHost(t)
			host.Network = hosts
			hosts.serve(t, host, "a", map[rpc.Method]func(*rpc.Call){
				MethodWait:  func(*rpc.Call) {},
				MethodStats: func(call *rpc.Call) { call.Reply(EncodeStats(queue.Stats{}, false)) },
			})
			connections := rpc.NewClient(host, rpc.DefaultConfig())
			t.Cleanup(connections.Close)
			var client Partitions = NewClient(host, connections, hosts)
			if !id.HasLeader() {
				client = NewClient(host, connections, hosts).Leaderless()
			}
			_, err := client.Stats(t.Context(), slot0, id)
			require.NoError(t, err)
			hosts.looks.Store(0)
			const wait = 20 * time.Second
			for _, cancelAfter := range []time.Duration{time.Millisecond, wait / 2, 2 * wait, time.Millisecond} {
				ctx, cancel := context.WithCancel(t.Context())
				time.AfterFunc(cancelAfter, cancel)
				found, err := client.Wait(ctx, slot0, id, 0, 1, wait)
				require.NoError(t, err)
				require.False(t, found)
			}
			require.Zero(t, hosts.looks.Load())
		})
	}
}
