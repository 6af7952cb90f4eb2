//go:build unix

package drill

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"maps"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/stretchr/testify/require"

	"chasqui/chaos/sdk"
	"chasqui/cmd/chasqui/app"
	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/hosts"
	"chasqui/cmd/chasqui/status"
	"chasqui/node"
	"chasqui/node/health"
	"chasqui/node/nodetest"
	"chasqui/node/nodetest/panics"
)

// Drill runs servers, commands and clients in this process, in virtual time and on a network in memory.
type Drill struct {
	*testing.T
	// Code is that of the finding which the drill is about, and Advice its text once the finding has appeared.
	Code, Advice string
	Ended        bool

	Folder  string
	Network *nodetest.MemoryNetwork
	stops   map[string]func()
	Lines   map[string]string // the latest command line of each server
	Logs    nodetest.Output
	// OpenFiles is the limit of the servers that start from now on. Ahead is added to the time of problems.
	OpenFiles, Ahead atomic.Int64
	// Free, unless it is 0, is the room that the disks report of the servers that start from now on.
	Free atomic.Int64
	// Failures counts the hosts that have terminated themselves. That fails the drill, unless MayFail is set.
	Failures atomic.Int64
	MayFail  atomic.Bool

	Secure *tls.Config // nil unless clients use TLS
	SQS    *sqs.Client
	Served atomic.Int64 // messages that the steady client has sent, received and deleted
}

const (
	Address        = "127.0.0.1:9324"
	Endpoint       = "http://" + Address
	DevData        = "dev" // the data directory of Dev and StartDev
	Step, AwaitMax = 5 * time.Second, 5 * time.Minute
	SmallJournal   = " --segment-bytes 4194304"
)

// SkipLong leaves a drill out of -short.
func SkipLong(t *testing.T) {
	t.Helper()
	if testing.Short() {
		t.Skip("a long drill, which takes seconds of CPU time")
	}
}

// Run runs the steps of a drill in a temporary folder. Unless code is "", they must see that finding end.
func Run(t *testing.T, code string, steps func(*Drill)) {
	_, release := cli.UntilSignal() // the runtime's goroutines for signals must begin outside of virtual time
	release()
	synctest.Test(t, func(t *testing.T) {
		d := &Drill{T: t, Code: code, Folder: t.TempDir(), Network: new(nodetest.MemoryNetwork),
			stops: map[string]func(){}, Lines: map[string]string{}}
		t.Chdir(d.Folder)
		t.Setenv("CHASQUI_CONTEXTS", filepath.Join(d.Folder, "contexts"))
		t.Cleanup(func() {
			if t.Failed() {
				t.Log(d.Logs.String())
			}
			d.Stop(slices.Sorted(maps.Keys(d.stops))...)
			time.Sleep(time.Hour) // the last timeouts
			require.NoError(t, panics.Check(d.Logs.String()))
		})
		steps(d)
		require.True(t, d.Ended || code == "", "the drill must see its finding end")
	})
}

func (d *Drill) dial(ctx context.Context, _, address string) (net.Conn, error) {
	return d.Network.Dial(ctx, strings.Replace(address, "localhost", "127.0.0.1", 1))
}

// Execute runs a command line until it ends, or a server until ctx ends. The line may end with "< FILE", or with "<<"
// and words, which are the lines of its standard input.
func (d *Drill) Execute(ctx context.Context, command string, stdout, stderr io.Writer) error {
	run, err := d.prepare(ctx, command, stdout, stderr)
	if err != nil {
		return err
	}
	return run()
}

