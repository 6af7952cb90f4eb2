package choices

import (
	"fmt"
	"time"

	"chasqui/sim/scenario"
)

// distance checks the formula in docs/sizing.md: a send takes its local time, plus one round trip for each step that
// leaves a data center, plus a wait of at most a quarter of a round trip.
var distance = Choice{
	Name: "distance",
	Setting: "Three data centers, A, B and C, are 5 ms apart, so a round trip takes 10 ms. Each has a replica, and the " +
		"leader is in A. There are frontends in A and B. Four producers each send 5 messages per second.",
	// The clients connect again when the balancer has learned in which zones the frontends are.
	faults: "distance 5ms\nslots 1\n6s reset client-1 client-2",
	load:   func(s *scenario.Scenario) { steady(4, 5).only(s, orders) },
	sides: []side{
		{title: "clients and balancer in A", change: placed(0, 0)},
		{title: "clients and balancer in B", change: placed(1, 1)},
		{title: "clients in C, balancer in B", change: placed(2, 1)},
	},
	figures: []figure{takes("median send", sends, reconnected, 0.5), takes("p99", sends, reconnected, 0.99)},
	Finding: "A send waits for one round trip to a second replica. Each other step that leaves a data center adds " +
		"another.",
	holds: func(f [][]float64) bool {
		const roundTripMs, localMedianMs, localTailMs = 10, 4, 6
		for i, row := range f {
			networkMs := float64(i+1) * roundTripMs
			median, tail := row[0], row[1]
			if median < networkMs || median > networkMs+localMedianMs || tail > networkMs+roundTripMs/4.0+localTailMs {
				return false
			}
		}
		return true
	},
}

// reconnected is when the clients of the choice "distance" use their new connections.
var reconnected = between(8*time.Second, 20*time.Second)

// placed puts the clients and the balancer that holds the virtual IP into zones, which count from 0.
func placed(clientZone, balancerZone int) func(*scenario.Scenario) {
	return func(s *scenario.Scenario) {
		s.Topology.Placed = fmt.Sprintf("client-1=%d client-2=%d balancer-1=%d", clientZone, clientZone, balancerZone)
	}
}
