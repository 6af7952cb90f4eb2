package catalog

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"chasqui/node/msgpack"
)

// Patch sets some attributes and leaves the others as they are.
type Patch struct {
	// Given names the attributes that the patch sets, in any order.
	Given []string
	// Values holds their values. Its other fields are ignored and not even sent.
	Values Attributes
}

// has reports whether the patch sets the attribute.
func (p *Patch) has(name string) bool { return slices.Contains(p.Given, name) }

// Validate returns an error if a name is no attribute or a value is too large for a command.
func (p *Patch) Validate() error {
	for _, name := range p.Given {
		f := attributeNamed(name)
		if f == nil {
			return fmt.Errorf("unknown attribute %q", name)
		}
		if text := f.text(&p.Values); text != nil && len(*text) > f.textBytesMax() {
			return fmt.Errorf("attribute %s has %d bytes, at most %d are stored", name, len(*text), f.textBytesMax())
		}
	}
	return nil
}

// applyTo returns a with the patch's values. If one kind of server-side encryption is switched on, the other is
// switched off. After KMS is removed, SQS-managed encryption stays off (docs/sqs-behaviour.md#queue-attributes).
func (p *Patch) applyTo(a Attributes) Attributes {
	before := a
	for i := range attributes {
		if f := &attributes[i]; p.has(f.Name) {
			f.copy(&a, &p.Values)
		}
	}
	// A user who names another queue elsewhere must name its region, and have the key for it.
	forget := func(changed bool, name string) {
		if changed && !p.has(name) {
			*attributeNamed(name).text(&a) = ""
		}
	}
	forget(a.SourceUrl != before.SourceUrl && before.SourceUrl != "", "SourceRegion")
	forget(a.SourceUrl != before.SourceUrl, "SourceLook")
	forget(a.SourceUrl != before.SourceUrl || a.SourceRegion != before.SourceRegion, "SourceKey")
	forget(a.PushUrl != before.PushUrl && before.PushUrl != "", "PushRegion")
	forget(a.PushUrl != before.PushUrl || a.PushRegion != before.PushRegion, attributeNamePushKey)
	kms, managed := p.has("KmsMasterKeyId"), p.has("SqsManagedSseEnabled")
	if kms && !managed && a.KmsMasterKeyId != "" {
		a.SqsManagedSseEnabled = false
	}
	if managed && !kms && a.SqsManagedSseEnabled {
		a.KmsMasterKeyId = ""
	}
	return a
}

// TaggedSetting returns the attribute that a tag with this key sets, or nil if it is just a tag. The attribute is one
// that SQS does not have, and no secret, because tags can be read.
func TaggedSetting(key string) *Attribute {
	name, ok := strings.CutPrefix(key, "chasqui:")
	if f := attributeNamed(name); ok && f != nil && f.IsExtension() && f.IsPersistent() {
		return f
	}
	return nil
}

// TaggedSecret returns the secret attribute that a tag with this key would show, or nil.
func TaggedSecret(key string) *Attribute {
	name, ok := strings.CutPrefix(key, "chasqui:")
	if f := attributeNamed(name); ok && f != nil && f.secret && f.IsExtension() {
		return f
	}
	return nil
}

// syncAttributeTags returns the tags with the new values of the attributes that they set, and without those whose
// values are too long for a tag. It does not write to the map.
func (p *Patch) syncAttributeTags(tags map[string]string, a *Attributes) map[string]string {
	next := maps.Clone(tags)
	for key := range tags {
		if f := TaggedSetting(key); f != nil && p.has(f.Name) {
			if next[key] = f.show(a); len(next[key]) > tagValueBytesMax {
				delete(next, key)
			}
		}
	}
	return next
}

// firstDifference returns the first attribute in the table's order whose value in the patch differs from that in a,
// or "" if there is none. At the first level the regions in ARNs count too.
func (p *Patch) firstDifference(a *Attributes, level int) string {
	for i := range attributes {
		f := &attributes[i]
		same := f.equal(&p.Values, a)
		if text := f.text(a); level == 1 && text != nil {
			same = *f.text(&p.Values) == *text
		}
		if p.has(f.Name) && !same {
			return f.Name
		}
	}
	return ""
}

// firstImmutableChange returns the first given attribute that is fixed and would change, or nil if there is none.
func (p *Patch) firstImmutableChange(a *Attributes) *Attribute {
	for i := range attributes {
		if f := &attributes[i]; f.ImmutableReason != "" && p.has(f.Name) && !f.equal(&p.Values, a) {
			return f
		}
	}
	return nil
}

// firstFifoOnly returns the first given attribute that only FIFO queues have, or "" if there is none.
func (p *Patch) firstFifoOnly() string {
	for i := range attributes {
		if f := &attributes[i]; f.fifoOnly && p.has(f.Name) {
			return f.Name
		}
	}
	return ""
}

// Fields are the given attributes as position, value, position, value and so on. Those that were read are in the
// table's order.
func (p *Patch) Fields(f *msgpack.Fields) {
	var given []int
	for i := range attributes {
		if p.has(attributes[i].Name) {
			given = append(given, i)
		}
	}
	n := f.Len(2*len(given), 2*len(attributes))
	if n%2 != 0 {
		f.Fail(fmt.Errorf("patch has %d elements, an even number expected", n))
	}
	if f.Reads() {
		given = make([]int, n/2)
	}
	for _, i := range given {
		if msgpack.Number(f, &i, uint64(len(attributes)-1)); f.Err() != nil {
			return
		}
		attributes[i].transfer(f, &p.Values)
		if f.Reads() {
			p.Given = append(p.Given, attributes[i].Name)
		}
	}
}
