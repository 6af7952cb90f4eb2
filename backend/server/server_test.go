package server

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend"
	"chasqui/backend/queue"
	"chasqui/node/health"
	"chasqui/node/nodetest"
	"chasqui/node/rpc"
)

func TestSendReceiveDelete(t *testing.T) {
	w := newWorld(t)
	unknown := receive(1, time.Minute)
	require.Equal(t, queue.NeedSettings, w.do(unknown, 0).Code, "a partition that has no settings asks for them")
	w.configure(1, false)
	require.Empty(t, w.do(receive(10, time.Minute), 0).Messages)
	w.send(queue.Send{Body: []byte("a")}, queue.Send{Body: []byte("b")})
	got := w.do(receive(10, time.Minute), 0).Messages
	require.Len(t, got, 2)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	stats, err := w.client.Stats(ctx, slot0, partition)
	require.NoError(t, err)
	require.Equal(t, 2, stats.InFlight)
	deleted := w.do(queue.Command{Kind: queue.KindDelete, Partition: partition, SettingsVersion: 1,
		Deletes: []queue.Handle{got[0].Handle(), got[1].Handle()}}, 0)
	require.Equal(t, []queue.Code{queue.OK, queue.OK}, deleted.Codes)
	stats, err = w.client.Stats(ctx, slot0, partition)
	require.NoError(t, err)
	require.Zero(t, stats.InFlight+stats.Visible)
}

// TestALongPollWakes checks every reason for which a waiter must be woken (docs/sqs-behaviour.md#receivemessage).
func TestALongPollWakes(t *testing.T) {
	for _, c := range []struct {
		name   string
		fifo   bool
		before func(w *world) queue.Message // what is received before the poll begins
		act    func(w *world, held queue.Message)
		body   string
		code   queue.Code
	}{
		{name: "send", act: func(w *world, _ queue.Message) { w.send(queue.Send{Body: []byte("new")}) }, body: "new"},
		{name: "delay ends", before: func(w *world) queue.Message {
			w.send(queue.Send{Body: []byte("delayed"), DelayMs: 300})
			return queue.Message{}
		}, body: "delayed"},
		{name: "visibility timeout ends", before: func(w *world) queue.Message {
			w.send(queue.Send{Body: []byte("held")})
			return w.do(receive(1, 300*time.Millisecond), 0).Messages[0]
		}, body: "held"},
		{name: "visibility is set to 0", before: func(w *world) queue.Message {
			w.send(queue.Send{Body: []byte("held")})
			return w.do(receive(1, time.Hour), 0).Messages[0]
		}, act: func(w *world, held queue.Message) {
			w.do(queue.Command{Kind: queue.KindVisibility, Partition: partition, SettingsVersion: 1,
				Changes: []queue.VisibilityChange{{Handle: held.Handle()}}}, 0)
		}, body: "held"},
		{name: "group is unlocked by a delete", fifo: true, before: func(w *world) queue.Message {
			w.send(queue.Send{Body: []byte("first"), Group: "g", DedupID: "1"}, queue.Send{Body: []byte("second"), Group: "g",
				DedupID: "2"})
			return w.do(receive(1, time.Hour), 0).Messages[0]
		}, act: func(w *world, held queue.Message) {
			w.do(queue.Command{Kind: queue.KindDelete, Partition: partition, SettingsVersion: 1,
				Deletes: []queue.Handle{held.Handle()}}, 0)
		}, body: "second"},
		{name: "settings change", act: func(w *world, _ queue.Message) { w.configure(2, false) }, code: queue.StaleSettings},
		{name: "queue is dropped", act: func(w *world, _ queue.Message) {
			w.do(queue.Command{Kind: queue.KindDrop, Partition: partition}, 0)
		}, code: queue.QueueDropped},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newWorld(t)
			w.configure(1, c.fifo)
			var held queue.Message
			if c.before != nil {
				held = c.before(w)
			}
			result := w.poll()
			if c.act != nil {
				c.act(w, held)
			}
			select {
			case r := <-result:
				require.Equal(t, c.code, r.Code)
				if c.body != "" {
					require.Len(t, r.Messages, 1)
					require.Equal(t, c.body, string(r.Messages[0].Body))
				}
			case <-time.After(patience / 4):
				t.Fatal("the poll slept on")
			}
		})
	}
}

