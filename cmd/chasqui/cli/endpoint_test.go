package cli

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAURLLeadsOnlyToItsHostPortAndPath(t *testing.T) {
	for _, c := range []struct {
		url, endpoint string
		want          bool
	}{
		{"http://a:1/0/q", "http://a:1", true},
		{"http://A.example./0/q", "http://a.example:80/", true},
		{"https://a:443/0/q", "https://a", true},
		{"http://localhost:1/0/q", "http://127.0.0.1:1", true},
		{"http://[::1]:1/0/q", "http://[::1]:1", true},
		{"https://a/prod/0/q", "https://a/prod", true},
		{"http://a:2/0/q", "http://a:1", false},
		{"http://a:10/0/q", "http://a:1", false},
		{"http://a/0/q", "https://a", false},
		{"http://127.0.0.2:1/0/q", "http://127.0.0.1:1", false},
		{"http://a:1@b/0/q", "http://a:1", false},
		{"https://a/prod-copy/0/q", "https://a/prod", false},
		{"http:///0/q", "", false},
	} {
		require.Equal(t, c.want, LeadsTo(c.url, c.endpoint), "%s at %s", c.url, c.endpoint)
	}
}
