package datadir

import (
	"errors"
	"io/fs"
	"path"

	"chasqui/node"
	"chasqui/node/identity"
)

// KeepInPlace exempts the files that a host overwrites from copy-on-write. New files are exempt already. Those of an
// earlier release or of a copied folder are not, and the journal would keep reusing them. The folder must be claimed,
// and its journal must not be open yet. wal.Open makes the new names durable.
func KeepInPlace(host node.Host) error {
	disk, ok := host.Disk.(node.CopyingDisk)
	if !ok {
		return nil
	}
	segments, err := host.Disk.List(Journal)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	names := identity.OverwrittenFiles()
	for _, name := range segments {
		if isSegment(name) {
			names = append(names, path.Join(Journal, name))
		}
	}
	for _, name := range names {
		if err := disk.KeepInPlace(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}
