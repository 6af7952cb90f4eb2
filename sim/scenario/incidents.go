package scenario

import "slices"

// The incidents that can happen to an operator, which Scenario.Incidents lists. All but the last two need backups.
const (
	IncidentStall  = "stalled-backup" // some links of the operator stall in the middle of each backup
	IncidentCopy   = "copy"           // the backup is restored as a copy, which takes over later
	IncidentDamage = "damaged-backup" // a file is damaged, and a good copy is found after the first restore
	IncidentLoss   = "accepted-loss"  // with IncidentDamage: the operator accepts the loss before the good copy is found
	IncidentUsed   = "used-cluster"   // a client has sent a message to the new cluster before the restoration

	IncidentKeyring = "lost-keyring" // the keyring is lost in the end, and the operator renews it
	IncidentCalm    = "calm"         // after all faults, frontends lack ports, and the keys of sources change
)

// Has reports whether the run has an incident, such as IncidentDamage.
func (s *Scenario) Has(incident string) bool { return slices.Contains(s.Incidents, incident) }

// incident completes the row of an incident in the table of features.
func incident(f feature) feature {
	f.stream = "incidents"
	return listed(func(s *Scenario) *[]string { return &s.Incidents }, f)
}

func (s *Scenario) hasBackups() bool { return s.BackupEvery > 0 }

// canLoseKeyring reports whether the run can end with the loss of the keyring.
func (s *Scenario) canLoseKeyring() bool {
	return s.Topology.Protected && len(s.Workload.Network.Nodes) > 0 && s.AdminTask != TaskKeyring && s.endsWhole()
}

// endsWhole reports whether all faults end.
func (s *Scenario) endsWhole() bool {
	return !slices.ContainsFunc(s.Faults, func(f Fault) bool { return f.Stays })
}

// canEndCalmly reports whether the run can end with a healthy cluster that calls the application.
func (s *Scenario) canEndCalmly() bool {
	return s.Workload.Network.NeedsApplication() && s.endsWhole()
}

// retiredKey lets a backup have a data key that the key service has retired.
func (d *drawer) retiredKey() {
	network := &d.Workload.Network
	network.Trial = d.random.IntN(2) == 0 && d.hasBackups() && network.NeedsKey()
}

// signTopics lets topics sign, because the keyring protects the key of the signatures too.
func (d *drawer) signTopics() { d.Workload.Network.Sign() }
