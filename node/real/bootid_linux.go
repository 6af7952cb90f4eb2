package real

import (
	"os"

	"golang.org/x/sys/unix"
)

// bootID returns the random ID that the kernel has drawn at its start, or "" if it is hidden. LXC and systemd-nspawn
// mount a file with another ID over it, which would make containers of one machine look like separate machines.
func bootID() string {
	const file = "/proc/sys/kernel/random/boot_id"
	var stat unix.Statfs_t
	if unix.Statfs(file, &stat) != nil || stat.Type != unix.PROC_SUPER_MAGIC {
		return ""
	}
	return textOf(os.DirFS("/"), file)
}
