//go:build unix

package app_test

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/app"
	"chasqui/cmd/chasqui/datadir"
	"chasqui/cmd/chasqui/drill"
	"chasqui/node/identity"
	"chasqui/node/localcluster"
	"chasqui/node/nodetest"
)

// Without its keyring a cluster must not make another: no access key would work any more, and operators would not know
// why.
func TestALostKeyringIsNotReplaced(t *testing.T) {
	data := t.TempDir()
	host := nodetest.RealHostIn(t, "up", data)
	first, err := datadir.ProvideKeyring(host, nil, data)
	require.NoError(t, err)
	again, err := datadir.ProvideKeyring(host, &localcluster.File{Keyring: true}, data)
	require.NoError(t, err)
	require.Equal(t, first, again)
	require.NoError(t, os.Remove(filepath.Join(data, identity.KeyringName)))
	_, err = datadir.ProvideKeyring(host, &localcluster.File{Keyring: true}, data)
	require.ErrorContains(t, err, "put it back")
	_, err = datadir.ProvideKeyring(host, &localcluster.File{}, data)
	require.NoError(t, err, "a cluster of an earlier version had none")
}

func TestKeyringCommand(t *testing.T) {
	file := filepath.Join(t.TempDir(), "keyring")
	require.ErrorContains(t, drill.Refused(t, "frontend", "--id=f", "--metadata=127.0.0.1:1", "--keyring="+file),
		"chasqui keyring create")
	var printed strings.Builder
	require.NoError(t, app.Run([]string{"keyring", "create", file}, &printed, io.Discard, nil))
	require.Contains(t, printed.String(), "created "+file)
	require.ErrorContains(t, drill.Refused(t, "keyring", "create", file), "exists already")
}

// A container has no other way to give a keyring out.
func TestAKeyringIsExportedToTheStandardOutput(t *testing.T) {
	folder := t.TempDir()
	in := func(name string) string { return filepath.Join(folder, name) }
	drill.RunCommand(t, "keyring create "+in("keyring"))
	require.NoError(t, os.WriteFile(in("passphrase"), []byte("correct horse"), 0o600))
	content := drill.RunCommand(t, "keyring export "+in("keyring")+" - --passphrase="+in("passphrase"))
	require.NoError(t, os.WriteFile(in("copy"), []byte(content), 0o600))
	drill.RunCommand(t, "keyring import "+in("copy")+" "+in("imported")+" --passphrase="+
		savedOnWindows(t, "correct horse"))
	made, err := os.ReadFile(in("keyring"))
	require.NoError(t, err)
	imported, err := os.ReadFile(in("imported"))
	require.NoError(t, err)
	require.Equal(t, made, imported)
}

func TestAnExportDestroysNoOtherKeys(t *testing.T) {
	t.Chdir(t.TempDir())
	require.NoError(t, os.WriteFile("words", []byte("correct horse"), 0o600))
	drill.MustRun(t, "keyring create lost", "keyring create new", "keyring export lost copy --passphrase words")
	for _, file := range []string{"lost", "new", "words"} {
		require.ErrorContains(t, drill.Refused(t, "keyring", "export", "new", file, "--passphrase", "words"), "would replace")
	}

	const export = "keyring export new copy --passphrase words"
	drill.MustRun(t, export, "keyring add new", export)
	kept, err := filepath.Glob("copy.*")
	require.NoError(t, err)
	require.Len(t, kept, 1, "only the copy of the other keyring is worth keeping")
	for original, exported := range map[string]string{"lost": kept[0], "new": "copy"} {
		drill.MustRun(t, "keyring import "+exported+" imported-"+original+" --passphrase words")
		want, err := os.ReadFile(original)
		require.NoError(t, err)
		imported, err := os.ReadFile("imported-" + original)
		require.NoError(t, err)
		require.Equal(t, want, imported)
	}
}
