//go:build unix && !aix

package real

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"golang.org/x/sys/unix"

	"chasqui/node"
)

// held is empty: the kernel keeps the locks, and drops them when the process ends.
type held struct{}

// lock takes flock's exclusive lock on the open file f. Closing f releases it. Two opens of one file exclude each
// other also within a process.
func (*held) lock(f *os.File, _ string) (release func(), err error) {
	err = onDescriptor(f, func(fd int) error { return unix.Flock(fd, unix.LOCK_EX|unix.LOCK_NB) })
	if errors.Is(err, unix.EWOULDBLOCK) {
		return nil, fmt.Errorf("%w: %w", node.ErrLocked, err)
	}
	return func() {}, err
}

// freeBytes asks the kernel about the file system that holds f.
func freeBytes(f *os.File) (free int64, err error) {
	err = onDescriptor(f, func(fd int) (err error) {
		free, err = statFree(fd)
		return err
	})
	if err != nil {
		return 0, &os.PathError{Op: "statfs", Path: f.Name(), Err: err}
	}
	return max(0, free), nil // BSD counts below zero while root uses the reserve
}

// onDescriptor makes a system call on f, again if a signal interrupts it. The descriptor stays valid during the call
// even if f is closed meanwhile.
func onDescriptor(f *os.File, call func(fd int) error) error {
	raw, err := f.SyscallConn()
	if err != nil {
		return err
	}
	var result error
	err = raw.Control(func(fd uintptr) {
		for {
			if result = call(int(fd)); !errors.Is(result, unix.EINTR) {
				return
			}
		}
	})
	if err != nil {
		// Control has no other reason to refuse, but its error is not one that callers can test for.
		return fmt.Errorf("%w: %w", fs.ErrClosed, err)
	}
	return result
}
