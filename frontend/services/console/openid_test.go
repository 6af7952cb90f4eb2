package console

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/chaos/issuer"
	"chasqui/frontend/services/webtoken"
	"chasqui/node/nodetest"
)

// companyLogin is a console whose operators log in at an issuer, and a client for the issuer's pages.
type companyLogin struct {
	t       *testing.T
	console *Console
	issuer  *issuer.Issuer
	browser *http.Client
}

const registeredBack = "http://localhost:9325" + callbackPath

func newCompanyLogin(t *testing.T, scopes ...string) *companyLogin {
	t.Helper()
	from, err := issuer.Start()
	require.NoError(t, err)
	t.Cleanup(from.Close)
	trusted := x509.NewCertPool()
	require.True(t, trusted.AppendCertsFromPEM(from.Authority()))
	host := testHost(t)
	client := webtoken.NewClient(host.Network, trusted)
	login := webtoken.NewLogin(host, client, from.URL(), "console", func() (string, error) { return "secret\n", nil },
		scopes...)
	c := newConsole(t, newFake(time.Now), Config{Secrets: [][]byte{[]byte("of links")},
		Login: &Login{Issuer: login, Secret: []byte("of logins"),
			Operators: []string{"groups=admins", "email=boss@example.org", "roles=admin"},
			Viewers:   []string{"groups=staff"}}})
	return &companyLogin{t, c, from, &http.Client{
		Transport:     &http.Transport{TLSClientConfig: &tls.Config{RootCAs: trusted}},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}
}

// begin opens the link of the login page, and returns where it leads and the browser's cookie.
func (l *companyLogin) begin() (to string, cookie *http.Cookie) {
	l.t.Helper()
	w := httptest.NewRecorder()
	l.console.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "http://localhost:9325"+loginPath, nil))
	require.Equal(l.t, http.StatusFound, w.Code, "%s", w.Body)
	cookies := w.Result().Cookies() //nolint:bodyclose // a recorder's needs no close
	require.Len(l.t, cookies, 1)
	return w.Header().Get("Location"), cookies[0]
}

// atIssuer follows a link to the issuer, and returns where that sends the browser.
func (l *companyLogin) atIssuer(to string) string {
	l.t.Helper()
	answer, err := l.browser.Get(to)
	require.NoError(l.t, err)
	require.NoError(l.t, answer.Body.Close())
	require.Equal(l.t, http.StatusFound, answer.StatusCode)
	return answer.Header.Get("Location")
}

// back brings the browser back to the console.
func (l *companyLogin) back(to string, cookie *http.Cookie) *httptest.ResponseRecorder {
	r := httptest.NewRequest(http.MethodGet, to, nil)
	if cookie != nil {
		r.AddCookie(cookie)
	}
	w := httptest.NewRecorder()
	l.console.ServeHTTP(w, r)
	return w
}

func TestOperatorsLogInAtTheirCompany(t *testing.T) {
	l := newCompanyLogin(t)
	l.issuer.Register("console", issuer.Client{Secret: "secret", Back: registeredBack,
		Claims: map[string]any{"email": "alice@example.org", "email_verified": true,
			"groups": []string{"staff", "admins"}}})
	b := &browser{t: t, console: l.console}
	require.Contains(t, b.get("me").Body.String(), "LogInAtIssuer")
	to, cookie := l.begin()
	require.True(t, cookie.HttpOnly)
	require.Equal(t, http.SameSiteLaxMode, cookie.SameSite)
	to = l.atIssuer(to)
	l.console = newConsole(t, newFake(time.Now), l.console.config) // the browser comes back to another frontend
	w := l.back(to, cookie)
	require.Equal(t, http.StatusFound, w.Code, "%s", w.Body)
	for path, text := range map[string]string{"the address": to, "the link": w.Header().Get("Location")} {
		require.NotContains(t, text, cookie.Value, path)
	}
	_, token, found := strings.Cut(w.Header().Get("Location"), "/console/#login=")
	require.True(t, found)
	body, err := json.Marshal(map[string]string{"token": token})
	require.NoError(t, err)
	require.Equal(t, http.StatusOK, b.send(newPost("login", string(body))).Code)
	require.Contains(t, b.get("me").Body.String(), "alice@example.org (account-1)")
	require.Equal(t, http.StatusOK, b.get("hosts").Code)
	require.Equal(t, http.StatusUnauthorized, l.back(to, cookie).Code, "the code was used")

	l.issuer.Register("console", issuer.Client{Secret: "secret", Back: registeredBack,
		Claims: map[string]any{"groups": "staff"}})
	to, cookie = l.begin()
	_, token, _ = strings.Cut(l.back(l.atIssuer(to), cookie).Header().Get("Location"), "=")
	granted, ok := readToken(l.console.config.Secrets, token, time.Now())
	require.True(t, ok)
	require.True(t, granted.readOnly)
	_, ok = readToken(l.console.config.Secrets, token, time.Now().Add(linkUsable+time.Second))
	require.False(t, ok, "it is for this moment")
	require.Equal(t, "account-1", granted.operator)
}

