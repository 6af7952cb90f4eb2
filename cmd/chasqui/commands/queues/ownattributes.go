package queues

import (
	"context"
	"errors"
	"strconv"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	"github.com/aws/smithy-go"

	"chasqui/cmd/chasqui/commands/access"
	"chasqui/node/bytesize"
)

const storedAttribute = ourPrefix + "StoredBytes"

// ownAttributes asks for attributes that SQS does not have. It returns nil if the service does not know all names.
func ownAttributes(ctx context.Context, c *access.Connection, url *string,
	names ...types.QueueAttributeName) (map[string]string, error) {
	got, err := c.GetQueueAttributes(ctx, &sqs.GetQueueAttributesInput{QueueUrl: url, AttributeNames: names})
	if refusal := smithy.APIError(nil); errors.As(err, &refusal) && refusal.ErrorCode() == "InvalidAttributeName" {
		return nil, nil
	}
	if err != nil {
		return nil, c.Explain(access.QueueName(*url), err)
	}
	return got.Attributes, nil
}

// readableSize returns a number of bytes with a unit, or "-" if the number is missing.
func readableSize(number string) string {
	bytes, err := strconv.ParseInt(number, 10, 64)
	if err != nil {
		return "-"
	}
	return bytesize.Size(bytes).String()
}
