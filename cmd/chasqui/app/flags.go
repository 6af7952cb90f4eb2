package app

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/alecthomas/kong"

	"chasqui/backend"
	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/cmd/chasqui/daemon"
	"chasqui/cmd/chasqui/repair"
	"chasqui/cmd/chasqui/status"
	"chasqui/metadata"
	"chasqui/node/identity"
	"chasqui/node/level"
	"chasqui/node/rpc"
	"chasqui/node/secure"
	"chasqui/node/textfile"
)

// CommandLine is the command line. Each field with the tag cmd is a command, defined in the file or the package of its
// name. The tag server marks those that run a part of a system; settings.go says what that means for their flags.
type CommandLine struct {
	cli.Global
	HelpAll helpAll `help:"Show advanced flags and commands."`

	Dev      daemon.DevCommand      `cmd:"" server:"" help:"Run a complete server in one process, for development."`
	Up       daemon.UpCommand       `cmd:"" server:"" help:"Run a cluster of separate processes on this machine."`
	Serve    daemon.ServeCommand    `cmd:"" server:"" help:"Run one machine of a cluster, with all roles in one process."`
	Status   status.Command         `cmd:"" help:"Show the health of a cluster, with its hosts and slots."`
	Balancer daemon.BalancerCommand `cmd:"" server:"" help:"Run a balancer: a TCP proxy that holds the virtual IP."`
	Frontend daemon.FrontendCommand `cmd:"" server:"" help:"Run a frontend: the HTTP server for the SQS API."`
	TLS      daemon.TLSCommand      `cmd:"" name:"tls" server:"" help:"Run a proxy that terminates TLS in front of a frontend."`
	Metadata daemon.MetadataCommand `cmd:"" server:"" help:"Run a metadata host: a replica of the catalog of queues."`
	Manager  daemon.ManagerCommand  `cmd:"" server:"" help:"Run a manager of an additional cell, which assigns slots to the cell's backend hosts."`
	Backend  daemon.BackendCommand  `cmd:"" server:"" help:"Run a backend host, which stores messages in its slot replicas."`
	Host     hostCommand            `cmd:"" help:"Manage the hosts of a cluster and their keys."`
	Repair   repair.Command         `cmd:"" help:"Disaster recovery: build a new data directory for a host whose journal is damaged."`
	Keyring  keyringCommand         `cmd:"" help:"Manage the keyring of a cluster's frontends."`
	Settings configCommand          `cmd:"" name:"config" help:"Validate configuration files and environment variables."`
	Man      manCommand             `cmd:"" help:"Print the manual page."`
	Version  versionCommand         `cmd:"" help:"Print the version."`

	Check status.CheckCommand `cmd:"" help:"Check whether a cluster is ready for production."`

	consoleCommands `embed:""`

	commands.Commands `embed:""`
}

// Run carries out one command line. exit is what --help ends with. The options are for the parser.
func Run(args []string, stdout, stderr io.Writer, exit func(int), options ...kong.Option) error {
	line := CommandLine{Global: cli.Global{Stdin: os.Stdin, Stdout: stdout, Stderr: stderr}}
	parser, err := NewParser(&line, exit, options...)
	if err != nil {
		return fmt.Errorf("command line: %w", err)
	}
	args = outputBehind(parser.Model.Node, args)
	var restarter *cli.Restarter
	// Another argument may have the name of such a command. That does no harm.
	if slices.ContainsFunc(parser.Model.Children, func(c *kong.Node) bool {
		return isServer(c) && slices.Contains(args, c.Name)
	}) {
		restarter = beforeServing()
	}
	ctx, err := parser.Parse(askingForHelp(args))
	var wrong *kong.ParseError
	if errors.As(err, &wrong) {
		ctx = wrong.Context
	} else if err != nil {
		return err
	}
	command := ctx.Selected()
	command = cmp.Or(command, parser.Model.Node)
	if isServer(command) && len(line.Dev.Tests) == 0 { // the tests of a user get the streams themselves
		queueOutput(&line.Global, restarter)
	}
	misspelt := misspeltVariables(parser.Model.Node)
	if len(misspelt) > 0 && (isServer(command) || command.Path() == "config check") {
		return misused(command, cli.Misused("%w", errors.Join(misspelt...))) // it may be why something is missing
	}
	for _, problem := range append(misspelt, unusedVariables(ctx, command)...) {
		fmt.Fprintf(line.Stderr, "chasqui: warning: %v\n", problem)
	}
	if wrong != nil {
		if len(command.Children) > 0 && args[len(args)-1] == command.Name { // such as "chasqui queue"
			return Run(append(args, "--help"), stdout, stderr, exit, options...)
		}
		if meant := commandsCalled(parser.Model.Node, args[0]); command == parser.Model.Node && len(meant) > 0 {
			return cli.Misused("unknown command %s: did you mean %s? (see: chasqui --help)", args[0], strings.Join(meant, ", "))
		}
		if meant := swapped(command, args); meant != "" {
			return cli.Misused("%w: did you mean %s?", err, meant)
		}
		if errors.Is(err, fs.ErrNotExist) && !isServer(command) { // the parser reads the key file of the context
			noteStoppedServer(ctx, &line.Global)
		}
		return misused(command, fmt.Errorf("%w (see: chasqui %s--help)", err,
			strings.Join(append(WordsOf(command), ""), " ")))
	}
	for _, arg := range args {
		if !utf8.ValidString(arg) { // kong has garbled it
			return misused(command, cli.Misused("%q: %w", arg, textfile.ErrNotUTF8))
		}
	}
	if isServer(command) {
		// The other commands would be half of all objects that each cycle of the garbage collector marks.
		parser.Model.Children = []*kong.Node{command}
	}
	if isServer(command) && waitsForRoom(command.Name, &line) {
		line.Restarter = restarter
	}
	err = line.Execute(ctx)
	if errors.Is(err, daemon.ErrStoppedWaiting) {
		return nil
	}
	if errors.Is(err, daemon.ErrAddressChanged) {
		return errors.Join(err, line.Restarter.Restart())
	}
	line.Restarter.IfDiskFull(err)
	if isServer(command) {
		err = cli.AdviseOnPermissions(err, dataDirectory(ctx))
		return unfit(err) // whose exit code says whether it may be started again
	}
	if err != nil {
		noteStoppedServer(ctx, &line.Global)
	}
	return withCode(err)
}

