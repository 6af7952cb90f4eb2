package replication

import (
	"slices"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"chasqui/node/health"
	"chasqui/node/replicas"
)

// TestAFaultOfAStateMachineStopsOnlyItsGroup has an entry at which the program panics. Its hosts go on, also after a
// restart, and the next version of the program continues from the entry.
func TestAFaultOfAStateMachineStopsOnlyItsGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := layTestCluster(t, 3, testConfig())
		restart := func(fault string) {
			for _, h := range c.hosts {
				h.stop()
				h.fault = fault
				h.start()
			}
		}
		requireStopped := func() { // of three, the last one can no longer learn that the entry is committed
			var stopped []*testHost
			eventually(t, "two stop", func() bool {
				stopped = slices.DeleteFunc(slices.Clone(c.hosts), func(h *testHost) bool {
					return h.replica.Status().Role != replicas.RoleStopped
				})
				return len(stopped) >= 2
			})
			for _, h := range stopped {
				require.Regexp(
					t, `^entry \d+ of its log cannot be applied: index out of range$`, h.problem(health.GroupStopped),
				)
				_, err := h.propose("later")
				require.ErrorIs(t, err, ErrNotLeader)
				require.Error(t, h.replica.Snapshot(), "the state may have half of the entry")
			}
		}
		restart("b")
		_, err := c.leader(t).propose("a")
		require.NoError(t, err)
		_, err = c.leader(t).propose("b")
		require.ErrorIs(t, err, ErrUnknownOutcome)
		requireStopped()
		restart("b")
		requireStopped()
		restart("")
		_, err = c.leader(t).propose("c")
		require.NoError(t, err)
		c.requireEqualStates(t, []string{"a", "b", "c"})
	})
}
