package console

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"chasqui/frontend"
	"chasqui/frontend/auth"
	"chasqui/metadata"
)

const (
	// sessionsMax bounds the people who are logged in. One more ends the oldest session.
	sessionsMax = 1000
	// sessionsOfKeyMax bounds those with one access key, so that a key cannot end the sessions of others.
	sessionsOfKeyMax = 50
	// sessionKeep is how long a login lasts.
	sessionKeep = 12 * time.Hour
	cookieName  = "chasqui-console"
)

// session is somebody who is logged in.
type session struct {
	// operator names an operator. principal is anybody else, by the access key that signed the login.
	operator  string
	principal auth.Principal
	readOnly  bool // an operator who can change nothing
	ends      time.Time
	// looked is the queue whose messages were last looked at.
	looked atomic.Pointer[string]
}

// runs reports whether the session is one of those who run the installation. They see everything.
func (s *session) runs() bool { return s.principal.Anonymous() }

// sessions are in memory only: a restart of the process ends them all. They are safe for concurrent use.
type sessions struct {
	mu    sync.Mutex // guards byKey
	byKey map[[sha256.Size]byte]*session
}

// add begins a session. Its key is the hash of the cookie's value, so the time of a lookup tells nothing about other
// cookies.
func (s *sessions) add(value string, begun *session) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byKey == nil {
		s.byKey = map[[sha256.Size]byte]*session{}
	}
	key, same := begun.principal.KeyID(), 0
	var oldest, oldestOfKey [sha256.Size]byte
	for at, other := range s.byKey {
		if first := s.byKey[oldest]; first == nil || other.ends.Before(first.ends) {
			oldest = at
		}
		if key == "" || other.principal.KeyID() != key {
			continue
		}
		same++
		if first := s.byKey[oldestOfKey]; first == nil || other.ends.Before(first.ends) {
			oldestOfKey = at
		}
	}
	if same >= sessionsOfKeyMax {
		delete(s.byKey, oldestOfKey)
	} else if len(s.byKey) >= sessionsMax {
		delete(s.byKey, oldest)
	}
	s.byKey[sha256.Sum256([]byte(value))] = begun
}

func (s *sessions) find(value string, now time.Time) *session {
	s.mu.Lock()
	defer s.mu.Unlock()
	found := s.byKey[sha256.Sum256([]byte(value))]
	if found == nil || !now.Before(found.ends) {
		return nil
	}
	return found
}

func (s *sessions) end(value string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.byKey, sha256.Sum256([]byte(value)))
}

// sessionOf returns who sends a request. The error says how to log in.
func (c *Console) sessionOf(r *http.Request) (*session, error) {
	if c.config.Open {
		return &session{}, nil
	}
	if cookie, err := r.Cookie(cookieName); err == nil {
		if s := c.sessions.find(cookie.Value, c.host.Clock.Now()); s != nil {
			return s, c.stillValid(s)
		}
	}
	code := "NotLoggedIn"
	if c.config.Login != nil {
		code = "LogInAtIssuer" // the page then has a link there
	}
	return nil, &refusal{
		http.StatusUnauthorized, code, "Log in as an operator or a customer of this installation to see more.",
	}
}

// stillValid returns an error if the access key of a session was disabled or deleted.
func (c *Console) stillValid(s *session) error {
	if s.runs() {
		return nil
	}
	if _, err := c.Keys.Key(s.principal.KeyID()); err != nil {
		return &refusal{http.StatusUnauthorized, "NotLoggedIn",
			"The access key that you logged in with is not valid any more."}
	}
	return nil
}

// visitor returns how the API knows somebody. Those who run the installation can act in any account.
func (c *Console) visitor(s *session, account string) *frontend.Visitor {
	v := &frontend.Visitor{Principal: s.principal, Operator: s.operator, Account: s.principal.Account(),
		Base: c.config.Endpoint}
	if s.runs() {
		v.Account = c.config.Account
		if account != "" {
			v.Account = account
		}
	}
	return v
}

// login begins a session for somebody with a token, or with a request that is signed with an access key.
func (c *Console) login(w http.ResponseWriter, r *http.Request, body []byte) {
	now := c.host.Clock.Now()
	begun := &session{ends: now.Add(sessionKeep)}
	var request struct{ Token string }
	if err := json.Unmarshal(body, &request); err != nil {
		c.refuse(w, &refusal{http.StatusBadRequest, "BadRequest", "The request is not JSON."})
		return
	}
	if request.Token != "" {
		var ok bool
		if begun.operator, begun.readOnly, ok = readToken(c.config.Secrets, request.Token, now); !ok || begun.operator == "" {
			c.refuseLogin(w, r, attempt{reason: "The link is not valid any more. Make a new one."})
			return
		}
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
	var random [32]byte
	_, _ = c.host.Random.Read(random[:]) // which never fails
	value := base64.RawURLEncoding.EncodeToString(random[:])
	c.sessions.add(value, begun)
	http.SetCookie(w, &http.Cookie{
		Name: cookieName, Value: value, Path: Path, MaxAge: int(sessionKeep.Seconds()), HttpOnly: true,
		SameSite: http.SameSiteStrictMode, Secure: r.Header.Get("X-Forwarded-Proto") == "https",
	})
	c.host.Log.Info(
		"a login at the console", "operator", begun.operator, "key", begun.principal.KeyID(), "address", r.RemoteAddr,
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

// aboutKey says for people why a login with an access key was refused. It repeats nothing that somebody typed.
func aboutKey(err error) string {
	var refused *auth.Error
	if errors.As(err, &refused) {
		switch refused.Kind {
		case auth.UnknownKey, auth.WrongSignature:
			return "There is no such access key, or it has another secret."
		case auth.OutOfTime:
			return "The clock of your machine differs too much from that of this host."
		case auth.ExpiredKey:
			return "The access key has expired."
		}
	}
	if known, ok := errors.AsType[*refusal](err); ok {
		return known.Message
	}
	return "The login was not signed as the page of this console does it."
}

func (c *Console) logout(w http.ResponseWriter, r *http.Request) {
	if cookie, err := r.Cookie(cookieName); err == nil {
		c.sessions.end(cookie.Value)
	}
	http.SetCookie(w, &http.Cookie{Name: cookieName, Path: Path, MaxAge: -1, HttpOnly: true,
		SameSite: http.SameSiteStrictMode})
	c.answer(w, http.StatusOK, struct{}{})
}
