package messages

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/alecthomas/kong"
	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"

	partition "chasqui/backend/queue"
	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/cmd/chasqui/queuefile"
	"chasqui/node"
)

// DeadLetterCommand are the commands about dead-letter queues. All go through the SQS API.
type DeadLetterCommand struct {
	access.Service `embed:""`

	Ls      deadLetterListCommand    `cmd:"" help:"List queues and topics with their dead-letter queues."`
	Show    deadLetterShowCommand    `cmd:"" help:"Show what dead letters have in common."`
	Redrive deadLetterRedriveCommand `cmd:"" help:"Move the messages of a dead-letter queue back to their source, or to another queue."`
	Cancel  deadLetterCancelCommand  `cmd:"" help:"Cancel a redrive."`
}

// Help is shown by chasqui dlq --help.
func (*DeadLetterCommand) Help() string {
	return `Specify a queue by name or URL. These commands work with any SQS-compatible service. Without --endpoint, they
connect to "chasqui dev" on this machine.

Examples:

    chasqui dlq ls
    chasqui dlq show orders-dead
    chasqui dlq redrive orders-dead
    chasqui dlq redrive orders-dead --to orders-retry --rate 50
    chasqui dlq cancel orders-dead`
}

type deadLetterListCommand struct {
	Prefix string `arg:"" optional:"" help:"Name prefix of the source queues and topics, not of their dead-letter queues."`
}

// Help is shown by chasqui dlq ls --help.
func (*deadLetterListCommand) Help() string {
	return `The command fetches the redrive policy of every queue, which takes a while with thousands of queues.

Examples:

    chasqui dlq ls
    chasqui dlq ls -o json | jq '.dead_letter[] | select(.messages != "0")'`
}

// deadLetterLine is a queue that has a dead-letter queue.
type deadLetterLine struct {
	Source      string `json:"source"`
	Queue       string `json:"queue"`
	MaxReceives int    `json:"max_receives"`
	// Messages is how many are visible in the dead-letter queue, "missing" if there is no such queue.
	Messages string `json:"messages"`
}

// missingQueue stands for the count of a dead-letter queue that does not exist.
const missingQueue = "missing"

// Run lists dead-letter queues.
func (c *deadLetterListCommand) Run(ctx context.Context, g *cli.Global, d *DeadLetterCommand) error {
	connection := d.Connect(0)
	urls, err := connection.Queues(ctx, c.Prefix)
	if err != nil {
		return err
	}
	found := make([]*deadLetterLine, len(urls))
	err = access.ForEach(ctx, urls, func(ctx context.Context, i int) (err error) {
		found[i], err = deadLetterOf(ctx, connection, &urls[i])
		return err
	})
	if err != nil {
		return err
	}
	lines, rows := []deadLetterLine{}, [][]string(nil)
	for _, line := range found {
		if line != nil {
			lines, rows = append(lines, *line), append(rows, []string{line.Source, line.Queue, strconv.Itoa(line.MaxReceives),
				line.Messages})
		}
	}
	ofTopics, err := deadLettersOfTopics(ctx, connection, c.Prefix)
	if err != nil {
		fmt.Fprintln(g.Stderr, "note: topics are omitted:", err)
	}
	all := struct {
		Queues []deadLetterLine      `json:"dead_letter"`
		Topics []topicDeadLetterLine `json:"topics,omitempty"`
	}{lines, ofTopics}
	for _, line := range ofTopics {
		rows = append(rows, []string{"topic:" + line.Topic, line.Queue, "-", line.Messages})
	}
	return cli.Show(g.Stdout, d.Output, all, []string{"QUEUE", "DEAD-LETTER QUEUE", "MAX RECEIVES", "MESSAGES"}, rows)
}

