package faults

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"chasqui/sim/disk"
	"chasqui/sim/internal/cluster"
	"chasqui/sim/internal/kernel"
	"chasqui/sim/outcome"
	"chasqui/sim/workload"
	"chasqui/sim/world"
)

// If the data of two hosts is damaged, neither can learn from the other. An operator then does what docs/disaster.md
// says: "chasqui repair" makes a new folder for one host, and the other host rejoins. The rules about messages judge
// that nothing is lost.

// ruleRepair: "chasqui repair" makes a folder if each entry is whole on one of the hosts, and changes no other folder.
const ruleRepair = "repair-works"

// repairer is the operator who repairs damaged hosts.
type repairer struct {
	*kernel.Run
	cluster    *cluster.Cluster
	repair     *repair       // under way, or nil
	repairedAt time.Duration // when the last repair ended
}

// repair is what an operator does about two hosts whose data is damaged.
type repair struct {
	hosts   [2]*cluster.Member // the first host is repaired
	stopped []*cluster.Member  // the hosts that the operator keeps from starting
	// certain says that both are damaged. Otherwise the damage of one may be harmless.
	certain bool
	// doubtful says that the folders may not show where the logs ended, so that the command may ask for --accept-loss.
	doubtful bool
	begun    bool
	// isSecond says that the first repair is over, and has asked for a repair of the other host too.
	isSecond bool
}

const (
	// repairPatience is how long the operator waits to see whether the other host refuses its data too.
	repairPatience = 2 * time.Second
	// hasteTime is how long two hosts run on empty folders before their operator reads the manual.
	hasteTime = 2 * time.Second
	// repairExtra is added to produceAfterHeal if a repair is not over in time before the faults end.
	repairExtra = repairPatience + hasteTime + 3*time.Second
)

// damagesShown bounds the places of a damage that the story names.
const damagesShown = 8

// repairs is told of a host that refuses its data. It reports whether the operator repairs this host or another host,
// because two hosts with the same role are damaged.
func (r *repairer) repairs(m *cluster.Member) bool {
	for _, other := range r.cluster.OfRole(m.Spec.Role) {
		if r.repair == nil && other != m && other.Spec.Cell == m.Spec.Cell && other.Harm == cluster.Damaged &&
			len(other.Disk.Damages()) > 0 {
			r.repair = &repair{hosts: [2]*cluster.Member{other, m}}
		}
	}
	p := r.repair
	if p == nil || p.begun || !slices.Contains(p.hosts[:], m) {
		return false
	}
	p.stop(m)
	patience := repairPatience
	switch {
	case len(p.stopped) == len(p.hosts):
		patience = 0
	case !p.certain: // a wrong guess would cost a folder
		patience *= 2
	}
	r.World.After(patience, func() {
		switch {
		case p.begun || r.repair != p:
		case p.certain || len(p.stopped) == len(p.hosts):
			r.beginRepair(p)
		default:
			r.repair = nil
			r.cluster.ReplaceDisk(m)
			r.startStopped(p)
		}
	})
	return true
}

// stop ends the program of a host, and keeps it from starting.
func (p *repair) stop(m *cluster.Member) {
	if !slices.Contains(p.stopped, m) {
		m.Holds++
		p.stopped = append(p.stopped, m)
		m.Host.Crash(world.CrashKill)
	}
}

// startStopped lets the hosts start that the operator has stopped.
func (r *repairer) startStopped(p *repair) {
	r.cluster.Release(p.stopped)
	p.stopped = nil
}

// beginRepair takes the folders of both hosts. A hasty operator first lets both rejoin, as each of them says.
func (r *repairer) beginRepair(p *repair) {
	p.begun = true
	var folders []cluster.Folder
	for _, m := range p.hosts {
		p.stop(m)
		folders = append(folders, cluster.FolderOf(m))
	}
	r.cluster.ReplaceDisk(p.hosts[1])
	// If the third host has never had a group, empty folders would found it again, and a repair would come too late.
	if !r.Scenario.Haste || r.cluster.Witness.OnlyOn(p.hosts[0].Spec.Name, p.hosts[1].Spec.Name) {
		r.runRepair(p, folders, false)
		return
	}
	r.cluster.ReplaceDisk(p.hosts[0])
	r.startStopped(p)
	r.World.After(hasteTime, func() {
		p.stop(p.hosts[0])
		r.runRepair(p, folders, false)
	})
}

