package filter

import (
	"encoding/json/jsontext"
	"slices"
	"strings"
)

// Attribute is a message attribute.
type Attribute struct {
	Name string
	// DataType is String, Number, Binary or String.Array. A String.Array is a JSON list.
	DataType string
	Value    string
}

// value is a simple value. Its kind is its JSON type.
type value struct {
	kind   jsontext.Kind
	text   string  // if the kind is '"'
	number decimal // if the kind is '0'
}

// Matches reports whether the policy lets a message through. body is called only if the policy is about it.
func (p *Policy) Matches(attributes []Attribute, body func() []byte) bool {
	switch {
	case p.parts != nil:
		return slices.ContainsFunc(p.parts, func(part *Policy) bool { return part.Matches(attributes, body) })
	case p.scope == MessageBody:
		return p.matchesBody(body())
	}
	return p.matchesAttributes(attributes)
}

// matchesAttributes reports whether the policy lets a message with these attributes through.
func (p *Policy) matchesAttributes(attributes []Attribute) bool {
	return p.accepts(p.place.readAttributes(attributes))
}

// reading is how the keys of a place match a body, or attributes.
type reading struct {
	// found is nil if only {} matches.
	found *object
	// broken has the names of the attributes whose lists are no JSON.
	broken []string
}

// accepts reports whether the policy lets a message through that was read with its keys.
func (p *Policy) accepts(r reading) bool {
	for _, name := range r.broken {
		if _, needed := p.place.names[name]; needed {
			return false
		}
	}
	return p.place.count == 0 || r.found != nil && p.group.match(r.found) >= absent
}

func (p *place) readAttributes(attributes []Attribute) (read reading) {
	for i := range attributes {
		a := &attributes[i]
		if strings.HasPrefix(a.DataType, "Binary") {
			continue
		}
		// "exists": false needs an attribute, of any other name (SNS developer guide, "Key matching").
		if read.found == nil {
			read.found = newObject(p)
		}
		at, ok := p.names[a.Name]
		switch {
		case !ok:
		case a.DataType == "String.Array":
			if r := newReader([]byte(a.Value)); r.value(read.found, at) != nil || r.end() != nil {
				read.broken = append(read.broken, a.Name)
			}
		default:
			read.found.add(at, a.value())
		}
	}
	return read
}

func (a *Attribute) value() value {
	if strings.HasPrefix(a.DataType, "Number") {
		if number, ok := parseDecimal(a.Value); ok {
			return value{kind: '0', number: number}
		}
	}
	return value{kind: '"', text: a.Value}
}

// matchesBody reports whether the policy lets a message with this body through. A body that is no JSON object matches
// only {}.
func (p *Policy) matchesBody(body []byte) bool {
	return p.place.count == 0 || p.accepts(p.place.readBody(body))
}

func (p *place) readBody(body []byte) reading {
	found, r := newObject(p), newReader(body)
	if r.decoder.PeekKind() != '{' || r.members(found) != nil || r.end() != nil {
		return reading{}
	}
	found.close()
	return reading{found: found}
}

// outcome is how a condition matches.
type outcome int8

const (
	// unseen means that no value has been found.
	unseen outcome = iota
	no
	// absent means that conditions match because of keys that are not there.
	absent
	yes
)

// match applies all conditions to an object, or to nil for one without members.
func (g *group) match(o *object) outcome {
	all := absent
	for _, k := range g.keys {
		result := k.match(o)
		if result == no {
			return no
		}
		all = max(all, result)
	}
	for _, alternatives := range g.choices {
		best := no
		for i := range alternatives {
			best = max(best, alternatives[i].match(o))
		}
		if best == no {
			return no
		}
		all = max(all, best)
	}
	return all
}

func (k *key) match(o *object) outcome {
	switch {
	case o != nil && slices.ContainsFunc(k.literalNumbers, func(n int) bool { return o.results[n] == yes }):
		return yes
	case o != nil && o.results[k.number] != unseen:
		return o.results[k.number]
	case k.below != nil:
		return k.below.match(nil)
	case k.mayBeAbsent:
		return absent
	}
	return no
}

// matchValue applies the condition, without its literals, to one simple value, which has no members.
func (k *key) matchValue(v value) outcome {
	if k.below != nil {
		return k.below.match(nil)
	}
	for _, r := range k.rules {
		if r(v) {
			return yes
		}
	}
	return no
}
