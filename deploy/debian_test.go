package deploy_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"
)

// purge runs the script of "apt purge" on a system below root that has the given files.
func purge(t *testing.T, root string, files ...string) (output string) {
	t.Helper()
	for _, file := range files {
		require.NoError(t, os.MkdirAll(filepath.Dir(root+file), 0o700))
		require.NoError(t, os.WriteFile(root+file, nil, 0o600))
	}
	script, err := os.ReadFile("debian/postrm")
	require.NoError(t, err)
	moved := regexp.MustCompile(` /(etc|var|run)/`).ReplaceAllString(string(script), ` "$$ROOT"/$1/`)
	require.NotRegexp(t, `[ "'=]/(etc|var|usr|run|lib)\b`, regexp.MustCompile(`"\$ROOT"/`).ReplaceAllString(moved, ""))
	shell := exec.Command("sh", "-c", moved, "postrm", "purge")
	shell.Env = append(os.Environ(), "ROOT="+root)
	printed, err := shell.CombinedOutput()
	require.NoError(t, err, "%s", printed)
	return string(printed)
}

func TestPurgingThePackageKeepsMessagesAndKeys(t *testing.T) {
	root := t.TempDir()
	own := []string{"/etc/chasqui/chasqui.yaml", "/etc/chasqui/backup.env"}
	kept := []string{"/var/lib/chasqui/keyring", "/var/lib/chasqui/disk/journal/1.wal", "/etc/chasqui/old-keyring"}
	output := purge(t, root, append(kept, own...)...)
	for _, file := range kept {
		require.FileExists(t, root+file)
	}
	for _, file := range own {
		require.NoFileExists(t, root+file)
	}
	require.Contains(t, output, "/var/lib/chasqui was kept")
}

func TestPurgingAnUnusedPackageLeavesNothing(t *testing.T) {
	root := t.TempDir()
	require.NoError(t, os.MkdirAll(root+"/var/lib/chasqui", 0o700))
	require.Empty(t, purge(t, root, "/etc/chasqui/chasqui.yaml"))
	require.NoDirExists(t, root+"/etc/chasqui")
	require.NoDirExists(t, root+"/var/lib/chasqui")
}
