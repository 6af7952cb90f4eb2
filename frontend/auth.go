package frontend

import (
	"context"
	"crypto/sha256"
	"errors"
	"net/http"
	"strings"

	"chasqui/frontend/apierror"
	"chasqui/frontend/auth"
	"chasqui/frontend/policy"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node"
)

// This file authenticates requests by their AWS signature (SigV4). That takes two steps. parseCredentials reads the
// header, so that an unknown access key is rejected before the body is read. Its result is a "claim": a parsed but
// unverified signature. authenticate then verifies the claim against the body.

// Identities provides the accounts, users and access keys, from a cache of the catalog. Its methods may be called
// concurrently.
type Identities interface {
	// WrongKeyring reports whether access keys exist, but this frontend's keyring decrypts none of them.
	WrongKeyring() bool
	// Key returns the access key with this ID. It returns an *auth.Error if the key cannot be used now.
	Key(id string) (*auth.Key, error)
	// CheckKeyValid returns an *auth.Error if the access key that has signed a request can no longer be used.
	CheckKeyValid(p auth.Principal) error
	// Session is like Key for temporary credentials, which have an ID and a session token.
	Session(id, token string) (*auth.Key, error)
	// KeyOwnerName returns the name of an access key's owner, even if the key cannot be used. It returns "" for an unknown
	// key. token is the session token, if there is one.
	KeyOwnerName(id, token string) string
	// User returns the policies and tags of a user or a role. ok is false if it has been deleted or is disabled.
	User(account, name string) (policies []*policy.Policy, tags map[string]string, ok bool)
	// Disabled reports whether an account is disabled.
	Disabled(account string) bool
	// Organisation returns the organisation of an account, or "".
	Organisation(account string) string
	// UniqueID returns the unique ID of a user, even of a disabled one, or "" if the user does not exist.
	UniqueID(account, name string) string
	// Find returns the record of a user, or of the account if user is "". It returns nil if there is none. It also finds
	// identities that were created a moment ago. The error is metadata.ErrUnavailable.
	Find(ctx context.Context, account, user string) (*catalog.Identity, error)
	// Refresh returns when the cache has all changes that were acknowledged before the call. The error is
	// metadata.ErrUnavailable.
	Refresh(ctx context.Context) error
	// CheckFresh returns metadata.ErrUnavailable if the cache is too old to authorize an action. onMessages says that the
	// action is a send, receive, delete or visibility change. While the metadata service is down, such actions are allowed
	// for longer than others.
	CheckFresh(onMessages bool) error
}

// accessControl finds out who has sent a request, and what the policies allow that caller. It can reach neither the
// catalog nor messages.
type accessControl struct {
	host       node.Host
	config     *Config
	identities Identities  // nil if authentication is off
	policies   policyCache // the parsed policies of queues
}

// EnableAuth makes the server verify signatures and enforce policies. Without it every request is served, and the
// access key is only used as an account number. It must be called before the first request.
func (s *Server) EnableAuth(identities Identities) {
	s.access.identities = identities
}

// parseCredentials parses a request's signature without verifying it, and looks up the access key that it names. Both
// results are nil if authentication is off, or if the request comes from an operator. The key is nil for an anonymous
// request.
func (a *accessControl) parseCredentials(r *http.Request) (*auth.Claim, *auth.Key, error) {
	if a.identities == nil || operatorOf(r) != "" {
		return nil, nil, nil
	}
	claim, err := auth.Parse(r, a.host.Clock.Now())
	if err != nil || claim.KeyID == "" {
		return claim, nil, err
	}

	key, err := a.keyOf(claim)
	if isIdentityError(err) || errors.Is(err, metadata.ErrUnavailable) {
		// The cached keys may be stale: the key may be new, or this process may have been paused.
		if err := a.identities.Refresh(r.Context()); err != nil {
			return claim, nil, err
		}
		key, err = a.keyOf(claim)
	}
	return claim, key, err
}

// keyOf returns the access key that a claim names: a temporary key if the claim has a session token.
func (a *accessControl) keyOf(claim *auth.Claim) (*auth.Key, error) {
	if claim.Token != "" {
		return a.identities.Session(claim.KeyID, claim.Token)
	}
	return a.identities.Key(claim.KeyID)
}

// authenticate verifies the results of parseCredentials against the body, and sets the caller's principal and account.
// It skips that if claim is nil.
//
// Authenticated requests have a memory budget of their own. authenticate finally moves the request to that budget, and
// returns ErrOverloaded if the budget is used up.
func (a *accessControl) authenticate(c *caller, r *http.Request, claim *auth.Claim, key *auth.Key, body []byte) error {
	c.bodyBytes = len(body)
	c.began = a.host.Clock.Now()
	if claim != nil {
		if err := claim.CheckService(c.apiName()); err != nil { // it must be signed for this API, such as "sqs"
			return err
		}
		principal, err := claim.Verify(key, sha256.Sum256(body))
		if err != nil {
			return err
		}
		c.principal = principal
		c.account = principal.Account()
	}
	if !connectionOf(r).markAuthenticated() {
		return apierror.ErrOverloaded
	}
	return nil
}

var errAccountDisabled = apierror.New(apierror.AccessDenied, "The account is disabled.")

// checkEnabled returns an error if an account is disabled. A signed request needs no such check, because the access
// keys of a disabled account are rejected.
func (a *accessControl) checkEnabled(ctx context.Context, account string) error {
	if a.identities == nil || !a.identities.Disabled(account) {
		return nil
	}
	// The cache may be stale, if the account was enabled a moment ago.
	if err := a.identities.Refresh(ctx); err != nil {
		return err
	}
	if !a.identities.Disabled(account) {
		return nil
	}
	return errAccountDisabled
}

// setSender sets the identity under which the caller appears in sent messages and on bills.
func (a *accessControl) setSender(c *caller) {
	c.senderID = a.userID(c.principal)
	c.role = c.principal.Role()
}

// userID returns the unique ID of a user, or "roleID:sessionName" for a role's session. It returns "" for other
// principals.
func (a *accessControl) userID(p auth.Principal) string {
	if session := p.Session(); session != nil {
		return session.RoleID + ":" + session.Name
	}
	if p.User() == "" || a.identities == nil {
		return ""
	}
	return a.identities.UniqueID(p.Account(), p.User())
}

// accessKeyIDIn returns the access key ID in a SigV4 Authorization header, or "" if there is none. It ignores the
// region that follows the ID: an installation has one region, whatever region its clients sign for.
//
//	AWS4-HMAC-SHA256 Credential=AKIDEXAMPLE/20250610/us-west-2/sqs/aws4_request, SignedHeaders=..., Signature=...
func accessKeyIDIn(header string) string {
	_, credential, _ := strings.Cut(header, "Credential=")
	key, _, _ := strings.Cut(credential, "/")
	return key
}
