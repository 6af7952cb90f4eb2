package sim

import (
	"bytes"
	"fmt"
	"regexp"
	"strings"
	"time"

	"chasqui/sim/bugs"
	"chasqui/sim/disk"
	"chasqui/sim/onecommand"
	"chasqui/sim/outcome"
	"chasqui/sim/scenario"
	"chasqui/sim/selfcheck"
	"chasqui/sim/wasi"
	"chasqui/sim/workload"
	"chasqui/sim/world"
)

// restartAfter is how long the supervisor of a process waits before it starts it again.
const restartAfter = time.Second

// exit is an end of a program that it brought about itself.
type exit struct {
	at     time.Duration
	code   uint32
	detail string
}

// The exit codes of the product's processes.
const (
	exitStopped = 0
	exitError   = 1 // it cannot start or go on, and said why
	exitPanic   = 2 // the Go runtime's
	exitFailed  = 5 // Host.Fail: going on would break a promise
	exitDamaged = 6 // its data is damaged or missing

	exitRefused = 78 // its settings are wrong, or its data folder is not for it

	// Only commands of an administrator end with these.
	exitNotFound    = 3 // what was named does not exist
	exitUnavailable = 4 // the service does not answer, or cannot do its work now
	exitUnknown     = 7 // an answer was lost
	exitIncomplete  = 8 // done, but for what the command names
)

