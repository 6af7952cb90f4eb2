//go:build !linux

package real

import (
	"fmt"
	"net"
	"net/netip"
	"slices"

	"chasqui/node"
)

// addresses are those that the machine has. Programs cannot change them on this system.
type addresses struct{}

var _ node.VirtualIPs = addresses{}

// Hold returns an error unless the machine has the address.
func (addresses) Hold(ip netip.Addr) error {
	if ip.IsLoopback() {
		return nil
	}
	all, err := net.InterfaceAddrs()
	if err != nil {
		return fmt.Errorf("list the addresses of this machine: %w", err)
	}
	if !slices.ContainsFunc(all, func(a net.Addr) bool {
		own, err := netip.ParsePrefix(a.String())
		return err == nil && own.Addr() == ip
	}) {
		return fmt.Errorf("this machine does not have the address %s, and chasqui can move addresses on Linux only", ip)
	}
	return nil
}

// Announce does nothing.
func (addresses) Announce(netip.Addr) error { return nil }

// Release does nothing.
func (addresses) Release(netip.Addr) error { return nil }
