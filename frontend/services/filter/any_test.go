package filter

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func bodyOf(text string) func() []byte { return func() []byte { return []byte(text) } }

func TestEachPolicyOfAnAnyHasItsOwnScope(t *testing.T) {
	const both = `{"MessageAttributes":{"k":["a"]}},{"MessageBody":{"k":["b"]}}`
	p, err := Parse(`{"$any":[`+both+`]}`, MessageAttributes)
	require.NoError(t, err)
	for values, want := range map[string]bool{"ax": true, "xb": true, "ba": false} {
		attributes := []Attribute{{Name: "k", DataType: "String", Value: values[:1]}}
		require.Equal(t, want, p.Matches(attributes, bodyOf(`{"k":"`+values[1:]+`"}`)), values)
	}
	for _, parts := range []string{
		"", both + ",1", both + `,{"Other":{}}`, strings.Repeat(both+",", 2) + both,
		`{"MessageBody":{"$any":[` + both + `]}}`,
	} {
		_, err := Parse(`{"$any":[`+parts+`]}`, MessageBody)
		require.Error(t, err, parts)
	}
	p, err = Parse(`{"$any":[{"prefix":"a"}]}`, MessageBody)
	require.NoError(t, err)
	require.True(t, p.Matches(nil, bodyOf(`{"$any":"ab"}`)), "a stored filter keeps its meaning")
}
