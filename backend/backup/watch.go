package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"chasqui/metadata/catalog"
	"chasqui/node"
)

// Watch is Rotate without the backup. It inspects the destination, and reports the result to the catalog, from which
// status and metrics take it. It returns an error if no backup could be added to the destination.
func (in *Installation) Watch(ctx context.Context, r Rotation) (*RotateResult, error) {
	if _, _, err := in.check(ctx); err != nil {
		return nil, err
	}
	done := &RotateResult{}
	if err := in.watch(ctx, &r, done); err != nil {
		return nil, err
	}
	if obstacle := done.Found.obstacle(); obstacle != nil {
		return nil, obstacle
	}
	done.Next, done.Lacks = r.nextAfter(done.Found, in.Host.Clock.Now())
	return done, nil
}

// watch inspects the destination and reports the result. It sets done.Found and done.Lost.
func (in *Installation) watch(ctx context.Context, r *Rotation, done *RotateResult) (err error) {
	if r.OpenError == nil {
		done.Found, err = in.Inspect(ctx, r.Place)
	} else {
		done.Found = &Inspection{Problem: r.OpenError, failed: true}
		done.Found.known, err = in.knownBackups(ctx)
	}
	if err != nil {
		return err
	}
	if r.isUntried(done.Found) {
		return nil
	}
	note := r.noteOf(done.Found, in.Host.Clock)
	if note.Lost {
		done.Lost = true
	}
	if err := in.record(ctx, leaseTime, note); err != nil {
		return fmt.Errorf("report the state of %s: %w", r.Name, err)
	}
	return nil
}

// isUntried reports whether a command has found no backup in a destination that the cluster has never used, while the
// cluster has a backup elsewhere. The name may be mistyped, and a report about it would hide that other backup.
func (r *Rotation) isUntried(found *Inspection) bool {
	known := found.known
	if r.WatchEvery > 0 || known.LatestMs == 0 || !found.failed && !errors.Is(found.Problem, ErrNoBackup) {
		return false
	}
	record := known.Turns.Destination(r.id())
	isReported := slices.ContainsFunc(known.Reports, func(report catalog.BackupReport) bool {
		return report.Destination == cut(r.Name)
	})
	return record.GoodMs == 0 && record.IncompleteMs == 0 && !isReported
}

// otherMachine returns another machine that has reported about the destination within two periods, or "".
func (in *Installation) otherMachine(ctx context.Context, r *Rotation) (machine string, err error) {
	known, err := in.knownBackups(ctx)
	if err != nil {
		return "", err
	}
	for _, report := range known.Reports {
		isRecent := node.Since(in.Host.Clock, time.UnixMilli(report.SeenMs))/2 < r.Every
		if report.Destination == cut(r.Name) && report.Machine != cut(r.Machine) && isRecent {
			return report.Machine, nil
		}
	}
	return "", nil
}

// cut returns a text as a report stores it.
func cut(text string) string { return text[:min(len(text), catalog.BackupReportBytesMax)] }

// noteOf returns the report of an inspection. A loss shows by comparison with the previous report of the same machine,
// because other machines may have other directories under the same path.
func (r *Rotation) noteOf(found *Inspection, clock node.Clock) catalog.BackupNote {
	report := catalog.BackupReport{Destination: cut(r.Name), Machine: cut(r.Machine), SameDisk: r.SameDisk}
	if r.WatchEvery > 0 {
		report.WatchMs = (2*r.WatchEvery + InspectionMax).Milliseconds()
	}
	note := catalog.BackupNote{Step: catalog.BackupsInspected, Backup: r.id()}
	report.Serial = found.known.Report(report.Destination, report.Machine).Serial
	if found.conclusive {
		note.Lost = found.dated.serial < report.Serial
		report.Serial = found.dated.serial
	}
	if found.Problem != nil {
		report.Problem = found.Problem.Error()
	} else {
		report.Backup = found.Newest.ID
		note.AgeMs = max(0, node.Since(clock, found.Newest.Began).Milliseconds())
	}
	note.Report = report
	return note
}

// nextAfter returns when a backup is due. lacks says why the period has no good backup until then. What the destination
// holds decides. The catalog can make a backup due earlier: it forgets its destinations when a restore ends.
func (r *Rotation) nextAfter(found *Inspection, now time.Time) (due time.Time, lacks error) {
	latestMs := func(times []time.Time) (ms int64) {
		for _, began := range times {
			if r.isPlausible(began, now) {
				ms = max(ms, began.UnixMilli())
			}
		}
		return ms
	}
	var held catalog.DestinationTimes
	if record := found.known.Turns.Destination(r.id()); record.GoodMs != 0 || record.IncompleteMs != 0 {
		held.GoodMs, held.IncompleteMs = latestMs(found.goodAt), latestMs(found.incompleteAt)
	}
	// A date from a wrong clock must not stay the newest, because it says nothing about the age of the backup.
	if found.Newest != nil && !r.isPlausible(found.Newest.Began, now) {
		held.GoodMs = 0
	}
	if found.known.Restoring { // a backup would be incomplete, so the restore first gets some time to finish
		held.IncompleteMs = max(held.IncompleteMs, found.known.RestoredMs)
	}
	due, good := r.next(held, now)
	switch {
	case good:
		return due, nil
	case found.known.Restoring:
		return due, errors.New("the restore into this cluster has not finished")
	}
	return due, errors.New("the latest backup is incomplete: chasqui restore --check with its full name shows why")
}
