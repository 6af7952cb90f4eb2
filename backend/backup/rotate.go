package backup

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"chasqui/metadata/catalog"
)

// Rotation says where dated backups go, and how often.
type Rotation struct {
	// Place is nil if OpenError is set.
	Place     Place
	OpenError error
	// Name is what all machines call the place.
	Name string
	// Keep is how many good backups stay, and how many incomplete backups. It is at least 1.
	Keep int
	// Every is the period that gets one good backup. With 0 a backup is always due.
	Every time.Duration
	// NewSeries gives the cluster a new ID for its backups, so that all backups so far stay (series.go).
	NewSeries bool
	// Standby leaves the backups to other machines, as long as one of them uses the destination.
	Standby bool

	// The remaining fields are for the reports about the destination (watch.go). Machine names their author. SameDisk is
	// true if the destination is on the file system of the data directory. WatchEvery is the time between two reports,
	// or 0 for a command.
	Machine    string
	SameDisk   bool
	WatchEvery time.Duration
}

// RotateResult is the outcome of Rotate or Watch.
type RotateResult struct {
	// TakeResult has no Manifest if no backup was due. Lacks then says whether the period has only incomplete backups.
	TakeResult
	// Name is that of the new backup below the place.
	Name    string   `json:"name"`
	Deleted []string `json:"deleted"`
	// Versioned says that the Deleted backups still take space, because the bucket keeps old versions of its objects.
	Versioned bool `json:"versioned,omitempty"`
	// Next is when the next backup is due. It is zero without a period.
	Next time.Time `json:"next,omitzero"`
	// Undeleted says why old backups are left, or is nil. It is fs.ErrPermission only if no other cause exists.
	Undeleted error `json:"-"`
	// Found is the latest inspection of the destination.
	Found *Inspection `json:"-"`
	// Lost is true if the destination no longer had the backup that this machine had last reported.
	Lost bool `json:"-"`
	// LeftTo is the machine to which a standby has left the backup, or "". Found is then nil.
	LeftTo string `json:"left_to,omitempty"`
}

// incompletePerPeriod limits the attempts while backups are incomplete. Otherwise lasting damage would replace all
// incomplete backups within minutes.
const incompletePerPeriod = 4

func (r *Rotation) id() uint64 {
	sum := sha256.Sum256([]byte(r.Name))
	return binary.BigEndian.Uint64(sum[:]) | 1
}

// isPlausible is false for a time far ahead. It comes from a wrong clock, and must not stop backups.
func (r *Rotation) isPlausible(began, now time.Time) bool { return began.Before(now.Add(r.Every)) }

// next returns when a backup is due, and whether the latest backup is good.
func (r *Rotation) next(p catalog.DestinationTimes, now time.Time) (due time.Time, good bool) {
	if r.Every == 0 {
		return time.Time{}, true
	}
	known := func(ms int64) bool { return ms != 0 && r.isPlausible(time.UnixMilli(ms), now) }
	if known(p.GoodMs) {
		due = time.UnixMilli(p.GoodMs).Truncate(r.Every).Add(r.Every)
	}
	if known(p.IncompleteMs) && !time.UnixMilli(p.IncompleteMs).Before(due) {
		return time.UnixMilli(p.IncompleteMs).Add(r.Every / incompletePerPeriod).UTC(), false
	}
	return due.UTC(), true
}

// Rotate makes a dated backup if the destination has no restorable backup of this period, checks it, and then deletes
// this cluster's oldest backups. It waits while another dated backup runs.
func (in *Installation) Rotate(ctx context.Context, r Rotation) (*RotateResult, error) {
	if _, _, err := in.check(ctx); err != nil {
		return nil, err
	}
	done := &RotateResult{Deleted: []string{}}
	if r.Standby {
		var err error
		if done.LeftTo, err = in.otherMachine(ctx, &r); err != nil || done.LeftTo != "" {
			return done, err
		}
	}
	isDue := func(version uint64) (bool, error) {
		if done.Found == nil || done.Found.known.Turns.Version < version {
			if err := in.watch(ctx, &r, done); err != nil {
				return false, err
			}
		}
		if r.NewSeries && !done.Found.failed {
			return true, nil
		}
		if obstacle := done.Found.obstacle(); obstacle != nil {
			return false, obstacle
		}
		done.Next, done.Lacks = r.nextAfter(done.Found, in.Host.Clock.Now())
		return !done.Next.After(in.Host.Clock.Now()), nil
	}
	var t *turn
	due, err := isDue(0)
	if due {
		t, err = in.takeTurn(ctx, isDue)
	}
	if err != nil {
		return nil, err
	}
	if t == nil {
		return done, nil
	}
	if err := t.hold(ctx, func(ctx context.Context) error { return t.rotate(ctx, &r, done) }); err != nil {
		return nil, err
	}
	if err := in.watch(ctx, &r, done); err != nil {
		return nil, fmt.Errorf("%s was made, but status may not show it: %w", done.Name, err)
	}
	return done, nil
}

