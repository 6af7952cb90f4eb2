// Package hosts has the commands that manage the machines of a cluster: hosts, cells and virtual IPs.
package hosts

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node/localcluster"
	"chasqui/node/replicas"
	"chasqui/node/rpc"
	"chasqui/node/secure"
)

// Commands are the commands that say whom the hosts of a cluster accept, and what backend hosts hold.
type Commands struct {
	Invite  inviteCommand  `cmd:"" help:"Create a token that lets a host or an operator join the cluster."`
	Ls      listCommand    `cmd:"" help:"List the keys of all hosts and operators, and pending invitations."`
	Revoke  revokeCommand  `cmd:"" help:"Revoke the access of a host or an operator."`
	MayStop mayStopCommand `cmd:"" help:"Check whether the cluster stays available if a host stops now."`
	Drain   drainCommand   `cmd:"" help:"Prepare a host for shutdown, and wait until it is safe to stop."`
	Undrain undrainCommand `cmd:"" help:"Return a drained host to service."`
	Remove  removeCommand  `cmd:"" help:"Move all replicas off a host, and remove it from the cluster."`
	GiveUp  giveUpCommand  `cmd:"" help:"Disaster recovery: continue without permanently lost backend hosts, and lose the data that only they have."`
}

type inviteCommand struct {
	ID                  string        `arg:"" optional:"" help:"The --id of the host, or the name of the operator."`
	Role                string        `arg:"" optional:"" help:"metadata, backend, manager, frontend, tls, balancer or operator."`
	Address             string        `arg:"" optional:"" help:"RPC address at which other hosts reach the host. Operators have no address." default:"-"`
	Found               bool          `help:"Create the token with which the first three hosts bootstrap a cluster (chasqui serve). Needs no running host."`
	Roles               string        `name:"role" help:"Invite a machine that runs chasqui serve. Its ID is its network name. all: it runs the usual roles, or takes over those of a lost host with the same name. metadata+all: it also becomes a metadata host. tiebreaker: it runs with --tiebreaker." enum:"all,metadata+all,tiebreaker," default:"" placeholder:"all"`
	Valid               time.Duration `help:"How long the token is valid, up to 24h." default:"1h"`
	access.AdminCommand `embed:""`

	note string // for the operator, beside the token
}

// Help is shown by chasqui host invite --help.
func (*inviteCommand) Help() string {
	return `For a backend host, the address is its --advertise or --listen address. For other hosts, it is the --control
address. The token admits only the first host that uses it, so keep it secret. You can pass it in CHASQUI_JOIN instead
of --join, which keeps it out of process lists.

A machine that runs "chasqui serve --alone" grows into a cluster of three once two machines have joined with --role
all.

To add a host with only the metadata role, invite it with its address. Then start it with --listen and --join, and
without --members.

Examples:

    chasqui host invite --found
    chasqui host invite d.example --role all
    chasqui serve --data /var/lib/chasqui --hosts a.example,b.example,c.example --join TOKEN

    chasqui host invite d.example --role metadata+all    # in place of a lost metadata host, or in addition

    chasqui host invite backend-4 backend 10.0.0.4:9360
    chasqui backend --id backend-4 --listen 10.0.0.4:9360 --data /var/lib/chasqui --join TOKEN

    chasqui host invite bob operator
    chasqui context add shop https://sqs.example.org --host-key ~/.chasqui-key --join TOKEN`
}

