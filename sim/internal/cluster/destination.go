package cluster

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"chasqui/node/virtual/abi"
	"chasqui/sim/disk"
	"chasqui/sim/knobs"
	"chasqui/sim/scenario"
	"chasqui/sim/world"
)

// With a scenario.BackupSchedule, all machines mount one disk at /mnt, and make their backups there.

const (
	mountName = "mnt"
	// DestinationDirectory is the directory of the shared disk that has the backups.
	DestinationDirectory = mountName + "/backups"
	// GoodMark is the file by which a restore recognizes a backup that has passed its check.
	GoodMark = "good"
	// BackupWatchInterval replaces the time between two inspections of the destination.
	BackupWatchInterval = 5 * time.Second
)

// BackupChange is a change that a machine has made in the directory of one backup.
type BackupChange struct {
	By *Member
	// Backup is the name of the directory. File is "" if the directory itself has changed.
	Backup, File string
	// Created and Removed are false if a file was written to or renamed.
	Created, Removed bool
}

// mountDestination returns the disk of a machine with the shared disk mounted on it.
func (c *Cluster) mountDestination(m *Member) world.Disk {
	if c.Destination == nil {
		shared, err := disk.NewShared(c.World.Stream("disk/destination"), mountName)
		if err != nil {
			c.World.Fail(fmt.Errorf("make the backup destination: %w", err))
		}
		c.Destination = shared
	}
	return c.Destination.MountOn(m.Disk, func(op abi.DiskOp, name string) {
		below, isBackup := strings.CutPrefix(name, DestinationDirectory+"/")
		if !isBackup {
			return
		}
		change := BackupChange{By: m, Created: op == abi.DiskCreate, Removed: op == abi.DiskRemove}
		change.Backup, change.File, _ = strings.Cut(below, "/")
		for _, changed := range c.Hooks.BackupChanged {
			changed(change)
		}
	})
}

// EmptyDestination deletes all backups, as a careless operator would.
func (c *Cluster) EmptyDestination() {
	if err := c.Destination.Empty(); err != nil {
		c.World.Fail(fmt.Errorf("empty the backup destination: %w", err))
	}
	for _, emptied := range c.Hooks.DestinationEmptied {
		emptied()
	}
}

// EndBackupSchedule restarts the machines without their schedule. The impaired machines are killed, because a process
// whose disk hangs cannot stop in order.
func (c *Cluster) EndBackupSchedule(impaired []*Member) {
	c.Tell(nil, "operator", "the machines restart without scheduled backups")
	c.scheduleEnded = true
	for _, m := range c.OfRole(scenario.RoleServe) {
		if slices.Contains(impaired, m) {
			m.Host.Crash(world.CrashKill)
			continue
		}
		m.StopRequested, m.StopRequestedAt = m.Host.Stop(), c.World.Now() // it is started again, as after every end
	}
}

// scheduleArgs returns the flags of a machine for scheduled backups.
func (c *Cluster) scheduleArgs() []string {
	schedule := c.Scenario.BackupSchedule
	if schedule == nil || c.scheduleEnded {
		return nil
	}
	return []string{"--backup-to=/" + DestinationDirectory, "--backup-every=" + schedule.Every.String(),
		fmt.Sprint("--backup-keep=", schedule.Keep)}
}

// scheduleKnobs shortens the times of the schedule, so that a run sees a lease end.
func scheduleKnobs() []string {
	return []string{knobs.BackupLease.Set(int64(scenario.BackupLease)),
		knobs.BackupRenewal.Set(int64(scenario.BackupLease / 4)), knobs.BackupWatch.Set(int64(BackupWatchInterval))}
}

// Keyring returns the keyring file of a machine that has all its files, or nil if there is no such machine.
func (c *Cluster) Keyring() []byte {
	m := c.intactMachine()
	if m == nil {
		return nil
	}
	keyring, _ := m.Disk.Get(KeyringName) // a tiebreaker has none
	return keyring
}
