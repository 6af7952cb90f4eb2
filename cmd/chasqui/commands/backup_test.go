//go:build unix

package commands_test

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/backend/backup"
	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/drill"
	"chasqui/frontend/encryption"
	"chasqui/node/identity"
	"chasqui/node/nodetest"
)

// A backup of one process is restored into a cluster of several hosts with another number of slots.
func TestABackupIsRestoredOnOtherHosts(t *testing.T) {
	if !drill.LongBesideOthers(t) {
		return
	}
	first := drill.DevOf(t, "--push-allow=127.0.0.1/32")
	s := drill.StartSystem(t, first.Listen, first.RunUntil)
	t.Setenv("CHASQUI_ENDPOINT", "http://"+first.Listen)
	for _, command := range []string{
		"queue create dead", "queue create orders --dlq dead --max-receives 1 -a ChasquiPartitions=3",
		"queue create steps.fifo -a ContentBasedDeduplication=true", "queue create clicks -a ChasquiDelivery=atMostOnce",
		"queue create empty -a VisibilityTimeout=77 -a ChasquiSourceUrl=http://127.0.0.1/1/q", // which needs a key
		"queue create sales -a ChasquiRetention=log -a ChasquiPartitions=2",
		"queue create billing -a ChasquiLog=sales", "msg send sales --lines << old old",
		"queue create reports -a ChasquiLog=sales", "msg send sales --lines << 1 2 3 4 5 6",
		"msg receive billing -n 4 --delete", "queue create sensors -a ChasquiReplication=leaderless",
		"msg send sensors --lines << x y z", "msg receive sensors -n 1 --visibility 0s", "topic create news",
		"topic subscribe news empty --raw", "msg send empty tomorrow --delay 15m",
	} {
		require.NotContains(t, drill.RunCommand(t, command), "error")
	}
	require.Contains(t, drill.RunCommand(t, "msg send orders --lines << a b c d e f g h i j k l"), "sent 12")
	require.Contains(t, drill.RunCommand(t, "msg send steps.fifo --group g --lines << 1 2 3 4 5"), "sent 5")
	require.Contains(t, drill.RunCommand(t, "msg send clicks --lines << x"), "sent 1")
	require.Contains(t, drill.RunCommand(t, "msg receive steps.fifo -n 2"), "1", "and it is in flight")
	folder := filepath.Join(t.TempDir(), "monday")
	made := drill.RunCommand(t, "backup "+folder+" --data "+first.Data)
	require.Contains(t, made, " and 11 queues in "+folder)
	require.Contains(t, drill.RunCommand(t, "backup "+folder+" --data "+first.Data),
		"is not empty: each backup needs its own directory")
	require.Contains(t, drill.RunCommand(t, "restore "+folder+" --early --data "+first.Data), "already has queues")
	require.Contains(t, drill.RunCommand(t, "restore "+folder+" --early --again --data "+first.Data),
		"none of them comes from this backup")
	keyring, err := os.ReadFile(filepath.Join(first.Data, identity.KeyringName))
	require.NoError(t, err)
	s.Stop()
	drill.RequireNowhere(t, folder, strings.TrimSpace(strings.Split(string(keyring), "\n")[1]))

	t.Setenv(drill.ProgramVariable, "1")
	second := drill.UpOf(t, "--slots=3")
	require.NoError(t, os.WriteFile(filepath.Join(second.Data, identity.KeyringName), keyring, 0o600))
	s = drill.StartSystem(t, second.Listen, second.RunUntil)
	t.Setenv("CHASQUI_ENDPOINT", "http://"+second.Listen)
	restored := drill.RunCommand(t, "restore "+folder+" --early --data "+second.Data)
	require.Contains(t, restored, " messages in 11 queues")
	require.Contains(t, restored, "/clicks is empty")
	require.Contains(t, restored, "/empty no longer has a source")
	require.Contains(t, drill.RunCommand(t, "restore "+folder+" --early --again --data "+second.Data),
		regexp.MustCompile(`\d+ messages in 11 queues`).FindString(restored), "they are not stored again")
	later := filepath.Join(t.TempDir(), "tuesday")
	require.Contains(t, drill.RunCommand(t, "backup "+later+" --data "+second.Data), " and 11 queues")
	require.Contains(t, drill.RunCommand(t, "restore "+later+" --early --again --data "+second.Data),
		"none of them comes from this backup")
	require.Equal(t, 12+1, strings.Count(drill.RunCommand(t, "msg receive orders -n 20 --wait 1s"), "\n"),
		"twelve messages and a header")
	steps := drill.RunCommand(t, "msg receive steps.fifo -n 20 --wait 1s -o json")
	last := -1
	for _, step := range []string{`"1"`, `"2"`, `"3"`, `"4"`, `"5"`} {
		require.Equal(t, 1, strings.Count(steps, `"body":`+step)+strings.Count(steps, `"body": `+step), steps)
		require.Greater(t, strings.Index(steps, step), last)
		last = strings.Index(steps, step)
	}
	require.Contains(t, drill.RunCommand(t, "queue show empty"), "77")
	require.NotContains(t, drill.RunCommand(t, "topic publish news hello"), "error")
	undelayed := drill.RunCommand(t, "msg receive empty -n 10")
	require.Contains(t, undelayed, "hello", "topics still feed their queues")
	require.NotContains(t, undelayed, "tomorrow", "its delay goes on")
	for queue, messages := range map[string]int{"billing": 4, "reports": 6, "sensors": 3} {
		require.Equal(t, messages+1, strings.Count(drill.RunCommand(t, "msg receive "+queue+" -n 20 --wait 1s"), "\n"), queue)
	}
	s.Stop()
}

