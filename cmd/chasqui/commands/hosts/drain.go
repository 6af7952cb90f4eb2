package hosts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/drain"
	"chasqui/node/rpc"
)

// leavingFlags are what the commands have in common that take a host out of service.
type leavingFlags struct {
	ID                  string        `arg:"" help:"The --id of the backend host, frontend or balancer."`
	Wait                time.Duration `help:"How long to wait for a backend host. After that, the cluster continues in the background. Run the command again to check the progress." default:"1h"`
	access.AdminCommand `embed:""`
}

type drainCommand struct {
	leavingFlags `embed:""`
}

// Help is shown by chasqui host drain --help.
func (*drainCommand) Help() string {
	return `Use this command before maintenance. Other hosts take over the host's work, and clients are not affected. The
command returns when the host is safe to stop. A backend host keeps its replicas. The last frontend cannot be drained.
A drained host returns to service at its next start.

A frontend or a balancer gets 30 seconds to end its connections. If you stop one without this command, chasqui status
reports a problem for five minutes.

Examples:

    chasqui host drain backend-2 && ssh backend-2 reboot
    chasqui host undrain backend-2                  # it was not stopped after all`
}

// Run drains a host.
func (c *drainCommand) Run(g *cli.Global) error {
	return c.Administrate(g, func(ctx context.Context, admin *access.Admin) error {
		if _, err := await(ctx, admin, g.Stderr, &c.leavingFlags, catalog.Drained); err != nil {
			return err
		}
		return g.Say(c.Output, map[string]any{"host": c.ID, "state": "drained", "safe_to_stop": true},
			c.ID+" is safe to stop")
	})
}

type undrainCommand struct {
	ID                  string `arg:"" help:"The --id of the host."`
	access.AdminCommand `embed:""`
}

// Help is shown by chasqui host undrain --help.
func (*undrainCommand) Help() string {
	return `The host returns to service, as it would after a restart. This also cancels "chasqui host remove". Replicas
that have already moved to other hosts stay there until the cluster rebalances its replicas.

Example:

    chasqui host undrain backend-2`
}

// Run lets a host serve again.
func (c *undrainCommand) Run(g *cli.Global) error {
	return c.Ask(g, func(ctx context.Context, admin *access.Admin) error {
		roles, err := rolesOf(ctx, admin, c.ID)
		if err == nil && roles.backend {
			err = roles.manager.SetHostState(ctx, c.ID, catalog.Serving)
		}
		if err == nil && roles.edge != nil && roles.edge.AgeMs < edgeGone.Milliseconds() { // or its next process serves
			err = undrainEdge(ctx, admin, roles.edge)
		}
		if err != nil {
			return err
		}
		return g.Say(c.Output, map[string]any{"host": c.ID, "state": "serving"}, c.ID+" is back in service")
	})
}

// hostRoles is what a host does. One that runs "chasqui serve" has all roles under one id.
type hostRoles struct {
	backend       bool
	registered    bool               // as a backend host
	votes         bool               // on the catalog
	answers       bool               // as a metadata host
	otherMetadata int                // metadata hosts that answer and stay, and vote if this one answers
	voterMissing  bool               // too few metadata hosts vote, and another one is about to
	keepMetadata  error              // why no metadata host can leave, nil if one can
	edge          *metadata.EdgeView // nil if it is neither frontend nor balancer
	manages       string             // the further cell that it manages, or ""
	needed        string             // a group of metadata hosts or managers that would stop without it, or ""
	lastFrontend  bool               // clients would find no other
	onlyCopy      bool               // see hasOnlyCopy
	// manager is a client of those that manage the backend host.
	manager *metadata.Client
	// managers has a client for each cell that answers.
	managers []*metadata.Client
}

