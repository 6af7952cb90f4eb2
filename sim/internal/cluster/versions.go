package cluster

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"chasqui/node/exitcause"
	"chasqui/node/level"
	"chasqui/sim/internal/kernel"
	"chasqui/sim/scenario"
	"chasqui/sim/wasi"
)

// Hosts of one run can have programs of two versions (Scenario.Versions). An operator upgrades or downgrades a host.
// Once the level of the installation has risen (package node/level), the earlier program refuses to start, and the host
// gets the later one again.

// raiseAfter is how long all hosts must have supported a new level before it is used. It is an environment variable,
// because the previous version may not know the flag.
const raiseAfter = "CHASQUI_RAISE_AFTER=3s"

// Versions knows which program each host runs, and the level of the installation.
type Versions struct {
	*kernel.Run
	cluster *Cluster
	program *wasi.Program    // this version
	Release scenario.Release // the earlier version if it is a release; otherwise its level is 0
	level   int              // the highest level that a raft group has reached
}

// Other returns the program of the other version, nil if there is none.
func (v *Versions) Other() *wasi.Program {
	if v.Scenario.Versions == "" || v.program.Other == nil {
		return nil
	}
	if v.Release.Level > 0 {
		return v.program.Other(v.Release.Name())
	}
	return v.program.Other(v.Scenario.Versions)
}

// programOf returns the program that a host runs at its next start.
func (v *Versions) programOf(m *Member) *wasi.Program {
	if m.NextIsOther {
		return v.Other()
	}
	return v.program
}

// unknownFlags are flags that the first released version does not know. Only its backend hosts know --zone, and its
// balancers do not ask the metadata hosts.
var unknownFlags = []string{"admin", "allow-anyone", "auth", "plain-cluster", "replace-after", "trusted-proxies"}

// flagsOfFirstRelease removes the flags that the first release does not know. Settings that came after later releases
// are environment variables.
func flagsOfFirstRelease(role string, args []string) []string {
	return slices.DeleteFunc(args, func(arg string) bool {
		name, _, _ := strings.Cut(strings.TrimPrefix(arg, "--"), "=")
		return slices.Contains(unknownFlags, name) || name == "zone" && role != scenario.RoleBackend ||
			name == "metadata" && role == scenario.RoleBalancer
	})
}

// Exchange restarts hosts with the version that they do not have.
func (v *Versions) Exchange(hosts []*Member) {
	for _, m := range hosts {
		if m.Spec.Serves() && v.Other() != nil {
			m.NextIsOther = !m.NextIsOther
			m.StopRequested, m.StopRequestedAt = m.Host.Stop(), v.World.Now() // it is started again, as after every end
		}
	}
}

// Outdated reports whether a host runs, or ran last, the earlier of two versions although the level has risen above its
// own.
func (v *Versions) Outdated(m *Member) bool {
	return v.Scenario.Versions != "" && m.RanOther != v.OtherIsLater() && v.level > v.earlierLevel()
}

// OpensRelease reports whether hosts begin with a release that cannot work together with this version, which then
// opens their data.
func (v *Versions) OpensRelease() bool {
	return v.Release.Level > 0 && v.Release.Level < level.Supported().Oldest
}

// RunsRelease reports whether a host runs, or ran last, a release instead of this version or the next.
func (v *Versions) RunsRelease(m *Member) bool { return m.RanOther && v.Release.Level > 0 }

// runsIncompatible reports whether a host runs, or ran last, the release of OpensRelease.
func (v *Versions) runsIncompatible(m *Member) bool { return m.RanOther && v.OpensRelease() }

// earlierLevel returns the level of the earlier of two versions, 0 if there is one only.
func (v *Versions) earlierLevel() int {
	if v.Scenario.Versions == scenario.VersionNext {
		return level.Newest
	}
	return v.Release.Level
}

// refused reports whether a program has ended because the level has risen, and rightly so.
func (v *Versions) refused(m *Member, causes exitcause.Causes) bool {
	return v.Outdated(m) && causes.Has(exitcause.TooOld)
}

// RuleRefused: no host goes on with the earlier version after the level has risen.
const RuleRefused = "earlier-refused"

// ruleUpgraded: the level rises within upgradeTime when all hosts run the later version.
const ruleUpgraded, upgradeTime = "level-rises", time.Minute

// OtherIsLater reports whether the other version is the later one.
func (v *Versions) OtherIsLater() bool { return v.Scenario.Versions == scenario.VersionNext }

// CompleteUpgrade gives all hosts the later version, and waits until the level has risen. No fault must be left. If no
// format has changed since a release, both versions have the same level, and it waits only for the restarts.
func (v *Versions) CompleteUpgrade() error {
	if v.Other() == nil || v.OriginalGone {
		return nil
	}
	v.cluster.Tell(nil, "operator", "all hosts get the newer version")
	v.Exchange(slices.DeleteFunc(v.cluster.Servers(), func(m *Member) bool { return m.NextIsOther == v.OtherIsLater() }))
	if v.Release.Level == level.Newest {
		return v.awaitRestarts()
	}
	v.Checked[ruleUpgraded]++
	risen := func() bool { return v.level > v.earlierLevel() }
	if err := v.Await(ruleUpgraded, upgradeTime, risen, func() string {
		return fmt.Sprintf("all hosts have run the newer version for %v, but the level is still %d",
			upgradeTime, v.level)
	}); err != nil {
		return err
	}
	return v.Pass(FrontendRestartTime)
}

// awaitRestarts waits until no host runs the release any more, and balancers use the restarted frontends.
func (v *Versions) awaitRestarts() error {
	runsRelease := func(m *Member) bool { return m.RanOther && m.Host.Running() }
	replaced := func() bool { return !slices.ContainsFunc(v.cluster.Servers(), runsRelease) }
	problem := func() string {
		return fmt.Sprintf("a host still runs the release %v after it was told to stop", upgradeTime)
	}
	if err := v.Await(ruleUpgraded, upgradeTime, replaced, problem); err != nil {
		return err
	}
	return v.Pass(RestartAfter + FrontendRestartTime)
}

// FrontendRestartTime is how long a frontend that was told to stop may take until balancers use it again: its time to
// drain, the restart, and some health checks.
const FrontendRestartTime = 8 * time.Second
