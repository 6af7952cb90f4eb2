//go:build !linux

package ports

import (
	"net"
	"net/netip"
)

// probe returns an error if a server could not listen on the address.
func probe(address netip.AddrPort) error {
	listener, err := net.Listen("tcp", address.String())
	if err != nil {
		return err
	}
	return listener.Close()
}