func (t *turn) rotate(ctx context.Context, r *Rotation, done *RotateResult) error {
	if r.NewSeries {
		if err := t.beginSeries(ctx); err != nil {
			return err
		}
	}
	began := t.Host.Clock.Now()
	older, foreign, err := t.listBackups(ctx, r, done.Found.known)
	if err != nil {
		return err
	}
	serial := t.before.Count + 1
	if len(older) > 0 { // see dated.isRecorded
		serial = max(serial, older[0].serial+1)
	}
	d := newDated(r.Place, began, t.cluster(), serial)
	made, mark, err := t.takeChecked(ctx, r, d, foreign)
	if errors.Is(err, errOvertaken) { // a clone has used the same name, and the directory has its backup
		return err
	}
	if err != nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), discardTimeout)
		defer cancel()
		// Only the sync of the mark may have failed. The backup is checked, and other machines may already count on it.
		if stage, _ := d.stage(ctx); stage == markGood { // removeFrom reports a failed listing
			return err
		}
		if removal := d.removeFrom(ctx, r.Place); !errors.Is(removal, ErrHung) { // which err says too
			return errors.Join(err, removal)
		}
		return err
	}
	record := t.before.Destination(r.id())
	if record.IncompleteMs = began.UnixMilli(); mark == markGood {
		record.GoodMs, record.IncompleteMs = began.UnixMilli(), 0
	}
	// A process that was paused has lost its turn, and its successor may be deleting this backup.
	if err = t.renew(ctx, record); err == nil && mark == markGood {
		err = t.noteMade(ctx, made.Manifest)
	}
	if err != nil {
		return fmt.Errorf("%s was written, but may not be recorded, so no backup was deleted: %w", d.name, err)
	}
	done.TakeResult, done.Name = *made, d.name
	done.Next, _ = r.next(record, began)
	r.deleteOldest(ctx, older, mark, done)
	if len(done.Deleted) > 0 {
		done.Versioned = reportVersions(ctx, r.Place, r.Name, t.Say)
	}
	return nil
}

// listBackups returns this cluster's backups, the newest first, and those of other clusters. It deletes its own files
// without a manifest, because they may occupy the room that the next backup needs.
func (t *turn) listBackups(ctx context.Context, r *Rotation, known *catalog.Backups) (own, foreign []dated, err error) {
	names, err := r.Place.List(ctx)
	if err != nil {
		return nil, nil, fmt.Errorf("list %s: %w", r.Name, err)
	}
	if slices.Contains(names, ManifestName) {
		return nil, nil, fmt.Errorf("%s is a backup itself: dated backups need another directory or prefix", r.Name)
	}
	// The turn has lasted until now, so none of the names belongs to a later turn.
	if err := t.renew(ctx, catalog.DestinationTimes{}); err != nil {
		return nil, nil, err
	}
	for _, d := range datedAmong(r.Place, names) {
		if d.cluster != t.cluster() {
			foreign = append(foreign, d)
			continue
		}
		stage, err := d.stage(ctx)
		if unknown := d.checkKnown(ctx, stage, known); unknown != nil && len(own) == 0 {
			return nil, nil, unknown
		}
		isMarked := stage == markGood || stage == markIncomplete
		if !isMarked && len(own) == 0 && d.serial > t.before.Count {
			continue // a clone may be writing it
		}
		if err != nil || stage != "" || d.removeFrom(ctx, r.Place) != nil {
			own = append(own, d) // deleteOldest tries again, and reports errors
		}
	}
	if n := len(foreign); n > 0 {
		t.Say(fmt.Sprintf("%s has backups of other clusters (%d), which are kept until you delete them", r.Name, n))
	}
	return own, foreign, nil
}

// takeChecked makes a backup, reads it back, and marks it. foreign are the earlier backups of other clusters.
func (t *turn) takeChecked(ctx context.Context, r *Rotation, d dated,
	foreign []dated) (made *TakeResult, mark string, err error) {
	if made, err = t.takeUnnoted(ctx, d); err != nil {
		return nil, "", err
	}
	err = verify(ctx, d, t.Reporter, func(context.Context, uint64) ([][]byte, error) { return [][]byte{made.key}, nil })
	if err != nil {
		return nil, "", fmt.Errorf("the new backup failed verification, so all earlier backups are kept: %w", err)
	}
	if err := t.checkNoClone(ctx, r.Place, d); err != nil {
		return nil, "", err
	}
	if err := d.markAfter(ctx, foreign); err != nil {
		return nil, "", err
	}
	if err := t.noteWritten(ctx, made.Manifest); err != nil {
		return nil, "", err
	}
	mark = markGood
	if made.Lacks != nil {
		mark = markIncomplete
	}
	return made, mark, d.mark(ctx, mark)
}

// deleteOldest deletes the backups that a new backup with a mark replaces. A good backup also replaces unchecked ones.
func (r *Rotation) deleteOldest(ctx context.Context, older []dated, mark string, done *RotateResult) {
	kept := 1
	for _, d := range damagedLast(ctx, older) {
		stage, err := d.stage(ctx)
		switch {
		case err != nil:
		case stage == mark && kept < r.Keep:
			kept++
		case stage == mark || mark == markGood && stage != markIncomplete:
			if err = d.removeFrom(ctx, r.Place); err == nil {
				done.Deleted = append(done.Deleted, d.name)
			}
		}
		isForbidden := errors.Is(err, fs.ErrPermission)
		if isForbidden {
			err = fmt.Errorf("%w. %s", err, otherUserRemedy)
		}
		outweighs := done.Undeleted == nil || !isForbidden && errors.Is(done.Undeleted, fs.ErrPermission)
		if err != nil && outweighs {
			done.Undeleted = fmt.Errorf("the backup was made, but old backups in %s could not be deleted: %w", r.Name, err)
		}
	}
}

// damagedLast moves the backups that have lost a file to the end, so that they do not displace older intact backups.
// A backup that cannot be read now, or that needs another keyring, may be intact and keeps its position.
func damagedLast(ctx context.Context, backups []dated) []dated {
	var intact, damaged []dated
	for _, d := range backups {
		manifest, err := ReadManifest(ctx, d)
		if err == nil {
			err = checkFiles(ctx, d.Place, manifest)
		}
		if isUnusable(err) {
			damaged = append(damaged, d)
		} else {
			intact = append(intact, d)
		}
	}
	return append(intact, damaged...)
}
