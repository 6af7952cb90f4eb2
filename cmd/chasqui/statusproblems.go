package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"chasqui/node/health"
	"chasqui/node/localcluster"
)

// hostCalled returns the id of the host that has a name or address; "" if there is none.
func (r *report) hostCalled(name string) string {
	owner := localcluster.OwnerOf(name)
	for _, h := range r.Hosts {
		if name != "" && (name == h.ID || owner != "" && owner == h.ID || name == h.Address || name == h.RPC) {
			return h.ID
		}
	}
	return r.owners[name]
}

// judge sorts the problems and draws the conclusion: the cluster is healthy if it has only notices and problems of
// the past.
func (r *report) judge() {
	r.status.Advise(&r.findings)
	r.findings.Sort()
	found := r.findings.List
	founding := func(p health.Finding) bool { return p.Code == health.Founding }
	if slices.ContainsFunc(found, founding) { // all else follows from it
		found = slices.DeleteFunc(found, func(p health.Finding) bool { return !founding(p) })
	}
	for i := range r.Hosts {
		h := &r.Hosts[i]
		at := slices.IndexFunc(found, func(p health.Finding) bool { return p.Host == h.ID && p.Code.Unhealthy() })
		if h.Healthy && at >= 0 {
			h.Healthy, h.Detail = false, fmt.Sprintf("%s; %s", found[at].Code, h.Detail)
		}
	}
	if len(found) > 0 && found[0].Severity == health.Critical {
		// Hosts that are not ready because of it need no lines of their own.
		found = slices.DeleteFunc(found, func(p health.Finding) bool { return p.Code == health.NotReady })
	}
	r.findings.List = found
	r.Verdict = r.headline()
	r.Problems = append([]health.Finding{}, found...) // not nil, so that its JSON form is a list
	r.Healthy = !slices.ContainsFunc(found, func(p health.Finding) bool { return p.Code.Unhealthy() })
}

// headline says what the console says first.
func (r *report) headline() string {
	verdict := r.status.Judge(&r.findings, r.Served, r.worst, len(r.Attention))
	if verdict.Severity == "" && !r.counted {
		return "All hosts are well"
	}
	if verdict.Since == nil {
		return verdict.Text
	}
	return verdict.Text + cmp.Or(verdict.When, " since ") + since(*verdict.Since, r.findings.Now)
}

// since says when something began, and how long ago that is.
func since(began, now time.Time) string {
	return fmt.Sprintf("%s (%s)", began.Local().Format(time.DateTime), now.Sub(began).Round(time.Second))
}

// problems describes each problem with its remedy. Slots and hosts that have the same one share its lines.
func (r *report) problems() string {
	var text strings.Builder
	incidents := r.status.Incidents(r.findings)
	for _, p := range incidents.Groups() {
		began := ""
		if p.Since != nil {
			began = ", since " + since(*p.Since, r.findings.Now)
		}
		fmt.Fprintf(&text, "\n%s %s: %s%s\n  %s\n", strings.ToUpper(string(p.Severity)), p.Code, p.Places, began, p.Text)
		if p.Remedy != "" {
			fmt.Fprintf(&text, "  What to do: %s\n", p.Remedy)
		}
	}
	return text.String()
}
