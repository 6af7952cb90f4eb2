//go:build unix

package commands_test

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"os"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands"
	"chasqui/cmd/chasqui/drill"
	"chasqui/cmd/chasqui/status"
	"chasqui/node"
	"chasqui/node/real"
)

// otherDisk returns a directory that is not on the file system of the drill.
func otherDisk(d *drill.Drill) string {
	directory, err := os.MkdirTemp("/dev/shm", "chasqui-backups")
	if err != nil {
		d.Skip("this machine has no second file system:", err)
	}
	d.Cleanup(func() { require.NoError(d, os.RemoveAll(directory)) })
	if cli.SameFileSystem(directory, ".") {
		d.Skip("this machine has no second file system")
	}
	return directory
}

func backupsLine(d *drill.Drill, flags string) status.Check {
	lines, _ := d.Check(flags)
	return lines["backups"]
}

func TestStatusCheckAndMetricFollowTheDestination(t *testing.T) {
	drill.Run(t, "backup-lost", func(d *drill.Drill) {
		mount := otherDisk(d)
		require.NoError(d, os.Symlink(mount, "mount"))
		d.AloneWithBackups("data", "--backup-to mount/backups")
		d.GoodBackups("mount/backups", 1)
		require.Equal(d, "fine", backupsLine(d, "").Result)
		require.Regexp(d, `the last good backup began \S+ ago\n`, d.Run("status"))

		require.NoError(d, os.Remove("mount"))
		time.Sleep(time.Minute)
		var report status.Report
		require.NoError(d, json.Unmarshal([]byte(d.Run("status -o json")), &report))
		require.Nil(d, report.Backup)
		require.Contains(d, report.BackupDestinations[0].Problem, "mount does not exist")
		require.Equal(d, "to-do", backupsLine(d, "").Result)
		page, err := d.Browser().Get("http://127.0.0.1:9325/metrics")
		require.NoError(d, err)
		metrics, err := io.ReadAll(page.Body)
		require.NoError(d, errors.Join(err, page.Body.Close()))
		require.Regexp(d, `\nchasqui_backup_age_seconds\S* \+Inf\n`, string(metrics))

		require.NoError(d, os.Mkdir("mount", 0o700)) // an empty mount point, on the disk of the data
		d.GoodBackups("mount/backups", 1)
		d.Appears()
		d.Restart("alone", "")
		d.Appears()
		require.Contains(d, d.Run("status"), "backup-same-disk")
		require.Equal(d, "to-do", backupsLine(d, "").Result)
		d.Ended = true // the warning stays for a day
	})
}

func TestCheckClaimsOnlyBackupsThatItHasSeen(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		place := otherDisk(d)
		d.AloneWithBackups("data", "")
		timer := "backup " + place + " --keep 7 --every 1d"
		require.NotContains(d, d.Run(timer), "warning")
		require.Contains(d, d.Run(timer), "no backup is due")
		require.Equal(d, "not-seen", backupsLine(d, "").Result)
		require.Equal(d, "fine", backupsLine(d, "--backups "+place).Result)

		require.NoError(d, os.RemoveAll(d.GoodBackups(place, 1)[0]))
		require.Contains(d, backupsLine(d, "--backups "+place).Text, "no restorable backup")
		require.Regexp(d, "saved (?s:.*)is missing, or can no longer be restored", d.Run(timer))
		require.Contains(d, d.Run("status"), "backup-lost")
		require.Contains(d, d.Run("backup here"), "on the same file system as the data directory")
		require.Contains(d, d.Run("backup dated --keep 1"), "on the same file system as the data directory")
	})
}

func TestTheStartOfAHostDoesNotLookAtItsDestination(t *testing.T) {
	drill.Run(t, "backup-fails", func(d *drill.Drill) {
		// Only a look at the destination shows that it leads into the data directory.
		require.NoError(d, os.Mkdir("data", 0o700))
		require.NoError(d, os.Symlink("data", "link"))
		d.AloneWithBackups("data", "--backup-to link/backups")
		d.Appears()
		d.Says("would be lost with the data directory")
		require.NoDirExists(d, "data/backups")

		require.NoError(d, os.Symlink(d.TempDir(), "data/elsewhere"))
		d.AloneWithBackups("data", "--backup-to data/elsewhere/backups")
		d.StartClient()
		d.GoodBackups("data/elsewhere/backups", 1)
		d.Ends()
	})
}

func TestAHungScheduleDoesNotBlockTheStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		host, err := real.New(real.Options{Name: "host", LogOutput: io.Discard})
		require.NoError(t, err)
		var hasHung atomic.Bool
		hangs := &cli.Machine{Adapt: func(*node.Host) {
			hasHung.Store(true)
			<-t.Context().Done()
		}}
		ctx, stop := context.WithTimeout(t.Context(), time.Minute)
		defer stop()
		began := time.Now()
		schedule := commands.BackupSchedule{BackupTo: "backups"}
		schedule.RunBackups(ctx, &cli.Global{Stderr: io.Discard, Machine: hangs}, host, "no-such-directory")
		require.Less(t, time.Since(began), time.Minute+5*time.Second)
		require.True(t, hasHung.Load())
	})
}

func TestTheTimerOfATiebreakerLeavesBackupsToTheOthers(t *testing.T) {
	drill.SkipLong(t)
	drill.Run(t, "", func(d *drill.Drill) {
		d.Machine("127.0.0.3", d.Found(2, "")+" --tiebreaker --zone office")
		d.AwaitCommand("queue create steady")
		const timer = "backup backups --keep 7 --every 1d"
		require.Contains(d, d.Run(timer), "saved")
		require.NoError(d, os.RemoveAll("backups"))
		require.Contains(d, d.Run(timer+" --data 127.0.0.3"), "a tiebreaker leaves backups to")
		d.GoodBackups("backups", 0)
	})
}
