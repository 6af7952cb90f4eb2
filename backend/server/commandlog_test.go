package server

import (
	"context"
	"fmt"
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/backend"
	"chasqui/backend/history"
	"chasqui/backend/queue"
	"chasqui/node/nodetest"
)

// The id that a client finds in an error leads to the host that has refused the command, and to the life of the
// message.
func TestARequestIsFoundAtItsBackendHost(t *testing.T) {
	host, log := nodetest.RealHost(t), &nodetest.Output{}
	host.Log = slog.New(slog.NewTextHandler(log, nil))
	w := newWorldOn(t, host, 4<<20, 20_000)
	w.configureWithSource()
	send := func(number byte, size int) error {
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		_, err := w.client.Do(ctx, backend.Call{Request: queue.RequestID{number}}, slot0, &queue.Command{Kind: queue.KindSend,
			Partition: partition, SettingsVersion: 1,
			Sends: []queue.Send{{MessageID: [16]byte{number}, Group: "g", DedupID: fmt.Sprint(number),
				DelayMs: queue.SourceWaitMs, // so it cannot spill
				Body:    append([]byte("secret"), make([]byte, size)...)}}})
		return err
	}
	require.NoError(t, send(1, 20_000))
	w.server.CheckMemory()
	require.Error(t, send(2, 0))
	require.Contains(t, log.String(), "level=WARN msg=command request_id=02000000-0000-0000-0000-000000000000 account=1 "+
		"queue=q partition=1/0 action=send slot=0")
	require.NotContains(t, log.String(), "request_id=01")
	require.NotContains(t, log.String(), "secret")

	life, err := w.client.History(t.Context(), slot0, partition, [16]byte{1})
	require.NoError(t, err)
	require.Len(t, life, 1)
	require.Equal(t, []any{history.Sent, queue.RequestID{1}}, []any{life[0].Kind, life[0].Request})
	_, seq := life[0].Location()
	require.NotZero(t, seq, "by which the console finds the message")
}
