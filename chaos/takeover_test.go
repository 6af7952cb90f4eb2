package chaos

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	"github.com/aws/aws-sdk-go-v2/service/sns"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/aws/smithy-go"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"chasqui/chaos/issuer"
	"chasqui/chaos/procs"
	"chasqui/chaos/sdk"
)

// TestOneCommandBringsBackEverything is the drill of docs/backup.md. These programs run from its beginning to its end,
// and none gets another setting:
//
//	shop (access key) --> topic orders --> queue alarms  --> HTTP server (checks signatures)
//	                                   \-> queue billing --> clerk (access key)
//	till (session of a role) ------------/
func TestOneCommandBringsBackEverything(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	d := startDrill(t)
	backup, keyring := filepath.Join(d.safe, "backup"), filepath.Join(d.safe, "keyring")
	require.NoError(t, os.WriteFile(keyring, []byte(contents(t, d.Data(d.Names[0]), "keyring")), 0o600))
	root, err := d.RootKey()
	require.NoError(t, err)
	d.configure()
	d.startPrograms()

	promised := d.awaitSends()
	require.True(t, slices.ContainsFunc(promised, isHeld))
	sessions := []aws.Credentials{d.newSession()}
	d.on(1, "", "backup", backup)
	sessions = append(sessions, d.newSession())
	d.awaitSends()

	for _, name := range d.Names {
		d.end(name, syscall.SIGKILL)
	}
	for _, name := range d.Names {
		require.NoError(t, os.RemoveAll(d.Data(name)))
		require.NoError(t, os.RemoveAll(d.contexts(name)))
	}
	d.locked(func() { d.lost = true })
	checked := d.on(0, "", "restore", backup, "--check", "--signed-with", keyring)
	for _, flag := range []string{"issuer " + d.issuer.URL(), "issuer kubernetes", "push-allow for " + d.server.URL} {
		require.Contains(t, checked, "--"+flag)
	}

	token := strings.TrimSpace(d.on(0, "", "host", "invite", "--found"))
	d.start(d.Names[0], "--join", token, "--keyring", keyring)
	for _, name := range d.Names[1:] {
		d.start(name, "--join", token)
	}
	d.awaitCommands()
	d.on(2, "", "restore", backup, "--take-over")

	requireAllWorks := func() {
		for _, session := range sessions {
			require.Equal(t, staleSession, errorCode(d.useSession(session)))
		}
		d.newSession()
		d.awaitArrival(d.awaitSends())
		listed, err := sdk.Client(d.endpoint(0), root).ListQueues(t.Context(), &sqs.ListQueuesInput{})
		require.NoError(t, err)
		require.Len(t, listed.QueueUrls, 2)
	}
	d.awaitArrival(promised)
	requireAllWorks()

	d.on(0, "", "key", "create", "--root") // for the commands on this machine
	for _, name := range d.Names {
		d.on(0, "", "host", "may-stop", name, "--wait="+patience.String())
		d.end(name, syscall.SIGTERM)
		d.start(name)
		d.untilReady(name)
	}
	requireAllWorks()
	require.Contains(t, d.on(0, "", "queue", "ls"), "billing")
	eventually(t, "the cluster is healthy, and knows of the backup", func() bool {
		output, err := d.commandOn(0, "status").Output()
		return err == nil && strings.Contains(string(output), "the last good backup began")
	})
	d.on(1, "", "backup", backup+"-2")
}

const (
	// staleSession is the error for a session that has ended.
	staleSession = "ExpiredToken"
	pushSecret   = "thirty-two bytes to sign a push."
	// drillSends is how many messages each sender must get acknowledged in each phase.
	drillSends = 30
)

// drill has three machines, and the programs that use them.
type drill struct {
	*machines
	logs, safe string // safe is the folder that outlives the machines
	issuer     *issuer.Issuer
	server     *httptest.Server

	mu   sync.Mutex // guards the fields below
	lost bool       // the first cluster is gone
	// sent has the bodies that were acknowledged to each sender. finished has those that receivers have finished, each
	// behind the name of its receiver.
	sent     map[string][]string
	finished map[string]bool
	failure  map[string]error // the latest of each program
}

func startDrill(t *testing.T) *drill {
	d := &drill{logs: t.TempDir(), safe: t.TempDir(), sent: map[string][]string{}, finished: map[string]bool{},
		failure: map[string]error{}}
	var err error
	d.issuer, err = issuer.Start()
	require.NoError(t, err)
	t.Cleanup(d.issuer.Close)
	authority := filepath.Join(d.safe, "issuer.pem")
	require.NoError(t, os.WriteFile(authority, d.issuer.Authority(), 0o600))
	d.server = httptest.NewServer(d)
	t.Cleanup(d.server.Close)

	started, err := procs.StartMachines(procs.MachinesOptions{Binary: binary, Dir: t.TempDir(), Logs: d.logs,
		Flags: []string{"--slots=2", "--push-allow=127.0.0.1/32", "--issuer=" + d.issuer.URL(),
			"--issuer-ca=" + authority}})
	if errors.Is(err, syscall.EADDRNOTAVAIL) {
		t.Skipf("this machine has only one loopback address: %v", err)
	}
	require.NoError(t, err)
	d.machines = &machines{Machines: started, t: t}
	t.Cleanup(func() {
		started.Stop()
		if assert.NoError(t, started.Panics()); t.Failed() {
			t.Logf("the latest failures of the programs: %v", d.failure)
			for _, name := range started.Names {
				t.Logf("%s:\n%s", name, started.Process(name).Words())
			}
		}
	})
	d.awaitCommands()
	return d
}

