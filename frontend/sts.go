package frontend

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"chasqui/frontend/apierror"
	"chasqui/frontend/auth"
	"chasqui/frontend/policy"
	"chasqui/frontend/protocol"
	"chasqui/frontend/services/sts"
	"chasqui/metadata/catalog"
	"chasqui/node"
)

// identityOperations has a row for each action of STS.
var identityOperations = map[string]operation{
	"GetCallerIdentity": {authorizeSigned, protocol.Typed((*Server).getCallerIdentity)},
	"AssumeRole":        {authorizeSigned, protocol.Typed((*Server).assumeRole)},

	"AssumeRoleWithWebIdentity": {authorizeByToken, protocol.Typed((*Server).assumeRoleWithWebIdentity)},
}

var (
	errNoSignature = apierror.New(apierror.NoSignature, "Request is missing Authentication Token")
	errRootAssumes = &sts.Error{Code: sts.AccessDenied, Message: "Roles may not be assumed by root accounts."}
	errRoleAssumes = &sts.Error{Code: sts.AccessDenied, Message: "A session of a role cannot assume another role."}
	errTooLong     = &sts.Error{Code: sts.ValidationError,
		Message: "The requested DurationSeconds exceeds the MaxSessionDuration set for this role."}
	errRolesNeedTLS = &sts.Error{Code: sts.AccessDenied, Message: "The answer would have a secret, and that may " +
		"only go by TLS: use https, or start chasqui with --plain-sessions."}
)

// authorizeSigned lets everybody do an action who has signed the request. No policy is asked about GetCallerIdentity,
// as at AWS, and assumeRole decides itself.
func authorizeSigned(_ *Server, _ context.Context, c *caller, _ protocol.Request) error {
	if c.principal.Anonymous() {
		return errNoSignature
	}
	return nil
}

// getCallerIdentity answers GetCallerIdentity. If no access keys are checked, the caller is the root of its account.
func (s *Server) getCallerIdentity(_ context.Context, c *caller, _ *sts.CallerRequest) (protocol.Response, error) {
	return &sts.CallerResponse{Account: c.account, UserId: cmp.Or(s.userID(c.principal), c.account),
		Arn: cmp.Or(c.principal.ARN(), "arn:aws:iam::"+c.account+":root")}, nil
}

// userID returns the unique ID of a user, or that of a role with the name of the session. It is "" for all others.
func (s *Server) userID(p auth.Principal) string {
	if session := p.Session(); session != nil {
		return session.RoleID + ":" + session.Name
	}
	if p.User() == "" || s.identities == nil {
		return ""
	}
	return s.identities.UniqueID(p.Account(), p.User())
}

// noteWanted makes the log name the role that a caller asks for.
func (c *caller) noteWanted(wanted *sts.Session) {
	if wanted.Role != "" {
		role := catalog.IdentityID{Account: wanted.Account, User: catalog.RoleUser(apierror.Shorten(wanted.Role))}
		c.logged, c.wantedRole = []any{"role", role.String(), "session", wanted.Name}, apierror.Shorten(wanted.Role)
	}
}

// assumeRole answers AssumeRole, by which a user gets a session of a role that trusts the user.
func (s *Server) assumeRole(ctx context.Context, c *caller, q *sts.SessionRequest) (protocol.Response, error) {
	wanted, err := q.Session()
	c.noteWanted(&wanted)
	switch {
	case err != nil:
		return nil, err
	case s.identities == nil:
		return openSession(&wanted, s.host.Clock), nil
	case c.principal.Root():
		return nil, errRootAssumes
	case c.principal.Session() != nil:
		return nil, errRoleAssumes
	}
	return s.begin(ctx, c, &wanted, func(request *policy.Request) ([]*policy.Policy, error) {
		request.Principal = principalOf(c)
		return s.userPolicies(&request.Principal)
	})
}

