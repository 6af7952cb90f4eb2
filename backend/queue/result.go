package queue

import (
	"fmt"

	"chasqui/node/msgpack"
)

// This file defines the output of the state machine: a Result for each Command. "The sender" is the process that sent
// the command, usually a frontend. The sender caches the queue's record from the catalog (the replicated table of all
// queues). The partition has a copy of the record's settings too. Several codes say that one of the two copies is
// outdated.

// Code is the outcome of a command or of one entry of it. The numbers are part of the wire format.
type Code uint8

const (
	// OK means that the command or entry succeeded.
	OK Code = iota
	// NeedSettings means that the partition does not exist in this slot, or has older settings than the sender. Nothing
	// was changed. The sender must send a KindConfigure, and then retry.
	NeedSettings
	// StaleSettings means that the partition has newer settings than the sender. Nothing was changed. The sender must
	// reload the queue's record, and then retry.
	StaleSettings
	// QueueDropped means the queue has been deleted.
	QueueDropped
	// StaleSession means that the command is a late duplicate, whose response the sender no longer awaits. The sender has
	// said so in another command, whose LowWater was above this command's Seq (session.go). This attempt did not execute
	// the command.
	StaleSession
	// OverLimit means that a receive was rejected because the standard queue has InFlightMax messages in flight, or that a
	// recurring message was rejected because the queue has SchedulesMax of them.
	OverLimit
	// HandleExpired means that the receipt handle is outdated, on a queue that rejects such handles. Either the message
	// has been received again since, or, for a delete, its visibility timeout has ended.
	HandleExpired
	// NotInFlight means that the message of a visibility change does not exist, or no longer does.
	NotInFlight
	// VisibilityTooLong means that a visibility change would keep the message in flight for more than VisibilityMsMax
	// after its receive.
	VisibilityTooLong
	// Overloaded means that a limit of the slot or partition is reached, such as SessionsMax or PartitionsMax. Nothing was
	// changed.
	Overloaded
	// BadCommand means that the command, or an entry of it, is malformed or out of range. Nothing was changed.
	BadCommand
	// TaskRunning means that another move task is running in the partition.
	TaskRunning
	// NoSuchTask means that no move task with this id is running.
	NoSuchTask
	// Misrouted means that the command's messages may now be in another slot or partition, because the partition migrates
	// or is split. Nothing was changed. The sender must reload the queue's record, choose the partition and its slot
	// again, and retry. For KindMigrate, see MigrationStep.
	Misrouted
	// MovesPaused means that moves between queues are paused during a backup (backup_pause.go). Nothing was changed. The
	// sender must retry later.
	MovesPaused
	// NotOwner means that a recurring message was rejected, because a schedule of another sender has its name.
	NotOwner
	// Relocated means that messages of a take may have been spilled since the leader has located them. Nothing was
	// changed. The leader locates them again, so clients never get this code.
	Relocated
)

// codeMax is the highest code, for the decoder.
const codeMax = Relocated

// String returns the code's name in test scripts and server logs.
func (c Code) String() string {
	names := [...]string{"ok", "need-settings", "stale-settings", "queue-dropped", "stale-session", "over-limit",
		"handle-expired", "not-in-flight", "visibility-too-long", "overloaded", "bad-command",
		"task-running", "no-such-task", "elsewhere", "withheld", "not-owner", "relocated"}
	if int(c) < len(names) {
		return names[c]
	}
	return fmt.Sprintf("code(%d)", uint8(c))
}

// Result is the outcome of a command. It may share memory with the state, so it must not be modified.
type Result struct {
	// Code is the outcome of the whole command. The fields below are empty unless it is OK.
	Code Code
	ResultExtras
	// Sent has one entry for each Send. For KindFetch, see Fetch.
	Sent []Sent
	// Messages has the messages that a receive delivers, possibly none.
	Messages []Message
	// Codes has one entry for each handle of a delete, each visibility change, or each message of a take.
	Codes []Code
	// HeldMs is the total time for which consumers held the messages of a delete, from receive to delete. Lateness counts
	// the deletes that came after the visibility timeout. Both are for monitoring, and are zero in the response to a
	// retry.
	HeldMs   int64
	Lateness Lateness
	// Tasks is the result of TaskList: the partition's move tasks, the newest first.
	Tasks []TaskState
	// MissingKeys lists data keys that the receiver lacks, and whose messages a receive has therefore skipped. The list
	// may be incomplete, and is empty in the response to a retry.
	MissingKeys []uint64

	// The remaining fields are only for code on the same host that observes applied commands, such as the message history.
	// They are neither sent to clients nor cached for a retry.

	// MovesStarted has the messages that the command marked for a move to another queue, in the order of their moves.
	MovesStarted []StartedMove
	// SpilledSeqs has the sequence numbers of the messages that were spilled to disk or reloaded from it.
	SpilledSeqs []uint64
	// LoadedFromLog is the range of messages that were copied from a message log, or nil.
	LoadedFromLog *LogRange
	// EvictedSeqs and InlinedSeqs have the sequence numbers of the messages whose bodies have left memory, and of those
	// whose bodies have returned.
	EvictedSeqs, InlinedSeqs []uint64
	// GivenUp is the number of messages that a KindGiveUp has discarded.
	GivenUp int
	// Forfeit is nil unless the command has forfeited a reservation, which may happen whatever its Code is.
	Forfeit *Forfeit
}

