package real

import (
	"context"
	"io"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/node"
)

func TestConnectionsComeFromTheLocalAddress(t *testing.T) {
	const local = "127.0.0.1"
	host, err := New(Options{Name: "test", LocalAddress: local, LogOutput: io.Discard})
	require.NoError(t, err)
	defer host.Tasks.Stop()
	listener, err := host.Network.Listen("127.0.0.1:0")
	require.NoError(t, err)
	defer listener.Close()
	conn, err := host.Network.Dial(t.Context(), listener.Addr().String())
	require.NoError(t, err)
	defer conn.Close()
	require.Equal(t, local, conn.LocalAddr().(*net.TCPAddr).IP.String())

	for _, wrong := range []string{"localhost", "127.0.0.1:80", "1.2.3"} {
		_, err := New(Options{Name: "test", LocalAddress: wrong, LogOutput: io.Discard})
		require.ErrorContains(t, err, wrong)
	}
	// An address of no interface of this machine (RFC 5737) cannot be dialled from.
	foreign, err := New(Options{Name: "test", LocalAddress: "192.0.2.1", LogOutput: io.Discard})
	require.NoError(t, err)
	defer foreign.Tasks.Stop()
	_, err = foreign.Network.Dial(t.Context(), listener.Addr().String())
	require.Error(t, err)
}

// lateContext has a deadline in the past, but ends only with its parent.
type lateContext struct{ context.Context }

func (lateContext) Deadline() (time.Time, bool) { return time.Unix(1, 0), true }

func TestADialTimesOutOnlyWithItsContext(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer listener.Close()
	external := func(ctx context.Context, address string) (net.Conn, error) {
		return outside{}.Dial(ctx, address, func(netip.AddrPort) error { return nil })
	}
	for _, dial := range []func(context.Context, string) (net.Conn, error){network{}.Dial, external} {
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
		_, err := dial(lateContext{ctx}, listener.Addr().String())
		require.Error(t, err)
		require.Error(t, ctx.Err())
		cancel()
	}
}

func TestALocalAddressIsForThisUserOnly(t *testing.T) {
	host, err := New(Options{Name: "test", LogOutput: io.Discard})
	require.NoError(t, err)
	defer host.Tasks.Stop()
	folder := t.TempDir()
	path := filepath.Join(folder, "socket")
	for range 2 { // the second one replaces what the first has left
		listener, err := host.Network.Listen(node.LocalPrefix + path)
		require.NoError(t, err)
		require.NoError(t, listener.Close())
	}
	names, err := os.ReadDir(folder)
	require.NoError(t, err)
	require.Len(t, names, 1, "no other files are left behind")
	info, err := names[0].Info()
	require.NoError(t, err)
	require.Equal(t, fs.ModeSocket|socketMode, info.Mode())

}

// The data folder of a system may be anywhere.
func TestALocalAddressMayBeLong(t *testing.T) {
	host, err := New(Options{Name: "test", LogOutput: io.Discard})
	require.NoError(t, err)
	defer host.Tasks.Stop()
	t.Setenv("TMPDIR", t.TempDir())
	t.Chdir(t.TempDir())
	long := strings.Repeat("x", pathBytesMax)
	require.NoError(t, os.Mkdir(long, 0o700))
	absolute := filepath.Join(t.TempDir(), strings.Repeat("y/", pathBytesMax), "absolute")
	for _, path := range []string{filepath.Join(long, "relative"), absolute} {
		require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
		listener, err := host.Network.Listen(node.LocalPrefix + path)
		require.NoError(t, err)
		defer listener.Close()
		require.Equal(t, path, listener.Addr().String())
		conn, err := host.Network.Dial(t.Context(), node.LocalPrefix+path)
		require.NoError(t, err)
		require.NoError(t, conn.Close())
		_, err = host.Network.Listen(node.LocalPrefix + path)
		require.ErrorIs(t, err, node.ErrAddressInUse)
		info, err := os.Stat(path)
		require.NoError(t, err)
		require.Equal(t, fs.ModeSocket|socketMode, info.Mode())
	}
	left, err := os.ReadDir(os.TempDir())
	require.NoError(t, err)
	require.Empty(t, left)
}