// deadLetterOf describes a queue's dead-letter queue, nil if it has none.
func deadLetterOf(ctx context.Context, c *access.Connection, url *string) (*deadLetterLine, error) {
	attributes, err := c.Attributes(ctx, url)
	if err != nil {
		return nil, err
	}
	policy, err := queuefile.ParseRedrivePolicy(attributes[access.RedrivePolicyAttribute])
	if err != nil {
		return nil, fmt.Errorf("redrive policy of %s: %w", access.QueueName(*url), err)
	}
	if policy.Name == "" {
		return nil, nil
	}
	line := &deadLetterLine{Source: access.QueueName(*url), Queue: policy.Name, MaxReceives: policy.MaxReceives}
	line.Messages, err = countDeadLetters(ctx, c, line.Queue)
	return line, err
}

// countDeadLetters returns deadLetterLine.Messages.
func countDeadLetters(ctx context.Context, c *access.Connection, name string) (string, error) {
	target, err := c.GetQueueUrl(ctx, &sqs.GetQueueUrlInput{QueueName: &name})
	if _, ok := errors.AsType[*types.QueueDoesNotExist](err); ok {
		return missingQueue, nil
	}
	if err != nil {
		return "", c.Explain(name, err)
	}
	counts, err := c.Attributes(ctx, target.QueueUrl, types.QueueAttributeNameApproximateNumberOfMessages)
	return counts["ApproximateNumberOfMessages"], err
}

type deadLetterRedriveCommand struct {
	Queue  string `arg:"" help:"Name or URL of the dead-letter queue." complete:"dead-letter queue"`
	To     string `help:"Destination: the name or URL of a queue, or the ARN of a topic subscription. Default: each message returns to its source." placeholder:"QUEUE" complete:"queue"`
	Rate   int32  `help:"Maximum messages per second, 1 to 500. Default: chosen by the service." placeholder:"N"`
	Detach bool   `help:"Start the redrive without waiting for it to finish."`

	changeFlags           `embed:""`
	access.InspectorFlags `embed:""`
}

// Help is shown by chasqui dlq redrive --help.
func (*deadLetterRedriveCommand) Help() string {
	return `The service moves the messages. This command starts the redrive and shows its progress, so Ctrl-C stops only
the command, not the redrive. Each message returns to its own source queue or subscription. With --to, the command
first reports which sources the messages came from.

With --where, --without, --set or -n, the command itself chooses the messages, and Ctrl-C stops the redrive. Each message
moves exactly once and keeps its ID. The other messages keep their order and their receive counts. If the command can
reach the cluster's hosts, it then waits until consumers have processed the last 20 messages, and reports any that fail
again. Try a single message first:

    chasqui dlq redrive orders-dead --where currency=CHF --set currency=EUR -n 1
    chasqui dlq redrive orders-dead --where currency=CHF --set currency=EUR

In a FIFO queue, a chosen message stays if an earlier message of its group stays, and the command exits with code 8. At
a terminal it asks first, and --yes lets such messages overtake.

These flags need sqs:ReceiveMessage and sqs:DeleteMessage on the dead-letter queue, and sqs:SendMessage or sns:Publish
on the destinations. With other SQS services, the command receives the messages, sends copies and deletes the originals.

To deliver the dead letters of a deleted subscription, pass --to with the ARN of a new subscription of the same topic.
That subscription also gets all messages that have no recorded origin.

Examples:

    chasqui dlq redrive orders-dead
    chasqui dlq redrive orders-dead --to orders-retry --rate 50
    chasqui dlq redrive orders-dead --detach -o json`
}

// moveTasks are the SQS actions about redrives; *sqs.Client has them.
type moveTasks interface {
	StartMessageMoveTask(context.Context, *sqs.StartMessageMoveTaskInput,
		...func(*sqs.Options)) (*sqs.StartMessageMoveTaskOutput, error)
	ListMessageMoveTasks(context.Context, *sqs.ListMessageMoveTasksInput,
		...func(*sqs.Options)) (*sqs.ListMessageMoveTasksOutput, error)
	CancelMessageMoveTask(context.Context, *sqs.CancelMessageMoveTaskInput,
		...func(*sqs.Options)) (*sqs.CancelMessageMoveTaskOutput, error)
}

var _ moveTasks = (*sqs.Client)(nil)

