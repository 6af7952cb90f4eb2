package sim

import (
	"fmt"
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
// the last backup is restored on them. Then the queues of the history are emptied and compared with what the clients
// of the first cluster know. The network goes on, as after a take-over, and the ledger judges it as before.

// ruleBackup: a message that was acknowledged before a backup began, and not deleted before it ended, is there once
// after the restoration. One that was deleted before is not there, and none is there twice.
const ruleBackup = "backed-up-once"

const (
	// backupPatience is how long the operator waits for a backup. Then he kills the command.
	backupPatience = 15 * time.Second
	// backupQuiet is the time before the end of the faults in which no more backups are made, so that the last one has met
	// some.
	backupQuiet = 5 * time.Second
	// restorePause is the time between two attempts at a restoration, and restoredTime how long all of it may take.
	restorePause = 2 * time.Second
	restoredTime = 5 * time.Minute
	// delayMost is the longest delay that producers draw. Delays go on after a restoration.
	delayMost = 8 * time.Second
)

// savedBackup is a backup, and when it was made.
type savedBackup struct {
	name         string
	began, ended int64
	// signed is false if no frontend has answered. Such a backup cannot take over.
	signed bool
}

// backupOperator returns the console of the operator who makes backups. It is the last one but for that of the access
// key.
func (r *run) backupOperator() *console {
	at := len(r.consoles) - 1
	if t := &r.scenario.Topology; t.Protected || t.Secured || t.VIPs > 0 {
		at--
	}
	return r.consoles[at]
}

// makeBackups makes one backup after the other during the faults, until one has succeeded.
func (r *run) makeBackups(env workload.Env) {
	if r.scenario.BackupEvery == 0 {
		return
	}
	env.Go("backups", func() {
		for n := 1; env.Now() < r.scenario.FaultyPhase-backupQuiet || r.lastBackup == nil; n++ {
			env.Sleep(r.scenario.BackupEvery)
			next := savedBackup{name: fmt.Sprintf("backup-%d", n), began: int64(env.Now())}
			end := r.backupOperator().Run(env, []string{"backup", next.name}, backupPatience)
			if end.Exited && (end.Code == exitStopped || end.Code == exitIncomplete) {
				next.ended, next.signed = int64(env.Now()), !strings.Contains(end.Said, "not signed")
				r.lastBackup = &next
			}
		}
		r.backupsDone = true
	})
}

// checkBackupRestores restores the last backup on empty disks, and looks what is there.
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
	r.addTimelineEvent(nil, "operator", "all machines get empty disks, and "+r.lastBackup.name+" is restored")
	r.checkResponses(outcome.RuleAnswer, outcome.RuleSchedule)
	r.verifyJournals()
	r.restored = true
	for len(r.active) > 0 { // the new machines have none of the faults that have stayed
		r.lift(r.active[0])
	}
	takesOver := r.lastBackup.signed && len(r.scenario.Workload.Whole().Nodes) > 0
	if takesOver {
		r.workload.Rewind(time.Duration(r.lastBackup.began), time.Duration(r.lastBackup.ended))
	}
	for _, m := range r.servers() {
		m.host.Crash(world.CrashPower)
		if m.disk != nil {
			r.wipe(m)
		}
		m.rejoin, m.removing, m.presence = false, false, present
		if m.spec.Spare {
			m.presence = spare
		}
		r.bootAfter(m, 0)
	}
	var found map[string]int
	said, key := "", r.makeKey(r.operator)
	r.operator.Go("restoration", func() {
		r.restore(takesOver, &said)
		if takesOver {
			r.workload.Resume(key)
		}
		found = r.collect(key)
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
				"have not arrived: %+v", restoredTime, len(missing), missing[:min(len(missing), 5)]))
	}
	r.compareBackup(r.recorder.History(), found)
	err := r.world.Run(r.world.Now()+settleTime, nil) // for copies that must not be there
	r.checkResponses(ruleBackup, ruleBackup)
	return err
}

// restore restores the backup. said gets the last words of each attempt.
func (r *run) restore(takesOver bool, said *string) {
	command := []string{"restore", r.lastBackup.name, "--early", fmt.Sprintf("--take-over=%t", takesOver),
		"--control=" + rpcs(&r.scenario.Topology, scenario.RoleFrontend)}
	for ; ; command = append(command[:5:5], "--again") {
		end := r.backupOperator().Run(r.operator, command, 0)
		if *said = lastLine(end.Said); end.Code == exitStopped {
			return
		}
		r.operator.Sleep(restorePause)
	}
}

// collect counts the messages that come from the queues of the history, by their ids. The backup may have a queue
// as it was during a pause.
func (r *run) collect(key func() *workload.Key) map[string]int {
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
	var signs *workload.Key
	for key != nil && signs == nil {
		r.operator.Sleep(keyRetry)
		signs = key()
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
func (r *run) custody(name string) bool {
	queues := r.scenario.Workload.Described()
	seen := []string{name}
	for i := 0; i < len(seen); i++ {
		q := queues[seen[i]]
		if q.Undrained || q.Restored || q.Leaderless && !r.scenario.KeepsLeaderless(seen[i]) || q.Delivery ==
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

// compareBackup compares the messages that were restored with the clients' history.
func (r *run) compareBackup(history []linearizability.Operation, found map[string]int) {
	queues := r.scenario.Workload.Described()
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
		if op.Kind != linearizability.Send || op.Outcome != linearizability.OK || !r.custody(op.Queue) {
			continue
		}
		strict := !queues[op.Queue].Leaderless // around a host that dies, the others may come back, or have two consumers
		at, mayBeDeleted := deleted[op.MessageID]
		left, isGone := gone[op.MessageID]
		r.checked[ruleBackup]++
		switch n := found[op.MessageID]; {
		case n > 1 && strict:
			r.reportViolation(ruleBackup, fmt.Sprintf("message %s of %s is there %d times after the restoration",
				op.MessageID, op.Queue, n))
		case n == 0 && op.Return < r.lastBackup.began && (!mayBeDeleted || at > r.lastBackup.ended):
			r.reportViolation(ruleBackup,
				fmt.Sprintf("message %s of %s was there from before %s began until after it ended, and is not in it", op.MessageID,
					op.Queue, r.lastBackup.name))
		case n == 1 && isGone && left < r.lastBackup.began && strict:
			r.reportViolation(ruleBackup, fmt.Sprintf("message %s of %s was deleted before %s began, and is in it", op.MessageID,
				op.Queue, r.lastBackup.name))
		}
	}
}
