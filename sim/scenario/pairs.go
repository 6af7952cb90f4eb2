package scenario

import (
	"maps"
	"slices"
	"strings"
)

// Pair is two features, or a feature and a kind of fault.
type Pair struct {
	Feature, Other string
	// Apart says why no seed draws the pair. It is empty if some seeds do.
	Apart string
}

// pairSeeds is so many seeds that they draw every feature and every kind of fault.
const pairSeeds = 1000

// Unmet returns the pairs that no seed of a batch draws, in order of names.
func Unmet(first uint64, seeds int) (unmet []Pair) {
	features, faults, met := map[string]bool{}, map[string]bool{}, map[[2]string]bool{}
	for seed := range uint64(pairSeeds) {
		s := Draw(seed)
		for _, name := range s.Features() {
			features[name] = true
		}
		for _, kind := range s.Kinds() {
			faults[string(kind)] = true
		}
	}
	for i := range uint64(seeds) {
		s := Draw(first + i)
		has := s.Features()
		others := slices.Clone(has)
		for _, kind := range s.Kinds() {
			others = append(others, string(kind))
		}
		for _, feature := range has {
			for _, other := range others {
				met[[2]string{feature, other}] = true
			}
		}
	}
	names := slices.Sorted(maps.Keys(features))
	for i, feature := range names {
		for _, other := range slices.Concat(names[i+1:], slices.Sorted(maps.Keys(faults))) {
			if !met[[2]string{feature, other}] {
				unmet = append(unmet, Pair{feature, other, whyApart(feature, other)})
			}
		}
	}
	return unmet
}

// apart has the pairs that no seed draws: a word of some together with a word of others.
var apart = []struct {
	some, others, why string
}{
	{"shards", "cells fifo-topic group seek forwarded-copies cell-removed slots-added lost-cell lost-metadata-host " +
		"metadata-replaced", "chasqui rejects this combination"},
	{"leaderless", "cell-removed", "a leaderless queue stays in its cell, so chasqui rejects the removal"},
	{"lost-catalog", "metadata-replaced",
		"only the metadata hosts that bootstrapped a cluster can recover from this loss"},
	{"serve", "lost-catalog", "chasqui refuses to continue without two of its first three machines"},
	{"release", "apply-command redrive-command rebalancing small-limits early-spill reservations", lacksKnobs},
	{"early-spill", "shortage sick-backlog", "their backlogs must fill the memory, and would move to disk before"},
	{"relapses", "bit-rot misdirected-write", "any two of three hosts must be a healthy majority"},
	{"core still-leaders", "catch-up", "a run has only one ending with persistent faults"},
	{"outer-links sick-backlog", "catch-up still-leaders", "a run has only one ending with persistent faults"},
	{"still-leaders", "core closed-port no-new-connections hung-reads", "leaders must move under such faults"},
	{"sick-backlog", "outer-links closed-port no-new-connections slow-sync", "its ending has only the fault of one disk"},
	{"sick-backlog", "largest-message", "a backlog for that much memory takes too long"},
	{"outer-links", "lost-catalog host-removed metadata-replaced", "it needs machines of serve that join and stay"},
	{"cut-pusher", "release next-version exchange", "pushes are checked only with a single version"},
	{"lost-dispensable", "backlog-rot", "no scan during a run finds corruption that is in every copy"},
	{"tiebreaker", "virtual-ips stale-vip no-peer", "machines that share a virtual IP are in one zone"},
	{"tiebreaker", "lost-catalog", "chasqui refuses to continue without two of its first three machines"},
	{"five-replicas uneven-zones stolen-key", "serve tiebreaker outer-links",
		"they are generated only for hosts with single roles"},
	{"uneven-zones", "calm lost-keyring", "its host stays dead, and these endings begin when all faults have ended"},
	{"uneven-zones", "metadata-replaced", "its host stays dead, and after a replacement no backend host may be missed"},
	{"five-replicas", "cells cell-removed lost-cell", "additional cells have three backend hosts"},
	{"five-replicas", "lost-hosts", "five replicas survive the loss of two hosts"},
	{"release", "next-version", "a run has two versions, and one of them is the current version"},
}

const lacksKnobs = "the durations and limits of a release cannot be reduced"

// ofBackups are features that only runs with backups have.
var ofBackups = []string{IncidentStall, IncidentCopy, IncidentDamage, IncidentLoss, IncidentUsed, "retired-key"}

// needsServe reports whether a feature or a kind of fault belongs to scheduled backups or to declared queues. Only
// serve has these, and not in a release.
func needsServe(name string) bool {
	return name == scheduledBackupsName || name == declaredQueuesName ||
		slices.Contains(destinationFaults, FaultKind(name))
}

func whyApart(a, b string) string {
	if a == wrongClock || b == wrongClock || a == oldCopy || b == oldCopy {
		return "it ends only clusters that begin with one machine, which have few features and faults"
	}
	if needsServe(b) && !needsServe(a) {
		return whyApart(b, a)
	}
	usesTakes := func(name string) bool { return name == takesName || name == replaysName }
	if (usesTakes(a) && b == "release") || (a == "release" && usesTakes(b)) {
		return "a release has no take"
	}
	if needsServe(a) && b == "release" {
		return "the simulated binary of a release has no knobs and no --queues"
	}
	if needsServe(a) {
		return whyApart("serve", b)
	}
	if slices.Contains(ofBackups, a) {
		return whyApart("backups", b)
	}
	if slices.Contains(ofBackups, b) {
		return whyApart(a, "backups")
	}
	for _, row := range apart {
		some, others := strings.Fields(row.some), strings.Fields(row.others)
		if slices.Contains(some, a) && slices.Contains(others, b) || slices.Contains(some, b) && slices.Contains(others, a) {
			return row.why
		}
	}
	for _, f := range features {
		if a == f.name && b == string(Growth) && !slices.Contains(aloneFeatures, a) {
			return "it is generated only for clusters that begin with three machines"
		}
	}
	return ""
}
