package partitions

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/backend"
	"chasqui/backend/queue"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node/nodetest"
	"chasqui/node/rpc"
)

var source = queue.PartitionID{Queue: 1}

// fixedRecords are Records that never change.
type fixedRecords map[string]*catalog.Queue

func (f fixedRecords) Queue(_ context.Context, _, name string) (*catalog.Queue, error) {
	if f[name] == nil {
		return nil, metadata.ErrNoSuchQueue
	}
	return f[name], nil
}

func (fixedRecords) Invalidate(string, string, uint64) {}

func (r fixedRecords) Renew(ctx context.Context, account, name string) (*catalog.Queue, error) {
	return r.Queue(ctx, account, name)
}

// deadQueue returns the record of a dead-letter queue whose partitions are all in slot 0.
func deadQueue(id, version uint64, partitions int) *catalog.Queue {
	return &catalog.Queue{ID: id, Account: "1", Name: "dead", Version: version,
		Attributes: catalog.DefaultAttributes(false), Slots: make([]uint16, partitions)}
}

// transfers is a Backend that notes commands and answers them with OK.
type transfers struct {
	Backend
	commands []queue.Command
}

func (d *transfers) Do(_ context.Context, _ backend.Call, _ uint16, command *queue.Command) (*queue.Result, error) {
	d.commands = append(d.commands, *command)
	return &queue.Result{}, nil
}

// TestTransfersAreBounded checks which messages one transfer takes: those to one target partition, at most a MiB, in
// order.
func TestTransfersAreBounded(t *testing.T) {
	records, doer := fixedRecords{"dead": deadQueue(2, 1, 2), "other": deadQueue(3, 1, 1)}, new(transfers)
	c := NewClient(nodetest.RealHost(t), records, doer)
	outgoing := func(number uint64, target string, size int) queue.PendingMove {
		return queue.PendingMove{Partition: source, Target: queue.Target{Account: "1", Name: target},
			Moved: queue.Moved{Number: number, Send: queue.Send{Body: make([]byte, size)}}}
	}
	for name, test := range map[string]struct {
		messages []queue.PendingMove
		through  uint64
		returned bool
		count    int
	}{
		"partitions take turns": {[]queue.PendingMove{outgoing(1, "dead", 1), outgoing(2, "dead", 1)}, 1, false, 1},
		"one partition": {[]queue.PendingMove{outgoing(1, "other", 1), outgoing(2, "other", 1),
			outgoing(3, "dead", 1), outgoing(4, "other", 1)}, 2, false, 2},
		"large ones": {[]queue.PendingMove{outgoing(4, "other", 600<<10), outgoing(5, "other", 600<<10)}, 4, false,
			1},
		"very large": {[]queue.PendingMove{outgoing(4, "other", 1100<<10), outgoing(5, "other", 1)}, 4, false, 1},
		"no such queue": {[]queue.PendingMove{outgoing(4, "none", 1), outgoing(5, "none", 1),
			outgoing(6, "other", 1)}, 5, true, 0},
	} {
		t.Run(name, func(t *testing.T) {
			doer.commands = nil
			through, returned, err := c.Transfer(t.Context(), test.messages)
			require.NoError(t, err)
			require.Equal(t, []any{test.through, test.returned}, []any{through, returned})
			if test.count == 0 {
				require.Empty(t, doer.commands)
				return
			}
			require.Len(t, doer.commands, 1)
			require.Len(t, doer.commands[0].Transfer.Messages, test.count)
			require.Equal(t, source, doer.commands[0].Transfer.Origin)
		})
	}
}

// smallJournal is a Backend that refuses transfers of more than two messages.
type smallJournal struct{ Backend }

func (smallJournal) Do(_ context.Context, _ backend.Call, _ uint16, command *queue.Command) (*queue.Result, error) {
	if len(command.Transfer.Messages) > 2 {
		return nil, &rpc.RemoteError{Code: rpc.CodeOverloaded}
	}
	return &queue.Result{}, nil
}

