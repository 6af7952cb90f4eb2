package frontendtest

import (
	"bytes"
	"context"
	"sync"

	"chasqui/frontend/auth"
	"chasqui/frontend/encryption"
	"chasqui/frontend/policy"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

// Identities are the users and keys that a test sets. There are no sessions.
type Identities struct {
	Mu       sync.Mutex // guards the fields below
	Keys     map[string]*auth.Key
	Policies map[string]*policy.Policy // by "account/user"
	Renew    func()                    // changes the fields when they are renewed; may be nil
	UserID   string                    // of every user
	Outage   bool
}

// Set changes the identities under their lock.
func (f *Identities) Set(change func()) {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	change()
}

func (f *Identities) Refresh(context.Context) error {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	if f.Renew != nil {
		f.Renew()
	}
	return nil
}

func (*Identities) WrongKeyring() bool { return false }

func (f *Identities) CheckFresh(onMessages bool) error {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	if f.Outage && !onMessages {
		return metadata.ErrUnavailable
	}
	return nil
}

func (f *Identities) Key(id string) (*auth.Key, error) {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	if f.Keys[id] == nil {
		return nil, &auth.Error{Kind: auth.UnknownKey}
	}
	return f.Keys[id], nil
}

func (f *Identities) Session(string, string) (*auth.Key, error) {
	return nil, &auth.Error{Kind: auth.UnknownKey}
}

func (f *Identities) KeyOwnerName(id, _ string) string {
	if key, err := f.Key(id); err == nil {
		return key.OwnerName()
	}
	return ""
}

func (f *Identities) CheckKeyValid(p auth.Principal) error {
	_, err := f.Key(p.KeyID())
	return err
}

func (f *Identities) User(account, name string) ([]*policy.Policy, map[string]string, bool) {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	own, ok := f.Policies[account+"/"+name]
	return []*policy.Policy{own}, nil, ok
}

func (f *Identities) UniqueID(account, name string) string {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	if _, ok := f.Policies[account+"/"+name]; !ok {
		return ""
	}
	return f.UserID
}

func (f *Identities) Find(_ context.Context, account, user string) (*catalog.Identity, error) {
	uniqueID := f.UniqueID(account, user)
	f.Mu.Lock()
	defer f.Mu.Unlock()
	if f.Outage {
		return nil, metadata.ErrUnavailable
	}
	if uniqueID == "" && (user != "" || account != Account && account != ForeignAccount) {
		return nil, nil
	}
	return &catalog.Identity{IdentityID: catalog.IdentityID{Account: account, User: user}, UniqueID: uniqueID}, nil
}

func (f *Identities) Disabled(string) bool { return false }

func (f *Identities) Organisation(account string) string { return "o-" + account }

// RefusingKMS is a key management service that denies all use of its keys.
type RefusingKMS struct{}

func (RefusingKMS) Wrap(context.Context, *catalog.DataKey, []byte) ([]byte, error) {
	return nil, &encryption.KMSError{Kind: encryption.KeyAccessDenied, Reason: "permission denied"}
}

func (RefusingKMS) Unwrap(context.Context, *catalog.DataKey) ([]byte, error) {
	return nil, encryption.ErrUnavailable
}

// WrappingKMS is a key management service that gives every key.
type WrappingKMS struct{}

func (WrappingKMS) Wrap(_ context.Context, _ *catalog.DataKey, key []byte) ([]byte, error) {
	return bytes.Clone(key), nil
}

func (WrappingKMS) Unwrap(_ context.Context, record *catalog.DataKey) ([]byte, error) {
	return bytes.Clone(record.Wrapped), nil
}

// Limits has the limits of accounts.
type Limits map[string]catalog.Limits

func (f Limits) Limits(account string) catalog.Limits { return f[account] }
