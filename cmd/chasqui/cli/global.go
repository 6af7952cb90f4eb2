// Package cli has the code that all commands of chasqui share: the global flags ([Global]), the node.Host that a
// command runs on, the handling of signals, and the flags that locate a cluster ([ClusterFlags]). Files that end in
// _virtual are for simulated machines.
package cli

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"strings"

	"github.com/alecthomas/kong"
	"golang.org/x/term"

	"chasqui/node"
	"chasqui/node/goclock"
)

// Global are the flags and the streams of every command.
type Global struct {
	Config       string         `group:"general" help:"YAML file with flag values, at the top level or in a section named after the command." placeholder:"FILE" type:"path"`
	LogLevel     slog.Level     `group:"general" help:"Minimum log level: debug, info, warn or error." default:"info"`
	LogFormat    node.LogFormat `group:"general" help:"Log format: text or json." enum:"text,json" default:"text"`
	Context      string         `group:"general" help:"Context to use (the endpoint and access key of a service). Default: the current context. See chasqui context --help." short:"c" placeholder:"NAME" complete:"context"`
	Contexts     string         `group:"general" help:"Directory that stores the contexts. Default: inside your user configuration directory." placeholder:"DIR" type:"path"`
	LocalAddress string         `group:"general" help:"Source IP address for connections to other hosts, on a machine with several addresses. Default: chosen by the operating system." placeholder:"IP"`
	Pprof        string         `hidden:"" env:"CHASQUI_PPROF" help:"Address that serves only Go's pprof profiles; see --admin."`

	Stdin          io.Reader `kong:"-"`
	Stdout, Stderr io.Writer `kong:"-"`
	// CheckSetting returns an error unless the file of --config can have a name with a value at its top level. The parser
	// of the command line sets it.
	CheckSetting func(name string, value any) error `kong:"-"`
	// Restarter is nil unless the process is a server and nothing else.
	Restarter *Restarter `kong:"-"`
	// Machine is nil unless the command shares its process with others, as in tests with virtual time.
	Machine *Machine `kong:"-"`
}

// Machine replaces parts of the machine that a command runs on.
type Machine struct {
	// Adapt changes each host that the command opens.
	Adapt func(*node.Host)
	// Dial makes the connections to the SQS API.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// UntilStop returns a context whose end stops a server, in place of a signal.
	UntilStop func() (ctx context.Context, release func())
}

// Clock returns the clock for a command that needs no other part of a host.
func Clock() node.Clock { return goclock.Clock{} }

// OnTerminal reports whether a person sees what is printed, rather than a file or a program.
func (g *Global) OnTerminal() bool { return isTerminal(g.Stdout) }

// WithoutLog returns g for a command that keeps lines on a terminal up to date (see [Live]): a log on the same terminal
// would break them. A log that goes to a file stays.
func (g *Global) WithoutLog() *Global {
	if !isTerminal(g.Stderr) {
		return g
	}
	quiet := *g
	quiet.Stderr = io.Discard
	return &quiet
}

// Typed reports whether a person types what is read from the standard input.
func (g *Global) Typed() bool { return isTerminal(g.Stdin) }

// CanAsk reports whether a person at a terminal can answer a question.
func (g *Global) CanAsk() bool { return g.Typed() && isTerminal(g.Stderr) }

// Ask asks this person for a yes.
func (g *Global) Ask(question string) (yes bool, err error) {
	if _, err := io.WriteString(g.Stderr, question); err != nil {
		return false, err
	}
	answer, err := bufio.NewReader(g.Stdin).ReadString('\n')
	if err != nil && !errors.Is(err, io.EOF) {
		return false, fmt.Errorf("read the answer: %w", err)
	}
	answer = strings.ToLower(strings.TrimSpace(answer))
	return answer == "y" || answer == "yes", nil
}

// ConfirmDeletion asks a person whether a command may delete messages. A script gets an error. output is the command's
// format of output.
func (g *Global) ConfirmDeletion(output, effect string) error {
	return g.confirm(output, effect, "Delete them?", "nothing was deleted")
}

// ConfirmChange is ConfirmDeletion for a change that may lose later messages.
func (g *Global) ConfirmChange(output, effect string) error {
	return g.confirm(output, effect, "Continue?", "nothing was changed")
}

func (g *Global) confirm(output, effect, question, declined string) error {
	if !g.CanAsk() || output == "json" { // a script may have a terminal too
		return Misused("%s; add --yes to confirm", effect)
	}
	return g.Insist(effect+". "+question, declined)
}

// Insist asks a question whose answer must be yes. After any other it returns an error with the text declined.
func (g *Global) Insist(question, declined string) error {
	yes, err := g.Ask(question + " [y/N] ")
	if err == nil && !yes {
		err = errors.New(declined)
	}
	return err
}

func isTerminal(stream any) bool {
	if queued, ok := stream.(interface{ Unwrap() io.Writer }); ok {
		stream = queued.Unwrap()
	}
	file, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(file.Fd()))
}

// Execute runs the selected command. If its method Run takes a context, that context comes from UntilSignal. A command
// that first waits for input calls UntilSignal itself, so that until then Ctrl-C ends the process.
func (g *Global) Execute(selected *kong.Context) error {
	release := func() {}
	defer func() { release() }()
	err := selected.BindToProvider(func() (ctx context.Context) {
		ctx, release = UntilSignal()
		return ctx
	})
	if err != nil {
		return err
	}
	return selected.Run(g)
}
