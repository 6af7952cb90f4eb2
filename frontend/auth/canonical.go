package auth

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

const (
	// parametersMax is the largest number of parameters in a URL. The Query protocol has the same limit.
	parametersMax = 2000
	// explanationBytesMax bounds the part of the canonical request that a client with a wrong signature gets.
	explanationBytesMax = 4 << 10
	// usualRequestBytes is room for the canonical request of an SDK.
	usualRequestBytes = 1024
	// hashDigits is how many digits of a value's hash are shown.
	hashDigits = 16
)

// shownHeaders are the headers whose values logs and errors may contain. They have no secrets, and proxies often
// change them.
var shownHeaders = []string{"content-length", "content-type", "host", "x-amz-date", "x-amz-target"}

// canonicalRequest appends the canonical request to text. The client and the server build it independently, and its
// hash is signed.
//
//	POST                               method
//	/000000000000/orders               path as it came, escaped once more
//	Action=SendMessage&MessageBody=hi  parameters of the URL, sorted
//	host:sqs.example.org:8443          signed headers
//	x-amz-date:20261014T065054Z
//
//	host;x-amz-date                    their names
//	e3b0c44298fc1c149afbf4c8996fb...   SHA-256 of the body
//
// If shown is true, hashes replace values that might be secret.
func (c *Claim) canonicalRequest(text []byte, bodySum string, shown bool) ([]byte, error) {
	parameters, err := readQuery(c.request.URL.RawQuery)
	if err != nil {
		return nil, err
	}
	text = append(append(text, c.request.Method...), '\n')
	text = append(appendEscaped(text, rawPath(c.request.URL), unreserved+"/"), '\n')
	text = append(appendParameters(text, parameters, shown), '\n')
	for name := range strings.SplitSeq(c.signedHeaders, ";") {
		text = append(append(text, name...), ':')
		start := len(text)
		text = c.appendHeader(text, name)
		if shown && !slices.Contains(shownHeaders, name) {
			text = appendHash(text[:start], string(text[start:]))
		}
		text = append(text, '\n')
	}
	text = append(append(text, '\n'), c.signedHeaders...)
	return append(append(text, '\n'), bodySum...), nil
}

// rawPath returns the path as it was sent. The library keeps that text only if it would have escaped the path
// differently.
func rawPath(u *url.URL) string {
	if u.RawPath != "" {
		return u.RawPath
	}
	return u.EscapedPath()
}

// appendHeader appends the values of a header: without spaces around them, with single spaces inside, and with commas
// between them. An absent header is like an empty one.
func (c *Claim) appendHeader(text []byte, name string) []byte {
	if name == "host" {
		return append(text, c.request.Host...)
	}
	for i, value := range c.request.Header.Values(name) {
		if i > 0 {
			text = append(text, ',')
		}
		start := len(text)
		for word := range strings.FieldsFuncSeq(value, func(c rune) bool { return c == ' ' || c == '\t' }) {
			if len(text) > start {
				text = append(text, ' ')
			}
			text = append(text, word...)
		}
	}
	return text
}

// parameter is a name and a value in a URL.
type parameter struct{ name, value string }

// readQuery returns the parameters of a URL, decoded. It must read them like protocol.ParseForm, so that handlers see
// exactly what was signed.
func readQuery(query string) ([]parameter, error) {
	if query == "" {
		return nil, nil
	}
	var parameters []parameter
	for text := range strings.SplitSeq(query, "&") {
		if text == "" {
			continue
		}
		name, value, _ := strings.Cut(text, "=")
		name, nameErr := url.QueryUnescape(name)
		value, valueErr := url.QueryUnescape(value)
		if nameErr != nil || valueErr != nil {
			return nil, malformed("A parameter of the URL is not valid percent-encoding.")
		}
		if len(parameters) == parametersMax {
			return nil, malformed("The URL has more than " + strconv.Itoa(parametersMax) + " parameters.")
		}
		parameters = append(parameters, parameter{name, value})
	}
	return parameters, nil
}

// appendParameters appends parameters as name=value, escaped and then sorted. It leaves out the signature.
func appendParameters(text []byte, parameters []parameter, shown bool) []byte {
	for i, p := range parameters {
		parameters[i] = parameter{string(appendEscaped(nil, p.name, unreserved)),
			string(appendEscaped(nil, p.value, unreserved))}
	}
	slices.SortFunc(parameters, func(a, b parameter) int {
		return cmp.Or(strings.Compare(a.name, b.name), strings.Compare(a.value, b.value))
	})
	separator := ""
	for _, p := range parameters {
		if p.name == "X-Amz-Signature" {
			continue
		}
		text = append(append(append(text, separator...), p.name...), '=')
		if shown {
			text = appendHash(text, p.value)
		} else {
			text = append(text, p.value...)
		}
		separator = "&"
	}
	return text
}

// unreserved are the characters that RFC 3986 leaves unescaped, besides letters and digits.
const unreserved = "-._~"

// appendEscaped appends a text. It escapes every byte except letters, digits and those in keep.
func appendEscaped(to []byte, text, keep string) []byte {
	const digits = "0123456789ABCDEF"
	for i := range len(text) {
		c := text[i]
		if c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9' || strings.IndexByte(keep, c) >= 0 {
			to = append(to, c)
		} else {
			to = append(to, '%', digits[c>>4], digits[c&15])
		}
	}
	return to
}

// appendHash appends the beginning of a value's SHA-256. It appends nothing for an empty value, so that a missing
// header can be noticed.
func appendHash(text []byte, value string) []byte {
	if value == "" {
		return text
	}
	sum := sha256.Sum256([]byte(value))
	text = append(text, "sha256:"...)
	return hex.AppendEncode(text, sum[:hashDigits/2])
}

// describeMismatch returns the canonical request for a client whose signature is wrong. The usual cause is a proxy that
// has changed the Host.
func (c *Claim) describeMismatch(bodySum string) string {
	text, err := c.canonicalRequest(nil, bodySum, true)
	if err != nil {
		return ""
	}
	if len(text) > explanationBytesMax {
		text = append(text[:explanationBytesMax], "..."...)
	}
	return "The canonical request should have been as follows; sha256 stands for the first " + strconv.Itoa(hashDigits) +
		" digits of the hash of a value.\n" + strings.ToValidUTF8(string(text), "?")
}
