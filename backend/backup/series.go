package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"chasqui/metadata/catalog"
)

// The dated backups with one cluster ID are a series. An old snapshot or a clone of a machine has the same ID, and so
// has a catalog that was rewound after a disaster. If such a cluster continued the series, its old data would become
// the newest backup, and rotation would delete the newer data. So a cluster stops at a backup that it does not know.

// ErrUnknownBackup means that a destination has a backup with this cluster's ID that this cluster has not made.
var ErrUnknownBackup = errors.New("this cluster is an old copy, or a clone of it also makes backups")

// checkKnown returns ErrUnknownBackup if another copy of the cluster has made the backup. It considers only backups
// with a mark, because a restore chooses no others.
func (d dated) checkKnown(ctx context.Context, stage string, known *catalog.Backups) error {
	if stage != markGood && stage != markIncomplete {
		return nil
	}
	isKnown := d.serial <= known.Turns.Count
	if !isKnown && d.isRecorded(known) {
		return nil
	}
	if stage == markGood && known.CoversSerial(d.serial) {
		// A clone may have reached the same serial number. The caller finds out by itself if the manifest is unreadable.
		if manifest, err := ReadManifest(ctx, d); err == nil {
			isKnown = known.HasWritten(manifest.ID)
		}
	}
	if isKnown {
		return nil
	}
	return d.unknown()
}

// unknown returns the error about the backup. It must fit into a report (catalog.BackupReportBytesMax).
func (d dated) unknown() error {
	return fmt.Errorf("%w: it did not make %s. Restore that into a new cluster, or stop any clone and run chasqui "+
		"backup once with --keep and --new-series", ErrUnknownBackup, d.name)
}

// isRecorded reports whether the catalog has the backup as the latest of a destination. After a rewind of the catalog,
// earlier releases continued with serial numbers above its count.
func (d dated) isRecorded(known *catalog.Backups) bool {
	began := d.began().Unix()
	return slices.ContainsFunc(known.Turns.Destinations, func(p catalog.DestinationTimes) bool {
		return p.GoodMs/1000 == began || p.IncompleteMs/1000 == began
	})
}

// checkNoOriginal returns ErrUnknownBackup if this cluster is a copy from before the first backup of its original. It
// has no ID for backups yet, but the original's backup has a queue that was created here at the same millisecond.
// A queue that was restored here does not count, because it has another ImportedMs.
func (in *Installation) checkNoOriginal(ctx context.Context, others []dated) error {
	compared := map[uint64]bool{}
	for _, d := range others {
		if compared[d.cluster] {
			continue
		}
		var saved records
		manifest, err := ReadManifest(ctx, d)
		if err == nil {
			err = saved.read(ctx, d, &manifest.Catalog, nil)
		}
		if err != nil {
			continue // a restore cannot use it either
		}
		compared[d.cluster] = true
		_, shards, err := in.check(ctx)
		if err != nil {
			return err
		}
		if err := in.Catalog.EachRecord(ctx, shards, func(q *catalog.Queue) error {
			twin := saved.byName[nameOf(q)]
			if twin != nil && twin.ID == q.ID && twin.CreatedMs == q.CreatedMs && twin.ImportedMs == q.ImportedMs {
				return d.unknown()
			}
			return nil
		}); err != nil {
			return err
		}
	}
	return nil
}

// checkNoClone returns ErrUnknownBackup if a clone has completed a backup while the turn wrote its own.
func (t *turn) checkNoClone(ctx context.Context, place Place, own dated) error {
	known, err := t.knownBackups(ctx)
	if err != nil {
		return err
	}
	names, err := place.List(ctx)
	if err != nil {
		return err
	}
	for _, d := range datedAmong(place, names) {
		if d.cluster != own.cluster || d.serial < own.serial {
			continue
		}
		stage, err := d.stage(ctx)
		if err != nil {
			continue // deleteOldest and the next inspection report it
		}
		if err := d.checkKnown(ctx, stage, known); err != nil {
			return err
		}
	}
	return nil
}

// noteWritten records the ID of a new backup. That must precede its mark, or a crash would leave an unknown backup.
func (t *turn) noteWritten(ctx context.Context, manifest *Manifest) error {
	return t.record(ctx, silenceMax, catalog.BackupNote{Step: catalog.BackupWritten, Backup: manifest.ID})
}

// beginSeries gives the cluster a new ID for its backups.
func (t *turn) beginSeries(ctx context.Context) error {
	if err := t.record(ctx, leaseTime, catalog.BackupNote{Step: catalog.SeriesBegun, Backup: t.id}); err != nil {
		return err
	}
	t.newSeries = true
	return nil
}
