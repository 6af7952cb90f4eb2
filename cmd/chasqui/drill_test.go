//go:build unix

package main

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
	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/hosts"
	"chasqui/cmd/chasqui/status"
	"chasqui/node"
	"chasqui/node/health"
	"chasqui/node/nodetest"
	"chasqui/node/nodetest/panics"
)

// drill runs servers, commands and clients in this process, in virtual time and on a network in memory.
type drill struct {
	*testing.T
	// code is that of the finding which the drill is about, and advice its text once the finding has appeared.
	code, advice string
	ended        bool

	folder  string
	network *nodetest.MemoryNetwork
	stops   map[string]func()
	lines   map[string]string // the latest command line of each server
	log     nodetest.Output
	// openFiles is the limit of the servers that start from now on. ahead is added to the time of problems.
	openFiles, ahead atomic.Int64
	// free, unless it is 0, is the room that the disks report of the servers that start from now on.
	free atomic.Int64
	// failures counts the hosts that have terminated themselves. That fails the drill, unless mayFail is set.
	failures atomic.Int64
	mayFail  atomic.Bool

	secure *tls.Config // nil unless clients use TLS
	sqs    *sqs.Client
	served atomic.Int64 // messages that the steady client has sent, received and deleted
}

const (
	drillEndpoint            = "http://127.0.0.1:9324"
	drillStep, drillPatience = 5 * time.Second, 5 * time.Minute
	smallJournal             = " --segment-bytes 4194304"
)

type smallDisk struct {
	node.Disk
	free *atomic.Int64
}

func (s smallDisk) Free() (int64, error) { return s.free.Load(), nil }

// unsyncedDisk leaves out fsync, which takes real time and much of a drill's CPU time. No drill loses power.
type unsyncedDisk struct{ node.Disk }

func (u unsyncedDisk) Create(name string) (node.File, error) { return unsynced(u.Disk.Create(name)) }

func (u unsyncedDisk) Open(name string) (node.File, error) { return unsynced(u.Disk.Open(name)) }

func (unsyncedDisk) SyncDir(string) error { return nil }

type unsyncedFile struct{ node.File }

func (unsyncedFile) Sync() error { return nil }

func unsynced(file node.File, err error) (node.File, error) {
	if err != nil {
		return nil, err
	}
	return unsyncedFile{file}, nil
}

// skipLongDrill leaves a drill out of -short.
func skipLongDrill(t *testing.T) {
	t.Helper()
	if testing.Short() {
		t.Skip("a long drill, which takes seconds of CPU time")
	}
}

func runDrill(t *testing.T, code string, steps func(*drill)) {
	_, release := cli.UntilSignal() // the runtime's goroutines for signals must begin outside of virtual time
	release()
	synctest.Test(t, func(t *testing.T) {
		d := &drill{T: t, code: code, folder: t.TempDir(), network: new(nodetest.MemoryNetwork),
			stops: map[string]func(){}, lines: map[string]string{}}
		t.Chdir(d.folder)
		t.Setenv("CHASQUI_CONTEXTS", filepath.Join(d.folder, "contexts"))
		t.Cleanup(func() {
			if t.Failed() {
				t.Log(d.log.String())
			}
			d.stop(slices.Sorted(maps.Keys(d.stops))...)
			time.Sleep(time.Hour) // the last timeouts
			require.NoError(t, panics.Check(d.log.String()))
		})
		steps(d)
		require.True(t, d.ended || code == "", "the drill must see its finding end")
	})
}

func (d *drill) dial(ctx context.Context, _, address string) (net.Conn, error) {
	return d.network.Dial(ctx, strings.Replace(address, "localhost", "127.0.0.1", 1))
}

// execute runs a command line until it ends, or a server until ctx ends.
func (d *drill) execute(ctx context.Context, command string, stdout, stderr io.Writer) error {
	run, err := d.prepare(ctx, command, stdout, stderr)
	if err != nil {
		return err
	}
	return run()
}

// prepare parses a command line, which takes longer than most commands.
func (d *drill) prepare(ctx context.Context, command string, stdout, stderr io.Writer) (run func() error, err error) {
	network := d.network.From(net.IPv4(127, 0, 0, 1))
	bootID := "127.0.0.1" // each --self is a machine of its own
	if self := regexp.MustCompile(`--self (\S+)`).FindStringSubmatch(command); self != nil {
		network = d.network.From(net.ParseIP(self[1]))
		bootID = self[1]
	}
	machine := &cli.Machine{Dial: d.dial, UntilStop: func() (context.Context, func()) { return ctx, func() {} }}
	machine.Adapt = func(host *node.Host) {
		d.network.Connect(host)
		host.Network, host.OpenFilesMax, host.MemoryMax = network, int(d.openFiles.Load()), 0
		host.BootID = bootID
		host.Problems = health.NewList(func() time.Time { return time.Now().Add(time.Duration(d.ahead.Load())) })
		if host.Disk != nil {
			host.Disk = unsyncedDisk{host.Disk}
		}
		if host.Disk != nil && d.free.Load() != 0 {
			host.Disk = smallDisk{host.Disk, &d.free}
		}
		host.Fail = func(err error) {
			d.failures.Add(1)
			if !d.mayFail.Load() {
				d.Errorf("%s: %v", command, err)
			}
		}
	}
	line := commandLine{Global: cli.Global{Stdin: strings.NewReader(""), Stdout: stdout, Stderr: stderr, Machine: machine}}
	args := words(command)
	parser, err := newParser(&line, func(int) {}, onlyCommandOf(args))
	if err != nil {
		return nil, err
	}
	selected, err := parser.Parse(args)
	return func() error { return selected.Run(&line.Global) }, err
}

