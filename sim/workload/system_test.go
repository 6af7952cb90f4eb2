package workload

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"chasqui/backend"
	"chasqui/backend/partitions"
	"chasqui/backend/queue"
	"chasqui/frontend"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	seam "chasqui/node"
	"chasqui/node/level"

	"github.com/stretchr/testify/require"
)

// system is chasqui without network, disk and replicas: the real frontend and the real state machines, each command
// applied at once. Time comes from the test that runs the clients.
type system struct {
	partitions.Backend // nil: the other methods are not called

	*frontend.Server
	now   func() time.Time
	sleep func(time.Duration)

	mu      sync.Mutex // guards the fields below
	random  *rand.Rand
	catalog *catalog.Catalog
	slots   [2]*queue.State
}

var (
	_ frontend.Catalog   = (*system)(nil)
	_ frontend.Records   = (*system)(nil)
	_ partitions.Backend = (*system)(nil)
	_ seam.Random        = (*system)(nil)
	_ seam.Clock         = (*system)(nil)
)

func newSystem(t testing.TB, seed uint64, now func() time.Time, sleep func(time.Duration)) *system {
	t.Helper()
	s := &system{now: now, sleep: sleep, random: rand.New(rand.NewPCG(seed, 0)), catalog: catalog.New()}
	for i := range s.slots {
		s.slots[i] = queue.NewState()
		s.slots[i].SetLevel(s.Level())
	}
	for _, command := range []catalog.Command{
		{Kind: catalog.KindRegisterHost, Host: catalog.Host{ID: "h", Incarnation: 1, Address: "h:1"}},
		{Kind: catalog.KindAssignSlots, Assignment: catalog.Assignment{{"h"}, {"h"}}},
	} {
		_, err := s.change(&command)
		require.NoError(t, err)
	}
	host := seam.Host{Name: "frontend", Clock: s, Random: s, Log: slog.New(slog.DiscardHandler),
		Tasks: seam.NewTasks(context.Background())}
	var err error
	s.Server, err = frontend.NewServer(host, frontend.DefaultConfig(), s, s, s)
	require.NoError(t, err)
	t.Cleanup(func() {
		s.Close()
		host.Tasks.Stop()
	})
	return s
}

func (s *system) Now() time.Time { return s.now() }

// NewTimer returns a timer that never fires: what the frontend does at times, such as reports, is not needed here.
func (s *system) NewTimer(time.Duration) seam.Timer { return stillTimer{} }

type stillTimer struct{}

func (stillTimer) C() <-chan time.Time      { return nil }
func (stillTimer) Stop() bool               { return true }
func (stillTimer) Reset(time.Duration) bool { return true }

func (s *system) Read(p []byte) (int, error) {
	for i := range p {
		p[i] = byte(s.Uint64())
	}
	return len(p), nil
}

func (s *system) Uint64() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.random.Uint64()
}

// cooldownMs is how long the name of a deleted queue is refused, and a purge after a purge.
const cooldownMs = 3000

// restoreMs is how long a deleted queue can be restored.
const restoreMs = 600_000

func (s *system) change(command *catalog.Command) (*catalog.Queue, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	result := s.catalog.Apply(s.now().UnixMilli(), [][]byte{command.Encode()})[0].(*catalog.Result)
	switch result.Code {
	case catalog.OK:
		return result.Queue, nil
	case catalog.NoSuchQueue:
		return nil, metadata.ErrNoSuchQueue
	case catalog.DeletedRecently:
		return nil, metadata.ErrDeletedRecently
	case catalog.QueueExists:
		return nil, metadata.ErrNameTaken
	case catalog.NotRestorable:
		return nil, metadata.ErrNotRestorable
	case catalog.PurgeInProgress:
		return nil, metadata.ErrPurgeInProgress
	default:
		return nil, errors.New(result.Code.String() + ": " + result.Detail)
	}
}

func (s *system) CreateQueue(_ context.Context, r metadata.CreateRequest) (*catalog.Queue, error) {
	return s.change(&catalog.Command{Kind: catalog.KindCreateQueue, Account: r.Account, Name: r.Name,
		CooldownMs: cooldownMs,
		Patch:      catalog.Patch{Given: r.Given, Values: r.Attributes}, ReceiptKey: r.ReceiptKey})
}

func (s *system) SetAttributes(_ context.Context, r metadata.SetRequest) (*catalog.Queue, error) {
	return s.change(&catalog.Command{Kind: catalog.KindSetAttributes, Account: r.Account, Name: r.Name,
		Patch: catalog.Patch{Given: r.Given, Values: r.Attributes}})
}

func (s *system) Delete(_ context.Context, r metadata.DeleteRequest) (*catalog.Queue, error) {
	return s.change(&catalog.Command{Kind: catalog.KindDeleteQueue, RequestID: r.RequestID,
		Account: r.Account, Name: r.Name,
		Deletion: catalog.Deletion{RestoreMs: restoreMs}})
}

func (s *system) NoteRemoval(_ context.Context, record *catalog.Queue, removal catalog.Removal) error {
	_, err := s.change(&catalog.Command{Kind: catalog.KindNoteRemoval, Account: record.Account, Name: record.Name,
		Removal: removal})
	return err
}

func (s *system) MarkPurged(_ context.Context, account, name string) (*catalog.Queue, error) {
	return s.change(&catalog.Command{Kind: catalog.KindMarkPurged, Account: account, Name: name, CooldownMs: cooldownMs})
}

func (s *system) WithdrawPurge(_ context.Context, record *catalog.Queue) error {
	_, err := s.change(&catalog.Command{Kind: catalog.KindMarkPurged, Account: record.Account, Name: record.Name,
		IfVersion: record.Version})
	return err
}

