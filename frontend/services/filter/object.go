package filter

import (
	"bytes"
	"encoding/json/jsontext"
	"errors"
	"io"
)

// object is an object of a message while it is read. It keeps no values, only how they match, so a message needs little
// memory besides its text.
type object struct {
	place *place
	// results has the outcome for each key, by its number, and those of each index.
	results []outcome
	// inner has the object of each name, but not those of lists. It stays open until this object ends, because
	// {"a.b": 1, "a": {"c": 2}} is the same as {"a": {"b": 1, "c": 2}}.
	inner []*object
}

func newObject(p *place) *object { return &object{place: p, results: make([]outcome, p.count)} }

// note adds the outcome for one of several values. One that matches is enough. If nothing but absent keys match, they
// must be absent in all objects of a list.
func (o *object) note(k *key, result outcome) {
	before := o.results[k.number]
	if before == unseen || result == yes || before != yes && result < before {
		o.results[k.number] = result
	}
}

// add adds a simple value.
func (o *object) add(at int, v value) {
	x := &o.place.indexes[at]
	x.mark(o.results, v)
	keys := x.tested
	if o.results[x.seen] == unseen { // for the other keys, matchValue is the same with any value
		o.results[x.seen], keys = yes, o.place.keys[at]
	}
	for _, k := range keys {
		if o.results[k.number] != yes {
			o.note(k, k.matchValue(v))
		}
	}
}

// addObject adds an object that was read to its end. One object must fulfil all conditions below a key. Rules are about
// simple values: for them, an object is not there.
func (o *object) addObject(at int, inner *object) {
	inner.close()
	for _, k := range o.place.keys[at] {
		if k.below != nil {
			o.note(k, k.below.match(inner))
		}
	}
}

// close adds the inner objects.
func (o *object) close() {
	for at, inner := range o.inner {
		if inner != nil {
			o.addObject(at, inner)
		}
	}
}

// innerAt returns the inner object with a name.
func (o *object) innerAt(at int) *object {
	if o.inner == nil {
		o.inner = make([]*object, len(o.place.below))
	}
	if o.inner[at] == nil {
		o.inner[at] = newObject(o.place.below[at])
	}
	return o.inner[at]
}

// reader reads the parts of a JSON text that a policy looks at.
type reader struct{ decoder *jsontext.Decoder }

func newReader(text []byte) reader {
	return reader{jsontext.NewDecoder(bytes.NewBuffer(text), jsontext.AllowDuplicateNames(true))}
}

// end returns an error unless the text ends here.
func (r reader) end() error {
	if _, err := r.decoder.ReadToken(); !errors.Is(err, io.EOF) {
		return errNotJSON
	}
	return nil
}

// members reads an object into o.
func (r reader) members(o *object) error {
	if _, err := r.decoder.ReadToken(); err != nil {
		return err
	}
	for r.decoder.PeekKind() != '}' {
		quoted, err := r.decoder.ReadValue()
		if err != nil {
			return err
		}
		name := quoted[1 : len(quoted)-1]
		if bytes.IndexByte(name, '\\') >= 0 {
			if name, err = jsontext.AppendUnquote(nil, quoted); err != nil {
				return err
			}
		}
		if err := r.member(name, o); err != nil {
			return err
		}
	}
	_, err := r.decoder.ReadToken()
	return err
}

// member reads the value of a name, in which a dot is the same as nesting.
func (r reader) member(name []byte, o *object) error {
	for {
		first, rest, dotted := bytes.Cut(name, []byte("."))
		at, ok := o.place.names[string(first)]
		if !ok {
			return r.decoder.SkipValue()
		}
		if !dotted {
			return r.value(o, at)
		}
		name, o = rest, o.innerAt(at)
	}
}

// value reads a value, or the elements of a list.
func (r reader) value(o *object, at int) error {
	switch r.decoder.PeekKind() {
	case '{':
		return r.members(o.innerAt(at))
	case '[':
		return r.list(o, at)
	}
	token, err := r.decoder.ReadToken()
	if err != nil {
		return err
	}
	v := value{kind: token.Kind()}
	switch v.kind {
	case '"':
		v.text = token.String()
	case '0':
		v.number, _ = parseDecimal(token.String()) // every number of JSON is one
	}
	o.add(at, v)
	return nil
}

// list reads the elements of a list.
func (r reader) list(o *object, at int) error {
	if _, err := r.decoder.ReadToken(); err != nil {
		return err
	}
	for r.decoder.PeekKind() != ']' {
		if r.decoder.PeekKind() != '{' {
			if err := r.value(o, at); err != nil {
				return err
			}
			continue
		}
		element := newObject(o.place.below[at])
		if err := r.members(element); err != nil {
			return err
		}
		o.addObject(at, element)
	}
	_, err := r.decoder.ReadToken()
	return err
}
