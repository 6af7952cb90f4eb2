package webpage

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOnlyBrowsersMayActForForeignPages(t *testing.T) {
	const chrome = "Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/140.0.0.0"
	for name, test := range map[string]struct {
		header           []string
		browser, foreign bool
	}{
		"curl":       {[]string{"User-Agent", "curl/8.5.0", "Accept", "*/*"}, false, false},
		"kubelet":    {[]string{"User-Agent", "kube-probe/1.30"}, false, false},
		"PowerShell": {[]string{"User-Agent", "Mozilla/5.0 (Windows NT 10.0) WindowsPowerShell/5.1"}, false, false},
		"Celery":     {[]string{"User-Agent", "Mozilla/5.0 (compatible; pycurl)"}, false, false},
		"Node":       {[]string{"User-Agent", "node", "Accept-Language", "*", "Sec-Fetch-Mode", "cors"}, false, false},

		"typed in":   {[]string{"User-Agent", chrome, "Sec-Fetch-Site", "none"}, true, false},
		"own page":   {[]string{"User-Agent", chrome, "Sec-Fetch-Site", "same-origin"}, true, false},
		"own origin": {[]string{"Origin", "http://10.0.0.5:9324"}, true, false},

		"image":     {[]string{"User-Agent", chrome}, true, true},
		"form":      {[]string{"Origin", "null"}, true, true},
		"prefetch":  {[]string{"Sec-Fetch-Site", "none", "Sec-Purpose", "prefetch"}, true, true},
		"Explorer":  {[]string{"User-Agent", "Mozilla/5.0 (compatible; MSIE 10.0; Windows NT 6.2)"}, true, true},
		"as Celery": {[]string{"User-Agent", "Mozilla/5.0 (compatible; pycurl)", "Accept-Language", "en"}, true, true},
		"disguised": {[]string{"User-Agent", "curl/8.5.0", "Accept-Language", ""}, true, true},
	} {
		r := httptest.NewRequest(http.MethodGet, "http://10.0.0.5:9324/", nil)
		for pair := range slices.Chunk(test.header, 2) {
			r.Header.Set(pair[0], pair[1])
		}
		require.Equal(t, test.browser, IsFromBrowser(r), name)
		require.Equal(t, test.foreign, MayBeForeign(r), name)
	}
}

func TestOnlyNamesThatStrangersCanRegisterMayBeRebound(t *testing.T) {
	own := Hosts{"SQS.example.org"}
	for _, host := range []string{"elasticmq:9324", "queues.shop.svc:9324", "queues.shop.svc.cluster.local.", "10.0.0.5",
		"[::1]:9324", "host.docker.internal:9324", "sqs.example.org:443"} {
		require.False(t, own.MayBeRebound(host), host)
	}
	for _, host := range []string{"evil.example:9324", "queues.shop:9324", "queues.svc.evil.example", "10.0.0.5.nip.io"} {
		require.True(t, own.MayBeRebound(host), host)
		require.False(t, Hosts{AnyHost}.MayBeRebound(host), host)
	}
}
