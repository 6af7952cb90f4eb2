package queues

import (
	"context"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
)

const webhookPrefix = ourPrefix + "Webhook"

type webhookCommand struct {
	Name           string `arg:"" help:"Name or URL of the queue." complete:"queue"`
	access.Webhook `embed:""`
}

// Help is shown by chasqui queue webhook --help.
func (*webhookCommand) Help() string {
	return access.ExplainWebhook + `

Examples:

    chasqui queue webhook orders
    chasqui queue webhook photos --format s3                # for RustFS and MinIO
    chasqui queue webhook pushes --format github --headers X-GitHub-Event
    chasqui queue webhook orders --headers Date,X-Kind      # the secret stays
    chasqui queue webhook orders --end-earlier
    chasqui queue set orders ChasquiWebhookSecret=          # no address any more`
}

// Run makes an address.
func (c *webhookCommand) Run(ctx context.Context, g *cli.Global, q *Command) error {
	connection := q.Connect(0)
	url, err := connection.QueueMeant(ctx, c.Name)
	if err != nil {
		return err
	}
	const format, hasSecret = webhookPrefix + "Format", webhookPrefix + "HasSecret"
	got, err := connection.Attributes(ctx, url, format, hasSecret)
	if err != nil {
		return err
	}
	present := access.PresentWebhook{Format: got[format], HasSecret: got[hasSecret] == "true"}
	return c.Make(g, q.Output, *url, access.QueueName(*url), present, func(changes []access.WebhookChange) error {
		attributes := map[string]string{}
		for _, change := range changes {
			attributes[webhookPrefix+change.Name] = change.Value
		}
		return connection.Change(ctx, *url, attributes, access.Unchanged{format: present.Format})
	})
}
