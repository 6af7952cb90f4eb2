//go:build !wasip1

package queues

import (
	"context"

	"github.com/alecthomas/kong"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/cmd/chasqui/commands/accounts"
	"chasqui/cmd/chasqui/queuefile"
)

type exportCommand struct {
	Prefix     string `arg:"" optional:"" help:"Name prefix. The dead-letter queues of these queues are exported too."`
	Users      bool   `help:"Also export the users and roles with their policies, but never access keys. Needs the metadata hosts."`
	WithTokens bool   `help:"Export the complete URLs of pushes and subscribers, whose paths and queries may have tokens."`

	cli.ClusterFlags `embed:""`
}

// Help is shown by chasqui queue export --help.
func (*exportCommand) Help() string {
	return `The output has the attributes, policies, tags and dead-letter queues of all queues, and the topics, but no
messages. The command works with any SQS-compatible service, and warns about anything that it cannot export. Exit code
8 means that the service denied access to some of the data.

Attributes with default values are omitted. In policies, the account of the queues is replaced by ${AWS::AccountId},
which "chasqui queue apply" expands to the new account. The paths and queries of URLs are replaced by ****, for which
"chasqui queue apply" keeps the URL that the service has.

Examples:

    chasqui queue export > queues.yaml
    chasqui queue export --users > everything.yaml
    chasqui queue export team-a- > team-a.yaml
    chasqui queue export --endpoint https://sqs.eu-west-1.amazonaws.com --region eu-west-1 > queues.yaml`
}

// Run exports queues.
func (c *exportCommand) Run(ctx context.Context, g *cli.Global, selected *kong.Context, q *Command) error {
	if err := q.Follow(g, selected, &c.ClusterFlags); err != nil {
		return err
	}
	e, err := readQueues(ctx, g, q.Connect(0), c.Prefix)
	if err == nil {
		e.hidesURLs = !c.WithTokens
		e.hidePushURLs()
		err = e.exportTopics(ctx, c.Prefix)
	}
	var identities []queuefile.Identity
	if err == nil && c.Users {
		identities, err = c.exportIdentities(ctx, g, e.Connection)
	}
	if err != nil {
		return err
	}
	if q.Output == "json" {
		err = cli.WriteJSON(g.Stdout, queuefile.Content(e.exported, e.exportedTopics, identities...), "  ")
	} else {
		err = queuefile.Write(g.Stdout, e.exported, e.exportedTopics, identities...)
	}
	if err == nil {
		err = e.warn(g)
	}
	if err == nil && e.refused != nil {
		err = cli.Incomplete("queues or tags are missing, because the service denied access to them")
	}
	if err == nil && e.lacksTokens {
		err = cli.Incomplete("tokens are missing, because the service shows a URL only to a key that may set it")
	}
	return err
}

func (c *exportCommand) exportIdentities(ctx context.Context, g *cli.Global,
	connection *access.Connection) ([]queuefile.Identity, error) {
	admin, account, err := openForIdentities(ctx, g, connection, &c.ClusterFlags)
	if err != nil {
		return nil, err
	}
	defer admin.Close()
	return accounts.Describe(ctx, admin, account, c.Prefix)
}
