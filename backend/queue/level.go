package queue

import "math"

// A slot's level is its protocol version. During a rolling upgrade, replicas run different releases but must reach the
// same state. So each new rule of the state machine has a constant in package feature, and applies only from that level
// on. The level rises at the same Raft index on all replicas. Once the level is released, the rule moves to replay.go.

const (
	// FirstLevel is the level at which a Raft log begins. Whoever applies a log from its first entry must set it.
	FirstLevel = 1
	// anyLevel is the level of a state on which SetLevel has not been called. All of today's rules apply at it.
	anyLevel = math.MaxInt
)

// Level returns the level that SetLevel has set. Before that, it is higher than the level of any feature.
func (s *State) Level() int { return s.level }

// SetLevel sets the slot's level. The caller calls it between two Raft entries, at the same index on every replica, and
// again after Restore.
func (s *State) SetLevel(level int) {
	old := oldRulesAt(level)
	if s.old.expiriesNotInSnapshots && !old.expiriesNotInSnapshots {
		s.resetExpiryStats()
	}
	s.level = level
	s.old = old
	s.markAllChanged()
	for _, p := range s.partitions {
		s.copyLevelTo(p) // for reads before the partition's next command
	}
}

// copyLevelTo gives a partition the level of the slot, and the rules of that level.
func (s *State) copyLevelTo(p *partition) {
	p.level = s.level
	p.old = s.old
}

// supports reports whether the slot's level allows a valid command.
func (s *State) supports(c *Command) bool {
	if s.old.fewerCommands && s.level < introducedAt(c) {
		return false
	}
	return s.level >= kinds[c.Kind].level
}
