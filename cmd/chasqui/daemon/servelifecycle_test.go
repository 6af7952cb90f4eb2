//go:build unix

package daemon_test

import (
	"bytes"
	"context"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/app"
	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/datadir"
	"chasqui/cmd/chasqui/drill"
	"chasqui/frontend/encryption"
	"chasqui/node/identity"
	"chasqui/node/nodetest"
	"chasqui/node/rpc"
	"chasqui/node/secure"
)

// firstMachine starts a single machine with one slot.
func firstMachine(d *drill.Drill) {
	d.Setenv("CHASQUI_DATA", drill.MachineA)
	d.Start(drill.MachineA, drill.FirstLine("--alone --self "+drill.MachineA+" --slots 1"))
	d.AwaitCommand("queue create q")
}

// snapshot copies the data directory of a machine while it is stopped, and returns a function that puts the copy back.
func snapshot(d *drill.Drill, machine string) (restore func()) {
	d.Stop(machine)
	copied := d.TempDir()
	require.NoError(d, os.CopyFS(copied, os.DirFS(machine)))
	d.Restart(machine, "")
	time.Sleep(drill.Step)
	return func() {
		d.Stop(machine)
		require.NoError(d, os.RemoveAll(machine))
		require.NoError(d, os.CopyFS(machine, os.DirFS(copied)))
	}
}

// overwriteJournal overwrites the middle of the first segment of a stopped machine.
func overwriteJournal(d *drill.Drill, machine string) {
	segments, err := filepath.Glob(filepath.Join(machine, datadir.Journal, "*.wal"))
	require.NoError(d, err)
	content, err := os.ReadFile(segments[0])
	require.NoError(d, err)
	middle := len(bytes.TrimRight(content, "\x00")) / 2
	copy(content[middle:], bytes.Repeat([]byte{0xff}, 8192))
	require.NoError(d, os.WriteFile(segments[0], content, 0o600))
}

// setAside leaves only the keys in the directory of a stopped machine, as the command for damaged data does.
func setAside(d *drill.Drill, machine string) {
	entries, err := os.ReadDir(machine)
	require.NoError(d, err)
	for _, entry := range entries {
		if !strings.Contains(entry.Name(), "key") {
			require.NoError(d, os.RemoveAll(filepath.Join(machine, entry.Name())))
		}
	}
}

func TestDamageOfTheFirstMachineGetsTheAdviceForItsState(t *testing.T) {
	const onlyCopy, copyFromOthers = "This machine has the only copy", "copy everything from the other hosts"
	drill.Run(t, "", func(d *drill.Drill) {
		firstMachine(d)
		d.Stop(drill.MachineA)
		d.Write(filepath.Join(drill.MachineA, "identity"), "{")
		_, err := d.Fails(d.Lines[drill.MachineA])
		require.Equal(d, cli.ExitDamaged, app.CodeOf(err))
		require.ErrorContains(d, err, onlyCopy)
	})
	drill.Run(t, "", func(d *drill.Drill) {
		firstMachine(d)
		d.Newcomer(drill.MachineB)
		awaitStatus(d, "1 of 2 new machines have joined")
		d.Newcomer(drill.MachineC)
		awaitStatus(d, "must keep up")
		d.Stop(drill.MachineC)
		d.Stop(drill.MachineA)
		overwriteJournal(d, drill.MachineA)
		_, err := d.Fails(d.Lines[drill.MachineA])
		require.ErrorContains(d, err, onlyCopy)
		require.NotContains(d, err.Error(), copyFromOthers)

		d.Restart(drill.MachineC, "") // an operator tries it all the same
		setAside(d, drill.MachineA)
		_, err = d.Fails(d.Lines[drill.MachineA] + " --rejoin")
		require.ErrorContains(d, err, "the growth to three machines has not finished")
		require.NoFileExists(d, filepath.Join(drill.MachineA, datadir.RejoinFile))
	})
	drill.Run(t, "", func(d *drill.Drill) {
		firstMachine(d)
		d.Newcomer(drill.MachineB)
		d.Newcomer(drill.MachineC)
		awaitStatus(d, drill.SurvivesOne)
		d.Stop(drill.MachineA)
		overwriteJournal(d, drill.MachineA)
		_, err := d.Fails(d.Lines[drill.MachineA])
		require.ErrorContains(d, err, copyFromOthers)
		setAside(d, drill.MachineA)
		d.Restart(drill.MachineA, "--rejoin")
		time.Sleep(drill.Step)
		awaitStatus(d, drill.SurvivesOne)
	})
}

func TestAnOldCopyOfTheFirstMachineNeverServes(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		firstMachine(d)
		alone := d.Lines[drill.MachineA]
		withHosts := strings.Replace(alone, "--alone", drill.ThreeHosts, 1)
		d.Run("msg send q deleted")
		beforeGrowth := snapshot(d, drill.MachineA)
		d.Newcomer(drill.MachineB)
		awaitStatus(d, "1 of 2 new machines have joined")
		withOneNewcomer := snapshot(d, drill.MachineA)
		d.Newcomer(drill.MachineC)
		awaitStatus(d, "must keep up")
		beforeVotes := snapshot(d, drill.MachineA)
		require.NoFileExists(d, filepath.Join(drill.MachineA, datadir.GrownFile))
		awaitStatus(d, drill.SurvivesOne)
		require.Contains(d, d.Run("msg receive q --delete --wait 20s"), "deleted")
		d.Run("msg send q kept")

		for _, restore := range []func(){beforeGrowth, withOneNewcomer} {
			restore()
			refuses(d, drill.MachineA, withHosts, "a copy from before the growth")
		}
		copies := []func(){beforeGrowth, withOneNewcomer, beforeVotes}
		if testing.Short() {
			copies = []func(){beforeVotes}
		}
		for _, restore := range copies {
			restore()
			time.Sleep(drill.Step)
			printed, err := d.Fails(alone)
			require.ErrorContains(d, err, "To return to the cluster")
			require.Empty(d, printed, "it was never ready")
			d.Stop(drill.MachineB, drill.MachineC)
			_, err = d.Fails(alone)
			require.ErrorContains(d, err, "To return to the cluster", "it remembers")
			d.Restart(drill.MachineB, "")
			d.Restart(drill.MachineC, "")
		}

		// The operator follows the advice.
		require.NoError(d, os.RemoveAll(drill.MachineA))
		d.Setenv("CHASQUI_DATA", drill.MachineB)
		d.Run("host revoke " + drill.MachineA)
		d.Newcomer(drill.MachineA)
		awaitStatus(d, drill.SurvivesOne)
		require.Contains(d, d.Run("msg receive q --delete --wait 20s"), "kept")
		require.NotContains(d, d.Said("msg peek q"), "deleted")
	})
}