// rolesOf returns the roles of a host. An unknown host counts as a backend host, which the catalog then refuses.
func rolesOf(ctx context.Context, a *access.Admin, id string) (roles hostRoles, err error) {
	status, err := a.Client.Status(ctx)
	if err != nil {
		return roles, err
	}
	roles.needed, roles.lastFrontend = status.MetadataGroupLosingQuorum(id), status.IsLastFrontend(id)
	roles.onlyCopy = hasOnlyCopy(status, id)
	roles.answers = slices.ContainsFunc(status.Members, func(m metadata.MemberStatus) bool { return m.ID == id })
	// If no answer names the voters, any metadata host may be among them.
	roles.votes = status.IsMetadataHost(id) || roles.answers && len(status.CatalogVoters()) == 0
	roles.keepMetadata = metadataHostsChange(status)
	for i := range status.Members {
		m := &status.Members[i]
		leaves := slices.ContainsFunc(status.Backends, func(b metadata.BackendStatus) bool {
			return b.Host.ID == m.ID && b.State == catalog.Leaving
		})
		// A host that works must not lose its vote before another one can vote in its place.
		if m.Reachable && m.ID != id && !leaves && (status.VotesOnCatalog(m) || !roles.answers) {
			roles.otherMetadata++
		}
		// A single voter has lost no other.
		if m.Reachable && m.ID != id && !status.VotesOnCatalog(m) && len(status.CatalogVoters()) < metadata.MembersMin &&
			len(status.CatalogVoters()) != 1 {
			roles.voterMissing = true
		}
	}
	if i := slices.IndexFunc(status.Edge, func(e metadata.EdgeView) bool { return e.ID == id }); i >= 0 {
		roles.edge = &status.Edge[i]
	}
	roles.manager, roles.managers = a.Client, []*metadata.Client{a.Client}
	roles.registered = isRegistered(status, id)
	roles.backend = roles.registered || roles.edge == nil && !roles.answers && !roles.votes
	for i := range status.Cells {
		cell := &status.Cells[i]
		for _, m := range cell.Managers {
			if m.ID == id {
				roles.manages = cell.ID
			}
		}
		if len(cell.Members) == 0 { // another question would take all the time that the command has
			continue
		}
		its, err := a.Client.CellTopology(ctx, &cell.Cell)
		if err != nil {
			return roles, err
		}
		manager := a.Client.Managers(&cell.Cell)
		if roles.managers = append(roles.managers, manager); isIn(its, id) {
			roles.manager = manager
		}
	}
	obstacle, err := unknownStore(ctx, a, status, id)
	if err == nil && obstacle != "" {
		err = cli.Unavailable("%s: %s", id, obstacle)
	}
	return roles, err
}

// unknownStore says why it is not known at the moment what a host stores, or returns "".
func unknownStore(ctx context.Context, a *access.Admin, status *metadata.Status, id string) (string, error) {
	if isRegistered(status, id) ||
		!slices.ContainsFunc(status.Cells, func(c metadata.CellStatus) bool {
			return len(c.Managers) > 0 && len(c.Members) == 0
		}) {
		return "", nil
	}
	topology, err := a.Client.Topology(ctx) // with the hosts of which those managers have told
	if err != nil || !isIn(topology, id) {
		return "", err
	}
	return "the managers of its cell are not responding, and only they know what it stores", nil
}

// isRegistered reports whether a host is a backend host.
func isRegistered(status *metadata.Status, id string) bool {
	return slices.ContainsFunc(status.Backends, func(b metadata.BackendStatus) bool { return b.Host.ID == id })
}

func isIn(topology *metadata.Topology, id string) bool {
	return slices.ContainsFunc(topology.Hosts, func(h metadata.HostView) bool { return h.ID == id })
}