// awaitCommands waits until commands on each machine find the cluster. A machine serves clients a moment before it has
// written its context.
func (d *drill) awaitCommands() {
	for i, name := range d.Names {
		d.untilReady(name)
		finds := func() bool { return d.commandOn(i, "account", "ls").Run() == nil }
		require.Eventually(d.t, finds, time.Minute, 100*time.Millisecond, name)
	}
}

func (d *drill) locked(do func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	do()
}

func (d *drill) endpoint(machine int) string { return "http://" + d.Endpoints()[machine] }

func (d *drill) contexts(name string) string { return filepath.Join(d.logs, name+"-contexts") }

// commandOn returns a command that finds the cluster by the context that a machine has written.
func (d *drill) commandOn(machine int, words ...string) *exec.Cmd {
	command := exec.Command(binary, words...)
	command.Env = append(os.Environ(), "CHASQUI_CONTEXTS="+d.contexts(d.Names[machine]))
	return command
}

// on runs a command on a machine, and returns its standard output.
func (d *drill) on(machine int, input string, words ...string) string {
	d.t.Helper()
	var said strings.Builder
	command := d.commandOn(machine, words...)
	command.Stdin, command.Stderr = strings.NewReader(input), &said
	output, err := command.Output()
	d.t.Logf("$ chasqui %s\n%s%s", strings.Join(words, " "), said.String(), output)
	require.NoError(d.t, err)
	return string(output)
}

// configure makes the queues and the topic, and gives each program the rights that it needs.
func (d *drill) configure() {
	for _, line := range []string{
		"queue create billing",
		"queue create alarms -a ChasquiPushUrl=" + d.server.URL + " -a ChasquiPushSecret=whsec_" +
			base64.StdEncoding.EncodeToString([]byte(pushSecret)),
		"topic create orders", "topic subscribe orders billing --raw", "topic subscribe orders alarms --raw",
		"user create shop", "user create clerk", "role create till --trust " + d.issuer.URL() + " --subject till",
		"role create pods --trust kubernetes --subject system:serviceaccount:shop:orders",
	} {
		d.on(0, "", strings.Fields(line)...)
	}
	for name, actions := range map[string]string{"shop": `"sns:Publish"`,
		"clerk": `"sqs:ReceiveMessage","sqs:DeleteMessage"`, "role/till": `"sqs:SendMessage"`} {
		d.on(0, `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":[`+actions+`],"Resource":"*"}]}`,
			"policy", "attach", name, "work", "-f", "-")
	}
}

// keyOf makes an access key for a user.
func (d *drill) keyOf(user string) aws.CredentialsProvider {
	var key struct {
		ID     string `json:"key"`
		Secret string `json:"secret"`
	}
	require.NoError(d.t, json.Unmarshal([]byte(d.on(0, "", "key", "create", user, "-o", "json")), &key))
	return credentials.NewStaticCredentialsProvider(key.ID, key.Secret, "")
}

func (d *drill) queuesWith(machine int, key aws.CredentialsProvider) *sqs.Client {
	return sdk.Client(d.endpoint(machine), [2]string{}, func(o *sqs.Options) { o.Credentials = key })
}

func (d *drill) billing() *string { return aws.String(d.endpoint(0) + "/000000000000/billing") }

// GetIdentityToken returns a token for the role.
func (d *drill) GetIdentityToken() ([]byte, error) {
	token, err := d.issuer.Token("till")
	return []byte(token), err
}

func (d *drill) role() aws.CredentialsProvider {
	exchange := sts.New(sts.Options{Region: "us-east-1", BaseEndpoint: aws.String(d.endpoint(1))})
	return stscreds.NewWebIdentityRoleProvider(exchange, "arn:aws:iam::000000000000:role/till", d)
}

// newSession returns a session of the role that has worked.
func (d *drill) newSession() (session aws.Credentials) {
	d.t.Helper()
	require.EventuallyWithT(d.t, func(try *assert.CollectT) {
		var err error
		session, err = d.role().Retrieve(d.t.Context())
		require.NoError(try, err)
		require.NoError(try, d.useSession(session))
	}, patience, 100*time.Millisecond)
	return session
}

