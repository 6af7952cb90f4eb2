package real_test

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/node/nodetest"
)

// TestTruncateTakesRoom looks at the blocks of a file that was made longer, and at its bytes.
func TestTruncateTakesRoom(t *testing.T) {
	dir := t.TempDir()
	file, err := nodetest.RealHostIn(t, "one", dir).Disk.Create("a")
	require.NoError(t, err)
	defer file.Close()
	written := []byte("kept")
	_, err = file.WriteAt(written, 0)
	require.NoError(t, err)
	const size = 3<<20 + 5
	require.NoError(t, file.Truncate(size))
	info, err := os.Stat(filepath.Join(dir, "a"))
	require.NoError(t, err)
	require.EqualValues(t, size, info.Size())
	require.GreaterOrEqual(t, info.Sys().(*syscall.Stat_t).Blocks*512, int64(size), "a hole: a write may find no room")
	got := make([]byte, size)
	_, err = file.ReadAt(got, 0)
	require.NoError(t, err)
	require.Equal(t, append(written, make([]byte, size-len(written))...), got)
}

// Not even root can write the file of this test.
func TestAFileThatCannotBeWrittenCanBeRead(t *testing.T) {
	file, err := nodetest.RealHostIn(t, "one", "/proc/sys/kernel").Disk.Open("ostype")
	require.NoError(t, err)
	defer file.Close()
	got := make([]byte, len("Linux"))
	_, err = file.ReadAt(got, 0)
	require.NoError(t, err)
	require.Equal(t, "Linux", string(got))
	_, err = file.WriteAt(got, 0)
	require.Error(t, err)
}

func TestAReplacedFileKeepsItsOwner(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can give files away")
	}
	dir := t.TempDir()
	disk, keyring := nodetest.RealHostIn(t, "one", dir).Disk, filepath.Join(dir, "keyring")
	require.NoError(t, os.WriteFile(keyring, nil, 0o600))
	require.NoError(t, os.Chown(keyring, 65532, 65533))
	require.NoError(t, os.Chmod(keyring, 0o640))
	next, err := disk.Create("keyring.tmp")
	require.NoError(t, err)
	require.NoError(t, next.Close())
	require.NoError(t, disk.Rename("keyring.tmp", "keyring"))
	info, err := os.Stat(keyring)
	require.NoError(t, err)
	owner := info.Sys().(*syscall.Stat_t)
	require.Equal(t, []uint32{65532, 65533, 0o640}, []uint32{owner.Uid, owner.Gid, uint32(info.Mode().Perm())})
}
