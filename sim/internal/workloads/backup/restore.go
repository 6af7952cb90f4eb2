package backup

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"chasqui/sim/internal/cluster"
	"chasqui/sim/internal/harness"
	"chasqui/sim/internal/kernel"
	"chasqui/sim/outcome"
	"chasqui/sim/scenario"
	"chasqui/sim/workload"
)

// Finale restores a backup on empty disks, and compares its messages with the history.
func (w *Backups) Finale() error {
	// A hunt for other rules saves the time of the restore, and of the finales that would follow it.
	if w.Scenario.BackupEvery > 0 && !w.Scenario.Has(scenario.IncidentKeyring) && !w.Needs(kernel.RuleBackup) &&
		!w.Needs(w.LaterRules...) {
		return harness.ErrEnough
	}
	if w.Scenario.BackupEvery == 0 || !w.Clients.Drained() {
		return nil
	}
	w.Checked[kernel.RuleBackup]++
	if err := w.Await(kernel.RuleBackup, restoredTime, func() bool { return w.backupsDone }, func() string {
		return fmt.Sprintf("no backup has succeeded within %v after the faults", restoredTime)
	}); err != nil || !w.backupsDone {
		return err
	}
	w.backup = w.chooseBackup()
	w.Cluster.Tell(nil, "operator", "all machines get empty disks, and "+w.backup.name+" is restored")
	w.CheckResponses(outcome.RuleAnswer, outcome.RuleSchedule)
	w.Cluster.VerifyJournals()
	w.OriginalGone, w.FromBackup = true, true
	w.Faults.LiftAll() // the new machines have none of the faults that have stayed
	if err := w.restoreIntoUsed(); err != nil {
		return err
	}
	takesOver := w.backup.signed && len(w.Scenario.Workload.Whole().Nodes) > 0
	if takesOver {
		w.Clients.Rewind(time.Duration(w.backup.began), time.Duration(w.backup.ended))
	}
	w.Cluster.ReplaceMachines()
	var found map[string]int
	said, key := "", w.Access.MakeKey(w.Operator)
	w.Operator.Go("restoration", func() {
		signs := w.awaitCluster(key)
		if w.backup.keyed {
			key = w.Key // programs keep their keys
		}
		if takesOver { // a copy has no source, for whose messages new ones would wait
			w.Clients.Reconnect(key, !w.Scenario.Has(scenario.IncidentCopy))
		}
		restoring := true
		w.deleteDuringRestore(signs, &restoring)
		w.restore(takesOver, &said)
		if w.Scenario.Topology.QueueRateFor > 0 { // the backup may have the limit
			w.Cluster.SetQueueRate(w.Operator, 0)
		}
		if restoring = false; takesOver {
			w.Clients.Resume()
		}
		collected := w.collect(signs)
		// A new cluster may begin with the time of a wrong clock.
		if !slices.Contains(w.Scenario.Kinds(), scenario.WallJump) &&
			w.Clients.LostDelay(w.Operator, signs, time.Duration(w.backup.began)) {
			w.Violate(kernel.RuleBackup, "a message with a long delay is missing or visible after the restore")
		}
		found = collected
	})
	done := func() bool { return found != nil && (!takesOver || w.Clients.Arrived()) }
	if err := w.Await(kernel.RuleBackup, restoredTime, done, func() string {
		if found == nil {
			return fmt.Sprintf("the backup could not be restored and read within %v: %s", restoredTime, said)
		}
		missing := w.Clients.Outstanding()
		return fmt.Sprintf("the network is not drained %v after the restore began, and %d messages have not arrived: %+v",
			restoredTime, len(missing), missing[:min(len(missing), 5)]) + w.Clients.Refusals()
	}); err != nil || found == nil {
		return err
	}
	compareCopy(w.Base, w.Recorder.History(), found, &copied{
		rule: kernel.RuleBackup, name: w.backup.name, began: w.backup.began, ended: w.backup.ended, keeps: w.keepsMessages,
		// Around a host that dies, messages without a leader may come back, or have two consumers.
		exact: func(queue string) bool { return !w.Scenario.Workload.Described()[queue].Leaderless },
	})
	err := w.Pass(kernel.SettleTime) // for copies that must not be there
	w.CheckResponses(kernel.RuleBackup, kernel.RuleBackup)
	return err
}

