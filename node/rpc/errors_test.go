package rpc

import (
	"net"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAReasonNamesNoDNSServer(t *testing.T) {
	require.Equal(t, "no such host", Reason(&net.DNSError{Err: "no such host", Server: "10.0.0.2:53"}))
	require.Equal(t, "connection refused",
		Reason(&net.DNSError{Err: "read udp 10.0.0.1:4000->10.0.0.2:53: read: connection refused"}))
}
