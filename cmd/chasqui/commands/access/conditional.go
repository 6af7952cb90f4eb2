package access

import (
	"context"
	"errors"

	"github.com/aws/aws-sdk-go-v2/service/sns"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"chasqui/frontend/precondition"
)

// ErrChanged is the cause of a change that was refused because of its Unchanged.
var ErrChanged = errors.New("run the command again")

// Unchanged has the attributes from which a command has computed a change, with the values that it has read. chasqui
// refuses the change if they have other values by then. AWS does not look at them.
type Unchanged map[string]string

// AsRead returns some of the attributes that were read. A missing attribute must still be missing.
func AsRead(attributes map[string]string, names ...string) Unchanged {
	u := Unchanged{}
	for _, name := range names {
		u[name] = attributes[name]
	}
	return u
}

// InSNS is an option of SetTopicAttributes and SetSubscriptionAttributes.
func (u Unchanged) InSNS(o *sns.Options) {
	if len(u) > 0 {
		o.APIOptions = append(o.APIOptions, smithyhttp.SetHeaderValue(precondition.Header, precondition.Format(u)))
	}
}

// InSQS is an option of SetQueueAttributes.
func (u Unchanged) InSQS(o *sqs.Options) {
	if len(u) > 0 {
		o.APIOptions = append(o.APIOptions, smithyhttp.SetHeaderValue(precondition.Header, precondition.Format(u)))
	}
}

// Change sets attributes of a queue. Error: ErrChanged.
func (c *Connection) Change(ctx context.Context, url string, attributes map[string]string, u Unchanged) error {
	_, err := c.SetQueueAttributes(ctx, &sqs.SetQueueAttributesInput{QueueUrl: &url, Attributes: attributes}, u.InSQS)
	return c.Explain("change queue "+QueueName(url), err)
}

// conflictsMax bounds the attempts of RetryConflicts. Each conflict means that another change has succeeded, so this
// many commands can change one attribute at the same time.
const conflictsMax = 50

// RetryConflicts repeats a function that reads, changes and writes, for as long as it returns ErrChanged.
func RetryConflicts(change func() error) error {
	for attempt := 1; ; attempt++ {
		if err := change(); !errors.Is(err, ErrChanged) || attempt == conflictsMax {
			return err
		}
	}
}
