package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"chasqui/backend/queue"
	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/level/feature"
)

// RestoreOptions are the operator's choices for a restore.
type RestoreOptions struct {
	// TakeOver makes the installation the successor of the lost one: identities are restored, and queues push and fetch as
	// before. Without it the installation is a copy.
	TakeOver bool
	// Again resumes an interrupted restore of this backup, so the installation may have queues.
	Again bool
	// Early does not wait until deduplication from before the backup has ended.
	Early bool
	// AtMostOnce restores the messages of queues that deliver at most once too. Some may have been delivered since the
	// backup.
	AtMostOnce bool
	// AcceptLoss opens queues without the messages of damaged files, and without messages that do not fit. It also ends
	// a restore that cannot create some queues.
	AcceptLoss bool
	// Temporary says that the backup is deleted afterwards, so it must not count as the installation's latest backup.
	Temporary bool
	// Rewrap may change the ciphertexts in the backup's records, so that the frontends can decrypt them, or refuse the
	// restore before any change. It must give the same result when the restore is resumed. It may be nil.
	Rewrap func(ctx context.Context, dataKeys []*catalog.DataKey, identities []*catalog.Identity) error
}

// RestoreResult describes the outcome of a restore.
type RestoreResult struct {
	Manifest *Manifest
	// Messages is how many messages of the backup are in the queues now, and Emptied the queues whose messages were left
	// out because they are delivered at most once.
	Messages int64
	Emptied  []string
	// Unpushed are the queues that were restored without their push settings.
	Unpushed []string
	// Unfetched are the queues that were restored without their external source.
	Unfetched []string
	// Unfed are the HTTP subscribers that no longer get the messages of their topics.
	Unfed []string
	// Ended are logs and consumer groups that begin behind all restored messages, because they deliver at most once.
	// Prolonged are logs that have got a longer retention, because much of it would have ended since the backup.
	Ended, Prolonged []string
	// Queues is how many queues are open, and Identities how many identities this run has restored.
	Queues, Identities int
	// Failures are the queues that are incomplete or missing. Damaged is true if some files cannot be read.
	Failures []Failure
	Damaged  bool
	// Full is true if the messages of some queues do not fit.
	Full bool
}

// Restore restores a backup into an empty installation. The failure of one queue does not stop the others.
func (in *Installation) Restore(ctx context.Context, store Store, choices RestoreOptions) (*RestoreResult, error) {
	r := &restoring{Installation: in, choices: choices}
	if err := r.prepare(ctx, store); err != nil {
		return nil, err
	}
	for _, step := range []func(context.Context) error{
		r.wait, r.checkAlone, r.begin, r.bringAll, r.restoreIdentities, r.fillAll, r.openAll, r.end,
	} {
		if err := step(ctx); errors.Is(err, errOtherRestore) {
			return nil, err
		} else if err != nil {
			return nil, fmt.Errorf("%w; to resume, run the command again with --again", err)
		}
	}
	maps.Copy(r.locked, r.faults)
	r.done.Damaged = len(r.backup.damaged) > 0
	r.done.Manifest, r.done.Failures = r.backup.Manifest, r.backup.failures(r.locked)
	for _, messages := range r.holding {
		r.done.Messages += messages
	}
	r.done.Failures = append(r.done.Failures, r.backup.omissions()...)
	return &r.done, nil
}

// restoring is a restore in progress. Its maps are keyed by the queue IDs in the backup.
type restoring struct {
	*Installation
	backup  *Backup
	choices RestoreOptions
	done    RestoreResult
	sharded bool
	// before is what the catalog knew of this restoration when this run began.
	before *catalog.Backups
	// filled are the queues that earlier runs have completed, and taken those whose names other queues use.
	filled, taken map[uint64]bool
	// accepted are those that open without the messages of damaged files.
	accepted map[uint64]bool
	// locked are queues that open although they lack messages, or cannot decrypt some.
	locked map[uint64]error
	// settled is when all frontends know the identities.
	settled time.Time
	// filling are the queues of this pass over the files, and passed counts the messages that it has read. full says that
	// it has waited for room in vain.
	filling map[uint64]bool
	passed  atomic.Int64
	full    atomic.Bool

	mu      sync.Mutex                // guards the fields below
	present map[uint64]*catalog.Queue // as this installation has them
	holding map[uint64]int64          // how many messages of the backup they have
	faults  map[uint64]error          // why a queue does not open
}

