package msgpack_test

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/node/msgpack"
)

// fields is a record made of a function.
type fields func(f *msgpack.Fields)

func (r fields) Fields(f *msgpack.Fields) { r(f) }

// TestLimitsOfFields writes something and reads it in a way that must fail.
func TestLimitsOfFields(t *testing.T) {
	one, nine, text, data, yes := uint64(1), 9, "abc", []byte("abc"), true
	list := fields(func(f *msgpack.Fields) { f.Begin(2); f.Uint64(&one); f.Uint64(&one) })
	for _, test := range []struct {
		name        string
		write, read fields
		want        string
	}{
		{"too few fields", func(f *msgpack.Fields) { f.Begin(1); f.Uint64(&one) }, func(f *msgpack.Fields) { f.Begin(2) },
			"record has 1 fields, at least 2 expected"},
		{"too few fields with later ones", func(f *msgpack.Fields) { f.Begin(1); f.Uint64(&one) }, func(f *msgpack.Fields) {
			f.Begin(2, true, true)
		}, "record has 1 fields, at least 2 expected"},
		{"too many fields", list, func(f *msgpack.Fields) { f.Begin(1) }, "limit"},
		{"too long a list", list, func(f *msgpack.Fields) { f.Len(0, 1) }, "limit"},
		{"too large a number", func(f *msgpack.Fields) { f.Int(&nine) }, func(f *msgpack.Fields) {
			f.Number(&nine, 8)
		}, "integer 9, the limit is 8"},
		{"too long a text", func(f *msgpack.Fields) { f.String(&text, 3) }, func(f *msgpack.Fields) {
			f.String(&text, 2)
		}, "limit"},
		{"too long a byte string", func(f *msgpack.Fields) { f.Bytes(&data, 3) }, func(f *msgpack.Fields) {
			f.Bytes(&data, 2)
		}, "limit"},
		{"too short a fixed byte string", func(f *msgpack.Fields) { f.Fixed([]byte("abc")) }, func(f *msgpack.Fields) {
			f.Fixed(make([]byte, 4))
		}, "byte string of 3 bytes, want 4"},
		{"a record that must be there", func(f *msgpack.Fields) { f.When(false, list) }, func(f *msgpack.Fields) {
			f.When(true, list)
		}, "record has 0 fields, at least 1 expected"},
		{"another type", func(f *msgpack.Fields) { f.String(&text, 3) }, func(f *msgpack.Fields) { f.Bool(&yes) }, ""},
	} {
		t.Run(test.name, func(t *testing.T) {
			err := msgpack.Decode(msgpack.Encode(test.write), test.read)
			require.Error(t, err)
			require.ErrorContains(t, err, test.want)
		})
	}
}

// grown is a record that got three fields later. The last two come together.
type grown struct {
	number      uint64
	later       []bool
	first, last uint64
	old         bool
}

func (g *grown) Fields(f *msgpack.Fields) {
	var later int
	if g.old {
		later = f.Begin(1)
	} else {
		later = f.Begin(1, g.later...)
	}
	f.Uint64(&g.number)
	if later > 0 {
		f.Uint64(&g.first)
	}
	if later > 1 {
		f.Uint64(&g.last)
	}
}

// TestLaterFields: a record is as long as its last field that is written, and a shorter one of an earlier version can
// be read.
func TestLaterFields(t *testing.T) {
	for _, test := range []struct {
		later []bool
		want  []byte
	}{
		{[]bool{false, false}, []byte{0x91, 1}},
		{[]bool{true, false}, []byte{0x92, 1, 2}},
		{[]bool{false, true}, []byte{0x93, 1, 2, 3}},
	} {
		body := msgpack.Encode(&grown{number: 1, later: test.later, first: 2, last: 3})
		require.Equal(t, test.want, body)
		back := grown{later: make([]bool, 2)}
		require.NoError(t, msgpack.Decode(body, &back))
		require.Equal(t, uint64(1), back.number)
		require.Equal(t, len(test.want) > 2, back.first == 2)
		require.Equal(t, len(test.want) > 3, back.last == 3)
		if len(test.want) > 2 {
			require.Error(t, msgpack.Decode(body, &grown{old: true}), "an earlier version refuses what it does not know")
		}
	}
}

// TestValuesOfFields writes and reads values of every kind that other packages' records do not have all of.
func TestValuesOfFields(t *testing.T) {
	type values struct {
		text string
		age  time.Duration
		at   time.Time
		of   *grown
	}
	in := values{text: "longer", age: 1500 * time.Millisecond, at: time.UnixMilli(5), of: &grown{number: 4}}
	record := func(v *values) fields {
		return func(f *msgpack.Fields) {
			f.Begin(4)
			f.Cut(&v.text, 4)
			f.Duration(&v.age, time.Second)
			f.Time(&v.at)
			f.Optional(&v.of)
		}
	}
	var out values
	require.NoError(t, msgpack.Decode(msgpack.Encode(record(&in)), record(&out)))
	require.Equal(t, values{text: "long", age: time.Second, at: time.UnixMilli(5), of: &grown{number: 4}}, out)
	require.Equal(t, "longer", in.text, "writing changes nothing")
}

// After an error every read leaves the value as it is, and the first error is kept.
func TestFirstErrorStays(t *testing.T) {
	first := errors.New("first")
	var number uint64
	var yes bool
	read := fields(func(f *msgpack.Fields) {
		f.Begin(2)
		f.Fail(first)
		f.Fail(errors.New("second"))
		f.Uint64(&number)
		f.Bool(&yes)
		require.Zero(t, f.Begin(0, true))
		require.Zero(t, number)
		require.False(t, yes)
	})
	write := fields(func(f *msgpack.Fields) {
		seven, yes := uint64(7), true
		f.Begin(2)
		f.Uint64(&seven)
		f.Bool(&yes)
	})
	require.ErrorIs(t, msgpack.Decode(msgpack.Encode(write), read), first)
}
