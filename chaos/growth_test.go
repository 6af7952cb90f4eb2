package chaos

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/stretchr/testify/require"

	"chasqui/chaos/procs"
	"chasqui/chaos/sdk"
)

// TestOneMachineGrowsAndIsRestored follows docs/cluster.md and docs/backup.md: one machine with scheduled backups grows
// to three, the first machine is lost and replaced, all machines are lost, and the newest backup is restored. Clients
// keep their key and their URLs, and every message is counted.
func TestOneMachineGrowsAndIsRestored(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	elsewhere := t.TempDir()
	backups, passphrase := filepath.Join(elsewhere, "backups"), filepath.Join(elsewhere, "passphrase.txt")
	keyringCopy, keyring := filepath.Join(elsewhere, "keyring-copy"), filepath.Join(elsewhere, "keyring")
	m := makeMachines(t, procs.PlanMachines, t.TempDir(), "--slots=3", "--open-messages=16", "--run-messages=8",
		"--snapshot-entries=200", "--trailing-bytes=0", "--backup-to="+backups, "--backup-every=10s", "--backup-keep=2")
	a, b, c := m.Names[0], m.Names[1], m.Names[2]
	on := func(name string, words ...string) string {
		return strings.TrimSpace(done(t, m.c, "", append(words, "--data", m.Data(name))...))
	}

	m.start(a, "--alone")
	m.untilReady(a)
	key, err := m.RootKey()
	require.NoError(t, err)
	newClient := func() *sqs.Client {
		return sdk.Client("http://"+m.Endpoints()[0], key, func(o *sqs.Options) {
			o.HTTPClient = m.newClient().Options().HTTPClient
		})
	}
	client := newClient()
	untilKeyWorks(t, client)
	m.untilStatus(a, "has one copy of its data")
	require.NoError(t, os.WriteFile(passphrase, []byte("a long and secret passphrase\n"), 0o600))
	done(t, m.c, "", "keyring", "export", filepath.Join(m.Data(a), "keyring"), keyringCopy, "--passphrase", passphrase)
	kept := newBacklogs(t, client)
	kept.send("alone")
	held := createQueue(t, client, "held", map[string]string{"VisibilityTimeout": "3600"})
	_, err = client.SendMessage(t.Context(), &sqs.SendMessageInput{QueueUrl: held, MessageBody: new("in flight")})
	require.NoError(t, err)
	inFlight, err := client.ReceiveMessage(t.Context(), &sqs.ReceiveMessageInput{QueueUrl: held, WaitTimeSeconds: 20})
	require.NoError(t, err)
	require.Len(t, inFlight.Messages, 1)

	requests := startTrafficOf(t, newClient, 2)
	untilBackups(t, backups, 1)
	for _, name := range []string{b, c} {
		m.start(name, "--join", on(a, "host", "invite", name, "--role=all"))
	}
	kept.send("growing")
	m.untilStatus(a, "survives the loss of any one host") // the machines of this test share a kernel
	requests.finish(t)

	requests = startTrafficOf(t, newClient, 2)
	requests.wait(t, 20)
	m.destroy(a)
	requests.wait(t, 20)
	eventually(t, "a receipt handle of the first machine works", func() bool {
		_, err := client.ChangeMessageVisibility(t.Context(), &sqs.ChangeMessageVisibilityInput{QueueUrl: held,
			ReceiptHandle: inFlight.Messages[0].ReceiptHandle, VisibilityTimeout: 600})
		return err == nil
	})
	untilBackups(t, backups, 1)
	on(b, "host", "revoke", a)
	m.start(a, "--join", on(b, "host", "invite", a, "--role=all"))
	kept.send("replaced")
	m.untilStatus(b, "survives the loss of any one host")
	requests.requireComplete(t)
	untilBackups(t, backups, 2) // the first may have begun before the last send

	m.destroy(a, b, c)
	done(t, m.c, "", "keyring", "import", keyringCopy, keyring, "--passphrase", passphrase)
	m.start(a, "--alone", "--keyring", keyring)
	m.untilReady(a)
	on(a, "restore", backups, "--take-over")
	untilKeyWorks(t, client)
	kept.requireAll()
}

// destroy ends machines, and deletes their disks.
func (m *machines) destroy(names ...string) {
	for _, name := range names {
		m.end(name, syscall.SIGKILL)
		require.NoError(m.t, os.RemoveAll(m.Data(name)))
	}
}

// untilStatus waits until the status on a machine exits with 0, and has a text.
func (m *machines) untilStatus(name, text string) {
	m.t.Helper()
	require.NoError(m.t, m.Process(name).Await(patience, func() error {
		said, err := operator(m.t, m.c, "", "status", "--data", m.Data(name), "-o", "json")
		if err != nil || !strings.Contains(said, text) {
			time.Sleep(time.Second) // each look starts a process
			return fmt.Errorf("the status fails, or lacks %q: %v: %s", text, err, said)
		}
		return nil
	}))
}

func untilKeyWorks(t *testing.T, client *sqs.Client) {
	eventually(t, "the access key works", func() bool {
		_, err := client.ListQueues(t.Context(), nil)
		return err == nil
	})
}

// untilBackups waits for more good backups in a folder.
func untilBackups(t *testing.T, folder string, more int) {
	t.Helper()
	seen := map[string]bool{}
	count := func() int {
		marks, _ := filepath.Glob(filepath.Join(folder, "*", "good")) // the pattern is valid
		for _, mark := range marks {
			seen[mark] = true
		}
		return len(seen)
	}
	before := count()
	eventually(t, "backups run by themselves", func() bool { return count() >= before+more })
}

// backlogs has a queue of each replication mode, which no consumer reads before the end.
type backlogs struct {
	*history
	t      *testing.T
	client *sqs.Client
	urls   []*string
}

func newBacklogs(t *testing.T, client *sqs.Client) *backlogs {
	b := &backlogs{history: newHistory(), t: t, client: client}
	b.leaderless = []string{"leaderless", "asynchronous"}
	for _, mode := range append([]string{"leader"}, b.leaderless...) {
		b.urls = append(b.urls, createQueue(t, client, mode, map[string]string{"ChasquiReplication": mode}))
	}
	return b
}

func (b *backlogs) send(phase string) {
	client := b.record(b.client)
	for i := range 100 {
		for _, url := range b.urls {
			message := &sqs.SendMessageInput{QueueUrl: url, MessageBody: new(fmt.Sprint(*url, phase, i))}
			_, err := client.SendMessage(b.t.Context(), message)
			require.NoError(b.t, err)
		}
	}
}

func (b *backlogs) requireAll() {
	consuming, stop := context.WithCancel(b.t.Context())
	var consumers sync.WaitGroup
	for _, url := range b.urls {
		consumers.Go(func() { b.consume(b.t, consuming, b.client, url, hiddenFor) })
	}
	b.awaitDeletes()
	stop()
	consumers.Wait()
	b.requireCorrect(b.t)
}
