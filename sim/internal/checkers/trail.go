package checkers

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"time"

	"chasqui/linearizability"
	"chasqui/sim/internal/cluster"
	"chasqui/sim/internal/harness"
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

// Trail compares the audit trail with the history.
type Trail struct {
	harness.Base
	records []linearizability.Recorded // nil if no client could read it
	cut     bool                       // its oldest records are gone
	readAt  int64                      // when it was read
}

// Check reads the audit trail, if there is a machine for operators and the clients are done.
func (c *Trail) Check() error {
	operator := c.Cluster.LastOperator()
	if operator == nil || !c.Clients.Drained() {
		return nil
	}
	// The same machine may still be busy with the removal of a host.
	idle := func() bool { return !c.Cluster.OperatorBusy }
	if err := c.Await(cluster.RuleCommand, 2*cluster.RemovePatience, idle, func() string {
		return "an operator's change of hosts or slots does not finish"
	}); err != nil {
		return err
	}
	var events []auditEvent
	read := false
	c.readAt = c.Tick()
	c.Operator.Go("audit", func() {
		for !read {
			end := operator.Run(c.Operator, []string{"audit", "--output=json"}, 0)
			var trail struct{ Records []auditEvent }
			if at := strings.Index(end.Said, "{\n"); end.Code == cluster.ExitStopped && at >= 0 {
				if err := json.NewDecoder(strings.NewReader(end.Said[at:])).Decode(&trail); err != nil {
					c.World.Fail(err)
					return
				}
				events, read = trail.Records, true
				return
			}
			c.Operator.Sleep(trailRetry)
		}
	})
	if err := c.Await(outcome.RuleAnswer, trailTime, func() bool { return read }, func() string {
		return "the audit trail could not be read for " + trailTime.String()
	}); err != nil || !read {
		return err
	}
	c.cut = c.Cluster.ShortensTrail() && len(events) >= cluster.SmallTrail
	made, unknown := 0, []string{"", workload.TrialQueue} // to the history
	for _, node := range c.Scenario.Workload.Whole().Nodes {
		unknown = append(unknown, node.Name)
	}
	for _, e := range events {
		if e.EventName == "CreateAccessKey" && c.Key != nil && e.RequestParameters.AccessKeyID == c.Key().ID &&
			e.UserIdentity.Type == "Operator" {
			made++
		}
		queue := e.RequestParameters.QueueName
		hasPrefix := slices.ContainsFunc([]string{workload.EpisodePrefix, cluster.DeclaredPrefix, cluster.TakesPrefix},
			func(prefix string) bool { return strings.HasPrefix(queue, prefix) })
		if slices.Contains(unknown, queue) || hasPrefix { // topics name none
			continue
		}
		// The host that rebalances asks a shard as any caller does, and so leaves a record.
		if t := &c.Scenario.Topology; t.Rebalances && t.Shards > 0 && e.UserIdentity.Type == "Service" &&
			(e.EventName == "MigratePartition" || e.EventName == "AddPartition") {
			continue
		}
		number, err := strconv.ParseUint(e.EventID, 10, 64)
		if err != nil {
			return err
		}
		c.records = append(c.records, linearizability.Recorded{
			Number: number, Name: e.EventName, Queue: e.RequestParameters.QueueName, RequestID: e.RequestID,
			Key: e.UserIdentity.AccessKeyID,
		})
	}
	if c.Key != nil && made != 1 && (made > 1 || !c.cut) {
		c.Violate(string(linearizability.Unrecorded),
			"the access key of the clients was created once, but the audit trail has "+strconv.Itoa(made)+
				" records of that")
	}
	return nil
}

// Judge compares the audit trail with the clients' history.
func (c *Trail) Judge() {
	if c.records == nil {
		return
	}
	key := ""
	if c.Key != nil {
		key = c.Key().ID
	}
	history := slices.Clone(c.Result.History)
	kept := c.trailKeptSince(history)
	for i := range history {
		// Its record may be younger than the trail, or older. A repeated creation shares the first record.
		if op := &history[i]; op.Return > c.readAt || op.Call < kept ||
			c.cut && op.Kind == linearizability.CreateQueue {
			history[i].Outcome = linearizability.Unknown
		}
	}
	c.AddVerdict(linearizability.Trail(c.records, history, key), linearizability.TrailRules()...)
}

// trailKeptSince returns a time since which the trail must have the records of all requests.
func (c *Trail) trailKeptSince(history []linearizability.Operation) int64 {
	if !c.cut {
		return 0
	}
	for _, record := range c.records {
		for i := range history {
			if op := &history[i]; op.RequestID != "" && op.RequestID == record.RequestID {
				return op.Return
			}
		}
	}
	return c.readAt
}
