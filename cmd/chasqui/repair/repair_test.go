//go:build unix

package repair

import (
	"io"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/datadir"
	"chasqui/node"
	"chasqui/node/identity"
	"chasqui/node/localcluster"
	"chasqui/node/nodetest"
	"chasqui/node/replication"
	"chasqui/node/wal"
)

// withJournal returns the data folder of a host that has stored nothing yet.
func withJournal(t *testing.T, id string) string {
	data := t.TempDir()
	host := nodetest.RealHostIn(t, id, data)
	folder, err := identity.Claim(host, "backend", id, 0)
	require.NoError(t, err)
	require.NoError(t, folder.Close())
	journal, err := wal.Open(host, datadir.Journal, wal.DefaultConfig())
	require.NoError(t, err)
	require.NoError(t, journal.Close())
	return data
}

func TestARepairMakesAFolderOfTheSameHost(t *testing.T) {
	damaged, other := withJournal(t, "backend-1"), withJournal(t, "backend-2")
	require.NoError(t, identity.WriteFile(nodetest.RealHostIn(t, "test", damaged).Disk, identity.KeyName, []byte("key")))
	address := localcluster.Socket(damaged, "frontend") // chasqui serve --certificate leaves it behind
	socket, err := nodetest.RealHostIn(t, "test", damaged).Network.Listen(address)
	require.NoError(t, err)
	require.NoError(t, socket.Close())
	require.FileExists(t, strings.TrimPrefix(address, node.LocalPrefix))
	repair := func(folder, to string, also ...string) error {
		c := &Command{Folder: folder, To: to, Also: also, Output: "table"}
		return c.Run(&cli.Global{Stdout: io.Discard, Stderr: io.Discard})
	}
	to := filepath.Join(t.TempDir(), "new")
	err = repair(damaged, other)
	require.ErrorContains(t, err, "already contains data")
	require.Equal(t, cli.ExitMisused, cli.ExitCode(err, 0))
	err = repair(damaged, to, other, damaged)
	require.ErrorContains(t, err, "a second data directory of backend-1")
	require.NoDirExists(t, to)

	require.NoError(t, repair(damaged, to, other))
	made := nodetest.RealHostIn(t, "backend-1", to)
	before, err := identity.Owner(nodetest.RealHostIn(t, "test", damaged).Disk)
	require.NoError(t, err)
	folder, err := identity.Claim(made, "backend", "backend-1", 0)
	require.NoError(t, err)
	defer func() { require.NoError(t, folder.Close()) }()
	require.NotEqual(t, before.Incarnation, folder.Incarnation, "others must notice that it replaces the damaged one")
	reason, err := folder.Retired()
	require.NoError(t, err)
	require.Empty(t, reason)
	ms, err := datadir.ReadRejoin(made.Disk)
	require.NoError(t, err)
	require.Positive(t, ms)
	key, err := identity.ReadFile(made.Disk, identity.KeyName, 10)
	require.NoError(t, err)
	require.Equal(t, "key", string(key))
}

func TestARepairThatIsNotEnoughIsIncomplete(t *testing.T) {
	require.NoError(t, askForMoreRepairs(nil))
	err := askForMoreRepairs([]string{"backend-2", "backend-3"})
	require.ErrorContains(t, err, "also repair backend-2, backend-3,")
	require.Equal(t, cli.ExitIncomplete, cli.ExitCode(err, 0))
}

// What a repair leaves out is lost when the other hosts rejoin too.
func TestARepairIsRefusedBeforeItLosesReplicas(t *testing.T) {
	whole := replication.Repaired{}
	left := replication.Repaired{SkipReason: replication.ErrPossibleLoss, Unseen: []string{"m5", "m4"}}
	stuck := replication.Repaired{SkipReason: replication.ErrPossibleLoss, Stuck: true, Unseen: []string{"m3"}}
	nowhere := replication.Repaired{SkipReason: replication.ErrPossibleLoss, Stuck: true}
	for _, c := range []struct {
		planned    []replication.Repaired
		acceptLoss bool
		refused    bool
		says       string
	}{
		{planned: []replication.Repaired{whole, whole}},
		{planned: []replication.Repaired{whole, left},
			says: "1 of 2 replicas were not restored: the host will copy them from m4, m5"},
		{planned: []replication.Repaired{left, left}, refused: true,
			says: "again with the data directories of m4, m5 too,"},
		{planned: []replication.Repaired{left, stuck}, refused: true, says: "again with the data directories of m3 too,"},
		{planned: []replication.Repaired{whole, nowhere}, refused: true, says: "all their hosts were given. --accept-loss"},
		{planned: []replication.Repaired{whole, nowhere}, acceptLoss: true, says: "other hosts may not have them"},
	} {
		refused, err := (&Command{AcceptLoss: c.acceptLoss}).judge(c.planned)
		require.Equal(t, c.refused, refused, c.says)
		if c.says == "" {
			require.NoError(t, err)
		} else {
			require.ErrorContains(t, err, c.says)
		}
	}
}
