package catalog

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"chasqui/node/level/feature"
	"chasqui/node/msgpack"
)

// A queue is imported from a backup (package backend/backup) in three steps:
//
//	KindImportQueue   the record exists, with Restoring. Its URLs are suspended, so nothing is pushed or fetched
//	                  the partitions get the messages
//	KindFinishImport  clients can use the queue. The command may set the URLs
//
// A URL that stays suspended can be set later. The change is then applied as if the suspended URL had been active: the
// queue keeps its access key for the same URL, and drops the key for a different one.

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
	Grown                 []uint16
	// ExtensionMs is the initial Queue.ImportDurationMs (feature.RetentionExtensions).
	ExtensionMs int64
}

// Fields implements msgpack.Record.
func (b *ImportedFields) Fields(f *msgpack.Fields) {
	later := f.Begin(4, len(b.Grown) > 0, b.ExtensionMs != 0)
	f.Int64(&b.CreatedMs)
	f.Int64(&b.ModifiedMs)
	f.Bool(&b.DedupPerGroup)
	f.Record(&b.SuspendedURLs)
	if later > 0 {
		msgpack.List(f, &b.Grown, PartitionsMax, func(f *msgpack.Fields, partition *uint16) {
			msgpack.Number(f, partition, PartitionsMax-1)
		})
	}
	if later > 1 {
		f.Int64(&b.ExtensionMs)
	}
}

// validFor reports whether a queue with these attributes can have grown like this.
func (b *ImportedFields) validFor(a *Attributes) bool {
	for i, of := range b.Grown {
		if int(of) >= a.Partitions+i || a.Partitions+i >= PartitionsMax || a.isLogOrGroup() || a.leaderless() {
			return false
		}
	}
	return true
}

// placePartitions chooses the slots of a new queue. Only one from a backup has grown. It keeps its attribute
// Partitions, which programs repeat in CreateQueue. A partition that is split from another one begins in the slot of
// that one.
func (c *Catalog) placePartitions(q *Queue) []uint16 {
	if !q.GrowsBySplitting() {
		return c.placeQueue(q.Attributes.Partitions + len(q.Grown))
	}
	slots := c.placeQueue(q.Attributes.Partitions)
	for _, of := range q.Grown {
		slots = append(slots, slots[of])
	}
	return slots
}

func (b *ImportedFields) applyTo(q *Queue) {
	a := &q.Attributes
	q.ImportedMs, q.Restoring = q.CreatedMs, true
	q.CreatedMs, q.ModifiedMs, q.DedupPerGroup, q.Grown = b.CreatedMs, b.ModifiedMs, b.DedupPerGroup, b.Grown
	q.SuspendedURLs = ExternalURLs{cmp.Or(a.PushUrl, b.SuspendedURLs.PushUrl),
		cmp.Or(a.SourceUrl, b.SuspendedURLs.SourceUrl)}
	a.PushUrl, a.SourceUrl = "", ""
	q.ImportDurationMs = b.ExtensionMs
}

// importToleranceDivisor gives the fraction of its retention that a queue may lose during an import.
const importToleranceDivisor = 64

// RetentionMs returns how long partitions keep messages for a retention of some seconds, but at most mostMs. The time
// in which a queue is Restoring does not count, because no consumer can get its messages.
func (q *Queue) RetentionMs(seconds int, mostMs int64) int64 {
	ms := int64(seconds) * 1000
	switch {
	case q.Restoring:
		return mostMs
	case q.ImportDurationMs > ms/importToleranceDivisor:
		return min(ms+q.ImportDurationMs, mostMs)
	}
	return ms
}

// endsExtension reports whether a change of attributes ends the extension of an imported queue's retention. Programs
// set the same retention again at each start, which must not remove restored messages.
func (c *Catalog) endsExtension(q *Queue, patch *Patch, next *Attributes) bool {
	switch {
	case c.Level < feature.RetentionExtensions:
		return patch.has(attributeNameRetention) || patch.has("RetentionPeriod")
	case q.IsLog():
		return next.LogSeconds() != q.Attributes.LogSeconds()
	}
	return next.MessageRetentionPeriod != q.Attributes.MessageRetentionPeriod
}

// withResumedURLs returns the record with those suspended URLs reactivated that the patch replaces.
func (q *Queue) withResumedURLs(patch *Patch) *Queue {
	next := *q
	if q.SuspendedURLs.PushUrl != "" && patch.has(attributeNamePushURL) {
		next.Attributes.PushUrl, next.SuspendedURLs.PushUrl = q.SuspendedURLs.PushUrl, ""
	}
	if q.SuspendedURLs.SourceUrl != "" && patch.has(attributeNameSourceURL) {
		next.Attributes.SourceUrl, next.SuspendedURLs.SourceUrl = q.SuspendedURLs.SourceUrl, ""
	}
	return &next
}

