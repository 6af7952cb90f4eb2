package cluster

import (
	"fmt"
	"regexp"
	"strings"
	"time"

	"chasqui/node/exitcause"
	"chasqui/node/level"
	"chasqui/sim/bugs"
	"chasqui/sim/disk"
	"chasqui/sim/onecommand"
	"chasqui/sim/outcome"
	"chasqui/sim/scenario"
	"chasqui/sim/selfcheck"
	"chasqui/sim/spills"
	"chasqui/sim/wasi"
	"chasqui/sim/workload"
	"chasqui/sim/world"
)

// RestartAfter is how long the supervisor of a process waits before it starts it again.
const RestartAfter = time.Second

// The exit codes of the product's processes.
const (
	ExitStopped = 0
	ExitError   = 1 // it cannot start or go on, and said why
	ExitPanic   = 2 // the Go runtime's
	ExitFailed  = 5 // Host.Fail: going on would break a promise
	ExitDamaged = 6 // its data is damaged or missing

	ExitRefused = 78 // its settings are wrong, or its data folder is not for it

	// Only commands of an administrator end with these.
	ExitNotFound    = 3 // what was named does not exist
	ExitUnavailable = 4 // the service does not answer, or cannot do its work now
	ExitUnknown     = 7 // an answer was lost
	ExitIncomplete  = 8 // done, except for what the command names
)

// BootAfter starts a host's program after d, unless it is held off, runs, or is about to start.
func (c *Cluster) BootAfter(m *Member, d time.Duration) {
	if !m.Spec.Serves() || m.Off() || m.booting != nil || m.Host.Running() || c.Finished || c.mustWait(m) {
		return
	}
	m.booting = c.World.After(d, func() {
		m.booting = nil
		if m.Off() || m.Host.Running() || c.mustWait(m) { // it may have lost its disk meanwhile
			return
		}
		c.boot(m)
	})
}

// Stop asks a host's program to end, and keeps the host off until Release. It reports whether a program ran.
func (c *Cluster) Stop(m *Member) bool {
	m.Holds++
	m.StopRequested, m.StopRequestedAt = m.Host.Stop(), c.World.Now()
	return m.StopRequested
}

// Release ends one hold on each of the hosts, and starts each host that has no other hold.
func (c *Cluster) Release(hosts []*Member) {
	for _, m := range hosts {
		if m.Holds > 0 {
			m.Holds--
		}
		c.BootAfter(m, 0)
	}
}

// collectAt lets heaps grow to nine times what is in use before they are collected: collections are an eighth of a
// guest's work under load, and heaps are a few MiB.
const collectAt = "800"

// environment returns the variables that each process has.
func environment() []string {
	return []string{"TZ=UTC", "GOGC=" + collectAt, onecommand.Variable + "=1"}
}

// memoryPages bounds a program's memory, in pages of 64 KiB: 512 MiB.
const memoryPages = 8192

// readTime is after how long a host that has started has read its journal, and cut off what it does not accept.
const readTime = 500 * time.Millisecond

// nextProgram returns what a host runs next.
func (c *Cluster) nextProgram(m *Member) program {
	if m.Spec.Role == scenario.RoleServe && c.token == "" && !c.Scenario.Topology.Alone() {
		return inviter
	}
	return server
}

