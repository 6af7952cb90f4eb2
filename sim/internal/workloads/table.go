package workloads

import (
	"chasqui/sim/internal/checkers"
	"chasqui/sim/internal/harness"
	"chasqui/sim/internal/registry"
	"chasqui/sim/internal/workloads/backup"
	"chasqui/sim/internal/workloads/identity"
	"chasqui/sim/internal/workloads/liveness"
	"chasqui/sim/internal/workloads/loss"
	"chasqui/sim/internal/workloads/shortage"
	"chasqui/sim/internal/workloads/sleep"
	"chasqui/sim/internal/workloads/views"
)

// All returns the workloads and checkers of a run. Each phase calls them in this order, so a change of the order
// changes the runs of all seeds. A row names all other workloads that its workload uses.
//
// A run with a guest has no sessions, because a guest records only its own requests.
func All(b harness.Base, guest bool) []harness.Workload {
	var (
		applied   = &checkers.Applied{Base: b.Own()}
		balancing = &checkers.Balancing{Base: b.Own()}
		live      = &liveness.Liveness{Base: b.Own(), Applied: applied, Balancing: balancing}
		sessions  = &identity.Sessions{Base: b.Own(), NoRole: guest}
		access    = &identity.Access{Base: b.Own(), Sessions: sessions}
		backups   = &backup.Backups{Base: b.Own(), Access: access, Applied: applied,
			LaterRules: []string{sleep.RuleDeadlines, sleep.RuleReleased, loss.RuleLossBounded, loss.RuleLossOvercome}}
	)
	// The named workloads come first: their checks then have the clients' key, and their finales a whole cluster.
	return append(namedIn(b),
		newTransit(b.Own()),
		&checkers.Sends{Base: b.Own()},
		&checkers.Canary{Base: b.Own()},
		&backup.Export{Base: b.Own()},
		&checkers.EventRate{Base: b.Own()},
		&identity.Thief{Base: b.Own()},

		// Each finale leaves the cluster to the next.
		&backup.Schedule{Base: b.Own()},
		&Calm{Base: b.Own()},
		live,
		&checkers.Tiebreaker{Base: b.Own()},
		&shortage.Shortage{Base: b.Own(), Heal: live.Heal, AwaitReplicas: live.AwaitReplicas},
		backups,
		&Renewal{Base: b.Own(), backups: backups},
		&sleep.Sleeps{Base: b.Own(), Sessions: sessions},
		&loss.Losses{Base: b.Own()},

		balancing,
		&checkers.Levels{Base: b.Own()},
		&checkers.Growth{Base: b.Own()},
		&checkers.MetadataHosts{Base: b.Own()},
		&checkers.Placement{Base: b.Own()},
		&checkers.Ready{Base: b.Own()},
		&AdminTask{Base: b.Own(), sessions: sessions},
		applied,
		&checkers.Trail{Base: b.Own()},
		&checkers.Usage{Base: b.Own()},
		&checkers.Consumers{Base: b.Own()},
		&checkers.Past{Base: b.Own()},
		&checkers.Pairs{Base: b.Own()},
		&views.Views{Base: b.Own()},
		access, // its Check disables the clients' key
		sessions,

		&checkers.Metrics{Base: b.Own()},
		&Status{Base: b.Own(), access: access},
		&MayStop{Base: b.Own()},
		&VIPTask{Base: b.Own()},
	)
}

// named has a method for each workload that Scenario.Workloads can name. The rows are in sim/scenario/features.go.
type named struct{}

func namedIn(b harness.Base) (all []harness.Workload) {
	for _, name := range b.Scenario.Workloads {
		all = append(all, registry.Find[func(harness.Base) harness.Workload](named{}, name)(b.Own()))
	}
	return all
}
