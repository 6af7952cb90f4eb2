package real

import (
	"os"
	"path/filepath"
)

// PassesLink reports whether a local path below a directory leads through a symbolic link. It follows no link, so it
// does not wait for the file system that a link leads to.
func PassesLink(directory, below string) bool {
	if below == "." {
		return false
	}
	if PassesLink(directory, filepath.Dir(below)) {
		return true
	}
	_, err := os.Readlink(filepath.Join(directory, below))
	return err == nil
}
