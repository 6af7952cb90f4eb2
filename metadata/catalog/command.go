package catalog

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"chasqui/node/level/feature"
	"chasqui/node/msgpack"
)

// The version is the first field of every command. Version 1 can still be read. It had no Deletion and no IfVersion.
// Version 3 is for commands with an Actor.
const (
	oldestCommandVersion = 1
	plainCommandVersion  = 2
	commandVersion       = 3
)

// RequestID identifies one change of a client. It is the same whenever the client sends that change again. The zero
// id means that the result need not be remembered.
type RequestID [16]byte

// Kind says what a command does.
type Kind uint8

// The kinds of commands. The numbers are part of the command format.
const (
	KindCreateQueue   Kind = 1
	KindSetAttributes Kind = 2
	KindDeleteQueue   Kind = 3
	KindMarkPurged    Kind = 4
	KindRegisterHost  Kind = 5
	KindAssignSlots   Kind = 6
	KindRestoreQueue  Kind = 7
	KindNoteProcesses Kind = 8
	// KindSetIdentity makes an identity, or changes it. KindDeleteIdentity deletes one.
	KindSetIdentity    Kind = 9
	KindDeleteIdentity Kind = 10
	// KindSetDataKey stores a data key, unless there is one, or wraps one anew.
	KindSetDataKey Kind = 11
	// KindInviteHost lets a host or an operator join who is not known yet, KindJoinHost gives its key to the invitation,
	// and KindRevokeHost takes a key away forever.
	KindInviteHost Kind = 12
	KindJoinHost   Kind = 13
	KindRevokeHost Kind = 14
	// KindBeginChange decides that a slot gets another replica, and KindSettleSlot takes over the replicas that its group
	// has after that.
	KindBeginChange Kind = 20
	KindSettleSlot  Kind = 21
	// KindSetHostState drains a backend host, lets it leave, removes it, or undoes that.
	KindSetHostState Kind = 22
	// KindSetVIPs replaces the list of virtual IPs.
	KindSetVIPs Kind = 24
	// KindBeginMigration lets a partition of a queue go to another slot, and KindEndMigration says that it is there, or
	// that it stays.
	KindBeginMigration Kind = 25
	KindEndMigration   Kind = 26
	// KindGrowQueue gives a queue another partition.
	KindGrowQueue Kind = 27
	// KindRegisterCell notes a cell and its managers, and KindChangeCell decides whether it gets queues, keeps them, or is
	// removed.
	KindRegisterCell Kind = 28
	KindChangeCell   Kind = 29
	// KindNoteBackup notes that a backup was made, or how far its restoration is. KindImportQueue is KindCreateQueue for a
	// queue of a backup, and KindFinishImport is KindSetAttributes that also lets clients use the queue.
	KindNoteBackup   Kind = 30
	KindImportQueue  Kind = 31
	KindFinishImport Kind = 32
	// KindNoteRemoval only leaves an Event: an operator has taken a message out of a queue.
	KindNoteRemoval Kind = 33
)

