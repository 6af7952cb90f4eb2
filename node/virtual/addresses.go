//go:build wasip1

package virtual

import (
	"fmt"
	"net/netip"

	"chasqui/node"
	"chasqui/node/virtual/abi"
)

// addresses are the machine's floating addresses.
type addresses struct{ card *card }

var _ node.VirtualIPs = addresses{}

// Hold gives the machine an address for a while.
func (a addresses) Hold(ip netip.Addr) error { return a.do(abi.FloatHold, "hold", ip) }

// Announce tells the others that the address is here.
func (a addresses) Announce(ip netip.Addr) error { return a.do(abi.FloatAnnounce, "announce", ip) }

// Release takes the address from the machine.
func (a addresses) Release(ip netip.Addr) error { return a.do(abi.FloatRelease, "release", ip) }

func (a addresses) do(op abi.FloatOp, verb string, ip netip.Addr) error {
	a.card.interleave()
	a.card.mu.Lock()
	defer a.card.mu.Unlock()
	if result := netFloat(uint32(op), ip.String()); result < 0 {
		return fmt.Errorf("%s the address %s: %w", verb, ip, errorOf(result))
	}
	return nil
}
