package tlsproxy

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/pem"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"net"
	"net/netip"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/frontend/proxyheader"
	"chasqui/node"
	"chasqui/node/health"
	"chasqui/node/nodetest"
)

// files are the files that a proxy reads. They are safe for concurrent use.
type files struct {
	mu      sync.Mutex // guards content
	content map[string][]byte
}

func (f *files) read(path string) ([]byte, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if content, ok := f.content[path]; ok {
		return content, nil
	}
	return nil, fs.ErrNotExist
}

func (f *files) put(path string, content []byte) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.content[path] = content
}

// world is a proxy with a frontend that answers each line with the line and with what it knows of the client.
type world struct {
	t       testing.TB
	host    node.Host
	files   *files
	proxy   *Proxy
	address string
}

func newWorld(t testing.TB, config Config) *world { return newWorldOf(t, config, 0) }

// newWorldOf returns a world in which the proxy may open only so many files; 0 is no limit.
func newWorldOf(t testing.TB, config Config, openMax int) *world {
	t.Helper()
	w := &world{t: t, host: nodetest.RealHost(t), files: &files{content: map[string][]byte{}}}
	w.host.OpenFilesMax = openMax
	w.renew(time.Hour)
	config.Frontend = node.LocalPrefix + filepath.Join(t.TempDir(), "s")
	config.Files.Certificate, config.Files.Key = "certificate", "key"
	frontend, err := w.host.Network.Listen(config.Frontend)
	require.NoError(t, err)
	t.Cleanup(func() { _ = frontend.Close() })
	w.host.Tasks.Go("frontend", func(context.Context) { w.answer(frontend) })
	if config.Files.ClientCA != "" {
		authority, _ := nodetest.Certificate(t, time.Now(), time.Now().Add(time.Hour))
		w.files.put(config.Files.ClientCA, authority)
	}
	w.proxy, err = New(w.host, config, w.files.read)
	require.NoError(t, err)
	t.Cleanup(w.proxy.Close)
	listener, err := w.host.Network.Listen("127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { _ = listener.Close() })
	w.address = listener.Addr().String()
	w.host.Tasks.Go("proxy", func(context.Context) { w.proxy.Serve(listener) })
	return w
}

func (w *world) answer(l net.Listener) {
	for {
		conn, err := l.Accept()
		if err != nil {
			return
		}
		w.host.Tasks.Go("frontend-connection", func(context.Context) {
			defer conn.Close()
			origin, err := proxyheader.Trusted{}.ReadOrigin(w.host.Clock, conn, time.Minute)
			if err != nil {
				return
			}
			for lines := bufio.NewScanner(conn); lines.Scan(); {
				fmt.Fprintf(conn, "%s %v %t %t\n", lines.Text(), origin.Client, origin.TLS, origin.HealthCheck)
			}
			fmt.Fprintln(conn, "end")
		})
	}
}

// renew replaces the certificate and returns it.
func (w *world) renew(lasting time.Duration) []byte {
	w.t.Helper()
	certificate, key := nodetest.Certificate(w.t, time.Now().Add(-time.Minute), time.Now().Add(lasting))
	w.files.put("certificate", certificate)
	w.files.put("key", key)
	return certificate
}

// connect returns a client's connection. It begins with a PROXY header, if there is one.
func (w *world) connect(header []byte, config *tls.Config) (*tls.Conn, error) {
	w.t.Helper()
	conn, err := net.DialTimeout("tcp", w.address, 10*time.Second)
	require.NoError(w.t, err)
	w.t.Cleanup(func() { _ = conn.Close() })
	require.NoError(w.t, conn.SetDeadline(time.Now().Add(20*time.Second)))
	_, err = conn.Write(header)
	require.NoError(w.t, err)
	client := tls.Client(conn, config)
	return client, client.Handshake()
}

func (w *world) codes() []health.Code {
	var codes []health.Code
	for _, p := range w.host.Problems.Problems() {
		codes = append(codes, p.Code)
	}
	return codes
}

var anyCertificate = &tls.Config{InsecureSkipVerify: true, NextProtos: []string{"h2", "http/1.1"}}

func TestTheFrontendHearsOfTheClientAndOfTLS(t *testing.T) {
	w := newWorld(t, Config{})
	client, err := w.connect(nil, anyCertificate)
	require.NoError(t, err)
	require.Equal(t, "http/1.1", client.ConnectionState().NegotiatedProtocol)
	fmt.Fprintln(client, "hello")
	require.NoError(t, client.CloseWrite())
	answer, err := io.ReadAll(client)
	require.NoError(t, err)
	require.Equal(t, "hello "+client.LocalAddr().String()+" true false\nend\n", string(answer))
	connections, ends := w.proxy.Status()
	require.LessOrEqual(t, connections, 1)
	require.WithinDuration(t, time.Now().Add(time.Hour), ends, time.Minute)

	old := anyCertificate.Clone()
	old.MaxVersion = tls.VersionTLS11
	_, err = w.connect(nil, old)
	require.Error(t, err)
}

func TestBehindABalancer(t *testing.T) {
	w := newWorld(t, Config{
		TrustedProxies: proxyheader.Trusted{netip.MustParsePrefix("127.0.0.0/8")}, Files: Files{ClientCA: "authority"},
	})
	check, err := proxyheader.Origin{HealthCheck: true}.Header()
	require.NoError(t, err)
	client, err := w.connect(check, anyCertificate)
	require.NoError(t, err, "a health check needs no certificate")
	fmt.Fprintln(client, "well?")
	answer, err := bufio.NewReader(client).ReadString('\n')
	require.NoError(t, err)
	require.Equal(t, "well? <nil> false true\n", answer)

	user := &net.TCPAddr{IP: net.IPv4(203, 0, 113, 7), Port: 5000}
	header, err := proxyheader.Origin{Client: user, Server: user}.Header()
	require.NoError(t, err)
	client, err = w.connect(header, anyCertificate)
	if err == nil { // with TLS 1.3 a client hears of the refusal after its handshake
		_, err = client.Read(make([]byte, 1))
	}
	require.ErrorContains(t, err, "certificate required")

	authority, key := nodetest.Certificate(t, time.Now().Add(-time.Minute), time.Now().Add(time.Hour))
	w.files.put("authority", authority)
	w.proxy.Reload()
	pair, err := tls.X509KeyPair(authority, key)
	require.NoError(t, err)
	known := anyCertificate.Clone()
	known.Certificates = []tls.Certificate{pair}
	client, err = w.connect(header, known)
	require.NoError(t, err)
	fmt.Fprintln(client, "hello")
	answer, err = bufio.NewReader(client).ReadString('\n')
	require.NoError(t, err)
	require.Equal(t, "hello 203.0.113.7:5000 true false\n", answer)

	_, err = w.connect(nil, anyCertificate)
	require.Error(t, err, "a trusted proxy must say who its client is")
}

func TestAHeaderFromAStrangerIsRefused(t *testing.T) {
	w := newWorld(t, Config{})
	check, err := proxyheader.Origin{HealthCheck: true}.Header()
	require.NoError(t, err)
	_, err = w.connect(check, anyCertificate)
	require.Error(t, err)
}

func TestACertificateIsReplacedWhileClientsAreConnected(t *testing.T) {
	w := newWorld(t, Config{})
	shown := func() []byte {
		t.Helper()
		client, err := w.connect(nil, anyCertificate)
		require.NoError(t, err)
		return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: client.ConnectionState().PeerCertificates[0].Raw})
	}
	first := shown()
	before, err := w.connect(nil, anyCertificate)
	require.NoError(t, err)
	look := func(want []byte, problems ...health.Code) {
		t.Helper()
		w.proxy.Reload()
		require.Equal(t, string(want), string(shown()))
		require.Equal(t, problems, w.codes())
	}
	look(first)
	second, key := nodetest.Certificate(t, time.Now().Add(-time.Minute), time.Now().Add(time.Hour))
	w.files.put("certificate", second)
	look(first, health.CertificateRefused) // the key is still the old one
	look(first, health.CertificateRefused)
	w.files.put("key", key)
	look(second)
	w.files.put("key", nil)
	look(second, health.CertificateRefused)
	w.files.mu.Lock()
	delete(w.files.content, "key")
	w.files.mu.Unlock()
	look(second, health.CertificateRefused)
	w.files.put("key", key)
	look(second)
	w.renew(-time.Second)
	look(second, health.CertificateRefused) // it has ended
	look(w.renew(20*time.Second), health.CertificateEnds)
	look(w.renew(time.Hour))

	fmt.Fprintln(before, "still there")
	answer, err := bufio.NewReader(before).ReadString('\n')
	require.NoError(t, err)
	require.Contains(t, answer, "still there")
}

