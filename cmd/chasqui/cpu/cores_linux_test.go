package cpu

import (
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// A thread that may use one core stands for a container whose limit changes.
func TestALimitOfCoresCanChange(t *testing.T) {
	most := coresLimit()
	if most < 2 {
		t.Skip("the machine has one core")
	}
	defer runtime.SetDefaultGOMAXPROCS()
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	var all, one unix.CPUSet
	require.NoError(t, unix.SchedGetaffinity(0, &all))
	for core := 0; one.Count() == 0; core++ {
		if all.IsSet(core) {
			one.Set(core)
		}
	}
	require.NoError(t, unix.SchedSetaffinity(0, &one))
	limited := coresLimit()
	require.NoError(t, unix.SchedSetaffinity(0, &all))
	require.Equal(t, 1, limited)
	require.Equal(t, most, coresLimit())
}
