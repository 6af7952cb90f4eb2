//go:build unix

package drill

import (
	"context"
	"os"
	"regexp"
	"strings"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/app"
	"chasqui/cmd/chasqui/cli"
	"chasqui/node/nodetest"
)

const (
	MachineA, MachineB, MachineC = "127.0.0.1", "127.0.0.2", "127.0.0.3"
	ThreeHosts                   = "--hosts 127.0.0.1,127.0.0.2,127.0.0.3"
	OneCopy, SurvivesOne         = "has one copy of its data", "survives the loss of any one machine"
)

// ReplicationModes are the values of the attribute ChasquiReplication.
var ReplicationModes = []string{"leader", "leaderless", "asynchronous"}

// FirstLine returns the command line of the first machine.
func FirstLine(flags string) string {
	return "serve --data 127.0.0.1 --contexts contexts-first --listen 127.0.0.1:9324 --slots 3 --auth off " + flags +
		SmallJournal
}

// Alone starts one machine, with a queue of each replication mode.
func (d *Drill) Alone(name string) {
	d.Setenv("CHASQUI_DATA", MachineA)
	d.Start(MachineA, FirstLine("--alone --self "+name))
	d.StartClient()
	for _, mode := range ReplicationModes {
		d.Run("queue create " + mode + " -a ChasquiReplication=" + mode)
	}
}

// Newcomer invites a machine, and starts it.
func (d *Drill) Newcomer(name string) {
	d.Machine(name, "--join "+d.Run("host invite "+name+" --role all"))
}

// StartAndRead starts a server, and returns what it has printed once it is ready.
func (d *Drill) StartAndRead(name, command string) string {
	d.Helper()
	d.Stop(name)
	d.Lines[name] = command
	var printed nodetest.Output
	ended := make(chan error, 1)
	d.Background(name, func(ctx context.Context) {
		ended <- d.Execute(ctx, command+" --log-level warn", &printed, &d.Logs)
	})
	d.Await(func() error {
		select {
		case err := <-ended:
			require.FailNow(d, "the server has exited", "%s: %v", command, err)
		default:
		}
		if !strings.Contains(printed.String(), "chasqui is ready") {
			return os.ErrDeadlineExceeded
		}
		return nil
	})
	return printed.String()
}

// PrintedCommand returns the arguments of the first command in a text that follows a pattern.
func (d *Drill) PrintedCommand(text, before string) string {
	d.Helper()
	found := regexp.MustCompile(before + regexp.QuoteMeta(os.Args[0]) + ` (.*)`).FindStringSubmatch(text)
	require.NotNil(d, found, text)
	return found[1]
}

// Adopt starts serve on a directory of dev, and then runs exactly the command that it has printed.
func (d *Drill) Adopt(name, serve string) (printed string) {
	d.Helper()
	arguments := os.Args
	defer func() { os.Args = arguments }()
	os.Args = append([]string{os.Args[0]}, Words(serve)...)
	_, err := d.Fails(serve)
	require.Equal(d, cli.ExitMisconfigured, app.CodeOf(err))
	return d.StartAndRead(name, d.PrintedCommand(err.Error(), `\n  `))
}

const (
	CompatMachine = "serve --alone --compat --data data --slots 1" + SmallJournal
	CompatConfig  = `include classpath("application.conf")
node-address { host = sqs, port = 80 }
rest-sqs { bind-port = 4566, sqs-limits = relaxed }
aws { region = eu-west-1, accountId = 123456789012 }
auto-create-queues {
  enabled = true
  template { delay = 7 seconds, contentBasedDeduplication = true, deadLettersQueue { name = dead, maxReceiveCount = 2 } }
}
queues { jobs { defaultVisibilityTimeout = 77 seconds } }
`
)
