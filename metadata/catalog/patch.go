package catalog

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"chasqui/node/msgpack"
)

// This file defines Patch, which carries the attributes of a CreateQueue or SetQueueAttributes request. A row of
// attributeTable (attributes.go) can read, copy and compare the field of its attribute.

// Patch sets some attributes and leaves the others as they are.
type Patch struct {
	// Given names the attributes that the patch sets, in any order.
	Given []string
	// Values holds the values of these attributes. Its other fields are ignored, and are not encoded.
	Values Attributes
}

// has reports whether the patch sets the attribute.
func (p *Patch) has(name string) bool { return slices.Contains(p.Given, name) }

// Level returns the level that the patch needs, and the attribute that needs it, or 0 and "". The value does not
// matter: a host that does not know an attribute cannot decode the command, and would miss all its changes.
func (p *Patch) Level() (level int, name string) {
	for _, given := range p.Given {
		if attr := attributeNamed(given); attr != nil && attr.level > level {
			level, name = attr.level, attr.Name
		}
	}
	return level, name
}

// Validate returns an error if the patch names an unknown attribute, or a value is too large for a command.
func (p *Patch) Validate() error {
	for _, name := range p.Given {
		attr := attributeNamed(name)
		if attr == nil {
			return fmt.Errorf("unknown attribute %q", name)
		}
		if text := attr.stringField(&p.Values); text != nil && len(*text) > attr.textBytesMax() {
			return fmt.Errorf("attribute %s has %d bytes, at most %d are stored", name, len(*text), attr.textBytesMax())
		}
	}
	return nil
}

// applyTo returns a copy of the attributes a, with the patch's values applied. It also resets the attributes that these
// values make obsolete.
func (p *Patch) applyTo(a Attributes) Attributes {
	before := a
	for i := range attributeTable {
		if attr := &attributeTable[i]; p.has(attr.Name) {
			attr.copy(&a, &p.Values)
		}
	}

	p.resetExternalQueueSettings(&a, &before)

	// Switching one type of server-side encryption on switches the other off. After the KMS key is removed, SQS-managed
	// encryption stays off (docs/sqs-behaviour.md#queue-attributes).
	setsKMS := p.has("KmsMasterKeyId")
	setsManaged := p.has("SqsManagedSseEnabled")
	if setsKMS && !setsManaged && a.KmsMasterKeyId != "" {
		a.SqsManagedSseEnabled = false
	}
	if setsManaged && !setsKMS && a.SqsManagedSseEnabled {
		a.KmsMasterKeyId = ""
	}
	return a
}

// resetExternalQueueSettings resets the attributes in a that belong to a previous SourceUrl or PushUrl. before has the
// attributes without the patch.
//
// Each of these URLs can name a queue at another SQS service, and comes with a region and an access key. A user who
// names a different queue must not reuse the stored key. So a new URL resets the region and the key, unless the patch
// sets them too. A new region also resets the key.
func (p *Patch) resetExternalQueueSettings(a, before *Attributes) {
	reset := func(name string) {
		if !p.has(name) {
			*attributeNamed(name).stringField(a) = ""
		}
	}
	sourceChanged := a.SourceUrl != before.SourceUrl
	if sourceChanged && before.SourceUrl != "" { // a region that was set before any URL is meant for the first URL
		reset("SourceRegion")
	}
	if sourceChanged {
		reset("SourceLook") // the time of the last check whether the previous source was empty
	}
	if sourceChanged || a.SourceRegion != before.SourceRegion {
		reset("SourceKey")
	}

	pushChanged := a.PushUrl != before.PushUrl
	if pushChanged && before.PushUrl != "" {
		reset("PushRegion")
	}
	if pushChanged || a.PushRegion != before.PushRegion {
		reset(attributeNamePushKey)
	}
}

// TaggedSetting returns the attribute that a tag with this key sets, or nil for an ordinary tag. A tag such as
// "chasqui:Paused" is another way to set one of chasqui's extension attributes. Secrets are excluded, because clients
// can read tags.
func TaggedSetting(key string) *Attribute {
	if attr := extensionOfTag(key); attr != nil && attr.IsReadable() {
		return attr
	}
	return nil
}

// TaggedSecret returns the secret attribute that a tag with this key would expose, or nil.
func TaggedSecret(key string) *Attribute {
	if attr := extensionOfTag(key); attr != nil && attr.secret {
		return attr
	}
	return nil
}

// extensionOfTag returns the extension attribute that the key "chasqui:NAME" refers to, or nil.
func extensionOfTag(key string) *Attribute {
	name, hasPrefix := strings.CutPrefix(key, "chasqui:")
	attr := attributeNamed(name)
	if !hasPrefix || attr == nil || !attr.IsExtension() {
		return nil
	}
	return attr
}

// syncAttributeTags returns a copy of tags in which each tag that mirrors a patched attribute has the attribute's new
// value. a has the attributes after the patch. If the value is too long for a tag, the tag is removed.
func (p *Patch) syncAttributeTags(tags map[string]string, a *Attributes) map[string]string {
	next := maps.Clone(tags)
	for key := range tags {
		attr := TaggedSetting(key)
		if attr == nil || !p.has(attr.Name) {
			continue
		}
		if value := attr.format(a); len(value) <= tagValueBytesMax {
			next[key] = value
		} else {
			delete(next, key)
		}
	}
	return next
}

// firstDifference returns the name of the first attribute that the patch would change, in the table's order, or "". The
// parameter a has the current values. The regions in ARNs are ignored, unless withRegions is true.
func (p *Patch) firstDifference(a *Attributes, withRegions bool) string {
	for i := range attributeTable {
		attr := &attributeTable[i]
		same := attr.equal(&p.Values, a)
		if text := attr.stringField(a); withRegions && text != nil {
			same = *attr.stringField(&p.Values) == *text
		}
		if p.has(attr.Name) && !same {
			return attr.Name
		}
	}
	return ""
}

// firstImmutableChange returns the first immutable attribute that the patch would change, or nil. a has the current
// values.
func (p *Patch) firstImmutableChange(a *Attributes) *Attribute {
	for i := range attributeTable {
		attr := &attributeTable[i]
		if attr.ImmutableReason != "" && p.has(attr.Name) && attr.differs(&p.Values, a) {
			return attr
		}
	}
	return nil
}

// firstFifoOnly returns the first attribute in the patch that only FIFO queues have, or "".
func (p *Patch) firstFifoOnly() string {
	for i := range attributeTable {
		if attr := &attributeTable[i]; attr.fifoOnly && p.has(attr.Name) {
			return attr.Name
		}
	}
	return ""
}

// Fields encodes or decodes the patch as a list of pairs: the index of an attribute in the table, and its value. The
// pairs are written in the table's order, so a decoded Given has that order too.
func (p *Patch) Fields(f *msgpack.Fields) {
	var indexes []int
	for i := range attributeTable {
		if p.has(attributeTable[i].Name) {
			indexes = append(indexes, i)
		}
	}
	n := f.Len(2*len(indexes), 2*len(attributeTable))
	if n%2 != 0 {
		f.Fail(fmt.Errorf("patch has %d elements, an even number expected", n))
	}
	if f.Reads() {
		indexes = make([]int, n/2) // placeholders: the loop reads the real indexes
	}
	for _, i := range indexes {
		f.Number(&i, uint64(len(attributeTable)-1))
		if f.Err() != nil {
			return
		}
		attributeTable[i].encodeOrDecode(f, &p.Values)
		if f.Reads() {
			p.Given = append(p.Given, attributeTable[i].Name)
		}
	}
}
