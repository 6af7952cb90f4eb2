//go:build unix

package main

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

	"chasqui/cmd/chasqui/cli"
)

const (
	machineA, machineB, machineC = "127.0.0.1", "127.0.0.2", "127.0.0.3"
	threeHosts                   = "--hosts 127.0.0.1,127.0.0.2,127.0.0.3"
	oneCopy, survivesOne         = "has one copy of its data", "survives the loss of any one machine"
)

var replicationModes = []string{"leader", "leaderless", "asynchronous"}

// firstLine returns the command line of the first machine.
func firstLine(flags string) string {
	return "serve --data 127.0.0.1 --contexts contexts-first --listen 127.0.0.1:9324 --slots 3 --auth off " + flags +
		smallJournal
}

// alone starts one machine, with a queue of each replication mode.
func (d *drill) alone(name string) {
	d.Setenv("CHASQUI_DATA", machineA)
	d.start(machineA, firstLine("--alone --self "+name))
	d.startClient()
	for _, mode := range replicationModes {
		d.run("queue create " + mode + " -a ChasquiReplication=" + mode)
	}
}

func (d *drill) newcomer(name string) {
	d.machine(name, "--join "+d.run("host invite "+name+" --role all"))
}

func (d *drill) awaitStatus(text string) {
	d.Helper()
	d.await(func() error {
		if said := d.said("status"); !strings.Contains(strings.Join(strings.Fields(said), " "), text) {
			return fmt.Errorf("the status lacks %q: %s", text, said)
		}
		return nil
	})
}

func (d *drill) sendToAllModes(body string) {
	d.Helper()
	for _, mode := range replicationModes {
		d.run("msg send " + mode + " " + body)
	}
}

func (d *drill) receiveFromAllModes(body string) {
	d.Helper()
	for _, mode := range replicationModes {
		require.Contains(d, d.run("msg receive --delete --wait 20s "+mode), body)
	}
}

// refuses demands that a server ends with the exit code for wrong settings, and leaves its folder as it is.
func (d *drill) refuses(folder, line, cause string) {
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
	err := d.execute(d.Context(), line, io.Discard, io.Discard)
	require.ErrorContains(d, err, cause)
	require.Equal(d, cli.ExitMisconfigured, codeOf(err))
	require.Equal(d, before, files())
}

func aloneOutdated(d *drill) {
	d.alone(machineA)
	d.newcomer(machineB)
	d.newcomer(machineC)
	d.appears()
	require.Contains(d, d.run("status"), survivesOne)
	require.Contains(d, d.run("status"), "alone-outdated: "+machineA)
	d.says("replace --alone with the same --hosts")
	d.machine(machineA, "")
	d.ends()
}

func TestOneMachineGoesOnIfItsGrowthIsAbandoned(t *testing.T) {
	skipLongDrill(t)
	runDrill(t, "", func(d *drill) {
		d.alone(machineA)
		require.Contains(d, d.run("status"), oneCopy)
		require.Contains(d, d.said("host may-stop "+machineA), "it has the only copy")
		require.Contains(d, d.said("host drain "+machineA), "it has the only copy")
		require.Contains(d, d.said("host invite b.example --role all"), "would be unable to reach this machine")
		require.Contains(d, d.said("cell add cell-2 d e f"), "first grow it to three")

		d.newcomer(machineB)
		time.Sleep(30 * time.Second)
		d.awaitStatus("1 of 2 new machines have joined")
		d.run("cell grow cell-1 --slots 4")
		d.newcomer(machineC)
		d.awaitStatus("must keep up")
		d.stop(machineC)
		time.Sleep(30 * time.Second)
		d.stop(machineB)
		d.sendToAllModes("unshared")
		d.restart(machineA, "")
		d.awaitStatus("chasqui host remove " + machineB)
		d.run("backup backup")
		d.receiveFromAllModes("unshared")

		d.restart(machineC, "")
		d.run("host remove " + machineB + " --wait 1m")
		d.run("host remove " + machineC + " --wait 1m")
		d.stop(machineC)
		time.Sleep(2 * drillStep)
		require.Contains(d, d.run("status"), oneCopy)
		require.NotContains(d, d.run("status"), machineB)

		for _, name := range []string{machineB, machineC} {
			require.NoError(d, os.RemoveAll(name))
			d.newcomer(name)
		}
		d.awaitStatus(survivesOne)
	})
}

func TestOneMachineGrowsUnderANewNameAndIsReplaced(t *testing.T) {
	runDrill(t, "", func(d *drill) {
		const formerName = "127.0.0.9"
		d.alone(formerName)
		d.sendToAllModes("kept")
		token := d.run("host invite " + machineB + " --role all") // the catalog learns the first address
		d.refuses(machineB, "serve --data "+machineB+" "+threeHosts+" --join "+token, "is called "+formerName)
		d.start(machineA, firstLine("--alone --self "+machineA))
		d.awaitCommand("status")
		require.NotContains(d, d.run("host ls"), formerName+":")
		d.newcomer(machineB)
		d.newcomer(machineC)
		d.awaitStatus("must keep up")
		d.restart(machineB, "")
		d.awaitStatus(survivesOne)
		require.Contains(d, d.said("host may-stop "+machineA), "has the ID "+formerName)

		d.stop(machineA)
		d.refuses(machineA, firstLine("--alone --self "+formerName), "the other hosts know it as "+machineA)
		require.NoError(d, os.RemoveAll(machineA))
		d.Setenv("CHASQUI_DATA", machineB)
		require.ErrorContains(d, d.execute(d.Context(), "host revoke "+machineA, io.Discard, io.Discard),
			"has the ID "+formerName)
		d.run("host revoke " + formerName)
		terminal, err := os.OpenFile("/dev/ptmx", os.O_RDWR, 0) // only people get advice
		require.NoError(d, err)
		defer terminal.Close()
		var advice strings.Builder
		require.NoError(d, d.execute(d.Context(), "host invite "+machineA+" --role all", terminal, &advice))
		require.Contains(d, advice.String(), "chasqui host remove "+formerName)
		d.machine(machineA, "--join "+d.run("host invite "+machineA+" --role all"))
		time.Sleep(drillStep)
		d.run("host remove " + formerName + " --wait 5m")
		d.awaitStatus(survivesOne)
		d.receiveFromAllModes("kept")
	})
}

