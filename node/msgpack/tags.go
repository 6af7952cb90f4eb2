package msgpack

// Tags is the table of the tagged fields of a record of type R. They follow its positional values, as one map:
//
//	[positional values ..., {tag: value, ...}]
//
// The positional values of a released record are frozen, so a new field is one line in its table:
//
//	var placeTags = msgpack.Tags[Place]{
//		1: msgpack.Tag(func(p *Place) *bool { return &p.IsClosed }, (*msgpack.Fields).Bool),
//	}
//
// The index of a field is its tag. Tags begin at 1, and are never used again. They are written in ascending order. A
// field with its zero value is left out, and so is an empty map. So equal records have equal bytes, and a record that
// uses no tagged field has the bytes that earlier releases wrote.
//
// A decoder rejects a tag that it does not know, because a replica that skipped a field would diverge from the others.
// So a sender may set a field only when the cluster has the level of its feature (package level).
type Tags[R any] []*TaggedField[R]

// TaggedField is one row of Tags.
type TaggedField[R any] struct {
	isSet func(*R) bool
	codec func(*Fields, *R)
	// shownFrom is the lowest level of a reader that gets the field.
	shownFrom int
}

// Tag describes the field whose address fieldOf returns. codec writes or reads its value.
func Tag[R any, V comparable](fieldOf func(*R) *V, codec func(*Fields, *V)) *TaggedField[R] {
	var zero V
	return &TaggedField[R]{
		isSet: func(record *R) bool { return *fieldOf(record) != zero },
		codec: func(f *Fields, record *R) { codec(f, fieldOf(record)) },
	}
}

// ShownFrom makes EncodeFor leave the field out for a reader below a level. Use it for a field that such a reader would
// only show, and never write back.
func (t *TaggedField[R]) ShownFrom(level int) *TaggedField[R] {
	t.shownFrom = level
	return t
}

// isWritten reports whether a record's map has the field. t is nil for an unused tag, and w if the reader is unknown.
func (t *TaggedField[R]) isWritten(w *Writer, record *R) bool {
	return t != nil && t.isSet(record) && (w == nil || w.ReaderKnows(t.shownFrom))
}

func (t Tags[R]) count(w *Writer, record *R) (n int) {
	for _, field := range t {
		if field.isWritten(w, record) {
			n++
		}
	}
	return n
}

// AnySet reports whether a tagged field of a record is not zero.
func (t Tags[R]) AnySet(record *R) bool { return t.count(nil, record) > 0 }

// HasTagged reports whether f has a tagged field of a record to write. It is the last argument of Begin.
func (f *Fields) HasTagged[R any](tags Tags[R], record *R) bool {
	return tags.count(f.writer, record) > 0
}

// Tagged is the map of a record's tagged fields. Before they are read, they must be zero.
func (f *Fields) Tagged[R any](tags Tags[R], record *R) {
	if f.Reads() {
		tags.read(f, record)
	} else {
		tags.write(f, record)
	}
}

// Tagged writes the map of a record's tagged fields, of which at least one must be set.
func (w *Writer) Tagged[R any](tags Tags[R], record *R) { tags.write(&Fields{writer: w}, record) }

// Tagged reads the map of a record's tagged fields, which must be zero.
func (r *Reader) Tagged[R any](tags Tags[R], record *R) {
	f := &Fields{reader: *r}
	tags.read(f, record)
	*r = f.reader
}

// TaggedValue returns a record with the tagged fields that it reads. Unlike Tagged, it does not force a record of the
// caller onto the heap.
func (r *Reader) TaggedValue[R any](tags Tags[R]) R {
	record := new(R)
	r.Tagged(tags, record)
	return *record
}

func (t Tags[R]) write(f *Fields, record *R) {
	f.writer.MapLen(t.count(f.writer, record))
	for tag, field := range t {
		if field.isWritten(f.writer, record) {
			f.writer.Uint64(uint64(tag))
			field.codec(f, record)
		}
	}
}

func (t Tags[R]) read(f *Fields, record *R) {
	r := &f.reader
	pairs := r.MapLen(len(t))
	if pairs == 0 {
		r.Fail("an empty map of tagged fields")
	}
	previous := uint64(0)
	for range pairs {
		tag := r.Uint64()
		if tag <= previous || tag >= uint64(len(t)) || t[tag] == nil {
			r.Fail("tag %d is unknown, or does not ascend from %d", tag, previous)
			return
		}
		t[tag].codec(f, record)
		if !t[tag].isSet(record) {
			r.Fail("tag %d with a zero value", tag)
		}
		previous = tag
	}
}
