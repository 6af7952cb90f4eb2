package auth

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"
)

const (
	algorithm  = "AWS4-HMAC-SHA256"
	service    = "sqs"
	scopeEnd   = "aws4_request"
	dateLayout = "20060102T150405Z"
	dayBytes   = len("20060102")

	// skewMax is how much the date of a request may be before or after the server's time. SQS accepts 6 minutes and
	// refuses 16.
	skewMax = 15 * time.Minute
	// expiresMax is how many seconds a presigned URL can be valid at most: a week.
	expiresMax = 7 * 24 * 60 * 60
	// credentialBytesMax bounds key id, day, region and service together. At AWS they have some 60 bytes.
	credentialBytesMax = 256
)

// Claim is what a request says about its sender. It proves nothing until Verify has returned.
//
// A Claim does not show the region that the request is signed for. The sender can choose any region, so it must not
// become part of a queue's name.
type Claim struct {
	// KeyID is the id of the sender's access key. It is empty if the request has no credentials: the sender is
	// anonymous.
	KeyID string
	// Token is the session token that belongs to a temporary key, "" if there is none.
	Token string

	request *http.Request
	// scope says for which day, region and service the signature is valid: "20261014/us-east-1/sqs/aws4_request".
	scope string
	// date is when the request was signed, in the form of dateLayout.
	date     string
	signedAt time.Time
	// lifetime is how long the signature is valid: skewMax, or the time in a presigned URL.
	lifetime time.Duration
	// signedHeaders are the names of the signed headers, in lower case and sorted, with semicolons between them.
	signedHeaders string
	signature     []byte
}

// Parse reads the credential in the header or the URL of a request. It does not read the body. It refuses everything
// that can be refused without the key, also a date that is too far from now. The claim refers to the request, which
// must not change before Verify. Errors are of type *Error.
func Parse(r *http.Request, now time.Time) (*Claim, error) {
	c, err := read(r)
	if err != nil {
		return nil, err
	}
	if c.KeyID != "" {
		if err := c.check(now); err != nil {
			return nil, err
		}
	}
	return c, nil
}

// read reads a claim and returns an error if it is malformed. check decides whether this service accepts it.
func read(r *http.Request) (*Claim, error) {
	fields := map[string]string{} // on the stack
	err := findCredential(r, fields)
	if err != nil || len(fields) == 0 {
		return new(Claim), err
	}
	c := &Claim{request: r, date: fields["Date"], signedHeaders: fields["SignedHeaders"]}
	if fields["Algorithm"] != algorithm {
		return nil, malformed("The signature's algorithm must be " + algorithm + ".")
	}
	credential := fields["Credential"]
	c.KeyID, c.scope, _ = strings.Cut(credential, "/")
	if c.KeyID == "" || strings.Count(c.scope, "/") != 3 || len(credential) > credentialBytesMax || !visible(credential) {
		return nil, malformed("Credential must be KEY/DAY/REGION/" + service + "/" + scopeEnd + ".")
	}
	var ok bool
	if c.signedAt, ok = parseDate(c.date); !ok {
		return nil, malformed("X-Amz-Date, or else Date, must occur once and have the form " + dateLayout + ".")
	}
	c.lifetime = skewMax
	if len(r.Header["Authorization"]) == 0 {
		seconds, err := strconv.ParseUint(fields["Expires"], 10, 32)
		if err != nil || seconds < 1 || seconds > expiresMax {
			return nil, malformed("X-Amz-Expires must be from 1 to " + strconv.Itoa(expiresMax) + " seconds.")
		}
		c.lifetime = time.Duration(seconds) * time.Second
	}
	c.signature, err = hex.DecodeString(fields["Signature"])
	if err != nil || len(c.signature) != sha256.Size || fields["Signature"] != strings.ToLower(fields["Signature"]) {
		return nil, malformed("Signature must have 64 hexadecimal digits in lower case.")
	}
	c.Token = cmp.Or(fields["Security-Token"], r.Header.Get("X-Amz-Security-Token"))
	return c, c.checkHeaders()
}