// prepare parses a command line, which takes longer than most commands.
func (d *Drill) prepare(ctx context.Context, command string, stdout, stderr io.Writer) (run func() error, err error) {
	network := d.Network.From(net.IPv4(127, 0, 0, 1))
	bootID := "127.0.0.1" // each --self is a machine of its own
	if self := regexp.MustCompile(`--self (\S+)`).FindStringSubmatch(command); self != nil {
		network = d.Network.From(net.ParseIP(self[1]))
		bootID = self[1]
	}
	machine := &cli.Machine{Dial: d.dial, UntilStop: func() (context.Context, func()) { return ctx, func() {} }}
	machine.Adapt = func(host *node.Host) {
		d.Network.Connect(host)
		host.Network, host.OpenFilesMax, host.MemoryMax = network, int(d.OpenFiles.Load()), 0
		host.BootID = bootID
		host.Problems = health.NewList(func() time.Time { return time.Now().Add(time.Duration(d.Ahead.Load())) })
		if host.Disk != nil {
			host.Disk = cachedDisk{host.Disk}
		}
		if host.Disk != nil && d.Free.Load() != 0 {
			host.Disk = smallDisk{host.Disk, &d.Free}
		}
		host.Fail = func(err error) {
			d.Failures.Add(1)
			if !d.MayFail.Load() {
				d.Errorf("%s: %v", command, err)
			}
		}
	}
	command, stdin := cutInput(command)
	command, inputFile, hasInput := strings.Cut(command, " < ")
	if hasInput {
		stdin, err = os.ReadFile(inputFile)
		if err != nil {
			return nil, err
		}
	}
	line := app.CommandLine{Global: cli.Global{
		Stdin: bytes.NewReader(stdin), Stdout: stdout, Stderr: stderr, Machine: machine,
	}}
	args := Words(command)
	parser, err := app.NewParser(&line, func(int) {}, OnlyCommandOf(args))
	if err != nil {
		return nil, err
	}
	selected, err := parser.Parse(args)
	return func() error { return line.Execute(selected) }, err
}

// Run runs a command that must succeed, and returns all that it prints.
func (d *Drill) Run(command string) string {
	d.Helper()
	var out nodetest.Output
	require.NoError(d, d.Execute(d.Context(), command, &out, &out), "%s\n%s", command, &out)
	return strings.TrimSpace(out.String())
}

// Said returns what a command prints, and its error.
func (d *Drill) Said(command string) string {
	var out nodetest.Output
	err := d.Execute(d.Context(), command, &out, &out)
	return fmt.Sprint(out.String(), err)
}

// Start starts a server, in the place of the one with this name.
func (d *Drill) Start(name, command string) {
	d.Stop(name)
	d.Lines[name] = command
	d.Background(name, func(ctx context.Context) {
		err := d.Execute(ctx, command+" --log-level warn", io.Discard, &d.Logs)
		fmt.Fprintln(&d.Logs, name, "has ended:", err)
	})
}

// Restart starts a server again with more flags.
func (d *Drill) Restart(name, flags string) { d.Start(name, d.Lines[name]+" "+flags) }

// Background runs a task until Stop is called with its name.
func (d *Drill) Background(name string, task func(context.Context)) {
	tasks := node.NewTasks(context.Background())
	tasks.Go(name, task)
	d.stops[name] = tasks.Stop
}

// Repeat runs a client, in the place of the one with this name. The client pauses for a second after each step.
func (d *Drill) Repeat(name string, step func(context.Context)) {
	d.Stop(name)
	d.Background(name, func(ctx context.Context) {
		for ctx.Err() == nil {
			step(ctx)
			time.Sleep(time.Second)
		}
	})
}

// Stop stops servers, clients and tasks, and waits until they have ended.
func (d *Drill) Stop(names ...string) {
	for _, name := range names {
		if stop := d.stops[name]; stop != nil {
			stop()
			delete(d.stops, name)
		}
	}
}

// Await waits until check succeeds.
func (d *Drill) Await(check func() error) {
	d.Helper()
	for began := time.Now(); ; {
		time.Sleep(Step)
		err := check()
		if err == nil {
			return
		}
		require.Less(d, time.Since(began), AwaitMax, err.Error())
	}
}

// AwaitCommand repeats a command until it succeeds.
func (d *Drill) AwaitCommand(command string) {
	d.Helper()
	d.Await(func() error { return d.Execute(d.Context(), command, io.Discard, io.Discard) })
}

