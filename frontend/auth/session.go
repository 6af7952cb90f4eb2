package auth

import (
	"strings"
	"time"

	"chasqui/frontend/policy"
)

// Session is what the temporary key of a role has besides its owner.
type Session struct {
	// Name is the one that was given to the session when it began.
	Name string
	// RoleID is the unique ID of the role, and Epoch the one in which the session began (catalog.Trust).
	RoleID string
	Epoch  uint64
	// Issued and End are when the session began, and when it ends.
	Issued, End time.Time
	// Account, User and UserID name the user who began the session. They are "" if that was done with a web identity
	// token.
	Account, User, UserID string
	// Policy limits the rights of the role, unless it is nil.
	Policy *policy.Policy
}

// NewSessionKey returns the access key of a session of a role, which is a user whose name begins with role/.
func NewSessionKey(id, secret, account, role string, session *Session) *Key {
	key := NewKey(id, secret, account, role)
	key.principal.session = session
	return key
}

// Session returns the session that the key is for, or nil.
func (k *Key) Session() *Session { return k.principal.session }

// Session returns the session of a role in which the principal acts, or nil.
func (p Principal) Session() *Session { return p.session }

// Role returns the name of the role in whose session the principal acts, or "".
func (p Principal) Role() string {
	if p.session == nil {
		return ""
	}
	return strings.TrimPrefix(p.user, "role/")
}

// SessionName returns the names of the role and the session, or "" if the principal has none.
func (p Principal) SessionName() string {
	if p.session == nil {
		return ""
	}
	return p.Role() + "/" + p.session.Name
}
