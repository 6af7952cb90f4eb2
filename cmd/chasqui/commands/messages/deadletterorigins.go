package messages

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/sqs"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
)

// originsAttribute of a dead-letter queue lists the names of queues, and words about subscriptions.
const originsAttribute = "ChasquiDeadLetterOrigins"

// originsOf returns whose messages a dead-letter queue may have. Other services tell only which queues name it now.
func originsOf(ctx context.Context, c *access.Connection, url *string) (names []string, err error) {
	attributes, err := c.Attributes(ctx, url, originsAttribute)
	if cli.ExitCode(err, 0) == cli.ExitUnavailable {
		return nil, err
	}
	if text := attributes[originsAttribute]; text != "" {
		err = json.Unmarshal([]byte(text), &names)
		return names, err
	}
	sources, err := c.ListDeadLetterSourceQueues(ctx, &sqs.ListDeadLetterSourceQueuesInput{QueueUrl: url})
	if err != nil {
		return nil, c.Explain(access.QueueName(*url), err)
	}
	for _, source := range sources.QueueUrls {
		if source != *url {
			names = append(names, access.QueueName(source))
		}
	}
	return names, nil
}

// tellWhose says whose messages the queue of --to is about to get. A person is asked if they are of several origins.
func (c *deadLetterRedriveCommand) tellWhose(ctx context.Context, g *cli.Global, d *DeadLetterCommand) error {
	connection, to := d.Connect(0), access.QueueName(c.To)
	url, err := connection.QueueMeant(ctx, c.Queue)
	if err != nil {
		return err
	}
	origins, err := originsOf(ctx, connection, url)
	text := fmt.Sprintf("%s holds the dead letters of %s. With --to, they go to %s instead of back to their source",
		access.QueueName(*url), strings.Join(origins, ", "), to)
	switch {
	case cli.ExitCode(err, 0) == cli.ExitUnavailable:
		return err
	case err != nil: // a move needs no right to ask this
		text = "the service does not report where these dead letters came from: " + err.Error()
	case len(origins) == 0, len(origins) == 1 && (origins[0] == to || c.toSubscription()):
		return nil
	case c.toSubscription():
		text = fmt.Sprintf("%s holds the dead letters of %s. The subscription gets its own dead letters, those of its "+
			"topic's deleted subscriptions, and all with an unknown source", access.QueueName(*url), strings.Join(origins, ", "))
	}
	if len(origins) < 2 || !g.CanAsk() || d.Output == "json" {
		_, err = fmt.Fprintln(g.Stderr, "note:", cli.Plain(text))
		return err
	}
	return g.Insist(cli.Plain(text)+". Move them?", "nothing was moved")
}

// toSubscription reports whether --to has the ARN of a subscription, as topic show prints it.
func (c *deadLetterRedriveCommand) toSubscription() bool {
	return strings.HasPrefix(c.To, "arn:aws:sns:")
}
