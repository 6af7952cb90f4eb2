package catalog

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"
)

// restoredCatalog returns a function that applies a command to a catalog which comes from a snapshot each time.
func restoredCatalog(t *testing.T) (*Catalog, func(*Command) *Result) {
	c := New()
	apply := func(command *Command) *Result {
		var snapshot bytes.Buffer
		_, err := c.Snapshot().WriteTo(&snapshot)
		require.NoError(t, err)
		require.NoError(t, c.Restore(&snapshot))
		command.Actor = &Actor{}
		return c.Apply(1_700_000_000_000, [][]byte{command.Encode()})[0].(*Result)
	}
	apply(&Command{Kind: KindRegisterHost, Host: Host{ID: "h", Incarnation: 1, Address: "h:1"}})
	apply(&Command{Kind: KindAssignSlots, Assignment: Assignment{{"h"}}})
	return c, apply
}

func TestAParkedAddressKeepsItsKeyForItselfAlone(t *testing.T) {
	for address, key := range map[string]string{"http://old/1/q": "sealed", "http://thief/1/q": "", "": ""} {
		c, apply := restoredCatalog(t)
		q := apply(&Command{Kind: KindImportQueue, Account: "1", Name: "q", Imported: ImportedFields{CreatedMs: 5},
			Patch: Patch{
				Given: []string{"SourceUrl", "SourceKey"}, Values: Attributes{SourceUrl: "http://old/1/q", SourceKey: "sealed"},
			}}).Queue
		require.True(t, q.Restoring)
		q = apply(&Command{Kind: KindFinishImport, Account: "1", Name: "q", IfVersion: q.Version}).Queue
		require.False(t, q.Restoring)
		require.EqualValues(t, 5, q.CreatedMs)
		pushed, _ := c.ListPushed("", "", 1)
		require.Empty(t, pushed)
		q = apply(&Command{Kind: KindSetAttributes, Account: "1", Name: "q",
			Patch: Patch{Given: []string{"SourceUrl"}, Values: Attributes{SourceUrl: address}}}).Queue
		require.Equal(t, key, q.Attributes.SourceKey, address)
		require.Zero(t, q.SuspendedURLs)
	}
}

func TestIdentitiesComeBackOnce(t *testing.T) {
	const account = "111122223333"
	c, apply := restoredCatalog(t)
	key := func(id string) *Identity {
		return &Identity{IdentityID: IdentityID{Account: account, Key: id}, Secret: []byte("sealed")}
	}
	role := &Identity{IdentityID: IdentityID{Account: account, User: RoleUser("r")}, Trust: Trust{Epoch: 3}}
	saved := []*Identity{{IdentityID: IdentityID{Account: account}, Name: "shop"}, key("A"), key("B"), role}
	note := func(step BackupStep, from, to int) Code {
		return apply(&Command{Kind: KindNoteBackup,
			Note: BackupNote{Step: step, Backup: 7, FirstIndex: from, Identities: saved[from:to]}}).Code
	}
	apply(&Command{Kind: KindSetIdentity, Identity: Identity{IdentityID: saved[0].IdentityID}})
	require.Equal(t, OK, apply(&Command{Kind: KindSetIdentity, Identity: *key("FIRST")}).Code)
	require.Equal(t, Conflict, note(IdentitiesRestored, 0, 2), "no restoration has begun")
	require.Equal(t, []Code{OK, OK}, []Code{note(RestoreBegun, 0, 0), note(IdentitiesRestored, 0, 2)})
	require.Equal(t, OK, apply(&Command{Kind: KindDeleteIdentity, Identity: *key("A")}).Code)
	require.Equal(t, []Code{OK, OK}, []Code{note(RestoreBegun, 0, 0), note(IdentitiesRestored, 0, 4)})
	for id, want := range map[string]bool{"FIRST": true, "A": false, "B": true} {
		_, there := c.Identity(key(id).IdentityID)
		require.Equal(t, want, there, id)
	}
	owner, _ := c.Identity(saved[0].IdentityID)
	require.Equal(t, "shop", owner.Name)
	restored, _ := c.Identity(role.IdentityID)
	require.Greater(t, restored.Trust.Epoch, role.Trust.Epoch+1_000_000, "sessions may have been revoked since")
}

