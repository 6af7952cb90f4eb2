package sts

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"chasqui/frontend/apierror"
	"chasqui/frontend/policy"
	"chasqui/frontend/protocol"
	"chasqui/frontend/services/webtoken"
)

// assumeRoleWithWebIdentity answers AssumeRoleWithWebIdentity, by which a program with a token of an issuer gets a
// session of a role that trusts the token's subject.
func (h *Handler) assumeRoleWithWebIdentity(ctx context.Context, c *caller,
	q *WebRequest) (protocol.Response, error) {
	wanted, err := q.Session()
	c.noteWanted(&wanted)
	if err != nil {
		return nil, err
	}
	if h.isOpen() {
		return openSession(&wanted, h.frontend.Host.Clock), nil
	}
	if h.config.Issuers == nil {
		return nil, &Error{Code: InvalidIdentityToken,
			Message: "No OpenIDConnect provider found in your account: chasqui was started without --issuer."}
	}
	token, err := h.config.Issuers.Verify(ctx, q.WebIdentityToken.Value)
	// Anybody has a token of a public issuer. So it counts as a client's only for a role that exists, under that name.
	if refused, ok := errors.AsType[*webtoken.Error](err); err == nil || ok && refused.Signed {
		if role, _ := h.config.Roles.Role(wanted.Account, wanted.Role); role != nil {
			c.SetClientName(wanted.Account + "/role/" + wanted.Role + " by a token")
		}
	}
	if err != nil {
		return nil, refusedToken(c, err)
	}
	c.log("issuer", token.Issuer, "subject", apierror.Shorten(token.Subject))
	provider := policy.ProviderARN(wanted.Account, token.Provider)
	answer, err := h.begin(ctx, c, &wanted, func(request *policy.Request) ([]*policy.Policy, error) {
		request.Principal = policy.Principal{Provider: provider}
		c.conditions[policy.KeyProvider] = []string{provider}
		if strings.HasSuffix(token.Issuer, "/") { // AWS keeps the slash
			c.conditions[policy.KeyProvider] = []string{provider, provider + "/"}
		}
		request.Context = func(key string) []string {
			if claim := policy.ClaimIn(key, token.Provider); claim != "" {
				return token.Condition(claim)
			}
			return c.Condition(key)
		}
		return nil, nil
	})
	if err != nil {
		return nil, err
	}
	answer.SubjectFromWebIdentityToken, answer.Provider = token.Subject, provider
	answer.Audience = h.config.Issuers.Audience()
	return answer, nil
}

// refusedToken words why a web identity token is refused.
func refusedToken(c *caller, err error) error {
	var refused *webtoken.Error
	if !errors.As(err, &refused) {
		return err
	}
	code := map[webtoken.Kind]string{webtoken.Expired: ExpiredTokenException,
		webtoken.Unavailable: IDPCommunicationError}[refused.Kind]
	code = cmp.Or(code, InvalidIdentityToken)
	if refused.Subject != "" { // anybody can write it into a token
		c.log("claimed_issuer", apierror.Shorten(refused.Issuer), "claimed_subject",
			apierror.Shorten(refused.Subject))
	}
	return apierror.WithLogReason(&Error{Code: code, Message: refused.Reason}, refused.Error())
}
