//go:build unix

package commands_test

import (
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/drill"
)

func TestThreeMachinesMakeOneBackupForEachPeriod(t *testing.T) {
	drill.SkipLong(t)
	drill.Run(t, "", func(d *drill.Drill) {
		const flags = "--backup-to backups --backup-every 1m --backup-keep 3"
		d.Found(3, flags)
		minute := func() { time.Sleep(time.Until(time.Now().Truncate(time.Minute).Add(110 * time.Second))) }
		var want []string
		for _, down := range []string{"127.0.0.1", "127.0.0.2", "127.0.0.3"} {
			d.Stop(down)
			minute()
			want = append(want, time.Now().UTC().Format("backups/2006-01-02T1504"))
			d.Restart(down, "")
			time.Sleep(drill.Step)
		}
		found, err := filepath.Glob("backups/*/good")
		require.NoError(d, err)
		for i := range found {
			found[i] = found[i][:len(want[0])]
		}
		require.Equal(d, want, found)

		const fourth = "127.0.0.4"
		d.Machine(fourth, flags+" --join "+d.Run("host invite "+fourth+" --role all"))
		d.AwaitCommand("queue ls --endpoint http://" + fourth + ":9324")
		for _, command := range []string{"backup single", "backup backups --keep 1", "restore backups"} {
			require.Contains(d, d.Said(command+" --data "+fourth), "on a machine with the metadata role")
		}
		time.Sleep(drill.Step)
		require.NotContains(d, d.Said("status -o json"), "backup-fails")
	})
}

func TestDatedBackupsInABucket(t *testing.T) {
	objects := s3mem.New()
	require.NoError(t, objects.CreateBucket("backups"))
	server := httptest.NewServer(gofakes3.New(objects).Server())
	defer server.Close()
	dev := drill.DevOf(t, "--slots=1")
	defer drill.StartSystem(t, dev.Listen, dev.RunUntil).Stop()
	for name, value := range map[string]string{"AWS_ENDPOINT_URL_S3": server.URL, "AWS_REGION": "us-east-1",
		"AWS_ACCESS_KEY_ID": "key", "AWS_SECRET_ACCESS_KEY": "secret", "AWS_EC2_METADATA_DISABLED": "true",
		"CHASQUI_ENDPOINT": "http://" + dev.Listen, "CHASQUI_DATA": dev.Data} {
		t.Setenv(name, value)
	}
	const backup = "backup s3://backups/shop --keep 2"
	drill.MustRun(t, "backup s3://backups/shop-2 --keep 1", "backup s3://backups/shop/by-hand", "queue create q",
		backup, backup, "msg send q hello")
	require.Regexp(t, `saved 1 message and 1 queue in s3://backups/shop/\S+-4;.*\ndeleted \S+-2\s*$`,
		drill.MustRun(t, backup))
	require.Contains(t, drill.MustRun(t, "backup s3://backups/shop/ --keep 2 --every 36500d"), "no backup is due")
	require.Contains(t, drill.RunCommand(t, "backup s3://backups/shop/by-hand --keep 1"), "is a backup itself")
	require.Contains(t, drill.MustRun(t, "restore s3://backups/shop --check"), "1 message, 1 queue")
	left, err := objects.ListBucket("backups", nil, gofakes3.ListBucketPage{})
	require.NoError(t, err)
	require.Len(t, left.Contents, 4*3+3, "four backups, of which three have a mark")
}

// The data folder is the only place that the user of the package may write without further steps.
func TestDatedBackupsStayOutOfTheDataFolder(t *testing.T) {
	t.Chdir(t.TempDir())
	require.NoError(t, os.Mkdir("data", 0o700))
	require.NoError(t, os.Symlink("data", "link"))
	require.NoError(t, os.Symlink(t.TempDir(), "data/elsewhere"))
	const refusal = "would be lost with the data directory"
	for _, flags := range []string{"data/backups --data data", "link/backups --data data", "data --data link"} {
		require.Contains(t, drill.RunCommand(t, "backup --keep 1 "+flags), refusal, flags)
	}
	for _, place := range []string{"data-backups", "data/elsewhere/backups"} {
		require.Contains(t, drill.RunCommand(t, "backup --keep 1 --data data "+place), "contains no cluster", place)
	}
}

func TestWrongSettingsOfBackupsAreRefused(t *testing.T) {
	const serve = "serve --data /d --hosts a,b,c "
	for line, want := range map[string]string{
		"backup b --keep 0":                       "at least one backup",
		"backup  --keep 1":                        "is empty",
		"backup b --every 1d":                     "needs --keep",
		"backup b --keep 1 --every 0":             "at least 1s",
		serve + "--backup-keep 3":                 "need --backup-to",
		serve + "--backup-to /b --backup-keep 0":  "--backup-keep 0",
		serve + "--backup-to /b --backup-every 0": "--backup-every 0s",
		serve + "--backup-to /d/backups":          "lost with the data directory",
		serve + "--backup-to s3://bucket":         "a bucket and a prefix",
		serve + "--backup-to gs://bucket/b":       "neither a directory",
	} {
		_, err := drill.Parse(t, strings.Split(line, " ")...)
		require.ErrorContains(t, err, want, line)
	}
}
