package accounts

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/frontend/policy"
	"chasqui/metadata/catalog"
)

// roleCommand are the commands about roles.
type roleCommand struct {
	Ls      roleListCommand       `cmd:"" help:"List the roles of an account."`
	Create  roleCreateCommand     `cmd:"" help:"Create a role."`
	Set     roleSetCommand        `cmd:"" help:"Change the trust policy or the maximum session duration of a role."`
	Revoke  roleRevokeCommand     `cmd:"" help:"End all sessions of a role."`
	Disable identityChangeCommand `cmd:"" help:"Disable a role and its sessions temporarily."`
	Enable  identityChangeCommand `cmd:"" help:"Re-enable a role."`
	Delete  identityChangeCommand `cmd:"" help:"Delete a role, and end its sessions."`
}

// Help is shown by chasqui role --help.
func (*roleCommand) Help() string {
	return `Roles are for applications without a stored access key. Any principal in a role's trust policy can get
temporary credentials for one session. Like a user, a role has the permissions that its own policies and the queue
policies grant it.

Examples:

    chasqui role create deploy --trust-policy trust.json
    chasqui policy attach role/deploy send -f send.json
    chasqui role ls
    chasqui role revoke deploy`
}

type roleListCommand struct {
	identityFlags `embed:""`
}

// Help is shown by chasqui role ls --help.
func (*roleListCommand) Help() string {
	return `Use -o json to see the complete policies.

Example:

    chasqui role ls --account 111122223333`
}

// Run lists roles.
func (c *roleListCommand) Run(g *cli.Global) error {
	return c.list(g, "roles", []string{"ROLE", "STATE", "MAX SESSION", "POLICIES"},
		func(i *catalog.Identity) bool { return i.Account == c.Account && i.Role() != "" },
		func(l *identityLine) []string {
			return []string{l.Role, l.state(g.Stdout), cli.ShortDuration(time.Duration(l.MaxSessionSeconds) * time.Second),
				strings.Join(slices.Sorted(maps.Keys(l.Policies)), ", ")}
		})
}

// providers are issuers of tokens with a short name.
var providers = map[string]string{"github": "token.actions.githubusercontent.com", "gitlab": "gitlab.com"}

// trustFlags say whom a role trusts.
type trustFlags struct {
	Trust       string   `help:"Issuer of the tokens that the role accepts: kubernetes, github, gitlab, or its URL." placeholder:"ISSUER"`
	Subject     []string `help:"Token subject that the role accepts, with * as a wildcard. Can be repeated." sep:"none" placeholder:"SUBJECT"`
	TrustPolicy string   `help:"File with a trust policy in AWS IAM format, instead of --trust and --subject." type:"path" placeholder:"FILE"`
}

type roleCreateCommand struct {
	Name          identityName      `arg:"" help:"Name of the role, unique within the account."`
	MaxSession    time.Duration     `help:"Maximum session duration, 15m to 12h." default:"1h" placeholder:"DURATION"`
	Tag           map[string]string `help:"Tag of the role, for policy conditions on aws:PrincipalTag. Can be repeated." mapsep:"none" placeholder:"KEY=VALUE"`
	trustFlags    `embed:""`
	identityFlags `embed:""`
}

// Help is shown by chasqui role create --help.
func (*roleCreateCommand) Help() string {
	return `An issuer gives tokens to all its users, so specify the subjects that the role accepts, in these formats:

    kubernetes   system:serviceaccount:NAMESPACE:NAME
    github       repo:OWNER/REPOSITORY:ref:refs/heads/main
                 repo:OWNER@ID/REPOSITORY@ID:ref:refs/heads/main, if created or renamed since July 2026
    gitlab       project_path:GROUP/PROJECT:ref_type:branch:ref:main

A * is allowed only after the full name of a namespace, an owner or a group. For GitHub repositories of both
kinds, give --subject twice. Prefer repo:acme@123/* to repo:acme@*/shop@*:ref:refs/heads/main, which would also match a
later owner of the name.

A trust policy can also name users:

    {"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": "sts:AssumeRole",
     "Principal": {"AWS": "arn:aws:iam::000000000000:user/alice"}}]}

Such a user gets credentials with "aws sts assume-role". A session lasts an hour by default, or --max-session if that
is shorter. A request for more than the role allows is rejected.

Examples:

    chasqui role create orders --trust kubernetes --subject system:serviceaccount:shop:orders
    chasqui role create ops --trust-policy trust.json --max-session 4h`
}

