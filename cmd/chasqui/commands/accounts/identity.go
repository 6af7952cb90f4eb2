// Package accounts has the commands for access control and auditing: accounts, users, access keys, policies, keyrings,
// the audit log and usage reports.
package accounts

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/alecthomas/kong"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

// Commands are the commands about those who may use a cluster. They ask the metadata hosts.
type Commands struct {
	Account accountCommand `cmd:"" help:"Manage accounts."`
	User    userCommand    `cmd:"" help:"Manage users."`
	Role    roleCommand    `cmd:"" help:"Manage roles, which give applications temporary credentials."`
	Key     keyCommand     `cmd:"" help:"Manage access keys."`
	Policy  policyCommand  `cmd:"" help:"Manage the policies of users and roles."`
	Audit   auditCommand   `cmd:"" help:"Show who changed queues, users, keys and policies."`
	Usage   usageCommand   `cmd:"" help:"Show the hourly usage of each account."`
}

// identityFlags are the flags of all these commands.
type identityFlags struct {
	access.AdminCommand `embed:""`
}

// allIdentities returns all accounts, users and keys, in this order: an account, the keys of its root, then each user
// with its keys.
func allIdentities(ctx context.Context, a *access.Admin) ([]*catalog.Identity, error) {
	ctx, cancel := context.WithTimeout(ctx, access.AdminTimeout)
	defer cancel()
	return metadata.Identities(ctx, a.Client)
}

// find returns the identity for which is returns true.
func find(ctx context.Context, a *access.Admin, what string,
	is func(*catalog.Identity) bool) (*catalog.Identity, error) {
	all, err := allIdentities(ctx, a)
	if err != nil {
		return nil, err
	}
	at := slices.IndexFunc(all, is)
	if at < 0 {
		return nil, cli.NotFound("there is no %s", what)
	}
	return all[at], nil
}

// changeAttempts is how often a change is retried after a concurrent change of the record.
const changeAttempts = 5

// changeIdentity changes the identity for which is returns true.
func changeIdentity(ctx context.Context, a *access.Admin, what string, is func(*catalog.Identity) bool,
	change func(*catalog.Identity) error) (*catalog.Identity, error) {
	for attempt := 1; ; attempt++ {
		known, err := find(ctx, a, what, is)
		if err != nil {
			return nil, err
		}
		next := *known
		if err := change(&next); err != nil {
			return nil, err
		}
		err = a.Client.SetIdentity(ctx, &next, known.Version)
		if err == nil || attempt == changeAttempts || !errors.Is(err, metadata.ErrConflict) {
			return &next, err
		}
	}
}

// identityName is an argument that must not be empty. The id of an account has no user and no key, so "chasqui user
// delete $NAME" would otherwise mean the account if NAME is not set.
type identityName string

// UnmarshalText reads a name from the command line.
func (n *identityName) UnmarshalText(text []byte) error {
	if len(text) == 0 {
		return errors.New("must not be empty")
	}
	*n = identityName(text)
	return nil
}

// identityLine is an account, a user or a key in a list.
type identityLine struct {
	Account      string            `json:"account"`
	Name         string            `json:"name,omitempty"`
	Organisation string            `json:"organisation,omitempty"`
	User         string            `json:"user,omitempty"`
	Role         string            `json:"role,omitempty"`
	Key          string            `json:"key,omitempty"`
	Disabled     bool              `json:"disabled"`
	Created      time.Time         `json:"created"`
	Expires      *time.Time        `json:"expires,omitempty"`
	LastUsed     time.Time         `json:"last_used,omitzero"` // only in a list of keys
	Tags         map[string]string `json:"tags,omitempty"`
	Policies     map[string]string `json:"policies,omitempty"`
	Rate         uint64            `json:"rate,omitempty"`
	QueueRate    uint64            `json:"queue_rate,omitempty"`
	Bytes        int64             `json:"bytes,omitempty"`
	QueueBytes   int64             `json:"queue_bytes,omitempty"`
	BytesByQueue map[string]int64  `json:"bytes_by_queue,omitempty"`

	TrustPolicy       string `json:"trust_policy,omitempty"`
	MaxSessionSeconds int64  `json:"max_session_seconds,omitempty"`
}

func lineOf(i *catalog.Identity) identityLine {
	line := identityLine{Account: i.Account, Name: i.Name, Organisation: i.Organisation, User: i.User, Role: i.Role(),
		Key: i.Key, TrustPolicy: catalog.PolicyWithUserNames(i.Trust.Policy), MaxSessionSeconds: i.Trust.MaxSessionMs / 1000,
		Disabled: i.Disabled,
		Created:  time.UnixMilli(i.CreatedMs).UTC(), Tags: i.Tags, Policies: i.Policies, Rate: i.Limits.Rate,
		QueueRate: i.Limits.QueueRate, Bytes: i.Caps.Bytes, QueueBytes: i.Caps.QueueBytes, BytesByQueue: i.Caps.Queues}
	if line.Role != "" {
		line.User = ""
	}
	if i.ExpiresMs != 0 {
		expires := time.UnixMilli(i.ExpiresMs).UTC()
		line.Expires = &expires
	}
	return line
}

