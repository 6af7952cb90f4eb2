package sim

import (
	"cmp"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/sha256"
	"encoding/asn1"
	"encoding/base64"
	"encoding/json"
	"encoding/xml"
	"errors"
	"fmt"
	"math/big"
	"net/url"
	"strings"
	"time"

	"chasqui/sim/outcome"
	"chasqui/sim/workload"
)

// A program without a stored key uses the cluster beside the clients of protected frontends: it has tokens of an
// issuer, and exchanges them for sessions of a role. No host stores these, so they must work while hosts fail.

const (
	// issuerName is the file with the issuer's public key on the frontends.
	issuerName    = "issuer-keys"
	sessionTarget = "arn:aws:iam::000000000000:role/"
	stsVersion    = "2011-06-15"
	// sessionUses is how often a session is used before the next one begins, and sessionPause the time between.
	sessionUses  = 5
	sessionPause = 300 * time.Millisecond
)

// issuerKey returns the issuer's key of a number. The issuer never has the key 0.
func (r *run) issuerKey(serial int) *ecdsa.PrivateKey {
	secret, stream := make([]byte, 32), r.world.Stream(fmt.Sprint("issuer/key-", serial))
	for i := 1; i < len(secret); i++ { // the first byte is 0, so that the number is below the order of the curve
		secret[i] = byte(stream.Uint32())
	}
	return must(ecdsa.ParseRawPrivateKey(elliptic.P256(), secret))
}

// issuerKeys returns one public key of the issuer as a JSON Web Key Set.
func (r *run) issuerKeys(serial int) []byte {
	point := must(r.issuerKey(serial).PublicKey.Bytes()) // 4 | x 32 | y 32
	return fmt.Appendf(nil, `{"keys":[{"kty":"EC","crv":"P-256","alg":"ES256","kid":"%d","x":"%s","y":"%s"}]}`, serial,
		base64.RawURLEncoding.EncodeToString(point[1:33]), base64.RawURLEncoding.EncodeToString(point[33:]))
}

// claims returns what a valid token of the program says. The clocks of hosts differ.
func (r *run) claims(now time.Time) map[string]any {
	return map[string]any{"iss": r.issuerURL(), "sub": "program", "aud": "sts.amazonaws.com",
		"iat": now.Add(-time.Hour).Unix(), "exp": now.Add(time.Hour).Unix()}
}

// webToken returns a token that names one key, and is signed with one.
func (r *run) webToken(named, signing int, claims map[string]any) string {
	text := base64.RawURLEncoding.EncodeToString(fmt.Appendf(nil, `{"alg":"ES256","kid":"%d"}`, named)) + "." +
		base64.RawURLEncoding.EncodeToString(must(json.Marshal(claims)))
	sum := sha256.Sum256([]byte(text))
	signed := must(r.issuerKey(signing).Sign(nil, sum[:], crypto.SHA256)) // without random numbers it is always the same
	var parts struct{ R, S *big.Int }
	must(asn1.Unmarshal(signed, &parts))
	signature := append(parts.R.FillBytes(make([]byte, 32)), parts.S.FillBytes(make([]byte, 32))...)
	return text + "." + base64.RawURLEncoding.EncodeToString(signature)
}

// makeRole has an administrator make the role. The answer of an attempt may be lost, so each has another name. Beside
// a released version there can be none. A guest records its own requests only.
func (r *run) makeRole(env workload.Env) {
	if !r.scenario.Offers().All || r.options.Guest != nil {
		return
	}
	trust := []string{"--trust=" + r.issuerURL(), "--subject=program"}
	if r.issuer != nil {
		r.issuer.makeUser(env)
		trust = []string{"--trust-policy=/data/" + trustName}
	}
	for attempt := 1; r.role == "" && !r.healed; attempt++ {
		name := fmt.Sprintf("program-%d", attempt)
		command := append([]string{"role", "create", name}, trust...)
		if r.consoles[len(r.consoles)-1].Run(env, command, 0).Code == exitStopped {
			r.role = name
			env.Go("sessions", func() { r.useSessions(env) })
			return
		}
		env.Sleep(keyRetry)
	}
}

// useSessions begins sessions and uses them as long as hosts fail.
func (r *run) useSessions(env workload.Env) {
	for number := 0; !r.healed; number++ {
		key := r.beginSession(env, number)
		if key == nil {
			env.Sleep(sessionPause)
			continue
		}
		said, err := workload.CallSTS(env, fmt.Sprintf("identity-%d", number), endpoint, key,
			url.Values{"Action": {"GetCallerIdentity"}, "Version": {stsVersion}})
		if err == nil && !strings.Contains(string(said), ":assumed-role/"+r.role+"/run<") {
			r.reportViolation(outcome.RuleAnswer, fmt.Sprintf("a session of role %s is told that it is %s", r.role, said))
		}
		for use := 0; use < sessionUses && !r.healed; use++ {
			if r.stateOf(env, key) == sessionRefused {
				r.reportViolation(outcome.RuleAnswer, "a session of a role is refused although no operator has ended it")
			}
			env.Sleep(sessionPause)
		}
	}
}

