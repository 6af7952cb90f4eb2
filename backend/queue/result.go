package queue

import (
	"bytes"
	"fmt"
)

// Code is the outcome of a command or of one entry of it. The numbers are part of the wire format.
type Code uint8

const (
	// OK means done.
	OK Code = iota
	// NeedSettings means that the partition does not exist here, or that its settings are older than those the sender
	// knows. The sender must send a KindConfigure, then the command again. Nothing was changed.
	NeedSettings
	// StaleSettings means that the partition's settings are newer than those the sender knows. The sender must load
	// the queue's record again, then send the command again. Nothing was changed.
	StaleSettings
	// QueueDropped means the queue has been deleted.
	QueueDropped
	// StaleSession means that the client has already said, with a LowWater above this Seq, that it no longer awaits a
	// response. This attempt did not execute the command.
	StaleSession
	// OverLimit means that a receive was rejected because the standard queue has InFlightMax messages in flight.
	OverLimit
	// HandleExpired means that the queue rejects outdated handles and this one is outdated. It is not from the
	// message's latest receive, or, for a delete, the visibility timeout has ended.
	HandleExpired
	// NotInFlight means that the message of a visibility change does not exist, or no longer does.
	NotInFlight
	// VisibilityTooLong means that a visibility change would keep the message in flight for more than VisibilityMsMax
	// after its receive.
	VisibilityTooLong
	// Overloaded means that a limit of the slot is reached (SessionsMax, CachedResultsMax, PartitionsMax, OriginsMax).
	// Nothing was changed.
	Overloaded
	// BadCommand means that the command, or an entry of it, is malformed or out of range. Nothing was changed.
	BadCommand
	// TaskRunning means that another move task is running in the partition.
	TaskRunning
	// NoSuchTask means that no move task with this id is running.
	NoSuchTask
	// Misrouted means that another slot or partition may have the command's messages, because the partition migrates or
	// is split. The sender must load the queue's record again, and choose the partition and its slot again. Nothing was
	// changed. For KindMigrate, see MigrationStep.
	Misrouted
	// MovesPaused means that moves to other queues are paused for a backup (pausemoves.go). The sender must try again
	// later. Nothing was changed.
	MovesPaused
)

// codeMax is the highest code, for the decoder.
const codeMax = MovesPaused

// String returns the code's word in scripts and logs.
func (c Code) String() string {
	names := [...]string{"ok", "need-settings", "stale-settings", "queue-dropped", "stale-session", "over-limit",
		"handle-expired", "not-in-flight", "visibility-too-long", "overloaded", "bad-command",
		"task-running", "no-such-task", "elsewhere", "withheld"}
	if int(c) < len(names) {
		return names[c]
	}
	return fmt.Sprintf("code(%d)", uint8(c))
}

// Result is the outcome of a command. It may share memory with the state, so it must not be modified.
type Result struct {
	// Code is the outcome of the whole command. The fields below are empty unless it is OK.
	Code Code
	// Sent has one entry for each Send.
	Sent []Sent
	// Messages has the messages that a receive delivers, possibly none.
	Messages []Message
	// Codes has one entry for each handle of a delete, or for each visibility change.
	Codes []Code
	// HeldMs is the sum, over the messages of a delete, of the time since the receive that the handle names. Neither it
	// nor Lateness is cached for a retry.
	HeldMs   int64
	Lateness Lateness
	// Tasks has the partition's move tasks, the newest first, for TaskList.
	Tasks []TaskState
	// MissingKeys has the data keys of messages that a receive has skipped, because the receiver did not name these
	// keys. It may be incomplete. It is not cached for a retry.
	MissingKeys []uint64
	// MovesStarted has the messages that the command marked for a move, in the order of their moves. Only an observer of
	// applied commands gets it. It is not sent to clients, and not cached for a retry.
	MovesStarted []StartedMove
	// SpilledSeqs has the numbers of the messages that were spilled or reloaded, and LoadedFromLog the range of messages
	// that were loaded from a message log, also for observers only.
	SpilledSeqs   []uint64
	LoadedFromLog *LogRange
	// EvictedSeqs and InlinedSeqs have the numbers of the messages whose bodies have left the memory or have come back,
	// also for observers only.
	EvictedSeqs, InlinedSeqs []uint64
	// GivenUp is how many messages KindGiveUp has discarded, also for observers only.
	GivenUp int
}

