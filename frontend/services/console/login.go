package console

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	"chasqui/frontend"
	"chasqui/frontend/auth"
	"chasqui/metadata"
	"chasqui/node"
)

const (
	// sessionKeep is how long a login lasts.
	sessionKeep = 12 * time.Hour
	cookieName  = "chasqui-console"
)

// session is a logged-in user.
type session struct {
	login metadata.Login
	// operator names an operator. principal identifies any other user, by the access key that signed the login.
	operator  string
	principal auth.Principal
	readOnly  bool // an operator who can change nothing
}

// isOperator reports whether the session belongs to an operator. Operators see everything.
func (s *session) isOperator() bool { return s.principal.Anonymous() }

// ticket is a session as the browser keeps it, so that it holds at every frontend. The cookie is
//
//	base64url(the ticket in JSON) "." base64url(HMAC-SHA256 of all before)
type ticket struct {
	Login    metadata.Login `json:"login"`
	Operator string         `json:"operator,omitempty"`
	ReadOnly bool           `json:"readOnly,omitempty"`
	// Key is an access key, and Owner its ARN: a key that is deleted can be imported for another user.
	Key   string `json:"key,omitempty"`
	Owner string `json:"owner,omitempty"`
}

// ticketSecrets returns the secrets that authenticate tickets. The first one signs. They differ from those of links, so
// that a cookie cannot begin a new session. Rights that are taken from a claim must not live on in tickets, so the
// secrets depend on the claims.
func ticketSecrets(config *Config, random node.Random) (secrets [][]byte) {
	purpose := "tickets\n"
	if l := config.Login; l != nil {
		purpose += fmt.Sprintf("%q %q", l.Operators, l.Viewers)
	}
	for _, secret := range config.Secrets {
		secrets = append(secrets, authenticate(secret, purpose))
	}
	if len(secrets) == 0 {
		secrets = [][]byte{make([]byte, sha256.Size)}
		_, _ = random.Read(secrets[0]) // which never fails
	}
	return secrets
}

// newLogin returns a login that begins now.
func newLogin(now time.Time, random node.Random) metadata.Login {
	return metadata.NewLogin(now.Add(sessionKeep), uint32(random.Uint64()))
}

// cookieOf returns the value of a session's cookie. A session that has no login from a link gets a new one.
func (c *Console) cookieOf(s *session) string {
	login := s.login
	if login == 0 {
		login = newLogin(c.host.Clock.Now(), c.host.Random)
	}
	plain, _ := json.Marshal(ticket{login, s.operator, s.readOnly, s.principal.KeyID(), s.principal.ARN()}) // never fails
	return signed(c.tickets[0], base64.RawURLEncoding.EncodeToString(plain))
}

// ticketOf returns the ticket of a request. ok is false if it has none, or one that is forged or has ended.
func (c *Console) ticketOf(r *http.Request) (t ticket, ok bool) {
	cookie, err := r.Cookie(cookieName)
	if err != nil {
		return t, false
	}
	text, ok := verified(c.tickets, cookie.Value)
	plain, err := base64.RawURLEncoding.DecodeString(text)
	if !ok || err != nil || json.Unmarshal(plain, &t) != nil {
		return t, false
	}
	if c.LogoutStore != nil {
		c.LogoutStore.CatchUp(r.Context())
	}
	return t, !c.Logouts.Ended(t.Login, c.host.Clock.Now())
}

// sessionOf returns who sends a request. The error says how to log in.
func (c *Console) sessionOf(r *http.Request) (*session, error) {
	if c.config.Open {
		return &session{}, nil
	}
	if t, ok := c.ticketOf(r); ok {
		return c.resume(&t)
	}
	code := "NotLoggedIn"
	if c.config.Login != nil {
		code = "LogInAtIssuer" // the page then has a link there
	}
	return nil, &refusal{
		http.StatusUnauthorized, code, "Log in as an operator or a customer of this installation to see more.",
	}
}

// resume returns the session of a ticket, or an error if its access key or the owner of that was disabled or deleted.
func (c *Console) resume(t *ticket) (*session, error) {
	s := &session{login: t.Login, operator: t.Operator, readOnly: t.ReadOnly}
	if t.Operator != "" {
		return s, nil
	}
	if c.Keys != nil {
		key, err := c.Keys.Key(t.Key)
		if errors.Is(err, metadata.ErrUnavailable) {
			return nil, err
		}
		if err == nil && key.Principal().ARN() == t.Owner {
			s.principal = key.Principal()
			return s, nil
		}
	}
	return nil, &refusal{http.StatusUnauthorized, "NotLoggedIn",
		"The access key that you logged in with is no longer valid."}
}

