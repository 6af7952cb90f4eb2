package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"time"
)

// Search finds the backup to restore from a place.
type Search struct {
	Reporter
	// Keys is as for Open.
	Keys func(ctx context.Context, backup uint64) ([][]byte, error)
	// Now is the current time, by which dates in the future are recognized.
	Now time.Time
	// begun is the id of the backup whose restore continues, or 0.
	begun uint64
}

// Find is Search.Find for a restore into the installation. With again it returns the backup whose restore has begun.
func (in *Installation) Find(ctx context.Context, place Place, again bool) (Store, error) {
	s := Search{Reporter: in.Reporter, Now: in.Host.Clock.Now()}
	s.Keys = func(ctx context.Context, id uint64) ([][]byte, error) { return in.keysOf(ctx, tryTimeout, id) }
	if again {
		known, err := in.Catalog.Backups(ctx)
		if err != nil {
			return nil, err
		}
		s.begun = known.RestoredID
	}
	store, err := s.Find(ctx, place)
	if errors.Is(err, ErrNotAuthentic) {
		err = fmt.Errorf("%w. A cluster accepts a different keyring only at its first start, with empty data directories",
			err)
	}
	return store, err
}

// Find returns the newest good backup below a place, or the place itself if it has no dated backups.
func (s Search) Find(ctx context.Context, place Place) (Store, error) {
	if _, err := ReadManifest(ctx, place); !errors.Is(err, errNoManifest) {
		return place, err
	}
	names, err := place.List(ctx)
	all := datedAmong(place, names)
	if err != nil || len(all) == 0 {
		return place, err
	}
	if s.begun != 0 {
		return s.findBegun(ctx, all)
	}
	if all, err = withoutEmptyClusters(ctx, all); err != nil {
		return nil, err
	}
	clusters, forbidden, err := s.rank(ctx, all)
	if err != nil {
		return nil, err
	}
	var foreign error
	for i, good := range clusters {
		for _, d := range good {
			if err := verify(ctx, d, s.Reporter, s.Keys); isUnusable(err) {
				s.Say(fmt.Sprintf("warning: skipping %s: %v", d.name, err))
				if errors.Is(err, ErrNotAuthentic) && foreign == nil {
					foreign = fmt.Errorf("there is no good backup to restore. %s: %w", d.name, err)
				}
				continue
			} else if err != nil { // an outage of the store must not bring back older data
				return nil, d.unreadable(err)
			}
			if err := good[0].checkDate(s.Now, clusters[i+1:]); err != nil {
				return nil, err
			}
			s.Say("the newest good backup is " + d.name)
			for _, name := range forbidden {
				s.Say("warning: this user has no permission to read the older backup " + name + ". " + otherUserRemedy)
			}
			for _, other := range clusters[i+1:] {
				s.Say("warning: another cluster has backups here too. To use its newest backup, append /" + other[0].name)
			}
			return d, nil
		}
	}
	if foreign != nil { // its full name would not help
		return nil, foreign
	}
	return nil, fmt.Errorf("there is no good backup to restore. To restore part of a backup, append its name, such as /%s",
		all[0].name)
}

func (s Search) findBegun(ctx context.Context, all []dated) (Store, error) {
	missing := errors.New("--again resumes the restore that was started first, but that backup is not in this destination")
	for _, d := range all {
		switch m, err := ReadManifest(ctx, d); {
		case err == nil && m.ID == s.begun:
			s.Say("resuming the restore from " + d.name)
			return d, nil
		case errors.Is(err, fs.ErrPermission):
			missing = fmt.Errorf("--again resumes the restore that was started first. That backup may be %s, "+
				"which this user has no permission to read. %s", d.name, otherUserRemedy)
		case err != nil && !isUnusable(err):
			return nil, fmt.Errorf("%s: %w", d.name, err)
		}
	}
	return nil, missing
}

// withoutEmptyClusters leaves out the clusters whose backups have no queues, unless there are no others. The
// replacement of a lost cluster makes such backups before the restore. They must not hide even an incomplete backup.
func withoutEmptyClusters(ctx context.Context, all []dated) ([]dated, error) {
	used, hasEmpty := map[uint64]bool{}, map[uint64]bool{}
	for _, d := range all {
		if used[d.cluster] {
			continue
		}
		switch m, err := ReadManifest(ctx, d); {
		case errors.Is(err, errNoManifest):
		case errors.Is(err, fs.ErrPermission): // a newer backup of the cluster decides, if there is one
			if !hasEmpty[d.cluster] {
				used[d.cluster] = true
			}
		case err != nil && !isUnusable(err):
			return nil, fmt.Errorf("%s: %w", d.name, err)
		case err != nil || m.Queues > 0:
			used[d.cluster] = true
		default:
			hasEmpty[d.cluster] = true
		}
	}
	return slices.DeleteFunc(all, func(d dated) bool { return len(used) > 0 && !used[d.cluster] }), nil
}

// rank returns the good backups of each cluster. The cluster with the newest backup comes first. A backup that this
// user may not read counts as good, so that a restore stops there instead of using older data. forbidden names these.
func (s Search) rank(ctx context.Context, all []dated) (clusters [][]dated, forbidden []string, err error) {
	good := map[uint64][]dated{}
	for _, d := range all {
		switch stage, err := d.readStage(ctx); {
		case errors.Is(err, fs.ErrPermission):
			good[d.cluster] = append(good[d.cluster], d)
			forbidden = append(forbidden, d.name)
		case err != nil:
			return nil, nil, err
		case stage == markGood:
			good[d.cluster] = append(good[d.cluster], d)
		case stage == markIncomplete && good[d.cluster] == nil:
			s.Say("warning: " + d.name + " is skipped: it is incomplete")
		case stage == ManifestName && good[d.cluster] == nil:
			s.Say("warning: " + d.name + " is skipped: it is missing the file " + markGood +
				", so it may not have been verified")
		}
	}
	return newestFirst(slices.Collect(maps.Values(good))), forbidden, nil
}

// verify reads all files of a backup, and returns the first fault.
func verify(ctx context.Context, store Store, report Reporter,
	keys func(ctx context.Context, backup uint64) ([][]byte, error)) error {
	b, err := Open(ctx, store, report, keys)
	if err != nil || len(b.damaged) == 0 {
		return err
	}
	return b.damaged[slices.Min(slices.Collect(maps.Keys(b.damaged)))]
}

// isUnusable reports whether an error is a fault of the backup, and not of the way to it.
func isUnusable(err error) bool {
	return slices.ContainsFunc([]error{errDamaged, errNoManifest, fs.ErrNotExist, ErrNotAuthentic},
		func(fault error) bool { return errors.Is(err, fault) })
}