// awaitCluster waits until the new cluster answers, and returns its access key, or nil if it needs none.
func (w *Backups) awaitCluster(key func() *workload.Key) (signs *workload.Key) {
	for ; ; w.Operator.Sleep(cluster.RetryPause) {
		if key != nil {
			if signs = key(); signs == nil {
				continue
			}
		}
		if _, err := workload.Call(w.Operator, "await", cluster.Endpoint, signs, "ListQueues", struct{}{}, 0); err == nil {
			return signs
		}
	}
}

// restore restores the backup, and does what the manual says about each incident. said gets the last output of each
// attempt.
func (w *Backups) restore(takesOver bool, said *string) {
	random, patience := w.World.Stream("restoration"), time.Duration(0)
	var late time.Duration
	if random.Float64() < distantChance {
		late = time.Duration(random.Int64N(int64(distantMax)))
	}
	for _, m := range w.Cluster.Servers() {
		w.World.Congest(w.Cluster.BackupOperator().Member.Host, m.Host, late)
	}
	if random.Float64() < interruptedChance {
		patience = time.Duration(1 + random.Int64N(int64(interruptedWithin+restoreRequests*late)))
	}
	passive, again := !takesOver || w.Scenario.Has(scenario.IncidentCopy), false
	until := func(code int, flags ...string) {
		w.Clients.SetPassive(passive)
		for {
			if again {
				w.Operator.Sleep(restorePause)
			}
			command := append([]string{"restore", w.backup.name, "--early", fmt.Sprintf("--take-over=%t", !passive),
				fmt.Sprintf("--again=%t", again), "--control=" + cluster.RPCs(&w.Scenario.Topology, scenario.RoleFrontend)},
				flags...)
			end := w.runLossy(w.Operator, random, command, patience)
			if *said, again, patience = cluster.LastLine(end.Said), true, 0; end.Exited && end.Code == code {
				return
			}
		}
	}
	if w.Scenario.Has(scenario.IncidentDamage) {
		accepts, repair := w.Scenario.Has(scenario.IncidentLoss), w.damageBackup(random)
		w.Clients.Damaged(accepts)
		w.checkBackup(cluster.ExitIncomplete)
		if until(cluster.ExitIncomplete); accepts {
			until(cluster.ExitIncomplete, "--accept-loss")
		}
		repair()
	}
	if w.Scenario.Views {
		w.checkBackup(cluster.ExitStopped)
	}
	if until(cluster.ExitStopped); passive && takesOver {
		w.Operator.Sleep(restorePause) // in which the copy must do nothing
		passive = false
		until(cluster.ExitStopped)
	}
	w.Clients.SetPassive(false)
}

// deleteDuringRestore has an operator who makes mistakes delete a queue as soon as the restore has made it. The
// restore must go on with the others.
func (w *Backups) deleteDuringRestore(key *workload.Key, restoring *bool) {
	queues := w.Scenario.Workload.Queues
	at := slices.IndexFunc(queues, func(q workload.Queue) bool { return q.Exempt })
	if !w.Scenario.Mistakes || at < 0 {
		return
	}
	w.Operator.Go("deletion", func() {
		for request := map[string]string{"QueueUrl": "/000000000000/" + queues[at].Name}; *restoring; {
			if _, err := workload.Call(w.Operator, "deletion", cluster.Endpoint, key, "DeleteQueue", request, 0); err == nil {
				w.Cluster.Tell(nil, "operator", queues[at].Name+" is deleted")
				return
			}
			w.Operator.Sleep(lossyStep)
		}
	})
}