// Backups is what the catalog remembers of backups.
type Backups struct {
	// LatestMs is when the latest complete backup began, in replicated time. It is 0 if there is none. Each report
	// replaces it by what the destinations hold.
	LatestMs int64
	// Restored is the id of the backup that was restored here, or 0, and RestoredMs when that began.
	Restored   uint64
	RestoredMs int64
	// Identities is how many of its identities have come back. None comes back twice, so what was revoked since stays so.
	Identities int
	// Filled has a bit for each of its queues, which is set when the queue has got all its messages.
	Filled []byte
	// Unfinished says that queues of this backup may be closed.
	Unfinished bool
	Turns      BackupTurns
	// Written has the latest backups of this cluster, and Reports what machines have found in their destinations. Both
	// begin with the newest entry (feature.BackupReports).
	Written []WrittenBackup
	Reports []BackupReport
}

func (b *Backups) isEmpty() bool {
	return b.LatestMs == 0 && b.Restored == 0 && b.Turns.Version == 0 && len(b.Written)+len(b.Reports) == 0
}

// filledBytesMax is room for the queues of all shards.
const filledBytesMax = 512 << 10

// Fields implements msgpack.Record.
func (b *Backups) Fields(f *msgpack.Fields) {
	later := f.Begin(6, b.Turns.Version != 0 && f.ReaderKnows(feature.DatedBackups),
		len(b.Written) > 0 && f.ReaderKnows(feature.BackupReports),
		len(b.Reports) > 0 && f.ReaderKnows(feature.BackupReports))
	f.Int64(&b.LatestMs)
	f.Uint64(&b.Restored)
	f.Int64(&b.RestoredMs)
	msgpack.Number(f, &b.Identities, math.MaxInt32)
	f.Bytes(&b.Filled, filledBytesMax)
	f.Bool(&b.Unfinished)
	if later > 0 {
		f.Record(&b.Turns)
	}
	if later > 1 {
		msgpack.List(f, &b.Written, writtenBackupsMax, func(f *msgpack.Fields, w *WrittenBackup) { f.Record(w) })
	}
	if later > 2 {
		msgpack.List(f, &b.Reports, BackupReportsMax, func(f *msgpack.Fields, r *BackupReport) { f.Record(r) })
	}
}

// Backups returns what the catalog remembers of backups. It must not be changed.
func (c *Catalog) Backups() Backups { return c.backups }

// BackupStep says what has happened to a backup. The numbers are part of the command format.
type BackupStep uint8

// The steps.
const (
	BackupMade BackupStep = iota + 1
	RestoreBegun
	IdentitiesRestored
	QueuesFilled
	RestoreEnded
	// TurnHeld begins or renews the turn whose id is BackupNote.Backup, and TurnEnded ends it.
	TurnHeld
	TurnEnded
	// BackupWritten records the ID of a dated backup before it is marked as good.
	BackupWritten
	// BackupsInspected records BackupNote.Report.
	BackupsInspected
	// SeriesBegun makes the id of the current turn the new BackupTurns.Cluster.
	SeriesBegun
)

// NotedIdentitiesMax bounds BackupNote.Identities.
const NotedIdentitiesMax = 64

// BackupNote is a step of a backup, or of its restoration.
type BackupNote struct {
	Step   BackupStep
	Backup uint64
	// AgeMs is how long ago the backup began (BackupMade, BackupsInspected).
	AgeMs int64
	// Identities are the backup's identities from index From on, with owners before what belongs to them.
	From       int
	Identities []*Identity
	// Filled takes the place of Backups.Filled.
	Filled []byte
	// IfVersion is the BackupTurns.Version at which a turn may begin. Place is recorded unless it is zero.
	IfVersion uint64
	Place     BackupPlace
	// Report is the result of an inspection. Lost says that a backup of the machine's previous report has vanished.
	Report BackupReport
	Lost   bool
	// Fingerprints become WrittenBackup.Fingerprints (BackupMade).
	Fingerprints []byte
}

// Fields implements msgpack.Record.
func (n *BackupNote) Fields(f *msgpack.Fields) {
	later := f.Begin(6, n.IfVersion != 0, n.Place != BackupPlace{}, n.Report != BackupReport{}, n.Lost,
		len(n.Fingerprints) > 0)
	msgpack.Number(f, &n.Step, uint64(SeriesBegun))
	f.Uint64(&n.Backup)
	f.Int64(&n.AgeMs)
	msgpack.Number(f, &n.From, math.MaxInt32)
	msgpack.Pointers(f, &n.Identities, NotedIdentitiesMax)
	f.Bytes(&n.Filled, filledBytesMax)
	if later > 0 {
		f.Uint64(&n.IfVersion)
	}
	if later > 1 {
		f.Record(&n.Place)
	}
	if later > 2 {
		f.Record(&n.Report)
	}
	if later > 3 {
		f.Bool(&n.Lost)
	}
	if later > 4 {
		f.Bytes(&n.Fingerprints, fingerprintsBytesMax)
	}
}

