package loss

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"chasqui/sim/internal/cluster"
	"chasqui/sim/scenario"
	"chasqui/sim/witness"
	"chasqui/sim/world"
)

// loseCatalog gives two metadata hosts empty disks, and starts all three without --rejoin. Nothing may be lost that
// the third host has, and the status must say that more may be lost.
func (l *loss) loseCatalog() {
	l.fillQueues(1 + l.random.IntN(2))
	hosts := l.Cluster.Present(scenario.RoleMetadata)
	l.random.Shuffle(len(hosts), func(i, j int) { hosts[i], hosts[j] = hosts[j], hosts[i] })
	// An earlier fault may have damaged a disk in a way that shows only at the next start. Such a host cannot be the only
	// survivor.
	if intact := slices.IndexFunc(hosts, isIntact); intact >= 0 && !isIntact(hosts[2]) {
		hosts[2], hosts[intact] = hosts[intact], hosts[2]
	}
	kept := l.awaitCatalog(hosts[2])
	goOn := l.loseUnderLoad(nil, func() {
		l.inflict("is stopped", hosts[2:], func(m *cluster.Member) {
			m.Presence = cluster.Removed
			m.Host.Crash(world.CrashKill)
		})
		l.inflict("loses its disk", hosts[:2], func(m *cluster.Member) {
			l.switchOff(m)
			l.Cluster.Wipe(m)
			m.Rejoin = false
		})
	})
	l.Cluster.Witness.Forget(witness.CatalogGroup, kept) // the hosts keep writing entries of their own
	for _, m := range slices.Backward(hosts) {
		l.Operator.Sleep(l.upTo(time.Second))
		l.inflict("is started", []*cluster.Member{m}, l.switchOn)
	}
	goOn()
	l.drain()
	rewound := cluster.Finding{Code: "catalog-rewound"}
	l.before.Problems = append(l.before.Problems, rewound)
	for ; ; l.Operator.Sleep(statusInterval) {
		status, _ := l.look()
		if slices.ContainsFunc(status.Problems, func(f cluster.Finding) bool { return f.Code == rewound.Code }) {
			return
		}
		l.waits = "a status that says " + rewound.Code
	}
}

func isIntact(m *cluster.Member) bool { return m.Harm != cluster.Damaged }

// awaitCatalog waits until a metadata host has all entries that the catalog has now, and returns the last one's index.
func (l *loss) awaitCatalog(m *cluster.Member) (index uint64) {
	if l.Scenario.Topology.Shards > 0 {
		l.Operator.Sleep(shardsCatchUp)
	}
	for has := uint64(0); has == 0 || has < index; l.Operator.Sleep(time.Second) { // which lets its disk store them
		status, _ := l.look()
		latest := uint64(0)
		for _, host := range status.Metadata {
			if latest = max(latest, host.LastIndex); host.ID == m.Spec.Name {
				has = host.LastIndex
			}
		}
		index = cmp.Or(index, latest)
		l.waits = fmt.Sprintf("entry %d of the catalog on %s", index, m.Spec.Name)
	}
	return index
}

// loseMetadataHost loses the machine of a metadata host, and another one takes its place (docs/cluster.md). The new
// host is ready before it votes. In the end the catalog works without one more of the founders. Nothing may be lost.
func (l *loss) loseMetadataHost() {
	l.fillQueues(1)
	founders, joins := l.Cluster.Present(scenario.RoleMetadata), l.spareMetadataHost()
	l.random.Shuffle(len(founders), func(i, j int) { founders[i], founders[j] = founders[j], founders[i] })
	goOn := l.loseUnderLoad(nil, func() { l.inflict("is lost", founders[:1], l.switchOff) })
	l.join(joins, "takes the place of "+founders[0].Spec.Name)
	goOn()
	for l.waits = "the readiness of " + joins.Spec.Name; ; l.Operator.Sleep(time.Second) {
		if _, err := l.Cluster.AskAdmin(joins, "/readyz"); err == nil {
			break
		}
	}
	l.crashSoon(lossPause)
	l.until("host", "remove", founders[0].Spec.Name, "--wait="+cluster.RemovePatience.String())
	l.Cluster.PublishFrontends()
	l.inflict("is down", founders[1:2], l.switchOff)
	l.client.CheckSettings()
	l.inflict("is back", founders[1:2], l.switchOn)
	l.drain()
}
