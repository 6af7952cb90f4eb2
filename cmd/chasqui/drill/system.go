//go:build unix

package drill

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"chasqui/chaos/sdk"
	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/daemon"
	"chasqui/cmd/chasqui/status"
	"chasqui/node/health"
	"chasqui/node/localcluster"
	"chasqui/node/nodetest"
	"chasqui/node/nodetest/panics"
	"chasqui/node/real"
)

const (
	Patience = 2 * time.Minute // the longest wait for something that takes a second or two on an idle machine
	Account  = "000000000000"
)

// System is a running "dev" or "up".
type System struct {
	T       *testing.T
	Address string
	Stdout  *nodetest.Output
	Stderr  *nodetest.Output
	Cancel  context.CancelFunc
	ended   chan error
	SQS     *sqs.Client
	Taken   map[string]string // ids of the messages that Receive has taken, by body
}

// StartSystem runs a system in this process until the test ends, and waits until it is ready.
func StartSystem(t *testing.T, address string, run func(ctx context.Context, g *cli.Global) error) *System {
	t.Helper()
	s := startAndAwait(t, address, run)
	key := KeyIn(RunCommand(t, "context env"))
	s.SQS = ClientOf(address, key[0], key[1])
	return s
}

// StartDev is StartSystem in a drill. It runs "chasqui dev" with one slot, unless the flags say otherwise.
func (d *Drill) StartDev(flags string) *System {
	d.Helper()
	s := startAndAwait(d.T, Address, func(ctx context.Context, g *cli.Global) error {
		return d.Execute(ctx, "dev --data "+DevData+" --slots 1 "+flags, g.Stdout, g.Stderr)
	})
	s.SQS = d.Client(KeyIn(d.Run("context env")))
	return s
}

// startAndAwait returns a system that is ready, and has no client yet.
func startAndAwait(t *testing.T, address string, run func(ctx context.Context, g *cli.Global) error) *System {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	s := &System{T: t, Address: address, Stdout: new(nodetest.Output), Stderr: new(nodetest.Output), Cancel: cancel,
		ended: make(chan error, 1), Taken: map[string]string{}}
	over := make(chan struct{})
	go func() {
		defer close(over)
		s.ended <- run(ctx, &cli.Global{Stdout: s.Stdout, Stderr: s.Stderr, Contexts: os.Getenv("CHASQUI_CONTEXTS")})
	}()
	t.Cleanup(func() { // the processes must have ended before their folder is removed, also if the test has failed
		cancel()
		select {
		case <-over:
		case <-time.After(Patience):
			t.Errorf("does not stop\n%s", s.Stderr)
		}
		assert.NoError(t, panics.Check(s.Stderr.String()))
	})
	require.Eventually(t, func() bool {
		select {
		case err := <-s.ended:
			require.FailNow(t, "ended before it was ready", "%v\n%s", err, s.Stderr)
		default:
		}
		return bytes.Contains([]byte(s.Stdout.String()), []byte("chasqui is ready at http"))
	}, Patience, 10*time.Millisecond, "ready\n%s", s.Stderr)
	return s
}

// KeyIn returns the id and the secret of the access key in a text for a shell.
func KeyIn(text string) [2]string {
	found := regexp.MustCompile(`AWS_ACCESS_KEY_ID=(\S+)\s+export AWS_SECRET_ACCESS_KEY=(\S+)`).FindStringSubmatch(text)
	return [2]string(found[1:])
}

// ClientOf returns an SQS client with an access key.
func ClientOf(address, id, secret string) *sqs.Client {
	return sdk.Client("http://"+address, [2]string{id, secret}, func(o *sqs.Options) { o.RetryMaxAttempts = 10 })
}

// Stop stops the system, which must end without an error.
func (s *System) Stop() {
	s.T.Helper()
	s.Cancel()
	select {
	case err := <-s.ended:
		require.NoError(s.T, err)
	case <-time.After(Patience):
		require.FailNow(s.T, "does not stop", s.Stderr.String())
	}
}

// Context returns a context that ends after Patience.
func (s *System) Context() context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), Patience)
	s.T.Cleanup(cancel)
	return ctx
}

// URL returns the URL of the queue that Create, Send and Receive use.
func (s *System) URL() *string { return aws.String("http://" + s.Address + "/" + Account + "/hello") }

// Create creates the queue.
func (s *System) Create() {
	s.T.Helper()
	_, err := s.SQS.CreateQueue(s.Context(), &sqs.CreateQueueInput{QueueName: aws.String("hello")})
	require.NoError(s.T, err)
}

