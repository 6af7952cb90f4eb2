package proxyheader

import (
	"bytes"
	"encoding/binary"
	"io"
	"net"
	"net/netip"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pires/go-proxyproto"
	"github.com/stretchr/testify/require"

	"chasqui/node/nodetest"
)

// sent is a connection on which a sender has sent bytes and then closed its side.
type sent struct {
	net.Conn
	bytes.Reader
	from net.Addr
}

func (s *sent) Read(p []byte) (int, error)      { return s.Reader.Read(p) }
func (s *sent) RemoteAddr() net.Addr            { return s.from }
func (s *sent) LocalAddr() net.Addr             { return tcp("10.0.0.9:9340") }
func (s *sent) SetReadDeadline(time.Time) error { return nil }

func tcp(address string) *net.TCPAddr {
	a, err := net.ResolveTCPAddr("tcp", address)
	if err != nil {
		panic(err)
	}
	return a
}

// receive has a connection received whose sender begins with p, and returns what is left to read.
func receive(t testing.TB, trusted Trusted, from net.Addr, p []byte) (Origin, string, error) {
	conn := &sent{from: from}
	conn.Reset(p)
	origin, err := trusted.ReadOrigin(nodetest.RealHost(t).Clock, conn, time.Hour)
	rest, readErr := io.ReadAll(conn)
	require.NoError(t, readErr)
	return origin, string(rest), err
}

func TestWhoseHeadersAreBelieved(t *testing.T) {
	trusted, err := ParseTrusted([]string{"10.0.0.1", "192.168.0.0/16", "2001:db8::/32", "::ffff:10.0.0.2"})
	require.NoError(t, err)
	said := Origin{Client: tcp("203.0.113.7:5000"), Server: tcp("198.51.100.1:443")}
	plain, err := said.Header()
	require.NoError(t, err)
	encrypted := said
	encrypted.TLS = true
	withTLS, err := encrypted.Header()
	require.NoError(t, err)
	check, err := Origin{HealthCheck: true}.Header()
	require.NoError(t, err)
	local := &net.UnixAddr{Net: "unix"}
	itself := func(address string) Origin { return Origin{Client: tcp(address), Server: tcp("10.0.0.9:9340")} }
	for _, c := range []struct {
		name   string
		from   net.Addr
		header []byte
		origin Origin
		left   string
	}{
		{"a trusted address", tcp("10.0.0.1:1"), plain, said, "GET"},
		{"a trusted range", tcp("192.168.7.7:1"), plain, said, "GET"},
		{"a trusted address in the form of IPv6", &net.TCPAddr{IP: net.ParseIP("10.0.0.1").To16(), Port: 1},
			plain, said, "GET"},
		{"an address that was trusted in the form of IPv6", tcp("10.0.0.2:1"), plain, said, "GET"},
		{"IPv6", tcp("[2001:db8::1]:1"), plain, said, "GET"},
		{"a process of this host", local, plain, said, "GET"},
		{"a process of this host knows of TLS", local, withTLS, encrypted, "GET"},
		{"another host does not", tcp("10.0.0.1:1"), withTLS, said, "GET"},
		{"a health check", tcp("10.0.0.1:1"), check, Origin{HealthCheck: true}, "GET"},
		{"a stranger is taken for what it is", tcp("10.0.0.3:1"), nil, itself("10.0.0.3:1"), "GET"},
		{"a header of a stranger is not read", tcp("10.0.0.3:1"), plain, itself("10.0.0.3:1"), string(plain) + "GET"},
	} {
		t.Run(c.name, func(t *testing.T) {
			origin, left, err := receive(t, trusted, c.from, append(c.header[:len(c.header):len(c.header)], "GET"...))
			require.NoError(t, err)
			require.Equal(t, c.left, left)
			require.Equal(t, text(c.origin), text(origin))
		})
	}
	for _, wrong := range []string{"", "balancer", "10.0.0.1:80", "10.0.0.0/33", "::ffff:10.0.0.0/120"} {
		_, err := ParseTrusted([]string{wrong})
		require.ErrorContains(t, err, "give an IP address")
	}
}

