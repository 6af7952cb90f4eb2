package catalog

import (
	"slices"

	"chasqui/node/msgpack"
)

// Several machines may have the same backup schedule, but only one may make a backup at a time. This file implements
// the lease that ensures this, which is called a turn. The holder renews its turn regularly. Another machine takes the
// turn over if it has seen no renewal for a while (backend/backup/turn.go).
//
// Scheduled backups are called dated backups. They form a series, in which each has a serial number. The file also
// records which of them this cluster has made, so that it can recognise the backups of another cluster in the same
// destination.

// BackupTurns is the state of the lease, with the times of the latest backups.
type BackupTurns struct {
	// SeriesID identifies this cluster's series of backups. It is the ID of the first turn of the series. A restore does
	// not copy it to another cluster.
	SeriesID uint64
	// Holder is the ID of the current turn, or 0 if the lease is free. Count is the number of turns so far. A backup
	// normally gets the count of its turn as its serial number.
	Holder, Count uint64
	// Version increases whenever a turn begins, is renewed or ends.
	Version uint64
	// Destinations has one entry for each destination of backups. The one with the latest backup is first.
	Destinations []DestinationTimes
}

// destinationsMax bounds BackupTurns.Destinations. A destination that drops out of the list just gets its next backup
// early.
const destinationsMax = 64

// Fields implements msgpack.Record.
func (t *BackupTurns) Fields(f *msgpack.Fields) {
	f.Begin(5)
	f.Uint64(&t.SeriesID)
	f.Uint64(&t.Holder)
	f.Uint64(&t.Count)
	f.Uint64(&t.Version)
	f.Records(&t.Destinations, destinationsMax)
}

// Destination returns the record of the destination with an ID. Its times are 0 if the destination is unknown.
func (t *BackupTurns) Destination(id uint64) DestinationTimes {
	for _, d := range t.Destinations {
		if d.ID == id {
			return d
		}
	}
	return DestinationTimes{ID: id}
}

// DestinationTimes has the times of the latest dated backups in one destination: a directory, or a prefix in an object
// store.
type DestinationTimes struct {
	// ID is a hash of the destination's name.
	ID uint64
	// GoodMs is when the latest complete backup began, and IncompleteMs when the latest incomplete one did, or 0. The
	// times come from the clock of the machine that made the backup.
	GoodMs, IncompleteMs int64
}

// Fields implements msgpack.Record.
func (d *DestinationTimes) Fields(f *msgpack.Fields) {
	f.Begin(3)
	f.Uint64(&d.ID)
	f.Int64(&d.GoodMs)
	f.Int64(&d.IncompleteMs)
}

// applyNote acquires or renews a turn (TurnHeld), or releases it (TurnEnded). It does not advance the catalog's
// version, so renewals stay out of the audit trail.
func (t *BackupTurns) applyNote(n *BackupNote) *Result {
	turn := n.turnID()
	if t.Holder != turn {
		// A new turn begins only if the lease has not changed since the sender read it.
		if n.Step == TurnEnded || n.IfVersion != t.Version {
			return rejected(Conflict, "another backup has taken the turn")
		}
		if t.SeriesID == 0 { // the very first turn names the series
			t.SeriesID = turn
		}
		t.Holder = turn
		t.Count++
	}
	t.Version++
	if n.Step == TurnEnded {
		t.Holder = 0
	}

	if n.Destination.ID != 0 { // the note has new times for a destination
		t.putFirst(n.Destination)
	}
	return &Result{}
}

// putFirst stores the times of a destination at the front of the list.
func (t *BackupTurns) putFirst(times DestinationTimes) {
	isSame := func(other DestinationTimes) bool { return other.ID == times.ID }
	others := slices.DeleteFunc(slices.Clone(t.Destinations), isSame) // snapshots share the old list
	all := append([]DestinationTimes{times}, others...)
	t.Destinations = all[:min(len(all), destinationsMax)]
}

// WrittenBackup is a backup that this cluster has made. A clone of the cluster uses the same serial numbers, so only
// the ID tells their backups apart.
type WrittenBackup struct {
	ID uint64
	// Count is the value that BackupTurns.Count had when the backup was written, which is normally its serial number.
	Count uint64
	// Fingerprints identify the encryption keys that a restore needs. It is empty if they are unknown.
	Fingerprints []byte
}

// writtenBackupsMax bounds Backups.Written.
const writtenBackupsMax = 64

// Fields implements msgpack.Record.
func (w *WrittenBackup) Fields(f *msgpack.Fields) {
	f.Begin(3)
	f.Uint64(&w.ID)
	f.Uint64(&w.Count)
	f.Bytes(&w.Fingerprints, fingerprintsBytesMax)
}

// CoversSerial reports whether b.Written reaches back far enough to cover a serial number. That list has the latest
// backups that this cluster has made, and its last entry is the oldest. If a complete backup is covered but is not in
// the list, another cluster has made it.
func (b *Backups) CoversSerial(serial uint64) bool {
	return len(b.Written) > 0 && serial > b.Written[len(b.Written)-1].Count
}

// HasWritten reports whether the backup with this ID is in Written.
func (b *Backups) HasWritten(id uint64) bool {
	return slices.ContainsFunc(b.Written, func(w WrittenBackup) bool { return w.ID == id })
}

// noteWritten adds a backup to the front of Written, unless it is there already.
func (b *Backups) noteWritten(id uint64) {
	if b.HasWritten(id) {
		return
	}
	kept := b.Written[:min(len(b.Written), writtenBackupsMax-1)]
	b.Written = append([]WrittenBackup{{ID: id, Count: b.Turns.Count}}, kept...) // snapshots share the old list
}

// beginSeries starts a new series of backups, if turn is the ID of the current turn. The earlier backups then count as
// those of another cluster.
func (b *Backups) beginSeries(turn uint64, old oldRules) *Result {
	if b.Turns.Holder != turn {
		return rejected(Conflict, "another backup has taken the turn")
	}
	b.Turns.SeriesID = turn
	b.Turns.Destinations = nil
	b.LatestMs = 0
	b.Turns.Version++
	b.invalidateReports(InvalidatedByNewSeries, old)
	return &Result{}
}
