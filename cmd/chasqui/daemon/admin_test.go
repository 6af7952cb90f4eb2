//go:build unix

package daemon_test

import (
	"context"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/drill"
	"chasqui/node/identity"
)

// A script waits for /readyz, and then reads the key.
func TestDevIsReadyWhenItsKeyIsThere(t *testing.T) {
	command, found := drill.DevOf(t, "--auth=on", "--admin="+drill.FreeAddress(t)), make(chan error, 1)
	defer drill.StartSystem(t, command.Listen, func(ctx context.Context, g *cli.Global) error {
		go func() {
			for ; ctx.Err() == nil; time.Sleep(time.Millisecond) {
				answer, err := http.Get("http://" + command.Admin + "/readyz")
				if err != nil {
					continue
				}
				answer.Body.Close()
				if answer.StatusCode == http.StatusOK {
					_, err = os.Stat(filepath.Join(command.Data, identity.RootKeyName))
					found <- err
					return
				}
			}
		}()
		return command.RunUntil(ctx, g)
	}).Stop()
	require.NoError(t, <-found)
}

func TestDevShowsItsHealthAndMetrics(t *testing.T) {
	command, profiles := drill.DevOf(t), drill.FreeAddress(t)
	s := drill.StartSystem(t, command.Listen, func(ctx context.Context, g *cli.Global) error {
		g.Pprof = profiles
		return command.RunUntil(ctx, g)
	})
	for path, want := range map[string]int{"/debug/pprof/": http.StatusOK, "/metrics": http.StatusNotFound} {
		status, text := drill.Get(t, profiles, path)
		require.Equal(t, want, status, text)
	}
	s.Create()
	s.Send("hello")
	require.Len(t, s.Receive(1), 1)
	admin := drill.LoadCluster(t, command.Data).Processes[0].Admin
	_, page := drill.Get(t, admin, "/console/queues")
	require.Contains(t, page, "<title>chasqui</title>")
	_, overview := drill.Get(t, admin, "/console/api/overview")
	require.Contains(t, overview, `"problems":[`, "nobody has to log in on this machine")
	for _, path := range []string{"/livez", "/readyz", "/debug/pprof/"} {
		status, text := drill.Get(t, admin, path)
		require.Equal(t, http.StatusOK, status, text)
	}
	for _, path := range []string{"/debug/pprof/", "/metrics", "/metrics/queues"} {
		request, err := http.NewRequest(http.MethodGet, "http://"+admin+path, nil)
		require.NoError(t, err)
		request.Host = "page.example.org:9325"
		refused, err := http.DefaultClient.Do(request)
		require.NoError(t, err)
		require.NoError(t, refused.Body.Close())
		require.Equal(t, http.StatusForbidden, refused.StatusCode, path)
	}

	families := drill.Scrape(t, admin)
	sent := 0.0
	for _, m := range families["chasqui_requests_total"].Metric {
		if m.Label[1].GetValue() == "SendMessage" {
			require.Equal(t, "ok", m.Label[2].GetValue())
			sent += m.GetCounter().GetValue()
		}
	}
	require.Equal(t, 1.0, sent)
	s.Stop()
}
