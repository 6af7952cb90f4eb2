package catalog

import (
	"fmt"
	"net/netip"
	"strings"

	"chasqui/node/msgpack"
)

// VIPsMax is the largest number of virtual IPs.
const VIPsMax = 64

// VIP is a virtual IP: an address that clients connect to, and that moves between two balancers.
type VIP struct {
	// Address is where the holder listens, "10.0.0.9:9324".
	Address string
	// Zone is the data center whose network has the address. Only balancers of this zone can hold it.
	Zone string
	// Primary is the id of the balancer that takes the address if no balancer holds it, and Secondary of the one that
	// stands by. They are "" as long as the zone has too few balancers.
	Primary, Secondary string
}

// VIPs are all virtual IPs in order of their addresses. They are replaced as a whole and never changed in place.
type VIPs struct {
	// Version is the version of the change that made the list; 0 if there has never been a virtual IP.
	Version uint64
	List    []VIP
}

// Fields implements msgpack.Record.
func (v *VIPs) Fields(f *msgpack.Fields) {
	f.Begin(2)
	f.Uint64(&v.Version)
	msgpack.List(f, &v.List, VIPsMax, func(f *msgpack.Fields, vip *VIP) {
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
		switch {
		case err != nil || address.Port() == 0 || address.Addr().IsUnspecified() || address.String() != vip.Address:
			return fmt.Errorf("virtual IP %q: an IP address and a port are needed, such as 10.0.0.9:9324", vip.Address)
		case i > 0 && v.List[i-1].Address >= vip.Address:
			return fmt.Errorf("virtual IP %s is given twice or out of order", vip.Address)
		case len(vip.Zone) > ZoneBytesMax || max(len(vip.Primary), len(vip.Secondary)) > HostIDBytesMax:
			return fmt.Errorf("virtual IP %s has a zone or a balancer with too long a name", vip.Address)
		case vip.Primary == "" && vip.Secondary != "" || vip.Primary != "" && vip.Primary == vip.Secondary:
			return fmt.Errorf("virtual IP %s has the balancers %q and %q, which are no pair", vip.Address, vip.Primary,
				vip.Secondary)
		}
	}
	return nil
}

// VIPs returns the virtual IPs. The list must not be changed.
func (c *Catalog) VIPs() VIPs { return c.vips }

// setVIPs replaces the virtual IPs, if the list is still that of Command.IfVersion.
func (c *Catalog) setVIPs(command *Command) *Result {
	if c.vips.Version != command.IfVersion {
		return &Result{Code: Conflict, Detail: fmt.Sprintf("the virtual IPs have version %d, not %d", c.vips.Version,
			command.IfVersion)}
	}
	c.vips = VIPs{Version: c.nextVersion(), List: command.VIPs.List}
	return &Result{}
}

// describeVIPs names the addresses after a change.
func (e *Event) describeVIPs(command *Command) {
	e.Account, e.Name = operatorsAccount, "SetVirtualIPs"
	var addresses []string
	for _, vip := range command.VIPs.List {
		addresses = append(addresses, vip.Address)
	}
	e.set("addresses", strings.Join(addresses, ","))
}
