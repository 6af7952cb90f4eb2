//go:build unix

package daemon_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/app"
	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/drill"
)

func awaitStatus(d *drill.Drill, text string) {
	d.Helper()
	d.Await(func() error {
		if said := d.Said("status"); !strings.Contains(strings.Join(strings.Fields(said), " "), text) {
			return fmt.Errorf("the status lacks %q: %s", text, said)
		}
		return nil
	})
}

func sendToAllModes(d *drill.Drill, body string) {
	d.Helper()
	for _, mode := range drill.ReplicationModes {
		d.Run("msg send " + mode + " " + body)
	}
}

func receiveFromAllModes(d *drill.Drill, body string) {
	d.Helper()
	for _, mode := range drill.ReplicationModes {
		require.Contains(d, d.Run("msg receive --delete --wait 20s "+mode), body)
	}
}

// refuses demands that a server ends with the exit code for wrong settings, and leaves its folder as it is.
func refuses(d *drill.Drill, folder, line, cause string) {
	d.Helper()
	files := func() map[string]time.Time {
		found := map[string]time.Time{}
		err := filepath.Walk(folder, func(path string, info fs.FileInfo, err error) error {
			if err == nil && !info.IsDir() {
				found[path] = info.ModTime()
			}
			return err
		})
		require.True(d, err == nil || errors.Is(err, fs.ErrNotExist), err)
		return found
	}
	before := files()
	err := d.Execute(d.Context(), line, io.Discard, io.Discard)
	require.ErrorContains(d, err, cause)
	require.Equal(d, cli.ExitMisconfigured, app.CodeOf(err))
	require.Equal(d, before, files())
}

func TestOneMachineGoesOnIfItsGrowthIsAbandoned(t *testing.T) {
	drill.SkipLong(t)
	drill.Run(t, "", func(d *drill.Drill) {
		d.Alone(drill.MachineA)
		require.Contains(d, d.Run("status"), drill.OneCopy)
		require.Contains(d, d.Said("host may-stop "+drill.MachineA), "it has the only copy")
		require.Contains(d, d.Said("host drain "+drill.MachineA), "it has the only copy")
		require.Contains(d, d.Said("host invite b.example --role all"), "would be unable to reach this machine")
		require.Contains(d, d.Said("cell add cell-2 d e f"), "first grow it to three")

		d.Newcomer(drill.MachineB)
		time.Sleep(30 * time.Second)
		awaitStatus(d, "1 of 2 new machines have joined")
		d.Run("cell grow cell-1 --slots 4")
		d.Newcomer(drill.MachineC)
		awaitStatus(d, "must keep up")
		d.Stop(drill.MachineC)
		time.Sleep(30 * time.Second)
		d.Stop(drill.MachineB)
		sendToAllModes(d, "unshared")
		d.Restart(drill.MachineA, "")
		awaitStatus(d, "chasqui host remove "+drill.MachineB)
		d.Run("backup backup")
		receiveFromAllModes(d, "unshared")

		d.Restart(drill.MachineC, "")
		d.Run("host remove " + drill.MachineB + " --wait 1m")
		d.Run("host remove " + drill.MachineC + " --wait 1m")
		d.Stop(drill.MachineC)
		time.Sleep(2 * drill.Step)
		require.Contains(d, d.Run("status"), drill.OneCopy)
		require.NotContains(d, d.Run("status"), drill.MachineB)

		for _, name := range []string{drill.MachineB, drill.MachineC} {
			require.NoError(d, os.RemoveAll(name))
			d.Newcomer(name)
		}
		awaitStatus(d, drill.SurvivesOne)
	})
}

