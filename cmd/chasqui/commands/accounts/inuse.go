package accounts

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"chasqui/backend"
	"chasqui/backend/partitions"
	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/metadata/catalog"
)

// confirmDeletion warns if programs use a key or a role, and then lets a person decide. A script goes on.
func (c *identityChangeCommand) confirmDeletion(g *cli.Global, what string, is func(*catalog.Identity) bool) error {
	inUse := false
	err := c.Administrate(g, func(ctx context.Context, admin *access.Admin) error {
		identity, err := find(ctx, admin, what, is)
		inUse = err == nil && !identity.Disabled && warnOfUse(ctx, g, admin, identity)
		return cmp.Or(err, ctx.Err())
	})
	if err != nil || !inUse || c.Yes || !g.CanAsk() || c.Output == "json" {
		return err
	}
	return g.Insist("Delete it? This cannot be undone.", "nothing was deleted")
}

// warnOfUse reports whether programs may use an identity, and says so.
func warnOfUse(ctx context.Context, g *cli.Global, admin *access.Admin, identity *catalog.Identity) bool {
	programs, err := programsOf(ctx, admin, identity)
	switch {
	case len(programs) > 0:
		last := slices.MaxFunc(programs, func(a, b backend.Consumer) int { return cmp.Compare(a.LastMs, b.LastMs) })
		ago := max(0, admin.Host.Clock.Now().Sub(time.UnixMilli(last.LastMs)))
		fmt.Fprintf(g.Stderr, "chasqui: warning: %s is in use: a client at %s used it %s ago, and will be rejected\n",
			identity, cli.Printable(cmp.Or(last.Address, "an unknown address")), partitions.FormatDuration(ago))
	case err != nil:
		fmt.Fprintf(g.Stderr, "chasqui: warning: cannot check whether %s is in use: %s\n", identity, cli.Plain(err.Error()))
	}
	return len(programs) > 0 || err != nil
}

// programsOf returns the programs that have sent or received messages within an hour, as an identity or with one of its
// keys. With an error the list may be incomplete.
func programsOf(ctx context.Context, admin *access.Admin, of *catalog.Identity) (found []backend.Consumer, err error) {
	ctx, cancel := context.WithTimeout(ctx, access.CountTimeout)
	defer cancel()
	all, err := allIdentities(ctx, admin)
	if err != nil {
		return nil, err
	}
	names := map[string]bool{} // of keys and roles
	for _, i := range all {
		if i.IdentityID == of.IdentityID || of.Key == "" && i.Account == of.Account && cmp.Or(of.User, i.User) == i.User {
			names[cmp.Or(i.Key, i.Role())] = true
		}
	}
	found, err = admin.Programs(ctx)
	return slices.DeleteFunc(found, func(program backend.Consumer) bool {
		name, _, _ := strings.Cut(program.Key, "/") // a session is named ROLE/SESSION
		return name == "" || !names[name]
	}), err
}