// redriveLine is how far a redrive is.
type redriveLine struct {
	Status string `json:"status"`
	Moved  int64  `json:"moved"`
	// ToMove is how many there were at the start, if the service says so.
	ToMove     *int64 `json:"to_move,omitempty"`
	TaskHandle string `json:"task_handle,omitempty"`
	Failure    string `json:"failure,omitempty"`
}

// The states of a move task (SQS) that end it well, and those in which it goes on.
const (
	taskRunning    = "RUNNING"
	taskCancelling = "CANCELLING"
	taskCompleted  = "COMPLETED"
)

// failureNoSource is why a redrive fails when messages are left that came from no other queue (SQS).
const failureNoSource = "CouldNotDetermineMessageSource"

// failureNoQueue is why it fails when a queue is missing.
const failureNoQueue = "AWS.SimpleQueueService.NonExistentQueue"

// progressInterval is how often a redrive is asked how far it is.
const progressInterval = time.Second

// stalledAfter is how long a redrive may move nothing before the command says what it can be waiting for.
const stalledAfter = 30 * time.Second

// Run starts a redrive.
func (c *deadLetterRedriveCommand) Run(g *cli.Global, selected *kong.Context, d *DeadLetterCommand) error {
	if err := d.Follow(g, selected, &c.ClusterFlags); err != nil {
		return err
	}
	if c.To != "" { // Ctrl-C ends the process here: nothing has moved
		if err := c.tellWhose(context.Background(), g, d); err != nil {
			return err
		}
	}
	if c.given() {
		return c.moveChanged(g, selected, d)
	}
	ctx, release := cli.UntilSignal()
	defer release()
	connection := d.Connect(0)
	source, err := connection.QueueARN(ctx, c.Queue)
	if err != nil {
		return err
	}
	input := &sqs.StartMessageMoveTaskInput{SourceArn: source}
	if c.toSubscription() {
		if err := connection.CheckARNs(ctx, c.To); err != nil {
			return err
		}
		input.DestinationArn = &c.To
	} else if c.To != "" {
		if input.DestinationArn, err = connection.QueueARN(ctx, c.To); err != nil {
			return err
		}
	}
	if c.Rate != 0 {
		input.MaxNumberOfMessagesPerSecond = &c.Rate
	}
	c.notePausedTargets(ctx, g, connection)
	url := connection.URLInAccount(access.AccountInARN(*input.SourceArn), access.QueueName(c.Queue))
	before, err := connection.Count(ctx, url)
	if err != nil {
		return err
	}
	r := redrive{tasks: connection, clock: cli.Clock(), progress: cli.NewLive(g.Stderr), queue: c.Queue}
	line, err := r.run(ctx, input, c.Detach)
	if err != nil {
		return elsewhere(ctx, connection, c.Queue, explainTask(connection, c.Queue, err))
	}
	text := line.text()
	if c.Detach {
		text = fmt.Sprintf("started the redrive of %s; chasqui dlq cancel %s stops it", c.Queue, c.Queue)
	}
	if err := g.Say(d.Output, line, text); err != nil {
		return err
	}
	if c.Detach {
		return nil
	}
	if err := line.skippedTooMany(c.Queue); err != nil && c.To == "" {
		return err
	}
	if line.Failure == failureNoQueue && c.To == "" {
		return fmt.Errorf("the redrive of %s ended as %s after %s; the remaining messages came from a queue or "+
			"subscription that no longer exists or does not accept them, so restore the queue, or specify another with --to: %s",
			c.Queue, line.Status, cli.Count(line.Moved, "message"), line.Failure)
	}
	if line.Failure == failureNoSource {
		return fmt.Errorf("%w. The dead letters of a subscription are also skipped if an earlier version stored them, "+
			"or if you have no permission to publish to its topic", line.left(c.Queue))
	}
	if line.Status == taskCompleted {
		if c.toSubscription() {
			line.ToMove = nil // it also counts the dead letters of other topics, which are meant to stay
		}
		return line.skippedInvisible(c.Queue, before, connection.Total(ctx, url))
	}
	return line.left(c.Queue)
}

