package filter

import (
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"strings"
)

// Limits of a policy (SNS developer guide, "Filter policy constraints").
const (
	// BytesMax is the size of the largest policy.
	BytesMax = 256 << 10
	// KeysMax is the largest number of keys at the top.
	KeysMax = 5
	// CombinationsMax bounds the product over all lists of their lengths and depths. Alternatives are added up. So it
	// also bounds how deeply keys can be nested.
	CombinationsMax = 150
	// nestingMax bounds the nesting of JSON, in which alternatives do not count as depth.
	nestingMax = 3 * CombinationsMax
)

// Scope is the part of a message that a policy is about.
type Scope int

// The scopes, with the names that they have in the attribute FilterPolicyScope.
const (
	MessageAttributes Scope = iota
	MessageBody
)

// Policy is a filter policy.
type Policy struct {
	scope Scope
	place *place
	group group
	// parts are the policies of a "$any", which has no conditions of its own.
	parts []*Policy
}

// group has conditions on one object of a message, or on the attributes. All of them must hold.
type group struct {
	keys []*key
	// choices are the lists of "$or". Of each list, one alternative is enough.
	choices [][]group
}

// key is a condition on the values that an object has under one name.
type key struct {
	name string
	// number tells the keys of a place apart.
	number int
	// below has the conditions if the value must be an object. Otherwise one of the rules or literals must match, or
	// the key must be absent if mayBeAbsent is set.
	below       *group
	rules       []rule
	literals    []literal
	mayBeAbsent bool
	// literalNumbers has the numbers of the literals' results.
	literalNumbers []int
}

// place is an object of messages, with the names that the policy looks at. All others are skipped.
type place struct {
	names map[string]int
	// keys are the conditions on each name, and below are the places of its objects.
	keys    [][]*key
	below   []*place
	indexes []index
	// count is the number of results that an object has: for keys, names and literals.
	count int
}

func newPlace() *place { return &place{names: map[string]int{}} }

// newResult returns the number of one more result.
func (p *place) newResult() int {
	p.count++
	return p.count - 1
}

// add makes a key for a name. It also returns the place of objects with this name.
func (p *place) add(name string) (*key, *place) {
	at, ok := p.names[name]
	if !ok {
		at = len(p.below)
		p.names[name], p.keys, p.below = at, append(p.keys, nil), append(p.below, newPlace())
		p.indexes = append(p.indexes, index{seen: p.newResult(), numbers: map[literal]int{}})
	}
	k := &key{name: name, number: p.newResult()}
	p.keys[at] = append(p.keys[at], k)
	return k, p.below[at]
}

// refusal is an error in the words of AWS.
type refusal string

func (r refusal) Error() string { return string(r) }

func refuse(format string, args ...any) error {
	return refusal("FilterPolicy: " + fmt.Sprintf(format, args...))
}

const (
	errNotJSON    = refusal("FilterPolicy: failed to parse JSON.")
	errTooComplex = refusal("FilterPolicy: Filter policy is too complex")
	errNested     = refusal("Filter policy scope MessageAttributes does not support nested filter policy")
)

// Parse reads a filter policy. {} matches everything. An error's text is what AWS says behind "Invalid parameter: ",
// without the line that gives a position.
func Parse(text string, scope Scope) (*Policy, error) {
	if len(text) > BytesMax {
		return nil, errTooComplex
	}
	decoder := jsontext.NewDecoder(strings.NewReader(text))
	root, err := readNode(decoder, 0)
	if err != nil {
		return nil, err
	}
	if _, err := decoder.ReadToken(); !errors.Is(err, io.EOF) || root.kind != '{' {
		return nil, errNotJSON
	}
	if isAny(root) {
		return compileAny(root.items[0].items)
	}
	return compile(root, scope)
}

// compile reads the object of a policy.
func compile(root node, scope Scope) (_ *Policy, err error) {
	p := &Policy{scope: scope, place: newPlace()}
	switch {
	case len(root.items) == 0:
		return p, nil
	case len(root.items) > KeysMax:
		return nil, refuse("Filter policy can not have more than %d keys", KeysMax)
	}
	c := compiler{scope: scope}
	if p.group, _, err = c.group(root, p.place, 1, 1); err != nil {
		return nil, err
	}
	if c.nested && scope == MessageAttributes {
		return nil, errNested
	}
	return p, nil
}

