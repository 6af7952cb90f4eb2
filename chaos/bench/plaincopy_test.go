package bench

import (
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAPlainCopyFailsUnlessAllBytesArrive(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"a", "b", "reserve"} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), make([]byte, 1000), 0o600))
	}
	for bytes, want := range map[int64]error{1500: nil, 2000: nil, 2001: io.ErrUnexpectedEOF} {
		_, err := plainCopy(t.Context(), dir, bytes, nil)
		require.ErrorIs(t, err, want)
	}
}
