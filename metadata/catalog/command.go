package catalog

import (
	"errors"
	"fmt"
	"math"

	"chasqui/node/msgpack"
)

// This file defines the commands of the catalog, which are the payload of its Raft log: their kinds, fields, validation
// and encoding. kinds.go maps each kind to the function that executes it.
//
// A slot is a Raft group of backend hosts that stores partitions of many queues. A cell is a group of backend hosts
// with its own slots.

// The format version is the first field of every encoded command.
const (
	oldestCommandVersion = 1 // has no Deletion and no IfVersion; it is still read, but never written
	plainCommandVersion  = 2 // for commands without an Actor
	actorCommandVersion  = 3 // for commands with an Actor
)

// RequestID identifies one write of a client, and stays the same in all retries. The result of a command with the zero
// ID is not cached.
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
	// KindSetIdentity creates or changes an account, a user or an access key. KindDeleteIdentity deletes one.
	KindSetIdentity    Kind = 9
	KindDeleteIdentity Kind = 10
	// KindSetDataKey stores an account's key for encrypting messages, unless it has one, or replaces the wrapped key.
	KindSetDataKey Kind = 11
	// KindInviteHost creates an invitation for a new host or operator. KindJoinHost redeems the invitation, and records
	// the key of the invitee. KindRevokeHost revokes a key permanently.
	KindInviteHost Kind = 12
	KindJoinHost   Kind = 13
	KindRevokeHost Kind = 14
	// KindBeginChange starts a membership change that adds a replica to a slot. KindSettleSlot ends the change, and
	// records the members that the slot's Raft group then has.
	KindBeginChange Kind = 20
	KindSettleSlot  Kind = 21
	// KindSetHostState marks a backend host as drained, leaving, removed, or serving again.
	KindSetHostState Kind = 22
	// KindSetVIPs replaces the list of virtual IPs.
	KindSetVIPs Kind = 24
	// KindBeginMigration starts to move a partition to another slot. KindEndMigration completes or aborts the move.
	KindBeginMigration Kind = 25
	KindEndMigration   Kind = 26
	// KindGrowQueue adds a partition to a queue.
	KindGrowQueue Kind = 27
	// KindRegisterCell records a cell and the hosts that manage it. KindChangeCell opens, closes, evacuates, removes or
	// grows a cell.
	KindRegisterCell Kind = 28
	KindChangeCell   Kind = 29
	// KindNoteBackup records the progress of a backup or a restore. KindImportQueue is KindCreateQueue for a queue from a
	// backup. KindFinishImport is KindSetAttributes that also opens the imported queue to clients.
	KindNoteBackup   Kind = 30
	KindImportQueue  Kind = 31
	KindFinishImport Kind = 32
	// KindNoteRemoval only writes an audit event, which says that an operator has removed a message from a queue.
	KindNoteRemoval Kind = 33
	// KindTimeJump extends the restore windows of deleted queues after the time of a single machine has jumped ahead.
	KindTimeJump Kind = 34
	// KindNoteKeyUses records what access keys were used for.
	KindNoteKeyUses Kind = 35
)

