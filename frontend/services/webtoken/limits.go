package webtoken

import (
	"encoding/json"
	"math"
	"strconv"
	"strings"
	"time"
)

// The claims by which an issuer limits the sessions that AWS STS gives out for a token.
const (
	RolesClaim       = "https://aws.amazon.com/roles"
	DurationClaim    = "https://aws.amazon.com/session_duration"
	SessionNameClaim = "https://aws.amazon.com/role_session_name"
)

// The range of DurationClaim.
const durationSecondsMin, durationSecondsMax = 900, 43_200

// SessionLimits are what an issuer allows for the sessions of a token. A field is zero if the token lacks its claim.
type SessionLimits struct {
	// Roles are the ARNs of the only roles that the token may assume.
	Roles []string
	// Duration is the longest session.
	Duration time.Duration
	// Name is the name that the session must have.
	Name string
}

// SessionLimits reads the limits. A malformed claim is an *Error, because ignoring it would grant more than the issuer
// intended.
func (t *Token) SessionLimits() (SessionLimits, error) {
	var limits SessionLimits
	malformed := func(claim, form string) error {
		return t.refused(invalid("The claim " + claim + " must be " + form + "."))
	}
	if value, present := t.claims[RolesClaim]; present {
		limits.Roles = rolesIn(value)
		if len(limits.Roles) == 0 {
			return SessionLimits{}, malformed(RolesClaim, "a list of role ARNs")
		}
	}
	if value, present := t.claims[DurationClaim]; present {
		seconds := secondsIn(value)
		if seconds != math.Trunc(seconds) || seconds < durationSecondsMin || seconds > durationSecondsMax {
			return SessionLimits{}, malformed(DurationClaim, "a whole number of seconds from 900 to 43200")
		}
		limits.Duration = time.Duration(seconds) * time.Second
	}
	if _, present := t.claims[SessionNameClaim]; present {
		limits.Name = t.text(SessionNameClaim)
		if limits.Name == "" {
			return SessionLimits{}, malformed(SessionNameClaim, "a string that is not empty")
		}
	}
	return limits, nil
}

// rolesIn reads an array of strings, or one string with semicolons between the ARNs. Any other value has no roles.
func rolesIn(value any) (roles []string) {
	switch value := value.(type) {
	case string:
		for role := range strings.SplitSeq(value, ";") {
			roles = append(roles, strings.TrimSpace(role))
		}
	case []any:
		for _, element := range value {
			role, isString := element.(string)
			if !isString {
				return nil
			}
			roles = append(roles, strings.TrimSpace(role))
		}
	}
	return roles
}

// secondsIn reads a JSON number or a string of digits. It returns 0 for any other value.
func secondsIn(value any) float64 {
	switch value := value.(type) {
	case json.Number:
		if seconds, err := value.Float64(); err == nil {
			return seconds
		}
	case string:
		if seconds, err := strconv.ParseUint(value, 10, 32); err == nil {
			return float64(seconds)
		}
	}
	return 0
}
