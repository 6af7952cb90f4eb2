package sim

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"time"

	"chasqui/linearizability"
	"chasqui/sim/outcome"
	"chasqui/sim/workload"
)

// After a run an operator asks for the audit trail, with the product's own command. It is compared with what clients
// did.

const (
	// trailTime is how long the operator tries.
	trailTime = 30 * time.Second
	// trailRetry is the pause between two attempts.
	trailRetry = time.Second
)

// auditEvent is an entry of the trail as the command shows it.
type auditEvent struct {
	EventID, EventName, RequestID string
	UserIdentity                  struct{ Type, AccessKeyID string }
	RequestParameters             struct{ QueueName, AccessKeyID string }
}

// lastOperator returns a machine for operators, or nil if there is none.
func (r *run) lastOperator() *console {
	operators := r.consoles
	if r.scenario.Topology.Secured && !r.scenario.Topology.Protected {
		operators = operators[:thief(r.scenario)] // the last console is the thief's
	}
	if len(operators) == 0 {
		return nil
	}
	return operators[len(operators)-1]
}

// readAuditTrail reads the audit trail, if there is a machine for operators and the clients are done.
func (r *run) readAuditTrail() error {
	operator := r.lastOperator()
	if operator == nil || !r.workload.Drained() {
		return nil
	}
	// The same machine may still be busy with the removal of a host.
	if err := r.world.Run(r.world.Now()+2*removePatience, func() bool { return !r.operatorBusy }); err != nil {
		return err
	}
	var events []auditEvent
	read := false
	r.auditTrailAt = r.tick()
	r.operator.Go("audit", func() {
		for !read {
			end := operator.Run(r.operator, []string{"audit", "--output=json"}, 0)
			var trail struct{ Records []auditEvent }
			if at := strings.Index(end.Said, "{\n"); end.Code == exitStopped && at >= 0 {
				if err := json.NewDecoder(strings.NewReader(end.Said[at:])).Decode(&trail); err != nil {
					r.world.Fail(err)
					return
				}
				events, read = trail.Records, true
				return
			}
			r.operator.Sleep(trailRetry)
		}
	})
	if err := r.world.Run(r.world.Now()+trailTime, func() bool { return read }); err != nil {
		return err
	}
	if !read {
		r.reportViolation(outcome.RuleAnswer, "the audit trail could not be read for "+trailTime.String())
		return nil
	}
	r.auditTrailCut = r.shortensTrail() && len(events) >= smallTrail
	made, unknown := 0, []string{"", workload.TrialQueue} // to the history
	for _, node := range r.scenario.Workload.Whole().Nodes {
		unknown = append(unknown, node.Name)
	}
	for _, e := range events {
		if e.EventName == "CreateAccessKey" && r.key != nil && e.RequestParameters.AccessKeyID == r.key().ID &&
			e.UserIdentity.Type == "Operator" {
			made++
		}
		queue := e.RequestParameters.QueueName
		if slices.Contains(unknown, queue) || strings.HasPrefix(queue, workload.EpisodePrefix) { // topics name none
			continue
		}
		// The host that rebalances asks a shard as any caller does, and so leaves a record.
		if t := &r.scenario.Topology; t.Rebalances && t.Shards > 0 && e.UserIdentity.Type == "Service" &&
			(e.EventName == "MigratePartition" || e.EventName == "AddPartition") {
			continue
		}
		number, err := strconv.ParseUint(e.EventID, 10, 64)
		if err != nil {
			return err
		}
		r.auditTrail = append(r.auditTrail, linearizability.Recorded{
			Number: number, Name: e.EventName, Queue: e.RequestParameters.QueueName, RequestID: e.RequestID,
			Key: e.UserIdentity.AccessKeyID,
		})
	}
	if r.key != nil && made != 1 && (made > 1 || !r.auditTrailCut) {
		r.reportViolation(string(linearizability.Unrecorded),
			"the access key of the clients was made once, and "+strconv.Itoa(made)+
				" records say so")
	}
	return nil
}

// checkAuditTrail compares the audit trail with the clients' history.
func (r *run) checkAuditTrail() {
	if r.auditTrail == nil {
		return
	}
	key := ""
	if r.key != nil {
		key = r.key().ID
	}
	history := slices.Clone(r.result.History)
	kept := r.trailKeptSince(history)
	for i := range history {
		// Its record may be younger than the trail, or older. A repeated creation has that of the first.
		if op := &history[i]; op.Return > r.auditTrailAt || op.Call < kept ||
			r.auditTrailCut && op.Kind == linearizability.CreateQueue {
			history[i].Outcome = linearizability.Unknown
		}
	}
	r.add(linearizability.Trail(r.auditTrail, history, key), linearizability.TrailRules()...)
}

// trailKeptSince returns a time since which the trail must have the records of all requests.
func (r *run) trailKeptSince(history []linearizability.Operation) int64 {
	if !r.auditTrailCut {
		return 0
	}
	for _, record := range r.auditTrail {
		for i := range history {
			if op := &history[i]; op.RequestID != "" && op.RequestID == record.RequestID {
				return op.Return
			}
		}
	}
	return r.auditTrailAt
}

// add adds the verdict about some rules to the result.
func (r *run) add(verdict linearizability.Verdict, rules ...linearizability.Rule) {
	for _, rule := range rules {
		r.checked[string(rule)] += verdict.Checked[rule]
	}
	for _, v := range verdict.Violations {
		r.result.Violations = append(r.result.Violations, outcome.Violation{Rule: string(v.Rule), Text: v.Text,
			Operations: v.Operations})
	}
}