// runRepair runs the command, and does what it says.
func (r *repairer) runRepair(p *repair, folders []cluster.Folder, acceptLoss bool) {
	m, bench := p.hosts[0], r.cluster.NewWorkbench(folders)
	args := []string{"chasqui", "repair", folders[0].Path(), "/data/" + cluster.ResultFolder}
	for _, f := range folders[1:] {
		args = append(args, "--also="+f.Path())
	}
	if acceptLoss {
		args = append(args, "--accept-loss")
	}
	bench.Execute(ruleRepair, args, func(end workload.Ending) {
		refused := end.Code == cluster.ExitError && !acceptLoss && strings.Contains(end.Said, "nothing was written")
		if more := r.foldersAskedFor(cluster.LastLine(end.Said), folders); refused && len(more) > 0 {
			r.runRepair(p, append(folders, more...), false)
			return
		}
		if refused && p.doubtful { // no entry is lost, so this must lose nothing either
			r.runRepair(p, folders, true)
			return
		}
		image, err := bench.Disk.ImageOf(cluster.ResultFolder)
		switch {
		case end.Code != cluster.ExitStopped && end.Code != cluster.ExitIncomplete:
			r.Violate(ruleRepair, fmt.Sprintf("%s was not repaired, with code %d: %s", m.Spec.Name, end.Code,
				cluster.Excerpt(end.Said)))
			r.cluster.ReplaceDisk(m)
		case err != nil:
			r.World.Fail(fmt.Errorf("copy the repaired data directory of %s: %w", m.Spec.Name, err))
		default:
			r.cluster.Tell([]*cluster.Member{m}, "operator", m.Spec.Name+" gets the repaired data directory")
			m.Disk.Restore(image)
			// on a real machine they are outside the folder
			r.cluster.Put(m.Disk, m.Spec.Name, r.cluster.Files.FrontendFiles(m.Spec))
			r.cluster.RecountCopies(m, outcome.OnDisk)
			m.Rejoin, m.Harm = false, cluster.Troubled
		}
		if !p.isSecond && strings.Contains(end.Said, "also repair "+p.hosts[1].Spec.Name) {
			r.repairSecond(p, folders)
			return
		}
		r.repair, r.repairedAt = nil, r.World.Now()
		r.startStopped(p)
	})
}

// repairSecond repairs the host that was meant to rejoin, from the same old directories.
func (r *repairer) repairSecond(p *repair, dirs []cluster.Folder) {
	p.isSecond = true
	slices.Reverse(p.hosts[:])
	slices.Reverse(dirs[:len(p.hosts)])
	p.stop(p.hosts[0])
	r.runRepair(p, dirs, false)
}

// foldersAskedFor copies the folders of further hosts that a refusal names. The hosts stop for that.
func (r *repairer) foldersAskedFor(refusal string, given []cluster.Folder) (more []cluster.Folder) {
	names := strings.Fields(strings.ReplaceAll(refusal, ",", " "))
	for _, m := range r.cluster.OfRole(given[0].Of.Spec.Role) {
		if (slices.Contains(names, m.Spec.Name) || slices.Contains(names, m.Spec.IP)) && m.HasJournal() &&
			!slices.ContainsFunc(given, func(f cluster.Folder) bool { return f.Of == m }) {
			m.Host.Crash(world.CrashKill)
			more = append(more, cluster.FolderOf(m))
		}
	}
	return more
}

// repairsLate reports whether a repair takes a part of the time in which sends must work again.
func (r *repairer) repairsLate() bool {
	return r.repair != nil || r.repairedAt > 0 && r.repairedAt > r.Scenario.FaultyPhase-cluster.RestartAfter
}

func (effects) FolderRot() effect { return effect{begin: rotFolders, lift: powerOn} }

// rotFolders has hosts lose power, and damages their data meanwhile.
func rotFolders(in *Injector, a *Active) bool {
	a.Hosts = withDisks(a.Hosts)
	powerOff(in, &Active{Hosts: a.Hosts})
	switch how := disk.Decay(a.Arg); {
	case len(a.Hosts) == 1:
		if _, ok := a.Hosts[0].Disk.RotSnapshot(in.cluster.Random); !ok {
			return false
		}
	case len(a.Hosts) != 2 || in.repairer.repair != nil ||
		!disk.RotFolders(in.cluster.Random, a.Hosts[0].Disk, a.Hosts[1].Disk, how):
		return false
	default:
		first := in.cluster.Random.IntN(3) / 2 // mostly the host that has lost more
		in.repairer.repair = &repair{hosts: [2]*cluster.Member{a.Hosts[first], a.Hosts[1-first]}, certain: true,
			doubtful: how == disk.DecayFrames || how == disk.DecayHeaders || how == disk.DecaySnapshots ||
				slices.ContainsFunc(a.Hosts, func(m *cluster.Member) bool { return m.Rejoin || m.Disk.WasTorn() })}
	}
	for _, m := range a.Hosts {
		m.Harm = cluster.Damaged
		for _, where := range m.Disk.Damages()[:min(len(m.Disk.Damages()), damagesShown)] {
			in.cluster.Tell([]*cluster.Member{m}, "fault", "on "+m.Spec.Name+", "+where.String())
		}
	}
	return true
}

// FolderSetAside reports whether a host runs on an empty disk while its folder waits for a repair.
func (in *Injector) FolderSetAside() bool {
	return in.repairer.repair != nil && in.repairer.repair.hosts[0].Rejoin
}
