package filter

import (
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// rule reports whether a value is one that a policy lets through.
type rule func(v value) bool

// parseRule reads one element of a key's list. For a literal it adds to c.literals, and returns no rule.
func (c *compiler) parseRule(item node) (rule, error) {
	switch item.kind {
	case '[':
		return nil, refuse("Match value must be String, number, true, false, or null")
	case '{':
		return c.parseExpression(item)
	}
	c.literals = append(c.literals, valueOf(item))
	return nil, nil
}

// valueOf returns a simple value. Equal values have the same form.
func valueOf(item node) value {
	v := value{kind: item.kind}
	switch item.kind {
	case '"':
		v.text = item.text
	case '0':
		v.number, _ = parseDecimal(item.text) // every number of JSON is one
	}
	return v
}

// parseExpression reads an object such as {"prefix": "a"}.
func (c *compiler) parseExpression(object node) (rule, error) {
	if len(object.items) == 0 {
		return nil, refuse("Match expression name not found")
	}
	name, argument := object.names[0], object.items[0]
	r, err := c.parseOperator(name, argument)
	switch {
	case err != nil:
		return nil, err
	case len(object.items) > 1 && (name == "numeric" || name == "anything-but"):
		return nil, refuse("Too many elements in numeric expression")
	case len(object.items) > 1:
		return nil, refuse("Only one key allowed in match expression")
	}
	return r, nil
}

func (c *compiler) parseOperator(name string, argument node) (rule, error) {
	switch name {
	case "exists":
		switch argument.kind {
		case 't':
			// "The key must have a non-null and non-empty value" (SNS developer guide, "Key matching").
			return func(v value) bool { return v.kind != 'n' && (v.kind != '"' || v.text != "") }, nil
		case 'f':
			return func(value) bool { return false }, nil
		}
		return nil, refuse("exists match pattern must be either true or false.")
	case "numeric":
		return parseNumeric(argument)
	case "anything-but":
		return c.parseAnythingBut(argument)
	case "prefix", "suffix", "equals-ignore-case", "cidr", "wildcard":
		if argument.kind == '"' {
			return c.parseText(name, argument.text)
		}
		if (name == "prefix" || name == "suffix") && slices.Equal(argument.names, []string{"equals-ignore-case"}) &&
			argument.items[0].kind == '"' {
			return affixInAnyCase(argument.items[0].text, name == "suffix"), nil
		}
		if name == "cidr" {
			name = "prefix" // as AWS says
		}
		return nil, refuse("%s match pattern must be a string", name)
	}
	return nil, refuse("Unrecognized match type %s", name)
}

func (c *compiler) parseText(operator, text string) (rule, error) {
	compare := strings.HasPrefix
	switch operator {
	case "cidr":
		prefix, err := parseCIDR(text)
		c.literals = append(c.literals, prefix)
		return nil, err
	case "wildcard":
		return c.wildcard(text)
	case "suffix":
		compare = strings.HasSuffix
	case "equals-ignore-case":
		compare = strings.EqualFold
	}
	return func(v value) bool { return v.kind == '"' && compare(v.text, text) }, nil
}

// affixInAnyCase matches a prefix or a suffix. It counts characters, because the cases of a letter can differ in size.
func affixInAnyCase(affix string, atEnd bool) rule {
	return func(v value) bool {
		size := 0
		for range affix {
			_, n := utf8.DecodeRuneInString(v.text[size:])
			if atEnd {
				_, n = utf8.DecodeLastRuneInString(v.text[:len(v.text)-size])
			}
			size += n
		}
		part := v.text[:size]
		if atEnd {
			part = v.text[len(v.text)-size:]
		}
		return v.kind == '"' && strings.EqualFold(part, affix)
	}
}

// parseCIDR reads a range of addresses. AWS refuses ranges of one address.
func parseCIDR(text string) (literal, error) {
	ip, mask, slash := strings.Cut(text, "/")
	if !slash || strings.Contains(mask, "/") {
		return nil, refuse("Malformed CIDR, one '/' required")
	}
	bits, err := strconv.Atoi(mask)
	if err != nil {
		return nil, refuse("Malformed CIDR, mask bits must be an integer")
	}
	address, err := netip.ParseAddr(ip)
	switch {
	case bits < 0:
		return nil, refuse("Malformed CIDR, mask bits must not be negative")
	case err != nil || address.Zone() != "":
		return nil, refuse("Nonstandard IP address: %s", ip)
	case address.Is4() && bits > 31:
		return nil, refuse("IPv4 mask bits must be < 32")
	case bits > 127:
		return nil, refuse("IPv6 mask bits must be < 128")
	}
	return netip.PrefixFrom(address, bits).Masked(), nil
}

// parseAnythingBut reads what a value must not be: a text or number, several, or a pattern.
func (c *compiler) parseAnythingBut(argument node) (rule, error) {
	refused := []node{argument}
	switch argument.kind {
	case '{':
		return c.parseNegated(argument)
	case '[':
		refused = argument.items
		if len(refused) == 0 {
			return nil, refuse("Empty arrays are not allowed")
		}
	case '"', '0':
	default:
		return nil, refuse("Value of anything-but must be an array or single string/number value.")
	}
	var rules []rule
	for _, item := range refused {
		if item.kind != '"' && item.kind != '0' {
			return nil, refuse("Inside anything but list, start|null|boolean is not supported.")
		}
		other := valueOf(item)
		rules = append(rules, func(v value) bool { return v == other })
	}
	return noneOf(rules), nil
}

// parseNegated reads the object of an "anything-but", such as {"suffix": "a"} or {"prefix": ["a", "b"]}.
func (c *compiler) parseNegated(object node) (rule, error) {
	if len(object.items) == 0 {
		return nil, refuse("Anything-But expression name not found")
	}
	name, patterns := object.names[0], object.items[:1]
	isList := patterns[0].kind == '['
	if isList {
		patterns = patterns[0].items
	}
	switch {
	case name != "prefix" && name != "suffix" && name != "wildcard" && name != "equals-ignore-case":
		return nil, refuse("Unsupported anything-but pattern: %s", name)
	case len(patterns) == 0:
		return nil, refuse("Empty arrays are not allowed")
	case len(object.items) > 1:
		return nil, refuse("Only one key allowed in match expression")
	}
	rules := make([]rule, len(patterns))
	for i, pattern := range patterns {
		if pattern.kind != '"' {
			return nil, refuse("%s match pattern must be a string", name)
		}
		var err error
		if rules[i], err = c.parseText(name, pattern.text); err != nil {
			return nil, err
		}
	}
	return noneOf(rules), nil
}

func noneOf(rules []rule) rule {
	return func(v value) bool { return !slices.ContainsFunc(rules, func(r rule) bool { return r(v) }) }
}

// comparisons are the operators of "numeric". Each reports whether a value is in the range, by how it compares with the
// operand.
var comparisons = map[string]func(order int) bool{
	"=":  func(order int) bool { return order == 0 },
	"<":  func(order int) bool { return order < 0 },
	"<=": func(order int) bool { return order <= 0 },
	">":  func(order int) bool { return order > 0 },
	">=": func(order int) bool { return order >= 0 },
}

// parseNumeric reads an operator and a number, and perhaps the upper end of a range: [">", 0, "<=", 100].
func parseNumeric(argument node) (rule, error) {
	if argument.kind != '[' {
		return nil, refuse("Value of numeric must be an array.")
	}
	// The end of the list counts as an element, because AWS names it in errors.
	terms := append(slices.Clone(argument.items), node{kind: ']', text: "]"})
	operator := terms[0].text
	holds, known := comparisons[operator]
	switch {
	case terms[0].kind != '"':
		return nil, refuse("Invalid member in numeric match: %s", operator)
	case !known:
		return nil, refuse("Unrecognized numeric range operator: %s", operator)
	}
	bottom, err := operand(operator, terms[1])
	switch {
	case err != nil:
		return nil, err
	case terms[2].kind == ']':
		return func(v value) bool { return v.kind == '0' && holds(v.number.compare(bottom)) }, nil
	case operator[0] != '>':
		return nil, refuse("Too many elements in numeric expression")
	case terms[2].kind != '"':
		return nil, refuse("Bad value in numeric range: %s", terms[2].text)
	case terms[2].text != "<" && terms[2].text != "<=":
		return nil, refuse("Bad numeric range operator: %s", terms[2].text)
	}
	top, err := operand(terms[2].text, terms[3])
	switch {
	case err != nil:
		return nil, err
	case terms[4].kind != ']':
		return nil, refuse("Too many terms in numeric range expression")
	case bottom.compare(top) >= 0:
		return nil, refuse("Bottom must be less than top")
	}
	below := comparisons[terms[2].text]
	return func(v value) bool {
		return v.kind == '0' && holds(v.number.compare(bottom)) && below(v.number.compare(top))
	}, nil
}

func operand(operator string, term node) (decimal, error) {
	if term.kind != '0' {
		if operator == "=" {
			operator = "equals" // as AWS says
		}
		return decimal{}, refuse("Value of %s must be numeric", operator)
	}
	number, _ := parseDecimal(term.text) // every number of JSON is one
	return number, nil
}
