package daemon_test

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/drill"
	"chasqui/node/health"
)

// awaitCheck waits until a health check of a host answers with a status, and its text has some words.
func (s *served) awaitCheck(name, url string, status int, words string) {
	s.t.Helper()
	require.NoError(s.t, s.running[name].Await(drill.Patience, func() error {
		answer, err := http.Get("http://" + url)
		if err != nil {
			return err
		}
		defer answer.Body.Close()
		text, err := io.ReadAll(answer.Body)
		if err == nil && (answer.StatusCode != status || !strings.Contains(string(text), words)) {
			return fmt.Errorf("%s: %s: %s", url, answer.Status, text)
		}
		return err
	}))
}

// mountBtrfs returns the folder of a new, small file system.
func mountBtrfs(t *testing.T) string {
	folder, image := t.TempDir(), filepath.Join(t.TempDir(), "image")
	script := `truncate -s 400M "$0"; mkfs.btrfs -q "$0"; mount -o loop "$0" "$1"`
	if said, err := exec.Command("sh", "-ec", script, image, folder).CombinedOutput(); err != nil {
		t.Skipf("needs root, mkfs.btrfs, and a kernel with btrfs: %s", said)
	}
	t.Cleanup(func() { require.NoError(t, syscall.Unmount(folder, syscall.MNT_DETACH)) })
	return folder
}

// fillUp takes the last byte of a file system, until free is called.
func fillUp(t *testing.T, folder string) (free func()) {
	file, err := os.Create(filepath.Join(folder, "other"))
	require.NoError(t, err)
	for at, step := int64(0), int64(16<<20); step >= 4096; step /= 16 {
		for syscall.Fallocate(int(file.Fd()), 0, at, step) == nil {
			at += step
		}
	}
	return func() {
		require.NoError(t, file.Truncate(0))
		require.NoError(t, file.Close())
		require.NoError(t, exec.Command("sync", "-f", folder).Run())
	}
}

func TestAHostOnAFullBtrfsWorksOrWaits(t *testing.T) {
	if testing.Short() {
		t.Skip("mounts a file system, and restarts a host several times")
	}
	disk := mountBtrfs(t)
	shell := func(script string) {
		command := exec.Command("sh", "-ec", script)
		command.Dir = disk
		said, err := command.CombinedOutput()
		require.NoError(t, err, "%s", said)
	}
	const a, b, c = "127.0.0.1", "127.0.0.2", "127.0.0.3"
	s, admin := newServed(t), drill.FreeAddress(t)
	shell("mkdir data")
	require.NoError(t, os.Symlink(filepath.Join(disk, "data"), s.data(a)))
	token := "--join=" + strings.TrimSpace(drill.RunCommand(t, "host invite --found"))
	start := func() { s.start(a, token, "--auth=off", "--admin="+admin) }
	stop := func() { require.NoError(t, s.running[a].End(syscall.SIGTERM)) }
	works := func() { s.awaitCheck(a, admin+"/readyz", http.StatusOK, "") }
	waits := func() {
		s.awaitCheck(a, admin+"/readyz", http.StatusServiceUnavailable, "until its disk has free space")
	}
	start()
	s.start(b, token, "--auth=off")
	s.start(c, token, "--auth=off")
	for _, name := range []string{a, b, c} {
		s.await(name)
	}
	other := s.system(b, [2]string{"any", "any"})
	other.Create()
	other.Send("one")

	// The files of a copy lack the flag, like those of an earlier release. One start with room gives it to them.
	stop()
	shell("cp -a --reflink=never data copy; rm -r data; mv copy data")
	start()
	works()
	free := fillUp(t, disk)
	stop()
	start()
	works()
	free()

	// After a snapshot the flag does not help.
	shell("btrfs subvolume snapshot -r . snapshot")
	free = fillUp(t, disk)
	require.Equal(t, []string{"one"}, other.Receive(1))
	waits()
	s.awaitCheck(a, admin+"/livez", http.StatusOK, "")
	drill.RequireProblem(t, s.data(b), health.DiskFull, a)
	other.Send("two")
	stop()
	start()
	waits()
	free()
	works()
	s.kill(c)
	require.Equal(t, []string{"two"}, other.Receive(1))
}