func (n *BackupNote) validate() error {
	if n.Step < BackupMade || n.Backup == 0 || n.AgeMs < 0 || len(n.Filled) > filledBytesMax ||
		len(n.Identities) > NotedIdentitiesMax {
		return fmt.Errorf("step %d of backup %d, which is %d ms old, with %d identities and %d queues", n.Step, n.Backup,
			n.AgeMs, len(n.Identities), 8*len(n.Filled))
	}
	if len(n.Fingerprints) > fingerprintsBytesMax {
		return fmt.Errorf("the fingerprints of backup %d have %d bytes", n.Backup, len(n.Fingerprints))
	}
	for _, i := range n.Identities {
		if err := i.IdentityID.validate(); err != nil {
			return err
		}
	}
	return nil
}

func (c *Catalog) noteBackup(n *BackupNote) *Result {
	b := &c.backups
	switch {
	case n.Step == BackupWritten:
		b.noteWritten(n.Backup)
		return &Result{}
	case n.Step == BackupsInspected:
		b.noteReport(n, c.nowMs)
		return &Result{}
	case n.Step == SeriesBegun:
		return b.beginSeries(n.Backup)
	case n.Step >= TurnHeld:
		return b.Turns.note(n)
	case n.Step == BackupMade:
		b.LatestMs = max(b.LatestMs, c.nowMs-n.AgeMs)
		if c.Level >= feature.BackupReports { // the command of an earlier release sends no BackupWritten
			b.noteWritten(n.Backup)
			b.noteFingerprints(n.Backup, n.Fingerprints)
		}
	case n.Step == RestoreBegun:
		if b.Restored != n.Backup {
			b.Identities = 0
		}
		if c.Level >= feature.DatedBackups {
			b.LatestMs = 0 // the backups so far lack the restored queues
		}
		b.voidReports("its backups are from before the restore into this cluster")
		b.Restored, b.RestoredMs, b.Filled, b.Unfinished = n.Backup, c.nowMs, nil, true
	case b.Restored != n.Backup || n.Step == IdentitiesRestored && n.From > b.Identities:
		return refused(Conflict, "another restoration has begun")
	case n.Step == QueuesFilled:
		b.Filled = n.Filled
	case n.Step == RestoreEnded:
		b.Unfinished = false
		b.Turns.Places = nil // the backups so far lack the restored queues, so the next backup is due
	default:
		if c.identities.changes.Len()+len(n.Identities) > 2*IdentitiesMax {
			return refused(LimitReached, "the catalog has too many accounts, users and keys")
		}
		for _, i := range n.Identities[min(b.Identities-n.From, len(n.Identities)):] {
			c.restoreIdentity(*i)
			b.Identities++
		}
	}
	c.nextVersion()
	return &Result{}
}

// restoreIdentity stores an identity of a backup in place of the one with its name. The limit of active keys does not
// apply, because the operator's key from the first start counts too. What is disabled here stays so, and keys of a user
// who is not here, or that another user has, stay away.
func (c *Catalog) restoreIdentity(next Identity) {
	known, exists := c.Identity(next.IdentityID)
	_, owned := c.Identity(next.owner())
	switch {
	case exists:
		next.Disabled = next.Disabled || known.Disabled
		c.identities.remove(known)
	case !owned && next.IdentityID != next.owner(), next.Key != "" && c.identities.byKey.Has(&next):
		return
	}
	if next.Role() != "" {
		// Sessions may have been revoked after the backup, and begun again. But not once in each millisecond since 1970.
		next.Trust.Epoch = max(next.Trust.Epoch+1, uint64(c.nowMs))
	}
	next.Version, next.DeletedMs = c.nextVersion(), 0
	c.identities.add(&next)
}

func (e *Event) describeBackup(n *BackupNote) {
	e.Account = operatorsAccount
	e.Name = [...]string{BackupMade: "CreateBackup", RestoreBegun: "RestoreBackup",
		IdentitiesRestored: "RestoreIdentities", QueuesFilled: "RestoreMessages", RestoreEnded: "EndRestore"}[n.Step]
	e.set("backup", strconv.FormatUint(n.Backup, 10))
	for i, some := range slices.Collect(slices.Chunk(n.Identities, identitiesInAValue)) {
		names := make([]string, len(some))
		for i := range some {
			names[i] = some[i].String()
		}
		e.set("identities."+strconv.Itoa(i+1), strings.Join(names, ", "))
	}
}

// identitiesInAValue is how many names of identities fit in changedBytesMax.
const identitiesInAValue = 7
