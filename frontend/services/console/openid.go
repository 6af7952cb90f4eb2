package console

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"chasqui/frontend/services/webtoken"
)

// Operators can log in at an issuer, such as the one of their company. The issuer sends the browser back with a code,
// and says who it is. The browser then gets a login link, which does the rest.
//
//	browser                 console                                   issuer
//	/console/login    ----> a secret in a cookie, and to the issuer > asks for name and password
//	/console/callback <---------------------------------------------- code and state
//	                  ----> does the cookie fit? who is it?      ---> claims
//	/console/#login=  <---- a link for the operator

const (
	loginPath    = Path + "login"
	callbackPath = Path + "callback"
	// attemptCookie has the secret of a login that has begun, for attemptValid.
	attemptCookie = "chasqui-login"
	attemptValid  = 10 * time.Minute
	// linkUsable is how long the link can be used that a browser gets in the end.
	linkUsable = time.Minute
	emailClaim = "email"
	// nameBytesMax bounds each claim in the name of an operator.
	nameBytesMax = 64
)

// Login is the issuer at which operators can log in.
type Login struct {
	Issuer *webtoken.Login
	// Secret is one that all frontends have. It must be another than those of Config.Secrets: browsers see what is made
	// with it, and could make a login link of that.
	Secret []byte
	// Operators are the claims of which an operator has one, as name=value. Viewers are the claims of read-only
	// operators.
	Operators, Viewers []string
}

// attemptOf returns the login of the browser that has a cookie. What the issuer and its addresses show follows from the
// cookie and a secret that all frontends have, and does not tell them. So only this browser can use the code, at any
// frontend.
func (c *Console) attemptOf(r *http.Request, cookie string) *webtoken.Attempt {
	scheme := "http"
	if isSecure(r) {
		scheme = "https"
	}
	derive := func(purpose string) string {
		return base64.RawURLEncoding.EncodeToString(authenticate(c.config.Login.Secret, purpose+"\n"+cookie))
	}
	return &webtoken.Attempt{Back: scheme + "://" + r.Host + callbackPath, State: derive("state"), Nonce: derive("nonce"),
		Verifier: derive("verifier")}
}

// beginLogin sends a browser to the issuer.
func (c *Console) beginLogin(w http.ResponseWriter, r *http.Request) {
	var random [32]byte
	_, _ = c.host.Random.Read(random[:]) // which never fails
	cookie := base64.RawURLEncoding.EncodeToString(random[:]) + "." +
		strconv.FormatInt(c.host.Clock.Now().Add(attemptValid).Unix(), 10)
	cookie = signed(c.config.Login.Secret, cookie)
	attempt := c.attemptOf(r, cookie)
	challenge := sha256.Sum256([]byte(attempt.Verifier))
	to, err := c.config.Login.Issuer.Begin(r.Context(), attempt, base64.RawURLEncoding.EncodeToString(challenge[:]))
	if err != nil {
		c.refuseAtIssuer(w, r, err)
		return
	}
	// Browsers send no Strict cookie when another site leads them here.
	http.SetCookie(w, &http.Cookie{Name: attemptCookie, Value: cookie, Path: callbackPath,
		MaxAge: int(attemptValid.Seconds()), HttpOnly: true, SameSite: http.SameSiteLaxMode, Secure: isSecure(r)})
	http.Redirect(w, r, to, http.StatusFound)
}

// endLogin takes a browser back from the issuer.
func (c *Console) endLogin(w http.ResponseWriter, r *http.Request) {
	secret, query := "", r.URL.Query()
	if cookie, err := r.Cookie(attemptCookie); err == nil {
		secret = cookie.Value
	}
	http.SetCookie(w, &http.Cookie{Name: attemptCookie, Path: callbackPath, MaxAge: -1, HttpOnly: true,
		SameSite: http.SameSiteLaxMode})
	now := c.host.Clock.Now()
	attempt := c.attemptOf(r, secret)
	if !c.madeCookie(secret, now) || !hmac.Equal([]byte(query.Get("state")), []byte(attempt.State)) {
		c.refuseAtIssuer(w, r, &webtoken.Error{Reason: "This login was not started here, or has timed out. Log in again."})
		return
	}
	token, err := c.config.Login.Issuer.End(r.Context(), attempt, query)
	if err != nil {
		c.refuseAtIssuer(w, r, err)
		return
	}
	operates := hasOne(token, c.config.Login.Operators)
	if !operates && !hasOne(token, c.config.Login.Viewers) {
		c.refusePerson(w, r, token)
		return
	}
	granted := grant{operator: operatorOf(token), readOnly: !operates, login: newLogin(now, c.host.Random)}
	until := now.Add(linkUsable) // the browser follows the link at once
	http.Redirect(w, r, granted.link(c.config.Secrets[0], "", until), http.StatusFound)
}

