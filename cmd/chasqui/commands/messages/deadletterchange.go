package messages

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/alecthomas/kong"
	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"

	"chasqui/backend"
	"chasqui/backend/partitions"
	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/frontend/fields"
	"chasqui/metadata"
	"chasqui/node"
)

// changeFlags choose dead letters, and change them on their way back.
type changeFlags struct {
	Where   string `help:"Move only messages with this field, as chasqui dlq show prints it." placeholder:"NAME=VALUE"`
	Without string `help:"Move only messages without this field." placeholder:"NAME"`
	Set     string `help:"Give this field another value, or add it." placeholder:"NAME=VALUE"`
	Count   *int   `help:"Move at most this many messages, as a trial." short:"n"`
}

func (f *changeFlags) given() bool {
	return f.Where+f.Without+f.Set != "" || f.Count != nil
}

// change returns what the flags ask for.
func (f *changeFlags) change() (change fields.Change, err error) {
	read := func(flag, text string) fields.Field {
		field, failed := fields.Parse(text)
		if failed != nil {
			err = errors.Join(err, cli.Misused("--%s: %w", flag, failed))
		}
		return field
	}
	switch {
	case f.Where != "" && f.Without != "":
		return change, cli.Misused("give either --where or --without")
	case f.Count != nil && *f.Count < 1:
		return change, cli.Misused("-n %d: at least 1", *f.Count)
	case f.Where != "":
		change.Where = &fields.Condition{Field: read("where", f.Where)}
	case f.Without != "":
		change.Where = &fields.Condition{Field: fields.Field{Name: f.Without}, Missing: true}
	}
	if f.Set != "" {
		field := read("set", f.Set)
		change.Set = &field
	}
	return change, err
}

// changedLine is what became of dead letters that this command has moved itself.
type changedLine struct {
	Moved int    `json:"moved"`
	To    string `json:"to"`
	// Processed and Dead are how many of the latest ones were deleted by a consumer, or died again. Both are missing if
	// the numbers are unknown.
	Processed *int       `json:"processed,omitempty"`
	Dead      *int       `json:"dead,omitempty"`
	DeadAt    *time.Time `json:"dead_at,omitempty"` // when the first of them died
}

// moveChanged moves some of the dead letters, and says what becomes of them.
func (c *deadLetterRedriveCommand) moveChanged(
	ctx context.Context, g *cli.Global, selected *kong.Context, d *DeadLetterCommand,
) error {
	change, err := c.change()
	if err != nil {
		return err
	}
	if c.Rate != 0 {
		return cli.Misused("--rate is for a redrive of all messages as they are")
	}
	connection := d.Connect(moveWait)
	if c.To == "" {
		if c.To, err = onlySource(ctx, connection, c.Queue); err != nil {
			return err
		}
	}
	m, most, err := (&moveCommand{From: c.Queue, To: c.To}).prepare(ctx, connection)
	if err != nil {
		return err
	}
	progress, err := cli.NewProgress(g, "moved")
	if err != nil {
		return err
	}
	defer progress.Stop()
	m.progress = func(moved int) error { return progress.Show(moved, 0) }
	m.want = most
	if c.Count != nil {
		m.want = *c.Count
	}
	m.passed = map[string]bool{}
	m.choose = func(message *types.Message) (bool, error) { return changeMessage(change, message) }
	line, known := &changedLine{To: access.QueueName(*m.to)}, d.ServedBy(g, selected, &c.ClusterFlags)
	switch {
	case change.Where == nil || !strings.HasSuffix(*m.from, ".fifo"):
		line.Moved, err = m.run(ctx, most, 1)
	case known:
		line.Moved, err = c.moveShown(ctx, g, m)
	default:
		return fmt.Errorf("choose messages of FIFO queue %s: %w, and a receive gets no message behind others of its group: "+
			"give --data or --metadata, and --control if needed, or use the console", access.QueueName(*m.from),
			access.ErrNoFrontend)
	}
	err = errors.Join(progress.Clear(), err)
	text := fmt.Sprintf("moved %d to %s", line.Moved, line.To)
	if err == nil && line.Moved > 0 && !c.Detach && known {
		err = c.follow(ctx, g, m, line)
		switch {
		case line.Dead != nil && *line.Dead > 0:
			err = errors.Join(
				err,
				fmt.Errorf("%d of %d died again, the first at %s: chasqui dlq show %s says what they have in common",
					*line.Dead, len(m.sent), cli.TimeFor(g.Stdout, *line.DeadAt), access.QueueName(*m.from)),
			)
		case line.Processed != nil:
			text += fmt.Sprintf("; consumers have processed %d of %d", *line.Processed, len(m.sent))
		}
	}
	return errors.Join(cli.Show(g.Stdout, d.Output, line, nil, [][]string{{text}}), err)
}

// onlySource returns the queue whose dead letters a queue has.
func onlySource(ctx context.Context, c *access.Connection, name string) (string, error) {
	url, err := c.QueueMeant(ctx, name)
	if err != nil {
		return "", err
	}
	sources, err := c.ListDeadLetterSourceQueues(ctx, &sqs.ListDeadLetterSourceQueuesInput{QueueUrl: url})
	if err != nil {
		return "", c.Explain(name, err)
	}
	var names []string
	for _, source := range sources.QueueUrls {
		if source != *url {
			names = append(names, access.QueueName(source))
		}
	}
	if len(names) == 1 {
		return names[0], nil
	}
	return "", cli.Misused(
		"%s has dead letters of %d queues: name one with --to %s",
		access.QueueName(*url),
		len(names),
		strings.Join(names, "|"),
	)
}

