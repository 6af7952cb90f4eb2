package workloads

import (
	"fmt"
	"time"

	"chasqui/sim/internal/cluster"
	"chasqui/sim/internal/harness"
	"chasqui/sim/internal/workloads/backup"
	"chasqui/sim/outcome"
	"chasqui/sim/scenario"
	"chasqui/sim/workload"
	"chasqui/sim/world"
)

// Some runs end with the loss of the keyring, while messages are under way. The operator follows the manual, and the
// ledger judges the messages that are sent afterwards.

const (
	// renewalTime bounds all of it. A purge may have to wait for a minute, and so may a source and a push.
	renewalTime = 4 * time.Minute
	// pushesBroken is how long the new messages wait until pushes get their secrets again.
	pushesBroken = 2 * time.Second
)

// Renewal loses the keyring, and has the operator renew it.
type Renewal struct {
	harness.Base
	backups *backup.Backups
}

// Finale loses the keyring, renews it, and waits until the network has drained once more.
func (w *Renewal) Finale() error {
	if !w.Scenario.Has(scenario.IncidentKeyring) || !w.Clients.Drained() || len(w.Result.Violations) > 0 {
		return nil
	}
	switch {
	case !w.FromBackup:
		if err := w.Cluster.Versions.CompleteUpgrade(); err != nil { // releases have known bugs in the renewal
			return err
		}
		w.CheckResponses(outcome.RuleAnswer, outcome.RuleSchedule)
		w.Cluster.VerifyJournals()
		w.OriginalGone = true
	case !w.backups.Signed():
		w.FailPreparation(outcome.RuleDrains, "the restored cluster has no network whose keyring could be lost",
			"no frontend responded during the backup")
		return nil
	default:
		w.Clients.Stop() // the consumers of the restored cluster
	}
	waits := "the start of the renewal"
	w.Operator.Go("renewal", func() { w.renewKeyring(&waits) })
	done := func() bool { return waits == "" && w.Clients.Arrived() }
	w.Checked[outcome.RuleDrains]++
	if err := w.Await(outcome.RuleDrains, renewalTime, done, func() string {
		missing := w.Clients.Outstanding()
		return fmt.Sprintf("the network does not work again after the loss of the keyring. The operator waits for %q, "+
			"and %d messages have not arrived: %+v", waits, len(missing), missing[:min(len(missing), 5)]) + w.Clients.Refusals()
	}); err != nil {
		return err
	}
	for _, text := range append(w.Clients.Violations(), w.Clients.Misscheduled()...) {
		if !w.Reported(text) {
			w.ViolateAlways(outcome.RuleAnswer, text)
		}
	}
	return nil
}

// renewKeyring is the operator. waits says what the operator waits for, and is "" in the end.
func (w *Renewal) renewKeyring(waits *string) {
	await := func(what string, busy func() bool) {
		for *waits = what; busy(); {
			w.Operator.Sleep(time.Millisecond)
		}
	}
	newKey := func() func() *workload.Key {
		*waits = "an access key"
		key := w.Cluster.CreateKey(w.Operator, 24*time.Hour)
		return func() *workload.Key { return key }
	}
	await("the end of the clients", func() bool { return w.Clients.Running() > 0 })
	key := newKey()
	for _, topics := range []bool{false, true} { // a topic keeps a message only for a moment
		w.Clients.SendDoomed(key, topics)
		await("the last sends", w.Clients.Busy)
	}
	w.Cluster.Tell(nil, "operator", "the keyring is lost, and the frontends get another")
	w.World.After(0, func() {
		for _, m := range w.Cluster.OfRole(scenario.RoleFrontend) {
			m.Host.Crash(world.CrashKill)
		}
		w.Cluster.Files.GiveKeyring(w.Cluster.Files.DrawKeyring(cluster.NextKeyring))
	})
	command := []string{"keyring", "renew", "/data/" + cluster.KeyringName, "--accept-loss",
		"--control=" + cluster.RPCs(&w.Scenario.Topology, scenario.RoleFrontend)}
	for renewed := false; !renewed; {
		w.Operator.Sleep(2 * cluster.RestartAfter)
		end := w.Cluster.Admin().Run(w.Operator, command, 0)
		*waits, renewed = "keyring renew: "+cluster.LastLine(end.Said), cluster.Succeeded(end)
		w.Cluster.RemoveAsAdvised(w.Cluster.Admin(), end)
	}
	w.Clients.Repair(newKey())
	await("new secrets, schedules and purges", w.Clients.Busy)
	w.Clients.SendAgain()
	await("sends with the new keyring", w.Clients.Busy)
	w.Operator.Sleep(pushesBroken)
	w.Clients.RepairPushes()
	w.Clients.Resume()
	*waits = ""
}
