//go:build unix

package status_test

import (
	"os"
	"os/exec"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/drill"
)

// The drills of findings about backups, keyrings and outdated data; see drills.

func aloneOutdated(d *drill.Drill) {
	d.Alone(drill.MachineA)
	d.Newcomer(drill.MachineB)
	d.Newcomer(drill.MachineC)
	d.Appears()
	require.Contains(d, d.Run("status"), drill.SurvivesOne)
	require.Contains(d, d.Run("status"), "alone-outdated: "+drill.MachineA)
	d.Says("replace --alone with the same --hosts")
	d.Machine(drill.MachineA, "")
	d.Ends()
}

func declarationSkipped(d *drill.Drill) {
	d.Alone(drill.MachineA)
	d.Run("queue create jobs ChasquiDeletionProtection=true")
	d.Write("queues.yaml", "queues: {jobs: {deletionProtection: false}}")
	d.Restart(drill.MachineA, "--queues queues.yaml")
	d.Appears()
	d.Says("ChasquiDeletionProtection was not applied")
	d.Follow("queue apply", "queues.yaml")
	d.Ends()
}

func oldSnapshotStarts(d *drill.Drill) {
	const flags = "--backup-to backups --backup-every 20s --backup-keep 2"
	d.AloneWithBackups("data", flags)
	d.GoodBackups("backups", 1)
	d.Stop("alone")
	require.NoError(d, exec.Command("cp", "-a", "data", "snapshot").Run())
	d.AloneWithBackups("data", flags)
	time.Sleep(time.Minute)
	d.Stop("alone")
	newer := d.GoodBackups("backups", 2)

	d.AloneWithBackups("snapshot", flags)
	d.StartClient()
	d.Appears()
	time.Sleep(time.Minute)
	require.Equal(d, newer, d.GoodBackups("backups", 2))
	d.Says("old copy")
	d.Follow("backup", "backups --keep 2 "+d.Says("--new-series"))
	d.Ends()
	require.Subset(d, d.GoodBackups("backups", 4), newer)
}

func passphraseMissing(d *drill.Drill) {
	d.Dev("")
	d.Write("words", "correct horse")
	d.Run("backup first")
	d.Appears()
	d.Follow("keyring set-passphrase", "dev/keyring --passphrase words")
	d.Run("backup second")
	d.Ends()
}

func backupFails(d *drill.Drill) {
	d.Found(3, "--backup-to mount/backups")
	d.Appears()
	d.Says("mount does not exist")
	require.NoError(d, os.Mkdir("mount", 0o700))
	d.Ends()
	require.Contains(d, d.Run("status"), "the last good backup began")
}

func keyringDeleted(d *drill.Drill) {
	d.Dev("--auth on")
	require.NoError(d, os.Remove("dev/keyring"))
	d.Appears()
	lines, _ := d.Check("")
	require.Contains(d, lines["keyring"].Text, "is missing")
	d.Follow("keyring save", "")
	d.Restart("dev", "")
	d.Ends()
}
