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

	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node/level/feature"
)

// Rotation says where dated backups go, and how often.
type Rotation struct {
	Place Place
	// Name is what all machines call the place.
	Name string
	// Keep is how many good backups stay, and how many incomplete backups. It is at least 1.
	Keep int
	// Every is the period that gets one good backup. With 0 a backup is always due.
	Every time.Duration
}

// RotateResult is the outcome of Rotate.
type RotateResult struct {
	// TakeResult has no Manifest if no backup was due. Lacks then says whether the period has only incomplete backups.
	TakeResult
	// Name is that of the new backup below the place.
	Name    string   `json:"name"`
	Deleted []string `json:"deleted"`
	// Next is when the next backup is due. It is zero without a period.
	Next time.Time `json:"next,omitzero"`
	// Undeleted says why old backups are left, or is nil.
	Undeleted error `json:"-"`
}

// incompletePerPeriod limits the attempts while backups are incomplete. Otherwise lasting damage would replace all
// incomplete backups within minutes.
const incompletePerPeriod = 4

func (r *Rotation) id() uint64 {
	sum := sha256.Sum256([]byte(r.Name))
	return binary.BigEndian.Uint64(sum[:]) | 1
}

// next returns when a backup is due, and whether the latest backup is good.
func (r *Rotation) next(p catalog.BackupPlace, now time.Time) (due time.Time, good bool) {
	if r.Every == 0 {
		return time.Time{}, true
	}
	// A time far ahead comes from a wrong clock, and must not stop backups.
	known := func(ms int64) bool { return ms != 0 && time.UnixMilli(ms).Before(now.Add(r.Every)) }
	if known(p.GoodMs) {
		due = time.UnixMilli(p.GoodMs).Truncate(r.Every).Add(r.Every)
	}
	if known(p.IncompleteMs) && !time.UnixMilli(p.IncompleteMs).Before(due) {
		return time.UnixMilli(p.IncompleteMs).Add(r.Every / incompletePerPeriod).UTC(), false
	}
	return due.UTC(), true
}

// Rotate makes a dated backup if one is due, checks it, and then deletes this cluster's oldest backups. It waits while
// another dated backup runs.
func (in *Installation) Rotate(ctx context.Context, r Rotation) (*RotateResult, error) {
	level, _, err := in.check(ctx)
	if err != nil {
		return nil, err
	}
	if level < feature.DatedBackups {
		return nil, fmt.Errorf("no dated backup was made: %w", &metadata.LevelError{Level: feature.DatedBackups})
	}
	done, good := &RotateResult{Deleted: []string{}}, true
	t, err := in.takeTurn(ctx, func(turns *catalog.BackupTurns) bool {
		now := in.Host.Clock.Now()
		done.Next, good = r.next(turns.Place(r.id()), now)
		return !done.Next.After(now)
	})
	switch {
	case err != nil:
		return nil, err
	case t != nil:
		return done, t.hold(ctx, func(ctx context.Context) error { return t.rotate(ctx, &r, done) })
	case !good:
		done.Lacks = errors.New("the latest backup is incomplete: chasqui restore --check with its full name says why")
	}
	return done, nil
}

func (t *turn) rotate(ctx context.Context, r *Rotation, done *RotateResult) error {
	began := t.Host.Clock.Now()
	older, err := t.ownBackups(ctx, r)
	if err != nil {
		return err
	}
	serial := t.before.Count + 1
	if len(older) > 0 { // a catalog can go back in a disaster
		serial = max(serial, older[0].serial+1)
	}
	d := newDated(r.Place, began, t.cluster(), serial)
	made, mark, err := t.takeChecked(ctx, d)
	if err != nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), discardTimeout)
		defer cancel()
		return errors.Join(err, d.removeFrom(ctx, r.Place))
	}
	record := t.before.Place(r.id())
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
	return nil
}

// ownBackups returns this cluster's backups, the newest first. It deletes files without a manifest, because they may
// occupy the room that the next backup needs.
func (t *turn) ownBackups(ctx context.Context, r *Rotation) (own []dated, err error) {
	names, err := r.Place.List(ctx)
	if err != nil {
		return nil, fmt.Errorf("look into %s: %w", r.Name, err)
	}
	if slices.Contains(names, ManifestName) {
		return nil, fmt.Errorf("%s is a backup itself: dated backups need another folder or prefix", r.Name)
	}
	// The turn has lasted until now, so none of the names belongs to a later turn.
	if err := t.renew(ctx, catalog.BackupPlace{}); err != nil {
		return nil, err
	}
	others := 0
	for _, d := range datedAmong(r.Place, names) {
		if d.cluster != t.cluster() {
			others++
		} else if stage, err := d.stage(ctx); err != nil || stage != "" || d.removeFrom(ctx, r.Place) != nil {
			own = append(own, d) // deleteOldest tries again, and reports errors
		}
	}
	if others > 0 {
		t.Say(fmt.Sprintf("%s has backups of other clusters (%d), which stay until you delete them", r.Name, others))
	}
	return own, nil
}

// takeChecked makes a backup, reads it back, and marks it.
func (t *turn) takeChecked(ctx context.Context, d dated) (made *TakeResult, mark string, err error) {
	if made, err = t.takeUnnoted(ctx, d); err != nil {
		return nil, "", err
	}
	err = verify(ctx, d, t.Reporter, func(context.Context, uint64) ([][]byte, error) { return [][]byte{made.key}, nil })
	if err != nil {
		return nil, "", fmt.Errorf("the new backup has failed its check, and all earlier backups stay: %w", err)
	}
	if mark = markGood; made.Lacks != nil {
		mark = markIncomplete
	}
	return made, mark, d.mark(ctx, mark)
}

// deleteOldest deletes the backups that a new backup with a mark replaces. A good backup also replaces unchecked ones.
func (r *Rotation) deleteOldest(ctx context.Context, older []dated, mark string, done *RotateResult) {
	kept := 1
	for _, d := range older {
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
		if errors.Is(err, fs.ErrPermission) {
			err = fmt.Errorf("%w. If another user made %s, change its owner", err, d.name)
		}
		if err != nil && done.Undeleted == nil {
			done.Undeleted = fmt.Errorf("the backup was made, but old backups are left in %s: %w", r.Name, err)
		}
	}
}