// node is a JSON value. Objects keep the order of their members, because the first error is the one to report.
type node struct {
	kind jsontext.Kind
	// text is the content of a string without quotes, and the JSON text of another simple value.
	text  string
	names []string
	items []node
}

func readNode(d *jsontext.Decoder, depth int) (node, error) {
	if depth > nestingMax {
		return node{}, errTooComplex
	}
	token, err := d.ReadToken()
	if err != nil {
		return node{}, errNotJSON
	}
	n := node{kind: token.Kind(), text: token.String()}
	if n.kind != '{' && n.kind != '[' {
		return n, nil
	}
	for kind := d.PeekKind(); kind != '}' && kind != ']'; kind = d.PeekKind() {
		if n.kind == '{' {
			name, err := d.ReadToken()
			if err != nil {
				return node{}, errNotJSON
			}
			n.names = append(n.names, name.String())
		}
		item, err := readNode(d, depth+1)
		if err != nil {
			return node{}, err
		}
		n.items = append(n.items, item)
	}
	if _, err := d.ReadToken(); err != nil {
		return node{}, errNotJSON
	}
	return n, nil
}

// compiler turns the nodes of a policy into conditions.
type compiler struct {
	scope Scope
	// nested says that a key has an object. In attributes, this is the last error to be reported.
	nested bool
	// patterns and points count the wildcard patterns of the current key. complexity is that of the earlier keys.
	patterns, points, complexity int
	// literals are those of the current key.
	literals []literal
}

// group reads the conditions in an object. It returns the combinations so far multiplied by its own.
func (c *compiler) group(object node, place *place, depth, combinations int) (group, int, error) {
	var g group
	switch {
	case len(object.items) == 0:
		return g, 0, refuse("Empty objects are not allowed")
	case depth > CombinationsMax:
		return g, 0, errTooComplex
	}
	for i, name := range object.names {
		var err error
		if name == "$or" {
			var choice []group
			choice, combinations, err = c.alternatives(object.items[i], place, depth, combinations)
			g.choices = append(g.choices, choice)
		} else {
			var k *key
			k, combinations, err = c.key(name, object.items[i], place, depth, combinations)
			g.keys = append(g.keys, k)
		}
		if err != nil {
			return g, 0, err
		}
		if combinations > CombinationsMax {
			return g, 0, errTooComplex
		}
	}
	return g, combinations, nil
}

// alternatives reads the list of a "$or".
func (c *compiler) alternatives(list node, place *place, depth, combinations int) ([]group, int, error) {
	if list.kind != '[' {
		return nil, 0, refuse("It must be an Array followed with $or.")
	}
	var all []group
	sum := 0
	for _, item := range list.items {
		if item.kind != '{' {
			return nil, 0, refuse("Only JSON object is allowed in array of $or relationship.")
		}
		g, own, err := c.group(item, place, depth, combinations)
		if err != nil {
			return nil, 0, err
		}
		all = append(all, g)
		sum += own
	}
	if len(all) < 2 {
		return nil, 0, refuse("There must have at least 2 Objects in $or relationship.")
	}
	return all, sum, nil
}

// key reads the condition on one key. In a message's body, a dot in a name is the same as nesting.
func (c *compiler) key(name string, value node, place *place, depth, combinations int) (*key, int, error) {
	if value.kind != '{' && value.kind != '[' {
		return nil, 0, refuse("\"%s\" must be an object or an array", name)
	}
	if c.scope == MessageBody {
		if first, rest, dotted := strings.Cut(name, "."); dotted {
			value = node{kind: '{', names: []string{rest}, items: []node{value}}
			name = first
		}
	}
	k, inner := place.add(name)
	switch {
	case value.kind == '{':
		c.nested = true
		below, combinations, err := c.group(value, inner, depth+1, combinations)
		k.below = &below
		return k, combinations, err
	case len(value.items) == 0:
		return nil, 0, refuse("Empty arrays are not allowed")
	}
	for _, item := range value.items {
		r, err := c.parseRule(item)
		if err != nil {
			return nil, 0, err
		}
		if r != nil {
			k.rules = append(k.rules, r)
		}
		k.mayBeAbsent = k.mayBeAbsent || isAbsence(item)
	}
	k.literals, c.literals = c.literals, nil
	place.indexRules(k)
	return k, combinations * len(value.items) * depth, c.endKey()
}

// isAbsence reports whether a valid rule is {"exists": false}, the only one that matches no value.
func isAbsence(item node) bool {
	return item.kind == '{' && item.names[0] == "exists" && item.items[0].kind == 'f'
}
