package catalog

import (
	"slices"

	"chasqui/node/msgpack"
)

// A backup can vanish from its destination (a directory or an object store) after it was made. So machines inspect the
// destinations, and report to the catalog which backup a restore would use (backend/backup/inspect.go). Status and
// metrics rely on these reports, because a metadata host may have no access to the destination.
//
// A host with a backup schedule watches its destination: it repeats its report regularly. A backup command that an
// operator runs reports only once.

// BackupReport is the result of one machine's latest inspection of one destination.
type BackupReport struct {
	// Destination and Machine identify the report.
	Destination, Machine string
	// Backup is the ID of the backup that a restore would use. If it is 0, Explain says why there is none.
	Backup  uint64
	Problem string
	// Invalidation is set instead of Problem if the catalog has invalidated the report.
	Invalidation Invalidation
	// Serial is the serial number of the newest intact backup, which is its position in the series of scheduled backups.
	// The value comes from the latest inspection that could read the destination.
	Serial uint64
	// SameDisk is true if the destination is on the file system of the machine's data directory.
	SameDisk bool
	// WatchMs is the time within which the machine will report again. It is 0 if the machine reports only once.
	WatchMs int64

	// The catalog sets these fields from its own clock, in milliseconds since 1970. BeganMs is when Backup began, and
	// SeenMs is the time of the report. LostMs is when the machine last found that a backup had vanished, or 0.
	BeganMs, SeenMs, LostMs int64
}

// Invalidation is the reason why the catalog has invalidated a report. The numbers are part of the snapshot and RPC
// formats.
type Invalidation uint8

// The reasons.
const (
	NotInvalidated Invalidation = iota
	InvalidatedByRestore
	InvalidatedByNewSeries
)

// Explain says why the report has no backup. It returns "" if the destination is simply empty.
func (r *BackupReport) Explain() string {
	switch r.Invalidation {
	case InvalidatedByRestore:
		return "its backups are from before the restore into this cluster"
	case InvalidatedByNewSeries:
		return "it has no backup of the new series yet"
	}
	return r.Problem
}

const (
	// BackupReportsMax bounds Backups.Reports. The oldest report is forgotten first.
	BackupReportsMax = 32
	// BackupReportBytesMax bounds each string of a BackupReport. Longer strings are truncated.
	BackupReportBytesMax = 256
)

// Fields implements msgpack.Record.
func (r *BackupReport) Fields(f *msgpack.Fields) {
	optional := f.Begin(10, r.Invalidation != NotInvalidated)
	f.Cut(&r.Destination, BackupReportBytesMax)
	f.Cut(&r.Machine, BackupReportBytesMax)
	f.Uint64(&r.Backup)
	f.Cut(&r.Problem, BackupReportBytesMax)
	f.Uint64(&r.Serial)
	f.Bool(&r.SameDisk)
	f.Int64(&r.WatchMs)
	f.Int64(&r.BeganMs)
	f.Int64(&r.SeenMs)
	f.Int64(&r.LostMs)
	if optional > 0 {
		f.Number(&r.Invalidation, uint64(InvalidatedByNewSeries))
	}
}

// fromSchedule reports whether the report comes from a host with a backup schedule, and not from a single command.
func (r *BackupReport) fromSchedule() bool { return r.WatchMs > 0 }

// IsWatched reports whether a running host keeps the report up to date.
func (r *BackupReport) IsWatched(nowMs int64) bool {
	return r.fromSchedule() && nowMs < r.SeenMs+r.WatchMs
}

// Report returns the latest report of a machine about a destination, or the zero value.
func (b *Backups) Report(destination, machine string) BackupReport {
	for _, r := range b.Reports {
		if r.Destination == destination && r.Machine == machine {
			return r
		}
	}
	return BackupReport{}
}

// CurrentReports returns the reports that hosts keep up to date. If there are none, it returns the latest report about
// each destination. nowMs is the current time.
func (b *Backups) CurrentReports(nowMs int64) []BackupReport {
	var watched, latest []BackupReport
	for _, r := range b.Reports {
		if r.IsWatched(nowMs) {
			watched = append(watched, r)
		}
		// Reports is sorted newest first, so the first report about a destination is its latest.
		if !slices.ContainsFunc(latest, func(newer BackupReport) bool { return newer.Destination == r.Destination }) {
			latest = append(latest, r)
		}
	}
	if len(watched) > 0 {
		return watched
	}
	return latest
}

// RestorableMs returns the start time of the newest backup that a restore could use, or 0. If any destination is
// watched, only the reports about watched destinations count, because other backups may no longer exist. Otherwise the
// result is LatestMs, which also covers backups that were never inspected.
func (b *Backups) RestorableMs(nowMs int64) int64 {
	current := b.CurrentReports(nowMs)
	if len(current) == 0 || !current[0].IsWatched(nowMs) { // either all current reports are watched, or none is
		return b.LatestMs
	}
	return newestBeganMs(current)
}

// newestBeganMs returns the start time of the newest backup in the reports, or 0.
func newestBeganMs(reports []BackupReport) (beganMs int64) {
	for _, r := range reports {
		beganMs = max(beganMs, r.BeganMs)
	}
	return beganMs
}

// noteReport stores the report in a BackupsInspected note, and updates LatestMs.
func (b *Backups) noteReport(n *BackupNote, nowMs int64) {
	next := n.Report
	previous := b.Report(next.Destination, next.Machine)
	next.BeganMs = nowMs - n.AgeMs // the note has the backup's age, so the sender's clock does not matter
	next.SeenMs = nowMs
	next.LostMs = previous.LostMs
	if next.Backup == previous.Backup {
		next.BeganMs = previous.BeganMs // otherwise the time would vary with the delay of each report
	}
	// A backup is unusable if it began before the latest restore into this cluster, because it lacks the restored queues.
	// The sender may not know that, because the restore may have begun after the inspection.
	if next.Backup == 0 || next.BeganMs < b.RestoredMs {
		next.Backup = 0
		next.BeganMs = 0
	}
	if n.Lost {
		next.LostMs = nowMs
	}

	reports := []BackupReport{next} // a new list, because snapshots share the old one
	for _, r := range b.Reports {
		// A host has one schedule, so its new report also replaces its report about a previous destination.
		sameSchedule := r.fromSchedule() && next.fromSchedule()
		replaced := r.Machine == next.Machine && (r.Destination == next.Destination || sameSchedule)
		if !replaced && len(reports) < BackupReportsMax {
			reports = append(reports, r)
		}
	}
	b.Reports = reports
	b.LatestMs = newestBeganMs(b.CurrentReports(nowMs))
}

// invalidateReports marks all reports as having no usable backup.
func (b *Backups) invalidateReports(reason Invalidation, old oldRules) {
	b.Reports = slices.Clone(b.Reports)
	for i := range b.Reports {
		r := &b.Reports[i]
		r.Backup = 0
		r.BeganMs = 0
		r.Serial = 0
		r.Problem = ""
		r.Invalidation = reason
		if old.replicatesTexts {
			r.Problem = r.Explain()
			r.Invalidation = NotInvalidated
		}
	}
}