func TestADamagedBackupIsRefused(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		s := d.StartDev("--slots 2")
		folder := filepath.Join(d.TempDir(), "monday")
		require.Contains(d, d.Transcript("backup "+folder+" --data "+drill.DevData), "0 messages and 0 queues")
		text, err := os.ReadFile(filepath.Join(folder, "manifest.json"))
		require.NoError(d, err)
		var manifest backup.Manifest
		require.NoError(d, json.Unmarshal(text, &manifest))
		require.NoError(d, os.WriteFile(filepath.Join(folder, manifest.Slots[1].Name), []byte("x"), 0o600))
		require.Contains(d, d.Transcript("restore "+folder+" --data "+drill.DevData), "it is damaged or incomplete")
		require.NoError(d, os.Remove(filepath.Join(folder, "manifest.json")))
		require.Contains(d, d.Transcript("restore "+folder+" --data "+drill.DevData), "the backup was interrupted")
		s.Stop()
	})
}

func TestABackupIsCheckedWithoutACluster(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		s := d.StartDev("--slots 2 --push-allow 127.0.0.1/32")
		d.Setenv("CHASQUI_ENDPOINT", drill.Endpoint)
		const server = "http://127.0.0.1:8080"
		for _, line := range []string{
			"queue create orders -a KmsMasterKeyId=alias/orders", "msg send orders --lines << a b c", "topic create news",
			"topic subscribe news orders", "queue create alarms -a ChasquiPushUrl=" + server + "/hidden",
		} {
			require.NotContains(d, d.Transcript(line), "error")
		}
		folder := filepath.Join(d.TempDir(), "monday")
		require.Contains(d, d.Transcript("backup "+folder+" --data "+drill.DevData), "3 messages")
		s.Stop()
		d.Setenv("CHASQUI_ENDPOINT", "")
		d.Setenv("CHASQUI_CONTEXTS", d.TempDir())
		check := func(code int, more ...string) string {
			d.Helper()
			var said strings.Builder
			err := d.Execute(d.Context(), "restore "+folder+" --check "+strings.Join(more, " "), &said, &said)
			if code == 0 {
				require.NoError(d, err, said.String())
				return said.String()
			}
			require.Error(d, err, said.String())
			require.Equal(d, code, cli.ExitCode(err, cli.ExitFailed), "%v", err)
			return said.String() + err.Error()
		}
		signed := "--signed-with=" + filepath.Join(drill.DevData, identity.KeyringName)

		said := check(0)
		for _, want := range []string{
			"3 messages, 2 queues, 1 topic, 1 subscription", "not verified", "the keyring that was in use",
			"--kms alias/orders=", "--push-allow for " + server + "\n", "fully restorable",
			"the versions of alias/orders that were in use at the time of the backup",
		} {
			require.Contains(d, said, want)
		}
		var found struct {
			backup.Summary
			Signed, Authentic, Restorable bool
		}
		require.NoError(d, json.Unmarshal([]byte(check(0, signed, "--take-over", "-o", "json")), &found))
		require.Equal(d, backup.Summary{Queues: 2, Topics: 1, Subscriptions: 1, Messages: 3, Keyring: true,
			KMS: []string{"alias/orders"}, Issuers: []string{}, Servers: []string{server}, Failures: []backup.Failure{}},
			found.Summary)
		require.True(d, found.Signed && found.Authentic && found.Restorable)

		host := nodetest.RealHost(d.T)
		foreign, err := encryption.NewKeyring(host.Random)
		require.NoError(d, err)
		elsewhere := d.TempDir()
		require.NoError(d, foreign.Save(nodetest.RealHostIn(d.T, "elsewhere", elsewhere).Disk, identity.KeyringName))
		require.Contains(d, check(cli.ExitFailed, "--signed-with="+filepath.Join(elsewhere, identity.KeyringName)),
			"signature does not match")
		require.Contains(d, d.Transcript("restore "+folder+" --signed-with=keyring"), "--signed-with needs --check")

		slots, err := filepath.Glob(filepath.Join(folder, "*-slot-*"))
		require.NoError(d, err)
		for _, file := range slots {
			require.NoError(d, os.WriteFile(file, []byte("x"), 0o600))
		}
		said = check(cli.ExitIncomplete, signed)
		require.Contains(d, said, "only partly restorable")
		require.Regexp(d, "/orders: read .*-slot-.*damaged", said)
		require.NoError(d, os.Remove(filepath.Join(folder, "manifest.json")))
		require.Contains(d, check(cli.ExitFailed), "the backup was interrupted")
	})
}

