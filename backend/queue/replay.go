package queue

import "slices"

// This file has the rules of the levels below the last release's. No new command is executed at those levels. But the
// Raft log of an earlier release may still have entries that are not in a snapshot, and each replica must apply them
// exactly as that release did. So nothing here may ever change.
//
// A few old rules are selected by the command or the record instead of the level: see Command.Legacy,
// Command.Uncounted and Settings.fromOlderRelease.

// oldRules says how a level differs from today's behaviour. The zero value is today's behaviour, and only
// State.SetLevel sets another.
type oldRules struct {
	// A transfer from a new origin is rejected while the table of origins is full. Today it replaces the idlest origin.
	originsNeverEvicted bool
	// A move task fails at the first message that came from no other queue. Today it skips the message.
	taskFailsWithoutOrigin bool
	// The counts of expired messages are not in snapshots, so they may differ between replicas. All replicas reset them
	// when this rule ends.
	expiriesNotInSnapshots bool
	// A change of a FIFO queue's delay also applies to the messages that were copied from a message log.
	logMessagesFollowQueueDelay bool
	// Messages that have waited for a source do not get the queue's delay when the source is removed.
	waitersSkipQueueDelay bool
	// The commands and fields that introducedAt lists are rejected below their level. Old frontends did send them.
	fewerCommands bool
	// A backup takes over another backup's pause of moves. Today it is rejected.
	backupTakesOverPause bool
	// Messages from a backup lose their delays in logs, and in queues without long delays.
	restoreDropsDelays bool
	// Move numbers never get MoveBlocksBit.
	noMoveBlocks bool
	// Messages that expire in a consumer group, or in a subscription after a failed attempt, do not count as undelivered.
	fewerExpiriesCounted bool
	// A spill searches only the newest resident messages, and its segment always goes to the front of the backlog.
	spillsNewestToFront bool
	// A snapshot has the segments of delayed messages in the order in which they are due, and not by their numbers.
	delayedSegmentsUnsorted bool
	// A segment list does not remember changes of the retention and of a FIFO delay (spill_settings.go).
	noPastSettings bool
	// Partitions do not count Outcomes.
	noOutcomes bool
	// InFlightMax also limits a standard queue with a retry backoff.
	retriesLimited bool
	// Any sender may replace a schedule.
	noScheduleOwners bool
	// A deleted queue rejects the messages of its topics.
	noDeliveryToDeleted bool
	// No partition qualifies for reservations.
	noReservations bool
	// The segments of a message log cannot be given up.
	noLogGaps bool
	// Snapshots do not say which sequence numbers a segment has.
	noSegmentRanges bool
	// A split waits until all messages and bodies of its partition are in memory, and no body is evicted meanwhile.
	splitsInMemory bool
}

// oldRulesAt returns the rules of a level.
func oldRulesAt(level int) oldRules {
	return oldRules{
		originsNeverEvicted:         level < 5,
		taskFailsWithoutOrigin:      level < 6,
		expiriesNotInSnapshots:      level < 8,
		logMessagesFollowQueueDelay: level < 8,
		waitersSkipQueueDelay:       level < 9,
		fewerCommands:               level < 13,
		backupTakesOverPause:        level < 10,
		restoreDropsDelays:          level < 10,
		noMoveBlocks:                level < 10,
		fewerExpiriesCounted:        level < 10,
		spillsNewestToFront:         level < 10,
		delayedSegmentsUnsorted:     level < 10,
		noPastSettings:              level < 11,
		noOutcomes:                  level < 11,
		retriesLimited:              level < 11,
		noScheduleOwners:            level < 13,
		noDeliveryToDeleted:         level < 13,
		noReservations:              level < 13,
		noLogGaps:                   level < 13,
		noSegmentRanges:             level < 13,
		splitsInMemory:              level < 13,
	}
}

// introducedAt returns the lowest level that accepts a valid command. That is the level of its kind, unless the payload
// uses a field that was added later. The levels of unreleased kinds are in kinds.go.
func introducedAt(c *Command) int {
	switch c.Kind {
	case KindMigrate, KindImport:
		return 4
	case KindGiveUp:
		return 6
	case KindSchedule:
		return 7
	case KindBill:
		return 8
	case KindSkip:
		return 9
	case KindRemove, KindEvict, KindInline:
		return 10
	case KindOpenGap, KindShortenGap, KindTake, KindDivide, KindSplit, KindReserve, KindErase:
		return 13
	case KindConfigure:
		if c.Settings.HasSource {
			return 8
		}
	case KindSend:
		if slices.ContainsFunc(c.Sends, func(m Send) bool { return m.DelayMs > DelayMsMax || m.Schedule != "" }) {
			return 7
		}
	case KindReceive:
		if c.isClaim() {
			return 13
		}
		if c.Receive.NoRedrive {
			return 9
		}
		if c.Receive.Max == 0 {
			return 6
		}
	case KindVisibility:
		if slices.ContainsFunc(c.Changes, func(v VisibilityChange) bool { return v.Failed }) {
			return 9
		}
	case KindTransfer:
		if slices.ContainsFunc(c.Transfer.Messages, func(m Moved) bool { return m.DelayMs != 0 || m.Schedule != "" }) {
			return 7
		}
		if _, ok := c.Transfer.Origin.ToLog(); ok {
			return 6
		}
	case KindMoveTask:
		if c.MoveTask.ReturnPolicy != nil {
			return 10
		}
	case KindSpill:
		if c.Spill.ShortDelays || c.Spill.Tenant != "" {
			return 10
		}
		if c.Spill.DueMs > 0 {
			return 7
		}
	case KindReload:
		if c.Reload.hasOnlyHeaders() {
			return 10
		}
	case KindPauseMoves:
		if c.PauseMoves.All {
			return 9
		}
		return 5
	case KindFetch:
		f := c.Fetch
		hasOptionalFields := len(f.DeletedWithCopyID) > 0 || len(f.RestoredIDs) > 0 || f.DelayMs != 0
		if hasOptionalFields || slices.ContainsFunc(f.Messages, func(m Fetched) bool { return m.hasCopyID() }) {
			return 9
		}
		return 8
	}
	return FirstLevel
}
