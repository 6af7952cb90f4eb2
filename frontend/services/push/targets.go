package push

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
)

// Public is the word that allows all addresses of the internet.
const Public = "public"

// errForbidden means that the operator has not allowed an address, or that it is a host of the cluster.
var errForbidden = errors.New("--push-allow does not allow the address: an address of this machine needs a range of " +
	"/24 or smaller, and cluster hosts are never allowed")

// Targets are the addresses that messages may be pushed to. The zero value allows none.
type Targets struct {
	public bool
	ranges []netip.Prefix
}

// ParseTargets reads what an operator allows: ranges such as 10.1.0.0/16, and Public.
func ParseTargets(list []string) (Targets, error) {
	var t Targets
	for _, text := range list {
		if text == Public {
			t.public = true
			continue
		}
		r, err := netip.ParsePrefix(text)
		if err != nil || r.Addr().Is4In6() {
			return Targets{}, fmt.Errorf("%q is not a range of IP addresses: give one such as 10.1.0.0/16, or %s", text, Public)
		}
		t.ranges = append(t.ranges, r.Masked())
	}
	return t, nil
}

// Any reports whether any address is allowed.
func (t *Targets) Any() bool { return t.public || len(t.ranges) > 0 }

// allow reports whether messages may be pushed to an address.
func (t *Targets) allow(ip netip.Addr) bool {
	ip = meant(ip)
	return t.public && isPublic(ip) || slices.ContainsFunc(t.ranges, func(r netip.Prefix) bool {
		return r.Contains(ip) && (isNarrow(r) || !isDelicate(ip))
	})
}

// prefixes reads ranges that are known to be valid.
func prefixes(list string) (all []netip.Prefix) {
	for text := range strings.FieldsSeq(list) {
		all = append(all, netip.MustParsePrefix(text))
	}
	return all
}

var (
	// delicate are addresses that a wide range does not allow: this machine, its links, and the metadata services of
	// clouds that have other addresses. A client that reaches those can get the machine's credentials.
	delicate = prefixes("0.0.0.0/8 127.0.0.0/8 169.254.0.0/16 224.0.0.0/4 255.255.255.255/32 ::/127 fe80::/10 ff00::/8 " +
		"168.63.129.16/32 100.100.100.200/32 fd00:ec2::254/128 fd20:ce::254/128")
	// reserved are addresses that do not lead into the internet, besides the private ones (IANA's special-purpose
	// registries).
	reserved = prefixes("100.64.0.0/10 192.0.0.0/24 192.0.2.0/24 192.88.99.0/24 198.18.0.0/15 198.51.100.0/24 " +
		"203.0.113.0/24 240.0.0.0/4 2001::/23 2001:db8::/32 3fff::/20")
	internet6 = netip.MustParsePrefix("2000::/3")
	// The IPv4 address stands in the last four bytes of a translated address, and in bytes 2 to 5 of a tunnelled one.
	translated = prefixes("::/96 64:ff9b::/96")
	tunnelled  = netip.MustParsePrefix("2002::/16")
)

// meant returns the address that a packet finally reaches: IPv6 has several ways to write an IPv4 address.
func meant(ip netip.Addr) netip.Addr {
	ip = ip.Unmap().WithZone("")
	bytes := ip.As16()
	switch {
	case ip.Is4() || ip.IsLoopback() || ip.IsUnspecified():
		return ip
	case within(translated, ip):
		return netip.AddrFrom4([4]byte(bytes[12:]))
	case tunnelled.Contains(ip):
		return netip.AddrFrom4([4]byte(bytes[2:6]))
	}
	return ip
}

func within(ranges []netip.Prefix, ip netip.Addr) bool {
	return slices.ContainsFunc(ranges, func(r netip.Prefix) bool { return r.Contains(ip) })
}

func isDelicate(ip netip.Addr) bool { return within(delicate, ip) }

// isNarrow reports whether a range is so small that the operator must mean the addresses in it.
func isNarrow(r netip.Prefix) bool { return r.Bits() >= 64 || r.Addr().Is4() && r.Bits() >= 24 }

func isPublic(ip netip.Addr) bool {
	return (ip.Is4() || internet6.Contains(ip)) && !ip.IsPrivate() && !isDelicate(ip) && !within(reserved, ip)
}

// guard decides for each connection whether it may be opened. Its methods may be called concurrently.
type guard struct {
	targets Targets

	mu sync.Mutex // guards the fields below
	// hosts are the addresses of the cluster's hosts, and ports those of hosts on this machine, where applications may run
	// too.
	hosts map[netip.Addr]bool
	ports map[netip.AddrPort]bool
}

// check returns an error if a connection must not be opened.
func (g *guard) check(to netip.AddrPort) error {
	ip := meant(to.Addr())
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.targets.allow(ip) || g.hosts[ip] || g.ports[netip.AddrPortFrom(ip, to.Port())] {
		return errForbidden
	}
	return nil
}

// learn takes the addresses of all hosts of the cluster.
func (g *guard) learn(addresses []netip.AddrPort) {
	hosts, ports := map[netip.Addr]bool{}, map[netip.AddrPort]bool{}
	for _, address := range addresses {
		if ip := meant(address.Addr()); ip.IsLoopback() {
			ports[netip.AddrPortFrom(ip, address.Port())] = true
		} else {
			hosts[ip] = true
		}
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.hosts, g.ports = hosts, ports
}
