package queues

import (
	"context"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"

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
func (c *webhookCommand) Run(g *cli.Global, q *Command) error {
	ctx, release := cli.UntilSignal()
	defer release()
	connection := q.Connect(0)
	url, err := connection.QueueMeant(ctx, c.Name)
	if err != nil {
		return err
	}
	present, err := presentWebhook(ctx, connection, url)
	if err != nil {
		return connection.Explain(access.QueueName(*url), err)
	}
	return c.Make(g, q.Output, *url, access.QueueName(*url), present, func(changes []access.WebhookChange) error {
		attributes := map[string]string{}
		for _, change := range changes {
			attributes[webhookPrefix+change.Name] = change.Value
		}
		return connection.Change(ctx, *url, attributes, access.Unchanged{webhookPrefix + "Format": present.Format})
	})
}

// presentWebhook asks how a queue takes webhooks.
func presentWebhook(ctx context.Context, connection *access.Connection, url *string) (access.PresentWebhook, error) {
	const format, hasSecret = webhookPrefix + "Format", webhookPrefix + "HasSecret"
	question := &sqs.GetQueueAttributesInput{QueueUrl: url, AttributeNames: []types.QueueAttributeName{format, hasSecret}}
	got, err := connection.GetQueueAttributes(ctx, question)
	if err != nil {
		return access.PresentWebhook{}, err
	}
	return access.PresentWebhook{Format: got.Attributes[format], HasSecret: got.Attributes[hasSecret] == "true"}, nil
}
