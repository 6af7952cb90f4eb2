package commands

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"strings"

	"chasqui/backend/backup"
	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/node"
)

// destination is where dated backups go. Every access to a directory goes through the guard.
type destination struct {
	global *cli.Global
	guard  *backup.Guard
	// to is the destination as the operator has written it. data is the data directory, or "" if it is not known.
	to, data string
}

// openDirectory is a destination in a file system.
type openDirectory struct {
	disk     node.Disk
	folder   *backup.Folder
	sameDisk bool
}

// open returns a rotation with the destination's fields. A destination that cannot be opened gives a rotation with an
// OpenError. The caller must call release.
func (d *destination) open(ctx context.Context, use purpose, say func(string)) (r backup.Rotation, release func()) {
	release = func() {}
	r.Name, r.OpenError = placeName(d.to)
	if r.OpenError != nil {
		return r, release
	}
	if rest, ok := strings.CutPrefix(r.Name, bucketPrefix); ok {
		r.Place, r.OpenError = openBucket(ctx, rest, false, say)
		return r, release
	}
	name := r.Name
	opened, err := backup.Guarded(ctx, d.guard, func() (opened openDirectory, err error) {
		if err := checkDestination(d.global, d.to, d.data); err != nil {
			return opened, err
		}
		opened.disk, opened.folder, err = openFolder(d.global, name, use)
		opened.sameDisk = err == nil && isOnDiskOf(d.data, name)
		return opened, err
	})
	if err != nil {
		r.OpenError = err
		return r, release
	}
	r.Place, r.SameDisk = d.guard.Place(opened.folder), opened.sameDisk
	return r, func() {
		// An open directory keeps its disk from being unmounted. If this call is not made, the garbage collector closes it.
		if closer, ok := opened.disk.(io.Closer); ok {
			_, _ = backup.Guarded(ctx, d.guard, func() (struct{}, error) { return struct{}{}, closer.Close() })
		}
	}
}

// isOnDiskOf reports whether a destination is a directory on the file system of a data directory, which may be "".
func isOnDiskOf(data, name string) bool {
	if data == "" || strings.HasPrefix(name, bucketPrefix) {
		return false
	}
	return cli.SameFileSystem(data, name)
}

func sameDiskWarning(to string) string {
	return "warning: " + to + " is on the same file system as the data directory, so the loss of one disk would destroy " +
		"both. Is the backup disk mounted?"
}

// openFolder opens the directory with an absolute name. disk is its parent.
func openFolder(g *cli.Global, name string, use purpose) (disk node.Disk, folder *backup.Folder, err error) {
	name = cli.FollowLinks(name)
	open := cli.OpenFolder
	if use == forReading {
		open = cli.ReadFolder
	}
	disk, err = open(g, filepath.Dir(name))
	if errors.Is(err, fs.ErrNotExist) { // it is not created, because its disk may not be mounted
		return nil, nil, fmt.Errorf("the directory %s does not exist", filepath.Dir(name))
	}
	if err != nil {
		return nil, nil, err
	}
	folder = backup.NewFolder(disk, filepath.Base(name))
	switch use {
	case forOneBackup:
		err = folder.Unused()
	case forDatedBackups:
		err = folder.Make()
	}
	return disk, folder, err
}

// InspectBackups inspects a destination from this machine, and changes nothing. sameDisk is true if the destination is
// on the file system of the data directory, which may be "".
func InspectBackups(ctx context.Context, g *cli.Global, admin *access.Admin,
	to, data string) (found *backup.Inspection, sameDisk bool, err error) {
	err = reach(admin, nil, func(in *backup.Installation) error {
		in.Say = func(text string) { fmt.Fprintln(g.Stderr, text) }
		d := destination{global: g, guard: backup.NewGuard(admin.Host.Clock), to: to, data: data}
		r, release := d.open(ctx, forReading, in.Say)
		defer release()
		if r.OpenError != nil {
			found = &backup.Inspection{Problem: r.OpenError}
			return nil
		}
		sameDisk = r.SameDisk
		found, err = in.Inspect(ctx, r.Place)
		return err
	})
	return found, sameDisk, err
}
