// Package datadir knows the layout of data directories, for servers and for the commands that work on stopped hosts. It
// claims a directory for a host, opens the directory of a stopped host ([OpenStopped]), and keeps the files for a
// rejoin and for the keyring. Its errors tell the operator what to do.
package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"

	"chasqui/node"
	"chasqui/node/identity"
	"chasqui/node/localcluster"
	"chasqui/node/replication"
	"chasqui/node/wal"
)

const (
	// Journal and Snapshots are folders in the data folder of a host with replicas.
	Journal   = replication.JournalDir
	Snapshots = "snapshots"
	// ReserveBytes is what a host needs on top of its first journal segments: identity, snapshots, room to begin.
	ReserveBytes = 16 << 20
)

// Claim takes a data folder and explains what is wrong with it if it cannot be taken.
func Claim(host node.Host, role, id, data string, spaceBytes int64) (*identity.Folder, error) {
	folder, err := identity.Claim(host, role, id, spaceBytes)
	var foreign *identity.ForeignError
	switch {
	case err == nil:
		reportLifetime(host, id)
		return folder, nil
	case errors.As(err, &foreign):
		return nil, Foreign(data, foreign)
	case errors.Is(err, node.ErrLocked):
		if system, err := localcluster.Load(host.Disk); err == nil && system.SupervisorPID != 0 {
			return nil, fmt.Errorf("%s: %w: process %d runs a server on it, at %s. Use that server, stop it, "+
				"or choose another directory with --data",
				data, node.ErrLocked, system.SupervisorPID, system.Listen)
		}
		return nil, fmt.Errorf("data directory %s is in use by another process; stop that process, "+
			"or choose another directory with --data: %w", data, err)
	case errors.Is(err, fs.ErrPermission):
		return nil, fmt.Errorf("data directory %s is not writable: %w", data, err)
	case errors.Is(err, identity.ErrNoIdentity) && HoldsJournal(host.Disk):
		err = fmt.Errorf("%w: %w", node.ErrDamaged, err)
	}
	return nil, fmt.Errorf("data directory %s: %w", data, err)
}

// HoldsJournal reports whether the data folder is one of a host that stored something.
func HoldsJournal(disk node.Disk) bool {
	names, err := disk.List(".")
	return err == nil && slices.Contains(names, Journal)
}

// CheckJournalKept returns node.ErrDamaged if a data folder has had a journal, and its files are gone. A folder gets
// its level from an entry of its journal, so a crash during the first start does not count.
func CheckJournalKept(disk node.Disk) error {
	level, err := identity.ReadLevel(disk)
	if err != nil || level == 1 {
		return err
	}
	names, err := disk.List(Journal)
	hasContent := func(name string) bool { return isSegment(name) && !isEmpty(disk, path.Join(Journal, name)) }
	if errors.Is(err, fs.ErrNotExist) || err == nil && !slices.ContainsFunc(names, hasContent) {
		return fmt.Errorf("%w: the files in %s are missing. If they were moved, put them back", node.ErrDamaged, Journal)
	}
	return err
}

func isSegment(name string) bool { return path.Ext(name) == ".wal" }

// isEmpty reports whether a file certainly has no bytes.
func isEmpty(disk node.Disk, name string) bool {
	_, err := identity.ReadFile(disk, name, 0)
	return err == nil
}

// OpenJournal opens the journal of a data directory. It rejects a directory whose journal files are gone. A host that
// started on it would vote as if it had never acknowledged anything, and two such hosts would outvote the third.
func OpenJournal(host node.Host, cfg wal.Config) (*wal.Journal, error) {
	if err := CheckJournalKept(host.Disk); err != nil {
		return nil, err
	}
	return wal.Open(host, Journal, cfg)
}

// KeepFiles makes a running host write the small files of its data directory again if they are lost.
func KeepFiles(folder *identity.Folder, role string, replicas *replication.Groups) error {
	names := []string{RejoinFile, identity.KeyName + identity.FoundersSuffix, "shards", "joined-late"}
	if role == localcluster.AllRoles {
		// Without its description no command finds the machine, not even the one that saves a lost keyring.
		names = append(names, localcluster.FileName, GrownFile)
	}
	keeper, err := folder.NewKeeper(names...)
	if err != nil {
		return err
	}
	replicas.KeepFiles(keeper.Restore)
	return nil
}
