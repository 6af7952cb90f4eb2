package cli

import (
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/node/real"
)

func TestTheFixOfAPermissionErrorChangesOnlyWhatTheHostNeeds(t *testing.T) {
	for _, c := range []struct {
		denied real.DeniedError
		fix    string
	}{
		{real.DeniedError{Path: "/srv/data"}, "chown -R 65532:100 /srv/data"},
		{real.DeniedError{Path: "/srv/data/journal/lock"}, "chown -R 65532:100 /srv/data"},
		{real.DeniedError{Path: "/srv/data", Owner: 65532}, "chmod -R u+rwX /srv/data"},
		{real.DeniedError{Path: "/srv/data", Owner: 999}, "Run it as user 999"},
		{real.DeniedError{Path: "/"}, "mkdir -p /srv/data && chown -R 65532:100 /srv/data"},
		{real.DeniedError{Path: "/srv", Blocks: true}, "chmod a+x /srv"},
		{real.DeniedError{Path: "/srv/data.pem"}, "chown 65532 /srv/data.pem"},
	} {
		c.denied.User, c.denied.Group = 65532, 100
		require.Contains(t, fixOf(&c.denied, "/srv/data"), c.fix)
	}
}

func TestEachPermissionErrorNamesTheUserAndAFix(t *testing.T) {
	data := t.TempDir()
	g := &Global{Stderr: io.Discard}
	for name, mode := range map[string]fs.FileMode{"secret": 0, "readable": 0o444} {
		require.NoError(t, os.WriteFile(filepath.Join(data, name), []byte("x"), mode))
	}
	require.NoError(t, os.Chmod(filepath.Dir(data), 0o755))
	require.NoError(t, os.Chmod(data, 0o555))
	t.Cleanup(func() { require.NoError(t, os.Chmod(data, 0o700)) })
	if os.Geteuid() == 0 { // only this thread loses root's permissions
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		require.NoError(t, syscall.Setfsuid(65532))
		defer func() { require.NoError(t, syscall.Setfsuid(0)) }()
	}
	disk, err := OpenFolder(g, data)
	require.NoError(t, err)
	readable, err := disk.Open("readable")
	require.NoError(t, err)
	defer readable.Close()

	errorOf := func(_ any, err error) error { return err }
	for operation, err := range map[string]error{
		"a new data directory": errorOf(OpenHost(g, "a", filepath.Join(data, "new"))),
		"a named file":         errorOf(ReadFile(g, filepath.Join(data, "secret"))),
		"lock":                 errorOf(disk.Lock("lock")),
		"create":               errorOf(disk.Create("new")),
		"open":                 errorOf(disk.Open("secret")),
		"write":                errorOf(readable.WriteAt([]byte("y"), 0)),
		"truncate":             readable.Truncate(0),
		"rename":               disk.Rename("readable", "new"),
		"remove":               disk.Remove("readable"),
		"make a directory":     disk.MakeDir("new"),
	} {
		err = AdviseOnPermissions(err, data)
		require.ErrorIs(t, err, fs.ErrPermission, operation)
		require.ErrorContains(t, err, fmt.Sprintf("runs as user %d, and %s", os.Geteuid(), data), operation)
		require.ErrorContains(t, err, "chmod -R u+rwX "+data, operation)
	}
}
