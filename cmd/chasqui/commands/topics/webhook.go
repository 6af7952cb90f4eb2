package topics

import (
	"cmp"
	"context"
	"slices"

	"github.com/aws/aws-sdk-go-v2/service/sns"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/metadata/catalog"
)

type webhookCommand struct {
	Name           string `arg:"" help:"Name or ARN of the topic." complete:"topic"`
	access.Webhook `embed:""`
}

// Help is shown by chasqui topic webhook --help.
func (*webhookCommand) Help() string {
	return access.ExplainWebhook + `

Examples:

    chasqui topic webhook orders
    chasqui topic webhook photos --format s3     # for RustFS and MinIO`
}

// Run makes an address.
func (c *webhookCommand) Run(ctx context.Context, g *cli.Global, t *Command) error {
	connection := t.Connect(0)
	arn, err := topicMeant(ctx, connection, c.Name)
	if err != nil {
		return err
	}
	present, err := connection.Topics.GetTopicAttributes(ctx, &sns.GetTopicAttributesInput{TopicArn: &arn})
	if err != nil {
		return connection.Explain(c.Name, err)
	}
	const format = WebhookPrefix + "Format"
	url := connection.URLInAccount(access.AccountInARN(arn), access.QueueName(arn))
	return c.Make(g, t.Output, url, catalog.TopicRecord(access.QueueName(arn)), WebhookOf(present.Attributes),
		func(changes []access.WebhookChange) error {
			return SetWebhook(ctx, connection, arn, slices.DeleteFunc(changes, func(change access.WebhookChange) bool {
				is, shown := present.Attributes[WebhookPrefix+change.Name]
				return shown && is == change.Value // if its request failed, the new secret would be stored and never shown
			}), access.Unchanged{format: cmp.Or(present.Attributes[format], catalog.WebhookBody)})
		})
}

// SetWebhook changes how a topic takes webhooks: in one step if the service can, and otherwise in order.
func SetWebhook(ctx context.Context, c *access.Connection, arn string, changes []access.WebhookChange,
	unchanged access.Unchanged) error {
	set := func(name, value string) error {
		request := &sns.SetTopicAttributesInput{TopicArn: &arn, AttributeName: &name, AttributeValue: &value}
		_, err := c.Topics.SetTopicAttributes(ctx, request, unchanged.InSNS)
		return c.Explain("change topic "+access.QueueName(arn), err)
	}
	all := map[string]string{}
	for _, change := range changes {
		all[WebhookPrefix+change.Name] = change.Value
	}
	if known, err := setTogether(ctx, all, set); known {
		return err
	}
	for _, change := range changes {
		if err := set(WebhookPrefix+change.Name, change.Value); err != nil {
			return err
		}
	}
	return nil
}

// WebhookPrefix begins the names of the attributes about webhooks.
const WebhookPrefix = "ChasquiWebhook"

// WebhookOf returns how a topic with these attributes takes webhooks.
func WebhookOf(attributes map[string]string) access.PresentWebhook {
	format := attributes[WebhookPrefix+"Format"]
	return access.PresentWebhook{Format: format,
		HasSecret: format != "" && attributes[WebhookPrefix+"HasSecret"] != "false"}
}
