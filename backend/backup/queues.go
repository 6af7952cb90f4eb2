package backup

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"chasqui/backend/partitions"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node"
)

var (
	// errDeleted means that an operator has deleted a queue during its restoration.
	errDeleted = errors.New("it was deleted during the restore")
	errTaken   = fmt.Errorf("%w: delete the existing queue of the same name", metadata.ErrQueueExists)
	errSharded = errors.New("an installation with shards (--shards) does not support logs or FIFO topics")
)

// orDeleted returns errDeleted if err means that the queue was deleted, and otherwise err.
func orDeleted(err error) error {
	if errors.Is(err, partitions.ErrReplaced) || errors.Is(err, metadata.ErrNoSuchQueue) {
		return errDeleted
	}
	return err
}

// markBytes is how many bytes of a queue's receipt key identify the backup that the queue comes from. The remaining
// bytes are enough for a secret.
const markBytes = 8

// mark returns a receipt key whose last bytes are replaced by the mark of a backup. The mark is a hash of the other
// bytes and the backup's ID, so it can be recognised only with both. It is stored with the queue, before any message.
func mark(key [32]byte, backup uint64) [32]byte {
	secret := key[:len(key)-markBytes]
	sum := sha256.Sum256(binary.BigEndian.AppendUint64(slices.Clone(secret), backup))
	copy(key[len(secret):], sum[:])
	return key
}

func isMarked(q *catalog.Queue, backup uint64) bool {
	return mark(q.ReceiptKey, backup) == q.ReceiptKey || hasSecondPassMark(q, backup)
}

// secondPassMark is the mark of a queue that gets its messages in transit in a second pass (transit.go).
//
// Releases up to level 13 transfer these messages in the first pass, and so under other move numbers. The mark says
// which numbers a queue may already have. Without it, a restore that another release resumes would store them twice.
func secondPassMark(key [32]byte, backup uint64) [32]byte { return mark(key, ^backup) }

func hasSecondPassMark(q *catalog.Queue, backup uint64) bool {
	return secondPassMark(q.ReceiptKey, backup) == q.ReceiptKey
}

// eachOf calls do for the queues of the backup, several at a time, in ascending order of rank. Ranks are 0 to 2.
func (r *restoring) eachOf(ctx context.Context, step string, rank func(*catalog.Queue) int,
	do func(context.Context, *catalog.Queue) error) error {
	var ranks [3][]*catalog.Queue
	for _, q := range r.backup.queues {
		ranks[rank(q)] = append(ranks[rank(q)], q)
	}
	var done atomic.Int64
	for _, queues := range ranks {
		if err := r.some(ctx, step, len(queues), func(ctx context.Context, i int) error {
			defer func() { r.Count(step, done.Add(1), int64(len(r.backup.queues))) }()
			return r.fail(queues[i], do(ctx, queues[i]))
		}); err != nil {
			return err
		}
	}
	return nil
}

// bringAll restores the data keys and creates the queues.
func (r *restoring) bringAll(ctx context.Context) error {
	// Keys come first, because a request for a queue would make another key.
	foreign := map[string]error{}
	for _, key := range r.backup.keys {
		if err := r.bringKey(ctx, key, foreign); err != nil {
			return err
		}
	}
	if err := r.eachOf(ctx, "queues created", func(q *catalog.Queue) int {
		if _, needs := r.backup.parent(q); needs {
			return 1
		}
		return 0
	}, func(ctx context.Context, q *catalog.Queue) error { return r.bring(ctx, q, foreign[q.Account]) }); err != nil {
		return err
	}
	for _, q := range r.backup.queues {
		if foreign[q.Account] != nil && !r.filled[q.ID] {
			r.faults[q.ID] = foreign[q.Account]
		}
	}
	r.spreadFaults()
	return nil
}

// startAnew is the advice for an installation that clients have used.
const startAnew = "stop all hosts, set them up again with empty data directories (and the old keyring, unless the " +
	"backup has a passphrase), and restore before any client creates a queue or a topic"

func otherKeyError(account string) error {
	return fmt.Errorf("account %s was already used in this cluster, and its messages in the backup are encrypted with "+
		"another data key: %s",
		account, startAnew)
}

