package queues

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws/middleware"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/node"
)

type moveStatusCommand struct {
	Prefix string `help:"Show only queues with this name prefix." placeholder:"PREFIX"`
	Watch  bool   `help:"On a terminal, refresh the output until you press Ctrl-C." short:"w"`
}

// Help is shown by chasqui move status --help.
func (*moveStatusCommand) Help() string {
	return `VISIBLE, IN FLIGHT and DELAYED count the messages that are still in the old queue. FETCHED is the number of
messages fetched in the last hour, and PER SECOND is the current rate.

Senders are listed below the queues, by their IDs at the old service. In AWS, a user ID starts with AIDA. A role ID
starts with AROA, and is followed by the session name.

Examples:

    chasqui move
    chasqui move status --watch
    chasqui move status -o json`
}

const (
	// quietPeriod is how long an old queue must have been empty before its move ends without --force.
	quietPeriod = 5 * time.Minute
	// moveLookInterval is the time between two looks. A frontend asks a source for its counts once a minute.
	moveLookInterval = 5 * time.Second
)

// movingQueue is a queue with a source.
type movingQueue struct {
	Name   string      `json:"name"`
	URL    string      `json:"url"`
	Source queueSource `json:"source"`
	// MayEnd says that nothing has used the old queue for the quietPeriod. Otherwise Obstacle says what is missing.
	MayEnd   bool   `json:"may_end"`
	Obstacle string `json:"obstacle,omitempty"`

	now time.Time // at the service
}

// queueSource is what chasqui tells of a queue's source, in the attribute ChasquiConsumers.
type queueSource struct {
	URL           string         `json:"url"`
	Fetched       uint64         `json:"fetched"`
	PerSecond     float64        `json:"perSecond"`
	LastArrivalMs int64          `json:"lastArrivalMs"`
	Visible       int            `json:"visible"`
	Delayed       int            `json:"delayed"`
	InFlight      int            `json:"inFlight"`
	QuietSinceMs  int64          `json:"quietSinceMs"`
	Trouble       string         `json:"trouble"`
	NoKey         bool           `json:"noKey,omitempty"`
	Senders       []sourceSender `json:"senders"`
	// frontend/services/source/emptycheck.go explains these. A service that cannot look has no IdleSinceMs.
	IdleSinceMs int64 `json:"idleSinceMs,omitempty"`
	Looked      int64 `json:"looked,omitempty"`
	Empty       bool  `json:"empty,omitempty"`
}

type sourceSender struct {
	SenderID  string  `json:"senderId"`
	PerSecond float64 `json:"perSecond"`
	LastMs    int64   `json:"lastMs"`
}

// Run shows the queues that have a source.
func (c *moveStatusCommand) Run(ctx context.Context, g *cli.Global, m *MoveCommand) error {
	live, connection := cli.NewLive(g.Stdout), m.Connect(0)
	for {
		urls, err := connection.Queues(ctx, c.Prefix)
		if err != nil {
			return err
		}
		queues, err := moving(ctx, connection, urls)
		switch {
		case err != nil:
			return err
		case m.Output == "json":
			return cli.WriteJSON(g.Stdout, map[string]any{"queues": queues}, "  ")
		case !c.Watch || !g.OnTerminal():
			_, err := fmt.Fprintln(g.Stdout, strings.Join(moveTables(g.Stdout, queues), "\n"))
			return err
		}
		if err := live.Show(moveTables(g.Stdout, queues)...); err != nil {
			return err
		}
		if node.Wait(ctx, cli.Clock(), moveLookInterval) != nil {
			return nil
		}
	}
}

// moving returns those of some queues that have a source.
func moving(ctx context.Context, c *access.Connection, urls []string) ([]movingQueue, error) {
	queues := make([]movingQueue, len(urls))
	err := access.ForEach(ctx, urls, func(ctx context.Context, i int) error {
		found, err := lookAtMove(ctx, c, urls[i])
		if cli.ExitCode(err, 0) == cli.ExitNotFound { // it has just been deleted
			return nil
		}
		queues[i] = found
		return err
	})
	return slices.DeleteFunc(queues, func(q movingQueue) bool { return q.Source.URL == "" }), err
}

// lookAtMove asks how far the move of a queue is. If the queue has no source, Source has no URL.
func lookAtMove(ctx context.Context, c *access.Connection, url string) (q movingQueue, err error) {
	q.Name, q.URL = access.QueueName(url), url
	got, err := c.GetQueueAttributes(ctx, &sqs.GetQueueAttributesInput{
		QueueUrl: &url, AttributeNames: []types.QueueAttributeName{sourceAttribute, consumersAttribute},
	})
	if err != nil {
		return q, c.Explain(q.Name, err)
	}
	if text := got.Attributes[consumersAttribute]; text != "" {
		told := struct{ Source *queueSource }{&q.Source}
		if err := json.Unmarshal([]byte(text), &told); err != nil {
			return q, fmt.Errorf("read the source of queue %s: %w", q.Name, err)
		}
	}
	q.now, _ = middleware.GetServerTime(got.ResultMetadata) // the clock by which the source is quiet
	q.Obstacle = q.Source.obstacle(q.now)
	if q.Source.URL = got.Attributes[sourceAttribute]; q.Source.URL != "" && q.Obstacle == "" {
		q.Obstacle, err = deadLettersMayCome(ctx, c, &url)
	}
	q.MayEnd = q.Obstacle == "" && err == nil
	return q, err
}