// run runs a command that must succeed, and returns all that it prints.
func (d *drill) run(command string) string {
	d.Helper()
	var out nodetest.Output
	require.NoError(d, d.execute(d.Context(), command, &out, &out), "%s\n%s", command, &out)
	return strings.TrimSpace(out.String())
}

// said returns what a command prints, and its error.
func (d *drill) said(command string) string {
	var out nodetest.Output
	err := d.execute(d.Context(), command, &out, &out)
	return fmt.Sprint(out.String(), err)
}

// start starts a server, in the place of the one with this name.
func (d *drill) start(name, command string) {
	d.stop(name)
	d.lines[name] = command
	d.background(name, func(ctx context.Context) {
		err := d.execute(ctx, command+" --log-level warn", io.Discard, &d.log)
		fmt.Fprintln(&d.log, name, "has ended:", err)
	})
}

// restart starts a server again with more flags.
func (d *drill) restart(name, flags string) { d.start(name, d.lines[name]+" "+flags) }

func (d *drill) background(name string, task func(context.Context)) {
	tasks := node.NewTasks(context.Background())
	tasks.Go(name, task)
	d.stops[name] = tasks.Stop
}

// repeat runs a client, in the place of the one with this name. The client pauses for a second after each step.
func (d *drill) repeat(name string, step func(context.Context)) {
	d.stop(name)
	d.background(name, func(ctx context.Context) {
		for ctx.Err() == nil {
			step(ctx)
			time.Sleep(time.Second)
		}
	})
}

func (d *drill) stop(names ...string) {
	for _, name := range names {
		if stop := d.stops[name]; stop != nil {
			stop()
			delete(d.stops, name)
		}
	}
}

// await waits until check succeeds.
func (d *drill) await(check func() error) {
	d.Helper()
	for began := time.Now(); ; {
		time.Sleep(drillStep)
		err := check()
		if err == nil {
			return
		}
		require.Less(d, time.Since(began), drillPatience, err.Error())
	}
}

func (d *drill) awaitCommand(command string) {
	d.Helper()
	d.await(func() error { return d.execute(d.Context(), command, io.Discard, io.Discard) })
}

// dev starts a system with one host of each role.
func (d *drill) dev(flags string) {
	d.start("dev", "dev --data dev --slots 1 --push-allow 127.0.0.9/32 "+flags)
	d.startClient()
}

// roles starts a cluster of single roles.
func (d *drill) roles(catalogs, backends int, backendFlags string) {
	var addresses, members []string
	for i := 1; i <= catalogs; i++ {
		addresses = append(addresses, fmt.Sprintf("127.0.0.%d:9351", i))
		members = append(members, fmt.Sprintf("metadata-%d=%s", i, addresses[i-1]))
	}
	d.Setenv("CHASQUI_PLAIN_CLUSTER", "true")
	d.Setenv("CHASQUI_METADATA", strings.Join(addresses, ","))
	for i, address := range addresses {
		id := fmt.Sprint("metadata-", i+1)
		d.start(id, fmt.Sprintf("metadata --id %s --data %[1]s --listen %s --members %s --slots 1 --expect-backends %d "+
			"--replicas %[4]d"+smallJournal, id, address, strings.Join(members, ","), backends))
	}
	for i := 1; i <= backends; i++ {
		id := fmt.Sprint("backend-", i)
		d.start(id, fmt.Sprintf("backend --id %s --data %[1]s --listen 127.0.0.%d:9360 %s"+smallJournal, id, i, backendFlags))
	}
	d.run("keyring create keyring")
	d.start("frontend-1",
		"frontend --id frontend-1 --listen 127.0.0.1:9324 --control 127.0.0.1:9341 --auth off --keyring keyring")
	d.startClient()
}

// machine starts "chasqui serve" at an address, which is also the name of the server and of its folder.
func (d *drill) machine(name, flags string) {
	d.start(name, fmt.Sprintf("serve --self %s --data %[1]s --contexts contexts-%[1]s --listen %[1]s:9324 --slots 1 "+
		"--hosts 127.0.0.1,127.0.0.2,127.0.0.3 --auth off %s"+smallJournal, name, flags))
}

