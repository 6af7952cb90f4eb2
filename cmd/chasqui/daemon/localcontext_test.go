//go:build unix

package daemon_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/drill"
	"chasqui/node/nodetest"
	"chasqui/node/nodetest/ports"
)

// announce starts a server in a data directory, and returns what it prints when it is ready.
func announce(d *drill.Drill, command, data string, port int) string {
	d.Helper()
	command += fmt.Sprintf(" --data %s --listen 127.0.0.1:%d --admin= --slots 1 --log-level warn", data, port)
	if strings.HasPrefix(command, "serve") {
		command += fmt.Sprintf(" --alone --auth off --self 127.0.0.1 --cluster 127.0.0.1:%d"+drill.SmallJournal, port+100)
	}
	var out nodetest.Output
	d.Background(data, func(ctx context.Context) { fmt.Fprintln(&d.Logs, d.Execute(ctx, command, &out, &d.Logs)) })
	d.Await(func() error {
		if !strings.Contains(out.String(), "is ready") {
			return fmt.Errorf("%s is not ready", data)
		}
		return nil
	})
	return out.String()
}

// reaches requires that commands with some flags go to a port.
func reaches(d *drill.Drill, flags string, port int) {
	d.Helper()
	require.Contains(d, d.Run("context env "+flags), fmt.Sprintf("SQS=http://127.0.0.1:%d\n", port))
}

func TestCommandsStayWithAProductionServer(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		require.NotContains(d, announce(d, "serve", "production", 9001), "context")
		require.Contains(d, announce(d, "serve", "copy", 9002), "The context local stays with the server at "+
			"http://127.0.0.1:9001.\nThe current context is local. For this server, add -c local-2")
		reaches(d, "", 9001)
		reaches(d, "-c local-2", 9002)

		d.Stop("production", "copy")
		require.Contains(d, announce(d, "dev", "dev", 9003), "queue create hello -c local-3")
		require.Contains(d, announce(d, "serve", "copy", 9004), "-c local-2")
		reaches(d, "", 9001)
		reaches(d, "-c local-2", 9004)

		// Requests for the stopped server now arrive at another one in any case.
		require.Contains(d, announce(d, "dev", "trial", 9001), "The previous context was renamed to local-4")
		require.Regexp(d, `(?s)"name": "local-4".*production`, d.Run("context ls -o json"))
		d.Stop("trial")
		require.Contains(d, announce(d, "serve", "production", 9001), "The context local now leads to this server")
		d.Run("queue ls --deleted")
	})
}

func TestAStoppedTrialGivesUpItsContext(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		announce(d, "dev", "first", 9001)
		require.Contains(d, announce(d, "dev", "second", 9002), "-c local-2")
		reaches(d, "", 9001)

		d.Stop("first", "second")
		require.Contains(d, announce(d, "dev", "second", 9003), "no longer to the stopped one")
		reaches(d, "", 9003)
		reaches(d, "-c local-2", 9003)

		d.Stop("second")
		announce(d, "serve", "removed", 9004)
		d.Stop("removed")
		require.NoError(d, os.RemoveAll("removed"))
		require.NotContains(d, announce(d, "dev", "first", 9001), "The context")
		reaches(d, "", 9001)
	})
}

func TestAServerSaysThatTheCurrentContextLeadsElsewhere(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		announce(d, "serve", "first", 9001)
		announce(d, "serve", "second", 9002)
		d.Run("context use local-2")
		d.Stop("first", "second")
		require.NoError(d, os.RemoveAll("first"))
		require.Contains(d, announce(d, "serve", "third", 9002),
			"The current context is local-2. For this server, add -c local to commands")
	})
}

func TestAFailedCommandNamesTheServerThatRuns(t *testing.T) {
	g := &cli.Global{Contexts: t.TempDir()}
	contexts, err := g.OpenContexts(true)
	require.NoError(t, err)
	listen := func(name string) net.Listener {
		listener, err := net.Listen("tcp", ports.ForTest(t))
		require.NoError(t, err)
		data := filepath.Join(t.TempDir(), name)
		server := &cli.Context{Endpoint: "http://" + listener.Addr().String(), Data: data, KeyFile: data + "/root-key"}
		require.NoError(t, contexts.Save(name, server))
		return listener
	}
	notes := func(flags ...string) string {
		var stderr strings.Builder
		args := append([]string{"queue", "create", "orders", "--contexts", g.Contexts}, flags...)
		require.ErrorContains(t, drill.RunLine(args, io.Discard, &stderr), "there is no access key")
		return stderr.String()
	}
	first, second := listen("local"), listen("local-2")
	require.Empty(t, notes(), "both servers run")

	require.NoError(t, first.Close())
	require.Regexp(t, `context local leads to the server in \S+local, which is not running.*context use local-2`, notes())
	require.Empty(t, notes("-c", "local"), "the user has chosen the stopped server")
	for _, variable := range []string{"CHASQUI_ENDPOINT", "AWS_ENDPOINT_URL_SQS"} {
		t.Run(variable, func(t *testing.T) {
			t.Setenv(variable, "http://"+first.Addr().String())
			require.Empty(t, notes(), "the variable would win over another context")
		})
	}

	require.NoError(t, second.Close())
	require.Empty(t, notes(), "no server runs")
}

func TestAServerKeepsAContextThatTheUserHasAdded(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		d.Run("context add local http://127.0.0.1:9001")
		require.Contains(d, announce(d, "dev", "dev", 9002), "-c local-2")
		reaches(d, "", 9001)
	})
}
