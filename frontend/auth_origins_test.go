package frontend

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
)

const appPage = "https://app.example.org"

// Web pages cannot use the service by any method, unless their origin is listed.
func TestForeignWebPages(t *testing.T) {
	s := newWorld(t).frontend(t, func(c *Config) {
		c.AllowOrigins, c.AllowHosts = []string{appPage}, []string{"sqs.test"}
	})
	for name, test := range map[string]struct {
		header []string
		want   int
	}{
		"no browser":        {nil, 200},
		"address typed in":  {[]string{"Sec-Fetch-Site", "none"}, 200},
		"own origin":        {[]string{"Origin", "http://sqs.test", "Sec-Fetch-Site", "same-origin"}, 200},
		"listed":            {[]string{"Origin", appPage, "Sec-Fetch-Site", "cross-site"}, 200},
		"image of a page":   {[]string{"Sec-Fetch-Site", "cross-site"}, 403},
		"neighbour's image": {[]string{"Sec-Fetch-Site", "same-site"}, 403},
		"form of a page":    {[]string{"Origin", "https://evil.example"}, 403},
		"another port":      {[]string{"Origin", "http://sqs.test:3000"}, 403},
		"sandboxed page":    {[]string{"Origin", "null"}, 403},
		"unmarked image":    {[]string{"User-Agent", "Mozilla/5.0"}, 403},
		"almost listed":     {[]string{"Origin", appPage + ".evil.example"}, 403},
	} {
		for _, method := range []string{http.MethodGet, http.MethodPost} {
			answer := s.Ask(method, "/?Action=CreateQueue&QueueName=q", nil, test.header...)
			require.Equal(t, test.want, answer.Status, "%s: %s", name, answer.Body)
		}
		require.Equal(t, 200, s.Ask(http.MethodGet, healthPath, nil, test.header...).Status, name)
	}
	require.Contains(t, s.Failure(s.Send("ListQueues", "{}", "Origin", "https://evil.example")),
		"--allow-origin=https://evil.example")
}

// With authentication, a browser may open a presigned URL, but cannot use what a policy allows to everybody.
func TestBrowsersMustSignTheirRequests(t *testing.T) {
	_, root, _, _ := protected(t, newWorld(t))
	const path = "/?Action=ListQueues"
	unsigned := root.Client.Ask(http.MethodGet, path, nil, "Authorization", "", "User-Agent", "Mozilla/5.0")
	require.Contains(t, string(unsigned.Body), "--allow-host=sqs.test")
	presigned := root.Client.Ask(http.MethodGet, path+"&X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Signature=0", nil,
		"Authorization", "", "User-Agent", "Mozilla/5.0")
	require.NotContains(t, string(presigned.Body), "--allow-host", "its signature decides")
	require.GreaterOrEqual(t, presigned.Status, http.StatusBadRequest)
}

// The AWS SDK for browsers asks for permission first, and can read the header fields that it needs.
func TestListedWebPages(t *testing.T) {
	s := newWorld(t).frontend(t, func(c *Config) { c.AllowOrigins = []string{appPage} })
	const sent = "amz-sdk-invocation-id,amz-sdk-request,authorization,content-type,x-amz-content-sha256,x-amz-date,x-amz-target,x-amz-user-agent,x-amzn-query-mode"
	ask := []string{"Origin", appPage, "Access-Control-Request-Method", "POST", "Access-Control-Request-Headers", sent}
	answer := s.Ask(http.MethodOptions, "/", nil, ask...)
	require.Equal(t, http.StatusNoContent, answer.Status)
	require.Equal(t, []string{appPage}, answer.Header["Access-Control-Allow-Origin"])
	require.Equal(t, []string{sent}, answer.Header["Access-Control-Allow-Headers"])
	require.Contains(t, answer.Header["Access-Control-Allow-Methods"][0], "POST")

	missing := s.Send("GetQueueUrl", `{"QueueName":"none"}`, "Origin", appPage)
	require.Equal(t, []string{appPage}, missing.Header["Access-Control-Allow-Origin"], "errors are read too")
	require.Contains(t, missing.Header["Access-Control-Expose-Headers"][0], "x-amzn-query-error")

	ask[1] = "https://evil.example"
	refused := s.Ask(http.MethodOptions, "/", nil, ask...)
	require.Equal(t, http.StatusForbidden, refused.Status)
	require.Empty(t, refused.Header["Access-Control-Allow-Origin"])
}

// With a list of host names the service still accepts addresses, local names and its public name.
func TestHosts(t *testing.T) {
	config := DefaultConfig()
	require.True(t, config.allowsHost("any.example:80"))
	config.AllowHosts, config.PublicURL = []string{"Queues.test"}, "https://sqs.example.org:8443"
	for _, host := range []string{
		"localhost", "localhost:9324", "LOCALHOST.", "sqs.localhost:1", "127.0.0.1:9324", "127.9.9.9", "[::1]:9324",
		"[::1]", "10.0.0.1", "sqs.example.org", "sqs.example.org:9324", "queues.test:1", "host.docker.internal:9324", "",
	} {
		require.True(t, config.allowsHost(host), host)
	}
	for _, host := range []string{"evil.example:9324", "localhost.evil.example", "127.0.0.1.evil.example", "evil",
		"xlocalhost", "sqs.example.org.evil.example"} {
		require.False(t, config.allowsHost(host), host)
	}
	config.AllowHosts = []string{AnyHost}
	require.True(t, config.allowsHost("evil.example"))

	s := newWorld(t).frontend(t, func(c *Config) { c.AllowHosts = []string{"localhost"} })
	require.Contains(t, s.Failure(s.Send("ListQueues", "{}")), "--allow-host=sqs.test")
	require.Equal(t, 200, s.Ask(http.MethodGet, healthPath, nil).Status)
}

func TestOrigins(t *testing.T) {
	for _, origin := range []string{"null", "*", "app.example.org", appPage + "/", appPage + "/path", "https://"} {
		config := DefaultConfig()
		config.AllowOrigins = []string{origin}
		require.ErrorContains(t, config.Validate(), "https://app.example.org", origin)
	}
}