// Dev starts a system with one host of each role, and the steady client.
func (d *Drill) Dev(flags string) {
	d.Start("dev", "dev --data dev --slots 1 --push-allow 127.0.0.9/32 "+flags)
	d.StartClient()
}

// Roles starts a cluster of single roles.
func (d *Drill) Roles(catalogs, backends int, backendFlags string) {
	var addresses, members []string
	for i := 1; i <= catalogs; i++ {
		addresses = append(addresses, fmt.Sprintf("127.0.0.%d:9351", i))
		members = append(members, fmt.Sprintf("metadata-%d=%s", i, addresses[i-1]))
	}
	d.Setenv("CHASQUI_PLAIN_CLUSTER", "true")
	d.Setenv("CHASQUI_METADATA", strings.Join(addresses, ","))
	for i, address := range addresses {
		id := fmt.Sprint("metadata-", i+1)
		d.Start(id, fmt.Sprintf("metadata --id %s --data %[1]s --listen %s --members %s --slots 1 --expect-backends %d "+
			"--replicas %[4]d"+SmallJournal, id, address, strings.Join(members, ","), backends))
	}
	for i := 1; i <= backends; i++ {
		id := fmt.Sprint("backend-", i)
		d.Start(id, fmt.Sprintf("backend --id %s --data %[1]s --listen 127.0.0.%d:9360 %s"+SmallJournal, id, i, backendFlags))
	}
	d.Run("keyring create keyring")
	d.Start("frontend-1",
		"frontend --id frontend-1 --listen 127.0.0.1:9324 --control 127.0.0.1:9341 --auth off --keyring keyring")
	d.StartClient()
}

// Machine starts "chasqui serve" at an address, which is also the name of the server and of its folder.
func (d *Drill) Machine(name, flags string) {
	d.Start(name, fmt.Sprintf("serve --self %s --data %[1]s --contexts contexts-%[1]s --listen %[1]s:9324 --slots 1 "+
		"--hosts 127.0.0.1,127.0.0.2,127.0.0.3 --auth off %s"+SmallJournal, name, flags))
}

// Found starts some of the first three machines, and returns the flag with their token.
func (d *Drill) Found(machines int, flags string) (join string) {
	d.Setenv("CHASQUI_DATA", "127.0.0.1")
	join = "--join " + d.Run("host invite --found")
	for i := range machines {
		d.Machine(fmt.Sprint("127.0.0.", i+1), join+" "+flags)
	}
	if machines == hosts.Founders {
		d.StartClient()
	}
	return join
}

// Client returns an SQS client that signs with a key and does not retry.
func (d *Drill) Client(key [2]string) *sqs.Client {
	return sdk.Client(Endpoint, key, func(o *sqs.Options) {
		o.HTTPClient, o.RetryMaxAttempts = d.Browser(), 1
		if d.Secure != nil {
			o.BaseEndpoint = aws.String("https://localhost:9324")
		}
	})
}

// Browser returns an HTTP client on the drill's network.
func (d *Drill) Browser() *http.Client {
	return &http.Client{Transport: &http.Transport{DialContext: d.dial, DisableKeepAlives: true,
		TLSClientConfig: d.Secure}}
}

// StartClient starts a client that uses a queue of its own for the whole drill.
func (d *Drill) StartClient() {
	d.AwaitCommand("queue create steady")
	d.UseSteady(KeyIn(d.Run("context env")))
}

// UseSteady starts the producer and the consumer of the queue "steady" with a key.
func (d *Drill) UseSteady(key [2]string) {
	d.SQS = d.Client(key)
	d.Produce("steady", d.SQS)
	d.Consume("steady", 1, func(string) bool { return d.Served.Add(1) > 0 })
}

// URL returns the URL of a queue in a drill.
func URL(queue string) *string { return aws.String(Endpoint + "/" + Account + "/" + queue) }

