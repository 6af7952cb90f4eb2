//go:build !(386 || arm || mips || mipsle)

package real

import (
	"errors"
	"os"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// The journal makes two system calls for each entry, and both wait for the disk. In an ordinary system call the thread
// keeps its share of the processors (GOMAXPROCS) until the runtime's monitor thread takes it away, which takes 20 µs to
// 20 ms. With one share nothing else runs until then, not even what sends the entry to the followers. The calls in this
// file give the share back at once. The runtime does the same in its own long waits, and keeps both functions open to
// others (go.dev/issue/67401).

//go:linkname enterBlockingCall runtime.entersyscallblock
func enterBlockingCall()

//go:linkname leaveCall runtime.exitsyscall
func leaveCall()

// blockingCall makes a system call that may take long. The stack must not grow between the two functions of the
// runtime.
//
//go:nosplit
//go:norace
//go:uintptrescapes
func blockingCall(number, a, b, c, d uintptr) (uintptr, error) {
	enterBlockingCall()
	n, _, errno := syscall.RawSyscall6(number, a, b, c, d, 0, 0)
	leaveCall()
	if errno != 0 {
		return 0, errno
	}
	return n, nil
}

// blockingWriteAndSync makes two calls like blockingCall, and does not take a share between them, which would wake two
// threads. It syncs only after a complete write.
//
//go:nosplit
//go:norace
//go:uintptrescapes
func blockingWriteAndSync(fd, data, length, offset uintptr) (complete bool, errno syscall.Errno) {
	enterBlockingCall()
	n, _, errno := syscall.RawSyscall6(unix.SYS_PWRITE64, fd, data, length, offset, 0, 0)
	if complete = errno == 0 && n == length; complete {
		_, _, errno = syscall.RawSyscall6(unix.SYS_FDATASYNC, fd, 0, 0, 0, 0, 0)
	}
	leaveCall()
	return complete, errno
}

// WriteAndSync implements node.SyncingFile.
func (f *file) WriteAndSync(p []byte, offset int64) (err error) {
	complete := false
	if f.direct.fits(f.f, p, offset) {
		err = onDescriptor(f.direct.file, func(fd int) error {
			var errno syscall.Errno
			complete, errno = blockingWriteAndSync(uintptr(fd), uintptr(unsafe.Pointer(unsafe.SliceData(p))),
				uintptr(len(p)), uintptr(offset))
			if errno != 0 {
				return errno
			}
			return nil
		})
	}
	switch {
	case complete:
		return translate(syncError(f.f, err))
	case err != nil && !errors.Is(err, unix.EINVAL):
		return translate(&os.PathError{Op: "write", Path: f.f.Name(), Err: err})
	}
	if _, err := f.WriteAt(p, offset); err != nil { // it copes with short and unaligned writes
		return err
	}
	return f.Sync()
}

// pwrite, fdatasync and fallocate are the calls of package unix with these names.
func pwrite(fd int, p []byte, offset int64) (int, error) {
	n, err := blockingCall(unix.SYS_PWRITE64, uintptr(fd), uintptr(unsafe.Pointer(unsafe.SliceData(p))), uintptr(len(p)),
		uintptr(offset))
	return int(n), err
}

func fdatasync(fd int) error {
	_, err := blockingCall(unix.SYS_FDATASYNC, uintptr(fd), 0, 0, 0)
	return err
}

func fallocate(fd int, mode uint32, offset, length int64) error {
	_, err := blockingCall(unix.SYS_FALLOCATE, uintptr(fd), uintptr(mode), uintptr(offset), uintptr(length))
	return err
}
