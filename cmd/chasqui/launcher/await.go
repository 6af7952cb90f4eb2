package launcher

import (
	"context"
	"slices"
	"time"

	"chasqui/frontend/balancer"
	"chasqui/frontend/proxyheader"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/localcluster"
	"chasqui/node/rpc"
)

const (
	// probePause and probeTimeout are for the health checks while a system starts.
	probePause   = 20 * time.Millisecond
	probeTimeout = time.Second
	// hintAfter is how long a system may take to start before the user is told where to look.
	hintAfter = 15 * time.Second
)

// Await returns true once ready does, false if ctx ends first.
func Await(ctx context.Context, host node.Host, ready func() bool) bool {
	for !ready() {
		if node.Wait(ctx, host.Clock, probePause) != nil {
			return false
		}
	}
	return true
}

// awaitSlots returns true once the metadata hosts know a leader for every slot of all cells, false if ctx ends first.
func awaitSlots(ctx context.Context, host node.Host, file *localcluster.File) bool {
	client := rpc.NewClient(host, rpc.DefaultConfig())
	defer client.Close()
	service := metadata.NewClient(host, client, metadata.At(file.Addresses(localcluster.Metadata)...))
	return Await(ctx, host, func() bool {
		ctx, cancel := context.WithTimeout(ctx, probeTimeout)
		defer cancel()
		topology, err := service.Topology(ctx)
		return err == nil && allServe(topology, file.CellCount())
	})
}

// allServe reports whether a number of cells can take queues. A topology has no slots of a cell that is not founded.
func allServe(topology *metadata.Topology, cells int) bool {
	isNew := func(cell metadata.CellView) bool { return !cell.Bootstrapped && cell.State != catalog.CellRemoved }
	isLeaderless := func(slot metadata.SlotAssignment) bool { return slot.Leader == "" }
	return max(1, len(topology.Cells)) == cells && !slices.ContainsFunc(topology.Cells, isNew) &&
		len(topology.Slots) > 0 && !slices.ContainsFunc(topology.Slots, isLeaderless)
}

// AwaitEndpoint returns true once a health check of address succeeds (balancer.Probe), false if ctx ends first. logs is
// where a user should look if it takes long.
func AwaitEndpoint(ctx context.Context, host node.Host, address string, encrypted bool, trusted proxyheader.Trusted,
	logs string) bool {
	started, hinted := host.Clock.Now(), false
	return Await(ctx, host, func() bool {
		ctx, cancel := context.WithTimeout(ctx, probeTimeout)
		defer cancel()
		err := balancer.Probe(ctx, host.Network, address, encrypted, trusted)
		if err != nil && !hinted && node.Since(host.Clock, started) > hintAfter {
			hinted = true
			host.Log.Warn("the endpoint does not respond yet; see the logs", "logs", logs, "error", err)
		}
		return err == nil
	})
}