// begin gives out the key of a session, if the role trusts the caller. identify sets the caller of the request by which
// the trust policy decides, and returns the caller's own policies.
func (s *Server) begin(ctx context.Context, c *caller, wanted *sts.Session,
	identify func(request *policy.Request) ([]*policy.Policy, error)) (*sts.SessionResponse, error) {
	if !s.keepsSecrets(c) {
		return nil, errRolesNeedTLS
	}
	// A session gets the epoch of its role. With an earlier one it would end at once. In an outage of the metadata hosts
	// sessions begin as long as actions on messages are allowed.
	if err := s.identities.Renew(ctx); err != nil && s.identities.Fresh(true) != nil {
		return nil, err
	}
	c.conditions = map[string][]string{policy.KeySessionName: {wanted.Name}}
	if wanted.ExternalID != "" {
		c.conditions[policy.KeyExternalID] = []string{wanted.ExternalID}
	}
	request := &policy.Request{Service: policy.STS, Action: c.action, Account: wanted.Account,
		Queue: catalog.RoleUser(wanted.Role), Organisation: s.identities.Organisation(wanted.Account),
		Context: func(key string) []string { return s.condition(c, key) }}
	own, err := identify(request)
	if err != nil {
		return nil, err
	}
	role, trust := s.identities.Role(wanted.Account, wanted.Role)
	denied := &sts.Error{Code: sts.AccessDenied, Message: "Not authorized to perform sts:" + c.action}
	if role == nil {
		return nil, apierror.Explain(denied, "there is no such role, or it is disabled")
	}
	request.QueueTags = role.Tags
	if !policy.Trusts(trust, own, request) {
		return nil, apierror.Explain(denied, whyDistrusted(trust, own, *request))
	}
	longest := time.Duration(role.Trust.MaxSessionMs) * time.Millisecond
	if wanted.Asked && wanted.Length > longest {
		return nil, apierror.Explain(errTooLong, fmt.Sprintf("the client asks for %s, and the role's --max-session is %s",
			wanted.Length, longest))
	}
	wanted.Length = min(wanted.Length, longest)
	if err := checkSessionPolicy(wanted.Policy); err != nil {
		return nil, err
	}
	key := s.identities.Begin(role, c.principal, wanted.Name, wanted.Policy, wanted.Length)
	s.host.Log.Log(ctx, node.LevelAudit, "session", append(c.logged,
		"by", cmp.Or(request.Principal.ARN(), request.Principal.Provider), "key", key.ID, "until", key.End,
		"address", c.address())...)
	answer := responseOf(wanted, role.UniqueID)
	answer.Credentials = sts.Credentials{AccessKeyId: key.ID, SecretAccessKey: key.Secret, SessionToken: key.Token,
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
	reason := policy.Distrust(trust, own, &request)
	if len(tested) > 0 {
		reason += "; conditions have tested " + strings.Join(tested, ", ")
	}
	return reason
}

func checkSessionPolicy(text string) error {
	if text == "" {
		return nil
	}
	parsed, err := policy.Parse(text, policy.OfUser)
	if err != nil {
		return &sts.Error{Code: sts.MalformedPolicyDocument, Message: err.Error()}
	}
	if unknown := parsed.UnknownKeys(); len(unknown) > 0 {
		return &sts.Error{Code: sts.MalformedPolicyDocument,
			Message: "No request has the condition key " + strings.Join(unknown, " or ") + "."}
	}
	return nil
}

func responseOf(wanted *sts.Session, roleID string) *sts.SessionResponse {
	return &sts.SessionResponse{PackedPolicySize: sts.PolicySize(wanted.Policy), AssumedRoleUser: sts.AssumedRole{
		Arn:           "arn:aws:sts::" + wanted.Account + ":assumed-role/" + wanted.Role + "/" + wanted.Name,
		AssumedRoleId: roleID + ":" + wanted.Name,
	}}
}

// openSession returns a key for a server that checks none. Its id is the number of the role's account, by which the
// server knows whose queues are meant.
func openSession(wanted *sts.Session, clock node.Clock) *sts.SessionResponse {
	answer := responseOf(wanted, wanted.Role)
	answer.Credentials = sts.Credentials{AccessKeyId: wanted.Account, SecretAccessKey: "any", SessionToken: "any",
		Expiration: clock.Now().UTC().Add(wanted.Length)}
	return answer
}

// keepsSecrets reports whether an answer reaches the caller without others reading it.
func (s *Server) keepsSecrets(c *caller) bool {
	from, err := netip.ParseAddr(c.address())
	return s.config.PlainSessions || s.config.BehindHTTPProxy || connectionOf(c.from).from().TLS || err == nil &&
		from.IsLoopback()
}
