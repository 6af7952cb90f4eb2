package server

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend"
	"chasqui/backend/budget"
	"chasqui/backend/queue"
	"chasqui/metadata/catalog"
	"chasqui/node/health"
	"chasqui/node/level/feature"
	"chasqui/node/msgpack"
)

// keptBodyBytes gives each message a segment of its own, so the offsets of the segments are those of the messages.
const keptBodyBytes = 256 << 10

// purge makes queue 1 keep so many messages.
func (w *shortage) purge(messages int) {
	w.records.set("q1", &catalog.Queue{ID: 1, Account: "1", Name: "q1", Version: 1, Slots: []uint16{slot0}})
	w.create(1, queue.Settings{KeepDeletedMs: queue.KeepDeletedMsMax})
	require.Equal(w.t, messages, w.fill(1, messages, keptBodyBytes, queue.Send{}))
	_, err := w.at(1, queue.Command{Kind: queue.KindPurge}, 0)
	require.NoError(w.t, err)
	time.Sleep(time.Minute)
}

func (w *shortage) kept() []queue.KeptSegment {
	return w.server.slots[slot0].OldestKept(queue.KeptSize{Disk: budget.Unlimited})
}

// leaveHeadroom lets other programs fill the disk until it is so many bytes from being low on space.
func (w *shortage) leaveHeadroom(bytes int64) {
	needed := w.server.replicas.Space().Needed
	w.leave(needed) // the journal releases its old segments
	w.leave(2*needed + bytes)
}

func TestOneFullDiskGetsTimeToRecover(t *testing.T) {
	inCluster(t, []int64{0, 0, 0}, func(t *testing.T, hosts []*shortage) {
		leader := hosts[0]
		leader.purge(40)
		hosts[2].leaveHeadroom(0)
		time.Sleep(time.Minute)
		require.Len(t, leader.kept(), 40)
		require.False(t, leader.server.pausesReplays(leader.server.slots[slot0]))
		require.Empty(t, leader.problem(health.KeptErased))

		if testing.Short() { // the heartbeats of ten minutes take seconds
			return
		}
		time.Sleep(10 * time.Minute)
		require.Less(t, len(leader.kept()), 40)
		require.Contains(t, leader.problem(health.KeptErased), "backend-3 is short")
	})
}

func TestALeaderObeysRecentRequestsOnlyForAQuorum(t *testing.T) {
	until := func(ms int64) backend.KeptRequest { return backend.KeptRequest{Erase: queue.KeptCut{UntilMs: ms}} }
	pause := backend.KeptRequest{PauseReplays: true}
	type requests = map[string]backend.KeptRequests
	all := []string{"a", "b", "c"}
	for name, test := range map[string]struct {
		byHost     requests
		responding []string
		want       backend.KeptRequest
	}{
		"one disk": {requests{"c": {Recent: until(9)}}, all, until(0)},
		"one full disk among short ones": {
			requests{"a": {Recent: until(1)}, "b": {Recent: until(2)}, "c": {Recent: until(9)}}, all, until(2),
		},
		"one disk while another host is down": {requests{"c": {Recent: until(9)}}, []string{"a", "c"}, until(9)},
		"a lasting request":                   {requests{"c": {Recent: until(9), Lasting: until(3)}}, all, until(3)},
		"a host of other slots":               {requests{"d": {Recent: until(9), Lasting: until(9)}}, all, until(0)},
		"one disk pauses no replay":           {requests{"c": {Recent: pause}}, all, until(0)},
		"two disks do":                        {requests{"b": {Recent: pause}, "c": {Recent: pause}}, all, pause},
		"so does a lasting request":           {requests{"c": {Recent: pause, Lasting: pause}}, all, pause},
	} {
		obeyed := combineKeptRequests(test.byHost, all, budget.Group{Voters: 3, Responding: test.responding})
		require.Equal(t, test.want, obeyed.KeptRequest, name)
	}
}

func TestRequestsHaveTheFormOfTheClustersLevel(t *testing.T) {
	request := backend.KeptRequest{Erase: queue.KeptCut{UntilMs: 7, Partition: partition, Offset: 3}, PauseReplays: true}
	requests := backend.KeptRequests{Recent: request}
	for level, want := range map[int64]backend.KeptRequests{
		feature.ErasedBytes:     requests,
		feature.ErasedBytes - 1: {Lasting: backend.KeptRequest{Erase: queue.KeptCutAfter(7)}},
	} {
		var s Server
		s.level.Store(level)
		var sent, read backend.Shortage
		s.addKeptRequests(&sent, requests)
		require.NoError(t, msgpack.Decode(msgpack.Encode(&sent), &read))
		require.Equal(t, want, keptRequestsIn(&read))
		require.Equal(t, level < feature.ErasedBytes, read.Kept == backend.KeptRequests{})
	}
}

func TestKeptMessagesGetNoSendRejected(t *testing.T) {
	withMemory(t, 0, func(t *testing.T, w *shortage) {
		const headroom, perSecond = 48 << 20, 20
		w.create(1, queue.Settings{KeepDeletedMs: queue.KeepDeletedMsMax})
		w.leaveHeadroom(headroom)
		for range 2 * headroom / keptBodyBytes {
			require.Equal(t, 1, w.fill(1, 1, keptBodyBytes, queue.Send{}))
			w.delete(1, w.take(1, time.Hour))
			time.Sleep(time.Second / perSecond)
		}
		require.Greater(t, len(w.kept()), headroom/keptBodyBytes/2, "too much was erased")
	})
}

func TestAReplayWaitsInsteadOfErasingItsMessages(t *testing.T) {
	withMemory(t, 0, func(t *testing.T, w *shortage) {
		const messages = 160
		w.purge(messages)
		w.leaveHeadroom(messages * keptBodyBytes * 2 / 5)
		selected := w.kept()
		require.Len(t, selected, messages)

		// The replayed messages stay in memory, so their snapshots take more disk space than the kept ones did.
		replayed := 0
		for _, seg := range selected {
			chosen := queue.Chosen{Seq: 1<<50 | uint64(seg.Cut.Offset), Target: queue.Target{Account: "1", Name: "q1"}}
			take := &queue.Take{Action: queue.TakeMove, States: queue.OnlyDeleted, Messages: []queue.Chosen{chosen}}
			result, err := w.at(1, queue.Command{Kind: queue.KindTake, Take: take}, 0)
			for began := time.Now(); err != nil && time.Since(began) < time.Minute; {
				time.Sleep(time.Second)
				result, err = w.at(1, queue.Command{Kind: queue.KindTake, Take: take}, 0)
			}
			if err != nil {
				require.ErrorContains(t, err, replayPaused)
				break
			}
			require.Equal(t, []queue.Code{queue.OK}, result.Codes)
			replayed++
			time.Sleep(100 * time.Millisecond)
		}
		time.Sleep(time.Minute)
		require.Positive(t, replayed)
		require.Len(t, w.kept(), messages-replayed)
		require.Equal(t, replayed, w.drain(1))
	})
}
