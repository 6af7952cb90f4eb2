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

// IsStream reports whether a path leads to a pipe or a device, whose content cannot be read twice.
func IsStream(path string) bool {
	info, err := os.Stat(path)
	return err == nil && !info.Mode().IsRegular()
}
