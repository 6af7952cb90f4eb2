//go:build unix

package daemon_test

import (
	"bytes"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/chaos/procs"
	"chasqui/cmd/chasqui/app"
	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/drill"
	"chasqui/node/nodetest"
	"chasqui/node/nodetest/panics"
)

// newKey makes a key as a person does, and returns its file and its line.
func newKey(t *testing.T, id, role, address string) (file, line string) {
	t.Helper()
	file = filepath.Join(t.TempDir(), id)
	var out bytes.Buffer
	require.NoError(t, drill.RunLine([]string{"host", "key", file, id, role, address}, &out, io.Discard))
	var again bytes.Buffer
	require.NoError(t, drill.RunLine([]string{"host", "key", file, id, role, address}, &again, io.Discard))
	require.Equal(t, out.String(), again.String(), "a key is made once")
	return file, out.String()
}

// Each error must say what to do next, so that an operator gets from nothing to a cluster with keys.
func TestTheWayToACluster(t *testing.T) {
	pins := filepath.Join(t.TempDir(), "pins")
	start := func(args ...string) error {
		frontend := []string{"frontend", "--id=f-1", "--metadata=127.0.0.1:1", "--control=127.0.0.1:7"}
		err := drill.RunLine(append(frontend, args...), io.Discard, io.Discard)
		require.Equal(t, cli.ExitMisconfigured, app.CodeOf(err), "another start does not help: %v", err)
		return err
	}
	require.ErrorContains(t, start(), "invite this host and start it with the token (--join, see chasqui host --help), "+
		"or pass --pins with the keys of all hosts, or use --plain-cluster")
	require.ErrorContains(t, start("--pins="+pins, "--plain-cluster"), "--plain-cluster excludes --pins")
	require.ErrorContains(t, start("--pins="+pins), "--host-key")
	require.ErrorContains(t, start("--host-certificate=c", "--plain-cluster"), "--plain-cluster excludes")
	file, _ := newKey(t, "f-1", "frontend", "127.0.0.1:7")
	require.ErrorContains(t, start("--host-certificate=c", "--host-key="+file),
		"--host-certificate needs --host-certificate-key, and a --pins file")
	require.ErrorContains(t, start("--pins="+pins, "--host-key="+file), "--pins "+pins)
	_, other := newKey(t, "b-1", "backend", "127.0.0.1:6")
	require.NoError(t, os.WriteFile(pins, []byte(other), 0o600))
	err := start("--pins="+pins, "--host-key="+file)
	require.ErrorContains(t, err, "add this line to the --pins file of every host")
	_, line, _ := strings.Cut(err.Error(), "\n\n  ")
	require.NoError(t, os.WriteFile(pins, []byte(other+line+"\n"), 0o600))
	require.ErrorContains(t, start("--pins="+pins, "--host-key="+file, "--control=nonsense"), "listen on nonsense",
		"its key is accepted")

	missing := filepath.Join(t.TempDir(), "key")
	err = drill.RunLine([]string{"status", "--metadata=127.0.0.1:1", "--data=" + t.TempDir()}, io.Discard, io.Discard)
	require.ErrorContains(t, err, "--pins")
	require.Equal(t, cli.ExitFailed, app.CodeOf(err), "it is no server")
	err = drill.RunLine([]string{"status", "--metadata=127.0.0.1:1", "--pins=" + pins, "--host-key=" + missing},
		io.Discard, io.Discard)
	require.ErrorContains(t, err, `create a key with "chasqui host key", or ask another operator for a token`)
	require.NoFileExists(t, missing)
}

// Other users of the machine reach the ports between the roles of dev too.
func TestDevServesOnlyWhoHasAKey(t *testing.T) {
	command := drill.DevOf(t)
	s := drill.StartSystem(t, command.Listen, command.RunUntil)
	drill.RequireHealthy(t, command.Data)
	metadata := drill.LoadCluster(t, command.Data).Addresses("metadata")[0]
	_, code := drill.RunStatus(t, "--metadata", metadata, "--data", command.Data)
	require.Zero(t, code)
	_, code = drill.RunStatus(t, "--metadata", metadata, "--plain-cluster")
	require.Equal(t, 1, code)
	s.Stop()
}

// startRole runs a role as a process of its own, until the test ends.
func startRole(t *testing.T, args ...string) (log string) {
	t.Helper()
	log = filepath.Join(t.TempDir(), args[0]+".log")
	command := exec.Command(os.Args[0], args...)
	command.Env = append(os.Environ(), drill.ProgramVariable+"=1")
	process, err := procs.Run(command, log)
	require.NoError(t, err)
	t.Cleanup(func() {
		_ = process.End(syscall.SIGINT) // it may have ended before, as the test wanted
		require.NoError(t, panics.Check(process.Output()))
	})
	return log
}

