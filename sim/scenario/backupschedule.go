package scenario

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"chasqui/sim/world"
)

// BackupSchedule has the flags with which all machines of "chasqui serve" make backups into one shared destination.
type BackupSchedule struct {
	Every time.Duration `json:"every"`
	Keep  int           `json:"keep"`
}

const (
	// BackupLease replaces the product's lease for a turn at backups, so that ordinary pauses outlast it.
	BackupLease = 2 * time.Second
	// longPeriod is longer than a run. A second backup is then due only if the destination has lost the first one.
	longPeriod = 24 * time.Hour
	// shortPeriodMax is the longest period of which a run sees several.
	shortPeriodMax = 10 * time.Second
	// The holder of a turn is paused until another machine has taken over the lease, and has made a backup.
	holderPauseMin, holderPauseMax = 3 * BackupLease, 5 * BackupLease
	// firstBackupBy is when machines without faults have formed their cluster, and have made a backup.
	firstBackupBy = 6 * time.Second
	// schedulePhase is the faulty phase of a small seed. It covers the pause of a holder, and a few periods after it.
	schedulePhase = 26 * time.Second
	// holderDelayMax is about the time from the mark of a backup to the deletion of the oldest backup.
	holderDelayMax = 8 * time.Millisecond
)

// Repeats reports whether a run lasts for several periods.
func (b *BackupSchedule) Repeats() bool { return b.Every <= shortPeriodMax }

const scheduledBackupsName = "scheduled-backups"

// destinationFaults are the kinds of faults that only a scenario with a BackupSchedule can have.
var destinationFaults = []FaultKind{DestinationHung, DestinationFull, DestinationEmptied}

func scheduledBackups() feature {
	return feature{
		name:   scheduledBackupsName,
		about:  "the machines take turns making backups to one destination, and delete old backups",
		stream: "backup-turns", chance: 0.2, draw: (*drawer).backupSchedule, turnsKnobs: true,
		needs: "topology.together, and no release, whose lease of the turn cannot be shortened",
		fits:  func(s *Scenario) bool { return s.Topology.Together && !s.hasRelease() },
		has:   func(s *Scenario) bool { return s.BackupSchedule != nil },
		validate: func(s *Scenario) error {
			if b := s.BackupSchedule; b.Every < time.Second || b.Keep < 1 {
				return fmt.Errorf("scenario: backup_schedule keeps %d backups, made every %v: the minimum is 1 and 1s",
					b.Keep, b.Every)
			}
			return nil
		},
		remove: func(s *Scenario) {
			s.BackupSchedule = nil
			s.editFaults(func(f *Fault) bool { return !f.needsBackupSchedule() })
		},
	}
}

func (f *Fault) needsBackupSchedule() bool {
	isAimed := f.Aim != nil && (f.Aim.During == BackupWrite || f.Aim.During == Rotation)
	return isAimed || slices.Contains(destinationFaults, f.Kind)
}

func (s *Scenario) validateDestinationFaults() error {
	if s.BackupSchedule == nil && slices.ContainsFunc(s.Faults, func(f Fault) bool { return f.needsBackupSchedule() }) {
		return errors.New("scenario: a fault of the backup destination, or one that aims at it, needs backup_schedule")
	}
	return nil
}

func (d *drawer) backupSchedule() {
	d.BackupSchedule = &BackupSchedule{
		Every: oneOf(d, []time.Duration{2 * time.Second, 3 * time.Second, 4 * time.Second, longPeriod}),
		Keep:  oneOf(d, []int{1, 1, 1, 2, 3}),
	}
	if len(d.Faults) > 0 { // a seed without faults stays so
		d.scheduleFaults()
	}
}

// scheduleFaults adds faults of the destination, and a long pause of the machine that has the turn.
func (d *drawer) scheduleFaults() {
	from := max(d.anyFaultFrom(), firstBackupBy)
	for _, kind := range destinationFaults {
		isNeeded := kind == DestinationEmptied && !d.BackupSchedule.Repeats()
		if d.random.IntN(2) == 0 && !isNeeded {
			continue
		}
		f := Fault{Kind: kind, At: d.moment(from, d.FaultyPhase)}
		if kind.is(lasts) {
			f.For = d.moment(BackupLease, 3*BackupLease)
		}
		switch kind {
		case DestinationHung:
			f.Arg = oneOf(d, []int64{0, 0, 100, 1000})
		case DestinationFull:
			f.Arg = oneOf(d, []int64{0, 500, 5000})
		}
		d.Faults = append(d.Faults, f)
	}
	if d.random.IntN(4) > 0 {
		aim := &Aim{During: oneOf(d, []Operation{BackupWrite, Rotation, Rotation}), Times: 2,
			After: d.between(0, holderDelayMax).Round(100 * time.Microsecond)}
		d.Faults = append(d.Faults, Fault{Kind: Pause, On: []string{Actor}, At: d.moment(from, from+time.Second),
			For: d.moment(holderPauseMin, holderPauseMax), Aim: aim})
	}
	slices.SortStableFunc(d.Faults, func(a, b Fault) int { return int(a.At - b.At) })
}

// aimAtSchedule replaces the dense faults of a small seed, under which hardly any backup succeeds, with faults that aim
// at the backups. It changes nothing, and returns false, if another feature needs the drawn faults.
func (s *Scenario) aimAtSchedule() bool {
	calm := *s
	calm.take(func(s *Scenario) { s.Faults, s.Failpoints, s.Haste, s.FaultyPhase = nil, nil, false, schedulePhase })
	if !slices.Equal(calm.Features(), s.Features()) || s.Versions != "" {
		return false
	}
	*s = calm
	d := &drawer{Scenario: s, size: small, random: world.Stream(s.Seed, "small-schedule")}
	d.aim(BackupWrite, firstBackupBy+holderPauseMax)
	d.aim(Rotation, firstBackupBy+holderPauseMax+aimEvery)
	step := d.between(-2*BackupLease, 2*BackupLease)
	s.Faults = append(s.Faults, Fault{Kind: WallJump, At: d.moment(firstBackupBy, s.FaultyPhase),
		On: []string{d.pick(RoleBackend)}, Arg: step.Milliseconds()})
	d.scheduleFaults()
	return true
}

// HasEnding reports whether a finale follows the checks that loads, breaks or replaces the cluster.
func (s *Scenario) HasEnding() bool {
	return s.Liveness != nil || s.Relapse != nil || s.Shortage != nil || s.hasBackups() || s.Sleeps > 0 ||
		len(s.Losses) > 0 || len(s.Incidents) > 0 || s.Restarts != "" || slices.Contains(s.Workloads, wrongClock) ||
		slices.Contains(s.Workloads, oldCopy)
}
