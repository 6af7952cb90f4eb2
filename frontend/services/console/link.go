package console

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"chasqui/metadata"
	"chasqui/node"
)

// LinkValid is how long a login link can be used.
const LinkValid = sessionKeep

// grant is what a link gives to its holder.
type grant struct {
	operator string // the name in the audit trail
	readOnly bool   // the operator can see everything, and change nothing
	// login is shared by all browsers that open the link. So one logout ends all of their sessions, and the link.
	login metadata.Login
}

// Link returns the address of a console with a token that logs an operator in. base is the scheme and host of the
// console, and operator names who it is for in the audit trail.
func Link(secret []byte, base, operator string, readOnly bool, now time.Time, random node.Random) string {
	return grant{operator, readOnly, newLogin(now, random)}.link(secret, base, now.Add(LinkValid))
}

// link returns the address of a console with a token that can be used until a time. The token is
//
//	base64url(operator "\n" login) "." until in Unix seconds [".read-only"] "." base64url(HMAC-SHA256 of all before)
//
// It comes after a #, so browsers do not send it with a request for the page, and it gets into no log.
func (g grant) link(secret []byte, base string, until time.Time) string {
	holder := fmt.Appendf(nil, "%s\n%d", g.operator, g.login)
	text := base64.RawURLEncoding.EncodeToString(holder) + "." + strconv.FormatInt(until.Unix(), 10)
	if g.readOnly {
		text += readOnlyMark
	}
	return strings.TrimSuffix(base, "/") + Path + "#login=" + signed(secret, text)
}

const readOnlyMark = ".read-only"

func authenticate(secret []byte, text string) []byte {
	mac := hmac.New(sha256.New, secret)
	mac.Write([]byte(text))
	return mac.Sum(nil)
}

// signed returns a text with its HMAC behind a dot.
func signed(secret []byte, text string) string {
	return text + "." + base64.RawURLEncoding.EncodeToString(authenticate(secret, text))
}

// verified returns the text of a token. ok is false unless one of the secrets has signed it.
func verified(secrets [][]byte, token string) (text string, ok bool) {
	text = token[:max(0, strings.LastIndexByte(token, '.'))]
	return text, slices.ContainsFunc(secrets, func(secret []byte) bool {
		return hmac.Equal([]byte(token), []byte(signed(secret, text)))
	})
}

// readToken returns what a token grants. ok is false if the token is forged or has expired.
func readToken(secrets [][]byte, token string, now time.Time) (g grant, ok bool) {
	text, ok := verified(secrets, token)
	if !ok {
		return grant{}, false
	}
	rest, readOnly := strings.CutSuffix(text, readOnlyMark)
	encoded, until, _ := strings.Cut(rest, ".")
	seconds, err := strconv.ParseInt(until, 10, 64)
	holder, err2 := base64.RawURLEncoding.DecodeString(encoded)
	if err != nil || err2 != nil || now.Unix() >= seconds {
		return grant{}, false
	}
	at := bytes.LastIndexByte(holder, '\n')
	number, err := strconv.ParseUint(string(holder[at+1:]), 10, 64)
	if at < 0 || err != nil {
		return grant{}, false
	}
	return grant{string(holder[:at]), readOnly, metadata.Login(number)}, true
}
