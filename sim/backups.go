package sim

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"chasqui/linearizability"
	"chasqui/sim/outcome"
	"chasqui/sim/scenario"
	"chasqui/sim/workload"
	"chasqui/sim/world"
)

// In some runs an operator makes backups while faults happen. At the end of the run all machines get empty disks, and
// one backup is restored on them. Then the queues of the history are emptied and compared with what the clients of the
// first cluster know. The network goes on, as after a take-over, and the ledger judges it as before.
//
// The operator's commands often lose packets, so that their steps reach the hosts at different times. The operator may
// also interrupt the restoration, and repeat it. Scenario.Mishaps has what else happens to the operator.

// ruleBackup: a message that was acknowledged before a backup began, and not deleted before it ended, is there once
// after the restoration. One that was deleted before is not there, and none is there twice.
const ruleBackup = "backed-up-once"

const (
	// backupPatience is how long the operator waits for a backup. Then he kills the command.
	backupPatience = 15 * time.Second
	// backupQuiet is the time before the end of the faults in which no more backups are made, so that the last one has met
	// some.
	backupQuiet = 5 * time.Second
	// outageChance is the share of backups during which consumers and sources are down, from outageLead before. Then
	// queues have backlogs, and fetched messages are in two places.
	outageChance, outageLead = 0.5, 1500 * time.Millisecond
	// distantChance is the share of restorations whose requests are all late, by at most distantMax. A restoration makes
	// about restoreRequests, one after the other. Without that delay, clients hardly meet a half-restored cluster.
	distantChance, distantMax, restoreRequests = 0.6, 200 * time.Millisecond, 50
	// restorePause is the time between two attempts at a restoration, and restoredTime how long all of it may take.
	restorePause = 2 * time.Second
	restoredTime = 5 * time.Minute
	// delayMost is the longest delay that producers draw. Delays go on after a restoration.
	delayMost = 8 * time.Second
	// interruptedChance is the share of restorations whose first command is killed, after at most interruptedWithin
	// and the delay of its requests.
	interruptedChance = 0.5
	interruptedWithin = 2 * time.Second
	// lossyChance is the share of commands that lose packets during their first lossyTime. In each lossyStep, the packets
	// to a share of the hosts (lateChance) are then late by up to lateMax.
	lossyChance, lateChance = 0.7, 0.3
	lossyTime, lossyStep    = 2 * time.Second, 50 * time.Millisecond
	lateMax                 = time.Second
)

// savedBackup is a backup, and when it was made.
type savedBackup struct {
	name         string
	began, ended int64
	// signed is false if no frontend has answered. Such a backup cannot take over.
	signed bool
	// keyed says that the clients' access key is valid in it, if they need one.
	keyed bool
}

// backupOperator returns the console of the operator who makes backups. It is the last one but for that of the access
// key.
func (r *run) backupOperator() *console {
	at := len(r.consoles) - 1
	if r.scenario.Topology.HasAdministrator() {
		at--
	}
	return r.consoles[at]
}

// makeBackups makes one backup after the other during the faults, until one has succeeded.
func (r *run) makeBackups(env workload.Env) {
	if r.scenario.BackupEvery == 0 {
		return
	}
	random := r.world.Stream("backups")
	env.Go("backups", func() {
		for !r.workload.Created() && !r.workload.Drained() { // collect reads all queues
			env.Sleep(keyRetry)
		}
		for n := 1; env.Now() < r.scenario.FaultyPhase-backupQuiet || len(r.backups) == 0; n++ {
			env.Sleep(max(0, r.scenario.BackupEvery-outageLead))
			r.workload.SetOutage(random.Float64() < outageChance)
			env.Sleep(min(r.scenario.BackupEvery, outageLead))
			run := r.runLossy
			if r.scenario.Has(scenario.MishapStall) {
				r.prepareStall(env, random)
				run = r.runStalled
			}
			next := savedBackup{name: fmt.Sprintf("backup-%d", n), began: int64(env.Now()),
				keyed: r.key == nil || r.key() != nil}
			end := run(env, random, []string{"backup", next.name}, backupPatience)
			r.workload.SetOutage(false)
			if end.Exited && (end.Code == exitStopped || end.Code == exitIncomplete) {
				next.ended, next.signed = int64(env.Now()), !strings.Contains(end.Said, "not signed")
				next.keyed = next.keyed && !r.workload.Drained()
				r.backups = append(r.backups, next)
			}
		}
		r.backupsDone = true
	})
}

