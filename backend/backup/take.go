package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"sync"
	"time"

	"chasqui/backend"
	"chasqui/backend/queue"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node"
)

const (
	// stepTimeout bounds one step in all slots.
	stepTimeout = 5 * time.Second
	// withholdFor is how long a slot pauses moves if the backup dies. All slots must do that until the last one is
	// captured.
	withholdFor = 2 * stepTimeout
	// discardTimeout bounds the removal of the files of an attempt.
	discardTimeout = 30 * time.Second
	// attemptsMax limits the attempts at a backup, which are about attemptPause to attemptPauseMax apart.
	attemptsMax     = 20
	attemptPause    = time.Second
	attemptPauseMax = 30 * time.Minute
	// turnPatience is how long an attempt waits while other backups pause moves.
	turnPatience = 3 * withholdFor
	// deduplicated is how long queues remember deduplication IDs, plus a minute for clock skew.
	deduplicated = queue.DedupMs*time.Millisecond + time.Minute
)

// TakeResult is a backup that was made.
type TakeResult struct {
	*Manifest
	// Lacks describes what is missing or wrong in the backup. It is nil if the backup is complete.
	Lacks error `json:"-"`
	key   key
}

// Take makes a backup in an unused store. It starts over if a host that has captured a slot dies. If several backups
// write to one store, the first that writes its manifest succeeds, and the others remove only their own files.
func (in *Installation) Take(ctx context.Context, store Store) (*TakeResult, error) {
	made, err := in.takeUnnoted(ctx, store)
	if err == nil && made.Lacks == nil {
		made.Lacks = in.noteMade(ctx, made.Manifest)
	}
	return made, err
}

// takeUnnoted is Take without the record in the catalog.
func (in *Installation) takeUnnoted(ctx context.Context, store Store) (*TakeResult, error) {
	doubted := false
	for attempt, backoff := 1, attemptPause; ; attempt++ {
		// Each attempt asks again, because a new cluster gets its shards only together with its slots.
		level, shards, err := in.check(ctx)
		if err != nil && attempt == 1 {
			return nil, err
		}
		t := &taking{Installation: in, store: store, level: level, shards: shards, acceptsDoubt: doubted,
			arrived: map[queue.PartitionID]uint64{}, aside: map[queue.PartitionID]bool{}}
		if err == nil {
			err = t.run(ctx)
		}
		if err == nil {
			return &TakeResult{&t.manifest, t.lacks, t.key}, nil
		}
		t.discard(ctx)
		if attempt == attemptsMax || ctx.Err() != nil || errors.Is(err, errStore) || isForbidden(err) {
			return nil, err
		}
		doubted = doubted || errors.Is(err, errDoubtfulGap)
		pause := attemptPause
		if errors.Is(err, backend.ErrCaptureGone) { // another backup may have displaced it, and needs time to finish
			pause, backoff = backoff, min(2*backoff, attemptPauseMax)
		}
		in.Say(fmt.Sprintf("restarting the backup: %v", err))
		if node.Wait(ctx, in.Host.Clock, pause/2+time.Duration(in.Host.Random.Uint64()%uint64(pause))) != nil {
			return nil, err
		}
	}
}

// taking is one attempt at a backup.
type taking struct {
	*Installation
	records
	store    Store
	level    int
	shards   int
	captured []uint16 // the slots that may have a capture
	id       uint64
	key      key
	manifest Manifest
	lacks    error
	names    []string // of the files that were begun
	// acceptsDoubt says that an earlier attempt has ended with errDoubtfulGap.
	acceptsDoubt bool
	// parts has the partitions to save by their slots.
	parts map[uint16][]queue.PartitionID

	mu sync.Mutex // guards the fields below, and what the manifest says about the messages
	// arrived has the latest move that has arrived from each partition. aside has the partitions with moves in flight.
	arrived map[queue.PartitionID]uint64
	aside   map[queue.PartitionID]bool
}

// errStore means that the store has failed, so that another attempt makes no sense.
var errStore = errors.New("the backup cannot be stored")

