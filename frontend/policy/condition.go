package policy

import (
	"cmp"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"
)

// condition is one key below one operator.
type condition struct {
	operator *operator
	ifExists bool
	set      setOperator
	key      string // in lower case
	values   []string
}

// setOperator says how a key with several values is compared.
type setOperator int

const (
	noSet setOperator = iota
	forAnyValue
	forAllValues
)

// operator compares a value of the request with one of the policy.
type operator struct {
	negated bool
	// compare reports whether the values match, without regard to negated. given is the text in the policy.
	compare func(c *context, value, given string) bool
	// compareAll, unless it is nil, does the same for all texts in the policy at once, in less time if they are long.
	compareAll func(c *context, value string, given []string) bool
	// valid reports whether a policy may have this value. It is nil if every value is valid.
	valid func(given string) bool
}

func operators() map[string]*operator {
	all := map[string]*operator{}
	add := func(name, negatedName string, compare func(c *context, value, given string) bool, valid func(string) bool) {
		all[name] = &operator{compare: compare, valid: valid}
		if negatedName != "" {
			all[negatedName] = &operator{negated: true, compare: compare, valid: valid}
		}
	}
	add("StringEquals", "StringNotEquals", equalText(func(a, b string) bool { return a == b }), nil)
	add("StringEqualsIgnoreCase", "StringNotEqualsIgnoreCase", equalText(strings.EqualFold), nil)
	add("StringLike", "StringNotLike", like, nil)
	all["StringLike"].compareAll, all["StringNotLike"].compareAll = likeAny, likeAny
	add("ArnEquals", "ArnNotEquals", likeARN, nil) // as ArnLike does
	add("ArnLike", "ArnNotLike", likeARN, nil)
	add("Bool", "", func(_ *context, value, given string) bool { return strings.EqualFold(value, given) }, isBool)
	add("IpAddress", "NotIpAddress", inNetwork, func(given string) bool { _, ok := parseNetwork(given); return ok })
	isDate := func(given string) bool { _, ok := parseDate(given); return ok }
	add("DateEquals", "DateNotEquals", compareDates(func(order int) bool { return order == 0 }), isDate)
	add("DateLessThan", "", compareDates(func(order int) bool { return order < 0 }), isDate)
	add("DateLessThanEquals", "", compareDates(func(order int) bool { return order <= 0 }), isDate)
	add("DateGreaterThan", "", compareDates(func(order int) bool { return order > 0 }), isDate)
	add("DateGreaterThanEquals", "", compareDates(func(order int) bool { return order >= 0 }), isDate)
	return all
}

// knownOperators has all operators except Null, which tests whether a key exists.
var knownOperators = operators()

const nullOperator = "Null"

// parseOperator reads the name of an operator with its prefix and suffix. ok is false if it is not known.
func parseOperator(name string) (c condition, ok bool) {
	if name == nullOperator {
		return c, true
	}
	if rest, found := strings.CutPrefix(name, "ForAnyValue:"); found {
		c.set, name = forAnyValue, rest
	} else if rest, found := strings.CutPrefix(name, "ForAllValues:"); found {
		c.set, name = forAllValues, rest
	}
	name, c.ifExists = strings.CutSuffix(name, "IfExists")
	c.operator = knownOperators[name]
	return c, c.operator != nil
}

// holds reports whether the condition of a statement is met.
//
// A queue or a request can have several tags whose names differ only in upper and lower case, and conditions do not see
// the difference. Then the condition of an Allow must be met by each value, and that of a Deny by any. Otherwise a
// second tag could hide the one that matters.
//
// The same holds for the two spellings of a queue in KeyEndpoint. The caller can write anything as the region of the
// second, so a match of this spelling counts only where it takes a right away.
func (d *condition) holds(c *context, allow bool) bool {
	values := c.values(d.key)
	if d.key == KeyEndpoint && len(values) > 1 && (d.operator == nil || d.operator.negated != allow) {
		values = values[:1]
	}
	if len(values) < 2 || !isTag(d.key) && d.key != KeyEndpoint {
		return d.holdsFor(c, values)
	}
	for _, value := range values {
		if d.holdsFor(c, []string{value}) != allow {
			return !allow
		}
	}
	return allow
}

