package filter

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestWildcardsAndNegatedPatterns(t *testing.T) {
	for rule, values := range map[string]map[string]bool{
		`{"wildcard":"in/*.csv"}`: {`"in/a/b.csv"`: true, `"in/.csv"`: true, `"in/a.csvx"`: false, `"IN/a.csv"`: false},
		`{"wildcard":"ab*ba"}`:    {`"abba"`: true, `"aba"`: false},
		`{"wildcard":"*a*b*"}`:    {`"xaxbx"`: true, `"ba"`: false, `["x","ab"]`: true},
		`{"wildcard":"*"}`:        {`""`: true, `5`: false, `null`: false},
		`{"wildcard":"a?"}`:       {`"a?"`: true, `"ab"`: false, `"a?b"`: false},
		`{"wildcard":"\\**\\\\"}`: {`"*a\\"`: true, `"aa\\"`: false},

		`{"anything-but":{"wildcard":"*ball"}}`: {`"rugby"`: true, `"baseball"`: false},
		`{"anything-but":{"suffix":"ball"}}`:    {`"rugby"`: true, `"baseball"`: false},
		`{"anything-but":{"prefix":["a","b"]}}`: {`"cb"`: true, `"bc"`: false},

		`{"anything-but":{"equals-ignore-case":["a","É"]}}`: {`"ab"`: true, `"A"`: false, `"é"`: false},
		`{"prefix":{"equals-ignore-case":"Ék"}}`:            {`"é\u212ax"`: true, `"xék"`: false, `"é"`: false, `5`: false},
		`{"suffix":{"equals-ignore-case":".kÉ"}}`:           {`"a.\u212aé"`: true, `".kéx"`: false, `""`: false},
	} {
		p, err := Parse(`{"k":[`+rule+`]}`, MessageBody)
		require.NoError(t, err, rule)
		for value, want := range values {
			require.Equal(t, want, p.matchesBody([]byte(`{"k":`+value+`}`)), "%s with %s", rule, value)
		}
	}
	for rules, want := range map[string]string{
		`{"wildcard":"a**"}`:                                     "Consecutive wildcard characters at pos 2",
		`{"wildcard":"a\\"}`:                                     "Invalid escape character at pos 2",
		`{"wildcard":"*a*b*c*"}`:                                 "more than 3 wildcards",
		`{"prefix":{"suffix":"a"}}`:                              "must be a string",
		`{"anything-but":{"prefix":{"equals-ignore-case":"a"}}}`: "must be a string",
		`{"wildcard":5}`:                                         "must be a string",
		`{"anything-but":{"suffix":[]}}`:                         "Empty arrays",
		strings.Repeat(`{"wildcard":"a*"},`, 11) + "1":           "too complex",
	} {
		_, err := Parse(`{"k":[`+rules+`]}`, MessageBody)
		require.ErrorContains(t, err, want)
	}
}
