package webtoken

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"chasqui/node"
)

// Login lets people log in at an issuer with OpenID Connect: the code flow, with PKCE. Its methods may be called
// concurrently.
type Login struct {
	issuers *Issuers
	client  *Client
	issuer  string
	secret  func() (string, error)
	places  chan struct{}
	// exchanges bounds how often codes are exchanged. Anybody can come with a wrong one, and issuers lock programs that
	// ask too often.
	exchanges *rate.Limiter

	mu sync.Mutex // guards the fields below
	// known is what the issuer says of itself, and read when it was asked. err is why there was no answer.
	known *configuration
	read  time.Time
	err   error
}

const (
	// loginsMax bounds the logins that wait for the issuer.
	loginsMax = 16
	// exchangesPerSecond and exchangesBurst bound the codes that are exchanged.
	exchangesPerSecond = 1
	exchangesBurst     = 20
)

// NewLogin returns the login at an issuer, where this program is known as id with a secret.
func NewLogin(host node.Host, client *Client, issuer, id string, secret func() (string, error)) *Login {
	return &Login{issuers: New(host, id, []Source{client.FromURL(issuer)}), client: client, issuer: issuer, secret: secret,
		places: make(chan struct{}, loginsMax), exchanges: rate.NewLimiter(exchangesPerSecond, exchangesBurst)}
}

// Attempt is one login. State, Nonce and Verifier are secrets of the browser, and different in each.
type Attempt struct {
	// Back is the address to which the issuer sends the browser back.
	Back                   string
	State, Nonce, Verifier string
}

// Begin returns the address where the browser goes. challenge is that of the attempt's Verifier (RFC 7636). Error:
// *Error.
func (l *Login) Begin(ctx context.Context, a *Attempt, challenge string) (string, error) {
	leave, err := l.enter()
	if err != nil {
		return "", err
	}
	defer leave()
	known, err := l.configuration(ctx)
	if err != nil {
		return "", err
	}
	at, err := url.Parse(known.Authorization)
	if err != nil || at.Scheme != "https" {
		return "", &Error{Kind: Unavailable, Reason: "The issuer has no page for logins."}
	}
	query := at.Query()
	for name, value := range map[string]string{"response_type": "code", "client_id": l.issuers.audience,
		"redirect_uri": a.Back, "scope": "openid email profile", "state": a.State, "nonce": a.Nonce,
		"code_challenge": challenge, "code_challenge_method": "S256"} {
		query.Set(name, value)
	}
	at.RawQuery = query.Encode()
	return at.String(), nil
}

// enter takes a place, until leave is called.
func (l *Login) enter() (leave func(), err error) {
	select {
	case l.places <- struct{}{}:
		return func() { <-l.places }, nil
	default:
		return nil, &Error{Kind: Unavailable, Reason: "Too many people log in at the same time. Try again."}
	}
}

// configuration returns what the issuer says of itself. It is asked as seldom as for its keys. The caller has a place.
func (l *Login) configuration(ctx context.Context) (*configuration, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := l.issuers.host.Clock.Now()
	if age := now.Sub(l.read); age < readPause || l.err == nil && age < renewEvery {
		return l.known, l.err
	}
	// All logins share the result, so a browser that leaves must not make it an error.
	l.known, l.err = l.ask(context.WithoutCancel(ctx))
	l.read = now
	return l.known, l.err
}

func (l *Login) ask(ctx context.Context) (*configuration, error) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	known, err := l.client.configuration(ctx, strings.TrimSuffix(l.issuer, "/"), "")
	if err == nil && known.Issuer != l.issuer {
		err = fmt.Errorf("it says that it is the issuer %q", known.Issuer)
	}
	if err != nil {
		return nil, &Error{Kind: Unavailable, Reason: "The issuer does not answer.", Cause: err}
	}
	return known, nil
}

// End exchanges the code with which the browser has come back, and returns who logged in. Errors are *Error.
func (l *Login) End(ctx context.Context, a *Attempt, code string) (*Token, error) {
	leave, err := l.enter()
	if err != nil {
		return nil, err
	}
	defer leave()
	known, err := l.configuration(ctx)
	if err != nil {
		return nil, err
	}
	if !l.exchanges.AllowN(l.issuers.host.Clock.Now(), 1) {
		return nil, &Error{Kind: Unavailable, Reason: "Too many people log in at the same time. Try again."}
	}
	text, err := l.exchange(ctx, known.Token, a, code)
	if err != nil {
		return nil, err
	}
	token, err := l.issuers.Verify(ctx, text)
	switch {
	case err != nil:
		return nil, err
	case token.text("nonce") != a.Nonce:
		return nil, invalid("The token is for another login.")
	case len(token.Claim("aud")) > 1 && token.text("azp") != l.issuers.audience:
		return nil, invalid("The token was made for another program.")
	}
	return token, nil
}

// exchange returns the ID token for a code.
func (l *Login) exchange(ctx context.Context, address string, a *Attempt, code string) (string, error) {
	secret, err := l.secret()
	if err != nil {
		return "", &Error{Kind: Unavailable, Reason: "The secret for logins cannot be read.", Cause: err}
	}
	if !strings.HasPrefix(address, "https://") {
		return "", &Error{Kind: Unavailable, Reason: "The issuer gives no tokens over https."}
	}
	form := url.Values{"grant_type": {"authorization_code"}, "code": {code}, "redirect_uri": {a.Back},
		"code_verifier": {a.Verifier}}
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, address, strings.NewReader(form.Encode()))
	if err != nil {
		return "", &Error{Kind: Unavailable, Reason: "The issuer cannot be asked.", Cause: err}
	}
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	request.SetBasicAuth(url.QueryEscape(l.issuers.audience), url.QueryEscape(strings.TrimSpace(secret)))
	answer, err := l.client.do(request)
	var refused statusError
	switch {
	case errors.As(err, &refused) && refused < http.StatusInternalServerError:
		return "", &Error{Kind: Invalid, Reason: "The issuer does not accept this login. Begin again.", Cause: err}
	case err != nil:
		return "", &Error{Kind: Unavailable, Reason: "The issuer does not answer.", Cause: err}
	}
	var tokens struct {
		ID string `json:"id_token"`
	}
	if err := json.Unmarshal(answer, &tokens); err != nil || tokens.ID == "" {
		return "", &Error{Kind: Unavailable, Reason: "The issuer does not say who logged in."}
	}
	return tokens.ID, nil
}
