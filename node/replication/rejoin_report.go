package replication

import (
	"context"
	"fmt"
	"time"

	"chasqui/node/health"
	"chasqui/node/rpc"
)

// A host that has the only copy of committed entries terminates (rejoin_guard.go), and "chasqui status" would then
// only show that it is down. So it first tells the other members, which report the loss. The method needs no level: an
// older binary rejects it, and the loss is then only in this host's log. In the notation of wire.go:
//
//	request:  number of the addressed replica(4) | caller's member name | from(8) | to(8)

// reportTimeout is how long a host delays its exit to report the loss.
const reportTimeout = 2 * time.Second

// reportLoss tells the other voters that they lack the committed entries between the indexes from and to.
func (r *Replica) reportLoss(from, to uint64) {
	host := r.groups.host
	ctx, cancel := context.WithTimeout(host.Tasks.Context(), reportTimeout)
	defer cancel()
	others := r.otherVoters()
	host.Tasks.Each("report a loss", len(others), func(i int) {
		request := encoder{}
		request.u32(others[i].NumberIn(r.cfg.GroupID))
		request.bytes([]byte(r.name))
		request.u64(from)
		request.u64(to)
		address, err := r.groups.address(&r.cfg, others[i].HostID())
		if err == nil {
			_, err = r.groups.client.Call(ctx, address, MethodReportLoss, request.b)
		}
		if err != nil {
			host.Log.Warn("a member could not be told of the lost entries", "group", r.cfg.Name, "replica", others[i],
				"error", err)
		}
	})
}

// handleLossReport turns the report of another member into a problem.
func (g *Groups) handleLossReport(call *rpc.Call) {
	d := &decoder{b: call.Body()}
	number := d.u32()
	caller := MemberName(d.bytes())
	from := d.u64()
	to := d.u64()
	r, err := g.admitMember(call, d, number, string(caller))
	if err != nil {
		call.Fail(err)
		return
	}
	g.host.Log.Error("a group has lost acknowledged writes, and another host has the only copy", "group", r.cfg.Name,
		"replica", caller.HostID(), "from", from, "to", to)
	text := fmt.Sprintf("the cluster has lost acknowledged writes, because it continued from an old copy of a "+
		"machine's data, such as a VM snapshot. Other Raft groups may be affected too. Only %s still has the writes, "+
		"and it exited at %s to keep them", caller.HostID(), g.host.Clock.Now().UTC().Format(time.RFC3339))
	g.host.Problems.Note(health.WritesLost, r.cfg.Name, text)
	call.Reply(nil)
}
