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
	"chasqui/node/replicas"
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
		return command.run(ctx, g)
	}).stop()
	require.NoError(t, <-found)
}

// A rolling restart waits for /readyz. A host that runs but has not been accepted yet must not let it go on.
func TestABackendHostIsNotReadyBeforeItIsAccepted(t *testing.T) {
	line, err := parse(t, append(roleOn("backend", "b", t.TempDir(), "127.0.0.1:0"), "--plain-cluster",
		"--admin=127.0.0.1:0")...)
	require.NoError(t, err)
	p, err := line.Backend.open(&line.Global)
	require.NoError(t, err)
	defer p.stop()
	status, _ := get(t, p.admin.Address(), "/livez")
	require.Equal(t, http.StatusOK, status)
	status, text := get(t, p.admin.Address(), "/readyz")
	require.Equal(t, http.StatusServiceUnavailable, status)
	require.Equal(t, "b: waits to be accepted by the metadata service\n", text)
	status, _ = get(t, p.admin.Address(), "/metrics/queues")
	require.Equal(t, http.StatusOK, status)
}

// A host that is not yet in all of its groups is not ready: the operator would restart the next host, and slots would
// lack a majority.
func TestWhenABackendHostIsReady(t *testing.T) {
	group := func(role, leader string) replicas.Status {
		return replicas.Status{Role: role, HostID: "b", Leader: leader,
			Configuration: replicas.Configuration{Voters: []replicas.MemberName{replicas.NameOf("b", 0)}}}
	}
	follows, rejoins := group(replicas.RoleFollower, "a"), group(replicas.RoleRejoining, "a")
	leads, waits := group(replicas.RoleLeader, "b"), group(replicas.RoleFollower, "")
	for _, c := range []struct {
		accepted bool
		groups   []replicas.Status
		behind   int
		lost     int
		healthy  bool
		whole    bool
		detail   string
	}{
		{false, nil, 0, 0, false, false, "waits to be accepted by the metadata service"},
		{true, nil, 0, 0, true, true, "registered; holds no slot"},
		{true, []replicas.Status{follows}, 1, 0, false, false, "catches up with 1 of 1 slot"},
		{true, []replicas.Status{rejoins}, 0, 0, false, false, "rejoins 1 of 1 slot, 0 without a leader"},
		{true, []replicas.Status{follows, leads}, 0, 0, true, true, "leads 1 of 2 slots, 0 without a leader"},
		{true, []replicas.Status{waits}, 1, 0, false, false, "leads 0 of 1 slot, 1 without a leader"},
		{true, []replicas.Status{waits}, 0, 0, false, true, "leads 0 of 1 slot, 1 without a leader"},
		{true, nil, 0, 8, false, false, "lacks 8 of the replicas that it had before it lost its data"},
		{true, []replicas.Status{follows}, 0, 5, false, false,
			"lacks 5 of the replicas that it had before it lost its data"},
	} {
		healthy, whole, detail := judgeBackend(c.accepted, c.groups, c.behind, c.lost)
		require.Equal(t, []any{c.healthy, c.whole, c.detail}, []any{healthy, whole, detail})
	}
}

// If one slot had no leader, and all its hosts were not ready for that, no client would reach the other slots.
func TestAHostStaysReadyWithoutALeader(t *testing.T) {
	p := &role{}
	healthy, whole := false, true
	health := p.judged(func() (bool, bool, string) { return healthy, whole, "" })
	ready := func() bool {
		able, _ := p.ready(t.Context())
		return able
	}
	require.False(t, ready(), "it has just started")
	healthy = true
	require.True(t, ready())
	healthy = false
	require.True(t, ready())
	able, _ := health(t.Context())
	require.False(t, able, "operators must see it")
	whole = false
	require.False(t, ready())
}

func TestDevShowsItsHealthAndMetrics(t *testing.T) {
	command, profiles := devOf(t), freeAddress(t)
	s := start(t, command.Listen, func(ctx context.Context, g *cli.Global) error {
		g.Pprof = profiles
		return command.run(ctx, g)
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