// StartedMove is a message that was marked for a move to another queue.
type StartedMove struct{ Number, Seq uint64 }

// Sent is the outcome of one Send.
type Sent struct {
	// MessageID and Seq identify the stored message. For a duplicate they identify the original.
	MessageID [16]byte
	Seq       uint64
	// Duplicate says that nothing was stored, because the deduplication ID was accepted within the last DedupMs.
	Duplicate bool
	// Code is OK, or BadCommand if the queue requires a group or a deduplication ID and the send has none.
	Code Code
}

// Message is a delivered message.
type Message struct {
	MessageID [16]byte
	// Seq is the sequence number in the partition, from 1, strictly increasing.
	Seq uint64
	// Receive is how often the message has been received, this time included. Seq and Receive form its Handle.
	Receive                            uint32
	Body, Attributes, SystemAttributes []byte
	SenderID, Group, DedupID           string
	// SentMs and FirstReceiveMs are replicated times, in milliseconds since 1970.
	SentMs, FirstReceiveMs int64
	// ReceivedMs is the replicated time of the result, so all its messages have the same. Only the receiver of a
	// subscription gets it, from feature.ReceiveTime on. Otherwise it is 0.
	ReceivedMs int64
	// EarlierReceives is how often the message was received in other queues, and SourceARN names the last of these.
	EarlierReceives uint32
	SourceARN       string
	// DataKey is the data key that the message is encrypted with, 0 if it is not.
	DataKey uint64
	// Sequence is the number that the log gave the message, 0 if it does not come from one. Its producer was told this
	// number.
	Sequence uint64
	// SizeBytes is the size of the message as SQS counts it. It is not sent to clients.
	SizeBytes int

	evicted *BodyRef // see Evictable
}

// detach copies the message's bytes to their own memory. So a message that only a session keeps does not keep the
// memory of a log entry or of a snapshot's record in use.
func (m *Message) detach() {
	m.Body, m.Attributes, m.SystemAttributes = bytes.Clone(m.Body), bytes.Clone(m.Attributes),
		bytes.Clone(m.SystemAttributes)
}

// size returns the number of bytes in the body and the attributes.
func (m *Message) size() int64 {
	return int64(len(m.Body) + len(m.Attributes) + len(m.SystemAttributes))
}

// Handle returns the handle of this delivery.
func (m *Message) Handle() Handle { return Handle{Seq: m.Seq, Receive: m.Receive} }

// Stats are the counts of one partition at one time.
type Stats struct {
	// Visible, InFlight and Delayed count messages by state. A message on its way to another queue is in flight.
	Visible, InFlight, Delayed int
	// OldestSentMs is when the oldest message came into the queue, 0 if there is none. On a standard queue, messages that
	// were received three times do not count as long as there are others.
	OldestSentMs int64
	// Bytes is the size of all stored bodies and attributes. A log counts for its own queue, and not for its groups.
	Bytes int64
	// Missed counts the messages that expired unread, or that a log has removed before the partition came to them.
	Missed uint64
	// Floor is set only if the slot does not have the partition. It is a version of the catalog: the queue's record at
	// that version or later shows whether another slot has the partition.
	Floor uint64
}

// Add adds the counts of another partition.
func (s *Stats) Add(other *Stats) {
	s.Visible += other.Visible
	s.InFlight += other.InFlight
	s.Delayed += other.Delayed
	s.Bytes += other.Bytes
	s.Missed += other.Missed
	if s.OldestSentMs == 0 || other.OldestSentMs != 0 && other.OldestSentMs < s.OldestSentMs {
		s.OldestSentMs = other.OldestSentMs
	}
}
