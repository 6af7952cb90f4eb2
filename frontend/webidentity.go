package frontend

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"chasqui/frontend/apierror"
	"chasqui/frontend/policy"
	"chasqui/frontend/protocol"
	"chasqui/frontend/services/sts"
	"chasqui/frontend/services/webtoken"
)

// Believe makes the server exchange the tokens of issuers for sessions of roles. It must be called before the first
// request.
func (s *Server) Believe(issuers *webtoken.Issuers) { s.issuers = issuers }

// assumeRoleWithWebIdentity answers AssumeRoleWithWebIdentity, by which a program with a token of an issuer gets a
// session of a role that trusts whoever the token is for.
func (s *Server) assumeRoleWithWebIdentity(ctx context.Context, c *caller,
	q *sts.WebRequest) (protocol.Response, error) {
	wanted, err := q.Session()
	c.noteWanted(&wanted)
	if err != nil {
		return nil, err
	}
	if s.identities == nil {
		return openSession(&wanted, s.host.Clock), nil
	}
	if s.issuers == nil {
		return nil, &sts.Error{Code: sts.InvalidIdentityToken,
			Message: "No OpenIDConnect provider found in your account: chasqui was started without --issuer."}
	}
	token, err := s.issuers.Verify(ctx, q.WebIdentityToken.Value)
	if err != nil {
		return nil, refusedToken(c, err)
	}
	c.logged = append(c.logged, "issuer", token.Issuer, "subject", apierror.Shorten(token.Subject))
	c.proven = wanted.Account + "/token/" + token.Subject
	provider := policy.ProviderARN(wanted.Account, token.Provider)
	answer, err := s.begin(ctx, c, &wanted, func(request *policy.Request) ([]*policy.Policy, error) {
		request.Principal = policy.Principal{Provider: provider}
		c.conditions[policy.KeyProvider] = []string{provider}
		if strings.HasSuffix(token.Issuer, "/") { // AWS keeps the slash
			c.conditions[policy.KeyProvider] = []string{provider, provider + "/"}
		}
		request.Context = func(key string) []string {
			if claim := policy.ClaimIn(key, token.Provider); claim != "" {
				return token.Condition(claim)
			}
			return s.condition(c, key)
		}
		return nil, nil
	})
	if err != nil {
		return nil, err
	}
	answer.SubjectFromWebIdentityToken, answer.Provider = token.Subject, provider
	answer.Audience = s.issuers.Audience()
	return answer, nil
}

// refusedToken words why a web identity token is refused.
func refusedToken(c *caller, err error) error {
	var refused *webtoken.Error
	if !errors.As(err, &refused) {
		return err
	}
	code := map[webtoken.Kind]string{webtoken.Expired: sts.ExpiredTokenException,
		webtoken.Unavailable: sts.IDPCommunicationError}[refused.Kind]
	code = cmp.Or(code, sts.InvalidIdentityToken)
	if refused.Subject != "" { // anybody can write it into a token
		c.logged = append(c.logged, "claimed_issuer", apierror.Shorten(refused.Issuer), "claimed_subject",
			apierror.Shorten(refused.Subject))
	}
	return apierror.Explain(&sts.Error{Code: code, Message: refused.Reason}, refused.Error())
}
