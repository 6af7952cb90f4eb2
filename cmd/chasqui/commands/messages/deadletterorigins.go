package messages

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"

	"chasqui/backend/queue"
	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/cmd/chasqui/queuefile"
)

const (
	// originsAttribute of a dead-letter queue lists the names of queues, and words about subscriptions.
	originsAttribute = "ChasquiDeadLetterOrigins"
	// sourceAttribute of a message is the ARN of the queue whose dead letter it is.
	sourceAttribute = string(types.MessageSystemAttributeNameDeadLetterQueueSourceArn)
)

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
	yes, err := g.Ask(cli.Plain(text) + ". Move them? [y/N] ")
	if err == nil && !yes {
		err = errors.New("nothing was moved")
	}
	return err
}

// toSubscription reports whether --to has the ARN of a subscription, as topic show prints it.
func (c *deadLetterRedriveCommand) toSubscription() bool {
	return strings.HasPrefix(c.To, "arn:aws:sns:")
}

// returns sends copies of dead letters to the queues that they came from, one batch at a time.
type returns struct {
	*access.Connection
	from *string
	// only is the result of onlyOrigin.
	only string
	ways map[string]*wayBack // by the name of the origin, "" if it is unknown
}

// wayBack is the move to one origin.
type wayBack struct {
	move
	// closed says why no more messages can return, and refused why single ones could not. stay counts all of them.
	closed, refused error
	stay            int
}

// originOf returns the name of the queue that a message came from, or "".
func (r *returns) originOf(message *types.Message) string {
	if arn := message.Attributes[sourceAttribute]; arn != "" {
		return access.QueueName(arn)
	}
	return r.only
}

// onlyOrigin returns the queue that gets the messages that name no queue, or "". origins is the result of originsOf,
// which covers only the oldest messages: dead letters of an ended subscription may wait behind them.
func onlyOrigin(ctx context.Context, c *access.Connection, url *string, origins []string) string {
	if len(origins) != 1 || queuefile.CheckName(origins[0]) != nil || c.Total(ctx, *url) > queue.PeekMax {
		return ""
	}
	return origins[0]
}

// withoutCopies is the advice for dead letters that only the service can move.
const withoutCopies = "a redrive without --where, --without, --set and -n"

var errLogged = errors.New("a copy would reach all consumer groups of the log; " + withoutCopies +
	" returns each message to its own group")

// lookUp finds the ways for some messages.
func (r *returns) lookUp(ctx context.Context, messages []types.Message) {
	for i := range messages {
		name := r.originOf(&messages[i])
		if r.ways[name] != nil {
			continue
		}
		way := &wayBack{move: move{Connection: r.Connection, from: r.from}}
		if r.ways[name] = way; name == "" {
			way.closed = errors.New("they did not come from a queue; " + withoutCopies + " returns the dead letters of " +
				"subscriptions, and --to specifies a queue for the others")
		} else if way.closed = way.aim(ctx, name); way.closed == nil && way.logged {
			way.closed = errLogged
		}
	}
}

// accepts reports whether a chosen message can return. If not, it counts the message.
func (r *returns) accepts(message *types.Message) bool {
	way := r.ways[r.originOf(message)]
	if way.closed != nil {
		way.stay++
	}
	return way.closed == nil
}

// forward moves messages, and returns those that were not sent. An origin that fails gets no more messages, and the
// other origins go on. A standard queue may refuse single messages, because no order must be kept.
func (r *returns) forward(ctx context.Context, messages []types.Message) (moved int, left []types.Message) {
	byOrigin := map[string][]types.Message{}
	for i := range messages {
		name := r.originOf(&messages[i])
		byOrigin[name] = append(byOrigin[name], messages[i])
	}
	for _, name := range slices.Sorted(maps.Keys(byOrigin)) {
		way, n, unsent := r.ways[name], 0, byOrigin[name]
		if way.closed == nil {
			n, unsent, way.closed = way.forward(ctx, unsent)
			if way.closed != nil && !way.fifo && cli.ExitCode(way.closed, 0) == 0 && n+len(unsent) == len(byOrigin[name]) {
				way.closed, way.refused = nil, way.closed
			}
		}
		way.moved, way.stay = way.moved+n, way.stay+len(byOrigin[name])-n
		moved, left = moved+n, append(left, unsent...)
	}
	return moved, left
}

// result returns the moves that have moved something, and an error about the chosen messages that stay.
func (r *returns) result() (moves []*move, err error) {
	for _, name := range slices.Sorted(maps.Keys(r.ways)) {
		way := r.ways[name]
		if way.moved > 0 {
			moves = append(moves, &way.move)
		}
		if way.stay > 0 {
			err = errors.Join(err, fmt.Errorf("%d of %s left in %s: %w", way.stay, cmp.Or(name, "another source"),
				access.QueueName(*r.from), cmp.Or(way.closed, way.refused)))
		}
	}
	return moves, err
}