// await takes a host out of service, and waits until nothing stands in the way any more. It says what does. Clients are
// sent away last, because the host can still serve them while its replicas move.
func await(ctx context.Context, a *access.Admin, progress io.Writer, c *leavingFlags,
	state catalog.State) (roles hostRoles, err error) {
	if c.Output != "table" {
		progress = io.Discard
	}
	asked, cancel := context.WithTimeout(ctx, access.AdminTimeout)
	defer cancel()
	if roles, err = rolesOf(asked, a, c.ID); err != nil {
		return roles, err
	}
	if state == catalog.Leaving {
		if err := roles.mayLeave(a, c.ID); err != nil {
			return roles, err
		}
	}
	if roles.onlyCopy {
		return roles, cli.Unavailable("%s must not stop now: %s", c.ID, onlyCopy)
	}
	if roles.needed != "" {
		return roles, cli.Unavailable("%s must not stop now: %s would lose its quorum", c.ID, roles.needed)
	}
	if roles.lastFrontend {
		return roles, lastFrontend(c.ID)
	}
	// The last check: the catalog refuses if too few hosts would be left. A removal always asks it, because the status
	// needs no leader, and so may be too old to show that the host stores replicas.
	if roles.backend || state == catalog.Leaving {
		err := roles.manager.SetHostState(asked, c.ID, state)
		isNoBackend := !roles.backend && errors.Is(err, metadata.ErrNoSuchIdentity)
		if err != nil && !isNoBackend {
			return roles, err
		}
		roles.backend = !isNoBackend
	}
	// The other metadata hosts must not wait for a lost one while its replicas are made anew.
	if state == catalog.Leaving && roles.votes && !roles.answers {
		if err := revoke(ctx, a, c.ID); err != nil {
			return roles, err
		}
	}
	began := a.Host.Clock.Now()
	if roles.backend {
		if err := awaitBackend(ctx, a, progress, roles.manager, c, state); err != nil {
			return roles, err
		}
	}
	rest := *c // both checks share --wait
	rest.Wait = max(c.Wait-node.Since(a.Host.Clock, began), access.LookEvery)
	err = awaitEdge(ctx, a, progress, c.ID)
	if err == nil && state == catalog.Drained && roles.backend && roles.edge != nil {
		err = confirmDrained(ctx, a, progress, roles.manager, &rest)
	}
	return roles, err
}

// confirmDrained checks a backend host again after its clients have left. Meanwhile another host may have failed, or a
// restart may have ended the drain.
func confirmDrained(ctx context.Context, a *access.Admin, progress io.Writer, manager *metadata.Client,
	c *leavingFlags) error {
	asked, cancel := context.WithTimeout(ctx, access.AdminTimeout)
	defer cancel()
	if status, err := manager.Status(asked); err == nil { // after an error awaitBackend asks again
		if _, done := obstacleOf(status, c.ID, catalog.Drained); done {
			return nil
		}
	}
	asked, cancel = context.WithTimeout(ctx, access.AdminTimeout)
	defer cancel()
	if err := manager.SetHostState(asked, c.ID, catalog.Drained); err != nil {
		return err
	}
	return awaitBackend(ctx, a, progress, manager, c, catalog.Drained)
}

func awaitBackend(ctx context.Context, a *access.Admin, progress io.Writer, manager *metadata.Client, c *leavingFlags,
	state catalog.State) error {
	ctx, cancel := context.WithTimeout(ctx, c.Wait)
	defer cancel()
	for obstacle := "no metadata host has responded yet"; ; {
		status, err := manager.Status(ctx)
		if err == nil {
			next, done := obstacleOf(status, c.ID, state)
			if done {
				return nil
			}
			if next != obstacle {
				if _, err := fmt.Fprintf(progress, "%s: %s\n", c.ID, next); err != nil {
					return err
				}
			}
			obstacle = next
		}
		if node.Wait(ctx, a.Host.Clock, access.LookEvery) != nil {
			return cli.Unavailable("%s is %s, but has not finished yet: %s", c.ID, state, obstacle)
		}
	}
}

// obstacleOf returns what a host still waits for in a state.
func obstacleOf(status *metadata.Status, id string, state catalog.State) (obstacle string, done bool) {
	for i := range status.Backends {
		b := &status.Backends[i]
		switch {
		case b.Host.ID != id || b.Registration != metadata.RegistrationAccepted:
		case b.State == state:
			// Another host may have failed since the command began.
			if group := status.MetadataGroupLosingQuorum(id); group != "" && state == catalog.Drained && b.Obstacle == "" {
				return group + " would lose its quorum", false
			}
			return b.Obstacle, b.Obstacle == ""
		case state == catalog.Drained:
			return "it has restarted, or was undrained", false
		}
	}
	return "not all metadata hosts know about it yet", false
}

