package catalog

import (
	"fmt"
	"net/netip"
	"strings"

	"chasqui/node/msgpack"
)

// This file stores the virtual IPs of the load balancers. Clients connect to a virtual IP. One balancer holds it, and a
// second one stands by to take it over. The catalog stores only the configuration, and not who holds an address at the
// moment.

// VIPsMax is the largest number of virtual IPs.
const VIPsMax = 64

// VIP is a virtual IP and its pair of balancers.
type VIP struct {
	// Address is the IP address and port on which the holder listens, such as "10.0.0.9:9324".
	Address string
	// Zone is the data center whose network has the address. Only balancers of this zone can hold it.
	Zone string
	// Primary is the ID of the balancer that takes the address if no balancer holds it. Secondary is the ID of the
	// standby. They are "" as long as the zone has too few balancers.
	Primary, Secondary string
}

// VIPs is the list of all virtual IPs, sorted by address. It is replaced as a whole, and never changed in place.
type VIPs struct {
	// Version is the catalog's version at which the list was set, or 0 if it never was.
	Version uint64
	List    []VIP
}

// Fields implements msgpack.Record.
func (v *VIPs) Fields(f *msgpack.Fields) {
	f.Begin(2)
	f.Uint64(&v.Version)
	f.List(&v.List, VIPsMax, func(f *msgpack.Fields, vip *VIP) {
		f.Begin(4)
		f.String(&vip.Address, AddressBytesMax)
		f.String(&vip.Zone, ZoneBytesMax)
		f.String(&vip.Primary, HostIDBytesMax)
		f.String(&vip.Secondary, HostIDBytesMax)
	})
}

func (v *VIPs) validate() error {
	if len(v.List) > VIPsMax {
		return fmt.Errorf("%d virtual IPs, at most %d are possible", len(v.List), VIPsMax)
	}
	for i, vip := range v.List {
		address, err := netip.ParseAddrPort(vip.Address)
		isUsable := err == nil && address.Port() != 0 && !address.Addr().IsUnspecified()
		lacksPrimary := vip.Primary == "" && vip.Secondary != ""
		sameBalancer := vip.Primary != "" && vip.Primary == vip.Secondary
		switch {
		case !isUsable || address.String() != vip.Address: // the address must be in its canonical form
			return fmt.Errorf("virtual IP %q: an IP address and a port are needed, such as 10.0.0.9:9324", vip.Address)
		case i > 0 && v.List[i-1].Address >= vip.Address:
			return fmt.Errorf("virtual IP %s is given twice or out of order", vip.Address)
		case len(vip.Zone) > ZoneBytesMax || max(len(vip.Primary), len(vip.Secondary)) > HostIDBytesMax:
			return fmt.Errorf("virtual IP %s has a zone or a balancer with too long a name", vip.Address)
		case lacksPrimary || sameBalancer:
			return fmt.Errorf("virtual IP %s has the balancers %q and %q, which are no pair", vip.Address, vip.Primary,
				vip.Secondary)
		}
	}
	return nil
}

// VIPs returns the virtual IPs. The list must not be changed.
func (c *Catalog) VIPs() VIPs { return c.vips }

// setVIPs replaces the virtual IPs, provided that the list still has the version Command.IfVersion.
func (c *Catalog) setVIPs(command *Command) *Result {
	if c.vips.Version != command.IfVersion {
		return &Result{Code: Conflict, Detail: fmt.Sprintf("the virtual IPs have version %d, not %d", c.vips.Version,
			command.IfVersion)}
	}
	c.vips = VIPs{Version: c.nextVersion(), List: command.VIPs.List}
	return &Result{}
}

// describeVIPs fills in the audit event for a change of the virtual IPs.
func (e *Event) describeVIPs(command *Command) {
	e.Account = operatorsAccount
	e.Name = "SetVirtualIPs"
	var addresses []string
	for _, vip := range command.VIPs.List {
		addresses = append(addresses, vip.Address)
	}
	e.set("addresses", strings.Join(addresses, ","))
}
