package cluster

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"chasqui/sim/disk"
	"chasqui/sim/outcome"
	"chasqui/sim/scenario"
	"chasqui/sim/world"
)

// ReplaceMachines restarts all machines with empty disks, and with the later of two versions.
func (c *Cluster) ReplaceMachines() {
	for _, m := range c.Servers() {
		m.Host.Crash(world.CrashPower)
		if m.Disk != nil {
			c.Wipe(m)
		}
		m.Rejoin, m.Invited, m.Removing, m.GivenUp, m.Presence = false, false, false, false, Present
		m.NextIsOther = c.Versions.OtherIsLater() && c.Versions.Other() != nil
		m.Token, m.Harm, m.Image = "", Unharmed, nil
		if m.Spec.Spare {
			m.Presence = Spare
		}
		c.BootAfter(m, 0)
	}
	for _, m := range c.Members {
		c.remove(m, knownName) // with the hosts that have replaced others in the lost cluster
	}
	c.PublishFrontends()
}

// ReplaceDisk gives a host an empty disk and lets it rejoin, as its error message advises. A founder keeps the keys
// that it has made.
func (c *Cluster) ReplaceDisk(m *Member) {
	c.Tell([]*Member{m}, "operator", m.Spec.Name+" gets an empty disk and rejoins")
	keys := map[string][]byte{}
	for _, file := range m.Disk.Files() {
		if m.Spec.Role == scenario.RoleServe && isOwnFile(file.Name) {
			keys[file.Name], _ = m.Disk.Get(file.Name) // it is listed
		}
	}
	c.Wipe(m)
	c.Put(m.Disk, m.Spec.Name, keys)
	m.Rejoin, m.Invited = true, false
}

// IsData reports whether a host has written a file itself. Keys are no data, because an operator restores them from a
// backup.
func IsData(file string) bool {
	return file != hostKeyName && file != PinsName && !strings.HasPrefix(file, settingsFolder)
}

// Blank reports whether a host has a disk without data, as a new host has. A program writes its identity before all
// else.
func (m *Member) Blank() bool {
	if m.Disk == nil {
		return false
	}
	for _, file := range m.Disk.Files() {
		if file.Name == identityName {
			return false
		}
	}
	return true
}

// VerifyJournals checks that journals can be read to their ends, except on disks that a fault has damaged.
func (c *Cluster) VerifyJournals() {
	for _, m := range c.Members {
		if m.Disk == nil || m.Harm == Damaged || m.Host.Incarnation() == 0 {
			continue
		}
		c.Checked["journal-verifies"]++
		if err := disk.VerifyJournal(m.Disk.View()); err != nil {
			c.Violate("journal-verifies", fmt.Sprintf("%s: %v", m.Spec.Name, err))
		}
	}
}

// Put writes files to the disk of a host, in the order of their names.
func (c *Cluster) Put(d *disk.Disk, host string, files map[string][]byte) {
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if err := d.Put(name, files[name]); err != nil {
			c.World.Fail(fmt.Errorf("prepare the disk of %s: %w", host, err))
		}
	}
}

// remove removes a file from the disk of a host, if it is there.
func (c *Cluster) remove(m *Member, name string) {
	if !m.has(name) {
		return
	}
	if err := m.Files.Remove(name); err != nil {
		c.World.Fail(fmt.Errorf("remove %s from the disk of %s: %w", name, m.Spec.Name, err))
	}
}

// Wipe gives a host an empty disk. Its key is put there again: the others know the host by it.
func (c *Cluster) Wipe(m *Member) {
	m.Disk.Wipe()
	c.RecountCopies(m, outcome.OnDisk)
	c.prepareDisk(m)
}

// prepareDisk puts on an empty disk what a host needs for its start.
func (c *Cluster) prepareDisk(m *Member) {
	c.Put(m.Disk, m.Spec.Name, c.Files.hostFiles(m.Spec))
	c.Put(m.Disk, m.Spec.Name, c.Files.FrontendFiles(m.Spec))
}