// checkBackup has the operator read the backup without the cluster. The command must foresee how the restore ends,
// and find all queues.
func (w *Backups) checkBackup(code int) {
	command := []string{"restore", w.backup.name, "--check", "--output=json"}
	if w.Scenario.Topology.Protected && w.backup.signed && w.Scenario.AdminTask != scenario.TaskKeyring {
		w.Cluster.Put(w.Cluster.BackupOperator().Member.Files, cluster.KeyringName,
			map[string][]byte{cluster.KeyringName: w.Cluster.Files.Keyring()})
		command = append(command, "--signed-with=/data/"+cluster.KeyringName)
	}
	end := w.Cluster.BackupOperator().Run(w.Operator, command, 0)
	var found struct{ Queues int }
	_, text, _ := strings.Cut("\n"+end.Said, "\n{\n")
	err := json.NewDecoder(strings.NewReader("{" + text)).Decode(&found)
	least := len(slices.DeleteFunc(slices.Clone(w.Scenario.Workload.Queues), func(q workload.Queue) bool {
		return !w.keepsMessages(q.Name)
	}))
	if w.Checked[kernel.RuleBackup]++; end.Code != code || err != nil || found.Queues < least {
		w.Violate(kernel.RuleBackup, fmt.Sprintf("a check of %s should find at least %d queues, and exit with code %d. "+
			"It exits with %d: %s", w.backup.name, least, code, end.Code, cluster.Excerpt(end.Said)))
	}
}

// damageBackup changes a byte in a file with messages, or adds one. It returns a function that brings a good copy.
func (w *Backups) damageBackup(random *rand.Rand) (repair func()) {
	files, names := w.Cluster.BackupOperator().Member.Files, []string(nil)
	manifest, err := files.Get(w.backup.name + "/manifest.json")
	var listed struct{ Slots, Logs []struct{ Name string } }
	if err = errors.Join(err, json.Unmarshal(manifest, &listed)); err != nil {
		w.World.Fail(fmt.Errorf("read the manifest of %s: %w", w.backup.name, err))
		return func() {}
	}
	for _, file := range slices.Concat(listed.Slots, listed.Logs) {
		names = append(names, w.backup.name+"/"+file.Name)
	}
	name := names[random.IntN(len(names))]
	good, err := files.Get(name)
	if err != nil {
		w.World.Fail(fmt.Errorf("read %s: %w", name, err))
	}
	bad := slices.Clone(good)
	if at := random.IntN(len(bad) + 1); at < len(bad) {
		bad[at] ^= 1 << random.IntN(8)
	} else {
		bad = append(bad, 1)
	}
	w.Cluster.Tell(nil, "operator", name+" is damaged")
	w.Cluster.Put(files, name, map[string][]byte{name: bad})
	return func() { w.Cluster.Put(files, name, map[string][]byte{name: good}) }
}

// collect counts the messages that come from the queues of the history, by their ids, and checks the order of FIFO
// queues. The backup may have a queue as it was during a pause.
func (w *Backups) collect(signs *workload.Key) map[string]int {
	found, names := map[string]int{}, []string(nil)
	for i := range w.Scenario.Workload.Queues {
		switch q := &w.Scenario.Workload.Queues[i]; {
		case !w.keepsMessages(q.Name):
		case q.Leaderless: // the first receive may still move a message to the dead-letter queue
			names = slices.Insert(names, 0, q.Name)
		default:
			names = append(names, q.Name)
		}
	}
	w.Operator.Sleep(delayMax)
	for _, name := range names {
		pauses := func(k workload.Keeper) bool { return k.Queue == name && k.Pause > 0 }
		resume := map[string]any{"QueueUrl": "/000000000000/" + name, "Attributes": map[string]any{"ChasquiPaused": "false"}}
		for paused := slices.ContainsFunc(w.Scenario.Workload.Keepers, pauses); paused; w.Operator.Sleep(cluster.RetryPause) {
			_, err := workload.Call(w.Operator, "resume/"+name, cluster.Endpoint, signs, "SetQueueAttributes", resume, 0)
			paused = err != nil
		}
		got := w.collectQueue(signs, name)
		for _, id := range got.Deleted {
			found[id]++
		}
		w.checkSendOrder(name, got.Groups)
	}
	for _, s := range w.Sequences {
		if int64(s.CreatedAt) < w.backup.began {
			w.checkSequence(s, w.collectQueue(signs, s.Queue).Groups)
		}
	}
	return found
}

func (w *Backups) collectQueue(signs *workload.Key, name string) workload.Collected {
	for {
		if got, ok := workload.Collect(w.Operator, cluster.Endpoint, signs, name); ok {
			return got
		}
	}
}
