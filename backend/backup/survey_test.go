package backup

import (
	"bytes"
	"context"
	"io"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/backend/queue"
	"chasqui/metadata/catalog"
	"chasqui/node/memdisk"
	"chasqui/node/msgpack"
	"chasqui/node/nodetest"
)

var (
	quiet   = Reporter{Say: func(string) {}, Count: func(string, int64, int64) {}}
	ownKey  = bytes.Repeat([]byte{1}, 32)
	keyring = func(context.Context, uint64) ([][]byte, error) { return [][]byte{make([]byte, 32), ownKey}, nil }
)

// written returns a backup of queues, with the messages of one slot. change may change the manifest after its signing.
func written(t *testing.T, k key, queues []*catalog.Queue, messages []queue.PendingMove, change func(*Manifest)) Store {
	attempt := &taking{store: NewFolder(memdisk.New(), "monday"), id: 7, key: k, records: records{queues: queues},
		manifest: Manifest{Format: format, ID: 7}}
	require.NoError(t, attempt.saveCatalog(t.Context(), nil))
	file, err := attempt.write(t.Context(), "slot-0", func(w *fileWriter) error {
		for i := range messages {
			record := msgpack.NewWriter()
			record.Value(&messages[i])
			require.NoError(t, w.add(record.Finish()))
		}
		return nil
	})
	require.NoError(t, err)
	m := &attempt.manifest
	m.Slots = []File{file}
	m.Signature, err = k.sign(*m)
	require.NoError(t, err)
	change(m)
	require.NoError(t, m.write(t.Context(), attempt.store))
	return attempt.store
}

func TestOnlyTheKeyringShowsSecrets(t *testing.T) {
	q := &catalog.Queue{ID: 1, Account: "1", Name: catalog.SubscriptionRecord("news", "hidden1"), Slots: []uint16{0},
		Attributes: catalog.DefaultAttributes(false)}
	q.Attributes.Topic, q.Attributes.PushUrl = `{"Login":"ann:hidden"}`, "https://ann:hidden@shop.example/hidden?hidden"
	for _, setting := range catalog.Settings() {
		if secret := setting.Secret(&q.Attributes); secret != nil {
			*secret = "hidden"
		}
	}
	store := written(t, ownKey, []*catalog.Queue{q}, nil, func(*Manifest) {})
	b, err := Open(t.Context(), store, quiet, keyring)
	require.NoError(t, err)
	require.True(t, b.Authentic)
	require.Equal(t, []*catalog.Queue{q}, b.queues)
	file, err := store.Open(t.Context(), b.Catalog.Name)
	require.NoError(t, err)
	stored, err := io.ReadAll(file)
	require.NoError(t, err)
	require.NotContains(t, string(stored), "hidden")

	b, err = Open(t.Context(), store, quiet, nil)
	require.NoError(t, err)
	summary, err := b.Summary(nil)
	require.NoError(t, err)
	require.Equal(t, []string{"https://shop.example"}, summary.Servers)
	require.Equal(t, []Failure{{"1/subscription news:1-1", errOrphan.Error()}}, summary.Failures)
}

func TestAChangedBackupIsRefused(t *testing.T) {
	queues := []*catalog.Queue{{ID: 1, Name: "q", Attributes: catalog.DefaultAttributes(false)}}
	for refusal, change := range map[string]func(*Manifest){
		"signature does not match":   func(m *Manifest) { m.Catalog.SHA256 = m.Slots[0].SHA256 },
		"does not match the keyring": func(m *Manifest) { m.Format = 2 },
		"signature has been removed": func(m *Manifest) { m.Signature = "" },
	} {
		_, err := Open(t.Context(), written(t, ownKey, queues, nil, change), quiet, keyring)
		require.ErrorContains(t, err, refusal)
	}
	_, err := Open(t.Context(), written(t, bytes.Repeat([]byte{2}, 32), queues, nil, func(*Manifest) {}), quiet, keyring)
	require.ErrorIs(t, err, ErrNotAuthentic)
}

// A subscription has given two messages to its queue, and may not delete them while the slots are captured.
func TestAMessageInAQueueAndItsSubscriptionComesBackOnce(t *testing.T) {
	orders := &catalog.Queue{ID: 1, Account: "1", Name: "orders", Attributes: catalog.DefaultAttributes(false)}
	topic, feed := *orders, *orders
	topic.ID, topic.Name, feed.ID, feed.Name = 2, catalog.TopicRecord("news"), 3, catalog.SubscriptionRecord("news", "0")
	message := func(in *catalog.Queue, body string, id []byte) queue.PendingMove {
		m := queue.PendingMove{Partition: queue.PartitionID{Queue: in.ID}, Moved: queue.Moved{Receives: 1}}
		m.Moved.Body = []byte(body)
		copy(m.Moved.MessageID[:], id)
		return m
	}
	first, second := queue.ForwardedIDPrefix(feed.Name, [16]byte{1}), queue.ForwardedIDPrefix(feed.Name, [16]byte{2})
	b, err := Open(t.Context(), written(t, nil, []*catalog.Queue{orders, &topic, &feed}, []queue.PendingMove{
		message(orders, "1", first[:]), message(orders, "2", second[:]), message(&feed, "2", []byte{2}),
	}, func(*Manifest) {}), quiet, nil)
	require.NoError(t, err)
	l := lane{restoring: &restoring{Installation: &Installation{Reporter: quiet, Host: nodetest.RealHost(t)}, backup: b}}
	var restored []string
	require.NoError(t, b.Slots[0].each(t.Context(), b.store, func(record []byte) error {
		saved, err := l.next(record)
		if saved != nil {
			restored = append(restored, string(saved.Moved.Body)+" in "+b.byID[saved.Partition.Queue].Name)
		}
		return err
	}))
	require.Equal(t, []string{"1 in orders", "2 in " + feed.Name}, restored)
}