// skippedInvisible returns an error if a completed redrive has left messages that were in the queue before it. It takes
// the counts of that time and the number of messages now, which may include new dead letters.
func (l *redriveLine) skippedInvisible(queue string, before access.Counts, now int) error {
	left := max(0, int(aws.ToInt64(l.ToMove)-l.Moved))
	for _, invisible := range before[1:] {
		n, _ := strconv.Atoi(invisible) // which the service has written
		left += n
	}
	left = min(left, now)
	if left == 0 {
		return nil
	}
	return cli.Incomplete("%s left in %s, because a redrive moves only what a consumer could receive; run it again "+
		"when no message is in flight or delayed", cli.Count(left, "message"), queue)
}

// skippedTooMany returns an error if a redrive may have ended before it has seen all messages. The advice to use --to
// would then send messages elsewhere that can return.
func (l *redriveLine) skippedTooMany(name string) error {
	left := aws.ToInt64(l.ToMove) - l.Moved
	if left <= partition.PolicySkippedMax || l.Failure != failureNoQueue && l.Failure != failureNoSource {
		return nil
	}
	return fmt.Errorf("the redrive of %s ended as %s after %s: %s. A redrive stops after skipping %d messages "+
		"in one partition whose source is deleted or unknown, so other messages may still be able to return. To return "+
		"those: chasqui dlq redrive %[1]s -n %[6]d",
		name, l.Status, cli.Count(l.Moved, "message"), l.Failure, partition.PolicySkippedMax, left)
}

// left returns an error that says what to do if messages of a queue are left after a redrive.
func (l *redriveLine) left(queue string) error {
	remedy := "the remaining messages can be redriven again"
	switch {
	case l.Status == taskCompleted:
		return nil
	case l.Failure == failureNoSource:
		remedy = "the remaining messages were sent to it directly, so specify a destination with --to"
	}
	return fmt.Errorf("the redrive of %s ended as %s after %s; %s: %s",
		queue, l.Status, cli.Count(l.Moved, "message"), remedy, cli.Printable(l.Failure))
}

// elsewhere says where the dead letters of a queue are if a redrive failed because that is another queue. Otherwise it
// returns why.
func elsewhere(ctx context.Context, c *access.Connection, name string, why error) error {
	if !access.HasCause(why, access.NoDeadLetterQueue) {
		return why
	}
	url, err := c.QueueURL(ctx, name)
	if err != nil {
		return why
	}
	line, err := deadLetterOf(ctx, c, url)
	if err != nil || line == nil {
		return why
	}
	return fmt.Errorf("%s is not a dead-letter queue. Its dead letters are in %s: chasqui dlq redrive %s", line.Source,
		line.Queue, line.Queue)
}

// explainTask is explain for errors of which some are the command's own words.
func explainTask(c *access.Connection, queue string, err error) error {
	if errors.Is(err, errInterrupted) || errors.Is(err, errNoRedrive) {
		return err
	}
	return c.Explain("redrive "+queue, err)
}

// redrive watches a move task.
type redrive struct {
	tasks    moveTasks
	clock    node.Clock
	progress *cli.Live
	queue    string
}