const (
	// drainMax is how long a frontend or a balancer may take to end its connections. Clients repeat what is cut off after
	// that.
	drainMax = 30 * time.Second
	// drainInterval is the pause between two questions to it.
	drainInterval = 500 * time.Millisecond
	// edgeGone is after how much silence a frontend or a balancer has no clients any more that would have to be sent
	// away.
	edgeGone = 10 * time.Second
)

// awaitEdge drains the frontend or balancer with an id, if there is one. If it does not answer, its process may have
// ended. The metadata hosts then hear of it no more, and after edgeGone it counts as drained.
//
// It waits until the metadata hosts know that the host is drained, so that no operator takes another one out of service
// that has to serve its clients. Until then it repeats the request, because a host forgets it in a restart.
func awaitEdge(ctx context.Context, a *access.Admin, progress io.Writer, id string) error {
	var failed, drained time.Time // since when it has not answered, and when it was first drained
	for clock := a.Host.Clock; ; {
		asked, cancel := context.WithTimeout(ctx, access.AdminTimeout)
		roles, err := rolesOf(asked, a, id)
		cancel()
		if err != nil || roles.edge == nil {
			return err
		}
		silent := time.Duration(roles.edge.AgeMs) * time.Millisecond
		switch {
		case silent >= edgeGone:
			return nil
		case drained.IsZero():
		case roles.edge.Draining && roles.lastFrontend: // another operator has drained a host at the same time
			return errors.Join(lastFrontend(id), undrainEdge(ctx, a, roles.edge))
		case roles.edge.Draining:
			return nil
		case node.Since(clock, drained) >= drainMax:
			return cli.Unavailable("%s does not stay drained: check its log for restarts", id)
		}
		runs := !failed.IsZero() && silent+drainInterval < node.Since(clock, failed) // it was heard since
		switch err := drainEdge(ctx, a, progress, roles.edge); {
		case err == nil:
			failed, drained = time.Time{}, cmp.Or(drained, clock.Now())
		case runs || !errors.Is(err, rpc.ErrNotSent) && !errors.Is(err, rpc.ErrUnknown):
			return err
		default:
			failed = cmp.Or(failed, clock.Now())
		}
		if err := node.Wait(ctx, clock, drainInterval); err != nil {
			return err
		}
	}
}

// lastFrontend says why a frontend is not drained.
func lastFrontend(id string) error {
	return cli.Unavailable("%s must not stop now: no other frontend serves clients. Start another frontend first, "+
		"or stop this one anyway and disconnect its clients", id)
}

// drainEdge takes a frontend or a balancer out of service, and returns when its process can be stopped.
func drainEdge(ctx context.Context, a *access.Admin, progress io.Writer, host *metadata.EdgeView) error {
	clock := a.Host.Clock
	for began := clock.Now(); ; {
		state, err := drain.Ask(ctx, a.RPC, host.Control, true)
		if err != nil {
			return fmt.Errorf("drain %s at %s: %w", host.ID, host.Control, err)
		}
		late := node.Since(clock, began) >= drainMax
		switch {
		case len(state.Kept) > 0 && late:
			refusal := fmt.Errorf("%s still holds %s, and no other balancer can take over: start another balancer first, "+
				"or stop this one anyway and disconnect its clients", host.ID, strings.Join(state.Kept, " and "))
			return errors.Join(refusal, undrainEdge(ctx, a, host)) // only the balancer could find that out
		case len(state.Kept) == 0 && state.Connections == 0:
			return nil
		case len(state.Kept) == 0 && late:
			_, err := fmt.Fprintf(progress, "%s: %d connections are still open; their clients will retry any "+
				"interrupted requests\n", host.ID, state.Connections)
			return err
		}
		if err := node.Wait(ctx, clock, drainInterval); err != nil {
			return err
		}
	}
}

// undrainEdge takes a frontend or a balancer back into service.
func undrainEdge(ctx context.Context, a *access.Admin, host *metadata.EdgeView) error {
	if _, err := drain.Ask(ctx, a.RPC, host.Control, false); err != nil {
		return fmt.Errorf("return %s at %s to service: %w", host.ID, host.Control, err)
	}
	return nil
}