func (c *Cluster) boot(m *Member) {
	var args []string
	switch m.runs = c.nextProgram(m); {
	case m.runs == inviter:
		args = []string{"chasqui", "host", "invite", "--found"}
	case m.Spec.Role == scenario.RoleServe:
		args = c.serveLine(m)
	default:
		args = commandLine(&c.Scenario.Topology, m.Spec, m.Rejoin)
		if m.Token != "" {
			args = append(args, "--join="+m.Token)
		}
	}
	if m.NextIsOther && c.Versions.Release.Level == 1 {
		args = flagsOfFirstRelease(m.Spec.Role, args)
	}
	env := append(append(environment(), raiseAfter), c.knobs()...)
	if !c.Scenario.Workload.Network.Signatures { // RSA is slow in WebAssembly
		env = append(env, "CHASQUI_TOPIC_SIGNATURES=off") // the previous version may not know the flag
	}
	if c.Scenario.Topology.Protected { // the previous version may not know the flags
		env = append(append(env, c.Files.issuerVariables()...), "CHASQUI_PLAIN_SESSIONS=true")
	}
	if m.Spec.Role == scenario.RoleMetadata || m.Spec.Role == scenario.RoleManager { // releases lack the flag
		env = append(env, fmt.Sprintf("CHASQUI_ZONE=zone-%d", m.Spec.Zone+1))
	}
	if c.Files.AdmitsCertificates() {
		env = append(env, "CHASQUI_AUTHORITY="+AuthorityDomain+"=/data/"+AuthorityName)
	}
	for _, application := range c.Scenario.Topology.Of(scenario.RoleApplication) {
		allowed := application.IP + "/32"
		if c.Scenario.Seed%2 == 1 && c.Scenario.Versions == "" { // a wide range, as operators give it
			allowed = "public," + application.IP + "/16"
		}
		env = append(env, "CHASQUI_PUSH_ALLOW="+allowed) // the previous version may not know the flag
		if c.Scenario.Workload.Network.NeedsKey() {
			env = append(env, "CHASQUI_KMS="+workload.KeyName+"=http://"+application.IP+workload.KeyPath+
				","+workload.TrialKeyName+"=http://"+application.IP+workload.TrialKeyPath)
		}
		if c.Scenario.Workload.Network.NeedsKey() && !m.Spec.Tiebreaker { // which refuses settings with secrets
			env = append(env, "CHASQUI_KMS_TOKEN=/data/"+c.Files.setting(keyTokenName))
		}
	}
	env = append(env, c.memoryVariables(m)...)
	// a cluster of the earlier version gets the later one
	if before := c.Versions.earlierLevel(); before >= level.Supported().Oldest && !c.FromBackup {
		env = append(env, fmt.Sprintf("CHASQUI_FOUND_LEVEL=%d", before))
	}
	if c.Scenario.Yields {
		env = append(env, bugs.YieldsVariable+"=1")
	}
	if !c.Scenario.NoSelfChecks {
		env = append(env, selfcheck.Variable+"=1", spills.Variable+"=1")
	}
	if failpoints := c.Scenario.Failpoints[m.Spec.Name]; failpoints != "" && !c.Healed {
		c.Injected[scenario.Failpoint]++
		env = append(env, "GO_FAILPOINTS="+failpoints)
	}
	m.StopRequested, m.StartedAt, m.RanOther = false, c.World.Now(), m.NextIsOther
	c.Tell([]*Member{m}, "boot", fmt.Sprintf("%s starts (%d)", m.Spec.Name, m.Host.Incarnation()+1))
	c.launch(m.Host, c.Versions.programOf(m), args, env)
	c.World.Aside(c.World.Now()+readTime, func() { c.RecountCopies(m, outcome.OnDisk) })
}

// launch starts a program on a host. If that is impossible, the run fails.
func (c *Cluster) launch(host *world.Host, p *wasi.Program, args, env []string) {
	options := wasi.Options{Args: args, Env: env, MemoryLimitPages: memoryPages}
	if err := host.Boot(func(h *world.Host) (world.Guest, error) { return p.Start(h, options) }); err != nil {
		c.World.Fail(err)
	}
}

// ended handles every end of a host's program.
func (c *Cluster) ended(m *Member, end world.End) {
	if m.Files != nil && end.Crash == world.CrashPower && m.LosesAll {
		m.Files.Crash(c.Random, disk.EverythingUnsyncedLost)
	} else if m.Files != nil && end.Crash == world.CrashPower {
		m.Files.Crash(c.Random, disk.PowerCut)
	} else if m.Files != nil {
		m.Files.Crash(c.Random, disk.EverythingKept)
	}
	c.RecountCopies(m, outcome.InMemory)
	c.noteEnd(m)
	m.line = nil
	c.Witness.Ended(m.Spec.Name)
	if c.OriginalGone && (m.Harm != Damaged || end.Code != ExitDamaged) { // old damage may show only at this start
		c.BootAfter(m, RestartAfter)
		return
	}
	switch {
	case end.Crash == world.CrashKill, end.Crash == world.CrashPower:
		c.crashed(m, end.Crash)
	case m.runs == inviter:
		c.invited(m, end)
	default:
		c.exited(m, end)
	}
}

// crashed restarts a program that a fault has ended.
func (c *Cluster) crashed(m *Member, how world.CrashKind) {
	text := "is killed"
	if how == world.CrashPower {
		text = "loses power"
	}
	if m.ScheduledCrash != "" {
		c.Effective[m.ScheduledCrash]++
		m.ScheduledCrash = ""
		text += " at a system call"
	}
	c.Tell([]*Member{m}, "crash", m.Spec.Name+" "+text)
	c.BootAfter(m, RestartAfter)
}

