package frontendtest

import (
	"context"

	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

// Apply executes a command of the catalog.
func (w *World) Apply(command *catalog.Command) (*catalog.Queue, error) {
	w.Mu.Lock()
	defer w.Mu.Unlock()
	if w.Unreachable {
		return nil, metadata.ErrUnavailable
	}
	result := catalogOf(w).Apply(w.NowMs(), [][]byte{command.Encode()})[0].(*catalog.Result)
	if err := metadata.ResultError(result); err != nil {
		return nil, err
	}
	return result.Queue, nil
}

func (w *World) CreateQueue(ctx context.Context, r metadata.CreateRequest) (*catalog.Queue, error) {
	return w.Apply(&catalog.Command{Actor: metadata.ActorOf(ctx), Kind: catalog.KindCreateQueue, Account: r.Account,
		Name: r.Name, CooldownMs: w.Cooldown,
		Patch: catalog.Patch{Given: r.Given, Values: r.Attributes}, Tags: r.Tags, ReceiptKey: r.ReceiptKey})
}

// SetAttributes sets one attribute of a queue.
func (w *World) SetAttributes(ctx context.Context, r metadata.SetRequest) (*catalog.Queue, error) {
	if w.ReadOnly.Load() {
		return nil, metadata.ErrUnavailable
	}
	return w.Apply(&catalog.Command{Actor: metadata.ActorOf(ctx), Kind: catalog.KindSetAttributes,
		Account: r.Account, Name: r.Name,
		Patch: catalog.Patch{Given: r.Given, Values: r.Attributes}, Tags: r.Tags, RemoveTags: r.RemoveTags,
		IfVersion: r.IfVersion})
}

func (w *World) Delete(ctx context.Context, r metadata.DeleteRequest) (*catalog.Queue, error) {
	return w.Apply(&catalog.Command{Actor: metadata.ActorOf(ctx), Kind: catalog.KindDeleteQueue, RequestID: r.RequestID,
		Account: r.Account, Name: r.Name, Deletion: catalog.Deletion{RestoreMs: 3_600_000}})
}

func (w *World) MarkPurged(ctx context.Context, account, name string) (*catalog.Queue, error) {
	return w.Apply(&catalog.Command{Actor: metadata.ActorOf(ctx), Kind: catalog.KindMarkPurged, Account: account,
		Name: name, CooldownMs: 60_000})
}

func (w *World) NoteRemoval(ctx context.Context, record *catalog.Queue, removal catalog.Removal) error {
	_, err := w.Apply(&catalog.Command{Actor: metadata.ActorOf(ctx), Kind: catalog.KindNoteRemoval,
		Account: record.Account, Name: record.Name, Removal: removal})
	return err
}

func (w *World) WithdrawPurge(ctx context.Context, record *catalog.Queue) error {
	_, err := w.Apply(&catalog.Command{Actor: metadata.ActorOf(ctx), Kind: catalog.KindMarkPurged, Account: record.Account,
		Name: record.Name, IfVersion: record.Version})
	return err
}

func (w *World) GetQueue(_ context.Context, account, name string) (*catalog.Queue, error) {
	w.Lookups.Add(1)
	w.Mu.Lock()
	defer w.Mu.Unlock()
	if w.Unreachable {
		return nil, metadata.ErrUnavailable
	}
	record, ok := w.Catalog.Queue(account, name)
	if !ok {
		return nil, metadata.ErrNoSuchQueue
	}
	read := *record
	read.AsOf = catalogOf(w).LastVersion()
	return &read, nil
}

func (w *World) PresentQueues(_ context.Context, keys []metadata.QueueKey) (present []metadata.QueueKey, err error) {
	w.Lookups.Add(1)
	w.Mu.Lock()
	defer w.Mu.Unlock()
	if w.Unreachable {
		return nil, metadata.ErrUnavailable
	}
	for _, key := range keys {
		if catalogOf(w).IsPresent(key.Account, key.Name) {
			present = append(present, key)
		}
	}
	return present, nil
}

func (w *World) DeletedQueue(_ context.Context, account, name string) (*catalog.Queue, error) {
	w.Lookups.Add(1)
	w.Mu.Lock()
	defer w.Mu.Unlock()
	if w.Unreachable {
		return nil, metadata.ErrUnavailable
	}
	record, ok := catalogOf(w).DeletedQueue(account, name)
	if !ok {
		return nil, metadata.ErrNoSuchQueue
	}
	return record, nil
}

func (w *World) IdentityChanges(_ context.Context, after uint64) ([]*catalog.Identity, bool, error) {
	w.Mu.Lock()
	defer w.Mu.Unlock()
	if w.Unreachable {
		return nil, false, metadata.ErrUnavailable
	}
	changed, more := catalogOf(w).IdentityChanges(after, metadata.ChangesMax)
	return changed, more, nil
}

func (w *World) DataKeys(_ context.Context, account string) ([]*catalog.DataKey, error) {
	w.Mu.Lock()
	defer w.Mu.Unlock()
	if w.Unreachable {
		return nil, metadata.ErrUnavailable
	}
	return w.Catalog.DataKeys(account), nil
}

func (w *World) AllDataKeys(_ context.Context, account, kms string) ([]*catalog.DataKey, bool, error) {
	w.Mu.Lock()
	defer w.Mu.Unlock()
	keys, more := w.Catalog.AllDataKeys(account, kms, metadata.DataKeysMax)
	return keys, more, nil
}

func (w *World) SetDataKey(_ context.Context, key *catalog.DataKey, ifVersion uint64) error {
	_, err := w.Apply(&catalog.Command{Kind: catalog.KindSetDataKey, DataKey: *key, IfVersion: ifVersion})
	return err
}

func (w *World) ListQueues(_ context.Context, account, prefix, after string,
	limit int) (names []string, next string, err error) {
	w.Mu.Lock()
	defer w.Mu.Unlock()
	names, next = page(catalogOf(w).List(account, prefix, after, limit))
	return names, next, nil
}

func (w *World) Subscriptions(ctx context.Context, account, topic string) ([]*catalog.Queue, error) {
	return w.SubscriptionsTo(ctx, account, topic, "")
}

func (w *World) SubscriptionsTo(_ context.Context, account, topic, endpoint string) ([]*catalog.Queue, error) {
	w.Mu.Lock()
	defer w.Mu.Unlock()
	if w.Unreachable {
		return nil, metadata.ErrUnavailable
	}
	all, _ := catalogOf(w).Subscriptions(account, catalog.SubscriptionRecord(topic, ""), endpoint, catalog.QueuesMax)
	w.SubscriptionsRead.Add(int64(len(all)))
	return all, nil
}

func (w *World) ListSources(_ context.Context, account, deadLetter, after string,
	limit int) (names []string, next string, err error) {
	w.Mu.Lock()
	defer w.Mu.Unlock()
	names, next = page(catalogOf(w).ListSources(account, deadLetter, after, limit))
	return names, next, nil
}

func page(found []*catalog.Queue, more bool) (names []string, next string) {
	for _, record := range found {
		names = append(names, record.Name)
	}
	if more {
		next = names[len(names)-1]
	}
	return names, next
}

func (w *World) ListPushed(context.Context) (keys []metadata.QueueKey, err error) {
	w.Mu.Lock()
	defer w.Mu.Unlock()
	if w.Unreachable {
		return nil, metadata.ErrUnavailable
	}
	queues, _ := catalogOf(w).ListPushed("", "", 100)
	for _, q := range queues {
		keys = append(keys, metadata.QueueKey{Account: q.Account, Name: q.Name})
	}
	return keys, nil
}

func (w *World) Topology(context.Context) (*metadata.Topology, error) {
	return &metadata.Topology{}, nil
}