// runLossy runs a command of the operator who makes backups. The command may lose packets at first.
func (r *run) runLossy(env workload.Env, random *rand.Rand, command []string, patience time.Duration) workload.Ending {
	c, until := r.backupOperator(), env.Now()+lossyTime
	var step func()
	step = func() {
		lossy := r.world.Now() < until
		for _, m := range r.servers() {
			late := time.Duration(0)
			if lossy && random.Float64() < lateChance {
				late = time.Duration(random.Int64N(int64(lateMax)))
			}
			r.world.Lag(c.member.host, m.host, late)
		}
		if lossy {
			r.world.After(lossyStep, step)
		}
	}
	if random.Float64() < lossyChance {
		r.world.After(0, step)
	}
	end := c.Run(env, command, patience)
	until = 0
	return end
}

// chooseBackup returns the backup to restore. A run has time for one restoration, so it takes the backup with the most
// messages of the network to judge, and the most migrations. Of equal ones it takes the latest.
func (r *run) chooseBackup() *savedBackup {
	chosen, most := &r.backups[len(r.backups)-1], -1
	for i := range r.backups {
		b := &r.backups[i]
		count := (1 + r.workload.UnderWay(time.Duration(b.began), time.Duration(b.ended))) * (1 + r.migrationsDuring(b))
		if b.signed && b.keyed && count >= most {
			chosen, most = b, count
		}
	}
	return chosen
}

// checkBackupRestores restores a backup on empty disks, and looks what is there.
func (r *run) checkBackupRestores() error {
	if r.scenario.BackupEvery == 0 || !r.workload.Drained() {
		return nil
	}
	r.checked[ruleBackup]++
	if err := r.world.Run(r.world.Now()+restoredTime, func() bool { return r.backupsDone }); err != nil {
		return err
	}
	if !r.backupsDone {
		r.reportViolation(ruleBackup, fmt.Sprintf("no backup has succeeded within %v after the faults", restoredTime))
		return nil
	}
	r.backup = r.chooseBackup()
	r.addTimelineEvent(nil, "operator", "all machines get empty disks, and "+r.backup.name+" is restored")
	r.checkResponses(outcome.RuleAnswer, outcome.RuleSchedule)
	r.verifyJournals()
	r.restored = true
	r.liftAll() // the new machines have none of the faults that have stayed
	if err := r.restoreIntoUsed(); err != nil {
		return err
	}
	takesOver := r.backup.signed && len(r.scenario.Workload.Whole().Nodes) > 0
	if takesOver {
		r.workload.Rewind(time.Duration(r.backup.began), time.Duration(r.backup.ended))
	}
	r.replaceMachines()
	var found map[string]int
	said, key := "", r.makeKey(r.operator)
	r.operator.Go("restoration", func() {
		signs := r.awaitCluster(key)
		if r.backup.keyed {
			key = r.key // programs keep their keys
		}
		if takesOver { // a copy has no source, for whose messages new ones would wait
			r.workload.Reconnect(key, !r.scenario.Has(scenario.MishapCopy))
		}
		restoring := true
		r.deleteDuringRestore(signs, &restoring)
		r.restore(takesOver, &said)
		if r.scenario.Topology.QueueRateFor > 0 { // the backup may have the limit
			r.setQueueRate(r.operator, 0)
		}
		if restoring = false; takesOver {
			r.workload.Resume()
		}
		collected := r.collect(signs)
		// A new cluster may begin with the time of a wrong clock.
		if !slices.Contains(r.scenario.Kinds(), scenario.WallJump) &&
			r.workload.LostDelay(r.operator, signs, time.Duration(r.backup.began)) {
			r.reportViolation(ruleBackup, "a message with a long delay is gone or visible after the restoration")
		}
		found = collected
	})
	done := func() bool { return found != nil && (!takesOver || r.workload.Arrived()) }
	if err := r.world.Run(r.world.Now()+restoredTime, done); err != nil {
		return err
	}
	switch missing := r.workload.Outstanding(); {
	case found == nil:
		r.reportViolation(ruleBackup, fmt.Sprintf("the backup could not be restored and read within %v: %s", restoredTime,
			said))
		return nil
	case !done():
		r.reportViolation(ruleBackup,
			fmt.Sprintf("the network is not drained %v after the restoration began, and %d messages "+
				"have not arrived: %+v", restoredTime, len(missing), missing[:min(len(missing), 5)])+r.workload.Refusals())
	}
	r.compareCopy(r.recorder.History(), found, &copied{
		rule: ruleBackup, name: r.backup.name, began: r.backup.began, ended: r.backup.ended, keeps: r.custody,
		// Around a host that dies, messages without a leader may come back, or have two consumers.
		exact: func(queue string) bool { return !r.scenario.Workload.Described()[queue].Leaderless },
	})
	err := r.world.Run(r.world.Now()+settleTime, nil) // for copies that must not be there
	r.checkResponses(ruleBackup, ruleBackup)
	return err
}

