package real

import (
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
)

func TestAContainerLimitsTheMemory(t *testing.T) {
	require.Positive(t, memoryMax())
	file := func(text string) *fstest.MapFile { return &fstest.MapFile{Data: []byte(text + "\n")} }
	for name, test := range map[string]struct {
		files fstest.MapFS
		want  int64
	}{
		"no limit":       {fstest.MapFS{"proc/self/cgroup": file("0::/"), "sys/fs/cgroup/memory.max": file("max")}, 1000},
		"of a container": {fstest.MapFS{"proc/self/cgroup": file("0::/"), "sys/fs/cgroup/memory.max": file("300")}, 300},
		"of a unit": {fstest.MapFS{"proc/self/cgroup": file("0::/a.slice/b.service"),
			"sys/fs/cgroup/a.slice/b.service/memory.max": file("400")}, 400},
		"of what it is in": {fstest.MapFS{"proc/self/cgroup": file("0::/a.slice/b.service"),
			"sys/fs/cgroup/a.slice/memory.max": file("500")}, 500},
		"of version 1":       {fstest.MapFS{"sys/fs/cgroup/memory/memory.limit_in_bytes": file("600")}, 600},
		"more than there is": {fstest.MapFS{"sys/fs/cgroup/memory/memory.limit_in_bytes": file("9223372036854771712")}, 1000},
		"of a unit in version 1": {fstest.MapFS{"proc/self/cgroup": file("5:cpu:/c\n4:memory:/a.slice/b.service\n0::/"),
			"sys/fs/cgroup/memory/c/memory.limit_in_bytes":                 file("100"),
			"sys/fs/cgroup/memory/a.slice/b.service/memory.limit_in_bytes": file("400")}, 400},
		"of a slice in version 1": {fstest.MapFS{"proc/self/cgroup": file("4:memory:/a.slice/b:c"),
			"sys/fs/cgroup/memory/a.slice/memory.limit_in_bytes": file("500")}, 500},
		"of a unit in a container, mounted elsewhere": {fstest.MapFS{
			"proc/self/cgroup": file("4:cpu,memory:/docker/1/b.service"),
			"proc/self/mountinfo": file("8 7 0:5 / /cg/pids rw - cgroup cgroup rw,pids\n" +
				"9 7 0:6 /docker/1 /cg/both rw shared:3 - cgroup cgroup rw,cpu,memory"),
			"cg/both/b.service/memory.limit_in_bytes": file("200")}, 200},
		"of version 2, with more lines": {fstest.MapFS{"proc/self/cgroup": file("0::/a\n1:name=systemd:/"),
			"sys/fs/cgroup/a/memory.max": file("300")}, 300},
		"MemoryHigh of a unit": {fstest.MapFS{"proc/self/cgroup": file("0::/a.slice/b.service"),
			"sys/fs/cgroup/a.slice/b.service/memory.max":  file("400"),
			"sys/fs/cgroup/a.slice/b.service/memory.high": file("350")}, 350},
		"MemoryHigh of a slice": {fstest.MapFS{"proc/self/cgroup": file("0::/a.slice/b.service"),
			"sys/fs/cgroup/a.slice/b.service/memory.high": file("max"),
			"sys/fs/cgroup/a.slice/memory.high":           file("250")}, 250},
		"of an ECS task": {fstest.MapFS{"sys/fs/cgroup/memory/memory.limit_in_bytes": file("9223372036854771712"),
			"sys/fs/cgroup/memory/memory.stat": file("hierarchical_memory_limit 700\nhierarchical_memsw_limit 9")}, 700},
	} {
		require.Equal(t, test.want, memoryWithin(1000, test.files), name)
	}
	lxc := fstest.MapFS{"proc/meminfo": file("MemTotal:         204800 kB\nMemFree:          1024 kB")}
	require.EqualValues(t, 200<<20, memoryWithin(1<<30, lxc))
	require.EqualValues(t, 100<<20, memoryWithin(100<<20, lxc))
}
