package identities

import (
	"encoding/base32"
	"time"

	"chasqui/frontend/auth"
	"chasqui/frontend/encryption"
	"chasqui/frontend/policy"
	"chasqui/metadata/catalog"
	"chasqui/node"
)

// Sessions of roles are in no record. Any frontend opens their tokens, and compares them with the record of the role.

const (
	// sessionKeyPrefix begins the ids of the access keys of sessions.
	sessionKeyPrefix   = "CHST"
	sessionIDBytes     = 10 // 16 letters and digits
	sessionSecretBytes = 25 // 40 letters and digits
	// sessionGrace is how long a key is accepted after its session has ended. The AWS SDK for Go uses keys to the last
	// moment.
	sessionGrace = time.Minute
	// sessionsMax bounds the sessions that are kept ready for use.
	sessionsMax = 10_000
)

// SessionKey is the access key of a new session.
type SessionKey struct {
	ID, Secret, Token string
	End               time.Time
}

// Role returns the record and the trust policy of a role, and nil if the role or its account is gone or disabled.
func (s *Set) Role(account, name string) (*catalog.Identity, *policy.Policy) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	user := catalog.RoleUser(name)
	if r := s.owners[catalog.IdentityID{Account: account, User: user}]; r != nil && s.enabled(account, user) {
		return r.Identity, r.trust
	}
	return nil, nil
}

// NewSession gives out a key for a session of a role. by is the user who begins it, without a name if a web identity
// token does. limits is a policy that limits the rights of the role, or "".
func (s *Set) NewSession(role *catalog.Identity, by auth.Principal, name, limits string,
	length time.Duration) *SessionKey {
	now := s.host.Clock.Now().UTC()
	key := &SessionKey{ID: sessionKeyPrefix + randomText(s.host.Random, sessionIDBytes),
		Secret: randomText(s.host.Random, sessionSecretBytes), End: now.Add(length).Truncate(time.Second)}
	key.Token = s.keyring.EncryptSession(s.host.Random, key.ID, &encryption.Session{
		Account: role.Account, Role: role.User, RoleID: role.UniqueID, Epoch: role.Trust.Epoch, Name: name,
		IssuedMs: now.UnixMilli(), EndMs: key.End.UnixMilli(), Policy: limits, Secret: key.Secret,
		By: catalog.IdentityID{Account: by.Account(), User: by.User()}, ByID: s.UniqueID(by.Account(), by.User()),
	})
	return key
}

func randomText(random node.Random, n int) string {
	b := make([]byte, n)
	_, _ = random.Read(b) // a Host's Random never fails
	return base32.StdEncoding.EncodeToString(b)
}

// Session returns the access key of a session, given by its id and token, if it can be used now. The errors are those
// of Key.
func (s *Set) Session(id, token string) (*auth.Key, error) {
	s.sessions.Lock()
	key := s.sessions.byToken[token]
	s.sessions.Unlock()
	if key == nil {
		opened, err := s.keyring.DecryptSession(id, token)
		if err != nil {
			return nil, &auth.Error{Kind: auth.UnknownKey}
		}
		key = keyOf(id, opened)
		s.keep(token, key)
	}
	if key.String() != id {
		return nil, &auth.Error{Kind: auth.UnknownKey}
	}
	return key, s.continues(key.Account(), key.User(), key.Session())
}

func keyOf(id string, opened *encryption.Session) *auth.Key {
	session := &auth.Session{Name: opened.Name, RoleID: opened.RoleID, Epoch: opened.Epoch,
		Issued: time.UnixMilli(opened.IssuedMs), End: time.UnixMilli(opened.EndMs),
		Account: opened.By.Account, User: opened.By.User, UserID: opened.ByID}
	if opened.Policy != "" {
		session.Policy = policy.Load(opened.Policy, policy.OfUser)
	}
	return auth.NewSessionKey(id, opened.Secret, opened.Account, opened.Role, session)
}

// keep keeps the key of a token. Strangers cannot fill the room, because they have no tokens that can be opened.
func (s *Set) keep(token string, key *auth.Key) {
	s.sessions.Lock()
	defer s.sessions.Unlock()
	if len(s.sessions.byToken) >= sessionsMax || s.sessions.byToken == nil {
		s.sessions.byToken = make(map[string]*auth.Key)
	}
	s.sessions.byToken[token] = key
}

// continues returns an error unless a session of a role can be used now.
func (s *Set) continues(account, role string, session *auth.Session) error {
	s.mu.RLock()
	defer s.mu.RUnlock()
	now := s.host.Clock.Now()
	if err := s.fresh(now, true); err != nil {
		return err
	}
	r := s.owners[catalog.IdentityID{Account: account, User: role}]
	switch {
	case r == nil || r.UniqueID != session.RoleID || !s.enabled(account, role):
		return &auth.Error{Kind: auth.UnknownKey}
	case session.User != "" && !s.isStill(session): // disabling a user revokes their sessions
		return &auth.Error{Kind: auth.UnknownKey}
	case r.Trust.Epoch > session.Epoch, !now.Before(session.End.Add(sessionGrace)):
		return &auth.Error{Kind: auth.ExpiredKey}
	}
	return nil
}

// isStill reports whether the user who began a session is there and not disabled. The caller holds s.mu.
func (s *Set) isStill(session *auth.Session) bool {
	u := s.owners[catalog.IdentityID{Account: session.Account, User: session.User}]
	return u != nil && u.UniqueID == session.UserID && s.enabled(session.Account, session.User)
}

// CheckKeyValid returns an error if the access key with which a principal has signed a request can no longer be used.
// It returns the same errors as Key.
func (s *Set) CheckKeyValid(p auth.Principal) error {
	if session := p.Session(); session != nil {
		return s.continues(p.Account(), p.User(), session)
	}
	_, err := s.Key(p.KeyID())
	return err
}