// state returns what a table on w says of an identity.
func (l *identityLine) state(w io.Writer) string {
	switch {
	case l.Disabled:
		return "disabled"
	case l.Expires != nil:
		return "until " + cli.TimeFor(w, *l.Expires)
	default:
		return "active"
	}
}

// list shows the identities for which is returns true.
func (c *identityFlags) list(g *cli.Global, plural string, header []string, is func(*catalog.Identity) bool,
	row func(*identityLine) []string) error {
	return c.Administrate(g, func(ctx context.Context, admin *access.Admin) error {
		all, err := allIdentities(ctx, admin)
		if err != nil {
			return err
		}
		lines := []identityLine{}
		for _, i := range all {
			if is(i) {
				lines = append(lines, lineOf(i))
			}
		}
		return c.showLines(g, plural, header, lines, row)
	})
}

// showLines prints a list of identities.
func (c *identityFlags) showLines(g *cli.Global, plural string, header []string, lines []identityLine,
	row func(*identityLine) []string) error {
	var rows [][]string
	for i := range lines {
		rows = append(rows, row(&lines[i]))
	}
	return cli.Show(g.Stdout, c.Output, map[string]any{plural: lines}, header, rows)
}

// create makes an account, a user or a role, and shows it.
func (c *identityFlags) create(g *cli.Global, identity *catalog.Identity) error {
	return c.Administrate(g, func(ctx context.Context, admin *access.Admin) error {
		all, err := allIdentities(ctx, admin)
		if err != nil {
			return err
		}
		if err := identitySetOf(all).add(identity.IdentityID); err != nil {
			return fmt.Errorf("%s was not created: %w", identity, err)
		}
		switch {
		case identity.Role() != "":
			identity.UniqueID = newID(admin.Host.Random, roleIDPrefix)
			identity.Trust.Policy, err = prepareTrust(ctx, g, admin, identity, "")
			if err != nil {
				return err
			}
		case identity.User != "":
			identity.UniqueID = newID(admin.Host.Random, userIDPrefix)
		}
		if err := admin.Client.SetIdentity(ctx, identity, 0); err != nil {
			return err
		}
		identity.CreatedMs = admin.Host.Clock.Now().UnixMilli() // about as the catalog has it
		return c.say(g, identity, "created")
	})
}

// say shows what became of an identity.
func (c *identityFlags) say(g *cli.Global, identity *catalog.Identity, done string) error {
	return cli.Show(g.Stdout, c.Output, lineOf(identity), nil, [][]string{{done + " " + identity.String()}})
}

// identityChangeCommand disables, enables or deletes an account, a user, a role or a key: its name and that of the
// command above it say which.
type identityChangeCommand struct {
	Name          identityName `arg:"" help:"Name of the user or role, or ID of the account or key."`
	Yes           bool         `help:"Do not ask for confirmation before deleting a key or role that is in use." short:"y"`
	identityFlags `embed:""`
}

// Help is shown by chasqui key disable --help, and others.
func (*identityChangeCommand) Help() string {
	return `A disabled account, user, role or key has no permissions. Neither do the users, roles and keys of a disabled
account, the keys of a disabled user, or the sessions of a disabled role. Disabling a user also ends the role sessions
that the user started. Disabling only the key does not end them: use "chasqui role revoke" for that.

Changes reach all frontends within about a second. Before you delete an account or a user, delete everything that
belongs to it.

Examples:

    chasqui key disable CHSQ2ABCDEFGHIJKLMNO
    chasqui user disable alice --account 111122223333
    chasqui account enable 111122223333
    chasqui key delete CHSQ2ABCDEFGHIJKLMNO`
}

// Run changes or deletes an identity.
func (c *identityChangeCommand) Run(g *cli.Global, selected *kong.Context) error {
	verb, kind, name := selected.Selected().Name, selected.Selected().Parent.Name, string(c.Name)
	is := func(i *catalog.Identity) bool {
		switch kind {
		case "key":
			return i.Key == name
		case "role":
			return i.IdentityID == catalog.IdentityID{Account: c.Account, User: catalog.RoleUser(name)}
		case "user":
			return i.IdentityID == catalog.IdentityID{Account: c.Account, User: name}
		default:
			return i.IdentityID == catalog.IdentityID{Account: name}
		}
	}
	if verb == "delete" && (kind == "key" || kind == "role") { // users and accounts are deleted after their keys
		if err := c.confirmDeletion(g, kind+" "+name, is); err != nil {
			return err
		}
	}
	return c.Administrate(g, func(ctx context.Context, admin *access.Admin) error {
		var identity *catalog.Identity
		var err error
		if verb != "delete" {
			identity, err = changeIdentity(ctx, admin, kind+" "+name, is, func(i *catalog.Identity) error {
				i.Disabled = verb == "disable"
				return nil
			})
			if err == nil && identity.Disabled { // afterwards, because a stolen key must end at once
				warnOfUse(ctx, g, admin, identity)
			}
		} else if identity, err = find(ctx, admin, kind+" "+name, is); err == nil {
			err = admin.Client.DeleteIdentity(ctx, identity.IdentityID)
		}
		if err != nil {
			return err
		}
		return c.say(g, identity, strings.TrimSuffix(verb, "e")+"ed")
	})
}
