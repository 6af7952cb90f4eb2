package catalog

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"chasqui/node/msgpack"
)

// Limits of identities.
const (
	// IdentitiesMax is the largest number of accounts, users and keys together. Those deleted within the last
	// DeletedKeep count too. So there is room for 100,000 users with a key each.
	IdentitiesMax = 250_000
	// IdentityBytesMax bounds a record as it is stored, with all its policies and tags.
	IdentityBytesMax = 16 << 10
	// ActiveKeysMax is how many active keys a user or an account's root can have: the one in use, and the one that
	// replaces it. Keys that expire do not count.
	ActiveKeysMax = 2
	// DeletedKeep is how long Changes shows a deletion, in replicated time.
	DeletedKeep = time.Hour
	// UserBytesMax and KeyBytesMax bound the names of users and the ids of keys. AWS has the same limits.
	UserBytesMax = 64
	KeyBytesMax  = 128

	accountDigits        = 12
	identityTextBytesMax = 256 // the other texts of a record
	policiesMax          = 10
)

// IdentityID names an account, a user, or a key. An account has only the first field, and a user the first two. A key
// has the last one, and the user it belongs to; User is "" if it belongs to the account's root.
type IdentityID struct{ Account, User, Key string }

// String describes the identity in an error or a log.
func (id IdentityID) String() string {
	switch {
	case id.Key != "":
		return "key " + id.Key
	case id.Role() != "":
		return "role " + id.Role() + " of account " + id.Account
	case id.User != "":
		return "user " + id.User + " of account " + id.Account
	default:
		return "account " + id.Account
	}
}

// owner returns the identity to which a user or a key belongs.
func (id IdentityID) owner() IdentityID {
	if id.Key != "" {
		return IdentityID{Account: id.Account, User: id.User}
	}
	return IdentityID{Account: id.Account}
}

// owns reports whether other is below id: a user or a key of the account, or a key of the user.
func (id IdentityID) owns(other IdentityID) bool {
	return id != other && id.Key == "" && id.Account == other.Account && (id.User == "" || id.User == other.User)
}

// Compare orders identities: an account, the keys of its root, then each of its users with its keys.
func (id IdentityID) Compare(other IdentityID) int {
	return cmp.Or(strings.Compare(id.Account, other.Account), strings.Compare(id.User, other.User),
		strings.Compare(id.Key, other.Key))
}

// Identity is the record of an account, a user, or a key. Records are immutable.
type Identity struct {
	IdentityID
	// Version grows with every change, and never repeats in the whole catalog.
	Version uint64
	// Disabled takes all rights from the identity, and from those that belong to it.
	Disabled bool
	// CreatedMs is the replicated time of the creation in ms since 1970. DeletedMs is the time of the deletion; it is 0
	// but in what Changes returns of a deleted identity, which has nothing else but its id and version.
	CreatedMs, DeletedMs int64

	// Name and Organisation describe an account to people and to policies (aws:PrincipalOrgID).
	Name, Organisation string

	// Limits and Caps are an account's limits.
	Limits Limits
	Caps   Caps

	// UniqueID distinguishes a user from an earlier one with the same name.
	UniqueID string
	// Tags are the tags of a user, for the conditions of policies.
	Tags map[string]string
	// Policies has the policies of a user by name. They say what the user may do. Callers must check them with
	// package frontend/policy before they set them.
	Policies map[string]string

	// Trust says who may have sessions of a role.
	Trust Trust

	// Secret is the secret of a key, sealed by package frontend/encryption. Nothing here can open it.
	Secret []byte
	// ExpiresMs is when a key becomes invalid, in milliseconds since 1970. 0 means never.
	ExpiresMs int64
}

// Limits bound what an account may ask for in a second. 0 means no limit. Large requests count more than once (see
// package node/meter).
type Limits struct {
	// Rate is for all requests of the account together, but for those that finish work: deletes and changes of
	// visibility.
	Rate uint64
	// QueueRate is for the sends to each queue of the account, and again for the receives from it.
	QueueRate uint64
}

// RateMax is the largest rate of Limits.
const RateMax = 1_000_000_000

