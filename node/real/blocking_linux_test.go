//go:build !(386 || arm || mips || mipsle)

package real

import (
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/node"
)

func TestWriteAndSync(t *testing.T) {
	open := func(path string) *file {
		f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
		require.NoError(t, err)
		return &file{f: f}
	}
	aligned := make([]byte, 64<<10)
	_, _ = random{}.Read(aligned)
	for _, data := range [][]byte{aligned, aligned[1:100]} {
		path := filepath.Join(t.TempDir(), "a")
		f := open(path)
		require.NoError(t, node.SyncingFile(f).WriteAndSync(data, directAlignment))
		require.NoError(t, f.Close())
		require.ErrorIs(t, f.WriteAndSync(data, 0), fs.ErrClosed)
		stored, err := os.ReadFile(path)
		require.NoError(t, err)
		require.Equal(t, data, stored[directAlignment:])

		// The first device refuses writes, and the second refuses syncs.
		for device, want := range map[string]error{"/dev/full": node.ErrDiskFull, "/dev/null": syscall.EINVAL} {
			f := open(device)
			f.direct.once.Do(func() { f.direct.file = open(device).f })
			require.ErrorIs(t, f.WriteAndSync(data, 0), want)
			require.NoError(t, f.Close())
		}
	}
}
