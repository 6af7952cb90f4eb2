//go:build unix

package daemon_test

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/drill"
	"chasqui/node/nodetest"
)

// visit sends a request, and returns its response with the body. It follows no redirects. header has names and values.
func visit(d *drill.Drill, method, url, body string, header ...string) (*http.Response, string) {
	request, err := http.NewRequest(method, url, strings.NewReader(body))
	require.NoError(d, err)
	for pair := range slices.Chunk(header, 2) {
		request.Header.Set(pair[0], pair[1])
	}
	request.Host = request.Header.Get("Host")
	response, err := d.Browser().Transport.RoundTrip(request)
	require.NoError(d, err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	require.NoError(d, err)
	return response, string(text)
}

// statusOf returns the status of a GET.
func statusOf(d *drill.Drill, url string, header ...string) int {
	response, _ := visit(d, http.MethodGet, url, "", header...) //nolint:bodyclose // visit has closed it
	return response.StatusCode
}

// actInConsole posts to the console at base, and returns the status and the new cookie.
func actInConsole(d *drill.Drill, base, action, body, cookie string) (status int, newCookie string) {
	//nolint:bodyclose // visit has closed it
	response, _ := visit(d, http.MethodPost, base+"/console/api/"+action, body, "Origin", base, "Chasqui-Console", "1",
		"Cookie", cookie)
	return response.StatusCode, response.Header.Get("Set-Cookie")
}

// logIn opens a link of "chasqui console" at the console at base.
func logIn(d *drill.Drill, base, link string) (status int, cookie string) {
	_, token, _ := strings.Cut(link, "#login=")
	return actInConsole(d, base, "login", `{"token":"`+token+`"}`, "")
}

func TestWebPagesCannotUseAServerWithoutAuthentication(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		d.Start("compat", "serve --alone --compat --data d --self 127.0.0.1 --slots 1 --listen 10.0.0.5:9324 "+
			"--admin 10.0.0.5:9325"+drill.SmallJournal)
		d.AwaitCommand("queue create orders")
		const api, admin, browser = "http://10.0.0.5:9324", "http://10.0.0.5:9325", "Mozilla/5.0"
		require.Equal(d, http.StatusForbidden,
			statusOf(d, api+"/"+drill.Account+"/orders?Action=PurgeQueue", "User-Agent", browser))
		for _, url := range []string{api + "/?Action=ListQueues", admin + "/metrics", admin + "/metrics/queues",
			admin + "/statistics/queues", admin + "/console/", admin + "/console/api/queues"} {
			rebound := []string{"Host", "evil.example", "User-Agent", browser, "Origin", "http://evil.example"}
			require.Equal(d, http.StatusForbidden, statusOf(d, url, rebound...), url)
			require.Equal(d, http.StatusOK, statusOf(d, url, "Host", "elasticmq:9324"), url)
			if !strings.Contains(url, "/console/api/") {
				require.Equal(d, http.StatusOK, statusOf(d, url, "Host", "queues.shop:9324"), url)
			}
		}
		for _, url := range []string{api + "/health", admin + "/health", admin + "/readyz"} {
			require.Equal(d, http.StatusOK, statusOf(d, url, "Host", "queues.example.org", "User-Agent", browser), url)
		}
		require.Equal(d, http.StatusOK, statusOf(d, admin+"/console/api/queues", "Host", "elasticmq", "User-Agent", browser))
	})
}

func TestALogoutOutlivesRestartsAndOutagesOfTheCatalog(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		const base = "http://127.0.0.1:9325"
		d.Roles(3, 1, "")
		d.Restart("frontend-1", "--auth on --admin 127.0.0.1:9325")
		time.Sleep(10 * time.Second)
		var links, cookies []string
		for _, down := range [][]string{nil, {"metadata-2", "metadata-3"}} {
			d.Stop(down...)
			link := d.Run("console --keyring keyring --admin 127.0.0.1:9325")
			status, cookie := logIn(d, base, link)
			require.Equal(d, http.StatusOK, status)
			require.Equal(d, http.StatusOK, statusOf(d, base+"/console/api/me", "Cookie", cookie))
			status, _ = actInConsole(d, base, "logout", "{}", cookie)
			require.Equal(d, http.StatusOK, status)
			links, cookies = append(links, link), append(cookies, cookie)
		}

		d.Stop("frontend-1", "metadata-1")
		d.Restart("metadata-1", "")
		d.Restart("frontend-1", "")
		time.Sleep(time.Second)
		for i := range links {
			require.Equal(d, http.StatusUnauthorized, statusOf(d, base+"/console/api/me", "Cookie", cookies[i]))
			status, _ := logIn(d, base, links[i])
			require.Equal(d, http.StatusUnauthorized, status)
		}
		d.Stop("metadata-1")
		status, _ := logIn(d, base, d.Run("console --keyring keyring --admin 127.0.0.1:9325"))
		require.Equal(d, http.StatusOK, status, "without any metadata host")
	})
}

