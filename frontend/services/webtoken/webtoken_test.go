package webtoken

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/stretchr/testify/require"

	fake "chasqui/chaos/issuer"
	"chasqui/node/health"
	"chasqui/node/nodetest"
)

const subject = "system:serviceaccount:shop:orders"

func start(t *testing.T) *fake.Issuer {
	t.Helper()
	i, err := fake.Start()
	require.NoError(t, err)
	t.Cleanup(i.Close)
	return i
}

func trusting(t *testing.T, authority []byte) *x509.CertPool {
	t.Helper()
	pool := x509.NewCertPool()
	require.True(t, pool.AppendCertsFromPEM(authority))
	return pool
}

// believe returns issuers that fetch the keys of one.
func believe(t *testing.T, from *fake.Issuer) *Issuers {
	t.Helper()
	host := nodetest.RealHost(t)
	client := NewClient(host.Network, trusting(t, from.Authority()))
	return New(host, "sts.amazonaws.com", []Source{client.FromURL(from.URL())})
}

// verify returns the subject of a token, or why it is refused.
func verify(t *testing.T, issuers *Issuers, text string) string {
	t.Helper()
	token, err := issuers.Verify(t.Context(), text)
	if err == nil {
		return token.Subject
	}
	var refused *Error
	require.ErrorAs(t, err, &refused)
	return fmt.Sprint(refused.Kind, " ", refused.Reason)
}

