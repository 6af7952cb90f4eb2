//go:build !wasip1

package cli

import (
	"io"
	"path/filepath"

	"chasqui/node/identity"
)

// DataDirectoryAround returns the data directory of any chasqui server that is or contains an absolute path, or "".
func DataDirectoryAround(g *Global, path string) string {
	for ; path != filepath.Dir(path); path = filepath.Dir(path) {
		if isDataDirectory(g, path) {
			return path
		}
	}
	return ""
}

// isDataDirectory is false for a directory that this user cannot read, and therefore cannot use for anything else.
func isDataDirectory(g *Global, path string) bool {
	disk, err := ReadFolder(g, path)
	if err != nil {
		return false
	}
	if closer, ok := disk.(io.Closer); ok {
		defer closer.Close() // an open directory keeps its disk from being unmounted
	}
	owner, err := identity.Owner(disk)
	return err == nil && owner.Role != ""
}
