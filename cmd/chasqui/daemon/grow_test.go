//go:build unix

package daemon_test

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/drill"
)

func TestDevGetsMoreSlots(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		d.Setenv("CHASQUI_ENDPOINT", drill.Endpoint)
		d.Setenv("CHASQUI_DATA", drill.DevData)
		s := d.StartDev("--slots 2")
		s.Create()
		s.Send("before")
		require.Contains(d, d.Transcript("cell grow cell-1 --slots 5"), "cell-1 has 5 slots")
		require.Contains(d, d.Transcript("queue create wide -a ChasquiPartitions=20"), "/wide")
		require.Contains(d, d.Transcript("msg send wide --lines << a b c d e f g h i j k l"), "sent 12 to wide")
		require.Contains(d, d.Transcript("cell ls"), "0 to 4")
		s.Stop()

		s = d.StartDev("--slots 2")
		require.Equal(d, []string{"before"}, s.Receive(1))
		require.Equal(d, 12+1, strings.Count(d.Transcript("msg receive wide -n 20 --wait 1s"), "\n"), "and a header")
		require.Contains(d, d.Transcript("cell grow cell-1 --slots 4"), "never gets fewer")
		s.Stop()
	})
}

// The numbers behind those of the first cell belong to the second one.
func TestCellsGetMoreSlotsWhileHostsDie(t *testing.T) {
	if !drill.LongBesideOthers(t) {
		return
	}
	t.Setenv(drill.ProgramVariable, "1")
	command := drill.UpOf(t, "--slots=2", "--cells=2")
	t.Setenv("CHASQUI_ENDPOINT", "http://"+command.Listen)
	t.Setenv("CHASQUI_DATA", command.Data)
	s := drill.StartSystem(t, command.Listen, command.RunUntil)
	s.Create()
	for _, cell := range []string{"cell-1", "cell-2"} {
		require.Contains(t, drill.RunCommand(t, "cell grow "+cell+" --slots 4 --wait 1ms"), "does not have all 4 slots yet")
		kill(t, command.Data, map[string]string{"cell-1": "backend-1", "cell-2": "manager-1"}[cell])
		s.Send(cell)
		require.Contains(t, drill.RunCommand(t, "cell grow "+cell+" --slots 4"), cell+" has 4 slots")
	}
	cells := drill.RunCommand(t, "cell ls")
	require.Contains(t, cells, "0 to 1, 4 to 5")
	require.Contains(t, cells, "2 to 3, 6 to 7")
	for _, queue := range []string{"a", "b", "c", "d", "e", "f", "g"} {
		require.Contains(t, drill.RunCommand(t, "queue create "+queue+" -a ChasquiPartitions=4"), "/"+queue)
		require.Contains(t, drill.RunCommand(t, "msg send "+queue+" --lines << 1 2 3 4"), "sent 4")
	}
	require.Eventually(t, func() bool { // the second cell reports each second
		r, _ := drill.RunStatus(t)
		used := 0
		for _, slot := range r.Slots {
			used += min(slot.Partitions, 1)
		}
		return used == 8
	}, drill.Patience, 100*time.Millisecond, "all slots have partitions")
	require.Contains(t, drill.RunCommand(t, "backup "+filepath.Join(t.TempDir(), "monday")), "30 messages and 8 queues")
	s.Stop()

	s = drill.StartSystem(t, command.Listen, command.RunUntil)
	require.ElementsMatch(t, []string{"cell-1", "cell-2"}, s.Receive(2))
	drill.RequireHealthy(t, command.Data)
	s.Stop()
}
