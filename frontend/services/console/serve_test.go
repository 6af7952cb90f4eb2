package console

import (
	"flag"
	"net"
	"net/http"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/node"
	"chasqui/node/real"
)

var serveAt = flag.String("serve", "",
	"serve the console of an invented system at this address, with files from the disk")

// testHost is this machine.
func testHost(t *testing.T) node.Host {
	t.Helper()
	host, err := real.New(real.Options{Name: "console", LogOutput: os.Stderr})
	require.NoError(t, err)
	t.Cleanup(host.Tasks.Stop)
	return host
}

func newConsole(t *testing.T, f *fake, config Config) *Console {
	t.Helper()
	config.Account, config.Region, config.Endpoint = fakeAccount, "us-east-1", "http://127.0.0.1:9324"
	c, err := New(testHost(t), config, Sources{API: f, Cluster: f, Records: f, Queues: f, Messages: f, Lives: f})
	require.NoError(t, err)
	return c
}

// TestServe is for people who work on the pages: go test ./console -run Serve -serve 127.0.0.1:9399 -timeout 0. A
// request for /kill?host=backend-1 ends a host, and /revive?host=backend-1 brings it back.
func TestServe(t *testing.T) {
	if *serveAt == "" {
		t.Skip("only with -serve")
	}
	f := newFake(time.Now)
	c := newConsole(t, f, Config{Open: true})
	c.files = os.DirFS("files")
	mux := http.NewServeMux()
	mux.Handle(Path, c)
	mux.Handle(Path+"page/", http.StripPrefix(Path+"page", http.FileServerFS(os.DirFS("page"))))
	mux.HandleFunc("/kill", func(_ http.ResponseWriter, r *http.Request) { f.kill(r.FormValue("host"), true) })
	mux.HandleFunc("/revive", func(_ http.ResponseWriter, r *http.Request) { f.kill(r.FormValue("host"), false) })
	listener, err := net.Listen("tcp", *serveAt)
	require.NoError(t, err)
	t.Logf("http://%s%s", *serveAt, Path)
	require.NoError(t, http.Serve(listener, mux)) //nolint:gosec // for one person
}