// holdsFor reports whether the condition is met if its key has these values.
func (d *condition) holdsFor(c *context, values []string) bool {
	if d.operator == nil { // Null
		missing := len(values) == 0
		return matchesOne(d.values, func(given string) bool { return strings.EqualFold(given, strconv.FormatBool(missing)) })
	}
	if len(values) == 0 {
		switch {
		case d.ifExists, d.set == forAllValues:
			return true
		case d.set == forAnyValue:
			return false
		default:
			return d.operator.negated
		}
	}
	matches := func(value string) bool {
		toQueue := d.key == KeyEndpoint && strings.HasPrefix(value, "arn:")
		if d.operator.compareAll != nil && !toQueue && len(value)*len(d.values) > quickBytes {
			return d.operator.compareAll(c, value, d.values) != d.operator.negated
		}
		found := matchesOne(d.values, func(given string) bool {
			// There is one region, and clients write theirs into ARNs.
			if d.key == sourceARN || toQueue && strings.Count(given, ":") >= arnParts-1 {
				return d.operator.compare(c, inRegion(value, regionOf(given)), given) ||
					toQueue && d.operator.compare(c, value, given) // the colons may be those of variables
			}
			return d.operator.compare(c, value, given)
		})
		return found != d.operator.negated
	}
	// Without a set operator, a key with several values matches if any value does. A negated operator matches if none
	// does.
	all := d.set == forAllValues || d.set == noSet && d.operator.negated
	for _, value := range values {
		if matches(value) != all {
			return !all
		}
	}
	return all
}

// sourceARN is the key with the topic from which a message comes.
const sourceARN = "aws:sourcearn"

// inRegion returns an ARN with another region.
func inRegion(arn, region string) string {
	parts := strings.SplitN(arn, ":", arnParts)
	if len(parts) == arnParts {
		parts[3] = region
	}
	return strings.Join(parts, ":")
}

func equalText(same func(a, b string) bool) func(c *context, value, given string) bool {
	return func(c *context, value, given string) bool {
		p, ok := c.expand(given)
		return ok && same(p.String(), value)
	}
}

func like(c *context, value, given string) bool {
	p, ok := c.expand(given)
	return ok && p.match(value)
}

// quickBytes is how much text one condition compares with one pattern after the other. Only the header of a request can
// have more.
const quickBytes = 4 << 10

// likeAny is like for several patterns.
func likeAny(c *context, value string, given []string) bool {
	patterns := make([]pattern, 0, len(given))
	for _, text := range given {
		if p, ok := c.expand(text); ok {
			patterns = append(patterns, p)
		}
	}
	return matchAny(patterns, value)
}

const (
	// arnParts is the number of parts of an ARN. The last one may contain colons.
	arnParts = 6
	// arnBytesMax is the length of the longest ARN.
	arnBytesMax = 2048
)

// likeARN compares two ARNs part by part, without the region.
func likeARN(c *context, value, given string) bool {
	values, givens := strings.SplitN(value, ":", arnParts), splitARN(given)
	if len(value) > arnBytesMax || len(values) != arnParts || len(givens) != arnParts {
		return false
	}
	for i := range givens {
		if p, ok := c.expand(givens[i]); i != 3 && (!ok || !p.match(values[i])) {
			return false
		}
	}
	return true
}

// splitARN splits the pattern of an ARN, whose variables may have colons in their names.
func splitARN(text string) []string {
	var parts []string
	start, inVariable := 0, false
	for i := 0; i < len(text) && len(parts) < arnParts-1; i++ {
		switch {
		case text[i] == '{' && i > 0 && text[i-1] == '$':
			inVariable = true
		case text[i] == '}':
			inVariable = false
		case text[i] == ':' && !inVariable:
			parts = append(parts, text[start:i])
			start = i + 1
		}
	}
	return append(parts, text[start:])
}

func isBool(given string) bool {
	return strings.EqualFold(given, "true") || strings.EqualFold(given, "false")
}

