package disk

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"path"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"chasqui/node"
	"chasqui/node/memdisk"
)

// CrashKind says what a crash of the host leaves on its disk.
type CrashKind int

// The kinds of crashes.
const (
	// PowerCut: what was not synced is kept, lost, torn or reordered, as drawn.
	PowerCut CrashKind = iota + 1
	// EverythingUnsyncedLost: the power cut that keeps nothing it does not have to.
	EverythingUnsyncedLost
	// EverythingKept: the process ends and the operating system lives on. What was not synced is seen by the next
	// process, and a later power cut may lose it all the same.
	EverythingKept
)

// Crash does to the disk what a crash of its host does. All handles and locks are gone, operations under way do not
// end; a sync that has not ended has made nothing durable. Faults stay.
func (d *Disk) Crash(rng *rand.Rand, how CrashKind) {
	if d.syncing > 0 {
		d.probes[ProbeSyncCut]++
	}
	switch how {
	case PowerCut:
		d.replace(d.stored.Crash(rng))
	case EverythingUnsyncedLost:
		d.replace(d.stored.CrashLosingEverythingUnsynced())
	case EverythingKept:
		d.closeAll()
		d.stored.Forgive()
		return
	default:
		panic(fmt.Sprintf("disk: no such crash: %d", how))
	}
	losses := d.stored.Losses()
	d.count(ProbeLostWrite, losses.Changes)
	d.count(ProbeTornWrite, losses.Torn)
	d.count(ProbeReordered, losses.Reordered)
	d.count(ProbeLostName, losses.Names)
}

// Image is what was on a disk at a moment. The disk goes on without changing it.
type Image struct{ stored *memdisk.Disk }

// Image returns a copy of everything that readers see, as a backup would hold it.
func (d *Disk) Image() *Image { return &Image{stored: d.stored.CrashKeepingEverything()} }

// ImageOf is Image for one folder, which becomes the whole disk.
func (d *Disk) ImageOf(folder string) (*Image, error) {
	part := &Disk{stored: memdisk.New()}
	var errs []error
	for _, file := range d.stored.Files() {
		switch name, inside := strings.CutPrefix(file.Name, folder+"/"); {
		case inside && file.Folder:
			errs = append(errs, part.stored.MakeDir(name))
		case inside:
			errs = append(errs, part.Put(name, d.content(file.Name)))
		}
	}
	return part.Image(), errors.Join(errs...)
}

// WasTorn reports whether a loss of power has ever left a part of what was not synced.
func (d *Disk) WasTorn() bool { return d.probes[ProbeTornWrite]+d.probes[ProbeReordered] > 0 }

// Restore puts an old image in the place of what is on the disk, all of it durable. The host must be down.
func (d *Disk) Restore(image *Image) {
	d.replace(image.stored.CrashKeepingEverything())
	d.damages = nil
	d.probes[ProbeRestored]++
}

// Put writes a file, all of it durable, as an operator who prepares the host does. It replaces a file of that name,
// and makes its folder. It may use the space that Full has taken away, like the blocks that are reserved for root.
func (d *Disk) Put(name string, data []byte) error {
	if d.full {
		d.stored.SetCapacity(d.cfg.CapacityBytes)
		defer d.stored.SetCapacity(d.capacity)
	}
	dir := path.Dir(name)
	if dir != "." {
		if err := d.stored.MakeDir(dir); err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
	}
	file, err := d.stored.Create(name)
	if errors.Is(err, fs.ErrExist) && d.stored.Remove(name) == nil {
		file, err = d.stored.Create(name)
	}
	if err != nil {
		return err
	}
	_, err = file.WriteAt(data, 0)
	return errors.Join(err, file.Sync(), file.Close(), d.stored.SyncDir(dir), d.stored.SyncDir("."))
}

// Remove removes a file durably, as an operator does.
func (d *Disk) Remove(name string) error {
	if err := d.stored.Remove(name); err != nil {
		return err
	}
	return d.stored.SyncDir(path.Dir(name))
}

// Get returns the content of a file.
func (d *Disk) Get(name string) ([]byte, error) { return d.stored.Contents(name) }

// PutImage writes what another disk had into a new folder, all of it durable. The host must be down.
func (d *Disk) PutImage(folder string, image *Image) error {
	folders, errs := []string{".", folder}, []error{d.stored.MakeDir(folder)}
	for _, file := range image.stored.Files() {
		name := path.Join(folder, file.Name)
		if file.Folder {
			folders, errs = append(folders, name), append(errs, d.stored.MakeDir(name))
			continue
		}
		content, err := image.stored.Contents(file.Name)
		errs = append(errs, err, d.Put(name, content))
	}
	for _, name := range folders {
		errs = append(errs, d.stored.SyncDir(name))
	}
	return errors.Join(errs...)
}

// Wipe replaces the disk by an empty one, which has no failure waiting for its next call. The host must be down.
func (d *Disk) Wipe() {
	d.failSyncs, d.failWrites, d.failReads, d.misdirect, d.stale = 0, 0, 0, 0, 0
	d.replace(memdisk.New())
	d.damages = nil
	d.probes[ProbeWiped]++
}

// View returns a copy of everything that readers see, for checkers. What they do to it does not touch the disk.
func (d *Disk) View() node.Disk { return d.stored.CrashKeepingEverything() }

// Files returns what is on the disk: names in order, sizes and hashes of the bytes.
func (d *Disk) Files() []memdisk.FileInfo { return d.stored.Files() }

// Hash returns a hash of all names and bytes that readers see.
func (d *Disk) Hash() uint64 {
	digest := xxhash.New()
	var numbers [17]byte
	for _, f := range d.stored.Files() {
		numbers[0] = 0
		if f.Folder {
			numbers[0] = 1
		}
		binary.LittleEndian.PutUint64(numbers[1:], uint64(f.Size))
		binary.LittleEndian.PutUint64(numbers[9:], f.Hash)
		// Writing to a digest never fails. No name has a zero byte.
		_, _ = digest.WriteString(f.Name)
		_, _ = digest.Write([]byte{0})
		_, _ = digest.Write(numbers[:])
	}
	return digest.Sum64()
}

// replace puts other contents on the disk, which must not be in use.
func (d *Disk) replace(stored *memdisk.Disk) {
	d.closeAll()
	d.stored = stored
	d.stored.SetCapacity(d.capacity)
}

// closeAll takes all handles and locks away, as the end of a process does, and forgets what it waited for.
func (d *Disk) closeAll() {
	for _, number := range slices.Sorted(maps.Keys(d.handles)) {
		if lock := d.handles[number].lock; lock != nil {
			// A lock of a disk in memory is always released.
			_ = lock.Close()
		}
	}
	d.handles = map[uint32]*handle{}
	d.held = nil
	d.follower.forget()
	d.syncing = 0
	d.life++
}
