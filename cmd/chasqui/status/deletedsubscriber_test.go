//go:build unix

package status_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/drill"
)

// subscriberDeleted deletes a subscribed queue by mistake, and follows the advice.
func subscriberDeleted(name, queueFlags, topicFlags, publishFlags string) func(*drill.Drill) {
	return func(d *drill.Drill) {
		d.Dev("")
		d.Run("topic create " + name + " " + topicFlags)
		d.Run("queue create " + name + " " + queueFlags)
		d.Run("topic subscribe " + name + " " + name + " --raw")
		publish := func(body string) { d.Run("topic publish " + name + " " + body + " " + publishFlags) }
		publish("first")
		time.Sleep(drill.Step)
		d.Run("queue delete " + name)
		publish("second")
		time.Sleep(drill.Step)
		d.Restart("dev", "")
		d.AwaitCommand("queue show steady")
		require.Contains(d, d.Said("msg send "+name+" direct "+publishFlags), "does not exist")
		publish("third")
		d.Appears()
		d.Follow(`queue restore \S+`, "")
		publish("fourth")
		time.Sleep(drill.Step)
		require.Regexp(d, `(?s)first.*second.*third.*fourth`, d.Run("msg receive "+name+" -n 10 --delete"))
		d.Ends()
	}
}

func TestANewQueueDoesNotGetWhatWasKeptForADeletedOne(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		d.Dev("")
		d.Run("topic create t")
		d.Run("queue create q")
		d.Run("topic subscribe t q --raw")
		d.Run("queue delete q")
		d.Run("topic publish t kept")
		time.Sleep(2 * time.Minute) // longer than the cooldown of the name
		d.Run("queue create q")
		d.Run("topic publish t later")
		received := d.Run("msg receive q -n 10 --delete")
		require.Contains(d, received, "later")
		require.NotContains(d, received, "kept")
	})
}

func TestADeletedQueueWithoutSpaceStopsNoPublisher(t *testing.T) {
	drill.Run(t, "topic-kept", func(d *drill.Drill) {
		const plenty, low = 1 << 40, 64 << 20
		d.Free.Store(plenty)
		d.Dev("")
		d.Run("topic create t")
		d.Run("queue create gone")
		d.Run("topic subscribe t gone --raw")
		d.Run("queue delete gone")
		d.Run("topic publish t kept")
		d.Free.Store(low)
		time.Sleep(time.Minute)
		d.Run("topic publish t rejected")
		d.Appears()
		d.Says("reached the limit of what it keeps")

		d.Run("queue create live")
		d.Run("topic subscribe t live --raw")
		d.Run("topic publish t later")
		require.Contains(d, d.Run("msg receive live --delete"), "later")
		d.Run("queue restore gone")
		received := d.Run("msg receive gone -n 10 --delete")
		require.Contains(d, received, "kept")
		require.NotContains(d, received, "rejected")

		d.Free.Store(plenty)
		d.Follow(`msg replay \S+`, "--yes")
		time.Sleep(drill.Step)
		require.Contains(d, d.Run("msg receive gone -n 10 --delete"), "rejected")
		d.Ends()
	})
}
