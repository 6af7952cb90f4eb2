package messages

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/alecthomas/kong"
	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"

	"chasqui/backend/timetable"
	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/frontend/peek"
	"chasqui/frontend/protocol"
)

// ScheduleCommand are the commands about messages that a queue sends again and again.
type ScheduleCommand struct {
	access.Service `embed:""`

	Create scheduleCreateCommand `cmd:"" help:"Create a schedule, which sends a message at recurring times."`
	Ls     scheduleListCommand   `cmd:"" name:"ls" help:"List the schedules of a queue."`
	Rm     scheduleRemoveCommand `cmd:"" name:"rm" help:"Delete a schedule."`
}

// Help is shown by chasqui schedule --help.
func (*ScheduleCommand) Help() string {
	return `A queue can send a message to itself on a schedule, like cron. It sends one message per run, even if hosts
fail at that moment. After a longer outage, it sends a single catch-up message for all missed runs.

Examples:

    chasqui schedule create nightly --cron '0 3 * * *' --zone Europe/Berlin --queue reports "all customers"
    chasqui schedule ls --queue reports
    chasqui schedule rm nightly --queue reports`
}

const (
	scheduleAttribute  = "ChasquiSchedule"
	schedulesAttribute = "ChasquiSchedules"
	delayAttribute     = "ChasquiMaximumDelay"
	sizeAttribute      = "MaximumMessageSize"
	scheduleType       = "String"
	// usualDelaySeconds is the ChasquiMaximumDelay that a queue gets with its first schedule: a year.
	usualDelaySeconds = 365 * 24 * 60 * 60
	// cronBytesMax is the length of the longest cron expression that frontends accept.
	cronBytesMax = 128
)

type scheduleCreateCommand struct {
	Name  string `arg:"" help:"Name of the schedule. An existing schedule with this name is replaced."`
	Body  string `arg:"" help:"Body of the messages."`
	Cron  string `help:"Cron expression: minute, hour, day of the month, month and day of the week." required:"" placeholder:"'0 3 * * *'"`
	Zone  string `help:"Time zone of the cron expression." default:"UTC" placeholder:"Europe/Berlin"`
	Queue string `help:"Name or URL of the queue." required:"" complete:"queue" placeholder:"QUEUE"`
}

// Help is shown by chasqui schedule create --help.
func (*scheduleCreateCommand) Help() string {
	return `When daylight saving time begins or ends, a time that occurs twice runs once, and a skipped time runs an hour
later.

Applications can create schedules with SendMessage, by setting the message attribute ChasquiSchedule to a value such as
"nightly; 0 3 * * *; Europe/Berlin". The queue needs ChasquiMaximumDelay, which this command sets to one year if it is
not set.

A message that is published to a topic with this attribute creates no schedule. It is delivered once, without the
attribute. The filters of a FIFO topic do not see the attribute either.

Examples:

    chasqui schedule create nightly --cron '0 3 * * *' --zone Europe/Berlin --queue reports "all customers"
    chasqui schedule create poll --cron '*/5 * * * 1-5' --queue jobs '{"job":"poll"}'`
}

// scheduleName matches the names that frontends accept.
var scheduleName = regexp.MustCompile(`^[\w-]{1,80}$`)

// check returns an error if the service would reject the schedule on a queue with these attributes. It runs
// before Run sets delayAttribute, so that a mistake on the command line leaves the queue unchanged.
func (c *scheduleCreateCommand) check(attributes map[string]string) error {
	expression, zone := strings.TrimSpace(c.Cron), strings.TrimSpace(c.Zone)
	size := len(c.Body) + len(scheduleAttribute) + len(scheduleType) + len(c.rule())
	sizeMax, err := strconv.Atoi(attributes[sizeAttribute])
	switch {
	case !scheduleName.MatchString(strings.TrimSpace(c.Name)):
		return errors.New("the name must have 1 to 80 letters, digits, hyphens and underscores")
	case c.Body == "":
		return errors.New("the body must not be empty")
	case err == nil && size > sizeMax:
		return fmt.Errorf("the body and the schedule have %d bytes, but the queue's %s is %d", size, sizeAttribute, sizeMax)
	case !protocol.ValidText([]byte(c.Body)):
		return errors.New("the body contains characters that SQS does not allow")
	case len(expression) > cronBytesMax:
		return fmt.Errorf("--cron must not be longer than %d bytes", cronBytesMax)
	case attributes[deliveryAttribute] == deliverExactlyOnce:
		return errors.New("FIFO queues and other exactly-once queues cannot have schedules")
	}
	_, err = timetable.Next(expression, zone, time.Unix(0, 0)) // only the error matters, so any start time will do
	return err
}

// rule returns the value of scheduleAttribute.
func (c *scheduleCreateCommand) rule() string {
	return fmt.Sprintf("%s; %s; %s", c.Name, c.Cron, c.Zone)
}

