package backend

import (
	"encoding/binary"
	"errors"
	"slices"

	"chasqui/backend/queue"
	"chasqui/node/msgpack"
	"chasqui/node/rpc"
)

// The RPC methods on the path of a message. Each comment shows "request -> response", with the size of each field in
// bytes. Integers are little-endian, and fields in brackets are optional.
const (
	// MethodExecute: slot(2) kind(1) command [limit(18)] -> result. Package queue encodes the command and the result. The
	// limit is present if the kind has limitedFlag.
	MethodExecute rpc.Method = 60
	// MethodWait: slot(2) partition(10) settingsVersion(8) maxMessages(1) -> ready(1). ready is 1 if a message can be
	// received or the settings have changed, and otherwise 0.
	MethodWait rpc.Method = 61
	// MethodStats: slot(2) partition(10) -> found(1) visible(8) inFlight(8) delayed(8) oldestSentMs(8) bytes(8)
	// [extra(8)]. extra is queue.Stats.Missed if the partition was found, and otherwise queue.Stats.Floor.
	MethodStats rpc.Method = 62
	// MethodHistory: slot(2) partition(10) messageID(16) [historyMark(1)] -> events. Package history encodes the events.
	// Every replica responds, not only the leader.
	// It also finds the IDs of messages by their prefixes:
	// slot(2) partition(10) zero(16) forwardedMark(1) prefix(11)... -> messageID(16)...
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

// kindOffset is the position of the command's kind in a MethodExecute request. The same byte also carries the following
// three flags.
const kindOffset = 2

// retryFlag is set if an earlier attempt may have executed the command. Such a command must go through the Raft log,
// where the state machine returns the result of the earlier attempt.
//
// This matters for receives. A leader normally responds to a receive on an empty partition without a log entry. But the
// partition may be empty only because the first attempt has taken its messages. Without the flag, the retry would get
// an empty result instead of those messages.
const retryFlag = 0x80

// limitedFlag is set in the kind's byte of a command that ends with a Limit.
const limitedFlag = 0x40

// leaderlessFlag is set in the kind's byte of a command for a queue without a leader. Any host of the slot executes it.
const leaderlessFlag = 0x20

// hasFlag reports whether the MethodExecute request b has one of these flags.
func hasFlag(b []byte, flag byte) bool { return b[kindOffset]&flag != 0 }

// kindMask covers the bits that the flags leave for the kind. They are 0 for a kind that needs more bits.
const kindMask = 0x1f

// kindOf returns the kind of the command in an execute request.
func kindOf(b []byte) queue.Kind {
	if kind := b[kindOffset] & kindMask; kind != 0 {
		return queue.Kind(kind)
	}
	return queue.KindOf(b[executeHeaderBytes:])
}

// Limit is the rate limit of a partition: how many commands of one kind it accepts per second. A large command counts
// as several (see meter.Cost). The encoding is partition(10) rate(8), with the rate in thousandths.
type Limit struct {
	Partition queue.PartitionID
	PerSecond float64 // above 0
}

// Append appends the limit to the MethodExecute request b, sets limitedFlag in b, and returns the longer request.
func (l *Limit) Append(b []byte) []byte {
	b[kindOffset] |= limitedFlag
	b = appendPartition(b, l.Partition)
	thousandths := uint64(max(1, l.PerSecond*1000)) // a tiny rate must not be rounded down to 0
	return binary.LittleEndian.AppendUint64(b, thousandths)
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

// Decode returns the decoded command. The result is cached, so the caller must not change it.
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

// MarkRetry returns the MethodExecute request b with retryFlag set. It changes a copy, because an earlier attempt may
// still be sending b.
func MarkRetry(b []byte) []byte {
	if hasFlag(b, retryFlag) {
		return b
	}
	b = slices.Clone(b)
	b[kindOffset] |= retryFlag
	return b
}

// EncodeExecute returns the body of a MethodExecute request.
func EncodeExecute(slot uint16, command *queue.Command) []byte {
	var w msgpack.Writer
	w.Reset(make([]byte, 0, executeHeaderBytes+command.SizeHint()))
	var kind byte
	if command.Kind <= kindMask {
		kind = byte(command.Kind)
	}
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
		Slot:       binary.LittleEndian.Uint16(b),
		Kind:       kindOf(b),
		Retry:      hasFlag(b, retryFlag),
		Leaderless: hasFlag(b, leaderlessFlag),
		Command:    b[executeHeaderBytes:],
	}
	if !hasFlag(b, limitedFlag) {
		return e, nil
	}
	commandBytes := len(e.Command) - limitBytes
	if commandBytes < 0 {
		return e, errMessage
	}
	limit := e.Command[commandBytes:]
	e.Command = e.Command[:commandBytes]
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
