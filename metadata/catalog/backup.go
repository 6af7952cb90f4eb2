package catalog

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"chasqui/node/msgpack"
)

// This file records the progress of backups and restores. Package backend/backup does the work, and reports each step
// in a BackupNote. The records let operators see the age of the latest backup, and let an interrupted restore continue
// where it stopped.
//
// An identity is an account, a user or an access key. A dated backup is one of a rotating series in a destination (a
// directory or an object store). Only the machine that holds a lease, called a turn, may make one.

// Backups is the catalog's state about backups and restores. Times are in milliseconds since 1970.
type Backups struct {
	// LatestMs is when the latest complete backup began, or 0 if there is none. Each inspection of a destination
	// recomputes it from the backups that were actually found.
	LatestMs int64
	// RestoredID is the ID of the backup that was restored into this cluster, or 0. RestoredMs is when that restore began.
	RestoredID uint64
	RestoredMs int64
	// RestoredIdentityCount is how many identities of that backup have been restored. None is restored twice, so a
	// repeated restore does not bring back a key that was revoked in the meantime.
	RestoredIdentityCount int
	// FilledQueues is a bitmap with one bit for each queue of that backup. The bit is set once the queue has all its
	// messages.
	FilledQueues []byte
	// Restoring is true until the restore ends. Some of its queues may still be closed to clients.
	Restoring bool
	// Turns is the lease for dated backups, with the times of the latest backups in each destination.
	Turns BackupTurns
	// Written has the latest backups that this cluster has made, and Reports the results of inspections of the
	// destinations. In both lists the newest entry is first.
	Written []WrittenBackup
	Reports []BackupReport
	// Keyring says which copies of the keyring exist.
	Keyring KeyringCopies
}

func (b *Backups) isEmpty() bool {
	hasBackups := b.LatestMs != 0 || len(b.Written) > 0 || len(b.Reports) > 0
	hasRestore := b.RestoredID != 0
	hasTurns := b.Turns.Version != 0
	return !hasBackups && !hasRestore && !hasTurns && b.Keyring.isEmpty()
}

// filledBytesMax bounds Backups.FilledQueues. It has bits for four million queues, because a sharded catalog can have
// more than QueuesMax.
const filledBytesMax = 512 << 10

// Fields implements msgpack.Record.
func (b *Backups) Fields(f *msgpack.Fields) {
	optional := f.Begin(6, b.Turns.Version != 0, len(b.Written) > 0, len(b.Reports) > 0, !b.Keyring.isEmpty())
	f.Int64(&b.LatestMs)
	f.Uint64(&b.RestoredID)
	f.Int64(&b.RestoredMs)
	f.Number(&b.RestoredIdentityCount, math.MaxInt32)
	f.Bytes(&b.FilledQueues, filledBytesMax)
	f.Bool(&b.Restoring)
	if optional > 0 {
		f.Record(&b.Turns)
	}
	if optional > 1 {
		f.Records(&b.Written, writtenBackupsMax)
	}
	if optional > 2 {
		f.Records(&b.Reports, BackupReportsMax)
	}
	if optional > 3 {
		f.Record(&b.Keyring)
	}
}

// Backups returns the state about backups and restores. Its slices must not be changed.
func (c *Catalog) Backups() Backups { return c.backups }

// BackupStep is the type of a BackupNote. The numbers are part of the command format.
type BackupStep uint8

// The steps.
const (
	// BackupMade records a complete backup.
	BackupMade BackupStep = iota + 1
	// RestoreBegun, IdentitiesRestored, QueuesFilled and RestoreEnded are the steps of a restore.
	RestoreBegun
	IdentitiesRestored
	QueuesFilled
	RestoreEnded
	// TurnHeld acquires or renews a turn, and TurnEnded releases it.
	TurnHeld
	TurnEnded
	// BackupWritten records the ID of a dated backup. It is sent before the backup is marked as good in its destination.
	BackupWritten
	// BackupsInspected records BackupNote.Report.
	BackupsInspected
	// SeriesBegun starts a new series of dated backups: the ID of the current turn becomes the ID of the series
	// (BackupTurns.SeriesID).
	SeriesBegun
	// PassphraseChanged, KeyringExported and KeyActivated change Backups.Keyring. They belong to no backup.
	PassphraseChanged
	KeyringExported
	KeyActivated
)

// NotedIdentitiesMax bounds BackupNote.Identities.
const NotedIdentitiesMax = 64

