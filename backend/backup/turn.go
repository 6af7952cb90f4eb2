package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node"
)

// Machines with the same schedule take turns. A turn is a lease in the catalog. Its holder renews it, and a waiting
// machine takes it after seeing no renewal for leaseTime. So no two clocks are compared.

const (
	leaseTime  = 30 * time.Second
	renewPause = 5 * time.Second
	// lookPause is the time between two looks of a waiting machine, which gives up after waitMax.
	lookPause = time.Second
	waitMax   = 12 * time.Hour
	// stallMax is how long a backup without progress keeps its turn, so that it does not block other machines.
	stallMax = 30 * time.Minute
)

// turn is the right to make a dated backup, and to delete older backups.
type turn struct {
	Installation
	id     uint64
	before catalog.BackupTurns
	// newSeries is true once the turn has begun a series.
	newSeries bool
}

func (t *turn) cluster() uint64 {
	if t.newSeries {
		return t.id
	}
	return cmp.Or(t.before.SeriesID, t.id)
}

// takeTurn waits for a turn. Before each attempt to take it, it calls due with the version of the turns, which changes
// with each step of another backup. It returns nil if due returns false.
func (in *Installation) takeTurn(ctx context.Context, due func(version uint64) (bool, error)) (*turn, error) {
	t, clock := &turn{Installation: *in, id: in.Host.Random.Uint64() | 1}, in.Host.Clock
	for began, changed := clock.Now(), clock.Now(); node.Since(clock, began) < waitMax; {
		known, err := in.knownBackups(ctx)
		if err != nil {
			return nil, err
		}
		if known.Turns.Holder != 0 && t.before.Holder == 0 {
			in.Say("waiting for another backup to finish")
		}
		if known.Turns.Version != t.before.Version {
			t.before, changed = known.Turns, clock.Now()
		}
		if t.before.Holder == 0 || node.Since(clock, changed) >= leaseTime {
			if isDue, err := due(t.before.Version); err != nil || !isDue {
				return nil, err
			}
			if err := t.renew(ctx, catalog.DestinationTimes{}); !errors.Is(err, metadata.ErrConflict) {
				return t, err
			}
		}
		if err := node.Wait(ctx, clock, lookPause); err != nil {
			return nil, err
		}
	}
	return nil, fmt.Errorf("no backup was made, because other backups have been running for %v", waitMax)
}

// renew begins or renews the turn, and records a place unless it is zero. metadata.ErrConflict means that another
// backup has the turn.
func (t *turn) renew(ctx context.Context, place catalog.DestinationTimes) error {
	return t.record(ctx, leaseTime,
		catalog.BackupNote{Step: catalog.TurnHeld, Backup: t.id, IfVersion: t.before.Version, Destination: place})
}

// hold keeps the turn during work, and then ends it. The context of work ends if the turn is lost.
func (t *turn) hold(ctx context.Context, work func(context.Context) error) error {
	ctx, lose := context.WithCancelCause(ctx)
	defer lose(nil)
	var advanced atomic.Bool
	count := t.Count
	t.Count = func(step string, done, of int64) {
		advanced.Store(true)
		count(step, done, of)
	}
	renewals := node.NewTasks(ctx)
	renewals.Go("renew the turn of a backup", func(ctx context.Context) {
		for last := t.Host.Clock.Now(); node.Wait(ctx, t.Host.Clock, renewPause) == nil; {
			if advanced.Swap(false) {
				last = t.Host.Clock.Now()
			}
			if node.Since(t.Host.Clock, last) > stallMax {
				lose(fmt.Errorf("the backup has made no progress for %v", stallMax))
			} else if err := t.renew(ctx, catalog.DestinationTimes{}); errors.Is(err, metadata.ErrConflict) {
				lose(err)
			}
		}
	})
	err := work(ctx)
	if cause := context.Cause(ctx); err != nil && !errors.Is(err, cause) {
		err = errors.Join(cause, err)
	}
	renewals.Stop()
	ending, cancel := context.WithTimeout(context.WithoutCancel(ctx), stepTimeout)
	defer cancel()
	// If this fails, the turn ends after leaseTime.
	_ = t.Catalog.NoteBackup(ending, catalog.BackupNote{Step: catalog.TurnEnded, Backup: t.id})
	return err
}
