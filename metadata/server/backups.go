package server

import (
	"fmt"
	"math"
	"time"

	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node/health"
)

// This file tells operators about their backups. Machines inspect the destinations to which they write backups, and
// store a report about each in the replicated catalog. A destination is "watched" if a running host repeats its
// inspection regularly. A command such as "chasqui backup --keep" reports only once.

// backupWarningMs limits two kinds of warnings. The warning about a vanished backup lasts this long after the loss was
// found. The other warning says that a destination is on the same disk as the data. If a command has reported that, the
// warning lasts this long after the command's only report.
const backupWarningMs = int64(24 * time.Hour / time.Millisecond)

// catalogTime converts a reading of this host's clock to the replicated time, with which the catalog dates its reports.
// That time stays ahead after a wrong clock was corrected. By the host's clock, backups would then not age.
func (s *Server) catalogTime(now time.Time) time.Time {
	ahead, _ := s.replica.AheadOfClocks()
	return now.Add(ahead)
}

// backupAge returns the age in seconds of the newest backup that can be restored. If there is no such backup, the age
// is infinite, so that it exceeds every alert threshold. If there is no report either, known is false: the cluster
// probably makes no backups.
func backupAge(backups *catalog.Backups, now time.Time) (seconds float64, known bool) {
	beganMs := backups.RestorableMs(now.UnixMilli())
	if beganMs == 0 {
		return math.Inf(1), len(backups.Reports) > 0
	}
	ageMs := max(0, now.UnixMilli()-beganMs) // this host's clock may be behind
	return float64(ageMs) / 1000, true
}

// addBackups adds the newest restorable backup and the current reports about destinations to a status. Their times are
// by the clocks.
func (s *Server) addBackups(status *metadata.Status, backups *catalog.Backups, now time.Time) {
	nowMs := s.catalogTime(now).UnixMilli()
	byClocks := func(ms int64) int64 {
		if ms == 0 { // there is no backup
			return 0
		}
		return ms - nowMs + now.UnixMilli()
	}
	status.BackupMs = byClocks(backups.RestorableMs(nowMs))
	for _, r := range backups.CurrentReports(nowMs) {
		destination := metadata.BackupDestination{BackupReport: r, Watched: r.IsWatched(nowMs)}
		destination.BeganMs = byClocks(r.BeganMs)
		destination.SeenMs = byClocks(r.SeenMs)
		status.BackupDestinations = append(status.BackupDestinations, destination)
	}
}

// backupProblems returns warnings about backups that have vanished, and about destinations on the same disk as the
// data. The warnings are derived from the catalog, so they survive a restart, and also cover the backups of commands.
func backupProblems(backups *catalog.Backups, now time.Time) (problems []health.Problem) {
	nowMs := now.UnixMilli()
	for _, r := range backups.Reports {
		// LostMs is when an inspection last found that a backup had vanished, or 0.
		if r.LostMs != 0 && nowMs-r.LostMs < backupWarningMs {
			problems = append(problems, health.Problem{
				Code:    health.BackupLost,
				Subject: r.Machine,
				Age:     time.Duration(max(0, nowMs-r.LostMs)) * time.Millisecond,
				Text:    fmt.Sprintf("The newest backup in %s is missing, or can no longer be restored.", r.Destination),
			})
		}
	}
	for _, r := range backups.CurrentReports(nowMs) {
		// WatchMs is the time within which the machine will report again. A command never does.
		isFromCommand := r.WatchMs == 0
		reportAgeMs := nowMs - r.SeenMs
		isInUse := r.IsWatched(nowMs) || (isFromCommand && reportAgeMs < backupWarningMs)
		if r.SameDisk && isInUse {
			text := fmt.Sprintf("%s is on the same file system as the data directory, so the loss of one disk would destroy "+
				"both the data and its backups.", r.Destination)
			problems = append(problems, health.Problem{Code: health.BackupSameDisk, Subject: r.Machine, Text: text})
		}
	}
	return problems
}

// keyringProblems returns a warning if the backups would be unreadable after the loss of the cluster's machines.
func keyringProblems(backups *catalog.Backups) []health.Problem {
	var text string
	switch backups.KeyringRisk() {
	case catalog.NoKeyringRisk:
		return nil
	case catalog.KeyNotExported:
		text = "Backups need a key that is only in the keyring on this cluster's machines, so they would be unreadable " +
			"after the loss of these machines."
	case catalog.BackupPredatesPassphrase:
		text = "The latest backup was made before the passphrase was set, so it still needs the keyring. Make a new backup."
	}
	return []health.Problem{{Code: health.KeyringNotCopied, Text: text}}
}
