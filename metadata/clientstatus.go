package metadata

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"chasqui/metadata/catalog"
	"chasqui/node/health"
	"chasqui/node/msgpack"
	"chasqui/node/replicas"
	"chasqui/node/rpc"
)

// This file collects the Status of the cluster. Every metadata host receives the heartbeats of all backend hosts, and
// has its own view. The client asks all of them and merges the views, so that it gets a result even if there is no
// leader, or the network is partitioned.
//
// A large installation has further cells: groups of backend hosts whose heartbeats go to that cell's own managers. The
// client asks these managers in the same way.

// Status asks every metadata host, and the managers of all further cells, and merges their responses. A metadata host
// that does not respond within attemptTimeout, or before ctx ends, is marked as unreachable in the result. If none
// responds, the error is ErrUnavailable.
func (c *Client) Status(ctx context.Context) (*Status, error) {
	status, err := c.cellStatus(ctx)
	if err != nil || len(status.Cells) == 0 {
		return status, err
	}
	for i := range status.Cells {
		if cell := &status.Cells[i]; cell.State == catalog.CellRemoved {
			cell.Managers = nil // the managers of a removed cell are switched off, so they are not asked
		}
	}

	responses := make([]*Status, len(status.Cells))
	c.host.Tasks.Each("status of a cell", len(status.Cells), func(i int) {
		if cell := &status.Cells[i]; len(cell.Managers) > 0 { // the first cell has none, and is in status already
			// An error is ignored, because the metadata hosts already report a cell that is unreachable.
			responses[i], _ = c.Managers(&cell.Cell).cellStatus(ctx)
		}
	})

	for i, ofCell := range responses {
		if ofCell == nil {
			continue
		}
		status.Cells[i].Members = ofCell.Members
		status.Backends = append(status.Backends, ofCell.Backends...)
		status.Slots = append(status.Slots, ofCell.Slots...)
		status.Placement = append(status.Placement, ofCell.Placement...)
		status.Problems = append(status.Problems, ofCell.Problems...)
	}
	slices.SortStableFunc(status.Backends, func(a, b BackendStatus) int { return strings.Compare(a.Host.ID, b.Host.ID) })
	return status, nil
}

// cellStatus returns the status of one cell. It asks only this client's own hosts: the metadata hosts, or the managers
// of a further cell.
func (c *Client) cellStatus(ctx context.Context) (*Status, error) {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	addresses := c.hosts()
	if len(addresses) == 0 {
		return nil, fmt.Errorf("get status: %w: no metadata host is known", ErrUnavailable)
	}
	responses := make([]*Status, len(addresses))
	failures := make([]error, len(addresses))
	c.host.Tasks.Each("metadata status", len(addresses), func(i int) {
		responses[i], failures[i] = c.statusOf(ctx, addresses[i])
	})
	return mergeStatus(addresses, responses, failures)
}

func (c *Client) statusOf(ctx context.Context, address string) (*Status, error) {
	body, err := c.caller.Call(ctx, address, MethodStatus, nil)
	if err != nil {
		return nil, err
	}
	status := new(Status)
	if err := msgpack.Decode(body, status); err != nil {
		return nil, fmt.Errorf("read the status: %w", rpc.Unreadable(c.caller, err))
	}
	if len(status.Members) != 1 {
		return nil, fmt.Errorf("read the status: it describes %d metadata hosts, 1 expected", len(status.Members))
	}
	return status, nil
}

// mergeStatus merges the responses of the hosts at addresses. For each host i, either responses[i] or failures[i] is
// set. In each response, Members[0] describes the responding host itself.
//
// The result is based on the best response. That is the leader's, if the leader has responded. Otherwise it is the
// response of the host that has applied the most log entries.
func mergeStatus(addresses []string, responses []*Status, failures []error) (*Status, error) {
	var best *Status
	members := make([]MemberStatus, len(responses))
	for i, response := range responses {
		if failures[i] != nil {
			members[i] = MemberStatus{Address: addresses[i], Error: rpc.Reason(failures[i])}
			continue
		}
		members[i] = response.Members[0]
		members[i].Address = addresses[i]
		if best == nil || isBetterInformed(&response.Members[0], &best.Members[0]) {
			best = response
		}
	}
	if best == nil {
		// If this binary is too old to read a response, that is the most useful error to report.
		cause := failures[0]
		if at := slices.IndexFunc(failures, func(err error) bool { return errors.Is(err, rpc.ErrTooOld) }); at >= 0 {
			cause = failures[at]
		}
		return nil, fmt.Errorf("get status: %w: %w", ErrUnavailable, cause)
	}

	merged := *best
	merged.Members = members
	for i, response := range responses {
		if failures[i] != nil || response == best {
			continue
		}
		for _, p := range response.Problems {
			if p.Code == health.LinkBroken || p.Code == health.FilesLost { // only the affected host knows these
				merged.Problems = append(merged.Problems, p)
			}
		}
		merged.addPartitionedBackends(response, best.Members[0].ID)
	}
	return &merged, nil
}

// addPartitionedBackends corrects the status s for broken network links. s comes from the metadata host with the ID
// viewer. If a backend host cannot reach viewer, s shows it as down although it is up.
//
// The parameter other is the status from another metadata host. It may show a live backend host that has reported a
// broken link to viewer. The entries for that backend host and for its replicas are then copied from other into s.
func (s *Status) addPartitionedBackends(other *Status, viewer string) {
	for i := range other.Backends {
		backend := &other.Backends[i]
		id := backend.Host.ID
		isLinkToViewer := func(p health.Problem) bool { return p.Details.Link == health.Link{From: id, To: viewer} }
		at := slices.IndexFunc(s.Backends, func(b BackendStatus) bool { return b.Host.ID == id })
		isPartitioned := backend.Alive && slices.ContainsFunc(backend.Problems, isLinkToViewer)
		if at < 0 || !isPartitioned {
			continue
		}
		s.Backends[at] = *backend
		s.copyReplicasOf(id, other)
	}
}

// copyReplicasOf replaces the entries of one host's replicas with those in the status other.
func (s *Status) copyReplicasOf(hostID string, other *Status) {
	onHost := func(r ReplicaStatus) bool { return r.HostID == hostID }
	for i := range min(len(s.Slots), len(other.Slots)) {
		slot := &s.Slots[i]
		otherSlot := &other.Slots[i]
		to := slices.IndexFunc(slot.Replicas, onHost)
		from := slices.IndexFunc(otherSlot.Replicas, onHost)
		if slot.Slot == otherSlot.Slot && to >= 0 && from >= 0 {
			slot.Replicas[to] = otherSlot.Replicas[from]
		}
	}
}

// isBetterInformed reports whether the metadata host a has a more recent view than b.
func isBetterInformed(a, b *MemberStatus) bool {
	aLeads := a.Group.Role == replicas.RoleLeader
	bLeads := b.Group.Role == replicas.RoleLeader
	if aLeads != bLeads {
		return aLeads
	}
	return a.Group.AppliedIndex > b.Group.AppliedIndex
}
