package ports

import (
	"net/netip"
	"syscall"
)

// probe returns an error if a server could not listen on the address.
//
// It binds a socket, but does not listen. A child process that another goroutine starts meanwhile inherits the socket
// until its exec, and a listening socket would keep the port in use for that time.
func probe(address netip.AddrPort) error {
	socket, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer syscall.Close(socket)
	if err := syscall.SetsockoptInt(socket, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1); err != nil {
		return err
	}
	return syscall.Bind(socket, &syscall.SockaddrInet4{Addr: address.Addr().As4(), Port: int(address.Port())})
}
