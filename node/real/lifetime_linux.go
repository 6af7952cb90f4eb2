package real

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"

	"chasqui/node"
)

// Lifetime implements node.VolatileDisk. It asks for the mount of the open directory, so links do not mislead it.
func (d *disk) Lifetime() (node.Lifetime, error) {
	folder, err := d.openOnly(".")
	if err != nil {
		return node.Persistent, err
	}
	defer folder.Close()
	var info []byte
	err = onDescriptor(folder, func(fd int) (err error) {
		info, err = os.ReadFile(fmt.Sprint("/proc/self/fdinfo/", fd))
		return err
	})
	if err != nil {
		return node.Persistent, err
	}
	return lifetimeOfMount(valueOf(string(info), "mnt_id:"), os.DirFS("/"))
}

// lifetimeOfMount classifies the mount with an ID. root is the machine's file system.
func lifetimeOfMount(id string, root fs.FS) (node.Lifetime, error) {
	for line := range strings.Lines(textOf(root, "/proc/self/mountinfo")) {
		before, after, _ := strings.Cut(line, " - ") // ID PARENT DEVICE ROOT MOUNT ... - TYPE SOURCE OPTIONS
		where, what := strings.Fields(before), strings.Fields(after)
		if len(where) >= 5 && len(what) >= 2 && where[0] == id {
			m := mount{directory: where[3], point: where[4], fsType: what[0], source: what[1]}
			return m.lifetime(isApplicationContainer(root)), nil
		}
	}
	return node.Persistent, fmt.Errorf("/proc/self/mountinfo lacks the mount %q", id)
}

// mount says that a directory of a file system appears at a mount point.
type mount struct{ directory, point, fsType, source string }

func (m mount) lifetime(inContainer bool) node.Lifetime {
	hasType := func(types ...string) bool { return slices.Contains(types, m.fsType) }
	isRAMDisk := strings.HasPrefix(m.source, "/dev/zram") || strings.HasPrefix(m.source, "/dev/ram")
	switch {
	case hasType("tmpfs", "ramfs", "devtmpfs", "rootfs") || isRAMDisk:
		return node.UntilReboot
	case strings.Contains(m.directory, "/kubernetes.io~empty-dir/"):
		return node.UntilPodRemoval
	case m.isAnonymousVolume():
		return node.UntilContainerRemoval
	case m.point != "/": // a volume
		return node.Persistent
	case hasType("overlay", "fuse.fuse-overlayfs", "aufs"), inContainer && hasType("btrfs", "zfs"):
		return node.UntilContainerRemoval
	}
	return node.Persistent
}

// isAnonymousVolume reports whether a container engine has made the volume for a VOLUME of the image, because nothing
// was mounted there. Such a volume has a random name, and the next container gets another one.
func (m mount) isAnonymousVolume() bool {
	const randomNameLength = 64
	parent, name := path.Split(strings.TrimSuffix(m.directory, "/_data"))
	isRandom := len(name) == randomNameLength && strings.Trim(name, "0123456789abcdef") == ""
	return isRandom && path.Base(parent) == "volumes"
}

// isApplicationContainer reports whether Docker or Podman runs this process.
func isApplicationContainer(root fs.FS) bool {
	return slices.ContainsFunc([]string{".dockerenv", "run/.containerenv"}, func(marker string) bool {
		_, err := fs.Stat(root, marker)
		return err == nil
	})
}
