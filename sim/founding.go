package sim

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"chasqui/sim/outcome"
	"chasqui/sim/scenario"
	"chasqui/sim/world"
)

// Hosts with all roles in one process found their cluster themselves, as on three machines of a person: the first one
// makes a token, and all are started with the same command.

// ruleFounded: no host takes part in the catalog before all founders have confirmed each other's keys.
const ruleFounded = "founded-together"

const (
	// tokenPrefix begins a token.
	tokenPrefix = "chasqui-join."
	// tokenPause is how long the others wait before they look for the token again.
	tokenPause = 100 * time.Millisecond
)

// mustWait reports whether a host cannot start yet because there is no token. It is started later.
func (r *run) mustWait(m *member) bool {
	hasToken := m.token != "" || (r.token != "" || m.index == 0) && !m.spec.Joins()
	if m.spec.Role != scenario.RoleServe || hasToken && !m.awaitsToken {
		return false
	}
	r.world.After(tokenPause, func() { r.bootAfter(m, 0) })
	return true
}

// serveLine returns the arguments of a machine's program.
func (r *run) serveLine(m *member) []string {
	t := &r.scenario.Topology
	_, port, _ := strings.Cut(m.spec.HTTP(), ":")
	args := []string{
		"chasqui", "serve", "--hosts=" + strings.Join(firstMachines(t, 0), ","), "--join=" + cmp.Or(m.token, r.token),
		"--listen=:" + port, "--admin=" + m.spec.Admin(), fmt.Sprintf("--slots=%d", t.Slots),
		fmt.Sprintf("--zone=zone-%d", m.spec.Zone+1), "--apply-log", "--replace-after=" + replaceAfter.String(),
	}
	if cell := m.spec.Cell; cell > 0 {
		args = append(args, "--cell="+scenario.CellName(cell)+"="+strings.Join(firstMachines(t, cell), ","))
	}
	if !t.Protected {
		args = append(args, "--auth=off", "--allow-anyone")
	}
	if r.providesKeyring() {
		args = append(args, "--keyring=/data/"+r.setting(keyringName))
	}
	// Released versions need the flag on a spare machine too, although it has a new token.
	if m.rejoin && (!m.invited || m.spec.Spare && m.other && r.release.Level > 0) {
		args = append(args, "--rejoin")
	}
	return slices.Concat(args, catalogArgs(t), replicaArgs(t))
}

// firstMachines returns the names of the machines that found a cell.
func firstMachines(t *scenario.Topology, cell int) (names []string) {
	for _, p := range t.InCell(scenario.RoleServe, cell) {
		if !p.Spare {
			names = append(names, p.Name)
		}
	}
	return names
}

// invited takes the end of the command that makes the token, and starts the first host.
func (r *run) invited(m *member, end world.End) {
	if r.token == "" {
		r.reportViolation(outcome.RuleExit, fmt.Sprintf("%s made no token and ended with code %d: %s", m.spec.Name, end.Code,
			excerpt(end.Detail)))
	}
	r.bootAfter(m, 0)
}

// observeFounding follows the founding in the logs.
func (r *run) observeFounding(m *member, line string, fields map[string]string) {
	if m.spec.Role != scenario.RoleServe {
		return
	}
	switch {
	case strings.HasPrefix(line, tokenPrefix):
		r.token = line
	case fields["msg"] == "confirmed the keys of the founders":
		m.confirmed = true
	case fields["msg"] == "metadata host serves":
		r.checked[ruleFounded]++
		for _, other := range r.ofRole(scenario.RoleServe) {
			if !other.confirmed && !other.spec.Joins() {
				r.reportViolation(ruleFounded,
					fmt.Sprintf("%s takes part in the catalog, and %s has not confirmed who the founders are",
						m.spec.Name, other.spec.Name))
			}
		}
	}
}