func TestALongPollEndsEmpty(t *testing.T) {
	w := newWorld(t)
	w.configure(1, false)
	result := w.do(receive(1, time.Minute), 100*time.Millisecond)
	require.Equal(t, queue.OK, result.Code)
	require.Empty(t, result.Messages)
	require.Eventually(t, func() bool { return w.server.slots[slot0].Waiting() == 0 }, patience, time.Millisecond)
}

// The slot wakes the next waiter if the first one is slow. In virtual time a busy machine cannot make it slow.
func TestOneMessageWakesOneOfMany(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorldOn(t, nodetest.MemoryHost(t, "host", new(nodetest.MemoryNetwork)), 4<<20, stateBytesMax)
		w.configure(1, false)
		first, second := w.poll(), w.poll()
		w.send(queue.Send{Body: []byte("one")})
		select {
		case r := <-first:
			require.Len(t, r.Messages, 1)
		case <-second:
			t.Fatal("the later waiter was woken first")
		case <-time.After(patience / 4):
			t.Fatal("nobody was woken")
		}
		synctest.Wait()
		require.Equal(t, 1, w.server.slots[slot0].Waiting())
		require.Empty(t, second)
		w.send(queue.Send{Body: []byte("two")})
		require.Len(t, (<-second).Messages, 1)
	})
}

// TestAnotherWaiterIsWokenIfTheFirstDies lets the woken waiter vanish without a receive.
func TestAnotherWaiterIsWokenIfTheFirstDies(t *testing.T) {
	w := newWorld(t)
	w.configure(1, false)
	woken := make(chan bool, 1)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	w.server.slots[slot0].Wait(ctx, partition, 1, 1, func(receivable bool, err error) {
		if err != nil {
			t.Errorf("wait: %v", err)
		}
		woken <- receivable
	})
	other := w.poll()
	w.send(queue.Send{Body: []byte("x")})
	require.True(t, <-woken) // and does nothing
	select {
	case r := <-other:
		require.Len(t, r.Messages, 1)
	case <-time.After(patience / 4):
		t.Fatal("the wake-up was lost")
	}
}

func TestAClientThatGoesAwayLeavesNoWaiter(t *testing.T) {
	w := newWorld(t)
	w.configure(1, false)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() {
		_, err := w.client.Wait(ctx, slot0, partition, 1, 1, patience)
		done <- err
	}()
	waiting := func(n int) func() bool { return func() bool { return w.server.slots[slot0].Waiting() == n } }
	require.Eventually(t, waiting(1), patience, time.Millisecond)
	cancel()
	require.NoError(t, <-done)
	require.Eventually(t, waiting(0), patience, time.Millisecond)
}

func TestARepeatedCommandTakesEffectOnce(t *testing.T) {
	w := newWorld(t)
	w.configure(1, false)
	command := queue.Command{Session: 99, Seq: 1, LowWater: 1, Partition: partition, SettingsVersion: 1,
		Kind: queue.KindSend, Sends: []queue.Send{{Body: []byte("once")}}}
	body := backend.EncodeExecute(slot0, &command)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	var answers []string
	for range 3 {
		answer, err := w.rpc.Call(ctx, w.address, backend.MethodExecute, body)
		require.NoError(t, err)
		answers = append(answers, string(answer))
	}
	require.Equal(t, []string{answers[0], answers[0], answers[0]}, answers)
	require.Len(t, w.do(receive(10, time.Minute), 0).Messages, 1)
}

// TestHostileMessages sends requests that no correct client sends.
func TestHostileMessages(t *testing.T) {
	w := newWorld(t)
	w.configure(1, false)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	for name, m := range map[string]struct {
		method rpc.Method
		body   []byte
	}{
		"empty execute":              {backend.MethodExecute, nil},
		"receive that is no msgpack": {backend.MethodExecute, append([]byte{0, 0, byte(queue.KindReceive)}, 0xc1)},
		"short wait":                 {backend.MethodWait, []byte{0, 0, 1}},
		"long stats":                 {backend.MethodStats, make([]byte, 100)},
		"empty capture":              {backend.MethodCapture, nil},
		"short read of a capture":    {backend.MethodReadCapture, []byte{0x91, 0}},
		"capture of a slot that does not withhold moves": {backend.MethodCapture, []byte{0x92, 0, 7}},
	} {
		_, err := w.rpc.Call(ctx, w.address, m.method, m.body)
		var remote *rpc.RemoteError
		require.ErrorAs(t, err, &remote, name)
		require.Equal(t, rpc.CodeBadRequest, remote.Code, name)
	}
	// A command that cannot be decoded goes through the log like any other, and changes nothing.
	answer, err := w.rpc.Call(ctx, w.address, backend.MethodExecute, []byte{0, 0, byte(queue.KindSend), 0xff, 0xff})
	require.NoError(t, err)
	result, err := queue.DecodeResult(answer)
	require.NoError(t, err)
	require.Equal(t, queue.BadCommand, result.Code)
	// Nor does one that is called a transfer and is none.
	purge := queue.Command{Kind: queue.KindPurge, Partition: partition, SettingsVersion: 9}
	_, err = w.rpc.Call(ctx, w.address, backend.MethodExecute, append([]byte{0, 0, byte(queue.KindTransfer)},
		purge.Encode()...))
	require.NoError(t, err)
	w.send(queue.Send{Body: []byte("still here")})
}

