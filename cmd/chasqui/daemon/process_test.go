package daemon

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend"
	"chasqui/cmd/chasqui/cli"
	"chasqui/frontend/balancer"
	"chasqui/node/nodetest"
	"chasqui/node/nodetest/ports"
	"chasqui/node/rpc"
	"chasqui/node/secure"
)

// A key opens what its role needs and nothing else.
func TestAKeyOpensWhatItsRoleNeeds(t *testing.T) {
	g := &cli.Global{Stdout: io.Discard, Stderr: io.Discard}
	pins := filepath.Join(t.TempDir(), "pins")
	address := ports.ForTest(t)
	files, lines := map[string]string{}, ""
	for _, role := range []string{"backend", "frontend", "balancer"} {
		at := "-"
		if role == "backend" {
			at = address
		}
		file, line := newKey(t, role+"-1", role, at)
		files[role], lines = file, lines+line
	}
	strangersKey, strangersLine := newKey(t, "stranger", "frontend", "-")
	require.NoError(t, os.WriteFile(pins, []byte(lines), 0o600))
	open := func(role, id, listen string, keys cli.KeyFlags) *process {
		t.Helper()
		p, err := openProcess(g, processOptions{role: role, id: id, listen: listen, listenFlag: "--listen", keys: &keys})
		require.NoError(t, err)
		t.Cleanup(p.stop)
		return p
	}
	server := open("backend", "backend-1", address, cli.KeyFlags{HostKey: files["backend"], Pins: pins})
	for _, method := range []rpc.Method{backend.MethodExecute, balancer.MethodPing} {
		server.server.Handle(method, func(call *rpc.Call) { call.Reply([]byte(call.Peer().ID)) })
	}
	server.as(backendHost).serve(address, func(context.Context) (bool, string) { return true, "" })
	call := func(p *process, method rpc.Method) (string, error) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		answer, err := p.client.Call(ctx, address, method, nil)
		return string(answer), err
	}

	front := open("frontend", "frontend-1", "127.0.0.1:0", cli.KeyFlags{HostKey: files["frontend"], Pins: pins})
	answer, err := call(front, backend.MethodExecute)
	require.NoError(t, err)
	require.Equal(t, "frontend-1", answer)
	_, err = call(front, balancer.MethodPing)
	require.Equal(t, &rpc.RemoteError{Code: rpc.CodeForbidden,
		Message: `frontend "frontend-1" may not call method 101 here`}, err)
	_, err = call(open("balancer", "balancer-1", "127.0.0.1:0", cli.KeyFlags{HostKey: files["balancer"], Pins: pins}),
		backend.MethodExecute)
	require.ErrorContains(t, err, `balancer "balancer-1" may not call`)

	theirPins := filepath.Join(t.TempDir(), "pins")
	require.NoError(t, os.WriteFile(theirPins, []byte(lines+strangersLine), 0o600))
	_, err = call(open("frontend", "stranger", "127.0.0.1:0", cli.KeyFlags{HostKey: strangersKey, Pins: theirPins}),
		backend.MethodExecute)
	require.ErrorIs(t, err, rpc.ErrNotSent)
	require.ErrorContains(t, err, "does not accept the key of this host")
	_, err = call(open("frontend", "plain", "127.0.0.1:0", cli.KeyFlags{PlainCluster: true}), backend.MethodExecute)
	require.ErrorIs(t, err, rpc.ErrNotSent)
}

// newKey makes a key, and returns its file and its line for --pins.
func newKey(t *testing.T, id, role, address string) (file, line string) {
	t.Helper()
	directory := t.TempDir()
	key, err := secure.MakeKey(nodetest.RealHostIn(t, id, directory), id)
	require.NoError(t, err)
	pin := secure.Pin{Peer: rpc.Peer{Role: role, ID: id}, Address: address, Fingerprint: key.Fingerprint}
	return filepath.Join(directory, id), pin.String() + "\n"
}