// prepare reads the backup and checks the installation. It changes nothing.
func (r *restoring) prepare(ctx context.Context, store Store) error {
	level, shards, err := r.check(ctx)
	if err != nil {
		return err
	}
	r.sharded = shards > 0
	manifest, err := ReadManifest(ctx, store)
	if err != nil {
		return err
	}
	if manifest.Format > formatAt(level) {
		return fmt.Errorf("the backup needs level %d, and the cluster is at level %d: finish its upgrade first",
			feature.TaggedFields, level)
	}
	keys, err := r.keysOf(ctx, tryTimeout, manifest.ID)
	if err != nil {
		return err
	}
	if err := r.readProgress(ctx); err != nil {
		return err
	}
	if r.choices.Again && r.before.RestoredID == manifest.ID && r.before.RestoredIdentityCount > 0 {
		r.choices.TakeOver = true // which has begun
	}
	present, err := r.checkQueues(ctx, shards, manifest.ID)
	if err != nil {
		return err
	}
	known := func(context.Context, uint64) ([][]byte, error) { return keys, nil }
	if r.backup, err = Open(ctx, store, r.Reporter, known); err != nil {
		return err
	}
	r.backup.ahead = max(0, r.backup.Captured.Sub(r.Host.Clock.Now()))
	if r.choices.Rewrap != nil {
		if err := r.choices.Rewrap(ctx, r.backup.keys, r.backup.identities); err != nil {
			return err
		}
	}
	if r.choices.TakeOver && !r.backup.Authentic && len(keys) > 0 {
		return errors.New("the backup is not signed, so anyone who could write it may have added users or addresses. " +
			"Restore it without --take-over, and set these again")
	}
	if r.locked, err = r.backup.locked(func(key *catalog.DataKey) error { return r.Opens(ctx, key) }); err != nil {
		return err
	}
	r.faults = r.backup.faults()
	r.present, r.filled, r.taken = map[uint64]*catalog.Queue{}, map[uint64]bool{}, map[uint64]bool{}
	r.accepted, r.holding = map[uint64]bool{}, map[uint64]int64{}
	for _, q := range r.backup.queues {
		if here := present[nameOf(q)]; here != nil && isMarked(here, r.backup.ID) {
			r.present[q.ID] = here
		} else if here != nil {
			r.taken[q.ID] = true
		}
	}
	return r.checkDataKeys(ctx)
}

// checkQueues returns the queues of the installation. There must be none, unless the restoration goes on.
func (r *restoring) checkQueues(ctx context.Context, shards int,
	backup uint64) (map[queue.Target]*catalog.Queue, error) {
	present, found, begun := map[queue.Target]*catalog.Queue{}, "", r.before.RestoredID == backup
	err := r.Catalog.EachRecord(ctx, shards, func(q *catalog.Queue) error {
		present[nameOf(q)], found, begun = q, catalog.DisplayName(q.Name), begun || isMarked(q, backup)
		return nil
	})
	switch {
	case err != nil || found == "":
	case !r.choices.Again:
		err = fmt.Errorf("the cluster already has queues, for example %s: restore into an empty cluster. Use --again "+
			"to resume an interrupted restore. To replace this cluster, %s", found, startAnew)
	case !begun:
		err = fmt.Errorf("the cluster already has queues, for example %s, and none of them comes from this backup: "+
			"--again only resumes the restore that was started first. Restore this backup into an empty cluster", found)
	}
	return present, err
}

// readProgress reads what the catalog knows of restores.
func (r *restoring) readProgress(ctx context.Context) (err error) {
	r.before, err = r.Catalog.Backups(ctx)
	return err
}

// note records a step of the restore in the catalog.
func (r *restoring) note(ctx context.Context, note catalog.BackupNote) error {
	note.Backup = r.backup.ID
	return r.record(ctx, patience, note)
}

var errOtherRestore = errors.New("nothing was changed, because the restore of another backup has since started")

// checkAlone keeps this restore from displacing another one. Minutes may have passed since prepare read the progress.
func (r *restoring) checkAlone(ctx context.Context) error {
	earlier := r.before.RestoredID
	if err := r.persist(ctx, patience, r.readProgress); err != nil {
		return err
	}
	if now := r.before.RestoredID; now != earlier && now != r.backup.ID {
		return errOtherRestore
	}
	return nil
}

// begin records the start of the restore, or loads the progress of earlier runs.
func (r *restoring) begin(ctx context.Context) error {
	if !r.choices.Again || r.before.RestoredID != r.backup.ID {
		if err := r.note(ctx, catalog.BackupNote{Step: catalog.RestoreBegun}); err != nil {
			return err
		}
		if err := r.readProgress(ctx); err != nil {
			return err
		}
	}
	for i, q := range r.backup.queues {
		if i/8 < len(r.before.FilledQueues) && r.before.FilledQueues[i/8]&(1<<(i%8)) != 0 {
			r.filled[q.ID] = true
			delete(r.faults, q.ID)
		}
		r.acceptLoss(q)
	}
	return nil
}

// acceptLoss lets a queue open in spite of its fault, if the operator has chosen that.
func (r *restoring) acceptLoss(q *catalog.Queue) {
	if fault := r.faults[q.ID]; r.choices.AcceptLoss && fault != nil && fault != errOrphan {
		r.locked[q.ID], r.accepted[q.ID] = fault, true
		delete(r.faults, q.ID)
	}
}