// bootAfter starts a host's program after d, unless it is held off, runs, or is about to start.
func (r *run) bootAfter(m *member, d time.Duration) {
	if !m.spec.Serves() || m.off() || m.booting != nil || m.host.Running() || r.finished || r.mustWait(m) {
		return
	}
	m.booting = r.world.After(d, func() {
		m.booting = nil
		if m.off() || m.host.Running() {
			return
		}
		r.boot(m)
	})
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
func (r *run) nextProgram(m *member) program {
	if m.spec.Role == scenario.RoleServe && r.token == "" {
		return inviter
	}
	return server
}

func (r *run) boot(m *member) {
	var args []string
	switch m.runs = r.nextProgram(m); {
	case m.runs == inviter:
		args = []string{"chasqui", "host", "invite", "--found"}
	case m.spec.Role == scenario.RoleServe:
		args = r.serveLine(m)
	default:
		args = commandLine(&r.scenario.Topology, m.spec, m.rejoin)
		if m.token != "" {
			args = append(args, "--join="+m.token)
		}
	}
	if m.other && r.release.Level == 1 {
		args = knownBefore(m.spec.Role, args)
	}
	env := append(append(environment(), raiseAfter), r.knobs()...)
	if !r.scenario.Workload.Network.Signatures { // RSA is slow in WebAssembly
		env = append(env, "CHASQUI_TOPIC_SIGNATURES=off") // the previous version may not know the flag
	}
	if r.scenario.Topology.Protected { // the previous version may not know the flags
		env = append(append(env, r.issuerVariables()...), "CHASQUI_PLAIN_SESSIONS=true")
	}
	if r.admitsCertificates() {
		env = append(env, "CHASQUI_AUTHORITY="+authorityDomain+"=/data/"+authorityName)
	}
	for _, application := range r.scenario.Topology.Of(scenario.RoleApplication) {
		allowed := application.IP + "/32"
		if r.scenario.Seed%2 == 1 && r.scenario.Versions == "" { // a wide range, as operators give it
			allowed = "public," + application.IP + "/16"
		}
		env = append(env, "CHASQUI_PUSH_ALLOW="+allowed) // the previous version may not know the flag
		if r.scenario.Workload.Network.NeedsKey() {
			env = append(env, "CHASQUI_KMS="+workload.KeyName+"=http://"+application.IP+workload.KeyPath+
				","+workload.TrialKeyName+"=http://"+application.IP+workload.TrialKeyPath,
				"CHASQUI_KMS_TOKEN=/data/"+r.setting(keyTokenName))
		}
	}
	if t := &r.scenario.Topology; t.OpenMessages > 0 { // the previous version may not know the flags
		env = append(
			env, fmt.Sprintf("CHASQUI_OPEN_MESSAGES=%d", t.OpenMessages),
			fmt.Sprintf("CHASQUI_RUN_MESSAGES=%d", t.RunMessages),
			"CHASQUI_OPEN_AHEAD=100ms", // the delays of the workload are a few seconds
		)
	}
	if before := r.earlierLevel(); before > 0 && r.backup == nil { // a cluster of the earlier version gets the later one
		env = append(env, fmt.Sprintf("CHASQUI_FOUND_LEVEL=%d", before))
	}
	if r.scenario.Yields {
		env = append(env, bugs.YieldsVariable+"=1")
	}
	if !r.scenario.Live { // people wait for the playground, and its runs must repeat themselves outside of it
		env = append(env, selfcheck.Variable+"=1")
	}
	if failpoints := r.scenario.Failpoints[m.spec.Name]; failpoints != "" && !r.healed {
		r.injected[scenario.Failpoint]++
		env = append(env, "GO_FAILPOINTS="+failpoints)
	}
	m.stopRequested, m.startedAt, m.ran = false, r.world.Now(), m.other
	r.addTimelineEvent([]*member{m}, "boot", fmt.Sprintf("%s starts (%d)", m.spec.Name, m.host.Incarnation()+1))
	err := m.host.Boot(func(h *world.Host) (world.Guest, error) {
		return r.programOf(m).Start(h, wasi.Options{Args: args, Env: env, MemoryLimitPages: memoryPages})
	})
	if err != nil {
		r.world.Fail(err)
	}
	r.world.Aside(r.world.Now()+readTime, func() { r.recount(m, outcome.OnDisk) })
}

// ended is told when a host's program has ended, however it did.
func (r *run) ended(m *member, end world.End) {
	if m.files != nil && end.Crash == world.CrashPower && m.losesAll {
		m.files.Crash(r.random, disk.EverythingUnsyncedLost)
	} else if m.files != nil && end.Crash == world.CrashPower {
		m.files.Crash(r.random, disk.PowerCut)
	} else if m.files != nil {
		m.files.Crash(r.random, disk.EverythingKept)
	}
	r.recount(m, outcome.InMemory)
	m.line = nil
	r.logChecker.Ended(m.spec.Name)
	if r.restored {
		r.bootAfter(m, restartAfter)
		return
	}
	switch {
	case end.Crash == world.CrashKill, end.Crash == world.CrashPower:
		r.crashed(m, end.Crash)
	case m.runs == inviter:
		r.invited(m, end)
	default:
		r.exited(m, end)
	}
}

// crashed takes the end of a program that a fault has ended.
func (r *run) crashed(m *member, how world.CrashKind) {
	text := "is killed"
	if how == world.CrashPower {
		text = "loses power"
	}
	if m.scheduledCrash != "" {
		r.effective[m.scheduledCrash]++
		m.scheduledCrash = ""
		text += " at a system call"
	}
	r.addTimelineEvent([]*member{m}, "crash", m.spec.Name+" "+text)
	r.bootAfter(m, restartAfter)
}

// damagedAtStart matches the last words of a host that must end with exitDamaged, or it would be restarted for ever.
var damagedAtStart = regexp.MustCompile(`error="start .*data is damaged or missing`)

// exited judges the end of a server that it brought about itself, and does what an operator does about it.
func (r *run) exited(m *member, end world.End) {
	r.addTimelineEvent(
		[]*member{m}, "exit",
		fmt.Sprintf("%s ends itself with code %d: %s", m.spec.Name, end.Code, lastLine(end.Detail)),
	)
	m.exits = append(m.exits, exit{r.world.Now(), end.Code, end.Detail})
	if end.Code == exitRefused { // the previous version ends with exitError
		end.Code = exitError
	}
	badDisk := m.harm != unharmed
	switch {
	case end.Code == exitStopped && m.stopRequested:
	case end.Code == exitPanic && r.scenario.Failpoints[m.spec.Name] != "" &&
		strings.Contains(end.Detail, "failpoint panic"):
		r.effective[scenario.Failpoint]++
	case r.refused(m, end.Detail):
		r.addTimelineEvent([]*member{m}, "operator", m.spec.Name+" gets the later version again")
		r.checked[ruleRefused]++
		m.other = !m.ran
	case end.Code == exitError && m.removing && strings.Contains(end.Detail, "was removed from the cluster"):
		m.presence = removed // the operator was not told that it was done
	case end.Code == exitError && strings.Contains(end.Detail, "no metadata host could say") &&
		(m.startedAt < max(r.scenario.FaultyPhase, r.liftedAt) || len(r.active) > 0):
		// A host tries to join only for some time.
	case end.Code == exitError && m.invited && strings.Contains(end.Detail, "the token is not for a manager"):
		r.reinviteManager(m)
	case end.Code == exitError && m.invitedBeforeSleep && strings.Contains(end.Detail, "chasqui host invite"):
		r.reinvite(m) // the invitation has expired
	case end.Code == exitFailed && badDisk && !(r.release.Level == 0 && damagedAtStart.MatchString(end.Detail)):
	case end.Code == exitDamaged && badDisk, end.Code == exitError && badDisk &&
		strings.Contains(end.Detail, "--rejoin"):
		if !r.repairs(m) {
			r.replaceDisk(m)
		}
	case end.Code == exitError && badDisk:
		r.restoreKeys(m, end.Detail)
	case end.Code == exitError && m.blank() && m.disk.LacksRoom() && strings.Contains(end.Detail, "needed to begin"):
		// A new folder needs more room than one that is in use.
	case end.Code == exitError && strings.Contains(end.Detail, "make segment 1: disk full") && m.disk.LacksRoom():
		// The disk has filled while the new host waited to join.
	default:
		r.reportViolation(
			outcome.RuleExit,
			fmt.Sprintf("%s ended itself with code %d: %s", m.spec.Name, end.Code, excerpt(end.Detail)),
		)
	}
	r.bootAfter(m, restartAfter)
}

// excerptMax bounds how much of a program's last words goes into a report.
const excerptMax = 4000

func excerpt(text string) string {
	if len(text) > excerptMax {
		return text[:excerptMax] + "..."
	}
	return text
}

func lastLine(text string) string {
	text = strings.TrimSpace(text)
	return text[strings.LastIndexByte(text, '\n')+1:]
}

// output takes what a program writes, and looks at it line by line.
func (r *run) output(m *member, p []byte) {
	if r.options.Log != nil {
		r.options.Log(r.world.Now(), m.spec.Name, p)
	}
	m.line = append(m.line, p...)
	for {
		i := bytes.IndexByte(m.line, '\n')
		if i < 0 {
			return
		}
		if line := string(m.line[:i]); !r.selfChecked(m, line) {
			r.observe(m, line)
		}
		m.line = m.line[i+1:]
	}
}

// ruleIndexes: the indexes and counts of a state machine are those that follow from its data.
const ruleIndexes = "indexes-true"

// selfChecked reports whether a line tells of a host's checks of itself, and judges it. The rule also holds in a
// cluster that was restored from a backup.
func (r *run) selfChecked(m *member, line string) bool {
	checks, breach := selfcheck.Read(line)
	if checks == 0 {
		return false
	}
	r.checked[ruleIndexes] += checks
	if breach != "" {
		r.result.Violate(r.world.Now(), ruleIndexes, m.spec.Name+" has checked itself: "+excerpt(breach))
	}
	return true
}
