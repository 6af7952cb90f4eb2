package catalog

import (
	"errors"
	"fmt"

	"chasqui/node/msgpack"
)

// This file is the table of all kinds of commands. For each Kind it says who may propose the command, and how it is
// encoded, validated and executed. A new kind needs a constant in command.go and a row here.

// Proposer says who may propose a kind of command.
type Proposer uint8

const (
	// ByService is for the commands that only the metadata hosts themselves propose.
	ByService Proposer = iota
	// ByOperator is for the commands that operators may send.
	ByOperator
	// ByFrontend is for the commands that frontends may send for their clients, and operators too.
	ByFrontend
)

// Proposer returns who may propose the command.
//
// If it were inlined, the table would make each caller's package compile the catalog's generic trees again.
//
//go:noinline
func (c *Command) Proposer() Proposer {
	kind := kinds[c.Kind]
	if kind.needsOperator != nil && kind.needsOperator(c) {
		return ByOperator
	}
	return kind.proposer
}

// kindSpec is one row of the table.
type kindSpec struct {
	proposer Proposer
	// needsOperator selects the commands of this kind that frontends may not send. It may be nil.
	needsOperator func(c *Command) bool
	// level is the level (package level) from which the kind may be proposed, or 0 if the last release has it.
	level int
	// queue returns the queue that the command is about, and so selects its shard. It is nil for the other commands.
	queue func(c *Command) (account, name string)
	// field encodes or decodes the one field of the command that is specific to the kind. In the encoding, it comes after
	// the fields that all kinds share. The function is nil if the kind has no such field.
	field func(f *msgpack.Fields, c *Command)
	// validate returns an error if the command is invalid in every state of the catalog. It is nil if the kind needs no
	// validation.
	validate func(c *Command) error
	// apply executes a valid command.
	apply func(s *Catalog, c *Command) *Result
}

var kinds = map[Kind]kindSpec{
	KindCreateQueue: {
		proposer: ByFrontend, queue: namedQueue,
		validate: (*Command).validateQueue, apply: (*Catalog).createQueue,
	},
	KindSetAttributes: {
		proposer: ByFrontend, queue: namedQueue,
		validate: (*Command).validateQueue, apply: (*Catalog).setAttributes,
	},
	KindDeleteQueue: {
		proposer: ByFrontend, needsOperator: isPrivilegedDeletion, queue: namedQueue,
		validate: (*Command).validateQueue, apply: (*Catalog).deleteQueue,
	},
	KindMarkPurged: {
		proposer: ByFrontend, queue: namedQueue,
		validate: (*Command).validateQueue, apply: (*Catalog).markPurged,
	},
	KindRestoreQueue: {
		proposer: ByFrontend, queue: namedQueue,
		validate: (*Command).validateQueue, apply: (*Catalog).restoreQueue,
	},
	KindRegisterHost: {
		validate: func(c *Command) error { return c.Host.validate() },
		apply:    func(s *Catalog, c *Command) *Result { return s.registerHost(c.Host) },
	},
	// The field of this kind is optional: Ring is set only if the catalog is split into shards.
	KindAssignSlots: {
		field: func(f *msgpack.Fields, c *Command) {
			if c.Ring != nil {
				f.Record(c.Ring)
			}
		},
		validate: func(c *Command) error {
			if c.Ring != nil {
				if err := c.Ring.validate(); err != nil {
					return err
				}
			}
			return c.Assignment.validate()
		},
		apply: func(s *Catalog, c *Command) *Result { return s.assignSlots(c.Assignment, c.Ring) },
	},
	KindNoteProcesses: {
		field: func(f *msgpack.Fields, c *Command) { f.Records(&c.Processes, HostsMax) },
		validate: func(c *Command) error {
			if len(c.Processes) > HostsMax {
				return fmt.Errorf("%d processes, at most %d", len(c.Processes), HostsMax)
			}
			return nil
		},
		apply: func(s *Catalog, c *Command) *Result { return s.noteProcesses(c.Processes) },
	},
	KindSetIdentity: {
		proposer: ByOperator,
		field:    identityField,
		validate: func(c *Command) error { return c.Identity.validate() },
		apply:    (*Catalog).setIdentity,
	},
	KindDeleteIdentity: {
		proposer: ByOperator,
		field:    identityField,
		validate: func(c *Command) error { return c.Identity.IdentityID.validate() },
		apply:    func(s *Catalog, c *Command) *Result { return s.deleteIdentity(c.Identity.IdentityID) },
	},
	KindSetDataKey: {
		proposer: ByFrontend, needsOperator: isExistingDataKey,
		field:    func(f *msgpack.Fields, c *Command) { f.Record(&c.DataKey) },
		validate: func(c *Command) error { return c.DataKey.validate() },
		apply:    (*Catalog).setDataKey,
	},
	KindInviteHost: {
		proposer: ByOperator,
		field:    hostKeysField, validate: (*Command).validateHostKeys, apply: (*Catalog).changeHostKeys,
	},
	KindJoinHost: {field: hostKeysField, validate: (*Command).validateHostKeys, apply: (*Catalog).changeHostKeys},
	KindRevokeHost: {
		proposer: ByOperator,
		field:    hostKeysField, validate: (*Command).validateHostKeys, apply: (*Catalog).changeHostKeys,
	},
	KindSetVIPs: {
		proposer: ByOperator,
		field:    func(f *msgpack.Fields, c *Command) { f.Record(&c.VIPs) },
		validate: func(c *Command) error { return c.VIPs.validate() },
		apply:    (*Catalog).setVIPs,
	},
	KindBeginChange: {field: changeField, validate: validateChange, apply: changeSlot},
	KindSettleSlot:  {field: changeField, validate: validateChange, apply: changeSlot},
	KindSetHostState: {
		proposer: ByOperator,
		field:    func(f *msgpack.Fields, c *Command) { f.Record(&c.HostState) },
		apply:    func(s *Catalog, c *Command) *Result { return s.setHostState(c.HostState.HostID, c.HostState.State) },
	},
	KindBeginMigration: {
		proposer: ByOperator, queue: migratingQueue,
		field: migrationField, validate: validateMigration,
		apply: func(s *Catalog, c *Command) *Result { return s.beginMigration(&c.Migration) },
	},
	KindGrowQueue: {
		proposer: ByOperator, queue: migratingQueue,
		field: migrationField, validate: validateMigration,
		apply: func(s *Catalog, c *Command) *Result { return s.growQueue(&c.Migration) },
	},
	KindEndMigration: {
		field: migrationField, validate: validateMigration,
		apply: func(s *Catalog, c *Command) *Result { return s.endMigrationByID(c.Migration.ID, c.Migration.Moved) },
	},
	KindRegisterCell: {
		field:    func(f *msgpack.Fields, c *Command) { f.Record(&c.Cell) },
		validate: func(c *Command) error { return c.Cell.validate() },
		apply:    func(s *Catalog, c *Command) *Result { return s.registerCell(&c.Cell) },
	},
	KindChangeCell: {
		proposer: ByOperator,
		field:    func(f *msgpack.Fields, c *Command) { f.Record(&c.CellChange) },
		apply:    func(s *Catalog, c *Command) *Result { return s.changeCell(&c.CellChange) },
	},
	KindNoteBackup: {
		proposer: ByOperator,
		field:    func(f *msgpack.Fields, c *Command) { f.Record(&c.Note) },
		validate: func(c *Command) error { return c.Note.validate() },
		apply:    func(s *Catalog, c *Command) *Result { return s.noteBackup(&c.Note) },
	},
	// An import restores a queue from a backup. It begins like a creation, and KindFinishImport ends it like a change of
	// attributes. createQueue and setAttributes tell the cases apart by the command's kind.
	KindImportQueue: {
		proposer: ByOperator, queue: namedQueue,
		field:    func(f *msgpack.Fields, c *Command) { f.Record(&c.Imported) },
		validate: (*Command).validateQueue, apply: (*Catalog).createQueue,
	},
	KindNoteRemoval: {
		proposer: ByFrontend, queue: namedQueue,
		field:    func(f *msgpack.Fields, c *Command) { f.Record(&c.Removal) },
		validate: (*Command).validateQueue, apply: (*Catalog).noteRemoval,
	},
	KindTimeJump: {
		field:    func(f *msgpack.Fields, c *Command) { f.Int64(&c.JumpMs) },
		validate: (*Command).validateTimeJump, apply: (*Catalog).extendRestoreWindows,
	},
	KindNoteKeyUses: {
		proposer: ByFrontend,
		field:    func(f *msgpack.Fields, c *Command) { f.Records(&c.KeyUses, NotedUsesMax) },
		validate: (*Command).validateKeyUses, apply: (*Catalog).noteKeyUses,
	},
	KindFinishImport: {
		proposer: ByOperator, queue: namedQueue,
		field:    noField,
		validate: (*Command).validateQueue, apply: (*Catalog).setAttributes,
	},
}

