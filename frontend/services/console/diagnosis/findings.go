package diagnosis

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"chasqui/frontend/services/sns"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node/health"
)

// UnknownAge is the Age of a health.Problem whose start time is unknown.
const UnknownAge = -1

// frontendTimeout is the age at which the last heartbeat of a frontend no longer describes the present.
const frontendTimeout = 5 * metadata.EdgeInterval

// Finding is a problem of the cluster, merged from the reports of all hosts.
type Finding struct {
	Code     health.Code     `json:"code"`
	Severity health.Severity `json:"severity"`
	// Host is the ID of the host that has the problem. It is "" for a problem of the cluster, a slot or a queue.
	Host string `json:"host,omitempty"`
	// Subject is the affected slot, queue, folder or client. It is "" if the whole host or cluster is affected.
	Subject string `json:"subject,omitempty"`
	// Text and Remedy are for display only.
	Text   string `json:"text"`
	Remedy string `json:"remedy,omitempty"`
	// Since is the start of the problem by the local clock, or nil if the start is unknown.
	Since *time.Time `json:"since,omitempty"`

	// replicaHosts are the hosts that a health.ReplicaMissing finding names. It is nil for other codes.
	replicaHosts []string
	// link is set for health.LinkBroken.
	link health.Link
	// failure is set if Code.FailsRequests.
	failure health.RequestFailure
	// losses is set for health.MessagesMissing. It has one element for each slot, in order.
	losses []health.Loss
	// redacted is true if the cause of the failure was removed for a customer.
	redacted bool
}

// Diagnosis collects the findings about one cluster at one point in time. It is not safe for concurrent use.
//
// Invariant: no two findings have the same code, host and subject.
type Diagnosis struct {
	now    time.Time
	hostID func(nameOrAddress string) string
	// status is empty, and not nil, if no metadata host has answered.
	status   *metadata.Status
	findings []Finding
	// answered has the IDs of the hosts that have answered the caller.
	answered []string
}

// New returns a diagnosis without findings. now is the time of the local clock. hostID returns the ID of the host with
// a given name or address, or "" if there is no such host.
func New(now time.Time, hostID func(nameOrAddress string) string) *Diagnosis {
	return &Diagnosis{now: now, hostID: hostID, status: &metadata.Status{}}
}

// AddStatus records the layout of the cluster, and adds the problems that the metadata hosts have detected or received
// in heartbeats. The caller must not modify status afterwards.
func (d *Diagnosis) AddStatus(status *metadata.Status) {
	d.status = status
	d.AddProblems(status.AnsweredBy, status.Problems...)
	members := status.Members
	for i := range status.Cells {
		members = slices.Concat(members, status.Cells[i].Members)
	}
	for i := range members {
		d.AddProblems(members[i].ID, members[i].Problems...)
	}
	for i := range status.Backends {
		d.AddProblems(status.Backends[i].Host.ID, status.Backends[i].Problems...)
	}
	for i := range status.Edge {
		d.AddProblems(status.Edge[i].ID, status.Edge[i].Problems...)
	}
	for _, p := range slices.Concat(status.LagProblems(), status.LayoutProblems()) {
		p.Age = UnknownAge
		d.AddProblems("", p)
	}
	if difference := status.Disagreement(); difference != "" {
		d.AddProblems("", health.Problem{Code: health.StateMismatch, Subject: "catalog", Text: difference,
			Age: UnknownAge})
	}
}

// AddProblems adds the problems that the host reporter has reported. reporter is "" for problems that the caller has
// detected. If several hosts report the same problem, the report with the earliest start wins.
func (d *Diagnosis) AddProblems(reporter string, problems ...health.Problem) {
	for _, p := range problems {
		f := Finding{Code: p.Code, Severity: p.Code.Severity(), Host: reporter, Subject: p.Subject, Text: p.Text,
			Remedy: p.Code.Remedy(), replicaHosts: p.Details.Hosts, failure: p.Details.Failure, link: p.Details.Link}
		if p.Code.FailsRequests() || f.Severity == health.Notice {
			f.Host = "" // several frontends may report the problem
		}
		if p.Code.BelongsToSubject() {
			if f.Host = d.hostID(p.Subject); f.Host != "" {
				f.Subject = ""
			}
		}
		if p.Age != UnknownAge {
			since := d.now.Add(-p.Age).Round(time.Millisecond)
			f.Since = &since
		}
		if p.Details.Loss != nil {
			d.addLoss(f, *p.Details.Loss)
		} else {
			d.AddFinding(f)
		}
	}
}

// AddFinding adds a finding. Of two findings with the same code, host and subject, the earlier one is kept.
func (d *Diagnosis) AddFinding(f Finding) {
	i := slices.IndexFunc(d.findings, f.isSame)
	switch {
	case i < 0:
		d.findings = append(d.findings, f)
	case earlier(f.Since, d.findings[i].Since):
		d.findings[i] = f
	}
}

// isSame reports whether two findings are about the same problem.
func (f *Finding) isSame(other Finding) bool {
	return other.Code == f.Code && other.Host == f.Host && other.Subject == f.Subject
}

// earlier reports whether a is before b. nil is an unknown time, and is after all known times.
func earlier(a, b *time.Time) bool { return a != nil && (b == nil || a.Before(*b)) }