// noteFilled records which queues need no more messages. Later runs skip them, even if they are deleted by then.
func (r *restoring) noteFilled(ctx context.Context) error {
	r.spreadFaults()
	filled := make([]byte, (len(r.backup.queues)+7)/8)
	for i, q := range r.backup.queues {
		if fault := r.faults[q.ID]; r.filled[q.ID] || fault == nil && !r.accepted[q.ID] || fault == errDeleted {
			filled[i/8] |= 1 << (i % 8)
		}
	}
	return r.note(ctx, catalog.BackupNote{Step: catalog.QueuesFilled, FilledQueues: filled})
}

// identityLag is how long frontends take to learn of a change of identities. They ask each second.
const identityLag = 2 * time.Second

// restoreIdentities restores the identities that no earlier run has restored. From then on clients get 503 instead of
// 403.
func (r *restoring) restoreIdentities(ctx context.Context) error {
	all := r.backup.identities
	if r.choices.TakeOver && len(all) > 0 {
		r.Say(fmt.Sprintf("Accounts, users, roles and access keys (%d in total) are restored to their state at %s. Keys "+
			"that were revoked since then are valid again: revoke them now. All earlier role sessions are invalid",
			len(all), r.backup.Began.Format(time.RFC3339)))
	}
	for from := r.before.RestoredIdentityCount; r.choices.TakeOver && from < len(all); {
		to := min(from+catalog.NotedIdentitiesMax, len(all))
		// Keys come together with their user. Otherwise another user of this name could get them after an interruption.
		for end := to; end > from && to < len(all); end-- {
			if all[end].Key == "" {
				to = end
				break
			}
		}
		note := catalog.BackupNote{Step: catalog.IdentitiesRestored, FirstIndex: from, Identities: all[from:to]}
		if err := r.note(ctx, note); err != nil {
			return err
		}
		r.done.Identities, from = r.done.Identities+to-from, to
		r.settled = r.Host.Clock.Now().Add(identityLag)
		r.Count("identities restored", int64(to), int64(len(all)))
	}
	if r.choices.TakeOver && !r.choices.Temporary && len(r.backup.omissions())+len(r.backup.damaged) == 0 {
		return r.noteMade(ctx, r.backup.Manifest)
	}
	return nil
}

// wait waits until the deduplication interval of all sends from before the backup has ended, because the restored
// queues do not recognise retries of them.
func (r *restoring) wait(ctx context.Context) error {
	if r.choices.Early || !slices.ContainsFunc(r.backup.queues, deduplicates) {
		return nil
	}
	left := r.backup.Captured.Add(deduplicated - r.backup.ahead).Sub(r.Host.Clock.Now())
	if left <= 0 {
		return nil
	}
	r.Say(fmt.Sprintf("waiting for %v, until the deduplication window from before the backup has ended "+
		"(--early skips the wait)", left.Round(time.Second)))
	return node.Wait(ctx, r.Host.Clock, left)
}

// end records the end of the restore for the status command, unless a queue stays closed or is missing.
func (r *restoring) end(ctx context.Context) error {
	for id, fault := range r.faults {
		if r.present[id] == nil && fault != errDeleted && fault != errOrphan && !r.choices.AcceptLoss {
			return nil
		}
	}
	for id, q := range r.present {
		if q.Restoring && r.faults[id] != errDeleted {
			return nil
		}
	}
	return r.note(ctx, catalog.BackupNote{Step: catalog.RestoreEnded})
}

// fail notes why a queue does not open, if an error is about this queue alone. It returns other errors.
func (r *restoring) fail(q *catalog.Queue, err error) error {
	if err == nil {
		return nil
	}
	if !isRefusal(err) {
		return fmt.Errorf("restore %s: %w", shown(q), err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.faults[q.ID] = cmp.Or(r.faults[q.ID], orDeleted(err))
	return nil
}

// usable returns a queue as this installation has it, or nil if it is not there or has a fault.
func (r *restoring) usable(q *catalog.Queue) *catalog.Queue {
	r.mu.Lock()
	defer r.mu.Unlock()
	if q == nil || r.faults[q.ID] != nil {
		return nil
	}
	return r.present[q.ID]
}

// spreadFaults keeps queues closed that depend on a faulty one. A log gets its messages together with its consumer
// groups, and a topic whose subscription is closed or missing would lose what is published.
func (r *restoring) spreadFaults() {
	spread := func(from, to *catalog.Queue) {
		fault := r.faults[from.ID]
		if fault != nil && fault != errDeleted && r.faults[to.ID] == nil && !r.filled[to.ID] {
			r.faults[to.ID] = fmt.Errorf("it depends on %s: %w", shown(from), fault)
		}
	}
	for _, q := range r.backup.queues {
		if parent, _ := r.backup.parent(q); parent != nil {
			spread(q, parent)
		}
	}
	for _, q := range r.backup.queues {
		if parent, _ := r.backup.parent(q); parent != nil && q.IsGroup() {
			spread(parent, q)
		}
	}
}