func TestOneClientDoesNotKeepOthersOut(t *testing.T) {
	w := newWorldOf(t, Config{TrustedProxies: proxyheader.Trusted{netip.MustParsePrefix("127.0.0.0/8")}}, keptFiles+2*10)
	from := func(ip byte) *tls.Conn {
		t.Helper()
		address := &net.TCPAddr{IP: net.IPv4(203, 0, 113, ip), Port: 5000}
		header, err := proxyheader.Origin{Client: address, Server: address}.Header()
		require.NoError(t, err)
		client, err := w.connect(header, anyCertificate)
		require.NoError(t, err)
		fmt.Fprintln(client, "hello")
		_, err = bufio.NewReader(client).ReadString('\n')
		require.NoError(t, err)
		return client
	}
	var greedy []*tls.Conn
	for range 10 {
		greedy = append(greedy, from(7))
	}
	for i := range 5 {
		from(byte(10 + i))
		_, err := greedy[i].Read(make([]byte, 1))
		require.Error(t, err, "the greedy client has lost a connection")
	}
}

func TestAProxyDoesNotStartWithoutACertificate(t *testing.T) {
	host := nodetest.RealHost(t)
	certificate, _ := nodetest.Certificate(t, time.Now(), time.Now().Add(time.Hour))
	_, key := nodetest.Certificate(t, time.Now(), time.Now().Add(time.Hour))
	for name, content := range map[string]map[string][]byte{
		"no files":             {},
		"the key of another":   {"c": certificate, "k": key},
		"not a certificate":    {"c": key, "k": key},
		"no key":               {"c": certificate, "k": certificate},
		"certificate is empty": {"c": nil, "k": key},
	} {
		_, err := New(host, Config{Files: Files{Certificate: "c", Key: "k"}}, (&files{content: content}).read)
		require.Error(t, err, name)
	}
}