// A cluster grows from one metadata host and an operator: everybody else joins with a token, and can be locked out
// again.
func TestHostsJoinAndAreLockedOut(t *testing.T) {
	if !drill.LongBesideOthers(t) {
		return
	}
	t.Setenv("CHASQUI_CONTEXTS", t.TempDir())
	catalog, slots, control, endpoint := drill.FreeAddress(t), drill.FreeAddress(t), drill.FreeAddress(t),
		drill.FreeAddress(t)
	data := t.TempDir()
	in := func(name string) string { return filepath.Join(data, name) }
	hostKey, hostLine := newKey(t, "metadata-1", "metadata", catalog)
	aliceKey, aliceLine := newKey(t, "alice", "operator", "-")
	require.NoError(t, os.WriteFile(in("pins"), []byte(hostLine+aliceLine), 0o600))
	authority, issue := nodetest.Authority(t)
	require.NoError(t, os.WriteFile(in("authority"), authority, 0o600))
	startRole(t, "metadata", "--id=metadata-1", "--data="+in("m"), "--host-key="+hostKey, "--pins="+in("pins"),
		"--members=metadata-1="+catalog,
		"--expect-backends=1", "--replicas=1", "--slots=1", "--authority=shop="+in("authority"))
	say := func(command ...string) (string, error) {
		var out bytes.Buffer
		err := drill.RunLine(command, &out, io.Discard)
		return strings.TrimSpace(out.String()), err
	}
	must := func(command ...string) string {
		t.Helper()
		out, err := say(command...)
		require.NoError(t, err, "%v", command)
		return out
	}
	must("context", "add", "alice", "http://"+endpoint, "--pins="+in("pins"), "--host-key="+aliceKey)
	invite := func(args ...string) string {
		t.Helper()
		return must(append([]string{"host", "invite", "-c", "alice"}, args...)...)
	}
	token := invite("backend-1", "backend", slots)
	backendRole := []string{"backend", "--id=backend-1", "--data=" + in("b"), "--listen=" + slots, "--join=" + token}
	_, err := say("frontend", "--id=backend-1", "--control="+slots, "--host-key="+in("other"), "--join="+token)
	require.ErrorContains(t, err, "the token was not used")
	startRole(t, backendRole...)
	token = invite("frontend-1", "frontend", control)
	must("keyring", "create", in("keyring"))
	log := startRole(t, "frontend", "--id=frontend-1", "--host-key="+in("f"), "--control="+control, "--listen="+endpoint,
		"--keyring="+in("keyring"), "--join="+token)
	require.Eventually(t, func() bool {
		_, err := say("status", "-c", "alice")
		return err == nil
	}, drill.Patience, 100*time.Millisecond, "the cluster is complete")

	certificate, key := issue("spiffe://shop/operator/carol")
	require.NoError(t, os.WriteFile(in("certificate"), certificate, 0o600))
	require.NoError(t, os.WriteFile(in("certificate-key"), key, 0o600))
	must("context", "add", "carol", "http://"+endpoint, "--host-key="+in("carol"), "--pins="+in("pins"),
		"--host-certificate="+in("certificate"), "--host-certificate-key="+in("certificate-key"))
	t.Setenv("CHASQUI_JOIN", token) // a host's variable does not keep an operator from the key of his context
	require.Contains(t, must("host", "ls", "-c", "carol"), "carol")
	require.NoError(t, os.Unsetenv("CHASQUI_JOIN"))

	must("context", "add", "bob", "http://"+endpoint, "--host-key="+in("bob"), "--join="+invite("bob", "operator"))
	_, err = say("context", "add", "thief", "http://"+endpoint, "--host-key="+in("thief"), "--join="+token)
	require.ErrorContains(t, err, "the token is for frontend frontend-1")
	must("host", "revoke", "alice", "-c", "bob")
	_, err = say("host", "ls", "-c", "alice")
	require.ErrorContains(t, err, "does not accept the key")
	_, err = say("host", "revoke", "metadata-1", "-c", "bob")
	require.ErrorContains(t, err, "of the metadata hosts would then be locked out")
	_, err = say("host", "revoke", "bob", "-c", "bob")
	require.ErrorContains(t, err, "ask another operator")
	must("host", "revoke", "frontend-1", "-c", "bob")
	require.Eventually(t, func() bool {
		lines, err := os.ReadFile(log)
		require.NoError(t, err)
		return strings.Contains(string(lines), "it was revoked")
	}, drill.Patience, 100*time.Millisecond)
	hosts := must("host", "ls", "-c", "bob")
	require.Contains(t, hosts, "backend-1")
	require.NotContains(t, hosts, "frontend-1")
}
