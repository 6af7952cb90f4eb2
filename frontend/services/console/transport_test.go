package console

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestPlainHTTPIsOnlyForThisMachineAndForProxies(t *testing.T) {
	c := newConsole(t, newFake(time.Now), Config{Secrets: [][]byte{[]byte("secret")}, NeedsTLS: true})
	const remote, local = "10.0.0.9:4000", "127.0.0.1:4000"
	for name, test := range map[string]struct {
		base, from, header, value string
		served                    bool
	}{
		"TLS":                   {"https://a.example:9325", remote, "Accept", "*/*", true},
		"plain":                 {"http://a.example:9325", remote, "Accept", "*/*", false},
		"published by Docker":   {"http://127.0.0.1:9325", remote, "Accept", "*/*", true},
		"proxy":                 {"http://a.example", remote, "X-Forwarded-Proto", "https, http", true},
		"proxy by RFC 7239":     {"http://a.example", remote, "Forwarded", `for=1.2.3.4;proto="https"`, true},
		"local proxy":           {"http://a.example", local, "Accept", "*/*", true},
		"local proxy, no https": {"http://a.example", local, "X-Forwarded-Proto", "http", false},
	} {
		ask := func(method, path string) *httptest.ResponseRecorder {
			r := httptest.NewRequest(method, test.base+path, strings.NewReader("{}"))
			r.RemoteAddr = test.from
			r.Header.Set(test.header, test.value)
			return (&browser{t: t, console: c}).send(r)
		}
		page, login := ask(http.MethodGet, Path+"queues"), ask(http.MethodPost, Path+"api/login")
		require.Equal(t, test.served, page.Code == http.StatusOK, name)
		require.Equal(t, test.served, !strings.Contains(login.Body.String(), "NeedsTLS"), name)
		if !test.served {
			require.Equal(t, "https"+strings.TrimPrefix(test.base, "http")+Path+"queues", page.Header().Get("Location"))
		}
	}
}

func TestALogoutEndsTheLinkAndAllItsSessions(t *testing.T) {
	secret, now := []byte("secret"), time.Now()
	c := newConsole(t, newFake(time.Now), Config{Secrets: [][]byte{secret}})
	logIn := func(token string) (*browser, int) {
		b := &browser{t: t, console: c}
		return b, b.send(newPost("login", `{"token":"`+token+`"}`)).Code
	}
	newToken := func() string {
		_, token, _ := strings.Cut(Link(secret, "", "alice", false, now, c.host.Random), "#login=")
		return token
	}
	token := newToken()
	owner, _ := logIn(token)
	thief, _ := logIn(token)
	require.Contains(t, thief.get("me").Body.String(), `"alice"`)
	require.Equal(t, http.StatusOK, owner.send(newPost("logout", "{}")).Code)
	require.Equal(t, http.StatusUnauthorized, thief.get("me").Code)
	_, status := logIn(token)
	require.Equal(t, http.StatusUnauthorized, status)
	_, status = logIn(newToken())
	require.Equal(t, http.StatusOK, status, "a new link works, even within the same second")
}