func (s *system) GetQueue(_ context.Context, account, name string) (*catalog.Queue, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	record, ok := s.catalog.Queue(account, name)
	if !ok {
		return nil, metadata.ErrNoSuchQueue
	}
	return record, nil
}

func (s *system) ListQueues(context.Context, string, string, string, int) ([]string, string, error) {
	return nil, "", errors.New("not used")
}

func (s *system) ListSources(_ context.Context, account, deadLetter, after string,
	limit int) ([]string, string, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var names []string
	queues, _ := s.catalog.ListSources(account, deadLetter, after, limit)
	for _, q := range queues {
		names = append(names, q.Name)
	}
	return names, "", nil
}

func (s *system) Queue(ctx context.Context, account, name string) (*catalog.Queue, error) {
	return s.GetQueue(ctx, account, name)
}

// Cached finds every queue that exists.
func (s *system) Cached(account, name string) (*catalog.Queue, bool) {
	record, err := s.GetQueue(context.Background(), account, name)
	return record, err == nil
}

func (s *system) Store(*catalog.Queue) {}
func (s *system) Renew(ctx context.Context, account, name string) (*catalog.Queue, error) {
	return s.Queue(ctx, account, name)
}

func (s *system) Invalidate(string, string, uint64) {}
func (s *system) Refresh(context.Context) error     { return nil }
func (s *system) Slots() []uint16                   { return []uint16{0, 1, 2, 3}[:len(s.slots)] }
func (s *system) Level() int                        { return level.Newest }

func (s *system) ConfirmLevel(context.Context) error { return nil }

func (s *system) Do(_ context.Context, _ backend.Call, slot uint16, command *queue.Command) (*queue.Result, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	result := s.apply(slot, command)
	s.moveOn()
	return result, nil
}

// apply carries out a command. mu is held.
func (s *system) apply(slot uint16, command *queue.Command) *queue.Result {
	return s.slots[slot].Apply(s.now().UnixMilli(), [][]byte{command.Encode()})[0].(*queue.Result)
}

// moveOn does what the leaders of slots do beside commands: it lets move tasks go on, and makes all moves. mu is held.
func (s *system) moveOn() {
	for slot, machine := range s.slots {
		for _, id := range machine.Tasks() {
			s.apply(uint16(slot), &queue.Command{Partition: id, Kind: queue.KindMoveTask,
				MoveTask: &queue.MoveTask{Operation: queue.TaskStep}})
		}
		for _, o := range machine.PendingMoves() {
			s.moveOne(uint16(slot), &o)
		}
	}
}

func (s *system) moveOne(slot uint16, o *queue.PendingMove) {
	record, there := s.catalog.Queue(o.Target.Account, o.Target.Name)
	if there {
		partition := int(o.Moved.Number) % len(record.Slots)
		if record.FIFO {
			partition = partitions.GroupPartition(record, o.Moved.Group)
		}
		to := queue.PartitionID{Queue: record.ID, Partition: uint16(partition)}
		s.apply(record.Slots[partition], &queue.Command{Partition: to, Kind: queue.KindConfigure,
			Settings: partitions.SettingsOf(record)})
		transfer := &queue.Transfer{Origin: o.Partition, Messages: []queue.Moved{o.Moved}}
		result := s.apply(record.Slots[partition], &queue.Command{Partition: to, SettingsVersion: record.Version,
			Kind: queue.KindTransfer, Transfer: transfer})
		if result.Code != queue.OK {
			panic("transfer: " + result.Code.String())
		}
	}
	s.apply(slot, &queue.Command{Partition: o.Partition, Kind: queue.KindFinishMoves,
		FinishMoves: &queue.FinishMoves{Through: o.Moved.Number, Cancelled: !there}})
}

// lookEvery is how often a long poll looks.
const lookEvery = 25 * time.Millisecond

func (s *system) Wait(ctx context.Context, slot uint16, id queue.PartitionID, version uint64, _ int,
	wait time.Duration) (bool, error) {
	until := s.now().Add(wait)
	for s.now().Before(until) && ctx.Err() == nil {
		s.mu.Lock()
		settings, _ := s.slots[slot].Settings(id)
		found := s.slots[slot].Receivable(id, s.now().UnixMilli()) || settings.Version != version
		s.mu.Unlock()
		if found {
			return true, nil
		}
		s.sleep(lookEvery)
	}
	return false, nil
}

func (s *system) Stats(_ context.Context, slot uint16, id queue.PartitionID) (queue.Stats, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	stats, _ := s.slots[slot].Stats(id, s.now().UnixMilli())
	return stats, nil
}

func (s *system) Scan(_ context.Context, slot uint16, id queue.PartitionID,
	query *queue.ScanQuery) (*queue.ScanPage, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.slots[slot].Scanner(id, s.now().UnixMilli()).Page(query, nil)
}

// stored returns the number of messages in all queues that are there.
func (s *system) stored(t testing.TB, plan *Plan) int {
	t.Helper()
	total := 0
	for i := range plan.Queues {
		record, err := s.GetQueue(t.Context(), frontend.DefaultConfig().DefaultAccount, plan.Queues[i].Name)
		if errors.Is(err, metadata.ErrNoSuchQueue) && plan.Queues[i].Exempt {
			continue
		}
		require.NoError(t, err)
		for partition, slot := range record.Slots {
			stats, err := s.Stats(t.Context(), slot, queue.PartitionID{Queue: record.ID, Partition: uint16(partition)})
			require.NoError(t, err)
			total += stats.Visible + stats.InFlight + stats.Delayed
		}
	}
	return total
}
