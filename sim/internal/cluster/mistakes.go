package cluster

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"chasqui/sim/workload"
)

// In some runs (Scenario.Mistakes) operators make mistakes with the commands that change something: they kill a command
// and type it again, or repeat a command that has succeeded. The callers of the console notice neither. So the rules
// about the effect of a command also judge that the end is the same as after one run.

// ruleRepeated: a command that has succeeded does so again, or says that its work is done, or that it got no answer.
const ruleRepeated = "command-repeats"

// Change describes a command that changes something.
type Change struct {
	// done is a part of the error that says that the work is already done. refusals are parts of other errors that a
	// repeat may get.
	done     string
	refusals []string
	// shortLived is set if the result holds only for a moment, or until the next run.
	shortLived bool
	// adds is set if each run is meant to make one more thing, and whole if a run cannot finish an interrupted run.
	adds, whole bool
	// proceeds is set if a repeat may find more work. The caller then gets the output of both runs.
	proceeds bool
	// alone is set if the command does not ask the metadata hosts.
	alone bool
}

const saysExists, saysGone, saysWithdrawn = " exists", "there is no ", "is no longer valid"

// changes has all commands that change something and that operators type on a console.
var changes = map[string]Change{
	"account create": {done: saysExists}, "account set": {}, "account import": {},
	"account disable": {}, "account enable": {}, "account delete": {done: saysGone},
	"user create": {done: saysExists}, "user disable": {}, "user enable": {}, "user delete": {done: saysGone},
	"role create": {done: saysExists}, "role set": {}, "role revoke": {},
	"role disable": {}, "role enable": {}, "role delete": {done: saysGone},
	"key create": {adds: true}, "key disable": {}, "key enable": {}, "key delete": {done: saysGone},
	"key rotate":    {done: "has an end already", whole: true}, // the secret of the new key is shown only once
	"policy attach": {}, "policy detach": {done: "has no policy"},

	"keyring add":    {done: "has a next key already", alone: true},
	"keyring rotate": {done: "has no next key"},
	"keyring forget": {done: "has only the key that it needs", refusals: []string{"no key was retired"}},
	"keyring export": {alone: true},
	"keyring import": {done: saysExists, alone: true},
	"keyring renew":  {},
	"keyring rewrap": {refusals: []string{"not all data keys are wrapped again"}}, // the key service fails

	"keyring set-passphrase": {},

	"host invite": {shortLived: true}, "host revoke": {}, "host remove": {},
	"host drain": {shortLived: true}, "host undrain": {},
	"cell add": {}, "cell grow": {}, "cell evacuate": {}, "cell open": {}, "cell remove": {},
	"host give-up": {done: SaysNoLoss, refusals: []string{"try again", "start it again"}},
	"vip add":      {}, "vip remove": {done: saysGone},

	"queue migrate": {done: " already", refusals: []string{"stays in slot"}}, // the cluster moves partitions too
	// Hosts find a damaged part only when the part before it is gone.
	"queue give-up": {proceeds: true},
	"queue grow":    {adds: true},
	"queue restore": {adds: true, whole: true}, // workload.Administrator makes the mistakes, and records each run
	"queue webhook": {alone: true},             // only with --headers, which makes no new secret
	"queue apply":   {alone: true, refusals: []string{"Throttl"}},
	"dlq redrive":   {alone: true, proceeds: true, refusals: []string{"already a task", " left in ", "Throttl"}},
	"msg move":      {alone: true, proceeds: true},
	"move start":    {alone: true}, "move end": {alone: true}, "move back": {alone: true},

	"backup":  {refusals: []string{"is not empty: each backup needs"}},
	"restore": {refusals: []string{"Use --again"}},
}

// SaysNoLoss is in the refusal to give up hosts without which all slots can go on.
const SaysNoLoss = "nothing needs to be lost"

// ChangeOf looks a command up. ok is false if it changes nothing.
func ChangeOf(arguments []string) (c Change, ok bool) {
	if c, ok = changes[arguments[0]]; !ok && len(arguments) > 1 {
		c, ok = changes[arguments[0]+" "+arguments[1]]
	}
	return c, ok
}

// Succeeded reports whether a command has ended with code 0.
func Succeeded(end workload.Ending) bool { return end.Exited && end.Code == ExitStopped }

// refuses reports whether a command has failed for another reason than a missing answer.
func refuses(end workload.Ending) bool {
	return end.Exited && (end.Code == ExitError || end.Code == ExitNotFound)
}

// IsDone reports whether a command has succeeded, or says that an earlier run has.
func (c *Change) IsDone(end workload.Ending) bool {
	return Succeeded(end) || refuses(end) && c.done != "" && strings.Contains(LastLine(end.Said), c.done)
}

// refusesWrongly reports whether a repeat was refused without a good reason.
func (c *Change) refusesWrongly(end workload.Ending) bool {
	return refuses(end) && !c.IsDone(end) &&
		!slices.ContainsFunc(c.refusals, func(text string) bool { return strings.Contains(end.Said, text) })
}

const (
	// A command is killed at a system call between these two. Most commands make some 160 calls, so half of the
	// moments are before that.
	killCallFirst, killCallLast = 70, 7000
	// repeatPause is the longest time before an operator types a command again.
	repeatPause = 500 * time.Millisecond
	// refusedAtOnce is a time in which no request runs into a timeout.
	refusedAtOnce = time.Second
)

// interruptAndRetry runs a command line. In two of three cases it interrupts or repeats the command.
func (c *Console) interruptAndRetry(env workload.Env, what *Change, line []string,
	patience time.Duration) workload.Ending {
	mistake, killAt := c.random.IntN(3), uint64(0)
	if mistake == 1 && !what.whole {
		killAt = uint64(killCallFirst * math.Pow(killCallLast/killCallFirst, math.Pow(c.random.Float64(), 3)))
	}
	first, interrupted := c.execute(env, line, patience, killAt)
	again := func(why string) (end workload.Ending, took time.Duration) {
		env.Sleep(time.Duration(c.random.Int64N(int64(repeatPause))))
		c.cluster.Tell([]*Member{c.Member}, "operator", fmt.Sprintf("%q %s, and is run again", CommandName(line), why))
		began := env.Now()
		end, _ = c.execute(env, line, patience, 0)
		return end, env.Now() - began
	}
	if interrupted {
		end, _ := again("was interrupted")
		if what.IsDone(end) {
			end.Code = ExitStopped
		}
		return end
	}
	if mistake == 0 || !Succeeded(first) || what.adds {
		return first
	}
	c.cluster.Checked[ruleRepeated]++
	end, _ := again("has succeeded")
	if what.refusesWrongly(end) { // a host that has just been elected may not know of the first run yet
		var took time.Duration
		if end, took = again("was rejected"); what.refusesWrongly(end) && took < refusedAtOnce {
			c.cluster.Result.Violate(env.Now(), ruleRepeated, fmt.Sprintf("%q succeeded, "+
				"but repeating it exits with code %d: %s",
				CommandName(line), end.Code, LastLine(end.Said)))
		}
	}
	if what.shortLived || strings.Contains(end.Said, saysWithdrawn) {
		return end
	}
	if what.proceeds && Succeeded(end) {
		first.Said += "\n" + end.Said
	}
	return first
}
