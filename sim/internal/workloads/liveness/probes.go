package liveness

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"chasqui/sim/internal/cluster"
	"chasqui/sim/outcome"
	"chasqui/sim/witness"
	"chasqui/sim/workload"
)

const (
	// busyPause and lowPause are the times between two rounds of a probe: during the first faults or after a failure, and
	// under the staying faults. A round writes three entries.
	busyPause, lowPause = 400 * time.Millisecond, 5 * time.Second
	// queuesPerSlot bounds how many queues are made until each slot has one. The slots of a closed cell get none.
	queuesPerSlot = 6
)

// probe is a client that uses one raft group through one frontend.
type probe struct {
	frontend, group string
	// servedAt is the end of the first round that has succeeded, and failedAt the end of the latest round that has
	// failed.
	servedAt, failedAt time.Duration
	failure            error
	end                time.Duration // no round begins after it
	ended              bool
}

// prepare makes the access key, and a queue for the catalog and for each slot.
func (l *Liveness) prepare() error {
	until := l.Operator.Now() + preparedWithin
	if l.Scenario.Topology.Protected {
		l.key = l.Cluster.CreateKey(l.Operator, time.Hour)
	}
	frontends := l.frontends()
	client := workload.NewProbe(l.Operator, "prepare", cluster.Endpoint, frontends[0].Spec.HTTP(), l.key)
	defer client.Close()
	slots := slices.DeleteFunc(slices.Sorted(maps.Keys(l.groups)), func(group string) bool { return !isSlot(group) })
	l.queues = map[string]string{witness.CatalogGroup: "probe-0"}
	for made, most := 0, queuesPerSlot*len(slots); made == 0 || len(slots) > 0 && made < most; {
		queue := fmt.Sprint("probe-", made)
		switch slot, err := l.makeQueue(client, queue); {
		case err == nil:
			l.queues[slot], slots = queue, slices.DeleteFunc(slots, func(s string) bool { return s == slot })
			made++
		case l.Operator.Now() > until:
			return fmt.Errorf("no fault is left, and after %v a new queue does not work: %w", preparedWithin, err)
		default:
			l.Operator.Sleep(busyPause)
		}
	}
	if len(slots) > 0 {
		l.Cluster.Tell(nil, "operator", "no new queue is placed in "+strings.Join(slots, ", "))
		l.Excuse(outcome.UnusedSlot, l.Operator.Now(), outcome.Never, false)
	}
	return nil
}

// makeQueue returns the slot that has stored the first message of a new queue.
func (l *Liveness) makeQueue(client *workload.Probe, queue string) (slot string, err error) {
	if err := client.Create(queue); err != nil {
		return "", err
	}
	known := len(l.Applied.Entries)
	id, err := client.UseSlot(queue)
	if err != nil {
		return "", err
	}
	for _, entry := range l.Applied.Entries[known:] {
		if strings.Contains(entry.Commands, "id="+strings.ReplaceAll(id, "-", "")) {
			return entry.Group, nil
		}
	}
	return "", fmt.Errorf("no slot has applied the send of message %s", id)
}

// startProbes starts a probe for each frontend and queue.
func (l *Liveness) startProbes(frontends []*cluster.Member, pause, end time.Duration) (probes []*probe) {
	for _, m := range frontends {
		for _, group := range slices.Sorted(maps.Keys(l.queues)) {
			p := &probe{frontend: m.Spec.Name, group: group, end: end}
			probes = append(probes, p)
			l.Operator.Go("probe", func() {
				client := workload.NewProbe(l.Operator, group, cluster.Endpoint, m.Spec.HTTP(), l.key)
				defer client.Close()
				for l.Operator.Now() < p.end {
					wait := pause
					err := l.use(client, group)
					if err != nil && stayingFaults(l.plan.Staying).hitAll(l.groups[group]) {
						// The rule needs healthy hosts. On slow disks a commit takes over a second, and a request that
						// needs several may pass its deadline. A retry, as SDKs make it, must still succeed.
						failed := l.Operator.Now()
						err = l.use(client, group)
						l.Excuse(outcome.SlowDisks, failed, l.Operator.Now(), err == nil)
					}
					if err != nil {
						p.failedAt, p.failure, wait = l.Operator.Now(), err, busyPause
					} else if p.servedAt == 0 {
						p.servedAt = l.Operator.Now()
					}
					l.Operator.Sleep(min(wait, p.end-l.Operator.Now()))
				}
				p.ended = true
			})
		}
	}
	return probes
}

// use is one round of a probe.
func (l *Liveness) use(client *workload.Probe, group string) error {
	if !isSlot(group) {
		return client.UseCatalog(l.queues[group])
	}
	_, err := client.UseSlot(l.queues[group])
	return err
}

// verdict says how the frontend has broken the rule, or is "". The core has been healthy since the time began.
func (p *probe) verdict(began time.Duration) string {
	switch served, failed := p.servedAt-began, p.failedAt-began; {
	case p.servedAt == 0:
		return fmt.Sprintf("%s never serves %s: %v", p.frontend, p.group, p.failure)
	case failed > servesWithin:
		return fmt.Sprintf("%s fails for %s after %v: %v", p.frontend, p.group, failed.Round(time.Millisecond), p.failure)
	case served > servesWithin:
		return fmt.Sprintf("%s serves %s only after %v", p.frontend, p.group, served.Round(time.Millisecond))
	}
	return ""
}