// ResultExtras has the tagged fields of a result, each with a row in resultTags. A retry gets them too (session.go).
type ResultExtras struct{}

var resultTags = msgpack.Tags[ResultExtras]{}

// StartedMove identifies a message that was marked for a move to another queue.
type StartedMove struct {
	Number    uint64 // of the move
	Seq       uint64 // of the message
	MessageID [16]byte
}

// Sent is the outcome of one Send.
type Sent struct {
	// MessageID and Seq identify the stored message. For a duplicate they identify the original.
	MessageID [16]byte
	Seq       uint64
	// Duplicate says that nothing was stored, because the deduplication ID was accepted within the last DedupMs.
	Duplicate bool
	// Code is OK if the message was accepted. It is BadCommand if the message does not suit the queue, for example if it
	// lacks a required group or deduplication ID, or if its delay is too long. It is OverLimit if the queue has too many
	// recurring messages.
	Code Code
}

// Message is a delivered message.
type Message struct {
	// Content has a SizeBytes even if the producer gave none, but SizeBytes is not sent to clients.
	Content
	// Seq is the sequence number in the partition, from 1, strictly increasing.
	Seq uint64
	// Receive is how often the message has been received, this time included. Seq and Receive form its Handle.
	Receive uint32
	// SentMs and FirstReceiveMs are replicated times, in milliseconds since 1970.
	SentMs, FirstReceiveMs int64
	// ReceivedMs is the replicated time of the receive, and so is the same for all messages of a result. It is set only on
	// the queue of an SNS subscription. Otherwise it is 0.
	ReceivedMs int64
	// ReturnedMs is set only on such a queue too. It is when an operator has replayed the message, or 0.
	ReturnedMs int64
	// EarlierReceives is how often the message was received in other queues before it moved here. SourceARN names the
	// queue that it came from.
	EarlierReceives uint32
	SourceARN       string
	// LogSeq is set only if a consumer group has copied the message from a message log (log.go). Such a message has two
	// sequence numbers. LogSeq is the original one, which the producer was told. Seq is that of the copy.
	LogSeq uint64
	// ExpandedBytes is 0 unless the message is compressed. It is then the counted size (message_size.go), so that the
	// frontend can plan its memory.
	ExpandedBytes int

	evicted *BodyRef // not nil if the body must still be read from disk; see Evictable
}

var messageTags = msgpack.Tags[Message]{
	1: msgpack.Tag(func(m *Message) *Extras { return &m.Extras }, extrasCodec),
	2: msgpack.Tag(func(m *Message) *int64 { return &m.ReturnedMs }, (*msgpack.Fields).Int64),
}

// Handle returns the handle of this delivery.
func (m *Message) Handle() Handle { return Handle{Seq: m.Seq, Receive: m.Receive} }

// Stats are the counts of one partition at one time.
type Stats struct {
	// Visible, InFlight and Delayed count messages by state. A message on its way to another queue is in flight.
	Visible, InFlight, Delayed int
	// OldestSentMs is when the oldest message entered the queue, or 0 if the queue is empty. A standard queue ignores
	// poison messages (those received three times or more) as long as it has others.
	OldestSentMs int64
	// Bytes is the size of all stored bodies and attributes. A message log counts only for the queue that owns it, and not
	// for its consumer groups.
	Bytes int64
	// Missed counts the messages that expired before any consumer received them, and those that a message log removed
	// before this partition read them.
	Missed uint64
	// Floor is set only if the slot does not have the partition. Either the partition does not exist yet, or it has
	// migrated to another slot. To tell which, the sender needs a queue record whose catalog version is at least Floor.
	Floor uint64
}

// Add adds the counts of another partition. OldestSentMs becomes the earlier of the two times.
func (s *Stats) Add(other *Stats) {
	s.Visible += other.Visible
	s.InFlight += other.InFlight
	s.Delayed += other.Delayed
	s.Bytes += other.Bytes
	s.Missed += other.Missed
	otherIsOlder := other.OldestSentMs != 0 && other.OldestSentMs < s.OldestSentMs
	if s.OldestSentMs == 0 || otherIsOlder {
		s.OldestSentMs = other.OldestSentMs
	}
}

// messages returns the number of messages in all states.
func (s *Stats) messages() int { return s.Visible + s.InFlight + s.Delayed }