// errOvertaken means that the store has the manifest of another backup.
var errOvertaken = errors.New("another backup was completed in this destination in the meantime, " +
	"and was left unchanged")

func (t *taking) run(ctx context.Context) error {
	t.id = t.Host.Random.Uint64()>>1 | 1
	defer t.release(ctx)
	if err := t.askForKey(ctx); err != nil {
		return err
	}
	t.manifest = Manifest{Format: formatAt(t.level), ID: t.id, Began: t.Host.Clock.Now().UTC()}
	slots, err := t.capture(ctx)
	if err != nil {
		return err
	}
	t.manifest.Captured = t.Host.Clock.Now().UTC()
	t.manifest.Ready = t.manifest.Captured
	for _, step := range []func(context.Context, []uint16) error{t.readCatalog, t.locate, t.saveCatalog, t.saveSlots} {
		if err := step(ctx, slots); err != nil {
			return err
		}
	}
	t.lacks = errors.Join(t.lacks, t.manifest.gapsError())
	for id := range t.aside {
		if number := t.arrived[id]; number > 0 {
			t.manifest.Arrived = append(t.manifest.Arrived, Arrived{Queue: id.Queue, Partition: id.Partition, Number: number})
		}
	}
	slices.SortFunc(t.manifest.Arrived, func(a, b Arrived) int {
		return cmp.Or(cmp.Compare(a.Queue, b.Queue), cmp.Compare(a.Partition, b.Partition))
	})
	slices.SortFunc(t.manifest.Logs, func(a, b Log) int {
		return cmp.Or(cmp.Compare(a.Queue, b.Queue), cmp.Compare(a.Partition, b.Partition))
	})
	if err := t.addKeyring(ctx); err != nil {
		return err
	}
	if t.manifest.Signature, err = t.key.sign(t.manifest); err != nil {
		return err
	}
	return t.commit(ctx)
}

// commit writes the manifest. No backup ever removes a manifest, because it may belong to another backup.
func (t *taking) commit(ctx context.Context) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	err := t.manifest.write(ctx, t.store)
	if err == nil {
		return nil
	}
	if errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("%w: %w", errStore, errOvertaken)
	}
	t.names = nil // the store may have the manifest, which needs these files
	return fmt.Errorf("%w: %w; chasqui restore --check shows whether the backup is complete", errStore, err)
}

// release frees the memory of the captures.
func (t *taking) release(ctx context.Context) {
	t.Host.Tasks.Each("release a capture", len(t.captured), func(i int) {
		t.Slots.ReleaseCapture(context.WithoutCancel(ctx), t.captured[i], t.id)
	})
}

// askForKey fetches the key of the backup. If no frontend can give it, a backup without a key is better than none.
func (t *taking) askForKey(ctx context.Context) error {
	dataKeys, _, err := t.Catalog.AllDataKeys(ctx, "", "")
	if err != nil {
		return err
	}
	if err := t.persist(ctx, stepTimeout, func(ctx context.Context) (err error) {
		t.key, err = t.SigningKey(ctx, t.id, dataKeys)
		return err
	}); err != nil {
		t.lacks = fmt.Errorf("the backup is not signed, so it cannot be restored with --take-over, and addresses and "+
			"passwords of subscribers are readable in it: %w", err)
	}
	return nil
}

// capture pauses moves in all slots, captures the slots, and resumes the moves.
func (t *taking) capture(ctx context.Context) ([]uint16, error) {
	slots, err := t.Catalog.Slots(ctx)
	if err != nil {
		return nil, err
	}
	// A slot that misses this command resumes after withholdFor.
	defer t.Host.Tasks.Each("let moves go on", len(slots), func(i int) { _ = t.withhold(ctx, slots[i], 0) })
	if err := t.awaitTurn(ctx, slots); err != nil {
		return nil, err
	}
	if err := t.each(ctx, "withhold moves", len(slots), func(ctx context.Context, i int) error {
		return t.withhold(ctx, slots[i], withholdFor)
	}); err != nil {
		return nil, err
	}
	t.captured = slots
	if err := t.each(ctx, "capture a slot", len(slots), func(ctx context.Context, i int) error {
		ctx, cancel := context.WithTimeout(ctx, stepTimeout)
		defer cancel()
		return t.Slots.Capture(ctx, slots[i], t.id)
	}); err != nil {
		return nil, err
	}
	now, err := t.Catalog.Slots(ctx)
	if err == nil && !slices.Equal(now, slots) { // messages may have moved to a new slot before the pause
		err = errors.New("the installation's slots changed during the backup")
	}
	return slots, err
}