// Run prints a token.
func (c *inviteCommand) Run(g *cli.Global) error {
	switch {
	case c.Found:
		return c.found(g)
	case c.ID == "" || (c.Role == "") == (c.Roles == ""):
		return cli.Misused("specify whom to invite: an ID and a role, an ID and --role all, or --found")
	case c.Roles != "": // complete does the rest
	case !slices.Contains([]string{localcluster.Metadata, localcluster.Backend, localcluster.Manager,
		localcluster.Frontend, localcluster.TLS, localcluster.Balancer, secure.Operator}, c.Role):
		return cli.Misused("%q cannot be invited: the role must be metadata, backend, manager, frontend, tls, "+
			"balancer or operator", c.Role)
	case (c.Role == secure.Operator) != (c.Address == secure.NoAddress):
		return cli.Misused("a host needs the address at which other hosts reach it, and an operator must not have one")
	}
	return c.Administrate(g, func(ctx context.Context, admin *access.Admin) error {
		if err := c.complete(ctx, admin); err != nil {
			return err
		}
		token, err := invite(ctx, admin, rpc.Peer{Role: c.Role, ID: c.ID}, c.Address, c.Valid)
		if err != nil {
			return err
		}
		if g.OnTerminal() {
			if _, err := fmt.Fprint(g.Stderr, c.note); err != nil {
				return err
			}
		}
		return g.Say(c.Output, map[string]any{"token": token}, token)
	})
}

// invite returns a token with which a host or an operator can join. For keeps see metadata.Client.Invite.
func invite(ctx context.Context, admin *access.Admin, peer rpc.Peer, address string, valid time.Duration,
	keeps ...[]byte) (string, error) {
	network, ok := admin.Host.Network.(*secure.Network)
	if !ok {
		return "", errors.New(
			"this cluster runs without TLS (--plain-cluster), so hosts join without an invitation",
		)
	}
	token, err := secure.NewToken(admin.Host.Random, peer, address, network.MetadataPins())
	if err != nil {
		return "", err
	}
	return token.String(), admin.Client.Invite(ctx, token, valid, keeps...)
}

// found prints a token that no cluster knows: the hosts that have it are the cluster.
func (c *inviteCommand) found(g *cli.Global) error {
	if c.ID != "" || c.Roles != "" {
		return cli.Misused("--found creates one token for the first three hosts, so it takes no ID and no role")
	}
	host, err := cli.OpenHost(g, "console", "")
	if err != nil {
		return err
	}
	defer host.Tasks.Stop()
	token, err := secure.NewToken(host.Random, rpc.Peer{}, "", nil)
	if err != nil {
		return err
	}
	return g.Say(c.Output, map[string]any{"token": token.String()}, token.String())
}

// complete finds out what the command line does not say about a host that runs all roles. It listens on the same port
// as the metadata hosts.
func (c *inviteCommand) complete(ctx context.Context, admin *access.Admin) error {
	if c.Roles == "" && c.Role != localcluster.Metadata {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, access.AdminTimeout)
	defer cancel()
	status, err := admin.Client.Status(ctx)
	if err != nil {
		return err
	}
	replaces := status.IsMetadataHost(c.ID)
	if (c.Role == localcluster.Metadata || c.Roles == metadataToo || c.Roles == localcluster.Tiebreaker) && !replaces {
		if err := metadataHostJoins(status); err != nil {
			return err
		}
	}
	if c.Roles == "" {
		return nil
	}
	if c.Address == secure.NoAddress {
		port, err := portOf(admin)
		if err != nil {
			return err
		}
		c.Address = net.JoinHostPort(c.ID, port)
	}
	keys, err := admin.Client.HostKeys(ctx)
	if err != nil {
		return err
	}
	c.Role, err = c.rolesOfMachine(status, keys)
	if first := singleMachine(status, keys); first != nil && err == nil {
		return c.completeNewcomer(first, keys)
	}
	return err
}