// checkDataKeys refuses to begin if an account with queues in the backup has its own data key here. An account gets
// that key with its first queue, and keeps it when the queue is deleted.
func (r *restoring) checkDataKeys(ctx context.Context) error {
	if len(r.present) > 0 { // the restore has begun, and goes on with the other accounts
		return nil
	}
	here, err := r.dataKeys(ctx)
	if err != nil {
		return err
	}
	saved, needed := map[[2]string][]byte{}, map[string]bool{}
	for _, key := range r.backup.keys {
		saved[[2]string{key.Account, key.KMS}] = key.Wrapped
	}
	for _, q := range r.backup.queues { // unencrypted messages are refused if the account had a key from the start
		needed[q.Account] = needed[q.Account] || saved[[2]string{q.Account, ""}] != nil || r.backup.sealedWith[0][q.ID]
	}
	for _, key := range here {
		wrapped := saved[[2]string{key.Account, key.KMS}]
		if needed[key.Account] && !slices.Equal(wrapped, key.Wrapped) && (wrapped != nil || !key.CreatedAfterQueues) {
			return fmt.Errorf("nothing was changed, because %w", otherKeyError(key.Account))
		}
	}
	return nil
}

// bringKey stores a data key under its id. It adds the account to foreign if it has a different key.
func (r *restoring) bringKey(ctx context.Context, key *catalog.DataKey, foreign map[string]error) error {
	// A key of an earlier run may have been wrapped anew since. A key of this installation may have the same id.
	continued := r.choices.Again && slices.ContainsFunc(r.backup.queues, func(q *catalog.Queue) bool {
		return q.Account == key.Account && r.present[q.ID] != nil
	})
	return r.persist(ctx, patience, func(ctx context.Context) error {
		if err := r.Catalog.SetDataKey(ctx, key, 0); err != nil {
			return err
		}
		there, err := r.Catalog.DataKeys(ctx, key.Account)
		for _, known := range there {
			if known.KMS == key.KMS && (known.ID != key.ID || !continued && !slices.Equal(known.Wrapped, key.Wrapped)) {
				foreign[key.Account] = otherKeyError(key.Account)
			}
		}
		return err
	})
}

// bring recreates a queue with a new receipt key, unless an earlier run has. fault is why its account cannot be
// restored, or nil.
func (r *restoring) bring(ctx context.Context, q *catalog.Queue, fault error) error {
	parent, needs := r.backup.parent(q)
	r.mu.Lock()
	switch {
	case r.present[q.ID] != nil || r.filled[q.ID] || r.faults[q.ID] == errOrphan:
		r.mu.Unlock()
		return nil
	case r.taken[q.ID]:
		fault = errTaken
	case r.sharded && q.LogID != 0:
		fault = errSharded
	case fault == nil && needs && r.present[parent.ID] == nil:
		fault = fmt.Errorf("%s was not restored", shown(parent))
	}
	if fault != nil {
		r.faults[q.ID] = fault
	}
	if r.mu.Unlock(); fault != nil {
		return nil
	}
	like := *q
	if like.ImportDurationMs = 0; q.IsLog() {
		r.prolong(q, &like)
	}
	if _, err := r.Host.Random.Read(like.ReceiptKey[:]); err != nil {
		return fmt.Errorf("generate a key for receipt handles: %w", err)
	}
	like.ReceiptKey = mark(like.ReceiptKey, r.backup.ID)
	if r.backup.needsSecondPass(q) {
		like.ReceiptKey = secondPassMark(like.ReceiptKey, r.backup.ID)
	}
	return r.persist(ctx, patience, func(ctx context.Context) error {
		made, err := r.Catalog.ImportQueue(ctx, &like)
		if errors.Is(err, metadata.ErrQueueExists) { // a response may have been lost; the URLs are suspended
			made, err = r.Catalog.GetQueue(ctx, q.Account, q.Name)
		}
		if err == nil && !isMarked(made, r.backup.ID) {
			err = errTaken
		}
		if err == nil {
			r.keep(q, made)
		}
		return err
	})
}

// keep stores the current record of a queue.
func (r *restoring) keep(q, present *catalog.Queue) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.present[q.ID] = present
}