// visitor returns the identity of a session for the API. Operators can act in any account.
func (c *Console) visitor(s *session, account string) *frontend.Visitor {
	v := &frontend.Visitor{Principal: s.principal, Operator: s.operator, Account: s.principal.Account(),
		Base: c.config.Endpoint}
	if s.isOperator() {
		v.Account = c.config.Account
		if account != "" {
			v.Account = account
		}
	}
	return v
}

// login begins a session for a user with a token, or with a request that is signed with an access key.
func (c *Console) login(w http.ResponseWriter, r *http.Request, body []byte) {
	now := c.host.Clock.Now()
	begun := new(session)
	var request struct{ Token string }
	if err := json.Unmarshal(body, &request); err != nil {
		c.refuse(w, &refusal{http.StatusBadRequest, "BadRequest", "The request is not JSON."})
		return
	}
	if request.Token != "" {
		granted, ok := readToken(c.config.Secrets, request.Token, now)
		if ok {
			c.syncLogouts(r.Context()) // the logout may have happened a moment ago, at another frontend
		}
		if !ok || granted.operator == "" || c.Logouts.Ended(granted.login, now) {
			c.refuseLogin(w, r, attempt{reason: "The login link is no longer valid. Create a new one with: chasqui console"})
			return
		}
		begun = &session{login: granted.login, operator: granted.operator, readOnly: granted.readOnly}
	} else {
		principal, key, err := c.verify(r, body, now)
		if errors.Is(err, metadata.ErrUnavailable) {
			c.refuse(w, err)
			return
		}
		if err != nil {
			failed := attempt{reason: aboutKey(err)}
			if key != nil {
				failed.key, failed.account = key.String(), key.Account()
			}
			c.refuseLogin(w, r, failed)
			return
		}
		begun.principal = principal
	}
	http.SetCookie(w, &http.Cookie{
		Name: cookieName, Value: c.cookieOf(begun), Path: Path, MaxAge: int(sessionKeep.Seconds()), HttpOnly: true,
		SameSite: http.SameSiteStrictMode, Secure: isSecure(r),
	})
	c.host.Log.Info(
		"console login", "operator", begun.operator, "key", begun.principal.KeyID(), "address", r.RemoteAddr,
	)
	c.answer(w, http.StatusOK, struct{}{})
}

// verify returns the owner of the access key that signed a request. It returns the key also if the signature is wrong,
// but nil if there is no such key.
func (c *Console) verify(r *http.Request, body []byte, now time.Time) (auth.Principal, *auth.Key, error) {
	none := auth.Principal{}
	claim, err := auth.Parse(r, now)
	if err != nil {
		return none, nil, err
	}
	if claim.KeyID == "" || c.Keys == nil {
		return none, nil, &auth.Error{Kind: auth.UnknownKey}
	}
	key, err := c.Keys.Key(claim.KeyID)
	if err != nil {
		return none, nil, err
	}
	principal, err := claim.Verify(key, sha256.Sum256(body))
	return principal, key, err
}

// aboutKey says for people why a login with an access key was refused. It repeats no user input.
func aboutKey(err error) string {
	if refused, ok := errors.AsType[*auth.Error](err); ok {
		switch refused.Kind {
		case auth.UnknownKey, auth.WrongSignature:
			return "The access key does not exist, or the secret is wrong."
		case auth.OutOfTime:
			return "Your machine's clock differs too much from the server's clock."
		case auth.ExpiredKey:
			return "The access key has expired."
		}
	}
	if known, ok := errors.AsType[*refusal](err); ok {
		return known.Message
	}
	return "The login request has a malformed signature. Log in from the console's login page."
}

// syncLogouts exchanges logouts with the store. Operators need the console most during an outage, so a failure stops
// neither a login nor a logout. Heartbeats then deliver the logouts when a metadata host is back.
func (c *Console) syncLogouts(ctx context.Context) {
	if c.LogoutStore == nil {
		return
	}
	if err := c.LogoutStore.Sync(ctx); err != nil {
		c.host.Log.Warn("cannot read or store console logouts; using those that this frontend knows", "error", err)
	}
}

// logout ends the login of a request, and with it the link that it came from.
func (c *Console) logout(w http.ResponseWriter, r *http.Request) {
	if t, ok := c.ticketOf(r); ok {
		c.Logouts.Add(t.Login)
		c.syncLogouts(context.WithoutCancel(r.Context())) // the browser may be closed at once
	}
	http.SetCookie(w, &http.Cookie{Name: cookieName, Path: Path, MaxAge: -1, HttpOnly: true,
		SameSite: http.SameSiteStrictMode})
	c.answer(w, http.StatusOK, struct{}{})
}
