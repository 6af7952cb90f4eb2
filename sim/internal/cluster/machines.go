package cluster

import (
	"slices"
	"strings"

	"chasqui/sim/scenario"
	"chasqui/sim/witness"
	"chasqui/sim/workload"
)

// What an operator does with machines of "chasqui serve" once they have founded their cluster, as in docs/cluster.md.

const (
	// machineFolder is where a console has the files of the machine to which the operator has logged in.
	machineFolder = "machine"
	// A machine has foundersName when the cluster is founded, and clusterName for the commands that run on it.
	foundersName, clusterName = hostKeyName + ".founders", "cluster.json"
)

// isOwnFile reports whether a machine has made a file for itself or for commands. All its other files are data.
func isOwnFile(name string) bool {
	return strings.HasPrefix(name, hostKeyName) || name == PinsName || name == KeyringName
}

// has reports whether a host's disk has a file.
func (m *Member) has(name string) bool {
	if m.Files == nil {
		return false
	}
	_, err := m.Files.Get(name)
	return err == nil
}

// Founded reports whether all founders know that they have founded the cluster, or did so before they lost their disks.
// The catalog must have had a leader too: until then no machine is ready, and none can be invited.
func (c *Cluster) Founded() bool {
	term, _ := c.Witness.Term(witness.CatalogGroup)
	return term > 0 && !slices.ContainsFunc(c.OfRole(scenario.RoleMetadata), func(m *Member) bool {
		return !m.Spec.Joins() && !m.Rejoin && !m.has(foundersName)
	})
}

// intactMachine returns a metadata host that has all its files, or nil. It prefers a host that runs.
func (c *Cluster) intactMachine() (found *Member) {
	for _, m := range c.OfRole(scenario.RoleMetadata) {
		hasKey := m.has(foundersName)
		if m.Invited || m.Spec.Joins() {
			hasKey = !m.awaitsToken && m.HasJournal()
		}
		if m.Presence != Removed && m.Harm != Damaged && m.Image == nil && hasKey && m.has(clusterName) &&
			(found == nil || !found.Host.Running()) {
			found = m
		}
	}
	return found
}

// CanLogIn reports whether the operator has a machine for commands. Otherwise a command waits for such a machine.
func (c *Cluster) CanLogIn() bool { return !c.Scenario.Topology.Together || c.intactMachine() != nil }

// onMachine lets a command find the cluster as on one of the first three machines.
const onMachine = "--data=/data/" + machineFolder

// logIn prepares a command with onMachine. A simulated host runs only one program, so the console gets the files that
// the command reads on the machine. The operator has taken away the file with the last root key.
func (c *Console) logIn(env workload.Env) {
	m := c.cluster.intactMachine()
	for ; m == nil; m = c.cluster.intactMachine() {
		env.Sleep(tokenPause)
	}
	files := map[string][]byte{}
	for _, file := range m.Disk.Files() {
		if isOwnFile(file.Name) || file.Name == clusterName {
			files[machineFolder+"/"+file.Name], _ = m.Disk.Get(file.Name) // it is listed
		}
	}
	for _, name := range []string{"root-key", knownName} { // of an earlier command, perhaps in a cluster that is lost
		c.cluster.remove(c.Member, machineFolder+"/"+name)
	}
	c.cluster.Put(c.Member.Files, c.Member.Spec.Name, files)
}

// InviteLine returns the command that prints the token for a host.
func InviteLine(p scenario.Host) []string {
	switch {
	case p.Role != scenario.RoleServe:
		return []string{"host", "invite", p.Name, p.Role, p.RPC()}
	case p.Spare && !p.Later:
		return []string{"host", "invite", p.Name, "--role=metadata+all"}
	}
	return []string{"host", "invite", p.Name, "--role=all"}
}

// TokenIn returns the last token in the output of a command.
func TokenIn(said string) string {
	return strings.Fields(said[strings.LastIndex(said, tokenPrefix):])[0]
}

// InviteMachine gets a token for a machine that waits for one.
func (c *Cluster) InviteMachine(m *Member) {
	c.Operator.Go("invitation", func() { m.Token = TokenIn(c.retryUntilDone(c.Operator, InviteLine(m.Spec)...)) })
}

// Reinvite has the key of a machine revoked whose disk is lost, and starts the machine with a new token.
func (c *Cluster) Reinvite(m *Member) {
	m.Invited, m.InvitedBeforeSleep = true, false
	if m.awaitsToken {
		return
	}
	m.awaitsToken = true
	c.Operator.Go("invitation", func() {
		c.retryUntilDone(c.Operator, "host", "revoke", m.Spec.Name)
		m.Token, m.awaitsToken = TokenIn(c.retryUntilDone(c.Operator, InviteLine(m.Spec)...)), false
	})
}

// AddCells gets the tokens for the machines of all further cells.
func (c *Cluster) AddCells(env workload.Env) {
	t := &c.Scenario.Topology
	for cell := 1; cell < t.Cells && t.Together; cell++ {
		env.Go("cell", func() {
			for name, token := range c.managerTokens(env, cell) {
				c.Member(name).Token = token
			}
		})
	}
}

// managerTokens runs "cell add", and returns the tokens of the machines that have not joined yet, by name.
func (c *Cluster) managerTokens(env workload.Env, cell int) map[string]string {
	names, tokens := firstMachines(&c.Scenario.Topology, cell), map[string]string{}
	said := c.retryUntilDone(env, append([]string{"cell", "add", scenario.CellName(cell)}, names...)...)
	for _, name := range slices.Backward(names) {
		at := strings.LastIndex(said, "On "+name)
		if strings.Contains(said[at:], tokenPrefix) {
			tokens[name] = TokenIn(said[at:])
		}
		said = said[:at]
	}
	return tokens
}

// reinviteManager follows the advice of a manager that has lost its disk before its cell was registered.
func (c *Cluster) reinviteManager(m *Member) {
	m.awaitsToken = true
	c.Operator.Go("invitation", func() {
		m.Token, m.awaitsToken = c.managerTokens(c.Operator, m.Spec.Cell)[m.Spec.Name], false
	})
}