// noField encodes or decodes a nil placeholder. Kinds are numbered (command.go). The command format requires one
// kind-specific field in KindNoteProcesses and in every kind with a higher number, even if the kind has no data for it.
func noField(f *msgpack.Fields, _ *Command) {
	if !f.Nil() { // writes a nil, or reports whether it has read one
		f.Fail(errors.New("command has a field where its kind has none"))
	}
}

// isPrivilegedDeletion reports whether a deletion overrides the deletion protection, or cannot be undone. SNS topics
// and subscriptions, which are stored as queues, are always deleted finally, so a frontend may do that.
func isPrivilegedDeletion(c *Command) bool {
	topic, _ := ParseTopicRecord(c.Name) // "" for an ordinary queue
	isFinal := c.Deletion.RestoreMs == 0
	return c.Deletion.Force || (isFinal && topic == "")
}

// isExistingDataKey reports whether a command replaces a key, or brings one from a backup.
func isExistingDataKey(c *Command) bool { return c.replacesRecord() || c.DataKey.ID != 0 }

func namedQueue(c *Command) (account, name string)     { return c.Account, c.Name }
func migratingQueue(c *Command) (account, name string) { return c.Migration.Account, c.Migration.Name }

func identityField(f *msgpack.Fields, c *Command)  { f.Record(&c.Identity) }
func hostKeysField(f *msgpack.Fields, c *Command)  { f.Records(&c.HostKeys, HostKeysMax) }
func migrationField(f *msgpack.Fields, c *Command) { f.Record(&c.Migration) }
func validateMigration(c *Command) error           { return c.Migration.validate(c.Kind) }
func changeField(f *msgpack.Fields, c *Command)    { f.Record(&c.Change) }
func validateChange(c *Command) error              { return c.Change.validate(c.Kind) }
func changeSlot(s *Catalog, c *Command) *Result    { return s.changeSlot(c.Kind, &c.Change) }