func TestAddressesOfOneCustomerAreOneSource(t *testing.T) {
	source := func(ip string) netip.Prefix { return Origin{Client: &net.TCPAddr{IP: net.ParseIP(ip)}}.ClientPrefix() }
	require.Equal(t, source("10.0.0.1"), source("::ffff:10.0.0.1"))
	require.NotEqual(t, source("10.0.0.1"), source("10.0.0.2"))
	require.Equal(t, source("2001:db8::1"), source("2001:db8::ffff:1"))
	require.NotEqual(t, source("2001:db8::1"), source("2001:db8:0:1::1"))
}

// text is an origin in a form that can be compared.
func text(o Origin) []any { return []any{o.Client.String(), o.Server.String(), o.TLS, o.HealthCheck} }

func TestHeadersThatAreRefused(t *testing.T) {
	trusted := Trusted{}
	header, err := Origin{Client: tcp("203.0.113.7:5000"), Server: tcp("198.51.100.1:443")}.Header()
	require.NoError(t, err)
	changed := func(at int, to ...byte) []byte {
		p := bytes.Clone(header)
		copy(p[at:], to)
		return p
	}
	long := append(changed(14, 0xff, 0xff), make([]byte, 1<<16)...)
	most := append(append(changed(14, 2, 8), byte(proxyproto.PP2_TYPE_NOOP), 1, 249), make([]byte, 1000)...)
	for name, p := range map[string][]byte{
		"nothing":                nil,
		"a request":              []byte("GET / HTTP/1.1\r\nHost: x\r\n\r\n"),
		"the first version":      []byte("PROXY TCP4 1.2.3.4 5.6.7.8 1 2\r\n"),
		"half a header":          header[:20],
		"another version":        changed(12, 0x31),
		"an unknown command":     changed(12, 0x2f),
		"UDP":                    changed(13, 0x12),
		"no addresses":           changed(14, 0, 0),
		"more than BytesMax":     long,
		"one byte more than can": append(changed(14, 2, 9), make([]byte, 1000)...),
	} {
		_, _, err := receive(t, trusted, &net.UnixAddr{Net: "unix"}, p)
		require.Error(t, err, name)
	}
	_, left, err := receive(t, trusted, &net.UnixAddr{Net: "unix"}, most)
	require.NoError(t, err)
	require.Len(t, left, len(most)-BytesMax)
}

func TestAHeaderMustArriveInTime(t *testing.T) {
	clock := nodetest.RealHost(t).Clock
	synctest.Test(t, func(t *testing.T) {
		here, there := net.Pipe()
		defer here.Close()
		const idle = time.Hour
		began := time.Now()
		go func() {
			time.Sleep(idle - time.Second)
			for { // a byte a second keeps no connection open
				if _, err := here.Write(proxyproto.SIGV2[:1]); err != nil {
					return
				}
				time.Sleep(time.Second)
			}
		}()
		_, err := Trusted{}.ReadOrigin(clock, there, idle)
		require.ErrorIs(t, err, os.ErrDeadlineExceeded)
		require.Equal(t, idle-time.Second+Timeout, time.Since(began))
		require.NoError(t, there.Close())
		time.Sleep(2 * time.Second) // the sender notices
	})
}

// FuzzHeader feeds bytes to the reader of headers. It must never read more than a header may have, and an origin that
// it returns must survive another header.
func FuzzHeader(f *testing.F) {
	for _, o := range []Origin{
		{HealthCheck: true},
		{Client: tcp("203.0.113.7:5000"), Server: tcp("198.51.100.1:443"), TLS: true},
		{Client: tcp("[2001:db8::1]:5000"), Server: tcp("198.51.100.1:443")},
	} {
		header, err := o.Header()
		require.NoError(f, err)
		f.Add(append(header, "GET / HTTP/1.1\r\n"...))
	}
	f.Fuzz(func(t *testing.T, p []byte) {
		r := bytes.NewReader(p)
		origin, err := read(r, func() error { return nil })
		taken := len(p) - r.Len()
		require.LessOrEqual(t, taken, BytesMax)
		if err != nil {
			return
		}
		require.Equal(t, fixedBytes+int(binary.BigEndian.Uint16(p[fixedBytes-2:])), taken)
		header, err := origin.Header()
		require.NoError(t, err)
		again, err := read(bytes.NewReader(header), func() error { return nil })
		require.NoError(t, err)
		require.Equal(t, text(origin), text(again))
	})
}