// Send sends a message to the queue.
func (s *System) Send(body string) {
	s.T.Helper()
	_, err := s.SQS.SendMessage(s.Context(), &sqs.SendMessageInput{QueueUrl: s.URL(), MessageBody: aws.String(body)})
	require.NoError(s.T, err)
}

// Receive takes n messages out of the queue and returns their bodies. It leaves out what the SDK has sent twice because
// the first answer came late.
func (s *System) Receive(n int) []string {
	s.T.Helper()
	ctx := s.Context()
	var bodies []string
	for len(bodies) < n {
		got, err := s.SQS.ReceiveMessage(ctx, &sqs.ReceiveMessageInput{QueueUrl: s.URL(), MaxNumberOfMessages: 10,
			WaitTimeSeconds: 1})
		require.NoError(s.T, err)
		for _, message := range got.Messages {
			_, err := s.SQS.DeleteMessage(ctx, &sqs.DeleteMessageInput{QueueUrl: s.URL(), ReceiptHandle: message.ReceiptHandle})
			require.NoError(s.T, err)
			if id, twice := s.Taken[*message.Body]; twice {
				require.NotEqual(s.T, id, *message.MessageId, "a deleted message came back")
				continue
			}
			s.Taken[*message.Body] = *message.MessageId
			bodies = append(bodies, *message.Body)
		}
	}
	return bodies
}

// RunStatus runs chasqui status and returns its report and exit code.
func RunStatus(t *testing.T, args ...string) (status.Report, int) {
	t.Helper()
	var out bytes.Buffer
	args = append([]string{"status", "-o", "json"}, args...)
	err := RunLine(args, &out, io.Discard)
	code := 0
	if err != nil {
		var exit cli.Reported
		require.ErrorAs(t, err, &exit)
		code = int(exit)
	}
	var r status.Report
	require.NoError(t, json.Unmarshal(out.Bytes(), &r))
	return r, code
}

// RequireHealthy waits until all is well: what the metadata hosts know is up to two heartbeats behind.
func RequireHealthy(t *testing.T, data string) {
	t.Helper()
	require.EventuallyWithT(t, func(try *assert.CollectT) {
		r, code := RunStatus(t, "--data", data)
		assert.Equal(t, r.Healthy, code == 0)
		require.True(try, r.Healthy, "%+v", r.Problems)
	}, Patience, 50*time.Millisecond)
}

// DevOf returns a "dev" command with a data folder and an address of its own, as its command line makes it.
func DevOf(t *testing.T, args ...string) *daemon.DevCommand {
	t.Helper()
	line, err := Parse(t, append([]string{"dev", "--data=" + t.TempDir(), "--listen=" + FreeAddress(t),
		"--admin=127.0.0.1:0"}, args...)...)
	require.NoError(t, err)
	return &line.Dev
}

// UpOf is DevOf for "up".
func UpOf(t *testing.T, args ...string) *daemon.UpCommand {
	t.Helper()
	line, err := Parse(t, append([]string{"up", "--data=" + t.TempDir(), "--listen=" + FreeAddress(t),
		"--admin=127.0.0.1:0"}, args...)...)
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, panics.CheckFolder(filepath.Join(line.Up.Data, "logs"))) })
	return &line.Up
}

// RequireNowhere checks that no file of a data folder contains a text.
func RequireNowhere(t *testing.T, data, text string) {
	t.Helper()
	files := 0
	require.NoError(t, filepath.WalkDir(data, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		files++
		content, err := os.ReadFile(path)
		require.NotContains(t, string(content), text, path)
		return err
	}))
	require.NotZero(t, files)
}

// LoadCluster returns the list of processes in the data folder of a system.
func LoadCluster(t *testing.T, data string) *localcluster.File {
	t.Helper()
	host, err := real.New(real.Options{Name: "test", DataDir: data})
	require.NoError(t, err)
	file, err := localcluster.Load(host.Disk)
	require.NoError(t, err)
	return file
}

// RequireProblem waits until status tells of a problem with all that an operator needs.
func RequireProblem(t *testing.T, data string, code health.Code, host string) {
	t.Helper()
	require.Eventually(t, func() bool {
		r, exit := RunStatus(t, "--data", data)
		for _, p := range r.Problems {
			if p.Code == code && p.Host == host && p.Since != nil {
				if code != health.CertificateEnds {
					require.Equal(t, 1, exit)
					require.False(t, r.Healthy)
				}
				require.NotEmpty(t, p.Text)
				require.NotEmpty(t, p.Remedy)
				return true
			}
		}
		return false
	}, Patience, 100*time.Millisecond, "%s of %q", code, host)
}
