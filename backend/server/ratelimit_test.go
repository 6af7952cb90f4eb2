package server

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend"
	"chasqui/backend/queue"
)

// TestATooFrequentReceiveTakesNothing sends and receives more often than a queue allows. Messages stay as they are.
func TestATooFrequentReceiveTakesNothing(t *testing.T) {
	w := newWorld(t)
	w.configure(1, false)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	limited := backend.Call{PerSecond: 0.01} // one in a hundred seconds
	send := &queue.Command{Kind: queue.KindSend, Partition: partition, SettingsVersion: 1,
		Sends: []queue.Send{{Body: []byte("a")}, {Body: []byte("b")}}}
	_, err := w.client.Do(ctx, limited, slot0, send)
	require.NoError(t, err)
	_, err = w.client.Do(ctx, limited, slot0, send)
	require.ErrorIs(t, err, backend.ErrThrottled)
	require.NotErrorIs(t, err, backend.ErrUnknownOutcome)

	first := receive(1, time.Hour)
	result, err := w.client.Do(ctx, limited, slot0, &first) // receives have a meter of their own
	require.NoError(t, err)
	require.Len(t, result.Messages, 1)
	for range 3 {
		again := receive(1, time.Hour)
		_, err = w.client.Do(ctx, limited, slot0, &again)
		require.ErrorIs(t, err, backend.ErrThrottled)
	}
	result = w.do(receive(10, time.Hour), 0)
	require.Len(t, result.Messages, 1, "one was stored twice, and nothing was hidden")
	require.EqualValues(t, 1, result.Messages[0].Receive, "no refused receive was counted")

	empty := receive(1, time.Hour)
	_, err = w.client.Do(ctx, limited, slot0, &empty)
	require.NoError(t, err, "a receive that finds nothing costs nothing")
}

func TestACompressedMessageCostsAsMuchAsItWasSent(t *testing.T) {
	for _, compressed := range []bool{false, true} {
		w := newWorld(t)
		w.configure(1, false)
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		limited := backend.Call{PerSecond: 5}
		send := &queue.Command{Kind: queue.KindSend, Partition: partition, SettingsVersion: 1,
			Sends: slices.Repeat([]queue.Send{{Body: []byte("a"), SizeBytes: 100 << 10, Compressed: compressed}}, 10)}
		_, err := w.client.Do(ctx, limited, slot0, send)
		require.NoError(t, err)
		_, err = w.client.Do(ctx, limited, slot0, send)
		require.Equal(t, compressed, errors.Is(err, backend.ErrThrottled), "%v", err)
	}
}

func TestARepeatedCommandIsNotThrottled(t *testing.T) {
	w := newWorld(t)
	w.configure(1, false)
	command := queue.Command{Session: 99, Seq: 1, LowWater: 1, Partition: partition, SettingsVersion: 1,
		Kind: queue.KindSend, Sends: []queue.Send{{Body: []byte("once")}}}
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	limit := backend.Limit{Partition: partition, PerSecond: 0.01}
	body := limit.Append(backend.EncodeExecute(slot0, &command))
	first, err := w.rpc.Call(ctx, w.address, backend.MethodExecute, body)
	require.NoError(t, err)
	_, err = w.rpc.Call(ctx, w.address, backend.MethodExecute, body)
	require.ErrorContains(t, err, "remote error 11")
	again, err := w.rpc.Call(ctx, w.address, backend.MethodExecute, backend.MarkRetry(body))
	require.NoError(t, err)
	require.Equal(t, first, again)
}

// The first send to a partition learns that it must bring the settings. backend/partitions then sends it again.
func TestAFirstSendIsNotThrottled(t *testing.T) {
	w := newWorld(t)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	limited := backend.Call{PerSecond: 1}
	send := &queue.Command{Kind: queue.KindSend, Partition: partition, SettingsVersion: 1,
		Sends: []queue.Send{{Body: []byte("a")}}}
	result, err := w.client.Do(ctx, limited, slot0, send)
	require.NoError(t, err)
	require.Equal(t, queue.NeedSettings, result.Code)
	w.configure(1, false)
	_, err = w.client.Do(ctx, limited, slot0, send)
	require.NoError(t, err)
}