// openAll opens the complete queues for clients. Each opens after the queues that it forwards messages to.
func (r *restoring) openAll(ctx context.Context) error {
	// A queue whose policy names an organisation would refuse its topic until the frontends know the accounts.
	if left := r.settled.Sub(r.Host.Clock.Now()); left > 0 {
		if err := node.Wait(ctx, r.Host.Clock, left); err != nil {
			return err
		}
	}
	err := r.eachOf(ctx, "queues opened", func(q *catalog.Queue) int {
		switch topic, id := catalog.ParseTopicRecord(q.Name); {
		case id != "":
			return 1
		case topic != "":
			return 2
		}
		return 0
	}, r.open)
	for _, q := range r.backup.queues {
		if present := r.usable(q); present != nil {
			r.describe(q, present)
		}
	}
	return err
}

// open opens a queue, or gives an open one the attributes that an earlier run has withheld.
func (r *restoring) open(ctx context.Context, q *catalog.Queue) error {
	present := r.usable(q)
	if present == nil {
		return nil
	}
	return r.persist(ctx, patience, func(ctx context.Context) error {
		for {
			patch := r.opening(q, present)
			if !present.Restoring && len(patch.Given) == 0 {
				if r.keep(q, present); r.holding[q.ID] == 0 {
					return nil
				}
				return r.Partitions.Configure(ctx, present) // so that its retention begins
			}
			next, err := r.Catalog.FinishImport(ctx, present, patch)
			if errors.Is(err, metadata.ErrConflict) {
				next, err = r.Catalog.GetQueue(ctx, q.Account, q.Name)
			}
			if err != nil {
				return err
			}
			if next.ID != present.ID {
				return errDeleted
			}
			present = next
		}
	})
}

// opening returns the attributes that a queue gets when it opens. A copy must have no external effects, so it only
// pushes to its own queues. A URL that an operator has set or removed is no longer suspended, and is left unchanged.
func (r *restoring) opening(q, present *catalog.Queue) (patch catalog.Patch) {
	a, pushes := &q.Attributes, r.choices.TakeOver
	if isFeed(q) {
		subscriber := r.backup.subscriber(q)
		pushes = subscriber == nil || r.filled[subscriber.ID] || r.usable(subscriber) != nil
	}
	if pushes && a.PushUrl != "" && present.SuspendedURLs.PushUrl == a.PushUrl {
		patch.Given, patch.Values.PushUrl = append(patch.Given, "PushUrl"), a.PushUrl
	}
	if r.choices.TakeOver && a.SourceUrl != "" && present.SuspendedURLs.SourceUrl == a.SourceUrl {
		patch.Given, patch.Values.SourceUrl = append(patch.Given, "SourceUrl"), a.SourceUrl
	}
	// A policy names its users by unique IDs too, which the users of a copy do not have.
	from, to := catalog.PolicyForCopy(a.Policy), a.Policy
	if !r.choices.TakeOver {
		from, to = to, from
	}
	if from != to && present.Attributes.Policy == from && (present.Restoring || r.choices.TakeOver) {
		patch.Given, patch.Values.Policy = append(patch.Given, "Policy"), to
	}
	return patch
}

// describe adds to the result how an open queue differs from the queue in the backup.
func (r *restoring) describe(q, present *catalog.Queue) {
	d, name := &r.done, shown(q)
	d.Queues++
	add := func(list *[]string, name string, applies bool) {
		if applies {
			*list = append(*list, name)
		}
	}
	topic, _ := catalog.ParseTopicRecord(q.Name)
	urls := present.SuspendedURLs
	add(&d.Unpushed, name, urls.PushUrl != "" && topic == "")
	subscriber := catalog.RedactURL(urls.PushUrl) + " (topic " + topic + ")"
	add(&d.Unfed, subscriber, urls.PushUrl != "" && catalog.IsHTTPSubscription(q.Name))
	add(&d.Unfetched, name, urls.SourceUrl != "")
	add(&d.Ended, name, q.LogID != 0 && topic == "" && r.once(q) && r.filled[q.ID] == r.choices.AtMostOnce)
	add(&d.Emptied, name, q.LogID == 0 && topic == "" && r.empties(q) && !r.filled[q.ID])
	add(&d.Prolonged, name, !r.filled[q.ID] && q.IsLog() && logKeeps(present) > declaredRetention(q))
}
