package metadata

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"chasqui/node/health"
)

// Verdict says in a few words how the installation does. The console and "chasqui status" begin with it.
type Verdict struct {
	Text string
	// Severity is "" if all is well.
	Severity health.Severity
	// Since is when it began; nil if that is unknown. When stands before it: " since " if it is "", or " at ".
	Since *time.Time
	When  string
}

// Served returns what clients got from all frontends in the last seconds.
func (s *Status) Served() (total Served) {
	for i := range s.Edge {
		if s.Edge[i].AgeMs < edgeSilentAfter.Milliseconds() {
			total.Add(&s.Edge[i].Served)
		}
	}
	return total
}

// edgeSilentAfter is how old the last heartbeat of a frontend may be to say something of the present.
const edgeSilentAfter = 5 * EdgeInterval

// Judge returns what an operator must know first: that clients get errors, then that queues do no work, then problems
// of hosts, then notices, then lost messages, then all else.
// worst is about the queue in the greatest trouble, without a Text if all work, and queues is how many need attention.
func (s *Status) Judge(findings *health.Findings, served Served, worst Verdict, queues int) Verdict {
	var leaderless []string
	var stopped *time.Time // when the last slot lost its leader
	var felt, others, noticed, past Verdict
	groups := 0
	incidents := s.Incidents(*findings)
	for _, g := range incidents.Groups() {
		switch {
		case g.Code.FeltByClients():
			felt.add(&g)
		case g.Code.Past():
			past.add(&g)
		case g.Severity == health.Notice:
			if noticed.Text = cmp.Or(noticed.Text, g.Code.Headline()); noticed.Text == g.Code.Headline() {
				noticed.add(&g)
			}
		default:
			others.add(&g)
			groups++
		}
	}
	for _, f := range findings.List {
		if f.Code == health.NoLeader {
			leaderless = append(leaderless, f.Subject)
			if stopped == nil || f.Since != nil && f.Since.After(*stopped) {
				stopped = f.Since
			}
		}
	}
	sends, receives := served.failing(Sends), served.failing(Receives)
	switch {
	case s.allSlots(leaderless):
		return Verdict{Text: "No queue works", Severity: health.Critical, Since: cmp.Or(stopped, felt.Since, others.Since)}
	case felt.Severity == "":
		if groups == 0 && worst.Text == "" && noticed.Text != "" {
			return noticed
		}
		if groups == 0 && worst.Text == "" && past.Severity != "" { // which is worse than a queue that is paused
			past.Text = "Subscribers did not get messages"
			return past
		}
		return others.unfelt(groups, worst, queues)
	case sends != "" && receives != "":
		felt.Text = sends + " sends and " + strings.ToLower(receives) + " receives fail"
	case sends != "":
		felt.Text = sends + " sends fail"
	case receives != "":
		felt.Text = receives + " receives fail"
	default: // until lately
		felt.Text = "Requests fail"
	}
	return felt
}

// add notes a problem: how bad it is, and since when.
func (v *Verdict) add(g *health.Group) {
	if g.Severity.Compare(v.Severity) < 0 {
		v.Severity = g.Severity
	}
	if g.Since != nil && (v.Since == nil || g.Since.Before(*v.Since)) {
		v.Since = g.Since
	}
}

// unfelt returns the verdict while clients are served. v is that on the problems.
func (v *Verdict) unfelt(problems int, worst Verdict, queues int) Verdict {
	switch {
	case worst.Text != "":
		return worst
	case problems == 1:
		return Verdict{Text: "One problem", Severity: v.Severity, Since: v.Since}
	case problems > 0:
		return Verdict{Text: fmt.Sprintf("%d problems", problems), Severity: v.Severity}
	case queues == 1:
		return Verdict{Text: "One queue needs attention", Severity: health.Warning}
	case queues > 0:
		return Verdict{Text: fmt.Sprintf("%d queues need attention", queues), Severity: health.Warning}
	default:
		return Verdict{Text: "All is well"}
	}
}

// all is what failing says if no request was carried out.
const all = "All"

// failing says in words which part of the requests failed, "" if none did.
func (s *Served) failing(of Usage) string {
	done, failed := s[of].Done, s[of].Failed
	share := 100 * float64(failed) / float64(max(done+failed, 1))
	switch {
	case failed == 0:
		return ""
	case done == 0:
		return all
	case share < 1:
		return "Under 1 % of"
	default:
		return fmt.Sprintf("%.0f %% of", min(share, 99))
	}
}