// parseDate reads a date in dateLayout. It adds the separators of RFC 3339, for which package time has a fast path.
func parseDate(d string) (at time.Time, ok bool) {
	if len(d) != len(dateLayout) {
		return at, false
	}
	at, err := time.Parse(time.RFC3339, d[:4]+"-"+d[4:6]+"-"+d[6:11]+":"+d[11:13]+":"+d[13:])
	return at, err == nil
}

// findCredential fills in the fields of the only credential of a request, if it has one. Their names are those in a
// presigned URL, without X-Amz-. A request with any part of a credential is never anonymous.
func findCredential(r *http.Request, fields map[string]string) error {
	err := presigned(r.URL.RawQuery, fields)
	headers := r.Header["Authorization"]
	switch {
	case err != nil || len(headers) == 0:
		return err
	case len(headers) > 1 || len(fields) > 0:
		return malformed("A request must have one Authorization header, or the parameters of a presigned " +
			"URL, and not both.")
	}
	scheme, rest, _ := strings.Cut(headers[0], " ")
	fields["Algorithm"] = scheme
	fields["Date"] = dateOf(r.Header)
	for field := range strings.SplitSeq(rest, ",") {
		name, value, _ := strings.Cut(strings.TrimSpace(field), "=")
		_, repeated := fields[name]
		if repeated || name != "Credential" && name != "SignedHeaders" && name != "Signature" {
			return malformed("The Authorization header must be: " + algorithm +
				" Credential=..., SignedHeaders=..., Signature=...")
		}
		fields[name] = value
	}
	return nil
}

// dateOf returns the date of a signature, or "". Without X-Amz-Date the header Date counts, which may also have the
// form of HTTP. The signature covers the date even if the header is not signed.
func dateOf(header http.Header) string {
	own, usual := header["X-Amz-Date"], header["Date"]
	switch {
	case len(own) == 1:
		return own[0]
	case len(own) > 1 || len(usual) != 1:
		return ""
	}
	for _, layout := range []string{http.TimeFormat, time.RFC1123Z, time.RFC3339} {
		if at, err := time.Parse(layout, usual[0]); err == nil {
			return at.UTC().Format(dateLayout)
		}
	}
	return usual[0]
}

// presigned fills in the fields of a credential in a URL, with names without X-Amz-.
func presigned(query string, fields map[string]string) error {
	parameters, err := readQuery(query)
	if err != nil {
		return err
	}
	for _, p := range parameters {
		if strings.EqualFold(p.name, "AWSAccessKeyId") {
			return &Error{Kind: OldSignature}
		}
		if !isCredential(p.name) {
			continue
		}
		name := p.name[len("X-Amz-"):]
		if _, repeated := fields[name]; repeated {
			return malformed("The parameter " + p.name + " occurs twice.")
		}
		fields[name] = p.value
	}
	return nil
}

// isCredential reports whether a parameter of a URL is part of a credential. A name in other upper or lower case
// counts too, so that such a credential is incomplete and not ignored.
func isCredential(name string) bool {
	switch strings.ToLower(name) {
	case "x-amz-algorithm", "x-amz-credential", "x-amz-date", "x-amz-expires", "x-amz-signedheaders", "x-amz-signature",
		"x-amz-security-token":
		return true
	}
	return false
}

// visible reports whether a text has only visible ASCII characters.
func visible(text string) bool {
	for i := range len(text) {
		if text[i] <= ' ' || text[i] > '~' {
			return false
		}
	}
	return true
}

