package identity

import (
	"cmp"
	"crypto"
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

	"chasqui/sim/internal/cluster"
	"chasqui/sim/internal/harness"
	"chasqui/sim/internal/pki"
	"chasqui/sim/outcome"
	"chasqui/sim/workload"
)

// A program without a stored key uses the cluster beside the clients of protected frontends: it has tokens of an
// issuer, and exchanges them for sessions of a role. No host stores these, so they must work while hosts fail.

const (
	RolePrefix = "arn:aws:iam::000000000000:role/"
	STSVersion = "2011-06-15"
	// sessionUses is how often a session is used before the next one begins, and sessionPause the time between.
	sessionUses  = 5
	sessionPause = 300 * time.Millisecond
)

// Sessions is the program that assumes a role, and the issuer of its tokens.
type Sessions struct {
	harness.Base
	// NoRole leaves the role and its sessions out.
	NoRole bool
	// Role is the name of the role, or "" until it exists.
	Role string

	issuer *issuer // nil unless frontends fetch its keys
}

// Token returns a token of the program that is valid now.
func (w *Sessions) Token() string {
	serial := 1
	if w.issuer != nil {
		serial = w.issuer.serial
	}
	return w.webToken(serial, serial, w.claims(w.Operator.Time()))
}

// claims returns what a valid token of the program says. The clocks of hosts differ.
func (w *Sessions) claims(now time.Time) map[string]any {
	return map[string]any{"iss": w.Cluster.Files.IssuerURL(), "sub": "program", "aud": "sts.amazonaws.com",
		"iat": now.Add(-time.Hour).Unix(), "exp": now.Add(time.Hour).Unix()}
}

// webToken returns a token that names a key, and may be signed with another key.
func (w *Sessions) webToken(named, signing int, claims map[string]any) string {
	text := base64.RawURLEncoding.EncodeToString(fmt.Appendf(nil, `{"alg":"ES256","kid":"%d"}`, named)) + "." +
		base64.RawURLEncoding.EncodeToString(pki.Must(json.Marshal(claims)))
	sum := sha256.Sum256([]byte(text))
	// without random numbers it is always the same
	signed := pki.Must(w.Cluster.Files.IssuerKey(signing).Sign(nil, sum[:], crypto.SHA256))
	var parts struct{ R, S *big.Int }
	pki.Must(asn1.Unmarshal(signed, &parts))
	signature := append(parts.R.FillBytes(make([]byte, 32)), parts.S.FillBytes(make([]byte, 32))...)
	return text + "." + base64.RawURLEncoding.EncodeToString(signature)
}

// makeRole has an administrator make the role. The answer of an attempt may be lost, so each has another name.
func (w *Sessions) makeRole(env workload.Env) {
	if w.NoRole {
		return
	}
	trust := []string{"--trust=" + w.Cluster.Files.IssuerURL(), "--subject=program"}
	if w.issuer != nil {
		w.issuer.makeUser(env)
		trust = []string{"--trust-policy=/data/" + cluster.TrustName}
	}
	for attempt := 1; w.Role == "" && !w.Healed; attempt++ {
		name := fmt.Sprintf("program-%d", attempt)
		command := append([]string{"role", "create", name}, trust...)
		if w.Cluster.Admin().Run(env, command, 0).Code == cluster.ExitStopped {
			w.Role = name
			w.Go(ruleSessions, "sessions", func() { w.useSessions(env) })
			return
		}
		env.Sleep(cluster.RetryPause)
	}
}

// useSessions begins sessions and uses them as long as hosts fail.
func (w *Sessions) useSessions(env workload.Env) {
	for number := 0; !w.Healed; number++ {
		key := w.beginSession(env, number)
		if key == nil {
			env.Sleep(sessionPause)
			continue
		}
		said, err := workload.CallSTS(env, fmt.Sprintf("identity-%d", number), cluster.Endpoint, key,
			url.Values{"Action": {"GetCallerIdentity"}, "Version": {STSVersion}})
		if err == nil && !strings.Contains(string(said), ":assumed-role/"+w.Role+"/run<") {
			w.Violate(outcome.RuleAnswer, fmt.Sprintf("a session of role %s is told that it is %s", w.Role, said))
		}
		for use := 0; use < sessionUses && !w.Healed; use++ {
			if w.StateOf(env, key) == SessionRefused {
				w.Violate(outcome.RuleAnswer, "a session of a role is rejected although no operator has revoked it")
			}
			env.Sleep(sessionPause)
		}
	}
}

// beginSession returns the key of a new session, or nil.
func (w *Sessions) beginSession(env workload.Env, number int) *workload.Key {
	name := fmt.Sprintf("session-%d", number)
	if w.issuer != nil {
		return w.issuer.beginAny(env, name)
	}
	key, _ := askForSession(env, name, cluster.Endpoint, nil, w.tokenForm(w.webToken(1, 1, w.claims(env.Time()))))
	return key
}

func (w *Sessions) sessionForm(action string) url.Values {
	return url.Values{"Action": {action}, "Version": {STSVersion}, "RoleArn": {RolePrefix + w.Role},
		"RoleSessionName": {"run"}}
}

func (w *Sessions) tokenForm(token string) url.Values {
	form := w.sessionForm("AssumeRoleWithWebIdentity")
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

// NewSession has the operator begin a session, and tries until it succeeds.
func (w *Sessions) NewSession() *workload.Key {
	for ; ; w.Operator.Sleep(cluster.RetryPause) {
		if key := w.beginSession(w.Operator, -1); key != nil {
			return key
		}
	}
}

// SessionState is what a request with the key of a session shows.
type SessionState int

const (
	SessionUnknown SessionState = iota
	SessionWorks
	SessionRefused
)

// StateOf tries a session. The role has no rights, so a session that works is told so.
func (w *Sessions) StateOf(env workload.Env, key *workload.Key) SessionState {
	_, err := workload.Call(env, "session", cluster.Endpoint, key, "ListQueues", struct{}{}, 0)
	switch {
	case err == nil, strings.Contains(err.Error(), "AccessDenied"):
		return SessionWorks
	case w.Scenario.FrontendClockLeaps() && workload.IsOutOfTime([]byte(err.Error())):
		// The balancers have not noticed the wrong clock yet.
	case errors.Is(err, workload.ErrRefused) && !strings.Contains(err.Error(), "ServiceUnavailable") &&
		!strings.Contains(err.Error(), "RequestThrottled"):
		return SessionRefused
	}
	return SessionUnknown
}

// revokeSessions revokes the sessions of the role, and checks that the service refuses them. It is for the end of a
// run, when the change reaches all frontends.
func (w *Sessions) revokeSessions() {
	if w.Role == "" {
		return
	}
	if w.issuer != nil {
		w.issuer.checkFrontends()
	}
	w.Checked[ruleSessions]++
	key := w.NewSession()
	for w.Cluster.Admin().Run(w.Operator, []string{"role", "revoke", w.Role}, 0).Code != cluster.ExitStopped {
		w.Operator.Sleep(cluster.RetryPause)
	}
	w.Operator.Sleep(RevokedTime)
	if w.StateOf(w.Operator, key) == SessionWorks {
		w.Violate(outcome.RuleAnswer,
			fmt.Sprintf("a session of a role was accepted %v after the sessions had been revoked", RevokedTime))
	}
}