// replaceMachines restarts all machines with empty disks, and with the later of two versions.
func (r *run) replaceMachines() {
	for _, m := range r.servers() {
		m.host.Crash(world.CrashPower)
		if m.disk != nil {
			r.wipe(m)
		}
		m.rejoin, m.invited, m.removing, m.presence, m.other = false, false, false, present, r.otherIsLater()
		m.token, m.harm, m.image = "", unharmed, nil
		if m.spec.Spare {
			m.presence = spare
		}
		r.bootAfter(m, 0)
	}
	for _, m := range r.members {
		r.remove(m, knownName) // with the hosts that have replaced others in the lost cluster
	}
	r.publishFrontends()
}

// awaitCluster waits until the new cluster answers, and returns its access key, or nil if it needs none.
func (r *run) awaitCluster(key func() *workload.Key) (signs *workload.Key) {
	for ; ; r.operator.Sleep(keyRetry) {
		if key != nil {
			if signs = key(); signs == nil {
				continue
			}
		}
		if _, err := workload.Call(r.operator, "await", endpoint, signs, "ListQueues", struct{}{}, 0); err == nil {
			return signs
		}
	}
}

// restore restores the backup, and does what the manual says about each mishap. said gets the last words of each
// attempt.
func (r *run) restore(takesOver bool, said *string) {
	random, patience := r.world.Stream("restoration"), time.Duration(0)
	var late time.Duration
	if random.Float64() < distantChance {
		late = time.Duration(random.Int64N(int64(distantMax)))
	}
	for _, m := range r.servers() {
		r.world.Congest(r.backupOperator().member.host, m.host, late)
	}
	if random.Float64() < interruptedChance {
		patience = time.Duration(1 + random.Int64N(int64(interruptedWithin+restoreRequests*late)))
	}
	passive, again := !takesOver || r.scenario.Has(scenario.MishapCopy), false
	until := func(code int, flags ...string) {
		r.workload.SetPassive(passive)
		for {
			if again {
				r.operator.Sleep(restorePause)
			}
			command := append([]string{"restore", r.backup.name, "--early", fmt.Sprintf("--take-over=%t", !passive),
				fmt.Sprintf("--again=%t", again), "--control=" + rpcs(&r.scenario.Topology, scenario.RoleFrontend)}, flags...)
			end := r.runLossy(r.operator, random, command, patience)
			if *said, again, patience = lastLine(end.Said), true, 0; end.Exited && end.Code == code {
				return
			}
		}
	}
	if r.scenario.Has(scenario.MishapDamage) {
		accepts, repair := r.scenario.Has(scenario.MishapLoss), r.damageBackup(random)
		r.workload.Damaged(accepts)
		r.checkBackup(exitIncomplete)
		if until(exitIncomplete); accepts {
			until(exitIncomplete, "--accept-loss")
		}
		repair()
	}
	if r.scenario.Views {
		r.checkBackup(exitStopped)
	}
	if until(exitStopped); passive && takesOver {
		r.operator.Sleep(restorePause) // in which the copy must do nothing
		passive = false
		until(exitStopped)
	}
	r.workload.SetPassive(false)
}

