//go:build unix

package main

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/status"
	"chasqui/node/nodetest"
)

// check runs "chasqui check" once all reports are in, and returns its lines by name, and their names by result.
func (d *drill) check(flags string) (lines map[string]status.Check, names map[string]string) {
	d.Helper()
	time.Sleep(3 * drillStep)
	var out bytes.Buffer
	var report status.CheckReport
	err := d.execute(d.Context(), "check -o json "+flags, &out, io.Discard)
	require.NoError(d, json.Unmarshal(out.Bytes(), &report), "%v", err)
	lines, names = map[string]status.Check{}, map[string]string{}
	for _, line := range report.Checks {
		lines[line.Name], names[line.Result] = line, strings.TrimSpace(names[line.Result]+" "+line.Name)
	}
	require.Equal(d, names["to-do"] != "", errors.Is(err, cli.Reported(1)), "%v", err)
	return lines, names
}

func TestFollowingTheChecklistLeavesNothingToDo(t *testing.T) {
	runDrill(t, "", func(d *drill) {
		d.openFiles.Store(4096)
		d.free.Store(1 << 40)
		d.dev("--auth on")
		for _, command := range []string{"queue create once -a ChasquiDelivery=atMostOnce", "topic create news",
			"queue create events -a ChasquiRetention=log", "queue create orphan --dlq gone --max-receives 2",
			"queue delete gone", "queue create refused", "topic subscribe news once --dead-letter refused"} {
			d.run(command)
		}
		require.NoError(d, os.Symlink("dev/keyring", "link"))
		lines, names := d.check("--keyring-copy link")
		require.Equal(d, "copies tls access root-key keyring backups open-files dead-letters alerts", names["to-do"])
		require.Equal(d, []string{account + "/orphan", account + "/steady"}, lines["dead-letters"].Subjects)
		require.Equal(d, []string{keyIn(d.run("context env"))[0] + " from 127.0.0.1"}, lines["access"].Subjects)

		d.advice = lines["dead-letters"].Remedy
		for _, queue := range []string{"orphan", "steady"} {
			d.run(strings.NewReplacer("DEAD-LETTER-QUEUE", "dead", "QUEUE", queue).Replace(d.says(`queue set .* 5`)))
		}
		d.write("policy", `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"sqs:*","Resource":"*"}]}`)
		d.write("words", "a passphrase")
		for _, command := range []string{"user create shop", "policy attach shop all -f policy", "backup saved",
			"key create shop --file shop-key", "keyring export dev/keyring copy --passphrase words", "keyring create other"} {
			d.run(command)
		}
		certificate, private := nodetest.Certificate(d, time.Now(), time.Now().AddDate(1, 0, 0))
		d.write("cert.pem", string(certificate))
		d.write("key.pem", string(private))
		d.secure = &tls.Config{RootCAs: x509.NewCertPool()}
		d.secure.RootCAs.AppendCertsFromPEM(certificate)
		key, err := os.ReadFile("shop-key")
		require.NoError(d, err)
		d.stop("a consumer of steady0")
		d.useSteady(keyIn(string(key)))
		require.NoError(d, os.Rename("dev/root-key", "root-key"))
		d.openFiles.Store(16384)
		d.restart("dev", "--certificate cert.pem --certificate-key key.pem --public-url https://localhost:9324")
		d.awaitCommand("status")
		page, err := d.browser().Get("http://127.0.0.1:9325/metrics")
		require.NoError(d, err)
		require.NoError(d, page.Body.Close())

		served := d.served.Load()
		lines, names = d.check("--keyring-copy other")
		require.Equal(d, "copies keyring", names["to-do"], lines)
		require.Greater(d, d.served.Load(), served)
		require.Regexp(d, `\nkeyring +fine (?s:.*)\n0 to do, 10 fine, 6 not seen from here$`,
			d.run("check --skip copies --keyring-copy copy --passphrase words"))
		require.Contains(d, d.said("check --keyring-copy copy"), "needs its --passphrase")
		require.Contains(d, d.said("check --skip copy"), "the checks are health, copies")
		d.stop("dev")
		require.Equal(d, cli.ExitUnavailable, codeOf(d.execute(d.Context(), "check", io.Discard, io.Discard)))
	})
}

func TestCheckAsksEveryMachine(t *testing.T) {
	runDrill(t, "", func(d *drill) {
		d.free.Store(1 << 40)
		d.found(3, "")
		d.write("127.0.0.2/root-key", "")
		lines, names := d.check("")
		require.Equal(d, "health copies zones disks clocks open-files", names["fine"], lines)
		require.Equal(d, []string{"127.0.0.2"}, lines["root-key"].Subjects)
		require.Len(d, lines["access"].Subjects, 3)
		d.stop("127.0.0.3")
		lines, names = d.check("")
		require.Equal(d, "zones", names["fine"], lines)
		require.Equal(d, []string{"127.0.0.3"}, lines["clocks"].Subjects)
	})
}
