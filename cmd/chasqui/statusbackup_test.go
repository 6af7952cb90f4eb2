//go:build unix

package main

import (
	"context"
	"io"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/cmd/chasqui/status"
	"chasqui/metadata/catalog"
)

func TestStatusAndMetricsKnowTheAgeOfTheLastBackup(t *testing.T) {
	if !besideOthers(t) {
		return
	}
	const metric, old = "chasqui_backup_age_seconds", 50 * time.Hour
	dev := devOf(t, "--slots=1")
	start(t, dev.Listen, dev.RunUntil).create()
	admin := load(t, dev.Data).Processes[0].Admin
	look := func() *status.Backup {
		requireHealthy(t, dev.Data) // whatever the age is
		r, _ := runStatus(t, "--data", dev.Data, "--timeout", patience.String())
		return r.Backup
	}
	require.Nil(t, look())
	require.NotContains(t, scrape(t, admin), metric)
	require.NotContains(t, runCommand(t, "status --data "+dev.Data), "last good backup")

	line, err := parse(t, "status", "--data", dev.Data)
	require.NoError(t, err)
	flags := access.AdminFlags{ClusterFlags: line.Status.ClusterFlags}
	quiet := &cli.Global{Stderr: io.Discard}
	require.NoError(t, flags.Administrate(quiet, func(ctx context.Context, a *access.Admin) error {
		return a.Client.NoteBackup(ctx, catalog.BackupNote{Step: catalog.BackupMade, Backup: 1, AgeMs: old.Milliseconds()})
	}))
	requireAge := func(age time.Duration) {
		backup := look()
		require.WithinDuration(t, time.Now().Add(-age), backup.Began, time.Hour)
		require.InDelta(t, age.Seconds(), backup.AgeSeconds, time.Hour.Seconds())
		require.InDelta(t, age.Seconds(), scrape(t, admin)[metric].Metric[0].GetGauge().GetValue(), time.Hour.Seconds())
	}
	requireAge(old)
	require.Regexp(t, `\nthe last good backup began 50h(\d+m)? ago, but no host checks that it still exists\n`,
		runCommand(t, "status --data "+dev.Data+" --timeout "+patience.String()))

	runCommand(t, "backup "+filepath.Join(t.TempDir(), "b")+" --data "+dev.Data)
	requireAge(0)
}
