package policy

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// A new statement that would never apply as it is written is refused. The same statement in a stored policy keeps its
// meaning: a more lenient reading would widen an Allow, and frontends of two versions would decide differently.
//
// An Allow that only grants less than it says is accepted with a warning: policies from AWS often have such parts. An
// exception is an ARN of another partition in the policy of a queue or a topic (checkPartitions).

// Refusal returns why the policy cannot be a new policy, or nil.
func (p *Policy) Refusal() error {
	refusal := p.malformed
	for i := range p.statements {
		refusal = cmp.Or(refusal, p.statements[i].refusal)
	}
	return refusal
}

// Warning returns which part of an accepted policy has no effect, or nil.
func (p *Policy) Warning() error { return cmp.Or(p.unknownClaim(), p.idleGrant) }

// Defect returns why a stored policy does not apply as it is written, or nil. p may be nil.
func (p *Policy) Defect() error {
	if p == nil {
		return nil
	}
	return p.defect
}

// Without returns the part of a policy that a stored policy lacks. Only this part can be refused: programs declare
// their policy at each start, and a subscription adds a statement to it. stored must have no unique IDs.
func (p *Policy) Without(stored string) *Policy {
	if stored == "" {
		return p
	}
	before, added := Load(stored, p.kind), *p
	if p.malformed != nil && before.malformed != nil && p.malformed.Error() == before.malformed.Error() {
		added.malformed = nil
	}
	added.statements = slices.DeleteFunc(slices.Clone(p.statements), func(s statement) bool {
		return slices.ContainsFunc(before.statements, func(old statement) bool { return old.digest == s.digest })
	})
	return &added
}

// digestOf returns the same digest for all spellings of a statement.
func digestOf(statement any, variables bool) [sha256.Size]byte {
	text := canonical(statement)
	return sha256.Sum256(fmt.Append(nil, text, variables && strings.Contains(text, "${")))
}

// canonical returns a JSON value with its members and lists sorted. A list of one value equals the value.
func canonical(value any) string {
	var parts []string
	switch v := value.(type) {
	case object:
		for _, m := range v {
			parts = append(parts, fmt.Sprintf("%q:%s", m.name, canonical(m.value)))
		}
	case []any:
		for _, element := range v {
			parts = append(parts, canonical(element))
		}
		if len(parts) == 1 {
			return parts[0]
		}
	default:
		return fmt.Sprintf("%q", fmt.Sprint(v))
	}
	slices.Sort(parts)
	return fmt.Sprint(parts)
}

// findRefusals sets the refusal of each statement that could be read, and the defect of the policy. owner names the
// queue or topic that has the policy. It is nil if that is not known.
func (p *Policy) findRefusals(owner *Request) {
	var unbound error
	for i := range p.statements {
		s := &p.statements[i]
		if keys := p.unknownKeysOf(s); len(keys) > 0 {
			p.hasUnknownKeys = true
			s.refusal = cmp.Or(s.refusal, errors.New("no request has the condition key "+strings.Join(keys, " or ")))
		}
		if s.refusal != nil {
			continue
		}
		if err := cmp.Or(p.checkStatement(s, owner, s.allow), p.checkPartitions(s)); err != nil {
			s.refusal = fmt.Errorf("statement %d: %w", i+1, err)
		} else if err := p.checkStatement(s, owner, false); err != nil && p.idleGrant == nil {
			p.idleGrant = fmt.Errorf("statement %d grants less than it says: %w", i+1, err)
		}
		if (s.allow || s.exempted) && slices.ContainsFunc(s.principals, principal.isUnbound) {
			unbound = fmt.Errorf("statement %d: a session or a principal with a path has no permissions until it is removed "+
				"and added again", i+1)
		}
	}
	p.defect = cmp.Or(p.Refusal(), unbound, p.idleGrant)
}

// checkStatement returns why a statement does not apply as it is written. With onlyRestrictions it skips the elements
// that give rights.
func (p *Policy) checkStatement(s *statement, owner *Request, onlyRestrictions bool) error {
	checks := func(except bool) bool { return !onlyRestrictions || s.restricts(except) }
	if err := s.checkActions(p.kind); err != nil && checks(s.exceptActions) {
		return err
	}
	if s.isElsewhere() && (p.kind == OfUser || onlyRestrictions && p.kind != OfRole) {
		return nil
	}
	err := s.checkServices()
	if checks(s.exceptQueues) {
		err = cmp.Or(err, s.checkResources(p.variables))
	}
	err = cmp.Or(err, s.checkValues(p.variables, checks))
	switch {
	case err != nil:
		return err
	case p.kind == OfRole:
		return s.checkSubjects(subjectForms)
	case p.kind == OfUser || owner == nil || s.allow || s.exceptQueues:
		return nil
	}
	// Several queues can share a policy that has a Deny for each of them.
	if !slices.ContainsFunc(p.statements, func(other statement) bool {
		return !other.allow && other.mayName(owner) && slices.Equal(other.actions, s.actions)
	}) {
		return fmt.Errorf("the Deny would never apply, because its Resource does not match %s", owner.arn("*"))
	}
	return nil
}