// Command is one change of the catalog. Only the fields that Kind needs are set. The others are zero.
type Command struct {
	RequestID RequestID
	Kind      Kind
	// Account and Name name the queue (kinds 1 to 4, 7, and 31 to 33).
	Account, Name string
	// Patch has the given attributes. CreateQueue applies them to the defaults, and SetAttributes to the present
	// ones.
	Patch Patch
	// RemoveTags are removed, then Tags are set. CreateQueue uses Tags only.
	Tags       map[string]string
	RemoveTags []string
	// IfVersion, unless it is 0, makes SetAttributes answer Conflict if the record has another version. So a value
	// that was computed from a record is written back only if the record has not changed since. With IfVersion,
	// MarkPurged undoes the purge that was noted in this version. SetIdentity changes the record of this version, and
	// with 0 it makes one. SetDataKey does the same. SetVIPs replaces the list of this version.
	IfVersion uint64
	// ReceiptKey is the key of the new queue (CreateQueue). It comes with the command because Apply cannot use random
	// numbers.
	ReceiptKey [32]byte
	// CooldownMs is how long after a deletion the name cannot be used again (CreateQueue), or how long after a purge
	// the next one is refused (MarkPurged). It is at most TombstoneKeep. 0 switches the rule off.
	CooldownMs int64
	// Host is the host to register (RegisterHost).
	Host Host
	// Assignment says which hosts hold each slot (AssignSlots). With a Ring, the catalog gets shards at the same moment,
	// because there are no queues yet.
	Assignment Assignment
	Ring       *Ring
	// Deletion says how to delete a queue (DeleteQueue), or which deletion to undo (RestoreQueue).
	Deletion Deletion
	// Processes are the running processes of backend hosts, at most HostsMax (NoteProcesses).
	Processes []Process
	// Identity is the record that SetIdentity stores. The catalog sets its version and times. DeleteIdentity uses
	// only the id.
	Identity Identity
	// Actor says who wants the change. A change without one leaves no Event: it is the service's own, or comes from a
	// program that did not keep events yet.
	Actor *Actor
	// Logged says that all events up to this number have been logged. It comes with an Actor only.
	Logged uint64
	// DataKey is the record that SetDataKey stores. The catalog sets its id, version and time.
	DataKey DataKey
	// HostKeys begins with the host that is invited, joins or is revoked. Then come those that the files of pins name.
	HostKeys []HostKey
	// VIPs is the list that SetVIPs stores. The catalog sets its version.
	VIPs VIPs
	// Change is about the replicas of a slot (BeginChange, SettleSlot).
	Change SlotChange
	// HostState names a host and its next state. The catalog sets the rest.
	HostState HostState
	// Migration says what shall go where (BeginMigration), how the migration with its number ends (EndMigration), or from
	// which partition another one is split, and in which slot that of a plain queue shall be (GrowQueue).
	Migration Migration
	// Cell is the cell to register. The catalog sets First and State.
	Cell Cell
	// CellChange is what is decided about a cell (ChangeCell).
	CellChange CellChange
	// Note is the step that NoteBackup records. Imported holds the other fields of the queue of ImportQueue, besides
	// attributes and tags.
	Note     BackupNote
	Imported ImportedFields
	// Removal is what NoteRemoval records.
	Removal Removal
}

const (
	// commandFields is how many fields a command has. The kinds from NoteProcesses on have one more, and an Actor comes
	// with another two.
	commandFields       = 14
	actorFields         = 2
	oldestCommandFields = 12
)

// Level is the least level of the catalog (package level) at which all hosts can read the command. It must not be
// proposed before.
func (c *Command) Level() int {
	level := 0
	for _, name := range c.Patch.Given {
		if f := attributeNamed(name); f != nil {
			level = max(level, f.level)
		}
	}
	switch {
	case len(c.Note.Fingerprints) > 0:
		return feature.BackupFingerprints
	case c.Note.Step >= BackupWritten:
		return feature.BackupReports
	case c.Note.Step >= TurnHeld:
		return feature.DatedBackups
	case c.Change.Second != Replica{}:
		return feature.Newcomers
	case c.Kind == KindNoteRemoval:
		return feature.Removals
	case c.Identity.Caps.Any(), slices.ContainsFunc(c.Note.Identities, func(i *Identity) bool { return i.Caps.Any() }):
		return feature.Caps
	case c.Imported.ExtensionMs != 0:
		return max(level, feature.RetentionExtensions)
	case c.Kind >= KindNoteBackup:
		return max(level, feature.CatalogBackups)
	case level > 0:
		return level
	case c.Ring != nil:
		return feature.Shards
	case c.Identity.Role() != "":
		return feature.Roles
	case len(c.HostKeys) > 0 && len(c.HostKeys[0].Earlier) > 0:
		return feature.IdempotentHostCommands
	case c.CellChange.grows():
		return feature.CellGrowth
	case c.Kind == KindRegisterCell || c.Kind == KindChangeCell || c.Migration.To >= SlotsMax:
		return feature.Cells
	case c.Kind == KindBeginMigration || c.Kind == KindEndMigration || c.Kind == KindGrowQueue:
		return feature.Migration
	}
	return 1
}

