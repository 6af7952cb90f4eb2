//go:build unix

package daemon_test

import (
	"net/http"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/drill"
	"chasqui/node/localcluster"
)

// The network of a drill has no DNS, as in a pod whose name is not published yet.

func TestCommandsInAPodNeedNoDNSAndPrintTheServiceForApplications(t *testing.T) {
	const pod = "serve --alone --data data --self queues-0.queues-hosts --slots 1" + drill.SmallJournal
	drill.Run(t, "", func(d *drill.Drill) {
		d.StartAndRead("pod", pod)
		d.Run("key create --root")
		d.Run("queue create hello")
		require.Contains(d, d.Run("queue ls --data data --contexts none"), "hello")

		d.StartAndRead("pod", pod+" --public-url http://queues.shop:80")
		d.Run("msg send hello world")
		require.Contains(d, d.Run("context env"), "AWS_ENDPOINT_URL_SQS=http://queues.shop:80\n")

		d.StartAndRead("pod", pod+" --public-url https://proxy.example")
		require.Contains(d, d.Said("queue ls"), "no answer from https://proxy.example", "the proxy ends TLS")
	})
}

func TestCommandsOnEachOfThreeMachinesNeedNoDNSForIt(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		d.Found(3, "--public-url http://queues.shop:9324 --allow-host *")
		d.Run("queue ls --contexts contexts-127.0.0.2")
		file := drill.ReadRecordedCluster(d.T, drill.MachineB)
		require.Equal(d, file.Of(localcluster.AllRoles)[0].RPC, file.Local)
	})
}

func TestNoPrintedAddressHasAnUnspecifiedHost(t *testing.T) {
	for _, server := range []string{"serve --alone" + drill.SmallJournal, "dev"} {
		drill.Run(t, "", func(d *drill.Drill) {
			printed := d.StartAndRead("host", server+" --data data --slots 1 --listen 0.0.0.0:9324 --admin :9325")
			for _, command := range []string{"console", "console --admin [::]:9325", "context ls -o json", "status"} {
				printed += d.Run(command)
			}
			require.Contains(d, printed, "http://127.0.0.1:9325/console/#login=")
			require.NotRegexp(d, `0\.0\.0\.0|\[::\]|//:`, printed)

			request, err := http.NewRequestWithContext(d.Context(), http.MethodGet, "http://127.0.0.5:9324/", nil)
			require.NoError(d, err)
			request.Header.Set("Accept", "text/html")
			response, err := d.Browser().Transport.RoundTrip(request)
			require.NoError(d, err)
			require.NoError(d, response.Body.Close())
			require.Equal(d, "http://127.0.0.5:9325/console/", response.Header.Get("Location"))
		})
	}
}

func TestDevInAContainerSaysWhatToAdd(t *testing.T) {
	const dev = "dev --data data --slots 1 "
	drill.Run(t, "", func(d *drill.Drill) {
		d.Setenv("container", "oci")
		printed := d.StartAndRead("dev", dev)
		_, err := d.Network.Dial(d.Context(), "10.0.0.2:9324")
		require.Error(d, err, "it has no access keys, and may be in the machine's network")
		flags := regexp.MustCompile(`add:\s+(--listen.*)`).FindStringSubmatch(printed)
		require.NotNil(d, flags, printed)

		require.NotContains(d, d.StartAndRead("dev", dev+flags[1]), "WARNING")
		d.Run("queue ls --endpoint http://10.0.0.2:9324")
	})
}

func TestCommandsHaveTheRootKeyAfterARestore(t *testing.T) {
	const serve = "serve --alone --slots 1" + drill.SmallJournal
	drill.Run(t, "", func(d *drill.Drill) {
		d.StartAndRead("host", serve+" --data old")
		d.Run("key create --root")
		key := drill.KeyIn(d.Run("context env"))
		d.Run("queue create hello")
		d.Run("msg send hello world")
		d.Run("backup backup")

		d.StartAndRead("host", serve+" --data copy --keyring old/keyring")
		require.Contains(d, d.Run("restore backup"), "no access key yet: chasqui key create --root")

		d.StartAndRead("host", serve+" --data new --keyring old/keyring")
		d.Run("restore backup --take-over")
		require.Contains(d, d.Run("msg receive hello"), "world")
		require.Equal(d, key, drill.KeyIn(d.Run("context env")))

		d.Run("key create --root") // as scripts for earlier releases do
		require.NotEqual(d, key, drill.KeyIn(d.Run("context env")))
		require.Contains(d, d.Said("key create --root"), "exists already")
	})
}
