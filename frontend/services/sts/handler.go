package sts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"chasqui/frontend/apierror"
	"chasqui/frontend/auth"
	"chasqui/frontend/extension"
	"chasqui/frontend/identities"
	"chasqui/frontend/policy"
	"chasqui/frontend/protocol"
	"chasqui/frontend/services/webtoken"
	"chasqui/metadata/catalog"
	"chasqui/node"
)

// Config says how a Handler works.
type Config struct {
	// Roles may be nil only if the frontend checks no signatures.
	Roles Roles
	// Issuers are those whose tokens are exchanged for sessions, nil if there are none.
	Issuers *webtoken.Issuers
	// PlainSessions says that the keys of sessions may go over connections without TLS.
	PlainSessions bool
}

// Roles has the roles of all accounts. *identities.Set implements it. Its methods may be called concurrently.
type Roles interface {
	// Role returns the record of a role and its trust policy, or nil if the role is gone or disabled.
	Role(account, name string) (*catalog.Identity, *policy.Policy)
	// NewSession gives out a key for a session of a role that a user begins, or an anonymous caller with a web identity
	// token. limits is a policy that limits the rights of the role, or "".
	NewSession(role *catalog.Identity, by auth.Principal, name, limits string, length time.Duration) *identities.SessionKey
	// Organisation returns the organisation of an account, or "".
	Organisation(account string) string
	// Refresh returns when all changes are known that were answered before the call. Error: metadata.ErrUnavailable.
	Refresh(ctx context.Context) error
	// CheckFresh returns nil if the known roles are recent enough to decide about an action.
	CheckFresh(onMessages bool) error
}

// Handler executes the actions of STS. Its methods may be called concurrently.
type Handler struct {
	frontend *extension.Frontend
	config   Config
}

// New returns a Handler.
func New(f *extension.Frontend, config Config) *Handler { return &Handler{f, config} }

// Extension returns what STS adds to a frontend.
func (h *Handler) Extension() extension.Service {
	return extension.Service{API: &extension.API{
		Name: Service, Version: Version, Namespace: Namespace, EventSource: EventSource,
		ActionNamed: ActionNamed, Decode: protocol.Query{}.Decode,
		Begin: func(c *extension.Caller, action string, request protocol.Request) (extension.Operation, error) {
			return &operation{h, caller{Caller: c}, action, request}, nil
		},
	}}
}

// methods has a row for each action of STS.
var methods = map[string]func(*Handler, context.Context, *caller, protocol.Request) (protocol.Response, error){
	"GetCallerIdentity":         protocol.Typed((*Handler).getCallerIdentity),
	"AssumeRole":                protocol.Typed((*Handler).assumeRole),
	"AssumeRoleWithWebIdentity": protocol.Typed((*Handler).assumeRoleWithWebIdentity),
}

// operation implements extension.Operation for one request of STS.
type operation struct {
	handler *Handler
	caller  caller
	action  string
	request protocol.Request
}

// Authorize only demands a signature, unless the request has a token instead. No policy is asked about
// GetCallerIdentity, as at AWS, and Handler.begin asks the trust policy of a role.
func (op *operation) Authorize(context.Context) error {
	if op.action != "AssumeRoleWithWebIdentity" && op.caller.Principal.Anonymous() {
		return errNoSignature
	}
	return nil
}

func (op *operation) Do(ctx context.Context) (protocol.Response, error) {
	return methods[op.action](op.handler, ctx, &op.caller, op.request)
}

func (op *operation) Target() (account, name string) { return op.caller.Account, op.caller.wantedRole }

// Usage says that the requests of STS are free.
func (*operation) Usage() (account, name string, requests uint64) { return "", "", 0 }

// caller is who asks for an action.
type caller struct {
	*extension.Caller
	// logged are attributes for the line in the log that says whether the caller got a session.
	logged []any
	// wantedRole is the name of the role of which the caller wants a session.
	wantedRole string
	// conditions has the parameters of the request that a trust policy can test.
	conditions map[string][]string
}

// log adds attributes to that line.
func (c *caller) log(attributes ...any) {
	c.logged = append(c.logged, attributes...)
	c.SetLogAttributes(c.logged)
}

