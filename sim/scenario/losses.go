package scenario

import (
	"fmt"
	"slices"
	"time"
)

// The permanent losses with which a run can end: see Scenario.Losses.
const (
	LossHosts        = "lost-hosts"         // two of the three hosts of a slot
	LossCell         = "lost-cell"          // all machines of the second cell
	LossCatalog      = "lost-catalog"       // the disks of two of the three metadata hosts
	LossMetadataHost = "lost-metadata-host" // the machine of a metadata host, with its name
	LossBacklog      = "lost-backlog"       // parts of a backlog, at the same bytes on all hosts
	LossDispensable  = "lost-dispensable"   // a host or a zone, as soon as the product says that it can do without
)

// LostHosts is how many backend hosts LossHosts takes away.
const LostHosts = 2

// thirdCellChance is the share of the seeds with the removal of a cell that have another cell to lose.
const thirdCellChance = 0.2

// snapshotSoon is the most entries that a run sends to get a snapshot. Until then the log has all messages.
const snapshotSoon = 40

// loss completes the row of a loss.
func loss(f feature) feature {
	fits := f.fits
	f.stream, f.needs, f.validate = "loss", "a console, and "+f.needs, (*Scenario).validateSpares
	f.fits = func(s *Scenario) bool { return s.Topology.Consoles > 0 && fits(s) }
	return listed(func(s *Scenario) *[]string { return &s.Losses }, f)
}

func (s *Scenario) canLoseCell() bool {
	return s.Topology.Cells > 2 || s.Topology.Cells == 2 && !slices.Contains(s.Kinds(), CellRemoved)
}

func (s *Scenario) canLoseBacklog() bool {
	t := &s.Topology
	return t.OpenMessages > 0 && t.SnapshotEntries > 0 && t.SnapshotEntries <= snapshotSoon
}

func (s *Scenario) canLoseHosts() bool {
	if s.Topology.Together {
		return s.Topology.Shards == 0
	}
	return s.Topology.Backends >= 3 && s.Topology.ReplicaCount() == usualReplicas
}

func (s *Scenario) canLoseCatalog() bool {
	return s.Topology.Metadata == 3 && !s.Topology.Together && !slices.Contains(s.Kinds(), MetadataReplaced)
}

func (s *Scenario) canLoseMetadataHost() bool {
	return s.Topology.HasHostKeys() && s.Topology.Shards == 0
}

// canLoseDispensable excludes rot in every copy, which no scan of a run reads.
func (s *Scenario) canLoseDispensable() bool { return !slices.Contains(s.Kinds(), BacklogRot) }

// twoZones gives some seeds a layout in which one zone has most copies.
func (d *drawer) twoZones() {
	if d.random.IntN(3) == 0 && d.Topology.Zones == 3 && !d.Topology.Tiebreaker &&
		!slices.Contains(d.Kinds(), ZoneOutage) {
		d.Topology.Zones = 2
	}
}

// Loses reports whether the run ends with a loss.
func (s *Scenario) Loses(loss string) bool { return slices.Contains(s.Losses, loss) }

// sparesForLosses returns how many metadata hosts take the places of lost ones in the end.
func (s *Scenario) sparesForLosses() (spares int) {
	if s.Topology.Together && s.Loses(LossHosts) {
		spares++
	}
	if s.Loses(LossMetadataHost) {
		spares++
	}
	return spares
}

func (s *Scenario) validateSpares() error {
	switch {
	case s.Loses(LossHosts) && s.Topology.Replacements < LostHosts:
		return fmt.Errorf("scenario: the loss %s needs %d topology.replacements", LossHosts, LostHosts)
	case s.Topology.SpareMetadata < s.sparesForLosses():
		return fmt.Errorf("scenario: the losses %q need %d topology.spare_metadata", s.Losses, s.sparesForLosses())
	}
	return nil
}

// endsWith returns what is special about a short run that ends with a loss.
func endsWith(loss string, t Topology) Scenario {
	t.Consoles = 1
	return Scenario{Losses: []string{loss}, Mistakes: true, Topology: t, FaultyPhase: time.Second}
}

// thirdCell adds a cell to some seeds that remove one. The second cell then stays, and can be lost.
func (d *drawer) thirdCell() {
	if slices.Contains(d.Kinds(), CellRemoved) && d.random.Float64() < thirdCellChance {
		d.Topology.Cells++
	}
}
