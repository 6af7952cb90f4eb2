//go:build unix

package status_test

import (
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/drill"
)

func deliveriesKept(d *drill.Drill) {
	d.Dev("")
	d.Run("queue create q -a MaximumMessageSize=1024")
	d.Run("topic create news")
	d.Run("topic subscribe news q --raw")
	large := strings.Repeat("x", 2000)
	d.Run("topic publish news " + large)
	d.Appears()
	d.Restart("dev", "")
	d.AwaitCommand("queue show steady")
	d.Appears()
	d.Says("queue q responded: .*1024 bytes")
	require.Contains(d, d.Follow("msg trace", "news xxx"), "failed and kept")

	d.Run("queue set q MaximumMessageSize=4096")
	d.Follow(`msg replay \S+`, "--yes")
	require.Contains(d, d.Run("msg receive q --wait 20s --delete"), large[:50])
	d.Ends()
}

func deadLetterQueueMissing(flags string) func(*drill.Drill) {
	return func(d *drill.Drill) {
		d.Dev("")
		d.Run("queue create q --dlq dead --max-receives 1 " + flags)
		d.Run("msg send q poison")
		d.Run("queue delete dead --yes")
		time.Sleep(10 * time.Second) // until no frontend has its record
		for range 3 {
			require.Contains(d, d.Run("msg receive q --wait 5s --visibility 0s"), "poison")
		}
		d.Appears()
		d.Follow("queue restore", "dead")
		d.Ends()
		d.Run("msg receive q --wait 5s")
		require.Contains(d, d.Run("msg receive dead --wait 20s"), "poison")
	}
}
