package cluster

import (
	"fmt"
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

// Console is a host on which an operator runs the product's commands, one at a time.
type Console struct {
	cluster *Cluster
	Member  *Member
	random  *rand.Rand // for mistakes
	busy    bool       // a command runs
	said    []byte
	end     *world.End // of the latest command, nil as long as it runs
}

var _ workload.Console = (*Console)(nil)

const (
	// ConsoleInterval is the interval at which an operator polls for the end of a command.
	ConsoleInterval = 10 * time.Millisecond
	// invitationDelay is how long a command may delay an invitation before the operator interrupts it.
	invitationDelay = 15 * time.Second
	// outputMax bounds the stored output of a command, in bytes.
	outputMax = 4 << 20
)

// Run carries out a command. The metadata hosts' addresses are added to its arguments, and the key of the console.
func (c *Console) Run(env workload.Env, arguments []string, patience time.Duration) workload.Ending {
	return c.RunWith(env, arguments, keyFlags(&c.cluster.Scenario.Topology), patience)
}

// Status returns the output of "chasqui status" as JSON. It is for the operator's threads.
func (c *Console) Status() string {
	return c.Run(c.cluster.Operator, []string{"status", "-o", "json"}, 0).Said
}

// RunWith is like Run, with other flags for the key.
func (c *Console) RunWith(env workload.Env, arguments, keys []string, patience time.Duration) workload.Ending {
	args := append([]string{"chasqui"}, arguments...)
	what, isChange := ChangeOf(arguments)
	switch {
	case what.alone:
	case c.cluster.Scenario.Topology.Together:
		args = slices.DeleteFunc(args, func(arg string) bool { return strings.HasPrefix(arg, "--control=") })
		args = append(args, onMachine)
	default:
		args = append(args, "--metadata="+RPCs(&c.cluster.Scenario.Topology, scenario.RoleMetadata))
		args = append(args, keys...)
	}
	if isChange {
		for _, typed := range c.cluster.Hooks.Typed {
			typed()
		}
	}
	if isChange && c.cluster.Scenario.Mistakes {
		return c.interruptAndRetry(env, &what, args, patience)
	}
	end, _ := c.execute(env, args, patience, 0)
	return end
}

// execute runs a command line once, when the command before has ended. Unless killAt is 0, the command is interrupted
// at that system call.
func (c *Console) execute(env workload.Env, args []string, patience time.Duration,
	killAt uint64) (end workload.Ending, interrupted bool) {
	for c.busy {
		env.Sleep(ConsoleInterval)
	}
	c.busy = true
	defer func() { c.busy = false }()
	if slices.Contains(args, onMachine) {
		c.logIn(env)
	}
	c.said, c.end = nil, nil
	w, started := c.cluster.World, env.Now()
	// Programs are begun and ended by events of the world, and not on the thread of another host.
	w.After(0, func() {
		c.cluster.launch(c.Member.Host, c.program(), args, append(environment(), knobs.PassphraseRounds.Set(100)))
		if killAt > 0 {
			c.Member.Host.CrashAtCall(killAt, world.CrashKill)
		}
	})
	killed := false
	for c.end == nil {
		env.Sleep(ConsoleInterval)
		took := env.Now() - started
		if !killed && (patience > 0 && took > patience || took > invitationDelay && c.delaysInvitation(args)) {
			killed = true
			w.After(0, func() { c.Member.Host.Crash(world.CrashKill) })
		}
	}
	end = workload.Ending{Exited: c.end.Crash == world.CrashNone, Code: int(c.end.Code), Said: string(c.said)}
	return end, killAt > 0 && !end.Exited && !killed
}

// delaysInvitation reports whether a command waits on the console that must invite a machine. It may wait for just this
// machine.
func (c *Console) delaysInvitation(args []string) bool {
	return c == c.cluster.Admin() &&
		slices.ContainsFunc(args, func(arg string) bool { return strings.HasPrefix(arg, "--wait=") }) &&
		slices.ContainsFunc(c.cluster.Members, func(m *Member) bool { return m.awaitsToken })
}

// program returns this version. Backups need the version of the hosts, which may be the next version.
func (con *Console) program() *wasi.Program {
	c := con.cluster
	if c.Scenario.BackupEvery > 0 && con == c.BackupOperator() && c.Versions.OtherIsLater() && c.Versions.Other() != nil &&
		(c.Versions.level > c.Versions.earlierLevel() || c.FromBackup) {
		return c.Versions.Other()
	}
	return c.Versions.program
}

func (c *Console) output(_ *world.Host, _ int32, p []byte) {
	c.said = c.cluster.keepOutput(c.Member.Spec.Name, c.said, p)
}

// keepOutput logs what a command has written, and appends it to its earlier output, up to outputMax.
func (c *Cluster) keepOutput(host string, kept, p []byte) []byte {
	if c.log != nil {
		c.log(c.World.Now(), host, p)
	}
	return append(kept, p[:min(len(p), outputMax-len(kept))]...)
}

// ended notes the end of a command. A command may fail, but only with a documented exit code.
func (c *Console) ended(_ *world.Host, end world.End) {
	c.end = &end
	if c.cluster.Finished {
		return
	}
	if c.Member.Files != nil {
		c.Member.Files.Crash(c.random, disk.EverythingKept)
	}
	how := fmt.Sprintf("exits with code %d", end.Code)
	if end.Crash != world.CrashNone {
		how = "is killed"
	} else if !slices.Contains([]uint32{ExitStopped, ExitError, ExitNotFound, ExitUnavailable, ExitUnknown,
		ExitIncomplete}, end.Code) && !wantsConsent(string(c.said)) {
		c.cluster.Violate(outcome.RuleExit, fmt.Sprintf("a command on %s exited with code %d: %s", c.Member.Spec.Name,
			end.Code,
			Excerpt(end.Detail)))
	}
	c.cluster.Tell([]*Member{c.Member}, "log", "the command "+how+": "+LastLine(string(c.said)))
}

// wantsConsent reports whether a command has ended because the operator must first accept a loss, or name another file.
// It then has the same exit code as a panic.
func wantsConsent(said string) bool {
	return !strings.Contains(said, "goroutine ") &&
		(strings.Contains(said, "nothing has changed") || strings.Contains(said, "name a new one"))
}