// checkPartitions refuses an Allow of a queue or a topic that is written for another partition of AWS, such as China.
// The API cannot warn that it grants nothing, and a topic would acknowledge messages that its subscriber then rejects.
func (p *Policy) checkPartitions(s *statement) error {
	if !s.allow || (p.kind != OfQueue && p.kind != OfTopic) || s.isElsewhere() {
		return nil
	}
	for _, q := range s.principals {
		if strings.HasPrefix(q.service, ServiceOfTopics+".") && !slices.Contains(s.principals, principalOfTopics) {
			return fmt.Errorf("the service principal %s never matches: topics send as %s", q.service, ServiceOfTopics)
		}
	}
	lists := [][]string{s.resources}
	for _, c := range s.conditions {
		if slices.Contains(arnKeys, c.key) || c.key == KeyEndpoint {
			lists = append(lists, c.values)
		}
	}
	for _, patterns := range lists {
		for _, pattern := range patterns {
			if local := InLocalPartition(pattern); !slices.Contains(patterns, local) {
				return fmt.Errorf("%s matches nothing, because ARNs here have the partition aws, such as %s", pattern, local)
			}
		}
	}
	return nil
}

var principalOfTopics = principal{service: ServiceOfTopics}

// mayName reports whether the Resource of a statement matches a queue or a topic for some caller.
func (s *statement) mayName(owner *Request) bool {
	return len(s.resources) == 0 || matchesOne(s.resources, func(resource string) bool {
		return strings.Contains(resource, "${") || literal(resource).match(owner.arn(regionOf(resource)))
	})
}

// restricts reports whether the values of an element take rights away. except says that the element is negated, as
// NotResource is. Such a value must be able to match, or the policy allows more than its author thinks.
func (s *statement) restricts(except bool) bool { return s.allow == except }

// checkServices refuses a Deny that names topics in a way in which they never call.
func (s *statement) checkServices() error {
	if !s.restricts(s.exempted) || slices.Contains(s.principals, principalOfTopics) {
		return nil
	}
	for _, q := range s.principals {
		if q.service == "*" || strings.HasPrefix(strings.ToLower(q.service), SNS) {
			return fmt.Errorf("the service principal %s never matches: topics send as %s", q.service, ServiceOfTopics)
		}
	}
	return nil
}

// checkResources refuses resources that no request has.
func (s *statement) checkResources(variables bool) error {
	restricts := s.restricts(s.exceptQueues)
	if err := checkARNs(s.resources, restricts); err != nil || !restricts || len(s.resources) == 0 {
		return err
	}
	if all(s.resources, belowName.MatchString) && !all(s.resources, mobileResource.MatchString) {
		return fmt.Errorf("%s matches no queue or topic, because their ARNs end with the name", s.resources[0])
	}
	names := func(service, inARN string) bool {
		return s.isAbout(service) && matchesOne(s.resources, func(resource string) bool {
			return mayBegin(resource, arnPrefix+inARN+":")
		})
	}
	isForeign := func(action string) bool { return actionsOf[serviceOf(action)] == nil }
	if !s.exceptActions && !matchesOne(s.actions, isForeign) && !names(sqs, sqs) && !names(SNS, SNS) &&
		!names(STS, "iam") {
		return fmt.Errorf("none of its actions applies to the resource %s", s.resources[0])
	}
	return checkVersion(s.resources, variables)
}

// arnKeys are the condition keys whose values are always ARNs.
var arnKeys = []string{sourceARN, principalARN}

const principalARN = "aws:principalarn"

// checkValues refuses values of conditions that no request has.
func (s *statement) checkValues(variables bool, checks func(except bool) bool) error {
	for _, c := range s.conditions {
		if c.operator == nil || !checks(c.operator.negated) {
			continue
		}
		var err error
		restricts := s.restricts(c.operator.negated)
		if isARN := slices.Contains(arnKeys, c.key); isARN || c.key == KeyEndpoint || c.key == KeyProvider {
			err = checkARNs(c.values, restricts && isARN)
		}
		if restricts && c.key == principalARN && all(c.values, isSessionARN) {
			err = fmt.Errorf("%s matches nothing, because a session has the ARN of its role", c.values[0])
		}
		if restricts {
			err = cmp.Or(err, checkVersion(c.values, variables))
		}
		if err != nil {
			return fmt.Errorf("%s: %w", c.key, err)
		}
	}
	return nil
}

// checkVersion refuses variables in a policy whose version takes them for plain text.
func checkVersion(values []string, variables bool) error {
	for _, value := range values {
		if !variables && strings.Contains(value, "${") {
			return fmt.Errorf("the variable in %s needs the Version %s", value, versionWithVariables)
		}
	}
	return nil
}
