package scenario

import (
	"slices"
	"strings"

	"chasqui/sim/workload"
)

// Many bugs show only if a feature works while the cluster is in a particular state. This file says which of these
// pairs are possible, and when a feature counts as working. pairseeds.go draws the pairs, and checkers.Pairs measures
// which of them a run has reached.

// State is a condition of the cluster that lasts for some time.
type State string

// The states.
const (
	BacklogOnDisk  State = "backlog-on-disk"
	EvenVoters     State = "even-voters"
	SubscriberAway State = "subscriber-down"
	DroppedLink    State = "dropped-link"
	FromSnapshot   State = "from-snapshot"
)

// States returns all states.
func States() []State {
	return []State{BacklogOnDisk, EvenVoters, SubscriberAway, DroppedLink, FromSnapshot}
}

// StatePair is a feature that works in a state.
type StatePair struct {
	Feature string `json:"feature"`
	State   State  `json:"state"`
}

// StatePairs returns all pairs of a feature and a state, including the impossible ones.
func StatePairs() (pairs []StatePair) {
	for _, state := range States() {
		for _, f := range namedFeatures() {
			pairs = append(pairs, StatePair{f.name, state})
		}
	}
	return pairs
}

func namedFeatures() []feature {
	return slices.DeleteFunc(allFeatures(), func(f feature) bool { return f.name == "" })
}

// lateFeatures work after the faults have ended and the queues have drained.
const lateFeatures = "core catch-up still-leaders outer-links sick-backlog cut-pusher relapses restarts shortage " +
	"sleeps calm lost-keyring lost-hosts lost-cell lost-catalog lost-metadata-host lost-backlog lost-dispensable"

// impossible has the pairs that no seed draws on purpose. A row without states is about all states.
var impossible = []struct {
	features string
	states   []State
	why      string
}{
	{"queue-list", nil, "only a scenario that names it has it"},
	{"wrong-clock old-copy", nil, "it ends only clusters that begin with one machine"},
	{"leaderless episode-leaderless-purges", []State{BacklogOnDisk}, "leaderless queues stay in memory"},
	{"core catch-up still-leaders outer-links cut-pusher relapses restarts", []State{BacklogOnDisk},
		"its probes keep their queues empty; sick-backlog is the ending with a backlog"},
	{lateFeatures, []State{SubscriberAway, DroppedLink}, "an ending has only its own faults"},
	{"serve tiebreaker outer-links scheduled-backups declared-queues", []State{EvenVoters}, "serve keeps three replicas"},
	{"cells lost-cell", []State{EvenVoters}, "additional cells have three backend hosts"},
	{"five-replicas lost-hosts", []State{EvenVoters}, "it needs an odd number of replicas"},
}

// Impossible says why no seed aims at the pair. It returns "" if some seeds do.
func (p StatePair) Impossible() string {
	for _, row := range impossible {
		if hasWord(row.features, p.Feature) && (row.states == nil || slices.Contains(row.states, p.State)) {
			return row.why
		}
	}
	return ""
}

func hasWord(words, word string) bool { return slices.Contains(strings.Fields(words), word) }

// DeadLetterMove stands for each command that sets messages aside for a move to another queue.
const DeadLetterMove = "aside"

// commandOfFeatures has the features that work only at some moments, by the command that shows such a moment.
// The names are those of backend/queue/kinds.go.
var commandOfFeatures = map[string]string{
	DeadLetterMove: "dead-letters",
	"purge":        "purge episode-purges",
	"configure":    "pause changed-delay receive-rate",
	"drop":         "restored-queues deleted-subscriber deleted-topic",
	"move-task":    "move-tasks",
	"seek":         "seek",
	"schedule":     "schedule",
	"fetch":        "source fifo-source source-of-chasqui source-of-dead-letters damaged-at-fifo-source",
	"migrate":      "migrations rebalancing",
	"withhold":     "backups scheduled-backups " + strings.Join(ofBackups, " "),
}

// Work says which of the commands that slots apply show that a feature of a scenario is working.
type Work struct {
	Feature string
	// Queues has the beginnings of the names of the feature's queues and topics. If it is empty, all queues count.
	Queues []string
	// Command, unless it is empty, is the only kind of command that counts.
	Command string
	// Late says that only the commands after the drain count.
	Late bool
}

// Works returns a Work for each feature of the scenario.
func (s *Scenario) Works() (works []Work) {
	ofClients := workload.FeatureRows()
	for _, f := range namedFeatures() {
		if !f.has(s) {
			continue
		}
		w := Work{Feature: f.name, Late: hasWord(lateFeatures, f.name)}
		at := slices.IndexFunc(ofClients, func(row workload.Feature) bool { return row.Name == f.name })
		if at >= 0 && !strings.Contains(f.name, "leaderless") { // slots apply no commands for a leaderless queue
			w.Queues = s.Workload.QueuesOf(ofClients[at])
		}
		for command, names := range commandOfFeatures {
			if hasWord(names, f.name) {
				w.Command = command
			}
		}
		works = append(works, w)
	}
	return works
}
