// Package backup has the workloads that copy a cluster's messages, as a backup or an export, and compare the copy with
// the history.
package backup

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"chasqui/sim/internal/checkers"
	"chasqui/sim/internal/cluster"
	"chasqui/sim/internal/harness"
	"chasqui/sim/internal/workloads/identity"
	"chasqui/sim/scenario"
	"chasqui/sim/workload"
)

// In some runs an operator makes backups while faults happen. At the end of the run all machines get empty disks, and
// one backup is restored on them. Then the queues of the history are emptied and compared with what the clients of the
// first cluster know. The network goes on, as after a take-over, and the ledger judges it as before.
//
// The operator's commands often lose packets, so that their steps reach the hosts at different times. The operator may
// also interrupt the restore, and repeat it. Scenario.Incidents has what else happens to the operator.

const (
	// backupPatience is how long the operator waits for a backup. Then the command is killed.
	backupPatience = 15 * time.Second
	// backupQuiet is the time before the end of the faults in which no more backups are made, so that the last one has met
	// some.
	backupQuiet = 5 * time.Second
	// outageChance is the share of backups during which consumers and sources are down, from outageLead before. Then
	// queues have backlogs, and fetched messages are in two places.
	outageChance, outageLead = 0.5, 1500 * time.Millisecond
	// distantChance is the share of restores whose requests are all late, by at most distantMax. A restore makes
	// about restoreRequests, one after the other. Without that delay, clients hardly meet a half-restored cluster.
	distantChance, distantMax, restoreRequests = 0.6, 200 * time.Millisecond, 50
	// restorePause is the time between two attempts at a restore, and restoredTime how long all of it may take.
	restorePause = 2 * time.Second
	restoredTime = 5 * time.Minute
	// delayMax is the longest delay that producers draw. Delays go on after a restore.
	delayMax = 8 * time.Second
	// interruptedChance is the share of restores whose first command is killed, after at most interruptedWithin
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

// Backups makes backups under faults, and restores one on empty disks in the end.
type Backups struct {
	harness.Base
	Access  *identity.Access
	Applied *checkers.Applied
	// LaterRules are the rules of the finales that use the restored cluster.
	LaterRules []string

	backups     []savedBackup // the successful backups
	backupsDone bool          // no more backups are made
	backup      *savedBackup  // the backup to restore
}

// Start makes one backup after the other during the faults, until one has succeeded.
func (w *Backups) Start() {
	if w.Scenario.BackupEvery == 0 {
		return
	}
	env, random := w.Operator, w.World.Stream("backups")
	env.Go("backups", func() {
		for !w.Clients.Created() && !w.Clients.Drained() { // collect reads all queues
			env.Sleep(cluster.RetryPause)
		}
		for n := 1; env.Now() < w.Scenario.FaultyPhase-backupQuiet || len(w.backups) == 0; n++ {
			env.Sleep(max(0, w.Scenario.BackupEvery-outageLead))
			w.Clients.SetOutage(random.Float64() < outageChance)
			env.Sleep(min(w.Scenario.BackupEvery, outageLead))
			run := w.runLossy
			if w.Scenario.Has(scenario.IncidentStall) {
				w.prepareStall(env, random)
				run = w.runStalled
			}
			next := savedBackup{name: fmt.Sprintf("backup-%d", n), began: int64(env.Now()),
				keyed: w.Key == nil || w.Key() != nil}
			w.BackingUp = true
			end := run(env, random, []string{"backup", next.name}, backupPatience)
			w.BackingUp = false
			w.Clients.SetOutage(false)
			if end.Exited && (end.Code == cluster.ExitStopped || end.Code == cluster.ExitIncomplete) {
				next.ended, next.signed = int64(env.Now()), !strings.Contains(end.Said, "not signed")
				next.keyed = next.keyed && !w.Clients.Drained()
				w.backups = append(w.backups, next)
			}
		}
		w.backupsDone = true
	})
}

// runLossy runs a command of the operator who makes backups. The command may lose packets at first.
func (w *Backups) runLossy(env workload.Env, random *rand.Rand, command []string,
	patience time.Duration) workload.Ending {
	c, until := w.Cluster.BackupOperator(), env.Now()+lossyTime
	var step func()
	step = func() {
		lossy := w.World.Now() < until
		for _, m := range w.Cluster.Servers() {
			late := time.Duration(0)
			if lossy && random.Float64() < lateChance {
				late = time.Duration(random.Int64N(int64(lateMax)))
			}
			w.World.Lag(c.Member.Host, m.Host, late)
		}
		if lossy {
			w.World.After(lossyStep, step)
		}
	}
	if random.Float64() < lossyChance {
		w.World.After(0, step)
	}
	end := c.Run(env, command, patience)
	until = 0
	return end
}

// chooseBackup returns the backup to restore. A run has time for one restore, so it takes the backup with the most
// messages of the network to judge, the most migrations, and the most unfinished moves. The latest backup wins a tie.
func (w *Backups) chooseBackup() *savedBackup {
	chosen, most := &w.backups[len(w.backups)-1], -1
	for i := range w.backups {
		b := &w.backups[i]
		count := (1 + w.Clients.UnderWay(time.Duration(b.began), time.Duration(b.ended))) * (1 + w.migrationsDuring(b))
		count *= 1 + movesWeight*w.partitionsWithMoves(b)
		if b.signed && b.keyed && count >= most {
			chosen, most = b, count
		}
	}
	return chosen
}

// movesWeight lets unfinished moves outweigh the other measures of chooseBackup, because few backups have any.
const movesWeight = 10

// partitionsWithMoves counts the partitions that a backup has captured in the middle of a series of moves.
func (w *Backups) partitionsWithMoves(b *savedBackup) int {
	text, err := w.Cluster.BackupOperator().Member.Files.Get(b.name + "/manifest.json")
	var manifest struct{ Arrived []struct{} }
	err = errors.Join(err, json.Unmarshal(text, &manifest))
	if err != nil {
		w.World.Fail(fmt.Errorf("read the manifest of %s: %w", b.name, err))
	}
	return len(manifest.Arrived)
}

// Signed reports whether the restored backup is signed, so that the new cluster could take over.
func (w *Backups) Signed() bool { return w.backup.signed }
