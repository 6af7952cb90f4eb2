package backup

import (
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/backend/queue"
	"chasqui/metadata/catalog"
	"chasqui/node/memdisk"
	"chasqui/node/msgpack"
)

// The source is in the first file, so its moving messages come before those that have reached the target.
func TestAMovingMessageIsReadOnceAndAfterTheOthersOfItsTarget(t *testing.T) {
	ctx, store := t.Context(), NewFolder(memdisk.New(), "monday")
	write := func(name string, content func(*fileWriter) error) File {
		w, err := create(ctx, store, name)
		require.NoError(t, err)
		require.NoError(t, w.close(content(w)))
		return w.File
	}
	slot := func(name string, messages ...queue.PendingMove) File {
		return write(name, func(w *fileWriter) error {
			for i := range messages {
				record := msgpack.NewWriter()
				record.Value(&messages[i])
				require.NoError(t, w.add(record.Finish()))
			}
			return nil
		})
	}
	source := &catalog.Queue{ID: 1, Account: account, Name: "orders", Slots: []uint16{0}}
	dead := &catalog.Queue{ID: 2, Account: account, Name: "dead", Slots: []uint16{1}}
	message := func(in *catalog.Queue, body string, move uint64, target string) queue.PendingMove {
		return queue.PendingMove{Partition: queue.PartitionID{Queue: in.ID},
			Target: queue.Target{Account: account, Name: target},
			Moved:  queue.Moved{Number: move, Send: queue.Send{Body: []byte(body)}}}
	}
	replayed := message(source, "replayed without a target", 10, "deleted")
	replayed.Moved.SentMs, replayed.Moved.Trail = 1, &queue.Trail{Replayed: true}
	all := records{queues: []*catalog.Queue{source, dead}}
	manifest := Manifest{
		Format:  format,
		Catalog: write("1-queues", func(w *fileWriter) error { return all.write(w, nil) }),
		Slots: []File{
			slot("1-slot-0", message(source, "arrived", 7, "dead"), message(source, "on its way", 8, "dead"),
				message(source, "without a target", 9, "deleted"), replayed, message(source, "waiting", 0, "")),
			slot("1-slot-1", message(dead, "arrived", 0, "")),
		},
		Arrived: []Arrived{{Queue: source.ID, Number: 7}},
	}
	require.NoError(t, manifest.write(ctx, store))

	b, err := Open(ctx, store, quiet, nil)
	require.NoError(t, err)
	bodiesIn := func(name string) (bodies []string) {
		selects := func(q *catalog.Queue) bool { return q.Name == name }
		require.Empty(t, b.Missing(selects))
		require.NoError(t, b.EachMessage(ctx, selects, func(m *Message) error {
			bodies = append(bodies, string(m.Body))
			return nil
		}))
		return bodies
	}
	require.Equal(t, []string{"arrived", "on its way"}, bodiesIn("dead"))
	require.Equal(t, []string{"without a target", "waiting", "replayed without a target"}, bodiesIn("orders"))
}
