package drill

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/app"
	"chasqui/node"
	"chasqui/node/nodetest"
)

// refusalTimeout is long enough to find out what is wrong on a busy machine.
const refusalTimeout = time.Minute

// Refused carries out a command line that must end with an error before anything is served.
func Refused(t *testing.T, args ...string) error {
	t.Helper()
	if slices.Contains([]string{"metadata", "backend", "frontend", "balancer", "tls"}, args[0]) {
		args = append(slices.Clone(args), "--plain-cluster")
	}
	ended := make(chan error, 1)
	go func() {
		ended <- app.Run(args, io.Discard, io.Discard, func(code int) { t.Errorf("exit with code %d", code) })
	}()
	select {
	case err := <-ended:
		require.Error(t, err, "%q", args)
		return err
	case <-time.After(refusalTimeout):
		require.FailNow(t, "it has started", "%q", args)
		return nil
	}
}

// portsTried counts the ports that FreeAddress has tried.
var portsTried atomic.Uint32

// FreeAddress returns an address that stays free until the test listens on it. Its port is below the ports that Linux
// gives to connections, and below those that "up" gives to its processes. The test holds the UDP port of the same
// number, so that no test of another process gets the address.
func FreeAddress(t *testing.T) string {
	t.Helper()
	const first, ports = 10000, 10000
	for range ports {
		address := fmt.Sprintf("127.0.0.1:%d", first+(uint32(os.Getpid())*97+portsTried.Add(1))%ports)
		claim, err := net.ListenPacket("udp", address)
		if errors.Is(err, syscall.EADDRINUSE) {
			continue
		}
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, claim.Close()) })
		listener, err := nodetest.RealHost(t).Network.Listen(address)
		if errors.Is(err, node.ErrAddressInUse) {
			continue
		}
		require.NoError(t, err)
		require.NoError(t, listener.Close())
		return address
	}
	t.Fatal("all ports are in use")
	return ""
}