func TestOnlyPartitionsThatAreThereHaveBeenSplit(t *testing.T) {
	for want, grown := range map[Code][]uint16{OK: {0, 1}, InvalidAttribute: {0, 2}} {
		_, apply := restoredCatalog(t)
		require.Equal(t, want, apply(&Command{Kind: KindImportQueue, Account: "1", Name: "q",
			Imported: ImportedFields{Grown: grown},
			Patch:    Patch{Given: []string{"Delivery"}, Values: Attributes{Delivery: DeliverExactlyOnce}}}).Code)
	}
}

func TestOneBackupHasTheTurn(t *testing.T) {
	c, apply := restoredCatalog(t)
	note := func(step BackupStep, id, version, place uint64) Code {
		command := &Command{Kind: KindNoteBackup,
			Note: BackupNote{Step: step, Backup: id, IfVersion: version, Destination: DestinationTimes{ID: place}}}
		return apply(command).Code
	}
	before := c.LastVersion()
	require.Equal(t, OK, note(TurnHeld, 7, 0, 0))
	require.Equal(t, Conflict, note(TurnHeld, 8, 0, 0))
	require.Equal(t, OK, note(TurnHeld, 7, 0, 0), "a renewal")
	require.Equal(t, Conflict, note(TurnHeld, 8, 1, 0), "it has missed the renewal")
	require.Equal(t, OK, note(TurnHeld, 8, 2, 0))
	require.Equal(t, Conflict, note(TurnEnded, 7, 0, 0))
	for place := range uint64(2 * destinationsMax) {
		require.Equal(t, OK, note(TurnHeld, 8, 2, place))
	}
	require.Equal(t, OK, note(TurnEnded, 8, 0, 0))
	require.Equal(t, Conflict, note(TurnHeld, 8, 2, 0), "a late renewal")
	known := c.Backups()
	require.Equal(t, []uint64{7, 0, 2}, []uint64{known.Turns.SeriesID, known.Turns.Holder, known.Turns.Count})
	require.Len(t, known.Turns.Destinations, destinationsMax)
	require.Equal(t, before, c.LastVersion(), "the audit trail has no turns")
}

func TestTheReportsOfRunningHostsDecideTheAgeOfBackups(t *testing.T) {
	const nowMs, watchMs = 1_700_000_000_000, 60_000
	c, apply := restoredCatalog(t)
	report := func(machine string, backup uint64, ageMs, watchMs int64) {
		command := &Command{Kind: KindNoteBackup, Note: BackupNote{Step: BackupsInspected, Backup: 1, AgeMs: ageMs,
			Report: BackupReport{Destination: "/b", Machine: machine, Backup: backup, WatchMs: watchMs}}}
		require.Equal(t, OK, apply(command).Code)
	}
	restorableMs := func(atMs int64) int64 {
		known := c.Backups()
		return known.RestorableMs(atMs)
	}
	before := c.LastVersion()
	report("timer", 7, 10, 0)
	require.EqualValues(t, nowMs-10, restorableMs(nowMs))
	report("another timer", 0, 0, 0)
	require.Zero(t, restorableMs(nowMs), "the latest report about a destination counts")
	report("a", 8, 30, watchMs)
	report("b", 0, 0, 3*watchMs)
	require.EqualValues(t, nowMs-30, restorableMs(nowMs), "a restore on one machine is enough")
	require.Zero(t, restorableMs(nowMs+2*watchMs), "the report of a host that is down expires")
	require.Equal(t, before, c.LastVersion(), "the audit trail has no reports")

	apply(&Command{Kind: KindNoteBackup, Note: BackupNote{Step: BackupMade, Backup: 9}})
	require.EqualValues(t, nowMs-30, restorableMs(nowMs), "nobody watches that backup")
	apply(&Command{Kind: KindNoteBackup, Note: BackupNote{Step: RestoreBegun, Backup: 5}})
	report("a", 8, 30, watchMs)
	require.Zero(t, restorableMs(nowMs), "an inspection from before the restore does not count")
	for i := range 2 * BackupReportsMax {
		report(string(rune('A'+i)), 0, 0, 0)
	}
	require.Len(t, c.Backups().Reports, BackupReportsMax)
}