func TestOnlyTokensOfTheIssuerAreValid(t *testing.T) {
	from := start(t)
	issuers := believe(t, from)
	sign := func(change func(claims map[string]any)) string {
		t.Helper()
		claims := from.Claims(subject)
		change(claims)
		text, err := from.Signed(claims)
		require.NoError(t, err)
		return text
	}
	with := func(claim string, value any) string { // nil removes it
		return sign(func(claims map[string]any) {
			if claims[claim] = value; value == nil {
				delete(claims, claim)
			}
		})
	}
	good := sign(func(map[string]any) {})
	require.Equal(t, subject, verify(t, issuers, good))
	require.Equal(t, subject, verify(t, issuers, " "+good+"\n"), "with a line end")

	now := time.Now()
	foreign, err := rsa.GenerateKey(rand.Reader, 2048)
	require.NoError(t, err)
	public, err := x509.MarshalPKIXPublicKey(from.Keys().Keys[0].Key)
	require.NoError(t, err)
	signed := func(algorithm jose.SignatureAlgorithm, key any, id string) string {
		t.Helper()
		text, err := fake.Sign(algorithm, key, id, from.Claims(subject))
		require.NoError(t, err)
		return text
	}
	curve, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err)
	parts, other := strings.Split(good, "."), strings.Split(with("x", 1), ".")
	unsigned := base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"none","kid":"key-1"}`)) + "." + parts[1] + "."
	for name, test := range map[string]struct{ token, reason string }{
		"expired":          {with("exp", now.Unix()-1), "1 Token expired: current date/time"},
		"without an end":   {with("exp", nil), "0 The token has no expiration time"},
		"another audience": {with("aud", "kubernetes"), "0 Incorrect token audience"},
		"another issuer": {with("iss", "https://a.b"),
			"0 No OpenIDConnect provider found in your account for https://a.b"},
		"no issuer":                  {with("iss", nil), "0 No OpenIDConnect"},
		"a similar issuer":           {with("iss", from.URL()+"/"), "0 No OpenIDConnect"},
		"no subject":                 {with("sub", nil), "0 The token has no subject"},
		"too old":                    {with("iat", now.Add(-ageMax).Unix()), "0 Token too old"},
		"from the future":            {with("iat", now.Add(time.Hour).Unix()), "0 The token was"},
		"not yet valid":              {with("nbf", now.Add(time.Hour).Unix()), "0 The token is not"},
		"not yet, as a string":       {with("nbf", "99999999999"), "0 The token is not yet"},
		"not yet, in milliseconds":   {with("nbf", now.UnixMilli()), "0 The token's nbf"},
		"not yet, as a date":         {with("nbf", "2999-01-01T00:00:00Z"), "0 The token's nbf"},
		"another signature":          {parts[0] + "." + parts[1] + "." + other[2], "0 The token's signature"},
		"unsigned":                   {unsigned, "0 The token is not a JWT"},
		"the public key as a secret": {signed(jose.HS256, public, "key-1"), "0 The token is not a JWT"},
		"another key":                {signed(jose.RS256, foreign, "key-1"), "0 The token's signature"},
		"another kind of key": {signed(jose.ES256, curve, "key-1"),
			"0 The token was signed with a key that the issuer does not have"},
		"no JWT": {"abcd", "0 The token is not a JWT"},
		"JSON":   {`{"payload":"e30"}`, "0 The token is not a JWT"},
		"long":   {strings.Repeat("a", TokenBytesMax+1), "0 The token is too long"},
	} {
		require.Contains(t, verify(t, issuers, test.token), test.reason, name)
	}

	text := sign(func(c map[string]any) { maps.Copy(c, map[string]any{"n": 7, "b": true, "o": map[string]any{}}) })
	token, err := issuers.Verify(t.Context(), text)
	require.NoError(t, err)
	require.Equal(t, strings.TrimPrefix(from.URL(), "https://"), token.Provider)
	require.Equal(t, []string{"sts.amazonaws.com"}, token.Claim("aud"))
	require.Equal(t, []string{"7"}, token.Claim("n"))
	require.Equal(t, []string{"true"}, token.Claim("b"))
	require.Empty(t, token.Claim("o"))
	require.Empty(t, token.Claim("none"))
}

// TestStrangersDoNotMakeUsFetchKeys invents the names of keys.
func TestStrangersDoNotMakeUsFetchKeys(t *testing.T) {
	from := start(t)
	synctest.Test(t, func(t *testing.T) { inventKeys(t, from) })
}

func inventKeys(t *testing.T, from *fake.Issuer) {
	var reads atomic.Int32
	issuers := New(nodetest.RealHost(t), "sts.amazonaws.com", []Source{FromFile(from.URL(), func() ([]byte, error) {
		if reads.Add(1) > 2 {
			return nil, io.ErrUnexpectedEOF
		}
		return json.Marshal(from.Keys())
	})})
	token := func() string {
		t.Helper()
		text, err := from.Token(subject)
		require.NoError(t, err)
		return text
	}
	require.Equal(t, subject, verify(t, issuers, token()))
	require.NoError(t, from.Rotate())
	require.Equal(t, subject, verify(t, issuers, token()), "the next key")
	foreign, err := rsa.GenerateKey(rand.Reader, 2048)
	require.NoError(t, err)
	keysPerWorker := 100
	if testing.Short() {
		keysPerWorker = 5
	}
	var all sync.WaitGroup
	for worker := range 10 {
		all.Go(func() {
			for n := range keysPerWorker {
				text, err := fake.Sign(jose.RS256, foreign, fmt.Sprint("invented ", worker, n), from.Claims(subject))
				if err == nil {
					_, err = issuers.Verify(t.Context(), text)
				}
				if err == nil {
					t.Error("an invented key is accepted")
				}
			}
		})
	}
	all.Wait()
	require.EqualValues(t, 2, reads.Load())
	time.Sleep(renewEvery + time.Second)
	require.Greater(t, reads.Load(), int32(2), "the issuer is down now")
	require.Equal(t, subject, verify(t, issuers, token()), "a known key")
}

func TestAnIssuerThatDoesNotAnswer(t *testing.T) {
	from := start(t)
	from.SetDown(true)
	issuers := believe(t, from)
	text, err := from.Token(subject)
	require.NoError(t, err)
	require.Contains(t, verify(t, issuers, text), "2 The issuer's keys cannot be read.")
}

func TestKeysThatCannotBeReadAreAProblem(t *testing.T) {
	from := start(t)
	synctest.Test(t, func(t *testing.T) {
		host, works := nodetest.RealHost(t), new(atomic.Bool)
		New(host, "sts.amazonaws.com", []Source{FromFile(from.URL(), func() ([]byte, error) {
			if !works.Load() {
				return nil, io.ErrUnexpectedEOF
			}
			return json.Marshal(from.Keys())
		})})
		synctest.Wait()
		require.Equal(t, []health.Problem{{Code: health.IssuerUnreadable, Subject: providerOf(from.URL()),
			Text: "its keys cannot be read: unexpected EOF"}}, host.Problems.Problems())
		works.Store(true)
		time.Sleep(retryAfter + time.Second)
		require.Empty(t, host.Problems.Problems())
	})
}

// The first reading succeeds, so the next regular one is an hour away when a request causes one that fails.
func TestAReadingThatFailsForARequestIsRepeatedWithinAMinute(t *testing.T) {
	from := start(t)
	synctest.Test(t, func(t *testing.T) {
		host, down := nodetest.RealHost(t), new(atomic.Bool)
		issuers := New(host, "sts.amazonaws.com", []Source{FromFile(from.URL(), func() ([]byte, error) {
			if down.Load() {
				return nil, io.ErrUnexpectedEOF
			}
			return json.Marshal(from.Keys())
		})})
		time.Sleep(time.Second)
		down.Store(true)
		require.NoError(t, from.Rotate())
		text, err := from.Token(subject)
		require.NoError(t, err)
		require.Contains(t, verify(t, issuers, text), "The issuer's keys cannot be read.")
		require.NotEmpty(t, host.Problems.Problems())
		down.Store(false)
		time.Sleep(retryAfter + time.Second)
		require.Empty(t, host.Problems.Problems())
	})
}

// TestKeysInAFile also replaces them.
func TestKeysInAFile(t *testing.T) {
	from := start(t)
	issuers := New(nodetest.RealHost(t), "sts.amazonaws.com", []Source{FromFile(from.URL(), func() ([]byte, error) {
		return json.Marshal(from.Keys())
	})})
	for range 2 {
		text, err := from.Token(subject)
		require.NoError(t, err)
		require.Equal(t, subject, verify(t, issuers, text))
		require.NoError(t, from.Rotate())
	}
	require.Zero(t, from.Fetches())
}

// TestAWithdrawnKeySignsNoMore: a thief of such a key must not get sessions, even as the first caller since.
func TestAWithdrawnKeySignsNoMore(t *testing.T) {
	from := start(t)
	synctest.Test(t, func(t *testing.T) {
		issuers := New(nodetest.RealHost(t), "sts.amazonaws.com", []Source{FromFile(from.URL(), func() ([]byte, error) {
			return json.Marshal(from.Keys())
		})})
		claims := from.Claims(subject)
		claims["exp"] = time.Now().Add(ageMax).Unix()
		text, err := from.Signed(claims)
		require.NoError(t, err)
		require.Equal(t, subject, verify(t, issuers, text))
		require.NoError(t, from.Rotate())
		time.Sleep(renewEvery + time.Second)
		require.Contains(t, verify(t, issuers, text), "0 The token was signed with a key that the issuer does not have.")
	})
}

// TestTheClusterOfThisPod asks an API server as Kubernetes has it: it wants a token, and names an address outside of
// the cluster.
func TestTheClusterOfThisPod(t *testing.T) {
	from := start(t)
	var refused int
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Header.Get("Authorization") != "Bearer pod":
			refused++
			http.Error(w, "Unauthorized", http.StatusUnauthorized)
		case r.URL.Path == "/.well-known/openid-configuration":
			_ = json.NewEncoder(w).Encode(map[string]any{"issuer": from.URL(), "jwks_uri": "https://192.0.2.1/openid/v1/jwks"})
		case r.URL.Path == "/openid/v1/jwks":
			_ = json.NewEncoder(w).Encode(from.Keys())
		default:
			http.NotFound(w, r)
		}
	}))
	t.Cleanup(server.Close)
	host := nodetest.RealHost(t)
	pool := x509.NewCertPool()
	pool.AddCert(server.Certificate())
	text, err := from.Token(subject)
	require.NoError(t, err)
	issuers := New(host, "sts.amazonaws.com", []Source{NewClient(host.Network, pool).FromKubernetes(server.URL,
		func() (string, error) { return "pod\n", nil })})
	token, err := issuers.Verify(t.Context(), text)
	require.NoError(t, err)
	require.Equal(t, Kubernetes, token.Provider)
	require.Zero(t, refused)
}

func TestIssuersMustBeWhoTheySay(t *testing.T) {
	answers := map[string]string{}
	var server *httptest.Server
	server = httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/moved"+configurationPath {
			http.Redirect(w, r, server.URL+configurationPath, http.StatusFound)
			return
		}
		_, _ = w.Write([]byte(answers[r.URL.Path]))
	}))
	t.Cleanup(server.Close)
	host := nodetest.RealHost(t)
	pool := x509.NewCertPool()
	pool.AddCert(server.Certificate())
	read := func(url, configuration string) error {
		answers[configurationPath] = configuration
		_, _, err := NewClient(host.Network, pool).FromURL(url).read(t.Context())
		return err
	}
	require.ErrorContains(t, read(server.URL, `{"issuer":"https://other"}`), "identifies itself as the issuer")
	require.ErrorContains(t, read(server.URL, "x"), "has no OpenID configuration")
	require.ErrorContains(t, read(server.URL, `{"issuer":"`+server.URL+`","jwks_uri":"http://a"}`), "is not https")
	require.ErrorContains(t, read(server.URL+"/moved", ""), "redirects are not followed")
	require.ErrorContains(t, read(server.URL, strings.Repeat(" ", answerBytesMax+1)), "is longer than")
	_, _, err := NewClient(host.Network, x509.NewCertPool()).FromURL(server.URL).read(t.Context())
	require.ErrorAs(t, err, new(x509.UnknownAuthorityError))
	for _, url := range []string{"http://a.b", "a.b", "https://", "https://a.b?c", "https://u@a.b"} {
		require.Error(t, CheckURL(url), url)
	}
	_, err = parseKeys([]byte(`{"keys":[{"kty":"oct","k":"c2VjcmV0","kid":"a"}]}`))
	require.ErrorContains(t, err, "no public key")
}

func TestABrowserThatLeavesDoesNotFailOtherLogins(t *testing.T) {
	from, host := start(t), nodetest.RealHost(t)
	login := NewLogin(host, NewClient(host.Network, trusting(t, from.Authority())), from.URL(), "console", nil)
	gone, cancel := context.WithCancel(t.Context())
	cancel()
	_, _ = login.Begin(gone, &Attempt{}, "challenge")
	_, err := login.Begin(t.Context(), &Attempt{}, "challenge")
	require.NoError(t, err)
}
