//go:build unix

package daemon

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/datadir"
	"chasqui/cmd/chasqui/lifecycle"
	"chasqui/node"
	"chasqui/node/health"
	"chasqui/node/nodetest"
	"chasqui/node/rpc"
	"chasqui/node/secure"
)

// All hosts of a cluster have lost the keyring. The operator learns what is missing, and puts a copy back on one of
// them.
func TestAKeyringThatIsPutBackIsNoticed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		data := t.TempDir()
		host := nodetest.RealHostIn(t, "a", data)
		defer host.Tasks.Stop()
		b := nodetest.NewPipeListener("b:9350") // which has started all but its frontend
		host.Network = onlyHost{host.Network, b}
		server := rpc.NewServer(host, rpc.DefaultConfig())
		host.Tasks.Go("b", func(context.Context) { _ = server.Serve(b) })
		defer server.Close()
		client := rpc.NewClient(host, rpc.DefaultConfig())
		defer client.Close()
		key, err := secure.MakeKey(host, "key")
		require.NoError(t, err)
		a := lifecycle.Host{ID: "a", Name: "a"}
		m := &allRoles{
			ServeCommand: &ServeCommand{Data: data, Hosts: []string{"a", "b", "c"}, Cluster: ":9350"},
			plan:         &lifecycle.Plan{Host: a, Founders: []lifecycle.Host{a, {ID: "b", Name: "b"}, {ID: "c", Name: "c"}}},
			process:      &process{host: host, client: client, network: secure.New(host, key, nil)},
		}
		found := make(chan error, 1)
		go func() {
			_, err := m.keyring(t.Context())
			found <- err
		}()
		time.Sleep(node.OutageLogDelay + 2*keyringPause)
		problems := host.Problems.Problems()
		require.Len(t, problems, 1)
		require.Equal(t, health.MessagesLocked, problems[0].Code)
		require.Regexp(t, "keyring renew.*schedules.*queue purge", problems[0].Code.Remedy())
		require.Contains(t, problems[0].Text, "the keyring "+filepath.Join(data, keyringFile)+" is missing")
		require.Contains(t, problems[0].Text, "or start c, which may have it")

		require.NoError(t, os.WriteFile(filepath.Join(data, keyringFile), nil, 0o600)) // the copy has begun
		time.Sleep(keyringPause)
		require.Empty(t, found)
		require.NoError(t, os.Remove(filepath.Join(data, keyringFile)))
		_, err = datadir.MakeKeyring(host, keyringFile)
		require.NoError(t, err)
		time.Sleep(keyringPause)
		require.NoError(t, <-found)
		require.Empty(t, host.Problems.Problems())
	})
}

// onlyHost is a network in which one host can be reached.
type onlyHost struct {
	node.Network
	host *nodetest.PipeListener
}

func (o onlyHost) Dial(ctx context.Context, address string) (net.Conn, error) {
	if address != o.host.Addr().String() {
		return nil, syscall.ECONNREFUSED
	}
	return o.host.Dial(ctx, address)
}
