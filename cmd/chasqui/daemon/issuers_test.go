package daemon_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/drill"
)

func TestIssuersThatCannotBe(t *testing.T) {
	for _, c := range []struct {
		reason string
		args   []string
	}{
		{"is not the URL of an issuer", []string{"--issuer=http://a.b"}},
		{"is not the URL of an issuer", []string{"--issuer-keys=kubernetes=/keys"}},
		{"is also in --issuer-keys", []string{"--issuer=https://a.b", "--issuer-keys=https://a.b=/keys"}},
		{"needs an --issuer URL", []string{"--issuer=kubernetes", "--issuer-ca=/ca"}},
		{"must be used together", []string{"--login-issuer=https://a.b"}},
		{"must be used together", []string{"--login-scopes=groups"}},
		{"give a claim and its value", []string{"--login-issuer=https://a.b", "--login-client=c", "--login-secret=/s",
			"--login-operators=admins"}},
		{"must not be empty", []string{"--issuer-audience="}},
	} {
		_, err := drill.Parse(t, append([]string{"up"}, c.args...)...)
		require.ErrorContains(t, err, c.reason)
	}
}
