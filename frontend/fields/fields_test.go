package fields

import (
	"cmp"
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestFieldsOfAMessage(t *testing.T) {
	m := &Message{
		Body:       ` {"currency":"CHF","customer":{"country":"CH","vip":null},"items":[{"sku":"a"},{"sku":"b"},{"sku":"a"}],"total":12345678901234567890.10,"paid":false}`,
		Attributes: map[string]string{"source": "shop"}, Group: "g",
	}
	require.Equal(t, []Field{
		{
			"attribute:source",
			"shop",
		}, {"currency", "CHF"}, {"customer.country", "CH"}, {"customer.vip", "null"}, {"form of the body", "JSON"},
		{
			"items.sku",
			"a",
		}, {"items.sku", "b"}, {"message group", "g"}, {"paid", "false"}, {"total", "12345678901234567890.10"},
	}, Of(m))
	for _, f := range Of(m) {
		require.True(t, m.Has(f), f)
	}
	long := &Message{Body: `{"a":"` + strings.Repeat("x", 1000) + `"}`}
	require.True(t, long.Has(Of(long)[0]), "as it is shown")
	require.False(t, m.Has(Field{"currency", "chf"}))
	for _, body := range []string{"", "hello", `{"a":1`, `{"a":1}}`, `{"a":1} {}`} {
		require.Equal(t, []Field{{form, "text"}}, Of(&Message{Body: body}), body)
		require.False(t, (&Message{Body: body}).Has(Field{"a", "1"}), body)
	}
}

func TestADeepBodyTakesLittleMemory(t *testing.T) {
	const depth = 5000
	m := &Message{Body: strings.Repeat(`{"`+strings.Repeat("k", 150)+`":`, depth) + "1" + strings.Repeat("}", depth)}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	require.Equal(t, []Field{{form, "JSON"}}, Of(m))
	runtime.ReadMemStats(&after)
	require.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(20*len(m.Body)))
}

func TestOnlyAnObjectLacksAField(t *testing.T) {
	without := Condition{Field: Field{Name: "region"}, Missing: true}
	require.True(t, (&Message{Body: `{"a":1}`}).Meets(without))
	require.False(t, (&Message{Body: "hello"}).Meets(without), "it could not get one")
}