func TestOneMachineGrowsUnderANewNameAndIsReplaced(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		const formerName = "127.0.0.9"
		d.Alone(formerName)
		sendToAllModes(d, "kept")
		token := d.Run("host invite " + drill.MachineB + " --role all") // the catalog learns the first address
		refuses(d, drill.MachineB, "serve --data "+drill.MachineB+" "+drill.ThreeHosts+" --join "+token,
			"is called "+formerName)
		d.Start(drill.MachineA, drill.FirstLine("--alone --self "+drill.MachineA))
		d.AwaitCommand("status")
		require.NotContains(d, d.Run("host ls"), formerName+":")
		d.Newcomer(drill.MachineB)
		d.Newcomer(drill.MachineC)
		awaitStatus(d, "must keep up")
		d.Restart(drill.MachineB, "")
		awaitStatus(d, drill.SurvivesOne)
		require.Contains(d, d.Said("host may-stop "+drill.MachineA), "has the ID "+formerName)

		d.Stop(drill.MachineA)
		refuses(d, drill.MachineA, drill.FirstLine("--alone --self "+formerName),
			"the other hosts know it as "+drill.MachineA)
		require.NoError(d, os.RemoveAll(drill.MachineA))
		d.Setenv("CHASQUI_DATA", drill.MachineB)
		require.ErrorContains(d, d.Execute(d.Context(), "host revoke "+drill.MachineA, io.Discard, io.Discard),
			"has the ID "+formerName)
		d.Run("host revoke " + formerName)
		terminal, err := os.OpenFile("/dev/ptmx", os.O_RDWR, 0) // only people get advice
		require.NoError(d, err)
		defer terminal.Close()
		var advice strings.Builder
		require.NoError(d, d.Execute(d.Context(), "host invite "+drill.MachineA+" --role all", terminal, &advice))
		require.Contains(d, advice.String(), "chasqui host remove "+formerName)
		d.Machine(drill.MachineA, "--join "+d.Run("host invite "+drill.MachineA+" --role all"))
		time.Sleep(drill.Step)
		d.Run("host remove " + formerName + " --wait 5m")
		awaitStatus(d, drill.SurvivesOne)
		receiveFromAllModes(d, "kept")
	})
}

func TestOneMachineThatHasGrownNeverFoundsItsClusterAgain(t *testing.T) {
	drill.SkipLong(t)
	drill.Run(t, "", func(d *drill.Drill) {
		d.Alone(drill.MachineA)
		sendToAllModes(d, "kept")
		d.Stop(drill.MachineA)
		refuses(d, drill.MachineA, drill.FirstLine("--alone --self 127.0.0.1 --rejoin"), "has no other host to copy from")
		refuses(d, drill.MachineA, drill.FirstLine("--hosts a,b,c"), "Use that name in --hosts")
		refuses(d, drill.MachineA, drill.FirstLine(drill.ThreeHosts+" --join "+d.Run("host invite --found")),
			"the token bootstraps a new cluster")
		d.Machine(drill.MachineA, "") // the settings may change before the growth too
		d.AwaitCommand("status")
		d.Newcomer(drill.MachineB)
		d.Newcomer(drill.MachineC)
		awaitStatus(d, drill.SurvivesOne)
		d.Setenv("CHASQUI_DATA", drill.MachineB)
		refuses(d, "none", "serve --alone --data "+drill.MachineB, "belongs to a cluster of several machines")

		d.Stop(drill.MachineA) // its data is set aside, and its keys stay
		names, err := os.ReadDir(drill.MachineA)
		require.NoError(d, err)
		for _, name := range names {
			if !strings.Contains(name.Name(), "key") {
				require.NoError(d, os.RemoveAll(filepath.Join(drill.MachineA, name.Name())))
			}
		}
		d.Start(drill.MachineA, drill.FirstLine("--alone --self 127.0.0.1 --rejoin"))
		time.Sleep(drill.Step)
		awaitStatus(d, drill.SurvivesOne)

		d.Stop(drill.MachineA) // it is reinstalled with its first settings
		require.NoError(d, os.RemoveAll(drill.MachineA))
		d.Start(drill.MachineA, drill.FirstLine("--alone --self 127.0.0.1"))
		time.Sleep(drill.Step)
		awaitStatus(d, "would not survive")
		d.Stop(drill.MachineA)
		d.Run("host revoke " + drill.MachineA)
		join := " --join " + d.Run("host invite "+drill.MachineA+" --role all")
		refuses(d, drill.MachineA, drill.FirstLine(drill.ThreeHosts+join), "the token is for a different cluster")
		require.NoError(d, os.RemoveAll(drill.MachineA))
		d.Machine(drill.MachineA, join)
		awaitStatus(d, drill.SurvivesOne)
		receiveFromAllModes(d, "kept")
	})
}