// followedJumpMax is the largest jump of its clock that a single machine follows.
const followedJumpMax = 30 * 24 * time.Hour

// damagedAtStart matches the last output of a host that must end with ExitDamaged, or its restarts would never end.
var damagedAtStart = regexp.MustCompile(`error="start .*data is damaged or missing`)

// exited judges a server that has ended by itself, and reacts as an operator would.
func (c *Cluster) exited(m *Member, end world.End) {
	var causes exitcause.Causes
	causes, end.Detail = exitcause.Parse(end.Detail)
	if c.Versions.Release.Level > 0 {
		addLevel12Causes(causes, end.Detail)
	}
	c.Tell(
		[]*Member{m}, "exit",
		fmt.Sprintf("%s exits with code %d: %s", m.Spec.Name, end.Code, LastLine(end.Detail)),
	)

	if end.Code == ExitRefused && c.Hooks.ExpectsRefusal != nil && c.Hooks.ExpectsRefusal(m) {
		c.BootAfter(m, RestartAfter)
		return
	}
	if end.Code == ExitRefused { // the previous version ends with ExitError
		end.Code = ExitError
	}
	badDisk := m.Harm != Unharmed
	switch {
	case end.Code == ExitStopped && m.StopRequested:
	case end.Code == ExitPanic && c.Scenario.Failpoints[m.Spec.Name] != "" &&
		strings.Contains(end.Detail, "failpoint panic"):
		c.Effective[scenario.Failpoint]++
	case c.Versions.refused(m, causes):
		c.Tell([]*Member{m}, "operator", m.Spec.Name+" gets the newer version again")
		c.Checked[RuleRefused]++
		m.NextIsOther = !m.RanOther
	case (end.Code == ExitError || end.Code == ExitFailed) && m.Host.WallSkew() > followedJumpMax &&
		causes.Has(exitcause.ClockJumped):
		// A single machine waits for its clock to be corrected.
	case end.Code == ExitError && m.Removing && causes.Has(exitcause.Removed):
		m.Presence = Removed // the operator was not told that it was done
	case end.Code == ExitError && m.Removing && causes.Has(exitcause.NeedsInvitation):
		m.Presence = Removed // before it had joined, which revokes its invitation
	case end.Code == ExitError && causes.Has(exitcause.JoinUndecided) && c.Hooks.FaultSince(m.StartedAt):
		// A host tries to join only for some time.
	case end.Code == ExitError && m.Invited && causes.Has(exitcause.NoManagerToken):
		c.reinviteManager(m)
	case end.Code == ExitError && m.InvitedBeforeSleep && causes.Has(exitcause.NeedsInvitation):
		c.Reinvite(m) // the invitation has expired
	case end.Code == ExitFailed && badDisk && !damagedAtStart.MatchString(end.Detail):
	case m.GivenUp && badDisk && (end.Code == ExitDamaged || end.Code == ExitError):
		m.Presence = Removed // with an empty disk it would join as a new host
	case end.Code == ExitDamaged && badDisk, end.Code == ExitError && badDisk && causes.Has(exitcause.NeedsData):
		if !c.Hooks.Repairs(m) {
			c.ReplaceDisk(m)
		}
	case end.Code == ExitError && badDisk && causes.Has(exitcause.KnownDamaged):
		c.Tell([]*Member{m}, "operator", "the file "+knownName+" of "+m.Spec.Name+" is deleted")
		c.remove(m, knownName)
	case end.Code == ExitError && badDisk && causes.Has(exitcause.KeyDamaged) &&
		m.Spec.Role == scenario.RoleServe && len(c.Consoles) > 0:
		c.Tell([]*Member{m}, "operator", m.Spec.Name+" has lost its key, and is replaced")
		c.Wipe(m)
		m.Rejoin = true
		c.Reinvite(m)
	case end.Code == ExitError && badDisk:
		c.Files.restoreDamaged(m, causes, end.Detail)
	case end.Code == ExitError && m.Blank() && m.Disk.LacksRoom() && causes.Has(exitcause.NoSpaceToBegin):
		// A new folder needs more room than one that is in use.
	case end.Code == ExitError && causes.Has(exitcause.NoSpaceToJournal) && m.Disk.LacksRoom():
		// The disk has filled while the new host waited to join.
	default:
		c.Violate(
			outcome.RuleExit,
			fmt.Sprintf("%s exited unexpectedly with code %d: %s", m.Spec.Name, end.Code, Excerpt(end.Detail)),
		)
	}
	c.BootAfter(m, RestartAfter)
}