func TestUnfinishedHandshakesKeepNobodyOut(t *testing.T) {
	var h handshakes
	connections := map[int]net.Conn{}
	begin := func(customer int) (func(), error) {
		here, there := net.Pipe()
		connections[len(connections)] = there
		return h.begin(here, netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 0, byte(customer >> 8), byte(customer)}), 32))
	}
	for range handshakesEach {
		_, err := begin(0)
		require.NoError(t, err)
	}
	_, err := begin(0)
	require.ErrorIs(t, err, errHandshakes)
	var done []func()
	for i := range handshakesMax {
		end, err := begin(1 + i)
		require.NoError(t, err)
		done = append(done, end)
	}
	_, err = connections[0].Read(make([]byte, 1))
	require.ErrorIs(t, err, io.EOF, "the oldest was ended")
	_, err = begin(0)
	require.NoError(t, err)
	for _, end := range done {
		end()
	}
	require.Len(t, h.open, 1)
}

// FuzzCertificate replaces the files by others. Whatever they have, the proxy must go on with a certificate that it can
// use.
func FuzzCertificate(f *testing.F) {
	certificate, key := nodetest.Certificate(f, time.Now().Add(-time.Minute), time.Now().Add(time.Hour))
	f.Add(certificate, key, certificate)
	f.Add(certificate[:len(certificate)/2], key, []byte("-----BEGIN"))
	host := nodetest.RealHost(f)
	host.Log = slog.New(slog.DiscardHandler) // a fuzz target must not write to the output of its test
	f.Fuzz(func(t *testing.T, newCertificate, newKey, authority []byte) {
		source := &files{content: map[string][]byte{"c": certificate, "k": key, "a": certificate}}
		c, err := openCertificates(host, Files{Certificate: "c", Key: "k", ClientCA: "a"}, source.read)
		require.NoError(t, err)
		source.content = map[string][]byte{"c": newCertificate, "k": newKey, "a": authority}
		c.look()
		here, there := net.Pipe()
		defer here.Close()
		go func() { _ = tls.Server(there, c.current.Load().checks).Handshake() }()
		require.NoError(t, tls.Client(here, anyCertificate).Handshake())
	})
}

// BenchmarkHandshake measures both ends of a new connection.
func BenchmarkHandshake(b *testing.B) {
	w := newWorld(b, Config{})
	for b.Loop() {
		client, err := w.connect(nil, anyCertificate)
		require.NoError(b, err)
		require.NoError(b, client.Close())
	}
}
