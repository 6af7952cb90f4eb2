package queue

import "chasqui/node/msgpack"

// Settings and commands can end in a msgpack map of tagged fields:
//
//	[positional values ..., {tag: value, ...}]
//
// The positional formats are frozen, so a new field is one line in a table below. Tags ascend, and a field with its
// zero value is left out, as is an empty map. So equal records have equal bytes, and a record that uses no tagged field
// has the bytes that earlier releases wrote.
//
// A decoder rejects a tag that it does not know, because a replica that skipped a field would diverge from the others.
// So a sender may set a field only when the cluster has the level of its feature, at least feature.TaggedFields.

// The index of a field is its tag. Tags begin at 1, and are never used again.
var (
	settingsTags = tagTable[Settings]{
		1: tagged(func(s *Settings) *bool { return &s.KeepFailuresOnly }, (*msgpack.Fields).Bool),
		2: tagged(func(s *Settings) *int64 { return &s.DedupScopeFromMs }, (*msgpack.Fields).Int64),
	}
	commandTags = tagTable[Command]{
		1: tagged(func(c *Command) *bool { return &c.Failed }, (*msgpack.Fields).Bool),
	}
)

// tagTable has the tagged fields of a record of type R. The element of an unused tag is nil.
type tagTable[R any] []*taggedField[R]

type taggedField[R any] struct {
	isSet func(*R) bool
	// codec writes or reads the value.
	codec func(*msgpack.Fields, *R)
}

// tagged describes the field whose address fieldOf returns.
func tagged[R any, V comparable](fieldOf func(*R) *V, codec func(*msgpack.Fields, *V)) *taggedField[R] {
	var zero V
	return &taggedField[R]{
		isSet: func(record *R) bool { return *fieldOf(record) != zero },
		codec: func(f *msgpack.Fields, record *R) { codec(f, fieldOf(record)) },
	}
}

// countSet returns how many tagged fields of a record are not zero.
func (t tagTable[R]) countSet(record *R) (n int) {
	for _, field := range t {
		if field != nil && field.isSet(record) {
			n++
		}
	}
	return n
}

// mapOf returns the codec for the tagged fields of a record.
func (t tagTable[R]) mapOf(record *R) tagMap[R] { return tagMap[R]{table: t, record: record} }

type tagMap[R any] struct {
	table  tagTable[R]
	record *R
}

// EncodeTo implements msgpack.Coded.
func (m tagMap[R]) EncodeTo(w *msgpack.Writer) {
	w.MapLen(m.table.countSet(m.record))
	for tag, field := range m.table {
		if field != nil && field.isSet(m.record) {
			w.Uint64(uint64(tag))
			w.Value(taggedValue[R]{field: field, record: m.record})
		}
	}
}

// DecodeFrom implements msgpack.Coded. The tagged fields of the record must be zero.
func (m tagMap[R]) DecodeFrom(r *msgpack.Reader) {
	pairs := r.MapLen(len(m.table))
	if pairs == 0 {
		r.Fail("an empty map of tagged fields")
	}
	previous := uint64(0)
	for range pairs {
		tag := r.Uint64()
		if tag <= previous || tag >= uint64(len(m.table)) || m.table[tag] == nil {
			r.Fail("tag %d is unknown, or does not ascend from %d", tag, previous)
			return
		}
		r.Value(taggedValue[R]{field: m.table[tag], record: m.record})
		if !m.table[tag].isSet(m.record) {
			r.Fail("tag %d with a zero value", tag)
		}
		previous = tag
	}
}

// taggedValue is a msgpack.Record for the value of one field.
type taggedValue[R any] struct {
	field  *taggedField[R]
	record *R
}

// Fields implements msgpack.Record.
func (v taggedValue[R]) Fields(f *msgpack.Fields) { v.field.codec(f, v.record) }