// BackupNote reports one step of a backup or a restore. Only the fields that the step needs are set.
type BackupNote struct {
	Step BackupStep
	// Backup is the ID of the backup. The steps TurnHeld, TurnEnded and SeriesBegun use the field for the ID of the turn:
	// see turnID.
	Backup uint64
	// AgeMs is how long ago the backup began (BackupMade, BackupsInspected).
	AgeMs int64
	// Identities is a batch of the backup's identities, and FirstIndex is the index of its first one in the backup
	// (IdentitiesRestored). An account comes before its users, and a user before its keys.
	FirstIndex int
	Identities []*Identity
	// FilledQueues replaces Backups.FilledQueues (QueuesFilled).
	FilledQueues []byte
	// IfVersion is the BackupTurns.Version that the sender has seen. A new turn begins only if that version is still
	// current (TurnHeld).
	IfVersion uint64
	// Destination has the new times of the latest backups in one destination, or is the zero value (TurnHeld, TurnEnded).
	Destination DestinationTimes
	// Report is the result of an inspection. Lost is true if a backup from the machine's previous report has vanished
	// (BackupsInspected).
	Report BackupReport
	Lost   bool
	// Fingerprints identify the encryption keys that the backup needs (BackupMade), or that the step is about
	// (KeyringExported, KeyActivated).
	Fingerprints []byte
	// CarriesKeyring is true if the backup has a copy of the keyring (BackupMade).
	CarriesKeyring bool
	// Passphrase is the change of the passphrase (PassphraseChanged).
	Passphrase PassphraseChange
}

// turnID returns the ID of the turn in the steps TurnHeld, TurnEnded and SeriesBegun.
func (n *BackupNote) turnID() uint64 { return n.Backup }

// Fields implements msgpack.Record.
func (n *BackupNote) Fields(f *msgpack.Fields) {
	optional := f.Begin(6, n.IfVersion != 0, n.Destination != DestinationTimes{}, n.Report != BackupReport{}, n.Lost,
		len(n.Fingerprints) > 0, n.CarriesKeyring, n.Step == PassphraseChanged)
	f.Number(&n.Step, uint64(KeyActivated))
	f.Uint64(&n.Backup)
	f.Int64(&n.AgeMs)
	f.Number(&n.FirstIndex, math.MaxInt32)
	f.Pointers(&n.Identities, NotedIdentitiesMax)
	f.Bytes(&n.FilledQueues, filledBytesMax)
	if optional > 0 {
		f.Uint64(&n.IfVersion)
	}
	if optional > 1 {
		f.Record(&n.Destination)
	}
	if optional > 2 {
		f.Record(&n.Report)
	}
	if optional > 3 {
		f.Bool(&n.Lost)
	}
	if optional > 4 {
		f.Bytes(&n.Fingerprints, fingerprintsBytesMax)
	}
	if optional > 5 {
		f.Bool(&n.CarriesKeyring)
	}
	if optional > 6 {
		f.Record(&n.Passphrase)
	}
}

// isAboutKeyring reports whether the note changes only Backups.Keyring.
func (n *BackupNote) isAboutKeyring() bool { return n.Step >= PassphraseChanged }

func (n *BackupNote) validate() error {
	malformed := n.Step < BackupMade || (n.Backup == 0 && !n.isAboutKeyring()) || n.AgeMs < 0
	tooLarge := len(n.FilledQueues) > filledBytesMax || len(n.Identities) > NotedIdentitiesMax || !n.Passphrase.fits()
	if malformed || tooLarge {
		return fmt.Errorf("step %d of backup %d, which is %d ms old, with %d identities and %d queues", n.Step, n.Backup,
			n.AgeMs, len(n.Identities), 8*len(n.FilledQueues))
	}
	hasPartialFingerprint := n.isAboutKeyring() && len(n.Fingerprints)%fingerprintBytes != 0
	if len(n.Fingerprints) > fingerprintsBytesMax || hasPartialFingerprint {
		return fmt.Errorf("the fingerprints of backup %d have %d bytes", n.Backup, len(n.Fingerprints))
	}
	for _, i := range n.Identities {
		if err := i.IdentityID.validate(); err != nil {
			return err
		}
	}
	return nil
}

// noteBackup executes KindNoteBackup. Only BackupMade, the steps of a restore and those about the keyring advance the
// catalog's version, and thus leave an audit event.
func (c *Catalog) noteBackup(n *BackupNote) *Result {
	b := &c.backups
	switch n.Step {
	case BackupWritten:
		b.noteWritten(n.Backup)
		return &Result{}
	case BackupsInspected:
		b.noteReport(n, c.nowMs)
		return &Result{}
	case SeriesBegun:
		return b.beginSeries(n.turnID(), c.old)
	case TurnHeld, TurnEnded:
		return b.Turns.applyNote(n)
	case BackupMade:
		b.LatestMs = max(b.LatestMs, c.nowMs-n.AgeMs)
		if !c.old.noBackupIDs {
			b.noteWritten(n.Backup) // the backup command of an earlier release sends no BackupWritten
			b.noteFingerprints(n.Backup, n.Fingerprints)
		}
		b.Keyring.InLatestBackup = n.CarriesKeyring
	case PassphraseChanged:
		if rejection := b.changePassphrase(&n.Passphrase); rejection != nil {
			return rejection
		}
	case KeyringExported:
		b.Keyring.noteExport(n.Fingerprints)
	case KeyActivated:
		b.Keyring.Active = n.Fingerprints
	case RestoreBegun:
		c.beginRestore(n.Backup)
	default: // a later step of a restore
		if rejection := c.continueRestore(n); rejection != nil {
			return rejection
		}
	}
	c.nextVersion()
	return &Result{}
}