// noteWanted makes the log name the role that a caller asks for.
func (c *caller) noteWanted(wanted *Session) {
	if wanted.Role != "" {
		c.wantedRole = apierror.Shorten(wanted.Role)
		role := catalog.IdentityID{Account: wanted.Account, User: catalog.RoleUser(c.wantedRole)}
		c.log("role", role.String())
	}
	if wanted.Role != "" && wanted.Name != "" {
		c.log("session", wanted.Name)
	}
}

var (
	errNoSignature = apierror.New(apierror.NoSignature, "Request is missing Authentication Token")
	errRootAssumes = &Error{Code: AccessDenied, Message: "Roles may not be assumed by root accounts."}
	errRoleAssumes = &Error{Code: AccessDenied, Message: "A session of a role cannot assume another role."}
	errTooLong     = &Error{Code: ValidationError,
		Message: "The requested DurationSeconds exceeds the MaxSessionDuration set for this role."}
	errRolesNeedTLS = &Error{Code: AccessDenied, Message: "The response would contain a secret, " +
		"which must be sent over TLS: use https, or start chasqui with --plain-sessions."}
)

// getCallerIdentity answers GetCallerIdentity. If no access keys are checked, the caller is the root of its account.
func (h *Handler) getCallerIdentity(_ context.Context, c *caller, _ *CallerRequest) (protocol.Response, error) {
	return &CallerResponse{Account: c.Account, UserId: cmp.Or(c.UserID, c.Account),
		Arn: cmp.Or(c.Principal.ARN(), "arn:aws:iam::"+c.Account+":root")}, nil
}

// assumeRole answers AssumeRole, by which a user gets a session of a role that trusts the user.
func (h *Handler) assumeRole(ctx context.Context, c *caller, q *SessionRequest) (protocol.Response, error) {
	wanted, err := q.Session()
	c.noteWanted(&wanted)
	switch {
	case err != nil:
		return nil, err
	case h.isOpen():
		return openSession(&wanted, h.frontend.Host.Clock), nil
	case c.Principal.Root():
		return nil, errRootAssumes
	case c.Principal.Session() != nil:
		return nil, errRoleAssumes
	}
	return h.begin(ctx, c, &wanted, func(request *policy.Request) ([]*policy.Policy, error) {
		request.Principal = policy.Principal{Account: c.Principal.Account(), User: c.Principal.User()}
		return h.frontend.Policies.OfUser(&request.Principal)
	})
}

// begin gives out the key of a session, if the role trusts the caller. identify sets the caller of the request by which
// the trust policy decides, and returns the caller's own policies.
func (h *Handler) begin(ctx context.Context, c *caller, wanted *Session,
	identify func(request *policy.Request) ([]*policy.Policy, error)) (*SessionResponse, error) {
	if !h.keepsSecrets(c.Caller) {
		return nil, errRolesNeedTLS
	}
	// A session gets the epoch of its role. With an earlier one it would end at once. In an outage of the metadata hosts
	// sessions begin as long as actions on messages are allowed.
	if err := h.config.Roles.Refresh(ctx); err != nil && h.config.Roles.CheckFresh(true) != nil {
		return nil, err
	}
	c.conditions = map[string][]string{policy.KeySessionName: {wanted.Name}}
	if wanted.ExternalID != "" {
		c.conditions[policy.KeyExternalID] = []string{wanted.ExternalID}
	}
	c.SetConditions(c.conditions)
	request := &policy.Request{Service: policy.STS, Action: c.Action, Account: wanted.Account,
		Queue: catalog.RoleUser(wanted.Role), Organisation: h.config.Roles.Organisation(wanted.Account),
		Context: c.Condition}
	own, err := identify(request)
	if err != nil {
		return nil, err
	}
	role, trust := h.config.Roles.Role(wanted.Account, wanted.Role)
	denied := &Error{Code: AccessDenied, Message: "Not authorized to perform sts:" + c.Action}
	if role == nil {
		return nil, apierror.WithLogReason(denied, "the role does not exist, or is disabled")
	}
	request.QueueTags = role.Tags
	if !policy.CanAssumeRole(trust, own, request) {
		return nil, apierror.WithLogReason(denied, whyDistrusted(trust, own, *request))
	}
	longest := time.Duration(role.Trust.MaxSessionMs) * time.Millisecond
	if wanted.Asked && wanted.Length > longest {
		return nil, apierror.WithLogReason(errTooLong,
			fmt.Sprintf("the client asks for %s, and the role's --max-session is %s",
				wanted.Length, longest))
	}
	wanted.Length = min(wanted.Length, longest, cmp.Or(wanted.LengthMax, longest))
	if err := h.checkSessionPolicy(ctx, wanted.Policy); err != nil {
		return nil, err
	}
	key := h.config.Roles.NewSession(role, c.Principal, wanted.Name, wanted.Policy, wanted.Length)
	if h.frontend.Host.Audit(ctx, "session", append(c.logged,
		"by", cmp.Or(request.Principal.ARN(), request.Principal.Provider), "key", key.ID, "until", key.End,
		"address", c.Address)...) != nil { // the host reports its log
		return nil, apierror.ErrNoAudit
	}
	answer := responseOf(wanted, role.UniqueID)
	answer.Credentials = Credentials{AccessKeyId: key.ID, SecretAccessKey: key.Secret, SessionToken: key.Token,
		Expiration: key.End}
	return answer, nil
}

