//go:build !wasip1

package queues

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/cmd/chasqui/queuefile"
	"chasqui/frontend/consequence"
	"chasqui/frontend/policy"
	"chasqui/frontend/protocol"
	"chasqui/metadata/catalog"
)

type setCommand struct {
	Name          string `arg:"" help:"Name or URL of the queue." complete:"queue"`
	queueSettings `embed:""`
	Untag         []string `help:"Keys of tags to remove." placeholder:"KEY"`
	Yes           bool     `help:"Do not ask for confirmation if the change may lose messages."`
}

// Help is shown by chasqui queue set --help.
func (*setCommand) Help() string {
	return `Other settings are not changed.

If the change may lose messages, the command asks for confirmation on a terminal. Otherwise it requires --yes. Such
changes are a shorter retention that deletes messages now or within an hour, a dead-letter queue with a shorter
retention than its source, and a policy or a size limit that rejects the messages of a topic. A queue with deletion
protection rejects any shorter retention.

Examples:

    chasqui queue set orders VisibilityTimeout=2m
    chasqui queue set orders --dlq orders-dead --max-receives 3
    chasqui queue set orders -a RedrivePolicy=                    # no dead-letter queue any more
    chasqui queue set orders --tag team=red --untag stage`
}

// Run changes a queue.
func (c *setCommand) Run(g *cli.Global, q *Command) error {
	if len(c.Setting)+len(c.Attribute)+len(c.Tag)+len(c.Untag)+len(c.DLQ)+c.MaxReceives == 0 {
		return cli.Misused("nothing to change: specify NAME=VALUE, --dlq QUEUE, --tag KEY=VALUE or --untag KEY")
	}
	ctx := context.Background() // Ctrl-C ends the process here: nothing has been changed
	connection := q.Connect(0)
	url, err := connection.QueueMeant(ctx, c.Name)
	if err != nil {
		return err
	}
	attributes, err := c.attributes()
	if err != nil {
		return err
	}
	change := consequence.Change{
		Action: "SetQueueAttributes", Target: *url, Attributes: maps.Clone(attributes), Tags: c.Tag, RemovedTags: c.Untag,
	}
	if c.DLQ != "" {
		change.Attributes[access.RedrivePolicyAttribute] = new(queuefile.DeadLetter).RedrivePolicy(c.DLQ)
	}
	if err := connection.Confirm(ctx, g, q.Output, c.Yes, change); err != nil {
		return err
	}

	ctx, release := cli.UntilSignal()
	defer release()
	if attributes, err = c.changeAndRetag(ctx, connection, url, attributes); err != nil {
		return err
	}
	if attributes[access.RedrivePolicyAttribute]+attributes[access.RetentionAttribute] != "" {
		warnOfShortRetention(ctx, g, connection, *url)
	}
	if attributes[access.RetentionAttribute] != "" {
		warnSources(ctx, g, connection, *url)
	}
	line := queueLine{Name: access.QueueName(*url), URL: *url}
	fmt.Fprint(g.Stderr, policyWarning("queue "+c.Name, attributes[policyAttribute], policy.OfQueue))
	return g.Say(q.Output, line, "changed "+line.Name)
}

// changeAndRetag sets the attributes and then the tags, and returns the attributes. SQS needs two requests for that.
// So the tags are checked first, and if the service still rejects them, the attributes get their previous values.
func (c *setCommand) changeAndRetag(ctx context.Context, connection *access.Connection, url *string,
	given map[string]string) (attributes map[string]string, err error) {
	var before map[string]string
	if len(c.Tag)+len(c.Untag) > 0 && len(given)+len(c.DLQ)+c.MaxReceives > 0 {
		if err := c.checkTags(ctx, connection, url); err != nil {
			return nil, fmt.Errorf("change queue %s: %w", c.Name, err)
		}
		before = readForUndo(ctx, connection, url, given)
	}
	err = access.RetryConflicts(func() (err error) {
		attributes, err = c.change(ctx, connection, *url)
		return err
	})
	if err != nil {
		return nil, err
	}
	if err = c.retag(ctx, connection, url); err == nil {
		return attributes, nil
	}
	err = connection.Explain("change queue "+c.Name, err)
	if len(attributes) == 0 {
		return nil, err
	}
	if before == nil || !access.IsRejection(ctx, err) {
		return nil, fmt.Errorf("%w; the attributes were changed", err)
	}
	for name := range attributes {
		attributes[name] = before[name]
	}
	if failed := connection.Change(ctx, *url, attributes, nil); failed != nil {
		return nil, fmt.Errorf("%w; the attributes were changed, and could not be set back: %v", err, failed)
	}
	return nil, err
}

// checkTags returns an error if the service would reject the tags because of their form or their number.
func (c *setCommand) checkTags(ctx context.Context, connection *access.Connection, url *string) error {
	for _, key := range slices.Sorted(maps.Keys(c.Tag)) {
		if _, err := protocol.CheckTags([]protocol.Pair{{Name: key, Value: c.Tag[key]}}); err != nil {
			return err
		}
		if setting := catalog.TaggedSetting(key); setting != nil && c.Tag[key] != "" &&
			!setting.Set(new(catalog.Attributes), c.Tag[key]) {
			return fmt.Errorf("the tag %s sets %s, which cannot be %q", key, setting.API(), c.Tag[key])
		}
	}
	all := map[string]string{}
	if present, err := connection.ListQueueTags(ctx, &sqs.ListQueueTagsInput{QueueUrl: url}); err == nil {
		maps.Copy(all, present.Tags) // the caller may have no permission to list them
	}
	maps.DeleteFunc(all, func(key, _ string) bool { return slices.Contains(c.Untag, key) })
	maps.Copy(all, c.Tag)
	if len(all) > catalog.TagsMax {
		return fmt.Errorf("the queue would have %d tags, and can have at most %d", len(all), catalog.TagsMax)
	}
	return protocol.CheckTagKeys(c.Untag)
}

// readForUndo returns the attributes of a queue before a change. It returns nil if the caller cannot read all that the
// change sets, as with a secret.
func readForUndo(ctx context.Context, c *access.Connection, url *string, change map[string]string) map[string]string {
	names := []types.QueueAttributeName{types.QueueAttributeNameAll}
	for _, setting := range catalog.Settings() {
		_, isChanged := change[setting.API()]
		switch {
		case isChanged && !setting.IsReadable():
			return nil
		case isChanged && setting.IsExtension(): // "All" leaves out their defaults
			names = append(names, types.QueueAttributeName(setting.API()))
		}
	}
	before, _ := c.Attributes(ctx, url, names...) // the change needs no permission to read
	return before
}

// retag adds tags before it removes others, because a policy may depend on one or the other. Only a queue without room
// for both loses its tags first.
func (c *setCommand) retag(ctx context.Context, connection *access.Connection, url *string) error {
	tag := func() (err error) {
		if len(c.Tag) > 0 {
			_, err = connection.TagQueue(ctx, &sqs.TagQueueInput{QueueUrl: url, Tags: c.Tag})
		}
		return err
	}
	gone := slices.DeleteFunc(c.Untag, func(key string) bool { _, stays := c.Tag[key]; return stays })
	err := tag()
	full := access.HasCause(err, access.TooManyTags)
	if len(gone) == 0 || err != nil && !full {
		return err
	}
	if _, err = connection.UntagQueue(ctx, &sqs.UntagQueueInput{QueueUrl: url, TagKeys: gone}); err != nil || !full {
		return err
	}
	return tag()
}
