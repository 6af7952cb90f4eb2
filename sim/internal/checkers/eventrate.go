package checkers

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"time"

	"chasqui/sim/internal/cluster"
	"chasqui/sim/internal/harness"
	"chasqui/sim/outcome"
	"chasqui/sim/scenario"
	"chasqui/sim/world"
)

const (
	// eventsMax bounds what happens in the world (packets, disk operations, outputs, boots) in one interval. In a hundred
	// sound seeds no second had more than some 7,000, and programs that try again without a pause make many times that. So
	// do consumers that empty a backlog, and there may be eventsPerDone more for each thing that clients get done.
	eventsMax     = 25_000
	eventsPerDone = 50
	// eventsPerSegment is what it takes to copy a segment to a new replica: a call, a read and two writes.
	eventsPerSegment = 10
	trafficTime      = time.Second
)

// EventRate reports a storm of events, such as a busy loop.
type EventRate struct {
	harness.Base
	reported bool
	segments int // that hosts have stored in this second
}

// Attach counts the segments that hosts store. A process that stores a segment again makes no progress.
func (c *EventRate) Attach() {
	c.Cluster.Hooks.Taps = append(c.Cluster.Hooks.Taps, func(m *cluster.Member) cluster.Tap {
		storedBy := map[string]uint64{}
		return func(from *world.Host, p []byte) {
			if id, ok := segmentNamedBy(p); ok && from == nil && storedBy[id] != m.Host.Incarnation() {
				storedBy[id] = m.Host.Incarnation()
				c.segments++
			}
		}
	})
}

// segmentNamedBy recognizes the write of a table entry (backend/segmentstore/file.go), and returns its segment.
func segmentNamedBy(write []byte) (id string, ok bool) {
	const idBytes, checksumAt = 32, 44
	if len(write) != checksumAt+crc32.Size {
		return "", false
	}
	sum := crc32.Checksum(write[:checksumAt], crc32.MakeTable(crc32.Castagnoli))
	return string(write[:idBytes]), sum == binary.LittleEndian.Uint32(write[checksumAt:])
}

// Watch counts the events of each second.
func (c *EventRate) Watch() {
	// A host that starts reads and applies each entry of its logs, so these events grow with the length of the run.
	events := func() uint64 { return c.World.Trace().Count() - c.World.StartupReads() - c.Cluster.AppliedLines }
	last, before, calls := events(), c.Recorder.Done(), uint64(0)
	deletedBefore := c.deleted()
	var look func()
	look = func() {
		now := events()
		done, deleted := c.Recorder.Done(), c.deleted()
		most := uint64(eventsMax*max(1, c.Scenario.Topology.Cells) + eventsPerDone*max(done-before, deleted-deletedBefore))
		most, c.segments = most+uint64(eventsPerSegment*c.segments), 0
		c.Checked[outcome.RuleStorm]++
		if now-last > most && !c.reported {
			c.reported = true // one report for each run
			c.Violate(outcome.RuleStorm, fmt.Sprintf("%d events in the second before %v; the limit is %d", now-last,
				c.World.Now(), most))
		}
		last, before, deletedBefore = now, done, deleted
		all := uint64(0)
		for _, m := range c.Cluster.Members {
			if m.Spec.Role == scenario.RoleFrontend {
				all += m.Host.Calls()
			}
		}
		c.Result.Calls, calls = append(c.Result.Calls, all-calls), all
		c.World.After(trafficTime, look)
	}
	c.World.After(trafficTime, look)
}

// deleted counts the deletes of all clients. The history lacks those of episodes, such as the drain of a flood.
func (c *EventRate) deleted() int {
	if c.Clients == nil {
		return 0
	}
	return c.Clients.Requests("DeleteMessage").Succeeded
}
