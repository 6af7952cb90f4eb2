package console

import (
	"errors"
	"slices"
	"strings"
	"time"

	"chasqui/backend/partitions"
	"chasqui/frontend/auth"
	"chasqui/metadata"
	"chasqui/node/health"
)

// rowsShown is how many queues each list of the overview has.
const rowsShown = 6

type problemView struct {
	Code     health.Code     `json:"code"`
	Severity health.Severity `json:"severity"`
	Places   string          `json:"places"`
	Text     string          `json:"text"`
	Remedy   string          `json:"remedy"`
	Felt     bool            `json:"felt"`    // by clients, who get errors
	Refused  bool            `json:"refused"` // clients, by their own fault
	Since    int64           `json:"since"`   // 0 if nobody knows
}

type totalsView struct {
	Visible  int `json:"visible"`
	InFlight int `json:"inFlight"`
	Delayed  int `json:"delayed"`
}

type overviewView struct {
	Now int64 `json:"now"`
	// Verdict is what a person must know first.
	Verdict  verdictView   `json:"verdict"`
	Problems []problemView `json:"problems"`
	// Served says what clients got in the last seconds: of sends, and of receives. It is nil for customers.
	Served       *metadata.Served `json:"served"`
	Installation *installation    `json:"installation"` // nil for customers
	// Missing says why the numbers of the queues are missing. It is "" if they are there.
	Missing string `json:"missing"`
	*numbers
}

type verdictView struct {
	Text     string          `json:"text"`
	Severity health.Severity `json:"severity"` // "" if all is well
	When     string          `json:"when"`     // stands before Since, " since " if it is ""
	Since    int64           `json:"since"`    // 0 if it is unknown
}

// overview shows whether all is well, and where to look.
func (c *Console) overview(q *question) (any, error) {
	view := &overviewView{Now: q.now.UnixMilli()}
	status, served, findings, err := c.health(q)
	if err != nil {
		return nil, err
	}
	if q.session.runs() {
		view.Served = &served
		if len(status.Members) > 0 {
			view.Installation = c.watcher.see(status, q.now)
		}
	} else {
		findings.List = feltBy(q.session.principal, findings.List)
		served = metadata.Served{} // which is of all accounts
	}
	view.numbers, err = c.tallies.latest(c, q)
	switch {
	case errors.Is(err, errCounting):
		view.Missing = errCounting.Message
	case err != nil && !q.session.runs():
		return nil, err
	case err != nil:
		view.Missing = "The numbers of the queues are missing. " + explain(err).Message
		if len(findings.List) == 0 {
			findings.List = []health.Finding{{Severity: health.Warning, Subject: "the queues", Text: "they cannot be counted"}}
		}
	case c.scope(q) == "": // with queues that were never used
		counted := *view.numbers
		counted.Queues, view.numbers = max(counted.Queues, status.Queues), &counted
	}
	var concerns []partitions.Concern
	if view.numbers != nil {
		concerns = view.Concerns
	}
	verdict := status.Judge(findings, served, partitions.WorstConcerns(concerns), len(concerns))
	view.Verdict = verdictView{verdict.Text, verdict.Severity, verdict.When, millis(verdict.Since)}
	view.Problems = problemsOf(status.Incidents(*findings))
	return view, nil
}

// health asks how the installation is. Without the metadata hosts it is known what clients get from this frontend.
func (c *Console) health(q *question) (*metadata.Status, metadata.Served, *health.Findings, error) {
	status, err := c.Cluster.Status(q.r.Context())
	if err != nil && !errors.Is(err, metadata.ErrUnavailable) {
		return nil, metadata.Served{}, nil, err
	}
	if err != nil {
		status = &metadata.Status{}
	}
	findings := &health.Findings{Now: q.now, HostCalled: func(name string) string { return hostCalled(status, name) }}
	if err == nil {
		status.Report(findings)
		status.Advise(findings)
		return status, status.Served(), findings, nil
	}
	own := slices.DeleteFunc(c.host.Problems.Problems(), func(p health.Problem) bool { return !p.Code.FeltByClients() })
	findings.Add("", append(own, health.Problem{Code: health.MetadataUnreachable, Subject: "the metadata hosts",
		Text: "none of them answers", Age: health.UnknownAge}))
	return status, c.API.Served(), findings, nil
}

// feltBy returns what a customer may know of problems: that the service does not do what it should with the account's
// queues, and that its own programs fail. The causes in the service are of no use to customers, and may name hosts.
func feltBy(customer auth.Principal, all []health.Finding) (felt []health.Finding) {
	account := customer.Account()
	for _, f := range all {
		own := strings.HasPrefix(f.Subject, account+"/") || strings.Contains(f.Subject, ":"+account+":")
		switch {
		case f.Code.FeltByClients() && (f.Subject == "" || own):
			f.Text, _, _ = strings.Cut(f.Text, ":")
			f.Text += ". The fault is in the service, and not in your programs."
			f.Remedy = "Clients may repeat their requests. The operators of the service see the cause."
		case !own:
			continue
		case f.Code == health.DeliveryWaits || f.Code == health.DeliveryFails && !customer.Root():
			f.Text, f.Remedy = "messages wait", "The operators of the service see the cause."
		case f.Severity != health.Notice, !customer.Root() && !strings.HasPrefix(f.Subject, customer.Name()+" "):
			continue
		}
		felt = append(felt, f)
	}
	return felt
}

func millis(at *time.Time) int64 {
	if at == nil {
		return 0
	}
	return at.UnixMilli()
}

// scope is the account whose queues somebody sees, or "" for all.
func (c *Console) scope(q *question) string {
	if q.session.runs() {
		return q.text("account")
	}
	return q.session.principal.Account()
}

// problemsOf returns problems for a page.
func problemsOf(findings health.Findings) []problemView {
	list := []problemView{}
	for _, g := range findings.Groups() {
		list = append(list, problemView{g.Code, g.Severity, g.Places, g.Text, g.Remedy, g.Code.FeltByClients(),
			g.Code.OfClient(), millis(g.Since)})
	}
	return list
}

// hostCalled returns the id of the host that has a name or an address, or "".
func hostCalled(status *metadata.Status, name string) string {
	for _, m := range status.Members {
		if m.ID == name || m.Address == name {
			return m.ID
		}
	}
	for i := range status.Backends {
		if h := &status.Backends[i].Host; h.ID == name || h.Address == name {
			return h.ID
		}
	}
	for i := range status.Edge {
		if h := &status.Edge[i]; h.ID == name || h.Address == name {
			return h.ID
		}
	}
	return ""
}
