package metadata

import (
	"context"
	"errors"
	"fmt"
	"time"

	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/msgpack"
	"chasqui/node/rpc"
)

// MethodVIPs is the RPC method with which a balancer that reaches no metadata host asks another balancer for the list
// of virtual IPs. It carries nothing and answers a catalog.VIPs.
const MethodVIPs rpc.Method = 102

// vipsPause is the wait before a change of the virtual IPs is tried again, because a concurrent call changed them
// meanwhile.
const vipsPause = 100 * time.Millisecond

// ChangeVIPs replaces the list of virtual IPs by what change makes of it. change may be called several times and must
// not alter its argument. An error of it is returned. Other errors: ErrInvalidRequest, ErrUnavailable,
// ErrUnknownOutcome.
func (c *Client) ChangeVIPs(ctx context.Context, change func([]catalog.VIP) ([]catalog.VIP, error)) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	for {
		status, err := c.Status(ctx)
		if err != nil {
			return err
		}
		list, err := change(status.VIPs.List)
		if err != nil {
			return err
		}
		err = c.propose(ctx, &catalog.Command{Kind: catalog.KindSetVIPs, IfVersion: status.VIPs.Version,
			VIPs: catalog.VIPs{List: list}})
		if errors.Is(err, ErrConflict) && node.Wait(ctx, c.host.Clock, vipsPause) == nil {
			continue
		}
		if err != nil {
			return fmt.Errorf("change the virtual IPs: %w", err)
		}
		return nil
	}
}

// HandleVIPs makes server answer MethodVIPs with what latest returns. That is nil as long as no metadata host has
// answered.
func HandleVIPs(server *rpc.Server, latest func() *catalog.VIPs) {
	server.HandleInline(MethodVIPs, func(call *rpc.Call) {
		if list := latest(); list != nil {
			call.Reply(msgpack.Encode(list))
			return
		}
		call.Fail(&rpc.RemoteError{Code: rpc.CodeUnavailable,
			Message: "no metadata host has told this balancer the virtual IPs"})
	})
}

// FetchVIPs asks the balancer at address for the list of virtual IPs.
func FetchVIPs(ctx context.Context, caller Caller, address string) (*catalog.VIPs, error) {
	body, err := caller.Call(ctx, address, MethodVIPs, nil)
	if err != nil {
		return nil, err
	}
	list := new(catalog.VIPs)
	if err := msgpack.Decode(body, list); err != nil {
		return nil, fmt.Errorf("read the virtual IPs that %s knows: %w", address, rpc.Unreadable(caller, err))
	}
	return list, nil
}
