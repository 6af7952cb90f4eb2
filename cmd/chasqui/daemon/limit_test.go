//go:build unix

package daemon_test

import (
	"context"
	"errors"
	"net"
	"os"
	"os/exec"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/drill"
	"chasqui/node/localcluster"
	"chasqui/node/nodetest"
)

// openFilesOfChild is the limit on open files of the system in TestMoreConnectionsThanDescriptorsAtEveryPort.
const openFilesOfChild = "256"

// Connections to its clients' port and to all internal ones may take no file descriptor that a system needs for its
// journals, its other hosts and the clients that it has.
func TestMoreConnectionsThanDescriptorsAtEveryPort(t *testing.T) {
	if !drill.BesideOthers(t) {
		return
	}
	data, address := t.TempDir(), drill.FreeAddress(t)
	s := drill.StartSystem(t, address, func(ctx context.Context, g *cli.Global) error {
		child := exec.CommandContext(ctx, "sh", "-c", `ulimit -n `+openFilesOfChild+` && exec "$0" "$@"`,
			os.Args[0], "dev", "--data="+data, "--listen="+address, "--admin=127.0.0.1:0")
		child.Env = append(os.Environ(), drill.ProgramVariable+"=1")
		child.Stdout, child.Stderr = g.Stdout, g.Stderr
		child.Cancel = func() error { return child.Process.Signal(syscall.SIGTERM) }
		if err := child.Run(); !errors.Is(err, context.Canceled) { // which means that it ended in order when it was asked to
			return err
		}
		return nil
	})
	s.Create()
	file, err := localcluster.Load(nodetest.RealHostIn(t, "test", data).Disk)
	require.NoError(t, err)
	for range 150 {
		for _, p := range file.Processes {
			for _, at := range []string{p.RPC, p.Admin, address} {
				conn, err := net.DialTimeout("tcp", at, drill.Patience)
				require.NoError(t, err)
				defer conn.Close()
			}
		}
	}
	for range 20 {
		s.Send("hello")
	}
	require.NotContains(t, s.Stderr.String(), "too many open files")
	s.Stop()
}
