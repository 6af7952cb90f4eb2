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
	Set     string `help:"Set this field to a new value, adding it if necessary." placeholder:"NAME=VALUE"`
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
		return change, cli.Misused("specify either --where or --without")
	case f.Count != nil && *f.Count < 1:
		return change, cli.Misused("-n %d: must be at least 1", *f.Count)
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
	To    string `json:"to"` // several queues have commas between them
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
		return cli.Misused("--rate cannot be combined with --where, --without, --set or -n")
	}
	connection := d.Connect(moveWait)
	m, most, err := (&moveCommand{From: c.Queue, To: c.To, back: c.To == ""}).prepare(ctx, connection)
	if err != nil {
		return err
	}
	targets := []string{access.QueueName(c.To)}
	if c.To == "" {
		if targets, err = originsOf(ctx, connection, m.from); err != nil {
			return err
		}
		if len(targets) == 0 {
			return cli.Misused("%s is not a dead-letter queue: specify the destination with --to", access.QueueName(*m.from))
		}
		m.returns = &returns{Connection: connection, from: m.from, only: onlyOrigin(ctx, connection, m.from, targets),
			ways: map[string]*wayBack{}}
	} else if m.logged {
		origins, err := originsOf(ctx, connection, m.from)
		if err != nil {
			return err
		}
		if slices.Contains(origins, targets[0]) {
			return cli.Misused("--to %s: %w", c.To, errLogged)
		}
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
	line, known := &changedLine{}, d.ServedBy(g, selected, &c.ClusterFlags)
	switch {
	case change.Where == nil && (len(targets) == 1 || !known) || !strings.HasSuffix(*m.from, ".fifo"):
		line.Moved, err = m.run(ctx, most, 1)
	case known:
		line.Moved, err = c.moveShown(ctx, g, m)
	default:
		return fmt.Errorf("select messages of FIFO queue %s: %w, and a receive cannot skip earlier messages of a message "+
			"group: pass --data or --metadata, and --control if needed, or use the console",
			access.QueueName(*m.from), access.ErrNoFrontend)
	}
	err = errors.Join(progress.Clear(), err)
	moves, stay := []*move{m}, error(nil)
	if m.returns != nil {
		moves, stay = m.returns.result()
	}
	followed, reached := 0, []string(nil)
	var consumed []*move
	for _, one := range moves {
		reached = append(reached, access.QueueName(*one.to))
		if !notePause(ctx, g, connection, one.to) {
			followed, consumed = followed+len(one.sent), append(consumed, one)
		}
	}
	if line.Moved == 0 {
		notePause(ctx, g, connection, m.from)
	}
	line.To = cmp.Or(strings.Join(reached, ", "), strings.Join(targets, ", "))
	text := fmt.Sprintf("moved %d to %s", line.Moved, line.To)
	if err == nil && followed > 0 && !c.Detach && known {
		err = c.follow(ctx, g, consumed, line)
		switch {
		case line.Dead != nil && *line.Dead > 0:
			err = errors.Join(
				err,
				fmt.Errorf("%d of %d failed again, the first at %s: chasqui dlq show %s shows what they have in common",
					*line.Dead, followed, cli.TimeFor(g.Stdout, *line.DeadAt), access.QueueName(*m.from)),
			)
		case line.Processed != nil:
			text += fmt.Sprintf("; consumers have processed %d of %d", *line.Processed, followed)
		}
	}
	return errors.Join(cli.Show(g.Stdout, d.Output, line, nil, [][]string{{text}}), err, stay)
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
func (c *deadLetterRedriveCommand) follow(ctx context.Context, g *cli.Global, moves []*move, line *changedLine) error {
	admin, err := access.Open(g.WithoutLog(), &c.ClusterFlags)
	if err != nil {
		return err
	}
	defer admin.Close()
	ids, all := make([][][16]byte, len(moves)), 0
	for i, m := range moves {
		for _, sent := range m.sent {
			id, err := hex.DecodeString(strings.ReplaceAll(sent, "-", ""))
			if err != nil || len(id) != 16 {
				return fmt.Errorf("the service returned an unexpected message ID %q", sent)
			}
			ids[i], all = append(ids[i], [16]byte(id)), all+1
		}
	}
	live := cli.NewLive(g.Stderr)
	return admin.Reach(func(cache *metadata.Cache, hosts *backend.Client) error {
		done, since := 0, admin.Host.Clock.Now()
		for {
			fate, err := outcomesOf(ctx, cache, hosts, moves, ids)
			if err == nil {
				line.note(&fate)
			}
			switch {
			case ctx.Err() != nil:
				return live.Clear() // the user has seen enough
			case err != nil:
				return errors.Join(live.Clear(), err)
			case *line.Processed+*line.Dead == all, node.Since(admin.Host.Clock, since) > followFor:
				return live.Clear()
			}
			if now := *line.Processed + *line.Dead; now > done {
				done, since = now, admin.Host.Clock.Now()
			}
			if err := live.ShowOnTerminal(fmt.Sprintf("moved %d to %s; waiting for consumers: %d of %d processed, "+
				"%d failed again. Ctrl-C stops only this command",
				line.Moved, line.To, *line.Processed, all, *line.Dead)); err != nil {
				return err
			}
			if node.Wait(ctx, admin.Host.Clock, progressInterval) != nil {
				return live.Clear()
			}
		}
	})
}

// outcomesOf returns what has become of the messages with some IDs, which are given for each move.
func outcomesOf(ctx context.Context, cache *metadata.Cache, hosts *backend.Client, moves []*move,
	ids [][][16]byte) (sum partitions.MessageOutcomes, err error) {
	for i, m := range moves {
		record, err := cache.Queue(ctx, access.AccountOf(*m.to), access.QueueName(*m.to))
		if err != nil {
			return sum, err
		}
		fate, err := partitions.OutcomesSince(ctx, hosts, record, ids[i], 0)
		if err != nil {
			return sum, err
		}
		sum.Deleted, sum.Dead = sum.Deleted+fate.Deleted, sum.Dead+fate.Dead
		sum.DeadMs = min(cmp.Or(sum.DeadMs, fate.DeadMs), cmp.Or(fate.DeadMs, sum.DeadMs))
	}
	return sum, nil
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
	"the queue could not be read completely within %v, so some messages may remain: run the command again", moveVisibility,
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
func (m *move) chosen(ctx context.Context, messages []types.Message) (chosen []types.Message, err error) {
	if m.choose == nil {
		return messages, nil
	}
	if m.returns != nil {
		m.returns.lookUp(ctx, messages)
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
		if !isOne || m.returns != nil && !m.returns.accepts(&messages[i]) {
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
