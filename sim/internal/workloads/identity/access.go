// Package identity has the workloads that test authentication and permissions: access keys, sessions of a role, and a
// stolen host key.
package identity

import (
	"fmt"
	"time"

	"chasqui/sim/internal/cluster"
	"chasqui/sim/internal/harness"
	"chasqui/sim/outcome"
	"chasqui/sim/scenario"
	"chasqui/sim/workload"
)

// StatusTries is how often a disabled key is used for a while, until the status must name it.
const StatusTries = 3

// Access makes the clients' access key and their limits, and disables the key in the end.
type Access struct {
	harness.Base
	Sessions *Sessions
	// Throttles says that a limit of queues is set, and will be lifted.
	Throttles bool
	// OnDisabled are called on a thread of the operator after a client has used the disabled key.
	OnDisabled []func()
}

// Setup completes the cluster, and gives the clients their key.
func (w *Access) Setup() error {
	w.Key = w.MakeKey(w.Operator)
	return nil
}

// MakeKey has an administrator add the cells and virtual IPs, and create the clients' access key. The returned function
// gives the key once it exists. The function is nil if clients need no key.
func (w *Access) MakeKey(env workload.Env) func() *workload.Key {
	w.Cluster.AddCells(env)
	if !w.Scenario.Topology.Protected {
		env.Go("vips", func() { w.Cluster.AddVIPs(env) })
		return nil
	}
	var key *workload.Key
	env.Go("key", func() {
		w.Cluster.AddVIPs(env)
		if key = w.Cluster.CreateKey(env, 24*time.Hour); key == nil {
			return
		}
		env.Sleep(cluster.RetryPause)
		w.limitQueues(env)
		if w.Scenario.AdminTask != scenario.TaskKeyring { // which ends sessions
			w.Sessions.makeRole(env)
		}
	})
	return func() *workload.Key { return key }
}

// limitQueues has an administrator set Topology.QueueRate, and lift the limit when its time is over.
func (w *Access) limitQueues(env workload.Env) {
	t := &w.Scenario.Topology
	if t.QueueRate == 0 {
		return
	}
	w.Throttles = t.QueueRateFor > 0
	if w.Cluster.SetQueueRate(env, t.QueueRate); !w.Throttles {
		return
	}
	w.Go(cluster.RuleCommand, "queue-rate", func() {
		for end := env.Now() + t.QueueRateFor; env.Now() < end && !w.Healed; {
			env.Sleep(cluster.RetryPause)
		}
		w.Cluster.SetQueueRate(env, 0)
		w.Throttles = false
	})
}

// RevokedTime is how long a disabled key may still be accepted.
const RevokedTime = 10 * time.Second

// revocationTime bounds the check of the revocations, besides the time in which each frontend fetches the key of the
// issuer. A minute of it is for the commands.
const revocationTime = (2+StatusTries)*RevokedTime + time.Minute

// UseDisabledKey keeps using the key for RevokedTime, like a program that was not told of the change.
func (w *Access) UseDisabledKey() {
	for end := w.Operator.Now() + RevokedTime; w.Operator.Now() < end; w.Operator.Sleep(cluster.RetryPause) {
		workload.Accepts(w.Operator, cluster.Endpoint, w.Key())
	}
}

// Check revokes the role's sessions and disables the clients' access key. The service must then refuse both.
func (w *Access) Check() error {
	if w.Key == nil || !w.Clients.Drained() {
		return nil
	}
	limit := revocationTime + time.Duration(len(w.Cluster.OfRole(scenario.RoleFrontend)))*fetchedWithin
	w.Checked[cluster.RuleCommand]++
	return w.Do(cluster.RuleCommand, "revoke", limit, func() {
		w.Sessions.revokeSessions()
		for w.Cluster.Admin().Run(w.Operator, []string{"key", "disable", w.Key().ID}, 0).Code != cluster.ExitStopped {
			w.Operator.Sleep(cluster.RetryPause)
		}
		w.UseDisabledKey()
		if workload.Accepts(w.Operator, cluster.Endpoint, w.Key()) {
			w.Violate(outcome.RuleAnswer,
				fmt.Sprintf("a request with an access key succeeded %v after the key was disabled", RevokedTime))
		}
		for _, check := range w.OnDisabled {
			check()
		}
	}, nil)
}