// found starts some of the first three machines, and returns the flag with their token.
func (d *drill) found(machines int, flags string) (join string) {
	d.Setenv("CHASQUI_DATA", "127.0.0.1")
	join = "--join " + d.run("host invite --found")
	for i := range machines {
		d.machine(fmt.Sprint("127.0.0.", i+1), join+" "+flags)
	}
	if machines == hosts.Founders {
		d.startClient()
	}
	return join
}

func (d *drill) client(key [2]string) *sqs.Client {
	return sdk.Client(drillEndpoint, key, func(o *sqs.Options) {
		o.HTTPClient, o.RetryMaxAttempts = d.browser(), 1
		if d.secure != nil {
			o.BaseEndpoint = aws.String("https://localhost:9324")
		}
	})
}

func (d *drill) browser() *http.Client {
	return &http.Client{Transport: &http.Transport{DialContext: d.dial, DisableKeepAlives: true,
		TLSClientConfig: d.secure}}
}

// startClient starts a client that uses a queue of its own for the whole drill.
func (d *drill) startClient() {
	d.awaitCommand("queue create steady")
	d.useSteady(keyIn(d.run("context env")))
}

func (d *drill) useSteady(key [2]string) {
	d.sqs = d.client(key)
	d.produce("steady", d.sqs)
	d.consume("steady", 1, func(string) bool { return d.served.Add(1) > 0 })
}

func drillURL(queue string) *string { return aws.String(drillEndpoint + "/" + account + "/" + queue) }

// produce sends a message each second. Failures are the matter of chasqui status.
func (d *drill) produce(queue string, client *sqs.Client) {
	d.repeat("a producer of "+queue, func(ctx context.Context) {
		_, _ = client.SendMessage(ctx, &sqs.SendMessageInput{QueueUrl: drillURL(queue), MessageBody: aws.String("good")})
	})
}

// consume starts workers that delete a message if work returns true.
func (d *drill) consume(queue string, workers int, work func(body string) bool) {
	for i := range workers {
		d.repeat(fmt.Sprint("a consumer of ", queue, i), func(ctx context.Context) {
			got, err := d.sqs.ReceiveMessage(ctx, &sqs.ReceiveMessageInput{QueueUrl: drillURL(queue), WaitTimeSeconds: 20})
			if err == nil && len(got.Messages) > 0 && work(*got.Messages[0].Body) {
				_, _ = d.sqs.DeleteMessage(ctx,
					&sqs.DeleteMessageInput{QueueUrl: drillURL(queue), ReceiptHandle: got.Messages[0].ReceiptHandle})
			}
		})
	}
}

// application serves HTTP at an address.
func (d *drill) application(address string, secure *tls.Config, handler http.HandlerFunc) {
	listener, err := d.network.Listen(address)
	require.NoError(d, err)
	if secure != nil {
		listener = tls.NewListener(listener, secure)
	}
	server := &http.Server{Handler: handler, ErrorLog: log.New(&d.log, "", 0)}
	d.background(address, func(ctx context.Context) {
		context.AfterFunc(ctx, func() { _ = server.Close() })
		_ = server.Serve(listener) // it ends with an error in any case
	})
}

func (d *drill) write(name, content string) {
	require.NoError(d, os.WriteFile(name, []byte(content), 0o600))
}

// awaitFindings waits until check accepts the texts and remedies of chasqui status, which it gets by their codes.
func (d *drill) awaitFindings(check func(map[string]string) error) {
	d.Helper()
	var out bytes.Buffer
	run, err := d.prepare(d.Context(), "status -o json", &out, io.Discard)
	require.NoError(d, err)
	d.await(func() error {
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

// appears waits for the finding.
func (d *drill) appears() {
	d.Helper()
	d.awaitFindings(func(found map[string]string) error {
		if d.advice, d.ended = found[d.code], false; d.advice == "" {
			return fmt.Errorf("%s does not appear: %v", d.code, found)
		}
		return nil
	})
}

// says returns the part of the advice that matches a pattern.
func (d *drill) says(pattern string) string {
	d.Helper()
	require.Regexp(d, pattern, d.advice)
	return regexp.MustCompile(pattern).FindString(d.advice)
}

// follow runs the command of the advice that matches a pattern, with the arguments that the advice leaves out.
func (d *drill) follow(pattern, arguments string) string {
	d.Helper()
	return d.run(strings.TrimPrefix(d.says("chasqui "+pattern), "chasqui ") + " " + arguments)
}

// ends waits until the finding stays away while clients are served. A restart alone hides most findings for a moment.
func (d *drill) ends() {
	d.Helper()
	require.NotEmpty(d, d.advice, "the finding has not appeared")
	quiet, served := 0, d.served.Load()
	d.awaitFindings(func(found map[string]string) error {
		before := served
		if quiet, served = quiet+1, d.served.Load(); found[d.code] != "" || served == before {
			quiet = 0
		}
		if quiet < 4 {
			return fmt.Errorf("%s does not end, or clients are not served: %v", d.code, found)
		}
		return nil
	})
	d.advice, d.ended = "", true
}
