package diagnosis

import (
	"cmp"
	"slices"
	"time"

	"chasqui/metadata"
	"chasqui/node/health"
)

// VerdictKind is the most urgent fact about a cluster.
type VerdictKind int

// The kinds of verdicts, the least urgent first.
const (
	AllWell             VerdictKind = iota
	SetupProblems                   // everything works, but the setup puts data at risk
	QueuesNeedAttention             // queues have concerns, but all queues make progress
	MessagesLost                    // subscribers did not get messages of a topic
	Notices                         // clients or deliveries have problems, and the hosts are well
	HostProblems                    // hosts or slots have problems, and clients get no errors
	QueueStalled                    // a queue makes no progress or loses messages
	RequestsFail                    // clients get errors
	NoSlotHasLeader                 // no queue works
)

// Verdict is the headline of a diagnosis. [Verdict.Text] renders it.
//
// Invariant: Severity is "" if and only if Kind is AllWell.
type Verdict struct {
	Kind     VerdictKind
	Severity health.Severity
	// Since is the start of the condition, or nil if the start is unknown or not unique.
	Since *time.Time

	count    int             // QueuesNeedAttention: the queues; HostProblems, SetupProblems: the incidents
	category health.Category // Notices
	concern  *Concern        // QueueStalled
	served   metadata.Served // RequestsFail
}

// Concern returns the concern of a QueueStalled verdict, and nil for other kinds.
func (v Verdict) Concern() *Concern { return v.concern }

// summary aggregates a set of incidents.
type summary struct {
	count    int
	severity health.Severity // the highest
	since    *time.Time      // the earliest
}

func (s *summary) add(incident *Incident) {
	s.count++
	if incident.Severity.Compare(s.severity) < 0 {
		s.severity = incident.Severity
	}
	if earlier(incident.Since, s.since) {
		s.since = incident.Since
	}
}

// Verdict returns the most urgent fact about the cluster. served has the recent request counts, and concerns is a
// result of [Concerns].
func (d *Diagnosis) Verdict(served metadata.Served, concerns []Concern) Verdict {
	var failures, losses, notices, problems, setup summary
	var category health.Category // of the first notice; notices of other categories are ignored
	for _, incident := range d.Incidents() {
		switch {
		case incident.Code.FailsRequests():
			failures.add(&incident)
		case incident.Code.IsPastLoss() && incident.Code != health.CatalogRewound && incident.Code != health.WritesLost:
			losses.add(&incident)
		case incident.Code.IsAboutSetup(): // it may stay for years, and must not hide what has just happened
			setup.add(&incident)
		case incident.Severity != health.Notice:
			problems.add(&incident)
		case notices.count == 0 || incident.Code.Category() == category:
			category = incident.Code.Category()
			notices.add(&incident)
		}
	}
	acute := slices.IndexFunc(concerns, Concern.isAcute)
	switch {
	case d.coversAllSlots(d.subjects(hasNoLeader)):
		return Verdict{Kind: NoSlotHasLeader, Severity: health.Critical,
			Since: cmp.Or(d.lastLeaderLoss(), failures.since, problems.since)}
	case failures.count > 0:
		return Verdict{Kind: RequestsFail, Severity: failures.severity, Since: failures.since, served: served}
	case acute >= 0:
		c := &concerns[acute]
		return Verdict{Kind: QueueStalled, Severity: health.Warning, Since: c.start(), concern: c}
	case problems.count == 1:
		return Verdict{Kind: HostProblems, Severity: problems.severity, Since: problems.since, count: 1}
	case problems.count > 1:
		return Verdict{Kind: HostProblems, Severity: problems.severity, count: problems.count}
	case staysLong(category) && losses.count == 0 && len(concerns) > 0:
		return Verdict{Kind: QueuesNeedAttention, Severity: health.Warning, count: len(concerns)}
	case notices.count > 0 && (losses.count == 0 || harmOf(category) < harmNone):
		return Verdict{Kind: Notices, Severity: notices.severity, Since: notices.since, category: category}
	case losses.count > 0:
		return Verdict{Kind: MessagesLost, Severity: losses.severity}
	case len(concerns) > 0:
		return Verdict{Kind: QueuesNeedAttention, Severity: health.Warning, count: len(concerns)}
	case setup.count > 0:
		return Verdict{Kind: SetupProblems, Severity: setup.severity, count: setup.count}
	default:
		return Verdict{Kind: AllWell}
	}
}

// staysLong reports whether notices of a category may stay for days, so that they must not hide the concerns of queues.
func staysLong(category health.Category) bool {
	switch category {
	case health.CategoryLayout, health.CategorySetting, health.CategoryErased, health.CategoryKept:
		return true
	}
	return false
}

// lastLeaderLoss returns the latest time at which a raft group lost its leader, or nil if no such time is known.
func (d *Diagnosis) lastLeaderLoss() (last *time.Time) {
	for _, f := range d.findings {
		if hasNoLeader(f) && f.Since != nil && (last == nil || f.Since.After(*last)) {
			last = f.Since
		}
	}
	return last
}
