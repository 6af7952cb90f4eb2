package real

import "golang.org/x/sys/unix"

// bootID returns the random ID that the kernel has drawn at its start, or "" if that is not known.
func bootID() string {
	id, err := unix.Sysctl("kern.bootsessionuuid")
	if err != nil {
		return ""
	}
	return id
}
