package experiments

import "time"

// distance checks the formula in docs/sizing.md: a send takes its local time, plus one round trip for each step that
// leaves a data center, plus a wait of at most a quarter of a round trip. The simulated clients open a new connection
// for one request in a hundred, so p99 may include a TCP handshake with the balancer.
var distance = Experiment{
	Name: "distance",
	setting: "Three data centers, A, B and C, are 5 ms apart, so a round trip takes 10 ms. Each has a replica, and the " +
		"leader is in A. There are frontends in A and B. Four producers each send 5 messages per second.",
	compare: "A, B and C are zones 1, 2 and 3. Compare the median send in the last column, when the clients have " +
		"reconnected.",
	// The clients connect again when the balancer has learned in which zones the frontends are.
	text: `distance 5ms
slots 1
queue orders VisibilityTimeout=2
send orders rate=20 producers=4
receive orders consumers=1 work=20ms
6s reset client-1 client-2`,
	// balancer-1 holds the virtual IP.
	sides: []side{
		{title: "clients and balancer in A", edit: adding("zone 1 client-1 client-2 balancer-1")},
		{title: "clients and balancer in B", edit: adding("zone 2 client-1 client-2 balancer-1")},
		{title: "clients in C, balancer in B", edit: adding("zone 3 client-1 client-2\nzone 2 balancer-1")},
	},
	figures: []figure{takes("median send", sends, reconnected, 0.5), takes("p95", sends, reconnected, 0.95),
		takes("p99", sends, reconnected, 0.99)},
	finding: "A send waits for one round trip to a second replica. Each other step that leaves a data center adds " +
		"another.",
	holds: func(f [][]float64) bool {
		const roundTripMs, localMedianMs, localTailMs = 10, 4, 6
		handshakeMs := []float64{0, 0, roundTripMs} // only the last side has a remote balancer
		for i, row := range f {
			networkMs := float64(i+1) * roundTripMs
			median, p95, p99 := row[0], row[1], row[2]
			if median < networkMs || median > networkMs+localMedianMs {
				return false
			}
			tailMaxMs := networkMs + roundTripMs/4.0 + localTailMs
			if p95 > tailMaxMs || p99 > tailMaxMs+handshakeMs[i] {
				return false
			}
		}
		return true
	},
}

// reconnected is when the clients of the choice "distance" use their new connections.
var reconnected = between(8*time.Second, 20*time.Second)