// noteStoppedServer calls access.NoteStoppedServer, unless the user has told the command where to connect.
func noteStoppedServer(ctx *kong.Context, g *cli.Global) {
	isSet := func(variable string) bool { return os.Getenv(variable) != "" }
	namesServer := func(flag *kong.Flag) bool {
		isGiven := cli.OnCommandLine(ctx, flag.Name) || slices.ContainsFunc(flag.Tag.Envs, isSet)
		return isGiven && slices.Contains([]string{"endpoint", "data", "metadata"}, flag.Name)
	}
	if g.Context == "" && !slices.ContainsFunc(ctx.Flags(), namesServer) {
		access.NoteStoppedServer(g)
	}
}

// dataDirectory returns the value of --data, or "" if the command has no such flag.
func dataDirectory(ctx *kong.Context) string {
	for _, flag := range ctx.Flags() {
		if flag.Name == "data" {
			return flag.Target.String()
		}
	}
	return ""
}

// waitsForRoom reports whether a server has replicas, and can start again without repeating the tests of a user.
func waitsForRoom(command string, line *CommandLine) bool {
	return slices.Contains([]string{"serve", "backend", "metadata", "manager"}, command) ||
		command == "dev" && len(line.Dev.Tests) == 0 && !line.Dev.Temporary
}

// unfit gives the error of a server the code for wrong settings if it says that the data folder is not for this host,
// or not for this program, or that an address cannot be one.
func unfit(err error) error {
	var foreign *identity.ForeignError
	var unsupported level.Unsupported
	var address *net.AddrError
	is := func(reason error) bool { return errors.Is(err, reason) }
	if errors.As(err, &foreign) || errors.As(err, &unsupported) || errors.As(err, &address) || slices.ContainsFunc([]error{
		identity.ErrNoIdentity, identity.ErrName, metadata.ErrRefused, secure.ErrNoToken, secure.ErrDataLost,
	}, is) {
		return cli.Misconfigured("%w", err)
	}
	return err
}

// misused gives a mistake in a command line or a variable the exit code for servers, if the command runs one.
func misused(command *kong.Node, err error) error {
	if isServer(command) {
		return cli.Misconfigured("%w", cli.AdviseOnPermissions(err, "")) // the file of --config may be unreadable
	}
	return err
}

// withCode gives an error of a command the exit code that its reason has.
func withCode(err error) error {
	is := func(reason error) bool { return errors.Is(err, reason) }
	switch {
	case cli.ExitCode(err, 0) == cli.ExitMisconfigured: // servers share some of the flags
		return cli.Failed(err)
	case err == nil || cli.ExitCode(err, 0) != 0:
		return err
	case slices.ContainsFunc([]error{metadata.ErrNoSuchQueue, metadata.ErrNotRestorable, metadata.ErrNoSuchIdentity}, is):
		return cli.NotFound("%w", err)
	case slices.ContainsFunc([]error{metadata.ErrUnavailable, metadata.ErrUnknownOutcome, backend.ErrUnavailable,
		backend.ErrUnknownOutcome, rpc.ErrNotSent, rpc.ErrUnknown}, is):
		return cli.Unavailable("%w", err)
	}
	return err
}

// NewParser returns a parser that fills line in. Tests add options that leave out commands, which saves time.
func NewParser(line *CommandLine, exit func(int), more ...kong.Option) (*kong.Kong, error) {
	file := &configFile{global: &line.Global}
	options := []kong.Option{
		kong.Name("chasqui"),
		kong.Description(description),
		daemon.HelpVariables(),
		kong.UsageOnError(),
		kong.Help(printHelp),
		kong.ConfigureHelp(helpOptions),
		kong.ExplicitGroups(settingGroups),
		kong.PostBuild(func(k *kong.Kong) error {
			nameVariables(k.Model.Node, false)
			addOtherNames(k.Model.Node)
			groupCommands(k.Model.Node)
			return acceptYes(k.Model.Node)
		}),
		kong.ValueFormatter(helpWithVariables),
		cli.Durations(),
		cli.Sizes(),
		kong.WithBeforeResolve(file.open),
		kong.Resolvers(file),
		kong.Writers(line.Stdout, line.Stderr),
		kong.Exit(exit),
		kong.Bind(&line.Global),
	}
	parser, err := kong.New(line, append(options, more...)...)
	if err != nil {
		return nil, err
	}
	readVariables(parser.Model.Node)
	line.CheckSetting = func(name string, value any) error {
		return errors.Join(checkTopLevel(parser.Model, map[string]any{name: value})...)
	}
	return parser, nil
}
