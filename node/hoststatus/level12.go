package hoststatus

import (
	"slices"
	"strings"

	"chasqui/node/health"
	"chasqui/node/level/feature"
)

// At level 12, the details of a problem travel only within its text. Delete this file and its test when level 12 is no
// longer supported. Until then, these texts of node/health/details.go must not change:
//
//	SendsFail       All sends fail: CAUSE.
//	ReceivesFail    Most receives fail: CAUSE.
//	ReplicaMissing  1 of 3 replicas work: HOST and HOST does not answer the leader
//	ReplicaMissing  only HOST has a copy; other hosts get one as soon as they are there
//	LinkBroken      HOST runs, but HOST cannot call it at ADDRESS: CAUSE

// ForLevel returns the problems for a request, such as a heartbeat, in a cluster of a level. Responses need no such
// step, because they are encoded for the caller's level.
func (p Problems) ForLevel(level int) Problems {
	if level >= feature.ProblemDetails {
		return p
	}
	p = slices.Clone(p)
	for i := range p {
		p[i].Details = health.Details{}
	}
	return p
}

// parseLevel12 returns the details in the text of a problem that has arrived without them.
func parseLevel12(code health.Code, text string) (details health.Details) {
	switch {
	case code.FailsRequests():
		firstWord, _, _ := strings.Cut(text, " ")
		shares := map[string]health.Share{"Some": health.ShareSome, "Most": health.ShareMost, "All": health.ShareAll}
		_, cause, _ := strings.Cut(text, ": ")
		details.Failure = health.RequestFailure{Share: shares[firstWord], Cause: strings.TrimSuffix(cause, ".")}
	case code == health.ReplicaMissing:
		if _, hosts, found := strings.Cut(text, " replicas work: "); found {
			details.Hosts = strings.Split(strings.TrimSuffix(hosts, " does not answer the leader"), " and ")
		} else if rest, found := strings.CutPrefix(text, "only "); found {
			host, _, _ := strings.Cut(rest, " has a copy;")
			details.Hosts = []string{host}
		}
	case code == health.LinkBroken:
		if ends, _, found := strings.Cut(text, " cannot call it at "); found {
			details.Link.To, details.Link.From, _ = strings.Cut(ends, " runs, but ")
		}
	}
	return details
}
