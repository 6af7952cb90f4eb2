// Package node is the one door through which every component of chasqui reaches the machine it runs on: its clock,
// network, disk, randomness, log and goroutines. A component's constructor takes a [Host] and nothing else of the
// machine, so the same code runs on a real computer (package node/real) and on the virtual one of the simulator.
//
// One conformance suite, package node/nodetest, checks what a Host promises. Every implementation passes it. The test
// node/seam_test.go keeps raw time, net and os calls out of the other packages.
package node

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"time"

	"chasqui/node/health"
)

// Host is one machine as the component running on it sees it. It is a value: a component may replace a field (a
// logger with more attributes, a group of tasks of its own) in the copy it hands to its parts.
type Host struct {
	// Name names the host in logs and status tables, for example "backend-2".
	Name string
	// Clock tells the time and measures waits.
	Clock Clock
	// Network opens listeners and connections.
	Network Network
	// External opens connections to addresses that users name.
	External ExternalDialer
	// VirtualIPs gives the machine IP addresses that move from one machine to another.
	VirtualIPs VirtualIPs
	// OpenFilesMax is how many files and connections together the process can have open at a time; 0 if there is no limit.
	OpenFilesMax int
	// MemoryMax is how many bytes of memory the process may use; 0 if that is not known.
	MemoryMax int64
	// Disk is the host's data folder. Every path given to it is relative to that folder.
	Disk Disk
	// Random is the host's source of unpredictable bytes. It is safe for concurrent use.
	Random Random
	// Log receives structured log records. Message bodies, receipt handles and secrets never go into it.
	Log *slog.Logger
	// Problems lists what is wrong with this host at the moment. Components report to it. If it is nil, reports are
	// dropped.
	Problems *health.List
	// Tasks starts goroutines and waits for them.
	Tasks *Tasks
	// Fail ends this host at once because going on would break a promise: a failed fsync, a hung disk, a broken
	// invariant of the journal. On a real machine the process exits with a non-zero code; nothing is flushed. Fail may
	// return in tests, so callers return right after it. Safe for concurrent use.
	Fail func(err error)
}

// With returns a copy of h whose logger carries the given attributes.
func (h Host) With(attributes ...any) Host {
	h.Log = h.Log.With(attributes...)
	return h
}

// Clock tells the time of one host. All methods may be called concurrently.
type Clock interface {
	// Now returns the host's wall clock time with a monotonic reading, so that differences of two results measure
	// elapsed time even when the wall clock is set. Two hosts' clocks may disagree.
	Now() time.Time
	// NewTimer returns a timer that sends the time on its channel once, d after the call (at once if d <= 0).
	NewTimer(d time.Duration) Timer
}

// Timer is a single event in the future. Its channel behaves as time.Timer's does since Go 1.23: after Stop or Reset
// returns, no stale value is received.
type Timer interface {
	C() <-chan time.Time
	Stop() bool
	Reset(d time.Duration) bool
}

// LocalPrefix begins the address of a socket that only processes of this host reach. A path follows, such as
// "unix:/run/chasqui/frontend.sock".
const LocalPrefix = "unix:"

// Network opens stream connections. Addresses are "host:port", or begin with LocalPrefix. Only processes of the same
// user, and root, can connect to a local address or listen there. All methods may be called concurrently.
type Network interface {
	// Listen starts accepting connections on address. Port 0 picks a free port, shown by the listener's Addr. An
	// address already in use is an error for which errors.Is(err, ErrAddressInUse) holds.
	Listen(address string) (net.Listener, error)
	// Dial connects to address within ctx's deadline. If errors.Is(err, ErrLocalResource) holds, the error says nothing
	// about the host at address.
	Dial(ctx context.Context, address string) (net.Conn, error)
	// Copy moves bytes from src to dst, two connections of this network, until src ends, and then returns nil. It calls
	// moved after each piece. Where the system allows it, Copy holds neither a buffer nor a file descriptor of its own
	// while it waits for src, so that silent connections cost little.
	Copy(dst, src net.Conn, moved func()) error
}

// ExternalDialer connects to addresses that users name. They may name any machine that this one reaches, so somebody
// must look where a connection goes. Its method may be called concurrently.
type ExternalDialer interface {
	// Dial connects to address, which is "host:port", within ctx's deadline. A name may stand for several IP addresses,
	// and for others the next time. So check is asked about each of them right before the connection to it is opened,
	// perhaps concurrently. If it returns an error, that address gets no packet. The error of Dial wraps one of those.
	Dial(ctx context.Context, address string, check func(netip.AddrPort) error) (net.Conn, error)
}

