package auth

import (
	"crypto/hmac"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"hash"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// signingKeysMax is how many signing keys are kept for an access key. One is needed for each region in use, and two
// around midnight, because clients' clocks differ.
const signingKeysMax = 4

// Key is an access key with its secret. It must not be copied, and may be used concurrently.
//
// Signatures are made with a key that is derived from the secret for one day and region. Deriving it takes a third of
// the time of Verify, so a Key keeps the latest ones. They are freed with the Key.
type Key struct {
	principal   Principal
	secret      string
	signingKeys atomic.Pointer[[]*signingKey]
}

// signingKey is the key that signs the requests of one scope.
type signingKey struct {
	scope string
	// macs has HMACs with the key. To make one takes longer than to sign with it.
	macs sync.Pool
}

// NewKey returns the access key with an id. It belongs to a user of an account, or to the account's root if user is "".
func NewKey(id, secret, account, user string) *Key {
	return &Key{principal: Principal{account: account, user: user, keyID: id}, secret: secret}
}

// String returns the key's id, so that no log shows the secret.
func (k *Key) String() string { return k.principal.keyID }

// Account returns the account that the key belongs to.
func (k *Key) Account() string { return k.principal.account }

// User returns the user that the key belongs to, as Principal.User does.
func (k *Key) User() string { return k.principal.user }

// OwnerName returns the Name of the key's owner.
func (k *Key) OwnerName() string { return k.principal.Name() }

// VerifySecret returns the owner of the key if secret is the key's. It is for clients that cannot sign. The error is an
// *Error.
func (k *Key) VerifySecret(secret string) (Principal, error) {
	if k.secret == "" || subtle.ConstantTimeCompare([]byte(secret), []byte(k.secret)) != 1 {
		return Principal{}, &Error{WrongSignature, "The password is not the secret of the access key."}
	}
	return k.principal, nil
}

// Principal returns the owner of the key without verifying anything. The caller must have other proof that the sender
// holds the key.
func (k *Key) Principal() Principal { return k.principal }

// Verify checks a Claim: the access key and signature that a request presents, parsed but not yet verified.
//
// It returns the sender of a request if the owner of the key signed the request with this body. key must be the
// one that the claim names, or nil if that does not exist. If the claim has no KeyID, the sender is anonymous and key
// is ignored. Errors are of type *Error.
func (c *Claim) Verify(key *Key, body [sha256.Size]byte) (Principal, error) {
	if c.KeyID == "" {
		return Principal{}, nil
	}
	if key == nil || key.principal.keyID != c.KeyID || key.secret == "" { // anybody can sign with an empty secret
		return Principal{}, &Error{Kind: UnknownKey}
	}
	if (c.Token != "") != (key.principal.session != nil) { // the token of another key
		return Principal{}, &Error{Kind: UnknownKey}
	}
	bodySum := hex.EncodeToString(body[:])
	if declared := c.request.Header.Get("X-Amz-Content-Sha256"); declared != "" && declared != bodySum {
		return Principal{}, &Error{WrongSignature, "X-Amz-Content-Sha256 is not the SHA-256 of the body that arrived."}
	}
	text, err := c.canonicalRequest(make([]byte, 0, usualRequestBytes), bodySum, false)
	if err != nil {
		return Principal{}, err
	}
	signing, cached := key.signingKey(c.scope)
	if !hmac.Equal(c.signatureOf(text, signing), c.signature) {
		return Principal{}, &Error{WrongSignature, c.describeMismatch(bodySum)}
	}
	if !cached { // only after a valid signature, so that attackers cannot evict keys that are in use
		key.cacheSigningKey(signing)
	}
	return key.principal, nil
}

// Sign signs an outgoing request with this body, for another SQS service.
func (k *Key) Sign(r *http.Request, region string, body []byte, now time.Time) error {
	date := now.UTC().Format(dateLayout)
	r.Header.Set("X-Amz-Date", date)
	c := Claim{request: r, date: date, scope: date[:dayBytes] + "/" + region + "/" + service + "/" + scopeEnd,
		signedHeaders: "host;x-amz-date;x-amz-target"}
	bodySum := sha256.Sum256(body)
	text, err := c.canonicalRequest(nil, hex.EncodeToString(bodySum[:]), false)
	if err != nil {
		return err
	}
	signing, cached := k.signingKey(c.scope)
	if !cached {
		k.cacheSigningKey(signing)
	}
	r.Header.Set("Authorization", algorithm+" Credential="+k.principal.keyID+"/"+c.scope+", SignedHeaders="+
		c.signedHeaders+", Signature="+hex.EncodeToString(c.signatureOf(text, signing)))
	return nil
}

// signatureOf returns the signature of a canonical request.
func (c *Claim) signatureOf(text []byte, signing *signingKey) []byte {
	sum := sha256.Sum256(text)
	signed := make([]byte, 0, len(algorithm)+len(c.date)+len(c.scope)+3+hex.EncodedLen(len(sum)))
	for _, line := range []string{algorithm, c.date, c.scope} {
		signed = append(append(signed, line...), '\n')
	}
	mac := signing.macs.Get().(hash.Hash)
	defer signing.macs.Put(mac)
	mac.Reset()
	mac.Write(hex.AppendEncode(signed, sum[:]))
	return mac.Sum(signed[:0])
}

// signingKey returns the key for a scope, and whether it was cached.
func (k *Key) signingKey(scope string) (signing *signingKey, cached bool) {
	if known := k.signingKeys.Load(); known != nil {
		for _, s := range *known {
			if s.scope == scope {
				return s, true
			}
		}
	}
	key := []byte("AWS4" + k.secret)
	for part := range strings.SplitSeq(scope, "/") {
		key = sign(key, part)
	}
	signing = &signingKey{scope: strings.Clone(scope)} // the scope is part of a longer header
	signing.macs.New = func() any { return hmac.New(sha256.New, key) }
	return signing, false
}

// cacheSigningKey caches a signing key, and evicts the oldest if the cache is full. If two requests race, one of the
// keys may be lost, and is derived again.
func (k *Key) cacheSigningKey(newest *signingKey) {
	signing := []*signingKey{newest}
	if others := k.signingKeys.Load(); others != nil {
		signing = append(signing, (*others)[:min(len(*others), signingKeysMax-1)]...)
	}
	k.signingKeys.Store(&signing)
}

// sign returns the HMAC-SHA256 of a text.
func sign(key []byte, text string) []byte {
	mac := hmac.New(sha256.New, key)
	mac.Write([]byte(text))
	return mac.Sum(nil)
}
