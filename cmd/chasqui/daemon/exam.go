//go:build !wasip1

package daemon

import (
	"fmt"

	"github.com/alecthomas/kong"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/examiner"
	"chasqui/cmd/chasqui/testrun"
	"chasqui/frontend/services/exam"
)

// ExamCommand is "chasqui exam".
type ExamCommand struct {
	examiner.Flags `embed:""`
	queueFlags     `embed:""`
}

// Help is shown by chasqui exam --help.
func (*ExamCommand) Help() string {
	return `Starts an empty server, as "chasqui dev" does, and runs your tests with its address and an access key in the AWS environment
variables. It then injects faults that Amazon SQS permits, called surprises: duplicates, reordering, lost responses, two seconds
of 503 errors, and failed batch entries. It prints the bugs that it has proven, and names a file with the history of each message.

If the tests fail, they are rerun with fewer surprises, until only those that cause the failure remain. The report shows this minimal
case, and the command that reproduces it. If the tests pass, --for 10m keeps testing with rare surprises that suit the consumers' behaviour.

--only takes surprises, each with the number of a message. A message can have several surprises:

    copy:7             is delivered again while a consumer has it; copy:7+2s: after two seconds
    double:7           appears twice in the response to one receive
    again:7+2s         is delivered again two seconds after it was deleted
    overtaken:7        is delivered after later messages
    lost-receive:7     the response is lost; also lost-delete and lost-send
    outage:7           after it is received, all requests fail for two seconds
    failed-entry:7     its entry in a batch delete fails; failed-send: in a batch send
    refused-delete:7   its delete fails, including all SDK retries; also refused-extension
    refused-receive:7  a later receive fails, including all SDK retries
    empty-receive:7    a later short poll returns no messages

Each run gets an empty server, and a unique value in CHASQUI_EXAM_RUN that tests can use in names. Use --reset to reset
databases and mocks before each run.

The exit code is that of the tests. If they pass, it is 1 if a bug is proven or --for has found one, and 3 if no consumer has
used a queue.

Examples:

    chasqui exam --queue orders -- npm test
    chasqui exam --queue orders --for 10m --tried exam.tried -- go test -count=1 ./shop
    chasqui exam --queue orders --only copy:7,outage:3 -- go test -count=1 ./shop
    chasqui exam --queue orders --seed 7 --junit exam.xml -- pytest`
}

// Run examines the consumers that the tests start.
func (c *ExamCommand) Run(g *cli.Global) error {
	ctx, release := cli.UntilSignal()
	defer release()
	return examiner.Run(ctx, g, &examiner.Config{
		Flags: c.Flags, QueueFiles: c.Queues.paths, NewSystem: c.newSystem,
		ConsoleURL: func(admin string) string { return consoleURL(admin, false) },
	})
}

// newSystem returns an empty system whose clients are examined.
func (c *ExamCommand) newSystem(examined *exam.Exam) (testrun.System, error) {
	system := new(DevCommand) // with its defaults, whatever the variables for servers say
	if err := kong.ApplyDefaults(system, cli.Durations(), HelpVariables()); err != nil {
		return testrun.System{}, fmt.Errorf("server settings: %w", err)
	}
	system.Listen, system.Data, system.Admin, system.AccessLog = "", "", "127.0.0.1:0", "off"
	system.Cooldown = 0 // tests delete their queues, and create them again
	system.queueFlags, system.Exam = c.queueFlags, examined
	return system.forTests(), nil
}
