//go:build unix

package daemon_test

import (
	"context"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/app"
	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/datadir"
	"chasqui/cmd/chasqui/drill"
	"chasqui/node"
	"chasqui/node/identity"
	"chasqui/node/level"
	"chasqui/node/localcluster"
	"chasqui/node/nodetest"
)

// claimed returns a data folder of a host, and its disk.
func claimed(t *testing.T, role, id string) (string, node.Disk) {
	t.Helper()
	data := t.TempDir()
	host := nodetest.RealHostIn(t, id, data)
	folder, err := identity.Claim(host, role, id, 0)
	require.NoError(t, err)
	require.NoError(t, folder.Close())
	return data, host.Disk
}

// contents returns what the files below a folder hold, and "" for each folder.
func contents(t *testing.T, data string) map[string]string {
	t.Helper()
	found := map[string]string{}
	require.NoError(t, filepath.WalkDir(data, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			found[path] = ""
			return err
		}
		content, err := os.ReadFile(path)
		found[path] = string(content)
		return err
	}))
	return found
}

// Units do not start a host again that ends with 6 or 78.
func TestADataFolderThatIsRefusedStaysAsItWas(t *testing.T) {
	later := func(disk node.Disk) error { return identity.WriteLevel(disk, level.Newest+1) }
	retired := func(disk node.Disk) error { return identity.Retire(disk, "an old copy") }
	makes := func(folder string) func(node.Disk) error {
		return func(disk node.Disk) error { return disk.MakeDir(folder) }
	}
	for _, c := range []struct {
		name    string
		owner   string // "" if the folder has no identity
		prepare func(disk node.Disk) error
		flags   string
		code    int
		says    string
	}{
		{name: "of another host", owner: "backend-2", code: 78, says: `"chasqui backend" for host "backend-2"`},
		{name: "of a later version", owner: "backend-1", prepare: later, code: 78, says: "start a newer version"},
		{name: "with files of another program", prepare: makes("letters"), code: 78, says: `contains "letters"`},
		{name: "without its identity", prepare: makes(datadir.Journal), code: 6, says: "damaged"},
		{name: "without its journal", owner: "backend-1", prepare: makes(datadir.Snapshots), code: 6, says: "damaged"},
		{name: "retired", owner: "backend-1", prepare: retired, code: 6, says: "an old copy"},
		{name: "in use, to rejoin", owner: "backend-1", prepare: makes(datadir.Journal), flags: " --rejoin",
			code: 78, says: "start without --rejoin"},
	} {
		t.Run(c.name, func(t *testing.T) {
			data := t.TempDir()
			disk := nodetest.RealHostIn(t, "test", data).Disk
			if c.owner != "" {
				data, disk = claimed(t, "backend", c.owner)
			}
			if c.prepare != nil {
				require.NoError(t, c.prepare(disk))
			}
			before := contents(t, data)
			err := drill.RunLine(strings.Fields("backend --id=backend-1 --plain-cluster --listen=127.0.0.1:0 "+
				"--metadata=127.0.0.1:1 --data="+data+c.flags), io.Discard, io.Discard)
			require.ErrorContains(t, err, c.says)
			require.Equal(t, c.code, app.CodeOf(err), err)
			require.Equal(t, before, contents(t, data))
		})
	}
}

func TestUpAndDevLeaveTheFolderOfALaterVersionAsItWas(t *testing.T) {
	for command, owner := range map[string][2]string{"up": {"cluster", "up"}, "dev": {"dev", "dev"}} {
		data, disk := claimed(t, owner[0], owner[1])
		system := localcluster.New("127.0.0.1:9324", 2, 0, []localcluster.Process{
			{Role: localcluster.Metadata, ID: "metadata-1"}, {Role: localcluster.Backend, ID: "backend-1"},
		})
		require.NoError(t, system.Save(disk))
		require.NoError(t, disk.MakeDir("backend-1"))
		require.NoError(t, identity.WriteFile(disk, "backend-1/level", []byte("99\n")))
		before := contents(t, data)
		line := []string{command, "--data=" + data, "--listen=" + drill.FreeAddress(t), "--admin=127.0.0.1:0"}
		err := drill.RunLine(line, io.Discard, io.Discard)
		require.ErrorContains(t, err, "start a newer version")
		require.Equal(t, cli.ExitMisconfigured, app.CodeOf(err))
		require.Equal(t, before, contents(t, data))
	}
}

func TestUpShowsWhyAHostIsNotStartedAgain(t *testing.T) {
	t.Setenv(drill.ProgramVariable, "1")
	command := drill.UpOf(t, "--metadata=1", "--backends=1", "--frontends=1", "--balancers=1")
	host := nodetest.RealHostIn(t, "up", command.Data)
	folder, err := identity.Claim(host, "cluster", "up", 0)
	require.NoError(t, err)
	require.NoError(t, folder.Close())
	require.NoError(t, host.Disk.MakeDir("backend-1/"+datadir.Journal))

	ctx, cancel := context.WithTimeout(t.Context(), drill.Patience)
	defer cancel()
	screen := &nodetest.Output{}
	err = command.RunUntil(ctx, &cli.Global{Stdout: io.Discard, Stderr: screen})
	require.ErrorIs(t, err, cli.Reported(cli.ExitDamaged), "no backend host is left")
	require.Contains(t, screen.String(), "--rejoin\n", "the command that helps")
	require.Contains(t, screen.String(), "backend-1 is not restarted, because it would fail again:\n"+
		"chasqui: data directory "+command.Data+"/backend-1: data is damaged or missing")
	require.Equal(t, 0, drill.LoadCluster(t, command.Data).Find("backend-1").Restarts)
}
