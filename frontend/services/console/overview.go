package console

import (
	"errors"
	"slices"
	"time"

	"chasqui/frontend/auth"
	"chasqui/frontend/services/console/diagnosis"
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
	Since    int64           `json:"since"`   // 0 if unknown
	Urgent   bool            `json:"urgent"`  // it stands before the queues that need attention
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
	// Survives says which further loss the cluster would survive. It is "" for customers.
	Survives string `json:"survives"`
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
func (c *Console) overview(q *pageRequest) (any, error) {
	view := &overviewView{Now: q.now.UnixMilli()}
	status, served, d, err := c.diagnose(q)
	if err != nil {
		return nil, err
	}
	if q.session.isOperator() {
		view.Served = &served
		if len(status.Members) > 0 {
			view.Installation, view.Survives = c.watcher.observe(status, q.now), status.Survival().Text
		}
	} else {
		d.RestrictTo(customerOf(q.session.principal))
		served = metadata.Served{} // the counts cover all accounts
	}
	view.numbers, err = c.tallies.latest(c, q)
	switch {
	case errors.Is(err, errCounting):
		view.Missing = errCounting.Message
	case err != nil && !q.session.isOperator():
		return nil, err
	case err != nil:
		view.Missing = "Queue statistics are unavailable. " + explain(err).Message
		if len(d.Findings()) == 0 {
			d.AddFinding(diagnosis.Finding{Severity: health.Warning, Subject: "the queues",
				Text: "their statistics are unavailable"})
		}
	case c.scope(q) == "": // with queues that were never used
		counted := *view.numbers
		counted.Queues, view.numbers = max(counted.Queues, status.Queues), &counted
	}
	var concerns []diagnosis.Concern
	if view.numbers != nil {
		concerns = view.Concerns
	}
	verdict := d.Verdict(served, concerns)
	view.Verdict = verdictView{verdict.Text(), verdict.Severity, verdict.When(), millis(verdict.Since)}
	if acute := verdict.Concern(); acute != nil { // the list of concerns has the whole sentence
		view.Verdict = verdictView{Text: acute.Queue + " is " + acute.Label(), Severity: verdict.Severity}
	}
	if verdict.Kind == diagnosis.AllWell && view.numbers == nil {
		view.Verdict.Text = "The queues have not been examined yet"
	}
	view.Problems = problemViews(d.Incidents())
	return view, nil
}

// diagnose returns the status of the cluster, the recent request counts and the diagnosis. If no metadata host answers,
// the status is empty, and the counts and failures cover only this frontend.
func (c *Console) diagnose(q *pageRequest) (*metadata.Status, metadata.Served, *diagnosis.Diagnosis, error) {
	status, err := c.Cluster.Status(q.r.Context())
	if err != nil && !errors.Is(err, metadata.ErrUnavailable) {
		return nil, metadata.Served{}, nil, err
	}
	if err != nil {
		status = &metadata.Status{}
	}
	d := diagnosis.New(q.now, func(name string) string { return hostID(status, name) })
	if err == nil {
		d.AddStatus(status)
		return status, diagnosis.Served(status), d, nil
	}
	own := slices.DeleteFunc(c.host.Problems.Problems(), func(p health.Problem) bool { return !p.Code.FailsRequests() })
	d.AddProblems("", own...)
	d.AddProblems("", health.Problem{Code: health.MetadataUnreachable, Subject: "the metadata hosts",
		Text: "none of them is responding", Age: diagnosis.UnknownAge})
	return status, c.API.Served(), d, nil
}

func customerOf(p auth.Principal) diagnosis.Customer {
	return diagnosis.Customer{Account: p.Account(), Principal: p.Name(), Root: p.Root()}
}

func millis(at *time.Time) int64 {
	if at == nil {
		return 0
	}
	return at.UnixMilli()
}

// scope is the account whose queues the session sees, or "" for all.
func (c *Console) scope(q *pageRequest) string {
	if q.session.isOperator() {
		return q.text("account")
	}
	return q.session.principal.Account()
}

// problemViews converts incidents for a page. The result is not nil.
func problemViews(incidents []diagnosis.Incident) []problemView {
	views := []problemView{}
	for _, i := range diagnosis.RemediesOnce(incidents) {
		views = append(views, problemView{i.Code, i.Severity, i.Places, i.Text, i.Remedy, i.Code.FailsRequests(),
			i.Code.Category() == health.CategoryClient, millis(i.Since), i.Urgent()})
	}
	return views
}

// hostID returns the ID of the host with the given name or address, or "".
func hostID(status *metadata.Status, name string) string {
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
