package accounts

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/frontend/policy"
	"chasqui/metadata/catalog"
)

// userCommand are the commands about users.
type userCommand struct {
	Ls      userListCommand       `cmd:"" help:"List the users of an account."`
	Create  userCreateCommand     `cmd:"" help:"Create a user."`
	Disable identityChangeCommand `cmd:"" help:"Disable a user temporarily."`
	Enable  identityChangeCommand `cmd:"" help:"Re-enable a user."`
	Delete  identityChangeCommand `cmd:"" help:"Delete a user that has no keys."`
}

// Help is shown by chasqui user --help.
func (*userCommand) Help() string {
	return `A user has the permissions that its own policies and the queue policies grant it. A new user has no
permissions.

Examples:

    chasqui user create alice --tag team=blue
    chasqui policy attach alice send -f send.json
    chasqui key create alice
    chasqui user ls
    chasqui user disable alice`
}

type userListCommand struct {
	identityFlags `embed:""`
}

// Help is shown by chasqui user ls --help.
func (*userListCommand) Help() string {
	return `Use -o json to see the complete policies.

Examples:

    chasqui user ls --account 111122223333
    chasqui user ls -o json | jq '.users[] | select(.user == "alice") | .policies'`
}

// Run lists users.
func (c *userListCommand) Run(g *cli.Global) error {
	return c.list(g, "users", []string{"USER", "STATE", "POLICIES"},
		func(i *catalog.Identity) bool {
			return i.Account == c.Account && i.User != "" && i.Key == "" && i.Role() == ""
		},
		func(l *identityLine) []string {
			return []string{l.User, l.state(g.Stdout), strings.Join(slices.Sorted(maps.Keys(l.Policies)), ", ")}
		})
}

type userCreateCommand struct {
	Name          identityName      `arg:"" help:"Name of the user, unique within the account."`
	Tag           map[string]string `help:"Tag of the user, for policy conditions on aws:PrincipalTag. Can be repeated." mapsep:"none" placeholder:"KEY=VALUE"`
	identityFlags `embed:""`
}

// Help is shown by chasqui user create --help.
func (*userCreateCommand) Help() string {
	return `Example:

    chasqui user create alice --account 111122223333 --tag team=blue`
}

// Run makes a user.
func (c *userCreateCommand) Run(g *cli.Global) error {
	return c.create(g, &catalog.Identity{IdentityID: catalog.IdentityID{Account: c.Account, User: string(c.Name)},
		Tags: c.Tag})
}

// policyCommand are the commands about the policies of users and roles.
type policyCommand struct {
	Attach policyAttachCommand `cmd:"" help:"Attach a policy to a user or a role, or replace it."`
	Detach policyDetachCommand `cmd:"" help:"Detach a policy from a user or a role."`
}

// Help is shown by chasqui policy --help.
func (*policyCommand) Help() string {
	return `Policies use the AWS IAM format. This policy lets a user send to the queues whose names start with the user's
name:

    {"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": "sqs:SendMessage",
     "Resource": "arn:aws:sqs:*:000000000000:${aws:username}-*"}]}

Examples:

    chasqui policy attach alice send -f send.json
    chasqui policy attach role/orders send -f send.json
    chasqui policy detach alice send`
}

type policyAttachCommand struct {
	User          identityName `arg:"" help:"Name of the user, or role/NAME for a role."`
	Name          identityName `arg:"" help:"Name of the policy, unique for the user or role."`
	File          string       `help:"File with the policy, or - for standard input." short:"f" type:"path" placeholder:"FILE"`
	identityFlags `embed:""`
}

// Help is shown by chasqui policy attach --help.
func (*policyAttachCommand) Help() string {
	return `The policy takes effect on all frontends after about a second.

Examples:

    chasqui policy attach alice send -f send.json
    chasqui policy attach alice send -f - --account 111122223333 < send.json`
}