// beginSession returns the key of a new session, or nil.
func (r *run) beginSession(env workload.Env, number int) *workload.Key {
	name := fmt.Sprintf("session-%d", number)
	if r.issuer != nil {
		return r.issuer.beginAny(env, name)
	}
	key, _ := askForSession(env, name, endpoint, nil, r.tokenForm(r.webToken(1, 1, r.claims(env.Time()))))
	return key
}

func (r *run) sessionForm(action string) url.Values {
	return url.Values{"Action": {action}, "Version": {stsVersion}, "RoleArn": {sessionTarget + r.role},
		"RoleSessionName": {"run"}}
}

func (r *run) tokenForm(token string) url.Values {
	form := r.sessionForm("AssumeRoleWithWebIdentity")
	form.Set("WebIdentityToken", token)
	return form
}

// askForSession sends a form, which is signed unless signer is nil. It returns the key of a session, or the answer if
// that blames the caller or the issuer. After other failures it returns neither.
func askForSession(env workload.Env, name, host string, signer *workload.Key, form url.Values) (key *workload.Key,
	refusal string) {
	var body []byte
	var err error
	if signer == nil {
		_, body, _ = workload.Post(env, name, host, form.Encode()) // the body says what has happened
	} else if body, err = workload.CallSTS(env, name, host, signer, form); errors.Is(err, workload.ErrRefused) {
		body = []byte(err.Error())
	}
	type credentials struct{ AccessKeyId, SecretAccessKey, SessionToken string }
	var answer struct {
		ByToken credentials `xml:"AssumeRoleWithWebIdentityResult>Credentials"`
		ByUser  credentials `xml:"AssumeRoleResult>Credentials"`
	}
	_ = xml.Unmarshal(body, &answer) // an error has no key
	if got := cmp.Or(answer.ByToken, answer.ByUser); got.SessionToken != "" {
		return &workload.Key{ID: got.AccessKeyId, Secret: got.SecretAccessKey, Token: got.SessionToken, Unforged: true}, ""
	}
	if text := string(body); strings.Contains(text, "<Type>Sender<") && !strings.Contains(text, "<Code>Request") {
		return nil, text // but not RequestThrottled and RequestTimeout
	}
	return nil, ""
}

// newSession has the operator begin a session, and tries until it succeeds.
func (r *run) newSession() *workload.Key {
	for ; ; r.operator.Sleep(keyRetry) {
		if key := r.beginSession(r.operator, -1); key != nil {
			return key
		}
	}
}

// sessionState is what a request with the key of a session shows.
type sessionState int

const (
	sessionUnknown sessionState = iota
	sessionWorks
	sessionRefused
)

// stateOf tries a session. The role has no rights, so a session that works is told so.
func (r *run) stateOf(env workload.Env, key *workload.Key) sessionState {
	_, err := workload.Call(env, "session", endpoint, key, "ListQueues", struct{}{}, 0)
	switch {
	case err == nil, strings.Contains(err.Error(), "AccessDenied"):
		return sessionWorks
	case r.scenario.FrontendClockLeaps() && workload.IsOutOfTime([]byte(err.Error())):
		// The balancers have not noticed the wrong clock yet.
	case errors.Is(err, workload.ErrRefused) && !strings.Contains(err.Error(), "ServiceUnavailable") &&
		!strings.Contains(err.Error(), "RequestThrottled"):
		return sessionRefused
	}
	return sessionUnknown
}

// revokeSessions ends the sessions of the role, and looks whether the service still takes one. It is for the end of a
// run, when all frontends hear of the change.
func (r *run) revokeSessions() {
	if r.role == "" {
		return
	}
	if r.issuer != nil {
		r.issuer.checkFrontends()
	}
	key := r.newSession()
	for r.consoles[len(r.consoles)-1].Run(r.operator, []string{"role", "revoke", r.role}, 0).Code != exitStopped {
		r.operator.Sleep(keyRetry)
	}
	r.operator.Sleep(revokedTime)
	if r.stateOf(r.operator, key) == sessionWorks {
		r.reportViolation(outcome.RuleAnswer,
			fmt.Sprintf("a session of a role was accepted %v after the sessions had been revoked", revokedTime))
	}
}
