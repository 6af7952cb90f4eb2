package workloads

import (
	"fmt"
	"time"

	"chasqui/sim/internal/cluster"
	"chasqui/sim/internal/harness"
	"chasqui/sim/outcome"
	"chasqui/sim/scenario"
	"chasqui/sim/workload"
)

// Some runs end with troubles between a healthy cluster and the application. They must not cost a message an attempt:
// see workload/calm.go.

const (
	// portlessTime is how long the frontends have no free ports for connections to the application.
	portlessTime = 4 * time.Second
	// pollPause is the time after which a frontend has asked a source again, or has seen its new key.
	pollPause = 1500 * time.Millisecond
	// calmTime bounds all of it. A source and a push may wait for a minute.
	calmTime = 3 * time.Minute
)

// Calm checks that troubles outside of a healthy cluster cost no message an attempt.
type Calm struct{ harness.Base }

// Finale sends messages while the frontends lack ports, and again after the keys of the sources have changed.
func (w *Calm) Finale() error {
	if !w.Scenario.Has(scenario.IncidentCalm) || !w.Clients.Drained() || len(w.Result.Violations) > 0 {
		return nil
	}
	if err := w.Cluster.Versions.CompleteUpgrade(); err != nil { // so that no host restarts later
		return err
	}
	w.Checked[outcome.RuleDrains]++
	return w.Do(outcome.RuleDrains, "calm", calmTime, func() {
		w.AwaitClients()
		var key func() *workload.Key
		if w.Scenario.Topology.Protected {
			key = cluster.FixedKey(w.Cluster.CreateKey(w.Operator, time.Hour))
		}
		w.Clients.EndPolls()
		w.Operator.Sleep(pollPause)
		w.World.After(0, w.exhaustPorts)
		w.Operator.Sleep(cluster.RetryPause)
		w.Clients.SendCalmly(key)
		w.Operator.Sleep(portlessTime)
		w.AwaitClients()
		w.Clients.EndPolls()
		if w.Clients.ChangeSourceKeys(pollPause) {
			w.AwaitClients()
			w.Operator.Sleep(pollPause)
			w.Clients.SendCalmly(key)
			w.AwaitClients()
			w.Clients.EndPolls()
			w.Clients.SendBacklogs(pollPause)
			w.AwaitClients()
		}
		w.Clients.EndCalm()
	}, func() string {
		return fmt.Sprintf("messages have not arrived within %v, although the frontends "+
			"lacked ports only for %v: %+v", calmTime, portlessTime, w.Clients.Outstanding())
	})
}

// exhaustPorts resets the frontends' connections to the application, and lets new ones fail for portlessTime.
func (w *Calm) exhaustPorts() {
	frontends, application := w.Cluster.OfRole(scenario.RoleFrontend), w.Cluster.OfRole(scenario.RoleApplication)[0].Host
	w.Cluster.Tell(frontends, "phase", "the frontends have no ports for connections to the application")
	w.Cluster.Disturb(portlessTime)
	for _, m := range frontends {
		w.World.ResetConnections(m.Host, application, false)
		w.World.ExhaustPorts(m.Host, application, true)
		w.World.After(portlessTime, func() { w.World.ExhaustPorts(m.Host, application, false) })
	}
}