// Run gives a user a policy.
func (c *policyAttachCommand) Run(g *cli.Global) error {
	if c.File == "" {
		return cli.Misused("no policy to attach: specify a file with -f FILE")
	}
	file, err := cli.ReadJSON(g, "--file", c.File)
	if err != nil {
		return err
	}
	text, err := compactPolicy(file, policy.OfUser)
	if err != nil {
		return err
	}
	name := string(c.Name)
	return c.changePolicies(g, c.User, "attached "+name+" to", func(policies map[string]string, all identitySet) error {
		if err := checkPolicyName(name, policies); err != nil {
			return err
		}
		if err := checkPolicy(g, policy.OfUser, text, policies[name], all.accountsFor(c.Account)); err != nil {
			return err
		}
		policies[name] = text
		return nil
	})
}

// policyNouns are what messages call the policies of identities.
var policyNouns = map[policy.Kind]string{policy.OfUser: "policy", policy.OfRole: "trust policy"}

// compactPolicy returns a policy without blanks, or says why it cannot be read.
func compactPolicy(text []byte, kind policy.Kind) (string, error) {
	if _, err := policy.Parse(string(text), kind); err != nil {
		return "", fmt.Errorf("the %s cannot be used: %w", policyNouns[kind], err)
	}
	var buffer bytes.Buffer
	err := json.Compact(&buffer, text)
	return buffer.String(), err
}

// checkPolicy returns an error if a policy cannot replace a stored policy, which is "" if there is none. Scripts set
// the same policy again and again, so a stored statement that would be refused today only gets a notice.
func checkPolicy(g *cli.Global, kind policy.Kind, text, stored string, hasAccount func(string) (bool, error)) error {
	what, parsed := policyNouns[kind], policy.Load(text, kind)
	added := parsed.Without(catalog.PolicyWithUserNames(stored))
	if err := cmp.Or(added.Refusal(), added.CheckAccounts(hasAccount)); err != nil {
		return fmt.Errorf("the %s cannot be used: %w", what, err)
	}
	if err := cmp.Or(parsed.Refusal(), parsed.CheckAccounts(hasAccount)); err != nil {
		fmt.Fprintf(g.Stderr, "notice: the stored %s would be rejected as a new policy: %v\n", what, err)
	}
	if err := parsed.Warning(); err != nil {
		fmt.Fprintf(g.Stderr, "warning: in the %s, %s\n", what, cli.Plain(err.Error()))
	}
	return nil
}

type policyDetachCommand struct {
	User          identityName `arg:"" help:"Name of the user, or role/NAME for a role."`
	Name          identityName `arg:"" help:"Name of the policy."`
	identityFlags `embed:""`
}

// Help is shown by chasqui policy detach --help.
func (*policyDetachCommand) Help() string {
	return `Example:

    chasqui policy detach alice send`
}

// Run takes a policy from a user.
func (c *policyDetachCommand) Run(g *cli.Global) error {
	return c.changePolicies(g, c.User, fmt.Sprintf("detached %s from", c.Name),
		func(policies map[string]string, _ identitySet) error {
			if policies[string(c.Name)] == "" {
				return fmt.Errorf("%s has no policy %s", catalog.IdentityID{Account: c.Account, User: string(c.User)}, c.Name)
			}
			delete(policies, string(c.Name))
			return nil
		})
}

// changePolicies changes the policies of a user, and says what was done.
func (c *identityFlags) changePolicies(g *cli.Global, user identityName, done string,
	change func(map[string]string, identitySet) error) error {
	return c.Administrate(g, func(ctx context.Context, admin *access.Admin) error {
		all, err := allIdentities(ctx, admin)
		if err != nil {
			return err
		}
		id := catalog.IdentityID{Account: c.Account, User: string(user)}
		identity, err := changeIdentity(ctx, admin, id.String(), func(i *catalog.Identity) bool { return i.IdentityID == id },
			func(i *catalog.Identity) error {
				policies := map[string]string{}
				maps.Copy(policies, i.Policies)
				i.Policies = policies
				return change(policies, identitySetOf(all))
			})
		if err != nil {
			return err
		}
		return c.say(g, identity, done)
	})
}