// TestACaptureThatIsGoneIsNotAwaited reads a capture that the only host of the slot does not have.
func TestACaptureThatIsGoneIsNotAwaited(t *testing.T) {
	w := newWorld(t)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	_, err := w.client.ReadCapture(ctx, slot0, 7, partition, queue.CaptureCursor{})
	require.ErrorIs(t, err, backend.ErrCaptureGone)
	require.NoError(t, ctx.Err())
}

// TestAFullHostRefusesSendsOnly fills the memory and makes room again.
func TestAFullHostRefusesSendsOnly(t *testing.T) {
	w := newWorld(t)
	w.configureWithSource()
	sent := 0
	send := func() error {
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		sent++
		waiter := queue.Send{Body: make([]byte, 128<<10), Group: "g", DedupID: fmt.Sprint(sent), DelayMs: queue.SourceWaitMs}
		_, err := w.client.Do(ctx, backend.Call{}, slot0, &queue.Command{Kind: queue.KindSend, Partition: partition,
			SettingsVersion: 1, Sends: []queue.Send{waiter}})
		return err
	}
	var refused error
	require.Eventually(t, func() bool { refused = send(); return refused != nil }, patience, time.Millisecond)
	require.ErrorIs(t, refused, backend.ErrUnavailable)
	problems := w.host.Problems.Problems()
	require.Len(t, problems, 1)
	require.Equal(t, health.MemoryFull, problems[0].Code)
	moved := []queue.Moved{{Number: 1, Send: queue.Send{Group: "moved"}}}
	move := func(origin queue.PartitionID) error {
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		_, err := w.client.Do(ctx, backend.Call{}, slot0, &queue.Command{Kind: queue.KindTransfer, Partition: partition,
			SettingsVersion: 1,
			Transfer:        &queue.Transfer{Origin: origin, Messages: moved}})
		return err
	}
	require.NoError(t, move(queue.PartitionID{Queue: 99}), "it has its room in another queue")
	require.ErrorIs(t, move(queue.BackupOrigin(7, 0)), backend.ErrUnavailable, "a restoration waits")
	require.NotEmpty(t, w.do(receive(10, time.Minute), 0).Messages)
	// The first of these two commands, or one before, measures the state. The second comes too soon after it to
	// measure again.
	w.do(queue.Command{Kind: queue.KindExpire, Partition: partition}, 0)
	w.do(queue.Command{Kind: queue.KindPurge, Partition: partition, SettingsVersion: 1}, 0)
	// No more commands come for the empty queue, so none measures the state.
	w.server.CheckMemory()
	require.NoError(t, send())
}

// TestARepeatedReceiveFindsWhatTheFirstTook retries a receive whose response was lost, as after a change of leaders.
// All messages are in flight because of this receive. If the retry came back empty, no consumer would get them until
// their visibility timeout ends. The simulator found this in the scenario flapping-leader.
func TestARepeatedReceiveFindsWhatTheFirstTook(t *testing.T) {
	w := newWorld(t)
	w.configure(1, false)
	w.send(queue.Send{Body: []byte("only one")})
	command := receive(10, time.Minute)
	command.Session, command.Seq, command.LowWater = 99, 1, 1
	body := backend.EncodeExecute(slot0, &command)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	execute := func(body []byte) *queue.Result {
		answer, err := w.rpc.Call(ctx, w.address, backend.MethodExecute, body)
		require.NoError(t, err)
		result, err := queue.DecodeResult(answer)
		require.NoError(t, err)
		return &result
	}
	first := execute(body)
	require.Len(t, first.Messages, 1)
	require.Equal(t, first, execute(backend.MarkRetry(body)))
	require.Empty(t, w.do(receive(10, time.Minute), 0).Messages)
}
