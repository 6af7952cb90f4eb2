package hosts

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

// clientPort is the port of a virtual IP that is given without one.
const clientPort = 9324

// holdsUntil is how long after its last heartbeat a balancer is shown as the holder of what it held.
const holdsUntil = 3 * metadata.EdgeInterval

// VIPCommand are the commands about virtual IPs.
type VIPCommand struct {
	Add    vipAddCommand    `cmd:"" help:"Add a virtual IP, with a primary and a standby balancer."`
	Remove vipRemoveCommand `cmd:"" help:"Remove a virtual IP."`
	Ls     vipListCommand   `cmd:"" help:"List the virtual IPs, with their active and standby balancers."`
}

// Help is shown by chasqui vip --help.
func (*VIPCommand) Help() string {
	return `Clients connect to virtual IPs. Each virtual IP is held by one balancer in its data center, and a second
balancer stands by to take it over. With as many addresses as balancers, each balancer is active for one address and on
standby for its neighbour's.

If neither of the two can hold an address, a third balancer in the data center gets it after five seconds. A balancer
whose frontends can serve no queue releases its addresses within ten seconds, unless no partner can take over.

Example: add two addresses for the two balancers of one data center, and print the records for the DNS server.

    chasqui vip add 10.0.0.8 --zone dc-1
    chasqui vip add 10.0.0.9 --zone dc-1
    chasqui dns-records sqs.example.org

The balancers must have been started without --vip.`
}

// parseVIP reads a virtual IP with or without a port.
func parseVIP(text string) (string, error) {
	if ip, err := netip.ParseAddr(text); err == nil {
		return netip.AddrPortFrom(ip, clientPort).String(), nil
	}
	address, err := netip.ParseAddrPort(text)
	if err != nil {
		return "", cli.Misused("%q is not an IP address, such as 10.0.0.9 or 10.0.0.9:%d", text, clientPort)
	}
	return address.String(), nil
}

type vipAddCommand struct {
	Address             string `arg:"" help:"Unused IP address in the network of the balancers, with an optional port. Default port: 9324."`
	Zone                string `help:"Data center whose balancers can hold the address, as in their --zone. Default: the balancers without --zone." placeholder:"ZONE"`
	access.AdminCommand `embed:""`
}

// Help is shown by chasqui vip add --help.
func (*vipAddCommand) Help() string {
	return `A balancer in the zone takes the address within seconds. Then add the address to DNS (chasqui dns-records).

Example:

    chasqui vip add 10.0.0.9 --zone dc-1`
}

// Run adds a virtual IP.
func (c *vipAddCommand) Run(g *cli.Global) error {
	address, err := parseVIP(c.Address)
	if err != nil {
		return err
	}
	return c.Administrate(g, func(ctx context.Context, admin *access.Admin) error {
		err := admin.Client.ChangeVIPs(ctx, func(list []catalog.VIP) ([]catalog.VIP, error) {
			at, known := findVIP(list, address)
			if known && list[at].Zone == c.Zone {
				return list, nil // as after an answer that was lost
			}
			if known {
				return nil, fmt.Errorf("%s is a virtual IP of zone %q: remove it there first", address, list[at].Zone)
			}
			return slices.Insert(slices.Clone(list), at, catalog.VIP{Address: address, Zone: c.Zone}), nil
		})
		if err != nil {
			return err
		}
		return g.Say(c.Output, map[string]any{"address": address, "zone": c.Zone}, "added "+address)
	})
}

func findVIP(list []catalog.VIP, address string) (at int, known bool) {
	return slices.BinarySearchFunc(list, address, func(v catalog.VIP, address string) int {
		return cmp.Compare(v.Address, address)
	})
}

type vipRemoveCommand struct {
	Address             string `arg:"" help:"The address, as chasqui vip ls shows it."`
	access.AdminCommand `embed:""`
}

// Help is shown by chasqui vip remove --help.
func (*vipRemoveCommand) Help() string {
	return `The balancer that holds the address closes its connections within seconds. Remove the address from DNS first,
and wait until clients have picked up the change.

Example:

    chasqui vip remove 10.0.0.9`
}

// Run removes a virtual IP.
func (c *vipRemoveCommand) Run(g *cli.Global) error {
	address, err := parseVIP(c.Address)
	if err != nil {
		return err
	}
	return c.Administrate(g, func(ctx context.Context, admin *access.Admin) error {
		err := admin.Client.ChangeVIPs(ctx, func(list []catalog.VIP) ([]catalog.VIP, error) {
			at, known := findVIP(list, address)
			if !known {
				return nil, cli.NotFound("there is no virtual IP %s: chasqui vip ls lists all virtual IPs", address)
			}
			return slices.Delete(slices.Clone(list), at, at+1), nil
		})
		if err != nil {
			return err
		}
		return g.Say(c.Output, map[string]any{"address": address}, "removed "+address)
	})
}

