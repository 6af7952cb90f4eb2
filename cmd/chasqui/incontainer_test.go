//go:build unix

package main

import (
	"context"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/node/localcluster"
	"chasqui/node/nodetest"
)

// The network of a drill has no DNS, as in a pod whose name is not published yet.

// startAndRead starts a server, and returns what it has printed once it is ready.
func (d *drill) startAndRead(name, command string) string {
	d.Helper()
	d.stop(name)
	d.lines[name] = command
	var printed nodetest.Output
	ended := make(chan error, 1)
	d.background(name, func(ctx context.Context) {
		ended <- d.execute(ctx, command+" --log-level warn", &printed, &d.log)
	})
	d.await(func() error {
		select {
		case err := <-ended:
			require.FailNow(d, "the server has exited", "%s: %v", command, err)
		default:
		}
		if !strings.Contains(printed.String(), "chasqui is ready") {
			return os.ErrDeadlineExceeded
		}
		return nil
	})
	return printed.String()
}

func TestCommandsInAPodNeedNoDNSAndPrintTheServiceForApplications(t *testing.T) {
	const pod = "serve --alone --data data --self queues-0.queues-hosts --slots 1" + smallJournal
	runDrill(t, "", func(d *drill) {
		d.startAndRead("pod", pod)
		d.run("key create --root")
		d.run("queue create hello")
		require.Contains(d, d.run("queue ls --data data --contexts none"), "hello")

		d.startAndRead("pod", pod+" --public-url http://queues.shop:80")
		d.run("msg send hello world")
		require.Contains(d, d.run("context env"), "AWS_ENDPOINT_URL_SQS=http://queues.shop:80\n")

		d.startAndRead("pod", pod+" --public-url https://proxy.example")
		require.Contains(d, d.said("queue ls"), "no answer from https://proxy.example", "the proxy ends TLS")
	})
}

func TestCommandsOnEachOfThreeMachinesNeedNoDNSForIt(t *testing.T) {
	runDrill(t, "", func(d *drill) {
		d.found(3, "--public-url http://queues.shop:9324 --allow-host *")
		d.run("queue ls --contexts contexts-127.0.0.2")
		file := readRecordedCluster(d.T, machineB)
		require.Equal(d, file.Of(localcluster.AllRoles)[0].RPC, file.Local)
	})
}

func TestNoPrintedAddressHasAnUnspecifiedHost(t *testing.T) {
	for _, server := range []string{"serve --alone" + smallJournal, "dev"} {
		runDrill(t, "", func(d *drill) {
			printed := d.startAndRead("host", server+" --data data --slots 1 --listen 0.0.0.0:9324 --admin :9325")
			for _, command := range []string{"console", "console --admin [::]:9325", "context ls -o json", "status"} {
				printed += d.run(command)
			}
			require.Contains(d, printed, "http://127.0.0.1:9325/console/#login=")
			require.NotRegexp(d, `0\.0\.0\.0|\[::\]|//:`, printed)

			request, err := http.NewRequestWithContext(d.Context(), http.MethodGet, "http://127.0.0.5:9324/", nil)
			require.NoError(d, err)
			request.Header.Set("Accept", "text/html")
			response, err := d.browser().Transport.RoundTrip(request)
			require.NoError(d, err)
			require.NoError(d, response.Body.Close())
			require.Equal(d, "http://127.0.0.5:9325/console/", response.Header.Get("Location"))
		})
	}
}

func TestDevInAContainerSaysWhatToAdd(t *testing.T) {
	const dev = "dev --data data --slots 1 "
	runDrill(t, "", func(d *drill) {
		d.Setenv("container", "oci")
		printed := d.startAndRead("dev", dev)
		_, err := d.network.Dial(d.Context(), "10.0.0.2:9324")
		require.Error(d, err, "it has no access keys, and may be in the machine's network")
		flags := regexp.MustCompile(`add:\s+(--listen.*)`).FindStringSubmatch(printed)
		require.NotNil(d, flags, printed)

		require.NotContains(d, d.startAndRead("dev", dev+flags[1]), "WARNING")
		d.run("queue ls --endpoint http://10.0.0.2:9324")
	})
}

func TestCommandsHaveTheRootKeyAfterARestore(t *testing.T) {
	const serve = "serve --alone --slots 1" + smallJournal
	runDrill(t, "", func(d *drill) {
		d.startAndRead("host", serve+" --data old")
		d.run("key create --root")
		key := keyIn(d.run("context env"))
		d.run("queue create hello")
		d.run("msg send hello world")
		d.run("backup backup")

		d.startAndRead("host", serve+" --data copy --keyring old/keyring")
		require.Contains(d, d.run("restore backup"), "no access key yet: chasqui key create --root")

		d.startAndRead("host", serve+" --data new --keyring old/keyring")
		d.run("restore backup --take-over")
		require.Contains(d, d.run("msg receive hello"), "world")
		require.Equal(d, key, keyIn(d.run("context env")))

		d.run("key create --root") // as scripts for earlier releases do
		require.NotEqual(d, key, keyIn(d.run("context env")))
		require.Contains(d, d.said("key create --root"), "exists already")
	})
}
