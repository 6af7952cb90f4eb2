package main

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestIssuersThatCannotBe(t *testing.T) {
	for _, c := range []struct {
		reason string
		args   []string
	}{
		{"is not the URL of an issuer", []string{"--issuer=http://a.b"}},
		{"is not the URL of an issuer", []string{"--issuer-keys=kubernetes=/keys"}},
		{"--issuer-keys names it too", []string{"--issuer=https://a.b", "--issuer-keys=https://a.b=/keys"}},
		{"there is no URL in --issuer", []string{"--issuer=kubernetes", "--issuer-ca=/ca"}},
		{"belong together", []string{"--login-issuer=https://a.b"}},
		{"belong together", []string{"--login-scopes=groups"}},
		{"give a claim and its value", []string{"--login-issuer=https://a.b", "--login-client=c", "--login-secret=/s",
			"--login-operators=admins"}},
		{"must not be empty", []string{"--issuer-audience="}},
	} {
		_, err := parseQuickly(t, append([]string{"up"}, c.args...)...)
		require.ErrorContains(t, err, c.reason)
	}
}