// run starts a move and, unless it is detached, shows how far it is until it ends.
func (r *redrive) run(ctx context.Context, input *sqs.StartMessageMoveTaskInput, detach bool) (*redriveLine, error) {
	started, err := r.tasks.StartMessageMoveTask(ctx, input)
	if err != nil {
		return nil, err
	}
	line := &redriveLine{Status: taskRunning, TaskHandle: aws.ToString(started.TaskHandle)}
	if detach {
		return line, nil
	}
	pace, advanced := cli.NewPace(r.clock.Now()), r.clock.Now()
	for line.Status == taskRunning || line.Status == taskCancelling {
		if node.Wait(ctx, r.clock, progressInterval) != nil {
			return nil, fmt.Errorf("%w: the redrive of %s continues; chasqui dlq cancel %s stops it", errInterrupted,
				r.queue, r.queue)
		}
		next, err := r.latest(ctx, input.SourceArn)
		if err != nil {
			return nil, err
		}
		if next.Moved != line.Moved {
			advanced = r.clock.Now()
		}
		line = next
		if line.Status != taskRunning {
			continue // the caller tells how it ended
		}
		lines := []string{line.text() + pace.Text(r.clock.Now(), int(line.Moved), int(aws.ToInt64(line.ToMove)))}
		if r.clock.Now().Sub(advanced) >= stalledAfter {
			lines = []string{line.text() + ", and none for " + stalledAfter.String() + " or more",
				"messages are waiting for a backup, or are blocked by messages for a full or unavailable queue",
				"see chasqui status; chasqui dlq cancel " + r.queue + " stops the redrive"}
		}
		if err := r.progress.Show(lines...); err != nil {
			return nil, err
		}
	}
	return line, r.progress.Clear()
}

// latest describes the newest move of a queue.
func (r *redrive) latest(ctx context.Context, sourceARN *string) (*redriveLine, error) {
	listed, err := r.tasks.ListMessageMoveTasks(ctx, &sqs.ListMessageMoveTasksInput{SourceArn: sourceARN})
	if err != nil {
		return nil, err
	}
	if len(listed.Results) == 0 {
		return nil, fmt.Errorf("%w: the service has no record of a redrive of %s", errNoRedrive, r.queue)
	}
	task := &listed.Results[0] // the newest first
	return &redriveLine{
		Status: aws.ToString(task.Status), Moved: task.ApproximateNumberOfMessagesMoved,
		ToMove: task.ApproximateNumberOfMessagesToMove, TaskHandle: aws.ToString(task.TaskHandle),
		Failure: aws.ToString(task.FailureReason),
	}, nil
}

// text says how far a redrive is.
func (l *redriveLine) text() string {
	if l.ToMove == nil || l.Status == taskCompleted && l.Moved >= *l.ToMove {
		return fmt.Sprintf("%s: moved %d", strings.ToLower(l.Status), l.Moved)
	}
	return fmt.Sprintf("%s: moved %d of about %d", strings.ToLower(l.Status), l.Moved, *l.ToMove)
}

type deadLetterCancelCommand struct {
	Queue string `arg:"" help:"Name or URL of the dead-letter queue." complete:"dead-letter queue"`
}

// Help is shown by chasqui dlq cancel --help.
func (*deadLetterCancelCommand) Help() string {
	return `Messages that were already moved stay at their destination.

Example:

    chasqui dlq cancel orders-dead`
}

// Run cancels a redrive.
func (c *deadLetterCancelCommand) Run(ctx context.Context, g *cli.Global, d *DeadLetterCommand) error {
	connection := d.Connect(0)
	arn, err := connection.QueueARN(ctx, c.Queue)
	if err != nil {
		return err
	}
	r := redrive{tasks: connection, queue: c.Queue}
	moved, err := r.cancel(ctx, arn)
	if err != nil {
		return explainTask(connection, c.Queue, err)
	}
	return g.Say(d.Output, map[string]int64{"moved": moved}, "cancelled after about "+cli.Count(moved, "message"))
}

// errNoRedrive means that there is none to watch or to stop.
var errNoRedrive = errors.New("no redrive is running")

// cancel stops the move that is running and returns how many messages it has moved.
func (r *redrive) cancel(ctx context.Context, sourceARN *string) (moved int64, err error) {
	line, err := r.latest(ctx, sourceARN)
	if err != nil {
		return 0, err
	}
	if line.Status != taskRunning {
		return 0, fmt.Errorf("%w: the last redrive of %s ended as %s after %s", errNoRedrive, r.queue, line.Status,
			cli.Count(line.Moved, "message"))
	}
	cancelled, err := r.tasks.CancelMessageMoveTask(ctx, &sqs.CancelMessageMoveTaskInput{TaskHandle: &line.TaskHandle})
	if err != nil {
		return 0, err
	}
	return cancelled.ApproximateNumberOfMessagesMoved, nil
}
