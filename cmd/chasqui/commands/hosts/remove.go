package hosts

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/localcluster"
	"chasqui/node/rpc"
	"chasqui/node/secure"
)

type removeCommand struct {
	leavingFlags `embed:""`
}

// Help is shown by chasqui host remove --help.
func (*removeCommand) Help() string {
	return `Removal is permanent. First, all replicas of the host move to other hosts, which takes some time. Clients are
not affected. Then the host's key is revoked, and you can stop its process. You can also remove a failed host, without
waiting for the cluster to replace it.

A frontend or a balancer is drained, and then its key is revoked. To remove a metadata host, first invite a
replacement, and run the command on a different machine. It returns when the other metadata hosts no longer need the
removed one.

If the command is interrupted, run it again.

The replacement of a metadata host must have the name of the lost host if the cluster runs with --shards or
--plain-cluster. The replacement of a cell's manager must always have the lost manager's name.

A host that returns after a downtime must reach one of the metadata hosts that it knew. A returning metadata host must
reach a majority of them. If they were replaced meanwhile, remove the returning host, invite it again, and start it on
an empty data directory.

A machine that began with --alone keeps its first name as its ID, even if it was renamed before the cluster grew. If
such a machine is lost, revoke that ID, invite and start a machine under the newer name, and then remove the ID.

Example:

    chasqui host remove backend-2`
}

// Run removes a host.
func (c *removeCommand) Run(g *cli.Global) error {
	return c.Administrate(g, func(ctx context.Context, admin *access.Admin) error {
		if err := c.remove(ctx, admin, g.Stderr); err != nil {
			return err
		}
		return g.Say(c.Output, map[string]any{"host": c.ID, "state": "removed"}, c.ID+" is removed; stop its process")
	})
}

// remove takes the steps that are left. Each of them changes nothing if an earlier attempt has taken it.
func (c *removeCommand) remove(ctx context.Context, admin *access.Admin, progress io.Writer) error {
	roles, err := await(ctx, admin, progress, &c.leavingFlags, catalog.Leaving)
	if errors.Is(err, metadata.ErrNoSuchIdentity) {
		roles.backend = false
		err = isOrWasHost(ctx, admin, roles.managers, c.ID)
	}
	if err != nil {
		return err
	}
	if err := revoke(ctx, admin, c.ID); err != nil {
		return err
	}
	replaced, err := roles.isReplaced(ctx, admin, c.ID)
	if err != nil {
		return err
	}
	if replaced {
		if err := awaitSuccessor(ctx, admin, progress, &c.leavingFlags); err != nil {
			return err
		}
	}
	if !roles.backend {
		// A new host may have registered as a backend host just before its key was revoked.
		err := setState(ctx, roles.managers, c.ID, catalog.Leaving)
		if errors.Is(err, metadata.ErrNoSuchIdentity) {
			return nil
		}
		if err != nil {
			return err
		}
		return c.remove(ctx, admin, progress)
	}
	return setState(ctx, []*metadata.Client{roles.manager}, c.ID, catalog.Removed)
}

// setState sets the state of a backend host at the first of the managers that knows it. If none does, the error wraps
// metadata.ErrNoSuchIdentity.
func setState(ctx context.Context, managers []*metadata.Client, id string, state catalog.State) (err error) {
	ctx, cancel := context.WithTimeout(ctx, access.AdminTimeout)
	defer cancel()
	for _, manager := range managers {
		if err = manager.SetHostState(ctx, id, state); !errors.Is(err, metadata.ErrNoSuchIdentity) {
			break
		}
	}
	return err
}

// isReplaced reports whether another metadata host takes the place of a host whose key is revoked. A lost host leaves
// the catalog before its successor votes, so a repeated command may find it only among the former hosts.
func (r *hostRoles) isReplaced(ctx context.Context, admin *access.Admin, id string) (bool, error) {
	if r.votes || !r.voterMissing {
		return r.votes, nil
	}
	ctx, cancel := context.WithTimeout(ctx, access.AdminTimeout)
	defer cancel()
	keys, err := admin.Client.HostKeys(ctx)
	if err != nil {
		return false, err
	}
	return slices.ContainsFunc(keys.Former, func(k *catalog.HostKey) bool {
		return k.ID == id && rpc.Peer{Role: k.Role}.Has(secure.MetadataHost)
	}), nil
}

// mayLeave returns why a host cannot be removed, or nil. It knows what the last steps would refuse, so that no replica
// moves in vain.
func (r *hostRoles) mayLeave(admin *access.Admin, id string) error {
	var self rpc.Peer
	if network, ok := admin.Host.Network.(*secure.Network); ok {
		self, _ = network.Self() // a command without an accepted key has got no status
	}
	switch {
	case r.votes && r.keepMetadata != nil:
		return r.keepMetadata
	case r.votes && r.otherMetadata < metadata.MembersMin:
		return cli.Unavailable("%s is a metadata host, and only %d others are responding: first add another metadata host "+
			"(chasqui host invite --help)", id, r.otherMetadata)
	case r.manages != "":
		return fmt.Errorf("%s manages %s, and the managers of a cell have fixed names: replace a lost manager with one of "+
			"the same name, or evacuate the cell", id, r.manages)
	case self.ID == id:
		return fmt.Errorf("this command uses the key of %s, and would lock itself out: run it on another metadata host", id)
	}
	return nil
}

// isOrWasHost returns nil if a host that is in no status was removed before, or has been invited and has never
// registered. Otherwise the name is wrong.
func isOrWasHost(ctx context.Context, admin *access.Admin, managers []*metadata.Client, id string) error {
	err := setState(ctx, managers, id, catalog.Removed) // a catalog refuses that for a host with replicas
	if !errors.Is(err, metadata.ErrNoSuchIdentity) {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, access.AdminTimeout)
	defer cancel()
	keys, failure := admin.Client.HostKeys(ctx)
	if failure != nil {
		return failure
	}
	if slices.ContainsFunc(slices.Concat(keys.Keys, keys.Former), func(k *catalog.HostKey) bool {
		return k.ID == id && k.Role != secure.Operator
	}) {
		return nil
	}
	return err
}

// revoke locks a host out. Hosts of "chasqui up" have their keys in its folder, and hosts of a plain cluster have none.
func revoke(ctx context.Context, admin *access.Admin, id string) error {
	_, encrypted := admin.Host.Network.(*secure.Network)
	if !encrypted || slices.ContainsFunc(admin.Processes, func(p localcluster.Process) bool { return p.ID == id }) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, access.AdminTimeout)
	defer cancel()
	if err := admin.Client.Revoke(ctx, id, ""); err != nil && !errors.Is(err, metadata.ErrNoSuchIdentity) {
		return err
	}
	return nil
}

// awaitSuccessor waits until enough metadata hosts vote without one whose key was revoked.
func awaitSuccessor(ctx context.Context, admin *access.Admin, progress io.Writer, c *leavingFlags) error {
	ctx, cancel := context.WithTimeout(ctx, c.Wait)
	defer cancel()
	for said := c.Output != "table"; ; {
		if status, err := admin.Client.Status(ctx); err == nil && !status.IsMetadataHost(c.ID) &&
			len(status.CatalogVoters()) >= metadata.MembersMin {
			return nil
		}
		if !said {
			said = true
			if _, err := fmt.Fprintf(progress, "%s: another metadata host is replacing it\n", c.ID); err != nil {
				return err
			}
		}
		if node.Wait(ctx, admin.Host.Clock, access.LookEvery) != nil {
			return cli.Unavailable("no metadata host has replaced %s yet; chasqui status shows why", c.ID)
		}
	}
}