// changeMessage changes a received message, and reports whether it is chosen.
func changeMessage(change fields.Change, message *types.Message) (chosen bool, err error) {
	said := &fields.Message{
		Body:       aws.ToString(message.Body),
		Group:      message.Attributes["MessageGroupId"],
		Attributes: map[string]string{},
	}
	for name, value := range message.MessageAttributes {
		if value.StringValue != nil {
			said.Attributes[name] = *value.StringValue
		} else {
			said.Binary = append(said.Binary, name)
		}
	}
	if chosen, err = change.Apply(said); !chosen || err != nil {
		return false, err
	}
	message.Body = &said.Body
	if said.Group != "" {
		message.Attributes["MessageGroupId"] = said.Group
	}
	for name, text := range said.Attributes {
		value := message.MessageAttributes[name]
		value.StringValue, value.DataType = &text, cmp.Or(value.DataType, aws.String("String"))
		if message.MessageAttributes == nil {
			message.MessageAttributes = map[string]types.MessageAttributeValue{}
		}
		message.MessageAttributes[name] = value
	}
	return true, nil
}

// followFor is how long follow waits without news.
const followFor = time.Minute

// follow waits until consumers are done with the messages that were sent last, a person has seen enough, or nothing
// happens for a while.
func (c *deadLetterRedriveCommand) follow(ctx context.Context, g *cli.Global, m *move, line *changedLine) error {
	admin, err := access.Open(g.WithoutLog(), &c.ClusterFlags)
	if err != nil {
		return err
	}
	defer admin.Close()
	var ids [][16]byte
	for _, sent := range m.sent {
		id, err := hex.DecodeString(strings.ReplaceAll(sent, "-", ""))
		if err != nil || len(id) != 16 {
			return fmt.Errorf("the service has called a message %q", sent)
		}
		ids = append(ids, [16]byte(id))
	}
	live := cli.NewLive(g.Stderr)
	return admin.Reach(func(cache *metadata.Cache, hosts *backend.Client) error {
		done, since := 0, admin.Host.Clock.Now()
		for {
			record, err := cache.Queue(ctx, access.AccountOf(*m.to), line.To)
			if err == nil {
				var fate partitions.MessageOutcomes
				if fate, err = partitions.OutcomesSince(ctx, hosts, record, ids, 0); err == nil {
					line.note(&fate)
				}
			}
			switch {
			case ctx.Err() != nil:
				return live.Clear() // the user has seen enough
			case err != nil:
				return errors.Join(live.Clear(), err)
			case *line.Processed+*line.Dead == len(ids), node.Since(admin.Host.Clock, since) > followFor:
				return live.Clear()
			}
			if now := *line.Processed + *line.Dead; now > done {
				done, since = now, admin.Host.Clock.Now()
			}
			if err := live.ShowOnTerminal(fmt.Sprintf("moved %d to %s; waiting for consumers: %d of %d processed, %d died "+
				"again. Ctrl-C ends this command only",
				line.Moved, line.To, *line.Processed, len(ids), *line.Dead)); err != nil {
				return err
			}
			if node.Wait(ctx, admin.Host.Clock, progressInterval) != nil {
				return live.Clear()
			}
		}
	})
}

// note takes what is known now. A busy slot forgets messages after a while, so the numbers never fall.
func (l *changedLine) note(fate *partitions.MessageOutcomes) {
	if l.Processed != nil {
		fate.Deleted, fate.Dead = max(fate.Deleted, *l.Processed), max(fate.Dead, *l.Dead)
	}
	l.Processed, l.Dead = &fate.Deleted, &fate.Dead
	if fate.DeadMs > 0 {
		at := time.UnixMilli(fate.DeadMs).UTC()
		l.DeadAt = &at
	}
}

// errComesAgain ends a search that takes longer than messages stay hidden.
var errComesAgain = fmt.Errorf(
	"the queue was not read to its end within %v, so some messages may be left: run the command again", moveVisibility,
)

// followedMax is how many of the messages that were moved last are followed.
const followedMax = 20

// noteSent remembers the IDs of the messages that were sent last.
func (m *move) noteSent(entries []types.SendMessageBatchResultEntry) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for i := range entries {
		m.sent = append(m.sent, aws.ToString(entries[i].MessageId))
	}
	m.sent = slices.Clone(m.sent[max(0, len(m.sent)-followedMax):])
}

// chosen returns the messages that are to be moved. The others stay hidden until the end, or they would come again and
// again.
func (m *move) chosen(messages []types.Message) (chosen []types.Message, err error) {
	if m.choose == nil {
		return messages, nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for i := range messages {
		isOne := m.want > 0 && err == nil
		if isOne {
			if isOne, err = m.choose(&messages[i]); err != nil {
				err = fmt.Errorf("message %s cannot be changed: %w", aws.ToString(messages[i].MessageId), err)
			}
		}
		if !isOne {
			if m.passed[aws.ToString(messages[i].MessageId)] {
				err = cmp.Or(err, errComesAgain)
			}
			m.passed[aws.ToString(messages[i].MessageId)] = true
			m.aside = append(m.aside, types.Message{ReceiptHandle: messages[i].ReceiptHandle})
			continue
		}
		m.want--
		chosen = append(chosen, messages[i])
	}
	return chosen, err
}
