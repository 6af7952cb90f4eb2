package sim

import (
	"math/rand/v2"
	"strings"
	"time"

	"chasqui/sim/scenario"
	"chasqui/sim/workload"
)

// A backup pauses all slots, captures them, lets them resume, and reads the catalog. All that takes milliseconds, and
// so does the way of a message from one slot to another. With scenario.MishapStall both take much longer, so they meet.

const (
	// stallMax is the longest time for which a link of the operator stalls. A longer one makes the backup start again.
	stallMax = 4 * time.Second
	// stalledChance is the share of links that stall.
	stalledChance = 0.6
	// The frontends' requests to backends are late by up to congestionMax, from congestionLead before a backup until the
	// slots have paused.
	congestionMax, congestionLead = 400 * time.Millisecond, time.Second
)

// congest delays the frontends' requests to backends, or ends that if late is 0.
func (r *run) congest(late time.Duration) {
	for _, from := range r.ofRole(scenario.RoleFrontend) {
		for _, to := range r.ofRole(scenario.RoleBackend) {
			r.world.Congest(from.host, to.host, late)
		}
	}
}

// prepareStall lets messages pile up between their queues before a backup.
func (r *run) prepareStall(env workload.Env, random *rand.Rand) {
	if late := time.Duration(random.Int64N(int64(congestionMax))); !r.healed {
		r.congest(late)
		env.Sleep(congestionLead)
	}
}

// runStalled makes a backup. The operator's links stall when all slots have paused, and perhaps at another step.
func (r *run) runStalled(env workload.Env, random *rand.Rand, command []string,
	patience time.Duration) workload.Ending {
	slots := map[string]bool{}
	for i := range r.entries {
		slots[r.entries[i].Group] = true
	}
	c, step := r.backupOperator(), 0
	other := []int{0, len(slots) + 1, len(slots) + 1, 1 + random.IntN(1+2*len(slots))}[random.IntN(4)]
	r.backupStep = func() {
		if step++; step != len(slots) && step != other {
			return
		}
		r.congest(0)
		for _, m := range r.servers() {
			if random.Float64() < stalledChance {
				r.world.After(0, func() { r.world.Clog(c.member.host, m.host) })
				r.world.After(time.Duration(1+random.Int64N(int64(stallMax))), func() { r.world.Unclog(c.member.host, m.host) })
			}
		}
	}
	defer func() { r.backupStep = nil }()
	defer r.congest(0)
	return c.Run(env, command, patience)
}

// migrationsDuring counts the log entries with steps of migrations that were applied while a backup was made.
func (r *run) migrationsDuring(b *savedBackup) (count int) {
	for i := range r.entries {
		if e := &r.entries[i]; e.Seen > b.began && e.Seen < b.ended && strings.Contains(e.Commands, "migrate/") {
			count++
		}
	}
	return count
}
