package policy

import (
	"encoding/json"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// The naive evaluator reads policies with encoding/json and compares with regular expressions. It knows the elements
// that randomPolicy uses, and shares no code with the real one.

func naiveTexts(value any) []string {
	list, ok := value.([]any)
	if !ok {
		list = []any{value}
	}
	var texts []string
	for _, v := range list {
		texts = append(texts, v.(string))
	}
	return texts
}

func naiveLike(patterns any, text string) bool {
	return slices.ContainsFunc(naiveTexts(patterns), func(pattern string) bool {
		expression := strings.NewReplacer(`\*`, `.*`, `\?`, `.`).Replace(regexp.QuoteMeta(pattern))
		return regexp.MustCompile(`(?is)^` + expression + `$`).MatchString(text)
	})
}

// naiveNames returns "caller", "account" or "".
func naiveNames(value any, p Principal) string {
	if value == "*" {
		return "caller"
	}
	best := ""
	for _, text := range naiveTexts(value.(map[string]any)["AWS"]) {
		switch {
		case text == "*", text == p.ARN() && p.Account != "", text == p.Account && p.User == "" && p.Account != "":
			return "caller"
		case p.Account != "" && (text == p.Account || text == "arn:aws:iam::"+p.Account+":root"):
			best = "account"
		}
	}
	return best
}

func naiveHolds(conditions any, context func(string) []string) bool {
	for name, keys := range conditions.(map[string]any) {
		for key, given := range keys.(map[string]any) {
			var values []string
			if context != nil {
				values = context(strings.ToLower(key))
			}
			found := len(values) > 0 && naiveLike(given, values[0])
			if found == (name == "StringNotLike") {
				return false
			}
		}
	}
	return true
}

func naiveDecide(queue, own string, r *Request) bool {
	allowed, denied := map[string]bool{}, false
	for i, text := range []string{queue, own} {
		var document struct{ Statement []map[string]any }
		if json.Unmarshal([]byte(text), &document) != nil {
			panic(text)
		}
		for _, s := range document.Statement {
			who := "own"
			if i == 0 {
				if who = naiveNames(s["Principal"], r.Principal); who == "" {
					continue
				}
			}
			arn := "arn:aws:sqs:x:" + r.Account + ":" + r.Queue
			if !naiveLike(s["Action"], "sqs:"+r.Action) || !naiveLike(s["Resource"], arn) || s["Condition"] != nil &&
				!naiveHolds(s["Condition"], r.Context) {
				continue
			}
			if s["Effect"] == "Deny" {
				denied = true
			}
			allowed[who] = true
			if s["Effect"] == "Deny" {
				delete(allowed, who) // it does not matter any more
			}
		}
	}
	p := r.Principal
	sameAccount := p.Account == r.Account
	switch {
	case p.Account != "" && p.User == "" && sameAccount && r.Action == "SetQueueAttributes":
		return true
	case denied, !sameAccount && ownerOnly[r.Action]:
		return false
	case p.Account == "":
		return allowed["caller"]
	case sameAccount:
		return p.User == "" || allowed["own"] || allowed["caller"]
	default:
		return (allowed["caller"] || allowed["account"]) && (p.User == "" || allowed["own"])
	}
}

func pick(rng *rand.Rand, texts ...string) string { return texts[rng.IntN(len(texts))] }

func randomPolicy(rng *rand.Rand, kind Kind) string {
	var statements []string
	for range rng.IntN(4) {
		s := `{"Effect":"` + pick(rng, "Allow", "Allow", "Deny") + `"`
		if kind == OfQueue {
			s += `,"Principal":` + pick(rng, `"*"`, `{"AWS":"*"}`,
				`{"AWS":["111122223333","arn:aws:iam::444455556666:user/ann"]}`,
				`{"AWS":"arn:aws:iam::444455556666:root"}`, `{"AWS":"arn:aws:iam::111122223333:user/ann"}`)
		}
		s += `,"Action":` + pick(rng, `"*"`, `"sqs:*"`, `"sqs:send*"`, `["SQS:ReceiveMessage","sqs:S?ndMessage"]`,
			`"sqs:DeleteQueue"`)
		s += `,"Resource":` + pick(rng, `"*"`, `"arn:aws:sqs:x:111122223333:a*"`, `"*:ab"`, `["*b?","*a"]`,
			`"arn:aws:sqs:x:444455556666:*"`)
		if rng.IntN(3) == 0 {
			s += `,"Condition":{"` + pick(rng, "StringLike", "StringNotLike") + `":{"aws:UserAgent":` + pick(rng, `"a*"`,
				`["b","?c"]`) + `}}`
		}
		statements = append(statements, s+"}")
	}
	return `{"Version":"2012-10-17","Statement":[` + strings.Join(statements, ",") + `]}`
}

// TestDecideAgreesWithTheNaiveEvaluator compares the decisions of both for random policies.
func TestDecideAgreesWithTheNaiveEvaluator(t *testing.T) {
	rounds := 30_000
	if testing.Short() {
		rounds = 1_500
	}
	rng := rand.New(rand.NewPCG(1, 2))
	allowed := 0
	for range rounds {
		queue, own := randomPolicy(rng, OfQueue), randomPolicy(rng, OfUser)
		r := &Request{
			Principal: Principal{Account: pick(rng, "111122223333", "444455556666", ""), User: pick(rng, "", "ann", "bob")},
			Action:    pick(rng, "SendMessage", "ReceiveMessage", "DeleteQueue", "SetQueueAttributes"),
			Account:   "111122223333", Queue: pick(rng, "a", "ab", "abc", "b"),
		}
		if r.Principal.Account == "" {
			r.Principal.User = ""
		}
		if rng.IntN(2) == 0 {
			agent := []string{pick(rng, "a", "ab", "b", "bc")}
			r.Context = func(key string) []string { return map[string][]string{"aws:useragent": agent}[key] }
		}
		parsedQueue, err := Parse(queue, OfQueue)
		require.NoError(t, err, queue)
		parsedOwn, err := Parse(own, OfUser)
		require.NoError(t, err, own)
		got := Decide(parsedQueue, []*Policy{parsedOwn}, r)
		require.Equal(t, naiveDecide(queue, own, r), got.Allowed, "queue %s\nown %s\nrequest %+v\nanswer %+v",
			queue, own, r, got)
		if got.Allowed {
			allowed++
		}
	}
	require.Greater(t, allowed, rounds/10)
	require.Less(t, allowed, rounds*9/10)
}

// FuzzParse checks that no policy makes a decision panic or take long, and that a policy which Parse refuses allows
// nothing.
func FuzzParse(f *testing.F) {
	f.Add(worstPolicy())
	f.Add(`{"Version":"2012-10-17","Statement":{"Effect":"Allow","Principal":"*","Action":"*","Condition":{"ForAnyValue:StringLikeIfExists":{"aws:username":"${aws:username}"}}}}`)
	f.Fuzz(func(t *testing.T, text string) {
		_, err := Parse(text, OfQueue)
		stored := Load(text, OfQueue)
		d := Decide(stored, nil, &Request{Action: "SendMessage", Account: "111122223333", Queue: "q"})
		if err != nil && d.Allowed && len(stored.statements) == 1 {
			t.Fatalf("a policy that is refused (%v) allows a request", err)
		}
	})
}
