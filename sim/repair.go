package sim

import (
	"errors"
	"fmt"
	"time"

	"chasqui/sim/disk"
	"chasqui/sim/outcome"
	"chasqui/sim/world"
)

// If the journals of two hosts are damaged, neither can learn from the other. An operator then repairs one of them with
// what both have, and the other rejoins.

// repair is what an operator does about a host that refuses its damaged data.
type repair struct {
	damaged *disk.Image
	other   *member // whose data helps; nil while the operator waits for another host that may refuse its data too
}

// repairPatience is how long the operator waits to see whether another host refuses its data.
const repairPatience = 5 * time.Second

// The folders on the disk of a host that is repaired: its old one, and a copy of another host's.
const (
	damagedFolder = "damaged-own"
	otherFolder   = "damaged-other"
)

// repairs begins a repair if the disk of another host with the same role is damaged too. It reports whether the
// operator does that.
func (r *run) repairs(m *member) bool {
	for _, other := range r.ofRole(m.spec.Role) {
		if other == m || other.harm != damaged || other.spec.Cell != m.spec.Cell {
			continue
		}
		m.repair = &repair{damaged: m.disk.Image()}
		if other.repair != nil {
			m.repair.other = other
			r.bootAfter(m, restartAfter)
			return true
		}
		r.world.After(repairPatience, func() {
			if other.repair == nil && m.repair != nil { // the damage to the other's disk is harmless
				m.repair = nil
				r.replaceDisk(m)
				r.bootAfter(m, 0)
			}
		})
		return true
	}
	return false
}

// repairLine lays the folders out, and returns the arguments of the command that repairs a host.
func (r *run) repairLine(m *member) []string {
	other := m.repair.other
	r.addTimelineEvent([]*member{m}, "operator", fmt.Sprintf("%s is repaired with what %s has", m.spec.Name,
		other.spec.Name))
	r.wipe(m)
	err := errors.Join(
		m.disk.PutImage(damagedFolder, m.repair.damaged), m.disk.PutImage(otherFolder, other.repair.damaged),
	)
	if err != nil {
		r.world.Fail(fmt.Errorf("prepare the repair of %s: %w", m.spec.Name, err))
	}
	return []string{"chasqui", "repair", "/data/" + damagedFolder, "/data", "--also=/data/" + otherFolder}
}

// repaired takes the end of that command, and starts both hosts.
func (r *run) repaired(m *member, end world.End) {
	if end.Code != exitStopped {
		text := fmt.Sprintf("%s was not repaired, with code %d: %s", m.spec.Name, end.Code, excerpt(end.Detail))
		r.reportViolation(outcome.RuleExit, text)
	}
	other := m.repair.other
	m.repair, other.repair, m.rejoin = nil, nil, false
	r.replaceDisk(other)
	r.bootAfter(m, 0)
	r.bootAfter(other, restartAfter)
}