// The other two machines are down when the old copy starts, so nothing shows that it is outdated.
func TestAnOldCopyThatHasServedCannotHarmItsCluster(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		firstMachine(d)
		beforeGrowth := snapshot(d, drill.MachineA)
		d.Newcomer(drill.MachineB)
		d.Newcomer(drill.MachineC)
		awaitStatus(d, drill.SurvivesOne)
		d.Stop(drill.MachineB, drill.MachineC)
		beforeGrowth()
		d.Restart(drill.MachineA, "")
		awaitStatus(d, drill.OneCopy)

		token := d.Run("host invite " + drill.MachineC + " --role all")
		refuses(d, drill.MachineC, d.Lines[drill.MachineC]+" --join "+token,
			"check whether "+drill.MachineA+" runs on an old copy")
		d.Restart(drill.MachineB, "")
		d.Restart(drill.MachineC, "")
		d.Setenv("CHASQUI_DATA", drill.MachineB)
		d.AwaitCommand("msg send q works --endpoint http://" + drill.MachineB + ":9324")
		require.FileExists(d, filepath.Join(drill.MachineA, datadir.OutdatedFile))
		require.Contains(d, d.Said("msg send q lost --endpoint "+drill.Endpoint), "no service is listening")
	})
}

func TestTheDirectoryOfARemovedMachineSpendsNoToken(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		inviteAgain := func(machine, cause string) (line string) {
			d.Helper()
			d.Stop(machine)
			d.Run("host remove " + machine + " --wait 5m")
			line = d.Lines[machine] + " --join " + d.Run("host invite "+machine+" --role all")
			_, err := d.Fails(line)
			require.ErrorContains(d, err, cause)
			require.Equal(d, cli.ExitMisconfigured, app.CodeOf(err))
			time.Sleep(2 * drill.Step)
			d.Run("status")
			require.NoError(d, os.RemoveAll(machine))
			return line
		}
		firstMachine(d)
		d.Newcomer(drill.MachineB)
		awaitStatus(d, "1 of 2 new machines have joined")
		d.Start(drill.MachineB, inviteAgain(drill.MachineB, "start on an empty data directory with the same token"))
		awaitStatus(d, "1 of 2 new machines have joined")
		d.Newcomer(drill.MachineC)
		awaitStatus(d, drill.SurvivesOne)
		if testing.Short() {
			return
		}

		const further = "127.0.0.4"
		d.Newcomer(further)
		awaitStatus(d, further)
		time.Sleep(drill.Step)
		d.Start(further, inviteAgain(further, "was removed from the cluster, so its data directory cannot be reused"))
		awaitStatus(d, further)
		d.AwaitCommand("status")
	})
}

// Any peer can connect to a single machine and accept its key. That must not stop the machine.
func TestOnlyAPeerWithTheKeyringStopsASingleMachine(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		firstMachine(d)
		first := nodetest.RealHostIn(d.T, "first", drill.MachineA)
		keys, err := secure.ReadKeys(first)
		require.NoError(d, err)
		// visit lets a peer dial the machine. It gives a keyring to whoever asks.
		visit := func(ip string, keyring *encryption.Keyring) {
			host := nodetest.RealHostIn(d.T, ip, d.TempDir())
			defer host.Tasks.Stop()
			host.Network = d.Network.From(net.ParseIP(ip))
			key, err := secure.MakeKey(host, "key")
			require.NoError(d, err)
			host.Network = secure.New(host, key, keys.Founders)
			listener, err := host.Network.Listen(ip + ":9350")
			require.NoError(d, err)
			server, client := rpc.NewServer(host, rpc.DefaultConfig()), rpc.NewClient(host, rpc.DefaultConfig())
			defer server.Close()
			defer client.Close()
			keyring.Share(server)
			host.Tasks.Go("serve", func(context.Context) { _ = server.Serve(listener) })
			_, err = client.Call(d.Context(), drill.MachineA+":9350", rpc.MethodEcho, nil)
			require.ErrorIs(d, err, rpc.ErrNotSent)
			time.Sleep(drill.Step)
		}
		another, err := encryption.NewKeyring(first.Random)
		require.NoError(d, err)
		visit(drill.MachineB, another)
		d.Run("msg send q works")
		require.NoFileExists(d, filepath.Join(drill.MachineA, datadir.OutdatedFile))

		same, err := encryption.Load(first.Disk, identity.KeyringName)
		require.NoError(d, err)
		visit(drill.MachineC, same)
		require.FileExists(d, filepath.Join(drill.MachineA, datadir.OutdatedFile), "the first visit differed only in this")
	})
}