// Command is one change of the catalog. Only the fields that its Kind needs are set. The comments name these kinds
// without the prefix Kind.
type Command struct {
	RequestID RequestID
	Kind      Kind
	// Account and Name identify the queue in commands about a queue. Only BeginMigration and GrowQueue use the names in
	// Migration instead.
	Account, Name string
	// Patch has the attributes that the request sets. CreateQueue applies them to the defaults, and SetAttributes to the
	// queue's current attributes.
	Patch Patch
	// RemoveTags are removed, then Tags are set. CreateQueue uses Tags only.
	Tags       map[string]string
	RemoveTags []string
	// IfVersion makes a command conditional, like compare-and-swap. Its meaning depends on the kind:
	//   - SetAttributes and FinishImport fail with Conflict if the record has another version. 0 means no condition.
	//   - MarkPurged undoes the purge that was recorded in this version. With 0 it records a new purge.
	//   - SetIdentity and SetDataKey replace the record that has this version. With 0 they create a record.
	//   - SetVIPs replaces the list if the list has this version.
	IfVersion uint64
	// ReceiptKey is the secret that authenticates the receipt handles of a new queue (CreateQueue). It is part of the
	// command because Apply cannot use random numbers.
	ReceiptKey [32]byte
	// CooldownMs is how long after a deletion the name cannot be reused (CreateQueue), or how long after a purge another
	// purge is rejected (MarkPurged). It is at most TombstoneKeep. 0 disables the cooldown.
	//
	// In SetIdentity, it is how long after their expiry the other keys of the owner are kept, without a limit.
	CooldownMs int64
	// Host is the host to register (RegisterHost).
	Host Host
	// Assignment says which hosts hold each slot (AssignSlots). If Ring is set, the same command also spreads the queue
	// records over shards, which is possible because no queues exist yet.
	Assignment Assignment
	Ring       *Ring
	// Deletion says how to delete a queue (DeleteQueue), or which deletion to undo (RestoreQueue).
	Deletion Deletion
	// Processes are the running processes of backend hosts, at most HostsMax (NoteProcesses).
	Processes []Process
	// Identity is the record that SetIdentity stores. The catalog sets its version and times. DeleteIdentity uses only its
	// IdentityID.
	Identity Identity
	// Actor says who requested the change. A command without an Actor leaves no audit event. Such a command comes from the
	// metadata service itself, or from a release that had no audit trail.
	Actor *Actor
	// LoggedUpTo tells the catalog that all audit events up to this number have been written to a server log. It is
	// encoded only together with an Actor.
	LoggedUpTo uint64
	// DataKey is the record that SetDataKey stores. The catalog sets its ID, version and time.
	DataKey DataKey
	// HostKeys[0] is the host that is invited, joins or is revoked (InviteHost, JoinHost, RevokeHost). The other elements
	// are the keys that are configured in pin files (the lists of trusted keys on the hosts).
	HostKeys []HostKey
	// VIPs is the list that SetVIPs stores. The catalog sets its version.
	VIPs VIPs
	// Change is a membership change of a slot (BeginChange, SettleSlot).
	Change SlotChange
	// HostState has the ID of a host and its next state (SetHostState). The catalog sets the other fields.
	HostState HostState
	// Migration is used by three kinds:
	//   - BeginMigration: the queue, the partition and its destination slot.
	//   - EndMigration: the ID of the migration, and whether it has succeeded.
	//   - GrowQueue: the queue, and either the partition to split or the slot for the new partition.
	Migration Migration
	// Cell is the cell to register (RegisterCell). The catalog sets FirstSlot and State.
	Cell Cell
	// CellChange is the new state or size of a cell (ChangeCell).
	CellChange CellChange
	// Note is the step that NoteBackup records. Imported has the fields of a queue from a backup, apart from its
	// attributes and tags (ImportQueue).
	Note     BackupNote
	Imported ImportedFields
	// Removal is the message that was removed (NoteRemoval).
	Removal Removal
	// JumpMs is by how much the replicated time has jumped ahead (TimeJump).
	JumpMs int64
	// KeyUses are the uses that a frontend reports (NoteKeyUses).
	KeyUses []KeyUse
}

// withdrawsPurge reports whether a KindMarkPurged undoes the record of a purge that has failed.
func (c *Command) withdrawsPurge() bool { return c.IfVersion != 0 }

// replacesRecord reports whether a KindSetIdentity or KindSetDataKey replaces a record, instead of creating one.
func (c *Command) replacesRecord() bool { return c.IfVersion != 0 }

const (
	// commandFields is the number of fields that all kinds share. Some commands have one further field, which is specific
	// to their kind: the kinds from KindNoteProcesses on, and KindAssignSlots if it has a Ring.
	commandFields = 14
	// actorFields is the number of additional fields in a command with an Actor: Actor and LoggedUpTo.
	actorFields = 2
	// oldestCommandFields is the number of fields in oldestCommandVersion.
	oldestCommandFields = 12
)

// Level returns the lowest feature level (the protocol version on which all hosts agree) at which every host can read
// the command, or 0 if every level at which this binary serves will do. The command must not be proposed while the
// catalog has a lower level. A new field of a command needs a case here until its level is released.
func (c *Command) Level() int {
	ofAttributes, _ := c.Patch.Level()
	return max(kinds[c.Kind].level, ofAttributes)
}

// Queue returns the account and the name of the queue that the command is about. ok is false if the command is not
// about a queue.
func (c *Command) Queue() (account, name string, ok bool) {
	queueOf := kinds[c.Kind].queue
	if queueOf == nil {
		return "", "", false
	}
	account, name = queueOf(c)
	return account, name, true
}

// Encode returns the command's bytes. The command must be valid.
func (c *Command) Encode() []byte { return msgpack.Encode(c) }

