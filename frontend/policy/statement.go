package policy

import (
	"crypto/sha256"
	"slices"
	"strings"
)

// Policy is a parsed policy.
type Policy struct {
	kind       Kind
	statements []statement
	// variables says that ${...} is replaced by a value. That is so from version 2012-10-17 on.
	variables bool
	// malformed is the first error outside of the statements.
	malformed error
	// idleGrant describes the first part of an Allow that matches no request.
	idleGrant error
	// defect and hasUnknownKeys are the results of Defect and HasUnknownKeys, which each request asks for.
	defect         error
	hasUnknownKeys bool
}

// Principals returns the accounts, users and roles that the policy names.
func (p *Policy) Principals() []Principal {
	var found []Principal
	for _, s := range p.statements {
		for _, named := range s.principals {
			if named.account != "" {
				found = append(found, Principal{Account: named.account, User: named.user, UniqueID: named.uniqueID})
			}
		}
	}
	return found
}

// WithoutID returns a user or a role whom the policy names without the unique ID, or nil. Other spellings of an ARN in
// JSON may hide it from those who add the IDs.
func (p *Policy) WithoutID() *Principal {
	for _, named := range p.Principals() {
		if named.User != "" && named.UniqueID == "" {
			return &named
		}
	}
	return nil
}

// HasPaths reports whether the policy names a user or a role with a path, such as role/service-role/w, or a session.
func (p *Policy) HasPaths() bool { return p.has(func(q principal) bool { return q.hasPath }) }

// HasUnbound reports whether a stored policy names a user or a role in a way that gives no rights (isUnbound).
func (p *Policy) HasUnbound(account, user string) bool {
	return p.has(func(q principal) bool { return q.isUnbound() && q.account == account && q.user == user })
}

func (p *Policy) has(wanted func(principal) bool) bool {
	return slices.ContainsFunc(p.statements, func(s statement) bool { return slices.ContainsFunc(s.principals, wanted) })
}

// statement is one statement of a policy.
type statement struct {
	allow bool
	// unknown says that the statement has an element that this package does not know.
	unknown bool
	// refusal says why a new policy cannot have the statement.
	refusal error
	digest  [sha256.Size]byte

	principals []principal
	// exempted says that principals has the exceptions of a Deny (NotPrincipal).
	exempted bool

	actions       []string // patterns in lower case
	exceptActions bool     // NotAction
	resources     []string // patterns of ARNs
	exceptQueues  bool     // NotResource
	conditions    []condition
}

// principal is a principal that a statement names.
type principal struct {
	everybody bool
	account   string // "" for principals that never call this service, such as services of AWS
	user      string // "" for the account
	uniqueID  string // of the user; "" for any user of this name
	session   string // the name of one session of the role; "" for all
	service   string // of AWS, in whose name chasqui itself may call
	provider  string // ARN of an issuer of tokens
	hasPath   bool   // the policy has a path before the name of the user
	bound     bool   // the name ends in "#", with or without a unique ID
}

// isUnbound reports whether the principal has a path and no "#". Earlier versions stored such principals, and
// they matched no caller. So they give no right, not even an exception from a Deny.
func (q principal) isUnbound() bool { return q.hasPath && !q.bound }

// is reports whether the principal is the caller itself.
func (q principal) is(p *Principal) bool {
	switch {
	case q.service != "":
		return q.service == p.Service
	case q.provider != "":
		return q.provider == p.Provider
	case q.session != "" && q.session != p.Session:
		return false
	}
	return q.account != "" && q.account == p.Account && q.user == p.User && (q.uniqueID == "" || q.uniqueID == p.UniqueID)
}

// named says how a statement names a caller.
type named int

const (
	namesNobody named = iota
	namesAccount
	namesCaller
)

// names reports how the statement of a queue's policy names a caller.
func (s *statement) names(p *Principal) named {
	if s.unknown {
		return namesCaller // matches decides
	}
	if s.exempted {
		for _, q := range s.principals {
			if q.everybody || q.is(p) && !q.isUnbound() {
				return namesNobody
			}
		}
		return namesCaller
	}
	found := namesNobody
	for _, q := range s.principals {
		switch {
		case s.allow && q.isUnbound():
		case q.everybody, q.is(p):
			return namesCaller
		case q.account != "" && q.account == p.Account && q.user == "":
			found = namesAccount
		}
	}
	return found
}

// matches reports whether the statement applies to the request. It does not look at the principal. A statement with
// an unknown element never matches if it is an Allow, and always if it is a Deny.
func (s *statement) matches(r *Request, c *context) bool {
	if s.unknown {
		return !s.allow
	}
	if !s.covers(r.service() + ":" + strings.ToLower(r.Action)) {
		return false
	}
	if len(s.resources) > 0 {
		about := func(pattern string) bool {
			p, ok := c.expand(pattern)
			return ok && p.match(r.arn(regionOf(pattern)))
		}
		if matchesOne(s.resources, about) == s.exceptQueues {
			return false
		}
	}
	for i := range s.conditions {
		if !s.conditions[i].holds(c, s.allow) {
			return false
		}
	}
	return true
}

// covers reports whether the statement is about an action, which is in lower case and begins with its service.
func (s *statement) covers(action string) bool {
	return matchesOne(s.actions, func(pattern string) bool { return literal(pattern).match(action) }) != s.exceptActions
}

func matchesOne(patterns []string, match func(string) bool) bool {
	return slices.ContainsFunc(patterns, match)
}

// arn returns the ARN of the queue or topic with the region that a pattern names. All queues are in one region, and a
// Deny must still match after the name of that region was changed in the configuration. Roles are in no region.
func (r *Request) arn(region string) string {
	if r.Service == STS {
		return "arn:aws:iam::" + r.Account + ":" + r.Queue
	}
	return "arn:aws:" + r.service() + ":" + region + ":" + r.Account + ":" + r.Queue
}

// regionOf returns a region that matches the one in the pattern of an ARN.
func regionOf(pattern string) string {
	parts := strings.SplitN(pattern, ":", 5)
	if len(parts) < 5 {
		return ""
	}
	return strings.NewReplacer("*", "", "?", "x").Replace(parts[3])
}
