package push

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node/nodetest"
	"chasqui/node/real"
)

func TestTargets(t *testing.T) {
	for _, test := range []struct {
		allowed string
		to      string
		want    bool
	}{
		{"", "93.184.216.34", false},
		{"public", "93.184.216.34", true},
		{"public", "2606:2800:220:1::1", true},
		{"public", "10.1.2.3", false},
		{"public", "192.168.0.1", false},
		{"public", "100.64.0.1", false},
		{"public", "fd00::1", false},
		{"public", "127.0.0.1", false},
		{"public", "::1", false},
		{"public", "::", false},
		{"public", "0.0.0.0", false},
		{"public", "169.254.169.254", false},
		{"public", "168.63.129.16", false},
		{"public", "224.0.0.1", false},
		{"public", "255.255.255.255", false},
		// The same addresses in the ways that IPv6 has to write them.
		{"public", "::ffff:93.184.216.34", true},
		{"public", "64:ff9b::93.184.216.34", true},
		{"public", "::ffff:10.1.2.3", false},
		{"public", "::ffff:169.254.169.254", false},
		{"public", "::127.0.0.1", false},
		{"public", "64:ff9b::10.1.2.3", false},
		{"public", "2002:0a01:0203::1", false},
		{"10.0.0.0/8", "10.1.2.3", true},
		{"10.0.0.0/8", "::ffff:10.1.2.3", true},
		{"10.0.0.0/8", "11.1.2.3", false},
		{"10.0.0.0/8", "93.184.216.34", false},
		{"10.0.0.0/8 public", "93.184.216.34", true},
		// A wide range does not mean this machine, its links and metadata services.
		{"0.0.0.0/0", "10.1.2.3", true},
		{"0.0.0.0/0", "127.0.0.1", false},
		{"0.0.0.0/0", "169.254.169.254", false},
		{"0.0.0.0/0 ::/0", "::1", false},
		{"::/0", "fe80::1", false},
		{"::/0", "fe80::1%eth0", false},
		{"::/0", "fd00:ec2::254", false},
		{"::/0", "fd00::1", true},
		{"127.0.0.0/8", "127.0.0.1", false},
		{"127.0.0.0/24", "127.0.0.1", true},
		{"::1/128", "::1", true},
		{"fe80::/64", "fe80::1", true},
	} {
		targets, err := ParseTargets(strings.Fields(test.allowed))
		require.NoError(t, err)
		require.Equal(t, test.want, targets.allow(netip.MustParseAddr(test.to)), "%q and %s", test.allowed, test.to)
	}
	for _, wrong := range []string{"10.0.0.1", "all", "::ffff:10.0.0.0/104", ""} {
		_, err := ParseTargets([]string{wrong})
		require.ErrorContains(t, err, "is not a range of IP addresses")
	}
}

func TestHostsOfTheClusterAreNoTargets(t *testing.T) {
	targets, err := ParseTargets([]string{"10.0.0.0/8", "127.0.0.0/24"})
	require.NoError(t, err)
	g := guard{targets: targets}
	for _, to := range []string{"10.0.0.1:80", "127.0.0.1:9360", "127.0.0.1:80"} {
		require.NoError(t, g.check(netip.MustParseAddrPort(to)))
	}
	g.learn([]netip.AddrPort{netip.MustParseAddrPort("10.0.0.1:9360"), netip.MustParseAddrPort("127.0.0.1:9360")})
	for to, allowed := range map[string]bool{
		"10.0.0.1:80": false, "[::ffff:10.0.0.1]:80": false, "10.0.0.2:80": true,
		"127.0.0.1:9360": false, "127.0.0.1:80": true, // applications run on this machine too
	} {
		require.Equal(t, allowed, g.check(netip.MustParseAddrPort(to)) == nil, to)
	}
}

// TestConnectionsAreCheckedOneByOne has a name lead to an allowed address first and to a forbidden one later, and a
// server that redirects to a forbidden address.
func TestConnectionsAreCheckedOneByOne(t *testing.T) {
	secrets := 0
	inside := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { secrets++ }))
	defer inside.Close()
	outside := httptest.NewServer(http.RedirectHandler(inside.URL, http.StatusTemporaryRedirect))
	defer outside.Close()
	host, err := real.New(real.Options{Name: "test", LogOutput: io.Discard})
	require.NoError(t, err)
	defer host.Tasks.Stop()
	targets, err := ParseTargets([]string{"127.0.0.0/24"})
	require.NoError(t, err)
	p := &Pusher{host: host, guard: guard{targets: targets}}
	p.guard.learn([]netip.AddrPort{netip.MustParseAddrPort(inside.Listener.Addr().String())})
	leadsTo := outside.Listener.Addr().String()
	client := newClient(func(ctx context.Context, _ string) (net.Conn, error) { return p.dial(ctx, leadsTo) })
	client.Transport.(*http.Transport).DisableKeepAlives = true

	response, err := client.Post("http://shop.example.org/", "text/plain", nil)
	require.NoError(t, err)
	require.NoError(t, response.Body.Close())
	require.Equal(t, http.StatusTemporaryRedirect, response.StatusCode, "it is not followed")
	leadsTo = inside.Listener.Addr().String()
	_, err = client.Post("http://shop.example.org/", "text/plain", nil) //nolint:bodyclose // there is none
	require.ErrorIs(t, err, errForbidden)
	require.Zero(t, secrets)

	found := p.lookUp(t.Context(), "localhost:80")
	require.NotEmpty(t, found)
	require.True(t, found[0].Addr().IsLoopback())
	u, err := url.Parse("https://shop.example.org/orders")
	require.NoError(t, err)
	require.Equal(t, "shop.example.org:443", hostPort(u))
}

func TestAConnectionServesSeveralMessages(t *testing.T) {
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(answer http.ResponseWriter, _ *http.Request) {
		_, err := answer.Write(make([]byte, 10<<10))
		if err != nil {
			t.Error(err)
		}
	}))
	var connections atomic.Int32
	server.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateNew {
			connections.Add(1)
		}
	}
	server.Start()
	defer server.Close()
	r := &Request{Egress: &Egress{client: server.Client()}, queue: new(queue)}
	r.Record = &catalog.Queue{Attributes: catalog.Attributes{PushUrl: server.URL}}
	for range 3 {
		request, err := r.NewPost(t.Context(), http.Header{}, []byte("m"))
		require.NoError(t, err)
		response, err := r.Egress.Do(request)
		require.NoError(t, err)
		require.Equal(t, http.StatusOK, response.Status)
	}
	require.EqualValues(t, 1, connections.Load())
}

// oneName is a name service in which each name stands for one address. It makes no connection.
type oneName struct{ address netip.AddrPort }

func (n oneName) Dial(_ context.Context, _ string, check func(netip.AddrPort) error) (net.Conn, error) {
	return nil, check(n.address)
}

func TestAHostWithANameIsKnownByItsAddress(t *testing.T) {
	want := netip.MustParseAddrPort("10.1.0.7:9352")
	p := &Pusher{host: nodetest.RealHost(t), config: Config{Hosts: []string{"backend.test:9352"}},
		names: map[string][]netip.AddrPort{}}
	p.host.External = oneName{want}
	require.Equal(t, []netip.AddrPort{want}, p.addresses(t.Context(), &metadata.Topology{}))
}