// DecodeCommand decodes and validates a command that Encode has written.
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
	// Only the records of topics and subscriptions can have longer names than SQS allows.
	nameTooLong := len(c.Name) > NameBytesMax || (len(c.Name) > queueNameMax && !BelongsToTopic(c.Name))
	canBeConditional := c.Kind == KindSetAttributes || c.Kind == KindMarkPurged || c.Kind == KindFinishImport
	switch {
	case c.Account == "" || len(c.Account) > AccountBytesMax:
		return fmt.Errorf("account of %d bytes, must have 1 to %d", len(c.Account), AccountBytesMax)
	case c.Name == "" || nameTooLong:
		return fmt.Errorf("queue name of %d bytes, must have 1 to %d", len(c.Name), queueNameMax)
	case len(c.RemoveTags) > TagsMax:
		return fmt.Errorf("%d tags to remove, at most %d", len(c.RemoveTags), TagsMax)
	case c.CooldownMs < 0 || c.CooldownMs > TombstoneKeep.Milliseconds():
		return fmt.Errorf("cool-down of %d ms, must be 0 to %d", c.CooldownMs, TombstoneKeep.Milliseconds())
	case c.IfVersion != 0 && !canBeConditional:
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

// Fields encodes or decodes the command. The encoding has the format version, the fields that all kinds share, at most
// one field that is specific to the kind, and the Actor if there is one. A shared field that the kind does not use
// takes a byte or two.
func (c *Command) Fields(f *msgpack.Fields) {
	version, count := c.headerFields(f)

	// The shared fields. f.When encodes a record only if its condition holds, and otherwise an empty placeholder.
	f.Number(&c.Kind, math.MaxUint8)
	f.Fixed(c.RequestID[:])
	f.String(&c.Account, AccountBytesMax)
	f.String(&c.Name, NameBytesMax)
	f.Record(&c.Patch)
	stringMap(f, &c.Tags, TagsMax, tagKeyBytesMax, tagValueBytesMax)
	f.Strings(&c.RemoveTags, TagsMax, tagKeyBytesMax)
	f.When(c.Kind == KindCreateQueue || c.Kind == KindImportQueue, (*receiptKey)(&c.ReceiptKey))
	f.Int64(&c.CooldownMs)
	f.When(c.Kind == KindRegisterHost, &c.Host)
	f.Record(&c.Assignment)
	if version == oldestCommandVersion {
		return
	}
	f.When(c.Kind == KindDeleteQueue || c.Kind == KindRestoreQueue, &c.Deletion)
	f.Uint64(&c.IfVersion)

	// The field that is specific to the kind.
	hasActor := version == actorCommandVersion
	if hasActor {
		count -= actorFields
	}
	// The specific field of AssignSlots is the Ring, which is optional. Only the count shows whether it is present.
	if f.Reads() && c.Kind == KindAssignSlots && count > commandFields {
		c.Ring = new(Ring)
	}
	if count != c.fieldCount() {
		f.Fail(errors.New("command has fields of another kind"))
	}
	if field := kinds[c.Kind].field; field != nil {
		field(f, c)
	}

	if hasActor {
		f.Pointer(&c.Actor)
		f.Uint64(&c.LoggedUpTo)
	}
}

// headerFields encodes or decodes the format version and the total number of fields, and returns them.
func (c *Command) headerFields(f *msgpack.Fields) (version uint64, count int) {
	// These are the values to encode. When decoding, f replaces them.
	version = plainCommandVersion
	count = c.fieldCount()
	if c.Actor != nil {
		version = actorCommandVersion
		count += actorFields
	}
	const countMax = commandFields + 1 + actorFields // the 1 is the field that is specific to the kind
	count = f.Len(count, countMax)
	f.Uint64(&version)

	countIsValid := count >= commandFields
	if version == oldestCommandVersion {
		countIsValid = count == oldestCommandFields
	}
	switch {
	case version < oldestCommandVersion || version > actorCommandVersion:
		f.Fail(fmt.Errorf("command has version %d, this program reads versions %d to %d", version, oldestCommandVersion,
			actorCommandVersion))
	case !countIsValid:
		f.Fail(fmt.Errorf("command of version %d has %d fields", version, count))
	}
	return version, count
}

// fieldCount returns the number of encoded fields, not counting those that come with an Actor.
func (c *Command) fieldCount() int {
	if c.Kind >= KindNoteProcesses || c.Ring != nil {
		return commandFields + 1
	}
	return commandFields
}

// receiptKey encodes Command.ReceiptKey as a byte string.
type receiptKey [32]byte

// Fields implements msgpack.Record.
func (k *receiptKey) Fields(f *msgpack.Fields) { f.Fixed(k[:]) }
