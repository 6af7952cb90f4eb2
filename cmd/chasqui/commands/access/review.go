package access

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sns"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/smithy-go/middleware"

	"chasqui/cmd/chasqui/cli"
	"chasqui/frontend/consequence"
	"chasqui/node"
)

// A command must call Confirm before a change that may lose messages. So that no command can forget that, a Connection
// does not send such a request until then.

// Confirm returns nil if a command may make some changes. If they erase or strand messages, it asks a person, unless
// yes is set. output is the command's format of output.
func (c *Connection) Confirm(ctx context.Context, g *cli.Global, output string, yes bool,
	changes ...consequence.Change) error {
	facts := c.Facts()
	err := Confirm(ctx, g, facts, output, yes, changes...)
	switch {
	case err == nil:
		c.SkipReview()
	case cli.ExitCode(err, 0) == cli.ExitMisused && facts.Unavailable() != nil: // a later attempt may need no --yes
		return cli.Unavailable("%w, or try again", err)
	}
	return err
}

// SkipReview lets the connection send all requests. The caller must know that they lose no messages.
func (c *Connection) SkipReview() { c.isReviewed.Store(true) }

// deliveryWaitMax is how long a command waits for messages that are being delivered, before it asks about them.
const deliveryWaitMax = 5 * time.Second

// Confirm is Connection.Confirm with any source of facts.
func Confirm(ctx context.Context, g *cli.Global, facts consequence.Service, output string, yes bool,
	changes ...consequence.Change) error {
	if yes { // only a rejection by deletion protection matters, which a later step of the command must not meet
		isOther := func(change consequence.Change) bool { return change.Action != "SetQueueAttributes" }
		_, err := Consequences(ctx, facts, slices.DeleteFunc(slices.Clone(changes), isOther))
		return err
	}
	found, err := awaitDeliveries(ctx, g, facts, changes)
	if err != nil || len(found) == 0 {
		return err
	}
	effect := strings.Join(consequence.Questions(found), "\n")
	if slices.ContainsFunc(found, func(c consequence.Consequence) bool { return c.Kind != consequence.Erases }) {
		return g.ConfirmChange(output, effect)
	}
	return g.ConfirmDeletion(output, effect)
}

// awaitDeliveries is Consequences, but gives messages that are on their way to subscribers some time to arrive.
func awaitDeliveries(ctx context.Context, g *cli.Global, facts consequence.Service,
	changes []consequence.Change) ([]consequence.Consequence, error) {
	mayPass := func(c consequence.Consequence) bool { return c.MayPass }
	found, err := Consequences(ctx, facts, changes)
	if err != nil || !slices.ContainsFunc(found, mayPass) {
		return found, err
	}
	deadline := cli.Clock().Now().Add(deliveryWaitMax)
	for err == nil && slices.ContainsFunc(found, mayPass) && cli.Clock().Now().Before(deadline) {
		if err := node.Wait(ctx, cli.Clock(), LookEvery); err != nil {
			return nil, err
		}
		found, err = Consequences(ctx, facts, changes)
	}
	return found, err
}

// Consequences returns those consequences of some changes that need a confirmation. It returns an error if deletion
// protection rejects one of the changes.
func Consequences(ctx context.Context, facts consequence.Service,
	changes []consequence.Change) ([]consequence.Consequence, error) {
	review := &consequence.Review{Service: facts}
	review.Plan(changes)
	found := make([][]consequence.Consequence, len(changes))
	err := ForEach(ctx, changes, func(ctx context.Context, i int) error {
		for _, c := range review.Of(ctx, changes[i]) {
			if c.IsRejected {
				return cli.Misused("%s; turn off the protection first: chasqui queue set %s -a "+
					"ChasquiDeletionProtection=false", c.Text, QueueName(changes[i].Target))
			}
			if c.NeedsConfirmation() {
				found[i] = append(found[i], c)
			}
		}
		return nil
	})
	return slices.Concat(found...), err
}

var errUnreviewed = errors.New("the request was not sent, because it may lose messages, and this command has not " +
	"checked that: please report this as a bug")

// requireReview is an option of the SDK's clients.
func (c *Connection) requireReview(stack *middleware.Stack) error {
	check := func(ctx context.Context, in middleware.InitializeInput,
		next middleware.InitializeHandler) (middleware.InitializeOutput, middleware.Metadata, error) {
		if !c.isReviewed.Load() {
			worst := new(consequence.Review).Of(ctx, changeOf(stack.ID(), in.Parameters))
			if slices.ContainsFunc(worst, consequence.Consequence.NeedsConfirmation) {
				return middleware.InitializeOutput{}, middleware.Metadata{}, errUnreviewed
			}
		}
		return next.HandleInitialize(ctx, in)
	}
	return stack.Initialize.Add(middleware.InitializeMiddlewareFunc("RequireReview", check), middleware.After)
}

// changeOf returns the change that the input of an action makes, without its target.
func changeOf(action string, input any) consequence.Change {
	change := consequence.Change{Action: action}
	switch input := input.(type) {
	case *sqs.SetQueueAttributesInput:
		change.Attributes = input.Attributes
	case *sqs.TagQueueInput:
		change.Tags = input.Tags
	case *sqs.UntagQueueInput:
		change.RemovedTags = input.TagKeys
	case *sns.SetTopicAttributesInput:
		change.Attributes = map[string]string{aws.ToString(input.AttributeName): aws.ToString(input.AttributeValue)}
	case *sns.SetSubscriptionAttributesInput:
		change.Attributes = map[string]string{aws.ToString(input.AttributeName): aws.ToString(input.AttributeValue)}
	}
	return change
}