func TestOneMachineDoesNotGoOnWithoutItsJournal(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		d.Alone(drill.MachineA)
		sendToAllModes(d, "kept")
		d.Stop(drill.MachineA)
		journal := filepath.Join(drill.MachineA, "journal")
		refuses := func() {
			ctx, cancel := context.WithTimeout(d.Context(), drill.Step)
			defer cancel()
			err := d.Execute(ctx, d.Lines[drill.MachineA], io.Discard, io.Discard)
			require.ErrorContains(d, err, "This machine has the only copy")
			require.Equal(d, cli.ExitDamaged, app.CodeOf(err))
		}
		require.NoError(d, os.Rename(journal, "moved"))
		refuses()
		require.NoError(d, os.Mkdir(journal, 0o700))
		d.Write(filepath.Join(journal, "lock"), "") // as if the large files were deleted to make room
		refuses()
		require.NoError(d, os.RemoveAll(journal))
		require.NoError(d, os.Rename("moved", journal))
		d.Restart(drill.MachineA, "")
		d.AwaitCommand("status")
		receiveFromAllModes(d, "kept")
	})
}

// TestThePageOfOneMachineIsTrue types the commands of docs/one-machine.md.
func TestThePageOfOneMachineIsTrue(t *testing.T) {
	begin, restore := drill.CommandsBelow(t, "one-machine.md", "## Start it"),
		drill.CommandsBelow(t, "one-machine.md", "## If its")
	drill.Run(t, "", func(d *drill.Drill) {
		follow := func(commands []string) {
			for _, command := range commands {
				command, _, _ = strings.Cut(command, "  #")
				command = strings.NewReplacer("/var/lib/", "", "/mnt/", "", `"`, "'").Replace(strings.TrimSpace(command))
				if strings.HasPrefix(command, "serve ") {
					d.Start(drill.MachineA, command+" --self "+drill.MachineA+" --slots 1"+drill.SmallJournal)
					d.AwaitCommand("status")
				} else {
					d.Run(command)
				}
			}
		}
		d.Write("passphrase.txt", "a passphrase")
		follow(begin)
		time.Sleep(drill.Step)
		d.Run("backup backups --keep 7") // in place of the next day's backup
		key := drill.KeyIn(d.Run("context env"))
		d.Stop(drill.MachineA)
		require.NoError(d, os.RemoveAll("chasqui"))
		follow(restore)
		d.Run("keyring import backups old --passphrase passphrase.txt")
		d.Restart(drill.MachineA, "--keyring old")
		d.AwaitCommand("status")
		require.Contains(d, d.Logs.String(), "--keyring is ignored")
		require.Contains(d, d.Run("msg peek orders"), "hello, world")
		require.Contains(d, d.Run("msg receive orders --access-key "+key[0]+" --secret-key "+key[1]), "hello, world")
	})
}

func TestOneMachineRefusesContradictorySettings(t *testing.T) {
	for flags, cause := range map[string]string{
		"":                            "or --alone for a single machine",
		"--join x":                    "--join needs --hosts",
		"--alone --hosts a,b,c":       "--alone cannot be used with --hosts",
		"--alone --join x":            "--alone cannot be used with --join",
		"--alone --cell c=d,e,f":      "belongs to the first cell",
		"--alone --shards 2":          "cannot have shards",
		"--alone --self a --rejoin":   "has no other host to copy from",
		"--alone --self a:9350":       "is not a valid host name",
		"--alone --self a --auth off": "--allow-anyone",

		"--alone --self a --keyring missing": "missing",
		"--alone --listen :9350":             "--listen :9350 and --cluster :9350 need different ports",
		"--alone --admin 127.0.0.1:9324":     "need different ports",
		"--alone --listen 127.0.0.1:99999":   "the port must be between 1 and 65535",
	} {
		data := t.TempDir()
		err := drill.RunLine(append([]string{"serve", "--data", data}, strings.Fields(flags)...), io.Discard, io.Discard)
		require.ErrorContains(t, err, cause, flags)
		require.Equal(t, cli.ExitMisconfigured, app.CodeOf(err), flags)
		files, err := os.ReadDir(data)
		require.NoError(t, err)
		require.Empty(t, files, flags)
	}
}
