package scenario

import (
	"fmt"
	"slices"
	"time"

	"chasqui/sim/world"
)

// The permanent losses with which a run can end: see Scenario.Loss.
const (
	LossHosts        = "lost-hosts"         // two of the three hosts of a slot
	LossCell         = "lost-cell"          // all machines of the second cell
	LossCatalog      = "lost-catalog"       // the disks of two of the three metadata hosts
	LossMetadataHost = "lost-metadata-host" // the machine of a metadata host, with its name
	LossBacklog      = "lost-backlog"       // parts of a backlog, at the same bytes on all hosts
)

// lostHosts is how many backend hosts LossHosts takes away.
const lostHosts = 2

// snapshotSoon is the most entries that a run sends to get a snapshot. Until then the log has all messages.
const snapshotSoon = 40

// losses are in the order in which a seed tries them. Each chance is among the seeds that can have the loss.
var losses = []struct {
	name   string
	chance float64
	needs  string
	fits   func(s *Scenario) bool
}{
	{LossCell, 0.55, "two cells that stay", func(s *Scenario) bool {
		return s.Topology.Cells == 2 && !slices.Contains(s.Kinds(), CellRemoved)
	}},
	{LossMetadataHost, 0.7, "topology.secured, and no shards or other replacement", func(s *Scenario) bool {
		return s.Topology.Secured && s.Topology.Shards == 0 && !slices.Contains(s.Kinds(), MetadataReplaced)
	}},
	{LossBacklog, 0.33, fmt.Sprint("topology.open_messages, and snapshot_entries of 1 to ", snapshotSoon),
		func(s *Scenario) bool {
			t := &s.Topology
			return t.OpenMessages > 0 && t.SnapshotEntries > 0 && t.SnapshotEntries <= snapshotSoon
		}},
	{LossHosts, 0.1, "three backend hosts", func(s *Scenario) bool { return s.Topology.Backends >= 3 }},
	{LossCatalog, 0.08, "three metadata hosts that stay", func(s *Scenario) bool {
		return s.Topology.Metadata == 3 && s.Topology.SpareMetadata == 0
	}},
}

// canLose reports whether the run has an operator with all commands for losses.
func (s *Scenario) canLose() bool {
	_, released := ReleaseOf(s.Versions)
	return !released && !s.Topology.Together && s.Topology.Consoles > 0
}

func (s *Scenario) validateLoss() error {
	var known []string
	for _, loss := range losses {
		switch known = append(known, loss.name); {
		case loss.name != s.Loss:
		case !s.canLose() || !loss.fits(s):
			return fmt.Errorf("scenario: the loss %s needs a console, single roles, no release, and %s", s.Loss, loss.needs)
		case s.Loss == LossHosts && s.Topology.Replacements < lostHosts:
			return fmt.Errorf("scenario: the loss %s needs %d topology.replacements", s.Loss, lostHosts)
		case s.Loss == LossMetadataHost && s.Topology.SpareMetadata != 1:
			return fmt.Errorf("scenario: the loss %s needs topology.spare_metadata of 1", s.Loss)
		default:
			return nil
		}
	}
	if s.Loss != "" {
		return fmt.Errorf("scenario: loss is %q: %q are possible", s.Loss, known)
	}
	return nil
}

// endsWith returns what is special about a short run that ends with a loss.
func endsWith(loss string, t Topology) Scenario {
	t.Consoles = 1
	return Scenario{Loss: loss, Mistakes: true, Topology: t, FaultyPhase: time.Second}
}

// loss draws what is lost in the end.
func (d *drawer) loss() {
	random := world.Stream(d.Seed, "draw/loss")
	for _, loss := range losses {
		if random.Float64() < loss.chance && d.Loss == "" && d.canLose() && loss.fits(d.Scenario) {
			d.Loss = loss.name
		}
	}
	switch d.Loss {
	case LossHosts:
		d.Topology.Replacements = lostHosts
	case LossMetadataHost:
		d.Topology.SpareMetadata = 1
	}
}
