package catalog

import "math"

// This file has the rules of earlier levels. No new command is executed below the last release's level. But the Raft
// log of an earlier release may still have entries that are not in a snapshot, and each replica must apply them exactly
// as that release did. So these rules may never change.
//
// A rule of a level that is not released yet has a constant in package feature instead, and moves here with the
// release.

const (
	// FirstLevel is the level at which a Raft log begins. Whoever applies a log from its first entry must set it.
	FirstLevel = 1
	// anyLevel is the level of a catalog on which SetLevel has not been called. All of today's rules apply at it.
	anyLevel = math.MaxInt
)

// Level returns the level that SetLevel has set. Before that, it is higher than the level of any feature.
func (c *Catalog) Level() int { return c.level }

// SetLevel sets the level of the catalog's Raft group: the protocol version on which its hosts agree (package level).
// The effect of a command, and the content of a snapshot, may depend on it. The caller calls it between two calls of
// Apply, at the same log position on every host, and again after Restore.
func (c *Catalog) SetLevel(level int) {
	c.level = level
	c.old = oldRulesAt(level)
}

// oldRules says how a level differs from today's behaviour. The zero value is today's behaviour, and only SetLevel sets
// another.
type oldRules struct {
	// Creating an existing queue compares strings exactly. Today it ignores the regions in ARNs.
	comparesRegions bool
	// The rejection of another number of partitions has an earlier text.
	firstPartitionsText bool
	// Migrations and further partitions are rejected.
	noMigrations bool
	// Commands about cells are rejected.
	noCells bool
	// The split of a partition is rejected without a valid target slot, although it does not use that slot.
	splitNeedsSlot bool
	// A data key from a backup gets a new ID.
	renumbersDataKeys bool
	// A new FIFO queue with several partitions may deduplicate across its message groups.
	dedupsAcrossPartitions bool
	// The cache of results is not limited by requestBytesMax.
	noResultBytesLimit bool
	// A tag that mirrors an attribute keeps its value when the attribute changes.
	staleAttributeTags bool
	// A consumer group may get a delay.
	allowsGroupDelay bool
	// The endpoint of a new subscription is not checked. Its ID was a hash of the endpoint, so a second subscription got
	// the name of the existing record.
	uncheckedEndpoints bool
	// Cells get no further slots.
	noCellGrowth bool
	// The removal of a lost cell is rejected.
	noLostCells bool
	// A lost cell must be evacuating before it is removed.
	lostCellsEvacuate bool
	// A revocation records only the fingerprint of the key, and not its owner.
	anonymousRevocations bool
	// The rules of checkSource do not apply, and a queue that deduplicates with a source may grow.
	uncheckedSources bool
	// An account can be deleted while it has topics.
	topicsKeepNoAccount bool
	// A data key from a backup does not keep its CreatedAfterQueues.
	dataKeysAfterQueues bool
	// Setting the retention of an imported queue ends its extension, even if the value stays the same.
	anyRetentionEndsExtension bool
	// A restore keeps the time of the latest backup.
	restoreKeepsBackupTime bool
	// The keys of a single machine's earlier address are kept.
	keepsOutdatedAddresses bool
	// The IDs and key fingerprints of backups are not recorded.
	noBackupIDs bool
	// A restored FIFO queue gets no SequenceBases.
	noSequenceBases bool
	// The explanations of results and of invalidated backup reports are part of the replicated state.
	replicatesTexts bool
	// Deletion protection allows a shorter retention.
	unprotectedRetention bool
}

// oldRulesAt returns the rules of a level.
func oldRulesAt(level int) oldRules {
	return oldRules{
		comparesRegions:           level == 1,
		firstPartitionsText:       level == 1,
		noMigrations:              level < 4,
		noCells:                   level < 5,
		splitNeedsSlot:            level < 5,
		renumbersDataKeys:         level < 5,
		dedupsAcrossPartitions:    level < 5,
		noResultBytesLimit:        level < 5,
		staleAttributeTags:        level < 7,
		allowsGroupDelay:          level < 8,
		uncheckedEndpoints:        level < 8,
		noCellGrowth:              level < 8,
		noLostCells:               level < 8,
		lostCellsEvacuate:         level < 9,
		anonymousRevocations:      level < 9,
		uncheckedSources:          level < 9,
		topicsKeepNoAccount:       level < 9,
		dataKeysAfterQueues:       level < 10,
		anyRetentionEndsExtension: level < 10,
		restoreKeepsBackupTime:    level < 11,
		keepsOutdatedAddresses:    level < 11,
		noBackupIDs:               level < 12,
		noSequenceBases:           level < 13,
		replicatesTexts:           level < 13,
		unprotectedRetention:      level < 13,
	}
}
