package chaos

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"chasqui/chaos/procs"
	"chasqui/node/filler"
	"chasqui/node/nodetest/panics"
	"chasqui/node/nodetest/ports"
)

// The machines of docs/data-centers.md, from a.example to d.example.
const siteA, siteB, siteC, siteD = "127.0.0.1", "127.0.0.2", "127.0.0.3", "127.0.0.4"

// sites are machines on which an operator types the commands of that page.
type sites struct {
	t                       *testing.T
	c                       *procs.Cluster // has only the folder with everything
	clients, cluster, admin string         // ports
	token                   string         // of the latest invitation
	running                 map[string]*procs.Process
}

func newSites(t *testing.T) *sites {
	s := &sites{t: t, c: &procs.Cluster{Dir: t.TempDir()}, running: map[string]*procs.Process{}}
	err := procs.CheckLoopback(siteD)
	if errors.Is(err, syscall.EADDRNOTAVAIL) {
		t.Skipf("this machine has only one loopback address: %v", err)
	}
	require.NoError(t, err)
	for _, port := range []*string{&s.clients, &s.cluster, &s.admin} {
		_, *port, err = net.SplitHostPort(ports.ForTest(t))
		require.NoError(t, err)
	}
	t.Cleanup(func() {
		for name, p := range s.running {
			if assert.NoError(t, p.End(syscall.SIGKILL)); t.Failed() {
				t.Logf("%s:\n%s", name, p.Words())
			}
		}
		assert.NoError(t, panics.CheckFolder(s.c.Dir))
	})
	return s
}

func (s *sites) data(name string) string { return filepath.Join(s.c.Dir, name) }

// follow types the commands below a heading. changes are pairs of old and new text.
func (s *sites) follow(heading string, changes ...string) {
	s.t.Helper()
	_, text, found := strings.Cut(contents(s.t, "..", "docs", "data-centers.md"), "# "+heading+"\n")
	require.True(s.t, found, heading)
	text, _, _ = strings.Cut(strings.NewReplacer(changes...).Replace(text), "\n#")
	text = strings.NewReplacer("a.example", siteA, "b.example", siteB, "c.example", siteC, "d.example", siteD).
		Replace(text)
	started := false
	for line := range strings.Lines(text) {
		if line, ok := strings.CutPrefix(line, "    chasqui "); ok {
			line, where, _ := strings.Cut(line, "# on ")
			name, _, _ := strings.Cut(strings.TrimSpace(where), ",")
			s.types(name, line)
			started = strings.HasPrefix(line, "serve")
		}
	}
	if started {
		s.awaitReady()
	}
}

// types runs a command on a machine.
func (s *sites) types(name, line string) {
	s.t.Helper()
	words := strings.Fields(strings.NewReplacer("/var/lib/chasqui", s.data(name), "TOKEN", s.token).Replace(line))
	if words[0] != "serve" {
		s.awaitReady()
		var output string
		require.Eventually(s.t, func() bool { // a command may refuse during an election
			var err error
			output, err = operator(s.t, s.c, "", words...)
			return err == nil
		}, patience, time.Second, line)
		for word := range strings.FieldsSeq(output) {
			if strings.HasPrefix(word, "chasqui-join.") {
				s.token = word
			}
		}
		return
	}
	command := exec.Command(binary, append(words, "--self="+name, "--listen="+name+":"+s.clients,
		"--cluster="+name+":"+s.cluster, "--admin="+name+":"+s.admin, "--slots=3", "--auth=off",
		"--segment-bytes=4194304")...)
	command.Env = append(os.Environ(), "CHASQUI_CONTEXTS="+s.data(name)+"-contexts")
	p, err := procs.Run(command, s.data(name)+".log")
	require.NoError(s.t, err)
	s.running[name] = p
}

// check returns an error with the answer to a health check, unless the machine passes it.
func (s *sites) check(name, path string) error {
	answer, err := http.Get("http://" + name + ":" + s.admin + path)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	if err == nil && answer.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", answer.Status, text)
	}
	return err
}

