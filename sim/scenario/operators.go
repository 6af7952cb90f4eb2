package scenario

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"chasqui/sim/workload"
	"chasqui/sim/world"
)

// The administrative tasks that an operator can have, which are the values of Scenario.AdminTask.
const (
	TaskAccount    = "account"    // an account is imported, disabled, enabled and deleted
	TaskUser       = "user"       // the same for a user, who gets a policy and loses it
	TaskKey        = "key"        // an access key is disabled, enabled and replaced
	TaskRole       = "role"       // a role is made, changed, disabled, enabled and deleted
	TaskKeyring    = "keyring"    // the key of the keyring is replaced
	TaskRewrap     = "rewrap"     // the key service wraps its data keys anew
	TaskPartitions = "partitions" // queues of the network grow and migrate
	TaskVIP        = "vip"        // a virtual IP is removed, and added again
)

// floodChance is the share of floods among the seeds in which one disk is full early.
const floodChance = 0.7

// possibleAdminTasks returns the tasks that fit the cluster.
func (s *Scenario) possibleAdminTasks() (possible []string) {
	t := &s.Topology
	if t.Consoles == 0 {
		return nil
	}
	if t.Protected {
		possible = append(possible, TaskAccount, TaskUser, TaskKey, TaskRole, TaskKeyring)
	}
	if s.Workload.Network.NeedsKey() {
		possible = append(possible, TaskRewrap)
	}
	if len(s.Workload.Network.Nodes) > 0 && t.Cells <= 1 { // the first slots are not always those of an open cell
		possible = append(possible, TaskPartitions)
	}
	if t.VIPs > 0 {
		possible = append(possible, TaskVIP)
	}
	return possible
}

func (s *Scenario) validateAdminTask() error {
	possible := s.possibleAdminTasks()
	if !slices.Contains(possible, s.AdminTask) {
		return fmt.Errorf("scenario: admin_task is %q: in this cluster it must be one of %q", s.AdminTask, possible)
	}
	return nil
}

func (s *Scenario) validateRestarts() error {
	if s.Restarts != RoleBackend && s.Restarts != RoleMetadata || s.Topology.Consoles == 0 {
		return fmt.Errorf("scenario: restarts is %q: must be %s or %s, and needs a console", s.Restarts, RoleBackend,
			RoleMetadata)
	}
	return nil
}

// networkCommands draws what operators do with the sources, webhooks and moves of the network.
func (d *drawer) networkCommands() {
	workload.DrawSources(&d.Workload.Network, world.Stream(d.Seed, "draw/sources"), d.Topology.Shards > 0)
	workload.DrawNewHeaders(&d.Workload.Network, world.Stream(d.Seed, "draw/headers"))
	workload.DrawMove(&d.Workload.Network, world.Stream(d.Seed, "draw/move"), d.FaultyPhase)
	d.Topology.Consoles = max(1, d.consoles())
}

// episodes draws the rare things that a client does on queues of its own.
func (d *drawer) episodes() {
	workload.DrawEpisodes(&d.Workload, d.random, d.disksStay() && !slices.Contains(d.Kinds(), CellRemoved), d.Sleeps > 0)
	if d.BackupEvery > 0 && len(d.Workload.Episodes) > 0 {
		d.Workload.Episodes = append(d.Workload.Episodes, workload.LongDelay)
	}
}

func (d *drawer) queueRate() {
	d.Topology.QueueRate = 2 << d.random.IntN(3)
	d.Topology.QueueRateFor = time.Duration(4+d.random.IntN(12)) * time.Second
}

// flood lets one disk stay full in some runs, while a client sends more than the host has kept room for.
func (d *drawer) flood() {
	at := slices.IndexFunc(d.Faults, func(f Fault) bool {
		return f.Kind == FullDisk && len(f.On) == 1 && !strings.HasPrefix(f.On[0], RoleMetadata) &&
			f.At < d.FaultyPhase/2
	})
	if at >= 0 && d.random.Float64() < floodChance {
		f := &d.Faults[at]
		f.For = d.FaultyPhase - f.At
		d.Workload.Episodes = append(d.Workload.Episodes, workload.Flood)
	}
}
