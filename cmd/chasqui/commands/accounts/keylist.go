package accounts

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/metadata/catalog"
)

type keyListCommand struct {
	Key           string `arg:"" optional:"" help:"ID of an access key, or role/NAME for the sessions of a role. The command then lists what it was used for."`
	identityFlags `embed:""`
}

// Help is shown by chasqui key ls --help.
func (*keyListCommand) Help() string {
	return `With a key, the command lists the queues, topics and roles that it has used, from which addresses, and with
which actions. This also works after the key was deleted. A redrive or a move appears under its source queue.
These entries replace an action:

    (rejected)  requests that were not executed, for example for lack of permission
    (console)   pages of the web console. With a queue: a page that may have shown its messages
    (metrics)   scrapes of the queue metrics
    (unlisted)  requests beyond the 50,000 combinations of key, queue and address that a frontend tracks at a time

A new use appears within 10 seconds. While a use continues, its time can be up to five minutes old, until the key is
disabled. A frontend that crashes loses what it has not reported. Only requests with a valid signature of an enabled key
count, so nothing is recorded with --auth off.

The cluster keeps 100,000 rows, and 25,000 for one key. The command warns if older rows were forgotten. Backups do not
contain them.

Examples:

    chasqui key ls --account 111122223333
    chasqui key ls CHSQ2ABCDEFGHIJKLMNO`
}

// Run lists access keys, or the uses of one.
func (c *keyListCommand) Run(g *cli.Global) error {
	return c.Administrate(g, func(ctx context.Context, admin *access.Admin) error {
		all, err := allIdentities(ctx, admin)
		if err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(ctx, access.AdminTimeout)
		defer cancel()
		if c.Key != "" {
			return c.showUses(ctx, g, admin, all)
		}
		lastUses, err := admin.Client.LastUses(ctx)
		if err != nil {
			return err
		}
		return c.showKeys(g, all, lastUses)
	})
}

func (c *keyListCommand) showKeys(g *cli.Global, all []*catalog.Identity, lastUses map[string]int64) error {
	lines := []identityLine{}
	for _, i := range all {
		if i.Account != c.Account || i.Key == "" {
			continue
		}
		line := lineOf(i)
		if lastMs, ok := lastUses[i.Key]; ok {
			line.LastUsed = time.UnixMilli(lastMs).UTC()
		}
		lines = append(lines, line)
	}
	header := []string{"KEY", "STATE", "OWNER", "CREATED", "LAST USED"}
	return c.showLines(g, "keys", header, lines, func(l *identityLine) []string {
		owner, lastUsed := "root", "no record"
		if l.User != "" {
			owner = "user " + l.User
		}
		if !l.LastUsed.IsZero() {
			lastUsed = cli.TimeFor(g.Stdout, l.LastUsed)
		}
		return []string{l.Key, l.state(g.Stdout), owner, cli.TimeFor(g.Stdout, l.Created), lastUsed}
	})
}

// useLine says what a key has done with one queue, topic or role, from one address.
type useLine struct {
	// Kind is queue, topic or role. It is omitted with Account and Name for requests without one, such as ListQueues.
	Kind    string    `json:"kind,omitempty"`
	Account string    `json:"account,omitempty"`
	Name    string    `json:"name,omitempty"`
	Address string    `json:"address,omitempty"`
	Actions []string  `json:"actions"`
	First   time.Time `json:"first"`
	Last    time.Time `json:"last"`
}

// resourceKinds has what the requests of each service are about.
var resourceKinds = map[string]string{"sqs": "queue", "sns": "topic", "sts": "role"}

// showUses lists the uses of the key, sorted by address, because that tells an intruder from the application.
func (c *keyListCommand) showUses(ctx context.Context, g *cli.Global, admin *access.Admin,
	all []*catalog.Identity) error {
	key := c.Key
	is := func(i *catalog.Identity) bool { return i.Key == c.Key }
	if role := (catalog.IdentityID{Account: c.Account, User: c.Key}); role.Role() != "" {
		key = catalog.SessionsKey(c.Account, c.Key)
		is = func(i *catalog.Identity) bool { return i.IdentityID == role }
	}
	last, uses, err := admin.Client.KeyUses(ctx, key)
	if err != nil {
		return err
	}
	if last.LastMs == 0 && !slices.ContainsFunc(all, is) {
		return cli.NotFound("there is no key %s, and no record of its use", c.Key)
	}
	slices.SortStableFunc(uses, func(a, b *catalog.KeyUse) int { return strings.Compare(a.Address, b.Address) })

	report := struct {
		Uses []useLine `json:"uses"`
		// ForgottenUntil is set if uses that had ended by then are missing.
		ForgottenUntil time.Time `json:"forgotten_until,omitzero"`
	}{Uses: []useLine{}}
	var rows [][]string
	for _, use := range uses {
		line := useLine{Kind: resourceKinds[use.Service], Account: use.Account, Name: use.Resource, Address: use.Address,
			Actions: use.Actions, First: time.UnixMilli(use.FirstMs).UTC(), Last: time.UnixMilli(use.LastMs).UTC()}
		report.Uses = append(report.Uses, line)
		rows = append(rows, []string{cmp.Or(line.Address, "unknown"), c.describeResource(&line),
			cli.TimeFor(g.Stdout, line.First), cli.TimeFor(g.Stdout, line.Last), strings.Join(line.Actions, " ")})
	}
	if last.ForgottenMs != 0 {
		report.ForgottenUntil = time.UnixMilli(last.ForgottenMs).UTC()
		fmt.Fprintf(g.Stderr, "chasqui: warning: the list is incomplete: uses that had ended by %s were forgotten\n",
			cli.TimeFor(g.Stderr, report.ForgottenUntil))
	}
	return cli.Show(g.Stdout, c.Output, report, []string{"FROM", "USED", "FIRST", "LAST", "ACTIONS"}, rows)
}

func (c *keyListCommand) describeResource(line *useLine) string {
	switch {
	case line.Name == "":
		return "-"
	case line.Account != c.Account:
		return line.Kind + " " + line.Account + "/" + line.Name
	}
	return line.Kind + " " + line.Name
}
