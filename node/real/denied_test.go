package real

import (
	"io/fs"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAReadOnlyFileSystemIsNamedWithItsFix(t *testing.T) {
	mount := t.TempDir()
	err := explainDenied(&fs.PathError{Op: "mkdirat", Path: "a/b", Err: syscall.EROFS}, filepath.Join(mount, "a/b"))
	require.ErrorIs(t, err, syscall.EROFS)
	require.ErrorContains(t, err, "must write to "+mount+": mount it writable")
}