// Produce sends a message each second. Failures are the matter of chasqui status.
func (d *Drill) Produce(queue string, client *sqs.Client) {
	d.Repeat("a producer of "+queue, func(ctx context.Context) {
		_, _ = client.SendMessage(ctx, &sqs.SendMessageInput{QueueUrl: URL(queue), MessageBody: aws.String("good")})
	})
}

// Consume starts workers that delete a message if work returns true.
func (d *Drill) Consume(queue string, workers int, work func(body string) bool) {
	for i := range workers {
		d.Repeat(fmt.Sprint("a consumer of ", queue, i), func(ctx context.Context) {
			got, err := d.SQS.ReceiveMessage(ctx, &sqs.ReceiveMessageInput{QueueUrl: URL(queue), WaitTimeSeconds: 20})
			if err == nil && len(got.Messages) > 0 && work(*got.Messages[0].Body) {
				_, _ = d.SQS.DeleteMessage(ctx,
					&sqs.DeleteMessageInput{QueueUrl: URL(queue), ReceiptHandle: got.Messages[0].ReceiptHandle})
			}
		})
	}
}

// Application serves HTTP at an address.
func (d *Drill) Application(address string, secure *tls.Config, handler http.HandlerFunc) {
	listener, err := d.Network.Listen(address)
	require.NoError(d, err)
	if secure != nil {
		listener = tls.NewListener(listener, secure)
	}
	server := &http.Server{Handler: handler, ErrorLog: log.New(&d.Logs, "", 0)}
	d.Background(address, func(ctx context.Context) {
		context.AfterFunc(ctx, func() { _ = server.Close() })
		_ = server.Serve(listener) // it ends with an error in any case
	})
}

// Write writes a file.
func (d *Drill) Write(name, content string) {
	require.NoError(d, os.WriteFile(name, []byte(content), 0o600))
}

// awaitFindings waits until check accepts the texts and remedies of chasqui status, which it gets by their codes.
func (d *Drill) awaitFindings(check func(map[string]string) error) {
	d.Helper()
	var out bytes.Buffer
	run, err := d.prepare(d.Context(), "status -o json", &out, io.Discard)
	require.NoError(d, err)
	d.Await(func() error {
		var r status.Report
		out.Reset()
		err := run()
		require.NoError(d, json.Unmarshal(out.Bytes(), &r), "%v", err)
		found := map[string]string{}
		for _, p := range r.Problems {
			found[string(p.Code)] = p.Text + " " + p.Remedy
		}
		for _, concern := range r.Attention {
			found[concern.Code] = concern.Text
		}
		return check(found)
	})
}

// Appears waits for the finding.
func (d *Drill) Appears() {
	d.Helper()
	d.awaitFindings(func(found map[string]string) error {
		d.Advice = found[d.Code]
		d.Ended = false
		if d.Advice == "" {
			return fmt.Errorf("%s does not appear: %v", d.Code, found)
		}
		return nil
	})
}

// Says returns the part of the advice that matches a pattern.
func (d *Drill) Says(pattern string) string {
	d.Helper()
	require.Regexp(d, pattern, d.Advice)
	return regexp.MustCompile(pattern).FindString(d.Advice)
}

// Follow runs the command of the advice that matches a pattern, with the arguments that the advice leaves out.
func (d *Drill) Follow(pattern, arguments string) string {
	d.Helper()
	return d.Run(strings.TrimPrefix(d.Says("chasqui "+pattern), "chasqui ") + " " + arguments)
}

// Ends waits until the finding stays away while clients are served. A restart alone hides most findings for a moment.
func (d *Drill) Ends() {
	d.Helper()
	require.NotEmpty(d, d.Advice, "the finding has not appeared")
	quiet, served := 0, d.Served.Load()
	d.awaitFindings(func(found map[string]string) error {
		before := served
		quiet++
		served = d.Served.Load()
		if found[d.Code] != "" || served == before {
			quiet = 0
		}
		if quiet < 4 {
			return fmt.Errorf("%s does not end, or clients are not served: %v", d.Code, found)
		}
		return nil
	})
	d.Advice, d.Ended = "", true
}
