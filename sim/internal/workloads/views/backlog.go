package views

import (
	"slices"
	"time"

	"chasqui/sim/internal/cluster"
	"chasqui/sim/scenario"
	"chasqui/sim/workload"
)

const (
	backlogQueue = "peeked-backlog"
	// The backlog has so many messages of backlogBytes more than fit into memory. It must fit into one peek.
	backlogExcess, backlogBytes = 20, 1000
	// spillTime is enough for a healthy slot to move the backlog to disk.
	spillTime = time.Second
)

// Finale demands that a peek shows all messages of a backlog on disk. It needs a cluster without faults, in which no
// partition migrates.
func (w *Views) Finale() error {
	s := w.Scenario
	isQuiet := !s.Topology.Migrates() && !s.MovesHosts() && !s.HasEnding() && len(w.Faults.Active) == 0 &&
		w.Cluster.Ailment() == "" && w.Clients.Drained()
	if slices.ContainsFunc(w.Cluster.Present(scenario.RoleFrontend), w.Cluster.Versions.RunsRelease) {
		return nil // the command needs upgraded frontends, and says so
	}
	if !s.Views || !s.Topology.SpillsEarly() || !isQuiet || w.Cluster.LastOperator() == nil || !w.Needs(ruleViews) {
		return nil
	}
	return w.Do(ruleViews, "peeked-backlog", time.Minute, w.peekAtBacklog, nil)
}

func (w *Views) peekAtBacklog() {
	missing := w.sendBacklog()
	w.Operator.Sleep(spillTime)
	var shown struct{ Messages []peeked }
	for v := (*view)(nil); v == nil || !v.complete; w.Operator.Sleep(cluster.RetryPause) {
		v = w.look(backlogQueue, w.peekCommand(backlogQueue), "{", &shown)
	}
	for _, m := range shown.Messages {
		if len(m.Body) < backlogBytes && !m.Locked {
			w.reportView("a peek at a backlog on disk shows message " + m.ID + " without its body")
		}
		missing = slices.DeleteFunc(missing, func(id string) bool { return id == m.ID })
	}
	if len(missing) > 0 {
		w.reportView("a peek at a backlog on disk lacks message " + missing[0] + ", which no client has received")
	}
}

// sendBacklog fills a new queue, and returns the IDs of its messages.
func (w *Views) sendBacklog() (ids []string) {
	t := &w.Scenario.Topology
	var key *workload.Key
	if t.Protected {
		key = w.Cluster.CreateKey(w.Operator, time.Hour)
	}
	frontends := w.Cluster.Present(scenario.RoleFrontend)
	address := frontends[len(frontends)-1].Spec.HTTP()
	client := workload.NewProbe(w.Operator, backlogQueue, cluster.Endpoint, address, key)
	defer client.Close()
	for client.Create(backlogQueue) != nil {
		w.Operator.Sleep(cluster.RetryPause)
	}
	for len(ids) < min(t.OpenMessages, peekedMax/2)+backlogExcess {
		if id, err := client.SendBytes(backlogQueue, backlogBytes); err == nil {
			ids = append(ids, id)
		} else {
			w.Operator.Sleep(cluster.RetryPause)
		}
	}
	return ids
}
