package real

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// DeniedError is a permission error with the facts that the operating system leaves out. An operator cannot look them
// up in a container without a shell.
type DeniedError struct {
	Err error
	// User and Group are those of this process.
	User, Group int
	// Path is the file that was needed, or else the nearest directory above it that exists and can be inspected.
	Path  string
	Owner int
	Mode  fs.FileMode
	// Blocks says that Path is a directory that this process may not enter.
	Blocks bool
}

// Error names both users.
func (e *DeniedError) Error() string {
	return fmt.Sprintf("%v (chasqui runs as user %d, and %s belongs to user %d with mode %04o)",
		e.Err, e.User, e.Path, e.Owner, e.Mode.Perm())
}

// Unwrap returns the error of the operating system.
func (e *DeniedError) Unwrap() error { return e.Err }

// isDenied reports whether an error is due to permissions or to a read-only file system.
func isDenied(err error) bool {
	return errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EROFS)
}

// explainDenied adds the facts about a path to an error that isDenied. It returns other errors unchanged.
func explainDenied(err error, path string) error {
	if !isDenied(err) {
		return err
	}
	if absolute, err := filepath.Abs(path); err == nil {
		path = absolute
	}
	blocks := false
	info, missing := os.Stat(path)
	for missing != nil && path != filepath.Dir(path) {
		blocks = errors.Is(missing, fs.ErrPermission)
		path = filepath.Dir(path)
		info, missing = os.Stat(path)
	}
	if missing != nil {
		return err
	}
	if errors.Is(err, syscall.EROFS) {
		return fmt.Errorf("%w (user %d must write to %s: mount it writable, or choose a directory on a writable volume)",
			err, os.Geteuid(), path)
	}
	owner, known := ownerOf(info)
	if !known {
		return err
	}
	return &DeniedError{
		Err: err, User: os.Geteuid(), Group: os.Getegid(), Path: path, Owner: owner, Mode: info.Mode(), Blocks: blocks,
	}
}

// explainDenied is the function of the same name for a file of the disk.
func (d *disk) explainDenied(err error, name string) error {
	if err == nil {
		return nil
	}
	return explainDenied(err, filepath.Join(d.path, name))
}
