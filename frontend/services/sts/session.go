package sts

import (
	"cmp"
	"time"

	"chasqui/frontend/protocol"
)

// SessionRequest asks for a session of a role. The fields behind ExternalId are refused: a session without what they
// ask for could have more rights than the client wants.
type SessionRequest struct {
	RoleArn, RoleSessionName, DurationSeconds, Policy, ExternalId protocol.Optional[string]

	PolicyArns                                          []struct{ Arn protocol.Optional[string] }
	Tags                                                []struct{ Key protocol.Optional[string] }
	TransitiveTagKeys                                   []string
	SerialNumber, TokenCode, SourceIdentity, ProviderId protocol.Optional[string]
}

// WebRequest asks for a session with a token in place of a signature.
type WebRequest struct {
	SessionRequest
	WebIdentityToken protocol.Optional[string]
}

// Session checks the request. The session has no name yet if the request leaves that to the token.
func (q *WebRequest) Session() (Session, error) {
	if err := checkLength(q.WebIdentityToken, "webIdentityToken", tokenBytesMin, tokenBytesMax); err != nil {
		return Session{}, err
	}
	s, err := q.session(q.RoleSessionName.Set)
	if err == nil && q.ExternalId.Set {
		err = &Error{ValidationError, "Only AssumeRole has the parameter ExternalId."}
	}
	return s, err
}

// Session is a valid request for a session.
type Session struct {
	// Account and Role name the role, and Name is the name of the session.
	Account, Role, Name string
	// Length is what the client asks for if Asked is set, and otherwise the usual length.
	Length time.Duration
	Asked  bool
	// LengthMax is the limit that the caller's token sets, or 0.
	LengthMax time.Duration
	// ExternalID is a text that a trust policy may demand, or "".
	ExternalID string
	// Policy limits the rights of the role, unless it is empty.
	Policy string
}

// Session checks the request. Errors are *Error. Then the result has what was found valid before.
func (q *SessionRequest) Session() (Session, error) { return q.session(true) }

func (q *SessionRequest) session(needsName bool) (s Session, err error) {
	if err := checkLength(q.RoleArn, "roleArn", arnBytesMin, arnBytesMax); err != nil {
		return s, err
	}
	if needsName {
		if err := checkSessionName(q.RoleSessionName); err != nil {
			return s, err
		}
	}
	s.Name = q.RoleSessionName.Value
	if s.Account, s.Role, err = parseRole(q.RoleArn.Value); err != nil {
		return s, err
	}
	seconds, err := parseSeconds(q.DurationSeconds)
	if err != nil {
		return s, err
	}
	s.Length, s.Asked = time.Duration(seconds)*time.Second, q.DurationSeconds.Set
	if err := cmp.Or(q.checkSupported(), checkExternalID(q.ExternalId)); err != nil {
		return s, err
	}
	s.ExternalID = q.ExternalId.Value
	if q.Policy.Set && q.Policy.Value == "" { // it would limit nothing
		return s, checkLength(q.Policy, "policy", 1, policyBytesMax)
	}
	if s.Policy = q.Policy.Value; len(s.Policy) > policyBytesMax {
		return s, &Error{PackedPolicyTooLarge, "The policy has more than 2048 characters."}
	}
	return s, nil
}

// checkSupported names a parameter that is refused.
func (q *SessionRequest) checkSupported() error {
	var name string
	switch {
	case len(q.Tags) > 0 || len(q.TransitiveTagKeys) > 0:
		return &Error{ValidationError, "Session tags are not supported here. In the GitHub action " +
			"configure-aws-credentials, set role-skip-session-tagging: true."}
	case len(q.PolicyArns) > 0:
		name = "PolicyArns"
	case q.SerialNumber.Set || q.TokenCode.Set:
		name = "SerialNumber or TokenCode"
	case q.SourceIdentity.Set:
		name = "SourceIdentity"
	case q.ProviderId.Set:
		name = "ProviderId"
	default:
		return nil
	}
	return &Error{ValidationError, "The request has " + name + ". Of the optional parameters only DurationSeconds, " +
		"Policy and ExternalId are supported here."}
}

// SessionResponse has the key of a new session.
type SessionResponse struct {
	protocol.Empty
	AssumedRoleUser AssumedRole
	Credentials     Credentials
	// PackedPolicySize says how much of the room for its policy the session takes, in percent.
	PackedPolicySize int `xml:",omitempty"`
	// These say what was in the token, if there was one.
	SubjectFromWebIdentityToken, Audience, Provider string `xml:",omitempty"`
}

// AssumedRole names a session.
type AssumedRole struct{ Arn, AssumedRoleId string }

// Credentials are a temporary access key.
type Credentials struct {
	AccessKeyId, SecretAccessKey, SessionToken string
	Expiration                                 time.Time
}

// PolicySize returns how much of the room for its policy a session takes, in percent.
func PolicySize(policy string) int { return (len(policy)*100 + policyBytesMax - 1) / policyBytesMax }
