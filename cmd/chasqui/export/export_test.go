//go:build unix

package export

import (
	"io"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend/queue"
	backend "chasqui/backend/server"
	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/datadir"
	"chasqui/metadata/catalog"
	"chasqui/node/identity"
	"chasqui/node/memdisk"
	"chasqui/node/nodetest"
	"chasqui/node/replication"
	"chasqui/node/wal"
)

// A script that rescues messages must notice that some are missing, whatever form of output it reads.
func TestAnIncompleteExportFails(t *testing.T) {
	for _, form := range []string{"table", "json"} {
		command, global := &Command{Output: form}, &cli.Global{Stdout: io.Discard, Stderr: io.Discard}
		require.NoError(t, tell(command, global, &exporter{}))
		require.Equal(t, cli.Reported(cli.ExitFailed), tell(command, global, &exporter{damaged: []string{"a file"}}), form)
		sealed := &exporter{files: map[string]*exported{"q": {Sealed: 1}}}
		require.Equal(t, cli.Reported(cli.ExitFailed), tell(command, global, sealed), form)
	}
}

func TestTopicsWithTheLongestNamesGetFiles(t *testing.T) {
	e := &exporter{host: nodetest.RealHostIn(t, "export", t.TempDir()), files: map[string]*exported{},
		written: map[writtenMessage]bool{}, numbers: map[queue.Target]uint32{}}
	e.shown = cli.NewProgress(&cli.Global{Stdout: io.Discard, Stderr: io.Discard}, "exported")
	topic := strings.Repeat("t", 256)
	for _, name := range []string{"~" + topic, "~~" + topic + "~1", "~~" + topic + "~2"} {
		its := &queue.Settings{Account: "000000000000", Name: name}
		require.NoError(t, e.add(t.Context(), e.file(its, time.Time{}, 1), its, make([]queue.Peeked, 1), nil))
	}
	names, err := e.host.Disk.List("000000000000")
	require.NoError(t, err)
	require.Len(t, names, 3)
}

// stoppedHostWith returns a host that does not run. It has a replica with so many log entries.
func stoppedHostWith(t *testing.T, id string, number uint32, entries int) *datadir.Stopped {
	host := nodetest.RealHost(t)
	host.Disk = memdisk.New()
	folder, err := identity.Claim(host, "backend", id, 0)
	require.NoError(t, err)
	journal, err := wal.Open(host, datadir.Journal, wal.DefaultConfig())
	require.NoError(t, err)
	for i := range entries {
		require.NoError(t,
			journal.Group(number).Append([]wal.Entry{{Index: uint64(i) + 1, Term: 1, Kind: 1, Data: []byte("x")}}))
	}
	require.NoError(t, journal.Close())
	require.NoError(t, folder.Close())
	replicas, err := replication.OpenStopped(host, datadir.Journal, datadir.Snapshots)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, replicas.Close()) })
	return &datadir.Stopped{Host: host, Replicas: replicas}
}

// A replica that was added later has a number that does not tell its slot. The copy that lacks the latest messages must
// not be taken for the whole slot.
func TestTheCopyWithTheLatestMessagesComesFirst(t *testing.T) {
	founding, added := backend.NumberOf(2, 0), backend.NumberOf(2, 77)
	hosts := []*datadir.Stopped{stoppedHostWith(t, "a", founding, 9), stoppedHostWith(t, "b", added, 4)}
	numbers := func(e *exporter) (numbers [][]uint32) {
		for _, copies := range e.slotCopies(hosts) {
			var of []uint32
			for _, one := range copies {
				of = append(of, one.number)
			}
			numbers = append(numbers, of)
		}
		return numbers
	}
	require.Equal(t, [][]uint32{{founding}, {added}}, numbers(&exporter{}), "nobody knows that they are of one slot")
	placed := map[placedReplica]uint16{{"a", founding}: 2, {"b", added}: 2}
	require.Equal(t, [][]uint32{{founding, added}}, numbers(&exporter{placed: placed}))
}

func TestTheLongerCatalogOfADeposedLeaderIsNotExported(t *testing.T) {
	ends := []replication.ReplicaProgress{{Term: 2, Index: 20}, {Term: 3, Index: 15}, {Term: 3, Index: 14}}
	var read []*catalog.Catalog
	latest, err := latestCatalog([]*datadir.Stopped{{}, {}, {}},
		func(*replication.Stopped) (*catalog.Catalog, replication.ReplicaProgress, error) {
			read = append(read, new(catalog.Catalog))
			return read[len(read)-1], ends[len(read)-1], nil
		})
	require.NoError(t, err)
	require.Same(t, read[1], latest)
}
