package access

import (
	"context"
	"errors"
	"slices"

	"chasqui/cmd/chasqui/cli"
	"chasqui/metadata"
)

// AllFrontends returns the given RPC addresses of frontends, those that the metadata hosts know, and Frontends. It
// returns at least one address, or an error.
func (a *Admin) AllFrontends(ctx context.Context, given []cli.Address) ([]string, error) {
	topology, err := a.Client.Topology(ctx)
	if err != nil {
		return nil, err
	}
	known := cli.Texts(given)
	for i := range topology.Edge {
		if e := &topology.Edge[i]; e.Role == metadata.RoleFrontend && e.Control != "" {
			known = append(known, e.Control)
		}
	}
	for _, address := range a.Frontends() {
		if !slices.Contains(known, address) {
			known = append(known, address)
		}
	}
	if len(known) == 0 {
		return nil, errors.New("no frontend is known: pass the address of a frontend with --control")
	}
	return known, nil
}
