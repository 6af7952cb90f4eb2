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
	return `Starts a system like "chasqui dev" in an empty folder, and runs the tests with its address and an access key in the variables that the
AWS SDKs read. It then causes surprises that Amazon SQS permits: duplicates, reordering, lost responses, two seconds of
503, and failed batch entries. It prints which bugs are proven, and names a file with what happened to each message.

If the tests fail, they are rerun with fewer surprises, until only those that cause the failure remain. The report shows this minimal
case, and the command that reproduces it. If the tests pass, --for 10m keeps testing with rare surprises that suit the consumers' behaviour.

--only names surprises and the numbers of messages. A message can have several:

    copy:7             comes again while a consumer has it; copy:7+2s after two seconds
    double:7           is twice in the answer to one receive
    again:7+2s         comes again two seconds after its delete
    overtaken:7        comes after later messages
    lost-receive:7     the answer gets lost; also lost-delete and lost-send
    outage:7           after its receive, all requests fail for two seconds
    failed-entry:7     its delete fails, in a batch; failed-send: its send
    refused-delete:7   all tries of an SDK fail; also refused-extension
    refused-receive:7  all tries of a receive after it fail
    empty-receive:7    a receive after it that does not wait finds nothing

Each run gets an empty system, and a unique value in CHASQUI_EXAM_RUN that tests can use in names. Use --reset to reset
databases and mocks before each run.

The exit code is that of the tests, or 1 if they pass and a mistake is proven or --for has found one, or 3 if no consumer has used
a queue.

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
		Flags: c.Flags, QueueFiles: c.Queues.paths, NewSystem: c.newSystem, ConsoleURL: consoleURL,
	})
}

// newSystem returns an empty system whose clients are examined.
func (c *ExamCommand) newSystem(examined *exam.Exam) (testrun.System, error) {
	system := new(DevCommand) // with its defaults, whatever the variables for servers say
	if err := kong.ApplyDefaults(system, cli.Durations(), HelpVariables()); err != nil {
		return testrun.System{}, fmt.Errorf("settings of a system: %w", err)
	}
	system.Listen, system.Data, system.Admin, system.AccessLog = "", "", "127.0.0.1:0", "off"
	system.Cooldown = 0 // tests delete their queues, and create them again
	system.queueFlags, system.Exam = c.queueFlags, examined
	return system.forTests(), nil
}