// rolesOfMachine returns the roles of a machine of "chasqui serve". In place of a lost machine it gets the roles of
// that one. A machine that "cell add" has invited stays a manager, although its cell is not registered yet.
func (c *inviteCommand) rolesOfMachine(status *metadata.Status, keys *metadata.HostKeys) (string, error) {
	for _, cell := range status.Cells {
		manages := slices.ContainsFunc(cell.Managers, func(m replicas.Member) bool { return m.Address == c.Address })
		switch {
		case manages && c.Roles != localcluster.AllRoles:
			return "", fmt.Errorf("%s manages %s, so it cannot be a metadata host: invite it with --role all", c.ID, cell.ID)
		case manages:
			return secure.ManagerRoles, nil
		}
	}
	// If enough metadata hosts were left, the lost one has no vote any more. It is registered until it is removed.
	wasMetadata := lastRole(keys.Former, c.ID) == secure.FounderRoles && isRegistered(status, c.ID) &&
		metadataHostJoins(status) == nil
	if lost := predecessor(status, c.Address); lost != "" && lost != c.ID {
		wasMetadata = metadataHostJoins(status) == nil
		c.note = fmt.Sprintf("When the new machine is ready, run: chasqui host remove %s\n", lost)
	}
	switch {
	case c.isTiebreaker(status, keys):
		return secure.TiebreakerRoles, tiebreakerJoins(c.ID, keys)
	case c.Roles == metadataToo || status.IsMetadataHost(c.ID) || wasMetadata:
		return secure.FounderRoles, nil
	case slices.ContainsFunc(keys.Keys, func(k *catalog.HostKey) bool {
		return k.ID == c.ID && k.Role == secure.ManagerRoles
	}):
		return secure.ManagerRoles, nil
	}
	return secure.AllRoles, nil
}

// lastRole returns the role of the last key that a host has in a list, or "". Invitations do not count.
func lastRole(keys []*catalog.HostKey, id string) string {
	for _, k := range slices.Backward(keys) {
		if k.ID == id && k.Fingerprint != "" {
			return k.Role
		}
	}
	return ""
}

// metadataHostJoins returns an error if a further metadata host would never get a vote.
func metadataHostJoins(status *metadata.Status) error {
	if len(status.CatalogVoters()) >= catalog.ReplicasMax {
		return fmt.Errorf("the limit of %d metadata hosts is reached: first remove one (chasqui host remove)",
			catalog.ReplicasMax)
	}
	return metadataHostsChange(status)
}

// metadataHostsChange returns an error if metadata hosts can neither join nor leave.
func metadataHostsChange(status *metadata.Status) error {
	if slices.ContainsFunc(status.Members, func(m metadata.MemberStatus) bool { return len(m.Shards) > 0 }) {
		return errors.New("the metadata hosts of a cluster with --shards have fixed names: replace a lost host with one " +
			"of the same name")
	}
	return nil
}

// metadataToo is --role for a host of chasqui serve that becomes a metadata host too.
const metadataToo = "metadata+all"

// portOf returns the port on which hosts of "chasqui serve" answer one another.
func portOf(admin *access.Admin) (string, error) {
	_, port, err := net.SplitHostPort(admin.Metadata[0])
	if err != nil {
		return "", fmt.Errorf("the address %s of a metadata host: %w", admin.Metadata[0], err)
	}
	return port, nil
}

type listCommand struct {
	access.AdminCommand `embed:""`
}

// Help is shown by chasqui host ls --help.
func (*listCommand) Help() string {
	return `Hosts with an empty INVITED BY column are listed in the --pins file of the metadata hosts.

Examples:

    chasqui host ls
    chasqui host ls -o json | jq -r .revoked[]`
}

// hostLine is a key or an invitation in a list.
type hostLine struct {
	ID      string     `json:"id"`
	Role    string     `json:"role"`
	Address string     `json:"address,omitempty"`
	Key     string     `json:"key,omitempty"`
	By      string     `json:"invited_by,omitempty"`
	Expires *time.Time `json:"expires,omitempty"`
}

