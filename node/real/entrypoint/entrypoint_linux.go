package entrypoint

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"
)

// imageUser is the user and the group of the default image.
const imageUser = 65532

// Exec replaces this process by a command. It returns only if that fails.
func Exec(command []string) error {
	path, err := exec.LookPath(command[0])
	if err != nil {
		return err
	}
	return fmt.Errorf("run %s: %w", path, syscall.Exec(path, command, os.Environ()))
}

// BecomeOwnerOf changes to the owner of a file, if the file exists and the container may change its user.
func BecomeOwnerOf(path string) error {
	info, err := os.Stat(path)
	if err != nil {
		return nil // the command reports it, if it needs the file
	}
	owner := info.Sys().(*syscall.Stat_t)
	return becomeIf(int(owner.Uid), int(owner.Gid), func() bool { return true })
}

// LeaveRoot changes to the owner of the data directory. A directory of root, such as Docker creates for a bind mount,
// first goes to the user of the default image, so that the data can move on to that image.
//
// The process stays root if the container may not change its user, or if only root can use the data or one of the
// files. ElasticMQ runs in such containers too.
func LeaveRoot(data string, files []string) error {
	info, err := os.Stat(data)
	if err != nil {
		return nil // the server creates the directory, or reports why it cannot
	}
	owner := info.Sys().(*syscall.Stat_t)
	user, group := int(owner.Uid), int(owner.Gid)
	if user == 0 {
		user, group = imageUser, imageUser
	}
	canRead := func() bool { return !slices.ContainsFunc(files, isUnreadable) }
	if able, err := tryAs(user, group, canRead); !able {
		return err
	}
	if owner.Uid == 0 && os.Chown(data, user, group) != nil {
		return nil
	}
	return becomeIf(user, group, func() bool { return unix.Access(data, unix.W_OK) == nil })
}

// becomeIf changes to a user for good, if this process can do so and a check then succeeds.
func becomeIf(user, group int, check func() bool) error {
	if able, err := tryAs(user, group, check); !able {
		return err
	}
	if err := errors.Join(syscall.Setgid(group), syscall.Setuid(user)); err != nil {
		return fmt.Errorf("change to user %d: %w", user, err)
	}
	return nil
}

// tryAs reports whether this process can become a user, and a check then succeeds. It is root again afterwards.
func tryAs(user, group int, check func() bool) (able bool, err error) {
	if syscall.Setgroups(nil) != nil || syscall.Setresgid(group, group, 0) != nil {
		return false, nil
	}
	able = syscall.Setresuid(user, user, 0) == nil && check()
	if err := errors.Join(syscall.Setresuid(0, 0, 0), syscall.Setresgid(0, 0, 0)); err != nil {
		return false, fmt.Errorf("change back from user %d: %w", user, err)
	}
	return able, nil
}

func isUnreadable(path string) bool { return errors.Is(unix.Access(path, unix.R_OK), fs.ErrPermission) }
