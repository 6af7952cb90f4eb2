package policy

import (
	"encoding/json"
	"regexp"
	"slices"
)

var (
	// principalsInJSON finds principals in compact JSON, and rootPrincipal those that the number of an account names too.
	principalsInJSON = regexp.MustCompile(`"AWS":(\[[^\]]*\]|"[^"]*")`)
	rootPrincipal    = regexp.MustCompile(`arn:aws:iam::(\d{12}):root`)
)

// NormalizedParts returns the statements of a policy, and the rest of it, as compact JSON in a fixed order. A service
// may show a policy in another form than it was given, but with the same parts. A text that is no JSON is one part.
func NormalizedParts(text string) []string {
	var document map[string]any
	if json.Unmarshal([]byte(text), &document) != nil {
		return []string{text}
	}
	statements, several := document["Statement"].([]any)
	if !several {
		statements = []any{document["Statement"]}
	}
	delete(document, "Statement")
	var parts []string
	for _, part := range append(statements, document) {
		encoded, _ := json.Marshal(part) // it was JSON
		parts = append(parts, principalsInJSON.ReplaceAllStringFunc(string(encoded), func(principals string) string {
			return rootPrincipal.ReplaceAllString(principals, "$1")
		}))
	}
	slices.Sort(parts)
	return parts
}
