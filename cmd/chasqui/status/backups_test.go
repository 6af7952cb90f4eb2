//go:build unix

package status_test

import (
	"context"
	"io"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/cmd/chasqui/drill"
	"chasqui/cmd/chasqui/status"
	"chasqui/metadata/catalog"
)

func TestStatusAndMetricsKnowTheAgeOfTheLastBackup(t *testing.T) {
	if !drill.BesideOthers(t) {
		return
	}
	const metric, old = "chasqui_backup_age_seconds", 50 * time.Hour
	dev := drill.DevOf(t, "--slots=1")
	drill.StartSystem(t, dev.Listen, dev.RunUntil).Create()
	admin := drill.LoadCluster(t, dev.Data).Processes[0].Admin
	look := func() *status.Backup {
		drill.RequireHealthy(t, dev.Data) // whatever the age is
		r, _ := drill.RunStatus(t, "--data", dev.Data, "--timeout", drill.Patience.String())
		return r.Backup
	}
	require.Nil(t, look())
	require.NotContains(t, drill.Scrape(t, admin), metric)
	require.NotContains(t, drill.RunCommand(t, "status --data "+dev.Data), "last good backup")

	line, err := drill.Parse(t, "status", "--data", dev.Data)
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
		require.InDelta(t, age.Seconds(), drill.Scrape(t, admin)[metric].Metric[0].GetGauge().GetValue(), time.Hour.Seconds())
	}
	requireAge(old)
	require.Regexp(t, `\nthe last good backup began 50h(\d+m)? ago, but no host checks that it still exists\n`,
		drill.RunCommand(t, "status --data "+dev.Data+" --timeout "+drill.Patience.String()))

	drill.RunCommand(t, "backup "+filepath.Join(t.TempDir(), "b")+" --data "+dev.Data)
	requireAge(0)
}
