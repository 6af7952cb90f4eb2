package queue

import (
	"crypto/sha256"

	"chasqui/node/msgpack"
)

// A backup captures the slots at different moments, while messages travel between them. Every such journey has two
// steps: the destination stores the message, and then the origin removes it. If both steps came after the capture of
// the destination and before that of the origin, the message would be in no capture. So one rule holds from before the
// first capture until after the last: no origin removes what it has handed on.
//
//	slot 1    withholds ------- captured ------------- goes on
//	slot 2         withholds -------------- captured - goes on
//
// A message can then be in two captures, and the backup keeps one of them:
//
//	journey                             what waits              what shows that both are one message
//	to or from a dead-letter queue      transfer and settle     the number of its move (redrive.go)
//	from a subscription to its queue    delete                  the beginning of its id (ForwardedIDPrefix)
//	with a partition that migrates      freeze and leave        the id of the partition (Content)
//	from a source                       nothing                 the ids that the queue remembers (fetch.go)
//
// A source is in no backup, and returns a message until it is deleted there.
//
// The slot refuses to be captured after its time is over, or if another backup has taken the place of this one.

// PauseMovesMsMax bounds how long a slot withholds moves if nobody ends that.
const PauseMovesMsMax = 60 * 1000

// PauseMoves is a command by which a backup lets moves between queues rest. It is about the whole slot.
type PauseMoves struct {
	// Backup is a random number that the backup has drawn. It is not 0.
	Backup uint64
	// ForMs is for how long moves rest, at most PauseMovesMsMax. 0 ends it, if they rest for this backup.
	ForMs int64
	// All says that subscriptions and migrations wait too. Programs from before feature.WithholdAll do not set it.
	All bool
}

// movePause says for which backup moves rest, and until when. It is zero if none rest.
type movePause struct {
	backup  uint64
	untilMs int64
	all     bool
}

func (m *State) pauseMoves(c *PauseMoves) *Result {
	switch {
	case c.ForMs > 0:
		m.movePause = movePause{c.Backup, m.nowMs + c.ForMs, c.All}
	case m.movePause.backup == c.Backup:
		m.movePause = movePause{}
	}
	return &Result{}
}

// MovesPaused reports whether moves rest.
func (m *State) MovesPaused() bool { return m.movePause.backup != 0 }

// blockedByBackup reports whether a command has to wait until a backup has captured the slots.
func (m *State) blockedByBackup(c *Command) bool {
	if !m.MovesPaused() {
		return false
	}
	switch c.Kind {
	case KindDelete:
		p := m.partitions[c.Partition]
		return m.movePause.all && p != nil && p.settings.BelongsToTopic
	case KindMigrate:
		return m.movePause.all && (c.Migrate.Step == Freeze || c.Migrate.Step == Discard)
	case KindImport: // a partition that comes back takes the place of the copy that it has left here
		migrating := m.migrants[c.Partition]
		return m.movePause.all && migrating != nil && migrating.migration < c.Import.Migration
	}
	return c.Kind == KindTransfer || c.Kind == KindFinishMoves
}

// ForwardedPrefix is the beginning of a message's id. The rest is random.
type ForwardedPrefix [11]byte

// ForwardedIDPrefix returns the beginning of the id that a message of a subscription gets in the subscriber's queue.
func ForwardedIDPrefix(subscription string, message [16]byte) ForwardedPrefix {
	sum := sha256.Sum256(append(message[:], subscription...))
	sum[6], sum[8] = sum[6]&0x0f|0x40, sum[8]&0x3f|0x80 // as in all UUIDs of version 4
	return ForwardedPrefix(sum[:])
}

func (w *movePause) hash() uint64 {
	if w.backup == 0 {
		return 0
	}
	return mix(w.backup, uint64(w.untilMs)) + uint64(countOf(w.all))
}

func (w *movePause) write(out *chunkWriter) {
	if w.backup == 0 {
		return
	}
	out.encode(recordMovePause, 2+countOf(w.all), func(record *msgpack.Writer) {
		record.Uint64(w.backup)
		record.Int64(w.untilMs)
		if w.all {
			record.Bool(true)
		}
	})
}
