//go:build unix

package status_test

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/app"
	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/drill"
	"chasqui/node/nodetest"
)

func TestFollowingTheChecklistLeavesNothingToDo(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		d.OpenFiles.Store(4096)
		d.Free.Store(1 << 40)
		d.Dev("--auth on")
		for _, command := range []string{"queue create once -a ChasquiDelivery=atMostOnce", "topic create news",
			"queue create events -a ChasquiRetention=log", "queue create orphan --dlq gone --max-receives 2",
			"queue delete gone -y", "queue create refused", "topic subscribe news once --dead-letter refused"} {
			d.Run(command)
		}
		require.NoError(d, os.Symlink("dev/keyring", "link"))
		lines, names := d.Check("--keyring-copy link")
		require.Equal(d, "copies tls access root-key keyring backups open-files dead-letters alerts", names["to-do"])
		require.Equal(d, []string{drill.Account + "/orphan", drill.Account + "/steady"}, lines["dead-letters"].Subjects)
		require.Equal(d, []string{drill.KeyIn(d.Run("context env"))[0] + " from 127.0.0.1"}, lines["access"].Subjects)

		d.Advice = lines["dead-letters"].Remedy
		for _, queue := range []string{"orphan", "steady"} {
			d.Run(strings.NewReplacer("DEAD-LETTER-QUEUE", "dead", "QUEUE", queue).Replace(d.Says(`queue set .* 5`)))
		}
		d.Write("policy", `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"sqs:*","Resource":"*"}]}`)
		d.Write("words", "a passphrase")
		for _, command := range []string{"user create shop", "policy attach shop all -f policy", "backup saved",
			"key create shop --file shop-key", "keyring export dev/keyring copy --passphrase words", "keyring create other"} {
			d.Run(command)
		}
		certificate, private := nodetest.Certificate(d, time.Now(), time.Now().AddDate(1, 0, 0))
		d.Write("cert.pem", string(certificate))
		d.Write("key.pem", string(private))
		d.Secure = &tls.Config{RootCAs: x509.NewCertPool()}
		d.Secure.RootCAs.AppendCertsFromPEM(certificate)
		key, err := os.ReadFile("shop-key")
		require.NoError(d, err)
		d.Stop("a consumer of steady0")
		d.UseSteady(drill.KeyIn(string(key)))
		require.NoError(d, os.Rename("dev/root-key", "root-key"))
		d.OpenFiles.Store(16384)
		d.Restart("dev", "--certificate cert.pem --certificate-key key.pem --public-url https://localhost:9324")
		d.AwaitCommand("status")
		page, err := d.Browser().Get("http://127.0.0.1:9325/metrics")
		require.NoError(d, err)
		require.NoError(d, page.Body.Close())

		served := d.Served.Load()
		lines, names = d.Check("--keyring-copy other")
		require.Equal(d, "copies keyring", names["to-do"], lines)
		require.Greater(d, d.Served.Load(), served)
		require.Regexp(d, `\nkeyring +fine (?s:.*)\n0 to do, 10 fine, 8 not seen from here$`,
			d.Run("check --skip copies --keyring-copy copy --passphrase words"))
		require.Contains(d, d.Said("check --keyring-copy copy"), "needs its --passphrase")
		require.Contains(d, d.Said("check --skip copy"), "the checks are health, copies")
		d.Stop("dev")
		require.Equal(d, cli.ExitUnavailable, app.CodeOf(d.Execute(d.Context(), "check", io.Discard, io.Discard)))
	})
}

func TestCheckAsksEveryMachine(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		d.Free.Store(1 << 40)
		d.Found(3, "")
		d.Write("127.0.0.2/root-key", "")
		lines, names := d.Check("")
		require.Equal(d, "health copies zones disks clocks open-files", names["fine"], lines)
		require.Equal(d, []string{"127.0.0.2"}, lines["root-key"].Subjects)
		require.Len(d, lines["access"].Subjects, 3)
		d.Stop("127.0.0.3")
		lines, names = d.Check("")
		require.Equal(d, "zones", names["fine"], lines)
		require.Equal(d, []string{"127.0.0.3"}, lines["clocks"].Subjects)
	})
}
