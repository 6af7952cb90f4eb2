package disk_test

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/node/virtual/abi"
	"chasqui/sim/disk"
)

func TestHostsShareOnlyTheMountedDirectory(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	shared, err := disk.NewShared(random, "mnt")
	require.NoError(t, err)
	var changes []string
	note := func(_ abi.DiskOp, name string) { changes = append(changes, name) }
	own := disk.New(random, disk.DefaultConfig())
	first, second := shared.MountOn(own, note), shared.MountOn(disk.New(random, disk.DefaultConfig()), note)
	for _, name := range []string{"mnt/file", "mnt-file"} {
		handle, _ := first.Do(abi.DiskCreate, 0, 0, name, nil)
		first.Do(abi.DiskWrite, uint32(handle), 0, "", []byte(name))
	}
	own.Crash(random, disk.EverythingUnsyncedLost)
	require.Equal(t, []string{"mnt/file", "mnt/file"}, changes)

	handle, _ := second.Do(abi.DiskOpen, 0, 0, "mnt/file", nil)
	missing, _ := second.Do(abi.DiskOpen, 0, 0, "mnt-file", nil)
	require.EqualValues(t, -int64(abi.NotExist), missing)

	require.NoError(t, shared.Empty())
	require.Len(t, shared.Files(), 1)
	content := make([]byte, len("mnt/file"))
	second.Do(abi.DiskRead, uint32(handle), 0, "", content)
	require.Equal(t, "mnt/file", string(content))
}
