package filter

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// manyOf returns a set of policies and a body with a list. The formats get the number of the policy or element.
func manyOf(t testing.TB, policies int, condition string, elements int, element string) (*Set, func() []byte) {
	set, list := NewSet(), make([]string, elements)
	for i := range policies {
		p, err := Parse(fmt.Sprintf(`{"a":`+condition+`}`, i), MessageBody)
		require.NoError(t, err)
		set.Add(p)
	}
	for i := range list {
		list[i] = fmt.Sprintf(element, i)
	}
	return set, bodyOf(`{"a":[` + strings.Join(list, ",") + `]}`)
}

// Each attempt to parse a text that is no address allocates an error.
func TestAnAddressIsParsedOnceForAllPolicies(t *testing.T) {
	const elements = 100
	set, body := manyOf(t, 50, `[{"cidr":"1:%d::/32"}]`, elements, `"x%d"`)
	require.Less(t, testing.AllocsPerRun(3, func() { set.Match(nil, body) }), 4.0*elements)
}

func TestAListVisitsAKeyOnceIfItHasOnlyLiteralsOrHasMatched(t *testing.T) {
	const policies = 50
	for _, condition := range []string{`["y%d"]`, `[%d]`, `[{"cidr":"1:%d::/32"}]`, `[{"anything-but":%d}]`} {
		set, body := manyOf(t, policies, condition, 100, `"x%d"`)
		visits := 0
		for _, k := range set.places[MessageBody].keys[0] {
			k.rules = append([]rule{func(value) bool { visits++; return false }}, k.rules...)
		}
		set.Match(nil, body)
		require.Equal(t, policies, visits, condition)
	}
}

func TestRangesOfASetContainWhatNetipSays(t *testing.T) {
	ranges := []string{"0.0.0.0/0", "10.0.0.9/8", "10.0.0.0/8", "10.1.0.0/31", "::/0", "fe80::/8", "::ffff:10.0.0.0/104"}
	set := NewSet()
	for _, r := range ranges {
		set.Add(parse(t, `{"a":[{"cidr":"`+r+`"}]}`, MessageAttributes))
	}
	for _, a := range []string{"10.1.0.1", "10.1.0.2", "11.0.0.0", "::ffff:10.1.0.1", "fe80::1", "fe80::1%eth0"} {
		for i, got := range set.Match([]Attribute{list("a", `["x",1,"`+a+`"]`)}, nil) {
			require.Equal(t, netip.MustParsePrefix(ranges[i]).Contains(netip.MustParseAddr(a)), got, "%s %s", a, ranges[i])
		}
	}
}

func BenchmarkListWithManyPolicies(b *testing.B) {
	for _, c := range []struct{ name, condition, element string }{
		{"text", `["y%d"]`, `"x%d"`},
		{"number", `[%d.5]`, `%d`},
		{"cidr", `[{"cidr":"1:%d::/32"}]`, `"2::%d"`},
		{"anything-but", `[{"anything-but":"y%d"}]`, `"x%d"`},
		{"prefix", `[{"prefix":"y%d"}]`, `"x%d"`},
		{"objects", `{"b":["y%d"]}`, `{"b":"x%d"}`},
	} {
		b.Run(c.name, func(b *testing.B) {
			set, body := manyOf(b, 500, c.condition, 5000, c.element)
			for b.Loop() {
				set.Match(nil, body)
			}
		})
	}
}
