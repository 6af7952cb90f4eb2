//go:build unix

package export_test

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/datadir"
	"chasqui/cmd/chasqui/drill"
	"chasqui/node/identity"
)

// hashes returns the modes and the hashes of all files in a folder.
func hashes(t *testing.T, dir string) map[string]string {
	t.Helper()
	found := map[string]string{}
	require.NoError(t, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := entry.Info()
		if err != nil || !info.Mode().IsRegular() {
			found[path] = entry.Type().String()
			return err
		}
		content, err := os.ReadFile(path)
		sum := sha256.Sum256(content)
		found[path] = info.Mode().String() + string(sum[:])
		return err
	}))
	return found
}

// A host is gone, and its disk is left. The disk is read-only, and later a part of it is damaged.
func TestTheDiskOfAStoppedHostIsExported(t *testing.T) {
	command := drill.DevOf(t)
	command.Shards = 2
	s := drill.StartSystem(t, command.Listen, command.RunUntil)
	t.Setenv("CHASQUI_ENDPOINT", "http://"+command.Listen)
	for _, name := range []string{"orders", "invoices", "refunds"} { // in both shards
		require.NotContains(t, drill.RunCommand(t, "queue create "+name), "error")
	}
	require.Contains(t, drill.RunCommand(t, "msg send orders --lines << a b c d e f g h"), "sent 8")
	backend := filepath.Join(command.Data, "backend-1")
	export := func(folder string, flags ...string) (output, orders string) {
		to := filepath.Join(t.TempDir(), "new", "rescued")
		output = drill.RunCommand(t,
			strings.Join(append([]string{"export", folder, to, "--catalog", filepath.Join(command.Data, "metadata-1"),
				"--keyring", filepath.Join(command.Data, identity.KeyringName)}, flags...), " "))
		if declared, err := os.ReadFile(filepath.Join(to, "000000000000", "queues.yaml")); !errors.Is(err, fs.ErrNotExist) {
			require.NoError(t, err)
			var file struct{ Queues map[string]any }
			require.NoError(t, json.Unmarshal(declared, &file), "scripts read it as JSON")
			for _, name := range []string{"orders", "invoices", "refunds"} {
				require.Contains(t, file.Queues, name)
			}
		}
		text, err := os.ReadFile(filepath.Join(to, "000000000000", "orders.jsonl"))
		if err != nil {
			require.ErrorIs(t, err, fs.ErrNotExist)
		}
		return output, string(text)
	}
	output, _ := export(backend)
	require.Contains(t, output, "is running: stop it first")
	s.Stop()

	older := filepath.Join(t.TempDir(), "older")
	require.NoError(t, os.CopyFS(older, os.DirFS(backend)))
	s = drill.StartSystem(t, command.Listen, command.RunUntil)
	require.Contains(t, drill.RunCommand(t, "msg send orders --lines << i j"), "sent 2")
	s.Stop()

	before := hashes(t, command.Data)
	for path := range before {
		info, err := os.Stat(path)
		require.NoError(t, err)
		require.NoError(t, os.Chmod(path, info.Mode()&^0o222))
		t.Cleanup(func() { require.NoError(t, os.Chmod(path, info.Mode())) })
	}
	before = hashes(t, command.Data)
	output, orders := export(backend, "--also", older)
	require.NotContains(t, output, "error", "nothing is missing")
	require.Equal(t, 10, strings.Count(orders, "\n"), "each message is there once\n%s", output)
	require.Equal(t, before, hashes(t, command.Data), "nothing has changed")

	// The end of the journal is damaged, so the last messages are lost.
	damage := func(from, to int) (damaged string) { // in blocks before the last one
		damaged = filepath.Join(t.TempDir(), "damaged")
		require.NoError(t, os.CopyFS(damaged, os.DirFS(backend)))
		segment := filepath.Join(damaged, datadir.Journal, "seg-000001.wal")
		require.NoError(t, os.Chmod(segment, 0o600))
		content, err := os.ReadFile(segment)
		require.NoError(t, err)
		const block = 4096
		last := (len(bytes.TrimRight(content, "\x00")) - 1) / block * block
		clear(content[last-from*block : last-to*block])
		require.NoError(t, os.WriteFile(segment, content, 0o600))
		return damaged
	}
	damaged := damage(3, 0)
	output, orders = export(damaged)
	require.Contains(t, output, "is damaged, so the latest changes may be missing")
	require.Contains(t, orders, `"body":"a"`, "the others are there\n%s", output)
	_, orders = export(damaged, "--also", older)
	require.Contains(t, orders, `"body":"h"`)

	// Two copies are damaged in different places, and have all messages together.
	_, orders = export(damage(4, 2), "--also", damage(10, 8))
	require.Equal(t, 10, strings.Count(orders, "\n"))
}

