package accounts

import (
	"cmp"
	"context"
	"io"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

type auditCommand struct {
	Queue               string     `help:"Show only changes to this queue. For a topic, use the name as it is listed, such as \"topic orders\"." placeholder:"NAME"`
	By                  string     `help:"Show only changes by this user, access key, operator or email address, or by sessions of role/NAME. Use root for the account's root." placeholder:"NAME"`
	Since               cli.Moment `help:"Show only changes since this time, given as a timestamp or as a duration before now." placeholder:"TIME"`
	Until               cli.Moment `help:"Show only changes up to and including this time." placeholder:"TIME"`
	access.AdminCommand `embed:""`
}

// Help is shown by chasqui audit --help.
func (*auditCommand) Help() string {
	return `The metadata hosts keep the latest 10,000 changes of each account. These are changes to its queues, including
their tags and policies, and to its users and access keys. Sends, receives and other message operations are not
recorded. Older changes are in the server logs of the metadata hosts (msg=audit), and rejected changes are in the
server logs of the frontends (msg=refused).

The JSON output has the format and field names of AWS CloudTrail.

Examples:

    chasqui audit
    chasqui audit --queue orders --since 24h
    chasqui audit --by alice --since 2026-10-14T08:00:00Z --until 2026-10-14T09:00:00Z
    chasqui audit -o json | jq '.Records[] | select(.eventName == "DeleteQueue") | .userIdentity'`
}

// milliseconds returns a time in milliseconds since 1970, or otherwise if it is zero.
func milliseconds(at time.Time, otherwise int64) int64 {
	if at.IsZero() {
		return otherwise
	}
	return at.UnixMilli()
}

// Run shows the audit trail of an account.
func (c *auditCommand) Run(g *cli.Global) error {
	return c.Ask(g, func(ctx context.Context, admin *access.Admin) error {
		status, err := admin.Client.Status(ctx)
		if err != nil {
			return err
		}
		now := admin.Host.Clock.Now().Add(time.Duration(status.TimeAheadMs) * time.Millisecond)
		since, until := milliseconds(c.Since.Time(now), 0), milliseconds(c.Until.End(now), math.MaxInt64)
		events, err := events(ctx, admin, status, c.Account)
		if err != nil {
			return err
		}
		records, rows := []*metadata.EventRecord{}, [][]string(nil)
		for _, e := range events {
			if e.TimeMs >= since && e.TimeMs < until && (c.Queue == "" || catalog.DisplayName(e.Queue) == c.Queue) &&
				isBy(&e.Actor, c.By) {
				record := metadata.RecordOf(e)
				records, rows = append(records, record), append(rows, auditRow(g.Stdout, e, record))
			}
		}
		return cli.Show(g.Stdout, c.Output, map[string]any{"Records": records}, []string{"TIME", "WHO", "FROM",
			"ACTION", "OF",
			"CHANGED"}, rows)
	})
}

// events returns the events of an account in order. The managers of a cell have those about its backend hosts.
func events(ctx context.Context, a *access.Admin, status *metadata.Status,
	account string) (all []*catalog.Event, err error) {
	clients := []*metadata.Client{a.Client}
	for i := range status.Cells {
		if len(status.Cells[i].Members) > 0 {
			clients = append(clients, a.Client.Managers(&status.Cells[i].Cell))
		}
	}
	for _, client := range clients {
		for after, more := metadata.EventCursor(nil), true; more; {
			events, next, err := client.Events(ctx, account, after)
			if err != nil {
				return nil, err
			}
			after, more, all = next, len(events) > 0, append(all, events...)
		}
	}
	slices.SortStableFunc(all, func(a, b *catalog.Event) int { return cmp.Compare(a.TimeMs, b.TimeMs) })
	return all, nil
}

// isBy reports whether the actor has the given name. The name "" matches every actor.
func isBy(a *catalog.Actor, name string) bool {
	// An operator has up to three names, as in "alice@example.org (subject) (console of frontend-1)".
	for part := range strings.SplitSeq(a.Operator, " (") {
		part = strings.TrimRight(part, ")")
		if user, _, address := strings.Cut(part, "@"); name == user || address && strings.EqualFold(name, part) {
			return true
		}
	}
	return name == "" || name == a.KeyID || name == a.ARN || name == a.Operator ||
		name == nameIn(a.ARN) || strings.HasPrefix(nameIn(a.ARN), name+"/")
}

// nameIn returns the name of the user in an ARN, or root, or role/ with the names of the role and its session.
func nameIn(arn string) string {
	name := arn[strings.LastIndexByte(arn, ':')+1:]
	return strings.TrimPrefix(strings.TrimPrefix(name, "user/"), "assumed-")
}

func auditRow(w io.Writer, e *catalog.Event, record *metadata.EventRecord) []string {
	who := cmp.Or(e.Actor.Operator, nameIn(e.Actor.ARN), strings.ToLower(record.UserIdentity.Type))
	if e.Actor.KeyID != "" {
		who += " (" + e.Actor.KeyID + ")"
	}
	of := e.IdentityID.String()
	if of = cmp.Or(catalog.DisplayName(e.Queue), of); of == e.Queue && of != "" {
		of = "queue " + of
	}
	var changed []string
	values := e.ShownChanges()
	for _, name := range slices.Sorted(maps.Keys(values)) {
		changed = append(changed, cli.Printable(name)+"="+cli.Printable(values[name]))
	}
	return []string{cli.TimeFor(w, record.EventTime), cli.Printable(who), cmp.Or(record.SourceIPAddress, "unknown"),
		e.Name, of,
		strings.Join(changed, " ")}
}