// whyDistrusted says why a role does not trust a caller, and which keys its conditions have tested. It has no values:
// an ExternalId is often kept secret.
func whyDistrusted(trust *policy.Policy, own []*policy.Policy, request policy.Request) string {
	var tested []string
	valuesOf := request.Context
	request.Context = func(key string) []string {
		values := valuesOf(key)
		if len(values) == 0 {
			key += " (not in the request)"
		}
		if !slices.Contains(tested, key) {
			tested = append(tested, key)
		}
		return values
	}
	reason := policy.AssumeRoleDenial(trust, own, &request)
	if len(tested) > 0 {
		reason += "; the conditions tested " + strings.Join(tested, ", ")
	}
	return reason
}

func (h *Handler) checkSessionPolicy(ctx context.Context, text string) error {
	if text == "" {
		return nil
	}
	parsed := policy.Load(text, policy.OfUser)
	refusal := parsed.Refusal()
	if refusal == nil && !h.isOpen() {
		refusal = parsed.CheckAccounts(func(account string) (bool, error) {
			found, err := h.frontend.Policies.Accounts().Find(ctx, account, "")
			return found != nil, err
		})
		if !errors.As(refusal, new(*policy.UnknownAccountError)) {
			return refusal
		}
	}
	if refusal != nil {
		cause := refusal.Error()
		return &Error{Code: MalformedPolicyDocument, Message: strings.ToUpper(cause[:1]) + cause[1:] + "."}
	}
	return nil
}

func responseOf(wanted *Session, roleID string) *SessionResponse {
	return &SessionResponse{PackedPolicySize: PolicySize(wanted.Policy), AssumedRoleUser: AssumedRole{
		Arn:           "arn:aws:sts::" + wanted.Account + ":assumed-role/" + wanted.Role + "/" + wanted.Name,
		AssumedRoleId: roleID + ":" + wanted.Name,
	}}
}

// openSession returns a key for a server that checks none. Its id is the number of the role's account, by which the
// server knows whose queues are meant.
func openSession(wanted *Session, clock node.Clock) *SessionResponse {
	answer := responseOf(wanted, wanted.Role)
	answer.Credentials = Credentials{AccessKeyId: wanted.Account, SecretAccessKey: "any", SessionToken: "any",
		Expiration: clock.Now().UTC().Add(wanted.Length)}
	return answer
}

// isOpen reports whether the frontend checks no signatures.
func (h *Handler) isOpen() bool { return h.frontend.Policies.Accounts() == nil }

// keepsSecrets reports whether an answer reaches the caller without others reading it.
func (h *Handler) keepsSecrets(c *extension.Caller) bool {
	from, err := netip.ParseAddr(c.Address)
	return h.config.PlainSessions || c.TLS || err == nil && from.IsLoopback()
}
