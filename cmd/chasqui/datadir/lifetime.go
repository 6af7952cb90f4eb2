package datadir

import (
	"chasqui/node"
	"chasqui/node/health"
)

// reportLifetime reports a problem if an ordinary event, such as a reboot, deletes the host's data directory.
func reportLifetime(host node.Host, id string) {
	disk, ok := host.Disk.(node.VolatileDisk)
	if !ok {
		return
	}
	lifetime, err := disk.Lifetime()
	if err != nil {
		host.Log.Warn("cannot tell whether the data directory is on a persistent disk", "error", err)
		return
	}
	var where string
	switch lifetime {
	case node.Persistent:
		return
	case node.UntilReboot:
		where = "in memory (tmpfs, ramfs or a RAM disk), so a reboot"
	case node.UntilContainerRemoval:
		where = "in the container's writable layer or in an anonymous volume, so replacing the container"
	case node.UntilPodRemoval:
		where = "in an emptyDir volume, so replacing the pod"
	}
	text := "the data directory is " + where + " loses its messages and keys"
	host.Log.Warn(text)
	host.Problems.Set(health.DataVolatile, id, text)
}
