package health

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// UnknownAge is the Age of a problem of which nobody knows when it began.
const UnknownAge = -1

// Finding is a problem of a cluster, as several hosts together report it.
type Finding struct {
	Code     Code     `json:"code"`
	Severity Severity `json:"severity"`
	// Host is the host whose problem it is, "" if it is the cluster's.
	Host string `json:"host,omitempty"`
	// Subject is what of the host or of the cluster it is about, for example a slot.
	Subject string `json:"subject,omitempty"`
	Text    string `json:"text"`
	Remedy  string `json:"remedy,omitempty"`
	// Since is when it began by this machine's clock; missing if nobody knows.
	Since *time.Time `json:"since,omitempty"`
}

// Findings gathers what the hosts of a cluster report.
type Findings struct {
	// Now is the time by this machine's clock.
	Now time.Time
	// HostCalled returns the id of the host that has a name or an address, or "".
	HostCalled func(name string) string
	List       []Finding
}

// Add adds the problems that a host reports, or those of the cluster if reporter is "". Several hosts may report the
// same; the one that knows it longest counts.
func (f *Findings) Add(reporter string, problems []Problem) {
	for _, p := range problems {
		found := Finding{Code: p.Code, Severity: p.Code.Severity(), Host: reporter, Subject: p.Subject, Text: p.Text,
			Remedy: p.Code.Remedy()}
		if p.Code.FeltByClients() || found.Severity == Notice {
			found.Host = "" // several frontends may report it
		}
		if p.Code.ByOthers() {
			if found.Host = f.HostCalled(p.Subject); found.Host != "" {
				found.Subject = ""
			}
		}
		if p.Age != UnknownAge {
			since := f.Now.Add(-p.Age).Round(time.Millisecond)
			found.Since = &since
		}
		f.add(found)
	}
}

func (f *Findings) add(found Finding) {
	i := slices.IndexFunc(f.List, func(other Finding) bool {
		return other.Code == found.Code && other.Host == found.Host && other.Subject == found.Subject
	})
	switch {
	case i < 0:
		f.List = append(f.List, found)
	case found.Since != nil && (f.List[i].Since == nil || found.Since.Before(*f.List[i].Since)):
		f.List[i] = found
	}
}

// Sort puts the worst first: what clients feel.
func (f *Findings) Sort() {
	felt := func(c Code) int {
		if c.FeltByClients() {
			return 0
		}
		return 1
	}
	slices.SortStableFunc(f.List, func(a, b Finding) int {
		return cmp.Or(a.Severity.Compare(b.Severity), cmp.Compare(felt(a.Code), felt(b.Code)),
			cmp.Compare(a.Code, b.Code), cmp.Compare(a.Host, b.Host), cmp.Compare(a.Subject, b.Subject))
	})
}

// placesShown is how many slots or hosts a Group names.
const placesShown = 3

// Group is what people read about one problem that several slots or hosts may have.
type Group struct {
	Finding
	// Places says where the problem is. Since is when it began at the first of them, and nil if it is over.
	Places string
}

// Groups joins the findings that say the same of different places. They must be sorted.
func (f *Findings) Groups() []Group {
	var groups []Group
	accounts := map[string]bool{}
	for _, found := range f.List {
		if account, _, ok := strings.Cut(found.Subject, "/"); ok && found.Code.FeltByClients() {
			accounts[account] = true
		}
	}
	for i := 0; i < len(f.List); {
		g := Group{Finding: f.List[i]}
		var places []string
		for ; i < len(f.List) && f.List[i].saysTheSame(&g.Finding); i++ {
			places = append(places, f.List[i].place(len(accounts) > 1))
			if since := f.List[i].Since; since != nil && (g.Since == nil || since.Before(*g.Since)) {
				g.Since = since
			}
		}
		if more := len(places) - placesShown; more > 0 {
			places = append(places[:placesShown], fmt.Sprintf("%d more", more))
		}
		if g.Code.Past() { // its text says when it happened
			g.Since = nil
		}
		g.Places = strings.Join(places, ", ")
		groups = append(groups, g)
	}
	return groups
}

func (f *Finding) saysTheSame(other *Finding) bool {
	return f.Code == other.Code && f.Text == other.Text && f.Remedy == other.Remedy
}

// place says where the problem is. Queues of several accounts may have one name.
func (f *Finding) place(several bool) string {
	if f.Code.FeltByClients() {
		_, queue, _ := strings.Cut(f.Subject, "/")
		if several {
			queue = f.Subject
		}
		return cmp.Or(queue, "many queues")
	}
	return cmp.Or(strings.TrimSpace(f.Host+" "+f.Subject), "the cluster")
}