// checkHeaders checks that the important headers are signed, and that they declare a fully signed body.
func (c *Claim) checkHeaders() error {
	last := ""
	for name := range strings.SplitSeq(c.signedHeaders, ";") {
		if name <= last || name != strings.ToLower(name) || !visible(name) {
			return malformed("SignedHeaders must be in lower case and sorted, each once.")
		}
		last = name
	}
	if !c.signs("host") {
		return malformed("SignedHeaders must contain host.")
	}
	// These headers decide what the request does. Without this check, an attacker between the client and the server
	// could add them. Content-Type cannot be required, because the AWS SDK for JavaScript v2 and curl do not sign it.
	for _, name := range []string{"X-Amz-Content-Sha256", "X-Amz-Date", "X-Amz-Security-Token", "X-Amz-Target"} {
		if given := c.request.Header[name]; len(given) > 1 || len(given) == 1 && !c.signs(name) {
			return malformed("The header " + name + " must be signed, and occur only once.")
		}
	}
	// UNSIGNED-PAYLOAD and STREAMING-... would leave the body unsigned, or sign it in pieces.
	if sum := c.request.Header["X-Amz-Content-Sha256"]; len(sum) == 1 && len(sum[0]) != hex.EncodedLen(sha256.Size) {
		return malformed("X-Amz-Content-Sha256 must be the SHA-256 of the body.")
	}
	for _, encodings := range c.request.Header["Content-Encoding"] {
		if strings.Contains(strings.ToLower(encodings), "aws-chunked") {
			return malformed("The content encoding aws-chunked is not supported.")
		}
	}
	return nil
}

// signs reports whether a header is signed. The signed names are ASCII.
func (c *Claim) signs(header string) bool {
	for name := range strings.SplitSeq(c.signedHeaders, ";") {
		if len(name) == len(header) && strings.EqualFold(name, header) {
			return true
		}
	}
	return false
}

// CheckService returns an error if the request is signed for another service than sqs, sns or sts. All are at one
// address.
func (c *Claim) CheckService(service string) error {
	if c.KeyID == "" || strings.HasSuffix(c.scope, "/"+service+"/"+scopeEnd) {
		return nil
	}
	return &Error{WrongSignature, "Credential should be scoped to correct service: '" + service + "'."}
}

// check refuses claims that are well-formed but for neither service, or not for this time.
func (c *Claim) check(now time.Time) error {
	day, rest, _ := strings.Cut(c.scope, "/")
	_, rest, _ = strings.Cut(rest, "/") // the region
	switch named, end, _ := strings.Cut(rest, "/"); {
	case named != service && named != "sns" && named != "sts" || end != scopeEnd:
		return &Error{WrongSignature, "Credential should be scoped to correct service: '" + service + "'."}
	case day != c.date[:dayBytes]:
		return &Error{WrongSignature, "The day in Credential must be that of X-Amz-Date."}
	}
	// Some clients and proxies shorten such paths before or after signing. The decoded path is checked, because they
	// may treat %2E%2E as two dots too.
	path := c.request.URL.Path
	if !strings.HasPrefix(path, "/") || strings.Contains(path, "//") ||
		strings.Contains(path+"/", "/./") || strings.Contains(path+"/", "/../") {
		return malformed("The path must begin with a slash and have no empty segment, no . and no .. in it.")
	}
	return c.checkDate(now)
}

// checkDate checks that the request was signed neither too long ago nor in the future. The text is the same as at
// AWS, because some SDKs, such as Java v1, read the server's time from it and correct their clock.
func (c *Claim) checkDate(now time.Time) error {
	now = now.UTC().Truncate(time.Second)
	earliest, latest := now.Add(-c.lifetime), now.Add(skewMax)
	switch {
	case c.signedAt.Before(earliest):
		return &Error{OutOfTime, fmt.Sprintf("Signature expired: %s is now earlier than %s (%s - %s)",
			c.date, earliest.Format(dateLayout), now.Format(dateLayout), inWords(c.lifetime))}
	case c.signedAt.After(latest):
		return &Error{OutOfTime, fmt.Sprintf("Signature not yet current: %s is still later than %s (%s + %s)",
			c.date, latest.Format(dateLayout), now.Format(dateLayout), inWords(skewMax))}
	}
	return nil
}

func inWords(d time.Duration) string {
	if d%time.Minute == 0 {
		return strconv.Itoa(int(d/time.Minute)) + " min."
	}
	return strconv.Itoa(int(d/time.Second)) + " s."
}
