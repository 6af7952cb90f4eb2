package msgpack

import (
	"encoding/hex"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAMapOfTaggedFieldsHasOneEncoding(t *testing.T) {
	type record struct{ first, third int64 }
	table := Tags[record]{
		1: Tag(func(r *record) *int64 { return &r.first }, (*Fields).Int64),
		3: Tag(func(r *record) *int64 { return &r.third }, (*Fields).Int64),
	}
	decode := func(text string) (read record, err error) {
		encoded, err := hex.DecodeString(text)
		require.NoError(t, err)
		r := NewReader(encoded)
		r.Tagged(table, &read)
		return read, r.Finish()
	}

	for text, want := range map[string]record{"810105": {first: 5}, "810306": {third: 6}, "8201050306": {5, 6}} {
		w := NewWriter()
		w.Tagged(table, &want)
		require.Equal(t, text, hex.EncodeToString(w.Finish()))
		read, err := decode(text)
		require.NoError(t, err)
		require.Equal(t, want, read)
	}
	for fault, text := range map[string]string{
		"empty": "80", "zero value": "810100", "descending": "8203060105", "repeated": "8201050105", "tag 0": "810005",
		"unused tag": "810205", "later tag": "810405", "truncated": "820105",
	} {
		_, err := decode(text)
		require.Error(t, err, fault)
	}
}

type door struct {
	name          string
	isOpen, isNew bool
}

var doorTags = Tags[door]{
	1: Tag(func(d *door) *bool { return &d.isOpen }, (*Fields).Bool),
	2: Tag(func(d *door) *bool { return &d.isNew }, (*Fields).Bool).ShownFrom(15),
}

func (d *door) Fields(f *Fields) {
	optional := f.Begin(1, f.HasTagged(doorTags, d))
	f.String(&d.name, 10)
	if optional > 0 {
		f.Tagged(doorTags, d)
	}
}

func TestAnOlderReaderGetsNoFieldThatIsShownFromALaterLevel(t *testing.T) {
	for _, c := range []struct {
		level         int
		written, read door
		encoded       string
	}{
		{14, door{isNew: true}, door{}, "91a0"},
		{14, door{isOpen: true, isNew: true}, door{isOpen: true}, "92a08101c3"},
		{15, door{isNew: true}, door{isNew: true}, "92a08102c3"},
	} {
		encoded := EncodeFor(c.level, &c.written)
		require.Equal(t, c.encoded, hex.EncodeToString(encoded))
		var read door
		require.NoError(t, Decode(encoded, &read))
		require.Equal(t, c.read, read)
	}
}