// errOtherBackup means that a slot has paused moves for another backup.
var errOtherBackup = errors.New("another backup is capturing the slots")

// awaitTurn pauses moves in the first slot, which serves as a lock. Otherwise two backups could each pause some slots,
// and wait for one another.
func (t *taking) awaitTurn(ctx context.Context, slots []uint16) error {
	if len(slots) == 0 {
		return nil
	}
	for until := t.Host.Clock.Now().Add(turnPatience); ; {
		err := t.withhold(ctx, slots[0], withholdFor)
		if !errors.Is(err, errOtherBackup) || t.Host.Clock.Now().After(until) {
			return err
		}
	}
}

// withhold pauses moves in a slot for a duration, or resumes them if that is 0. It waits for another backup's pause to
// end, but at most for stepTimeout.
func (t *taking) withhold(ctx context.Context, slot uint16, d time.Duration) error {
	until := t.Host.Clock.Now().Add(stepTimeout - 2*tryPause)
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	pause := &queue.PauseMoves{Backup: t.id, ForMs: d.Milliseconds(), All: true}
	for {
		result, err := t.Slots.Do(ctx, backend.Call{}, slot, &queue.Command{Kind: queue.KindPauseMoves, PauseMoves: pause})
		switch {
		case err != nil || result.Code == queue.OK:
			return err
		case result.Code != queue.MovesPaused:
			return fmt.Errorf("slot %d cannot pause transfers to other queues: %v", slot, result.Code)
		case t.Host.Clock.Now().After(until) || node.Wait(ctx, t.Host.Clock, tryPause) != nil:
			return errOtherBackup
		}
	}
}

// readCatalog reads the records. Each kind is read after what refers to it: messages, then queues, then data keys and
// identities. So every reference resolves, unless its target was deleted.
func (t *taking) readCatalog(ctx context.Context, _ []uint16) error {
	if err := t.Catalog.EachRecord(ctx, t.shards, func(q *catalog.Queue) error {
		if q.Restoring {
			t.manifest.LeftOut = append(t.manifest.LeftOut, shown(q))
			return nil
		}
		t.queues = append(t.queues, q)
		t.Count("queues read", int64(len(t.queues)), 0)
		return nil
	}); err != nil {
		return err
	}
	if left := t.manifest.LeftOut; len(left) > 0 {
		t.lacks = errors.Join(t.lacks, fmt.Errorf("some queues are not in the backup, because they are still being "+
			"restored, for example %s (%d in total)", left[0], len(left)))
	}
	t.index()
	t.queues = slices.DeleteFunc(t.queues, t.isOrphan)
	t.index()
	var err error
	if t.keys, err = t.dataKeys(ctx); err != nil {
		return err
	}
	known, err := t.Catalog.Backups(ctx)
	if err != nil {
		return err
	}
	if known.Restoring && t.lacks == nil {
		t.lacks = errors.New("the backup may be missing queues, because the restore of another backup has not finished")
	}
	t.identities, err = metadata.Identities(ctx, t.Catalog)
	return err
}

// discard removes what an attempt has written, also if the operator has interrupted it.
func (t *taking) discard(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), discardTimeout)
	defer cancel()
	for _, name := range t.names {
		if err := t.store.Remove(ctx, name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			t.Say(fmt.Sprintf("%s is left over from an aborted backup, and can be deleted: %v", name, err))
		}
	}
}