func TestASearchReadsTheEscapesOfJSON(t *testing.T) {
	for _, c := range [][2]string{
		{`{"name":"M\u00fcller"}`, "Müller"}, {`{"name":"M\u00DCLLER"}`, `"name":"müller"`},
		{`{"name":"M\u00fcller"}`, `M\u00fcller`}, {`{"Message":"{\"name\":\"M\\u00fcller\"}"}`, "Müller"},
		{`["\ud83e\udd99\ud55c"]`, "🦙한"}, {`"a\/b\u0026c"`, "a/b&c"}, {`\x \ud83e M\u00fcller \u0 \`, "Müller"},
	} {
		require.True(t, NewFilter(c[1]).Match(&Message{Body: c[0]}), c)
		require.True(t, NewFilter(c[1]).Match(&Message{Attributes: map[string]string{"a": c[0]}}), c)
		require.False(t, NewFilter("Möller").Match(&Message{Body: c[0]}), c)
	}
}

func TestFilter(t *testing.T) {
	m := &Message{Body: `{"currency": "CHF", "text": "Zürich\n=?"}`, Attributes: map[string]string{"source": "Shop"}}
	for text, want := range map[string]bool{
		"chf": true, "CHF": true, "zürich": true, "shop": true, "currency=CHF": true, "source=Shop": true,
		`"currency": "CHF"`: true, "text=Zürich\n=?": true, "EUR": false, "currency=EUR": false, "currency=C": false,
		"none=": false, "": true,
	} {
		require.Equal(t, want, NewFilter(text).Match(m), text)
	}
}

// What is not asked for stays as it is: JavaScript would round the number, and most libraries would move the blanks.
func TestSetChangesNothingElse(t *testing.T) {
	chf := "CHF"
	for _, c := range []struct {
		body, field string
		old         *string
		want        string
	}{
		{"{ \"id\": 12345678901234567890.10,\r\n\t\"currency\" : \"CHF\" , \"b\":\"<\\u0041>\"}\n", "currency=EUR", &chf,
			"{ \"id\": 12345678901234567890.10,\r\n\t\"currency\" : \"EUR\" , \"b\":\"<\\u0041>\"}\n"},
		{`{"a":[{"currency":"CHF"},{"currency":"USD"}]}`, "a.currency=EUR", &chf,
			`{"a":[{"currency":"EUR"},{"currency":"USD"}]}`},
		{`{"a":[{"currency":"CHF"},{"currency":"USD"}]}`, "a.currency=EUR", nil,
			`{"a":[{"currency":"EUR"},{"currency":"EUR"}]}`},
		{`{"n":"1"}`, "n=2", nil, `{"n":"2"}`},
		{`{"n":1}`, "n=2", nil, `{"n":2}`},
		{`{"n":1}`, "n=two \"2\" <", nil, `{"n":"two \"2\" <"}`},
		{`{"n":1}`, "n={}", nil, `{"n":"{}"}`},
		{`{"n":null}`, "n=true", nil, `{"n":true}`},
		{`{"n":1} `, "country=CH", nil, `{"n":1,"country":"CH"} `},
		{`{ }`, "n=1", nil, `{ "n":1}`},
	} {
		field, err := Parse(c.field)
		require.NoError(t, err)
		got, err := set(c.body, field, c.old)
		require.NoError(t, err)
		require.Equal(t, c.want, got)
	}
	for _, body := range []string{"", "hello", "[1]", `{"a":1`, `"}"`} {
		_, err := set(body, Field{"b", "1"}, nil)
		require.ErrorContains(t, err, "not a JSON object", body)
	}
	_, err := set("{}", Field{"a.b", "1"}, nil)
	require.ErrorContains(t, err, "has no field a.b")
	for _, text := range []string{"a", "=a", ""} {
		_, err := Parse(text)
		require.ErrorContains(t, err, "give NAME=VALUE")
	}
}

// messages returns the fields of so many orders. Each has a number of its own.
func messages(count int, body string) (all [][]Field) {
	for i := range count {
		all = append(all, Of(&Message{Body: fmt.Sprintf(`{"order":%d,"source":"shop",%s}`, i, body)}))
	}
	return all
}

func is(name, value string) Condition { return Condition{Field: Field{name, value}} }

func TestWhatSetsDeadLettersApart(t *testing.T) {
	join := func(lists ...[][]Field) (all [][]Field) {
		for _, list := range lists {
			all = append(all, list...)
		}
		return all
	}
	chf, nok, eur := messages(
		150, `"currency":"CHF"`,
	), messages(
		150, `"currency":"NOK"`,
	), messages(
		200, `"currency":"EUR"`,
	)
	for _, c := range []struct {
		name          string
		dead, waiting [][]Field
		apart         bool
		traits        []Trait
	}{
		{"a value", join(chf, chf), eur, true, []Trait{{Condition: is("currency", "CHF"), Dead: 300}}},
		{"a value that few others have", chf, join(eur, chf[:5]), true,
			[]Trait{{Condition: is("currency", "CHF"), Dead: 150, Waiting: 5}}},
		{"two values", join(chf, nok), eur, true, []Trait{{Condition: is("currency", "CHF"), Dead: 150},
			{Condition: is("currency", "NOK"), Dead: 150}}},
		{"a missing field", messages(9, `"a":1`), messages(9, `"a":1,"country":"CH"`), true,
			[]Trait{{Condition: Condition{Field{Name: "country"}, true}, Dead: 9}}},
		{"the form", [][]Field{Of(&Message{Body: `{"`}), Of(&Message{Body: `{"a`})}, [][]Field{Of(&Message{Body: `{}`}),
			Of(&Message{Body: `{}`})}, true,
			[]Trait{{Condition: is(form, "text"), Dead: 2}}},
		{"nothing", chf, chf, false, []Trait{{Condition: is("currency", "CHF"), Dead: 150, Waiting: 150},
			{Condition: is("source", "shop"), Dead: 150, Waiting: 150}}},
		{"no others", chf, nil, false, []Trait{{Condition: is("currency", "CHF"), Dead: 150},
			{Condition: is("source", "shop"), Dead: 150}}},
		{"one other", join(chf, nok[:1]), nil, false, []Trait{{Condition: is("currency", "CHF"), Dead: 150},
			{Condition: is("source", "shop"), Dead: 151}}},
		{"nothing in common", join(chf, nok), nil, false, []Trait{{Condition: is("source", "shop"), Dead: 300}}},
		{"one message", chf[:1], eur, false, []Trait{}},
		{"none", nil, eur, false, []Trait{}},
	} {
		require.Equal(
			t,
			Comparison{Dead: len(c.dead), Waiting: len(c.waiting), Apart: c.apart, Traits: c.traits},
			Compare(c.dead, c.waiting),
			c.name,
		)
	}
}

func TestChange(t *testing.T) {
	chf, none, sku := is("currency", "CHF"), Condition{Field{Name: "country"}, true}, is("items.sku", "a")
	for _, c := range []struct {
		name       string
		change     Change
		chosen     bool
		body, says string
	}{
		{"the value", Change{&chf, &Field{"currency", "EUR"}}, true, `{"currency":"EUR","items":[{"sku":"a"},{"sku":"b"}]}`,
			""},
		{"one of several values", Change{&sku, &Field{"items.sku", "c"}}, true,
			`{"currency":"CHF","items":[{"sku":"c"},{"sku":"b"}]}`, ""},
		{"a missing field", Change{&none, &Field{"country", "CH"}}, true,
			`{"currency":"CHF","items":[{"sku":"a"},{"sku":"b"}],"country":"CH"}`, ""},
		{"another field", Change{&chf, &Field{"items.sku", "c"}}, true,
			`{"currency":"CHF","items":[{"sku":"c"},{"sku":"c"}]}`, ""},
		{"nothing", Change{Where: &chf}, true, "", ""},
		{"all", Change{}, true, "", ""},
		{"others", Change{Where: &Condition{Field: Field{"currency", "EUR"}}, Set: &Field{"currency", "CHF"}}, false, "", ""},
		{"a binary attribute", Change{Set: &Field{"attribute:image", "1"}}, true, "", "attribute image is binary"},
		{"the form", Change{Set: &Field{form, "text"}}, true, "", "cannot be changed"},
	} {
		before := Message{
			Body:       `{"currency":"CHF","items":[{"sku":"a"},{"sku":"b"}]}`,
			Attributes: map[string]string{"source": "shop"},
			Binary:     []string{"image"},
		}
		m := before
		chosen, err := c.change.Apply(&m)
		require.Equal(t, c.chosen, chosen, c.name)
		if c.says != "" {
			require.ErrorContains(t, err, c.says)
			continue
		}
		require.NoError(t, err)
		require.Equal(t, cmp.Or(c.body, before.Body), m.Body, c.name)
	}
	m := Message{Attributes: map[string]string{"source": "shop"}, Group: "g"}
	for _, f := range []Field{{"attribute:source", "web"}, {"attribute:added", "1"}, {Group, "h"}} {
		_, err := Change{Set: &f}.Apply(&m)
		require.NoError(t, err)
	}
	require.Equal(t, Message{Attributes: map[string]string{"source": "web", "added": "1"}, Group: "h"}, m)
}

func TestASearchForAMissingFieldSkipsTheOtherValues(t *testing.T) {
	missing := Condition{Field{Name: "region"}, true}
	allocations := func(items int) float64 {
		m := &Message{Body: `{"items":[` + strings.Repeat(`{"sku":"A-1","price":12},`, items) + `{}]}`}
		return testing.AllocsPerRun(10, func() { require.True(t, m.Meets(missing)) })
	}
	require.InDelta(t, allocations(1), allocations(100), 2)
	for _, body := range []string{`{"items":[{"sku":}]}`, `{"a":1} x`, `{"a":1`, `[{"a":1}]`, `{"a":1,"region":null}`} {
		require.False(t, (&Message{Body: body}).Meets(missing), body)
	}
}
