package backup

import (
	"math/rand/v2"
	"strings"
	"time"

	"chasqui/linearizability"
	"chasqui/sim/workload"
)

// A backup pauses all slots, captures them, lets them resume, and reads the catalog. All that takes milliseconds, and
// so does the way of a message from one slot to another. With scenario.IncidentStall both take much longer, so they
// meet.

const (
	// stallMax is the longest time for which a link of the operator stalls. A longer one makes the backup start again.
	stallMax = 4 * time.Second
	// stalledChance is the share of links that stall.
	stalledChance = 0.6
	// The frontends' requests to backends are late by up to congestionMax, from congestionLead before a backup until the
	// slots have paused.
	congestionMax, congestionLead = 400 * time.Millisecond, time.Second
)

// prepareStall lets messages pile up between their queues before a backup.
func (w *Backups) prepareStall(env workload.Env, random *rand.Rand) {
	if late := time.Duration(random.Int64N(int64(congestionMax))); !w.Healed {
		w.Cluster.Congest(late)
		w.Cluster.Disturb(congestionLead)
		env.Sleep(congestionLead)
	}
}

// runStalled makes a backup. The operator's links stall when all slots have paused, and perhaps at another step.
func (w *Backups) runStalled(env workload.Env, random *rand.Rand, command []string,
	patience time.Duration) workload.Ending {
	defer w.Cluster.BeginDisturbance()()
	slots := map[string]bool{}
	for i := range w.Applied.Entries {
		slots[w.Applied.Entries[i].Group] = true
	}
	c, step := w.Cluster.BackupOperator(), 0
	other := []int{0, len(slots) + 1, len(slots) + 1, 1 + random.IntN(1+2*len(slots))}[random.IntN(4)]
	w.Applied.OnEntry = func(entry *linearizability.Applied) {
		if !strings.Contains(entry.Commands, "withhold/") { // with which a slot pauses or resumes
			return
		}
		if step++; step != len(slots) && step != other {
			return
		}
		w.Cluster.Congest(0)
		for _, m := range w.Cluster.Servers() {
			if random.Float64() < stalledChance {
				w.World.After(0, func() { w.World.Clog(c.Member.Host, m.Host) })
				w.World.After(time.Duration(1+random.Int64N(int64(stallMax))), func() { w.World.Unclog(c.Member.Host, m.Host) })
			}
		}
	}
	defer func() { w.Applied.OnEntry = nil }()
	defer w.Cluster.Congest(0)
	return c.Run(env, command, patience)
}

// migrationsDuring counts the log entries with steps of migrations that were applied while a backup was made.
func (w *Backups) migrationsDuring(b *savedBackup) (count int) {
	for i := range w.Applied.Entries {
		if e := &w.Applied.Entries[i]; e.Seen > b.began && e.Seen < b.ended && strings.Contains(e.Commands, "migrate/") {
			count++
		}
	}
	return count
}