func inNetwork(_ *context, value, given string) bool {
	address, err := netip.ParseAddr(value)
	network, ok := parseNetwork(given)
	return err == nil && ok && network.Contains(address.Unmap())
}

// parseNetwork reads an address or a network in CIDR notation.
func parseNetwork(text string) (netip.Prefix, bool) {
	if address, err := netip.ParseAddr(text); err == nil {
		address = address.Unmap()
		return netip.PrefixFrom(address, address.BitLen()), true
	}
	network, err := netip.ParsePrefix(text)
	return network.Masked(), err == nil
}

func compareDates(holds func(order int) bool) func(c *context, value, given string) bool {
	return func(_ *context, value, given string) bool {
		at, ok := parseDate(value)
		limit, valid := parseDate(given)
		return ok && valid && holds(at.Compare(limit))
	}
}

// parseDate reads a date in one of the forms of ISO 8601 that IAM accepts, or in seconds since 1970.
func parseDate(text string) (time.Time, bool) {
	if seconds, err := strconv.ParseInt(text, 10, 64); err == nil && len(text) > len("2006") {
		return time.Unix(seconds, 0), true
	}
	for _, layout := range []string{time.RFC3339, "2006-01-02T15:04Z07:00", "2006-01-02", "2006-01", "2006"} {
		if at, err := time.Parse(layout, text); err == nil {
			return at, true
		}
	}
	return time.Time{}, false
}

// context has the values of condition keys for one request.
type context struct {
	request   *Request
	variables bool
}

func newContext(r *Request, variables bool) *context {
	return &context{request: r, variables: variables}
}

// Keys with the name of a tag behind them.
const (
	principalTag = "aws:principaltag/"
	resourceTag  = "aws:resourcetag/"
	requestTag   = "aws:requesttag/"
	roleTag      = "iam:resourcetag/"
)

func isTag(key string) bool {
	return strings.HasPrefix(key, principalTag) || strings.HasPrefix(key, resourceTag) ||
		strings.HasPrefix(key, requestTag) || strings.HasPrefix(key, roleTag)
}

// values returns the values of a key, or none if it is missing. The name must be in lower case.
func (c *context) values(key string) []string {
	p := &c.request.Principal
	value := ""
	switch {
	case key == "aws:principalarn":
		value = p.ARN()
	case key == "aws:principalaccount":
		value = p.Account
	case key == "aws:username":
		if !p.isRole() {
			value = p.User
		}
	case key == "aws:principaltype":
		value = "User"
		switch {
		case p.Account == "":
			value = "Anonymous"
		case p.User == "":
			value = "Account"
		case p.isRole():
			value = "AssumedRole"
		}
	case key == "aws:userid":
		value = p.UniqueID
		switch {
		case p.User == "":
			value = cmp.Or(p.Account, "anonymous")
		case p.isRole():
			value += ":" + p.Session
		}
	case key == "aws:resourceaccount":
		value = c.request.Account
	case key == "aws:resourceorgid":
		value = c.request.Organisation
	case key == "aws:principalisawsservice":
		value = strconv.FormatBool(p.Service != "")
	case key == "aws:principalservicename", key == "aws:principalservicenameslist":
		value = p.Service
	case key == "aws:viaawsservice":
		value = "false"
	case strings.HasPrefix(key, principalTag):
		return tagsNamed(p.Tags, key[len(principalTag):])
	case strings.HasPrefix(key, resourceTag):
		return tagsNamed(c.request.QueueTags, key[len(resourceTag):])
	case strings.HasPrefix(key, roleTag) && c.request.Service == STS:
		return tagsNamed(c.request.QueueTags, key[len(roleTag):])
	case c.request.Context == nil:
	default:
		return c.request.Context(key)
	}
	if value == "" {
		return nil
	}
	return []string{value}
}

// tagsNamed returns the values of the tags with a name, in order. Upper and lower case do not matter, so there can be
// several.
func tagsNamed(tags map[string]string, name string) (values []string) {
	for key, value := range tags {
		if strings.EqualFold(key, name) {
			values = append(values, value)
		}
	}
	slices.Sort(values)
	return values
}
