//go:build unix

package main

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// subscriberDeleted deletes a subscribed queue by mistake, and follows the advice.
func subscriberDeleted(name, queueFlags, topicFlags, publishFlags string) func(*drill) {
	return func(d *drill) {
		d.dev("")
		d.run("topic create " + name + " " + topicFlags)
		d.run("queue create " + name + " " + queueFlags)
		d.run("topic subscribe " + name + " " + name + " --raw")
		publish := func(body string) { d.run("topic publish " + name + " " + body + " " + publishFlags) }
		publish("first")
		time.Sleep(drillStep)
		d.run("queue delete " + name)
		publish("second")
		time.Sleep(drillStep)
		d.restart("dev", "")
		d.awaitCommand("queue show steady")
		require.Contains(d, d.said("msg send "+name+" direct "+publishFlags), "does not exist")
		publish("third")
		d.appears()
		d.follow(`queue restore \S+`, "")
		publish("fourth")
		time.Sleep(drillStep)
		require.Regexp(d, `(?s)first.*second.*third.*fourth`, d.run("msg receive "+name+" -n 10 --delete"))
		d.ends()
	}
}

func TestANewQueueDoesNotGetWhatWasKeptForADeletedOne(t *testing.T) {
	runDrill(t, "", func(d *drill) {
		d.dev("")
		d.run("topic create t")
		d.run("queue create q")
		d.run("topic subscribe t q --raw")
		d.run("queue delete q")
		d.run("topic publish t kept")
		time.Sleep(2 * time.Minute) // longer than the cooldown of the name
		d.run("queue create q")
		d.run("topic publish t later")
		received := d.run("msg receive q -n 10 --delete")
		require.Contains(d, received, "later")
		require.NotContains(d, received, "kept")
	})
}

func TestADeletedQueueWithoutSpaceStopsNoPublisher(t *testing.T) {
	runDrill(t, "topic-lost", func(d *drill) {
		const plenty, low = 1 << 40, 64 << 20
		d.free.Store(plenty)
		d.dev("")
		d.run("topic create t")
		d.run("queue create gone")
		d.run("topic subscribe t gone --raw")
		d.run("queue delete gone")
		d.run("topic publish t kept")
		d.free.Store(low)
		time.Sleep(time.Minute)
		d.run("topic publish t lost")
		d.appears()
		d.says("reached the limit of what it keeps")
		d.ended = true // a loss is shown for a day

		d.run("queue create live")
		d.run("topic subscribe t live --raw")
		d.run("topic publish t later")
		require.Contains(d, d.run("msg receive live --delete"), "later")
		d.run("queue restore gone")
		received := d.run("msg receive gone -n 10 --delete")
		require.Contains(d, received, "kept")
		require.NotContains(d, received, "lost")
	})
}