// deadLettersMayCome returns which other move must end first, or "". The old service may bring a message to the old
// dead-letter queue for as long as the old queue is in use.
func deadLettersMayCome(ctx context.Context, c *access.Connection, url *string) (string, error) {
	feeding, err := c.ListDeadLetterSourceQueues(ctx, &sqs.ListDeadLetterSourceQueuesInput{QueueUrl: url})
	if err != nil {
		return "", c.Explain(access.QueueName(*url), err)
	}
	for _, other := range feeding.QueueUrls {
		attributes, err := c.Attributes(ctx, &other, sourceAttribute)
		if err != nil {
			return "", err
		}
		if attributes[sourceAttribute] != "" {
			return "dead letters of " + access.QueueName(other) + " arrive here, so its move must end first", nil
		}
	}
	return "", nil
}

// obstacle says why the move should not end yet. It is "" if it may.
func (s *queueSource) obstacle(now time.Time) string {
	since := cmp.Or(s.IdleSinceMs, s.QuietSinceMs)
	quiet := now.Sub(time.UnixMilli(since)).Truncate(time.Second)
	switch {
	case s.URL == "":
		return "not known yet: check again in a minute"
	case s.onlyMarkers(now):
	case s.Trouble != "":
		return s.Trouble
	case -quiet > quietPeriod:
		return "the clock of the frontend that reads the old queue is ahead: correct it"
	case s.Visible+s.InFlight+s.Delayed > 0 && (s.IdleSinceMs == 0 || !s.hasMarkers()):
		return "the old queue has messages"
	case s.Visible+s.InFlight+s.Delayed > 0:
		return fmt.Sprintf("the old queue has messages or markers, and must be unused for %s",
			cli.ShortDuration(quietPeriod))
	case since == 0:
		return "messages are still arriving"
	case quiet < quietPeriod:
		return fmt.Sprintf("unused for %s of the required %s",
			cli.ShortDuration(max(0, quiet)), cli.ShortDuration(quietPeriod))
	}
	return ""
}

func (s *queueSource) hasMarkers() bool { return strings.HasSuffix(s.URL, fifoEnd) }

// onlyMarkers reports whether no message has come for the quietPeriod, but the source has had markers meanwhile, or
// refuses them.
func (s *queueSource) onlyMarkers(now time.Time) bool {
	isOld := func(ms int64) bool { return ms != 0 && now.Sub(time.UnixMilli(ms)) >= quietPeriod }
	return s.hasMarkers() && isOld(s.IdleSinceMs) && (!isOld(s.QuietSinceMs) || s.Trouble != "")
}

// mayEnd says in words whether the move may end.
func (q *movingQueue) mayEnd() string {
	switch {
	case q.Obstacle != "":
		return q.Obstacle
	case !q.Source.onlyMarkers(q.now):
		return "yes"
	case q.Source.Trouble != "":
		return "if the old queue is empty. Until then: " + q.Source.Trouble
	}
	return "if the old queue has only markers, which move end checks"
}

// moveTables returns the lines of a table of queues, and of one of those who send to the old ones.
func moveTables(w io.Writer, queues []movingQueue) []string {
	if len(queues) == 0 {
		return []string{"no queue has a source"}
	}
	perSecond := func(rate float64) string { return strconv.FormatFloat(rate, 'f', 1, 64) }
	var rows, senders [][]string
	for i := range queues {
		q := &queues[i]
		s := &q.Source
		rows = append(rows, []string{q.Name, strconv.Itoa(s.Visible), strconv.Itoa(s.InFlight), strconv.Itoa(s.Delayed),
			strconv.FormatUint(s.Fetched, 10), perSecond(s.PerSecond), q.mayEnd()})
		for _, from := range s.Senders {
			senders = append(senders, []string{cli.Printable(from.SenderID), q.Name, perSecond(from.PerSecond),
				cli.TimeFor(w, time.UnixMilli(from.LastMs))})
		}
	}
	lines := cli.Table([]string{"QUEUE", "VISIBLE", "IN FLIGHT", "DELAYED", "FETCHED", "PER SECOND", "MAY END"}, rows)
	if len(senders) > 0 {
		lines = append(append(lines, ""),
			cli.Table([]string{"SENDER TO THE OLD QUEUE", "QUEUE", "PER SECOND", "LAST MESSAGE"}, senders)...)
	}
	return lines
}
