package sts

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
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
		wanted.Name = cmp.Or(wanted.Name, "any") // the token is not read, and may have the name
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
	limits, err := token.SessionLimits()
	if err != nil {
		return nil, refusedToken(c, err)
	}
	if err := applyLimits(&wanted, q, limits); err != nil {
		return nil, err
	}
	if !q.RoleSessionName.Set {
		c.log("session", wanted.Name)
	}
	provider := policy.ProviderARN(wanted.Account, token.Provider)
	answer, err := h.begin(ctx, c, &wanted, func(request *policy.Request) ([]*policy.Policy, error) {
		request.Principal = policy.Principal{Provider: provider}
		c.conditions[policy.KeyProvider] = []string{provider}
		c.conditions[policy.KeyRoleAuthorized] = []string{strconv.FormatBool(len(limits.Roles) > 0)}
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

// applyLimits restricts a session to what the token's issuer allows, or rejects the request.
func applyLimits(wanted *Session, q *WebRequest, limits webtoken.SessionLimits) error {
	if len(limits.Roles) > 0 && !slices.Contains(limits.Roles, q.RoleArn.Value) {
		return &Error{InvalidIdentityToken, "The claim " + webtoken.RolesClaim + " does not list the requested role."}
	}
	wanted.LengthMax = limits.Duration
	switch {
	case limits.Name == "":
		return checkSessionName(q.RoleSessionName)
	case checkSessionName(protocol.Some(limits.Name)) != nil:
		return &Error{InvalidIdentityToken,
			"The claim " + webtoken.SessionNameClaim + " must have 2 to 64 letters, digits or characters of _+=,.@-."}
	case q.RoleSessionName.Set && q.RoleSessionName.Value != limits.Name:
		return &Error{ValidationError, "RoleSessionName differs from the claim " + webtoken.SessionNameClaim + "."}
	}
	wanted.Name = limits.Name
	return nil
}

// refusedToken words why a web identity token is refused.
func refusedToken(c *caller, err error) error {
	refused, ok := errors.AsType[*webtoken.Error](err)
	if !ok {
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