func (s *sites) awaitReady() {
	s.t.Helper()
	for name, p := range s.running {
		require.NoError(s.t, p.Await(patience, func() error { return s.check(name, "/readyz?whole") }), name)
	}
}

// destroy takes a machine away with its disk.
func (s *sites) destroy(name string) {
	require.NoError(s.t, s.running[name].End(syscall.SIGKILL))
	require.NoError(s.t, os.RemoveAll(s.data(name)))
	delete(s.running, name)
}

// newClient returns a client that connects to the first machine that listens.
func (s *sites) newClient() *sqs.Client {
	dial := func(ctx context.Context, _, _ string) (conn net.Conn, err error) {
		for _, name := range []string{siteA, siteB, siteC} {
			if conn, err = new(net.Dialer).DialContext(ctx, "tcp", name+":"+s.clients); err == nil {
				break
			}
		}
		return conn, err
	}
	return sqs.New(newClient(siteA+":"+s.clients).Options(), func(o *sqs.Options) {
		o.HTTPClient = &http.Client{Transport: &http.Transport{DialContext: dial}, Timeout: 10 * time.Second}
	})
}

// awaitStatus waits until other machines than the tiebreaker lead all groups, and until the status says whether any
// data center may be lost.
func (s *sites) awaitStatus(tiebreaker string, survives bool) {
	s.t.Helper()
	require.EventuallyWithT(s.t, func(t *assert.CollectT) {
		type host struct{ ID, Role string }
		var status struct {
			Hosts           []host
			Slots, Metadata []struct{ Leader, Reason string }
			Survives        struct{ Text string }
		}
		output, err := exec.Command(binary, "status", "-o", "json", "--data", s.data(tiebreaker)).Output()
		require.Equal(t, survives, err == nil, "%s", output)
		require.NoError(t, json.Unmarshal(output, &status))
		const onOneKernel = "survives the loss of any one data center, but several hosts share the machine"
		require.Equal(t, survives, strings.HasPrefix(status.Survives.Text, onOneKernel), status.Survives)
		require.Contains(t, status.Hosts, host{tiebreaker, "tiebreaker"})
		require.NotEmpty(t, status.Slots)
		for _, group := range slices.Concat(status.Slots, status.Metadata) {
			if group.Reason == "" {
				require.NotEqual(t, tiebreaker, group.Leader)
				require.Contains(t, s.running, group.Leader)
			}
		}
	}, patience, 500*time.Millisecond)
}

// lose destroys a data center, and waits until the other serves and leads.
func (s *sites) lose(name, tiebreaker string, requests *traffic) {
	s.t.Helper()
	s.awaitStatus(tiebreaker, true)
	requests.wait(s.t, 20)
	s.destroy(name)
	s.awaitStatus(tiebreaker, false)
	requests.wait(s.t, 20)
}

// waitingBody is a message that waits during all losses.
const waitingBody = "a body that the third place cannot read"

// requireBlind checks that a tiebreaker serves no clients, and has neither a body nor the key in another's keyring.
func (s *sites) requireBlind(tiebreaker, other string) {
	s.t.Helper()
	_, err := net.Dial("tcp", tiebreaker+":"+s.clients)
	require.ErrorIs(s.t, err, syscall.ECONNREFUSED)
	keyring := strings.Fields(contents(s.t, s.data(other), "keyring"))
	require.NoError(s.t, filepath.WalkDir(s.data(tiebreaker), func(path string, entry fs.DirEntry, err error) error {
		var content []byte
		if err == nil && entry.Type().IsRegular() {
			content, err = os.ReadFile(path)
		}
		for _, secret := range []string{waitingBody, keyring[len(keyring)-1]} {
			assert.False(s.t, bytes.Contains(content, []byte(secret)), path)
		}
		if errors.Is(err, fs.ErrNotExist) { // the machine runs
			return nil
		}
		return err
	}))
}

const (
	foundingSites = "Two data centers and a tiebreaker"
	replacingSite = "Replace a lost machine"
)

