package memdisk

import "slices"

// SetCopyOnWrite makes operations of these kinds fail with node.ErrDiskFull while the disk is full, even if no file
// grows. File systems that copy on write differ in where they notice the lack of room: at an overwrite, only at
// its sync, or also at the change of a name. Without kinds, the disk overwrites in place again.
func (d *Disk) SetCopyOnWrite(kinds ...OpKind) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.copying = slices.Clone(kinds)
}

// roomToCopy returns an error if an operation needs new blocks, and there are none. The disk's lock is held.
func (d *Disk) roomToCopy(op Op) error {
	if !slices.Contains(d.copying, op.Kind) {
		return nil
	}
	return d.takesNames(op.Kind.String(), op.Name)
}
