package topics

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"chasqui/cmd/chasqui/commands/access"
	"chasqui/cmd/chasqui/queuefile"
)

// Widen lets a subscription get the messages of another filter too, or all if that is "". It does nothing and returns
// false if the service cannot join the two filters.
func (one *Subscription) Widen(ctx context.Context, c *access.Connection, next *queuefile.Subscription) (bool, error) {
	ofBody := one.FilterScope == scopeOfBodies
	parts := slices.Compact(append(partsOf(one.Filter, ofBody), partsOf(next.Filter, next.OfBody)...))
	joined := []string{listOf("$any", parts...)} // which AWS rejects
	if next.Filter == "" {
		joined = []string{""}
	} else if next.OfBody == ofBody {
		joined = append(joined, listOf("$or", one.Filter, next.Filter)) // which may be too complex
	}
	unchanged := access.AsRead(one.read, filterAttribute, scopeAttribute)
	for _, both := range joined {
		if err := one.set(ctx, c, filterAttribute, both, unchanged.InSNS); !isRefusal(ctx, err) {
			return err == nil, err
		}
	}
	return false, nil
}

// listOf returns a filter whose only key has a list of JSON texts.
func listOf(key string, items ...string) string {
	return `{"` + key + `":[` + strings.Join(items, ",") + "]}"
}

// partsOf returns a filter as elements of a "$any". An interrupted command may have left a "$any".
func partsOf(filter string, ofBody bool) (parts []string) {
	var lists map[string][]json.RawMessage
	if json.Unmarshal([]byte(filter), &lists) == nil && strings.HasPrefix(filter, `{"$any":[{"Message`) {
		for _, part := range lists["$any"] {
			parts = append(parts, string(part))
		}
		return parts
	}
	scope := scopeOfHeaders
	if ofBody {
		scope = scopeOfBodies
	}
	return []string{`{"` + scope + `":` + filter + "}"}
}

// flatFilter returns a filter with dots in place of nesting, which is valid in both scopes. It passes at least the same
// bodies. prefix begins each key. A text that is no filter stays as it is, so that the service says what is wrong.
func flatFilter(filter, prefix string) string {
	flat := map[string]json.RawMessage{}
	if !flatten(flat, []byte(filter), prefix) {
		return filter
	}
	text, _ := json.Marshal(flat) // its values were read as JSON
	return string(text)
}

// flatten adds the conditions of an object to flat, and returns false if the value is no object with conditions. Of two
// conditions with the same key only one remains, which lets more messages pass.
func flatten(flat map[string]json.RawMessage, value []byte, prefix string) bool {
	var object map[string]json.RawMessage
	if json.Unmarshal(value, &object) != nil || len(object) == 0 {
		return false
	}
	for _, key := range slices.Sorted(maps.Keys(object)) {
		var alternatives []json.RawMessage
		if key == "$or" && json.Unmarshal(object[key], &alternatives) == nil {
			texts := make([]string, len(alternatives))
			for i, alternative := range alternatives {
				texts[i] = flatFilter(string(alternative), prefix)
			}
			flat[key] = []byte("[" + strings.Join(texts, ",") + "]")
		} else if !flatten(flat, object[key], prefix+key+".") {
			flat[prefix+key] = object[key]
		}
	}
	return true
}
