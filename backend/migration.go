package backend

import (
	"context"
	"encoding/binary"
	"math"

	"chasqui/backend/queue"
	"chasqui/node/msgpack"
	"chasqui/node/rpc"
)

// The metadata service balances the load by migrating partitions from busy slots to others, and by splitting busy
// queues into more partitions. This file has the calls that it makes to the leaders of slots for that purpose.

// The RPC methods that the metadata service calls on the leader of a slot.
const (
	MethodMigrate rpc.Method = 72
	// MethodLoad returns a Load. Its request is the number of the slot, in two bytes.
	MethodLoad         rpc.Method = 73
	MethodRefresh      rpc.Method = 74
	MethodPrepareSplit rpc.Method = 95
)

var (
	// MigrateRPC starts a migration, or asks for its progress. The leader of the source slot responds after a second, or
	// earlier if the partition has left or the migration was aborted.
	MigrateRPC = Method[Migration, Progress]{Number: MethodMigrate}
	// RefreshRPC gives a partition the latest settings of its queue. It migrates nothing, and reuses the type Migration
	// only to name the partition and its slot (From).
	RefreshRPC = Method[Migration, RefreshResponse]{Number: MethodRefresh}
	// PrepareSplitRPC is RefreshRPC, and also starts to prepare the partition's next split. The leader responds after a
	// second, or earlier if the preparation has ended.
	PrepareSplitRPC = Method[Migration, SplitProgress]{Number: MethodPrepareSplit}
)

// Migration asks the leader of a slot to transfer a partition to another slot.
type Migration struct {
	// Number identifies the migration in the catalog.
	Number uint64
	// Partition migrates from the slot From to the slot To. Account and Name identify its queue.
	//
	// That queue may be a log queue, which keeps its messages for other queues to read. These readers are its consumer
	// groups, and their partitions migrate together with the log's partition.
	Partition     queue.PartitionID
	Account, Name string
	From, To      uint16
}

// Fields writes or reads the migration.
func (m *Migration) Fields(f *msgpack.Fields) {
	f.Begin(7)
	f.Uint64(&m.Number)
	partitionFields(f, &m.Partition)
	slotField(f, &m.From)
	slotField(f, &m.To)
	f.String(&m.Account, queue.NameBytesMax)
	f.String(&m.Name, queue.NameBytesMax)
}

// ProgressState is the state of a migration in the source slot.
type ProgressState uint8

const (
	// Leaving means that the partition is still being copied.
	Leaving ProgressState = iota
	// Left means that the destination slot has the partition. From then on, only the catalog knows where it is.
	Left
	// Aborted means that the migration has failed, and that the source slot continues to serve the partition.
	Aborted
)

// Progress is the response of MigrateRPC.
type Progress struct {
	State ProgressState
	// Text briefly describes the current step, or the reason for an abort.
	Text string
}

const progressTextBytesMax = 512

// Fields writes or reads the progress.
func (p *Progress) Fields(f *msgpack.Fields) {
	f.Begin(2)
	f.Number(&p.State, uint64(Aborted))
	f.Cut(&p.Text, progressTextBytesMax)
}

// Migrate sends m to the host at address, which should be the leader of m.From. After an error, the migration may or
// may not have started, and the call can be retried.
func Migrate(ctx context.Context, client *rpc.Client, address string, m Migration) (Progress, error) {
	progress, err := callMethodAt(ctx, client, address, MigrateRPC, &m)
	return *progress, err
}

// Location is what the catalog says about a partition at one moment.
type Location struct {
	// Slot is the slot that has the partition. Configure is the command that gives the partition its latest settings, or
	// that marks its queue as deleted. Configure is nil if the queue is deleted and can no longer be restored.
	Slot      uint16
	Configure *queue.Command
	// Migrates is true if any partition of the queue is migrating.
	Migrates bool
	// AsOf is the version of the catalog.
	AsOf uint64
}

// HotMax is the largest number of partitions in a Load.
const HotMax = 16

// Load is the request rate of a slot, as its leader has measured it.
type Load struct {
	// Known is false if the leader has not yet measured for long enough.
	Known bool
	// Rate is the number of requests per second, counted as SQS bills them.
	Rate float64
	// Hot has the partitions with the highest rates, the busiest first.
	Hot []HotPartition
}

// HotPartition is the request rate of one partition.
type HotPartition struct {
	Partition     uint16
	Account, Name string
	Rate          float64
}

// Fields writes or reads the load.
func (l *Load) Fields(f *msgpack.Fields) {
	f.Bool(&l.Known)
	rateField(f, &l.Rate)
	f.Records(&l.Hot, HotMax)
}

// Fields writes or reads the partition.
func (h *HotPartition) Fields(f *msgpack.Fields) {
	f.Begin(4)
	f.Number(&h.Partition, math.MaxUint16)
	f.String(&h.Account, queue.NameBytesMax)
	f.String(&h.Name, queue.NameBytesMax)
	rateField(f, &h.Rate)
}

// rateField writes or reads a rate as an integer number of thousandths.
func rateField(f *msgpack.Fields, rate *float64) {
	n := uint64(*rate * 1000)
	f.Uint64(&n)
	if f.Reads() {
		*rate = float64(n) / 1000
	}
}

func encodeLoadRequest(slot uint16) []byte { return binary.LittleEndian.AppendUint16(nil, slot) }

// DecodeLoadRequest reads the body of a MethodLoad request.
func DecodeLoadRequest(b []byte) (slot uint16, err error) {
	if len(b) != 2 {
		return 0, errMessage
	}
	return binary.LittleEndian.Uint16(b), nil
}

// GetLoad returns the load of a slot. The host at address should be the slot's leader.
func GetLoad(ctx context.Context, client *rpc.Client, address string, slot uint16) (Load, error) {
	body, err := client.Call(ctx, address, MethodLoad, encodeLoadRequest(slot))
	load, err := decodeResponse[Load](client, MethodLoad, body, err)
	return *load, err
}

// RefreshResponse has no content.
type RefreshResponse struct{}

// Fields writes or reads the response. It is one unused value, without which hosts of level 13 cannot decode it.
func (*RefreshResponse) Fields(f *msgpack.Fields) { f.Bool(new(bool)) }

// Refresh makes the host at address, which should be the slot's leader, apply the latest settings of a queue to the
// partition m.Partition. If the settings have more partitions than before, the partition is split now. The call can be
// retried after an error.
func Refresh(ctx context.Context, client *rpc.Client, address string, m Migration) error {
	_, err := callMethodAt(ctx, client, address, RefreshRPC, &m)
	return err
}

// SplitProgress says whether a partition is ready for a split. It is zero if so.
type SplitProgress struct {
	// SegmentsLeft is how many of the partition's Segments (batches of messages on disk) the leader has yet to read.
	SegmentsLeft, Segments int
	// Blocker says why the partition cannot be split now, or is "".
	Blocker string
}

// blockerBytesMax bounds SplitProgress.Blocker.
const blockerBytesMax = 1024

// Fields writes or reads the progress.
func (p *SplitProgress) Fields(f *msgpack.Fields) {
	f.Begin(3)
	f.Int(&p.SegmentsLeft)
	f.Int(&p.Segments)
	f.Cut(&p.Blocker, blockerBytesMax)
}

// PrepareSplit makes the host at address, which should be the slot's leader, start or continue to prepare a split of
// the partition m.Partition. The call can be retried after an error.
func PrepareSplit(ctx context.Context, client *rpc.Client, address string, m Migration) (SplitProgress, error) {
	progress, err := callMethodAt(ctx, client, address, PrepareSplitRPC, &m)
	return *progress, err
}
