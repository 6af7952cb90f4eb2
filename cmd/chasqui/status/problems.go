package status

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"chasqui/cmd/chasqui/cli"
	"chasqui/frontend/services/console/diagnosis"
	"chasqui/metadata"
	"chasqui/node/health"
	"chasqui/node/localcluster"
)

// hostID returns the ID of the host with the given name or address, or "".
func (r *Report) hostID(name string) string {
	owner := localcluster.OwnerOf(name)
	for _, h := range r.Hosts {
		if name != "" && (name == h.ID || owner != "" && owner == h.ID || name == h.Address || name == h.RPC) {
			return h.ID
		}
	}
	return r.frontendIDs[name]
}

// conclude copies the results of the diagnosis into the report. All answers must have been added.
func (r *Report) conclude() {
	unhealthy := r.diagnosis.UnhealthyHosts()
	for i := range r.Hosts {
		h := &r.Hosts[i]
		if code, found := unhealthy[h.ID]; found && h.Healthy {
			h.Healthy, h.Detail = false, fmt.Sprintf("%s; %s", code, h.Detail)
		}
	}
	if r.status != nil {
		r.Survives = new(r.survival())
	}
	r.diagnosis.DropSymptoms()
	r.Verdict, r.Problems, r.Healthy = r.headline(), r.diagnosis.Findings(), r.diagnosis.Healthy()
}

// survival does not count on hosts that have not answered this command. The metadata hosts notice a failure later.
// A host at the end of a broken link is an exception: it runs, although the command may not reach it.
func (r *Report) survival() metadata.Survival {
	silent, served := map[string]bool{}, false
	for _, h := range r.Hosts {
		silent[h.ID] = !h.Answers
	}
	for _, link := range r.status.BrokenLinks() {
		silent[link.From], silent[link.To] = false, false
	}
	status := *r.status
	status.Slots = slices.Clone(status.Slots)
	for i := range status.Slots {
		copies := slices.Clone(status.Slots[i].Replicas)
		for j := range copies {
			copies[j].Reported = copies[j].Reported && !silent[copies[j].HostID]
		}
		status.Slots[i].Replicas = copies
	}
	for i := range status.Edge {
		served = served || status.Edge[i].Role == metadata.RoleFrontend && !silent[status.Edge[i].ID]
	}
	found := status.Survival()
	if found.Host && !served {
		found.Text += "; no frontend responds"
	}
	return found
}

// headline renders the verdict with its start time.
func (r *Report) headline() string {
	verdict := r.diagnosis.Verdict(r.Served, r.concerns)
	switch {
	case verdict.Kind == diagnosis.AllWell && !r.queuesChecked:
		return "All hosts are well"
	case verdict.Since == nil:
		return verdict.Text()
	}
	return verdict.Text() + verdict.When() + since(*verdict.Since, r.now)
}

// since says when something began, and how long ago that is.
func since(began, now time.Time) string {
	return fmt.Sprintf("%s (%s)", began.Local().Format(time.DateTime), now.Sub(began).Round(time.Second))
}

// problems renders the incidents and the queues that need attention, the greatest harm first.
func (r *Report) problems(paint painter) string {
	return r.incidents(paint, true) + r.attention() + r.incidents(paint, false)
}

// incidents renders the urgent incidents, or the others, with their remedies.
func (r *Report) incidents(paint painter, urgent bool) string {
	var text strings.Builder
	for _, p := range diagnosis.RemediesOnce(r.diagnosis.Incidents()) {
		if p.Urgent() != urgent {
			continue
		}
		began := ""
		if p.Since != nil {
			began = ", since " + since(*p.Since, r.now)
		}
		colour := cli.Yellow
		if p.Severity == health.Critical {
			colour = cli.Red
		}
		title := fmt.Sprintf("%s %s: %s%s", strings.ToUpper(string(p.Severity)), p.Code, p.Places, began)
		fmt.Fprintf(&text, "\n%s\n  %s\n", paint(colour, title), p.Text)
		if p.Remedy != "" {
			fmt.Fprintf(&text, "  What to do: %s\n", p.Remedy)
		}
	}
	return text.String()
}
