package catalog

import (
	"errors"
	"fmt"

	"chasqui/node/msgpack"
)

// This file is the dispatch table of the catalog. For each Kind of command it has the functions that encode, validate
// and execute the command. command.go describes the kinds.

// kindHandlers has the functions for one Kind of command.
type kindHandlers struct {
	// field encodes or decodes the one field of the command that is specific to the kind. In the encoding, it comes after
	// the fields that all kinds share. The function is nil if the kind has no such field.
	field func(f *msgpack.Fields, c *Command)
	// validate returns an error if the command is invalid in every state of the catalog. It is nil if the kind needs no
	// validation.
	validate func(c *Command) error
	// apply executes a valid command.
	apply func(s *Catalog, c *Command) *Result
}

var kinds = map[Kind]kindHandlers{
	KindCreateQueue:   {validate: (*Command).validateQueue, apply: (*Catalog).createQueue},
	KindSetAttributes: {validate: (*Command).validateQueue, apply: (*Catalog).setAttributes},
	KindDeleteQueue:   {validate: (*Command).validateQueue, apply: (*Catalog).deleteQueue},
	KindMarkPurged:    {validate: (*Command).validateQueue, apply: (*Catalog).markPurged},
	KindRestoreQueue:  {validate: (*Command).validateQueue, apply: (*Catalog).restoreQueue},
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
		field:    identityField,
		validate: func(c *Command) error { return c.Identity.validate() },
		apply:    (*Catalog).setIdentity,
	},
	KindDeleteIdentity: {
		field:    identityField,
		validate: func(c *Command) error { return c.Identity.IdentityID.validate() },
		apply:    func(s *Catalog, c *Command) *Result { return s.deleteIdentity(c.Identity.IdentityID) },
	},
	KindSetDataKey: {
		field:    func(f *msgpack.Fields, c *Command) { f.Record(&c.DataKey) },
		validate: func(c *Command) error { return c.DataKey.validate() },
		apply:    (*Catalog).setDataKey,
	},
	KindInviteHost: {field: hostKeysField, validate: (*Command).validateHostKeys, apply: (*Catalog).changeHostKeys},
	KindJoinHost:   {field: hostKeysField, validate: (*Command).validateHostKeys, apply: (*Catalog).changeHostKeys},
	KindRevokeHost: {field: hostKeysField, validate: (*Command).validateHostKeys, apply: (*Catalog).changeHostKeys},
	KindSetVIPs: {
		field:    func(f *msgpack.Fields, c *Command) { f.Record(&c.VIPs) },
		validate: func(c *Command) error { return c.VIPs.validate() },
		apply:    (*Catalog).setVIPs,
	},
	KindBeginChange: {field: changeField, validate: validateChange, apply: changeSlot},
	KindSettleSlot:  {field: changeField, validate: validateChange, apply: changeSlot},
	KindSetHostState: {
		field: func(f *msgpack.Fields, c *Command) { f.Record(&c.HostState) },
		apply: func(s *Catalog, c *Command) *Result { return s.setHostState(c.HostState.HostID, c.HostState.State) },
	},
	KindBeginMigration: {
		field: migrationField, validate: validateMigration,
		apply: func(s *Catalog, c *Command) *Result { return s.beginMigration(&c.Migration) },
	},
	KindGrowQueue: {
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
		field: func(f *msgpack.Fields, c *Command) { f.Record(&c.CellChange) },
		apply: func(s *Catalog, c *Command) *Result { return s.changeCell(&c.CellChange) },
	},
	KindNoteBackup: {
		field:    func(f *msgpack.Fields, c *Command) { f.Record(&c.Note) },
		validate: func(c *Command) error { return c.Note.validate() },
		apply:    func(s *Catalog, c *Command) *Result { return s.noteBackup(&c.Note) },
	},
	// An import restores a queue from a backup. It begins like a creation, and KindFinishImport ends it like a change of
	// attributes. createQueue and setAttributes tell the cases apart by the command's kind.
	KindImportQueue: {
		field:    func(f *msgpack.Fields, c *Command) { f.Record(&c.Imported) },
		validate: (*Command).validateQueue, apply: (*Catalog).createQueue,
	},
	KindNoteRemoval: {
		field:    func(f *msgpack.Fields, c *Command) { f.Record(&c.Removal) },
		validate: (*Command).validateQueue, apply: (*Catalog).noteRemoval,
	},
	KindTimeJump: {
		field:    func(f *msgpack.Fields, c *Command) { f.Int64(&c.JumpMs) },
		validate: (*Command).validateTimeJump, apply: (*Catalog).extendRestoreWindows,
	},
	KindNoteKeyUses: {
		field:    func(f *msgpack.Fields, c *Command) { f.Records(&c.KeyUses, NotedUsesMax) },
		validate: (*Command).validateKeyUses, apply: (*Catalog).noteKeyUses,
	},
	KindFinishImport: {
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

func identityField(f *msgpack.Fields, c *Command)  { f.Record(&c.Identity) }
func hostKeysField(f *msgpack.Fields, c *Command)  { f.Records(&c.HostKeys, HostKeysMax) }
func migrationField(f *msgpack.Fields, c *Command) { f.Record(&c.Migration) }
func validateMigration(c *Command) error           { return c.Migration.validate(c.Kind) }
func changeField(f *msgpack.Fields, c *Command)    { f.Record(&c.Change) }
func validateChange(c *Command) error              { return c.Change.validate(c.Kind) }
func changeSlot(s *Catalog, c *Command) *Result    { return s.changeSlot(c.Kind, &c.Change) }
