package disk

import (
	"errors"
	"math/rand/v2"
	"slices"
	"strings"

	"chasqui/node/virtual/abi"
	"chasqui/sim/world"
)

// sharedHandlesFrom is above the handles of every host's own disk, so the number of a handle tells its disk.
const sharedHandlesFrom = 1 << 30

// Shared is a disk that several hosts have mounted, as they would a network file system. It has one top directory. The
// crash of a host does not affect it.
type Shared struct {
	*Disk
	top string
}

// NewShared returns a shared disk with an empty top directory.
func NewShared(rng *rand.Rand, top string) (*Shared, error) {
	s := &Shared{Disk: New(rng, DefaultConfig()), top: top}
	s.lastHandle = sharedHandlesFrom
	return s, s.stored.MakeDir(top)
}

// List returns the names in a directory, in order.
func (s *Shared) List(directory string) ([]string, error) { return s.stored.List(directory) }

// Empty removes everything below the top directory. Open files stay usable, as on Unix.
func (s *Shared) Empty() error {
	var errs []error
	for _, file := range slices.Backward(s.Files()) {
		if file.Name != s.top {
			errs = append(errs, s.stored.Remove(file.Name))
		}
	}
	return errors.Join(errs...)
}

// MountOn returns a disk that has the shared top directory beside the files of a host's own disk. changed is called
// with each name that the host has created, written to, renamed or removed there, right after the change.
func (s *Shared) MountOn(own world.Disk, changed func(op abi.DiskOp, name string)) world.Disk {
	return mount{own: own, shared: s, changed: changed}
}

type mount struct {
	own     world.Disk
	shared  *Shared
	changed func(op abi.DiskOp, name string)
}

// Do implements world.Disk.
func (m mount) Do(op abi.DiskOp, number uint32, offset int64, name string, data []byte) (int64, world.PendingDisk) {
	top, _, _ := strings.Cut(name, "/")
	if top != m.shared.top && number < sharedHandlesFrom {
		return m.own.Do(op, number, offset, name, data)
	}
	result, pending := m.shared.Do(op, number, offset, name, data)
	if result < 0 {
		return result, pending
	}
	switch op {
	case abi.DiskCreate, abi.DiskMakeDir, abi.DiskRemove:
		m.changed(op, name)
	case abi.DiskRename:
		m.changed(op, string(data))
		m.changed(op, name)
	case abi.DiskWrite, abi.DiskTruncate:
		m.changed(op, m.shared.handles[number].name)
	}
	return result, pending
}