// deleteDuringRestore has an operator who makes mistakes delete a queue as soon as the restoration has made it. The
// restoration must go on with the others.
func (r *run) deleteDuringRestore(key *workload.Key, restoring *bool) {
	queues := r.scenario.Workload.Queues
	at := slices.IndexFunc(queues, func(q workload.Queue) bool { return q.Exempt })
	if !r.scenario.Mistakes || at < 0 {
		return
	}
	r.operator.Go("deletion", func() {
		for request := map[string]string{"QueueUrl": "/000000000000/" + queues[at].Name}; *restoring; {
			if _, err := workload.Call(r.operator, "deletion", endpoint, key, "DeleteQueue", request, 0); err == nil {
				r.addTimelineEvent(nil, "operator", queues[at].Name+" is deleted")
				return
			}
			r.operator.Sleep(lossyStep)
		}
	})
}

// checkBackup has the operator read the backup without the cluster. The command must foresee how the restoration ends,
// and find all queues.
func (r *run) checkBackup(code int) {
	command := []string{"restore", r.backup.name, "--check", "--output=json"}
	if r.scenario.Topology.Protected && r.backup.signed && r.scenario.Errand != scenario.ErrandKeyring {
		r.put(r.backupOperator().member.files, keyringName, map[string][]byte{keyringName: r.keyring()})
		command = append(command, "--signed-with=/data/"+keyringName)
	}
	end := r.backupOperator().Run(r.operator, command, 0)
	var found struct{ Queues int }
	_, text, _ := strings.Cut("\n"+end.Said, "\n{\n")
	err := json.NewDecoder(strings.NewReader("{" + text)).Decode(&found)
	least := len(slices.DeleteFunc(slices.Clone(r.scenario.Workload.Queues), func(q workload.Queue) bool {
		return !r.custody(q.Name)
	}))
	if r.checked[ruleBackup]++; end.Code != code || err != nil || found.Queues < least {
		r.reportViolation(ruleBackup, fmt.Sprintf("a check of %s should find %d queues or more, and end with code %d. It "+
			"ends with %d: %s", r.backup.name, least, code, end.Code, excerpt(end.Said)))
	}
}

// damageBackup changes a byte in a file with messages, or adds one. It returns a function that brings a good copy.
func (r *run) damageBackup(random *rand.Rand) (repair func()) {
	files, names := r.backupOperator().member.files, []string(nil)
	manifest, err := files.Get(r.backup.name + "/manifest.json")
	var listed struct{ Slots, Logs []struct{ Name string } }
	if err = errors.Join(err, json.Unmarshal(manifest, &listed)); err != nil {
		r.world.Fail(fmt.Errorf("read the manifest of %s: %w", r.backup.name, err))
		return func() {}
	}
	for _, file := range slices.Concat(listed.Slots, listed.Logs) {
		names = append(names, r.backup.name+"/"+file.Name)
	}
	name := names[random.IntN(len(names))]
	good, err := files.Get(name)
	if err != nil {
		r.world.Fail(fmt.Errorf("read %s: %w", name, err))
	}
	bad := slices.Clone(good)
	if at := random.IntN(len(bad) + 1); at < len(bad) {
		bad[at] ^= 1 << random.IntN(8)
	} else {
		bad = append(bad, 1)
	}
	r.addTimelineEvent(nil, "operator", name+" is damaged")
	r.put(files, name, map[string][]byte{name: bad})
	return func() { r.put(files, name, map[string][]byte{name: good}) }
}

