package server

import (
	"fmt"
	"math"
	"time"

	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node/health"
)

// backupWarningMs is how long a warning stays after a loss of backups, or after the report of a command.
const backupWarningMs = int64(24 * time.Hour / time.Millisecond)

// backupAge returns the age in seconds of the data that a restore would bring back. It is infinite if the destinations
// have no restorable backup, so that every limit of an alert is exceeded. known is false if backups were never tried.
func backupAge(backups *catalog.Backups, now time.Time) (seconds float64, known bool) {
	beganMs := backups.RestorableMs(now.UnixMilli())
	if beganMs == 0 {
		return math.Inf(1), len(backups.Reports) > 0
	}
	return float64(max(0, now.UnixMilli()-beganMs)) / 1000, true
}

// backupDestinations returns the current reports about destinations, for the status.
func backupDestinations(backups *catalog.Backups, now time.Time) (all []metadata.BackupDestination) {
	for _, r := range backups.CurrentReports(now.UnixMilli()) {
		all = append(all, metadata.BackupDestination{BackupReport: r, Watched: r.IsWatched(now.UnixMilli())})
	}
	return all
}

// backupProblems returns the warnings about destinations. They come from the catalog, so that they outlast a restart,
// and also cover the backups of "chasqui backup --keep".
func backupProblems(backups *catalog.Backups, now time.Time) (problems []health.Problem) {
	nowMs := now.UnixMilli()
	for _, r := range backups.Reports {
		if r.LostMs != 0 && nowMs-r.LostMs < backupWarningMs {
			problems = append(problems, health.Problem{Code: health.BackupLost, Subject: r.Machine,
				Age:  time.Duration(max(0, nowMs-r.LostMs)) * time.Millisecond,
				Text: fmt.Sprintf("The newest backup in %s has vanished, or can no longer be restored.", r.Destination)})
		}
	}
	for _, r := range backups.CurrentReports(nowMs) {
		recentCommand := r.WatchMs == 0 && nowMs-r.SeenMs < backupWarningMs
		if r.SameDisk && (r.IsWatched(nowMs) || recentCommand) {
			problems = append(problems, health.Problem{Code: health.BackupSameDisk, Subject: r.Machine,
				Text: fmt.Sprintf("%s is on the file system of the data directory, so the loss of one disk would "+
					"destroy both the data and its backups.", r.Destination)})
		}
	}
	return problems
}
