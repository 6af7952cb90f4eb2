package catalog

import "chasqui/node/msgpack"

// This file recreates the record of a queue from a backup. Package backend/backup imports a queue in three steps:
//
//  1. The command KindImportQueue creates the record, with Queue.Restoring set. Clients cannot use the queue yet.
//  2. The backend hosts load the messages.
//  3. The command KindFinishImport opens the queue to clients.
//
// A restored copy must not contact external servers by itself. So the import suspends the queue's PushUrl (to which
// messages are posted) and SourceUrl (from which messages are fetched). KindFinishImport, or any later change of
// attributes, can set them again.

// ExternalURLs are the attributes that make a queue contact servers outside the installation.
type ExternalURLs struct{ PushUrl, SourceUrl string }

// Fields implements msgpack.Record.
func (a *ExternalURLs) Fields(f *msgpack.Fields) {
	f.Begin(2)
	f.String(&a.PushUrl, attributeTextBytesMax)
	f.String(&a.SourceUrl, attributeTextBytesMax)
}

// ImportedFields has the fields of a Queue that KindImportQueue takes from a backup.
type ImportedFields struct {
	CreatedMs, ModifiedMs int64
	DedupPerGroup         bool
	SuspendedURLs         ExternalURLs
	// Grown has, for each partition that was added after the queue's creation, the partition from which it was split.
	Grown []uint16
	// ImportDurationMs is the initial Queue.ImportDurationMs, by which the retention of messages is extended.
	ImportDurationMs int64
	// LastSequenceBase is Queue.LastSequenceBase of the record in the backup.
	LastSequenceBase uint64
}

// Fields implements msgpack.Record.
func (b *ImportedFields) Fields(f *msgpack.Fields) {
	optional := f.Begin(4, len(b.Grown) > 0, b.ImportDurationMs != 0, b.LastSequenceBase != 0)
	f.Int64(&b.CreatedMs)
	f.Int64(&b.ModifiedMs)
	f.Bool(&b.DedupPerGroup)
	f.Record(&b.SuspendedURLs)
	if optional > 0 {
		f.List(&b.Grown, PartitionsMax, partitionNumber)
	}
	if optional > 1 {
		f.Int64(&b.ImportDurationMs)
	}
	if optional > 2 {
		f.Uint64(&b.LastSequenceBase)
	}
}

// validFor reports whether a queue with the attributes a can have gained the partitions in b.Grown. Logs, consumer
// groups and leaderless queues never gain partitions, and a partition can be split only from an existing one.
func (b *ImportedFields) validFor(a *Attributes) bool {
	canGrow := !a.isLogOrGroup() && !a.leaderless()
	for i, parent := range b.Grown {
		partitionsBefore := a.Partitions + i
		if !canGrow || int(parent) >= partitionsBefore || partitionsBefore >= PartitionsMax {
			return false
		}
	}
	return true
}

// applyTo turns the record of a newly created queue into the record of a queue that is being imported.
func (b *ImportedFields) applyTo(q *Queue) {
	q.ImportedMs = q.CreatedMs // the record was created just now
	q.Restoring = true
	q.CreatedMs = b.CreatedMs
	q.ModifiedMs = b.ModifiedMs
	q.DedupPerGroup = b.DedupPerGroup
	q.Grown = b.Grown
	q.ImportDurationMs = b.ImportDurationMs

	// Suspend the active URLs, and keep those that were already suspended in the backup.
	q.SuspendedURLs = b.SuspendedURLs
	a := &q.Attributes
	if a.PushUrl != "" {
		q.SuspendedURLs.PushUrl = a.PushUrl
		a.PushUrl = ""
	}
	if a.SourceUrl != "" {
		q.SuspendedURLs.SourceUrl = a.SourceUrl
		a.SourceUrl = ""
	}
}

// withResumedURLs prepares a patch that may set a suspended URL. It returns a copy of the record. For each URL
// attribute that the patch sets, the copy has the suspended value as its active value again.
//
// The caller then applies the patch as if the URL had never been suspended. So if the patch has the same URL, the queue
// keeps its access key for the external queue (PushKey or SourceKey). With a different URL, it drops the key.
func (q *Queue) withResumedURLs(patch *Patch) *Queue {
	next := *q
	if q.SuspendedURLs.PushUrl != "" && patch.has(attributeNamePushURL) {
		next.Attributes.PushUrl = q.SuspendedURLs.PushUrl
		next.SuspendedURLs.PushUrl = ""
	}
	if q.SuspendedURLs.SourceUrl != "" && patch.has(attributeNameSourceURL) {
		next.Attributes.SourceUrl = q.SuspendedURLs.SourceUrl
		next.SuspendedURLs.SourceUrl = ""
	}
	return &next
}

// importToleranceDivisor says when an import is too short to matter: the retention is extended only if the import took
// more than 1/64 of the configured retention.
const importToleranceDivisor = 64

// RetentionMs returns how long the queue's partitions must keep messages. That is normally configuredSeconds. For an
// imported queue, the duration of the import is added, because no consumer could receive during that time. maxMs caps
// the extended retention. While the import still runs, the result is maxMs.
func (q *Queue) RetentionMs(configuredSeconds int, maxMs int64) int64 {
	ms := int64(configuredSeconds) * 1000
	switch {
	case q.Restoring:
		return maxMs
	case q.ImportDurationMs > ms/importToleranceDivisor:
		return min(ms+q.ImportDurationMs, maxMs)
	}
	return ms
}

// endsRetentionExtension reports whether a patch ends the extended retention of an imported queue. next has the queue's
// attributes after the patch. The extension ends only if the retention gets a different value. Applications set the
// same retention at every start, and that must not expire the restored messages.
func (c *Catalog) endsRetentionExtension(q *Queue, patch *Patch, next *Attributes) bool {
	switch {
	case c.old.anyRetentionEndsExtension:
		return patch.has(attributeNameRetention) || patch.has("RetentionPeriod")
	case q.IsLog(): // a log queue has its own retention attribute
		return next.LogSeconds() != q.Attributes.LogSeconds()
	}
	return next.MessageRetentionPeriod != q.Attributes.MessageRetentionPeriod
}
