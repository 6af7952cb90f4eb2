//go:build unix

package export

import (
	"bytes"
	"encoding/json"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend/budget"
	"chasqui/backend/queue"
	backend "chasqui/backend/server"
	"chasqui/backend/slot"
	"chasqui/cmd/chasqui/datadir"
	"chasqui/node/level"
	"chasqui/node/memdisk"
	"chasqui/node/nodetest"
	"chasqui/node/replication"
	"chasqui/node/rpc"
	"chasqui/node/wal"
)

// stopDuringReplay returns a host that has stopped while it replayed the messages a, b and c of the queue "source" to a
// target. All three are still in transit, and a has already arrived if the target exists.
func stopDuringReplay(t *testing.T, target string) *datadir.Stopped {
	host := nodetest.RealHost(t)
	host.Disk = memdisk.New()
	journal, err := wal.Open(host, datadir.Journal, wal.DefaultConfig())
	require.NoError(t, err)
	groups := replication.NewGroups(host, rpc.NewServer(host, rpc.DefaultConfig()),
		rpc.NewClient(host, rpc.DefaultConfig()), journal, datadir.Snapshots, nil)
	config := replication.DefaultConfig()
	config.GroupID, config.Name, config.HostID = backend.NumberOf(0, 0), "slot-0", "backend-1"
	config.Members = []replication.Member{{ID: "backend-1"}}
	config.InitialLevel = func() int { return level.Newest }
	limits := slot.Backlog{ResidentMax: 40, SegmentMessages: 8, Ahead: time.Minute, FileBytes: 1 << 20,
		Budget: budget.New(0)}
	s, err := slot.Start(host, groups, 0, config, nil, nil, limits) // without a Mover
	require.NoError(t, err)
	for s.Replica().ReadBarrier(t.Context()) != nil {
		time.Sleep(10 * time.Millisecond)
	}

	ids := map[string]queue.PartitionID{"source": {Queue: 1}, "other": {Queue: 2}}
	do := func(name string, c queue.Command) {
		c.Partition = ids[name]
		result, err := s.Replica().Propose(t.Context(), c.Encode())
		require.NoError(t, err)
		require.Equal(t, queue.OK, result.(*queue.Result).Code)
	}
	message := func(body string) queue.Send {
		return queue.Send{MessageID: [16]byte{body[0]}, Body: []byte(body), Group: "g", DedupID: body}
	}
	for name := range ids {
		do(name, queue.Command{Kind: queue.KindConfigure, Settings: &queue.Settings{Account: "1", Name: name, Version: 1,
			FIFO: true, RetentionMs: time.Hour.Milliseconds(), KeepDeletedMs: time.Hour.Milliseconds()}})
	}
	do("source", queue.Command{Kind: queue.KindSend, SettingsVersion: 1,
		Sends: []queue.Send{message("a"), message("b"), message("c")}})
	takeAll := func(action queue.TakeAction, states queue.StateSet, to queue.Target) {
		page, err := s.Scan(t.Context(), ids["source"], &queue.ScanQuery{Limit: 3, States: states})
		require.NoError(t, err)
		take := &queue.Take{Action: action, States: states}
		for _, m := range page.Messages {
			take.Messages = append(take.Messages, queue.Chosen{Seq: m.ToDelete.Seq, Target: to})
		}
		done := make(chan *queue.Result, 1)
		command := &queue.Command{Partition: ids["source"], Kind: queue.KindTake, SettingsVersion: 1, Take: take}
		s.Take(t.Context(), command, func(result *queue.Result, _ error) { done <- result })
		require.Equal(t, []queue.Code{queue.OK, queue.OK, queue.OK}, (<-done).Codes)
	}
	takeAll(queue.TakeDelete, queue.States(queue.StateVisible), queue.Target{})
	takeAll(queue.TakeMove, queue.OnlyDeleted, queue.Target{Account: "1", Name: target})
	if _, exists := ids[target]; exists {
		do(target, queue.Command{Kind: queue.KindTransfer, SettingsVersion: 1,
			Transfer: &queue.Transfer{Origin: ids["source"], Messages: []queue.Moved{{Send: message("a"), Number: 1}}}})
	}
	do("source", queue.Command{Kind: queue.KindSend, SettingsVersion: 1, Sends: []queue.Send{message("new")}})

	s.Close()
	groups.Close()
	require.NoError(t, journal.Close())
	replicas, err := replication.OpenStopped(host, datadir.Journal, datadir.Snapshots)
	require.NoError(t, err)
	t.Cleanup(func() {
		require.NoError(t, replicas.Close())
		host.Tasks.Stop()
	})
	return &datadir.Stopped{Host: host, Replicas: replicas}
}

// exportedBodies exports one queue of a host.
func exportedBodies(t *testing.T, host *datadir.Stopped, name string) (bodies []string) {
	var lines bytes.Buffer
	e := newExporter(queue.Target{Account: "1", Name: name})
	e.stdout = &lines
	require.NoError(t, e.readAll(t.Context(), []*datadir.Stopped{host}))
	for line := range bytes.Lines(lines.Bytes()) {
		var m exportedMessage
		require.NoError(t, json.Unmarshal(line, &m))
		bodies = append(bodies, m.Body)
	}
	return bodies
}

func TestAReplayedMessageInTransitIsExportedAfterThoseThatHaveArrived(t *testing.T) {
	for target, want := range map[string]struct{ source, other []string }{
		"source":  {source: []string{"a", "new", "b", "c"}},
		"other":   {source: []string{"new"}, other: []string{"a", "b", "c"}},
		"missing": {source: []string{"new", "a", "b", "c"}},
	} {
		synctest.Test(t, func(t *testing.T) {
			host := stopDuringReplay(t, target)
			require.Equal(t, want.source, exportedBodies(t, host, "source"), target)
			require.Equal(t, want.other, exportedBodies(t, host, "other"), target)
		})
	}
}
