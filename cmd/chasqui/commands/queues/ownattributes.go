package queues

import (
	"context"
	"strconv"

	"github.com/aws/aws-sdk-go-v2/service/sqs/types"

	"chasqui/cmd/chasqui/commands/access"
	"chasqui/node/bytesize"
)

const storedAttribute = ourPrefix + "StoredBytes"

// ownAttributes asks for attributes that SQS does not have. It returns nil if the service does not know all names.
func ownAttributes(ctx context.Context, c *access.Connection, url *string,
	names ...types.QueueAttributeName) (map[string]string, error) {
	got, err := c.Attributes(ctx, url, names...)
	if access.HasCode(err, "InvalidAttributeName") {
		return nil, nil
	}
	return got, err
}

// readableSize returns a number of bytes with a unit, or "-" if the number is missing.
func readableSize(number string) string {
	bytes, err := strconv.ParseInt(number, 10, 64)
	if err != nil {
		return "-"
	}
	return bytesize.Size(bytes).String()
}
