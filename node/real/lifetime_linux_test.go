package real

import (
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"chasqui/node"
)

func TestVolatileMountsAreRecognized(t *testing.T) {
	random := strings.Repeat("0f", 32)
	for _, c := range []struct {
		mount, marker string
		want          node.Lifetime
	}{
		{"/ / rw - ext4 /dev/sda1 rw", "", node.Persistent},
		{"/ / rw - btrfs /dev/sda1 rw", "", node.Persistent},
		{"/ /tmp rw shared:1 - tmpfs tmpfs rw", "", node.UntilReboot},
		{"/ /mnt rw - ramfs none rw", "", node.UntilReboot},
		{"/ /var/log rw - ext4 /dev/zram1 rw", "", node.UntilReboot},
		{"/ / rw - overlay overlay rw,upperdir=/u", "", node.UntilContainerRemoval},
		{"/ / rw - fuse.fuse-overlayfs fuse-overlayfs rw", "run/.containerenv", node.UntilContainerRemoval},
		{"/ / rw - zfs pool/docker/1f rw", ".dockerenv", node.UntilContainerRemoval},
		{"/docker/volumes/a/_data /data rw - zfs pool rw", ".dockerenv", node.Persistent},
		{"/docker/volumes/" + random + "/_data /data rw - ext4 /dev/sda1 rw", "", node.UntilContainerRemoval},
		{"/cri/containers/1/volumes/" + random + " /data rw - ext4 /dev/sda1 rw", "", node.UntilContainerRemoval},
		{"/pods/1/volumes/kubernetes.io~empty-dir/data /data rw - xfs /dev/sda1 rw", "", node.UntilPodRemoval},
	} {
		root := fstest.MapFS{"proc/self/mountinfo": {Data: []byte("70 1 0:4 / /run rw - tmpfs tmpfs rw\n7 1 0:5 " + c.mount)}}
		if c.marker != "" {
			root[c.marker] = &fstest.MapFile{}
		}
		got, err := lifetimeOfMount("7", root)
		require.NoError(t, err)
		require.Equal(t, c.want, got, c.mount)
	}
	_, err := lifetimeOfMount("7", fstest.MapFS{})
	require.Error(t, err, "what was not examined is not persistent")
}

func TestSharedMemoryLastsUntilTheReboot(t *testing.T) {
	d, err := openDisk("/dev/shm", false)
	if err != nil {
		t.Skip(err)
	}
	got, err := d.Lifetime()
	require.NoError(t, err)
	require.Equal(t, node.UntilReboot, got)
}
