package sim

import (
	"slices"
	"strings"
	"time"

	"chasqui/sim/disk"
	"chasqui/sim/outcome"
	"chasqui/sim/scenario"
	"chasqui/sim/world"
)

// wipe has machines come back with empty disks.
func wipe(r *run, a *activeFault) bool {
	a.on = slices.DeleteFunc(withDisks(a.on), func(m *member) bool {
		return m.presence != present || m.spec.Joins() && !m.hasJournal()
	})
	if r.scenario.Topology.Together && (!r.founded() || len(r.consoles) == 0) { // the manual says to begin again
		a.on = nil
	}
	for _, m := range a.on {
		m.held++
		m.host.Crash(world.CrashPower)
		r.wipe(m)
		if m.rejoin = true; m.spec.Role == scenario.RoleServe {
			r.reinvite(m)
		}
	}
	return len(a.on) > 0
}

// replaceDisk does what an operator does whom a program asks to. The keys stay, which a founder has made itself.
func (r *run) replaceDisk(m *member) {
	r.addTimelineEvent([]*member{m}, "operator", m.spec.Name+" gets an empty disk and rejoins")
	keys := map[string][]byte{}
	for _, file := range m.disk.Files() {
		if m.spec.Role == scenario.RoleServe && isOwnFile(file.Name) {
			keys[file.Name], _ = m.disk.Get(file.Name) // it is listed
		}
	}
	r.wipe(m)
	r.put(m.disk, m.spec.Name, keys)
	m.rejoin, m.invited = true, false
}

// oldDisk has machines come back with the disks that they had at an earlier time.
func oldDisk(r *run, a *activeFault) bool {
	a.on = slices.DeleteFunc(withDisks(a.on), func(m *member) bool { return m.image == nil })
	for _, m := range a.on {
		m.held++
		m.host.Crash(world.CrashPower)
		m.disk.Restore(m.image)
		r.recount(m, outcome.OnDisk)
		m.harm = max(m.harm, troubled)
	}
	return len(a.on) > 0
}

// withDisks returns the hosts that have a disk. A fault that keeps hosts off must lift only those it took.
func withDisks(hosts []*member) []*member {
	return slices.DeleteFunc(slices.Clone(hosts), func(m *member) bool { return m.disk == nil })
}

// isData reports whether a file is one that a host wrote. The keys are not: who loses them gets them from a backup.
func isData(file string) bool {
	return file != hostKeyName && file != pinsName && !strings.HasPrefix(file, settingsFolder)
}

// blank reports whether a host has a disk without data, as a new host has. A program writes its identity before all
// else.
func (m *member) blank() bool {
	if m.disk == nil {
		return false
	}
	for _, file := range m.disk.Files() {
		if file.Name == identityName {
			return false
		}
	}
	return true
}

func rot(r *run, a *activeFault) bool {
	for _, m := range a.on {
		if m.disk == nil {
			continue
		}
		for flipped := int64(0); flipped < max(1, a.Arg); flipped++ {
			where, ok := disk.Damage{}, false
			if a.Arg > 0 {
				where, ok = m.disk.RotRecent(r.random)
			} else {
				where, ok = m.disk.Rot(r.random, isData)
			}
			if ok {
				r.addTimelineEvent([]*member{m}, "fault", "bit rot in "+where.String())
				m.harm = damaged
			}
		}
	}
	return false
}

// rotBacklog damages messages that no host shall have whole afterwards. A program must not end because of that, so the
// hosts do not count as troubled.
func rotBacklog(r *run, a *activeFault) bool {
	a.on = withDisks(a.on)
	disks := make([]*disk.Disk, len(a.on))
	for i, m := range a.on {
		disks[i] = m.disk
	}
	rotten := disk.RotRuns(r.random, disks, int(a.Arg))
	for i, damages := range rotten {
		for _, where := range damages {
			r.addTimelineEvent([]*member{a.on[i]}, "fault", "bit rot in "+where.String())
		}
	}
	return slices.ContainsFunc(rotten, func(damages []disk.Damage) bool { return len(damages) > 0 })
}

func hang(d *disk.Disk, atSnapshot int64) {
	if atSnapshot > 0 {
		d.HangAtSnapshot()
	} else {
		d.Hang()
	}
}

// harmOf returns what a fault of a disk may do.
func harmOf(f *scenario.Fault) harm {
	switch {
	case f.Kind == scenario.Misdirected, f.Kind == scenario.StaleRead, f.Kind == scenario.LyingDisk:
		return damaged
	case f.Kind == scenario.SlowSync && f.Arg < time.Second.Milliseconds(),
		f.Kind == scenario.FullDisk && f.Arg >= scenario.RoomLeast:
		return unharmed
	}
	return troubled
}

// onDisk is the effect of a fault on the disks of the hosts that it happens to. begin is given the fault's Arg. Whether
// it had an effect is counted by the disk's probes.
func onDisk(begin func(d *disk.Disk, arg int64), lift func(d *disk.Disk)) effect {
	e := effect{begin: func(_ *run, a *activeFault) bool {
		for _, m := range a.on {
			if m.disk != nil {
				begin(m.disk, a.Arg)
				m.harm = max(m.harm, harmOf(&a.Fault))
			}
		}
		return false
	}}
	if lift != nil {
		e.lift = func(_ *run, a *activeFault) {
			for _, m := range a.on {
				if m.disk != nil {
					lift(m.disk)
				}
			}
		}
	}
	return e
}