// The queues of a backup may come from shards, and go to several cells, and the other way round.
func TestABackupGoesFromShardsToCellsAndBack(t *testing.T) {
	if !drill.LongBesideOthers(t) {
		return
	}
	queues := []string{"orders", "invoices", "refunds", "sensors"}
	lines := func(queue string) int {
		return strings.Count(drill.RunCommand(t, "msg receive "+queue+" -n 20 --wait 1s"), "\n")
	}
	sharded := drill.DevOf(t)
	sharded.Shards = 2
	s := drill.StartSystem(t, sharded.Listen, sharded.RunUntil)
	t.Setenv("CHASQUI_ENDPOINT", "http://"+sharded.Listen)
	for _, queue := range queues {
		create := "queue create " + queue + " -a ChasquiPartitions=4"
		if queue == "sensors" {
			create = "queue create " + queue + " -a ChasquiReplication=asynchronous"
		}
		require.NotContains(t, drill.RunCommand(t, create), "error")
		require.Contains(t, drill.RunCommand(t, "msg send "+queue+" --lines << a b c d e f g h"), "sent 8")
	}
	first, second := filepath.Join(t.TempDir(), "first"), filepath.Join(t.TempDir(), "second")
	require.Contains(t, drill.RunCommand(t, "backup "+first+" --data "+sharded.Data), "32 messages and 4 queues")
	keyring, err := os.ReadFile(filepath.Join(sharded.Data, identity.KeyringName))
	require.NoError(t, err)
	s.Stop()

	t.Setenv(drill.ProgramVariable, "1")
	cells := drill.UpOf(t, "--slots=2", "--cells=2")
	require.NoError(t, os.WriteFile(filepath.Join(cells.Data, identity.KeyringName), keyring, 0o600))
	s = drill.StartSystem(t, cells.Listen, cells.RunUntil)
	t.Setenv("CHASQUI_ENDPOINT", "http://"+cells.Listen)
	require.Contains(t, drill.RunCommand(t, "restore "+first+" --early --data "+cells.Data),
		"restored 32 messages in 4 queues")
	for _, queue := range queues {
		require.Equal(t, 8+1, lines(queue), queue)
	}
	require.NotContains(t, drill.RunCommand(t, "queue create log -a ChasquiRetention=log"), "error")
	require.Contains(t, drill.RunCommand(t, "backup "+second+" --data "+cells.Data), "32 messages and 5 queues")
	s.Stop()

	again := drill.DevOf(t)
	again.Shards = 3
	require.NoError(t, os.WriteFile(filepath.Join(again.Data, identity.KeyringName), keyring, 0o600))
	s = drill.StartSystem(t, again.Listen, again.RunUntil)
	t.Setenv("CHASQUI_ENDPOINT", "http://"+again.Listen)
	restored := drill.RunCommand(t, "restore "+second+" --early --data "+again.Data)
	require.Contains(t, restored, "/log: an installation with shards (--shards) does not support logs")
	require.Contains(t, restored, "restored 32 messages in 4 queues")
	for _, queue := range queues {
		require.Equal(t, 8+1, lines(queue), queue)
	}
	s.Stop()
}

func TestThePlaceOfABackupMayBeALink(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		d.StartDev("")
		latest := filepath.Join(d.TempDir(), "latest")
		require.NoError(d, os.Symlink(d.TempDir(), latest))
		d.MustRun("backup "+latest+" --data "+drill.DevData, "restore "+latest+" --check")
		require.Contains(d, d.Transcript("backup "+latest+"/2026/12 --data "+drill.DevData), "2026 does not exist")
		require.Contains(d, d.Transcript("restore gs://backups/monday --check"), "neither a directory nor s3://")
	})
}
