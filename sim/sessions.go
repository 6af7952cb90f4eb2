package sim

import (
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
	"net/http"
	"net/url"
	"strings"
	"time"

	"chasqui/sim/outcome"
	"chasqui/sim/workload"
)

// A program without a stored key uses the cluster beside the clients of protected frontends: it has tokens of an
// issuer, and exchanges them for sessions of a role. No host stores these, so they must work while hosts fail.

const (
	issuerURL = "https://issuer.test"
	// issuerName is the file with the issuer's public key on the frontends.
	issuerName    = "issuer-keys"
	sessionTarget = "arn:aws:iam::000000000000:role/"
	stsVersion    = "2011-06-15"
	// sessionUses is how often a session is used before the next one begins, and sessionPause the time between.
	sessionUses  = 5
	sessionPause = 300 * time.Millisecond
)

// issuerKey returns the key of the issuer.
func (r *run) issuerKey() *ecdsa.PrivateKey {
	secret, stream := make([]byte, 32), r.world.Stream("issuer")
	for i := 1; i < len(secret); i++ { // the first byte is 0, so that the number is below the order of the curve
		secret[i] = byte(stream.Uint32())
	}
	key, err := ecdsa.ParseRawPrivateKey(elliptic.P256(), secret)
	if err != nil {
		panic("sim: make the key of an issuer: " + err.Error())
	}
	return key
}

// issuerKeys returns the issuer's public key as a JSON Web Key Set.
func (r *run) issuerKeys() []byte {
	point, err := r.issuerKey().PublicKey.Bytes() // 4 | x 32 | y 32
	if err != nil {
		panic("sim: write the key of an issuer: " + err.Error())
	}
	return fmt.Appendf(nil, `{"keys":[{"kty":"EC","crv":"P-256","alg":"ES256","kid":"1","x":"%s","y":"%s"}]}`,
		base64.RawURLEncoding.EncodeToString(point[1:33]), base64.RawURLEncoding.EncodeToString(point[33:]))
}

// webToken returns a token for the program. The clocks of hosts differ.
func (r *run) webToken(now time.Time) (string, error) {
	claims, err := json.Marshal(map[string]any{"iss": issuerURL, "sub": "program", "aud": "sts.amazonaws.com",
		"iat": now.Add(-time.Hour).Unix(), "exp": now.Add(time.Hour).Unix()})
	if err != nil {
		return "", fmt.Errorf("write a token: %w", err)
	}
	text := base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"ES256","kid":"1"}`)) + "." +
		base64.RawURLEncoding.EncodeToString(claims)
	sum := sha256.Sum256([]byte(text))
	signed, err := r.issuerKey().Sign(nil, sum[:], crypto.SHA256) // without random numbers it is always the same
	if err != nil {
		return "", fmt.Errorf("sign a token: %w", err)
	}
	var parts struct{ R, S *big.Int }
	if _, err := asn1.Unmarshal(signed, &parts); err != nil {
		return "", fmt.Errorf("sign a token: %w", err)
	}
	signature := append(parts.R.FillBytes(make([]byte, 32)), parts.S.FillBytes(make([]byte, 32))...)
	return text + "." + base64.RawURLEncoding.EncodeToString(signature), nil
}

// makeRole has an administrator make the role. The answer of an attempt may be lost, so each has another name. Before
// all hosts have the later of two versions there can be none. A guest records its own requests only.
func (r *run) makeRole(env workload.Env) {
	if r.scenario.Versions != "" || r.options.Guest != nil {
		return
	}
	for attempt := 1; r.role == "" && !r.healed; attempt++ {
		name := fmt.Sprintf("program-%d", attempt)
		command := []string{"role", "create", name, "--trust=" + issuerURL, "--subject=program"}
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
		key, err := r.beginSession(env, number)
		if err != nil {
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

// beginSession exchanges a token for the key of a session.
func (r *run) beginSession(env workload.Env, number int) (*workload.Key, error) {
	token, err := r.webToken(env.Time())
	if err != nil {
		return nil, err
	}
	form := url.Values{"Action": {"AssumeRoleWithWebIdentity"}, "Version": {stsVersion},
		"RoleArn": {sessionTarget + r.role}, "RoleSessionName": {"run"}, "WebIdentityToken": {token}}
	status, body, err := workload.Post(env, fmt.Sprintf("session-%d", number), endpoint, form.Encode())
	if err != nil {
		return nil, err
	}
	if status != http.StatusOK {
		return nil, fmt.Errorf("the service answers %d: %s", status, body)
	}
	var answer struct {
		Key struct{ AccessKeyId, SecretAccessKey, SessionToken string } `xml:"AssumeRoleWithWebIdentityResult>Credentials"`
	}
	if err := xml.Unmarshal(body, &answer); err != nil {
		return nil, fmt.Errorf("read the key of a session: %w", err)
	}
	return &workload.Key{ID: answer.Key.AccessKeyId, Secret: answer.Key.SecretAccessKey, Token: answer.Key.SessionToken,
		Unforged: true}, nil
}

// newSession has the operator begin a session, and tries until it succeeds.
func (r *run) newSession() *workload.Key {
	for ; ; r.operator.Sleep(keyRetry) {
		if key, err := r.beginSession(r.operator, -1); err == nil {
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
