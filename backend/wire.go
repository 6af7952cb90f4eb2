package backend

import (
	"encoding/binary"
	"errors"
	"slices"

	"chasqui/backend/queue"
	"chasqui/node/msgpack"
	"chasqui/node/rpc"
)

// RPC methods of a backend host. Integers are little-endian.
const (
	// MethodExecute: slot(2) kind(1) command [limit(18)] -> result; command and result are as package queue encodes them.
	// limit is there if the kind has limitedFlag.
	MethodExecute rpc.Method = 60
	// MethodWait: slot(2) partition(10) settings version(8) max(1) -> 1 receivable or changed, 0 not.
	MethodWait rpc.Method = 61
	// MethodStats: slot(2) partition(10) -> found(1) visible inFlight delayed oldestSentMs bytes (8 each); if a reader of
	// a log has missed messages, followed by their number (8); if the partition is not found, perhaps followed by
	// queue.Stats.Floor (8).
	MethodStats rpc.Method = 62
	// MethodHistory: slot(2) partition(10) message id(16) [1] -> events, as package history encodes them. The last
	// byte asks for located events. Every replica answers.
	MethodHistory rpc.Method = 70
)

const (
	executeHeaderBytes = 2 + 1
	limitBytes         = partitionBytes + 8
	partitionBytes     = 8 + 2
	waitBytes          = 2 + partitionBytes + 8 + 1
	statsRequestBytes  = 2 + partitionBytes
	statsResponseBytes = 1 + 5*8
	historyBytes       = statsRequestBytes + 16
)

var errMessage = errors.New("message has a wrong length")

// retryFlag is set in the kind's byte of a command that an earlier attempt may have executed. Such a command
// must go through the log, which finds the answer of the earlier attempt. A repeated receive must not be answered
// from the state alone: the messages that the first attempt took are in flight there, so the partition may look
// empty.
const retryFlag = 0x80

// limitedFlag is set in the kind's byte of a command that ends with a Limit.
const limitedFlag = 0x40

// leaderlessFlag is set in the kind's byte of a command for a queue without a leader. Any host of the slot executes it.
const leaderlessFlag = 0x20

// kindOf returns the kind of the command in an execute request.
func kindOf(b []byte) queue.Kind {
	return queue.Kind(b[2] &^ (retryFlag | limitedFlag | leaderlessFlag))
}

// Limit says how many commands of one kind a partition accepts in a second. Large ones count more; see meter.Cost.
//
//	partition(10) | rate in thousandths (8)
type Limit struct {
	Partition queue.PartitionID
	PerSecond float64 // above 0
}

// Append adds the limit to an execute request, whose bytes it changes.
func (l *Limit) Append(b []byte) []byte {
	b[2] |= limitedFlag
	return binary.LittleEndian.AppendUint64(appendPartition(b, l.Partition), uint64(max(1, l.PerSecond*1000)))
}

// Execute is the body of a MethodExecute request.
type Execute struct {
	Slot uint16
	Kind queue.Kind
	// Retry says that an earlier attempt may have executed the command.
	Retry bool
	// Leaderless says that the queue has no leader.
	Leaderless bool
	// Limit is nil if the queue has none.
	Limit *Limit
	// Command is still encoded; see Decode.
	Command []byte
	decoded *queue.Command
}

// Decode returns the command, which only the first call decodes. It must not be changed.
func (e *Execute) Decode() (*queue.Command, error) {
	if e.decoded == nil {
		c, err := queue.DecodeCommand(e.Command)
		if err != nil {
			return nil, err
		}
		e.decoded = &c
	}
	return e.decoded, nil
}

// MarkRetry returns an execute request with retryFlag set. It changes a copy, because the request itself may
// still be on its way to a host.
func MarkRetry(b []byte) []byte {
	if b[2]&retryFlag != 0 {
		return b
	}
	b = slices.Clone(b)
	b[2] |= retryFlag
	return b
}

// EncodeExecute returns the body of a MethodExecute request.
func EncodeExecute(slot uint16, command *queue.Command) []byte {
	var w msgpack.Writer
	w.Reset(make([]byte, 0, executeHeaderBytes+command.SizeHint()))
	kind := byte(command.Kind)
	if !command.Partition.HasLeader() {
		kind |= leaderlessFlag
	}
	w.Raw(byte(slot), byte(slot>>8), kind)
	command.EncodeTo(&w)
	return w.Body()
}

// DecodeExecute reads the body of a MethodExecute request.
func DecodeExecute(b []byte) (e Execute, err error) {
	if len(b) < executeHeaderBytes {
		return e, errMessage
	}
	e = Execute{
		Slot: binary.LittleEndian.Uint16(b), Kind: kindOf(b), Retry: b[2]&retryFlag != 0,
		Leaderless: b[2]&leaderlessFlag != 0, Command: b[executeHeaderBytes:],
	}
	if b[2]&limitedFlag == 0 {
		return e, nil
	}
	at := len(e.Command) - limitBytes
	if at < 0 {
		return e, errMessage
	}
	limit := e.Command[at:]
	e.Command = e.Command[:at]
	e.Limit = &Limit{Partition: decodePartition(limit),
		PerSecond: float64(binary.LittleEndian.Uint64(limit[partitionBytes:])) / 1000}
	return e, nil
}

func appendPartition(b []byte, id queue.PartitionID) []byte {
	b = binary.LittleEndian.AppendUint64(b, id.Queue)
	return binary.LittleEndian.AppendUint16(b, id.Partition)
}

func decodePartition(b []byte) queue.PartitionID {
	return queue.PartitionID{Queue: binary.LittleEndian.Uint64(b), Partition: binary.LittleEndian.Uint16(b[8:])}
}