func (d *drill) useSession(session aws.Credentials) error {
	_, err := d.queuesWith(1, credentials.StaticCredentialsProvider{Value: session}).SendMessage(d.t.Context(),
		&sqs.SendMessageInput{QueueUrl: d.billing(), MessageBody: aws.String("session")})
	return err
}

func errorCode(err error) string {
	if refusal, ok := errors.AsType[smithy.APIError](err); ok {
		return refusal.ErrorCode()
	}
	return fmt.Sprint(err)
}

// startPrograms starts the programs, each with another machine as its endpoint. They end with the test.
func (d *drill) startPrograms() {
	var programs sync.WaitGroup
	d.t.Cleanup(programs.Wait)
	repeat := func(name string, step func(ctx context.Context, body string) error) {
		programs.Go(func() {
			pace := time.NewTicker(50 * time.Millisecond)
			defer pace.Stop()
			for i := 0; d.t.Context().Err() == nil; i++ {
				<-pace.C
				body := fmt.Sprint(name, "-", i)
				err := step(d.t.Context(), body)
				d.locked(func() {
					if err == nil {
						d.sent[name] = append(d.sent[name], body)
					} else if d.t.Context().Err() == nil {
						d.failure[name] = err
					}
				})
			}
		})
	}

	shop := sns.New(sns.Options{Region: "us-east-1", BaseEndpoint: aws.String(d.endpoint(0)),
		Credentials: d.keyOf("shop")})
	repeat("shop", func(ctx context.Context, body string) error {
		_, err := shop.Publish(ctx, &sns.PublishInput{TopicArn: aws.String("arn:aws:sns:us-east-1:000000000000:orders"),
			Message: &body})
		return err
	})

	session := aws.NewCredentialsCache(d.role())
	till := d.queuesWith(1, session)
	repeat("till", func(ctx context.Context, body string) error {
		_, err := till.SendMessage(ctx, &sqs.SendMessageInput{QueueUrl: d.billing(), MessageBody: &body})
		if errorCode(err) == staleSession {
			session.Invalidate()
		}
		return err
	})

	clerk := d.queuesWith(2, d.keyOf("clerk"))
	repeat("clerk", func(ctx context.Context, _ string) error {
		got, err := clerk.ReceiveMessage(ctx, &sqs.ReceiveMessageInput{QueueUrl: d.billing(), MaxNumberOfMessages: 10,
			WaitTimeSeconds: 1})
		if err != nil {
			return err
		}
		for _, m := range got.Messages {
			if d.finish("clerk", *m.Body) {
				_, failed := clerk.DeleteMessage(ctx, &sqs.DeleteMessageInput{QueueUrl: d.billing(),
					ReceiptHandle: m.ReceiptHandle})
				err = errors.Join(err, failed)
			}
		}
		return err
	})
}

// ServeHTTP takes a push.
func (d *drill) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil { // the machine has died
		return
	}
	mac := hmac.New(sha256.New, []byte(pushSecret))
	fmt.Fprintf(mac, "%s.%s.%s", r.Header.Get("Webhook-Id"), r.Header.Get("Webhook-Timestamp"), body)
	signature := "v1," + base64.StdEncoding.EncodeToString(mac.Sum(nil))
	if !assert.Equal(d.t, signature, r.Header.Get("Webhook-Signature")) || !d.finish("server", string(body)) {
		w.WriteHeader(http.StatusInternalServerError)
	}
}

// isHeld reports whether the receivers leave a message to the second cluster, so that it can only come from the backup.
func isHeld(body string) bool { return strings.HasSuffix(body, "0") }

// finish reports whether a receiver finishes a message, and notes that.
func (d *drill) finish(receiver, body string) (finished bool) {
	d.locked(func() {
		if finished = d.lost || !isHeld(body); finished {
			d.finished[receiver+" "+body] = true
		}
	})
	return finished
}

// awaitSends waits for further messages of both senders. It returns what the receivers must finish of those.
func (d *drill) awaitSends() (due []string) {
	d.t.Helper()
	var before map[string][]string
	d.locked(func() { before = maps.Clone(d.sent) })
	for sender, receivers := range map[string][]string{"shop": {"clerk", "server"}, "till": {"clerk"}} {
		var bodies []string
		eventually(d.t, sender+" goes on", func() bool {
			d.locked(func() { bodies = slices.Clone(d.sent[sender][len(before[sender]):]) })
			return len(bodies) >= drillSends
		})
		for _, receiver := range receivers {
			for _, body := range bodies {
				due = append(due, receiver+" "+body)
			}
		}
	}
	return due
}

func (d *drill) awaitArrival(due []string) {
	d.t.Helper()
	require.EventuallyWithT(d.t, func(try *assert.CollectT) {
		d.locked(func() { due = slices.DeleteFunc(due, func(one string) bool { return d.finished[one] }) })
		require.Empty(try, due)
	}, patience, 20*time.Millisecond)
}
