package suite

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"sync"
	"syscall"
)

// logPipe carries the output of a host's processes to its log file, as a service manager does. Its methods may be
// called concurrently.
type logPipe struct {
	mu             sync.Mutex // guards the fields below
	reader, writer *os.File   // nil unless the pipe is open
	file           *os.File
	stalls         int
}

// pipePage is the unit in which a pipe is read and filled.
const pipePage = 4096

// open returns the path at which a process gets the writing end, in blocking mode.
func (p *logPipe) open(log string) (path string, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.reader == nil {
		if p.file, err = os.OpenFile(log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o640); err != nil {
			return "", err
		}
		if p.reader, p.writer, err = os.Pipe(); err != nil {
			return "", errors.Join(err, p.file.Close())
		}
	}
	raw, err := p.writer.SyscallConn()
	if err == nil {
		err = raw.Control(func(fd uintptr) { path = fmt.Sprint("/proc/self/fd/", fd) })
	}
	return path, err
}

// untilBlocked repeats a call on an end of the pipe until the call would have to wait.
func untilBlocked(end *os.File, call func(fd int) error) (failure error) {
	raw, err := end.SyscallConn()
	if err != nil {
		return err
	}
	err = raw.Control(func(fd uintptr) {
		for failure == nil || errors.Is(failure, syscall.EINTR) {
			failure = call(int(fd))
		}
	})
	if errors.Is(failure, syscall.EAGAIN) {
		return err
	}
	return errors.Join(err, failure)
}

// pump moves the content of the pipe to the file. During a stall it keeps the pipe full of zeros instead.
func (p *logPipe) pump() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	page := make([]byte, pipePage)
	switch {
	case p.reader == nil:
		return nil
	case p.stalls > 0:
		return untilBlocked(p.writer, func(fd int) error {
			_, err := syscall.Write(fd, page)
			return err
		})
	}
	return untilBlocked(p.reader, func(fd int) error {
		n, err := syscall.Read(fd, page)
		if err == nil {
			_, err = p.file.Write(bytes.ReplaceAll(page[:n], []byte{0}, nil))
		}
		return err
	})
}

// stall counts a fault that begins or ends.
func (p *logPipe) stall(by int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stalls += by
}

func (p *logPipe) close() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.reader == nil {
		return nil
	}
	defer func() { p.reader = nil }()
	return errors.Join(p.reader.Close(), p.writer.Close(), p.file.Close())
}

func beginStalledLog(r *run, a *active) {
	for _, m := range a.on {
		r.readLog(m)
		r.mu.Lock()
		m.stalled, m.stalledUntil = a, r.now()+a.For
		r.mu.Unlock()
		m.pipe.stall(+1)
		r.readLog(m)
		a.undo = append(a.undo, func() { m.pipe.stall(-1) })
	}
}