// madeCookie reports whether a cookie was made here, and not too long ago.
func (c *Console) madeCookie(cookie string, now time.Time) bool {
	text, isSigned := verified([][]byte{c.config.Login.Secret}, cookie)
	_, until, _ := strings.Cut(text, ".")
	seconds, err := strconv.ParseInt(until, 10, 64)
	return isSigned && err == nil && now.Unix() < seconds
}

// hasOne reports whether a token has one of some claims. An address counts only if the issuer has verified it: people
// can often type any.
func hasOne(token *webtoken.Token, claims []string) bool {
	return slices.ContainsFunc(claims, func(claim string) bool {
		name, value, _ := strings.Cut(claim, "=")
		return value != "" && slices.Contains(token.Claim(name), value) && (name != emailClaim || isVerified(token))
	})
}

func isVerified(token *webtoken.Token) bool {
	return slices.Equal(token.Claim("email_verified"), []string{"true"})
}

// operatorOf returns the name of an operator for the audit trail. The subject never changes, and the address tells
// people who it is.
func operatorOf(token *webtoken.Token) string {
	name := token.Subject[:min(len(token.Subject), nameBytesMax)]
	if email := token.Claim(emailClaim); len(email) == 1 && isVerified(token) {
		name = email[0][:min(len(email[0]), nameBytesMax)] + " (" + name + ")"
	}
	return strings.ToValidUTF8(name, "")
}

// refusePerson rejects a user whom the issuer knows, but who has no rights. Each such login is logged: the line shows
// whether a change at the issuer has helped, and Login.End bounds how many there are.
func (c *Console) refusePerson(w http.ResponseWriter, r *http.Request, token *webtoken.Token) {
	one := attempt{reason: "This account does not have permission to use the console.",
		address: addressOf(r), person: operatorOf(token)}
	c.attempts.note(one, c.host.Clock.Now())
	var whys []string
	for _, claim := range slices.Concat(c.config.Login.Operators, c.config.Login.Viewers) {
		name, value, _ := strings.Cut(claim, "=")
		why := "the claim " + name + " has a different value"
		if values := token.Claim(name); len(values) == 0 {
			why = "the issuer has sent no claim " + name + ": see --login-scopes"
		} else if slices.Contains(values, value) {
			why = "the issuer has not verified the email address: use another claim, such as roles with Entra ID"
		}
		if !slices.Contains(whys, why) {
			whys = append(whys, why)
		}
	}
	if token.Incomplete != nil {
		whys = append(whys, "the issuer's UserInfo cannot be read: "+token.Incomplete.Error())
	}
	c.host.Log.Warn("rejected a console login", "address", one.address, "person", one.person,
		"claims", strings.Join(token.Names(), ","), "reason", strings.Join(whys, "; "))
	http.Error(w, one.reason+" The frontend's server log has the reason.", http.StatusUnauthorized)
}

// refuseAtIssuer says on a page of its own why a login failed. A browser that comes from an issuer runs no script of
// ours.
func (c *Console) refuseAtIssuer(w http.ResponseWriter, r *http.Request, err error) {
	one, status := attempt{reason: "The login failed.", address: addressOf(r)}, http.StatusServiceUnavailable
	if refused, ok := errors.AsType[*webtoken.Error](err); ok {
		one.reason, one.person = refused.Reason, refused.Subject[:min(len(refused.Subject), nameBytesMax)]
		if refused.Kind != webtoken.Unavailable {
			status = http.StatusUnauthorized
		}
	}
	if c.attempts.note(one, c.host.Clock.Now()) {
		c.host.Log.Warn("rejected a console login", "address", one.address, "person", one.person, "error", err)
	}
	http.Error(w, one.reason, status)
}