// Queue returns the account and the name of the queue that the command is about. ok is false if it is about something
// else.
func (c *Command) Queue() (account, name string, ok bool) {
	switch c.Kind {
	case KindCreateQueue, KindSetAttributes, KindDeleteQueue, KindMarkPurged, KindRestoreQueue, KindImportQueue,
		KindFinishImport, KindNoteRemoval:
		return c.Account, c.Name, true
	case KindBeginMigration, KindGrowQueue:
		return c.Migration.Account, c.Migration.Name, true
	}
	return "", "", false
}

// Encode returns the command's bytes. The command must be valid.
func (c *Command) Encode() []byte { return msgpack.Encode(c) }

// DecodeCommand reads and validates what Encode wrote.
func DecodeCommand(b []byte) (*Command, error) {
	c := new(Command)
	if err := msgpack.Decode(b, c); err != nil {
		return nil, fmt.Errorf("decode catalog command: %w", err)
	}
	if err := c.Validate(); err != nil {
		return nil, err
	}
	return c, nil
}

// Validate returns an error if the command is invalid in every state of the catalog.
func (c *Command) Validate() error {
	if c.Actor != nil {
		if err := c.Actor.validate(); err != nil {
			return err
		}
	}
	kind, known := kinds[c.Kind]
	switch {
	case !known:
		return fmt.Errorf("unknown kind of catalog command: %d", c.Kind)
	case kind.validate == nil:
		return nil
	}
	return kind.validate(c)
}

func (c *Command) validateQueue() error {
	switch {
	case c.Account == "" || len(c.Account) > AccountBytesMax:
		return fmt.Errorf("account of %d bytes, must have 1 to %d", len(c.Account), AccountBytesMax)
	case c.Name == "" || len(c.Name) > NameBytesMax || len(c.Name) > queueNameMax && !BelongsToTopic(c.Name):
		return fmt.Errorf("queue name of %d bytes, must have 1 to %d", len(c.Name), queueNameMax)
	case len(c.RemoveTags) > TagsMax:
		return fmt.Errorf("%d tags to remove, at most %d", len(c.RemoveTags), TagsMax)
	case c.CooldownMs < 0 || c.CooldownMs > TombstoneKeep.Milliseconds():
		return fmt.Errorf("cool-down of %d ms, must be 0 to %d", c.CooldownMs, TombstoneKeep.Milliseconds())
	case c.IfVersion != 0 && c.Kind != KindSetAttributes && c.Kind != KindMarkPurged && c.Kind != KindFinishImport:
		return fmt.Errorf("command kind %d depends on version %d, which only a change of attributes and a purge can",
			c.Kind, c.IfVersion)
	}
	if err := c.Deletion.validate(); err != nil {
		return err
	}
	if err := validateTags(c.Tags); err != nil {
		return err
	}
	for _, key := range c.RemoveTags {
		if len(key) > tagKeyBytesMax {
			return fmt.Errorf("tag to remove with a key of %d bytes, at most %d", len(key), tagKeyBytesMax)
		}
	}
	return c.Patch.Validate()
}

func validateTags(tags map[string]string) error {
	if len(tags) > TagsMax {
		return fmt.Errorf("%d tags, at most %d", len(tags), TagsMax)
	}
	for key, value := range tags {
		if len(key) > tagKeyBytesMax || len(value) > tagValueBytesMax {
			return fmt.Errorf("tag with a key of %d and a value of %d bytes, at most %d and %d",
				len(key), len(value), tagKeyBytesMax, tagValueBytesMax)
		}
	}
	return nil
}

