//go:build wasip1

package cli

import (
	"errors"
	"fmt"
	"io"
	"path"
	"path/filepath"
	"strings"
	"time"

	"chasqui/node"
	"chasqui/node/identity"
	"chasqui/node/virtual"
)

// OpenHost returns the simulator's machine, on which this process runs, as a host. Its disk is the whole disk of
// the machine, unless data is a folder below simulatedData.
func OpenHost(g *Global, name, data string) (node.Host, error) {
	host, err := openHost(g, name, data)
	if below, ok := host.Disk.(folder); ok {
		err = errors.Join(below.MakeDir("."), below.disk.SyncDir(path.Dir(below.path)))
	}
	return host, err
}

func openHost(g *Global, name, data string) (node.Host, error) {
	if g.LocalAddress != "" {
		return node.Host{}, fmt.Errorf("--local-address %s: a simulated machine has one address", g.LocalAddress)
	}
	host, err := virtual.New(virtual.Options{Name: name, HasDisk: data != "", LogLevel: g.LogLevel, LogFormat: g.LogFormat,
		LogOutput: g.Stderr})
	if err != nil {
		return node.Host{}, fmt.Errorf("open host %s: %w", name, err)
	}
	if below, ok := strings.CutPrefix(path.Clean(data), simulatedData+"/"); ok {
		host.Disk = folder{host.Disk, below}
	} else if strings.HasPrefix(path.Clean(data)+"/", simulatedMount+"/") {
		host.Disk = folder{host.Disk, strings.TrimPrefix(path.Clean(data), "/")}
	}
	return host, nil
}

// Operator returns who runs this command. Simulated machines have no users.
func Operator() string { return "operator@simulated" }

// OpenFolder returns the disk of OpenHost, and makes no folder.
func OpenFolder(g *Global, data string) (node.Disk, error) {
	host, err := openHost(g, "console", data)
	return host.Disk, err
}

// simulatedData is the data folder of all processes. It is the whole disk.
const simulatedData = "/data"

// simulatedMount is where the simulator mounts a disk that several machines share. It recognizes the names of that
// disk by their first part.
const simulatedMount = "/mnt"

// ReadFolder is OpenFolder, but a relative name is one below simulatedData.
func ReadFolder(g *Global, data string) (node.Disk, error) {
	if !filepath.IsAbs(data) {
		data = filepath.Join(simulatedData, data)
	}
	return OpenFolder(g, data)
}

// folder is a part of a disk.
type folder struct {
	disk node.Disk
	path string
}

var _ node.Disk = folder{}

func (f folder) in(name string) string { return path.Join(f.path, name) }

func (f folder) Create(name string) (node.File, error) { return f.disk.Create(f.in(name)) }
func (f folder) Open(name string) (node.File, error)   { return f.disk.Open(f.in(name)) }
func (f folder) Rename(from, to string) error          { return f.disk.Rename(f.in(from), f.in(to)) }
func (f folder) Remove(name string) error              { return f.disk.Remove(f.in(name)) }
func (f folder) MakeDir(name string) error             { return f.disk.MakeDir(f.in(name)) }
func (f folder) List(dir string) ([]string, error)     { return f.disk.List(f.in(dir)) }
func (f folder) SyncDir(dir string) error              { return f.disk.SyncDir(f.in(dir)) }
func (f folder) Free() (int64, error)                  { return f.disk.Free() }
func (f folder) Lock(name string) (io.Closer, error)   { return f.disk.Lock(f.in(name)) }

// readFile returns the content of a file on the simulated machine's disk.
func readFile(g *Global, path string) ([]byte, error) {
	disk, err := OpenFolder(g, filepath.Dir(path))
	if err != nil {
		return nil, err
	}
	return identity.ReadFile(disk, filepath.Base(path), fileBytesMax)
}

// ProcessorTime is 0: simulated machines do not count it.
func ProcessorTime() time.Duration { return 0 }

// Manager returns nil: simulated machines have no service manager.
func Manager() (tell func(lines string) error) { return nil }

// Queued returns the stream itself. The simulator always reads it, and needs the last lines before a crash.
func Queued(stream io.Writer) io.Writer { return stream }

// Flush does nothing.
func Flush(io.Writer) {}

// SameFileSystem returns false: a directory outside of the data directory stands for another disk.
func SameFileSystem(_, _ string) bool { return false }

// PassesLink returns false: a simulated disk has no links.
func PassesLink(_, _ string) bool { return false }

// IsStream returns false: a simulated disk has no pipes.
func IsStream(string) bool { return false }

// FollowLinks returns the path: a simulated disk has no links.
func FollowLinks(path string) string { return path }

// AdviseOnPermissions returns the error unchanged, because a simulated machine has no users.
func AdviseOnPermissions(err error, _ string) error { return err }
