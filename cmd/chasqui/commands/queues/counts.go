//go:build !wasip1

package queues

import (
	"context"
	"strconv"
	"sync/atomic"

	"github.com/aws/aws-sdk-go-v2/service/sqs/types"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
)

// counts are the visible, in-flight and delayed messages of a queue, and its stored bytes and their cap or "".
type counts [5]string

// counter returns the counts of a queue. It may be called concurrently.
type counter func(ctx context.Context, url string) (counts, error)

// countEach returns a counter that asks the service for each queue.
func countEach(c *access.Connection) counter {
	const inFlight, delayed = visibleAttribute + "NotVisible", visibleAttribute + "Delayed"
	names := []types.QueueAttributeName{visibleAttribute, inFlight, delayed, storedAttribute, capAttribute}
	var onlySQS atomic.Bool // the service has rejected chasqui's attributes
	return func(ctx context.Context, url string) (counts, error) {
		if !onlySQS.Load() {
			got, err := ownAttributes(ctx, c, &url, names...)
			if got != nil || err != nil {
				return counts{got[visibleAttribute], got[inFlight], got[delayed], got[storedAttribute], got[capAttribute]}, err
			}
			onlySQS.Store(true)
		}
		got, err := c.Count(ctx, url)
		return counts{got[0], got[1], got[2]}, err
	}
}

// countAll asks the cluster for the counts of all queues of an account, which one of its queues names. It returns a
// counter that knows them, or nil if the cluster cannot tell all of them.
func (c *listCommand) countAll(ctx context.Context, g *cli.Global, url string) counter {
	admin, err := access.Open(g, &c.ClusterFlags)
	if err != nil {
		return nil
	}
	defer admin.Close()
	ctx, cancel := context.WithTimeout(ctx, access.CountTimeout)
	defer cancel()
	found, err := admin.Queues(ctx, access.AccountOf(url), c.Prefix)
	if err != nil {
		return nil
	}
	known := make(map[string]counts, len(found))
	for i := range found {
		if found[i].Name == "" {
			return nil // an earlier program made the queue, and it has not been used since
		}
		known[found[i].Name] = counts{strconv.Itoa(found[i].Visible), strconv.Itoa(found[i].InFlight),
			strconv.Itoa(found[i].Delayed), strconv.FormatInt(found[i].Bytes, 10), capNumber(found[i].Caps.QueueBytes)}
	}
	return func(_ context.Context, url string) (counts, error) {
		if of, ok := known[access.QueueName(url)]; ok {
			return of, nil
		}
		return counts{"0", "0", "0", "0"}, nil // no slot has anything of a queue that was never used
	}
}

// capNumber returns a cap as its attribute has it: "" if there is none.
func capNumber(bytes int64) string {
	if bytes == 0 {
		return ""
	}
	return strconv.FormatInt(bytes, 10)
}

// ofCap returns what follows the stored bytes in a table.
func ofCap(number string) string {
	if number == "" {
		return ""
	}
	return "/" + readableSize(number)
}
