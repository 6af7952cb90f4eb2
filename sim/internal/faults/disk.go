package faults

import (
	"slices"
	"time"

	"chasqui/sim/disk"
	"chasqui/sim/internal/cluster"
	"chasqui/sim/outcome"
	"chasqui/sim/scenario"
	"chasqui/sim/world"
)

func (effects) Wipe() effect { return effect{begin: wipe, lift: powerOn} }

// wipe has machines come back with empty disks.
func wipe(in *Injector, a *Active) bool {
	a.Hosts = slices.DeleteFunc(withDisks(a.Hosts), func(m *cluster.Member) bool {
		return m.Presence != cluster.Present || m.Spec.Joins() && !m.HasJournal()
	})
	// the manual says to begin again
	if in.Scenario.Topology.Together && (!in.cluster.Founded() || len(in.cluster.Consoles) == 0) {
		a.Hosts = nil
	}
	for _, m := range a.Hosts {
		m.Holds++
		m.Host.Crash(world.CrashPower)
		in.cluster.Wipe(m)
		if m.Rejoin = true; m.Spec.Role == scenario.RoleServe {
			in.cluster.Reinvite(m)
		}
	}
	return len(a.Hosts) > 0
}

func (effects) OldDisk() effect { return effect{prepare: takeImage, begin: oldDisk, lift: powerOn} }

// takeImage copies the disks at the time in the fault's Arg.
func takeImage(in *Injector, f *scenario.Fault) {
	in.World.At(time.Duration(f.Arg)*time.Millisecond, func() {
		for _, m := range withDisks(in.cluster.Resolve(f.On)) {
			m.Image = m.Disk.Image()
		}
	})
}

// oldDisk has machines come back with the disks that they had at an earlier time.
func oldDisk(in *Injector, a *Active) bool {
	a.Hosts = slices.DeleteFunc(withDisks(a.Hosts), func(m *cluster.Member) bool { return m.Image == nil })
	for _, m := range a.Hosts {
		m.Holds++
		m.Host.Crash(world.CrashPower)
		m.Disk.Restore(m.Image)
		in.cluster.RecountCopies(m, outcome.OnDisk)
		m.Harm = max(m.Harm, cluster.Troubled)
	}
	return len(a.Hosts) > 0
}

// withDisks returns the hosts that have a disk. A fault that keeps hosts off must release only these hosts.
func withDisks(hosts []*cluster.Member) []*cluster.Member {
	return slices.DeleteFunc(slices.Clone(hosts), func(m *cluster.Member) bool { return m.Disk == nil })
}

func (effects) BitRot() effect { return effect{begin: rot, diskProbe: "rot"} }

func rot(in *Injector, a *Active) bool {
	for _, m := range withDisks(a.Hosts) {
		for flipped := int64(0); flipped < max(1, a.Arg); flipped++ {
			where, ok := disk.Damage{}, false
			if a.Arg > 0 {
				where, ok = m.Disk.RotRecent(in.cluster.Random)
			} else {
				where, ok = m.Disk.Rot(in.cluster.Random, cluster.IsData)
			}
			if ok {
				in.cluster.Tell([]*cluster.Member{m}, "fault", "bit rot in "+where.String())
				m.Harm = cluster.Damaged
			}
		}
	}
	return false
}

func (effects) BacklogRot() effect { return effect{begin: rotBacklog} }

// rotBacklog damages messages that no host shall have whole afterwards. A program must not end because of that, so the
// hosts do not count as troubled.
func rotBacklog(in *Injector, a *Active) bool {
	a.Hosts = withDisks(a.Hosts)
	disks := make([]*disk.Disk, len(a.Hosts))
	for i, m := range a.Hosts {
		disks[i] = m.Disk
	}
	rotten := disk.RotRuns(in.cluster.Random, disks, int(a.Arg))
	for i, damages := range rotten {
		for _, where := range damages {
			in.cluster.Tell([]*cluster.Member{a.Hosts[i]}, "fault", "bit rot in "+where.String())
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
func harmOf(f *scenario.Fault) cluster.Harm {
	switch {
	case f.Kind == scenario.Misdirected, f.Kind == scenario.StaleRead, f.Kind == scenario.LyingDisk:
		return cluster.Damaged
	case f.Kind == scenario.SlowSync && f.Arg < time.Second.Milliseconds(),
		f.Kind == scenario.FullDisk && f.Arg >= scenario.RoomLeast:
		return cluster.Unharmed
	}
	return cluster.Troubled
}

func (effects) FlakyDisk() effect {
	return onDisk("read error", func(d *disk.Disk, n int64) { d.Flaky(int(n)) }, func(d *disk.Disk) { d.Flaky(0) })
}

func (effects) FsyncError() effect {
	return onDisk("sync error", func(d *disk.Disk, _ int64) { d.FailSyncs(1) }, nil)
}

func (effects) WriteError() effect {
	return onDisk("write error", func(d *disk.Disk, _ int64) { d.FailWrites(1) }, nil)
}

func (effects) SlowDisk() effect {
	return onDisk("slow", func(d *disk.Disk, times int64) { d.Slow(float64(times)) }, func(d *disk.Disk) {
		d.Slow(1)
	})
}

func (effects) SlowSync() effect {
	return onDisk("delayed sync", func(d *disk.Disk, ms int64) { d.DelaySyncs(time.Duration(ms) * time.Millisecond) },
		func(d *disk.Disk) { d.DelaySyncs(0) })
}

func (effects) HungDisk() effect { return onDisk("hang", hang, (*disk.Disk).Unhang) }

func (effects) HungReads() effect {
	return onDisk("hung read", func(d *disk.Disk, _ int64) { d.HangReads() }, (*disk.Disk).Unhang)
}

func (effects) FullDisk() effect { return onDisk("full", (*disk.Disk).Full, (*disk.Disk).NotFull) }

func (effects) MisdirectedWrite() effect {
	return onDisk("misdirected write", func(d *disk.Disk, _ int64) { d.MisdirectWrites(1) }, nil)
}

func (effects) StaleRead() effect {
	return onDisk("stale read", func(d *disk.Disk, reads int64) { d.StaleReads(int(reads)) }, nil)
}

func (effects) LyingDisk() effect {
	return onDisk("lie", func(d *disk.Disk, _ int64) { d.LieOnSync(true) }, func(d *disk.Disk) {
		d.LieOnSync(false)
	})
}

// onDisk is the effect of a fault on the disks of the hosts that it happens to. begin is given the fault's Arg. Whether
// it had an effect is counted by the disk's probes.
func onDisk(probe string, begin func(d *disk.Disk, arg int64), lift func(d *disk.Disk)) effect {
	e := effect{diskProbe: probe, begin: func(in *Injector, a *Active) bool {
		for _, m := range withDisks(a.Hosts) {
			begin(m.Disk, a.Arg)
			m.Harm = max(m.Harm, harmOf(&a.Fault))
		}
		return false
	}}
	if lift != nil {
		e.lift = func(in *Injector, a *Active) {
			for _, m := range withDisks(a.Hosts) {
				lift(m.Disk)
			}
		}
	}
	return e
}
