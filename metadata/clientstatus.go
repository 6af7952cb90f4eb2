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

// Status asks every metadata host, and the managers of all other cells, and combines the answers. A metadata host that
// does not answer before ctx ends, or within attemptTimeout, is in the result as not reachable. If none answers, the
// error is ErrUnavailable.
func (c *Client) Status(ctx context.Context) (*Status, error) {
	status, err := c.ownStatus(ctx)
	if err != nil || len(status.Cells) == 0 {
		return status, err
	}
	for i := range status.Cells {
		if cell := &status.Cells[i]; cell.State == catalog.CellRemoved {
			cell.Managers = nil // they were switched off
		}
	}
	answers := make([]*Status, len(status.Cells))
	c.host.Tasks.Each("status of a cell", len(status.Cells), func(i int) {
		if cell := &status.Cells[i]; len(cell.Managers) > 0 {
			answers[i], _ = c.Managers(&cell.Cell).ownStatus(ctx) // the metadata hosts say whether the cell is silent
		}
	})
	for i, its := range answers {
		if its == nil {
			continue
		}
		status.Cells[i].Members = its.Members
		status.Backends = append(status.Backends, its.Backends...)
		status.Slots = append(status.Slots, its.Slots...)
		status.Placement = append(status.Placement, its.Placement...)
		status.Problems = append(status.Problems, its.Problems...)
	}
	slices.SortStableFunc(status.Backends, func(a, b BackendStatus) int { return strings.Compare(a.Host.ID, b.Host.ID) })
	return status, nil
}

// ownStatus asks the hosts of this client alone.
func (c *Client) ownStatus(ctx context.Context) (*Status, error) {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	addresses := c.hosts()
	if len(addresses) == 0 {
		return nil, fmt.Errorf("get status: %w: no metadata host is known", ErrUnavailable)
	}
	answers := make([]*Status, len(addresses))
	failures := make([]error, len(addresses))
	c.host.Tasks.Each("metadata status", len(addresses), func(i int) {
		answers[i], failures[i] = c.statusOf(ctx, addresses[i])
	})
	return mergeStatus(addresses, answers, failures)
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

// mergeStatus combines the hosts' answers. It takes the description of the backend from the leader, or, without its
// answer, from the host that has applied the most. Each host's answer describes itself.
func mergeStatus(addresses []string, answers []*Status, failures []error) (*Status, error) {
	var best *Status
	members := make([]MemberStatus, len(answers))
	for i, answer := range answers {
		if failures[i] != nil {
			members[i] = MemberStatus{Address: addresses[i], Error: rpc.Reason(failures[i])}
			continue
		}
		members[i] = answer.Members[0]
		members[i].Address = addresses[i]
		if best == nil || knowsMore(&answer.Members[0], &best.Members[0]) {
			best = answer
		}
	}
	if best == nil {
		at := slices.IndexFunc(failures, func(err error) bool { return errors.Is(err, rpc.ErrTooOld) })
		return nil, fmt.Errorf("get status: %w: %w", ErrUnavailable, failures[max(0, at)])
	}
	merged := *best
	merged.Members = members
	for i, answer := range answers {
		if failures[i] != nil || answer == best {
			continue
		}
		for _, p := range answer.Problems {
			if p.Code == health.LinkBroken || p.Code == health.FilesLost { // only that host knows
				merged.Problems = append(merged.Problems, p)
			}
		}
		merged.addCutOffBackends(answer, best.Members[0].ID)
	}
	return &merged, nil
}

// addCutOffBackends takes from another answer the backend hosts whose heartbeats do not reach the metadata host
// describer, because the link between the two is broken.
func (s *Status) addCutOffBackends(other *Status, describer string) {
	for i := range other.Backends {
		heard := &other.Backends[i]
		id := heard.Host.ID
		isCut := func(p health.Problem) bool { return p.Link() == health.Link{From: id, To: describer} }
		at := slices.IndexFunc(s.Backends, func(b BackendStatus) bool { return b.Host.ID == id })
		if at < 0 || !heard.Alive || !slices.ContainsFunc(heard.Problems, isCut) {
			continue
		}
		s.Backends[at] = *heard
		onHost := func(r ReplicaStatus) bool { return r.HostID == id }
		for j := range min(len(s.Slots), len(other.Slots)) {
			own, its := &s.Slots[j], &other.Slots[j]
			to, from := slices.IndexFunc(own.Replicas, onHost), slices.IndexFunc(its.Replicas, onHost)
			if own.Slot == its.Slot && to >= 0 && from >= 0 {
				own.Replicas[to] = its.Replicas[from]
			}
		}
	}
}

func knowsMore(a, b *MemberStatus) bool {
	if aLeads, bLeads := a.Group.Role == replicas.RoleLeader, b.Group.Role == replicas.RoleLeader; aLeads != bLeads {
		return aLeads
	}
	return a.Group.AppliedIndex > b.Group.AppliedIndex
}
