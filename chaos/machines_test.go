package chaos

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"chasqui/chaos/procs"
)

// machines are three processes of "chasqui serve", each with a loopback address of its own.
type machines struct {
	*procs.Machines
	t *testing.T
	c *procs.Cluster // has only the folder with everything
}

func startMachines(t *testing.T, folder string) *machines {
	t.Helper()
	return makeMachines(t, procs.StartMachines, folder, "--slots=2", "--auth=off")
}

func makeMachines(t *testing.T, build func(procs.MachinesOptions) (*procs.Machines, error), folder string,
	flags ...string) *machines {
	t.Helper()
	started, err := build(procs.MachinesOptions{
		Binary: binary, Dir: folder, Logs: t.TempDir(), Flags: append(flags, "--segment-bytes=4194304"),
	})
	if errors.Is(err, syscall.EADDRNOTAVAIL) {
		t.Skipf("this machine has only one loopback address: %v", err)
	}
	require.NoError(t, err)
	t.Cleanup(func() {
		started.Stop()
		assert.NoError(t, started.Panics())
		for _, name := range started.Names {
			if t.Failed() && started.Process(name) != nil {
				t.Logf("%s:\n%s", name, started.Process(name).Words())
			}
		}
	})
	return &machines{Machines: started, t: t, c: &procs.Cluster{Dir: folder}}
}

func (m *machines) start(name string, flags ...string) {
	m.t.Helper()
	require.NoError(m.t, m.Start(name, flags...))
}

func (m *machines) end(name string, signal syscall.Signal) {
	m.t.Helper()
	require.NoError(m.t, m.Process(name).End(signal))
}

func (m *machines) untilReady(name string) {
	m.t.Helper()
	require.NoError(m.t, m.AwaitReady(name))
}

// newClient returns a client that connects to any machine that runs.
func (m *machines) newClient() *sqs.Client {
	dialer := net.Dialer{Timeout: time.Second}
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		var failed error
		for _, endpoint := range m.Endpoints() {
			conn, err := dialer.DialContext(ctx, "tcp", endpoint)
			if err == nil {
				return conn, nil
			}
			failed = errors.Join(failed, err)
		}
		return nil, failed
	}
	client := newClient(m.Endpoints()[0])
	return sqs.New(client.Options(), func(o *sqs.Options) {
		o.HTTPClient = &http.Client{Transport: &http.Transport{DialContext: dial}, Timeout: 10 * time.Second}
	})
}

// TestMachinesComeBack does to three machines what happens in a year: all are restarted in turn, a disk is lost and the
// next machine dies as soon as the new one is ready, and all disks are full while all machines start. Every message is
// counted.
func TestMachinesComeBack(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	disk := t.TempDir()
	output, err := exec.Command("mount", "-t", "tmpfs", "-o", "size=500m", "none", disk).CombinedOutput()
	if err == nil {
		t.Cleanup(func() { require.NoError(t, exec.Command("umount", "--lazy", disk).Run()) })
	}
	full := err == nil
	m := startMachines(t, disk)

	requests := startTrafficOf(t, m.newClient, 2)
	for _, name := range m.Names {
		done(t, m.c, "", "host", "may-stop", name, "--wait=1m", "--data", m.Data(name))
		m.end(name, syscall.SIGTERM)
		m.start(name)
		m.untilReady(name)
	}
	requests.wait(t, 20)
	requests.finish(t)

	requests = startTrafficOf(t, m.newClient, 2)
	lost, next, other := m.Names[1], m.Names[2], m.Names[0]
	done(t, m.c, "", "host", "may-stop", lost, "--wait=1m", "--data", m.Data(other))
	m.end(lost, syscall.SIGKILL)
	requests.wait(t, 20)
	require.NoError(t, os.RemoveAll(m.Data(lost)))
	done(t, m.c, "", "host", "revoke", lost, "--data", m.Data(other))
	m.start(
		lost, "--join",
		strings.TrimSpace(done(t, m.c, "", "host", "invite", lost, "--role=all", "--data", m.Data(other))),
	)
	m.untilReady(lost)
	m.end(next, syscall.SIGKILL)
	requests.wait(t, 20)
	m.start(next)
	m.untilReady(next)
	requests.requireComplete(t)

	if !full {
		t.Skipf("the rest needs a disk of its own, and no file system can be mounted here: %s", bytes.TrimSpace(output))
	}
	client := m.newClient()
	url := createQueue(t, client, "waiting", nil)
	waiting := map[string]bool{}
	for range 100 {
		body := fmt.Sprint(len(waiting))
		_, err := client.SendMessage(t.Context(), &sqs.SendMessageInput{QueueUrl: url, MessageBody: &body})
		require.NoError(t, err)
		waiting[body] = true
	}
	ballast := filepath.Join(disk, "ballast")
	fill(t, ballast, 0)
	for _, name := range m.Names {
		m.end(name, syscall.SIGKILL)
	}
	fill(t, ballast+"-2", 0) // what the processes had reserved
	for _, name := range m.Names {
		m.start(name)
	}
	eventually(t, "consumers get and delete what waits", func() bool {
		got, err := client.ReceiveMessage(t.Context(), &sqs.ReceiveMessageInput{QueueUrl: url, MaxNumberOfMessages: 10})
		if err != nil {
			return false
		}
		for _, one := range got.Messages {
			_, err := client.DeleteMessage(t.Context(), &sqs.DeleteMessageInput{QueueUrl: url, ReceiptHandle: one.ReceiptHandle})
			if err == nil {
				delete(waiting, *one.Body)
			}
		}
		return len(waiting) == 0
	})
	require.NoError(t, os.Remove(ballast))
	requests = startTrafficOf(t, m.newClient, 2)
	requests.wait(t, 20)
	requests.requireComplete(t)
}
