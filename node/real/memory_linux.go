package real

import (
	"io/fs"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// memoryMax returns how many bytes of memory this process may use: all of the machine's, or what a container or a
// service manager allows. It is 0 if that is not known.
func memoryMax() int64 {
	var info unix.Sysinfo_t
	if err := unix.Sysinfo(&info); err != nil {
		return 0
	}
	return memoryWithin(int64(info.Totalram)*int64(info.Unit), os.DirFS("/"))
}

// memoryWithin returns the least of most and the limits of this process's container and control groups. root is the
// machine's file system.
func memoryWithin(most int64, root fs.FS) int64 {
	lowerTo := func(number string, unit int64) {
		if limit, err := strconv.ParseInt(number, 10, 64); err == nil && limit > 0 && limit <= most/unit { // or "max"
			most = limit * unit
		}
	}
	// LXC sets its limit on a group that the container cannot see, and shows it only here.
	lowerTo(valueOf(textOf(root, "/proc/meminfo"), "MemTotal:"), 1<<10)

	versions := []controlGroups{
		{fsType: "cgroup", controller: "memory", usualMount: "/sys/fs/cgroup/memory",
			limits: []string{"memory.limit_in_bytes"}},
		// Above memory.high the kernel does not kill a process, but slows it down until it is useless.
		{fsType: "cgroup2", usualMount: "/sys/fs/cgroup", limits: []string{"memory.max", "memory.high"}},
	}
	for _, groups := range versions {
		mount, own := groups.locate(root)
		for ; ; own = path.Dir(own) {
			for _, file := range groups.limits {
				lowerTo(textOf(root, path.Join(mount, own, file)), 1)
			}
			// Version 1 also shows the limit of the groups above the mount, such as that of an ECS task.
			lowerTo(valueOf(textOf(root, path.Join(mount, own, "memory.stat")), "hierarchical_memory_limit"), 1)
			if own == "/" {
				break
			}
		}
	}
	return most
}

// controlGroups says where one version of control groups keeps the limits of memory; see cgroups(7).
type controlGroups struct {
	fsType, controller, usualMount string
	limits                         []string // files that contain a number of bytes
}

// locate returns where the groups are mounted, and the group of this process below that folder.
func (g controlGroups) locate(root fs.FS) (mount, own string) {
	hasController := func(list string) bool { return slices.Contains(strings.Split(list, ","), g.controller) }
	for line := range strings.SplitSeq(textOf(root, "/proc/self/cgroup"), "\n") { // ID:CONTROLLERS:GROUP
		if fields := strings.SplitN(line, ":", 3); len(fields) == 3 && hasController(fields[1]) {
			own = fields[2]
		}
	}
	for line := range strings.Lines(textOf(root, "/proc/self/mountinfo")) {
		before, after, _ := strings.Cut(line, " - ") // ID PARENT DEVICE ROOT MOUNT ... - TYPE SOURCE OPTIONS
		where, what := strings.Fields(before), strings.Fields(after)
		if len(where) < 5 || len(what) < 3 || what[0] != g.fsType || g.controller != "" && !hasController(what[2]) {
			continue
		}
		// A container may mount only its own group, and still see the whole name.
		if below, ok := strings.CutPrefix(own+"/", strings.TrimSuffix(where[3], "/")+"/"); ok {
			return where[4], path.Join("/", below)
		}
	}
	return g.usualMount, path.Join("/", own)
}

// valueOf returns the second word of the line that begins with the word key, or "".
func valueOf(text, key string) string {
	for line := range strings.Lines(text) {
		if words := strings.Fields(line); len(words) >= 2 && words[0] == key {
			return words[1]
		}
	}
	return ""
}

// textOf returns the text of a file, or "" if the file cannot be read: most machines lack some of these files.
func textOf(root fs.FS, file string) string {
	text, _ := fs.ReadFile(root, strings.TrimPrefix(file, "/"))
	return strings.TrimSpace(string(text))
}
