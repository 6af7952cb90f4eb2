package queues

import (
	"context"
	"slices"

	"github.com/aws/aws-sdk-go-v2/service/sns"

	"chasqui/cmd/chasqui/commands/access"
	"chasqui/cmd/chasqui/commands/topics"
	"chasqui/cmd/chasqui/queuefile"
	"chasqui/frontend/consequence"
	"chasqui/metadata/catalog"
)

// The subscriptions of a declared topic that the file does not declare. They are shown, and --prune removes them.

// undeclaredSubscriptions returns the subscriptions of a topic that no declaration names. It leaves out those that wait
// for their confirmation: they get no messages, have no ARN by which to remove them, and expire.
func undeclaredSubscriptions(declared *queuefile.Topic, present *topics.Description) []topics.Subscription {
	account, isDeclared := access.AccountInARN(present.ARN), map[string]bool{}
	for _, one := range declared.Subscriptions {
		isDeclared[one.Shown(account).Subscriber] = true
	}
	return slices.DeleteFunc(slices.Clone(present.Subscriptions), func(one topics.Subscription) bool {
		return one.Pending || isDeclared[one.ARN] || isDeclared[one.Declared(account).Subscriber]
	})
}

// pruneSubscriptions notes the undeclared subscriptions of a topic, or removes them. It must run after the declared
// ones were made, because the file may give the messages of one subscriber to another.
//
// subscribed has the ARNs that Subscribe has returned meanwhile. A service can know a declared subscriber under another
// address than the file does, and such a subscription must stay.
func pruneSubscriptions(ctx context.Context, c *access.Connection, t *appliedQueue, undeclared []topics.Subscription,
	subscribed map[string]bool, mode applyMode) error {
	for _, one := range undeclared {
		if subscribed[one.ARN] {
			continue
		}
		is := one.Declared(access.AccountInARN(t.arn))
		what := "subscriber " + catalog.RedactURL(is.Subscriber) // the output may become the log of a deployment
		if !mode.prune {
			t.Undeclared = append(t.Undeclared, what)
			continue
		}
		t.planned = append(t.planned, consequence.Change{Action: "Unsubscribe", Target: one.ARN})
		removal := queuefile.Difference{What: what, From: is.String(), IsRemoval: true}
		err := t.change(removal, mode.dryRun, func() error {
			_, err := c.Topics.Unsubscribe(ctx, &sns.UnsubscribeInput{SubscriptionArn: &one.ARN})
			return c.Explain("remove "+what, err)
		})
		if err != nil {
			return err
		}
	}
	return nil
}
