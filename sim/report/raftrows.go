package report

import (
	"fmt"
	"slices"
	"time"

	"chasqui/sim/outcome"
	"chasqui/sim/scenario"
)

// This file shows the Raft state that the simulator has read from the backend hosts' disks.

// raftLogs returns the state of the story's group on each backend host at a moment.
func (f *facts) raftLogs(at time.Duration) (logs []outcome.RaftLog) {
	for _, h := range f.ofRole(scenario.RoleBackend) {
		latest := outcome.RaftLog{Host: f.hosts[h].name}
		for _, log := range f.result.RaftLogs {
			if log.Host == latest.Host && log.Group == f.group && log.At <= at {
				latest = log
			}
		}
		logs = append(logs, latest)
	}
	return logs
}

// termAt returns the term of the entry with an index, or 0 if the log has no such entry.
func termAt(log *outcome.RaftLog, index uint64) uint64 {
	for _, entries := range log.Entries {
		if entries.First <= index && index <= entries.Last {
			return entries.Term
		}
	}
	return 0
}

// sharedUpTo returns the last index of a log whose entry is in at least a number of the logs, or 0. Two Raft logs that
// have the same entry also agree on all earlier ones.
func sharedUpTo(log *outcome.RaftLog, logs []outcome.RaftLog, number int) uint64 {
	for _, entries := range slices.Backward(log.Entries) {
		for index := entries.Last; index >= entries.First && index > 0; index-- {
			copies := 0
			for i := range logs {
				if termAt(&logs[i], index) == entries.Term {
					copies++
				}
			}
			if copies >= number {
				return index
			}
		}
	}
	return 0
}

// appliedTooMuch returns the first entry that a host has applied although no majority has it, or 0 if there is none.
func appliedTooMuch(log *outcome.RaftLog, logs []outcome.RaftLog) uint64 {
	safe := sharedUpTo(log, logs, len(logs)/2+1)
	if log.Applied <= safe || termAt(log, log.Applied) == 0 { // a follower's own write may come after its apply
		return 0
	}
	return safe + 1
}

func indexRange(first, last uint64) string {
	if first == last {
		return fmt.Sprint(first)
	}
	return fmt.Sprintf("%d–%d", first, last)
}

func (p *pictured) raftRows(at time.Duration) (rows []Row) {
	logs, subject := p.raftLogs(at), "vote"
	if p.details.Entries {
		subject = "log"
	}
	for i := range logs {
		log := &logs[i]
		cells := []Cell{cell("", "in term %d", log.Term)}
		if p.details.Votes && log.Vote == "" {
			cells = append(cells, cell("", "no vote stored"))
		} else if p.details.Votes {
			cells = append(cells, cell("", "voted for %s", log.Vote))
		}
		if p.details.Entries {
			cells = append(cells, entryCells(log, logs)...)
		}
		rows = append(rows, Row{subject + " of " + log.Host, cells})
	}
	return rows
}

// entryCells show the entries of a log by their terms. Those that all hosts have are one cell.
func entryCells(log *outcome.RaftLog, logs []outcome.RaftLog) (cells []Cell) {
	common := sharedUpTo(log, logs, len(logs))
	if common > 0 {
		cells = append(cells, cell("", "%s on all hosts", indexRange(1, common)))
	}
	for _, entries := range log.Entries {
		if entries.Last > common {
			indexes := indexRange(max(entries.First, common+1), entries.Last)
			cells = append(cells, cell(Delayed, "%s of term %d", indexes, entries.Term))
		}
	}
	applied := cell("", "applied up to %d", log.Applied)
	if appliedTooMuch(log, logs) > 0 {
		applied.Tone = Wrong
	}
	return append(cells, applied)
}

// earlyApplySteps tells when a host first applies entries that no majority has.
func (f *facts) earlyApplySteps() []step {
	for i := range f.result.RaftLogs {
		log := &f.result.RaftLogs[i]
		if log.Group != f.group {
			continue
		}
		if first := appliedTooMuch(log, f.raftLogs(log.At)); first > 0 {
			return []step{{
				at: log.At, hosts: []int{f.index[log.Host]},
				what: fmt.Sprintf("%s has applied its log up to entry %d.", log.Host, log.Applied),
				why: fmt.Sprintf("No majority has entry %d, which is of term %d, so another leader may still overwrite it.",
					first, termAt(log, first)),
			}}
		}
	}
	return nil
}
