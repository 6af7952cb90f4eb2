//go:build !wasip1

package queues

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/sqs/types"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/cmd/chasqui/queuefile"
	"chasqui/metadata/catalog"
)

// queueSettings are the flags that set attributes and tags of a queue.
type queueSettings struct {
	Setting     []string          `arg:"" optional:"" help:"NAME=VALUE, as an alternative to --attribute." complete:"attribute"`
	Attribute   map[string]string `help:"Queue attribute, as in the SQS API. Can be repeated. Durations and sizes may have a unit: VisibilityTimeout=5m, MaximumMessageSize=256KiB." short:"a" mapsep:"none" placeholder:"NAME=VALUE" complete:"attribute"`
	Tag         map[string]string `help:"Tag of the queue. Can be repeated." mapsep:"none" placeholder:"KEY=VALUE"`
	DLQ         string            `name:"dlq" help:"Dead-letter queue for messages that were received too many times. If it does not exist, it is created with a retention period of 14 days." placeholder:"QUEUE" complete:"queue"`
	MaxReceives int               `help:"How many times a message may be received before it moves to the dead-letter queue. Default: unchanged, or 5." placeholder:"N"`
}

// attributes returns the attributes as the service takes them, except for that of --dlq.
func (s *queueSettings) attributes() (map[string]string, error) {
	attributes, given := map[string]string{}, maps.Clone(s.Attribute)
	if given == nil {
		given = map[string]string{}
	}
	for _, setting := range s.Setting {
		name, value, _ := strings.Cut(setting, "=")
		if name == setting {
			return nil, cli.Misused("%s: expected NAME=VALUE, such as VisibilityTimeout=5m", setting)
		}
		given[name] = value
	}
	for name, value := range given {
		if name == "" {
			return nil, cli.Misused("=%s: expected NAME=VALUE", value)
		}
		name = strings.ToUpper(name[:1]) + name[1:] // as files that declare queues may write it
		plain, err := withoutUnit(name, value)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		attributes[name] = plain
	}
	return attributes, nil
}

// submit calls request, which creates or changes a queue, after it has added the policy of --dlq to attributes.
func (s *queueSettings) submit(ctx context.Context, c *access.Connection, queue string, attributes map[string]string,
	request func() error) error {
	_, linked := attributes[access.RedrivePolicyAttribute]
	switch {
	case s.DLQ == "" && s.MaxReceives != 0:
		return cli.Misused("--max-receives requires --dlq QUEUE")
	case s.DLQ == "":
		return request()
	case linked:
		return cli.Misused("specify either --dlq or -a %s", access.RedrivePolicyAttribute)
	case strings.HasSuffix(queue, ".fifo") != strings.HasSuffix(s.DLQ, ".fifo"):
		return cli.Misused(
			"--dlq %s: a FIFO queue needs a FIFO dead-letter queue, and a standard queue a standard one", s.DLQ,
		)
	}
	policy := queuefile.DeadLetter{MaxReceives: cmp.Or(s.MaxReceives, queuefile.DefaultMaxReceives)}
	return c.WithDeadLetterQueue(ctx, s.DLQ, func(arn string) error {
		attributes[access.RedrivePolicyAttribute] = policy.RedrivePolicy(arn)
		return request()
	})
}

// change sets the attributes of an existing queue, and returns them. --dlq and --max-receives are two halves of one
// attribute, and each alone keeps the other half.
func (s queueSettings) change(ctx context.Context, c *access.Connection, url string) (map[string]string, error) {
	var unchanged access.Unchanged
	if (s.DLQ == "") != (s.MaxReceives == 0) {
		has, err := c.Attributes(ctx, &url, types.QueueAttributeNameRedrivePolicy)
		if err == nil {
			unchanged = access.AsRead(has, access.RedrivePolicyAttribute)
		} else if s.DLQ == "" || !access.HasCode(err, "AccessDenied", "AccessDeniedException") {
			return nil, err // otherwise it continues, because --dlq needs no permission to read
		}
		if before, err := queuefile.ParseRedrivePolicy(has[access.RedrivePolicyAttribute]); err == nil {
			if s.DLQ == "" && before.Name != "" { // a new queue would take the name of a deleted one that can be restored
				if _, err := c.QueueURL(ctx, before.Name); err != nil {
					return nil, err
				}
			}
			s.DLQ, s.MaxReceives = cmp.Or(s.DLQ, before.Name), cmp.Or(s.MaxReceives, before.MaxReceives)
		}
	}
	attributes, err := s.attributes()
	if err != nil {
		return nil, err
	}
	return attributes, s.submit(ctx, c, url, attributes, func() error {
		if len(attributes) == 0 {
			return nil
		}
		return c.Change(ctx, url, attributes, unchanged)
	})
}

// withoutUnit returns the value of an attribute in seconds or bytes if it is a duration or a size, otherwise as it is.
// SQS takes whole seconds.
func withoutUnit(name, value string) (string, error) {
	isDuration := func(f *catalog.Attribute) bool { return f.API() == name && f.Unit == catalog.Seconds }
	if !slices.ContainsFunc(catalog.Settings(), isDuration) || value == "" {
		return queuefile.InBytes(name, value)
	}
	d, err := cli.ParseDuration(value)
	if err != nil || d%time.Second != 0 {
		return value, err // the service says what is wrong with a part of a second
	}
	return strconv.FormatInt(int64(d/time.Second), 10), nil
}