func TestOneMachineThatHasGrownNeverFoundsItsClusterAgain(t *testing.T) {
	skipLongDrill(t)
	runDrill(t, "", func(d *drill) {
		d.alone(machineA)
		d.sendToAllModes("kept")
		d.stop(machineA)
		d.refuses(machineA, firstLine("--alone --self 127.0.0.1 --rejoin"), "has no other host to copy from")
		d.refuses(machineA, firstLine("--hosts a,b,c"), "Use that name in --hosts")
		d.refuses(machineA, firstLine(threeHosts+" --join "+d.run("host invite --found")),
			"the token bootstraps a new cluster")
		d.machine(machineA, "") // the settings may change before the growth too
		d.awaitCommand("status")
		d.newcomer(machineB)
		d.newcomer(machineC)
		d.awaitStatus(survivesOne)
		d.Setenv("CHASQUI_DATA", machineB)
		d.refuses("none", "serve --alone --data "+machineB, "belongs to a cluster of several machines")

		d.stop(machineA) // its data is set aside, and its keys stay
		names, err := os.ReadDir(machineA)
		require.NoError(d, err)
		for _, name := range names {
			if !strings.Contains(name.Name(), "key") {
				require.NoError(d, os.RemoveAll(filepath.Join(machineA, name.Name())))
			}
		}
		d.start(machineA, firstLine("--alone --self 127.0.0.1 --rejoin"))
		time.Sleep(drillStep)
		d.awaitStatus(survivesOne)

		d.stop(machineA) // it is reinstalled with its first settings
		require.NoError(d, os.RemoveAll(machineA))
		d.start(machineA, firstLine("--alone --self 127.0.0.1"))
		time.Sleep(drillStep)
		d.awaitStatus("would not survive")
		d.stop(machineA)
		d.run("host revoke " + machineA)
		join := " --join " + d.run("host invite "+machineA+" --role all")
		d.refuses(machineA, firstLine(threeHosts+join), "the token is for a different cluster")
		require.NoError(d, os.RemoveAll(machineA))
		d.machine(machineA, join)
		d.awaitStatus(survivesOne)
		d.receiveFromAllModes("kept")
	})
}

func TestOneMachineDoesNotGoOnWithoutItsJournal(t *testing.T) {
	runDrill(t, "", func(d *drill) {
		d.alone(machineA)
		d.sendToAllModes("kept")
		d.stop(machineA)
		journal := filepath.Join(machineA, "journal")
		refuses := func() {
			ctx, cancel := context.WithTimeout(d.Context(), drillStep)
			defer cancel()
			err := d.execute(ctx, d.lines[machineA], io.Discard, io.Discard)
			require.ErrorContains(d, err, "This machine has the only copy")
			require.Equal(d, cli.ExitDamaged, codeOf(err))
		}
		require.NoError(d, os.Rename(journal, "moved"))
		refuses()
		require.NoError(d, os.Mkdir(journal, 0o700))
		d.write(filepath.Join(journal, "lock"), "") // as if the large files were deleted to make room
		refuses()
		require.NoError(d, os.RemoveAll(journal))
		require.NoError(d, os.Rename("moved", journal))
		d.restart(machineA, "")
		d.awaitCommand("status")
		d.receiveFromAllModes("kept")
	})
}

// TestThePageOfOneMachineIsTrue types the commands of docs/one-machine.md.
func TestThePageOfOneMachineIsTrue(t *testing.T) {
	begin, restore := commandsBelow(t, "one-machine.md", "## Start it"), commandsBelow(t, "one-machine.md", "## If its")
	runDrill(t, "", func(d *drill) {
		follow := func(commands []string) {
			for _, command := range commands {
				command, _, _ = strings.Cut(command, "  #")
				command = strings.NewReplacer("/var/lib/", "", "/mnt/", "", `"`, "'").Replace(strings.TrimSpace(command))
				if strings.HasPrefix(command, "serve ") {
					d.start(machineA, command+" --self "+machineA+" --slots 1"+smallJournal)
					d.awaitCommand("status")
				} else {
					d.run(command)
				}
			}
		}
		d.write("passphrase.txt", "a passphrase")
		follow(begin)
		time.Sleep(drillStep)
		d.run("backup backups --keep 7") // in place of the next day's backup
		key := keyIn(d.run("context env"))
		d.stop(machineA)
		require.NoError(d, os.RemoveAll("chasqui"))
		follow(restore)
		d.run("keyring import backups old --passphrase passphrase.txt")
		d.restart(machineA, "--keyring old")
		d.awaitCommand("status")
		require.Contains(d, d.log.String(), "--keyring is ignored")
		require.Contains(d, d.run("msg peek orders"), "hello, world")
		require.Contains(d, d.run("msg receive orders --access-key "+key[0]+" --secret-key "+key[1]), "hello, world")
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
		err := run(append([]string{"serve", "--data", data}, strings.Fields(flags)...), io.Discard, io.Discard, nil)
		require.ErrorContains(t, err, cause, flags)
		require.Equal(t, cli.ExitMisconfigured, codeOf(err), flags)
		files, err := os.ReadDir(data)
		require.NoError(t, err)
		require.Empty(t, files, flags)
	}
}