func TestATransferThatIsTooLargeForTheJournalIsDivided(t *testing.T) {
	c := NewClient(nodetest.RealHost(t), fixedRecords{"dead": deadQueue(2, 1, 1)}, smallJournal{})
	var messages []queue.PendingMove
	for number := range uint64(50) {
		messages = append(messages, queue.PendingMove{Partition: source, Target: queue.Target{Name: "dead"},
			Moved: queue.Moved{Number: 1 + number, Send: queue.Send{Body: make([]byte, 16<<10)}}})
	}
	through, _, err := c.Transfer(t.Context(), messages)
	require.NoError(t, err)
	require.EqualValues(t, 2, through)
}

func TestSettingsOf(t *testing.T) {
	record := deadQueue(7, 3, 1)
	record.Attributes.RedrivePolicy = `{"deadLetterTargetArn":"arn:aws:sqs:eu-west-1:1:other","maxReceiveCount":4}`
	require.Equal(t, &queue.Settings{Account: "1", Name: "dead", Partitions: 1, Version: 3, RetentionMs: 345_600_000,
		Redrive: queue.Redrive{
			MaxReceives: 4, Target: queue.Target{Account: "1", Name: "other"}, SourceARN: "arn:aws:sqs:eu-west-1:1:dead"}},
		SettingsOf(record))
}

// oneAway is a Backend whose partition 0 is elsewhere.
type oneAway struct{ Backend }

func (oneAway) Do(_ context.Context, _ backend.Call, _ uint16, command *queue.Command) (*queue.Result, error) {
	if command.Partition.Partition == 0 {
		return &queue.Result{Code: queue.Misrouted}, nil
	}
	return &queue.Result{Sent: make([]queue.Sent, len(command.Sends))}, nil
}

func TestAPartThatWasStoredBeforeADeletionIsNotForgotten(t *testing.T) {
	c := NewClient(nodetest.RealHost(t), fixedRecords{}, oneAway{}) // the queue has just been deleted
	record := deadQueue(2, 1, 8)
	record.Name, record.FIFO = "q.fifo", true
	var sends []queue.Send
	for _, group := range []string{"a", "b", "c", "d", "e", "f", "g", "h", "i", "j", "k", "l", "m", "n", "o", "p"} {
		sends = append(sends, queue.Send{Group: group})
	}
	_, err := c.Send(t.Context(), record, sends)
	require.ErrorIs(t, err, ErrPartial)
	require.ErrorIs(t, err, ErrReplaced)
}

// gone is a Backend whose partitions have no message any more. Partitions 0 and 1 have been split since it was there.
type gone struct {
	Backend
	counted []uint16 // partitions that have counted a request
}

func (g *gone) Do(_ context.Context, _ backend.Call, _ uint16, command *queue.Command) (*queue.Result, error) {
	if command.Partition.Partition < 2 {
		return &queue.Result{Codes: []queue.Code{queue.Misrouted}}, nil
	}
	if !command.Uncounted {
		g.counted = append(g.counted, command.Partition.Partition)
	}
	return &queue.Result{Codes: []queue.Code{queue.OK}}, nil
}

// A customer pays for each request once.
func TestADeleteCountsOnceHoweverManyPartitionsAreAsked(t *testing.T) {
	record := deadQueue(2, 1, 4)
	record.Grown = []uint16{0, 1, 0} // partition 1 comes from 0, 2 from 1, and 3 from 0
	backend := new(gone)
	codes, err := NewClient(nodetest.RealHost(t), fixedRecords{"dead": record}, backend).Delete(t.Context(), record,
		[]Handle{{Partition: 0, Handle: queue.Handle{Seq: 1, Receive: 1}}})
	require.NoError(t, err)
	require.Equal(t, []queue.Code{queue.OK}, codes)
	require.Equal(t, []uint16{2}, backend.counted)
}
