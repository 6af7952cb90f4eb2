package chaos

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/stretchr/testify/require"

	"chasqui/chaos/procs"
	"chasqui/node/nodetest/ports"
)

// failoverMax is how long a request may take while a machine fails. It is below HAProxy's timeout for a silent
// connection, so only the health check can free a client in time.
const failoverMax = 45 * time.Second

// TestClientsOfOneEndpointSurviveAMachine puts HAProxy, configured as in docs/cluster.md, between three machines and
// SDK clients with default settings. One machine hangs, and later another one dies. No send may fail.
func TestClientsOfOneEndpointSurviveAMachine(t *testing.T) {
	skipIfShort(t)
	if _, err := exec.LookPath("haproxy"); err != nil {
		t.Skip("HAProxy is not installed. Debian has it in the package haproxy.")
	}
	t.Parallel()
	m := startMachines(t, t.TempDir())
	proxy, endpoint := startHAProxy(t, m)
	url := createQueue(t, newClient(endpoint), "orders", nil)

	missing := map[string]bool{}
	send := func(client *sqs.Client) {
		body := fmt.Sprint(len(missing))
		ctx, cancel := context.WithTimeout(t.Context(), failoverMax)
		defer cancel()
		_, err := client.SendMessage(ctx, &sqs.SendMessageInput{QueueUrl: url, MessageBody: &body})
		require.NoError(t, err, proxy.Words())
		missing[body] = true
	}
	sendAcross := func(fault func()) {
		var clients []*sqs.Client
		for range m.Names { // HAProxy takes the machines in turn, so each gets the connection of one client
			client := newClient(endpoint)
			send(client)
			clients = append(clients, client)
		}
		fault()
		began := time.Now()
		for _, client := range clients {
			send(client)
		}
		t.Logf("all clients have sent again after %v. HAProxy says:\n%s", time.Since(began), proxy.Output())
	}

	hung, killed := m.Names[0], m.Names[1]
	sendAcross(func() { require.NoError(t, syscall.Kill(m.Process(hung).PID, syscall.SIGSTOP)) })
	m.end(hung, syscall.SIGKILL)
	m.start(hung)
	m.untilReady(hung)
	eventually(t, "HAProxy uses the machine again", func() bool {
		return strings.Contains(proxy.Output(), "/a is UP")
	})
	done(t, m.c, "", "host", "may-stop", killed, "--wait=1m", "--data", m.Data(hung))
	sendAcross(func() { m.end(killed, syscall.SIGKILL) })

	consumer := newClient(endpoint)
	receive := &sqs.ReceiveMessageInput{QueueUrl: url, MaxNumberOfMessages: 10, WaitTimeSeconds: 1}
	for began := time.Now(); len(missing) > 0; {
		require.Less(t, time.Since(began), 2*hiddenFor, "acknowledged and lost: %v", missing)
		received, err := consumer.ReceiveMessage(t.Context(), receive)
		require.NoError(t, err)
		for _, message := range received.Messages {
			delete(missing, *message.Body)
		}
	}
}

// startHAProxy runs the configuration of docs/cluster.md, with the addresses of the machines. It returns the process,
// and the address for clients.
func startHAProxy(t *testing.T, m *machines) (*procs.Process, string) {
	t.Helper()
	page, err := os.ReadFile("../docs/cluster.md")
	require.NoError(t, err)
	block := regexp.MustCompile("(?s)```haproxy\n(.*?)```").FindSubmatch(page)
	require.NotNil(t, block, "the page has a configuration for HAProxy")
	endpoint := ports.ForTest(t)
	config := strings.NewReplacer(
		"127.0.0.1:9324", endpoint,
		"a.example:9324", m.Endpoints()[0],
		"b.example:9324", m.Endpoints()[1],
		"c.example:9324", m.Endpoints()[2],
		"port 9325", "port "+m.AdminPort(),
	).Replace(string(block[1]))
	require.NotContains(t, config, ".example")

	for _, name := range m.Names { // otherwise HAProxy would begin without the machine
		eventually(t, name+" serves", func() bool {
			response, err := http.Get("http://" + net.JoinHostPort(name, m.AdminPort()) + "/servingz")
			if err != nil {
				return false
			}
			defer response.Body.Close()
			return response.StatusCode == http.StatusOK
		})
	}
	dir := t.TempDir()
	file := filepath.Join(dir, "haproxy.cfg")
	require.NoError(t, os.WriteFile(file, []byte(config), 0o600))
	proxy, err := procs.Run(exec.Command("haproxy", "-db", "-f", file), filepath.Join(dir, "haproxy.log"))
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, proxy.End(syscall.SIGKILL)) })
	require.NoError(t, proxy.Await(patience, func() error {
		connection, err := net.Dial("tcp", endpoint)
		if err != nil {
			return err
		}
		return connection.Close()
	}))
	return proxy, endpoint
}
