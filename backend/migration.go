package backend

import (
	"context"
	"encoding/binary"
	"math"

	"chasqui/backend/queue"
	"chasqui/node/msgpack"
	"chasqui/node/rpc"
)

// RPC methods for the leader of a slot that the metadata service calls.
const (
	MethodMigrate rpc.Method = 72
	// MethodLoad: slot, in two bytes -> a Load.
	MethodLoad    rpc.Method = 73
	MethodRefresh rpc.Method = 74
)

var (
	// MigrateRPC lets a partition go. The answer comes after a second, or when the migration ends here.
	MigrateRPC = Method[Migration, Progress]{Number: MethodMigrate}
	// RefreshRPC tells a partition its latest settings. The request has no number and no target.
	RefreshRPC = Method[Migration, RefreshResponse]{Number: MethodRefresh}
)

// Migration asks the leader of a slot to let a partition go to another slot (backend/queue/migrate.go).
type Migration struct {
	// Number identifies the migration in the catalog.
	Number uint64
	// Partition is in slot From and goes to slot To. The partitions that read its log go with it. Account and Name are
	// those of its queue.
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

// ProgressState says how far a migration is in the slot that the partition leaves.
type ProgressState uint8

const (
	// Leaving partitions are still being copied.
	Leaving ProgressState = iota
	// Left partitions have arrived. Only the catalog can say now where they are.
	Left
	// Aborted means that the migration has failed. The partition goes on where it was.
	Aborted
)

// Progress is how far a migration is.
type Progress struct {
	State ProgressState
	// Text says in a few words what is done, or why the partition stays.
	Text string
}

const progressTextSize = 512

// Fields writes or reads the progress.
func (p *Progress) Fields(f *msgpack.Fields) {
	f.Begin(2)
	msgpack.Number(f, &p.State, uint64(Aborted))
	f.Cut(&p.Text, progressTextSize)
}

// Migrate asks the host at address, which should lead the slot, to let a partition go. After an error it may do so or
// not, and may be asked again.
func Migrate(ctx context.Context, client *rpc.Client, address string, m Migration) (Progress, error) {
	progress, err := callMethodAt(ctx, client, address, MigrateRPC, &m)
	return *progress, err
}

// Location is what the catalog says about a partition at one moment.
type Location struct {
	// Slot is where the partition is. Configure is the command that tells it the latest settings, or that its queue is
	// deleted. It is nil if the queue never comes back.
	Slot      uint16
	Configure *queue.Command
	// Migrates is true if a partition of the queue migrates.
	Migrates bool
	// AsOf is the version of the catalog.
	AsOf uint64
}

// HotMax is the largest number of partitions in a Load.
const HotMax = 16

// Load is how busy a slot is.
type Load struct {
	// Known is false if the leader has not counted for long enough.
	Known bool
	// Rate is how many requests a second it has, as SQS bills them.
	Rate float64
	// Hot has the partitions with most of them, the busiest first.
	Hot []HotPartition
}

// HotPartition is a partition that has requests.
type HotPartition struct {
	Partition     uint16
	Account, Name string
	Rate          float64
}

// Fields writes or reads the load.
func (l *Load) Fields(f *msgpack.Fields) {
	f.Bool(&l.Known)
	rateField(f, &l.Rate)
	msgpack.Records(f, &l.Hot, HotMax)
}

// Fields writes or reads the partition.
func (h *HotPartition) Fields(f *msgpack.Fields) {
	f.Begin(4)
	msgpack.Number(f, &h.Partition, math.MaxUint16)
	f.String(&h.Account, queue.NameBytesMax)
	f.String(&h.Name, queue.NameBytesMax)
	rateField(f, &h.Rate)
}

// rateField is a rate in thousandths.
func rateField(f *msgpack.Fields, rate *float64) {
	n := uint64(*rate * 1000)
	if f.Uint64(&n); f.Reads() {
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

// GetLoad asks the host at address, which should lead the slot, how busy that is.
func GetLoad(ctx context.Context, client *rpc.Client, address string, slot uint16) (Load, error) {
	body, err := client.Call(ctx, address, MethodLoad, encodeLoadRequest(slot))
	load, err := decodeResponse[Load](client, MethodLoad, body, err)
	return *load, err
}

// RefreshResponse says whether a partition can be split after it has got its settings.
type RefreshResponse struct{ Splittable bool }

// Fields writes or reads the response.
func (r *RefreshResponse) Fields(f *msgpack.Fields) { f.Bool(&r.Splittable) }

// Refresh asks the host at address, which should lead the slot, to tell a partition the latest settings of its queue.
// If these ask for a split, that happens now. Refresh reports whether the partition can be split at once after that. It
// may be repeated after an error.
func Refresh(ctx context.Context, client *rpc.Client, address string, m Migration) (splittable bool, err error) {
	answer, err := callMethodAt(ctx, client, address, RefreshRPC, &m)
	return answer.Splittable, err
}
