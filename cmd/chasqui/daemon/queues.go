package daemon

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/http"
	"strconv"
	"time"

	"github.com/alecthomas/kong"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/queues"
	"chasqui/cmd/chasqui/queuefile"
	"chasqui/frontend/proxyheader"
	"chasqui/node"
)

// queueFlags declare the queues that a system has from its start: flags of serve, dev, up and exam. Hosts with a
// single role have none.
type queueFlags struct {
	Queues declaredQueues `help:"File with queues to create or update at each start (see chasqui queue apply --help). May be repeated. The --config file can also declare them, under the key queues." placeholder:"FILE" complete:"file"`
	Topics declaredTopics `help:"The same for topics, under the key topics in the --config file." hidden:""`
}

// declaredQueues is the value of --queues.
type declaredQueues struct {
	paths []string        // of files
	file  *queuefile.File // what they declare, or --config
}

// Decode reads the value from the command line or a variable, which name a file, or from the file of --config. It is
// called for each --queues.
func (d *declaredQueues) Decode(ctx *kong.DecodeContext) error {
	token, err := ctx.Scan.PopValue("file")
	if err != nil {
		return err
	}
	path, isText := token.Value.(string)
	switch {
	case path == "-":
		return errors.New("give a file name: standard input cannot be read again at the next start")
	case isText:
		d.paths = append(d.paths, kong.ExpandPath(path))
	default:
		d.file, err = queuefile.Declared(token.Value)
	}
	return err
}

// declaredTopics are what the file of --config has below topics.
type declaredTopics []queuefile.Topic

// Decode reads the value.
func (d *declaredTopics) Decode(ctx *kong.DecodeContext) error {
	token, err := ctx.Scan.PopValue("topics")
	if err != nil {
		return err
	}
	if _, isText := token.Value.(string); isText {
		return errors.New("use --queues for a file with topics")
	}
	*d, err = queuefile.DeclaredTopics(token.Value)
	return err
}

// RejectEmulatorConfig returns an error if a file has no flags, but is one of an emulator.
func RejectEmulatorConfig(g *cli.Global, path string) error {
	text, err := cli.ReadFile(g, path)
	if err != nil {
		return nil // which the caller tells
	}
	return queuefile.AsConfig(path, text)
}

// declaresQueues reports whether any of the flags is given.
func (f *queueFlags) declaresQueues() bool {
	return f.Queues.file != nil || len(f.Queues.paths) > 0 || len(f.Topics) > 0
}

// readQueues reads the files, if there are any, and warns of their settings that differ from the server's flags. It is
// called before anything is started, so that mistakes in the files are found first.
func (f *queueFlags) readQueues(g *cli.Global, server *apiFlags) error {
	if err := f.loadQueues(g); err != nil || f.Queues.file == nil {
		return err
	}
	return queues.Warn(g, f.Queues.file, map[string]string{
		queuefile.FlagAccount: server.Account, queuefile.FlagRegion: server.Region,
		queuefile.FlagCreateQueues: strconv.FormatBool(server.CreateQueues),
	})
}

// loadQueues is readQueues without the warnings.
func (f *queueFlags) loadQueues(g *cli.Global) (err error) {
	if len(f.Queues.paths) > 0 {
		f.Queues.file, err = queues.Read(g, f.Queues.paths...)
	}
	if err == nil && f.Queues.file != nil && len(f.Queues.file.Identities) > 0 {
		// The file may be older than a revocation, and nobody looks at the changes of a start.
		f.Queues.file.Warnings = append(f.Queues.file.Warnings,
			"a server does not apply the users and roles of --queues: run chasqui queue apply when it is ready")
	}
	if err == nil && len(f.Topics) > 0 {
		f.Queues.file = cmp.Or(f.Queues.file, new(queuefile.File))
		f.Queues.file.Topics = append(f.Queues.file.Topics, f.Topics...)
	}
	return err
}

// CheckQueueFiles returns the first mistake in the files of a flag, if the flag is --queues.
func CheckQueueFiles(g *cli.Global, flag *kong.Flag) error {
	declared, _ := flag.Target.Interface().(declaredQueues)
	_, err := queues.Read(g, declared.paths...)
	return err
}

// applyMax bounds how long a system tries to have its declared queues before it is announced without them.
const applyMax = 30 * time.Second

// applyPause is the time between two attempts while the service is unavailable.
const applyPause = applyMax / 10

// applyQueues creates and changes the declared queues of a system that answers at an address. local says how clients
// reach it. If the service is not available, it tries again until applyMax. If not everything can be done, the system
// goes on: what it stores must stay within reach.
func (f *queueFlags) applyQueues(ctx context.Context, host node.Host, g *cli.Global, address string, encrypted bool,
	trusted proxyheader.Trusted, local cli.Context, start *queues.Start) {
	err := f.tryApplyQueues(ctx, host, g, address, encrypted, trusted, local, start)
	if err != nil && ctx.Err() == nil {
		host.Log.Error("some queues differ from their declaration; run chasqui queue apply to finish", "error", err)
	}
}

// tryApplyQueues is applyQueues for a caller that handles the error.
func (f *queueFlags) tryApplyQueues(ctx context.Context, host node.Host, g *cli.Global, address string, encrypted bool,
	trusted proxyheader.Trusted, local cli.Context, start *queues.Start) error {
	if f.Queues.file == nil {
		return nil
	}
	attempt := applyAt(host, address, encrypted, trusted, local, start)
	bounded, cancel := context.WithTimeout(ctx, applyMax)
	defer cancel()
	err := attempt(bounded, g, f.Queues.file)
	for cli.ExitCode(err, 0) == cli.ExitUnavailable && node.Wait(bounded, host.Clock, applyPause) == nil {
		err = attempt(bounded, g, f.Queues.file)
	}
	return err
}

// applyFunc makes one attempt to apply a file.
type applyFunc func(context.Context, *cli.Global, *queuefile.File) error

// applyAt returns the applyFunc for a system that answers at an address.
func applyAt(host node.Host, address string, encrypted bool, trusted proxyheader.Trusted, local cli.Context,
	start *queues.Start) applyFunc {
	if !encrypted {
		local.Endpoint = "http://localhost" // --public-url may be the address of a proxy that encrypts
	}
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		conn, err := host.Network.Dial(ctx, address)
		if err != nil || !trusted.Includes(conn.LocalAddr()) {
			return conn, err
		}
		client, _ := conn.LocalAddr().(*net.TCPAddr)
		server, _ := conn.RemoteAddr().(*net.TCPAddr)
		header, err := proxyheader.Origin{Client: client, Server: server}.Header()
		if err == nil {
			_, err = conn.Write(header)
		}
		if err != nil {
			return nil, errors.Join(err, conn.Close())
		}
		return conn, nil
	}
	connect := func(t *http.Transport) { t.DialContext = dial }
	return func(ctx context.Context, g *cli.Global, file *queuefile.File) error {
		return queues.Apply(ctx, g, &local, connect, file, start)
	}
}
