package filter

import "slices"

// A policy can consist of whole policies, each with its own scope and its own limits. SNS does not have this. It lets a
// subscription have its old and its new filter for a moment:
//
//	{"$any": [{"MessageAttributes": {"kind": ["order"]}}, {"MessageBody": {"order": {"paid": [true]}}}]}

// anyMax bounds the policies in a "$any".
const anyMax = 4

// scopeOfPart returns the scope that an element of a "$any" names.
func scopeOfPart(part node) (_ Scope, ok bool) {
	if len(part.names) != 1 || part.items[0].kind != '{' {
		return 0, false
	}
	at := slices.Index([]string{MessageAttributes: "MessageAttributes", MessageBody: "MessageBody"}, part.names[0])
	return Scope(at), at >= 0
}

// isAny reports whether a policy consists of others. With any other value, "$any" is an ordinary key.
func isAny(root node) bool {
	if !slices.Equal(root.names, []string{"$any"}) || root.items[0].kind != '[' || len(root.items[0].items) == 0 {
		return false
	}
	_, ok := scopeOfPart(root.items[0].items[0])
	return ok
}

// compileAny reads the list of a "$any".
func compileAny(parts []node) (*Policy, error) {
	if len(parts) > anyMax {
		return nil, errTooComplex
	}
	p := &Policy{}
	for _, part := range parts {
		scope, ok := scopeOfPart(part)
		if !ok {
			return nil, refuse("Each element of $any must have one policy, under the name of its scope")
		}
		one, err := compile(part.items[0], scope)
		if err != nil {
			return nil, err
		}
		p.parts = append(p.parts, one)
	}
	return p, nil
}
