package cluster

import (
	"encoding/json"
	"strings"
	"time"

	"chasqui/sim/scenario"
)

// SlotStatus is what the status says of replicas.
type SlotStatus struct {
	Placement []string
	Slots     []PlacedSlot
}

// PlacedSlot is one slot in the status.
type PlacedSlot struct {
	Slot     int
	Moving   bool
	Replicas []struct{ ID string }
}

// PlacedTime is how long all replicas may take to find their places. Each takes some twelve seconds, and two at a time
// move to a host.
const PlacedTime = 3 * time.Minute

// Hosts returns the hosts of the slot's replicas.
func (s *PlacedSlot) Hosts() (ids []string) {
	for _, replica := range s.Replicas {
		ids = append(ids, replica.ID)
	}
	return ids
}

// CanSpread reports whether some hosts can hold the replicas of a slot without a majority in one zone.
func CanSpread(hosts []scenario.Host, replicas int) bool {
	inZone, room := map[int]int{}, 0
	for _, h := range hosts {
		if inZone[h.Zone]++; inZone[h.Zone] <= replicas/2 {
			room++
		}
	}
	return room >= replicas
}

// ReadPlacement reads the output of the status, which may have lines before the JSON. It reports whether there was a
// status.
func ReadPlacement(said string) (status SlotStatus, ok bool) {
	at := strings.Index(said, "{\n")
	ok = at >= 0 && json.NewDecoder(strings.NewReader(said[at:])).Decode(&status) == nil && len(status.Slots) > 0
	return status, ok
}

// Finding is one problem in the status.
type Finding struct{ Code, Severity, Subject, Text string }
