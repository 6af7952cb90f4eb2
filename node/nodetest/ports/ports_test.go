package ports

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"sync"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// startVariable makes the test binary reserve an address, with a search that begins at the port in the variable.
const startVariable = "PORTS_TEST_START"

func TestMain(m *testing.M) {
	port, err := strconv.Atoi(os.Getenv(startVariable))
	if err != nil {
		os.Exit(m.Run())
	}
	searchFrom(uint16(port))
	address, err := Reserve()
	if err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
	fmt.Print(address)
}

// searchFrom makes port the next one that this process tries.
func searchFrom(port uint16) {
	for nextPort() != port {
	}
	tried.Add(count - 1) // one step short of a full cycle
}

func portOf(address string) uint16 { return netip.MustParseAddrPort(address).Port() }

func TestTwoProcessesNeverGetTheSamePort(t *testing.T) {
	reserved, err := Reserve()
	require.NoError(t, err)
	for _, address := range []string{reserved, ForTest(t)} {
		runtime.GC() // which must not end a claim
		other := exec.Command(os.Args[0])
		other.Env = append(os.Environ(), fmt.Sprintf("%s=%d", startVariable, portOf(address)))
		output, err := other.Output()
		require.NoError(t, err, "%s", output)
		require.NotEqual(t, portOf(address), portOf(string(output)))
	}
}

func TestAPortWithAListenerIsSkipped(t *testing.T) {
	claim, err := claimNext()
	require.NoError(t, err)
	address := claim.Address()
	listener, err := net.Listen("tcp", address)
	require.NoError(t, err)
	defer listener.Close()
	claim.Release()

	_, err = ClaimPort(portOf(address))
	require.ErrorIs(t, err, syscall.EADDRINUSE)
	searchFrom(portOf(address))
	require.NotEqual(t, address, ForTest(t))
}

func TestAPortIsFreeWhileChildProcessesStart(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only the probe for Linux guarantees this")
	}
	var children sync.WaitGroup
	defer children.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	children.Go(func() {
		for ctx.Err() == nil {
			assert.NoError(t, exec.Command("true").Run())
		}
	})
	for range 1000 {
		claim, err := claimNext()
		require.NoError(t, err)
		listener, err := net.Listen("tcp", claim.Address())
		require.NoError(t, err)
		require.NoError(t, listener.Close())
		claim.Release()
	}
}