// validate returns an error if the record is invalid in every state of the catalog.
func (i *Identity) validate() error {
	if err := i.IdentityID.validate(); err != nil {
		return err
	}
	switch size := len(msgpack.Encode(i)); {
	case size > IdentityBytesMax:
		return fmt.Errorf("%s: the record with its tags and policies has %d bytes, at most %d", i.IdentityID, size,
			IdentityBytesMax)
	case len(i.Name) > identityTextBytesMax || len(i.Organisation) > identityTextBytesMax || len(i.UniqueID) >
		identityTextBytesMax:
		return fmt.Errorf("%s: name, organisation and unique id can have %d bytes each", i.IdentityID, identityTextBytesMax)
	case len(i.Policies) > policiesMax:
		return fmt.Errorf("%s: %d policies, at most %d", i.IdentityID, len(i.Policies), policiesMax)
	case i.Key != "" && len(i.Secret) == 0:
		return fmt.Errorf("%s has no secret", i.IdentityID)
	case i.Limits.Rate > RateMax || i.Limits.QueueRate > RateMax:
		return fmt.Errorf("%s: a limit can be up to %d a second", i.IdentityID, RateMax)
	case (i.Limits != (Limits{}) || i.Caps.Any()) && i.IdentityID != IdentityID{Account: i.Account}:
		return fmt.Errorf("%s: only accounts have limits", i.IdentityID)
	case i.ExpiresMs < 0:
		return fmt.Errorf("%s expires at %d ms, must not be before 1970", i.IdentityID, i.ExpiresMs)
	}
	if err := i.Caps.validate(); err != nil {
		return fmt.Errorf("%s: %w", i.IdentityID, err)
	}
	if err := i.validateTrust(); err != nil {
		return err
	}
	return validateTags(i.Tags)
}

func (id IdentityID) validate() error {
	user := id.User
	if id.Role() != "" {
		user = id.Role()
	}
	switch {
	case len(id.Account) != accountDigits || strings.Trim(id.Account, "0123456789") != "":
		return fmt.Errorf("account %q: must have %d digits", id.Account, accountDigits)
	case !consistsOf(user, "_+=,.@-", UserBytesMax) || len(id.User) > UserBytesMax:
		return fmt.Errorf("user %q: must have up to %d letters, digits and _+=,.@-", id.User, UserBytesMax)
	case !consistsOf(id.Key, "_.-", KeyBytesMax):
		return fmt.Errorf("key %q: must have up to %d letters, digits and _.-", id.Key, KeyBytesMax)
	}
	return nil
}

// consistsOf reports whether a text has up to most letters, digits and others.
func consistsOf(text, others string, most int) bool {
	return len(text) <= most && !strings.ContainsFunc(text, func(c rune) bool {
		return (c < 'a' || c > 'z') && (c < 'A' || c > 'Z') && (c < '0' || c > '9') && !strings.ContainsRune(others, c)
	})
}

// limitFields and trustFields are how many fields a record has for Limits and for Trust.
const limitFields, trustFields = 2, 3

// Fields implements msgpack.Record.
func (i *Identity) Fields(f *msgpack.Fields) {
	limited := i.Limits != (Limits{})
	role := i.Trust != (Trust{})
	later := f.Begin(14, limited, limited, role, role, role, i.Caps.Any())
	f.String(&i.Account, accountDigits)
	f.String(&i.User, UserBytesMax)
	f.String(&i.Key, KeyBytesMax)
	f.Uint64(&i.Version)
	f.Bool(&i.Disabled)
	f.Int64(&i.CreatedMs)
	f.Int64(&i.DeletedMs)
	f.String(&i.Name, identityTextBytesMax)
	f.String(&i.Organisation, identityTextBytesMax)
	f.String(&i.UniqueID, identityTextBytesMax)
	texts(f, &i.Tags, TagsMax, tagKeyBytesMax, tagValueBytesMax)
	texts(f, &i.Policies, policiesMax, identityTextBytesMax, IdentityBytesMax)
	f.Bytes(&i.Secret, IdentityBytesMax)
	f.Int64(&i.ExpiresMs)
	if later > 0 {
		f.Uint64(&i.Limits.Rate)
		f.Uint64(&i.Limits.QueueRate)
	}
	if later > limitFields {
		f.String(&i.Trust.Policy, IdentityBytesMax)
		f.Int64(&i.Trust.MaxSessionMs)
		f.Uint64(&i.Trust.Epoch)
	}
	if later > limitFields+trustFields {
		f.Record(&i.Caps)
	}
}