func TestWithACertificateTheConsoleUsesTLS(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		certificate, private := nodetest.Certificate(d, time.Now(), time.Now().AddDate(1, 0, 0))
		d.Write("cert.pem", string(certificate))
		d.Write("key.pem", string(private))
		d.Secure = &tls.Config{RootCAs: x509.NewCertPool(), ServerName: "localhost"}
		d.Secure.RootCAs.AppendCertsFromPEM(certificate)
		d.Dev("--auth on --admin 10.0.0.5:9325 --certificate cert.pem --certificate-key key.pem " +
			"--public-url https://localhost:9324")
		const plain, secure = "http://10.0.0.5:9325", "https://10.0.0.5:9325"
		require.Equal(d, http.StatusTemporaryRedirect, statusOf(d, plain+"/console/", "X-Forwarded-Proto", "http"))
		for _, url := range []string{plain + "/livez", plain + "/metrics", secure + "/metrics", secure + "/console/"} {
			require.Equal(d, http.StatusOK, statusOf(d, url), url)
		}
		link := d.Run("console")
		require.True(d, strings.HasPrefix(link, secure+"/console/#login="), link)
		status, cookie := logIn(d, secure, link)
		require.Equal(d, http.StatusOK, status)
		require.Contains(d, cookie, "Secure")
		lines, _ := d.Check("")
		require.Contains(d, lines["tls"].Text, "clients and hosts use TLS")
	})
}

func TestSecretsInURLsReachNoLog(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		d.Write("queues.yaml", `{queues: {pushed: {tags: {"chasqui:PushUrl": "http://127.0.0.9:81/TOKEN"}}}, `+
			`topics: {news: {subscriptions: ["https://ann:PASSWORD@127.0.0.9:82/?a=TOKEN"]}}}`)
		d.Dev("--queues queues.yaml --log-level debug --access-log all")
		require.Contains(d, d.Run("topic subscribe news https://bob:PASSWORD@127.0.0.9:83/TOKEN"), "bob:****@")
		for _, rejected := range []string{
			"subscribe news http://bob:PASSWORD@127.0.0.9:83/", "unsubscribe news https://bob:a@PASSWORD@127.0.0.9:84/",
		} {
			err := d.Execute(d.Context(), "topic "+rejected, io.Discard, io.Discard)
			require.ErrorContains(d, err, "bob:****@127.0.0.9")
			require.NotContains(d, err.Error(), "PASSWORD")
		}
		d.Run("msg send pushed hello")
		time.Sleep(3 * time.Minute)
		d.Run("backup saved")
		_, metrics := visit(d, http.MethodGet, "http://127.0.0.1:9325/metrics", "") //nolint:bodyclose // visit has closed it
		audit := d.Run("audit")
		for _, port := range []string{"81", "82", "83"} {
			require.Contains(d, audit, "://127.0.0.9:"+port+"/****")
		}
		shown := strings.Join([]string{audit, d.Run("audit -o json"), d.Said("status"), metrics, d.Logs.String()}, "\n")
		require.NotRegexp(d, "TOKEN|PASSWORD", shown)
		for _, directory := range []string{"dev", "saved"} {
			require.NoError(d, filepath.WalkDir(directory, func(path string, entry fs.DirEntry, err error) error {
				if err != nil || !entry.Type().IsRegular() {
					return err
				}
				content, err := os.ReadFile(path)
				for _, secret := range []string{":PASSWORD", "UEFTU1dPUk"} { // the second is in the Authorization header
					require.False(d, strings.Contains(string(content), secret), path)
				}
				return err
			}))
		}
	})
}
