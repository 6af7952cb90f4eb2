package daemon

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/datadir"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/secure"
)

// A machine of "chasqui serve" can belong to a further cell. The first three machines of the cell manage it.

// parseCell returns the name of a cell and its first three machines.
func parseCell(text string) (id string, hosts []string, err error) {
	id, names, _ := strings.Cut(text, "=")
	if hosts = strings.Split(names, ","); id == "" || slices.Contains(hosts, "") || len(hosts) != founders {
		return "", nil, fmt.Errorf("--cell %s: give its name and its first three machines, such as cell-2=D,E,F", text)
	}
	if id == catalog.FirstCell {
		return "", nil, fmt.Errorf("--cell %s: this is the cell of --hosts; choose another name", text)
	}
	return id, hosts, nil
}

// findCell finds out to which cell this host belongs. A new host refuses a token with other roles than --cell gives it,
// before the token is used. The metadata hosts would not listen to a manager without this role.
func (m *allRoles) findCell(disk node.Disk) (err error) {
	if m.Cell != "" {
		if m.place >= 0 {
			return cli.Misconfigured("--cell %s: %s is one of --hosts, which belong to the first cell", m.Cell, m.id)
		}
		if m.cell, m.cellHosts, err = parseCell(m.Cell); err != nil {
			return err
		}
	}
	switch {
	case m.token == nil || m.token.ID != m.id || datadir.HoldsJournal(disk):
	case m.manages() && m.token.Role != secure.ManagerRoles:
		return cli.Misconfigured("%s manages %s, and the token is not for a manager: take the token that \"chasqui cell "+
			"add %[2]s %s\" prints", m.id, m.cell, strings.Join(m.cellHosts, " "))
	case !m.manages() && m.token.Role == secure.ManagerRoles:
		return cli.Misconfigured("the token is for one of the first three machines of a cell: start %s with the --cell "+
			"of the other two. If it is in no such cell, run \"chasqui host revoke %[1]s\", and invite it again", m.id)
	case m.Cell != "" && m.token.Role == secure.FounderRoles:
		return cli.Misconfigured("the token is for a metadata host, which belongs to the first cell: leave --cell out, or "+
			"take a token of \"chasqui host invite %s --role all\"", m.id)
	}
	return nil
}

// managers returns the addresses of the hosts that manage this one's cell, none in the first cell.
func (m *allRoles) managers() (all []cli.Address) {
	for _, name := range m.cellHosts {
		all = append(all, cli.Address(m.address(name)))
	}
	return all
}

func (m *allRoles) manages() bool { return slices.Contains(m.cellHosts, m.id) }

// startManager starts the role that only the first three machines of a further cell have.
func (m *allRoles) startManager(ctx context.Context) error {
	if !datadir.HoldsJournal(m.process.host.Disk) && !m.Rejoin {
		founded, err := m.cellIsFounded(ctx)
		if err != nil {
			return err
		}
		// It takes the place of a machine whose disk is lost, with all that this one has promised.
		m.Rejoin = founded || m.isRegistered(ctx)
	}
	manager := MetadataCommand{
		ID: m.id, Members: map[string]string{}, ExpectBackends: founders, Slots: m.Slots, Replicas: founders,
		catalogFlags: catalogFlags{ReplaceAfter: m.ReplaceAfter}, replicaFlags: m.replicaFlags, cell: m.cell,
		installation: m.metadataHosts(),
	}
	for _, name := range m.cellHosts {
		manager.Members[name] = m.address(name)
	}
	return manager.start(m.global, m.process.as(managerHost))
}

// awaitCell returns once this host's cell is founded. Until then a further cell takes no queues, and cannot grow.
func (m *allRoles) awaitCell(ctx context.Context) error {
	for m.cell != "" {
		if founded, err := m.cellIsFounded(ctx); founded || err != nil {
			return err
		}
		if err := node.Wait(ctx, m.process.host.Clock, readyPause); err != nil {
			return err
		}
	}
	return nil
}

// cellIsFounded reports whether backend hosts of this host's cell have slots. Then all its managers have voted.
func (m *allRoles) cellIsFounded(ctx context.Context) (bool, error) {
	p := m.process
	client := metadata.NewClient(p.host, p.client, p.metadataHosts(m.metadataHosts()))
	var outage node.Outage
	for {
		cells, err := client.Cells(ctx)
		outage.Record(p.host, err, "the host waits for a metadata host to describe its cell", "a metadata host answers")
		if err == nil {
			return slices.ContainsFunc(cells, func(c catalog.Cell) bool { return c.ID == m.cell && c.Founded }), nil
		}
		if err := node.Wait(ctx, p.host.Clock, keyringPause); err != nil {
			return false, err
		}
	}
}

// isRegistered reports whether the other managers know this host as a backend host of the cell, which then has another
// data folder. If none answers within askForLatest, the cell is new. They may learn only now that this host was invited
// again.
func (m *allRoles) isRegistered(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, askForLatest)
	defer cancel()
	others := slices.DeleteFunc(cli.Texts(m.managers()), func(address string) bool { return address == m.address(m.name) })
	client := metadata.NewClient(m.process.host, m.process.client, metadata.At(others...))
	for {
		if status, err := client.Status(ctx); err == nil {
			return slices.ContainsFunc(status.Backends, func(b metadata.BackendStatus) bool { return b.Host.ID == m.id })
		}
		if node.Wait(ctx, m.process.host.Clock, askForLatest/10) != nil {
			return false
		}
	}
}