// Run creates a schedule.
func (c *scheduleCreateCommand) Run(ctx context.Context, g *cli.Global, s *ScheduleCommand) error {
	connection := s.Connect(0)
	url, err := connection.QueueMeant(ctx, c.Queue)
	if err != nil {
		return err
	}
	attributes, err := connection.Attributes(ctx, url, delayAttribute, deliveryAttribute, sizeAttribute)
	if err != nil {
		return err
	}
	if err := c.check(attributes); err != nil {
		return fmt.Errorf("create schedule %s: %w", c.Name, err)
	}
	permitted := map[string]string{delayAttribute: strconv.Itoa(usualDelaySeconds)}
	hasPermitted := false
	if attributes[delayAttribute] == "0" {
		err := connection.Change(ctx, *url, permitted, access.AsRead(attributes, delayAttribute))
		if err != nil && !errors.Is(err, access.ErrChanged) { // then the queue has got a limit meanwhile
			return err
		}
		hasPermitted = err == nil
	}
	var attempts access.Attempts
	sent, err := connection.SendMessage(ctx, &sqs.SendMessageInput{
		QueueUrl: url, MessageBody: &c.Body,
		MessageAttributes: map[string]types.MessageAttributeValue{
			scheduleAttribute: {DataType: aws.String(scheduleType), StringValue: new(c.rule())},
		},
	}, attempts.Watch)
	if err != nil {
		explained := connection.Explain("create schedule "+c.Name, err)
		if hasPermitted && !attempts.MayHaveWorked(err) {
			return errors.Join(explained, forbidLongDelays(ctx, connection, url, permitted))
		}
		return explained
	}
	line := map[string]string{"name": c.Name, "message_id": *sent.MessageId}
	return g.Say(s.Output, line, "created "+c.Name)
}

// forbidLongDelays sets delayAttribute back after a schedule was rejected, for example for lack of permission or space.
// It keeps the attribute if another client has changed it or created a schedule meanwhile.
func forbidLongDelays(ctx context.Context, c *access.Connection, url *string, permitted access.Unchanged) error {
	// Only a caller who may receive can list the schedules.
	shown, err := c.Attributes(ctx, url, schedulesAttribute)
	if err == nil && len(shown[schedulesAttribute]) > len("[]") {
		return nil
	}
	err = c.Change(ctx, *url, map[string]string{delayAttribute: "0"}, permitted)
	if err != nil && !errors.Is(err, access.ErrChanged) {
		return fmt.Errorf("%s was set to one year, and could not be set back: %w", delayAttribute, err)
	}
	return nil
}

// scheduleFlags say which queue's schedules are meant. --data can name the service too.
type scheduleFlags struct {
	Queue            string `help:"Name or URL of the queue." required:"" complete:"queue" placeholder:"QUEUE"`
	cli.ClusterFlags `embed:""`
}

// find returns the schedules of a queue.
func (f *scheduleFlags) find(
	ctx context.Context, g *cli.Global, selected *kong.Context, s *ScheduleCommand,
) (c *access.Connection, url *string, found []peek.Schedule, err error) {
	if err := s.Follow(g, selected, &f.ClusterFlags); err != nil {
		return nil, nil, nil, err
	}
	c = s.Connect(0)
	if url, err = c.QueueMeant(ctx, f.Queue); err != nil {
		return nil, nil, nil, err
	}
	attributes, err := c.Attributes(ctx, url, schedulesAttribute)
	if err != nil {
		return nil, nil, nil, err
	}
	if err := json.Unmarshal([]byte(attributes[schedulesAttribute]), &found); err != nil {
		return nil, nil, nil, fmt.Errorf("schedules of %s: %w", f.Queue, err)
	}
	return c, url, found, nil
}

type scheduleListCommand struct {
	scheduleFlags `embed:""`
}

// Help is shown by chasqui schedule ls --help.
func (*scheduleListCommand) Help() string {
	return `NEXT is the time at which the next message will be sent.

Example:

    chasqui schedule ls --queue reports`
}

// Run lists schedules.
func (c *scheduleListCommand) Run(ctx context.Context, g *cli.Global, selected *kong.Context,
	s *ScheduleCommand) error {
	_, _, found, err := c.find(ctx, g, selected, s)
	if err != nil {
		return err
	}
	rows := [][]string{}
	for _, line := range found {
		next := "now"
		if line.Next != nil {
			next = cli.TimeFor(g.Stdout, *line.Next)
		}
		rows = append(rows, []string{line.Name, line.Cron, line.Zone, next, cli.Printable(line.Body)})
	}
	return cli.Show(
		g.Stdout, s.Output, map[string]any{"schedules": found}, []string{"NAME", "CRON", "ZONE", "NEXT", "BODY"}, rows,
	)
}

type scheduleRemoveCommand struct {
	Name          string `arg:"" help:"Name of the schedule."`
	scheduleFlags `embed:""`
}

// Help is shown by chasqui schedule rm --help.
func (*scheduleRemoveCommand) Help() string {
	return `Messages that the schedule has already sent stay in the queue.

Example:

    chasqui schedule rm nightly --queue reports`
}

// Run ends a schedule.
func (c *scheduleRemoveCommand) Run(ctx context.Context, g *cli.Global, selected *kong.Context,
	s *ScheduleCommand) error {
	connection, url, found, err := c.find(ctx, g, selected, s)
	if err != nil {
		return err
	}
	for i := range found {
		if found[i].Name != c.Name {
			continue
		}
		ended := []types.Message{{ReceiptHandle: &found[i].ReceiptHandle}}
		if err := deleteMessages(ctx, connection, url, ended); err != nil {
			return errors.Join(fmt.Errorf("schedule %s was not deleted", c.Name), err)
		}
		return g.Say(s.Output, map[string]string{"name": c.Name}, "deleted "+c.Name)
	}
	return cli.NotFound("queue %s has no schedule %s: chasqui schedule ls lists its schedules", c.Queue, c.Name)
}
