package real

import (
	"context"
	"net"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/node"
	"chasqui/node/nodetest/ports"
)

// When every descriptor is in use, errors must say that this host is the cause, and not the other one.
func TestAShortageOfDescriptorsIsNotTheOtherHostsFault(t *testing.T) {
	listener, err := network{}.Listen(ports.ForTest(t))
	require.NoError(t, err)
	defer listener.Close()
	giveBack := takeDescriptors(t)
	_, err = network{}.Dial(t.Context(), listener.Addr().String())
	giveBack()
	require.ErrorIs(t, err, node.ErrLocalResource)
	require.ErrorIs(t, err, syscall.EMFILE)

	conn, err := network{}.Dial(t.Context(), listener.Addr().String())
	require.NoError(t, err)
	require.NoError(t, conn.Close())
	require.NoError(t, listener.Close())
	_, err = network{}.Dial(t.Context(), listener.Addr().String())
	require.ErrorIs(t, err, syscall.ECONNREFUSED)
	require.NotErrorIs(t, err, node.ErrLocalResource)
}

// A journal ends its host if it cannot open a file, so the disk waits for a descriptor.
func TestTheDiskWaitsForADescriptor(t *testing.T) {
	disk, err := openDisk(t.TempDir(), true)
	require.NoError(t, err)
	defer disk.root.Close()
	time.AfterFunc(2*descriptorPause, takeDescriptors(t))
	require.NoError(t, disk.MakeDir("a/b"))
	time.AfterFunc(2*descriptorPause, takeDescriptors(t))
	f, err := disk.Create("a/b/c")
	require.NoError(t, err)
	require.NoError(t, f.Close())
	time.AfterFunc(2*descriptorPause, takeDescriptors(t))
	require.NoError(t, disk.SyncDir("a"))
}

// takeDescriptors leaves this process without a free file descriptor, until giveBack is called.
func takeDescriptors(t *testing.T) (giveBack func()) {
	t.Helper()
	var before syscall.Rlimit
	require.NoError(t, syscall.Getrlimit(syscall.RLIMIT_NOFILE, &before))
	require.NoError(t, syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Cur: 3, Max: before.Max}))
	return func() {
		if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &before); err != nil {
			panic(err)
		}
	}
}

func TestANameServiceThatDoesNotAnswerIsAShortage(t *testing.T) {
	require.ErrorIs(t, explainDial(&net.OpError{Op: "dial", Err: &net.DNSError{IsTemporary: true}}), node.ErrLocalResource)
	require.NotErrorIs(t, explainDial(&net.OpError{Op: "dial", Err: &net.DNSError{IsNotFound: true}}),
		node.ErrLocalResource)
}

// A copy that has moved something and waits for more holds nothing but its two connections.
func TestASilentCopyHoldsNoDescriptors(t *testing.T) {
	const copies = 20
	pairs := make([][2]net.Conn, 2*copies)
	for i := range pairs {
		pairs[i] = tcpPair(t)
	}
	before := openFiles(t)
	host, err := New(Options{Name: "test"})
	require.NoError(t, err)
	defer host.Tasks.Stop()
	moved := make(chan struct{}, copies)
	for i := range copies {
		in, out := pairs[2*i], pairs[2*i+1]
		host.Tasks.Go("copy", func(context.Context) { _ = host.Network.Copy(out[0], in[1], func() { moved <- struct{}{} }) })
		_, err := in[0].Write([]byte("x"))
		require.NoError(t, err)
	}
	for range copies {
		<-moved
	}
	require.Equal(t, before, openFiles(t))
	for _, pair := range pairs {
		require.NoError(t, pair[0].Close())
		require.NoError(t, pair[1].Close())
	}
}

// tcpPair returns the two ends of a connection.
func tcpPair(t *testing.T) [2]net.Conn {
	t.Helper()
	listener, err := network{}.Listen("127.0.0.1:0")
	require.NoError(t, err)
	defer listener.Close()
	here, err := network{}.Dial(t.Context(), listener.Addr().String())
	require.NoError(t, err)
	there, err := listener.Accept()
	require.NoError(t, err)
	return [2]net.Conn{here, there}
}

// openFiles returns how many descriptors this process has.
func openFiles(t *testing.T) int {
	t.Helper()
	names, err := os.ReadDir("/proc/self/fd")
	require.NoError(t, err)
	return len(names)
}