// Run makes a role.
func (c *roleCreateCommand) Run(g *cli.Global) error {
	trust, err := c.policy(g, c.Account)
	if err != nil {
		return err
	}
	return c.create(g, &catalog.Identity{
		IdentityID: catalog.IdentityID{Account: c.Account, User: catalog.RoleUser(string(c.Name))}, Tags: c.Tag,
		Trust: catalog.Trust{Policy: trust, MaxSessionMs: c.MaxSession.Milliseconds()},
	})
}

// policy returns the trust policy that the flags ask for.
func (c *trustFlags) policy(g *cli.Global, account string) (text string, err error) {
	var file []byte
	switch {
	case c.TrustPolicy == "" && (c.Trust == "" || len(c.Subject) == 0):
		err = cli.Misused("specify an issuer with --trust and --subject, or a file with --trust-policy")
	case c.TrustPolicy == "":
		file, err = trustPolicy(account, c.Trust, c.Subject)
	case c.Trust != "" || len(c.Subject) > 0:
		err = cli.Misused("--trust-policy cannot be combined with --trust or --subject")
	default:
		file, err = cli.ReadJSON(g, "--trust-policy", c.TrustPolicy)
	}
	if err != nil {
		return "", err
	}
	return compactPolicy(file, policy.OfRole)
}

// trustPolicy returns a policy that accepts the tokens of some subjects.
func trustPolicy(account, issuer string, subjects []string) ([]byte, error) {
	name := cmp.Or(providers[issuer], strings.TrimSuffix(strings.TrimPrefix(issuer, "https://"), "/"))
	return json.Marshal(map[string]any{"Version": "2012-10-17", "Statement": []any{map[string]any{
		"Effect": "Allow", "Action": "sts:AssumeRoleWithWebIdentity",
		"Principal": map[string]any{"Federated": policy.ProviderARN(account, name)},
		"Condition": map[string]any{"StringLike": map[string]any{name + ":sub": subjects}},
	}}})
}

// prepareTrust checks the new trust policy of a role, and returns it with the unique IDs of the users that it names, as
// policies of queues have them: a later user of the same name is another one. The statements of the stored policy are
// never refused.
func prepareTrust(ctx context.Context, g *cli.Global, admin *access.Admin, role *catalog.Identity,
	stored string) (string, error) {
	trust := role.Trust.Policy
	if trust == "" {
		return "", nil // the catalog says that there must be one
	}
	all, err := allIdentities(ctx, admin)
	if err != nil {
		return "", err
	}
	if err := checkPolicy(g, policy.OfRole, trust, stored, identitySetOf(all).accountsFor(role.Account)); err != nil {
		return "", err
	}
	return addUniqueIDs(uniqueIDsOf(all), trust, stored)
}

func uniqueIDsOf(all []*catalog.Identity) map[catalog.IdentityID]string {
	uniqueIDs := map[catalog.IdentityID]string{}
	for _, i := range all {
		uniqueIDs[i.IdentityID] = i.UniqueID
	}
	return uniqueIDs
}

