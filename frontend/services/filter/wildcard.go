package filter

import "strings"

// Limits of wildcards (SNS developer guide, "Wildcard pattern usage guidelines").
const (
	wildcardsMax  = 3   // in one pattern
	complexityMax = 100 // of all keys together
	// severalPoints is the complexity of a pattern with several wildcards. Any other pattern has one point.
	severalPoints = 3
)

// splitWildcard returns the texts around the wildcards of a pattern. \* is an asterisk, and \\ a backslash.
func splitWildcard(pattern string) (parts []string, err error) {
	var part []byte
	for i := 0; i < len(pattern); i++ {
		switch rest := pattern[i:]; {
		case strings.HasPrefix(rest, "**"):
			return nil, refuse("Consecutive wildcard characters at pos %d", i+1)
		case rest[0] == '*':
			parts, part = append(parts, string(part)), nil
		case strings.HasPrefix(rest, `\*`), strings.HasPrefix(rest, `\\`):
			part = append(part, rest[1])
			i++
		case rest[0] == '\\':
			return nil, refuse("Invalid escape character at pos %d", i+1)
		default:
			part = append(part, rest[0])
		}
	}
	if len(parts) > wildcardsMax {
		return nil, refuse("A pattern can not have more than %d wildcards", wildcardsMax)
	}
	return append(parts, string(part)), nil
}

// wildcard reads a pattern in which * stands for any text.
func (c *compiler) wildcard(pattern string) (rule, error) {
	parts, err := splitWildcard(pattern)
	if err != nil {
		return nil, err
	}
	points := 1
	if len(parts) > 2 {
		points = severalPoints
	}
	c.patterns++
	c.points += points
	return func(v value) bool { return v.kind == '"' && matchParts(parts, v.text) }, nil
}

// matchParts reports whether a text consists of the parts, with anything between them.
func matchParts(parts []string, text string) bool {
	last := len(parts) - 1
	if last == 0 {
		return text == parts[0]
	}
	text, found := strings.CutPrefix(text, parts[0])
	for i := 1; found && i < last; i++ {
		_, text, found = strings.Cut(text, parts[i])
	}
	return found && strings.HasSuffix(text, parts[last])
}

// endKey adds the wildcards of a key to the complexity of the policy.
func (c *compiler) endKey() error {
	c.complexity += c.points * c.patterns
	c.points, c.patterns = 0, 0
	if c.complexity > complexityMax {
		return refuse("Filter policy is too complex: its wildcards have more than %d points", complexityMax)
	}
	return nil
}