// TestEachOfThreePlacesIsLost replaces one place after the other, so that no disk of the beginning is left.
func TestEachOfThreePlacesIsLost(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	s := newSites(t)
	s.follow(foundingSites)
	requests, client := startTrafficOf(t, s.newClient, 3), s.newClient()
	url := createQueue(t, client, "waiting", nil)
	_, err := client.SendMessage(t.Context(), &sqs.SendMessageInput{QueueUrl: url, MessageBody: aws.String(waitingBody)})
	require.NoError(t, err)

	s.lose(siteA, siteC, requests)
	s.requireBlind(siteC, siteB)
	s.follow(replacingSite, " c.example", " a.example", "on a.example", "on b.example", "office --tiebreaker", "east")
	s.awaitStatus(siteC, true)

	s.destroy(siteC)
	requests.wait(t, 20)
	s.follow(replacingSite)

	s.lose(siteB, siteC, requests)
	s.requireBlind(siteC, siteA)
	requests.requireComplete(t)
	got, err := client.ReceiveMessage(t.Context(), &sqs.ReceiveMessageInput{QueueUrl: url, WaitTimeSeconds: 5})
	require.NoError(t, err)
	require.Len(t, got.Messages, 1)
	require.Equal(t, waitingBody, *got.Messages[0].Body)
}

func TestATiebreakerJoinsTwoDataCenters(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	s := newSites(t)
	s.follow(foundingSites, "west", "east", "office --tiebreaker", "west")
	requests := startTrafficOf(t, s.newClient, 3)
	s.follow("Add a tiebreaker to a cluster")
	s.destroy(siteB)
	s.lose(siteA, siteD, requests)
	s.requireBlind(siteD, siteC)
	requests.requireComplete(t)
}

func TestOneMachineGrowsToThreePlaces(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	s := newSites(t)
	const data = " --data /var/lib/chasqui"
	s.types(siteA, "serve --alone --zone east"+data)
	s.awaitReady()
	requests := startTrafficOf(t, s.newClient, 3)
	s.types(siteA, "host invite "+siteC+" --role tiebreaker"+data)
	join, first := "serve --hosts "+siteA+","+siteB+","+siteC+data+" --join ", s.token
	s.types(siteA, "host invite "+siteB+" --role all"+data)
	s.types(siteC, join+first+" --zone office --tiebreaker")
	s.types(siteB, join+s.token+" --zone west")
	s.awaitReady()
	s.lose(siteA, siteC, requests)
	s.requireBlind(siteC, siteB)
	requests.requireComplete(t)
}

// TestAMachineWithoutAWholeCopyFailsItsCheck lets a machine with a full disk fall behind.
func TestAMachineWithoutAWholeCopyFailsItsCheck(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	s := newSites(t)
	disk := s.data(siteB)
	require.NoError(t, os.Mkdir(disk, 0o700))
	if output, err := exec.Command("mount", "-t", "tmpfs", "-o", "size=300m", "none", disk).CombinedOutput(); err != nil {
		t.Skipf("no file system can be mounted here: %s", bytes.TrimSpace(output))
	}
	t.Cleanup(func() { require.NoError(t, exec.Command("umount", "--lazy", disk).Run()) })
	s.follow(foundingSites)
	client, ballast := s.newClient(), filepath.Join(disk, "ballast")
	send := &sqs.SendMessageInput{QueueUrl: createQueue(t, client, "large", nil),
		MessageBody: aws.String(filler.Text(256 << 10))}
	fill(t, ballast, 0)
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		_, err := client.SendMessage(t.Context(), send)
		require.NoError(c, err)
		require.ErrorContains(c, s.check(siteB, "/readyz?whole"), siteB+" is behind the leader, and its disk is full")
		require.NoError(c, errors.Join(s.check(siteB, "/readyz"), s.check(siteA, "/readyz?whole"),
			s.check(siteC, "/readyz?whole")))
	}, patience, 100*time.Millisecond)
	require.NoError(t, os.Remove(ballast))
	s.awaitReady()
}