// Run lists keys and invitations.
func (c *listCommand) Run(g *cli.Global) error {
	return c.Administrate(g, func(ctx context.Context, admin *access.Admin) error {
		keys, err := admin.Client.HostKeys(ctx)
		if err != nil {
			return err
		}
		lines, rows := []hostLine{}, [][]string(nil)
		now := admin.Host.Clock.Now()
		for _, k := range keys.Keys {
			line := hostLine{ID: k.ID, Role: k.Role, Address: k.Address, Key: k.Fingerprint, By: k.InvitedBy}
			state := k.Fingerprint
			if k.Fingerprint == "" {
				until := time.UnixMilli(k.ExpiresMs).UTC()
				line.Expires, state = &until, "invited until "+cli.TimeFor(g.Stdout, until)
				if until.Before(now) {
					state = "invitation expired " + cli.TimeFor(g.Stdout, until)
				}
			}
			lines, rows = append(lines, line), append(rows, []string{k.ID, k.Role, k.Address, state, k.InvitedBy})
		}
		return cli.Show(g.Stdout, c.Output, map[string]any{"hosts": lines, "revoked": keys.Revoked},
			[]string{"ID", "ROLE", "ADDRESS", "KEY", "INVITED BY"}, rows)
	})
}

type revokeCommand struct {
	ID                  string `arg:"" optional:"" help:"The --id of the host, or the name of the operator. For an operator, this revokes all keys and pending invitations."`
	Key                 string `help:"Revoke only this key, as chasqui host ls shows it." placeholder:"SHA256:..."`
	access.AdminCommand `embed:""`
}

// Help is shown by chasqui host revoke --help.
func (*revokeCommand) Help() string {
	return `Within a few seconds, all hosts close the connections that use the key, and they never accept it again. You
can invite the host again, and it then creates a new key.

Examples:

    chasqui host revoke backend-4
    chasqui host revoke --key SHA256:47DEQpj8HBSa+/TImW+5JCeuQeRkm5NMpJWZG3hSuFU`
}

// Run revokes keys.
func (c *revokeCommand) Run(g *cli.Global) error {
	if (c.ID == "") == (c.Key == "") {
		return cli.Misused("specify either the name of a host or an operator, or --key")
	}
	return c.Administrate(g, func(ctx context.Context, admin *access.Admin) error {
		if slices.ContainsFunc(admin.Processes, func(p localcluster.Process) bool { return p.ID == c.ID }) {
			return fmt.Errorf("%s is a process of \"chasqui up\" on this machine: to replace its key, delete its line from "+
				"the file pins in the data directory, restart the cluster, and then revoke the old key with --key (chasqui "+
				"host ls shows it)", c.ID)
		}
		return c.revoke(ctx, g, admin)
	})
}

// revoke revokes the keys, unless an earlier attempt has done so.
func (c *revokeCommand) revoke(ctx context.Context, g *cli.Global, admin *access.Admin) error {
	keys, err := admin.Client.HostKeys(ctx)
	if err != nil {
		return err
	}
	err = admin.Client.Revoke(ctx, c.ID, c.Key)
	repeated := errors.Is(err, metadata.ErrNoSuchIdentity) &&
		slices.ContainsFunc(keys.Former, func(k *catalog.HostKey) bool { return k.ID == c.ID })
	if errors.Is(err, metadata.ErrNoSuchIdentity) && !repeated && c.ID != "" {
		return fmt.Errorf("%w%s", err, hintAtID(keys.Keys, c.ID))
	} else if err != nil && !repeated {
		return err
	}
	if _, err := fmt.Fprintf(g.Stdout, "revoked %s%s\n", c.ID, c.Key); err != nil {
		return err
	}
	roles := map[string]string{secure.FounderRoles: metadataToo, secure.TiebreakerRoles: localcluster.Tiebreaker}
	role := roles[lastRole(slices.Concat(keys.Former, keys.Keys), c.ID)]
	if role == "" {
		return nil
	}
	name := c.ID
	for _, k := range keys.Keys {
		if k.ID == c.ID && k.Fingerprint != "" {
			name = nameOf(k.Address)
		}
	}
	_, err = fmt.Fprintf(g.Stderr,
		"%s was a metadata host. To replace it: chasqui host invite %s --role %s\n", c.ID, name, role)
	return err
}