// collect counts the messages that come from the queues of the history, by their ids. The backup may have a queue
// as it was during a pause.
func (r *run) collect(signs *workload.Key) map[string]int {
	found, names := map[string]int{}, []string(nil)
	for i := range r.scenario.Workload.Queues {
		switch q := &r.scenario.Workload.Queues[i]; {
		case !r.custody(q.Name):
		case q.Leaderless: // the first receive may still move a message to the dead-letter queue
			names = slices.Insert(names, 0, q.Name)
		default:
			names = append(names, q.Name)
		}
	}
	r.operator.Sleep(delayMost)
	for _, name := range names {
		pauses := func(k workload.Keeper) bool { return k.Queue == name && k.Pause > 0 }
		resume := map[string]any{"QueueUrl": "/000000000000/" + name, "Attributes": map[string]any{"ChasquiPaused": "false"}}
		for paused := slices.ContainsFunc(r.scenario.Workload.Keepers, pauses); paused; r.operator.Sleep(keyRetry) {
			_, err := workload.Call(r.operator, "resume/"+name, endpoint, signs, "SetQueueAttributes", resume, 0)
			paused = err != nil
		}
		for done := false; !done; {
			var ids []string
			ids, done = workload.Collect(r.operator, endpoint, signs, name)
			for _, id := range ids {
				found[id]++
			}
		}
	}
	return found
}

// custody reports whether a queue and all to which its messages move keep what they have until it is deleted. A
// backup does not have a deleted queue that an administrator restores later.
func (r *run) custody(name string) bool { return r.custodyWith(name, r.scenario.KeepsLeaderless) }

func (r *run) custodyWith(name string, keepsLeaderless func(queue string) bool) bool {
	queues := r.scenario.Workload.Described()
	seen := []string{name}
	for i := 0; i < len(seen); i++ {
		q := queues[seen[i]]
		if q.Undrained || q.Restored || q.Leaderless && !keepsLeaderless(seen[i]) || q.Delivery ==
			linearizability.DeliveredAtMostOnce {
			return false
		}
		for _, next := range append(slices.Clone(q.MovesTo), q.DeadLetter) {
			if next != "" && !slices.Contains(seen, next) {
				seen = append(seen, next)
			}
		}
	}
	return true
}

// copied describes a backup or an export, and when it was made.
type copied struct {
	rule, name   string
	began, ended int64
	// keeps reports whether it has all messages of a queue, and exact whether it has none twice and none that was deleted.
	keeps, exact func(queue string) bool
}

// compareCopy compares the messages that were found in a copy, by their ids, with the clients' history.
func (r *run) compareCopy(history []linearizability.Operation, found map[string]int, c *copied) {
	deleted := map[string]int64{} // when a delete that may have had an effect began
	gone := map[string]int64{}    // when one was acknowledged
	for i := range history {
		op := &history[i]
		if op.Kind == linearizability.Delete && op.Outcome != linearizability.Failed {
			if first, ok := deleted[op.MessageID]; !ok || op.Call < first {
				deleted[op.MessageID] = op.Call
			}
			if op.Outcome == linearizability.OK {
				gone[op.MessageID] = op.Return
			}
		}
	}
	for i := range history { // who gets a message after its delete had an old handle
		for _, m := range history[i].Messages {
			if at, ok := gone[m.MessageID]; ok && history[i].Return > at {
				delete(gone, m.MessageID)
			}
		}
	}
	for i := range history {
		op := &history[i]
		if op.Kind != linearizability.Send || op.Outcome != linearizability.OK || !c.keeps(op.Queue) {
			continue
		}
		strict := c.exact(op.Queue)
		at, mayBeDeleted := deleted[op.MessageID]
		left, isGone := gone[op.MessageID]
		r.checked[c.rule]++
		switch n := found[op.MessageID]; {
		case n > 1 && strict:
			r.reportViolation(c.rule, fmt.Sprintf("message %s of %s is %d times in %s", op.MessageID, op.Queue, n, c.name))
		case n == 0 && op.Return < c.began && (!mayBeDeleted || at > c.ended):
			r.reportViolation(c.rule,
				fmt.Sprintf("message %s of %s was there from before %s began until after it ended, and is not in it", op.MessageID,
					op.Queue, c.name))
		case n == 1 && isGone && left < c.began && strict:
			r.reportViolation(c.rule, fmt.Sprintf("message %s of %s was deleted before %s began, and is in it", op.MessageID,
				op.Queue, c.name))
		}
	}
}