// beginRestore starts, or starts again, the restore of the backup with an ID.
func (c *Catalog) beginRestore(id uint64) {
	b := &c.backups
	if b.RestoredID != id { // a repeated restore of the same backup keeps its count of identities
		b.RestoredIdentityCount = 0
	}
	if !c.old.restoreKeepsBackupTime {
		b.LatestMs = 0 // the backups so far lack the restored queues
	}
	b.invalidateReports(InvalidatedByRestore, c.old)
	b.RestoredID = id
	b.RestoredMs = c.nowMs
	b.FilledQueues = nil
	b.Restoring = true
}

// continueRestore applies IdentitiesRestored, QueuesFilled or RestoreEnded. It returns a rejection or nil. A batch of
// identities may overlap those that are already restored, but must not leave a gap after them.
func (c *Catalog) continueRestore(n *BackupNote) *Result {
	b := &c.backups
	// A restore sends its batches in order. So a gap means that the restore of another backup has reset the count.
	skipsIdentities := n.Step == IdentitiesRestored && n.FirstIndex > b.RestoredIdentityCount
	if b.RestoredID != n.Backup || skipsIdentities {
		return rejected(Conflict, "another restoration has begun")
	}
	switch n.Step {
	case IdentitiesRestored:
		// A restore has twice the normal limit, so a full backup fits even though this cluster already has some identities.
		if c.identities.changes.Len()+len(n.Identities) > 2*IdentitiesMax {
			return rejected(LimitReached, "the catalog has too many accounts, users and keys")
		}
		alreadyRestored := min(b.RestoredIdentityCount-n.FirstIndex, len(n.Identities))
		for _, i := range n.Identities[alreadyRestored:] {
			c.restoreIdentity(*i)
			b.RestoredIdentityCount++
		}
	case QueuesFilled:
		b.FilledQueues = n.FilledQueues
	case RestoreEnded:
		b.Restoring = false
		b.Turns.Destinations = nil // the backups so far lack the restored queues, so the next backup is due at once
	}
	return nil
}

// restoreIdentity stores an identity from a backup, replacing any identity with the same name. An identity that is
// disabled in this cluster stays disabled. A new identity is skipped if its owner is missing, or if it is an access key
// whose ID is taken.
//
// The limit of active keys is not checked, because it could keep a key from being restored. The operator already has a
// key from the new cluster's first start, and that key and the restored ones together may exceed the limit.
func (c *Catalog) restoreIdentity(next Identity) {
	if known, exists := c.Identity(next.IdentityID); exists {
		next.Disabled = next.Disabled || known.Disabled
		c.identities.remove(known)
	} else {
		_, ownerExists := c.Identity(next.owner())
		lacksOwner := !ownerExists && !next.isAccount()
		keyHasOtherOwner := next.Key != "" && c.identities.byKey.Has(&next)
		if lacksOwner || keyHasOtherOwner {
			return
		}
	}
	if next.Role() != "" {
		// Raising a role's epoch revokes its sessions. The new epoch must be above every epoch that the original cluster has
		// used. That cluster may have raised it several times after the backup, so adding 1 is not enough. The current time
		// in milliseconds is higher than any such epoch.
		next.Trust.Epoch = max(next.Trust.Epoch+1, uint64(c.nowMs))
	}
	next.Version = c.nextVersion()
	next.DeletedMs = 0
	c.identities.add(&next)
}

// backupEventNames has the name of the audit event for each step that leaves one.
var backupEventNames = [...]string{
	BackupMade:         "CreateBackup",
	RestoreBegun:       "RestoreBackup",
	IdentitiesRestored: "RestoreIdentities",
	QueuesFilled:       "RestoreMessages",
	RestoreEnded:       "EndRestore",
	PassphraseChanged:  "ChangeBackupPassphrase",
	KeyringExported:    "ExportKeyring",
	KeyActivated:       "ActivateKey",
}

// describeBackup fills in the audit event for a note.
func (e *Event) describeBackup(n *BackupNote) {
	e.Account = operatorsAccount
	e.Name = backupEventNames[n.Step]
	if n.isAboutKeyring() {
		return
	}
	e.set("backup", strconv.FormatUint(n.Backup, 10))
	for number, chunk := range slices.Collect(slices.Chunk(n.Identities, identitiesPerValue)) {
		names := make([]string, len(chunk))
		for i := range chunk {
			names[i] = chunk[i].String()
		}
		e.set("identities."+strconv.Itoa(number+1), strings.Join(names, ", "))
	}
}

// identitiesPerValue is how many names of identities fit in one value of an audit event (changedBytesMax).
const identitiesPerValue = 7
