package sim

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"chasqui/sim/disk"
	"chasqui/sim/knobs"
	"chasqui/sim/outcome"
	"chasqui/sim/scenario"
	"chasqui/sim/wasi"
	"chasqui/sim/workload"
	"chasqui/sim/world"
)

// console is a host on which an administrator runs commands of the product, one at a time: its program is the one that
// all hosts of the cluster run, and ends when the command is done.
type console struct {
	run    *run
	member *member
	random *rand.Rand // for mistakes
	busy   bool       // a command runs
	said   []byte
	end    *world.End // of the latest command, nil as long as it runs
}

var _ workload.Console = (*console)(nil)

const (
	// consoleLook is how often an administrator looks whether a command has ended.
	consoleLook = 10 * time.Millisecond
	// saidMax bounds what is kept of what a command says, in bytes.
	saidMax = 4 << 20
)

// Run carries out a command. The metadata hosts' addresses are added to its arguments, and the key of the console.
func (c *console) Run(env workload.Env, arguments []string, patience time.Duration) workload.Ending {
	return c.runWith(env, arguments, keyFlags(&c.run.scenario.Topology), patience)
}

// runWith is like Run, with other flags for the key.
func (c *console) runWith(env workload.Env, arguments, keys []string, patience time.Duration) workload.Ending {
	args := append([]string{"chasqui"}, arguments...)
	what, isChange := changeOf(arguments)
	switch {
	case what.alone:
	case c.run.scenario.Topology.Together:
		args = slices.DeleteFunc(args, func(arg string) bool { return strings.HasPrefix(arg, "--control=") })
		args = append(args, onMachine)
	default:
		args = append(args, "--metadata="+rpcs(&c.run.scenario.Topology, scenario.RoleMetadata))
		args = append(args, keys...)
	}
	if isChange && c.run.scenario.Mistakes {
		return c.fumble(env, &what, args, patience)
	}
	end, _ := c.execute(env, args, patience, 0)
	return end
}

// execute runs a command line once, when the command before has ended. Unless killAt is 0, the command is interrupted
// at that system call.
func (c *console) execute(env workload.Env, args []string, patience time.Duration,
	killAt uint64) (end workload.Ending, interrupted bool) {
	for c.busy {
		env.Sleep(consoleLook)
	}
	c.busy = true
	defer func() { c.busy = false }()
	if slices.Contains(args, onMachine) {
		c.logIn(env)
	}
	c.said, c.end = nil, nil
	w, started := c.run.world, env.Now()
	// Programs are begun and ended by events of the world, and not on the thread of another host.
	w.After(0, func() {
		if c.boot(args); killAt > 0 {
			c.member.host.CrashAtCall(killAt, world.CrashKill)
		}
	})
	killed := false
	for c.end == nil {
		env.Sleep(consoleLook)
		if patience > 0 && env.Now()-started > patience && !killed {
			killed = true
			w.After(0, func() { c.member.host.Crash(world.CrashKill) })
		}
	}
	end = workload.Ending{Exited: c.end.Crash == world.CrashNone, Code: int(c.end.Code), Said: string(c.said)}
	return end, killAt > 0 && !end.Exited && !killed
}

func (c *console) boot(args []string) {
	err := c.member.host.Boot(func(h *world.Host) (world.Guest, error) {
		env := append(environment(), knobs.PassphraseRounds.Set(100))
		return c.program().Start(h, wasi.Options{Args: args, Env: env, MemoryLimitPages: memoryPages})
	})
	if err != nil {
		c.run.world.Fail(err)
	}
}

// program returns this version. Backups need the version of the hosts, which may be the next one.
func (c *console) program() *wasi.Program {
	r := c.run
	if r.scenario.BackupEvery > 0 && c == r.backupOperator() && r.otherIsLater() && r.other() != nil &&
		(r.level > r.earlierLevel() || r.backup != nil) {
		return r.other()
	}
	return r.program
}

func (c *console) output(_ *world.Host, _ int32, p []byte) {
	if c.run.options.Log != nil {
		c.run.options.Log(c.run.world.Now(), c.member.spec.Name, p)
	}
	c.said = append(c.said, p[:min(len(p), saidMax-len(c.said))]...)
}

// ended notes the end of a command. One that could not do what it was told says why, and its code tells scripts the
// kind of reason.
func (c *console) ended(_ *world.Host, end world.End) {
	c.end = &end
	if c.run.finished {
		return
	}
	if c.member.files != nil {
		c.member.files.Crash(c.random, disk.EverythingKept)
	}
	how := fmt.Sprintf("ends with code %d", end.Code)
	if end.Crash != world.CrashNone {
		how = "is killed"
	} else if !slices.Contains([]uint32{exitStopped, exitError, exitNotFound, exitUnavailable, exitUnknown,
		exitIncomplete}, end.Code) && !wantsConsent(string(c.said)) {
		c.run.reportViolation(outcome.RuleExit, fmt.Sprintf("a command on %s ended with code %d: %s", c.member.spec.Name,
			end.Code,
			excerpt(end.Detail)))
	}
	c.run.addTimelineEvent([]*member{c.member}, "log", "the command "+how+": "+lastLine(string(c.said)))
}

// mover returns the number of the console on which an operator types "chasqui move". It comes before that of the
// backups.
func mover(s *scenario.Scenario) int {
	at := thief(s)
	if s.Topology.Secured {
		at++
	}
	if s.MovesHosts() {
		at++
	}
	return at
}

// consoleFiles returns the files that the commands on a console read.
func (r *run) consoleFiles(p scenario.Host) map[string][]byte {
	files, s := map[string][]byte{}, r.scenario
	consoles := s.Topology.Of(scenario.RoleConsole)
	if s.Workload.Network.NeedsMover() && s.Topology.Applications > 0 && p == consoles[mover(s)] {
		files = workload.MoveFiles(applicationAddress(&s.Topology))
	}
	if s.Errand != "" && p == consoles[len(consoles)-1] {
		maps.Copy(files, r.errandFiles())
	}
	if s.Has(scenario.MishapKeyring) && p == consoles[len(consoles)-1] {
		files[keyringName] = r.drawKeyring(nextKeyring)
	}
	return files
}
