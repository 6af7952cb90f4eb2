package balancer

import (
	"sync/atomic"

	"chasqui/node/metrics"
)

// numbers count what a balancer does.
type numbers struct {
	vipChanges  atomic.Uint64
	connections metrics.By[atomic.Uint64]
}

// What becomes of a client's connection.
const (
	connected   = "connected"
	refused     = "refused"     // there was no place for it
	unconnected = "unconnected" // no frontend could be reached, or the client was not let in
)

// Metrics adds the balancer's numbers to a page.
func (b *Balancer) Metrics(page *metrics.Page) {
	healthy, connections := b.Counts()
	for _, v := range b.all() {
		page.AddBool("chasqui_vip_held", v.state().Holding, v.address)
	}
	page.Add("chasqui_vip_changes_total", float64(b.counters.vipChanges.Load()))
	page.Add("chasqui_frontends", float64(healthy), "healthy")
	page.Add("chasqui_frontends", float64(b.FrontendCount()-healthy), "unhealthy")
	page.Add("chasqui_connections", float64(connections))
	page.AddCounters("chasqui_connections_total", &b.counters.connections)
}