func TestWhoCannotLogInAtACompany(t *testing.T) {
	l := newCompanyLogin(t)
	register := func(secret string, claims map[string]any) {
		l.issuer.Register("console", issuer.Client{Secret: secret, Back: registeredBack, Claims: claims})
	}
	admins := map[string]any{"groups": "admins"}
	for name, try := range map[string]func() *httptest.ResponseRecorder{
		"no operator": func() *httptest.ResponseRecorder {
			register("secret", map[string]any{"groups": []string{"admins2"}})
			to, cookie := l.begin()
			return l.back(l.atIssuer(to), cookie)
		},
		"an address that was not verified": func() *httptest.ResponseRecorder {
			register("secret", map[string]any{"email": "boss@example.org", "email_verified": false})
			to, cookie := l.begin()
			return l.back(l.atIssuer(to), cookie)
		},
		"a cookie made from the address": func() *httptest.ResponseRecorder {
			to, _ := l.begin()
			to = l.atIssuer(to)
			address, err := url.Parse(to)
			require.NoError(t, err)
			return l.back(to, &http.Cookie{Name: attemptCookie, Value: address.Query().Get("state")})
		},
		"another browser": func() *httptest.ResponseRecorder {
			to, _ := l.begin()
			return l.back(l.atIssuer(to), nil)
		},
		"another login": func() *httptest.ResponseRecorder {
			to, _ := l.begin()
			_, cookie := l.begin()
			return l.back(l.atIssuer(to), cookie)
		},
		"a token for another login": func() *httptest.ResponseRecorder {
			register("secret", map[string]any{"groups": "admins", "nonce": "x"})
			to, cookie := l.begin()
			return l.back(l.atIssuer(to), cookie)
		},
		"a token for another program": func() *httptest.ResponseRecorder {
			register("secret", map[string]any{"groups": "admins", "aud": "other"})
			to, cookie := l.begin()
			return l.back(l.atIssuer(to), cookie)
		},
		"another secret of the program": func() *httptest.ResponseRecorder {
			register("changed", admins)
			to, cookie := l.begin()
			return l.back(l.atIssuer(to), cookie)
		},
		"an invented state": func() *httptest.ResponseRecorder {
			const state = "a.9999999999.b"
			return l.back(registeredBack+"?code=x&state="+state, &http.Cookie{Name: attemptCookie, Value: state})
		},
		"no code": func() *httptest.ResponseRecorder {
			to, cookie := l.begin()
			address, err := url.Parse(to)
			require.NoError(t, err)
			return l.back(registeredBack+"?state="+url.QueryEscape(address.Query().Get("state")), cookie)
		},
	} {
		register("secret", admins)
		w := try()
		require.Equal(t, http.StatusUnauthorized, w.Code, "%s: %s", name, w.Body)
		require.Empty(t, w.Header().Get("Location"), name)
	}
	l = newCompanyLogin(t)
	l.issuer.SetDown(true)
	require.Equal(t, http.StatusServiceUnavailable, l.back("http://localhost:9325"+loginPath, nil).Code)
}

func TestClaimsComeFromUserInfoAndRefusalsSayWhy(t *testing.T) {
	type claims = map[string]any
	l, log := newCompanyLogin(t, "email", "groups"), new(nodetest.Output)
	l.console.host.Log = slog.New(slog.NewTextHandler(log, nil))
	verified := claims{"email": "ann@example.org", "email_verified": true}
	for _, test := range []struct {
		secret      string
		token, info claims
		page, line  string
	}{
		{"secret", nil, claims{"groups": "admins"}, "", ""},
		{"secret", nil, claims{"email": "boss@example.org", "email_verified": true}, "", ""},
		{"secret", claims{"groups": "admins"}, claims{"sub": "another"}, "", ""},
		{"secret", nil, verified, "does not have permission",
			`person="ann@example.org \(account-1\)" claims=aud,email,.* reason="the issuer has sent no claim groups`},
		{"secret", nil, claims{"groups": "admins", "sub": "another"}, "does not have permission", "about another subject"},
		{"secret", claims{"email": "boss@example.org"}, verified, "does not have permission", "not verified"},
		{"secret", claims{"email_verified": true}, claims{"email": "boss@example.org"}, "does not have permission",
			"not verified"},
		{"secret", claims{"email": "boss@example.org"}, claims{}, "does not have permission", "roles with Entra ID"},
		{"secret", claims{"email": "boss@example.org", "roles": []string{"admin"}}, claims{}, "", ""},
		{"changed", nil, claims{}, "invalid_client", "invalid_client"},
		{"secret", nil, nil, `invalid_scope: Unrecognized scope(s) ["groups"]`, "invalid_scope"},
	} {
		client := issuer.Client{Secret: test.secret, Back: registeredBack, Claims: test.token}
		if test.info != nil {
			client.Scoped = map[string]claims{"groups": test.info}
		}
		l.issuer.Register("console", client)
		before := len(log.String())
		to, cookie := l.begin()
		w := l.back(l.atIssuer(to), cookie)
		require.Equal(t, test.page == "", w.Code == http.StatusFound, "%v: %s", test, w.Body)
		require.Contains(t, w.Body.String(), test.page)
		require.Regexp(t, test.line, log.String()[before:])
	}
}

// TestWhatBrowsersSeeIsNoLink: the cookie of a login has the form of a login link.
func TestWhatBrowsersSeeIsNoLink(t *testing.T) {
	l := newCompanyLogin(t)
	to, cookie := l.begin()
	address, err := url.Parse(to)
	require.NoError(t, err)
	for _, token := range []string{cookie.Value, "nonce\n" + cookie.Value + "." + address.Query().Get("nonce")} {
		_, ok := readToken(l.console.config.Secrets, token, time.Now())
		require.False(t, ok)
	}
	require.True(t, l.console.madeCookie(cookie.Value, time.Now()))
	require.False(t, l.console.madeCookie(cookie.Value, time.Now().Add(attemptValid)))
}