// What is left of a log says how far its consumer groups were, and another log can have the same. Queues without a
// leader are there too.
func TestLogsAndQueuesWithoutALeaderAreExported(t *testing.T) {
	command := drill.DevOf(t)
	s := drill.StartSystem(t, command.Listen, command.RunUntil)
	t.Setenv("CHASQUI_ENDPOINT", "http://"+command.Listen)
	for _, line := range []string{
		"queue create sales -a ChasquiRetention=log", "queue create billing -a ChasquiLog=sales -a ChasquiStart=earliest",
		"queue create sensors -a ChasquiReplication=leaderless", "msg send sales --lines << 1 2 3",
		"msg receive billing -n 2 --delete", "msg send sales --lines << 4 5", "log seek billing --to latest",
		"msg send sales --lines << 6", "msg send sensors --lines << x y z", "msg receive sensors --delete --wait 10s",
		"topic create news", "topic subscribe news sensors --raw", "queue create reminders -a ChasquiMaximumDelay=30d",
		"msg send reminders renew --delay 20d", "schedule create nightly --cron '0 3 * * *' --queue reminders all",
	} {
		require.NotContains(t, drill.RunCommand(t, line), "error")
	}
	s.Stop()
	to := filepath.Join(t.TempDir(), "rescued")
	output := drill.RunCommand(t, strings.Join([]string{"export", filepath.Join(command.Data, "backend-1"), to,
		"--catalog", filepath.Join(command.Data, "metadata-1"),
		"--keyring", filepath.Join(command.Data, identity.KeyringName)}, " "))
	require.NotContains(t, output, "error")
	read := func(queue string) []string {
		text, err := os.ReadFile(filepath.Join(to, "000000000000", queue+".jsonl"))
		require.NoError(t, err, output)
		return strings.Split(strings.TrimSpace(string(text)), "\n")
	}
	require.Len(t, read("sensors"), 2)
	sales := read("sales")
	require.Len(t, sales, 6)
	for i, line := range sales {
		require.Contains(t, line, fmt.Sprintf(`"body":"%d"`, i+1))
		require.Equal(t, i < 5, strings.Contains(line, `"read_by":["billing"]`), line)
	}

	again := drill.DevOf(t)
	s = drill.StartSystem(t, again.Listen, again.RunUntil)
	t.Setenv("CHASQUI_ENDPOINT", "http://"+again.Listen)
	require.NotContains(t, drill.RunCommand(t, "queue apply -f "+filepath.Join(to, "000000000000", "queues.yaml")),
		"error")
	require.Contains(t, drill.RunCommand(t, "topic show news -o json"), ":sensors", "topics are declared too")
	require.Contains(t, drill.RunCommand(t, "msg send sales --exported << "+strings.Join(sales[:5], " ")), "sent 5")
	require.NotContains(t, drill.RunCommand(t, "log seek billing --to latest"), "error")
	require.Contains(t, drill.RunCommand(t, "msg send sales --exported << "+sales[5]), "sent 1")
	require.Contains(t, drill.RunCommand(t, "msg receive billing -n 10 -o json"), `"6"`)
	reminders := read("reminders")
	require.Len(t, reminders, 2)
	for _, line := range reminders {
		line = strings.ReplaceAll(line, " ", `\u0020`) // the command gets its input in words
		require.Contains(t, drill.RunCommand(t, "msg send reminders --exported << "+line), "sent 1")
	}
	require.Contains(t, drill.RunCommand(t, "queue show reminders -o json"), `"ApproximateNumberOfMessagesDelayed": "2"`)
	require.Contains(t, drill.RunCommand(t, "schedule ls --queue reminders --data "+again.Data), "nightly")
	s.Stop()
}