// VirtualIPLease is how long a machine keeps an address after Addresses.Hold.
const VirtualIPLease = 5 * time.Second

// VirtualIPs gives this machine IP addresses that other machines can take over. All methods may be called concurrently.
// They do nothing with an address that the machine has anyway.
type VirtualIPs interface {
	// Hold gives the machine an address for VirtualIPLease. Its owner calls it again and again. So the address does not
	// stay here if the process dies.
	Hold(ip netip.Addr) error
	// Announce tells the machines of the network that the address is here. Some may miss it.
	Announce(ip netip.Addr) error
	// Release takes the address from the machine.
	Release(ip netip.Addr) error
}

// CopyBuffered is Network.Copy for systems on which every waiting copy must hold a buffer.
func CopyBuffered(dst, src net.Conn, moved func()) error {
	_, err := io.Copy(reportingWriter{dst, moved}, src)
	return err
}

// reportingWriter calls moved after each write.
type reportingWriter struct {
	io.Writer
	moved func()
}

// Write writes p.
func (w reportingWriter) Write(p []byte) (int, error) {
	defer w.moved()
	return w.Writer.Write(p)
}

// Errors that a Network or Disk returns; test with errors.Is. A file that does not exist is fs.ErrNotExist.
var (
	// ErrAddressInUse means another listener holds the address.
	ErrAddressInUse = errors.New("address already in use")
	// ErrLocalResource means that this host lacks what the call needs: file descriptors, ports, memory, or an answer from
	// its name service. No other host has been asked.
	ErrLocalResource = errors.New("this host lacks a resource")
	// ErrDiskFull means the disk has no room for the write. Everything written before is unharmed.
	ErrDiskFull = errors.New("disk full")
	// ErrLocked means another process holds the lock of this data folder.
	ErrLocked = errors.New("data folder is in use by another process")
	// ErrDamaged means that files which this host must have are damaged or missing, so that it has forgotten what it
	// acknowledged. A Disk never returns it; the code that reads the files does. Another start does not help.
	ErrDamaged = errors.New("data is damaged or missing")
)

// Disk is one folder tree that survives restarts of the host. Names are slash-separated relative paths without "..";
// anything else is refused. All methods may be called concurrently.
//
// Durability (the rules every journal relies on; ALICE, OSDI 2014, shows what happens without them):
//   - bytes written to a File are durable once its Sync has returned nil;
//   - a file's name (after Create, Rename or Remove) is durable once SyncDir of its folder has returned nil;
//   - after any Sync error nothing written since the last good Sync may be assumed to be on disk, not even if a
//     later Sync returns nil. Callers end the host (Host.Fail) instead of trying again.
type Disk interface {
	// Create makes a new, empty file for reading and writing; it fails with fs.ErrExist if the name is taken.
	Create(name string) (File, error)
	// Open opens an existing file for reading and writing, and only for reading if this process may not write it.
	Open(name string) (File, error)
	// Rename moves a file to another name, replacing what is there, atomically.
	Rename(from, to string) error
	// Remove removes a file or an empty folder.
	Remove(name string) error
	// MakeDir makes a folder and those above it; an existing folder is fine.
	MakeDir(name string) error
	// List returns the names (not paths) in a folder, sorted.
	List(dir string) ([]string, error)
	// SyncDir makes the names in a folder durable. "." is the data folder itself.
	SyncDir(dir string) error
	// Free returns the bytes that can still be written before ErrDiskFull.
	Free() (int64, error)
	// Lock takes the exclusive lock called name; ErrLocked if another process (or another caller) holds it. Close
	// releases the lock, and so does the end of the process, however it ends.
	Lock(name string) (io.Closer, error)
}

// File is an open file. ReadAt and WriteAt may be called concurrently on ranges that do not overlap. Nothing is
// durable before Sync returns nil.
type File interface {
	io.ReaderAt
	io.WriterAt
	io.Closer
	// Size returns the file's length in bytes.
	Size() (int64, error)
	// Truncate sets the file's length. Added bytes read as zero. Their space on the disk is taken at once, so a later
	// write to them cannot fail with ErrDiskFull.
	Truncate(size int64) error
	// Sync makes the file's bytes and length durable (fdatasync).
	Sync() error
}

// Random is a source of random bytes and numbers. It is safe for concurrent use. The simulator seeds it.
type Random interface {
	// Read fills p with random bytes that are good enough for cryptographic keys. It never fails.
	Read(p []byte) (int, error)
	// Uint64 returns a random number.
	Uint64() uint64
}
