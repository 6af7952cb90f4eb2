//go:build unix

package balancer

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/frontend/protocol"
	"chasqui/node/nodetest"
	"chasqui/node/real"
)

// childFrontend names the environment variable that makes TestLimitedBalancer the process of a balancer.
const childFrontend = "CHASQUI_TEST_FRONTEND"

// openFilesOfChild is that process's limit on open files.
const openFilesOfChild = 256

// TestLimitedBalancer is not a test. Another test starts it as the process of a balancer with few file descriptors.
// It prints its address and the number of connections that it serves, and runs until its input ends.
func TestLimitedBalancer(t *testing.T) {
	frontend := os.Getenv(childFrontend)
	if frontend == "" {
		t.Skip("run by TestMoreConnectionsThanDescriptors")
	}
	require.NoError(t, syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Cur: openFilesOfChild,
		Max: openFilesOfChild}))
	host, err := real.New(real.Options{Name: "balancer-1"})
	require.NoError(t, err)
	cfg := testConfig()
	cfg.Frontends = []string{frontend}
	b := start(t, host, cfg, nil)
	require.Eventually(t, serves(b, 1), patience, time.Millisecond)
	fmt.Println(addressOf(b), b.ConnectionsMax())
	_, err = io.Copy(io.Discard, os.Stdin)
	require.NoError(t, err)
}

// startLimited starts that process and returns the values that it prints.
func startLimited(t *testing.T, frontend *fakeFrontend) (address string, connectionsMax int) {
	t.Helper()
	child := exec.Command(os.Args[0], "-test.run=^TestLimitedBalancer$")
	child.Env = append(os.Environ(), childFrontend+"="+frontend.address())
	child.Stderr = os.Stderr
	input, err := child.StdinPipe()
	require.NoError(t, err)
	output, err := child.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, child.Start())
	t.Cleanup(func() {
		_ = input.Close()
		require.NoError(t, child.Wait())
	})
	_, err = fmt.Fscan(output, &address, &connectionsMax)
	require.NoError(t, err)
	return address, connectionsMax
}

// A balancer that has as many connections as it can serve refuses more. The others are not disturbed. The
// kernel sets the limit, so this test has a real process, real TCP and real time.
func TestMoreConnectionsThanDescriptors(t *testing.T) {
	host := nodetest.RealHost(t)
	frontend := startFrontend(t, host, "one")
	address, connectionsMax := startLimited(t, frontend)
	require.Greater(t, connectionsMax, openFilesOfChild/4, "a connection takes two descriptors")
	served := make([]*client, connectionsMax)
	for i := range served {
		served[i] = dial(t, host, address)
		served[i].send("x")
		require.Equal(t, "one:x", served[i].receive())
	}
	for range 2 {
		var tooMany []*client
		for range openFilesOfChild {
			tooMany = append(tooMany, dial(t, host, address))
		}
		for _, c := range tooMany {
			c.requireClosed()
		}
		for _, c := range served {
			c.send("y")
			require.Equal(t, "one:y", c.receive())
		}
	}
	requireRefusal(t, dial(t, host, address))

	require.NoError(t, served[0].conn.Close())
	require.Eventually(t, func() bool {
		c := dial(t, host, address)
		c.send("z")
		line, err := c.in.ReadString('\n')
		return err == nil && line == "one:z\n"
	}, patience, time.Millisecond, "there is room again")
	requireAnswerAfterLast(t, served[1])
}

// requireRefusal sends a request and requires the answer that the service is busy.
func requireRefusal(t *testing.T, c *client) {
	t.Helper()
	c.send("POST / HTTP/1.1\r\nHost: localhost\r\nContent-Length: 0\r\n\r")
	answer, err := http.ReadResponse(c.in, nil)
	require.NoError(t, err)
	require.Equal(t, http.StatusServiceUnavailable, answer.StatusCode)
	require.Equal(t, string(protocol.OutcomeNotCarriedOut), answer.Header.Get(protocol.OutcomeHeader))
	text, err := io.ReadAll(answer.Body)
	require.NoError(t, err)
	require.Contains(t, string(text), "ServiceUnavailable")
}
