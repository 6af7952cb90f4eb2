// Package real implements [node.Host] on a real computer, with the system's clock, TCP, one directory of the file
// system, and the operating system's randomness. In the product only this package and node/virtual touch them.
//
// Its main entry is [New]. The guarantees of a Host are documented in package node and checked by node/nodetest.
package real

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"sync"

	"chasqui/node"
	"chasqui/node/goclock"
	"chasqui/node/health"
	"chasqui/node/level"
)

// ExitFailed is the exit code of a process whose Host.Fail was called: it stopped itself because going on would break
// a promise, and it may be started again.
const ExitFailed = 5

// ExitUnsupported is the exit code of a process whose Host.Fail was called because this program is the wrong version
// for its data. It is EX_CONFIG of sysexits.h: another start does not help.
const ExitUnsupported = 78

// ExitDeleted is the exit code of a process whose Host.Fail was called because a file of its data is gone. It is that
// for damaged data, so that no supervisor starts the host again on an empty folder.
const ExitDeleted = 6

// Options says what to make a host of. The zero value of everything but Name is usable.
type Options struct {
	// Name names the host in logs and status tables; it must not be empty.
	Name string
	// DataDir is the folder that becomes Host.Disk; it is made if it does not exist. Empty means no disk: Host.Disk is
	// nil.
	DataDir string
	// OldDataDir makes New fail with fs.ErrNotExist if there is no such folder, instead of making it.
	OldDataDir bool
	// ReadOnly lets nothing change the folder, which must exist. It may be on a disk that is mounted read-only.
	ReadOnly bool
	// LocalAddress is the IP address that the host's connections come from, on a machine that has several; empty leaves
	// it to the system.
	LocalAddress string
	// LogLevel is the least level that is logged; the zero value is slog.LevelInfo.
	LogLevel slog.Level
	// LogFormat is how the log is written; the zero value is node.LogText.
	LogFormat node.LogFormat
	// LogOutput receives the log; nil means the standard error output. An *Output becomes Host.LogQueue.
	LogOutput io.Writer
	// Fail replaces what Host.Fail does; nil means to log the error and end the process with ExitFailed,
	// ExitUnsupported or ExitDeleted.
	Fail func(err error)
	// BeforeExit, unless it is nil, is called by the default Fail before the process ends. It need not return.
	BeforeExit func(err error)
}

// memoryMaxAtStart reads the limit once for each process. That takes a dozen files, and a command makes several hosts.
var memoryMaxAtStart = sync.OnceValue(memoryMax)

// New returns the real machine as a host. It fails if the data folder cannot be made or opened. Stop of the host's
// Tasks ends its goroutines; nothing else needs to be closed.
func New(opts Options) (node.Host, error) {
	if opts.Name == "" {
		return node.Host{}, errors.New("a host needs a name")
	}
	local, err := localAddress(opts.LocalAddress)
	if err != nil {
		return node.Host{}, err
	}
	output := opts.LogOutput
	if output == nil {
		output = os.Stderr
	}
	host := node.Host{
		Name:         opts.Name,
		Clock:        goclock.Clock{},
		Network:      network{newNames(), local},
		External:     outside{newNames()}, // of its own: users may name very many hosts
		VirtualIPs:   addresses{},
		OpenFilesMax: openMax(),
		MemoryMax:    memoryMaxAtStart(),
		BootID:       bootID(),
		Random:       random{},
		Log:          node.NewLog(output, opts.LogFormat, opts.LogLevel).With("host", opts.Name),
		Problems:     health.NewList(goclock.Clock{}.Now),
		Tasks:        node.NewTasks(context.Background()),
		Fail:         opts.Fail,
	}
	host.LogQueue, _ = output.(node.LogQueue)
	if host.Fail == nil {
		host.Fail = exitOn(host.Log, output, opts.BeforeExit)
	}
	if opts.DataDir != "" {
		disk, err := openDisk(opts.DataDir, !opts.OldDataDir && !opts.ReadOnly)
		if err != nil {
			return node.Host{}, err
		}
		host.Disk = disk
		if opts.ReadOnly {
			host.Disk = readOnly{disk}
		}
	}
	return host, nil
}

// exitOn returns a Fail that ends the process without running deferred calls or flushing any data, because the contents
// of its memory must not be trusted any more.
func exitOn(log *slog.Logger, output io.Writer, before func(error)) func(error) {
	exit := func(code int) {
		Flush(output)
		os.Exit(code)
	}
	return func(err error) {
		log.Error("host exits: continuing would break a promise", "error", err)
		if _, ok := errors.AsType[level.Unsupported](err); ok {
			exit(ExitUnsupported)
		}
		if errors.Is(err, fs.ErrNotExist) {
			log.Error(`the host's data was deleted while it was running: see "A disk is lost" in docs/disaster.md`)
			exit(ExitDeleted)
		}
		if before != nil {
			before(err)
		}
		exit(ExitFailed)
	}
}
