package filter

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

func TestPoliciesOfASetMatchAsTheyDoAlone(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		message, err := json.Marshal(drawMessage(t, 0))
		require.NoError(t, err)
		set, want := NewSet(), []bool{}
		for range 8 {
			policy, err := json.Marshal(drawPolicy(t, 0))
			require.NoError(t, err)
			if p, err := Parse(string(policy), MessageBody); err == nil {
				require.Equal(t, len(want), set.Add(p))
				want = append(want, p.matchesBody(message))
			}
		}
		require.Equal(t, want, set.Match(nil, bodyOf(string(message))))
	})
}

func TestBadJSONFailsOnlyThePoliciesThatReadIt(t *testing.T) {
	set := NewSet()
	for _, policy := range []string{
		`{"a":["x"]}`, `{"b":["x"]}`, `{"$any":[{"MessageBody":{"b":["x"]}}]}`, `{"$any":[{"MessageBody":{}}]}`,
		`{"$any":[{"MessageBody":{"b":["x"]}},{"MessageAttributes":{"b":["x"]}}]}`,
	} {
		set.Add(parse(t, policy, MessageAttributes))
	}
	require.Equal(t, []bool{false, true, false, true, true},
		set.Match([]Attribute{list("a", `["x"`), text("b", "x")}, bodyOf(`{"b":"x"`)))
}
