package encryption

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/health"
)

// load reads the data keys of an account from the catalog, and makes the first one if there is none.
func (d *DataKeys) load(ctx context.Context, name string) (*account, error) {
	if err := d.share(ctx, name, math.MaxInt, func(ctx context.Context) error { return d.read(ctx, name) }); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	return d.known(name), nil
}

func (d *DataKeys) read(ctx context.Context, name string) error {
	asked := d.host.Clock.Now()
	records, err := d.store.DataKeys(ctx, name)
	if err != nil {
		return err
	}
	if d.keyring == nil && len(records) == 0 {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.accounts[name] = &account{}
		return nil
	}
	if d.keyring == nil {
		return fmt.Errorf("account %s has encrypted messages, and this frontend has no keyring", name)
	}
	if !slices.ContainsFunc(records, isFirst) {
		if err := d.checkKeyring(ctx); err != nil {
			return err
		}
		if records, err = d.create(ctx, &catalog.DataKey{Account: name}, d.keyring); err != nil {
			return err
		}
	}
	next := &account{records: map[uint64]*catalog.DataKey{}, unwrapped: map[uint64]unwrappedKey{}, readAt: asked}
	for _, record := range records {
		next.records[record.ID] = record
		if isFirst(record) {
			next.first = record
		}
	}
	if next.first == nil {
		return fmt.Errorf("account %s has no data key, although one was stored", name)
	}
	if key, err := d.keyring.Unwrap(ctx, next.first); err == nil && len(key) == keyBytes {
		next.unwrapped[next.first.ID] = unwrappedKey{dataKey: newDataKey(next.first, [keyBytes]byte(key))}
	} else {
		d.host.Log.Error("messages of an account cannot be decrypted: their data key belongs to another keyring",
			"account", name)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if known := d.accounts[name]; known != nil {
		for id, key := range known.unwrapped { // those that a KMS has unwrapped
			if _, ok := next.unwrapped[id]; !ok && next.records[id] != nil {
				next.unwrapped[id] = key
			}
		}
	}
	d.accounts[name] = next
	return nil
}

// checkKeyring returns an error if the keyring decrypts no data key of the other accounts. Its file has no checksum,
// and what a damaged key has wrapped is lost when an operator restores the file. One page of data keys is enough.
func (d *DataKeys) checkKeyring(ctx context.Context) error {
	records, _, err := d.store.AllDataKeys(ctx, "", "")
	if err != nil {
		return err
	}
	var foreign *catalog.DataKey
	for _, record := range records {
		if !isFirst(record) {
			continue
		}
		if _, err := d.keyring.Unwrap(ctx, record); err == nil {
			return nil
		}
		foreign = record
	}
	if foreign == nil {
		return nil
	}
	d.host.Log.Error("cannot create a data key for an account: the data keys of the other accounts belong to " +
		"another keyring")
	return d.missingKeyError(foreign)
}

// refuseIfRestoring returns ErrUnavailable for a queue that is being restored, if its account has no data key yet.
// That key may still come from the backup, and another key would make the restore fail.
func (d *DataKeys) refuseIfRestoring(ctx context.Context, queue *catalog.Queue) error {
	if !queue.Restoring || d == nil || d.keyring == nil || d.known(queue.Account) != nil {
		return nil
	}
	records, err := d.store.DataKeys(ctx, queue.Account)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	if !slices.ContainsFunc(records, isFirst) {
		return fmt.Errorf("%w: the queue is being restored from a backup", ErrUnavailable)
	}
	return nil
}

func isFirst(record *catalog.DataKey) bool { return record.KMS == "" }

// create makes a data key and stores it wrapped. If another frontend has been faster, its key counts. create returns
// the keys of the account as they are then.
func (d *DataKeys) create(ctx context.Context, record *catalog.DataKey, kms KMS) ([]*catalog.DataKey, error) {
	var key [keyBytes]byte
	// A Host's Random never fails.
	_, _ = d.host.Random.Read(key[:])
	var err error
	if record.Wrapped, err = kms.Wrap(ctx, record, key[:]); err != nil {
		return nil, d.serviceFailed(record, err)
	}
	// If the outcome is unknown, the catalog says what has become of it.
	if err := d.store.SetDataKey(ctx, record, 0); err != nil && !errors.Is(err, metadata.ErrUnknownOutcome) {
		return nil, err
	}
	return d.store.DataKeys(ctx, record.Account)
}

// dataKeyAAD returns the text that a keyring and a transit engine authenticate with a wrapped data key.
func dataKeyAAD(record *catalog.DataKey) []byte {
	return []byte("data key\n" + record.Account + "\n" + record.KMS)
}

// ownKey returns the data key that a KMS key has wrapped for the account of a queue. It makes one if needed, and asks
// the KMS if that was last done too long ago.
func (d *DataKeys) ownKey(ctx context.Context, queue *catalog.Queue, kms string) (*dataKey, error) {
	a, err := d.account(ctx, queue.Account)
	if err != nil {
		return nil, err
	}
	record := a.wrappedBy(kms)
	if record == nil {
		service, err := d.service(kms)
		if err != nil {
			return nil, err
		}
		err = d.share(ctx, "wrap\n"+queue.Account+"\n"+kms, waitersMax, func(ctx context.Context) error {
			_, err := d.create(ctx, &catalog.DataKey{Account: queue.Account, KMS: kms}, service)
			return err
		})
		if err == nil {
			a, err = d.load(ctx, queue.Account)
		}
		if err != nil {
			return nil, err
		}
		if record = a.wrappedBy(kms); record == nil {
			return nil, fmt.Errorf("%w: %s has no data key", ErrUnavailable, kms)
		}
	}
	if key, ok := a.unwrapped[record.ID]; ok && node.Since(d.host.Clock, key.at) < reusePeriod(queue) {
		return key.dataKey, nil
	}
	if err := d.unwrap(ctx, record); err != nil {
		return nil, err
	}
	if a, err = d.account(ctx, queue.Account); err != nil {
		return nil, err
	}
	return a.unwrapped[record.ID].dataKey, nil
}

func (a *account) wrappedBy(kms string) *catalog.DataKey {
	for _, record := range a.records {
		if record.KMS == kms {
			return record
		}
	}
	return nil
}

// service returns the key management service that has a key.
func (d *DataKeys) service(name string) (KMS, error) {
	service := d.kms[name]
	if name == "" {
		service = d.keyring
	}
	if service == nil {
		return nil, &KMSError{Kind: KeyNotFound, Reason: "No key named " + name +
			" is configured. Add it with --kms when you start chasqui."}
	}
	return service, nil
}

// unwrap has a KMS unwrap a data key.
func (d *DataKeys) unwrap(ctx context.Context, record *catalog.DataKey) error {
	service, err := d.service(record.KMS)
	if err != nil {
		return d.serviceFailed(record, err)
	}
	return d.share(ctx, "unwrap\n"+record.Account+"\n"+record.KMS, waitersMax, func(ctx context.Context) error {
		asked := d.host.Clock.Now()
		key, err := service.Unwrap(ctx, record)
		if refused := new(KMSError); errors.As(err, &refused) {
			if next := d.rewrapped(ctx, record); next != nil {
				key, err = service.Unwrap(ctx, next)
			}
		}
		if err == nil && len(key) != keyBytes {
			err = fmt.Errorf("%w: %s unwraps %v to %d bytes, want %d", ErrUnavailable, record.KMS, record, len(key), keyBytes)
		}
		if err != nil {
			return d.serviceFailed(record, err)
		}
		d.mu.Lock()
		defer d.mu.Unlock()
		next := *d.accounts[record.Account]
		next.unwrapped = maps.Clone(next.unwrapped)
		next.unwrapped[record.ID] = unwrappedKey{dataKey: newDataKey(record, [keyBytes]byte(key)), at: asked}
		d.accounts[record.Account] = &next
		return nil
	})
}

// rewrapped returns the record of a data key as it is in the catalog, or nil if this frontend knows it already. An
// operator may have had the data key wrapped anew, and then retired the version of the service's key that wrapped it
// before.
func (d *DataKeys) rewrapped(ctx context.Context, record *catalog.DataKey) *catalog.DataKey {
	if err := d.read(ctx, record.Account); err != nil {
		d.host.Log.Warn("cannot confirm that a data key was rewrapped", "error", err)
		return nil
	}
	if next := d.known(record.Account).records[record.ID]; next != nil && next.Version != record.Version {
		return next
	}
	return nil
}

// serviceFailed reports that a key management service has not wrapped or unwrapped a data key, and returns the error.
func (d *DataKeys) serviceFailed(record *catalog.DataKey, err error) error {
	d.host.Problems.Note(health.KeyServiceFails, record.KMS, err.Error())
	return err
}

// call is a request in flight, for all callers that need its outcome. err is set before done closes, and endedAt if the
// request has failed. DataKeys.mu guards callers.
type call struct {
	done    chan struct{}
	err     error
	endedAt time.Time
	callers int
}

// busy reports whether a request is in flight, or has failed a moment ago.
func (d *DataKeys) busy(name string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.latest(name) != nil
}

// latest returns the request of a name if it is in flight or has failed a moment ago. The caller holds d.mu.
func (d *DataKeys) latest(name string) *call {
	c := d.shared[name]
	if c != nil && !c.endedAt.IsZero() && node.Since(d.host.Clock, c.endedAt) >= failureTTL {
		delete(d.shared, name)
		return nil
	}
	return c
}

// share calls do once for all callers that give the same name at the same time, and again after a failure only when
// failureTTL has passed. If more than most callers wait, the others get ErrUnavailable.
func (d *DataKeys) share(ctx context.Context, name string, most int, do func(ctx context.Context) error) error {
	d.mu.Lock()
	c := d.latest(name)
	underWay := c != nil
	if !underWay {
		if len(d.shared) >= failuresMax {
			for other := range d.shared {
				d.latest(other)
			}
		}
		c = &call{done: make(chan struct{})}
		d.shared[name] = c
	}
	c.callers++
	crowded := c.callers > most && c.endedAt.IsZero()
	d.mu.Unlock()
	if crowded {
		return fmt.Errorf("%w: too many requests are waiting for it", ErrUnavailable)
	}
	end := func(err error) {
		d.mu.Lock()
		defer d.mu.Unlock()
		if c.err = err; err == nil {
			delete(d.shared, name)
		} else {
			c.endedAt = d.host.Clock.Now()
		}
		close(c.done)
	}
	if !underWay && !d.tasks.Go("data keys", func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(ctx, loadTimeout)
		defer cancel()
		end(do(ctx))
	}) {
		end(fmt.Errorf("%w: the frontend is closed", ErrUnavailable))
	}
	select {
	case <-c.done:
		return c.err
	case <-ctx.Done():
		return fmt.Errorf("%w: %w", ErrUnavailable, context.Cause(ctx))
	}
}