type vipListCommand struct {
	access.AdminCommand `embed:""`
}

// vipLine is a virtual IP in a list.
type vipLine struct {
	Address string `json:"address"`
	Zone    string `json:"zone,omitempty"`
	// Holders has one balancer, or none for a moment. It has two if those cannot see each other.
	Holders   []string `json:"holders"`
	Primary   string   `json:"primary,omitempty"`
	Secondary string   `json:"secondary,omitempty"`
}

// vipLines describes the virtual IPs in a status.
func vipLines(status *metadata.Status) []vipLine {
	lines := []vipLine{}
	for _, vip := range status.VIPs.List {
		line := vipLine{Address: vip.Address, Zone: vip.Zone, Holders: []string{}, Primary: vip.Primary,
			Secondary: vip.Secondary}
		for i := range status.Edge {
			if b := &status.Edge[i]; b.AgeMs < holdsUntil.Milliseconds() && slices.Contains(b.HeldVIPs, vip.Address) {
				line.Holders = append(line.Holders, b.ID)
			}
		}
		lines = append(lines, line)
	}
	return lines
}

// Help is shown by chasqui vip ls --help.
func (*vipListCommand) Help() string {
	return `An address without a holder is unreachable. If an address has two holders, those balancers cannot reach each
other.

Examples:

    chasqui vip ls
    chasqui vip ls -o json | jq -r '.vips[] | select(.holders == []) | .address'`
}

// Run lists the virtual IPs.
func (c *vipListCommand) Run(g *cli.Global) error {
	return c.Administrate(g, func(ctx context.Context, admin *access.Admin) error {
		status, err := admin.Client.Status(ctx)
		if err != nil {
			return err
		}
		lines := vipLines(status)
		var rows [][]string
		for _, l := range lines {
			rows = append(rows, []string{
				l.Address, cmp.Or(l.Zone, "-"), cmp.Or(strings.Join(l.Holders, ", "), "no balancer"),
				cmp.Or(l.Primary, "no balancer of this zone"), cmp.Or(l.Secondary, "-"),
			})
		}
		return cli.Show(g.Stdout, c.Output, map[string]any{"vips": lines}, []string{"ADDRESS", "ZONE", "HELD BY", "PRIMARY",
			"SECONDARY"}, rows)
	})
}

type DNSRecordsCommand struct {
	Name                string `arg:"" help:"DNS name that clients use, such as sqs.example.org."`
	TTL                 int    `name:"ttl" help:"How long clients may cache the records, in seconds." default:"60"`
	access.AdminCommand `embed:""`
}

// Help is shown by chasqui dns-records --help.
func (*DNSRecordsCommand) Help() string {
	return `The output is in the standard zone file format. The records change only when you add or remove virtual IPs: if
a balancer fails, another one takes over its address within 1.5 seconds. If an entire data center is down, clients try
the next address.

Example:

    chasqui dns-records sqs.example.org >> /etc/nsd/example.org.zone`
}

// dnsRecord is a record in the JSON output.
type dnsRecord struct {
	Name  string `json:"name"`
	TTL   int    `json:"ttl"`
	Type  string `json:"type"`
	Value string `json:"value"`
}

// Run prints a record for each virtual IP.
func (c *DNSRecordsCommand) Run(g *cli.Global) error {
	return c.Administrate(g, func(ctx context.Context, admin *access.Admin) error {
		status, err := admin.Client.Status(ctx)
		if err != nil {
			return err
		}
		records := dnsRecords(c.Name, c.TTL, status.VIPs.List)
		if len(records) == 0 {
			return cli.NotFound("there is no virtual IP yet: add one with chasqui vip add")
		}
		var rows [][]string
		for _, r := range records {
			rows = append(rows, []string{r.Name, fmt.Sprint(r.TTL), "IN", r.Type, r.Value})
		}
		return cli.Show(g.Stdout, c.Output, map[string]any{"records": records}, nil, rows)
	})
}

// dnsRecords returns one record for each address, whatever its ports are.
func dnsRecords(name string, ttl int, vips []catalog.VIP) (records []dnsRecord) {
	for _, vip := range vips {
		address, err := netip.ParseAddrPort(vip.Address)
		if err != nil {
			continue // the catalog has no such address
		}
		r := dnsRecord{Name: strings.TrimSuffix(name, ".") + ".", TTL: ttl, Type: "AAAA", Value: address.Addr().String()}
		if address.Addr().Is4() {
			r.Type = "A"
		}
		if !slices.Contains(records, r) {
			records = append(records, r)
		}
	}
	return records
}
