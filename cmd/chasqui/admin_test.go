//go:build unix

package main

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/cli"
	"chasqui/node/identity"
)

// get returns what an admin address answers.
func get(t *testing.T, address, path string) (status int, text string) {
	t.Helper()
	answer, err := http.Get("http://" + address + path)
	require.NoError(t, err)
	defer answer.Body.Close()
	body, err := io.ReadAll(answer.Body)
	require.NoError(t, err)
	return answer.StatusCode, string(body)
}

// scrape returns the metrics that a process shows.
func scrape(t *testing.T, address string) map[string]*dto.MetricFamily {
	t.Helper()
	status, text := get(t, address, "/metrics")
	require.Equal(t, http.StatusOK, status)
	parser := expfmt.NewTextParser(model.LegacyValidation)
	families, err := parser.TextToMetricFamilies(bytes.NewBufferString(text))
	require.NoError(t, err)
	return families
}

// A script waits for /readyz, and then reads the key.
func TestDevIsReadyWhenItsKeyIsThere(t *testing.T) {
	command, found := devOf(t, "--auth=on", "--admin="+freeAddress(t)), make(chan error, 1)
	defer start(t, command.Listen, func(ctx context.Context, g *cli.Global) error {
		go func() {
			for ctx.Err() == nil {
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
	}).stop()
	require.NoError(t, <-found)
}

func TestDevShowsItsHealthAndMetrics(t *testing.T) {
	command, profiles := devOf(t), freeAddress(t)
	s := start(t, command.Listen, func(ctx context.Context, g *cli.Global) error {
		g.Pprof = profiles
		return command.RunUntil(ctx, g)
	})
	for path, want := range map[string]int{"/debug/pprof/": http.StatusOK, "/metrics": http.StatusNotFound} {
		status, text := get(t, profiles, path)
		require.Equal(t, want, status, text)
	}
	s.create()
	s.send("hello")
	require.Len(t, s.receive(1), 1)
	admin := load(t, command.Data).Processes[0].Admin
	_, page := get(t, admin, "/console/queues")
	require.Contains(t, page, "<title>chasqui</title>")
	_, overview := get(t, admin, "/console/api/overview")
	require.Contains(t, overview, `"problems":[`, "nobody has to log in on this machine")
	for _, path := range []string{"/livez", "/readyz", "/debug/pprof/"} {
		status, text := get(t, admin, path)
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

	families := scrape(t, admin)
	sent := 0.0
	for _, m := range families["chasqui_requests_total"].Metric {
		if m.Label[1].GetValue() == "SendMessage" {
			require.Equal(t, "ok", m.Label[2].GetValue())
			sent += m.GetCounter().GetValue()
		}
	}
	require.Equal(t, 1.0, sent)
	s.stop()
}