// addUniqueIDs returns a trust policy with the unique IDs that its principals have among the given identities.
func addUniqueIDs(existing map[catalog.IdentityID]string, trust, stored string) (string, error) {
	parsed, err := policy.Parse(trust, policy.OfRole)
	if err != nil {
		return "", fmt.Errorf("the trust policy cannot be used: %w", err)
	}
	added := parsed.Without(catalog.PolicyWithUserNames(stored))
	for _, p := range added.Principals() {
		if _, exists := existing[catalog.IdentityID{Account: p.Account, User: p.User}]; !exists || p.UniqueID != "" {
			return "", cli.NotFound("the trust policy cannot be used: there is no %s", p.ARN())
		}
	}
	uniqueIDs := map[catalog.IdentityID]string{}
	for _, p := range parsed.Principals() {
		id := catalog.IdentityID{Account: p.Account, User: p.User}
		uniqueIDs[id] = existing[id]
	}
	for _, p := range policy.Load(stored, policy.OfRole).Principals() { // a namesake must not inherit from a deleted user
		id := catalog.IdentityID{Account: p.Account, User: p.User}
		uniqueIDs[id] = cmp.Or(uniqueIDs[id], p.UniqueID)
	}
	trust = catalog.ReplaceUsers(trust, func(user catalog.IdentityID, arn, _ string) string {
		if uniqueIDs[user] == "" {
			return arn
		}
		return arn + "#" + uniqueIDs[user]
	})
	if parsed, err = policy.Parse(trust, policy.OfRole); err != nil {
		return "", fmt.Errorf("the trust policy cannot be used: %w", err)
	}
	if p := parsed.WithoutID(); p != nil && uniqueIDs[catalog.IdentityID{Account: p.Account, User: p.User}] != "" {
		return "", fmt.Errorf("the trust policy cannot be used: write %s without escaped characters", p.ARN())
	}
	return trust, nil
}

type roleSetCommand struct {
	Name          identityName  `arg:"" help:"Name of the role."`
	MaxSession    time.Duration `help:"Maximum session duration, 15m to 12h." placeholder:"DURATION"`
	trustFlags    `embed:""`
	identityFlags `embed:""`
}

// Help is shown by chasqui role set --help.
func (*roleSetCommand) Help() string {
	return `Existing sessions stay valid. To end them, run "chasqui role revoke" afterwards.

Examples:

    chasqui role set orders --trust kubernetes --subject system:serviceaccount:shop:orders
    chasqui role set ops --max-session 8h`
}

// Run changes a role.
func (c *roleSetCommand) Run(g *cli.Global) error {
	var trust string
	if c.Trust != "" || len(c.Subject) > 0 || c.TrustPolicy != "" || c.MaxSession == 0 {
		var err error
		if trust, err = c.policy(g, c.Account); err != nil {
			return err
		}
	}
	return c.change(g, c.Name, "changed", func(i *catalog.Identity) error {
		i.Trust.Policy = cmp.Or(trust, i.Trust.Policy)
		i.Trust.MaxSessionMs = cmp.Or(c.MaxSession.Milliseconds(), i.Trust.MaxSessionMs)
		return nil
	})
}

// change changes a role, and says what was done.
func (c *identityFlags) change(g *cli.Global, name identityName, done string,
	change func(*catalog.Identity) error) error {
	id := catalog.IdentityID{Account: c.Account, User: catalog.RoleUser(string(name))}
	return c.Administrate(g, func(ctx context.Context, admin *access.Admin) error {
		role, err := changeIdentity(ctx, admin, id.String(), func(i *catalog.Identity) bool { return i.IdentityID == id },
			func(i *catalog.Identity) (err error) {
				before := i.Trust.Policy
				if err = change(i); err == nil && i.Trust.Policy != before {
					i.Trust.Policy, err = prepareTrust(ctx, g, admin, i, before)
				}
				return err
			})
		if err != nil {
			return err
		}
		return c.say(g, role, done)
	})
}

type roleRevokeCommand struct {
	Name          identityName `arg:"" help:"Name of the role."`
	identityFlags `embed:""`
}

// Help is shown by chasqui role revoke --help.
func (*roleRevokeCommand) Help() string {
	return `All frontends reject the sessions after about a second. AWS SDKs request a new session only when the old one
is due to expire, so restart the applications that should keep working. Any principal that the role still trusts can
get a new session immediately. To prevent that, disable the role or change its trust policy.

Example:

    chasqui role revoke orders`
}

// Run ends the sessions of a role.
func (c *roleRevokeCommand) Run(g *cli.Global) error {
	return c.change(g, c.Name, "revoked the sessions of", func(i *catalog.Identity) error {
		i.Trust.Epoch++
		return nil
	})
}
