package backend

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/backend/queue"
	"chasqui/node/nodetest"
	"chasqui/node/rpc"
)

// A host that knows only MethodPeek has the messages a to e. b has a long delay, and d and e are spilled.
func TestAScanOfAHostThatOnlyPeeks(t *testing.T) {
	id := queue.PartitionID{Queue: 1}
	state := queue.NewState()
	apply := func(c queue.Command) {
		c.Partition = id
		c.SettingsVersion = 1
		require.Equal(t, queue.OK, state.ApplyCommand(1, &c).Code)
	}
	settings := queue.Settings{Version: 1, Name: "q", RetentionMs: 60_000, Flow: queue.Flow{MaxDelayMs: 60_000}}
	apply(queue.Command{Kind: queue.KindConfigure, Settings: &settings})
	apply(queue.Command{Kind: queue.KindSend, Sends: []queue.Send{
		{Body: []byte("a")}, {Body: []byte("b"), DelayMs: 1000}, {Body: []byte("c")}, {Body: []byte("d")},
		{Body: []byte("e"), MessageID: [16]byte{5}},
	}})
	apply(queue.Command{Kind: queue.KindSpill, Spill: &queue.Spill{MaxMessages: 2}})
	peek := func(q *PeekRequest) (*PeekResponse, error) {
		return q.Serve(func(query *queue.ScanQuery) (*queue.ScanPage, error) { return state.Scanner(id, 1).Page(query, nil) })
	}

	host := nodetest.RealHost(t)
	server := rpc.NewServer(host, rpc.DefaultConfig())
	t.Cleanup(server.Close)
	Handle(server, PeekRPC, func(_ *rpc.Call, q *PeekRequest) (*PeekResponse, error) { return peek(q) })
	listener, err := host.Network.Listen("127.0.0.1:0")
	require.NoError(t, err)
	host.Tasks.Go("serve", func(context.Context) { _ = server.Serve(listener) })
	client := clientOf(t, host, listener.Addr().String())
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()

	scan := func(query queue.ScanQuery) (bodies string) {
		for done := false; !done; {
			page, err := client.Scan(ctx, slot0, id, &query)
			require.NoError(t, err)
			for i := range page.Messages {
				bodies += string(page.Messages[i].Body)
			}
			query.After = page.Next
			done = page.Done
		}
		return bodies
	}
	require.Equal(t, "acdeb", scan(queue.ScanQuery{Limit: 2}))
	require.Equal(t, "e", scan(queue.ScanQuery{Limit: 2, IDs: [][16]byte{{5}}}))
	require.Equal(t, "b", scan(queue.ScanQuery{Limit: 2, Class: queue.Deferred, After: queue.PositionAfter(1)}))
	require.Empty(t, scan(queue.ScanQuery{Limit: 2, Class: queue.Deferred, After: queue.PositionAfter(2)}))
	_, err = client.Scan(ctx, slot0, id, &queue.ScanQuery{Limit: 1, Newest: true})
	require.ErrorIs(t, err, ErrUpgrading)

	latest, err := peek(&PeekRequest{Partition: id, After: peekLatest, MaxCount: 9})
	require.NoError(t, err)
	require.Len(t, latest.Found, 1)
	require.Equal(t, "e", string(latest.Found[0].Body))
	none, err := peek(&PeekRequest{Partition: id, After: latest.Found[0].Seq | peekNoDeferred, MaxCount: 9})
	require.NoError(t, err)
	require.Empty(t, none.Found)
}
