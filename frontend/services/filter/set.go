package filter

import "slices"

// Set matches a message with many policies, and reads the message once. After the last call of Add, any number of
// goroutines may match messages.
type Set struct {
	// places has the keys of all policies, by scope.
	places [2]*place
	// policies has the parts of each policy, as copies whose groups have the keys of places.
	policies [][]Policy
}

// NewSet returns a set without policies.
func NewSet() *Set { return &Set{places: [2]*place{newPlace(), newPlace()}} }

// Add adds a policy, and returns its index in the results of Match.
func (s *Set) Add(p *Policy) int {
	parts := p.parts
	if parts == nil {
		parts = []*Policy{p}
	}
	copies := make([]Policy, len(parts))
	for i, part := range parts {
		copies[i] = *part
		copies[i].group = part.group.copyTo(s.places[part.scope])
	}
	s.policies = append(s.policies, copies)
	return len(s.policies) - 1
}

// copyTo returns the same conditions with new keys in another place.
func (g *group) copyTo(p *place) (copied group) {
	for _, old := range g.keys {
		k, inner := p.add(old.name)
		k.rules, k.literals, k.mayBeAbsent = old.rules, old.literals, old.mayBeAbsent
		p.indexRules(k)
		if old.below != nil {
			below := old.below.copyTo(inner)
			k.below = &below
		}
		copied.keys = append(copied.keys, k)
	}
	for _, alternatives := range g.choices {
		choice := make([]group, len(alternatives))
		for i := range alternatives {
			choice[i] = alternatives[i].copyTo(p)
		}
		copied.choices = append(copied.choices, choice)
	}
	return copied
}

// Match returns the result of [Policy.Matches] for each policy. body is called at most once.
func (s *Set) Match(attributes []Attribute, body func() []byte) []bool {
	var read [2]reading
	read[MessageAttributes] = s.places[MessageAttributes].readAttributes(attributes)
	if p := s.places[MessageBody]; p.count > 0 {
		read[MessageBody] = p.readBody(body())
	}
	results := make([]bool, len(s.policies))
	for i, parts := range s.policies {
		results[i] = slices.ContainsFunc(parts, func(part Policy) bool { return part.accepts(read[part.scope]) })
	}
	return results
}
