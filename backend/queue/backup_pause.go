package queue

import (
	"crypto/sha256"

	"chasqui/node/msgpack"
)

// A backup captures (snapshots) the slots, which are separate Raft groups, at different moments. Meanwhile messages
// travel between the slots. Every such transfer has two steps: the destination stores the message, and then the origin
// removes it. If both steps came after the capture of the destination and before the capture of the origin, the message
// would be in neither capture. So the backup first pauses all slots, and one rule holds until after the last capture:
// no origin removes a message that it has transferred.
//
//	slot 1    pauses ---------- captured ------------- resumes
//	slot 2         pauses ----------------- captured - resumes
//
// A message can then be in two captures, and the backup keeps one copy:
//
//	transfer                            what is paused                 how the duplicate is detected
//	to or from a dead-letter queue      KindTransfer, KindFinishMoves  the move number (move.go)
//	from an SNS subscription to its     KindReceive, KindDelete        the prefix of the ID (ForwardedIDPrefix)
//	  subscriber's queue
//	with a partition that migrates      the steps Freeze and Discard   the partition's ID (CapturedPartition)
//	from a queue in another system      nothing                        the IDs that the queue remembers (source.go)
//
// A subscription forwards a message by receiving it, sending it to the subscriber's queue, and deleting it. A restore
// looks for duplicates only among the messages that the subscription had already received when it was captured. If it
// received and forwarded a message after its capture, the restore would miss that duplicate. So receives pause too.
//
// In a migration (migrate.go), Freeze stops the partition in its old slot, KindImport copies it to the new slot, and
// Discard removes the old copy.
//
// A queue in another system is not part of a backup. It keeps delivering a message until the message is deleted there.
//
// A slot pauses for one backup at a time, and rejects a capture if the pause has ended. Test scripts, server logs and
// package feature call the pause "withhold".

// PauseMovesMsMax bounds a pause, in case the backup never ends it.
const PauseMovesMsMax = 60 * 1000

// PauseMoves is the payload of KindPauseMoves, with which a backup pauses moves between queues. It applies to the whole
// slot.
type PauseMoves struct {
	// Backup is the backup's random ID. It is not 0.
	Backup uint64
	// ForMs is the duration of the pause, at most PauseMovesMsMax. 0 ends the pause, if it belongs to this backup.
	ForMs int64
	// All also pauses subscriptions and migrations. It is false in old Raft entries.
	All bool
}

// movePause records which backup has paused moves, and until when. It is zero if moves are not paused.
type movePause struct {
	backup  uint64
	untilMs int64
	all     bool // PauseMoves.All
}

// pauseMoves handles KindPauseMoves: it begins, extends or ends a pause.
func (s *State) pauseMoves(c *PauseMoves) *Result {
	pausedByOther := s.MovesPaused() && s.movePause.backup != c.Backup
	switch {
	case c.ForMs > 0 && pausedByOther && !s.old.backupTakesOverPause:
		return &Result{Code: MovesPaused}
	case c.ForMs > 0:
		s.movePause = movePause{backup: c.Backup, untilMs: s.nowMs + c.ForMs, all: c.All}
	case s.movePause.backup == c.Backup:
		s.movePause = movePause{}
	}
	return &Result{}
}

// resumeMovesIfDue ends a pause whose time is over.
func (s *State) resumeMovesIfDue() {
	if s.MovesPaused() && s.movePause.untilMs <= s.nowMs {
		s.movePause = movePause{}
	}
}

// MovesPaused reports whether a backup has paused moves.
func (s *State) MovesPaused() bool { return s.movePause.backup != 0 }

// blockedByBackup reports whether command c must be rejected because moves are paused.
func (s *State) blockedByBackup(c *Command) bool {
	if !s.MovesPaused() || c.Kind.Has(ignoresBackups) {
		return false
	}
	pausedIf := kinds[c.Kind].pausedIf
	return pausedIf == nil || (s.movePause.all && pausedIf(s, c))
}

// addressesTopic reports whether c is for the internal queue of an SNS subscription or topic.
func (s *State) addressesTopic(c *Command) bool {
	p := s.partitions[c.Partition]
	return p != nil && p.settings.BelongsToTopic
}

// freezesOrDiscards reports whether a KindMigrate changes which copy of a partition a backup would capture.
func (*State) freezesOrDiscards(c *Command) bool {
	return c.Migrate.Step == Freeze || c.Migrate.Step == Discard
}

// replacesOldCopy is for KindImport. A partition may migrate back to this slot while its old copy is still here. The
// new migration has a higher number, and its first import would remove the old copy, like a Discard.
func (s *State) replacesOldCopy(c *Command) bool {
	migrating := s.migrants[c.Partition]
	return migrating != nil && migrating.migration < c.Import.Migration
}

// ForwardedPrefix is the deterministic prefix of a forwarded message's ID. The rest of the ID is random.
type ForwardedPrefix [11]byte

// ForwardedIDPrefix returns the prefix of the ID that a message gets when an SNS subscription forwards it to the
// subscriber's queue. message is the message's ID in the subscription.
func ForwardedIDPrefix(subscription string, message [16]byte) ForwardedPrefix {
	sum := sha256.Sum256(append(message[:], subscription...))
	sum[6] = sum[6]&0x0f | 0x40 // UUID version 4
	sum[8] = sum[8]&0x3f | 0x80 // UUID variant
	return ForwardedPrefix(sum[:])
}

// hash returns the pause's contribution to State.Digest.
func (pause *movePause) hash() uint64 {
	if pause.backup == 0 {
		return 0
	}
	h := mix(pause.backup, uint64(pause.untilMs))
	if pause.all {
		h++
	}
	return h
}

// write adds the pause to a snapshot, if there is one.
func (pause *movePause) write(out *chunkWriter) {
	if pause.backup == 0 {
		return
	}
	values := 2
	if pause.all {
		values++
	}
	out.encode(recordMovePause, values, func(record *msgpack.Writer) {
		record.Uint64(pause.backup)
		record.Int64(pause.untilMs)
		if pause.all {
			record.Bool(true)
		}
	})
}
