package bugs

import (
	"cmp"
	"embed"
	"fmt"
	"path"
	"slices"
	"strings"
)

// Aids are patches that every program for the simulator is built with. They do nothing unless the environment of the
// program asks for it: Yields needs YieldsVariable, Failpoints GO_FAILPOINTS, SelfChecks selfcheck.Variable,
// OneCommand onecommand.Variable, Knobs a knobs.Knob, and SpillCauses spills.Variable.
const (
	Yields         = "raft-yields"
	YieldsVariable = "RAFT_YIELDS"
	Failpoints     = "failpoints"
	SelfChecks     = "self-checks"
	Knobs          = "knobs"
	OneCommand     = "one-command"
	SpillCauses    = "spill-causes"
)

// Aids returns the names of the aids.
func Aids() []string { return []string{Yields, Failpoints, SelfChecks, OneCommand, Knobs, SpillCauses} }

// NextVersion is a patch that makes the next version of the program: with one level more (package node/level), and a
// result that depends on it.
const NextVersion = "next-version"

// Variants of the product show what its defences are good for (sim/teaching/experiments). They break no guarantee.
const (
	WithoutCache      = "without-cache"
	WithoutRateLimits = "without-rate-limits"
	WithoutBulkheads  = "without-bulkheads"
	SmallFrontends    = "small-frontends"
)

// Bug is one wrong version of the product.
type Bug struct {
	// Name is the name of the patch without its ending: lower-case words with hyphens.
	Name string
	// Description tells what is wrong and what a user would see of it.
	Description string
	// Hunks are the changes that make it.
	Hunks []Hunk
	// Compiles are files of tests that become part of their packages, so that the Hunks can call them.
	Compiles []string
	// Needs are the kinds of faults (package sim names them) of which one must be on for the bug to show; empty if it
	// shows without any. A patch may name a group of kinds: see faultGroups.
	Needs []string
	// Features are those that a seed must all have for the bug to show, as scenario.Scenario.Features names them.
	Features []string
	// Seeds is "small" or "storm" if the bug is hunted in seeds of that size. Otherwise it is empty, and they are large.
	Seeds string
	// Group names a set of bugs that are hunted together, in drawn seeds. It is empty for most bugs.
	Group string
	// Rule is the rule, of package linearizability or of package sim, that is meant to find it. It is empty for an aid,
	// which must never be found.
	Rule string
	// Also are rules that may be broken first, or beside it, for the same reason.
	Also []string
	// Scenario is the name of the scenario of package sim that shows it, if drawn ones seldom do.
	Scenario string
	// Test is the name of the test that finds it instead of the simulator, which would need too many seeds. Such a bug
	// has a Rule only for the hunt of its Group.
	Test string
	// Package is the folder of the Test: that of the first hunk, unless the header says "Test: NAME in FOLDER".
	Package string
}

// Rules returns the rules that the bug breaks. The one that is meant to find it comes first.
func (b *Bug) Rules() []string { return append([]string{b.Rule}, b.Also...) }

// Finder returns the name of the test that must find the bug, or else of the rule. An aid has neither.
func (b *Bug) Finder() string { return cmp.Or(b.Test, b.Rule) }

// Hunk replaces some lines of a file.
type Hunk struct {
	// File is the path of the file in the product's folder, with slashes, or raftModule and the path in that module.
	File string
	// Old are the lines to replace; they occur exactly once.
	Old string
	// New are the lines that take their place.
	New string
}

// Kinds of faults that do the same to a program.
var (
	// restarts end a program, which is started again.
	restarts = []string{"kill", "kill-at-call", "power", "power-at-call", "power-all", "stop", "failpoint"}
	// powerCuts lose what was not synced.
	powerCuts = []string{"power", "power-at-call", "power-all"}
	// separations keep a leader from its followers long enough for an election.
	separations = []string{"cut", "cut-one-way", "ring", "zone-outage", "pause", "half-open", "lag", "clog",
		"small-only", "slow-cpu", "closed-port", "no-new-connections"}
	// lostAnswers leave a caller without the answer to something that was done.
	lostAnswers = slices.Concat(restarts, separations, []string{"reset", "one-way-close", "slow-disk",
		"slow-sync", "hung-disk", "wipe"})
)

// faultGroups are the names by which a patch needs one of several kinds of faults.
var faultGroups = map[string][]string{
	"restarts": restarts, "power-cuts": powerCuts, "separations": separations, "lost-answers": lostAnswers,
}

// Aid reports whether b is no bug: it makes bugs easier to meet, or is a variant of the product.
func (b *Bug) Aid() bool { return b.Rule == "" && b.Test == "" }

// Part is the part of the product that the bug is in, by the folder of the first file that it changes.
func (b *Bug) Part() string {
	file := b.Hunks[0].File
	for _, part := range []struct{ folder, name string }{
		{"node/secure/", "rpc"}, // by whose connections hosts talk
		{"frontend/balancer/", "balancer"}, {"frontend/", "frontend"}, {"metadata/", "metadata"},
		{"backend/partitions/", "partitions"}, {"backend/", "backend"},
		{"node/wal/", "journal"}, {"node/replication/", "replication"}, {"node/rpc/", "rpc"},
		{raftModule + "/", "replication"}, {"cmd/", "wiring"},
	} {
		if strings.HasPrefix(file, part.folder) {
			return part.name
		}
	}
	return path.Dir(file)
}

//go:embed patches/*.patch
var patches embed.FS

// All returns the bugs in order of names. The error says which patch is malformed.
func All() ([]Bug, error) {
	files, err := patches.ReadDir("patches")
	if err != nil {
		return nil, fmt.Errorf("list the patches: %w", err)
	}
	all := make([]Bug, 0, len(files))
	for _, file := range files {
		text, err := patches.ReadFile("patches/" + file.Name())
		if err != nil {
			return nil, fmt.Errorf("read a patch: %w", err)
		}
		bug, err := parse(strings.TrimSuffix(file.Name(), ".patch"), string(text))
		if err != nil {
			return nil, fmt.Errorf("%s: %w", file.Name(), err)
		}
		all = append(all, bug)
	}
	return all, nil
}

// InGroup returns the bugs of a group in order of names. It fails if there are none.
func InGroup(group string) ([]Bug, error) {
	all, err := All()
	if err != nil {
		return nil, err
	}
	if all = slices.DeleteFunc(all, func(b Bug) bool { return b.Group != group }); len(all) == 0 {
		return nil, fmt.Errorf("no bug is in the group %q", group)
	}
	return all, nil
}

// Named returns the bug with a name.
func Named(name string) (Bug, error) {
	all, err := All()
	if err != nil {
		return Bug{}, err
	}
	return among(all, name)
}

func among(all []Bug, name string) (Bug, error) {
	for _, bug := range all {
		if bug.Name == name {
			return bug, nil
		}
	}
	return Bug{}, fmt.Errorf("unknown bug %q: \"sim bugs --list\" lists all bugs", name)
}