// Findings returns a copy of the findings, the most severe first. The result is not nil.
func (d *Diagnosis) Findings() []Finding {
	findings := d.withRunningHosts()
	remedies := d.retiredHostRemedies()
	for i, f := range findings {
		if remedy := remedies[f.Host]; remedy != "" && f.Code == health.HostDown {
			findings[i].Remedy = remedy
		}
	}
	slices.SortStableFunc(findings, compareFindings)
	return findings
}

// retiredHostRemedies returns, by host ID, the remedies for hosts that must not be restarted.
func (d *Diagnosis) retiredHostRemedies() map[string]string {
	remedies := map[string]string{}
	for _, f := range d.findings {
		if f.Code == health.HostRevoked {
			remedies[f.Host] = f.Remedy
		}
	}
	for i := range d.status.Backends {
		switch b := &d.status.Backends[i]; b.State {
		case catalog.Leaving:
			remedies[b.Host.ID] = remedyHostLeaving
		case catalog.Removed:
			remedies[b.Host.ID] = remedyHostRemoved
		}
	}
	return remedies
}

// The kinds of harm, the worst first.
const (
	harmFailures = iota // clients get errors
	harmLoss            // messages are lost
	harmOther
	harmNone // clients and deliveries are not affected at present
)

func harmOf(category health.Category) int {
	switch category {
	case health.CategoryDropped:
		return harmLoss
	case health.CategoryPolicy, health.CategoryCap, health.CategoryLayout, health.CategorySetting,
		health.CategoryErased, health.CategoryKept, health.CategoryMoveTask, health.CategoryRedrive:
		return harmNone
	}
	return harmOther
}

func (f *Finding) harm() int {
	switch {
	case f.Code.FailsRequests():
		return harmFailures
	case f.Code.IsPastLoss(), f.Code == health.DataLost, f.Code == health.MessagesMissing:
		return harmLoss
	}
	return harmOf(f.Code.Category())
}

// Urgent reports whether the finding is shown before the queues that need attention.
func (f *Finding) Urgent() bool { return f.Severity != health.Notice || f.harm() == harmLoss }

// compareFindings orders findings by severity, and then by harm.
func compareFindings(a, b Finding) int {
	return cmp.Or(a.Severity.Compare(b.Severity), cmp.Compare(a.harm(), b.harm()),
		cmp.Compare(a.Code, b.Code), cmp.Compare(a.Host, b.Host), cmp.Compare(a.Subject, b.Subject))
}

// Healthy reports whether no finding makes the cluster unhealthy.
func (d *Diagnosis) Healthy() bool {
	return !slices.ContainsFunc(d.findings, func(f Finding) bool { return f.Code.Unhealthy() })
}

// UnhealthyHosts returns, by host ID, the code of the most severe finding that makes the host unhealthy.
func (d *Diagnosis) UnhealthyHosts() map[string]health.Code {
	codes := map[string]health.Code{}
	for _, f := range onlyFounding(d.Findings()) {
		if _, found := codes[f.Host]; !found && f.Code.Unhealthy() {
			codes[f.Host] = f.Code
		}
	}
	return codes
}

// DropSymptoms removes the findings that other findings explain. An incomplete bootstrap explains all other findings,
// and a critical finding explains why hosts are not ready.
func (d *Diagnosis) DropSymptoms() {
	d.findings = onlyFounding(d.findings)
	if slices.ContainsFunc(d.findings, func(f Finding) bool { return f.Severity == health.Critical }) {
		d.findings = slices.DeleteFunc(d.findings, func(f Finding) bool { return f.Code == health.NotReady })
	}
}

// onlyFounding filters findings in place. It keeps the health.Founding findings if there are any, and otherwise all.
func onlyFounding(findings []Finding) []Finding {
	if !slices.ContainsFunc(findings, func(f Finding) bool { return f.Code == health.Founding }) {
		return findings
	}
	return slices.DeleteFunc(findings, func(f Finding) bool { return f.Code != health.Founding })
}

// IsReporterFault reports whether a problem with the code is a fault of the reporting host. Problems of other hosts,
// slots, clients and lost messages are not.
func IsReporterFault(c health.Code) bool {
	return c.Unhealthy() && !c.BelongsToSubject() && !c.FailsRequests()
}

// Served returns the sum of the recent request counts of all live frontends.
func Served(status *metadata.Status) (total metadata.Served) {
	for i := range status.Edge {
		if status.Edge[i].AgeMs < frontendTimeout.Milliseconds() {
			total.Add(&status.Edge[i].Served)
		}
	}
	return total
}

// ReplayProblem returns why a subscription with this ReplayPolicy gets no new messages, or "".
func ReplayProblem(text string) string {
	policy, err := sns.ParseReplayPolicy(text)
	if err != nil || policy == nil || policy.End.IsZero() { // another service may have policies that chasqui rejects
		return ""
	}
	return "it is paused, because its ReplayPolicy ends at " + sns.FormatTimestamp(policy.End) +
		". To resume, set a policy without an EndingPoint that starts at that time"
}

// TopicProblem returns why a subscriber did not get messages of a topic, or "". arn is the ARN of a subscription, or a
// prefix of several such ARNs.
func TopicProblem(status *metadata.Status, arn string) string {
	for i := range status.Edge {
		for _, p := range status.Edge[i].Problems {
			truncated := len(p.Subject) == health.SubjectMax
			matches := strings.HasPrefix(p.Subject, arn) || truncated && strings.HasPrefix(arn, p.Subject)
			if matches && (p.Code.IsPastLoss() || p.Code == health.DeliveryWaits || p.Code == health.DeliveryFails) {
				return p.Text
			}
		}
	}
	return ""
}
