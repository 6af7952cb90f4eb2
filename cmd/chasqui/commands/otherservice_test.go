//go:build unix

package commands_test

import (
	"io"
	"net/http"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/drill"
)

// hideExtensions serves the drill's queues as another SQS service would, and returns the flag for that service.
func hideExtensions(d *drill.Drill) string {
	target, err := url.Parse(drill.Endpoint)
	require.NoError(d, err)
	proxy := httputil.NewSingleHostReverseProxy(target)
	proxy.Transport = d.Browser().Transport
	d.Application("127.0.0.9:9324", nil, func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		var code string
		switch {
		case err != nil, strings.Contains(r.Header.Get("X-Amz-Target"), "Chasqui"):
			code = "InvalidAction"
		case strings.Contains(string(body), "Chasqui"):
			code = "InvalidAttributeName"
		default:
			r.Body = io.NopCloser(strings.NewReader(string(body)))
			proxy.ServeHTTP(w, r)
			return
		}
		http.Error(w, `{"__type": "`+code+`"}`, http.StatusBadRequest)
	})
	return " --endpoint http://127.0.0.9:9324"
}

func TestFiltersWorkWithOtherServices(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		d.Dev("")
		other := hideExtensions(d)
		d.Run("queue create q --dlq dead")
		d.Run("msg send dead " + orders(0, 4))

		peeked := d.Run("msg peek dead --grep n=3" + other)
		require.Regexp(d, `counts as a receive.*\n.*BODY\n.*"n":3.*$`, peeked)
		d.Rejects(cli.ExitMisused, "msg peek dead --newest"+other)
		require.Contains(d, d.Rejects(cli.ExitMisused, "msg tail dead"+other), "only chasqui can")

		require.Equal(d, "moved 2 to q", d.Run("dlq redrive dead --where currency=CHF --set currency=EUR"+other))
		require.Len(d, messagesOf(d, "msg peek q --grep currency=EUR"), 2)
		require.Len(d, messagesOf(d, "msg peek dead"), 2)
	})
}