func (h *Host) validate() error {
	switch {
	case h.ID == "" || len(h.ID) > HostIDBytesMax:
		return fmt.Errorf("host id of %d bytes, must have 1 to %d", len(h.ID), HostIDBytesMax)
	case h.Incarnation == 0:
		return fmt.Errorf("host %s: incarnation must not be 0", h.ID)
	case h.Address == "" || len(h.Address) > AddressBytesMax:
		return fmt.Errorf("host %s: address of %d bytes, must have 1 to %d", h.ID, len(h.Address), AddressBytesMax)
	case h.RejoinMs < 0:
		return fmt.Errorf("host %s: data folder made at %d ms, must not be before 1970", h.ID, h.RejoinMs)
	case len(h.Zone) > ZoneBytesMax:
		return fmt.Errorf("host %s: zone of %d bytes, at most %d", h.ID, len(h.Zone), ZoneBytesMax)
	}
	return nil
}

func (a Assignment) validate() error {
	own := 0
	for slot, members := range a {
		if len(members) == 0 && slot < len(a)-1 {
			continue // another cell has it
		}
		own++
		if len(members) < 1 || len(members) > ReplicasMax {
			return fmt.Errorf("slot %d has %d hosts, must be 1 to %d", slot, len(members), ReplicasMax)
		}
		seen := make(map[string]bool, len(members))
		for _, id := range members {
			if id == "" || seen[id] {
				return fmt.Errorf("slot %d: host id %q is empty or given twice", slot, id)
			}
			seen[id] = true
		}
	}
	if own < 1 || own > SlotsMax {
		return fmt.Errorf("assignment of %d slots, must be 1 to %d", own, SlotsMax)
	}
	return nil
}

// Fields are the version and all fields. Fields that the kind does not use take a byte or two each.
func (c *Command) Fields(f *msgpack.Fields) {
	version, fields := uint64(plainCommandVersion), c.fields()
	if c.Actor != nil {
		version, fields = commandVersion, fields+actorFields
	}
	fields = f.Len(fields, commandFields+1+actorFields)
	switch f.Uint64(&version); {
	case version < oldestCommandVersion || version > commandVersion:
		f.Fail(fmt.Errorf("command has version %d, this program reads versions %d to %d", version, oldestCommandVersion,
			commandVersion))
	case version == oldestCommandVersion && fields != oldestCommandFields, version > oldestCommandVersion && fields <
		commandFields:
		f.Fail(fmt.Errorf("command of version %d has %d fields", version, fields))
	}
	msgpack.Number(f, &c.Kind, math.MaxUint8)
	f.Fixed(c.RequestID[:])
	f.String(&c.Account, AccountBytesMax)
	f.String(&c.Name, NameBytesMax)
	f.Record(&c.Patch)
	texts(f, &c.Tags, TagsMax, tagKeyBytesMax, tagValueBytesMax)
	msgpack.Strings(f, &c.RemoveTags, TagsMax, tagKeyBytesMax)
	f.When(c.Kind == KindCreateQueue || c.Kind == KindImportQueue, (*receiptKey)(&c.ReceiptKey))
	f.Int64(&c.CooldownMs)
	f.When(c.Kind == KindRegisterHost, &c.Host)
	f.Record(&c.Assignment)
	if version == oldestCommandVersion {
		return
	}
	f.When(c.Kind == KindDeleteQueue || c.Kind == KindRestoreQueue, &c.Deletion)
	f.Uint64(&c.IfVersion)
	if version == commandVersion {
		fields -= actorFields
	}
	if f.Reads() && c.Kind == KindAssignSlots && fields > commandFields {
		c.Ring = new(Ring)
	}
	if fields != c.fields() {
		f.Fail(errors.New("command has fields of another kind"))
	}
	if field := kinds[c.Kind].field; field != nil {
		field(f, c)
	}
	if version == commandVersion {
		msgpack.Pointer(f, &c.Actor)
		f.Uint64(&c.Logged)
	}
}

// fields returns how many fields the command has without an Actor.
func (c *Command) fields() int {
	if c.Kind >= KindNoteProcesses || c.Ring != nil {
		return commandFields + 1
	}
	return commandFields
}

// receiptKey is a key as a byte string.
type receiptKey [32]byte

// Fields implements msgpack.Record.
func (k *receiptKey) Fields(f *msgpack.Fields) { f.Fixed(k[:]) }
