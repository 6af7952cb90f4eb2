package metadata

import (
	"fmt"
	"slices"
	"strings"

	"chasqui/metadata/catalog"
	"chasqui/node/health"
)

// Incidents returns the findings in order of harm. The finding of a silent host says what follows from it, in the place
// of the findings about its missing replicas.
func (s *Status) Incidents(findings health.Findings) health.Findings {
	findings.List = slices.Clone(findings.List)
	var leaderless []string
	served := true
	for _, f := range findings.List {
		if f.Code == health.NoLeader {
			leaderless = append(leaderless, f.Subject)
		}
		served = served && leaderless == nil && !f.Code.FeltByClients() && !f.Code.OfClient() &&
			f.Code != health.MetadataUnreachable
	}
	slices.Sort(leaderless)
	leaderless = slices.Compact(leaderless)
	explained := map[health.Finding]bool{}
	for i := range findings.List {
		down := &findings.List[i]
		if down.Code != health.HostDown || down.Host == "" {
			continue
		}
		var short []string
		for _, f := range findings.List {
			if f.Code == health.ReplicaMissing && strings.Contains(f.Text+" ", " "+down.Host+" ") {
				explained[f], short, down.Severity = true, append(short, f.Subject), health.Critical
			}
		}
		waiting := s.groupsOn(down.Host, leaderless)
		down.Text += "."
		switch {
		case !s.hasFrontend(findings.List):
			down.Text += " No client is served, because no frontend answers."
			down.Severity = health.Critical
		case served:
			down.Text += " Clients are served."
		case len(waiting) > 0 && s.allSlots(leaderless):
			down.Text += " No queue works, because no slot has a leader."
			down.Severity = health.Critical
		case len(waiting) > 0:
			down.Text += " " + groupsInWords(waiting, "has no leader", "have no leader") + ": what needs them waits."
			down.Severity = health.Critical
		}
		if slices.Sort(short); len(short) > 0 {
			down.Text += " " + groupsInWords(slices.Compact(short), "lacks a replica", "lack a replica") + "."
		}
	}
	findings.List = slices.DeleteFunc(findings.List, func(f health.Finding) bool { return explained[f] })
	findings.Sort()
	isCause := func(f health.Finding) bool { return !f.Code.FeltByClients() && f.Code.Unhealthy() }
	caused := slices.ContainsFunc(findings.List, isCause)
	for i := range findings.List {
		f := &findings.List[i]
		if !f.Code.FeltByClients() {
			continue
		}
		if caused {
			f.Remedy = "" // the cause has one
		}
		if rest, ok := strings.CutPrefix(f.Text, all+" "); ok && !s.agreed(f) {
			f.Text = strings.ToUpper(rest[:1]) + rest[1:]
		}
	}
	return findings
}

// agreed reports whether all frontends say that requests to a queue fail. Each knows only those that it gets.
func (s *Status) agreed(felt *health.Finding) bool {
	return !slices.ContainsFunc(s.Edge, func(f EdgeView) bool {
		return f.Role == RoleFrontend && f.AgeMs < edgeSilentAfter.Milliseconds() &&
			!slices.ContainsFunc(f.Problems, func(p health.Problem) bool {
				return p.Code == felt.Code && p.Subject == felt.Subject
			})
	})
}

// hasFrontend reports whether a frontend answers, or may do so because none is known. One that is down may have been
// heard just now.
func (s *Status) hasFrontend(findings []health.Finding) bool {
	known := false
	for i := range s.Edge {
		f := &s.Edge[i]
		down := func(found health.Finding) bool { return found.Code == health.HostDown && found.Host == f.ID }
		if f.Role == RoleFrontend {
			known = true
			if f.AgeMs < edgeSilentAfter.Milliseconds() && !slices.ContainsFunc(findings, down) {
				return true
			}
		}
	}
	return !known
}

// groupsOn leaves those out of some groups that are known to have no replica on a host.
func (s *Status) groupsOn(host string, groups []string) []string {
	return slices.DeleteFunc(slices.Clone(groups), func(group string) bool {
		if !isSlot(group) {
			return !slices.ContainsFunc(s.Members, func(m MemberStatus) bool { return m.ID == host || m.ID == "" })
		}
		return slices.ContainsFunc(s.Slots, func(slot SlotStatus) bool {
			return group == fmt.Sprintf("slot-%d", slot.Slot) && len(slot.Replicas) > 0 &&
				!slices.ContainsFunc(slot.Replicas, func(r ReplicaStatus) bool { return r.HostID == host })
		})
	})
}

// Advise corrects the advice about silent hosts that must not be started again.
func (s *Status) Advise(findings *health.Findings) {
	remedies := map[string]string{}
	for _, f := range findings.List {
		if f.Code == health.HostRevoked {
			remedies[f.Host] = f.Remedy
		}
	}
	for i := range s.Backends {
		switch b := &s.Backends[i]; b.State {
		case catalog.Leaving:
			remedies[b.Host.ID] = "Wait: the host is being removed, and other hosts take over its replicas."
		case catalog.Removed:
			remedies[b.Host.ID] = "Nothing: the host was removed, and its data folder is not accepted again."
		}
	}
	for i, f := range findings.List {
		if remedy := remedies[f.Host]; remedy != "" && f.Code == health.HostDown {
			findings.List[i].Remedy = remedy
		}
	}
}

// allSlots reports whether groups have all slots that there are.
func (s *Status) allSlots(groups []string) bool {
	slots := 0
	for _, group := range groups {
		if isSlot(group) {
			slots++
		}
	}
	return slots > 0 && slots == len(s.Slots)
}

func isSlot(group string) bool { return strings.HasPrefix(group, "slot-") }

// groupsInWords says of how many slots and of which other groups something is true.
func groupsInWords(groups []string, one, several string) string {
	others := slices.DeleteFunc(slices.Clone(groups), isSlot)
	switch n := len(groups) - len(others); {
	case n == 1:
		others = append(others, "1 slot")
	case n > 1:
		others = append(others, fmt.Sprintf("%d slots", n))
	}
	if len(groups) == 1 {
		return strings.Join(others, "") + " " + one
	}
	return strings.Join(others, " and ") + " " + several
}
