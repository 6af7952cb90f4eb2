package health

import (
	"cmp"
	"slices"
)

// Some problems decide whether a replica counts as a complete copy (package metadata/copies). If one of them were
// dropped from a full list, an operator could be told to stop the host with the last copy.

// DecidesCopies reports whether problems of the code affect which losses a group survives.
func (c Code) DecidesCopies() bool {
	return c == FilesLost || c == CopyIncomplete || c == ReadsFail || c == DiskFull || c == LinkBroken
}

// Shorten returns at most limit problems, in their order. It drops the last ones, but those that decide about copies
// only if no others are left. It does not modify its argument.
func Shorten(problems []Problem, limit int) []Problem {
	problems = slices.Clone(problems)
	for i := len(problems) - 1; i >= 0 && len(problems) > limit; i-- {
		if !problems[i].Code.DecidesCopies() {
			problems = slices.Delete(problems, i, i+1)
		}
	}
	return problems[:min(len(problems), limit)]
}

// ForHeartbeat shortens the problems of a host for its heartbeat. The result has ProblemsMax problems only if a problem
// that decides about copies may be missing from it.
func ForHeartbeat(problems []Problem) []Problem {
	deciding := 0
	for _, p := range problems {
		if p.Code.DecidesCopies() {
			deciding++
		}
	}
	if deciding >= ProblemsMax {
		return Shorten(problems, ProblemsMax)
	}
	return Shorten(problems, ProblemsMax-1)
}

// MissingMessages says why a host may lack stored messages of a group, or returns "". problems are those of the host's
// heartbeat. A full list may have been truncated, so it proves nothing.
func MissingMessages(problems []Problem, group string) string {
	for _, p := range problems {
		if p.Code == CopyIncomplete && p.Subject == group || p.Code == ReadsFail || p.Code == FilesLost {
			return cmp.Or(p.Text, string(p.Code))
		}
	}
	if len(problems) >= ProblemsMax {
		return "the host has more problems than it can report"
	}
	return ""
}
