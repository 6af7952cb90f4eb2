package encryption

import (
	"encoding/base64"
	"fmt"

	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/msgpack"
)

// Session is the temporary key of a role. Nothing stores it: the client brings it back with each request as its session
// token, which only frontends can decrypt.
type Session struct {
	// Account and Role identify the role's record, whose User is Role. RoleID and Epoch are copied from that record.
	Account, Role, RoleID string
	Epoch                 uint64
	// Name is the one that was given to the session.
	Name            string
	IssuedMs, EndMs int64
	// Policy limits the rights of the role, unless it is empty.
	Policy string
	// Secret is the secret of the access key.
	Secret string
	// By is the user who began the session, with the unique ID. There is none if it was begun with a web identity token.
	By   catalog.IdentityID
	ByID string
}

const (
	// SessionPolicyMax bounds the policy of a session, as at AWS, and SessionNameMax its name.
	SessionPolicyMax = 2048
	SessionNameMax   = 64
	// tokenBytesMax bounds a token, of which the policy is the largest part.
	tokenBytesMax = 4 << 10
)

// Fields implements msgpack.Record.
func (s *Session) Fields(f *msgpack.Fields) {
	f.Begin(12)
	f.String(&s.Account, catalog.AccountBytesMax)
	f.String(&s.Role, catalog.UserBytesMax)
	f.String(&s.RoleID, catalog.KeyBytesMax)
	f.Uint64(&s.Epoch)
	f.String(&s.Name, SessionNameMax)
	f.Int64(&s.IssuedMs)
	f.Int64(&s.EndMs)
	f.String(&s.Policy, SessionPolicyMax)
	f.String(&s.Secret, SecretBytesMax)
	f.String(&s.By.Account, catalog.AccountBytesMax)
	f.String(&s.By.User, catalog.UserBytesMax)
	f.String(&s.ByID, catalog.KeyBytesMax)
}

// EncryptSession returns the token of a session whose access key has an id.
func (k *Keyring) EncryptSession(random node.Random, id string, s *Session) string {
	return base64.RawURLEncoding.EncodeToString(k.encrypt(random, msgpack.Encode(s), sessionAAD(id)))
}

// DecryptSession returns the session of a token. Error: ErrCannotDecrypt.
func (k *Keyring) DecryptSession(id, token string) (*Session, error) {
	if len(token) > tokenBytesMax {
		return nil, ErrCannotDecrypt
	}
	sealed, err := base64.RawURLEncoding.DecodeString(token)
	if err != nil {
		return nil, ErrCannotDecrypt
	}
	text, err := k.decrypt(sealed, sessionAAD(id))
	if err != nil {
		return nil, err
	}
	s := new(Session)
	if err := msgpack.Decode(text, s); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrCannotDecrypt, err)
	}
	return s, nil
}

func sessionAAD(id string) []byte { return []byte("session\n" + id) }
